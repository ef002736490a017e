#include "services/mirror/pieces.h"

#include "platform/process/loop.h"
#include "replica/array.h"

#include <assert.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>

enum { STOP = 1 };

int mirror_pieces_put(struct mirror_session *session, const struct mirror_file *file, uint64_t offset,
                      const struct replica_buffer *data)
{
    const struct mirror_path path = mirror_layout_path(
        "%s/%016" PRIx64 "-%08" PRIx32, mirror_layout_partial(file).text, offset, randombytes_random());
    return mirror_session_put(session, path.text, data->data, data->size, node_wall_ms());
}

static struct mirror_path piece_path(const struct mirror_pieces *pieces, const struct mirror_piece *piece)
{
    return mirror_layout_path("%s/%s", mirror_layout_partial(pieces->file).text, piece->name);
}

#define FETCH_PARAMS(pieces, piece)                                                                          \
    FIELDS(CLIENT_VIEW(&(pieces)->session->view), field_text("path", piece_path(pieces, piece).text))

static int add_piece(void *context, const struct remora_entry *entry)
{
    struct mirror_pieces *pieces = context;
    struct mirror_piece piece = {.offset = strtoull(entry->path, NULL, 16)};
    if (pieces->ahead_n == MIRROR_PIECES_AHEAD || piece.offset > pieces->end)
        return STOP;
    if (strlen(entry->path) >= sizeof piece.name || entry->size > pieces->file->size - piece.offset)
        return 0;
    piece.end = piece.offset + entry->size;
    pieces->overlap |= piece.offset < pieces->end;
    if (piece.end <= pieces->end)
        return 0;
    strcpy(piece.name, entry->path);
    strcpy(pieces->last, entry->path);
    pieces->end = piece.end;
    if (piece.end > pieces->at) {
        client_ahead_send(pieces->session->remora, "fs.fetch", FETCH_PARAMS(pieces, &piece));
        pieces->ahead[pieces->ahead_n++] = piece;
    }
    return 0;
}

int mirror_pieces_scan(struct mirror_pieces *pieces)
{
    return mirror_session_list(pieces->session, mirror_layout_partial(pieces->file).text, pieces->last,
                               add_piece, pieces);
}

bool mirror_pieces_is_arriving(const struct mirror_pieces *pieces)
{
    struct mirror_stat stat;
    return pieces->ahead_n > 0 && pieces->at == pieces->ahead[0].offset &&
           mirror_session_stat(pieces->session, piece_path(pieces, &pieces->ahead[0]).text, &stat) == 0 &&
           !stat.is_local;
}

static int finish_piece(struct mirror_pieces *pieces)
{
    struct replica_buffer params = {0};
    field_pack(&params, FETCH_PARAMS(pieces, &pieces->ahead[0]));
    client_ahead_free(client_ahead_take(pieces->session->remora, "fs.fetch", params.data, params.size));
    replica_buffer_close(&params);
    replica_array_remove(pieces->ahead, &pieces->ahead_n, sizeof pieces->ahead[0], 0);
    return mirror_pieces_scan(pieces);
}

int mirror_pieces_read(struct mirror_pieces *pieces, void *data, size_t *n)
{
    const struct mirror_piece *piece = &pieces->ahead[0];
    int rv;
    assert(pieces->ahead_n > 0);
    *n = *n < piece->end - pieces->at ? *n : piece->end - pieces->at;
    rv = mirror_session_stream(pieces->session, piece_path(pieces, piece).text, pieces->at - piece->offset,
                               data, *n);
    if (rv != 0)
        return rv;
    pieces->at += *n;
    return pieces->at == piece->end ? finish_piece(pieces) : 0;
}
