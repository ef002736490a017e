/* Volumes and views, as calls. */
#include "client/client.h"

#include <stdlib.h>
#include <string.h>

/* How long to ask what became of a commit that the caller has given up. */
#define GIVE_UP_MS 5000

/* A call whose result does not matter. */
static int call_only(struct remora *remora, const char *method, struct replica_buffer *params)
{
    struct client_result result;
    int code = client_result_of_call(remora, method, params, &result);
    client_result_close(&result);
    return code;
}

int remora_volume_create(struct remora *remora, const char *name, int version, unsigned flags)
{
    struct replica_buffer params;
    replica_buffer_init(&params);
    replica_pack_map(&params, version != 0 ? 4 : 3);
    client_pack_path(&params, "name", name);
    client_pack_key(&params, "if_missing");
    replica_pack_bool(&params, flags & REMORA_IF_MISSING);
    client_pack_key(&params, "timeout_ms");
    replica_pack_uint(&params, remora->timeout_ms);
    if (version != 0) {
        client_pack_key(&params, "version");
        replica_pack_int(&params, version);
    }
    return call_only(remora, "volume.create", &params);
}

static void pack_flag(struct replica_buffer *params, const char *key, bool value)
{
    client_pack_key(params, key);
    replica_pack_bool(params, value);
}

int remora_view_open(struct remora *remora, const char *volume, const char *sub, const char *label,
                     unsigned flags, struct remora_view *ret_view)
{
    struct replica_buffer params;
    struct client_result result;
    struct replica_pack_reader value;
    struct replica_id id;
    int code;
    replica_buffer_init(&params);
    replica_pack_map(&params, 5u + (sub != NULL) + (label != NULL));
    client_pack_path(&params, "volume", volume);
    pack_flag(&params, "read_only", flags & REMORA_READ_ONLY);
    pack_flag(&params, "auto", flags & REMORA_AUTO);
    pack_flag(&params, "local", flags & REMORA_LOCAL);
    client_pack_key(&params, "timeout_ms");
    replica_pack_uint(&params, remora->timeout_ms);
    if (sub != NULL)
        client_pack_path(&params, "sub", sub);
    if (label != NULL)
        client_pack_path(&params, "label", label);
    code = client_result_of_call(remora, "view.open", &params, &result);
    if (code == 0 && (!client_result_find(&result, "view", &value) || replica_pack_read_id(&value, &id) != 0))
        code = client_result_malformed(remora, "view.open");
    if (code == 0) {
        memset(ret_view, 0, sizeof *ret_view);
        memcpy(ret_view->id, id.bytes, sizeof ret_view->id);
    }
    client_result_close(&result);
    return code;
}

int remora_view_close(struct remora *remora, const struct remora_view *view)
{
    struct replica_buffer params;
    replica_buffer_init(&params);
    client_pack_view(&params, view, 0);
    return call_only(remora, "view.close", &params);
}

/* Commit */

static void read_text(const struct client_result *result, const char *key, char *ret_text, size_t size)
{
    struct replica_pack_reader value;
    const char *text;
    size_t n;
    ret_text[0] = '\0';
    if (client_result_find(result, key, &value) && replica_pack_read_str(&value, size - 1, &text, &n) == 0) {
        memcpy(ret_text, text, n);
        ret_text[n] = '\0';
    }
}

static uint64_t read_number(const struct client_result *result, const char *key)
{
    struct replica_pack_reader value;
    uint64_t number = 0;
    if (client_result_find(result, key, &value))
        replica_pack_read_uint(&value, UINT64_MAX, &number);
    return number;
}

static int read_paths(const struct client_result *result, const char *key, char ***ret_paths, size_t *ret_n)
{
    struct replica_pack_reader value;
    return client_result_find(result, key, &value) ? client_result_read_strings(&value, ret_paths, ret_n) : 0;
}

int client_view_read_commit(struct remora *remora, const struct client_result *result,
                            struct remora_commit *ret_commit)
{
    struct remora_commit commit = {.paths = read_number(result, "paths"),
                                   .bytes = read_number(result, "bytes")};
    read_text(result, "token", commit.token, sizeof commit.token);
    read_text(result, "commit", commit.commit, sizeof commit.commit);
    if (commit.token[0] == '\0' || read_paths(result, "lost", &commit.lost, &commit.lost_n) != 0 ||
        read_paths(result, "unseen", &commit.unseen, &commit.unseen_n) != 0) {
        remora_commit_free(&commit);
        return client_result_malformed(remora, "view.commit");
    }
    *ret_commit = commit;
    return 0;
}

static void pack_commit(const struct remora *remora, const struct remora_view *view,
                        struct replica_buffer *params)
{
    replica_buffer_init(params);
    client_pack_view(params, view, remora->message != NULL ? 2 : 1);
    client_message_pack(remora, params);
    client_pack_key(params, "timeout_ms");
    replica_pack_uint(params, remora->timeout_ms);
}

/* The caller has given up, and wants to know what became of it. What certainly will not happen is CANCELLED;
 * what is being minted is decided in a moment. */
static int give_up_commit(struct remora *remora, const struct remora_view *view,
                          struct client_result *ret_result)
{
    int (*progress)(void *context, uint64_t bytes, uint64_t total) = remora->progress;
    uint32_t timeout_ms = remora->timeout_ms;
    struct replica_buffer asked, again, cancel;
    int code;
    remora->progress = NULL;
    remora->timeout_ms = GIVE_UP_MS;
    pack_commit(remora, view, &asked);
    pack_commit(remora, view, &again);
    replica_buffer_init(&cancel);
    client_pack_view(&cancel, view, 0);
    code = client_ahead_expect(remora, "view.commit", remora->msgid, &asked); /* that answer may come first */
    if (code == 0)
        code = call_only(remora, "view.cancel", &cancel);
    else
        replica_buffer_close(&cancel);
    if (code == REPLICA_E_BUSY || code == REPLICA_E_NOTFOUND) {
        code = client_result_of_call(remora, "view.commit", &again, ret_result);
    } else {
        client_ahead_free(client_ahead_take(remora, "view.commit", again.data, again.size));
        replica_buffer_close(&again);
        /* An older node cannot undo it, and no node does while others wait for the same commit. */
        remora->unanswered = code != 0;
        if (code == 0)
            code = client_fail(remora, REPLICA_E_CANCELLED, "view.commit: cancelled; nothing was committed");
    }
    remora->progress = progress;
    remora->timeout_ms = timeout_ms;
    return code;
}

int remora_commit(struct remora *remora, const struct remora_view *view, struct remora_commit *ret_commit)
{
    struct replica_buffer params;
    struct client_result result;
    int code;
    pack_commit(remora, view, &params);
    code = client_result_of_call(remora, "view.commit", &params, &result);
    if (code == REPLICA_E_CANCELLED && remora->unanswered)
        code = give_up_commit(remora, view, &result);
    if (code != 0 && remora->unanswered) /* nobody knows whether it has happened or will */
        code = client_fail(remora, REPLICA_E_INDETERMINATE,
                           "view.commit: no answer from the node at %s, so the outcome is not known; the "
                           "node continues the commit when it runs again",
                           remora->path);
    if (code == 0)
        code = client_view_read_commit(remora, &result, ret_commit);
    client_result_close(&result);
    return code;
}

void remora_commit_free(struct remora_commit *commit)
{
    client_result_free_strings(&commit->lost, &commit->lost_n);
    client_result_free_strings(&commit->unseen, &commit->unseen_n);
}

/* Reload */

static const char *mode_name(enum remora_reload_mode mode)
{
    switch (mode) {
    case REMORA_RELOAD_LOCAL:
        return "local";
    case REMORA_RELOAD_AT_LEAST:
        return "at-least";
    case REMORA_RELOAD_QUORUM:
        break;
    }
    return "quorum";
}

int remora_reload(struct remora *remora, const struct remora_view *view, enum remora_reload_mode mode,
                  const char *token, struct remora_reload *ret_reload)
{
    struct replica_pack_reader value;
    struct replica_buffer params;
    struct client_result result;
    struct remora_reload reload;
    int code;
    memset(&reload, 0, sizeof reload);
    replica_buffer_init(&params);
    client_pack_view(&params, view, token != NULL ? 3 : 2);
    client_pack_path(&params, "mode", mode_name(mode));
    client_pack_key(&params, "timeout_ms");
    replica_pack_uint(&params, remora->timeout_ms);
    if (token != NULL)
        client_pack_path(&params, "token", token);
    code = client_result_of_call(remora, "view.reload", &params, &result);
    if (code == 0) {
        reload.before = read_number(&result, "before");
        reload.after = read_number(&result, "after");
        if (client_result_find(&result, "more", &value))
            replica_pack_read_bool(&value, &reload.more);
    }
    if (code == 0 && (!client_result_find(&result, "changed", &value) ||
                      client_result_read_strings(&value, &reload.changed, &reload.changed_n) != 0))
        code = client_result_malformed(remora, "view.reload");
    client_result_close(&result);
    if (code == 0)
        *ret_reload = reload;
    return code;
}

void remora_reload_free(struct remora_reload *reload)
{
    client_result_free_strings(&reload->changed, &reload->changed_n);
}
