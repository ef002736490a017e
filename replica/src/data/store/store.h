/* The inside of the store of contents (replica/contents_store.h).
 *
 *   store.c          opening, closing, and the queries
 *   store_item.c     the contents that are in memory, and their pages
 *   store_record.c   their records in the log
 *   store_map.c      changes to a map
 *   store_file.c     data files: names, records, and the release of their space
 *   store_write.c    pieces that arrive
 *   store_behind.c   their pace; store_buffer.c keeps those that the disk cannot take yet
 *   store_add.c      contents that were written on this node
 *   store_deferred.c their way to the disk beside the syncs; store_pace.c sets its pace
 *   store_share.c    chunks that similar contents have
 *   store_unproven.c pages that get no such chunks until their sender has proven them
 *   store_origin.c   chunks of origin contents; store_provenance.c knows which of them may be reused
 *   store_space.c    the capacity, and reservations
 *   store_evict.c    eviction, removal, and holds
 *   store_shed.c     eviction while the log cannot be written
 *   store_read.c     reading; reader.c adds a fast path for whole contents
 *   store_trust.c    which chunks need no check; store_checksums.c makes the check of the others cheap
 *   contents_loan.c  reading without a copy
 *   store_gather.c   reading through, and making whole
 *   store_fold.c     tail files, which the versions of a growing file share
 *   store_damage.c   what happens to damaged contents
 *   store_wipe.c     destroying the bytes that no map refers to
 *   store_sync.c     durability
 *   store_recover.c  the start
 *
 * Invariants:
 *   1. A recorded place has its bytes on the disk, unless it is flagged UNSYNCED. A content with such places, or with bytes
 *      in its own file that its record does not show, is *marked*, and the next start verifies it.
 *   2. Space is punched or unlinked only after the records that gave it up are durable, or the mark of a shed file is.
 *   3. Outside packs, chunk i always lies at offset i MiB. Only a file's owner writes to it, and an owner that gives up a
 *      chunk which others still use gives up the file. Nobody else therefore uses the slots of an owner's absent chunks.
 *   4. File numbers are never used twice. An exposed file is never written or punched.
 *   5. A tail file is the exception to 3: it has no owner, and grows at its end.
 *
 * Bytes are read and written without the lock. A reader then compares the item's epoch, and a writer the item's own file,
 * with what it saw before. Lock order: fold_lock, sync_lock, reclaim_lock, pack_lock, lock. Unless stated otherwise, the functions
 * below expect the caller to hold `lock`; those that take a `struct replica_contents` are operations, and take it. */
#ifndef REPLICA_SRC_CONTENTS_STORE_H
#define REPLICA_SRC_CONTENTS_STORE_H

#include "data/contents/contents_tree.h"
#include "data/store/store_behind.h"
#include "data/store/store_deferred.h"
#include "data/store/store_trust.h"
#include "replica/contents_store.h"
#include "replica/error.h"
#include "replica/scan.h"
#include "replica/table.h"
#include "replica/transaction.h"

#include <pthread.h>
#include <stdatomic.h>

#define STORE_PATH_MAX        128
#define STORE_DIRECTORY_FILES 4096 /* Files with consecutive numbers share a directory, and so its sync. */
/* Pages stay in memory up to this many chunks (14 MiB), beside those that are being written. */
#define STORE_LOADED_CHUNKS_MAX (256u << 10)
#define STORE_EVICTED_SLOTS     4096 /* Contents that share a slot only cost each other cached pages. */

enum {
    /* These three are recorded. */
    STORE_HOLE = 1,
    STORE_UNSYNCED = 2,
    STORE_PACKED = 4,
    STORE_WRITING = 16, /* The chunk is absent, and a thread is writing it to the own file. */
    STORE_SYNCING = 32, /* The running sync covers it. */
};

/* Where a chunk is. Without a file, it is a hole or absent. */
struct store_place {
    uint64_t file;
    uint32_t offset; /* in a pack */
    uint8_t flags;
};

/* A page whose chunk ids are known. The pointer is valid only until the lock is released. */
struct store_page {
    uint32_t index, n;
    bool is_changed; /* It differs from its record. */
    bool
        is_deferred; /* It waits for the chunks of item->awaited, and is not in the index of similar pages yet. */
    bool has_new_checksums; /* They differ from their record. */
    struct replica_hash *ids;
    uint64_t *checksums; /* store_checksums.c */
    struct store_place places[];
};

/* A bit for each chunk of a page. */
struct store_bits {
    uint64_t words[REPLICA_PAGE_CHUNKS / 64];
};

/* What is recorded of a content beside its pages. Amounts are bytes. */
struct store_head {
    enum replica_contents_state state;
    uint64_t own;             /* its own file; 0: none */
    uint64_t inode, mtime_ns; /* of that file, when the content was last known to be whole and healthy */
    bool has_checksum;
    uint64_t checksum; /* of the chunks that are present */
    uint64_t known;    /* pages whose chunk ids are known */
    uint64_t unknown;  /* the other pages, less those that the root shows to be all holes */
    uint64_t missing;  /* absent chunks of known pages */
    uint64_t stored;   /* chunks in files */
    uint64_t foreign;  /* those of them that are not in the own file */
};

struct replica_contents_hold {
    struct replica_link link;
    struct store *store;
    struct store_item *item;
    struct replica_range range;
};

/* A content in any state, while it is used or differs from its records. */
struct store_item {
    struct replica_slot slot;
    struct replica_link filled_link; /* It is linked until a sync completes the content. */
    struct store_deferred *deferred; /* NULL unless the content is deferred; then it is not linked. */
    struct replica_content_id id;
    struct store_head head;
    struct replica_hash *page_ids; /* NULL: not loaded, or not known */
    struct replica_list holds;
    struct store_provenance *provenance; /* of an origin content; NULL: not loaded */
    struct store_trust *trust;           /* NULL: no chunk is trusted */
    struct replica_content_id *awaited;  /* NULL: no page is deferred */
    _Atomic uint64_t epoch;              /* It changes whenever a chunk loses its place. */
    uint64_t reserved;
    uint64_t writing;  /* bytes on their way to the own file, or from the buffer to a pack */
    uint64_t unsaved;  /* bytes in the own file that its record does not count yet */
    uint64_t buffered; /* bytes in the write-behind buffer */
    uint64_t queued; /* of those, the bytes whose write has not begun, and which `writing` therefore lacks */
    enum replica_write_mode mode;
    uint32_t references;
    uint32_t readers, bases; /* open readers, and those of them on which drafts rest */
    bool is_recorded, is_marked;
    bool is_listed;   /* as a content that shares chunks, for gathering */
    bool is_open;     /* between begin and end */
    bool is_unproven; /* It was last opened by replica_contents_unproven_begin. */
    bool leads;       /* Others may wait for its chunks, so it must not wait for theirs. */
    bool is_gathering;
    struct store_page *pages[]; /* NULL: not loaded, or not known */
};

/* The record of a data file. */
struct store_file {
    uint64_t number;
    bool is_exposed; /* It was handed out. */
    bool is_shared;  /* It has records of its users. */
    bool is_tail;    /* Its users have prefixes of one chunk. `bytes` is the longest that there has been. */
    uint64_t bytes;  /* that maps refer to */
    uint64_t wasted; /* that no map refers to, but that cannot be punched */
};

#define STORE_WHOLE_FILE UINT64_MAX
/* Space that is to be freed once the log is durable. */
struct store_release {
    uint64_t file, offset; /* offset: STORE_WHOLE_FILE unlinks the file */
    uint64_t bytes;
    bool is_private; /* Only the store's readers can have the file open. */
};

/* The record of the whole store. */
struct store_totals {
    uint64_t count, bytes;
    uint64_t next_file;
    uint64_t pack;       /* the file that small contents are appended to; 0: none */
    uint64_t last_draft; /* The store only keeps it, for draft.c. */
};

struct store {
    struct replica_contents base;
    struct replica_disk *disk;
    struct replica_contents_options options;
    void (*on_sync_error)(struct store *store, uint64_t inode); /* may be NULL */
    /* A fetch has learnt the last ids of an item. It is called under the lock, and may be NULL. */
    int (*on_ids_known)(struct store *store, struct store_item *item);
    bool can_punch;
    uint64_t missing; /* replica_contents_status */
    uint64_t copying; /* Under the lock: bytes that ingests have yet to write. */
    _Atomic uint64_t capacity, releasing, temporaries;
    _Atomic uint64_t reader_handles; /* reader.c */
    pthread_mutex_t
        fold_lock; /* Held by a fold, and by a wipe, which would miss what a fold adds to a file. */
    pthread_mutex_t sync_lock, reclaim_lock;
    struct replica_table lazy_readers;      /* by `lock`: those that have not loaded their item */
    pthread_rwlock_t loan_lock;             /* Held for reading while a loan is used; taken after `lock`. */
    pthread_mutex_t pack_lock;              /* Held while a pack is appended to or punched. */
    uint64_t pack_size;                     /* by pack_lock */
    pthread_mutex_t lock;                   /* everything below */
    pthread_cond_t changed;                 /* A write or a gathering has ended. */
    struct replica_kv_batch batch;          /* It is empty whenever the lock is free. */
    struct replica_transaction transaction; /* reads the log through the batch */
    struct replica_buffer value;            /* for one record at a time */
    int failed;                             /* the first error of a sync or of the log */
    bool has_lost_batch; /* Memory differs from the log for good, so nothing more is recorded. */
    bool has_shed;       /* Files may be gone that the records still refer to. */
    struct store_totals totals;
    uint64_t reserved, unsaved; /* of all items; the latter includes what is being written */
    uint64_t writing;           /* Bytes between store_space_take and store_space_end_write. */
    uint64_t streamed;          /* bytes of the spans that other nodes send early (replica/span.h) */
    _Atomic uint64_t awaited;   /* of those, the bytes that have not arrived. It falls without the lock. */
    struct store_buffer buffer;
    struct store_behind behind;
    struct store_deferrals deferrals;
    struct store_pace pace;
    struct replica_table items;
    uint64_t loaded_chunks;
    struct store_trusts trusts;
    struct replica_list filled;
    struct store_release *releases;
    size_t releases_n, releases_capacity;
    uint64_t named;         /* Files with lower numbers have durable names. */
    bool has_new_directory; /* Its name is not durable yet. */
    bool needs_flush;
    bool has_damaged;          /* A content may be recorded as damaged. */
    atomic_bool has_unchecked; /* replica_contents_provenance_take_news */
    uint64_t quarantined;
    _Atomic uint64_t evictions; /* These two are for replica_contents_copy. */
    uint64_t evicted[STORE_EVICTED_SLOTS];
};

static inline struct store *store_of(struct replica_contents *contents)
{
    return (struct store *)contents;
}

static inline uint64_t *store_evicted_slot(struct store *store, const struct replica_content_id *id)
{
    return &store->evicted[(id->root[0] << 8 | id->root[1]) % STORE_EVICTED_SLOTS];
}

extern const struct replica_unproven_ops store_unproven_ops;

/* replica_contents_end, under the lock. It may free the item. */
void store_end(struct store *store, struct store_item *item);

static inline bool store_bit(const struct store_bits *bits, uint32_t i)
{
    return bits->words[i / 64] >> i % 64 & 1;
}

static inline void store_set_bit(struct store_bits *bits, uint32_t i, bool value)
{
    bits->words[i / 64] = (bits->words[i / 64] & ~((uint64_t)1 << i % 64)) | (uint64_t)value << i % 64;
}

static inline bool store_is_present(const struct store_place *place)
{
    return place->file != 0 || place->flags & STORE_HOLE;
}

static inline bool store_range_has(struct replica_range range, uint32_t chunk)
{
    return chunk >= range.first && chunk - range.first < range.count;
}

/* The number, within its content, of chunk i of a page. */
static inline uint32_t store_chunk(const struct store_page *page, uint32_t i)
{
    return page->index * REPLICA_PAGE_CHUNKS + i;
}

/* Whether chunk i of a page can be read, from the disk or from the buffer. */
static inline bool store_has_chunk(const struct store *store, const struct store_item *item,
                                   const struct store_page *page, uint32_t i)
{
    return store_is_present(&page->places[i]) || store_buffer_find(store, item, store_chunk(page, i)) != NULL;
}

static inline bool store_is_small(const struct store_item *item)
{
    return item->id.length <= REPLICA_CHUNK_SIZE;
}

static inline bool store_is_whole(const struct store_head *head)
{
    return head->state >= REPLICA_CONTENTS_FILLED && head->own != 0 && head->foreign == 0;
}

/* store.c. No lock is held. */
extern const struct replica_contents_ops store_ops; /* Whoever embeds a store may override these. */
/* store: zeroed. Close it after a failure, too. */
int store_init(struct store *store, struct replica_disk *disk,
               const struct replica_contents_options *options);
void store_close(struct store *store);

/* store_item.c */
struct store_item *store_item_find(const struct store *store, const struct replica_content_id *id);
/* Returns a reference, also to an ABSENT content. Errors: TOOBIG, CORRUPT, IO, NOMEM. */
int store_item_get(struct store *store, const struct replica_content_id *id, struct store_item **ret_item);
void store_item_put(struct store *store, struct store_item *item);
/* store_item_get that first takes the lock, and keeps it on success; and store_item_put that then releases it. */
int store_item_enter(struct store *store, const struct replica_content_id *id, struct store_item **ret_item);
void store_item_leave(struct store *store, struct store_item *item);
/* The head of any content, without loading it. No lock is held. */
int store_item_head(struct store *store, const struct replica_content_id *id, struct store_head *ret_head);
/* Errors of both: ABSENT (the ids are not known), CORRUPT, IO, NOMEM. */
int store_item_page(struct store *store, struct store_item *item, uint32_t index,
                    struct store_page **ret_page);
int store_item_load_root(struct store *store, struct store_item *item);
/* Calls visit for each known page that overlaps the range, until it returns something else than 0. */
typedef int store_page_visit(struct store *store, struct store_item *item, struct store_page *page,
                             void *context);
int store_item_each_page(struct store *store, struct store_item *item, struct replica_range range,
                         store_page_visit *visit, void *context);
/* Adds a page whose chunks are all absent. Errors: NOMEM. */
int store_item_add_page(struct store *store, struct store_item *item, uint32_t index,
                        const struct replica_hash *ids, struct store_page **ret_page);
void store_item_free_pages(struct store *store, struct store_item *item);
/* Frees pages and items that can be loaded again, if they take much memory. */
void store_item_trim(struct store *store);
void store_item_close_all(struct store *store);

/* store_record.c. Changes go into store->batch. */
#define STORE_KEY_MAX (2 + REPLICA_HASH_SIZE + REPLICA_CONTENT_ID_SIZE + 4)
struct store_key {
    size_t n;
    uint8_t bytes[STORE_KEY_MAX];
};
enum store_tag {
    STORE_TAG_MAP = 'a',
    STORE_TAG_HEAD = 'c',
    STORE_TAG_DAMAGED = 'd',
    STORE_TAG_CHECKSUMS = 'e',
    STORE_TAG_UNCHECKED = 'j',
    STORE_TAG_SAMPLE = 'm',
    STORE_TAG_FILE = 'n',
    STORE_TAG_CHUNK_IDS = 'p',
    STORE_TAG_PAGE_IDS = 'r',
    STORE_TAG_TOTALS = 'T',
    STORE_TAG_USER = 'v',
    STORE_TAG_MARK = 'w',
    STORE_TAG_RELEASE = 'x',
    STORE_TAG_SCATTERED = 'y',
    STORE_TAG_PROVENANCE = 'z',
};
/* id: NULL for none. The next three functions append to a key; none of the four needs the lock. */
struct store_key store_key(enum store_tag tag, const struct replica_content_id *id);
void store_key_number(struct store_key *key, uint64_t number, size_t bytes);
void store_key_bytes(struct store_key *key, const void *bytes, size_t n);
void store_key_content(struct store_key *key, const struct replica_content_id *id);
struct store_key store_record_ids_key(const struct replica_content_id *id, struct replica_piece piece);
/* Reads into store->value, through the batch. Errors: NOTFOUND, and those of the kv. */
int store_record_get(struct store *store, const struct store_key *key);
/* The error for a record that should exist: CORRUPT, or the store's failure if a failed write may have lost the record. */
int store_record_missing_error(const struct store *store);
/* Puts, or deletes, a record without a value. */
void store_record_set(struct store *store, const struct store_key *key, bool exists);
/* A value that is an array of n numbers. Errors: CORRUPT. */
void store_record_put_numbers(struct store *store, const struct store_key *key, const uint64_t *numbers,
                              size_t n);
int store_record_read_numbers(const uint8_t *value, size_t size, uint64_t *ret_numbers, size_t n);
/* Visits the committed records that extend a prefix by `more` bytes, until visit returns something else than 0. No lock
 * is needed. */
typedef int store_record_visit(void *context, const uint8_t *rest, const uint8_t *value, size_t n);
int store_record_each(struct store *store, const struct store_key *prefix, size_t more,
                      store_record_visit *visit, void *context);
/* The first content after `after` (NULL: of all) that has a record of that tag. No lock is needed. Errors: NOTFOUND. */
int store_record_next(struct store *store, enum store_tag tag, const struct replica_content_id *after,
                      struct replica_content_id *ret_id);
/* Visits each stored chunk, and each own file with STORE_WHOLE_FILE for its bytes, in one snapshot of the records. No lock is
 * needed. */
typedef int store_record_use_visit(void *context, uint64_t file, uint64_t offset, uint64_t bytes);
int store_record_each_use(struct store *store, store_record_use_visit *visit, void *context);
/* The head is zero for an ABSENT content. It uses `value`, and no lock if that is not the store's. */
int store_record_read_head(struct store *store, const struct replica_content_id *id,
                           struct replica_buffer *value, struct store_head *ret_head);
/* The state in a content's record, through a cursor of the log that is used for ascending ids. */
enum replica_contents_state store_record_seek_state(struct replica_kv_cursor *cursor, bool is_first,
                                                    const struct replica_content_id *id);
/* Errors of both: ABSENT, CORRUPT, IO, NOMEM. The ids are left in store->value. */
int store_record_read_places(struct store *store, const struct replica_content_id *id, uint32_t page,
                             struct store_place *ret_places);
int store_record_read_ids(struct store *store, const struct replica_content_id *id,
                          struct replica_piece piece);
/* ids: NULL deletes the record. */
void store_record_put_ids(struct store *store, const struct replica_content_id *id,
                          struct replica_piece piece, const struct replica_hash *ids);
void store_record_mark(struct store *store, struct store_item *item, bool is_marked);
/* Records the item as it is in memory. */
int store_record_save(struct store *store, struct store_item *item);
/* Deletes all records of an item that has no stored chunks. */
void store_record_delete(struct store *store, struct store_item *item);
int store_record_load_totals(struct store *store);
/* Writes the batch, with the totals. Returns `code` unless that is 0. */
int store_record_commit(struct store *store, int code);
/* store_record_save, then store_record_commit. Every change of an item ends with this, even after an error. */
int store_record_finish(struct store *store, struct store_item *item, int code);

/* store_checksums.c. i: a chunk of the page. A checksum of 0 is unknown. */
uint64_t store_checksums_get(const struct store_item *item, const struct store_page *page, uint32_t i);
void store_checksums_set(const struct store_item *item, struct store_page *page, uint32_t i,
                         uint64_t checksum);
void store_checksums_load(struct store *store, const struct store_item *item, struct store_page *page);
/* These two change store->batch. */
void store_checksums_save(struct store *store, struct store_item *item);
void store_checksums_delete(struct store *store, const struct store_item *item);
/* Records the checksums that reads have learnt. */
void store_checksums_commit(struct store *store, struct store_item *item);

/* store_map.c */
/* Makes an ABSENT content PARTIAL. */
int store_map_begin(struct store *store, struct store_item *item);
/* Both take verified ids that are not known yet. */
int store_map_learn_root(struct store *store, struct store_item *item, const struct replica_hash *ids);
int store_map_learn_page(struct store *store, struct store_item *item, uint32_t index,
                         const struct replica_hash *ids, struct store_page **ret_page);
/* Whether the map records chunk i of a page as a hole, although its id is not that of zeros. Such a *false hole* is
 * damage: one flipped bit turns an absent chunk into one. */
bool store_map_is_false_hole(const struct store_item *item, const struct store_page *page, uint32_t i);
/* Gives an absent chunk a place. The caller accounts for the file's bytes. */
void store_map_set(struct store_item *item, struct store_page *page, uint32_t i, struct store_place place);
/* The same for bytes that have just matched their id, and that have this checksum. */
void store_map_set_checked(struct store *store, struct store_item *item, struct store_page *page, uint32_t i,
                           struct store_place place, uint64_t checksum);
/* Lets absent chunks share the places that they have in the source's page. */
int store_map_share(struct store *store, struct store_item *item, struct store_page *page,
                    struct store_item *source, const struct store_page *from,
                    const struct store_bits *chunks);
/* Makes stored chunks absent, and releases what no other content uses. The state is the caller's to change. */
int store_map_drop(struct store *store, struct store_item *item, struct store_page *page,
                   const struct store_bits *chunks);
int store_map_drop_all(struct store *store, struct store_item *item); /* It gives up the own file, too. */
/* Later chunks go to a new own file. */
int store_map_disown(struct store *store, struct store_item *item);
/* Records that the item has chunks of that page in a shared file, or deletes that record. */
void store_map_set_user(struct store *store, uint64_t file, uint32_t page, const struct store_item *item,
                        bool exists);
/* Whether another content has chunks of that page in the file. */
int store_map_has_other_user(struct store *store, const struct store_item *item, uint64_t file, uint32_t page,
                             bool *ret_has);
/* store_record_finish for an item that may have all its pieces now: it becomes FILLED. */
int store_map_finish(struct store *store, struct store_item *item, int code);

/* store_file.c. The first five need no lock. */
void store_file_path(uint64_t file, char ret_path[STORE_PATH_MAX]);
void store_file_directory(uint64_t file, char ret_path[STORE_PATH_MAX]);
/* Errors: those of the disk; DENIED (for writing: the file has a second name). */
int store_file_open(struct store *store, uint64_t file, enum replica_disk_mode mode, int *ret_handle);
/* Whether a handle that only saves work may stay open, beside `kept` others of its kind. */
bool store_file_may_keep(struct store *store, int handle, uint64_t kept);
int store_file_status(struct store *store, uint64_t file, struct replica_disk_status *ret_status);
int store_file_sync_path(struct store *store, const char *path);
/* Creates a file of that size, or links the one at `from` if that is not NULL. */
int store_file_create(struct store *store, uint64_t size, const char *from, uint64_t *ret_file);
int store_file_get(struct store *store, uint64_t number, struct store_file *ret_file);
void store_file_put(struct store *store, const struct store_file *file);
int store_file_add_bytes(struct store *store, uint64_t number, uint64_t bytes);
/* Counts the item's unsaved bytes in the record of its own file. */
int store_file_account(struct store *store, struct store_item *item);
/* For a failed store whose log is durable: carries out the releases that have records. They stay queued. The caller also holds
 * reclaim_lock. Releases the lock in between. */
int store_file_reclaim_recorded(struct store *store);
/* Marks a file as handed out. */
int store_file_expose(struct store *store, uint64_t number);
bool store_file_may_punch(struct store *store, const struct store_file *file);
/* Takes a range out of the totals, and queues it for punching. */
void store_file_release(struct store *store, uint64_t file, uint64_t offset, uint64_t bytes);
/* The same for all of a file, whose record goes. */
void store_file_delete(struct store *store, const struct store_file *file);
/* Deletes a file if no map refers to it. */
int store_file_delete_if_empty(struct store *store, uint64_t number);
bool store_file_is_releasing(const struct store *store, uint64_t file, uint64_t offset);
int store_file_load_releases(struct store *store);

/* store_write.c */
int store_write(struct replica_contents *contents, const struct replica_content_id *id,
                struct replica_piece piece, const void *data, size_t n);
/* Writes a verified chunk of a PARTIAL content to its own file or to a pack, and releases the lock in between. is_paced:
 * store_behind.c starts its writeback. */
int store_write_chunk(struct store *store, struct store_item *item, uint32_t chunk, const void *data,
                      bool is_paced);
/* The same for a content of one chunk, in any state. is_new: the floor of free space applies. */
int store_write_packed(struct store *store, struct store_item *item, const void *data, bool is_new);
/* Marks the item, and gives it an own file if it has none. */
int store_write_prepare(struct store *store, struct store_item *item);
/* Writes a chunk to its slot. No lock is held. */
int store_write_slot(struct store *store, uint64_t file, enum replica_disk_mode mode, uint32_t chunk,
                     const void *data, size_t n, bool is_paced);
/* Ends the appending to the current pack. The caller also holds pack_lock. */
int store_write_close_pack(struct store *store);

/* store_add.c. No lock is held. */
/* A content whose chunks were hashed on this node. */
struct store_incoming {
    const struct replica_hash *ids; /* of its chunks */
    uint64_t checksum;              /* 0: unknown */
    const uint64_t *checksums;      /* of the chunks in its file */
    uint64_t length;
    const struct replica_sketcher *sketcher; /* It has seen all chunks. It may be NULL. */
    const void *data;                        /* its bytes, if they go into a pack */
    bool is_new;      /* Otherwise the packed bytes replace a file that is about to be removed. */
    const char *path; /* its file, which gets a second name */
    bool is_exposed;  /* Others may have that file open. */
    bool may_defer;   /* It is a user's file, and the caller does not rely on the next sync. */
    /* The file lacks the chunks with a bit in `shared`, which this content has. NULL: it has all. */
    const struct replica_content_id *base;
    const uint8_t *shared;
    replica_progress *progress; /* for verifying a copy that is stored already; may be NULL */
    void *context;
};
/* A stored copy is kept if it is healthy. Errors: REFUSED (the base cannot be shared: add a file with all chunks), NOSPACE,
 * CANCELLED, IO, NOMEM. */
int store_add(struct store *store, const struct store_incoming *incoming, struct replica_content_id *ret_id);
/* Whether a FILLED or COMPLETE content can be relied on. Errors: ABSENT, CORRUPT (set aside), CANCELLED, IO, NOMEM. */
int store_add_check(struct store *store, const struct replica_content_id *id, replica_progress *progress,
                    void *context);
int store_add_bytes(struct replica_contents *contents, const void *data, size_t n,
                    struct replica_content_id *ret_id);
/* A new path in tmp/, which the next start empties. */
void store_add_temporary(struct store *store, char ret_path[STORE_PATH_MAX]);

/* store_share.c */
/* A page has just become known. Releases the lock in between. */
int store_share_new_page(struct store *store, struct store_item *item, uint32_t index);
/* The same for a loaded page, without waiting for other fetches and without copying. */
int store_share_known_page(struct store *store, struct store_item *item, uint32_t index);
/* Visits the contents that have a similar page at that position, some of them repeatedly, until a result is not 0. */
int store_share_each_similar(struct store *store, const struct store_page *page,
                             int (*visit)(void *context, const struct replica_content_id *id), void *context);
int store_share(struct replica_contents *contents, const struct replica_content_id *id,
                struct replica_content_id *ret_source);
/* Finds a large content whose first chunk has that id. Otherwise *ret_id stays as it is. No lock is needed. */
void store_share_find_by_start(struct store *store, const struct replica_hash *first,
                               struct replica_content_id *ret_id);
/* Adds a page to the index of similar pages, or removes it. */
void store_share_index(struct store *store, const struct store_item *item, struct store_page *page,
                       bool exists);
void store_share_end_waiting(struct store *store, struct store_item *item);
/* Whether the content may share chunks of the source. */
bool store_share_is_safe(struct store *store, const struct store_item *item, const struct store_item *source);
/* Clears the bits (one for each of `chunks`) of the base's chunks that a new version has to copy. No lock is held. */
int store_share_plan(struct store *store, const struct replica_content_id *base, uint32_t chunks,
                     uint8_t *shared);

/* store_space.c. Errors: NOSPACE, IO. */
int store_space_reserve(struct replica_contents *contents, const struct replica_content_id *id,
                        uint64_t bytes, uint64_t *ret_lacking);
int store_space_check_reservation(struct store *store, uint64_t bytes, uint64_t *ret_lacking);
void store_space_set_reserved(struct store *store, struct store_item *item, uint64_t bytes);
int store_space_check_capacity(struct store *store, uint64_t bytes); /* for an ingest */
bool store_space_is_exceeded(const struct store *store);
/* Keeps reservations from taking the disk space that a copy into the store still needs. *remaining starts at 0, and is set
 * to 0 at the end. No lock is held. */
void store_space_set_copying(struct store *store, uint64_t *remaining, uint64_t bytes);
void store_space_note_copied(struct store *store, uint64_t *remaining, uint64_t bytes);
/* Checks the floor of free space before bytes are written, and reclaims space if that is needed. No lock is held. */
int store_space_check_disk(struct store *store, enum replica_space_class class, uint64_t bytes);
/* Both checks, for an ingest. No lock is held. */
int store_space_check(struct store *store, uint64_t bytes);
/* Counts bytes that are about to be written in store->unsaved, at the expense of the item's reservation. */
int store_space_take(struct store *store, struct store_item *item, uint64_t bytes);
void store_space_end_write(struct store *store, uint64_t bytes); /* The caller counts what was stored. */

/* store_evict.c */
bool store_evict_is_held(const struct store_item *item, uint32_t chunk);
int store_evict(struct replica_contents *contents, const struct replica_content_id *id,
                struct replica_range range, bool is_forced, struct replica_evicted *ret_evicted);
int store_evict_remove(struct replica_contents *contents, const struct replica_content_id *id);
int store_evict_erase(struct replica_contents *contents, const struct replica_content_id *id);
/* Makes a PARTIAL or COMPLETE item ABSENT, whoever uses it. */
int store_evict_item(struct store *store, struct store_item *item);

/* store_shed.c */
#define STORE_SHED_PREFIX "shed-" /* of the marks in tmp/ */
/* At the start: durably removes the contents that used a shed file. */
int store_shed_recover(struct store *store);

/* store_read.c */
/* Releases the lock in between. verifies: every chunk is compared with its id, even if it is trusted. Errors: those of replica_contents_read. */
int store_read_range(struct store *store, struct store_item *item, uint64_t offset, uint8_t *data, size_t n,
                     bool verifies);
/* The same without `verifies`, through a handle of the own file from that epoch. A handle that stays open keeps the kernel's read-ahead going. */
int store_read_through(struct store *store, struct store_item *item, int handle, uint64_t epoch,
                       uint64_t offset, uint8_t *data, size_t n);
/* Checks that the own file has zeros in the place of a hole. Releases the lock in between. Errors: CORRUPT, NOMEM. */
int store_read_check_hole(struct store *store, struct store_item *item, uint32_t chunk);
int store_read(struct replica_contents *contents, const struct replica_content_id *id, uint64_t offset,
               void *data, size_t n, size_t *ret_n);
int store_read_piece(struct replica_contents *contents, const struct replica_content_id *id,
                     struct replica_piece piece, struct replica_buffer *ret_data);
/* Reads a chunk, and compares it with its id. No lock is needed. Errors: CORRUPT (also if the file is gone or unreadable), NOSPACE, IO. */
int store_read_verified(struct store *store, const struct store_place *place, uint32_t chunk,
                        const struct replica_hash *id, uint8_t *data, size_t n);
/* As replica_contents_open_file. The handle is valid until the item's epoch changes. */
int store_read_open_whole(struct store *store, struct store_item *item, bool hands_out, int *ret_handle);

/* reader.c: as replica_contents_reader_open, for the base of a draft. No lock is held. */
struct replica_contents_reader;
int reader_open_base(struct replica_contents *contents, const struct replica_content_id *id,
                     struct replica_contents_reader **ret_reader);

/* store_gather.c */
/* Punches the slots of the own file that the map does not refer to, and gives up a file without chunks. */
int store_gather_trim_own(struct store *store, struct store_item *item);

/* store_damage.c */
/* Sets a content aside, because the bytes at that place are wrong. Releases the lock in between. Returns CORRUPT, or the
 * store's failure if it has shed files. */
int store_damage_set_aside(struct store *store, struct store_item *item, struct store_place place);
/* Checks that an item's files exist and are long enough. Errors: CORRUPT (at *ret_place), IO, NOMEM. */
int store_damage_glance(struct store *store, struct store_item *item, struct store_place *ret_place);
/* Removes a content and records the damage. */
int store_damage_remove(struct store *store, struct store_item *item);
bool store_damage_is_known(struct store *store, const struct replica_content_id *id);
/* Durably deletes the quarantined copies of contents that no longer count as damaged. No lock is held. */
int store_damage_prune_quarantine(struct store *store);

/* store_sync.c. No lock is held. */
int store_sync(struct replica_contents *contents);
/* Makes a file durable, with its name. */
int store_sync_file(struct store *store, uint64_t file);

/* store_sharing.c */
int store_sharing_read(struct replica_contents *contents, const struct replica_content_id *id, uint32_t page,
                       struct replica_sharing *ret_sharing);

/* store_recover.c */
int store_recover(struct store *store); /* No lock is held. */
/* Whether each directory that should have data files exists. creates: missing ones are made. */
int store_recover_find_directories(struct store *store, bool creates, bool *ret_has_all);

/* reader.c */
bool reader_is_open(const struct store *store, const struct store_item *item);

/* contents_loan.c */
/* Changes the item's epoch, and waits until no loan from the old one is in use. Returns the new epoch. */
uint64_t contents_loan_recall(struct store *store, struct store_item *item);

#endif
