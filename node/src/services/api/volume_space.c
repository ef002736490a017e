/* volume.space and node.space: the bytes on this node and in buckets, by the reason for which they stay, and who holds them (gossip/holdings.h). */
#include "services/api/methods.h"

#include "fs/mount/mount.h"
#include "gossip/holdings.h"
#include "replica/contents_draft.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POLL_MS     10 /* while other nodes are asked for their views */
#define PROGRESS_MS 100
#define DRAFTS_MAX  10000 /* of one view: each takes a stat on the loop */

static const char *const REASONS[GOSSIP_HOLDING_REASONS] = {
    [GOSSIP_HOLDING_FILES] = "files",
    [GOSSIP_HOLDING_TAGS] = "tags",
    [GOSSIP_HOLDING_VIEWS] = "views",
    [GOSSIP_HOLDING_PENDING] = "pending",
    [GOSSIP_HOLDING_DRAFTS] = "drafts",
    [GOSSIP_HOLDING_HISTORY] = "history",
    [GOSSIP_HOLDING_PINS] = "pins",
    [GOSSIP_HOLDING_CACHE] = "cache",
    [GOSSIP_HOLDING_OTHER_VOLUMES] = "other_volumes",
    [GOSSIP_HOLDING_UNREFERENCED] = "unreferenced",
};

struct space {
    struct replica_id volume; /* zero: all */
    struct gossip_holdings *holdings;
    int code; /* of the last piece of the scan */
    uint64_t told_ms;
    struct replica_id view; /* The drafts of the views up to this one are counted. */
    uint64_t draft_bytes;   /* in files of their own, which the store's totals lack */
    bool has_more_drafts;
    bool is_in_buckets; /* The node's store has been counted. */
};

static void free_space(void *state)
{
    struct space *space = state;
    gossip_holdings_destroy(&space->holdings);
    free(space);
}

static bool is_for_all(const struct space *space)
{
    return replica_id_is_zero(&space->volume);
}

struct draft_count {
    struct replica_contents *contents;
    uint64_t last, bytes;
    size_t n;
};

static int count_draft(void *context, uint64_t draft, struct replica_path path)
{
    struct draft_count *count = context;
    uint64_t size;
    int64_t mtime_ns;
    (void)path;
    if (draft != count->last && replica_draft_glance(count->contents, draft, &size, &mtime_ns) == 0)
        count->bytes += size;
    count->last = draft; /* Its names follow each other. */
    return ++count->n > DRAFTS_MAX;
}

/* Counts the draft files of the next view that has changes. Returns false if there is none. Views are sorted by id. */
static bool count_next_view(struct api_call *call, struct space *space)
{
    struct replica_views *views = gossip_peer_views(api_peer(call));
    struct gossip_member_record self;
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        struct replica_view *view = replica_view_table_at(views, i);
        const struct replica_view_info *info = replica_view_info(view);
        struct draft_count count = {.contents = api_contents(call)};
        if (replica_id_compare(&info->options.id, &space->view) <= 0 ||
            (info->dirty == 0 && info->commit == REPLICA_COMMIT_NONE))
            continue;
        space->view = info->options.id;
        space->has_more_drafts |= replica_view_each_draft(view, count_draft, &count) != 0;
        space->draft_bytes += count.bytes;
        struct gossip_holding holding = {
            .reason = GOSSIP_HOLDING_OTHER_VOLUMES, .volume = info->options.volume, .bytes = count.bytes};
        if (is_for_all(space) || replica_id_equal(&info->options.volume, &space->volume)) {
            gossip_member_self(gossip_peer_member(api_peer(call)), &self);
            holding.reason = GOSSIP_HOLDING_DRAFTS;
            holding.node = self.store;
            snprintf(holding.name, sizeof holding.name, "%s", info->options.label);
        }
        gossip_holdings_add(space->holdings, &holding);
        return true;
    }
    return false;
}

/* The path in a mount's label, which may follow its owner. NULL: the view is not a mount's. */
static const char *mount_of(const char *label)
{
    return strncmp(label, NODE_MOUNT_LABEL, strlen(NODE_MOUNT_LABEL)) == 0 ? strchr(label, '/') : NULL;
}

static void pack_text(struct api_pack *out, const char *key, const char *text)
{
    if (api_pack_has(out, key, text != NULL && text[0] != '\0'))
        api_pack_cstr(out, key, text);
}

/* The labels and mounts of views may be other users', so they need full access. */
static void pack_holder(struct api_call *call, const struct gossip_holding *holder)
{
    const bool is_tag = holder->reason == GOSSIP_HOLDING_TAGS;
    const char *label = !is_tag && !holder->is_open_file && api_is_own(call) ? holder->name : "";
    struct api_pack *out = &call->result;
    api_pack_map(out, NULL);
    api_pack_cstr(out, "reason", REASONS[holder->reason]);
    api_pack_uint(out, "bytes", holder->bytes);
    pack_text(out, "tag", is_tag ? holder->name : NULL);
    if (api_pack_has(out, "node", !is_tag))
        api_pack_store_name(out, "node", gossip_peer_member(api_peer(call)), &holder->node);
    pack_text(out, "mount", mount_of(label));
    pack_text(out, "view", mount_of(label) == NULL ? label : NULL);
    if (api_pack_has(out, "file", holder->is_open_file))
        api_pack_cstr(out, "file", api_is_own(call) ? holder->name : "");
    api_pack_end(out);
}

/* By reason, and then the largest first. */
static int compare_holders(const void *a, const void *b)
{
    const struct gossip_holding *one = *(const struct gossip_holding *const *)a,
                                *two = *(const struct gossip_holding *const *)b;
    return one->reason != two->reason ? (int)one->reason - (int)two->reason
                                      : (one->bytes < two->bytes) - (one->bytes > two->bytes);
}

static void pack_holders(struct api_call *call, const struct gossip_holdings_report *report,
                         const struct replica_id *volume)
{
    const struct gossip_holding *holders[GOSSIP_HOLDERS_MAX];
    size_t n = 0;

    for (size_t i = 0; i < report->holders_n; i++)
        if (report->holders[i].bytes > 0 && replica_id_equal(&report->holders[i].volume, volume))
            holders[n++] = &report->holders[i];
    qsort(holders, n, sizeof(const struct gossip_holding *), compare_holders);

    api_pack_list(&call->result, "holders");
    for (size_t i = 0; i < n; i++)
        pack_holder(call, holders[i]);
    api_pack_end(&call->result);
}

/* The volumes of node.space */

static uint64_t total_of(const struct gossip_holdings_volume *volume)
{
    uint64_t total = volume->overhead;

    for (size_t i = 0; i < GOSSIP_HOLDING_REASONS; i++)
        total += volume->bytes[i];
    return total;
}

/* The largest first. */
static int compare_volumes(const void *a, const void *b)
{
    const uint64_t one = total_of(*(const struct gossip_holdings_volume *const *)a),
                   two = total_of(*(const struct gossip_holdings_volume *const *)b);
    return (one < two) - (one > two);
}

static void pack_reasons(struct api_pack *out, const uint64_t bytes[GOSSIP_HOLDING_REASONS],
                         uint64_t overhead)
{
    api_pack_map(out, "reasons");
    for (size_t i = 0; i < GOSSIP_HOLDING_REASONS; i++)
        api_pack_uint(out, REASONS[i], bytes[i]);
    api_pack_uint(out, "overhead", overhead);
    api_pack_end(out);
}

/* A volume that has left the registry has no name. */
static void pack_volume(struct api_call *call, const struct gossip_holdings_report *report,
                        const struct gossip_holdings_volume *volume)
{
    const struct gossip_volume *entry =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &volume->id);
    struct api_pack *out = &call->result;

    api_pack_map(out, NULL);
    pack_text(out, "name", entry != NULL ? entry->name : NULL);
    api_pack_id(out, "id", &volume->id);
    api_pack_bool(out, "deleted", entry == NULL || entry->deleted);
    api_pack_uint(out, "total", total_of(volume));
    pack_text(out, "url", entry != NULL ? entry->bucket.address : NULL);
    pack_reasons(out, volume->bytes, volume->overhead);
    pack_holders(call, report, &volume->id);
    api_pack_end(out);
}

/* Errors: NOMEM. */
static int pack_volumes(struct api_call *call, const struct gossip_holdings_report *report, const char *key,
                        const char *more_key)
{
    const struct gossip_holdings_volume **volumes =
        calloc(report->volumes_n + 1, sizeof(const struct gossip_holdings_volume *));
    size_t n = 0;
    if (volumes == NULL)
        return REPLICA_E_NOMEM;

    for (size_t i = 0; i < report->volumes_n; i++)
        if (total_of(&report->volumes[i]) > 0)
            volumes[n++] = &report->volumes[i];
    qsort(volumes, n, sizeof(const struct gossip_holdings_volume *), compare_volumes);

    api_pack_list(&call->result, key);
    for (size_t i = 0; i < n && i < API_ENTRIES_MAX; i++)
        pack_volume(call, report, volumes[i]);
    api_pack_end(&call->result);
    api_pack_bool(&call->result, more_key, n > API_ENTRIES_MAX);

    free(volumes);
    return 0;
}

/* The call */

/* Errors: NOMEM. */
static int pack_store(struct api_call *call, const struct space *space)
{
    const struct gossip_holdings_report report = gossip_holdings_report(space->holdings);
    struct replica_contents_totals totals;
    struct gossip_member_record self;
    replica_contents_totals(api_contents(call), &totals);
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    const uint64_t usage = totals.bytes + space->draft_bytes,
                   other = usage > report.total ? usage - report.total : 0;
    api_pack_cstr(&call->result, "node", self.name);
    api_pack_uint(&call->result, "total", report.total + other);
    api_pack_uint(&call->result, "stored", totals.bytes);
    pack_reasons(&call->result, report.bytes, other);

    if (is_for_all(space))
        return pack_volumes(call, &report, "volumes", "more");
    pack_holders(call, &report, &space->volume);
    return 0;
}

/* Returns whether the volume has a bucket that this node cannot explain. */
static bool pack_bucket(struct api_call *call, const struct space *space,
                        const struct gossip_holdings_report *report)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    const struct gossip_volume *volume = gossip_control_volume(control, &space->volume);
    const bool has_bucket = volume != NULL && volume->bucket.address[0] != '\0';
    struct gossip_member_record self;

    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    if (!api_pack_has(&call->result, "bucket",
                      has_bucket && gossip_control_has_seat(control, &space->volume, &self.store)))
        return has_bucket;

    api_pack_map(&call->result, "bucket");
    api_pack_cstr(&call->result, "url", volume->bucket.address);
    api_pack_uint(&call->result, "total", report->total + report->overhead);
    pack_reasons(&call->result, report->bytes, report->overhead);
    pack_holders(call, report, &space->volume);
    api_pack_end(&call->result);
    return false;
}

static void reply_with_buckets(struct api_call *call, const struct space *space)
{
    const struct gossip_holdings_report report = gossip_holdings_report(space->holdings);
    bool lacks_bucket = false;

    if (!is_for_all(space)) {
        lacks_bucket = pack_bucket(call, space, &report);
    } else if (pack_volumes(call, &report, "buckets", "more_buckets") != 0) {
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
        return;
    }

    api_pack_list(&call->result, "warnings");
    if (report.silent_n > 0)
        api_pack_cstr(&call->result, NULL,
                      "some nodes did not answer; the data that their views hold counts as history");
    if (lacks_bucket)
        api_pack_cstr(&call->result, NULL, "the volume's bucket is left out; ask one of its storage nodes");
    if (space->has_more_drafts)
        api_pack_cstr(&call->result, NULL, "a view has too many uncommitted files to count them all");
    api_pack_end(&call->result);
    api_call_reply(call);
}

static void tell_progress(struct api_call *call, struct space *space)
{
    struct replica_contents_totals totals;
    api_call_step(call);
    if (node_now_ms() < space->told_ms + PROGRESS_MS)
        return;
    space->told_ms = node_now_ms();
    replica_contents_totals(api_contents(call), &totals);

    /* Progress counts the store's bytes, and must not go back. */
    const uint64_t done = space->is_in_buckets ? totals.bytes : gossip_holdings_report(space->holdings).total;
    api_call_progress_now(call, done, done > totals.bytes ? done : totals.bytes);
}

/* A task that runs the scan to its end. */
static void finish_scan(struct api_call *call)
{
    struct space *space = call->state;
    API_TASK (call) {
        while (space->holdings != NULL &&
               ((space->code = gossip_holdings_continue(space->holdings)) == REPLICA_E_AGAIN ||
                space->code == REPLICA_E_BUSY)) {
            tell_progress(call, space);
            API_AWAIT(call, api_task_sleep(call, space->code == REPLICA_E_BUSY ? POLL_MS : 0));
        }
        if (space->code != 0)
            api_call_fail(call, space->code, "this node's store cannot be scanned: %s",
                          replica_error_text(space->code));
    }
}

/* volume: zero for all. */
static void scan(struct api_call *call, struct replica_id volume)
{
    struct space *space = api_call_state(call, sizeof *space, free_space);
    API_TASK (call) {
        space->volume = volume;
        space->code = gossip_peer_holdings_new(api_peer(call), &volume, &space->holdings);
        API_AWAIT(call, api_task_call(call, finish_scan));
        while (count_next_view(call, space)) {
            api_call_step(call);
            API_AWAIT(call, api_task_sleep(call, 0));
        }
        if (pack_store(call, space) != 0) {
            api_call_fail(call, REPLICA_E_NOMEM, NULL);
            return;
        }

        space->is_in_buckets = true;
        gossip_holdings_turn_to_buckets(space->holdings);
        API_AWAIT(call, api_task_call(call, finish_scan));
        reply_with_buckets(call, space);
    }
}

void api_volume_space(struct api_call *call)
{
    scan(call, call->volume_id);
}

void api_volume_space_of_node(struct api_call *call)
{
    scan(call, (struct replica_id){{0}});
}
