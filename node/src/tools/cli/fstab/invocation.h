/* invocation: what the operator has told mount(8), as far as mount(8) does not pass it on to its helper.
 *
 * mount(8) takes the option "shared" for a kind of propagation, and withholds it. It also replaces a source that
 * happens to name a file with that file's real path. systemd runs it in the root directory, so that befalls the
 * volume "models" wherever /models exists. Both are read again from where mount(8) has read them: its command
 * line, and the tables that this names. */
#ifndef CLI_FSTAB_INVOCATION_H
#define CLI_FSTAB_INVOCATION_H

#include <limits.h>
#include <stdbool.h>

struct fstab_invocation {
    char source[PATH_MAX]; /* as it was written */
    bool says_shared;
    bool is_for_all; /* `mount -a` */
};

/* source: as the helper has got it. path: the resolved directory. It uses getopt(3). */
void fstab_invocation_recover(const char *source, const char *path, struct fstab_invocation *ret_invocation);

#endif
