/* tag.list */
#include "services/api/tag_list.h"

#include "replica/tag_edit.h"
#include "replica/tag_note.h"
#include "replica/tag_store.h"
#include "services/api/methods.h"

#include <string.h>

static int pack_tag(void *context, struct replica_path name, const struct replica_version *version)
{
    struct api_call *call = context;
    const struct replica_tag_totals totals = replica_tag_pointer_totals(&version->entry);
    const struct replica_tag_note note = replica_tag_note_of(&version->entry);
    char commit[2 * REPLICA_ID_SIZE + 1];
    struct replica_id tree;
    if (!replica_tag_name_is_valid(name) || !replica_tag_pointer_read(&version->entry, &tree))
        return 0;
    replica_id_format(&version->stamp.commit, commit);
    api_pack_map(&call->page, NULL);
    api_pack_str(&call->page, "tag", name.text, name.size);
    api_pack_cstr(&call->page, "source", note.source);
    api_pack_cstr(&call->page, "log_entry", commit);
    api_pack_uint(&call->page, "time_ms", version->time_ms);
    api_pack_store_name(&call->page, "node", gossip_peer_member(api_peer(call)), &version->node);
    api_pack_uint(&call->page, "files", totals.files);
    api_pack_uint(&call->page, "size", totals.bytes);
    api_pack_bool(&call->page, "shared", replica_tag_store_generation(&tree) != 0);
    api_pack_end(&call->page);
    return 0;
}

void api_tag_list(struct api_call *call)
{
    const struct replica_volume *volume = api_call_replica(call);
    const struct replica_path dir = {REPLICA_TAG_POINTERS, strlen(REPLICA_TAG_POINTERS)};
    char after[REPLICA_TAG_NAME_MAX + 1] = "";
    size_t reads = 0;
    bool more = false;
    API_TASK (call) {
        if (api_params_await_map(call, &call->volume_id) != 0)
            return;
        API_AWAIT(call, api_volume_refresh_newest(call));
        if (API_PARAMS(call, API_NAME("after", after, sizeof after)) != 0 ||
            api_need_map(call, &call->volume_id) != 0)
            return;
        call->code = replica_map_list(
            replica_volume_map(volume), dir, (struct replica_path){after, strlen(after)},
            replica_volume_state(volume)->applied_seq, API_ENTRIES_MAX, &reads, &more, pack_tag, call);
        if (call->code != 0 && call->code != REPLICA_E_NOTFOUND)
            api_call_fail(call, call->code, "the tags cannot be read: %s", replica_error_text(call->code));
        else
            api_call_reply_page(call, "tags", more);
    }
}

static int add_inodes(void *context, struct replica_path name, const struct replica_version *version)
{
    (void)name;
    *(uint64_t *)context += replica_tag_note_of(&version->entry).inodes;
    return 0;
}

uint64_t api_tag_list_count_inodes(const struct replica_volume *volume)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    const struct replica_path dir = {REPLICA_TAG_POINTERS, strlen(REPLICA_TAG_POINTERS)};
    uint64_t inodes = 0;
    size_t reads = 0;
    bool more;
    if (state->map_lost)
        return 0;
    if (!state->is_lean &&
        replica_map_children(replica_volume_map(volume), dir, state->applied_seq, &inodes) == 0)
        return inodes + state->totals.trees.inodes;
    (void)replica_map_list(replica_volume_map(volume), dir, (struct replica_path){"", 0}, state->applied_seq,
                           REPLICA_TAGS_MAX, &reads, &more, add_inodes, &inodes);
    return inodes;
}
