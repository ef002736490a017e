/* checksum: verifies a file's data, in order, against what its source says. */
#ifndef CLI_IMPORT_CHECKSUM_H
#define CLI_IMPORT_CHECKSUM_H

#include "platform/hub/digest.h"
#include "tools/cli/import/listing.h"

enum import_verdict { IMPORT_VERIFIED, IMPORT_UNVERIFIED, IMPORT_MISMATCH };

/* A zeroed checksum accepts any data as UNVERIFIED. */
struct import_checksum {
    const struct import_item *item; /* NULL: there is nothing to verify */
    struct hub_digest digest;       /* a SHA-256 or a git blob id */
    /* An ETag of S3 is the MD5 of the data or, after a multipart upload, the MD5 of the parts' MD5s. */
    struct evp_md_ctx_st *md5, *part_md5;
    uint64_t offset;
};

/* The number of parts in an ETag of the form MD5-N; 0 for a plain MD5; -1 for anything else. Quotes are optional. */
int import_checksum_etag_parts(const char *etag);

/* Interprets the version of item (borrowed) as is usual for the scheme. Errors: NOMEM, also if OpenSSL forbids the hash.
 * The checksum must be closed in any case. */
int import_checksum_init(struct import_checksum *checksum, enum import_scheme scheme,
                         const struct import_item *item);
void import_checksum_update(struct import_checksum *checksum, const uint8_t *bytes, size_t n);
/* Call it once, after the last update. */
enum import_verdict import_checksum_verdict(struct import_checksum *checksum);
void import_checksum_close(struct import_checksum *checksum);

#endif
