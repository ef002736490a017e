/* A cursor is a MessagePack array, written in URL-safe base64 so that it passes through JSON and shells. */
#include "services/api/watch.h"

#include "services/api/fs.h"

#include <sodium.h>
#include <string.h>

#define ITEMS      7
#define PACKED_MAX (REPLICA_PATH_MAX + 128)
#define VARIANT    sodium_base64_VARIANT_URLSAFE_NO_PADDING

/* Most cursors have no trees, and should be short. */
static void pack_end(struct replica_buffer *out, const struct api_span_end *end)
{
    replica_pack_uint(out, end->apply_seq);
    replica_pack_bin(out, end->tree.bytes, replica_id_is_zero(&end->tree) ? 0 : REPLICA_ID_SIZE);
}

static void read_end(struct replica_pack_reader *reader, struct api_span_end *ret_end)
{
    const uint8_t *tree;
    size_t n;
    replica_pack_read_uint(reader, UINT64_MAX - 1, &ret_end->apply_seq);
    if (replica_pack_read_bin(reader, REPLICA_ID_SIZE, &tree, &n) == 0 && n > 0)
        memcpy(ret_end->tree.bytes, tree, n);
}

void watch_cursor_pack(struct replica_buffer *out, const struct watch_cursor *cursor)
{
    char text[sodium_base64_ENCODED_LEN(PACKED_MAX, VARIANT)];
    struct replica_buffer packed;
    replica_buffer_init(&packed);
    replica_pack_array(&packed, ITEMS);
    replica_pack_uint(&packed, cursor->origin);
    pack_end(&packed, &cursor->at);
    replica_pack_uint(&packed, cursor->ops);
    pack_end(&packed, &cursor->to);
    replica_pack_str(&packed, cursor->position.text, cursor->position.path.size);
    if (packed.failed)
        out->failed = true;
    else
        replica_pack_cstr(out, sodium_bin2base64(text, sizeof text, packed.data, packed.size, VARIANT));
    replica_buffer_close(&packed);
}

int watch_cursor_parse(const char *text, size_t n, struct watch_cursor *ret_cursor)
{
    uint8_t packed[PACKED_MAX];
    struct replica_pack_reader reader;
    struct replica_path position;
    size_t size, items;
    if (sodium_base642bin(packed, sizeof packed, text, n, NULL, &size, NULL, VARIANT) != 0)
        return REPLICA_E_INVALID;
    *ret_cursor = (struct watch_cursor){.origin = 0};
    replica_pack_reader_init(&reader, packed, size);
    replica_pack_read_array(&reader, ITEMS, &items);
    replica_pack_read_uint(&reader, UINT64_MAX, &ret_cursor->origin);
    read_end(&reader, &ret_cursor->at);
    replica_pack_read_uint(&reader, UINT64_MAX, &ret_cursor->ops);
    read_end(&reader, &ret_cursor->to);
    replica_pack_read_str(&reader, REPLICA_PATH_MAX, &position.text, &position.size);
    if (replica_pack_reader_finish(&reader) != 0 || items != ITEMS ||
        !replica_path_is_canonical(position.text, position.size) ||
        (ret_cursor->to.apply_seq != 0 && ret_cursor->to.apply_seq <= ret_cursor->at.apply_seq))
        return REPLICA_E_INVALID;
    api_fs_path_set(&ret_cursor->position, position.text, position.size);
    return 0;
}
