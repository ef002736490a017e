#include "services/followers/followers.h"

#include "daemon/shell/node_service.h"
#include "replica/tag.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#define REPEAT_MS  250
#define SILENCE_MS 2000 /* The caller polls again, so a slow node only delays the result. */

enum { FOLLOWERS_ASK = 1, FOLLOWERS_REPORT };

void followers_code_question(struct replica_codec *c, struct followers_question *question)
{
    replica_codec_begin(c);
    replica_codec_id(c, &question->id);
    replica_codec_bytes(c, question->tag.bytes, sizeof question->tag.bytes);
    replica_codec_id(c, &question->tree);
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

static bool follows(const struct node_mount_info *mount, const struct replica_view_options *view,
                    const struct replica_hash *tag)
{
    if (mount->follow == NODE_MOUNT_FOLLOW_OFF || view->version.kind != REPLICA_VIEW_TAG)
        return false;
    const struct replica_hash followed = hash_tag(&view->volume, view->version.text);
    return memcmp(&followed, tag, sizeof followed) == 0;
}

/* A mount's problem may date from an earlier version, so warming takes precedence. */
static enum followers_state state_of(const struct node_mount_info *mount,
                                     const struct replica_view_options *view, const struct replica_id *tree)
{
    struct replica_id shown;
    struct replica_path below;
    if (replica_tag_of_tree(view->sub, &shown, &below) && replica_id_equal(&shown, tree))
        return FOLLOWERS_SWITCHED;
    if (view->flags & REPLICA_VIEW_HELD)
        return FOLLOWERS_HELD;
    if (mount->is_warming)
        return FOLLOWERS_WARMING;
    return mount->follow_problem[0] != '\0' ? FOLLOWERS_STALLED : FOLLOWERS_BEHIND;
}

static void count_mount(struct followers_report *report, const struct node_mount_info *mount,
                        enum followers_state state)
{
    report->switched += state == FOLLOWERS_SWITCHED;
    report->pending += state != FOLLOWERS_SWITCHED;
    if (state <= report->state)
        return;
    report->state = state;
    snprintf(report->path, sizeof report->path, "%s", mount->path);
    snprintf(report->problem, sizeof report->problem, "%s",
             state == FOLLOWERS_STALLED ? mount->follow_problem : "");
}

static void answer(struct node *node, const struct gossip_principal *from,
                   const struct followers_question *question)
{
    const struct gossip_peer *peer = node_get_peer(node);
    struct followers_report report = {.id = question->id};
    struct replica_buffer payload = {0};
    struct node_mount_info mount;
    for (size_t i = 0; node_mounts_at(node_get_mounts(node), i, &mount); i++) {
        const struct replica_view *view = replica_view_find(gossip_peer_views(peer), &mount.view);
        if (view != NULL && follows(&mount, &replica_view_info(view)->options, &question->tag) &&
            gossip_rpc_permits(gossip_peer_rpc(peer), from, &mount.volume, GOSSIP_RPC_MAY_WRITE))
            count_mount(&report, &mount,
                        state_of(&mount, &replica_view_info(view)->options, &question->tree));
    }
    REPLICA_ENCODE(&payload, followers_code_report, &report);
    if (!payload.failed)
        node_wire_tell(node, &from->store, NODE_MODULE_FOLLOWERS, FOLLOWERS_REPORT, &payload);
    replica_buffer_close(&payload);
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

static const struct gossip_rpc_kind ASK = {.module = NODE_MODULE_FOLLOWERS,
                                           .type = FOLLOWERS_ASK,
                                           .audience = GOSSIP_RPC_MEMBERS,
                                           .features = GOSSIP_FEATURE_LIFETIMES,
                                           .repeat_ms = REPEAT_MS,
                                           .encode = encode_question};

int followers_poll_start(struct node *node, struct followers_poll *poll, const struct replica_id *volume,
                         const char *tag, const struct replica_id *tree)
{
    poll->question = (struct followers_question){.tag = hash_tag(volume, tag), .tree = *tree};
    randombytes_buf(&poll->question.id, sizeof poll->question.id);
    poll->call = (struct gossip_rpc_call){
        .kind = &ASK, .context = poll, .id = poll->question.id, .volume = *volume, .silence_ms = SILENCE_MS};
    return gossip_rpc_start(gossip_peer_rpc(node_get_peer(node)), &poll->call);
}

/* A node that may not read the volume has no mount of it, whatever it claims. */
static void take_report(struct node *node, const struct gossip_principal *from,
                        struct followers_report *report)
{
    const struct gossip_rpc *rpc = gossip_peer_rpc(node_get_peer(node));
    struct gossip_rpc_call *call = gossip_rpc_match(rpc, &ASK, report->id, &from->store);
    if (call == NULL)
        return;
    if (!gossip_rpc_permits(rpc, from, &call->volume, GOSSIP_RPC_MAY_READ))
        *report = (struct followers_report){0};
    (void)gossip_rpc_accept_copy(call, &from->store, report,
                                 sizeof *report); /* Without memory, the node counts as silent. */
}

static void receive(void *node, const struct gossip_message *message)
{
    struct followers_question question;
    struct followers_report report;
    if (message->from->role == GOSSIP_ROLE_CLIENT)
        return;
    if (message->type == FOLLOWERS_ASK &&
        REPLICA_DECODE(message->payload, message->size, followers_code_question, &question) == 0)
        answer(node, message->from, &question);
    else if (message->type == FOLLOWERS_REPORT &&
             REPLICA_DECODE(message->payload, message->size, followers_code_report, &report) == 0)
        take_report(node, message->from, &report);
}

const struct node_service NODE_FOLLOWERS_SERVICE = {.module = NODE_MODULE_FOLLOWERS, .receive = receive};
