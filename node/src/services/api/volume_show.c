/* volume.show: a commit by its id or by a time, and a page of the paths that it changed. Unlike volume.changes it does not
 * need the commit in this node's log: the peer finds it in the history, here or on a voter (gossip/src/volume/quorum/reader/quorum_cut.h). */
#include "services/api/methods.h"

#include "replica/cut.h"
#include "replica/hlc.h"
#include "replica/slice.h"
#include "services/api/message.h"

static const char *kind_of(const struct replica_version *version)
{
    return version->tombstone && version->entry.kind != REPLICA_KIND_DIRECTORY
               ? ""
               : api_entry_kind_name(version->entry.kind);
}

/* Of the records of a tag, only its pointer is shown, under the tag's name. */
static int pack_change(void *context, const struct replica_target_name *name,
                       const struct replica_version *version)
{
    struct api_pack *page = context;
    struct replica_path path = name->path;
    const bool is_tag = replica_tag_of_pointer(name->path, &path);
    if (!is_tag && replica_tag_is_reserved(name->path))
        return 0;
    api_pack_map(page, NULL);
    api_pack_str(page, "path", path.text, path.size);
    api_pack_cstr(page, "kind", is_tag ? "tag" : kind_of(version));
    api_pack_uint(page, "size",
                  !version->tombstone && version->entry.kind == REPLICA_KIND_FILE ? version->entry.size : 0);
    api_pack_bool(page, "deleted", version->tombstone);
    api_pack_bool(page, "replaced", version->base.hlc != 0);
    api_pack_end(page);
    return 0;
}

static void reply_page(struct api_call *call, const struct replica_cut *cut)
{
    const struct replica_cut_commit *commit = &cut->newest;
    char id[33];
    replica_id_format(&commit->stamp.commit, id);
    api_pack_cstr(&call->result, "commit", id);
    api_pack_uint(&call->result, "time_ms", commit->time_ms);
    api_pack_uint(&call->result, "stamp_ms", replica_hlc_to_ms(commit->stamp.hlc));
    api_pack_store_name(&call->result, "node", gossip_peer_member(api_peer(call)), &commit->node);
    api_message_pack_user(&call->result, &commit->message.user);
    api_pack_cstr(&call->result, "message", commit->message.text);
    api_pack_uint(&call->result, "paths", commit->op_count);
    api_pack_uint(&call->result, "bytes", commit->byte_count);
    api_pack_page(&call->result, "changes", &call->page);
    if (api_pack_has(&call->result, "next", cut->phase != REPLICA_CUT_DONE))
        api_pack_bin(&call->result, "next", cut->position, cut->position_n);
    api_call_reply(call);
}

/* For a release, the peer's answer is an empty cut of a tree, followed by the release's snapshot. */
static void reply_release(struct api_call *call)
{
    const size_t head = sizeof(struct replica_cut);
    const struct replica_slice_snapshot found =
        GOSSIP_ANSWER(struct replica_slice_snapshot, call->answer + head, call->answer_n - head);
    api_pack_cstr(&call->result, "release", found.tag);
    api_pack_cstr(&call->result, "tag", found.release.tag);
    api_pack_cstr(&call->result, "source", found.release.source);
    reply_page(call,
               &(struct replica_cut){.phase = REPLICA_CUT_DONE,
                                     .newest = {.stamp = found.release.stamp,
                                                .time_ms = replica_hlc_to_ms(found.release.stamp.hlc)}});
}

void api_volume_show(struct api_call *call)
{
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_SHOW, .view_options = {.volume = call->volume_id, .version = call->version}};
    const uint8_t *after = (const uint8_t *)"";
    bool local = false;
    size_t n = 0;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("local", &local),
                       API_BIN("after", &after, &n, .max = REPLICA_CUT_POSITION_MAX,
                               .must_be = "the `next` of the previous page")) != 0)
            return;
        if (!replica_view_is_cut(&request.view_options)) {
            api_call_fail(
                call, REPLICA_E_INVALID,
                "give a commit id of at least 4 hex digits, or a time, as in %s@8c1f03; `remora log "
                "%s` lists the commits",
                call->volume_name, call->volume_name);
            return;
        }
        request.path = (struct replica_path){(const char *)after, n};
        request.mode = local ? GOSSIP_RELOAD_LOCAL : GOSSIP_RELOAD_QUORUM;
        API_AWAIT(call, api_request_need(call, &request, NULL));
        const struct replica_cut cut = API_ANSWER(call, struct replica_cut);
        if (cut.goal == REPLICA_CUT_TREE) {
            reply_release(call);
            return;
        }
        call->code = replica_cut_part_each(call->answer + sizeof cut, call->answer_n - sizeof cut,
                                           pack_change, &call->page);
        if (call->code == 0)
            reply_page(call, &cut);
        else
            api_call_fail(call, call->code, NULL);
    }
}
