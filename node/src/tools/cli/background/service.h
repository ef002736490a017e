/* service: the background node of the whole machine, which systemd runs (`remora up --system`).
 *
 * It is root's background node with another way to start. Its state is in /etc/remora/up/MACHINE, so options,
 * tokens, invitations and the rule for founding are the same as for any other. Only the saved options count:
 * everything that systemd reads is derived from them, by each `up` and before each start.
 *
 *   service_start.h      installs, starts, and rolls back
 *   service_takeover.h   makes a user's node the service, and service_move.h moves its store
 *   service_boot.h       the rule for images and missing disks, before each start
 *   service_units.h      the units of node/debian, and the drop-ins that configure them
 *   service_programs.h   a copy of the programs that only root can change
 *   service_account.h    the user `remora`, and the files that it needs
 *   service_host.h       runs the machine's tools, and replaces its files
 */
#ifndef CLI_BACKGROUND_SERVICE_H
#define CLI_BACKGROUND_SERVICE_H

#include "tools/cli/background/state.h"

#define BACKGROUND_SERVICE_CONFIG_DIRECTORY "/etc/remora"
#define BACKGROUND_SERVICE_STATES           BACKGROUND_SERVICE_CONFIG_DIRECTORY "/up"
#define BACKGROUND_SERVICE_UNIT             "remora.service"
#define BACKGROUND_SERVICE_HELPER_UNIT      "remora-mountd.service"
#define BACKGROUND_SERVICE_LOG              "journalctl -u remora"
#define BACKGROUND_SERVICE_VARIABLE         "REMORA_UP_SERVICE" /* It tells the node how it was started. */

/* A command means the service if root asks for it, or has installed it and names no other socket. */
enum background_owner background_service_choose_owner(const struct cli *cli);
/* Refuses --system and --uninstall where they cannot work. */
int background_service_check_flags(const struct cli *cli);

/* Returns the process id of the service's node, or 0 if it is not running. */
pid_t background_service_find_node(void);

/* Before the first installation, the service takes over the options and keys of root's background node. The
 * state must be locked. */
int background_service_adopt(struct background_state *state);
/* Adds the options that the packaged unit has on its command line. */
int background_service_add_defaults(struct background_options *options);

/* Says what was installed, and who may use it. */
void background_service_report(const struct cli *cli, const struct background_options *options);

/* Stops both units, and removes them with the copy of the programs. */
int background_service_remove(void);

/* Once the node has exited: keeps systemd from restarting it, and with --uninstall removes the service. */
int background_service_stop(const struct cli *cli, const struct background_state *state);

#endif
