/* tag.list */
#include "services/api/tag_list.h"

#include "replica/tag_edit.h"
#include "replica/tag_note.h"
#include "services/api/methods.h"

#include <string.h>

struct tag_page {
    struct api_call *call;
    struct replica_buffer items;
    size_t n;
};

static int pack_tag(void *context, struct replica_path name, const struct replica_version *version)
{
    struct tag_page *page = context;
    const struct replica_tag_totals totals = replica_tag_pointer_totals(&version->entry);
    const struct replica_tag_note note = replica_tag_note_of(&version->entry);
    char commit[2 * REPLICA_ID_SIZE + 1];
    struct replica_id tree;
    if (!replica_tag_name_is_valid(name) || !replica_tag_pointer_read(&version->entry, &tree))
        return 0;
    replica_id_format(&version->stamp.commit, commit);
    replica_pack_map(&page->items, 7);
    api_pack_key(&page->items, "tag");
    replica_pack_str(&page->items, name.text, name.size);
    api_pack_cstr(&page->items, "source", note.source);
    api_pack_cstr(&page->items, "log_entry", commit);
    api_pack_uint(&page->items, "time_ms", version->time_ms);
    api_pack_key(&page->items, "node");
    api_pack_store_name(&page->items, gossip_peer_member(api_peer(page->call)), &version->node);
    api_pack_uint(&page->items, "files", totals.files);
    api_pack_uint(&page->items, "size", totals.bytes);
    page->n++;
    return 0;
}

static void reply_tags(struct api_call *call, int code)
{
    const struct replica_volume *volume = gossip_peer_volume(api_peer(call), api_volume_refresh_of(call));
    const struct replica_path dir = {REPLICA_TAG_POINTERS, strlen(REPLICA_TAG_POINTERS)};
    char after[REPLICA_TAG_NAME_MAX + 1] = "";
    struct tag_page page = {.call = call};
    struct replica_buffer reply;
    size_t reads = 0;
    bool more = false;
    if (code != 0 || volume == NULL) {
        api_volume_refresh_fail(call, code);
        return;
    }
    if (api_params_get_name(call, "after", false, after, sizeof after) != 0 ||
        api_need_map(call, api_volume_refresh_of(call)) != 0)
        return;
    code = replica_map_list(replica_volume_map(volume), dir, (struct replica_path){after, strlen(after)},
                            replica_volume_state(volume)->applied_seq, API_ENTRIES_MAX, &reads, &more,
                            pack_tag, &page);
    if (code != 0 && code != REPLICA_E_NOTFOUND) {
        api_call_fail(call, code, "the tags cannot be read: %s", replica_error_text(code));
    } else {
        api_call_reply_begin(call, &reply);
        replica_pack_map(&reply, 2);
        api_pack_key(&reply, "tags");
        replica_pack_array(&reply, page.n);
        replica_buffer_append(&reply, page.items.data, page.items.size);
        api_pack_bool(&reply, "more", more);
        reply.failed = reply.failed || page.items.failed;
        api_call_reply(call, &reply);
    }
    replica_buffer_close(&page.items);
}

void api_tag_list(struct api_call *call)
{
    api_volume_refresh_newest(call, reply_tags);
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
    if (!state->map_lost)
        (void)replica_map_list(replica_volume_map(volume), dir, (struct replica_path){"", 0},
                               state->applied_seq, REPLICA_TAGS_MAX, &reads, &more, add_inodes, &inodes);
    return inodes;
}
