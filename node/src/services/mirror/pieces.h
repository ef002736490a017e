/* pieces: the part of a file that has been downloaded, as files that are committed one after the other. So the data spreads
 * through the cluster before its content id is known, and another node can continue the download.
 *
 * A piece is named OFFSET-RANDOM, in hex. It is never replaced, even if two nodes download at once, so the directory holds
 * every byte that a client may have received. A struct mirror_pieces reads the pieces in order, and prefetches the next. */
#ifndef MIRROR_PIECES_H
#define MIRROR_PIECES_H

#include "services/mirror/session.h"

#define MIRROR_PIECES_AHEAD   8
#define MIRROR_PIECE_NAME_MAX 32

struct mirror_piece {
    char name[MIRROR_PIECE_NAME_MAX];
    uint64_t offset, end;
};

/* Starts zeroed, except for the first three fields. */
struct mirror_pieces {
    struct mirror_session *session;
    const struct mirror_file *file;
    uint64_t at; /* the next byte to read; UINT64_MAX only measures `end` */

    uint64_t end; /* The pieces found so far cover the file up to here. */
    bool overlap; /* Some of them cover the same bytes. */
    char last[MIRROR_PIECE_NAME_MAX];
    struct mirror_piece ahead[MIRROR_PIECES_AHEAD];
    size_t ahead_n;
};

int mirror_pieces_put(struct mirror_session *session, const struct mirror_file *file, uint64_t offset,
                      const struct replica_buffer *data);

/* Finds further pieces in the session's view, until `ahead` is full. */
int mirror_pieces_scan(struct mirror_pieces *pieces);
/* Whether the next read begins a piece that is not yet on this node. */
bool mirror_pieces_is_arriving(const struct mirror_pieces *pieces);
/* Reads between 1 and *n bytes, and sets *n. It needs at < end. */
int mirror_pieces_read(struct mirror_pieces *pieces, void *data, size_t *n);

#endif
