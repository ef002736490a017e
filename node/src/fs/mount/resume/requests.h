/* requests: what the next node must know about requests that have no reply yet.
 *
 * Since Linux 6.9, the kernel sends such requests again. Most are idempotent, and handles.h covers opens and releases. The
 * rest change names or extended attributes: they are noted here from the change until the reply, and the next node then
 * only replies.
 *
 * An older kernel sends nothing again, so every request is noted. A node that stops gracefully saves those that are still
 * waiting, and the next node replays them. After a crash, the next node fails them with EIO. It replays only
 * releases: no program sees or repeats a failed release, so the file and its locks would stay open.
 *
 * A node can die after it has read a release and before it has noted it. Each thread therefore lets the kernel write the start
 * of a request into its *receipt*, which is a part of the journal's inbox.
 *
 * Any thread. The lock of inodes guards the table; the functions take it unless a comment says otherwise. */
#ifndef NODE_MOUNT_REQUESTS_H
#define NODE_MOUNT_REQUESTS_H

#include "fs/mount/inside.h"

/* A request keeps its id when it is sent again, except for this bit (FUSE_UNIQUE_RESEND). */
static inline uint64_t mount_requests_id(uint64_t unique)
{
    return unique & ~((uint64_t)1 << 63);
}

/* Whether the kernel that sent this INIT can send requests again. */
bool mount_requests_can_resend(const struct wire_init_request *init);

/* Assigns the calling thread the receipt with that index, which is below MOUNT_THREADS_MAX. */
void mount_requests_join(struct node_mount *mount, size_t index);
/* Like read(2), but the request also stays in the thread's receipt until mount_requests_begin. */
ssize_t mount_requests_read(int fd, void *data, size_t n);
/* Only if the kernel cannot resend: called before and after a request's handler. */
void mount_requests_begin(struct node_mount *mount, const struct fuse_in_header *request);
void mount_requests_keep(struct node_mount *mount, const struct fuse_in_header *request);
/* The reply has been written. */
void mount_requests_end(struct node_mount *mount, uint64_t id);

void mount_requests_set_applied(struct node_mount *mount, uint64_t id);
bool mount_requests_is_applied(struct node_mount *mount, uint64_t id);

/* Setting it commits the journal. The commit is zero if none was set. */
void mount_requests_set_commit(struct node_mount *mount, const struct record_commit *commit);
struct record_commit mount_requests_commit(struct node_mount *mount, uint64_t id);

/* An append in a shared mount. end: record_append, or 0 unless the write is being made. Setting it commits the journal. */
void mount_requests_set_append(struct node_mount *mount, uint64_t id, uint64_t end, bool is_applied);
uint64_t mount_requests_append_end(struct node_mount *mount, uint64_t id, bool *ret_is_applied);

/* crash.h. Setting them commits the journal. A request that has its reply has none. */
void mount_requests_set_strikes(struct node_mount *mount, uint64_t id, uint64_t strikes);
uint64_t mount_requests_strikes(struct node_mount *mount, uint64_t id);

/* Only if the kernel cannot resend, before the threads start. Calls `replay` for each saved request, and `fail` for each
 * other id that the last node may have read. */
void mount_requests_recover(struct node_mount *mount, void (*fail)(struct node_mount *mount, uint64_t id),
                            void (*replay)(struct node_mount *mount, const struct fuse_buf *request));
/* Forgets restored requests that have not come again: the last node had replied just before it died. */
void mount_requests_expire(struct node_mount *mount);
void mount_requests_free_all(struct node_mount *mount); /* Nothing uses the mount any more. */

/* For state.c, which holds the lock. is_final: no reply follows, so the next node may replay the requests. */
void mount_requests_write_all(struct node_mount *mount, bool is_final);
int mount_requests_restore(struct node_mount *mount,
                           struct mount_record *record); /* Errors: CORRUPT, NOMEM. */

#endif
