/* contents: immutable bytes by content id, in verified pieces.
 *
 * A content is a Merkle tree seen at three heights (replica/merkle.h): 64 KiB leaves, 1 MiB chunks, 1 GiB
 * pages. What can be written, read and transferred is a *piece*:
 *   ROOT  0      the page ids of a content larger than one page: 32 B each, at most 1024 (1 TiB)
 *   PAGE  i      the chunk ids of page i: 32 B each, at most 1024. Absent for a content of one chunk
 *   CHUNK i      the bytes of chunk i: 1 MiB, the last one shorter
 * write verifies a piece against the content id through the pieces above it, so nothing unverified is ever
 * stored. A chunk whose id is that of zeros is a hole: present as soon as its PAGE is, never stored.
 *
 * States: ABSENT → PARTIAL (begun) → FILLED (every piece present) → COMPLETE (bytes and their directory
 * entries synced). Only COMPLETE may be announced as held or counted by a voter. A complete content is never
 * written again.
 *
 * Thread rule: every function may be called from any thread; the back end locks. */
#ifndef REPLICA_CONTENTS_H
#define REPLICA_CONTENTS_H

#include "replica/buffer.h"
#include "replica/ids.h"

/* An op list at its largest; more is streamed from a file. */
#define REPLICA_CONTENTS_INGEST_MAX ((size_t)64 << 20)

enum replica_piece_kind { REPLICA_PIECE_ROOT, REPLICA_PIECE_PAGE, REPLICA_PIECE_CHUNK };

struct replica_piece {
    enum replica_piece_kind kind;
    uint32_t index;
};

enum replica_contents_state {
    REPLICA_CONTENTS_ABSENT,
    REPLICA_CONTENTS_PARTIAL,
    REPLICA_CONTENTS_FILLED,
    REPLICA_CONTENTS_COMPLETE,
};

struct replica_contents_totals {
    uint64_t count; /* contents that are not absent */
    uint64_t bytes; /* that they take or may come to take: holes are not counted once they are known */
};

/* How far a PARTIAL content has come, in bytes. */
struct replica_contents_part {
    uint64_t
        present; /* verified, holes included; what an earlier life left is not, until it is fetched again */
    uint64_t claimed; /* that it counts for in the totals */
};

struct replica_contents;

struct replica_contents_ops {
    enum replica_contents_state (*state)(struct replica_contents *contents,
                                         const struct replica_content_id *id);
    struct replica_contents_part (*part)(struct replica_contents *contents,
                                         const struct replica_content_id *id);
    int (*begin)(struct replica_contents *contents, const struct replica_content_id *id);
    int (*write)(struct replica_contents *contents, const struct replica_content_id *id,
                 struct replica_piece piece, const void *data, size_t n);
    int (*ingest)(struct replica_contents *contents, const void *data, size_t n,
                  struct replica_content_id *ret_id);
    int (*sync)(struct replica_contents *contents);
    bool (*has)(struct replica_contents *contents, const struct replica_content_id *id,
                struct replica_piece piece);
    int (*read_piece)(struct replica_contents *contents, const struct replica_content_id *id,
                      struct replica_piece piece, struct replica_buffer *ret_data);
    int (*read)(struct replica_contents *contents, const struct replica_content_id *id, uint64_t offset,
                void *data, size_t n, size_t *ret_n);
    int (*remove)(struct replica_contents *contents, const struct replica_content_id *id);
    int (*narrow)(struct replica_contents *contents, const struct replica_content_id *id, uint64_t room);
    int (*widen)(struct replica_contents *contents, const struct replica_content_id *id);
    int (*let_go)(struct replica_contents *contents, const struct replica_content_id *id, uint32_t chunk);
    void (*room)(struct replica_contents *contents, const struct replica_content_id *id, uint64_t *ret_room,
                 uint64_t *ret_taken);
    uint64_t (*lacking)(struct replica_contents *contents, const struct replica_content_id *id);
    int (*next)(struct replica_contents *contents, const struct replica_content_id *after,
                struct replica_content_id *ret_id, enum replica_contents_state *ret_state);
    void (*totals)(struct replica_contents *contents, struct replica_contents_totals *ret_totals);
    bool (*is_derived)(struct replica_contents *contents,
                       const struct replica_content_id *id); /* may be NULL */
    void (*destroy)(struct replica_contents *contents);
};

struct replica_contents {
    const struct replica_contents_ops *ops;
};

enum replica_contents_state replica_contents_state(struct replica_contents *contents,
                                                   const struct replica_content_id *id);

/* Whether this store can produce the content's pieces on request, whatever its state: replica/contents_derived.h. */
bool replica_contents_is_derived(struct replica_contents *contents, const struct replica_content_id *id);

/* Zeros in any other state than PARTIAL. Reads nothing from the disk. */
struct replica_contents_part replica_contents_part(struct replica_contents *contents,
                                                   const struct replica_content_id *id);

/* Makes a partial content to be written piece by piece; no effect if it is not absent. Errors: NOSPACE (the
 * capacity, or what is to stay free on the disk), BUSY (other large contents have to be whole first), TOOBIG
 * (over 1 TiB), IO, NOMEM. */
int replica_contents_begin(struct replica_contents *contents, const struct replica_content_id *id);

/* Verifies and stores one piece (data borrowed; n must be the piece's exact size). A piece that is present is
 * left alone. When the last one arrives the content is FILLED.
 * Errors: MISMATCH (wrong bytes; nothing stored), ABSENT (not begun, or a piece above it is missing; or the
 * content has to begin anew), INVALID (no such piece), NOSPACE, IO. */
int replica_contents_write(struct replica_contents *contents, const struct replica_content_id *id,
                           struct replica_piece piece, const void *data, size_t n);

/* Hashes and stores n bytes that are all in memory; FILLED afterwards, or as it was if known.
 * Errors: TOOBIG (over REPLICA_CONTENTS_INGEST_MAX), NOSPACE, IO, NOMEM. */
int replica_contents_ingest(struct replica_contents *contents, const void *data, size_t n,
                            struct replica_content_id *ret_id);

/* Makes COMPLETE everything that was FILLED when the call began: bytes, then directory entries, then the
 * index record (which is durable with the next sync of the log kv). Errors: IO, NOSPACE: then nothing changed
 * state, and the caller must stop voting; every later sync fails with the same code, until the contents are
 * opened again. */
int replica_contents_sync(struct replica_contents *contents);

/* Whether that piece is present and verified (in any state but ABSENT). */
bool replica_contents_has(struct replica_contents *contents, const struct replica_content_id *id,
                          struct replica_piece piece);

/* One whole piece into ret_data (cleared first). Errors: ABSENT, INVALID, IO, CORRUPT (as of read). */
int replica_contents_read_piece(struct replica_contents *contents, const struct replica_content_id *id,
                                struct replica_piece piece, struct replica_buffer *ret_data);

/* Up to n bytes from offset, verified; *ret_n < n only at the end. Errors: ABSENT (a chunk of the range is
 * missing), CORRUPT (the bytes are not what they were: they are let go of, and the content is ABSENT if it
 * was complete), IO. */
int replica_contents_read(struct replica_contents *contents, const struct replica_content_id *id,
                          uint64_t offset, void *data, size_t n, size_t *ret_n);

/* Forgets a content; its bytes are freed by the next sync, once that is durable. The caller has checked that
 * nothing refers to it. Open descriptors keep reading. Errors: ABSENT, BUSY (FILLED: a sync is to come; a
 * piece of it is being written; or a reader has it open, replica/contents_reader.h, and it is not narrow),
 * IO. */
int replica_contents_remove(struct replica_contents *contents, const struct replica_content_id *id);

/* A partial content is *narrow* from now on: too large to be here whole, it has room bytes (a chunk at least)
 * for its chunks, which are taken from the capacity at once. Who fetches it lets go of chunks before others
 * come. One that is narrow already keeps its room if there is no more. Errors: ABSENT (it is not begun; or
 * all that was here of it was of an earlier life, and has gone now: begin it, and call this again), BUSY,
 * NOSPACE, IO, NOMEM; after these nothing changed. */
int replica_contents_narrow(struct replica_contents *contents, const struct replica_content_id *id,
                            uint64_t room);

/* A narrow content is to be here whole after all: what that takes comes off the capacity at once. No effect
 * on any other. Errors: NOSPACE, IO; then it stays narrow. */
int replica_contents_widen(struct replica_contents *contents, const struct replica_content_id *id);

/* Lets go of a chunk of a narrow content. Whoever reads it at that moment finds it ABSENT. Errors: ABSENT (it
 * takes no bytes: it is not here, or a hole), BUSY (somebody is about to read it), IO. */
int replica_contents_let_go(struct replica_contents *contents, const struct replica_content_id *id,
                            uint32_t chunk);

/* The room of a narrow content, and what of it is taken; 0 of any other. */
void replica_contents_room(struct replica_contents *contents, const struct replica_content_id *id,
                           uint64_t *ret_room, uint64_t *ret_taken);

/* The bytes for which there was no space when a PAGE or ROOT of the content was refused last (NOSPACE): of a
 * changed file that is what is new in it. 0: none was, or that is not known. */
uint64_t replica_contents_lacking(struct replica_contents *contents, const struct replica_content_id *id);

/* The first content whose id is greater than after (NULL: the first of all) among those that are COMPLETE or
 * PARTIAL. Whether a PARTIAL one is being fetched is the caller's to know. Errors: NOTFOUND at the end. */
int replica_contents_next(struct replica_contents *contents, const struct replica_content_id *after,
                          struct replica_content_id *ret_id, enum replica_contents_state *ret_state);

void replica_contents_totals(struct replica_contents *contents, struct replica_contents_totals *ret_totals);
void replica_contents_destroy(struct replica_contents **contents);

#endif
