/* The inside of the file back end, shared by files*.c. */
#ifndef REPLICA_SRC_CONTENTS_FILES_H
#define REPLICA_SRC_CONTENTS_FILES_H

#include "contents/contents_tree.h"
#include "replica/contents_files.h"
#include "replica/contents_files_hash.h"
#include "replica/contents_files_write.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>

#define FILES_TABLE_SIZE 4096 /* buckets of contents that are not complete; a power of two */
#define FILES_HOLDS      256  /* buckets of contents that are open … */
#define FILES_DRAFTS     1024 /* … and of drafts */
/* A pack is closed at this size, so that one that empties is soon removed */
#define FILES_PACK_MAX ((uint64_t)256 << 20)

/* Files that one content's chunks may lie in beside its own. Each is opened by who reads, so there are few:
 * what would lie in more is copied from the smallest ones. */
#define FILES_LENDERS_MAX 8

/* Of a content that has only some of its chunks in its own file: the others lie in the files of contents that
 * have the same chunks at the same place (files_lent.c). */
struct files_lent {
    uint32_t chunks;
    uint32_t lenders_n;
    struct replica_content_id lenders[FILES_LENDERS_MAX];
    uint8_t from[]; /* of each chunk: 0 its own file, else the number of the lender, from 1 */
};

/* A content that is not complete: partial or filled. */
struct files_item {
    struct contents_tree tree;
    enum replica_contents_state state;
    bool packed;           /* its bytes lie in a pack */
    uint64_t pack, offset; /* of a packed one, from FILLED on; of another, its facts once it is sealed */
    uint64_t checksum;     /* of the chunks that are here (contents_files_hash.h); 0: not known */
    bool repeats;          /* chunk 0 is asked for again, and is in the checksum already */
    /* Bytes of the capacity that it takes, or may come to take by what is known of its holes */
    uint64_t claims;
    uint64_t lacks; /* … for which there was no space when ids were refused last */
    bool unsure;    /* pages whose ids are not known are not in that: their chunks may be here already */
    struct files_lent *lent; /* NULL: all its chunks are in its own file, or come there */
    /* Of a narrow one (files_narrow.c): the bytes that may be in its file at a time, and those that are. 0:
     * it is to be whole */
    uint64_t room, taken;
    uint8_t *gone;    /* how often each chunk was let go of, modulo 256; NULL: it never was narrow */
    uint16_t *held;   /* by how many who are about to read it */
    uint32_t held_n;  /* the sum of these */
    unsigned users;   /* threads writing outside the lock */
    unsigned looking; /* … that look which chunks of a page are on this disk already */
    bool dropped;     /* out of the table; the last user frees it */
    bool leftover;    /* its file is of an earlier life, nothing in it is trusted; not begun in this one */
    bool has_old;     /* … begun again: what its pages name is looked for in the old file */
    struct replica_file_writer writer; /* of its file; used outside the lock */
    struct files_item *next;           /* in its bucket */
    struct files_item *filled_next;    /* waiting for a sync */
};

struct files_place {
    bool packed;
    bool borrows;          /* a file of its own that has only some of its chunks */
    uint64_t pack, offset; /* of a whole file: its inode and time of change when it was sealed */
    uint64_t stored;       /* bytes that it takes: holes not counted */
};

/* What is to be unlinked, or punched, once the log that says so is durable. */
struct files_release {
    struct replica_content_id id;
    /* A complete one that was removed; else the name in partial/ of one that became complete */
    bool complete;
    struct files_place place; /* of a complete one */
};

struct files_hold;
struct replica_draft;
struct draft_backlog;
struct draft_derived;

struct files {
    struct replica_contents base;
    struct replica_kv *log;
    int directory, partial, whole, packs, draft, quarantine; /* descriptors of the directories */
    uint64_t capacity, kept_free;
    void (*on_damage)(void *context, const struct replica_content_id *id, const char *where);
    void *damage_context;
    uint64_t lost;                 /* contents found missing while opening */
    _Atomic uint64_t asides;       /* contents set aside as damaged since */
    _Atomic uint64_t hashed;       /* chunks of drafts that became contents */
    struct timespec whole_changed; /* when whole/ was last looked through: nothing in it ever changes */
    bool is_open;                  /* from then on, and until the end, other threads may be in it */
    pthread_mutex_t lock;          /* everything below */
    struct files_item *table[FILES_TABLE_SIZE];
    struct files_hold *holds[FILES_HOLDS];
    struct files_item *filled; /* in order of becoming filled; the sync takes the whole list */
    struct files_item **filled_end;
    pthread_cond_t left;   /* by the last user of one that is filled */
    pthread_cond_t looked; /* nobody looks any more which chunks of one are here */
    bool searches_end;     /* nor will anybody: the node stops */
    int failed; /* the code of a sync that failed: what it covered may be lost though a second one would
                   succeed; 0: none did */
    struct files_release *releases;
    size_t releases_n, releases_capacity;
    _Atomic uint64_t releasing;            /* bytes that these, and those being let go of, will give back */
    struct replica_contents_totals totals; /* of what is complete */
    struct replica_contents_totals open;   /* of what is in the table, by its claims */
    uint64_t open_chunks;                  /* whose ids that keeps in memory, or may come to */
    uint64_t pack, pack_size;              /* the pack being appended to */
    int pack_fd;                           /* -1: none open */
    bool pack_dirty, pack_new;
    uint64_t next_draft, next_temporary;
    uint64_t damaged, quarantined; /* records, at least; files in quarantine/ */
    pthread_mutex_t sync_lock;     /* one sync at a time */
    uint64_t kept_draft;           /* the newest of earlier lives */
    pthread_mutex_t drafts_lock;   /* the drafts that are open */
    struct replica_draft *drafts[FILES_DRAFTS];
    struct draft_derived *derived; /* in the order of their drafts */
    struct draft_backlog *backlog; /* NULL: drafts are hashed only when they are committed */
};

/* The contents must be of this back end. */
struct files *files_of(const struct replica_contents *contents);

#define FILES_NAME_MAX       100
#define FILES_QUARANTINE_MAX 100 /* files kept to be looked at: whoever cares has seen enough by then */

/* For assertions: whether somebody holds the lock, which should be the caller. */
static inline bool files_is_held(pthread_mutex_t *lock)
{
    if (pthread_mutex_trylock(lock) != 0)
        return true;
    pthread_mutex_unlock(lock);
    return false;
}
/* The same of the store's lock, which is not needed while there is one thread only. */
static inline bool files_is_locked(struct files *files)
{
    return !files->is_open || files_is_held(&files->lock);
}

/* table (lock held) */
struct files_item *files_find(struct files *files, const struct replica_content_id *id);
int files_add(struct files *files, const struct replica_content_id *id, uint64_t claims,
              struct files_item **ret_item);
void files_claim(struct files *files, struct files_item *item, uint64_t claims);
void files_drop(struct files *files, struct files_item *item); /* freed when its last user leaves */
void files_leave(struct files *files,
                 struct files_item *item); /* one user less; after it the item may be gone */
/* The first that is partial between the two (NULL: no bound). */
struct files_item *files_partial_next(struct files *files, const struct replica_content_id *after,
                                      const struct replica_content_id *before);
int files_set_filled(struct files *files, struct files_item *item);  /* records it; Errors: IO, NOSPACE */
void files_add_filled(struct files *files, struct files_item *item); /* it is recorded */

/* names */
/* One in partial/ that nobody has: `what`, and a number. What a crash leaves under it goes at the next open.
 * Lock held. */
void files_temporary_name(struct files *files, const char *what, char ret_name[FILES_NAME_MAX]);
void files_name(const struct replica_content_id *id, char ret_name[FILES_NAME_MAX]); /* partial/NAME */
bool files_parse_name(const char *name, struct replica_content_id *ret_id);
void files_whole_name(const struct replica_content_id *id, char ret_name[FILES_NAME_MAX]); /* whole/XX/NAME */
void files_name_of_pack(uint64_t pack, char ret_name[FILES_NAME_MAX]);
void draft_files_name(uint64_t number, char ret_name[FILES_NAME_MAX]); /* draft/NAME */

/* reading: all that is returned was verified */
struct files_bytes {
    int fd;
    bool complete;            /* where the index says; else the file of an item, or its place in a pack */
    struct files_place place; /* of its bytes */
    struct files_lent *lent;  /* what else is open; NULL: nothing */
    int lenders[FILES_LENDERS_MAX];
    uint32_t first, last,
        gone; /* of one that is not complete: the chunks that are wanted, and how often they were let go of */
};
/* The file that has the chunk: at its place, but in a pack. */
int files_read_fd(const struct files_bytes *bytes, uint32_t chunk);
/* Opens the files of lenders that chunks [first, last] lie in; lent: taken. Errors: CORRUPT (one has gone),
 * IO. */
int files_read_borrow(struct files *files, struct files_bytes *bytes, struct files_lent *lent, uint32_t first,
                      uint32_t last);
int files_read(struct replica_contents *contents, const struct replica_content_id *id, uint64_t offset,
               void *data, size_t n, size_t *ret_n);
int files_read_piece(struct replica_contents *contents, const struct replica_content_id *id,
                     struct replica_piece piece, struct replica_buffer *ret_data);
/* Opens the bytes of a content in any state, of which chunks [first, last] are wanted; close it whatever
 * comes back. Errors: ABSENT, CORRUPT (the file has gone), IO. */
int files_read_open(struct files *files, const struct replica_content_id *id, uint32_t first, uint32_t last,
                    struct files_bytes *bytes);
void files_read_close(struct files_bytes *bytes);
/* One whole chunk. Errors: CORRUPT, ABSENT, NOMEM. */
int files_read_chunk(struct files *files, const struct replica_content_id *id,
                     const struct files_bytes *bytes, uint32_t chunk, uint8_t *data);

/* contents that somebody has open, which are not removed (lock held) */
bool reader_holds(struct files *files, const struct replica_content_id *id);

/* states: the operations (replica/contents.h) */
enum replica_contents_state files_state_get(struct replica_contents *contents,
                                            const struct replica_content_id *id);
int files_state_begin(struct replica_contents *contents, const struct replica_content_id *id);
bool files_state_has(struct replica_contents *contents, const struct replica_content_id *id,
                     struct replica_piece piece);
int files_state_remove(struct replica_contents *contents, const struct replica_content_id *id);
struct replica_contents_part files_state_part(struct replica_contents *contents,
                                              const struct replica_content_id *id);
uint64_t files_state_lacking(struct replica_contents *contents, const struct replica_content_id *id);
int files_state_next(struct replica_contents *contents, const struct replica_content_id *after,
                     struct replica_content_id *ret_id, enum replica_contents_state *ret_state);
void files_state_totals(struct replica_contents *contents, struct replica_contents_totals *ret_totals);

/* pieces that arrive: the operation (replica/contents.h) */
int files_arrive_write(struct replica_contents *contents, const struct replica_content_id *id,
                       struct replica_piece piece, const void *data, size_t n);

/* ingesting bytes in memory: files_ingest is the operation (replica/contents.h) */
int files_ingest(struct replica_contents *contents, const void *data, size_t n,
                 struct replica_content_id *ret_id);

/* damage (lock not held) */
/* What bytes led to is not the content: it is set aside, if it is still that. CORRUPT; ABSENT: it had gone
 * meanwhile. */
int files_damage_set_aside(struct files *files, const struct replica_content_id *id,
                           const struct files_bytes *bytes);
void files_facts(const struct stat *status, struct files_place *place);
bool files_same_place(const struct files_place *a, const struct files_place *b);
int files_damage_recheck(struct files *files);

/* pack (lock held) */
int files_pack_append(struct files *files, struct files_item *item, const void *data, size_t n);
/* Sees to it that the pack being appended to can be found by its name. Errors: IO, NOSPACE, NOMEM,
 * CORRUPT. */
int files_pack_keep(struct files *files);
/* The same for a reader who did not find a pack, which may be that one; lock not held. */
int files_pack_missed(struct files *files);

/* contents that are too large to be here whole: the operations (replica/contents.h), and for the rest of the
 * store */
int files_narrow(struct replica_contents *contents, const struct replica_content_id *id, uint64_t room);
int files_narrow_let_go(struct replica_contents *contents, const struct replica_content_id *id,
                        uint32_t chunk);
void files_narrow_room(struct replica_contents *contents, const struct replica_content_id *id,
                       uint64_t *ret_room, uint64_t *ret_taken);
int files_narrow_widen(struct replica_contents *contents, const struct replica_content_id *id);
/* The same of an item: it claims all that is to come, as far as that is known. Lock held. Errors: NOSPACE,
 * IO. */
int files_narrow_widen_item(struct files *files, struct files_item *item);
void files_narrow_took(struct files *files, struct files_item *item,
                       uint32_t chunk); /* it is marked now; lock held */
uint32_t files_narrow_gone(const struct files_item *item, uint32_t first, uint32_t last); /* lock held */
/* Whether the chunks that bytes was opened for were there all the time, in the same item. Lock not held. */
bool files_narrow_kept(struct files *files, const struct replica_content_id *id,
                       const struct files_bytes *bytes);

/* sync */
int files_sync(struct replica_contents *contents);
int files_sync_release(struct files *files, const struct files_release *release); /* lock held */

/* The records of a complete content go, its bytes at the next sync. Lock held. Errors: ABSENT, IO, NOMEM. */
int files_state_remove_complete(struct files *files, const struct replica_content_id *id, bool damaged);

/* Chunks that are here are marked so; checksum: contents_files_hash.h. Lock held. */
void files_arrive_mark_chunk(struct files_item *item, uint32_t chunk, uint64_t checksum);
/* Gives bytes of the partial file back to the disk. Errors: ABSENT (somebody removed the file), NOSPACE (this
 * file system cannot), IO. */
int files_arrive_punch(const struct files *files, const struct files_item *item, uint64_t offset, uint64_t n);

/* Chunks in the files of others. Lock held, but for files_lent_get and files_lent_borrow_less. */
struct files_borrowing {
    const struct replica_content_id *id, *from; /* who borrows, and of which complete content */
    uint32_t first, n;                          /* chunks */
    const struct replica_hash *ids;             /* of them */
    const uint8_t *shared;                      /* a bit for each that `from` has at the same place */
    bool all;                                   /* its own file has nothing of these */
};
/* Clears the bits of those that are to be copied, as they would lie in too many files. shared: its bits.
 * Errors: IO, NOMEM. */
int files_lent_borrow_less(struct files *files, const struct files_borrowing *borrowing, uint8_t *shared);
/* *lent is made if it is NULL. What is zeros is not borrowed. Errors: REFUSED (it should have a file of its
 * own), IO, NOMEM. */
int files_lent_borrow(struct files *files, const struct files_borrowing *borrowing, struct files_lent **lent);
uint64_t files_lent_bytes(const struct files_lent *lent, const struct replica_content_id *id); /* NULL: 0 */
uint64_t files_lent_page_bytes(const struct files_lent *lent, const struct replica_content_id *id,
                               uint32_t page);
struct files_lent *files_lent_copy(const struct files_lent *lent);
/* The item borrows that from now on, and nothing else. lent: taken; NULL: nothing. */
void files_lent_set(struct files *files, struct files_item *item, struct files_lent *lent);
int files_lent_get(struct files *files, const struct replica_content_id *id, struct files_lent **ret_lent);
int files_index_lent_next(struct files *files, const struct replica_content_id *after,
                          struct replica_content_id *ret_id);
void files_lent_put(struct replica_kv_batch *batch, const struct replica_content_id *id,
                    const struct files_lent *lent);
void files_lent_note(struct replica_kv_batch *batch, const struct replica_content_id *id,
                     const struct files_lent *lent); /* it is complete */
/* A complete one borrows nothing any more. */
int files_lent_delete(struct files *files, struct replica_kv_batch *batch,
                      const struct replica_content_id *id);
/* Of one that never was complete. Its lenders are let go of by files_lent_recover, when all who borrow are
 * known. */
void files_lent_forget(struct replica_kv_batch *batch, const struct replica_content_id *id);
/* Whether chunks of others lie in its file. */
int files_lent_to_others(struct files *files, const struct replica_content_id *id, bool *ret_lends);
/* Whether item borrows from the file of a content that was removed, and that no complete one needs. */
bool files_lent_keeps_a_file(struct files *files, const struct files_item *item);
int files_lent_recover(struct files *files); /* those that nobody needs go */

/* contents that are alike */
void files_alike_put(struct replica_kv_batch *batch, const struct contents_tree *tree);
int files_alike_delete(struct files *files, struct replica_kv_batch *batch,
                       const struct replica_content_id *id);
int files_alike_make(struct files *files); /* of a store that has no index of them */
/* The ids of the page are known: its chunks that other contents have are taken from there. Lock held, and let
 * go of in between; the item has a user. */
void files_alike_take(struct files *files, struct files_item *item, uint32_t page);
/* Whether there are any. Lock held. */
bool files_alike_has(struct files *files, const struct replica_hash *ids, uint32_t n);
/* Before that, and before there is space for the page: what lies in the file of another content, at the same
 * place, need not be copied. How many bytes of it. ids: of the page. Lock held. */
uint64_t files_alike_borrow(struct files *files, struct files_item *item, uint32_t page,
                            const struct replica_hash *ids);

/* index records in the log kv; pack: how much of it is live */
#define FILES_KEY_SIZE (2 + REPLICA_CONTENT_ID_SIZE) /* `C`, a tag, the content */
size_t files_index_key(uint8_t key[FILES_KEY_SIZE], char tag, const struct replica_content_id *id);
int files_index_get(struct files *files, const struct replica_content_id *id, struct files_place *ret_place);
void files_index_put(struct replica_kv_batch *batch, const struct files_item *item,
                     const struct files_place *place);
/* Whether the chunk is no hole of that file. */
bool files_arrive_was_written(int fd, const struct replica_content_id *id, uint32_t chunk);
/* Of one with a file of its own; 0: not known. */
void files_index_checksum_put(struct replica_kv_batch *batch, const struct replica_content_id *id,
                              uint64_t checksum);
void files_index_place(struct replica_kv_batch *batch, const struct replica_content_id *id,
                       const struct files_place *place);
void files_index_delete(struct replica_kv_batch *batch, const struct replica_content_id *id);
int files_index_ids(struct files *files, const struct replica_content_id *id, struct replica_piece piece,
                    struct replica_buffer *ret_ids);
int files_index_pack(struct files *files, struct replica_kv_batch *batch, const struct files_place *place,
                     bool add, uint64_t *ret_live);
int files_index_pack_live(struct files *files, uint64_t pack, uint64_t *ret_live);
int files_index_next(struct files *files, const struct replica_content_id *after,
                     struct replica_content_id *ret_id);
/* Filled but not synced: named only so that a killed node finds it again, verified. */
void files_index_filled_put(struct replica_kv_batch *batch, const struct files_item *item);
void files_index_filled_delete(struct replica_kv_batch *batch, const struct replica_content_id *id);
int files_index_filled_next(struct files *files, const struct replica_content_id *after,
                            struct replica_content_id *ret_id, struct files_place *ret_place);
void files_index_going_put(struct replica_kv_batch *batch, const struct replica_content_id *id,
                           const struct files_place *place);
void files_index_going_delete(struct replica_kv_batch *batch, const struct replica_content_id *id);
int files_index_going_next(struct files *files, const struct replica_content_id *after,
                           struct replica_content_id *ret_id, struct files_place *ret_place);
/* Removed, while others have chunks in its file. */
void files_index_kept_put(struct replica_kv_batch *batch, const struct replica_content_id *id,
                          const struct files_place *place);
void files_index_kept_delete(struct replica_kv_batch *batch, const struct replica_content_id *id);
int files_index_kept_get(struct files *files, const struct replica_content_id *id,
                         struct files_place *ret_place);
int files_index_kept_next(struct files *files, const struct replica_content_id *after,
                          struct replica_content_id *ret_id, struct files_place *ret_place);
void files_index_damaged_put(struct replica_kv_batch *batch, const struct replica_content_id *id);
void files_index_damaged_delete(struct replica_kv_batch *batch, const struct replica_content_id *id);
bool files_index_damaged_get(struct files *files, const struct replica_content_id *id);
int files_index_damaged_next(struct files *files, const struct replica_content_id *after,
                             struct replica_content_id *ret_id);
void files_index_totals_put(struct files *files, struct replica_kv_batch *batch);
int files_index_totals_get(struct files *files);

/* What an earlier life left: contents that were filled but not synced are taken up if they verify, partial
 * files can be resumed, the rest goes. */
int files_recover(struct files *files, bool made); /* made: directories were not there */
/* Each file of a directory, until take says something else than 0. */
int files_recover_each(int directory, int (*take)(void *context, const char *name), void *context);
/* replica_contents_files_hash into an array that is malloc'ed, returned to the caller. */
int files_ingest_hash(const struct replica_file_reading *reading, struct replica_hash **ret_ids,
                      uint64_t *ret_checksum);

/* No thread is in the store: files_check.c. For tests. */
void files_check_invariants(struct replica_contents *contents);

/* bytes */
int files_errno(void);
int files_write_all(int fd, const void *data, size_t n, uint64_t offset);
/* Puts what was written on its way to the disk, so that the sync of a large content at its end finds little
 * left to do, and a slow disk holds up its writers as they go. Errors are the sync's to find. */
void files_write_behind(int fd, uint64_t offset, size_t n);
int files_read_all(int fd, void *data, size_t n, uint64_t offset);

/* space: whether so many bytes more may come in. Errors: NOSPACE, IO. */
int files_space_check_capacity(struct files *files, uint64_t bytes); /* lock held */
/* Asked again before each chunk: whoever began at the same time, or others on the disk, took some since. Any
 * thread. */
int files_space_check_disk(const struct files *files, uint64_t bytes);
int files_space_check(struct files *files, uint64_t bytes); /* both; lock held */
/* What is brought in, hashed. */
struct files_incoming {
    const struct replica_hash *ids; /* of its chunks */
    uint64_t checksum;              /* 0: not known */
    uint64_t length;
    int directory; /* its bytes are the file `name` of this, which stays */
    const char *name;
    const void *data; /* … or these, if it is to be packed */
    /* … or it has only those chunks that this content has not, NULL: it has all. A bit for each that is
     * shared */
    const struct replica_content_id *from;
    const uint8_t *shared;
    uint64_t takes; /* bytes of the disk that this needs above the floor */
    /* While what is held of it already is read through; may be NULL */
    int (*progress)(void *context, uint64_t bytes);
    void *context;
};
/* What is held already is only relied on if it is well; if it is not, it is set aside, and these bytes take
 * its place. NOSPACE leaves everything as it was, and so does REFUSED: the file should have all chunks. */
int files_register(struct files *files, const struct files_incoming *incoming,
                   struct replica_content_id *ret_id);
/* Whether what the index has at that place is well. Errors: CORRUPT or ABSENT (it is not held any more),
 * CANCELLED, IO, NOMEM. */
int files_register_check(struct files *files, const struct files_incoming *incoming,
                         const struct replica_content_id *id, const struct files_place *place);

#endif
