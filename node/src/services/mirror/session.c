#include "services/mirror/session.h"

#include "client/socket_path.h"
#include "platform/http/format.h"
#include "platform/process/loop.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#define WALK_DEPTH_MAX 64
#define LIST_PAGE      64
#define WATCH_WAIT_MS  20000 /* within the client's timeout */
#define NS_PER_MS      1000000

static void close_streamed(struct mirror_session *session)
{
    if (session->open_path != NULL && session->open_fd >= 0)
        close(session->open_fd);
    free(session->open_path);
    session->open_path = NULL;
}

void mirror_session_close(struct mirror_session *session)
{
    close_streamed(session);
    if (session->remora == NULL)
        return;
    pthread_mutex_lock(&session->mirror->lock);
    replica_list_remove(&session->mirror->sessions, &session->link);
    pthread_mutex_unlock(&session->mirror->lock);
    if (session->fd >= 0)
        close(session->fd);
    remora_close(&session->remora);
    session->has_view = false;
}

void mirror_session_interrupt_all(struct mirror *mirror)
{
    REPLICA_LIST_EACH (struct mirror_session, session, &mirror->sessions, link)
        shutdown(session->fd, SHUT_RDWR);
}

/* After a logout, a default socket exists only at its alternative path. */
static int connect_to_node(const char *socket, struct remora **ret_remora)
{
    char alternative[PATH_MAX];

    const int rv = remora_connect(socket, 0, ret_remora, NULL);
    if (rv == 0 || !socket_path_alternative(socket, alternative, sizeof alternative))
        return rv;
    return remora_connect("" /* the defaults, whose owner is checked */, 0, ret_remora, NULL);
}

int mirror_session_connect(struct mirror_session *session)
{
    struct mirror *mirror = session->mirror;
    int rv;
    if (session->remora != NULL && !remora_is_lost(session->remora))
        return 0;
    mirror_session_close(session);
    rv = connect_to_node(mirror->socket, &session->remora);
    if (rv != 0)
        return rv;
    if (session->timeout_ms != 0)
        remora_set_timeout(session->remora, session->timeout_ms);
    session->fd = fcntl(session->remora->fd, F_DUPFD_CLOEXEC, 0);
    pthread_mutex_lock(&mirror->lock);
    replica_list_append(&mirror->sessions, &session->link);
    pthread_mutex_unlock(&mirror->lock);
    if (session->fd >= 0 && !mirror->is_stopping)
        return 0;
    mirror_session_close(session);
    return REPLICA_E_UNAVAILABLE;
}

bool mirror_session_check(const struct mirror_session *session, int code, struct mirror_failure *ret_failure)
{
    return code == 0 || mirror_failure_set(ret_failure, code == REPLICA_E_NOSPACE ? 507 : 503,
                                           "Remora volume %s: %s", session->mirror->config->volume,
                                           session->remora ? remora_error(session->remora)
                                                           : "the node does not accept connections");
}

int mirror_session_call(struct mirror_session *session, const char *method, const struct field *params,
                        struct client_result *ret_result)
{
    const int rv = mirror_session_connect(session);
    *ret_result = (struct client_result){0};
    if (rv != 0)
        return rv;
    return client_result_of_call(
        session->remora, method,
        FIELDS(field_text("name", session->mirror->config->volume), field_group(params)), ret_result);
}

int mirror_session_watch(struct mirror_session *session, struct replica_buffer *cursor)
{
    struct replica_pack_reader value;
    struct client_result result;
    const char *text;
    size_t n;
    const struct field *params = cursor->size > 0 ? FIELDS(field_text("cursor", http_format_text(cursor)),
                                                           field_uint("wait_ms", WATCH_WAIT_MS))
                                                  : NULL;
    const int rv = mirror_session_call(session, "volume.watch", params, &result);
    replica_buffer_clear(cursor);
    if (rv == 0 && client_result_find(&result, "cursor", &value) &&
        replica_pack_read_str(&value, result.n, &text, &n) == 0)
        http_format_bytes(cursor, text, n);
    client_result_close(&result);
    return rv;
}

/* History would keep evicted files and the pieces of downloads, and a bucket would store them. */
static int create_volume(struct mirror_session *session)
{
    struct client_result result;
    const int rv = mirror_session_call(
        session, "volume.create",
        FIELDS(field_bool("if_missing", true), field_uint("history_ms", 0), field_bool("bucket", false)),
        &result);
    client_result_close(&result);
    return rv;
}

static int open_view(struct mirror_session *session, enum remora_reload_mode mode)
{
    const unsigned flags =
        (session->writes ? 0u : REMORA_READ_ONLY) | (mode == REMORA_RELOAD_LOCAL ? REMORA_LOCAL : 0u);
    const int rv =
        remora_view_open(session->remora, session->mirror->config->volume, NULL, NULL, flags, &session->view);
    session->has_view = rv == 0;
    return rv;
}

int mirror_session_reload(struct mirror_session *session, enum remora_reload_mode mode)
{
    struct remora_reload reload = {0};
    int rv = mirror_session_connect(session);
    if (rv != 0)
        return rv;
    if (session->has_view) {
        rv = remora_reload(session->remora, &session->view, mode, NULL, &reload);
        remora_reload_free(&reload);
        return rv;
    }
    rv = open_view(session, mode);
    if ((rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_DELETED) && (rv = create_volume(session)) == 0)
        rv = open_view(session, mode);
    return rv;
}

int mirror_session_commit(struct mirror_session *session)
{
    struct remora_commit commit = {0};
    struct remora_reload reload = {0};
    int rv = remora_commit(session->remora, &session->view, &commit);
    /* Afterwards, the other sessions of this node see the commit too. */
    if (rv == 0 && commit.paths > 0)
        rv = remora_reload(session->remora, &session->view, REMORA_RELOAD_AT_LEAST, commit.token, &reload);
    remora_reload_free(&reload);
    remora_commit_free(&commit);
    return rv;
}

static bool has_xattr(const struct remora_entry *entry, const char *name)
{
    for (size_t i = 0; i < entry->xattrs_n; i++)
        if (strcmp(entry->xattrs[i].name, name) == 0)
            return true;
    return false;
}

bool mirror_session_is_own(const struct remora_entry *entry)
{
    return has_xattr(entry, MIRROR_XATTR);
}

int mirror_session_stat(struct mirror_session *session, const char *path, struct mirror_stat *ret_stat)
{
    struct remora_entry entry;
    const int rv = remora_stat(session->remora, &session->view, path, &entry);
    if (rv != 0)
        return rv;
    *ret_stat =
        (struct mirror_stat){entry.size, (uint64_t)entry.mtime_ns / NS_PER_MS, mirror_session_is_own(&entry),
                             entry.complete, has_xattr(&entry, MIRROR_RESTRICTED)};
    remora_entry_free(&entry);
    return 0;
}

bool mirror_session_has(struct mirror_session *session, const char *path)
{
    return mirror_session_stat(session, path, &(struct mirror_stat){0}) == 0;
}

int mirror_session_read(struct mirror_session *session, const char *path, uint64_t offset, void *data,
                        size_t n)
{
    size_t read_n = 0;
    const int rv = remora_read(session->remora, &session->view, path, offset, data, n, &read_n);
    return rv == 0 && read_n < n ? client_fail(session->remora, REPLICA_E_CORRUPT, "%s is truncated", path)
                                 : rv;
}

static void open_streamed(struct mirror_session *session, const char *path)
{
    struct mirror_stat stat;
    close_streamed(session);
    session->open_path = strdup(path);
    session->open_fd = -1;
    if (session->open_path == NULL || !session->hashes || mirror_session_stat(session, path, &stat) != 0 ||
        !stat.is_local || stat.size <= CLIENT_DATA_MAX)
        return;

    /* The client would time out while the node checks a large file for a descriptor. Without one, the file is read in pieces. */
    (void)client_result_of_call_with(
        session->remora, "fs.open",
        FIELDS(CLIENT_VIEW(&session->view), field_text("path", path), field_bool("if_ready", true)), -1, NULL,
        &session->open_fd);
}

int mirror_session_stream(struct mirror_session *session, const char *path, uint64_t offset, void *data,
                          size_t n)
{
    if (session->open_path == NULL || strcmp(session->open_path, path) != 0)
        open_streamed(session, path);
    if (session->open_fd >= 0 && pread(session->open_fd, data, n, (off_t)offset) == (ssize_t)n)
        return 0;
    return mirror_session_read(session, path, offset, data, n);
}

int mirror_session_list(struct mirror_session *session, const char *path, const char *after,
                        int (*visit)(void *context, const struct remora_entry *entry), void *context)
{
    struct mirror_path last = mirror_layout_path("%s", after);
    int rv = 0;
    for (bool more = true; more && rv == 0;) {
        struct remora_entry *entries;
        size_t n;
        rv = remora_list(session->remora, &session->view, path, last.text[0] ? last.text : NULL, LIST_PAGE,
                         &entries, &n, &more);
        if (rv != 0)
            return rv == REPLICA_E_NOTFOUND ? 0 : rv;
        if (n > 0)
            last = mirror_layout_path("%s", entries[n - 1].path);
        for (size_t i = 0; i < n; i++) {
            rv = rv == 0 ? visit(context, &entries[i]) : rv;
            remora_entry_free(&entries[i]);
        }
        free(entries);
    }
    return rv < 0 ? rv : 0;
}

struct walk {
    struct mirror_session *session;
    int (*visit)(void *context, const struct remora_entry *entry);
    void *context;
    const char *directory;
    size_t top_n;
    unsigned depth;
    int result;
};

static int walk_directory(struct walk walk, const char *directory);

static int walk_entry(void *context, const struct remora_entry *entry)
{
    struct walk *walk = context;
    struct mirror_path path = mirror_layout_path("%s/%s", walk->directory, entry->path);
    struct remora_entry relative = *entry;
    relative.path = path.text + walk->top_n + 1;
    walk->result = entry->kind == REMORA_DIRECTORY ? walk_directory(*walk, path.text)
                                                   : walk->visit(walk->context, &relative);
    return walk->result;
}

static int walk_directory(struct walk walk, const char *directory)
{
    int rv;
    if (++walk.depth > WALK_DEPTH_MAX)
        return REPLICA_E_TOOBIG;
    walk.directory = directory;
    rv = mirror_session_list(walk.session, directory, "", walk_entry, &walk);
    return rv != 0 ? rv : walk.result;
}

int mirror_session_walk(struct mirror_session *session, const char *path,
                        int (*visit)(void *context, const struct remora_entry *entry), void *context)
{
    return walk_directory(
        (struct walk){.session = session, .visit = visit, .context = context, .top_n = strlen(path)}, path);
}

static int put_marked(struct mirror_session *session, const char *path, struct remora_entry entry,
                      uint64_t mtime_ms)
{
    struct remora_xattr marks[] = {{(char *)MIRROR_XATTR, (uint8_t *)"1", 1},
                                   {(char *)MIRROR_RESTRICTED, (uint8_t *)"1", 1}};
    entry.path = (char *)path;
    entry.kind = entry.target ? REMORA_SYMLINK : REMORA_FILE;
    entry.mode = entry.target ? 0777 : 0644;
    entry.uid = geteuid();
    entry.gid = getegid();
    entry.mtime_ns = (int64_t)mtime_ms * NS_PER_MS;
    entry.xattrs = marks;
    entry.xattrs_n = session->restricts ? 2 : 1;
    return remora_put(session->remora, &session->view, &entry, 1, true);
}

int mirror_session_put(struct mirror_session *session, const char *path, const void *data, size_t n,
                       uint64_t mtime_ms)
{
    int fd, rv;
    if (n <= CLIENT_DATA_MAX)
        return put_marked(session, path,
                          (struct remora_entry){.data = n > 0 ? data : "", .size = n, .fd = -1}, mtime_ms);
    fd = memfd_create("remora-hub", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd >= 0 && write(fd, data, n) == (ssize_t)n &&
        fcntl(fd, F_ADD_SEALS, F_SEAL_WRITE | F_SEAL_GROW | F_SEAL_SHRINK) == 0)
        rv = put_marked(session, path, (struct remora_entry){.size = n, .fd = fd}, mtime_ms);
    else
        rv = client_fail(session->remora, REPLICA_E_NOMEM, "out of memory or file descriptors");
    if (fd >= 0)
        close(fd);
    return rv;
}

int mirror_session_put_link(struct mirror_session *session, const char *path, const char *target)
{
    return put_marked(session, path, (struct remora_entry){.target = (char *)target, .fd = -1},
                      node_wall_ms());
}

int mirror_session_copy(struct mirror_session *session, const char *from, const char *to)
{
    const struct field *params = FIELDS(CLIENT_VIEW(&session->view), field_text("path", to),
                                        field_map("xattrs", FIELDS(field_bytes(MIRROR_XATTR, "1", 1))));
    int rv = mirror_session_put(session, to, NULL, 0, 0); /* for the parent directories */
    if (rv == 0)
        rv = remora_copy(session->remora, &session->view, from, to, false);
    return rv == 0 ? client_result_of_call(session->remora, "fs.set", params, NULL) : rv;
}

int mirror_session_touch(struct mirror_session *session, const char *directory, const char *name)
{
    return mirror_session_put(session, mirror_layout_path("%s/%s", directory, name).text, NULL, 0,
                              node_wall_ms());
}
