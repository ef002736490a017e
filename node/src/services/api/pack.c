#include "services/api/pack.h"

#include <assert.h>

#define SHORT_MAX 15 /* entries of a map or array whose header is one byte */

/* One byte holds the place of the header. */
static void open_level(struct api_pack *out, const char *key, bool is_map)
{
    assert(out->depth < API_PACK_DEPTH_MAX);
    replica_pack_nil(api_pack_value(out, key));
    out->levels[++out->depth] = (struct api_pack_level){.header = out->bytes.size - 1, .is_map = is_map};
}

struct replica_buffer *api_pack_value(struct api_pack *out, const char *key)
{
    struct api_pack_level *level = &out->levels[out->depth];
    assert((key != NULL) == level->is_map);
    level->n++;
    if (key != NULL)
        replica_pack_cstr(&out->bytes, key);
    return &out->bytes;
}

struct replica_buffer *api_pack_values(struct api_pack *out, size_t n)
{
    out->levels[out->depth].n += n;
    return &out->bytes;
}

void api_pack_map(struct api_pack *out, const char *key)
{
    open_level(out, key, true);
}

void api_pack_list(struct api_pack *out, const char *key)
{
    open_level(out, key, false);
}

void api_pack_end(struct api_pack *out)
{
    const struct api_pack_level *level = &out->levels[out->depth];
    const size_t extra = level->n <= SHORT_MAX    ? 0
                         : level->n <= UINT16_MAX ? sizeof(uint16_t)
                                                  : sizeof(uint32_t);
    const size_t first = level->header + 1, end = out->bytes.size;
    assert(out->depth > 0);
    out->depth--;
    if (out->bytes.failed || replica_buffer_reserve(&out->bytes, extra) == NULL)
        return;
    if (extra > 0)
        memmove(out->bytes.data + first + extra, out->bytes.data + first, end - first);
    out->bytes.size = level->header;
    (level->is_map ? replica_pack_map : replica_pack_array)(&out->bytes, level->n);
    assert(out->bytes.size == first + extra);
    out->bytes.size = end + extra;
}

bool api_pack_has(struct api_pack *out, const char *key, bool exists)
{
    if (!exists)
        replica_pack_nil(api_pack_value(out, key));
    return exists;
}

void api_pack_uint(struct api_pack *out, const char *key, uint64_t value)
{
    replica_pack_uint(api_pack_value(out, key), value);
}

void api_pack_int(struct api_pack *out, const char *key, int64_t value)
{
    replica_pack_int(api_pack_value(out, key), value);
}

void api_pack_bool(struct api_pack *out, const char *key, bool value)
{
    replica_pack_bool(api_pack_value(out, key), value);
}

void api_pack_cstr(struct api_pack *out, const char *key, const char *text)
{
    replica_pack_cstr(api_pack_value(out, key), text);
}

void api_pack_str(struct api_pack *out, const char *key, const char *text, size_t n)
{
    replica_pack_str(api_pack_value(out, key), text, n);
}

void api_pack_bin(struct api_pack *out, const char *key, const void *data, size_t n)
{
    replica_pack_bin(api_pack_value(out, key), data, n);
}

void api_pack_id(struct api_pack *out, const char *key, const struct replica_id *id)
{
    replica_pack_id(api_pack_value(out, key), id);
}

void api_pack_uint_or_nil(struct api_pack *out, const char *key, bool exists, uint64_t value)
{
    if (api_pack_has(out, key, exists))
        api_pack_uint(out, key, value);
}

void api_pack_hex(struct api_pack *out, const char *key, const uint8_t *bytes, size_t n)
{
    char text[2 * REPLICA_HASH_SIZE + 1];
    assert(n <= REPLICA_HASH_SIZE);
    replica_hex_format(bytes, n, text);
    api_pack_str(out, key, text, 2 * n);
}

void api_pack_store_name(struct api_pack *out, const char *key, const struct gossip_member *member,
                         const struct replica_id *store)
{
    char name[GOSSIP_NAME_MAX + 1];
    gossip_member_name(member, store, name);
    api_pack_cstr(out, key, name);
}

size_t api_pack_count(const struct api_pack *page)
{
    return page->levels[0].n;
}

bool api_pack_is_full(const struct api_pack *page, uint64_t limit)
{
    return api_pack_count(page) >= limit || page->bytes.size >= API_REPLY_MAX;
}

void api_pack_page(struct api_pack *out, const char *key, struct api_pack *page)
{
    assert(page->depth == 0);
    replica_pack_array(api_pack_value(out, key), api_pack_count(page));
    replica_buffer_append(&out->bytes, page->bytes.data, page->bytes.size);
    out->bytes.failed |= page->bytes.failed;
    replica_buffer_close(&page->bytes);
    *page = (struct api_pack){0};
}
