/* The inside of files, shared by files.c and file*.c.
 *
 *   files.c       what is open; entries
 *   file_read.c   reading what is here
 *   file_use.c    counting reads, and reporting them to the eviction policy
 *   file_lease.c  the list of open files, whose data the voters keep
 *   file_copy.c   private copies, as descriptors
 *   file_fetch.c  bringing here what is not
 *   file_read_later.c  reading what has to be fetched first
 *   file_preload.c  fetching whole shards before they are read
 *   file_ahead.c  telling the swarm how far a reader has come
 *   file_check_ahead.c  checking cached chunks before a reader comes to them
 *   file_distant.c  connecting to distant voters ahead of a read
 *   file.c        changing drafts, and their end at a commit
 *   file_begin.c  giving a file a draft
 *   file_share.c  drafts that share the bytes of another file
 *   file_base.c   fetching the parts of a file that a change needs
 *   file_backlog.c  hashing drafts while they are being written
 *   file_grow.c   open files that continue as a longer version
 *   file_quota.c  refusing growth beyond a quota
 *   file_sync.c   what survives a loss of power */
#ifndef NODE_FILES_INTERNAL_H
#define NODE_FILES_INTERNAL_H

#include "daemon/shell/node.h"
#include "fs/files/contradictions.h"
#include "fs/files/file_quota.h"
#include "fs/files/files.h"
#include "gossip/cache.h"
#include "gossip/open_files.h"
#include "platform/process/workers.h"
#include "replica/contents_draft.h"
#include "replica/contents_reader.h"
#include "replica/list.h"

#include <pthread.h>
#include <stdatomic.h>

/* A path, why there was no space, and what is pinned */
#define FILES_REFUSED_TEXT (REPLICA_PATH_MAX + 3 * NODE_SPACE_TEXT)

#define FILE_HASHERS_MAX 4 /* Together they are faster than a mount can take writes. */

#define FILE_USES_MAX 1024

#define FILE_POPULATE_READ 22 /* MADV_POPULATE_READ of Linux 5.14, which reports errors of the disk */

struct file_uses {
    pthread_mutex_t lock; /* all but `taken` */
    struct node_files_reads counts;
    size_t n;
    struct gossip_cache_read batch[FILE_USES_MAX];
    struct gossip_cache_read taken[FILE_USES_MAX]; /* loop only: the batch that is being reported */
};

struct node_files {
    struct node *node; /* the loop's, but for what never changes */
    struct node_loop *loop;
    struct replica_contents *contents;
    pthread_mutex_t lock;       /* the next one, and what hangs from it */
    struct replica_list groups; /* files that are being written, by their view */
    struct file_uses uses;
    struct file_quotas quotas;
    atomic_uint checks_ahead;  /* that are queued or running */
    pthread_mutex_t open_lock; /* the next one; taken before the lock of a draft */
    struct replica_list open;
    /* Loop only */
    uint64_t excess_ms; /* when files without a lease were last logged */
    pthread_t backlog_threads[FILE_HASHERS_MAX + 1];
    unsigned backlog_threads_n;
    struct replica_list begins;
    struct replica_list fetches;
    uint64_t connected_until_ms; /* Then the connections for large files count as idle. */
    uint64_t preload_quiet_until_ms;
    struct replica_list shards; /* that are being fetched ahead of a preload */
    struct node_timer *timer;   /* of the fetches */
    uint64_t look_at_ms;        /* when it is set to */
    unsigned round;
    uint64_t refused_ms;                  /* when the log last had that a read found no space; 0: never */
    uint64_t failed_ms;                   /* when a failed read was last logged … */
    struct replica_content_id failed;     /* … and its content */
    char refused[FILES_REFUSED_TEXT];     /* what the log said at refused_ms */
    struct replica_content_id unreadable; /* of the last read that found no space */
    bool is_refusing;                     /* No later fetch of that content has succeeded. */
    struct replica_id contradictions[NODE_FILES_CONTRADICTIONS_MAX];
    size_t contradictions_n;
};

enum file_source {
    FILE_INLINE,  /* bytes */
    FILE_CONTENT, /* reader */
    FILE_DRAFT,   /* draft */
};

/* What a file reads from. It is exchanged as a whole, so that whoever reads goes on with what he has begun
 * with. */
struct file_version {
    atomic_uint references;
    struct node_files *files;
    enum file_source source;
    uint64_t size; /* but for a draft, which knows its own, as its time */
    int64_t mtime_ns;
    uint8_t bytes[REPLICA_INLINE_MAX];
    struct replica_contents_reader *reader;
    struct replica_draft *draft;
    uint64_t opened_ms;  /* of a draft, by the wall clock */
    atomic_bool unnamed; /* no view names the draft: it goes with this */
};

struct file_chunks {
    uint32_t first, count;
};

struct node_file {
    struct node_files *files;
    struct node_file_origin origin;
    atomic_uint references;
    pthread_mutex_t lock; /* version; only the loop exchanges it */
    struct file_version *version;
    struct file_chunks unreported; /* under the lock: they were read, and the swarm does not know yet */
    uint64_t reported_ms;          /* under the lock */
    /* Its draft takes writes from here. Set on the loop, or before anybody has the file */
    atomic_bool writing;
    struct file_group
        *group; /* … until its view is frozen; NULL: it is in none, as no view names its draft */
    struct replica_link link, among_open;
    struct replica_list begins;   /* loop only; the first is under way */
    _Atomic uint64_t program;     /* file_lease.h */
    _Atomic uint64_t missed;      /* a bit for the offset of each read that waits for data */
    atomic_bool is_traced;        /* as of node_file_use_open */
    _Atomic uint64_t wanted_size; /* of a change that waits for file_quota_decide; 0: none */
};

/* files.c */
/* One reference more to what the file is now. */
struct file_version *files_version(struct node_file *file);
void files_version_release(struct file_version *version);
/* The content that has its bytes; of a draft, those that it has not written. False: there is none. */
bool files_content_of(struct file_version *version, struct replica_content_id *ret_content);
bool files_content(struct node_file *file,
                   struct replica_content_id *ret_content); /* of its current version */
/* A draft that somebody has made. NULL: no memory. draft: taken. */
struct file_version *files_version_of_draft(struct node_files *files, struct replica_draft *draft,
                                            bool unnamed);

/* file_use.c; any thread */
#define FILE_USE_WHOLE UINT64_MAX /* the offset that stands for a descriptor */
/* A read at that offset found its data absent, and will be repeated. */
void file_use_miss(struct node_file *file, uint64_t offset);
void file_use_read(struct node_file *file, const struct replica_content_id *content, uint64_t offset,
                   uint64_t n);

/* file_lease.c */
void file_lease_add(struct node_file *file);    /* any thread */
void file_lease_remove(struct node_file *file); /* any thread */
/* Loop only. Starts or stops to list the files for the node's peer, if there is one. */
void file_lease_attach(struct node_files *files, bool attaches);
void file_lease_log(struct node_files *files); /* loop only */

/* file_ahead.c */
/* Any thread. Tells the swarm that chunks of a partial content were read to their ends. A fast sequential reader is
 * reported in batches. */
void file_ahead_follow(struct node_file *file, const struct replica_content_id *content,
                       struct file_chunks chunks);

/* file_check_ahead.c */
/* Any thread. That range of a content has been read. */
void file_check_ahead(struct node_file *file, struct file_version *version, uint64_t offset, size_t n);

/* file_fetch.c; loop only */
#define FILE_DAMAGES_MAX 8 /* met by one fetch, or one read: then the disk is to blame */
void file_fetch_look(void *files);
void file_fetch_close(struct node_files *files);
bool file_fetch_lacks_space(const struct node_file_fetching *fetching); /* of a fetch in progress */

/* file_distant.c; loop only */
/* A program has missed that byte. Returns whether it begins a large file after a pause, and connections to
 * distant voters are therefore being opened. */
bool file_distant_connect(struct node_files *files, const struct replica_id *volume,
                          const struct replica_content_id *content, uint64_t offset);

/* file_preload.c; loop only */
void file_preload_close(struct node_files *files);

/* file.c */
/* Loop only: from now on the file is written, in that generation of its view. Errors: NOMEM. */
int file_join(struct node_file *file, uint64_t generation);
void file_unjoin(struct node_file *file);         /* any thread */
void file_groups_close(struct node_files *files); /* nothing is open any more */

/* file_base.c; loop only */
struct file_base_fetch {
    struct node_file_fetching fetching;
    struct node_file_beginning *beginning;
    uint32_t chunks[2]; /* still to be fetched */
    unsigned chunks_n;
    void (*done)(void *context, int code);
    void *context;
};
/* Fetches the parts of the file that the change in `beginning` (borrowed until done) needs. Returns false if it
 * needs none; otherwise `done` is called later, with the errors of node_file_fetch. */
bool file_base_fetch(struct file_base_fetch *fetch, struct node_file_beginning *beginning,
                     void (*done)(void *context, int code), void *context);
void file_base_cancel(struct file_base_fetch *fetch); /* done is not called any more */

/* file_share.c; on a worker */
/* Makes the draft that `target` would be with that range of `source`. Errors: REFUSED, those of replica_draft_new. */
int file_share_make(struct file_version *target, struct file_version *source, uint64_t offset, uint64_t n,
                    struct replica_draft **ret_draft);

/* file_backlog.c; loop only */
int file_backlog_start(struct node_files *files); /* Errors: NOMEM; call file_backlog_stop even then. */
void file_backlog_stop(struct node_files *files);

/* file_begin.c; loop only */
void file_begin_close(struct node_files *files);

#endif
