/* checksum: verifies a file's data, in order, against what its source says. Any thread. */
#ifndef DOWNLOAD_CHECKSUM_H
#define DOWNLOAD_CHECKSUM_H

#include "platform/hub/repo.h"

/* A zeroed checksum ignores all updates. */
struct download_checksum {
    struct evp_md_ctx_st *state; /* NULL: there is nothing to verify */
    struct evp_md_ctx_st *part;
    uint64_t part_size, part_n; /* part_n: the bytes in `part` */
    char expected[HUB_SHA256_HEX + 1];
};

/* hex is a SHA-256 or, with 40 digits, the git blob id of a file of that size. The checksum must be closed in any case.
 * Errors: INVALID (it is neither), NOMEM (also if OpenSSL forbids the hash). */
int download_checksum_init(struct download_checksum *checksum, const char *hex, uint64_t size);
/* The same for an ETag of S3: the MD5 of the data or, with a part_size, the MD5 of the parts' MD5s. */
int download_checksum_init_etag(struct download_checksum *checksum, const char *etag, uint64_t part_size);
void download_checksum_close(struct download_checksum *checksum);

void download_checksum_update(struct download_checksum *checksum, const void *bytes, size_t n);
/* Call it once, after the last update. */
bool download_checksum_matches(struct download_checksum *checksum);

/* The number of parts in an ETag of the form MD5-N; 0 for a plain MD5; -1 for anything else. Quotes are optional. */
int download_checksum_etag_parts(const char *etag);

#endif
