/* Both sides read a slice of the base as if it belonged to the new tree, and merge it with other records: the giver with those of
 * the new tree, and the receiver with those of a part. */
#include "replica/patch.h"

#include "metadata/partial/partial.h"
#include "replica/mutant.h"
#include "replica/tag_store.h"

#include <assert.h>
#include <string.h>

#define SLICE_SIZE (REPLICA_SLICE_SIZE_MAX / 2)   /* A part may have the keys of two slices. */
#define ID_AT      (2 + sizeof REPLICA_TAG_TREES) /* in a key, after the letter and the kind of the target */
#define ID_DIGITS  (2 * (size_t)REPLICA_ID_SIZE)

struct merge_input {
    struct replica_pack_reader reader;
    size_t offset; /* of the current record */
    bool has_record;
    struct slice_record record;
    struct replica_slice_key key;
};

struct merging {
    struct replica_patch *patch;
    bool is_giver, is_copy;
    char base_id[ID_DIGITS + 1], tree_id[ID_DIGITS + 1];
    struct replica_slice *slice; /* the result, whose records are in `out` */
    struct replica_buffer *out;
    struct merge_input base, other;
    struct replica_version version;
    struct replica_buffer restamped;
};

struct patch_part {
    struct replica_id base;
    struct replica_slice slice;
};

static void code_patch_part(struct replica_codec *c, struct patch_part *part)
{
    replica_codec_begin(c);
    replica_codec_id(c, &part->base);
    replica_slice_code(c, &part->slice);
    replica_codec_end(c);
}

void replica_patch_close(struct replica_patch *patch)
{
    replica_version_close(&patch->last);
    replica_buffer_close(&patch->records);
    memset(patch, 0, sizeof *patch);
}

/* Merging */

static void replace_id(struct replica_slice_key *key, const char *from, const char *to)
{
    if (key->size >= ID_AT + ID_DIGITS && memcmp(key->bytes + ID_AT, from, ID_DIGITS) == 0)
        memcpy(key->bytes + ID_AT, to, ID_DIGITS);
}

static void read_input(struct merging *merging, struct merge_input *input)
{
    input->offset = input->reader.offset;
    input->record = (struct slice_record){0};
    input->has_record = input->offset < input->reader.size &&
                        REPLICA_READ(&input->reader, slice_code_record, &input->record) == 0;
    if (!input->has_record)
        return;
    slice_key_set(&input->key, REPLICA_SLICE_NAMES, input->record.key, input->record.key_n);
    replace_id(&input->key, merging->base_id, merging->tree_id);
    input->record.key = input->key.bytes + 1;
    input->record.key_n = input->key.size - 1;
    input->has_record = replica_slice_key_compare(&input->key, &merging->slice->to) < 0;
}

static int restamp(struct merging *merging, struct slice_record *record)
{
    const struct replica_version *last = &merging->patch->last;
    const int rv = map_version_decode(record->value, record->value_n, &merging->version);
    if (rv != 0 || merging->version.entry.kind == 0)
        return rv;
    replica_buffer_clear(&merging->restamped);
    map_version_pack(
        &merging->restamped,
        &(struct replica_apply){.stamp = last->stamp, .node = last->node, .time_ms = last->time_ms},
        &(struct replica_op){.entry = merging->version.entry});
    record->value = merging->restamped.data;
    record->value_n = merging->restamped.size;
    return merging->restamped.failed ? REPLICA_E_NOMEM : 0;
}

static bool is_same_record(const struct slice_record *a, const struct slice_record *b)
{
    return replica_bytes_compare(a->value, a->value_n, b->value, b->value_n) == 0 && a->links == b->links &&
           replica_bytes_compare(a->object, a->object_n, b->object, b->object_n) == 0;
}

/* Either record may be NULL. */
static int merge_key(struct merging *merging, struct slice_record *base, const struct slice_record *other)
{
    int rv = base != NULL && merging->is_copy ? restamp(merging, base) : 0;
    if (rv != 0)
        return rv;
    if (other == NULL) {
        if (merging->is_giver && !REPLICA_MUTANT(PATCH_WITHOUT_REMOVALS))
            base->value_n = base->object_n = 0;
        REPLICA_ENCODE(merging->out, slice_code_record, base);
    } else if (merging->is_giver ? base == NULL || !is_same_record(base, other) : other->value_n > 0) {
        REPLICA_ENCODE(merging->out, slice_code_record, other);
        rv = map_version_decode(other->value, other->value_n, &merging->patch->last);
    }
    return rv == REPLICA_E_CORRUPT ? REPLICA_E_MALFORMED : rv;
}

static int merge_inputs(struct merging *merging)
{
    struct merge_input *base = &merging->base, *other = &merging->other;
    int rv = 0;
    read_input(merging, base);
    read_input(merging, other);
    while (rv == 0 && (base->has_record || other->has_record)) {
        const int order = base->has_record && other->has_record
                              ? replica_slice_key_compare(&base->key, &other->key)
                              : other->has_record - base->has_record;
        rv = merge_key(merging, order <= 0 ? &base->record : NULL, order >= 0 ? &other->record : NULL);
        if (order <= 0)
            read_input(merging, base);
        if (order >= 0)
            read_input(merging, other);
    }
    replica_version_close(&merging->version);
    replica_buffer_close(&merging->restamped);
    merging->slice->records = merging->out->data;
    merging->slice->records_size = merging->out->size;
    return merging->out->failed ? REPLICA_E_NOMEM : other->reader.failed ? REPLICA_E_MALFORMED : rv;
}

/* The result ends earlier if the base's slice does. */
static int merge_with_base(struct merging *merging, const struct slice_source *base,
                           const struct replica_id *tree, size_t *reads)
{
    struct replica_slice *result = merging->slice, slice = {.from = result->from};
    struct replica_buffer records = {0};
    merging->is_copy = replica_tag_store_generation(tree) == 0;
    replica_id_format(&base->snapshot->tree, merging->base_id);
    replica_id_format(tree, merging->tree_id);
    replace_id(&slice.from, merging->tree_id, merging->base_id);
    int rv = slice_give_from(base, SLICE_SIZE, &slice, &records, reads);
    replace_id(&slice.to, merging->base_id, merging->tree_id);
    if (replica_slice_key_compare(&slice.to, &result->to) < 0)
        result->to = slice.to;
    merging->base.reader = (struct replica_pack_reader){.data = records.data, .size = records.size};
    if (rv == 0)
        rv = replica_slice_key_compare(&result->from, &result->to) < 0 ? merge_inputs(merging)
                                                                       : REPLICA_E_MALFORMED;
    replica_buffer_close(&records);
    return rv;
}

/* The giver */

int replica_patch_check(const struct replica_volume *volume, const struct replica_slice_snapshot *snapshot,
                        const struct replica_id *base)
{
    struct replica_slice_snapshot before = *snapshot;
    struct slice_source sources[] = {{.volume = volume, .snapshot = &before},
                                     {.volume = volume, .snapshot = snapshot}};
    before.tree = *base;
    const int rv = slice_source_open(&sources[0], REPLICA_SLICE_NAMES);
    return rv != 0 ? rv : slice_source_open(&sources[1], REPLICA_SLICE_NAMES);
}

int replica_patch_give(struct replica_patch *patch, const struct replica_volume *volume,
                       const struct replica_slice_snapshot *snapshot, const struct replica_id *base,
                       struct replica_slice_key *position, struct replica_buffer *part, size_t *reads)
{
    struct replica_slice_snapshot before = *snapshot;
    struct slice_source source = {.volume = volume, .snapshot = &before};
    struct patch_part given = {.base = *base, .slice.from = *position};
    struct replica_buffer records = {0}, changes = {0};
    struct merging merging = {.patch = patch, .is_giver = true, .slice = &given.slice, .out = &changes};
    assert(position->bytes[0] == REPLICA_SLICE_NAMES);
    before.tree = *base;
    int rv = slice_source_open(&source, REPLICA_SLICE_NAMES);
    if (rv == 0)
        rv = replica_slice_give(volume, snapshot, SLICE_SIZE, &given.slice, &records, reads);
    merging.other.reader = (struct replica_pack_reader){.data = records.data, .size = records.size};
    if (rv == 0)
        rv = merge_with_base(&merging, &source, &snapshot->tree, reads);
    if (rv == 0 && (changes.size > 0 || given.slice.to.bytes[0] > REPLICA_SLICE_NAMES))
        REPLICA_ENCODE(part, code_patch_part, &given);
    *position = given.slice.to;
    replica_buffer_close(&records);
    replica_buffer_close(&changes);
    return rv;
}

/* The receiver */

bool replica_patch_needs_part(const struct replica_patch *patch)
{
    return replica_slice_key_compare(&patch->done, &patch->to) >= 0;
}

int replica_patch_take(struct replica_patch *patch, const struct replica_id *base, const uint8_t *part,
                       size_t n)
{
    struct patch_part taken = {0};
    if (n == 0)
        return 0;
    if (REPLICA_DECODE(part, n, code_patch_part, &taken) != 0 || !replica_id_equal(&taken.base, base) ||
        taken.slice.from.bytes[0] != REPLICA_SLICE_NAMES)
        return REPLICA_E_MALFORMED;
    if (patch->done.size == 0)
        slice_key_set(&patch->done, REPLICA_SLICE_NAMES, "", 0);
    patch->to = taken.slice.to;
    patch->offset = 0;
    replica_buffer_clear(&patch->records);
    return replica_buffer_append(&patch->records, taken.slice.records, taken.slice.records_size);
}

int replica_patch_rebuild(struct replica_patch *patch, struct replica_kv *log,
                          const struct replica_partial *base, const struct replica_id *tree,
                          struct replica_buffer *records, size_t *reads, struct replica_slice *ret_slice)
{
    struct replica_partial_kv kv = {0};
    const struct slice_source source = {.snapshot = &base->snapshot,
                                        .map = replica_partial_kv_map(&kv, log, &base->id, &base->volume),
                                        .seq = 1,
                                        .is_exact = true,
                                        .has_history = true};
    struct merging merging = {
        .patch = patch,
        .slice = ret_slice,
        .out = records,
        .other.reader = {.data = patch->records.data, .size = patch->records.size, .offset = patch->offset}};
    assert(!replica_patch_needs_part(patch));
    *ret_slice =
        (struct replica_slice){.from = patch->done, .to = patch->to, .purges_n = base->snapshot.purges_n};
    const int rv = merge_with_base(&merging, &source, tree, reads);
    patch->done = ret_slice->to;
    patch->offset = merging.other.offset;
    return rv == REPLICA_E_UNAVAILABLE || rv == REPLICA_E_CORRUPT ? REPLICA_E_MALFORMED
                                                                  : rv; /* The base came from a peer too. */
}
