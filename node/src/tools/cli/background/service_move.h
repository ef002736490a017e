/* service_move: moves the store of a user's stopped node to the service's data directory.
 *
 *   the user's directory ──rename──▸ TARGET.moving/store ──rename──▸ TARGET
 *             or else    ──copy────▸ TARGET.moving/copy  ──rename──▸ TARGET
 *
 * The first step has only the user's permissions (account.h). The original stays until a copy is durable, so an
 * interruption leaves a whole store in one of these places. */
#ifndef CLI_BACKGROUND_SERVICE_MOVE_H
#define CLI_BACKGROUND_SERVICE_MOVE_H

#include "tools/cli/background/account.h"
#include "tools/cli/cli.h"

/* Refuses a target for which an interrupted move has left the store on its way. */
int background_service_move_check_finished(const char *target);
/* Also refuses a target that has files, or is a mount point. */
int background_service_move_check(const char *target);

/* The caller must keep nodes out of `source`, and afterwards give `target` to the service's user. */
int background_service_move(const struct cli *cli, const struct background_account *account,
                            const char *source, const char *target);

#endif
