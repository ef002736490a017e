/* The file back end of contents: whole files for large contents, append-only packs for small ones. Not pure.
 *
 * Under one directory: `partial/ID` (sparse, being filled), `whole/XX/ID` (complete, mode 0444, never written
 * again), `packs/N.pack` (contents ≤ 64 KiB), `draft/N` (files being written by views), `quarantine/ID` (what
 * was found damaged). Of a file that was changed in part, the new content's own file has only the chunks that
 * are new: the others stay in the files of the contents that have them. The index of what is complete, the
 * chunk ids and the place inside a pack are records of the log kv (prefix `C`, see docs/storage-format.md),
 * so that nothing is scanned at start but partial/ and the names of the packs. A crash leaves at worst
 * unreferenced bytes, which the next open removes; a partial file stays, and whoever begins that content
 * again finds in it what its hashes confirm. */
#ifndef REPLICA_CONTENTS_FILES_H
#define REPLICA_CONTENTS_FILES_H

#include "replica/contents.h"
#include "replica/kv.h"

/* Larger contents are whole files, readable through a descriptor. */
#define REPLICA_CONTENTS_PACKED_MAX (64 * 1024)

struct replica_contents_files_options {
    const char *path;       /* a directory, made if absent; borrowed for the call */
    struct replica_kv *log; /* borrowed, outlives the contents; records under prefix `C` belong to them */
    uint64_t capacity;      /* bytes of contents at most; 0: no limit but the floor */
    uint64_t kept_free;     /* bytes to leave free on the file system */
    /* A content was found damaged at `where` and set aside: it is ABSENT from now on. On the thread that
     * found it; may be NULL. */
    void (*on_damage)(void *context, const struct replica_content_id *id, const char *where);
    void *context;
};

/* Errors: IO, NOSPACE, CORRUPT, NOMEM. */
int replica_contents_files_open(const struct replica_contents_files_options *options,
                                struct replica_contents **ret_contents);

/* Copies (by reflink where the file system can) and hashes what fd holds from offset 0 to its end; FILLED
 * afterwards. Offset, lease and signals of fd stay as they are. What is stored is a state that the file had
 * (replica/contents_files_source.h). progress (may be NULL) is called about every MiB with the bytes read so
 * far; non-zero cancels (CANCELLED). Errors: IO, NOSPACE, TOOBIG, BUSY (the file changed while it was read),
 * DENIED (fd is not open for reading), CANCELLED. fd is borrowed. */
int replica_contents_files_ingest_fd(struct replica_contents *contents, int fd,
                                     int (*progress)(void *context, uint64_t bytes), void *context,
                                     struct replica_content_id *ret_id);

/* A read-only descriptor to the bytes of a complete whole file, returned to the caller. Nothing is read:
 * only that the file is there, of its size, and was not touched since it was sealed. Errors: ABSENT
 * (packed or not complete), AGAIN (its chunks lie in several files: gather it, then ask again), STALE
 * (touched: verify it, then ask again), CORRUPT (missing or of another size; set aside), IO. */
int replica_contents_files_fd(struct replica_contents *contents, const struct replica_content_id *id,
                              int *ret_fd);

/* The bytes of a content that are not holes of whole chunks. If this node does not have its chunk ids, that is its
 * length. Any thread. */
uint64_t replica_contents_files_data_bytes(struct replica_contents *contents,
                                           const struct replica_content_id *id);
/* The same of a draft, as an upper bound. */
struct replica_draft;
uint64_t replica_draft_data_bytes(struct replica_draft *draft);

/* Of such a content, by which whoever reads it can tell damage (replica/contents_files_hash.h); 0: not
 * known. */
uint64_t replica_contents_files_index_checksum(struct replica_contents *contents,
                                               const struct replica_content_id *id);

/* Reads a content that is filled or complete through; what is damaged is set aside. progress as for
 * ingest_fd. Errors: CORRUPT, ABSENT, CANCELLED, IO, NOMEM. */
int replica_contents_files_verify(struct replica_contents *contents, const struct replica_content_id *id,
                                  int (*progress)(void *context, uint64_t bytes), void *context);
/* The same for a descriptor: if its chunks lie in the files of several contents, they are put into one of its
 * own on the way. Errors: those of verify; NOSPACE. */
int replica_contents_files_gather(struct replica_contents *contents, const struct replica_content_id *id,
                                  int (*progress)(void *context, uint64_t bytes), void *context);
/* The first behind after (NULL: of all) for which that gives space back: files are only kept for some of
 * their chunks. Errors: NOTFOUND at the end. */
int replica_contents_files_gather_next(struct replica_contents *contents,
                                       const struct replica_content_id *after,
                                       struct replica_content_id *ret_id);
/* Whether the bytes of a complete content can be there at all, at the price of one stat. Errors: ABSENT (not
 * complete), CORRUPT (set aside), IO. */
int replica_contents_files_damage_glance(struct replica_contents *contents,
                                         const struct replica_content_id *id);

/* Set aside, and not complete again since. */
bool replica_contents_files_damage_known(struct replica_contents *contents,
                                         const struct replica_content_id *id);
/* The first of those behind after (NULL: of all). Errors: NOTFOUND at the end. */
int replica_contents_files_damage_next(struct replica_contents *contents,
                                       const struct replica_content_id *after,
                                       struct replica_content_id *ret_id);
/* How many were found missing while opening, because whole directories were. */
uint64_t replica_contents_files_damage_missing(const struct replica_contents *contents);
/* Whether somebody has removed, or moved away, a directory that is in use. Nothing can be stored there any
 * more; what opens it anew makes the directory, and misses what was in it. At the price of a few stats. */
bool replica_contents_files_is_broken(struct replica_contents *contents);

/* While somebody is about to read chunks that are here, they are not let go of (replica_contents_let_go:
 * BUSY). Each call for as many as the other; nothing happens if the content is not narrow. */
void replica_contents_files_narrow_hold(struct replica_contents *contents,
                                        const struct replica_content_id *id, uint32_t first, uint32_t count);
void replica_contents_files_narrow_unhold(struct replica_contents *contents,
                                          const struct replica_content_id *id, uint32_t first,
                                          uint32_t count);

/* Whether writing that page of ids takes seconds: many of its chunks may lie on this disk, left by an earlier
 * life or in another content, and are read to know which. Any thread. */
bool replica_contents_files_arrive_slowly(struct replica_contents *contents,
                                          const struct replica_content_id *id, struct replica_piece piece,
                                          const void *ids, size_t n);
/* Ends such reading, now and for later pages, so that the contents can be closed: chunks that were not found
 * yet seem to be missing. Their bytes stay where they are, for the next life. Any thread. */
void replica_contents_files_end_searches(struct replica_contents *contents);

/* From now on. What is here stays, also if that is more. Any thread. */
void replica_contents_files_set_capacity(struct replica_contents *contents, uint64_t bytes);

/* Bytes of contents that were removed, and that the next sync gives back to the disk. */
uint64_t replica_contents_files_releasing(struct replica_contents *contents);

/* Files that are being written (replica/contents_draft.h), by their numbers. Whoever has one open goes on
 * reading. */
int replica_draft_files_remove(struct replica_contents *contents, uint64_t number);
/* Durably links a draft that takes no more writes, its records and the drafts below it into quarantine/, as far as they
 * exist. The caller still has to remove the draft. Errors: NOSPACE, IO. */
int replica_draft_files_set_aside(struct replica_contents *contents, uint64_t number);
/* Removes every draft but those named (sorted, n of them), and makes these durable. Numbers given later are
 * greater than *ret_last. Before any draft is made in this life. Errors: IO, NOSPACE. */
int replica_draft_files_keep(struct replica_contents *contents, const uint64_t *named, size_t n,
                             uint64_t *ret_last);
/* Makes all drafts durable; nobody writes to any. Errors: IO, NOSPACE. */
int replica_draft_files_sync(struct replica_contents *contents);
/* Freezes a draft, hashes it and makes its file the content, without a copy if that has a file of its own and
 * the draft all its chunks. The draft stays until draft_remove: to be called once the record that names the
 * content in its place is durable. progress as for ingest_fd. Errors: those of ingest_fd; ABSENT (bytes of
 * what it began with are not here). */
int replica_contents_files_ingest_draft(struct replica_contents *contents, uint64_t number,
                                        int (*progress)(void *context, uint64_t bytes), void *context,
                                        struct replica_content_id *ret_id);
/* Chunks that were hashed for that since the contents were opened: those that were not written since the
 * draft began keep their ids, and those that the backlog hashed (contents_backlog.h) do not count. */
uint64_t replica_contents_files_hashed(const struct replica_contents *contents);
/* The draft on which one rests, for as long as that has not become a content; 0: none. Errors: NOTFOUND (it
 * rests on nothing), CORRUPT, IO. */
int replica_draft_record_below(struct replica_contents *contents, uint64_t number, uint64_t *ret_below);
/* After a loss of power, and before it is opened: a draft is as when it was last synced, as far as its bytes
 * allow. Errors: IO, NOMEM, CORRUPT. */
int replica_draft_record_revert(struct replica_contents *contents, uint64_t number);

#endif
