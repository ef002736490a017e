/* files: what a file operation means in a view. Reading bytes, wherever they are; writing them, as drafts.
 * The local API and the mounts both stand on this: it knows neither MessagePack nor FUSE.
 *
 * A `node_file` is one file, not a descriptor. It begins as a version that never changes (bytes of an entry,
 * a content, a draft as it was left), and gets a draft of its own view with its first write. Whoever shares
 * the object sees each other's writes at once: a mount keeps one for each inode that the kernel has open.
 *
 *   READING ──node_file_begin──▸ WRITING ──a commit freezes the view──▸ FROZEN ──node_file_begin──▸ WRITING …
 *
 * A file keeps its version through any number of reloads, deletes and renames, and while it is open the
 * voters keep its data (gossip/open_files.h).
 *
 * Threads: everything here may be called from any thread and never waits for the loop or the network, unless
 * its comment says otherwise. What cannot be done at once returns AGAIN, and has a second function, which
 * does it later and then calls back. */
#ifndef NODE_FILES_H
#define NODE_FILES_H

#include "platform/process/workers.h"
#include "replica/entry.h"
#include "replica/view.h"

#include <stddef.h>

struct gossip_peer;
struct node;
struct node_files; /* all files of a node that are open */
struct node_file;

/* Loop only, as the node begins and ends; nothing is open at the end. Errors: NOMEM. */
int node_files_new(struct node *node, struct node_files **ret_files);
/* Loop only. Of the last minutes: which file that was read here found no space, and why. NULL: none. */
const char *node_files_refused(const struct node_files *files);
void node_files_destroy(struct node_files **files);

#define NODE_FILES_TIMEOUT_MS 30000 /* without progress, where a caller gives 0 */

/* Which view a file is opened in, and the volume of that view. */
struct node_file_origin {
    struct replica_id view, volume;
    uint32_t timeout_ms; /* of its reads, which the file's lease outlasts; 0: the default */
};

/* Opens what `entry`, of kind FILE, names now (copied). Nothing is fetched yet. Who opens the same draft
 * shares its bytes. Errors: INVALID (no regular file), NOTFOUND (a draft that has become a content or gone:
 * look the entry up again), NOMEM, IO. */
int node_files_open(struct node_files *files, const struct node_file_origin *origin,
                    const struct replica_entry *entry, struct node_file **ret_file);
/* Opens the version that `file` has now, and keeps it when `file` gets another. Errors: NOMEM. */
int node_files_clone(struct node_file *file, struct node_file **ret_file);
void node_files_keep(struct node_file *file);     /* one reference more */
void node_files_release(struct node_file **file); /* one less; the last one closes it */

/* As they are now, later than what the view's entry says while the file is being written. */
struct node_file_times {
    uint64_t size;
    int64_t mtime_ns;
    bool is_unnamed; /* The file has a draft that no entry references, so only mtime_ns tells its time. */
};
void node_files_look(struct node_file *file, struct node_file_times *ret_times);
/* The same for an entry that was looked up: of one that names a draft, size and mtime are brought up to date,
 * as those that it has do not count. For whoever shows entries (getattr, readdirplus, fs.stat, fs.list). */
void node_files_refresh(struct node_files *files, struct replica_entry *entry);

/* How many bytes of a file, or of a refreshed entry of kind FILE, are not known to be holes. */
uint64_t node_files_data_bytes(struct node_file *file);
uint64_t node_files_entry_data_bytes(struct node_files *files, const struct replica_entry *entry);

/* Reading */

/* Up to n bytes from offset; *ret_n < n only at the end of the file. Chunks that were not checked
 * recently are checked first (replica/contents_reader.h). Errors: AGAIN (not all of it is on this node), IO, NOMEM. */
int node_file_read(struct node_file *file, void *data, size_t n, uint64_t offset, size_t *ret_n);

/* The same, and the chunks that it touches are hashed again: about half a millisecond each, for who is to be
 * told of whatever has rotted on the disk since they came. */
int node_file_read_verified(struct node_file *file, void *data, size_t n, uint64_t offset, size_t *ret_n);

/* Passes the bytes of such a read to `send` straight from the store's page cache. `send` must take no lock, and only a system
 * call may read its data. Returns false, without a call, if the range needs node_file_read. */
typedef void node_file_send_fn(void *context, const void *data, size_t n);
bool node_file_read_mapped(struct node_file *file, size_t n, uint64_t offset, node_file_send_fn *send,
                           void *context);

/* Where a program reads a file. The planner prefetches its neighbours there (gossip/planner.h). */
struct node_file_place {
    struct replica_id view;
    struct replica_path path; /* in that view; it may point into `text`. Empty: it is not known. */
    char text[REPLICA_PATH_MAX + 1];
};

/* The same for bytes that node_file_read said AGAIN of: fetches what is missing, with some read-ahead where
 * reads follow each other, and then reads. */
struct node_file_reading {
    /* the caller's; all of it lives until done */
    struct node_file *file; /* kept meanwhile */
    void *data;
    size_t n;
    uint64_t offset;
    uint32_t timeout_ms; /* as of node_file_fetching */
    bool verifies;       /* as node_file_read_verified does */
    node_file_send_fn
        *send; /* May be NULL. If it has got the bytes, with `context`, then `done` gets none. */
    /* Called once, on a worker or the loop: it may take a moment, but not wait. Errors: those of
     * node_file_fetch. */
    void (*done)(struct node_file_reading *reading, int code, size_t n);
    /* Both as of node_file_fetching */
    bool (*is_abandoned)(struct node_file_reading *reading);
    void (*locate)(struct node_file_reading *reading, struct node_file_place *ret_place);
    void *context;
    /* private */
    struct node_post post;
};
void node_file_read_later(struct node_file_reading *reading);

/* Brings bytes of a file to this node, for whoever reads them himself afterwards. Loop only. */
struct node_file_fetching {
    /* the caller's; all of it lives until done */
    struct node_file *file; /* kept meanwhile */
    uint64_t offset, n;     /* of the bytes; n UINT64_MAX: all of the file, ready for node_file_read_fd */
    bool is_exact;          /* nothing after them is prefetched */
    /* Called on the loop, if a program waits for the bytes. NULL: no other files are prefetched. */
    void (*locate)(struct node_file_fetching *fetching, struct node_file_place *ret_place);
    /* Without progress. 0: NODE_FILES_TIMEOUT_MS, and holders that cannot be reached are not waited for */
    uint32_t timeout_ms;
    void (*progress)(struct node_file_fetching *fetching, uint64_t bytes, uint64_t total); /* may be NULL */
    /* Called once, on the loop, and never from within node_file_fetch. Errors: ABSENT (nobody has them),
     * UNAVAILABLE (those that have them cannot be reached, or nothing came for so long), NOSPACE (there is no
     * space for them here), IO, NOMEM. */
    void (*done)(struct node_file_fetching *fetching, int code);
    /* Polled on the loop a few times a second; may be NULL. True ends the fetch with CANCELLED. */
    bool (*is_abandoned)(struct node_file_fetching *fetching);
    void *context;
    bool keeps; /* they stay here until node_file_fetch_end, whatever else needs the cache */
    /* During `done`: why a bucket has failed, as node_request_reason takes it; reason_n is 0 otherwise. */
    const uint8_t *reason;
    size_t reason_n;
    /* private */
    struct node_file_fetch *fetch;
    struct replica_contents_hold *hold;
};
void node_file_fetch(struct node_file_fetching *fetching);
/* They were read, or will not be. Without effect where there is nothing to end. */
void node_file_fetch_end(struct node_file_fetching *fetching);
void node_file_fetch_cancel(
    struct node_file_fetching *fetching); /* the same, and done is not called any more */

/* A read-only descriptor to the bytes of a file that has one of its own on the disk; returned to the caller.
 * They never change. Errors: AGAIN (inline, packed, unchecked, or not fetched whole: a draft, too, since that takes no
 * more writes then), IO. */
int node_file_read_fd(struct node_file *file, int *ret_fd);

/* Where the next data or hole begins (SEEK_DATA, SEEK_HOLE of lseek(2)). Errors: NOTFOUND (ENXIO: behind the
 * end, or no data is left). */
int node_file_seek(struct node_file *file, uint64_t offset, int whence, uint64_t *ret_offset);

/* Counts an open as a use of the file's cached data, because the kernel may serve the reads from its page cache.
 * is_traced: the file's reads are recorded, so that other nodes can prefetch them when they start the same program. */
void node_file_use_open(struct node_file *file, bool is_traced);
/* Loop only, between steps: tells the peer of the reads since the last call. */
void node_files_report_reads(struct node_files *files, struct gossip_peer *peer);

/* Reads of committed file data since the start. A miss had to wait for data, and a hit did not. A descriptor counts as one
 * read of the whole file. */
struct node_files_reads {
    uint64_t hits, hit_bytes, misses, miss_bytes;
};
struct node_files_reads node_files_count_reads(struct node_files *files);

/* Writing. Each changes the file's draft at once, and is seen by whoever reads the file or its entry in this
 * view. It survives a killed node when it returns, and a loss of power after node_file_sync. Errors of all:
 * AGAIN (there is no draft that takes writes: the first write, or the first after a commit. Call
 * node_file_begin, then again), NOSPACE, TOOBIG (over 1 TiB), IO. */
int node_file_write(struct node_file *file, const void *data, size_t n, uint64_t offset);
/* Writes at the end, whose offset it returns also after AGAIN. The caller must not append concurrently. */
int node_file_append(struct node_file *file, const void *data, size_t n, uint64_t *ret_offset);
int node_file_truncate(struct node_file *file, uint64_t size);
int node_file_punch(struct node_file *file, uint64_t offset, uint64_t n); /* zeros, and the size stays */
/* Reserves space for [offset, offset + n); the size grows to its end unless keep_size. */
int node_file_allocate(struct node_file *file, uint64_t offset, uint64_t n, bool keep_size);
/* utimens(2) of a file whose entry names a draft: what the entry itself says does not count then. */
int node_file_set_mtime(struct node_file *file, int64_t mtime_ns);

/* Tracks the name of a file that may be renamed at any time. The functions are called in the step that
 * writes the new draft into the view, so no rename can come between them. */
struct node_file_tracker {
    /* Returns the file's path. ret_text: REPLICA_PATH_MAX + 1 bytes. Errors: NOTFOUND (the file was unlinked,
     * so its draft gets no name and ends with the file); any other error ends the beginning. */
    int (*locate)(struct node_file_tracker *tracker, char *ret_text, struct replica_path *ret_path);
    /* May be NULL. Changes the attributes of the version whose entry is about to reference the draft. `xattrs` lives as long. */
    void (*amend)(struct node_file_tracker *tracker, struct replica_path path,
                  struct replica_version *version, struct replica_buffer *xattrs);
    void (*named)(struct node_file_tracker *tracker,
                  uint64_t draft); /* The path references this draft now. */
    /* May be NULL. Further edits in that step, before and after the view has the draft. An error ends the beginning. */
    int (*precede)(struct node_file_tracker *tracker, struct replica_view *view, struct replica_path path,
                   struct replica_kv_batch *log);
    int (*follow)(struct node_file_tracker *tracker, struct replica_view *view, struct replica_path path,
                  struct replica_kv_batch *log);
};

/* Gives the file a draft over what it is now, and names it in its view; or the one that it has takes writes
 * again. */
struct node_file_beginning {
    /* the caller's; all of it but the path's text lives until done */
    struct node_file *file;   /* kept meanwhile */
    struct replica_path path; /* the file's name in the view, unless there is a tracker */
    struct node_file_tracker *tracker;
    /* Not NULL: the range gets the bytes that this file has at the same offset, and must end beyond the first chunk. The new
     * draft shares them. Errors also: REFUSED (the file would not be a prefix of the source, so the caller must copy). */
    struct node_file *source;
    uint64_t keep;      /* bytes of what it is now that are wanted: 0 for O_TRUNC, else UINT64_MAX */
    uint64_t offset, n; /* the range that is about to change; for a truncation, the new size and 0 */
    bool appends;       /* The change comes from a descriptor with O_APPEND. */
    bool is_finished;   /* A draft that the file has stays as it is, if the view keeps finished versions. */
    uint32_t timeout_ms;
    /* While bytes of what it is now are fetched; may be NULL */
    void (*progress)(struct node_file_beginning *beginning, uint64_t bytes, uint64_t total);
    /* Called once, on the loop. Errors: NOTFOUND (that path is no more), STALE (it is the name of another
     * file, or of what somebody else has made of this one), READONLY, those of reading (bytes of its base are
     * missing), NOSPACE, IO. */
    void (*done)(struct node_file_beginning *beginning, int code);
    /* As of node_file_fetching. It is polled only while bytes are fetched, before the file has changed. */
    bool (*is_abandoned)(struct node_file_beginning *beginning);
    void *context;
    /* private */
    struct node_post post;
    struct file_begin *begin;
};
void node_file_begin(struct node_file_beginning *beginning);
void node_file_begin_cancel(
    struct node_file_beginning *beginning); /* loop only; done is not called any more */

/* Loop only. Makes the file read `entry` (copied), unless it has those bytes already. Errors: EXISTS (it has), those of
 * node_files_open. */
int node_file_switch(struct node_file *file, const struct replica_entry *entry);

/* Loop only. Lets no more writes in before node_file_begin, and may wait for those that are under way. */
void node_file_pause(struct node_file *file, bool waits);
/* Loop only, in the edit that names the unnamed draft of `other`. The file continues with that draft. */
void node_file_take_over(struct node_file *file, struct node_file *other, const struct replica_view *view);

/* A new, empty file that takes writes at once. entry: mode, owner, times, as they are to be; its blob and
 * size are set here. The caller names it by an edit of the view (GOSSIP_PEER_VIEW_EDIT): replica_view_put
 * with that entry, then in the same call node_file_named. One that is released without it goes. */
int node_files_create(struct node_files *files, const struct node_file_origin *origin,
                      struct replica_entry *entry, struct node_file **ret_file);
void node_file_named(struct node_file *file, const struct replica_view *view); /* loop only */

/* fsync(2): afterwards the file, as it was when this was called, and its name survive a loss of power. */
struct node_file_syncing {
    struct node_file *file; /* kept meanwhile */
    /* Called once, on the loop. Errors: IO, NOSPACE. */
    void (*done)(struct node_file_syncing *syncing, int code);
    void *context;
    /* private */
    struct node_job job;
    uint64_t draft;
    int code;
};
void node_file_sync(struct node_file_syncing *syncing);

/* What an entry names is another's, too, from now on (a copy of the entry): if it is a draft, it takes no
 * more writes. Errors: NOTFOUND, IO, NOMEM. */
int node_file_seal(struct node_files *files, const struct replica_entry *entry);

/* Commits. The shell calls this after each step of the peer. Of a view that was frozen in it, from this
 * instant on no write reaches a draft that the commit took. Writes that were let in before are part of it,
 * and its hashing waits for them. Their files stay open, and the next write to each begins a new draft over
 * the frozen one. */
void node_files_stepped(struct node_files *files);

extern const struct node_service NODE_FILES_SERVICE;
struct node_files *node_get_files(struct node *node);

#endif
