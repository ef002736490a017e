#include "gossip/bucket_encryption.h"

#include "replica/error.h"

#include <string.h>

static const struct gossip_bucket_header START = {.magic = {'R', 'E', 'M', 'O', 'R', 'A', 'E'}, .version = 1};

bool gossip_bucket_encryption_is_on(const struct gossip_bucket_encryption *encryption)
{
    return !replica_id_is_zero(&encryption->key);
}

struct gossip_bucket_header gossip_bucket_encryption_header(const struct gossip_bucket_encryption *encryption,
                                                            const uint8_t salt[GOSSIP_BUCKET_SALT_SIZE])
{
    struct gossip_bucket_header header = START;
    header.encryption = *encryption;
    memcpy(header.salt, salt, sizeof header.salt);
    return header;
}

int gossip_bucket_encryption_read_header(const void *bytes, size_t n, struct gossip_bucket_header *ret_header)
{
    struct gossip_bucket_header header;
    if (n < sizeof header || memcmp(bytes, START.magic, sizeof START.magic) != 0)
        return REPLICA_E_MALFORMED;
    memcpy(&header, bytes, sizeof header);
    if (header.version != START.version)
        return REPLICA_E_VERSION;
    if (!gossip_bucket_encryption_is_on(&header.encryption))
        return REPLICA_E_MALFORMED;
    *ret_header = header;
    return 0;
}
