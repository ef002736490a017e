#include "services/api/view_copies.h"

#include "replica/view_copies.h"
#include "replica/view_unseen.h"

struct packing {
    struct api_pack *out;
    size_t n;
};

static void pack_copy(void *context, const struct replica_view_copy *copy)
{
    struct packing *packing = context;

    if (packing->n++ == 0)
        api_pack_list(packing->out, "conflicts");

    api_pack_map(packing->out, NULL);
    api_pack_str(packing->out, "path", copy->path.text, copy->path.size);
    api_pack_str(packing->out, "copy", copy->copy.text, copy->copy.size);
    api_pack_bool(packing->out, "in_place", copy->is_in_place);
    api_pack_end(packing->out);
}

/* After an error of the store, the list is shorter. */
void api_view_copies_pack(struct api_pack *out, const struct replica_view *view, uint64_t generation)
{
    struct packing packing = {.out = out};

    (void)replica_view_copies_each(view, generation, pack_copy, &packing);
    if (packing.n > 0)
        api_pack_end(out);
}

struct telling {
    struct api_call *call;
    int code;
};

static void fail_if_in_place(void *context, const struct replica_view_copy *copy)
{
    struct telling *telling = context;

    if (telling->code != 0 || !copy->is_in_place)
        return;

    telling->code = api_call_fail(
        telling->call, REPLICA_E_CONFLICT,
        "another writer has changed /%.*s, so this version was committed as /%.*s; the other changes were "
        "committed as usual: close the file, reload, and repeat the change",
        (int)copy->path.size, copy->path.text, (int)copy->copy.size, copy->copy.text);
}

int api_view_copies_tell(struct api_call *call, struct replica_view *view)
{
    const uint64_t generation = replica_view_copies_tell(view);
    struct telling telling = {.call = call};

    (void)replica_view_copies_each(view, generation, fail_if_in_place, &telling);
    if (telling.code == 0)
        api_view_copies_pack(&call->result, view, generation);
    return telling.code;
}

void api_view_copies_tell_losses(struct api_call *call, const struct replica_id *id)
{
    struct replica_view *view = replica_view_find(gossip_peer_views(api_peer(call)), id);

    struct replica_buffer *lost = api_pack_value(&call->result, "lost");
    if (!node_lost_report(api_node(call->api), id, lost))
        replica_pack_array(lost, 0);

    struct replica_buffer *unseen = api_pack_value(&call->result, "unseen");
    if (view != NULL)
        replica_view_unseen_report(view, unseen);
    else
        replica_pack_array(unseen, 0);
}
