/* A cursor is a MessagePack array, written in URL-safe base64 so that it passes through JSON and shells. */
#include "services/api/watch.h"

#include "replica/codec.h"
#include "services/api/fs.h"

#include <sodium.h>
#include <string.h>

#define PACKED_MAX (REPLICA_PATH_MAX + 128)
#define VARIANT    sodium_base64_VARIANT_URLSAFE_NO_PADDING

/* Most cursors have no trees, and should be short. */
static void code_end(struct replica_codec *c, struct api_span_end *end)
{
    size_t n = replica_id_is_zero(&end->tree) ? 0 : REPLICA_ID_SIZE;
    replica_codec_uint(c, &end->apply_seq, UINT64_MAX - 1);
    replica_codec_bin_copy(c, end->tree.bytes, &n, REPLICA_ID_SIZE);
}

static void code_cursor(struct replica_codec *c, struct watch_cursor *cursor)
{
    struct replica_path position = {cursor->position.text, cursor->position.path.size};
    replica_codec_begin(c);
    replica_codec_uint(c, &cursor->origin, UINT64_MAX);
    code_end(c, &cursor->at);
    replica_codec_uint(c, &cursor->ops, UINT64_MAX);
    code_end(c, &cursor->to);
    replica_codec_require(c, cursor->to.apply_seq == 0 || cursor->to.apply_seq > cursor->at.apply_seq);
    replica_codec_str(c, &position.text, &position.size, REPLICA_PATH_MAX);
    replica_codec_end_exact(c);
    if (replica_codec_is_decoding(c) &&
        replica_codec_require(c, replica_path_is_canonical(position.text, position.size)))
        api_fs_path_set(&cursor->position, position.text, position.size);
}

void watch_cursor_pack(struct replica_buffer *out, const struct watch_cursor *cursor)
{
    char text[sodium_base64_ENCODED_LEN(PACKED_MAX, VARIANT)];
    struct replica_buffer packed = {0};
    REPLICA_ENCODE(&packed, code_cursor, cursor);
    if (packed.failed)
        out->failed = true;
    else
        replica_pack_cstr(out, sodium_bin2base64(text, sizeof text, packed.data, packed.size, VARIANT));
    replica_buffer_close(&packed);
}

int watch_cursor_parse(const char *text, size_t n, struct watch_cursor *ret_cursor)
{
    uint8_t packed[PACKED_MAX];
    size_t size;
    if (sodium_base642bin(packed, sizeof packed, text, n, NULL, &size, NULL, VARIANT) != 0)
        return REPLICA_E_INVALID;
    *ret_cursor = (struct watch_cursor){.origin = 0};
    return REPLICA_DECODE(packed, size, code_cursor, ret_cursor) == 0 ? 0 : REPLICA_E_INVALID;
}
