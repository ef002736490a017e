/* volume.changes: which paths a commit changed, and how. Its list of changes may be large, and is read on a
 * worker. */
#include "services/api/methods.h"

#include "replica/delta.h"
#include "replica/volume.h"

#include <assert.h>
#include <stdlib.h>

#define CHANGES_MAX 1000

struct changes {
    struct replica_id volume;
    uint64_t seq;
    uint64_t from, limit; /* of those that are told: the first, and how many */
    struct replica_contents *contents;
    struct replica_delta list; /* of the commit only where its changes are: in ops, or in a content */
    struct replica_buffer ops, fetched;
    bool found, asked; /* asked: others were, for the content */
    /* of the worker */
    int code;
    uint64_t seen;
    size_t n;
    bool more;
    struct replica_buffer items;
};

static void free_changes(void *state)
{
    struct changes *changes = state;
    replica_buffer_close(&changes->ops);
    replica_buffer_close(&changes->fetched);
    replica_buffer_close(&changes->items);
    free(changes);
}

/* A name of a file with several is told as a file; its size belongs to the file, not to the name. */
static int pack_change(void *context, const struct replica_op *op)
{
    struct changes *changes = context;
    bool is_file = !op->tombstone && op->entry.kind == REPLICA_KIND_FILE;
    bool was_file =
        op->tombstone && op->entry.kind != REPLICA_KIND_DIRECTORY; /* or what else is no directory */
    if (op->target != REPLICA_TARGET_PATH || replica_tag_is_reserved(op->path) ||
        changes->seen++ < changes->from)
        return 0;
    if (changes->n == changes->limit || changes->items.size > API_REPLY_MAX) {
        changes->more = true;
        return 1;
    }
    changes->n++;
    replica_pack_map(&changes->items, 5);
    api_pack_key(&changes->items, "path");
    replica_pack_str(&changes->items, op->path.text, op->path.size);
    api_pack_cstr(&changes->items, "kind", was_file ? "" : api_entry_kind_name(op->entry.kind));
    api_pack_uint(&changes->items, "size", is_file ? op->entry.size : 0);
    api_pack_bool(&changes->items, "deleted", op->tombstone);
    api_pack_bool(&changes->items, "replaced", op->base.hlc != 0);
    return 0;
}

static void run_changes(struct api_call *call)
{
    struct changes *changes = call->state;
    const uint8_t *ops;
    size_t n;
    changes->code = replica_delta_ops(&changes->list, changes->contents, &changes->fetched, &ops, &n);
    if (changes->code == 0)
        changes->code = replica_ops_each(ops, n, pack_change, changes);
}

static void on_fetched(struct api_call *call, void *context, int code, const uint8_t *result, size_t n);

static void reply_changes(struct api_call *call)
{
    struct changes *changes = call->state;
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH, .volume = changes->volume};
    struct replica_buffer reply;
    if (changes->code == REPLICA_E_ABSENT && !changes->asked) {
        changes->asked = true;
        request.content = changes->list.ops_content;
        api_request(call, &request, on_fetched, NULL);
        return;
    }
    if (changes->code < 0) {
        api_call_fail(call, changes->code, "the changes of this commit cannot be read: %s",
                      replica_error_text(changes->code));
        return;
    }
    assert(changes->n <= changes->limit);
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 2);
    api_pack_key(&reply, "changes");
    replica_pack_array(&reply, changes->n);
    replica_buffer_append(&reply, changes->items.data, changes->items.size);
    api_pack_bool(&reply, "more", changes->more);
    reply.failed = reply.failed || changes->items.failed;
    api_call_reply(call, &reply);
}

static void on_fetched(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    if (code != 0)
        api_call_fail_answer(call, "the changes of this commit are not on this node", code, result, n);
    else
        api_job(call, run_changes, reply_changes);
}

static int visit_commit(void *context, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    struct changes *changes = context;
    if (!committed || apply_seq != changes->seq)
        return 1;
    changes->found = true;
    changes->list.ops_content = delta->ops_content;
    if (delta->ops != NULL) {
        changes->code = replica_buffer_append(&changes->ops, delta->ops, delta->ops_size);
        changes->list.ops = changes->ops.data;
        changes->list.ops_size = changes->ops.size;
    }
    return 1;
}

void api_volume_changes(struct api_call *call)
{
    const struct gossip_volume *volume;
    struct replica_volume *replica;
    struct changes *changes;
    int code;
    if (api_params_get_volume(call, "name", &volume) != 0)
        return;
    changes = api_call_new_state(call, sizeof *changes, free_changes);
    if (changes == NULL)
        return;
    changes->volume = volume->id;
    changes->limit = CHANGES_MAX;
    changes->contents = api_contents(call);
    if (api_params_get_uint(call, "seq", true, UINT64_MAX - 1, &changes->seq) != 0 ||
        api_params_get_uint(call, "from", false, UINT64_MAX, &changes->from) != 0 ||
        api_params_get_uint(call, "limit", false, CHANGES_MAX, &changes->limit) != 0)
        return;
    replica = gossip_peer_volume(api_peer(call), &volume->id);
    code = replica == NULL ? 0 : replica_volume_commits(replica, changes->seq + 1, 1, visit_commit, changes);
    if (code < 0 || changes->code != 0)
        api_call_fail(call, code < 0 ? code : changes->code, NULL);
    else if (!changes->found)
        api_call_fail(call, REPLICA_E_NOTFOUND,
                      "the log of this node has no commit %llu of this volume any more",
                      (unsigned long long)changes->seq);
    else
        api_job(call, run_changes, reply_changes);
}
