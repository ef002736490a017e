/* Volumes and views, as calls. */
#include "client/client.h"

#include <stdlib.h>
#include <string.h>

/* How long to ask what became of a commit that the caller has given up. */
#define GIVE_UP_MS 5000

int remora_volume_create(struct remora *remora, const char *name, int version, unsigned flags)
{
    return client_result_of_call(remora, "volume.create",
                                 FIELDS(field_text("name", name),
                                        field_bool("if_missing", flags & REMORA_IF_MISSING),
                                        field_uint("timeout_ms", remora->timeout_ms),
                                        field_if(version != 0, field_int("version", version))),
                                 NULL);
}

int remora_view_open(struct remora *remora, const char *volume, const char *sub, const char *label,
                     unsigned flags, struct remora_view *ret_view)
{
    struct client_result result;
    struct replica_pack_reader value;
    struct replica_id id;
    const struct field *params = FIELDS(
        field_text("volume", volume), field_bool("read_only", flags & REMORA_READ_ONLY),
        field_bool("auto", flags & REMORA_AUTO), field_bool("local", flags & REMORA_LOCAL),
        field_uint("timeout_ms", remora->timeout_ms), field_text("sub", sub), field_text("label", label));
    int code = client_result_of_call(remora, "view.open", params, &result);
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
    return client_result_of_call(remora, "view.close", FIELDS(CLIENT_VIEW(view)), NULL);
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

/* Takes the key `copy` of each item of `conflicts`. After an error, the commit owns what was read. */
static int read_copies(const struct client_result *result, struct remora_commit *commit)
{
    struct replica_pack_reader list;
    size_t n = 0;

    if (!client_result_find(result, "conflicts", &list))
        return 0;
    if (replica_pack_read_array(&list, UINT16_MAX, &n) != 0)
        return REPLICA_E_MALFORMED;
    commit->copies = calloc(n + 1, sizeof *commit->copies);
    if (commit->copies == NULL)
        return REPLICA_E_NOMEM;

    while (commit->copies_n < n) {
        struct replica_pack_reader value;
        const char *text;
        size_t size;

        if (!replica_pack_find(&list, "copy", &value) ||
            replica_pack_read_str(&value, SIZE_MAX, &text, &size) != 0 || replica_pack_skip(&list) != 0)
            return REPLICA_E_MALFORMED;
        if ((commit->copies[commit->copies_n++] = strndup(text, size)) == NULL)
            return REPLICA_E_NOMEM;
    }
    return 0;
}

int client_view_read_commit(struct remora *remora, const struct client_result *result,
                            struct remora_commit *ret_commit)
{
    struct remora_commit commit = {.paths = read_number(result, "paths"),
                                   .bytes = read_number(result, "bytes"),
                                   .saved_bytes = read_number(result, "saved_bytes"),
                                   .whole_files = read_number(result, "whole_files")};
    read_text(result, "whole_reason", commit.whole_reason, sizeof commit.whole_reason);
    read_text(result, "token", commit.token, sizeof commit.token);
    read_text(result, "commit", commit.commit, sizeof commit.commit);
    if (commit.token[0] == '\0' || read_paths(result, "lost", &commit.lost, &commit.lost_n) != 0 ||
        read_paths(result, "unseen", &commit.unseen, &commit.unseen_n) != 0 ||
        read_paths(result, "partial", &commit.partial, &commit.partial_n) != 0 ||
        read_paths(result, "omitted", &commit.omitted, &commit.omitted_n) != 0 ||
        read_copies(result, &commit) != 0) {
        remora_commit_free(&commit);
        return client_result_malformed(remora, "view.commit");
    }
    *ret_commit = commit;
    return 0;
}

/* The caller has given up, and wants to know what became of it. What certainly will not happen is CANCELLED;
 * what is being minted is decided in a moment. */
static int give_up_commit(struct remora *remora, const char *method, const struct remora_view *view,
                          struct client_result *ret_result)
{
    int (*progress)(void *context, uint64_t bytes, uint64_t total) = remora->progress;
    uint32_t timeout_ms = remora->timeout_ms;
    int code;
    remora->progress = NULL;
    remora->timeout_ms = GIVE_UP_MS;
    code = client_ahead_expect(remora, method, remora->msgid, NULL); /* that answer may come first */
    if (code == 0)
        code = client_result_of_call(remora, "view.cancel", FIELDS(CLIENT_VIEW(view)), NULL);
    if (code == REPLICA_E_BUSY || code == REPLICA_E_NOTFOUND) {
        code = remora_call(remora, method, NULL, 0, NULL, 0, &ret_result->bytes, &ret_result->n, NULL, NULL);
    } else {
        client_ahead_free(client_ahead_take(remora, method, NULL, 0));
        /* The node does not undo it while others wait for the same commit. */
        remora->unanswered = code != 0;
        if (code == 0)
            code = client_fail(remora, REPLICA_E_CANCELLED, "view.commit: cancelled; nothing was committed");
    }
    remora->progress = progress;
    remora->timeout_ms = timeout_ms;
    return code;
}

static int commit_view(struct remora *remora, const struct remora_view *view, bool if_unchanged,
                       struct remora_commit *ret_commit)
{
    const char *method = if_unchanged ? "view.commit_if" : "view.commit";
    struct client_result result;
    int code = client_result_of_call(
        remora, method,
        FIELDS(CLIENT_VIEW(view), client_message_field(remora),
               field_group(if_unchanged ? FIELDS(field_bool("unchanged", true)) : NULL),
               field_if(remora->commit_cause != CLIENT_COMMIT_EXPLICIT, field_bool("automatic", true)),
               field_if(remora->commit_cause == CLIENT_COMMIT_SUCCESS, field_bool("succeeded", true)),
               field_uint("timeout_ms", remora->timeout_ms)),
        &result);
    if (code == REPLICA_E_CANCELLED && remora->unanswered)
        code = give_up_commit(remora, method, view, &result);
    if (code != 0 && remora->unanswered) /* nobody knows whether it has happened or will */
        code = client_fail(remora, REPLICA_E_INDETERMINATE,
                           "view.commit: no answer from the node at %s, so the outcome is not known; the "
                           "node may complete the commit when it runs again: check `remora log`, and repeat "
                           "the change if it is missing",
                           remora->path);
    if (code == 0)
        code = client_view_read_commit(remora, &result, ret_commit);
    client_result_close(&result);
    return code;
}

int remora_commit(struct remora *remora, const struct remora_view *view, struct remora_commit *ret_commit)
{
    return commit_view(remora, view, false, ret_commit);
}

int remora_commit_if_unchanged(struct remora *remora, const struct remora_view *view,
                               struct remora_commit *ret_commit)
{
    return commit_view(remora, view, true, ret_commit);
}

void remora_commit_free(struct remora_commit *commit)
{
    client_result_free_strings(&commit->lost, &commit->lost_n);
    client_result_free_strings(&commit->unseen, &commit->unseen_n);
    client_result_free_strings(&commit->partial, &commit->partial_n);
    client_result_free_strings(&commit->omitted, &commit->omitted_n);
    client_result_free_strings(&commit->copies, &commit->copies_n);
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
    struct client_result result;
    struct remora_reload reload = {0};
    int code = client_result_of_call(remora, "view.reload",
                                     FIELDS(CLIENT_VIEW(view), field_text("mode", mode_name(mode)),
                                            field_uint("timeout_ms", remora->timeout_ms),
                                            field_text("token", token)),
                                     &result);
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
