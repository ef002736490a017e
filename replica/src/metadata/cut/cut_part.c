/* The encoding of a cut's state and of its parts. Both can come from another node. */
#include "metadata/cut/cut.h"

#include "replica/error.h"

#include <string.h>

void replica_cut_code(struct replica_codec *c, struct replica_cut *cut)
{
    if (replica_codec_is_decoding(c))
        *cut = (struct replica_cut){0};
    replica_codec_begin(c);
    replica_codec_uint(c, &cut->goal, REPLICA_CUT_CHANGES);
    replica_codec_uint(c, &cut->phase, REPLICA_CUT_DONE);
    replica_codec_stamp(c, &cut->stamp);
    replica_codec_uint(c, &cut->digits, 2 * (uint64_t)REPLICA_ID_SIZE);
    replica_codec_uint(c, &cut->walked_seq, MAP_NOW);
    replica_codec_uint(c, &cut->end_seq, MAP_NOW);
    replica_codec_uint(c, &cut->prefix_seq, cut->end_seq);
    replica_codec_uint(c, &cut->last_seq, cut->end_seq);
    replica_codec_uint(c, &cut->newest_seq, cut->end_seq);
    replica_codec_stamp(c, &cut->newest.stamp);
    replica_codec_id(c, &cut->newest.node);
    replica_codec_uint(c, &cut->newest.time_ms, UINT64_MAX);
    replica_codec_uint(c, &cut->newest.op_count, UINT64_MAX);
    replica_codec_uint(c, &cut->newest.byte_count, UINT64_MAX);
    replica_codec_text(c, cut->newest.message.text, sizeof cut->newest.message.text);
    replica_codec_bin_copy(c, cut->position, &cut->position_n, sizeof cut->position);
    REPLICA_CODEC_EACH (c, i, &cut->candidates_n, REPLICA_CUT_CANDIDATES_MAX)
        replica_codec_id(c, &cut->candidates[i]);
    if (replica_codec_has_more(c, true))
        replica_user_code(c, &cut->newest.message.user);
    if (replica_codec_has_more(c, cut->next_hlc != 0)) {
        replica_codec_uint(c, &cut->next_hlc, UINT64_MAX);
        replica_codec_uint(c, &cut->displaced_ms, UINT64_MAX);
    }
    replica_codec_end(c);
}

void replica_cut_pack(struct replica_buffer *out, const struct replica_cut *cut)
{
    REPLICA_ENCODE(out, replica_cut_code, cut);
}

int replica_cut_read(struct replica_pack_reader *reader, struct replica_cut *ret_cut)
{
    struct replica_cut cut;
    const int rv = REPLICA_READ(reader, replica_cut_code, &cut);
    if (rv == 0)
        *ret_cut = cut;
    return rv;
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
    replica_pack_read_bin(reader, REPLICA_CUT_POSITION_MAX, &target, &target_n);
    replica_pack_read_bin(reader, REPLICA_KV_VALUE_MAX, &record, &record_n);
    return reader->failed ? REPLICA_E_MALFORMED
                          : cut_part_parse(target, target_n, record, record_n, ret_item);
}

int cut_part_parse(const uint8_t *target, size_t target_n, const uint8_t *record, size_t record_n,
                   struct cut_item *ret_item)
{
    int rv;
    if (map_key_parse_target(target, target_n, ret_item->text, &ret_item->name) != 0)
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
