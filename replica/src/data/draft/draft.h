/* The inside of drafts, shared by draft*.c.
 *
 *   draft.c         which are open, and whether they take writes
 *   draft_base.c    what lies below those that have only some chunks of their own
 *   draft_record.c  the same for the next life of the node
 *   draft_bytes.c   reading and changing them
 *   draft_small.c   new drafts that share a file (draft_slab.h)
 *   draft_hashes.c  the hashes of chunks that were computed before the commit
 *   draft_backlog.c the chunks that wait for hashing and writeback
 *   draft_sync.c    syncs, and writeback errors
 * draft_note.c    what the log records about them
 *   draft_whole.c   all chunks in one file: for a content, or a descriptor
 *   draft_derive.c  the content id of a draft whose base is not on this node
 *   draft_derived.c such contents, until the voters have them
 * draft_adopt.c   a draft becomes a content
 *   draft_store.c   opening and closing the store
 *   draft_files.c   their end, and those of earlier lives of the node */
#ifndef REPLICA_SRC_CONTENTS_FILES_DRAFT_H
#define REPLICA_SRC_CONTENTS_FILES_DRAFT_H

#include "data/draft/draft_slab.h"
#include "data/stream/stream.h"
#include "replica/contents_derived.h"
#include "replica/contents_draft.h"
#include "replica/contents_draft_note.h"
#include "replica/contents_reader.h"

#define DRAFT_DIRECTORY "draft/"

/* By the draft's lock. */
struct draft_base {
    struct replica_contents *contents;
    struct replica_contents_reader *reader; /* of the content that it is, or became */
    struct replica_draft *below;            /* … before that could be relied on; NULL: it can */
    bool is_committed;                      /* the voters have the reader's content, so it need not be here */
    uint64_t keep;                          /* bytes of it that count */
    uint32_t chunks;                        /* in written */
    uint8_t *written;                       /* a bit for each chunk that is the draft's own */
    int record; /* the same for the next life; -1: it has all chunks, or nobody uses it */
    /* How often it came to rest on what lay further below, and took over the chunks in between */
    unsigned lowered;
};

struct draft_hashes {
    pthread_mutex_t
        lock; /* protects the rest; it is taken after the table's lock, and before the backlog's */
    struct draft_group **groups; /* those that were written, sorted by their first chunk */
    uint32_t n;
    uint64_t queued;                   /* chunks so far */
    uint64_t tickets;                  /* issued so far */
    uint64_t stream;                   /* replica/span.h; 0: none yet */
    struct replica_sketcher *sketcher; /* of the chunks that were hashed; NULL: none was */
    bool has_ended;
};

struct draft_sync {
    /* Held during calls that start or await writeback, so that none succeeds between an error and has_failed. It is
     * taken after the draft's lock, and before the lock of the hashes. */
    pthread_mutex_t lock;
    atomic_bool is_pinned;    /* changes only under the lock of the hashes */
    _Atomic uint64_t changes; /* calls of draft_sync_pin; likewise */
    atomic_bool is_queued;    /* The backlog will sync the draft. */
    atomic_bool was_awaited;  /* No writeback starts until another chunk is queued. */
    atomic_bool has_failed;
    atomic_bool was_requested; /* A program has asked for a sync, whose note may not be written yet. */
};

struct draft_small {
    pthread_mutex_t lock; /* It is taken after the draft's lock, and before the table's. */
    struct draft_slab_slot slot;
    bool is_removed; /* The slot is vacated when the draft is closed. */
    /* These two may be read without the lock. */
    _Atomic uint64_t size;
    _Atomic int64_t mtime_ns;
};

struct replica_draft {
    struct files *files;
    uint64_t number;
    int fd;
    atomic_bool is_small; /* It has no fd, and the table keeps it. This never becomes true again. */
    struct draft_small small;
    atomic_bool frozen, sealed;
    atomic_uint writers;
    pthread_rwlock_t lock; /* held for reading by who writes in place, for writing by who moves the end */
    struct draft_base *base;
    struct draft_hashes hashes;
    struct draft_sync sync;
    /* By the last writer of one that is frozen */
    pthread_mutex_t rest_lock;
    pthread_cond_t rest;
    atomic_bool has_name; /* its name is durable */
    /* Below, by the lock of the table */
    struct replica_slot slot;
    size_t references;
    bool
        kept; /* one of these is the table's, until it is removed: it has a base or hashes, failed, or became a content */
    bool is_forgotten; /* its file is gone */
    size_t above;      /* drafts that rest on it */
    bool removed;      /* … the last of which takes its file along */
    unsigned derived;  /* derived contents that need it; they also delay its removal */
    bool is_committed; /* the voters have the derived content that it became */
    bool became;
    struct replica_content_id content;
    int whole; /* a file with all its bytes, for descriptors; -1: none */
};

/* For assertions: whether somebody changes it alone, which should be the caller. */
static inline bool draft_is_alone(struct replica_draft *draft)
{
    if (pthread_rwlock_tryrdlock(&draft->lock) != 0)
        return true;
    pthread_rwlock_unlock(&draft->lock);
    return false;
}
struct replica_draft *draft_allocate(struct files *files, bool frozen); /* NULL: no memory. */
void draft_register(struct replica_draft *draft); /* Adds it to the table. The caller has it open then. */
void draft_set_promoted(struct replica_draft *draft, int fd); /* fd: taken */
/* Opens a draft only if it is in the table. NULL: it is not, or its file cannot be opened. */
struct replica_draft *draft_open_known(struct files *files, uint64_t number);
/* Lets a change in, alone or beside others. Errors: AGAIN. */
int draft_enter(struct replica_draft *draft, bool alone);
void draft_leave(struct replica_draft *draft);
void draft_set_became(struct replica_draft *draft, const struct replica_content_id *content);
/* As replica_draft_read. verified: bytes of the base content are checked against their ids, through any lower drafts. */
int draft_bytes_read(struct replica_draft *draft, void *data, size_t n, uint64_t offset, bool verified,
                     size_t *ret_n);

/* Resting on another. */
int draft_open_below(struct files *files, uint64_t number, struct replica_draft **ret_below);
void draft_let_go_below(struct replica_draft **below);
/* Before the file of a draft is removed: what rests on it rests on the content that it became. BUSY: it
 * became none, and goes when nothing rests on it any more. */
int draft_relieve(struct files *files, uint64_t number);
void draft_forget(struct files *files, uint64_t number); /* its file is gone */
void draft_close_all(struct files *files);

/* draft_small.c */
int draft_small_begin(struct replica_draft *draft, int64_t mtime_ns); /* Errors: those of draft_slab_take. */
int draft_small_load_all(struct files *files);                 /* Call this once, when the store is opened. */
bool draft_small_remove(struct files *files, uint64_t number); /* False: no small draft has that number. */
/* Ensures that the draft has its own file. Errors: NOSPACE, IO; the draft is unchanged. */
int draft_small_promote(struct replica_draft *draft);
bool draft_small_lock(struct replica_draft *draft); /* False: the draft is not small, and was not locked. */
void draft_small_unlock(struct replica_draft *draft);
/* The caller of these five holds the lock. A write must fit the slot and leave no hole. */
int draft_small_shrink(struct replica_draft *draft, uint64_t size);
int draft_small_read(struct replica_draft *draft, void *data, size_t n, uint64_t offset, size_t *ret_n);
int draft_small_write(struct replica_draft *draft, const void *data, size_t n, uint64_t offset);
int draft_small_update(struct replica_draft *draft, uint64_t size, int64_t mtime_ns);
void draft_small_check_writeback(struct replica_draft *draft); /* may set sync.has_failed */

/* draft_base.c */
int draft_base_begin(struct replica_draft *draft, const struct replica_draft_base *from);
int draft_base_load(struct replica_draft *draft); /* no effect on one that has none */
void draft_base_free(struct replica_draft *draft);
int draft_base_know(struct replica_draft *draft); /* what the draft below has become */
int draft_base_rest_on(struct replica_draft *draft);
/* It takes what the draft below has of its own, and rests on what that rests on. Errors: AGAIN (it is
 * frozen), BUSY. */
int draft_base_absorb(struct replica_draft *draft);
bool draft_base_is_needed(struct replica_draft *draft,
                          uint64_t size); /* not all chunks are the draft's own */
/* The content that a chunk is read from, through all drafts in between, and how many of its bytes count. False: a
 * draft has the chunk. */
bool draft_base_source(struct replica_draft *draft, uint32_t chunk, struct replica_content_id *ret_content,
                       uint64_t *ret_keep);
/* The draft reads unchanged chunks from the committed content that it became: the voters may delete its old base. */
void draft_base_follow(struct replica_draft *draft, const struct replica_content_id *content);
/* Lock held: whether a chunk is the base's, or one of a range is. */
bool draft_base_has(const struct draft_base *base, uint64_t chunk);
bool draft_base_touches(const struct draft_base *base, uint64_t offset, uint64_t n);
/* n bytes, zeros where the base does not count. Errors: ABSENT, IO. */
int draft_base_read(struct draft_base *base, void *data, size_t n, uint64_t offset, bool verified);
/* Lock held for writing. Before and after [offset, offset + n) of the draft's file changes. */
int draft_base_prepare(struct replica_draft *draft, uint64_t offset, uint64_t n);
int draft_base_written(struct replica_draft *draft, uint64_t offset, uint64_t n);
int draft_base_cut(struct replica_draft *draft, uint64_t size);

/* draft_record.c */
/* The draft below one whose record has that path in the quarantine; 0: there is none, or the record is unreadable. */
uint64_t draft_record_below_aside(const struct files *files, uint64_t number, const char *path);
/* Its path. end: "", or ".new" of one that is to take its place. */
void draft_record_path(uint64_t number, const char *end, char ret_path[FILES_NAME_MAX]);
struct draft_record {
    int fd;
    uint64_t below; /* a draft; 0: content */
    struct replica_content_id content;
    uint32_t chunks;
};
/* Errors: NOTFOUND (the draft rests on nothing), CORRUPT, IO. */
int draft_record_open(struct files *files, uint64_t number, struct draft_record *ret_record);
int draft_record_load(struct draft_base *base); /* keep and written */
int draft_record_reopen(struct replica_draft *draft);
/* In place of an earlier one, whole; without a base it goes. synced: as the draft was last synced, NULL:
 * never. Of one that was, the record is durable when this returns: what it rested on goes then. */
int draft_record_write(struct replica_draft *draft, const uint8_t *synced);
int draft_record_read_synced(const struct draft_base *base,
                             uint8_t **ret_state); /* freed by the caller; may be NULL */
void draft_record_encode(const struct draft_base *base, uint8_t *state);
int draft_record_note_chunk(struct draft_base *base, uint64_t chunk); /* it is the draft's own */
int draft_record_note_keep(const struct draft_base *base);
/* Before and after the draft's file is synced. */
struct draft_moment {
    uint8_t *state; /* freed by the caller; may be NULL */
    unsigned lowered;
};
int draft_record_remember(struct replica_draft *draft, struct draft_moment *ret_moment);
/* Errors: AGAIN (it rests on something else since, so that the chunks of then say nothing), IO, NOSPACE. */
int draft_record_synced(struct replica_draft *draft, const struct draft_moment *moment);

/* draft_hashes.c */
/* Call these after every attempt to modify the draft's file, before draft_leave. was_written: the change was a write,
 * and it succeeded. */
void draft_hashes_note_change(struct replica_draft *draft, uint64_t offset, uint64_t n, bool was_written);
void draft_hashes_note_truncation(struct replica_draft *draft, uint64_t size);
/* Hashes a chunk that was queued. buffer: REPLICA_CHUNK_SIZE bytes. */
void draft_hashes_compute(struct replica_draft *draft, uint32_t index, uint8_t *buffer);
/* Returns the hash of a chunk of a draft at rest. False: the caller must hash the chunk, and the backlog will not. */
bool draft_hashes_get(struct replica_draft *draft, uint32_t index, struct replica_hash *ret_id,
                      uint64_t *ret_checksum);
/* As replica_contents_files_hash, for a file with the bytes of a draft at rest. Chunks that have a hash are not read. */
int draft_hashes_complete(struct replica_draft *draft, const struct replica_file_reading *reading,
                          struct replica_hash *ids, uint64_t *ret_checksum);
uint64_t draft_hashes_stream(struct replica_draft *draft);
bool draft_hashes_are_in_use(struct replica_draft *draft); /* A chunk was queued, and they have not ended. */
void draft_hashes_end(struct replica_draft *draft);        /* Frees them. No more are computed. */

/* draft_sync.c */
/* The caller of these two holds the lock of the hashes. False: too many drafts are pinned. */
bool draft_sync_pin(struct replica_draft *draft);
void draft_sync_unpin(struct replica_draft *draft);
/* Use this instead of syncing draft->fd. Errors: IO, NOSPACE; the draft has failed. */
int draft_sync_file(struct replica_draft *draft);
void draft_sync_start_writeback(struct replica_draft *draft, uint32_t chunk);
/* Call this before bytes of the draft become part of a content or of another draft. It waits for writeback in progress,
 * and starts none. Errors: IO (the draft has failed). */
int draft_sync_await_writeback(struct replica_draft *draft);
/* The same without waiting, for a caller that has read the bytes already: the kernel records an error before
 * it drops the page. */
int draft_sync_check_writeback(struct replica_draft *draft);
/* Waits for a chunk whose writeback has been started. The draft remembers an error. */
void draft_sync_end_writeback(struct replica_draft *draft, uint32_t chunk);

void draft_sync_set_failed(struct replica_draft *draft, bool has_failed);
/* The store's on_sync_error: a draft that became a content shares that content's file. */
void draft_sync_fail_inode(struct store *store, uint64_t inode);

/* draft_note.c: writes to the log at once. An error fails the log, so it is not returned. */
void draft_note_set(struct files *files, enum replica_draft_note note, uint64_t draft, bool exists);

/* draft_backlog.c */
void draft_backlog_note_close(struct replica_draft *draft);    /* of a pinned draft, by its last user */
bool draft_backlog_reserve_pin(struct draft_backlog *backlog); /* False: the limit is reached. */
void draft_backlog_release_pin(struct draft_backlog *backlog);
void draft_backlog_add(const struct replica_draft *draft, uint32_t chunk);
bool draft_backlog_reserve(struct draft_backlog *backlog, size_t bytes); /* False: the budget is exhausted. */
void draft_backlog_release(struct draft_backlog *backlog, size_t bytes);
void draft_backlog_free(struct files *files);

/* draft_derive.c */
/* One whole chunk of a draft at rest, verified where it comes from the base. Errors: ABSENT, IO. */
int draft_derive_read(struct replica_draft *draft, uint32_t chunk, void *data, size_t n);

/* draft_derived.c */
bool draft_derived_exists(struct replica_contents *contents, const struct replica_content_id *id);
bool draft_derived_base(struct replica_contents *contents, const struct replica_content_id *id,
                        struct replica_content_id *ret_base);
int draft_derived_piece(struct replica_contents *contents, const struct replica_content_id *id,
                        struct replica_piece piece, struct replica_buffer *ret_data);
bool draft_derived_is_full(struct files *files);
/* Writes the record, and registers the content. ids: of all chunks. Errors: NOSPACE, IO, NOMEM. */
int draft_derived_add(struct replica_draft *draft, const struct replica_derived *derived,
                      const struct replica_hash *ids);
void draft_derived_path(uint64_t number, const char *end,
                        char ret_path[FILES_NAME_MAX]); /* as draft_record_path */
/* At the start: registers the content of that draft, and may be repeated. Errors: NOTFOUND (it has none), CORRUPT (the
 * draft cannot be opened; the content is registered as broken, and its release removes the files), NOSPACE, IO, NOMEM. */
int draft_derived_load(struct files *files, uint64_t number);

/* draft_files.c: the path of a draft's file. */
void draft_files_path(uint64_t number, char ret_path[FILES_NAME_MAX]);

/* draft_whole.c */
/* A draft at rest that has a base becomes a content. Errors: those of replica_draft_adopt;
 * ABSENT. */
int draft_whole_adopt(struct replica_draft *draft, int (*progress)(void *context, uint64_t bytes),
                      void *context, struct replica_content_id *ret_id);

#endif
