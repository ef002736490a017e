/* modes: the words with which the help of `mount`, `run` and `mounts` describes the modes of a mount.
 *
 * A user who has learnt a mode in one command must recognize it in the others, so each has one description.
 * docs/reference/mount.md uses the same words, which test_cli_help.py checks. */
#ifndef CLI_MOUNT_MODES_H
#define CLI_MOUNT_MODES_H

#define CLI_MODE_READ_ONLY  "reject all writes"
#define CLI_MODE_AUTO       "commit every few seconds, and when the mount ends"
#define CLI_MODE_MANUAL     "commit only on `remora commit`"
#define CLI_MODE_SUCCESS    "commit when the program succeeds, and on `remora commit`"
#define CLI_MODE_SHARED     "commit each closed file, and show the changes of other shared mounts at once"
#define CLI_MODE_CACHE_TIME "in a shared mount, cache attributes and existing names for this long"
#define CLI_MODE_FOLLOW     "reload after each commit, or when the tag moves"
#define CLI_MODE_WARM       "fetch the new files first"
#define CLI_MODE_SCRATCH    "accept writes, also in a tag or a URL, but drop them when the mount ends"
#define CLI_MODE_PRELOAD    "in a read-only mount, fetch a large file when it is opened"
#define CLI_MODE_VERIFY     "check every read against the file's hash"

#endif
