/* volume.show: a commit by its id or by a time, and a page of the paths that it changed. Unlike volume.changes it does not
 * need the commit in this node's log: the peer finds it in the history, here or on a voter (gossip/src/volume/quorum/quorum_cut.h). */
#include "services/api/methods.h"

#include "replica/cut.h"
#include "replica/hlc.h"
#include "services/api/message.h"

struct page {
    struct replica_buffer items;
    size_t n;
};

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
    struct page *page = context;
    struct replica_path path = name->path;
    const bool is_tag = replica_tag_of_pointer(name->path, &path);
    if (!is_tag && replica_tag_is_reserved(name->path))
        return 0;
    page->n++;
    replica_pack_map(&page->items, 5);
    api_pack_key(&page->items, "path");
    replica_pack_str(&page->items, path.text, path.size);
    api_pack_cstr(&page->items, "kind", is_tag ? "tag" : kind_of(version));
    api_pack_uint(&page->items, "size",
                  !version->tombstone && version->entry.kind == REPLICA_KIND_FILE ? version->entry.size : 0);
    api_pack_bool(&page->items, "deleted", version->tombstone);
    api_pack_bool(&page->items, "replaced", version->base.hlc != 0);
    return 0;
}

static void reply_page(struct api_call *call, const struct replica_cut *cut, const struct page *page)
{
    const struct replica_cut_commit *commit = &cut->newest;
    struct replica_buffer reply;
    char id[33];
    replica_id_format(&commit->stamp.commit, id);
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 11);
    api_pack_cstr(&reply, "commit", id);
    api_pack_uint(&reply, "time_ms", commit->time_ms);
    api_pack_uint(&reply, "stamp_ms", replica_hlc_to_ms(commit->stamp.hlc));
    api_pack_key(&reply, "node");
    api_pack_store_name(&reply, gossip_peer_member(api_peer(call)), &commit->node);
    api_message_pack_user(&reply, &commit->message.user);
    api_pack_cstr(&reply, "message", commit->message.text);
    api_pack_uint(&reply, "paths", commit->op_count);
    api_pack_uint(&reply, "bytes", commit->byte_count);
    api_pack_key(&reply, "changes");
    replica_pack_array(&reply, page->n);
    replica_buffer_append(&reply, page->items.data, page->items.size);
    api_pack_key(&reply, "next");
    if (cut->phase == REPLICA_CUT_DONE)
        replica_pack_nil(&reply);
    else
        replica_pack_bin(&reply, cut->position, cut->position_n);
    reply.failed = reply.failed || page->items.failed;
    api_call_reply(call, &reply);
}

static void on_shown(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct replica_pack_reader reader;
    struct page page = {.n = 0};
    struct replica_cut cut;
    const uint8_t *parts;
    size_t items, parts_n;
    (void)context;
    if (!api_call_enter_answer(call, code, result, n, 16, &reader, &items))
        return;
    replica_buffer_init(&page.items);
    replica_cut_read(&reader, &cut);
    code = replica_pack_read_bin(&reader, n, &parts, &parts_n);
    if (code == 0)
        code = replica_cut_part_each(parts, parts_n, pack_change, &page);
    if (code == 0)
        reply_page(call, &cut, &page);
    else
        api_call_fail(call, code, NULL);
    replica_buffer_close(&page.items);
}

static int read_after(struct api_call *call, struct replica_path *ret_after)
{
    struct replica_pack_reader reader;
    const uint8_t *after = (const uint8_t *)"";
    size_t n = 0;
    if (api_params_find(call, "after", &reader) &&
        replica_pack_read_bin(&reader, REPLICA_CUT_POSITION_MAX, &after, &n) != 0) {
        api_call_fail(call, REPLICA_E_INVALID,
                      "volume.show: `after` must be the `next` of the previous page");
        return REPLICA_E_INVALID;
    }
    *ret_after = (struct replica_path){(const char *)after, n};
    return 0;
}

void api_volume_show(struct api_call *call)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_SHOW};
    const struct gossip_volume *volume;
    bool local = false;
    if (api_params_get_version(call, "name", &volume, &request.view_options.version) != 0 ||
        api_params_get_bool(call, "local", &local) != 0 || read_after(call, &request.path) != 0)
        return;
    if (!replica_view_is_cut(&request.view_options)) {
        api_call_fail(call, REPLICA_E_INVALID,
                      "give a commit id of at least 4 hex digits, or a time, as in %s@8c1f03; `remora log "
                      "%s` lists the commits",
                      volume->name, volume->name);
        return;
    }
    request.view_options.volume = volume->id;
    request.mode = local ? GOSSIP_RELOAD_LOCAL : GOSSIP_RELOAD_QUORUM;
    api_request(call, &request, on_shown, NULL);
}
