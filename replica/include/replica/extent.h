/* extent: consecutive pieces of a content, as they lie in an object of a bucket.
 *
 * The pieces of a content (replica/contents.h) are numbered as *slots*: first ROOT and the PAGEs, as far as the content has
 * them, and then its CHUNKs. A bucket holds all slots, so it needs nothing else to yield verified data.
 *
 * An object starts with its *index*, which lists its extents, and may go on with leaf ids (object_head.h).
 * The bytes of the extents follow in their order, with nothing in between.
 * docs/internals/bucket-format.md has the encoding. Pure. */
#ifndef REPLICA_EXTENT_H
#define REPLICA_EXTENT_H

#include "replica/contents.h"

#define REPLICA_OBJECT_DATA_MAX                                                                              \
    ((uint64_t)64 << 20)                /* bytes after the index; a failed upload repeats no more */
#define REPLICA_OBJECT_EXTENTS_MAX 4096 /* so that an index fits into one message */
#define REPLICA_OBJECT_INDEX_MAX   (256 * 1024)

/* Parts of a prefix. Each costs a reader one request, and a location must fit into an inline file. */
#define REPLICA_PREFIX_PARTS_MAX 6

struct replica_object_range {
    struct replica_id object;
    uint32_t offset, size;
};

/* The first bytes of a chunk, which were uploaded with earlier versions of a growing file. */
struct replica_prefix {
    uint32_t n;
    struct replica_object_range parts[REPLICA_PREFIX_PARTS_MAX];
};

struct replica_extent {
    struct replica_content_id content;
    uint32_t first, count; /* slots */
    bool is_hole;          /* The slots are chunks of zeros, and take no bytes. */
    uint64_t offset;       /* in the object; 0 for a hole */
    /* Only an extent that consists of a short last chunk may have one. Its own object then has just the rest of that chunk. */
    struct replica_prefix prefix;
};

/* The number of slots of a content of that length; 0 for the empty content. */
uint32_t replica_extent_slots(uint64_t length);
/* Converts between a slot and its piece, which must exist. */
struct replica_piece replica_extent_piece(uint64_t length, uint32_t slot);
uint32_t replica_extent_slot(uint64_t length, struct replica_piece piece);

/* Whether the extent has at least one slot, lies within its content, and fits into an object. The other functions
 * require this. */
bool replica_extent_is_sound(const struct replica_extent *extent);
/* The bytes that it takes in its object. */
uint64_t replica_extent_size(const struct replica_extent *extent);
uint64_t replica_extent_prefix_size(const struct replica_prefix *prefix);
/* The part of it that has the slots [first, first + count), which must lie within it. */
struct replica_extent replica_extent_part(const struct replica_extent *extent, uint32_t first,
                                          uint32_t count);

/* Encodes the index of an object into the empty buffer `out`, and sets the offsets of the extents. Returns the size of
 * the whole object. */
uint64_t replica_extent_index_pack(struct replica_extent *extents, size_t n, struct replica_buffer *out);
/* Decodes an untrusted index, which other bytes may follow. *ret_extents is returned to the caller, who frees it.
 * Errors: MALFORMED, VERSION, NOMEM. */
int replica_extent_index_read(const uint8_t *data, size_t size, struct replica_extent **ret_extents,
                              size_t *ret_n);

#endif
