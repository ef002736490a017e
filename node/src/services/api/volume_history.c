/* What happened to a volume: its commits, and the versions of its paths. */
#include "services/api/methods.h"

#include "replica/history.h"
#include "replica/horizon.h"
#include "replica/volume_ids.h"
#include "services/api/message.h"

#include <stdlib.h>

#define COMMITS_DEFAULT 100
#define COMMITS_MAX     1000
#define SKIPPED_A_TURN  1000 /* commits of the catalog that one turn of the loop passes over */
#define VERSIONS_MAX    1000

static void pack_commit_id(struct replica_buffer *out, const struct replica_id *commit)
{
    char text[33];
    replica_id_format(commit, text);
    replica_pack_cstr(out, text);
}

/* volume.log */

static const char *const TAG_ACTIONS[] = {[REPLICA_TAG_NONE] = "",
                                          [REPLICA_TAG_CREATE] = "create",
                                          [REPLICA_TAG_MOVE] = "move",
                                          [REPLICA_TAG_DELETE] = "delete",
                                          [REPLICA_TAG_PART] = "part"};

struct log {
    struct api_call *call;
    struct replica_id volume;
    struct replica_buffer items;
    size_t n, limit;
    uint64_t before;     /* the place at which the next turn continues */
    size_t visited_n;    /* in this turn */
    uint64_t whole_from; /* Earlier commits cannot be restored, and are not listed. */
    bool more, is_cut;
};

static int pack_commit(void *context, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    struct log *log = context;
    struct gossip_token token = {.volume = delta->volume, .epoch = delta->dot.actor.epoch, .dot = delta->dot};
    char text[GOSSIP_TOKEN_TEXT_MAX];
    log->is_cut = apply_seq != 0 && apply_seq < log->whole_from;
    if (log->is_cut)
        return 1;
    log->visited_n++;
    log->before = apply_seq;
    if (delta->tag.action == REPLICA_TAG_CATALOG ||
        replica_volume_ids_is_retry(gossip_peer_volume(api_peer(log->call), &log->volume), delta, apply_seq))
        return 0;
    if (log->n == log->limit) {
        log->more = true;
        return 1;
    }
    log->n++;
    gossip_token_format(&token, text);
    replica_pack_map(&log->items, 13);
    api_pack_uint(&log->items, "seq", apply_seq);
    api_pack_cstr(&log->items, "token", text);
    api_pack_key(&log->items, "commit");
    pack_commit_id(&log->items, &delta->commit);
    api_pack_uint(&log->items, "time_ms", delta->time_ms);
    api_pack_key(&log->items, "node");
    api_pack_store_name(&log->items, gossip_peer_member(api_peer(log->call)), &delta->node);
    api_message_pack_user(&log->items, &delta->user);
    api_pack_key(&log->items, "message");
    replica_pack_str(&log->items, delta->message_size > 0 ? delta->message : "", delta->message_size);
    api_pack_uint(&log->items, "paths", delta->op_count);
    api_pack_uint(&log->items, "bytes", delta->byte_count);
    api_pack_cstr(&log->items, "state", committed ? "committed" : "pending");
    api_pack_cstr(&log->items, "tag", delta->tag.name);
    api_pack_cstr(&log->items, "tag_action", TAG_ACTIONS[delta->tag.action]);
    return 0;
}

static void free_log(void *state)
{
    replica_buffer_close(&((struct log *)state)->items);
    free(state);
}

static void reply_log(const struct log *log)
{
    struct replica_buffer reply;
    api_call_reply_begin(log->call, &reply);
    replica_pack_map(&reply, 4);
    api_pack_key(&reply, "commits");
    replica_pack_array(&reply, log->n);
    replica_buffer_append(&reply, log->items.data, log->items.size);
    api_pack_bool(&reply, "more", log->more);
    api_pack_bool(&reply, "cut", log->is_cut);
    api_pack_uint(&reply, "restorable_from", log->whole_from);
    api_call_reply(log->call, &reply);
}

static void read_log(struct api_call *call)
{
    struct log *log = call->state;
    struct replica_volume *volume = gossip_peer_volume(api_peer(call), &log->volume);
    const size_t visits_max = log->limit + 1 + SKIPPED_A_TURN;
    int code;
    if (volume == NULL) {
        api_call_fail(call, REPLICA_E_DELETED, NULL);
        return;
    }
    log->whole_from = replica_volume_whole_from(volume);
    log->visited_n = 0;
    code = replica_volume_commits(volume, log->before, visits_max, pack_commit, log);
    if (code == 0)
        code = replica_volume_summaries(volume, log->before, visits_max - log->visited_n, pack_commit, log);
    log->is_cut = log->is_cut || code == REPLICA_E_EXPIRED;
    if (code < 0 && !log->is_cut) {
        api_call_fail(call, code, "the log cannot be read: %s", replica_error_text(code));
    } else if (code == 0 && log->visited_n == visits_max) {
        if (log->before == 0) /* The turn has ended among the pending commits, which have no place. */
            log->before = UINT64_MAX;
        api_call_step(call);
        api_call_later(call, 0, read_log);
    } else {
        reply_log(log);
    }
}

static void begin_log(struct api_call *call, int code)
{
    const struct replica_id volume = *api_volume_refresh_of(call);
    uint64_t before = 0, limit = COMMITS_DEFAULT;
    struct log *log;
    if (api_params_get_uint(call, "before", false, UINT64_MAX, &before) != 0 ||
        api_params_get_uint(call, "limit", false, COMMITS_MAX, &limit) != 0)
        return;
    if (code != 0 || gossip_peer_volume(api_peer(call), &volume) == NULL) {
        api_volume_refresh_fail(call, code);
        return;
    }
    log = api_call_new_state(call, sizeof *log, free_log);
    if (log == NULL)
        return;
    *log = (struct log){.call = call, .volume = volume, .limit = (size_t)limit, .before = before};
    read_log(call);
}

static void ask_horizon_for_log(struct api_call *call, int code)
{
    api_volume_refresh_then_horizon(call, code, begin_log);
}

void api_volume_history_log(struct api_call *call)
{
    api_volume_refresh_newest(call, ask_horizon_for_log);
}

/* volume.history */

struct history {
    struct api_call *call;
    const struct replica_volume *volume;
    const struct replica_map *map;
    struct replica_path path;
    struct replica_buffer items;
    size_t n;
    uint64_t limit;
    bool more;
    bool has_gap;                /* A version of the path has been left out since the last listed one. */
    struct replica_buffer bytes; /* of the version before, as its entry names them */
};

/* Whether a version has the bytes of the last one before it that was neither lost nor a removal. */
static bool is_same(struct history *history, const struct replica_version *version)
{
    const struct replica_blob *blob = &version->entry.blob;
    struct replica_buffer bytes;
    bool same;
    if (version->lost || version->tombstone)
        return false;
    replica_buffer_init(&bytes);
    if (version->entry.kind == REPLICA_KIND_FILE) {
        if (blob->kind == REPLICA_BLOB_CONTENT)
            replica_pack_content_id(&bytes, &blob->content);
        else
            replica_pack_bin(&bytes, blob->data, blob->size);
    }
    same = bytes.size > 0 &&
           replica_bytes_compare(bytes.data, bytes.size, history->bytes.data, history->bytes.size) == 0;
    replica_buffer_close(&history->bytes);
    history->bytes = bytes;
    return same;
}

static int pack_version(struct history *history, struct replica_path path,
                        const struct replica_version *version)
{
    bool is_kept;
    const int rv = replica_volume_horizon_keeps(history->volume, version, &is_kept);
    if (rv == 0 && !is_kept && !version->lost && history->path.size > 0)
        history->has_gap = true;
    if (rv != 0 || !is_kept)
        return rv;
    if (history->n == history->limit) {
        history->more = true;
        return 1;
    }
    history->n++;
    replica_pack_map(&history->items, 9);
    api_pack_key(&history->items, "path");
    replica_pack_str(&history->items, path.text, path.size);
    api_pack_uint(&history->items, "time_ms", version->time_ms);
    api_pack_key(&history->items, "node");
    api_pack_store_name(&history->items, gossip_peer_member(api_peer(history->call)), &version->node);
    api_pack_uint(&history->items, "size", version->tombstone ? 0 : version->entry.size);
    api_pack_bool(&history->items, "lost", version->lost);
    api_pack_bool(&history->items, "deleted", version->tombstone);
    api_pack_bool(&history->items, "same", is_same(history, version));
    api_pack_key(&history->items, "commit");
    pack_commit_id(&history->items, &version->stamp.commit);
    api_pack_bool(&history->items, "gap", history->has_gap);
    history->has_gap = false;
    return 0;
}

/* If the file has several names, the version of a name only says which file it leads to. What that was at the
 * time is looked up. */
static int visit_lost(void *context, struct replica_path path, const struct replica_version *version)
{
    struct history *history = context;
    struct replica_version file;
    int rv;
    if (version->tombstone || version->entry.kind != REPLICA_KIND_LINK)
        return pack_version(history, path, version);
    replica_version_init(&file);
    rv = replica_map_history_version_by(history->map, path, &version->stamp.commit, &file);
    file.lost = version->lost;
    file.time_ms = version->time_ms;
    file.node = version->node;
    rv = pack_version(history, path, rv == 0 ? &file : version);
    replica_version_close(&file);
    return rv;
}

static int visit_version(void *context, const struct replica_version *version)
{
    return visit_lost(context, ((struct history *)context)->path, version);
}

static void reply_history(struct api_call *call, int code)
{
    struct replica_volume *volume = gossip_peer_volume(api_peer(call), api_volume_refresh_of(call));
    struct history history = {.call = call, .limit = VERSIONS_MAX};
    struct replica_pack_reader given;
    struct replica_buffer reply;
    struct api_path path = {.path = {"", 0}};
    bool has_path = api_params_find(call, "path", &given);
    if ((has_path && api_params_get_path(call, "path", true, &path) != 0) ||
        api_params_get_uint(call, "limit", false, VERSIONS_MAX, &history.limit) != 0)
        return;
    if (code != 0 || volume == NULL) {
        api_volume_refresh_fail(call, code);
        return;
    }
    history.volume = volume;
    history.map = replica_volume_map(volume);
    history.path = path.path;
    replica_buffer_init(&history.items);
    replica_buffer_init(&history.bytes);
    if (has_path)
        code = replica_map_history(history.map, path.path, visit_version, &history);
    else
        code = replica_map_history_lost(history.map, visit_lost, &history);
    replica_buffer_close(&history.bytes);
    if (code < 0) {
        replica_buffer_close(&history.items);
        api_call_fail(call, code, "%s: the history cannot be read: %s", has_path ? path.text : "/",
                      replica_error_text(code));
        return;
    }
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 2);
    api_pack_key(&reply, "versions");
    replica_pack_array(&reply, history.n);
    replica_buffer_append(&reply, history.items.data, history.items.size);
    api_pack_bool(&reply, "more", history.more);
    replica_buffer_close(&history.items);
    api_call_reply(call, &reply);
}

static void ask_horizon_for_history(struct api_call *call, int code)
{
    api_volume_refresh_then_horizon(call, code, reply_history);
}

void api_volume_history(struct api_call *call)
{
    api_volume_refresh_newest(call, ask_horizon_for_history);
}
