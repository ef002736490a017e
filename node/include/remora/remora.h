/* remora.h: the C client of a Remora node's local API (docs/reference/api.md).
 *
 * One connection is one `struct remora`, for one thread at a time. Calls block until the node answered; long
 * ones report progress through the callback given to remora_on_progress. Memory that a call returns is freed
 * as its comment says.
 *
 * Every call returns 0 or a negative error: one of REMORA_E_* (the values of docs/reference/api.md's symbols);
 * remora_error(remora) then is a sentence for people, naming the thing and what to do. */
#ifndef REMORA_H
#define REMORA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct remora;

/* Connects to the node at path (NULL: REMORA_SOCKET, else this user's default). Waits up to wait_ms for a
 * node that is starting. On failure *ret_message (may be NULL; malloc'ed) says why. */
int remora_connect(const char *path, int wait_ms, struct remora **ret_remora, char **ret_message);
void remora_close(struct remora **remora);
/* Whether the node has closed the connection, because it ended or was killed: then every call fails. Asks nobody, and does
 * not wait. */
bool remora_is_lost(const struct remora *remora);

/* The sentence of the last failed call on this connection; borrowed. And its symbol ("NOTFOUND"). */
const char *remora_error(const struct remora *remora);
const char *remora_error_symbol(const struct remora *remora);

/* Without progress for so long a call fails with UNAVAILABLE; default 30000. Until this is called with more
 * than 0, a call that needs a file's bytes fails sooner if the nodes that have them are found to be
 * unreachable. */
void remora_set_timeout(struct remora *remora, uint32_t timeout_ms);
/* bytes done and total (0: unknown) of the call in course; return non-zero to give up (CANCELLED). Also
 * called when a signal interrupts the waiting, so that a handler which sets a flag for this callback ends the
 * call. */
void remora_on_progress(struct remora *remora, int (*progress)(void *context, uint64_t bytes, uint64_t total),
                        void *context);

/* Any method of docs/reference/api.md. params: one packed map (borrowed); fds: n descriptors to pass (borrowed).
 * result: the packed result map, malloc'ed; ret_fds: up to *ret_fds_n descriptors received, returned to the
 * caller (may be NULL). */
int remora_call(struct remora *remora, const char *method, const void *params, size_t params_n,
                const int *fds, size_t fds_n, void **ret_result, size_t *ret_result_n, int *ret_fds,
                size_t *ret_fds_n);

/* Filled in by remora_view_open. at: "", or a commit's id in hex, set by the caller of a stat, read, open or
 * copy: then that means the version of the path that this commit wrote (superseded or lost, too), as long as
 * it is kept. */
struct remora_view {
    uint8_t id[16];
    char at[33];
};

enum remora_volume_flags { REMORA_IF_MISSING = 1 };
int remora_volume_create(struct remora *remora, const char *name, int version, unsigned flags);

enum remora_view_flags { REMORA_READ_ONLY = 1, REMORA_AUTO = 2, REMORA_LOCAL = 4 };
/* label NULL: a private view. sub NULL: the whole volume. */
int remora_view_open(struct remora *remora, const char *volume, const char *sub, const char *label,
                     unsigned flags, struct remora_view *ret_view);
int remora_view_close(struct remora *remora, const struct remora_view *view);

struct remora_commit {
    char token[160];
    char commit[33];
    uint64_t paths, bytes;
    size_t lost_n;
    char **lost; /* paths */
    size_t unseen_n;
    char **unseen; /* renamed or removed directories that still hold files which the view had not seen */
    uint64_t saved_bytes;  /* that the node did not have to send, because it sent differences */
    uint64_t whole_files;  /* that the node sent whole although they had a likely base */
    char whole_reason[32]; /* of most of them (docs/guides/weights.md); empty if there are none */
    /* Files whose writers were killed during their save, up to 100 each: those that the commit has published as they
     * were, and those that it has left out. */
    size_t partial_n, omitted_n;
    char **partial, **omitted;
    size_t copies_n;
    char **copies; /* in lost+found-…: the view's files that have lost to another writer's */
};
/* If the progress callback gives up, CANCELLED means that nothing was committed, and never will be; a commit that was
 * just being decided may succeed all the same. */
int remora_commit(struct remora *remora, const struct remora_view *view, struct remora_commit *ret_commit);
/* The same, but only if no other commit has changed a path that this one changes. CONFLICT: one has, and the view keeps
 * its changes. */
int remora_commit_if_unchanged(struct remora *remora, const struct remora_view *view,
                               struct remora_commit *ret_commit);
void remora_commit_free(struct remora_commit *commit);
/* Sets the message of this connection's later commits and group commits: UTF-8 text of at most 1024 bytes, which is
 * copied. NULL or "" removes it. Errors: INVALID. */
int remora_set_message(struct remora *remora, const char *message);

/* One rank of a group commit (docs/guides/training.md). */
struct remora_group {
    const char *name; /* borrowed */
    uint32_t size, rank;
    uint32_t timeout_ms; /* for the other ranks to arrive; 0: 10 minutes */
};
/* Waits for all ranks, publishes their views as one commit, and reloads this view. The errors are those of
 * view.group_commit. If the progress callback gives up, the rank leaves the group, and the result is INDETERMINATE,
 * because all ranks may have arrived by then. */
int remora_group_commit(struct remora *remora, const struct remora_view *view,
                        const struct remora_group *group, struct remora_commit *ret_commit);
/* For the progress callback: the number of ranks that are known to have arrived. */
uint32_t remora_group_arrived(const struct remora *remora);

enum remora_reload_mode { REMORA_RELOAD_QUORUM, REMORA_RELOAD_LOCAL, REMORA_RELOAD_AT_LEAST };
struct remora_reload {
    uint64_t before, after;
    size_t changed_n;
    char **changed; /* paths */
    bool more;
};
int remora_reload(struct remora *remora, const struct remora_view *view, enum remora_reload_mode mode,
                  const char *token, struct remora_reload *ret_reload);
void remora_reload_free(struct remora_reload *reload);

enum remora_kind {
    REMORA_FILE = 1,
    REMORA_DIRECTORY,
    REMORA_SYMLINK,
    REMORA_FIFO,
    REMORA_SOCKET,
    REMORA_CHAR,
    REMORA_BLOCK
};
struct remora_xattr {
    char *name;
    uint8_t *value;
    size_t size;
};
struct remora_entry {
    char *path; /* a name in listings */
    enum remora_kind kind;
    uint32_t mode, uid, gid;
    int64_t mtime_ns;
    uint64_t size;
    char *target;
    uint32_t major, minor;
    size_t xattrs_n;
    struct remora_xattr *xattrs;
    uint32_t links;
    bool has_object;
    uint8_t object[16];
    char content[65]; /* hex root, "" if inline */
    char stamp[49];   /* hex: hlc, commit id */
    bool complete;
    /* of a file to put: */
    const void *data; /* ≤ 1 MiB, borrowed; or */
    int fd;           /* borrowed, or -1 */
};
void remora_entry_free(struct remora_entry *entry); /* what a call filled in */

int remora_stat(struct remora *remora, const struct remora_view *view, const char *path,
                struct remora_entry *ret_entry);
/* As remora_stat, but follows symbolic links, as remora_read and remora_open do. ret_entry->path is the path that they
 * lead to. NOTFOUND: a link is dangling; INVALID: it loops, or leads out of the view. */
int remora_resolve(struct remora *remora, const struct remora_view *view, const char *path,
                   struct remora_entry *ret_entry);
/* Up to limit children of path after the name `after` (NULL: from the first); *ret_entries is malloc'ed, each
 * freed by remora_entry_free, then the array by free. */
int remora_list(struct remora *remora, const struct remora_view *view, const char *path, const char *after,
                size_t limit, struct remora_entry **ret_entries, size_t *ret_n, bool *ret_more);
/* n entries (borrowed) in one request: bytes of all together ≤ 3 MiB, descriptors ≤ 64. */
int remora_put(struct remora *remora, const struct remora_view *view, const struct remora_entry *entries,
               size_t n, bool parents);
/* The same in two halves, for who has something to do while the node takes the entries in. Descriptors may be
 * closed, and data freed, after the first; the second follows if it succeeded, before the next put begins. */
int remora_put_begin(struct remora *remora, const struct remora_view *view,
                     const struct remora_entry *entries, size_t n, bool parents);
int remora_put_end(struct remora *remora);
int remora_mkdir(struct remora *remora, const struct remora_view *view, const char *path, uint32_t mode,
                 bool parents);
int remora_remove(struct remora *remora, const struct remora_view *view, const char *path, bool recursive);
int remora_rename(struct remora *remora, const struct remora_view *view, const char *from, const char *to);
int remora_link(struct remora *remora, const struct remora_view *view, const char *from, const char *to);
int remora_copy(struct remora *remora, const struct remora_view *view, const char *from, const char *to,
                bool recursive);
int remora_read(struct remora *remora, const struct remora_view *view, const char *path, uint64_t offset,
                void *data, size_t n, size_t *ret_n);
int remora_write(struct remora *remora, const struct remora_view *view, const char *path, uint64_t offset,
                 const void *data, size_t n, bool create);
/* A pipelined write of at most 1 MiB to an existing file. data may be freed when the first call returns. Up to 8 writes may
 * be outstanding, and the node applies them in any order. Each remora_write_end returns the result of the oldest one. */
int remora_write_begin(struct remora *remora, const struct remora_view *view, const char *path,
                       uint64_t offset, const void *data, size_t n);
int remora_write_end(struct remora *remora);
/* A read-only descriptor to the file's bytes, returned to the caller; small files come as an anonymous one.
 * ret_checksum (may be NULL): of the bytes when they were verified, as docs/reference/api.md defines it ("fs.open"), for
 * whoever wants to be sure that the disk still has them; 0: not known. */
int remora_open(struct remora *remora, const struct remora_view *view, const char *path, int *ret_fd,
                uint64_t *ret_size, uint64_t *ret_checksum);
/* A cached file of up to 1 MiB may come as an anonymous file, too. With linkable, remora_open gives a file in the node's
 * data directory for anything larger than 64 KiB, to which the caller can make a hard link. The default is false. */
void remora_set_linkable(struct remora *remora, bool linkable);
/* For who reads many files one after the other: the request of the remora_open of this path, or of the
 * remora_read of its first n bytes (at most 64 KiB), leaves with the next call, and that remora_open or
 * remora_read finds its answer there. What the file is then is what it was when this was called. The node
 * deals with 32 requests at once: no more than 30 ahead. */
void remora_open_ahead(struct remora *remora, const struct remora_view *view, const char *path);
void remora_read_ahead(struct remora *remora, const struct remora_view *view, const char *path, size_t n);
/* Has the node read the file's bytes through, against their content id; what is damaged it replaces by
 * another holder's. 0: they are well now; *ret_damaged (may be NULL): they were not. Nobody needs it before a
 * read, which is always verified. The bytes behind a new descriptor were checked within the last day. */
int remora_verify(struct remora *remora, const struct remora_view *view, const char *path, bool *ret_damaged);

#define REMORA_E_NOMEM         (-1) /* out of memory */
#define REMORA_E_IO            (-2)
#define REMORA_E_CORRUPT       (-3) /* stored data is damaged */
#define REMORA_E_MALFORMED     (-4)
#define REMORA_E_NOTFOUND      (-5)
#define REMORA_E_EXISTS        (-6)
#define REMORA_E_NOSPACE       (-7) /* or over a limit */
#define REMORA_E_TOOBIG        (-8)
#define REMORA_E_ABSENT        (-10) /* bytes that no node that can be reached has */
#define REMORA_E_INVALID       (-11)
#define REMORA_E_NOTDIR        (-12)
#define REMORA_E_ISDIR         (-13)
#define REMORA_E_NOTEMPTY      (-14)
#define REMORA_E_READONLY      (-15)
#define REMORA_E_UNAVAILABLE   (-16) /* no node, no majority: nothing happened */
#define REMORA_E_INDETERMINATE (-17) /* the node goes on with it */
#define REMORA_E_REFUSED       (-18)
#define REMORA_E_BUSY          (-19)
#define REMORA_E_STALE         (-20)
#define REMORA_E_EXPIRED       (-21)
#define REMORA_E_DENIED        (-22)
#define REMORA_E_VERSION       (-23)
#define REMORA_E_DELETED       (-24) /* the volume */
#define REMORA_E_PERM          (-25) /* not on this kind of volume */
#define REMORA_E_CANCELLED     (-27) /* by the progress callback */
#define REMORA_E_CONFLICT      (-29) /* a condition does not hold: nothing happened */
#define REMORA_E_CHANGED       (-30) /* the object was changed or deleted at the volume's origin */
#define REMORA_E_ORIGIN        (-31) /* the volume's origin cannot be read */
#define REMORA_E_UNLISTED      (-32) /* the volume has no complete listing of its origin */

#ifdef __cplusplus
}
#endif

#endif
