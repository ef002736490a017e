/* contents_draft: a file that is being written, in the file back end of contents. All who open one share it,
 * from whatever thread.
 *
 *   WRITABLE ──replica_draft_freeze──▸ FROZEN ──replica_draft_resume──▸ WRITABLE …
 *       └──────────replica_draft_seal──────────▸ SEALED
 *
 * Whoever freezes a draft does not wait: writes that were let in before still end, and replica_draft_rest
 * waits for them. Sealed means that others rely on its bytes, so that they never change again; a draft that
 * became a content is sealed, too. What is to be written then goes into another draft, begun over this one.
 *
 * A draft rests on what it began as: only the chunks that are written take space. What it rests on is held
 * until the draft is removed. A base that is a content need not be on this node: a read or a change returns ABSENT
 * for a chunk that has to be fetched first.
 *
 * Its size and its times are those of its file, or of its slot in a shared file. */
#ifndef REPLICA_CONTENTS_DRAFT_H
#define REPLICA_CONTENTS_DRAFT_H

#include "replica/contents.h"

struct replica_draft;

/* Drafts of earlier versions have lower numbers. Their files have times of no meaning: those in their entries
 * count. */
#define REPLICA_DRAFT_DATED ((uint64_t)1 << 40)

/* What a draft has when it begins. */
struct replica_draft_base {
    enum { REPLICA_DRAFT_EMPTY, REPLICA_DRAFT_BYTES, REPLICA_DRAFT_CONTENT, REPLICA_DRAFT_DRAFT } kind;
    const void *bytes;                 /* BYTES: keep of them, or more */
    struct replica_content_id content; /* CONTENT: held by the caller (replica/contents_reader.h) */
    struct replica_draft *draft;       /* DRAFT: not writable */
    uint64_t keep;                     /* bytes of it, from its beginning; at most all */
    int64_t mtime_ns;                  /* of the new draft, until it is written */
};

/* contents: of the file back end, borrowed, outlives the draft. The new one is writable. Errors: ABSENT (a
 * base of one chunk or less is copied, and is not here), NOSPACE, IO, NOMEM. */
int replica_draft_new(struct replica_contents *contents, const struct replica_draft_base *base,
                      struct replica_draft **ret_draft);
/* The same for an empty draft, which shares a file with others while it is small. Call replica_draft_files_keep first. */
int replica_draft_new_small(struct replica_contents *contents, int64_t mtime_ns,
                            struct replica_draft **ret_draft);
/* It is frozen, unless somebody has it open and writes it. Errors: NOTFOUND, IO, NOMEM. */
int replica_draft_open(struct replica_contents *contents, uint64_t number, struct replica_draft **ret_draft);
void replica_draft_close(struct replica_draft **draft); /* its file stays */

uint64_t replica_draft_number(const struct replica_draft *draft); /* names it for good */
/* Errors: IO; both results are 0 then. */
int replica_draft_look(struct replica_draft *draft, uint64_t *ret_size, int64_t *ret_mtime_ns);
/* The same of one that is not open. Errors: NOTFOUND, IO. */
int replica_draft_glance(struct replica_contents *contents, uint64_t number, uint64_t *ret_size,
                         int64_t *ret_mtime_ns);

void replica_draft_freeze(struct replica_draft *draft);
void replica_draft_rest(struct replica_draft *draft); /* frozen: waits until the last write has ended */
int replica_draft_seal(struct replica_draft *draft);  /* Errors: IO */
/* The caller knows that nobody has taken it for what it was when it was frozen. False: it is sealed, or of an
 * earlier life of the node, which made it durable as it was. */
bool replica_draft_resume(struct replica_draft *draft);
bool replica_draft_is_writable(const struct replica_draft *draft);
/* Puts all bytes of one that is at rest into one file, for descriptors. Errors: ABSENT, NOSPACE, IO,
 * NOMEM. */
int replica_draft_make_whole(struct replica_draft *draft);
/* A read-only descriptor to its bytes, returned to the caller. Errors: AGAIN (it is not sealed, at rest and
 * whole), IO. */
int replica_draft_fd(struct replica_draft *draft, int *ret_fd);
/* The content on which it rests, directly or through other drafts. */
bool replica_draft_base_content(struct replica_draft *draft, struct replica_content_id *ret_content);
/* The drafts that lie between it and a content. */
unsigned replica_draft_depth(struct replica_draft *draft);
/* Whether a draft at rest has nothing but the first bytes of that content or draft, on which it rests. */
bool replica_draft_is_prefix(struct replica_draft *draft, const struct replica_draft_base *of);
/* Whether reading that chunk of the draft reads the same chunk of that content. */
bool replica_draft_needs_base(struct replica_draft *draft, uint32_t chunk);
/* The content that it became. */
bool replica_draft_became(const struct replica_draft *draft, struct replica_content_id *ret_content);

/* Up to n bytes from offset; *ret_n < n only at the end. Errors: ABSENT (bytes of the content on which it
 * rests are not here: fetch them), IO. */
int replica_draft_read(struct replica_draft *draft, void *data, size_t n, uint64_t offset, size_t *ret_n);
/* Where the next data or hole begins (whence: SEEK_DATA, SEEK_HOLE); the size where there is none. */
int replica_draft_seek(struct replica_draft *draft, uint64_t offset, int whence, uint64_t *ret_offset);

/* Errors of all that change it: AGAIN (it is not writable), ABSENT (as for reading), NOSPACE (the disk is
 * full but for what is to stay free), TOOBIG (over 1 TiB), IO. What a killed process has written is there;
 * what loses its power has what was synced. */
int replica_draft_write(struct replica_draft *draft, const void *data, size_t n, uint64_t offset);
int replica_draft_truncate(struct replica_draft *draft, uint64_t size);
int replica_draft_punch(struct replica_draft *draft, uint64_t offset, uint64_t n);
int replica_draft_allocate(struct replica_draft *draft, uint64_t offset, uint64_t n, bool keep_size);
int replica_draft_set_mtime(struct replica_draft *draft, int64_t mtime_ns);
/* Works in any state. After a writeback error, every sync and commit of the draft fails with IO until the draft is
 * truncated to zero bytes. Errors: IO, NOSPACE. */
int replica_draft_sync(struct replica_draft *draft);
/* Whether other drafts rest on this one, and the content that it has become is not durable yet. They can move
 * to that content only afterwards, so the removal of the draft should wait. */
bool replica_draft_awaits_content(struct replica_contents *contents, uint64_t number);

#endif
