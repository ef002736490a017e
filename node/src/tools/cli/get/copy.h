/* copy: the bytes of one local file into another, and what they are: by a reflink where the file system can,
 * else each is read once, hashed or summed if need be, and written, by several threads if the file is long. */
#ifndef CLI_COPY_H
#define CLI_COPY_H

#include "replica/merkle.h"

#define CLI_CONTENT_TEXT (2 * REPLICA_HASH_SIZE + 1)

/* Whether `to`, which is empty, is a reflink of `from` now. */
bool cli_copy_clone(int from, int to);

/* `to` is empty and gets size bytes, without the chunks that are all zeros; -1: they are only read.
 * ret_content: their content id, in hex; ret_checksum: as in replica/contents_files_hash.h; NULL: not wanted.
 * progress is called now and then; non-zero ends it. 0, -1 (errno), or 1: ended. */
int cli_copy(int from, int to, uint64_t size, int (*progress)(void *context, uint64_t done), void *context,
             char ret_content[CLI_CONTENT_TEXT], uint64_t *ret_checksum);

/* 0 or -1 (errno). */
int cli_copy_write(int fd, const uint8_t *bytes, size_t n, uint64_t offset);

#endif
