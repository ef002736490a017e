/* stage: writes an import's files into the view cli->view, where they survive an interruption.
 *
 * Invariant: a file has its final name only when it is complete and has passed its checksum. Small files are verified in memory.
 * A large file grows from its start in a *staging directory* below the root, under the name of its id, and is then renamed.
 *
 * A finished file has a mark (download/mark.h). Functions that return int return 0 or an exit code, unless noted. */
#ifndef CLI_IMPORT_STAGE_H
#define CLI_IMPORT_STAGE_H

#include "platform/download/checksum.h"
#include "tools/cli/import/listing.h"

#define IMPORT_SMALL_MAX ((uint64_t)1 << 20) /* the most data that an entry of fs.put carries */

struct import_stage;

/* Creates the root and the staging directory, unless is_resumed says that they exist. cli and listing are
 * borrowed. *ret_stage must be destroyed even after a failure. */
int import_stage_new(struct cli *cli, const struct import_listing *listing, bool is_resumed,
                     struct import_stage **ret_stage);
void import_stage_destroy(struct import_stage **stage);

/* Queues a directory, or a small file with its data (copied). A large file is written at once. */
int import_stage_put(struct import_stage *stage, const struct import_item *item, const void *data);
/* Writes what is queued. */
int import_stage_flush(struct import_stage *stage);

/* The path at which a large file grows; borrowed until the next call. */
const char *import_stage_partial(struct import_stage *stage, const struct import_item *item);
/* The size at which an earlier run has left that file. The bytes of its last write may have gaps. */
int import_stage_resumable(struct import_stage *stage, const struct import_item *item, uint64_t *ret_size);
/* Adds the first `size` bytes of a file in the view to the checksum. Prints nothing, and returns an error of remora.h. */
int import_stage_hash(struct import_stage *stage, const char *path, uint64_t size,
                      struct download_checksum *checksum);
/* Appends to a large file; offset 0 starts it afresh. The node writes while the caller goes on, and the next call
 * waits for that. Prints nothing, and returns an error of remora.h. */
int import_stage_write(struct import_stage *stage, const struct import_item *item, uint64_t offset,
                       const void *bytes, size_t n);
/* Marks a large file, and gives it its final name. */
int import_stage_promote(struct import_stage *stage, const struct import_item *item);
/* Flushes, and removes the staging directory. The view can then be committed. */
int import_stage_finish(struct import_stage *stage);

#endif
