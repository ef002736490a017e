/* options: a mount's options as a client of the API sends and receives them. The command line and the CSI
 * driver use it. Any thread. */
#ifndef CLI_MOUNT_OPTIONS_H
#define CLI_MOUNT_OPTIONS_H

#include "platform/config/mount_options.h"
#include "tools/cli/value.h"

struct cli_options_fields {
    struct field items[MOUNT_OPTIONS_MAX + 1];
};

/* Returns the parameters of mount.create for the options that do not have their defaults, as a group that
 * borrows `storage`. */
struct field cli_options_field(const struct node_mount_options *options, struct cli_options_fields *storage);

/* Returns the options of an item of mount.list. */
struct node_mount_options cli_options_of_mount(const struct cli_value *mount);

#endif
