#include "platform/download/mark.h"

#include "replica/buffer.h"

#include <sodium.h>

struct replica_id download_mark_id(bool is_verified, uint64_t size, const char *version, const char *scope,
                                   const char *name)
{
    const char *texts[] = {version, scope, name};
    uint8_t head[sizeof size + 1] = {is_verified};
    crypto_generichash_state state;
    struct replica_id id;
    replica_u64_encode(size, head + 1);
    crypto_generichash_init(&state, NULL, 0, sizeof id.bytes);
    crypto_generichash_update(&state, head, sizeof head);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0] && texts[i] != NULL; i++)
        crypto_generichash_update(&state, (const uint8_t *)texts[i], strlen(texts[i]) + 1);
    crypto_generichash_final(&state, id.bytes, sizeof id.bytes);
    return id;
}

void download_mark_encode(const struct replica_id *id, int64_t mtime_ns, uint8_t ret_mark[DOWNLOAD_MARK_SIZE])
{
    _Static_assert(sizeof id->bytes + sizeof mtime_ns == DOWNLOAD_MARK_SIZE, "the size of a mark");
    memcpy(ret_mark, id->bytes, sizeof id->bytes);
    replica_u64_encode((uint64_t)mtime_ns, ret_mark + sizeof id->bytes);
}

bool download_mark_read(const struct remora_entry *entry, struct replica_id *ret_id)
{
    for (size_t i = 0; entry->kind == REMORA_FILE && i < entry->xattrs_n; i++) {
        const struct remora_xattr *xattr = &entry->xattrs[i];
        if (strcmp(xattr->name, DOWNLOAD_MARK_NAME) == 0 && xattr->size == DOWNLOAD_MARK_SIZE &&
            replica_u64_decode(xattr->value + sizeof ret_id->bytes) == (uint64_t)entry->mtime_ns) {
            memcpy(ret_id->bytes, xattr->value, sizeof ret_id->bytes);
            return true;
        }
    }
    return false;
}
