#include "gossip/followers.h"

#include "replica/tag.h"

#include <stdio.h>
#include <string.h>

#define REPEAT_MS  250
#define SILENCE_MS 2000 /* The caller polls again, so a slow node only delays the result. */

void followers_code_question(struct replica_codec *c, struct followers_question *question)
{
    replica_codec_begin(c);
    replica_codec_id(c, &question->id);
    replica_codec_bytes(c, question->tag.bytes, sizeof question->tag.bytes);
    replica_codec_id(c, &question->tree);
    if (replica_codec_has_more(c, question->commits.n > 0 || question->commits.since > 0))
        replica_codec_vector(c, &question->commits);
    replica_codec_end(c);
}

void followers_code_report(struct replica_codec *c, struct followers_report *report)
{
    replica_codec_begin(c);
    replica_codec_id(c, &report->id);
    replica_codec_uint(c, &report->switched, REPLICA_VIEWS_MAX);
    replica_codec_uint(c, &report->pending, REPLICA_VIEWS_MAX);
    replica_codec_uint(c, &report->state, FOLLOWERS_STALLED);
    replica_codec_text(c, report->path, sizeof report->path);
    replica_codec_text(c, report->problem, sizeof report->problem);
    if (replica_codec_has_more(c, report->has_fixed)) {
        replica_codec_bool(c, &report->has_fixed);
        replica_codec_uint(c, &report->fixed, REPLICA_VIEWS_MAX);
        replica_codec_text(c, report->fixed_path, sizeof report->fixed_path);
    }
    replica_codec_end(c);
}

static struct replica_hash hash_tag(const struct replica_id *volume, const char *tag)
{
    uint8_t bytes[REPLICA_ID_SIZE + REPLICA_TAG_NAME_MAX];
    const size_t n = strnlen(tag, REPLICA_TAG_NAME_MAX);
    struct replica_hash hash;
    memcpy(bytes, volume->bytes, REPLICA_ID_SIZE);
    memcpy(bytes + REPLICA_ID_SIZE, tag, n);
    replica_merkle_hash_bytes(bytes, REPLICA_ID_SIZE + n, &hash);
    return hash;
}

/* Answering */

static bool follows(const struct replica_view_options *view, const struct replica_hash *tag)
{
    if (replica_view_is_cut(view) ||
        (view->flags & REPLICA_VIEW_SHARED) != 0) /* A shared mount refreshes by itself. */
        return false;
    const struct replica_hash followed = hash_tag(&view->volume, view->version.text);
    return memcmp(&followed, tag, sizeof followed) == 0;
}

static bool has_switched(const struct followers_mount *mount, const struct replica_view_options *view,
                         const struct followers_question *question)
{
    struct replica_id shown;
    struct replica_path below;
    if (replica_tag_of_tree(view->sub, &shown, &below))
        return replica_id_equal(&shown, &question->tree);
    return replica_vector_covers(&view->vector, &question->commits) ||
           (mount->applied != NULL && replica_vector_covers(mount->applied, &question->commits));
}

/* A mount's problem may date from an earlier version, so warming takes precedence. */
static enum followers_state state_of(const struct followers_mount *mount,
                                     const struct replica_view_options *view,
                                     const struct followers_question *question)
{
    if (has_switched(mount, view, question) && !mount->lacks_data)
        return FOLLOWERS_SWITCHED;
    if (view->flags & REPLICA_VIEW_HELD)
        return FOLLOWERS_HELD;
    if (mount->is_warming)
        return FOLLOWERS_WARMING;
    return mount->problem[0] != '\0' ? FOLLOWERS_STALLED : FOLLOWERS_BEHIND;
}

static void count_mount(struct followers_report *report, const struct followers_mount *mount,
                        enum followers_state state)
{
    if (mount->is_fixed) {
        report->has_fixed = true;
        report->fixed++;
        snprintf(report->fixed_path, sizeof report->fixed_path, "%s", mount->path);
        return;
    }
    report->switched += state == FOLLOWERS_SWITCHED;
    report->pending += state != FOLLOWERS_SWITCHED;
    if (state <= report->state)
        return;
    report->state = state;
    snprintf(report->path, sizeof report->path, "%s", mount->path);
    snprintf(report->problem, sizeof report->problem, "%s", state == FOLLOWERS_STALLED ? mount->problem : "");
}

static int receive_question(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct gossip_followers *followers = context;
    struct followers_question question = {0};
    struct followers_mount mount;
    if (REPLICA_DECODE(message->payload, message->size, followers_code_question, &question) != 0)
        return REPLICA_E_MALFORMED;
    struct followers_report report = {.id = question.id, .has_fixed = replica_id_is_zero(&question.tree)};
    for (size_t cursor = 0; followers->next_mount(followers->context, &cursor, &mount);) {
        const struct replica_view *view = replica_view_find(followers->views, &mount.view);
        const struct replica_view_options *options = view == NULL ? NULL : &replica_view_info(view)->options;
        if (options != NULL && follows(options, &question.tag) &&
            gossip_rpc_permits(followers->rpc, message->from, &options->volume, GOSSIP_RPC_MAY_WRITE))
            count_mount(&report, &mount, state_of(&mount, options, &question));
    }
    GOSSIP_RPC_SEND(update, &message->from->store, GOSSIP_MODULE_REPLICATION, GOSSIP_FOLLOWERS_REPORT,
                    followers_code_report, &report, false);
    return 0;
}

/* Asking */

static bool encode_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                            struct replica_buffer *out)
{
    struct followers_poll *poll = call->context;
    (void)to;
    REPLICA_ENCODE(out, followers_code_question, &poll->question);
    return true;
}

static const struct gossip_rpc_kind ASK = {.module = GOSSIP_MODULE_REPLICATION,
                                           .type = GOSSIP_FOLLOWERS_ASK,
                                           .audience = GOSSIP_RPC_MEMBERS,
                                           .skips_offline = true,
                                           .repeat_ms = REPEAT_MS,
                                           .encode = encode_question};

int gossip_followers_poll(struct gossip_rpc *rpc, struct followers_poll *poll, const struct replica_id *id,
                          const struct replica_id *volume, const char *tag, const struct replica_id *tree)
{
    poll->question = (struct followers_question){
        .id = *id, .tag = hash_tag(volume, tag), .tree = *tree, .commits = poll->question.commits};
    poll->call = (struct gossip_rpc_call){
        .kind = &ASK, .context = poll, .id = *id, .volume = *volume, .silence_ms = SILENCE_MS};
    return gossip_rpc_start(rpc, &poll->call);
}

/* A node that may not read the volume has no mount of it, whatever it claims. */
static int receive_report(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct gossip_followers *followers = context;
    struct followers_report report = {0};
    (void)update;
    if (REPLICA_DECODE(message->payload, message->size, followers_code_report, &report) != 0)
        return REPLICA_E_MALFORMED;
    struct gossip_rpc_call *call = gossip_rpc_match(followers->rpc, &ASK, report.id, &message->from->store);
    if (call == NULL)
        return 0;
    if (!gossip_rpc_permits(followers->rpc, message->from, &call->volume, GOSSIP_RPC_MAY_READ))
        report = (struct followers_report){.has_fixed = true};
    return gossip_rpc_accept_copy(call, &message->from->store, &report, sizeof report);
}

static const struct gossip_rpc_handler HANDLERS[] = {
    {GOSSIP_MODULE_REPLICATION, GOSSIP_FOLLOWERS_ASK, .receive = receive_question, .survives_failure = true},
    {GOSSIP_MODULE_REPLICATION, GOSSIP_FOLLOWERS_REPORT, .receive = receive_report, .survives_failure = true},
    {0},
};

void gossip_followers_serve(struct gossip_followers *followers)
{
    gossip_rpc_serve(followers->rpc, HANDLERS, followers);
}
