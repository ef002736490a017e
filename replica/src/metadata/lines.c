#include "replica/lines.h"

#include "replica/append.h"

#define BYTES_PER_READ 4096 /* Reading so much takes as long as a read of the map. */

/* Progress bars and colors need carriage returns, backspaces and escapes. */
bool replica_lines_is_text(const uint8_t *bytes, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (bytes[i] < '\a' || (bytes[i] > '\r' && bytes[i] < ' ' && bytes[i] != '\033'))
            return false;
    return true;
}

static enum replica_lines_kind classify_bytes(const uint8_t *bytes, size_t from, size_t end)
{
    return from == end || replica_lines_is_text(bytes + from, end - from) ? REPLICA_LINES_TEXT
                                                                          : REPLICA_LINES_BINARY;
}

static enum replica_lines_kind classify_inline(const struct replica_blob *blob,
                                               const struct replica_content_id *before)
{
    struct replica_content_id prefix;

    replica_merkle_content(blob->data, (size_t)before->length, &prefix);
    if (before->length > 0 && !replica_content_id_equal(&prefix, before))
        return REPLICA_LINES_NONE;
    return classify_bytes(blob->data, (size_t)before->length, blob->size);
}

enum replica_lines_kind replica_lines_classify(struct replica_contents *contents,
                                               const struct replica_entry *file,
                                               const struct replica_content_id *before, size_t *reads)
{
    const struct replica_content_id *id = &file->blob.content;
    enum replica_lines_kind kind = REPLICA_LINES_NONE;
    struct replica_buffer chunk = {0};

    if (file->kind != REPLICA_KIND_FILE || file->blob.kind == REPLICA_BLOB_DRAFT ||
        file->size < before->length)
        return REPLICA_LINES_NONE;
    if (file->blob.kind == REPLICA_BLOB_INLINE)
        return classify_inline(&file->blob, before);
    if (id->length == 0 || replica_content_id_equal(id, before))
        return REPLICA_LINES_TEXT;
    if (before->length > 0 && !replica_append_extends(contents, id, before, reads))
        return REPLICA_LINES_NONE;

    const uint32_t last = replica_merkle_chunks(id->length) - 1;
    const uint64_t last_offset = last * REPLICA_CHUNK_SIZE;
    const size_t added_at = before->length > last_offset ? (size_t)(before->length - last_offset) : 0;

    if (replica_append_read_chunk(contents, id, last, &chunk))
        kind = classify_bytes(chunk.data, added_at, chunk.size);
    *reads += chunk.size / BYTES_PER_READ;
    replica_buffer_close(&chunk);
    return kind;
}
