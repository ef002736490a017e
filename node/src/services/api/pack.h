/* pack: writes the MessagePack of a result, and counts the entries of its maps and lists.
 *
 * A zeroed writer is an empty sequence of values. `key` names a value in a map, and is NULL elsewhere. Arguments are borrowed. A
 * lack of memory shows in bytes.failed. */
#ifndef NODE_API_PACK_H
#define NODE_API_PACK_H

#include "gossip/member.h"
#include "replica/pack.h"

#define API_REPLY_MAX      (2u << 20) /* A listing ends early at this size, well within a message. */
#define API_PACK_DEPTH_MAX 6

struct api_pack {
    struct replica_buffer bytes;
    size_t depth;
    struct api_pack_level {
        size_t n, header; /* entries so far; the offset of their header */
        bool is_map;
    } levels[API_PACK_DEPTH_MAX + 1];
};

/* Adds a value, which the caller then appends to the returned buffer. */
struct replica_buffer *api_pack_value(struct api_pack *out, const char *key);
/* Adds n values, or pairs in a map, which the caller then appends. */
struct replica_buffer *api_pack_values(struct api_pack *out, size_t n);

/* A map or a list stays open until api_pack_end. */
void api_pack_map(struct api_pack *out, const char *key);
void api_pack_list(struct api_pack *out, const char *key);
void api_pack_end(struct api_pack *out);

/* Returns true if the caller has to add the value, and otherwise adds nil. */
bool api_pack_has(struct api_pack *out, const char *key, bool exists);
void api_pack_uint(struct api_pack *out, const char *key, uint64_t value);
void api_pack_int(struct api_pack *out, const char *key, int64_t value);
void api_pack_bool(struct api_pack *out, const char *key, bool value);
void api_pack_cstr(struct api_pack *out, const char *key, const char *text);
void api_pack_str(struct api_pack *out, const char *key, const char *text, size_t n);
void api_pack_bin(struct api_pack *out, const char *key, const void *data, size_t n);
void api_pack_id(struct api_pack *out, const char *key, const struct replica_id *id);
void api_pack_uint_or_nil(struct api_pack *out, const char *key, bool exists, uint64_t value);
/* At most REPLICA_HASH_SIZE bytes, as a string. */
void api_pack_hex(struct api_pack *out, const char *key, const uint8_t *bytes, size_t n);
/* The member's name, or the store's id in hex. */
void api_pack_store_name(struct api_pack *out, const char *key, const struct gossip_member *member,
                         const struct replica_id *store);

/* Paging. A page is a writer of its own, which collects the items of a list. */
size_t api_pack_count(const struct api_pack *page);
/* Whether the page has `limit` items, or API_REPLY_MAX bytes. */
bool api_pack_is_full(const struct api_pack *page, uint64_t limit);
/* Adds the items as a list, and frees the page, which is then empty. */
void api_pack_page(struct api_pack *out, const char *key, struct api_pack *page);

#endif
