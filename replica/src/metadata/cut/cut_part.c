/* The encoding of a cut's state and of its parts. Both can come from another node. */
#include "metadata/cut/cut.h"

#include "replica/error.h"

#include <string.h>

#define CUT_ITEMS     17 /* Without the user, which older versions lack. */
#define CUT_ITEMS_MAX 64 /* Of a newer version. */

void replica_cut_pack(struct replica_buffer *out, const struct replica_cut *cut)
{
    replica_pack_array(out, CUT_ITEMS + 1);
    replica_pack_uint(out, cut->goal);
    replica_pack_uint(out, cut->phase);
    replica_pack_stamp(out, &cut->stamp);
    replica_pack_uint(out, cut->digits);
    replica_pack_uint(out, cut->walked_seq);
    replica_pack_uint(out, cut->end_seq);
    replica_pack_uint(out, cut->prefix_seq);
    replica_pack_uint(out, cut->last_seq);
    replica_pack_uint(out, cut->newest_seq);
    replica_pack_stamp(out, &cut->newest.stamp);
    replica_pack_id(out, &cut->newest.node);
    replica_pack_uint(out, cut->newest.time_ms);
    replica_pack_uint(out, cut->newest.op_count);
    replica_pack_uint(out, cut->newest.byte_count);
    replica_pack_cstr(out, cut->newest.message.text);
    replica_pack_bin(out, cut->position, cut->position_n);
    replica_pack_array(out, cut->candidates_n);
    for (size_t i = 0; i < cut->candidates_n; i++)
        replica_pack_id(out, &cut->candidates[i]);
    replica_user_pack(out, &cut->newest.message.user);
}

static void read_commit(struct replica_pack_reader *reader, struct replica_cut_commit *commit)
{
    const char *text;
    size_t n;
    replica_pack_read_stamp(reader, &commit->stamp);
    replica_pack_read_id(reader, &commit->node);
    replica_pack_read_uint(reader, UINT64_MAX, &commit->time_ms);
    replica_pack_read_uint(reader, UINT64_MAX, &commit->op_count);
    replica_pack_read_uint(reader, UINT64_MAX, &commit->byte_count);
    if (replica_pack_read_str(reader, REPLICA_MESSAGE_MAX, &text, &n) == 0)
        memcpy(commit->message.text, text, n);
}

int replica_cut_read(struct replica_pack_reader *reader, struct replica_cut *ret_cut)
{
    struct replica_cut cut = {.digits = 0};
    uint64_t goal, phase, digits;
    const uint8_t *position;
    size_t items;
    replica_pack_read_array(reader, CUT_ITEMS_MAX, &items);
    replica_pack_read_uint(reader, REPLICA_CUT_CHANGES, &goal);
    replica_pack_read_uint(reader, REPLICA_CUT_DONE, &phase);
    replica_pack_read_stamp(reader, &cut.stamp);
    replica_pack_read_uint(reader, 2 * (uint64_t)REPLICA_ID_SIZE, &digits);
    replica_pack_read_uint(reader, MAP_NOW, &cut.walked_seq);
    replica_pack_read_uint(reader, MAP_NOW, &cut.end_seq);
    replica_pack_read_uint(reader, cut.end_seq, &cut.prefix_seq);
    replica_pack_read_uint(reader, cut.end_seq, &cut.last_seq);
    replica_pack_read_uint(reader, cut.end_seq, &cut.newest_seq);
    read_commit(reader, &cut.newest);
    if (replica_pack_read_bin(reader, sizeof cut.position, &position, &cut.position_n) == 0)
        memcpy(cut.position, position, cut.position_n);
    replica_pack_read_array(reader, REPLICA_CUT_CANDIDATES_MAX, &cut.candidates_n);
    for (size_t i = 0; i < cut.candidates_n; i++)
        replica_pack_read_id(reader, &cut.candidates[i]);
    if (items > CUT_ITEMS)
        cut.newest.message.user = replica_user_read(reader);
    for (size_t i = CUT_ITEMS + 1; i < items; i++)
        replica_pack_skip(reader);
    if (reader->failed || items < CUT_ITEMS) {
        reader->failed = true;
        return REPLICA_E_MALFORMED;
    }
    cut.goal = (enum replica_cut_goal)goal;
    cut.phase = (enum replica_cut_phase)phase;
    cut.digits = (uint32_t)digits;
    *ret_cut = cut;
    return 0;
}

void cut_part_add(struct replica_buffer *part, const struct replica_target_name *name,
                  const struct replica_version *version)
{
    struct map_key target;
    target.size = 0;
    map_key_append_target(&target, name);
    replica_pack_bin(part, target.bytes, target.size);
    replica_pack_bin(part, version->bytes.data, version->bytes.size);
}

static bool is_sound(const struct cut_item *item)
{
    const struct replica_version *version = &item->version;
    /* The removal of an object keeps an entry, which is shown and must be sound like any other. */
    const bool is_shown = item->name.target == REPLICA_TARGET_OBJECT && version->entry.kind != 0;
    const struct replica_op op = {.target = item->name.target,
                                  .path = item->name.path,
                                  .object = item->name.object,
                                  .tombstone = version->tombstone && !is_shown,
                                  .entry = version->entry};
    return !replica_stamp_is_zero(&version->stamp) && replica_op_is_sound(&op);
}

int cut_part_read(struct replica_pack_reader *reader, struct cut_item *ret_item)
{
    const uint8_t *target, *record;
    size_t target_n, record_n;
    int rv;
    replica_pack_read_bin(reader, REPLICA_CUT_POSITION_MAX, &target, &target_n);
    replica_pack_read_bin(reader, REPLICA_KV_VALUE_MAX, &record, &record_n);
    if (reader->failed || map_key_parse_target(target, target_n, ret_item->text, &ret_item->name) != 0)
        return REPLICA_E_MALFORMED;
    rv = map_version_decode(record, record_n, &ret_item->version);
    if (rv != 0 || !is_sound(ret_item))
        return rv == REPLICA_E_NOMEM ? rv : REPLICA_E_MALFORMED;
    ret_item->target.size = 0;
    map_key_append_target(&ret_item->target, &ret_item->name);
    return 0;
}

int replica_cut_part_each(const uint8_t *part, size_t n,
                          int (*visit)(void *context, const struct replica_target_name *name,
                                       const struct replica_version *version),
                          void *context)
{
    struct replica_pack_reader reader;
    struct cut_item item;
    int rv = 0;
    replica_pack_reader_init(&reader, part, n);
    replica_version_init(&item.version);
    while (rv == 0 && reader.offset < n) {
        rv = cut_part_read(&reader, &item);
        if (rv == 0)
            rv = visit(context, &item.name, &item.version);
    }
    replica_version_close(&item.version);
    return rv;
}
