/* boot: tells one boot of one machine from all others, whatever its host name is.
 *
 * A disk is copied only between two boots. So a host name that changes within a boot is a renaming, and no sign
 * of an image (continuity.h). */
#ifndef CLI_BACKGROUND_BOOT_H
#define CLI_BACKGROUND_BOOT_H

#include <stdbool.h>

#define BACKGROUND_BOOT_SIZE 128

/* Returns false if /proc hides what this needs. */
bool background_boot_name(char ret_name[BACKGROUND_BOOT_SIZE]);

#endif
