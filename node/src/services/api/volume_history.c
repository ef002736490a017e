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

/* volume.log */

static const char *const TAG_ACTIONS[] = {[REPLICA_TAG_NONE] = "",
                                          [REPLICA_TAG_CREATE] = "create",
                                          [REPLICA_TAG_MOVE] = "move",
                                          [REPLICA_TAG_DELETE] = "delete",
                                          [REPLICA_TAG_PART] = "part"};

struct log {
    struct api_call *call;
    size_t limit;
    uint64_t before;     /* the place at which the next turn continues */
    size_t visited_n;    /* in this turn */
    uint64_t whole_from; /* Earlier commits cannot be restored, and are not listed. */
    bool more, is_cut;
};

static int pack_commit(void *context, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    struct log *log = context;
    struct api_pack *page = &log->call->page;
    struct gossip_token token = {.volume = delta->volume, .epoch = delta->dot.actor.epoch, .dot = delta->dot};
    char text[GOSSIP_TOKEN_TEXT_MAX];
    log->is_cut = apply_seq != 0 && apply_seq < log->whole_from;
    if (log->is_cut)
        return 1;
    log->visited_n++;
    log->before = apply_seq;
    if (delta->tag.action == REPLICA_TAG_CATALOG ||
        replica_volume_ids_is_retry(api_call_replica(log->call), delta, apply_seq))
        return 0;
    if (api_pack_count(page) == log->limit) {
        log->more = true;
        return 1;
    }
    gossip_token_format(&token, text);
    api_pack_map(page, NULL);
    api_pack_uint(page, "seq", apply_seq);
    api_pack_cstr(page, "token", text);
    api_pack_hex(page, "commit", delta->commit.bytes, REPLICA_ID_SIZE);
    api_pack_uint(page, "time_ms", delta->time_ms);
    api_pack_store_name(page, "node", gossip_peer_member(api_peer(log->call)), &delta->node);
    api_message_pack_user(page, &delta->user);
    api_pack_str(page, "message", delta->message_size > 0 ? delta->message : "", delta->message_size);
    api_pack_bool(page, "background", delta->is_background);
    api_pack_uint(page, "paths", delta->op_count);
    api_pack_uint(page, "bytes", delta->byte_count);
    api_pack_cstr(page, "state", committed ? "committed" : "pending");
    api_pack_cstr(page, "tag", delta->tag.name);
    api_pack_cstr(page, "tag_action", TAG_ACTIONS[delta->tag.action]);
    api_pack_end(page);
    return 0;
}

/* Operation: reads for one turn of the loop, and answers the call once the page is complete. */
static void read_log(struct api_call *call)
{
    struct log *log = call->state;
    struct replica_volume *volume = api_call_replica(call);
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
        api_task_sleep(call, 0);
    } else {
        api_pack_bool(&call->result, "cut", log->is_cut);
        api_pack_uint(&call->result, "restorable_from", log->whole_from);
        api_call_reply_page(call, "commits", log->more);
    }
}

void api_volume_history_log(struct api_call *call)
{
    struct log *log = api_call_state(call, sizeof *log, free);
    API_TASK (call) {
        *log = (struct log){.call = call, .limit = COMMITS_DEFAULT};
        if (API_PARAMS(call, API_UINT("before", &log->before, UINT64_MAX),
                       API_UINT("limit", &log->limit, COMMITS_MAX)) != 0)
            return;
        API_AWAIT(call, api_volume_refresh_newest(call));
        API_AWAIT(call, api_volume_refresh_horizon(call));
        for (;;)
            API_AWAIT(call, read_log(call));
    }
}

/* volume.history */

struct history {
    struct api_call *call;
    const struct replica_volume *volume;
    const struct replica_map *map;
    struct replica_path path;
    uint64_t limit;
    uint64_t skipped_n; /* versions that earlier pages have listed, and that are still to be passed */
    bool more;
    bool has_gap;                /* A version of the path has been left out since the last listed one. */
    struct replica_buffer bytes; /* of the version before, as its entry names them */
};

/* Whether a version has the bytes of the next newer one that was neither lost nor a removal. */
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

static int note_background(void *context, uint64_t apply_seq, bool committed,
                           const struct replica_delta *delta)
{
    bool *is_background = context;
    (void)apply_seq;
    (void)committed;

    *is_background = delta->is_background;
    return 1;
}

/* A version whose commit this node does not know any more counts as explicit. */
static bool is_of_background_commit(const struct history *history, const struct replica_version *version)
{
    struct replica_volume *volume = api_call_replica(history->call);
    const uint64_t before_seq = version->apply_seq + 1;
    bool is_background = false;

    if (version->apply_seq > replica_volume_state(volume)->base_seq)
        (void)replica_volume_commits(volume, before_seq, 1, note_background, &is_background);
    else
        (void)replica_volume_summaries(volume, before_seq, 1, note_background, &is_background);
    return is_background;
}

static int pack_version(struct history *history, struct replica_path path,
                        const struct replica_version *version)
{
    struct api_pack *page = &history->call->page;
    bool is_kept;
    const int rv = replica_volume_horizon_keeps(history->volume, version, &is_kept);
    if (rv == 0 && !is_kept && !version->lost && history->path.size > 0)
        history->has_gap = true;
    if (rv != 0 || !is_kept)
        return rv;

    /* `same` and `gap` refer to the newer version, also if that is on an earlier page. */
    const bool same = is_same(history, version), has_gap = history->has_gap;
    history->has_gap = false;
    if (history->skipped_n > 0) {
        history->skipped_n--;
        return 0;
    }

    if (api_pack_count(page) == history->limit) {
        history->more = true;
        return 1;
    }
    api_pack_map(page, NULL);
    api_pack_str(page, "path", path.text, path.size);
    api_pack_uint(page, "time_ms", version->time_ms);
    api_pack_store_name(page, "node", gossip_peer_member(api_peer(history->call)), &version->node);
    api_pack_uint(page, "size", version->tombstone ? 0 : version->entry.size);
    api_pack_bool(page, "lost", version->lost);
    api_pack_bool(page, "deleted", version->tombstone);
    api_pack_bool(page, "same", same);
    api_pack_hex(page, "commit", version->stamp.commit.bytes, REPLICA_ID_SIZE);
    api_pack_bool(page, "background", is_of_background_commit(history, version));
    api_pack_bool(page, "gap", has_gap);
    api_pack_end(page);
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

/* Whether a voter may list more versions than this node. */
static bool is_partial(const struct api_call *call)
{
    struct gossip_member_record self;
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    return replica_volume_horizon_lacks_versions(api_call_replica(call)) &&
           !gossip_control_has_seat(gossip_peer_control(api_peer(call)), &call->volume_id, &self.store);
}

void api_volume_history(struct api_call *call)
{
    struct history history = {.call = call, .volume = api_call_replica(call), .limit = VERSIONS_MAX};
    struct api_path path;
    bool has_path;
    if (API_PARAMS(call, API_PATH("path", &path, .is_given = &has_path),
                   API_UINT("from", &history.skipped_n, UINT64_MAX),
                   API_UINT("limit", &history.limit, VERSIONS_MAX)) != 0)
        return;
    API_TASK (call) {
        API_AWAIT(call, api_volume_refresh_newest(call));
        API_AWAIT(call, api_volume_refresh_horizon(call));
        if (history.volume == NULL) {
            api_call_fail(call, REPLICA_E_UNAVAILABLE, NULL);
            return;
        }
        history.map = replica_volume_map(history.volume);
        history.path = path.path;
        call->code = has_path ? replica_map_history(history.map, path.path, visit_version, &history)
                              : replica_map_history_lost(history.map, visit_lost, &history);
        replica_buffer_close(&history.bytes);
        if (is_partial(call))
            api_pack_bool(&call->result, "partial", true);
        if (call->code < 0)
            api_call_fail(call, call->code, "%s: the history cannot be read: %s", has_path ? path.text : "/",
                          replica_error_text(call->code));
        else
            api_call_reply_page(call, "versions", history.more);
    }
}
