/* tag.create, tag.delete, tag.collect
 *
 *   open the views ──▶ a worker builds an op list ──▶ commit it ──▶ answer
 *                                 ▲──────until a list is empty──┘
 *
 * The call has succeeded once the list with the pointer is committed (replica/tag_edit.h). If a later list fails, the
 * next tag command removes what is left. A call that fails after it has committed a part of its tree runs again as a
 * collection, and then reports its failure.
 *
 * Voters refuse a creation while another one of the same name is in progress (gossip/src/volume/quorum/quorum_tag.c). All
 * rivals may be refused, so each tries again after a random delay unless the tag exists by then. */
#include "replica/tag_edit.h"
#include "platform/process/log.h"
#include "replica/hlc.h"
#include "replica/view_reader.h"
#include "services/api/api_internal.h"
#include "services/api/feature.h"
#include "services/api/methods.h"
#include "services/api/tree.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NAMES_PER_STEP 4096 /* between checks whether the client has gone */
#define ATTEMPTS_MAX   8    /* of a creation that has rivals; the delays add up to about 1.3 s on average */
#define DELAY_MS       10   /* the longest first delay; it doubles with each attempt */
#define FAILURE_MAX    1024
#define RECENT_COMMITS 32 /* The newest stamp is among the commits that were applied last. */

struct tag_view {
    struct replica_id id; /* zero: it is not open */
    struct replica_view_picture *picture;
    struct replica_view *reader;
};

struct tagging {
    struct api_tree tree; /* It holds and commits the current list. */
    struct api_call *call;
    struct replica_id volume;
    char volume_name[GOSSIP_VOLUME_NAME_MAX + 1], name[REPLICA_TAG_NAME_MAX + 1];
    struct replica_view_version version;
    char source_name[REPLICA_TAG_NAME_MAX + 1]; /* the X of a VOL@X with the tagged tree; empty: unknown */
    struct tag_view base, source;               /* The source is open only for a version. */
    struct replica_tag_edit_options options;
    struct replica_tag_edit *edit;
    int code;          /* of the worker */
    uint64_t began_ms; /* wall clock */
    uint64_t epoch;    /* of the voters, at the beginning */
    unsigned attempts;
    struct replica_id commit; /* that has written the pointer; zero: none has yet */
    bool has_parts;           /* A commit has written a part of the new tree. */
    int failure;              /* to report once these parts have been removed */
    char failure_text[FAILURE_MAX];
};

static void close_view(struct api_call *call, struct tag_view *view)
{
    replica_view_reader_destroy(&view->reader);
    replica_view_picture_destroy(&view->picture);
    api_view_owner_drop(call, &view->id); /* The next sweep closes it. */
}

static void end_edit(struct tagging *tagging)
{
    replica_tag_edit_destroy(&tagging->edit);
    close_view(tagging->call, &tagging->source);
    close_view(tagging->call, &tagging->base);
}

static void free_tagging(void *state)
{
    struct tagging *tagging = state;
    end_edit(tagging);
    api_tree_close(&tagging->tree);
    free(tagging);
}

static void start_edit(struct api_call *call, enum replica_tag_action action);

/* Answers */

static void fail_tagging(struct api_call *call, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* After INDETERMINATE the pointer may still be committed, and without a majority no removal can be. */
static void fail_tagging(struct api_call *call, int code, const char *format, ...)
{
    struct tagging *tagging = call->state;
    va_list arguments;
    if (tagging->failure == 0) {
        tagging->failure = code;
        va_start(arguments, format);
        vsnprintf(tagging->failure_text, sizeof tagging->failure_text, format, arguments);
        va_end(arguments);
    }
    if (!tagging->has_parts || code == REPLICA_E_INDETERMINATE || code == REPLICA_E_UNAVAILABLE ||
        code == REPLICA_E_CANCELLED) {
        api_call_fail(call, tagging->failure, "%s", tagging->failure_text);
        return;
    }
    end_edit(tagging);
    tagging->has_parts = false;
    tagging->commit = (struct replica_id){{0}};
    tagging->version = (struct replica_view_version){.kind = REPLICA_VIEW_LATEST};
    start_edit(call, REPLICA_TAG_PART);
}

static void fail_with_answer(struct api_call *call, int code, const uint8_t *result, size_t n)
{
    struct replica_pack_reader reader;
    struct replica_path reason;
    size_t items;
    replica_pack_reader_init(&reader, result, n);
    replica_pack_read_array(&reader, 1, &items);
    if (replica_pack_read_str(&reader, FAILURE_MAX, &reason.text, &reason.size) == 0 && reason.size > 0)
        fail_tagging(call, code, "%.*s", (int)reason.size, reason.text);
    else
        fail_tagging(call, code, "%s", replica_error_text(code));
}

static void reply_tagged(struct api_call *call)
{
    const struct tagging *tagging = call->state;
    const struct replica_tag_totals totals = replica_tag_edit_totals(tagging->edit);
    struct replica_buffer reply;
    char commit[2 * REPLICA_ID_SIZE + 1];
    replica_id_format(&tagging->commit, commit);
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 5);
    api_pack_cstr(&reply, "tag", tagging->name);
    api_pack_cstr(&reply, "source", tagging->source_name);
    api_pack_cstr(&reply, "log_entry", commit);
    api_pack_uint(&reply, "files", totals.files);
    api_pack_uint(&reply, "size", totals.bytes);
    api_call_reply(call, &reply);
}

static void reply_without_cleanup(struct api_call *call, int code)
{
    const struct tagging *tagging = call->state;
    node_log(NODE_LOG_WARNING, "tag_cleanup_failed", "volume=%s tag=%s error=%s", tagging->volume_name,
             tagging->name, replica_error_symbol(code));
    reply_tagged(call);
}

static void fail_edit(struct api_call *call, int code)
{
    const struct tagging *tagging = call->state;
    const char *volume = tagging->volume_name, *name = tagging->name;
    if (code == REPLICA_E_EXISTS)
        fail_tagging(call, code, "the tag %s@%s already exists; use the force option to move it", volume,
                     name);
    else if (code == REPLICA_E_NOTFOUND)
        fail_tagging(call, code, "volume %s has no tag \"%s\"; `remora tag %s --list` lists its tags", volume,
                     name, volume);
    else if (code == REPLICA_E_LIMIT)
        fail_tagging(call, REPLICA_E_NOSPACE, "volume %s has %d tags, which is the limit; delete some first",
                     volume, REPLICA_TAGS_MAX);
    else if (code == REPLICA_E_TOOBIG)
        fail_tagging(call, code,
                     "volume %s cannot be tagged: it has a path longer than %zu bytes; shorten that path",
                     volume, REPLICA_PATH_MAX - REPLICA_TAG_ROOT_SIZE - 1);
    else
        fail_tagging(call, code, "the tag %s@%s was not changed: %s", volume, name, replica_error_text(code));
}

/* Committing */

static void build_list(struct api_call *call);
static void commit_list(struct api_call *call);

/* Applies what a majority has committed, but leaves the view at the snapshot that keeps the source's data. */
static void catch_up(struct api_call *call, api_done_fn done)
{
    const struct tagging *tagging = call->state;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELOAD,
                                                .view = tagging->base.id,
                                                .volume = tagging->volume,
                                                .mode = GOSSIP_RELOAD_QUORUM,
                                                .stays = true};
    api_request(call, &request, done, NULL);
}

static int find_current(const struct api_call *call, struct replica_id *ret_tree)
{
    const struct tagging *tagging = call->state;
    const struct replica_volume *volume = gossip_peer_volume(api_peer(call), &tagging->volume);
    if (volume == NULL)
        return REPLICA_E_DELETED;
    return replica_tag_find(replica_volume_map(volume), replica_volume_state(volume)->applied_seq,
                            tagging->name, ret_tree);
}

static void on_refused(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct tagging *tagging = call->state;
    struct replica_id tree, random;
    (void)context;
    if (code != 0) {
        fail_with_answer(call, code, result, n);
        return;
    }
    code = find_current(call, &tree);
    if (code != REPLICA_E_NOTFOUND) {
        fail_edit(call, code == 0 ? REPLICA_E_EXISTS : code);
    } else if (tagging->attempts == ATTEMPTS_MAX) {
        fail_tagging(
            call, REPLICA_E_BUSY,
            "another command is creating the tag %s@%s, or its node stopped while it did; try again, or "
            "override it with the force option",
            tagging->volume_name, tagging->name);
    } else {
        api_random_id(&random);
        api_call_later(call,
                       1 + (uint32_t)(replica_u64_decode(random.bytes) % (DELAY_MS << tagging->attempts++)),
                       commit_list);
    }
}

/* New voters do not know the proposals that the old ones kept, so a rival may have been committed as well. */
static void on_voters_changed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct tagging *tagging = call->state;
    struct replica_id tree;
    (void)context;
    (void)result;
    (void)n;
    if (code == 0 && find_current(call, &tree) == 0 && !replica_id_equal(&tree, &tagging->options.tree))
        fail_edit(call, REPLICA_E_EXISTS);
    else
        build_list(call);
}

static void on_pointer_committed(struct api_call *call, const uint8_t *result, size_t n)
{
    struct tagging *tagging = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &tagging->volume);
    struct replica_pack_reader reader;
    size_t items;
    replica_pack_reader_init(&reader, result, n);
    replica_pack_read_array(&reader, SIZE_MAX, &items);
    replica_pack_skip(&reader); /* the token */
    replica_pack_read_id(&reader, &tagging->commit);
    if (tagging->options.action == REPLICA_TAG_CREATE && volume != NULL &&
        volume->configuration.epoch != tagging->epoch)
        catch_up(call, on_voters_changed);
    else
        build_list(call);
}

static void on_committed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct tagging *tagging = call->state;
    const bool has_pointer = tagging->tree.ops.tag.action != REPLICA_TAG_PART;
    (void)context;
    if (code == 0 && !has_pointer && tagging->options.action != REPLICA_TAG_PART)
        tagging->has_parts = true;
    if (code == 0 && has_pointer)
        on_pointer_committed(call, result, n);
    else if (code == 0)
        build_list(call);
    else if (!replica_id_is_zero(&tagging->commit))
        reply_without_cleanup(call, code);
    else if (code == REPLICA_E_EXISTS)
        catch_up(call, on_refused);
    else if (code == REPLICA_E_INDETERMINATE &&
             !has_pointer) /* Without the pointer, the part has no effect. */
        fail_with_answer(call, REPLICA_E_UNAVAILABLE, NULL, 0);
    else
        fail_with_answer(call, code, result, n);
}

static void commit_list(struct api_call *call)
{
    struct tagging *tagging = call->state;
    struct replica_message *message = &tagging->tree.message;
    message->text[0] = '\0';
    if (tagging->tree.ops.tag.action != REPLICA_TAG_PART && tagging->source_name[0] != '\0')
        snprintf(message->text, sizeof message->text, "from @%s", tagging->source_name);
    if (replica_id_is_zero(&tagging->commit) &&
        node_wall_ms() > tagging->began_ms + REPLICA_TAG_ABANDONED_MS / 2)
        fail_edit(call, REPLICA_E_EXPIRED);
    else
        api_tree_commit(call, on_committed);
}

/* Building */

static int begin_tagging(struct tagging *tagging)
{
    int rv = replica_view_reader_new(tagging->base.picture, &tagging->base.reader);
    if (rv == 0 && tagging->source.picture != NULL)
        rv = replica_view_reader_new(tagging->source.picture, &tagging->source.reader);
    if (rv != 0)
        return rv;
    tagging->options.base = tagging->base.reader;
    if (tagging->options.action == REPLICA_TAG_CREATE || tagging->options.action == REPLICA_TAG_MOVE)
        tagging->options.source =
            tagging->source.reader != NULL ? tagging->source.reader : tagging->base.reader;
    return replica_tag_edit_new(&tagging->options, &tagging->edit);
}

static void run_build(struct api_call *call)
{
    struct tagging *tagging = call->state;
    replica_op_list_close(&tagging->tree.ops);
    tagging->code = tagging->edit == NULL ? begin_tagging(tagging) : 0;
    if (tagging->code != 0)
        return;
    do
        tagging->code = replica_tag_edit_step(tagging->edit, NAMES_PER_STEP, &tagging->tree.ops);
    while (tagging->code == REPLICA_E_AGAIN && !api_call_is_gone(call));
}

static void on_built(struct api_call *call)
{
    const struct tagging *tagging = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &tagging->volume);
    const int code = volume == NULL ? REPLICA_E_DELETED : tagging->code;
    api_call_progress_steps(call, replica_id_is_zero(&tagging->commit) ? tagging->tree.ops.op_count : 1);
    if (code != 0 && !replica_id_is_zero(&tagging->commit))
        reply_without_cleanup(call, code);
    else if (code != 0)
        fail_edit(call, code);
    else if (tagging->tree.ops.op_count == 0 && tagging->failure != 0)
        fail_edit(call, tagging->failure);
    else if (tagging->tree.ops.op_count == 0)
        reply_tagged(call);
    else
        api_feature_require(call, volume, GOSSIP_FEATURE_VERSIONS, commit_list);
}

static void build_list(struct api_call *call)
{
    api_job(call, run_build, on_built);
}

/* Opening the views */

static void open_view(struct api_call *call, struct tag_view *view);

/* One node's wrong clock must not make a tree that is being written look abandoned, so the newest stamp bounds it. */
static uint64_t find_cluster_time(const struct api_call *call)
{
    const struct tagging *tagging = call->state;
    const struct replica_volume *volume = gossip_peer_volume(api_peer(call), &tagging->volume);
    const uint64_t stamped_ms =
        volume == NULL ? 0 : replica_hlc_to_ms(replica_volume_state(volume)->hlc_high);
    return stamped_ms < tagging->began_ms ? stamped_ms : tagging->began_ms;
}

static int note_newest(void *context, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    const struct replica_stamp stamp = replica_delta_stamp(delta);
    struct replica_stamp *newest = context;
    (void)apply_seq;
    (void)committed;
    if (delta->tag.action != REPLICA_TAG_CATALOG && replica_stamp_compare(&stamp, newest) > 0)
        *newest = stamp;
    return 0;
}

/* A node that has just installed an image has no commits in its log, so the latest state has no name there. */
static void name_source(struct api_call *call, const struct replica_view_options *view)
{
    struct tagging *tagging = call->state;
    struct replica_volume *volume = gossip_peer_volume(api_peer(call), &tagging->volume);
    struct replica_stamp newest = {.hlc = 0};
    if (view->version.kind == REPLICA_VIEW_COMMIT)
        replica_id_format(&view->version.stamp.commit, tagging->source_name);
    else if (view->version.kind != REPLICA_VIEW_LATEST)
        memcpy(tagging->source_name, view->version.text, sizeof tagging->source_name);
    else if (volume != NULL &&
             replica_volume_commits(volume, view->snapshot + 1, RECENT_COMMITS, note_newest, &newest) == 0 &&
             newest.hlc != 0)
        replica_id_format(&newest.commit, tagging->source_name);
    tagging->options.source_name = tagging->source_name;
}

static void on_view_opened(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct tagging *tagging = call->state;
    struct tag_view *view = context;
    const struct replica_view *opened = api_view(call, &view->id);
    if (code != 0) {
        fail_with_answer(call, code, result, n);
        return;
    }
    code = opened == NULL ? REPLICA_E_CANCELLED : replica_view_picture_new(opened, &view->picture);
    if (code == 0 && tagging->options.source_name == NULL && /* The source is opened first. */
        (tagging->options.action == REPLICA_TAG_CREATE || tagging->options.action == REPLICA_TAG_MOVE))
        name_source(call, &replica_view_info(opened)->options);
    if (code != 0) {
        fail_edit(call, code);
    } else if (view == &tagging->source) {
        open_view(call, &tagging->base);
    } else {
        tagging->tree.target = view->id;
        tagging->options.now_ms = find_cluster_time(call);
        build_list(call);
    }
}

static void open_view(struct api_call *call, struct tag_view *view)
{
    const struct tagging *tagging = call->state;
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_OPEN,
        .volume = tagging->volume,
        .mode = GOSSIP_RELOAD_QUORUM,
        .view_options = {
            .volume = tagging->volume, .sub = {"", 0}, .flags = REPLICA_VIEW_PRIVATE, .uid = call->uid}};
    if (view == &tagging->source) {
        request.view_options.version = tagging->version;
        request.view_options.flags |= REPLICA_VIEW_READ_ONLY;
    }
    api_random_id(&view->id);
    api_view_owner_set(call, &view->id);
    request.view_options.id = view->id;
    api_request(call, &request, on_view_opened, view);
}

/* Whether this node may still add to a tree: in another call, or by a commit whose caller has gone. */
static bool is_tagging_elsewhere(const struct api_call *call, const struct replica_id *volume)
{
    struct replica_views *views = gossip_peer_views(api_peer(call));
    for (const struct api_call *other = call->api->calls; other != NULL; other = other->next)
        if (other != call && other->free_state == free_tagging && !other->answered &&
            replica_id_equal(&((const struct tagging *)other->state)->volume, volume))
            return true;
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        if (info->options.flags & REPLICA_VIEW_PRIVATE && info->commit != REPLICA_COMMIT_NONE &&
            replica_id_equal(&info->options.volume, volume))
            return true;
    }
    return false;
}

/* The node is checked before the quorum reload, so that the snapshot has every pointer that its earlier calls committed. */
static void start_edit(struct api_call *call, enum replica_tag_action action)
{
    struct tagging *tagging = call->state;
    struct gossip_member_record self;
    tagging->began_ms = node_wall_ms();
    tagging->options =
        (struct replica_tag_edit_options){.action = action,
                                          .name = action == REPLICA_TAG_PART ? "" : tagging->name,
                                          .list_size = REPLICA_TAG_LIST_SIZE};
    if (!is_tagging_elsewhere(call, &tagging->volume)) {
        gossip_member_self(gossip_peer_member(api_peer(call)), &self);
        tagging->options.idle = self.store;
        tagging->options.idle_ms = tagging->began_ms;
    }
    api_random_id(&tagging->options.tree);
    open_view(call, tagging->version.kind != REPLICA_VIEW_LATEST ? &tagging->source : &tagging->base);
}

static void start_tagging(struct api_call *call, const struct gossip_volume *volume,
                          const struct replica_view_version *version, enum replica_tag_action action)
{
    const bool has_name = action != REPLICA_TAG_PART;
    char message[VERSION_WORD_MESSAGE_MAX];
    struct tagging *tagging;
    const char *name = "";
    size_t n = 0;
    if ((has_name && api_params_get_text(call, "tag", true, &name, &n) != 0) ||
        api_need_map(call, &volume->id) != 0)
        return;
    if (has_name && version_word_check_tag(name, n, message) != 0) {
        api_call_fail(call, REPLICA_E_INVALID, "%s", message);
        return;
    }
    tagging = api_call_new_state(call, sizeof *tagging, free_tagging);
    if (tagging == NULL)
        return;
    tagging->call = call;
    tagging->volume = volume->id;
    tagging->version = *version;
    tagging->epoch = volume->configuration.epoch;
    memcpy(tagging->volume_name, volume->name, sizeof tagging->volume_name);
    memcpy(tagging->name, name, n);
    start_edit(call, action);
}

void api_tag_edit_create(struct api_call *call)
{
    struct replica_view_version version;
    const struct gossip_volume *volume;
    bool force = false;
    if (api_params_get_version(call, "name", &volume, &version) == 0 &&
        api_params_get_bool(call, "force", &force) == 0)
        start_tagging(call, volume, &version, force ? REPLICA_TAG_MOVE : REPLICA_TAG_CREATE);
}

void api_tag_edit_delete(struct api_call *call)
{
    const struct replica_view_version latest = {.kind = REPLICA_VIEW_LATEST};
    const struct gossip_volume *volume;
    if (api_params_get_volume(call, "name", &volume) == 0)
        start_tagging(call, volume, &latest, REPLICA_TAG_DELETE);
}

void api_tag_edit_collect(struct api_call *call)
{
    const struct replica_view_version latest = {.kind = REPLICA_VIEW_LATEST};
    const struct gossip_volume *volume;
    if (api_params_get_volume(call, "name", &volume) == 0)
        start_tagging(call, volume, &latest, REPLICA_TAG_PART);
}
