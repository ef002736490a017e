/* What the core knows of encrypted buckets. The shell does all cryptography, so the core's sizes and offsets are those of
 * the plaintext. docs/internals/bucket-format.md, "Encryption", has the format. */
#ifndef GOSSIP_BUCKET_ENCRYPTION_H
#define GOSSIP_BUCKET_ENCRYPTION_H

#include "gossip/control.h"

/* The public start of every segment of an encrypted object. */
struct gossip_bucket_header {
    uint8_t magic[7], version;
    struct gossip_bucket_encryption encryption;
    uint8_t salt[GOSSIP_BUCKET_SALT_SIZE];
};
_Static_assert(sizeof(struct gossip_bucket_header) == 64, "the header has no padding");

bool gossip_bucket_encryption_is_on(const struct gossip_bucket_encryption *encryption);
struct gossip_bucket_header gossip_bucket_encryption_header(const struct gossip_bucket_encryption *encryption,
                                                            const uint8_t salt[GOSSIP_BUCKET_SALT_SIZE]);
/* Decodes the start of n untrusted bytes. Errors: MALFORMED (they are not encrypted), VERSION. */
int gossip_bucket_encryption_read_header(const void *bytes, size_t n,
                                         struct gossip_bucket_header *ret_header);

#endif
