/* service_programs: the programs that the service runs.
 *
 * The Debian package's stay in place, so that its upgrades reach the service. Any others are copied to
 * /usr/local/lib/remora. A wheel or an archive often lies in a home directory, which the service cannot see,
 * and whose owner must not be able to change what runs as root. */
#ifndef CLI_BACKGROUND_SERVICE_PROGRAMS_H
#define CLI_BACKGROUND_SERVICE_PROGRAMS_H

#include "tools/cli/cli.h"

#include <stdbool.h>

struct background_command {
    char text[CLI_MESSAGE_MAX / 4];
};

/* Whether this command is the one of the Debian package. */
bool background_service_programs_are_packaged(void);
/* Whether it is the service's copy, which can never upgrade the service. */
bool background_service_programs_are_own_copy(void);
/* This command by its path, for advice. The PATH of sudo finds another `remora`, or none. */
struct background_command background_service_programs_name_command(bool as_root);
/* The directory in which the service finds `remora` and `remora-mountd`. */
const char *background_service_programs_directory(void);

/* Makes this command's programs those of the service. It sets *is_changed if they were others. */
int background_service_programs_install(bool *is_changed);
/* Removes the copy, if there is one. */
int background_service_programs_remove(void);

#endif
