/* Warnings that `remora run` prints before and after the program. They never make the run fail. */
#ifndef CLI_RUN_ADVICE_H
#define CLI_RUN_ADVICE_H

#include "platform/config/mount_words.h"
#include "tools/cli/cli.h"
#include "tools/cli/run/stragglers.h"

/* For a writable mount, whose view is open. */
void advice_give(struct cli *cli, const struct mount_words *words, const struct remora_view *view);
/* For a mount that will cover the local directory at path. */
void advice_tell_covered(const struct mount_words *words, const char *path);
/* After the program: warns of local files that have been written there since the run began, which is a wall time. */
void advice_tell_beneath(const struct mount_words *words, const char *path, uint64_t began_ms);
/* The program has failed. The node never learns of a write to a read-only mount, so this can only guess. */
void advice_after_failure(const struct mount_words *words);

/* The changes stay unpublished. The two labels differ if the run has mounted the volume more than once. */
void advice_tell_kept(const struct mount_words *words, const char *run_label, const char *view_label,
                      bool has_failed);
/* The node has not said what is left in a view with automatic commits. */
void advice_tell_left_to_node(const struct mount_words *words);

/* The program has left processes behind. Then, for each writable mount, what becomes of their files. */
void advice_tell_stragglers(const struct stragglers_found *found);
void advice_tell_later_files(const struct mount_words *words, const char *view_label, bool are_published);

/* For a writable mount, after its last commit. Names the files of killed programs that are not published. */
void advice_tell_killed(struct cli *cli, const struct mount_words *words, const struct remora_view *view);
/* For a mount with automatic commits whose program has failed. began_ms is the wall time at which the run began. */
void advice_tell_aside(struct cli *cli, const struct mount_words *words, const struct remora_view *view,
                       uint64_t began_ms);

#endif
