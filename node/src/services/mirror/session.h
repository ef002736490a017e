/* session: one thread's connection to the node's API, with a private view of the endpoint's volume.
 *
 * A session starts as {.mirror = mirror}, and connects at its first use. Closing it discards its uncommitted changes, and it
 * can then be used again. The functions block, and return the errors of the API (docs/reference/api.md). */
#ifndef MIRROR_SESSION_H
#define MIRROR_SESSION_H

#include "client/client.h"
#include "services/mirror/failure.h"
#include "services/mirror/inside.h"
#include "services/mirror/layout.h"

#define MIRROR_SESSION_SHORT_MS 3000 /* a timeout after which a client can still be answered in time */

struct mirror_session {
    struct mirror *mirror;
    bool writes;
    bool hashes;         /* The caller checks all that it streams, so the node need not. */
    bool restricts;      /* What it writes gets MIRROR_RESTRICTED. */
    uint32_t timeout_ms; /* 0: the API's default */

    struct remora *remora;
    struct remora_view view;
    bool has_view;
    int fd; /* a duplicate of the connection, by which another thread interrupts a call */
    struct replica_link link;
    char *open_path; /* of mirror_session_stream, or NULL */
    int open_fd;
};

struct mirror_stat {
    uint64_t size, mtime_ms;
    bool is_own;   /* The endpoint has written it. */
    bool is_local; /* All of its data is on this node. */
    bool is_restricted;
};

/* Sets session->remora, unless it is connected. */
int mirror_session_connect(struct mirror_session *session);
void mirror_session_close(struct mirror_session *session);
/* With mirror->lock held. */
void mirror_session_interrupt_all(struct mirror *mirror);
/* Returns whether code is 0, and otherwise describes the session's last error. */
bool mirror_session_check(const struct mirror_session *session, int code, struct mirror_failure *ret_failure);

/* Adds the volume's name to the parameters. The caller closes ret_result, also after an error. */
int mirror_session_call(struct mirror_session *session, const char *method, const struct field *params,
                        struct client_result *ret_result);
/* Waits for a commit after the cursor, which starts empty, and advances the cursor. */
int mirror_session_watch(struct mirror_session *session, struct replica_buffer *cursor);

/* Opens or reloads the view, and creates the volume if it is missing. The functions below need a view. */
int mirror_session_reload(struct mirror_session *session, enum remora_reload_mode mode);
int mirror_session_commit(struct mirror_session *session);

bool mirror_session_is_own(const struct remora_entry *entry);
int mirror_session_stat(struct mirror_session *session, const char *path, struct mirror_stat *ret_stat);
bool mirror_session_has(struct mirror_session *session, const char *path);
/* Reads exactly n bytes. */
int mirror_session_read(struct mirror_session *session, const char *path, uint64_t offset, void *data,
                        size_t n);
/* The same for a file that never changes. If the session hashes, a local file is read through its descriptor. */
int mirror_session_stream(struct mirror_session *session, const char *path, uint64_t offset, void *data,
                          size_t n);
/* Visits the entries of a directory after a name, until visit returns other than 0. A negative result is returned. A
 * missing directory is empty. */
int mirror_session_list(struct mirror_session *session, const char *path, const char *after,
                        int (*visit)(void *context, const struct remora_entry *entry), void *context);

/* Visits the files and links below a directory, with paths relative to it. Returns the first result other than 0. */
int mirror_session_walk(struct mirror_session *session, const char *path,
                        int (*visit)(void *context, const struct remora_entry *entry), void *context);

/* These write entries with the endpoint's mark. */
int mirror_session_put(struct mirror_session *session, const char *path, const void *data, size_t n,
                       uint64_t mtime_ms);
int mirror_session_put_link(struct mirror_session *session, const char *path, const char *target);
int mirror_session_copy(struct mirror_session *session, const char *from, const char *to);
/* Writes the empty file directory/name. */
int mirror_session_touch(struct mirror_session *session, const char *directory, const char *name);

#endif
