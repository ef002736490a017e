/* The store of shared tags: the paths of records, summaries, and cursors over arbitrary records. */
#include "replica/kv_memory.h"
#include "replica/tag_kv.h"
#include "versions/tag/tag.h"

#include <assert.h>
#include <string.h>

#define PIECE_MAX 8

static const struct replica_id VOLUME;

static void check_path(const uint8_t *data, size_t n)
{
    char text[REPLICA_PATH_MAX + 1], decoded[REPLICA_PATH_MAX + 1];
    struct replica_tag_record record = {.path = {(const char *)data, n}, .generation = 1}, found;
    struct replica_path path;
    if (replica_path_join(TAG_STORE_PATH(REPLICA_TAG_STORE), record.path, text, &path) == 0 &&
        replica_tag_store_record_of(path, decoded, &found))
        assert(replica_path_is_canonical(found.path.text, found.path.size));
    if (n == 0 || !replica_path_is_canonical(record.path.text, n) ||
        replica_tag_store_record_path(&record, text, &path) != 0)
        return;
    assert(replica_tag_store_record_of(path, decoded, &found));
    assert(replica_bytes_compare(found.path.text, found.path.size, data, n) == 0);
}

static void check_summary(const uint8_t *data, size_t n)
{
    struct replica_buffer xattrs = {0};
    replica_pack_array(&xattrs, 2);
    replica_pack_cstr(&xattrs, "user.fields");
    replica_pack_bin(&xattrs, data, n);
    assert(tag_state_summary_of(&(struct replica_entry){.xattrs = xattrs.data, .xattrs_size = xattrs.size})
               .vector.n <= REPLICA_VECTOR_MAX);
    replica_buffer_close(&xattrs);
}

/* The bits of `choice` give the size of the name, the generation, the place, and whether the record is removed. */
static void put_record(uint8_t choice, const uint8_t *name, struct replica_kv_batch *batch)
{
    struct replica_buffer value = {0};
    struct map_key key;
    tag_store_key_group(&key, &VOLUME, name, 1 + choice % PIECE_MAX);
    tag_store_key_append_number(&key, ~(uint32_t)(choice >> 3 & 3));
    map_key_append_inverted(&key, choice >> 5 & 3);
    map_version_pack(&value, &(struct replica_apply){0},
                     &(struct replica_op){.tombstone = choice >> 7, .entry.kind = REPLICA_KIND_DIRECTORY});
    replica_record_put(batch, key.bytes, key.size, &value);
}

/* A seek never goes back, and keys rise from there. */
static void check_order(struct replica_kv *kv, const uint8_t *sought, size_t n)
{
    const struct replica_id tree = replica_tag_store_tree(2, &VOLUME);
    const struct replica_tag_path root = replica_tag_tree_path(&tree);
    struct map_key least;
    tag_store_key_start(&least, &VOLUME, replica_tag_path_of(&root));
    map_key_append(&least, sought, n);
    struct replica_scan scan = REPLICA_SCAN(kv, "e", 1, .from = least.bytes, .from_n = least.size);
    while (replica_scan_next(&scan)) {
        assert(replica_bytes_compare(scan.key, scan.key_n, least.bytes, least.size) >= 0);
        map_key_set(&least, scan.key, scan.key_n);
        map_key_append(&least, "", 1);
    }
    assert(replica_scan_end(&scan) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct replica_kv_batch batch = {0};
    struct replica_tag_kv tags;
    struct replica_kv *map;
    if (n == 0 || n > REPLICA_PATH_MAX || replica_kv_memory_new(&map) != 0)
        return 0;
    check_path(data, n);
    check_summary(data, n);
    for (size_t at = 0; at + PIECE_MAX < n; at += 1 + PIECE_MAX)
        put_record(data[at], data + at + 1, &batch);
    assert(replica_kv_write(map, &batch) == 0);
    check_order(replica_tag_kv_init(&tags, map), data + 1, n - 1);
    check_order(&tags.kv, data + 1, data[n - 1] % n);
    replica_kv_batch_close(&batch);
    replica_kv_destroy(&map);
    return 0;
}
