#include "runtime/record.h"

void record_code_items(struct replica_codec *c, struct record_items *items, size_t max)
{
    if (replica_codec_count(c, 1)) {
        replica_pack_read_array(c->reader, max, &items->n);
        const size_t start = c->reader->offset;
        for (size_t i = 0; i < items->n && !c->reader->failed; i++)
            replica_pack_skip(c->reader);
        replica_pack_reader_init(&items->reader, c->reader->data + start, c->reader->offset - start);
    } else {
        replica_pack_array(c->out, items->n);
        replica_buffer_append(c->out, items->reader.data, items->reader.size);
        c->out->failed |= items->reader.failed;
    }
}

bool record_has_fields(const struct replica_codec *c, size_t n, bool is_written)
{
    const struct replica_codec_level *level = &c->levels[c->depth];
    return replica_codec_has_more(c, is_written) &&
           (!replica_codec_is_decoding(c) || level->done + n <= level->n);
}

bool record_has_field_of(const struct replica_codec *c, enum replica_pack_type type, bool is_written)
{
    return replica_codec_has_more(c, is_written) &&
           (!replica_codec_is_decoding(c) || replica_pack_peek(c->reader) == type);
}
