/* The reply of view.reload. The peer lists the changed paths from the log; if a tag has moved, they come from a comparison of
 * its two trees. */
#include "replica/view_partial.h"
#include "replica/view_reader.h"
#include "replica/view_sub.h"
#include "replica/volume.h"
#include "services/api/fs.h"
#include "services/api/methods.h"
#include "services/api/span.h"

#include <stdlib.h>

#define CHANGED_MAX 1000 /* as for the peer's list */

struct reloaded {
    struct api_span span; /* Its path is the view's sub-path. */
    bool more;
};

static void free_reloaded(void *state)
{
    struct reloaded *reloaded = state;
    api_span_close(&reloaded->span);
    free(reloaded);
}

static int add_path(void *context, const struct replica_tree_change *change)
{
    struct api_pack *paths = context;
    if (change->path.size == 0)
        return 0;
    if (api_pack_is_full(paths, CHANGED_MAX))
        return REPLICA_E_TOOBIG;
    api_pack_str(paths, NULL, change->path.text, change->path.size);
    return 0;
}

static bool is_never_full(void *context)
{
    (void)context;
    return false;
}

/* The reload has happened, so an error only makes the list incomplete. */
static int run_compare(struct api_call *call)
{
    struct reloaded *reloaded = call->state;
    reloaded->more = api_span_compare(call, &reloaded->span, add_path, is_never_full, &call->page) != 0;
    return 0;
}

static bool open_tag_span(const struct api_call *call, const struct replica_view_options *view,
                          struct api_span *span)
{
    const struct replica_volume *volume = gossip_peer_volume(api_peer(call), &view->volume);
    span->is_tag = true;
    api_fs_path_set(&span->position, "", 0);
    if (span->picture_before != NULL)
        return replica_view_picture_new(api_view(call, &view->id), &span->picture) == 0;
    return view->version.kind == REPLICA_VIEW_TAG && volume != NULL &&
           span->before.apply_seq >= replica_volume_state(volume)->swept_seq &&
           api_span_find_tag(volume, view->version.text, span->before.apply_seq, &span->before) == 0 &&
           api_span_find_tag(volume, view->version.text, span->after.apply_seq, &span->after) == 0 &&
           !replica_id_is_zero(&span->before.tree) && /* Otherwise it was only in a partial layer. */
           api_span_open(call, &view->volume, span) == 0;
}

bool api_view_reloaded_prepare(struct api_call *call)
{
    struct reloaded *reloaded = api_call_state(call, sizeof *reloaded, free_reloaded);
    const struct replica_view *view = reloaded == NULL ? NULL : api_call_view(call);
    const struct replica_view_options *options = view == NULL ? NULL : &replica_view_info(view)->options;
    if (options != NULL && options->version.kind == REPLICA_VIEW_TAG && replica_view_is_partial(options))
        (void)replica_view_picture_new(view, &reloaded->span.picture_before);
    return reloaded != NULL;
}

void api_view_reloaded(struct api_call *call)
{
    struct reloaded *reloaded = api_call_state(call, sizeof *reloaded, free_reloaded);
    const struct replica_view *view = api_call_view(call);
    const struct replica_view_options *options = view == NULL ? NULL : &replica_view_info(view)->options;
    const struct replica_path sub =
        options == NULL ? (struct replica_path){"", 0} : replica_view_sub_shown(options);
    const struct gossip_reloaded answer = API_ANSWER(call, struct gossip_reloaded);
    API_TASK (call) {
        api_view_tell_mounts(call, call->answer, call->answer_n);
        api_fs_path_set(&reloaded->span.path, sub.text, sub.size);
        reloaded->span.before.apply_seq = answer.before;
        reloaded->span.after.apply_seq = answer.after;
        reloaded->more = !answer.is_complete;
        if (answer.changed_n > 0)
            replica_buffer_append(api_pack_values(&call->page, answer.changed_n),
                                  call->answer + sizeof answer, call->answer_n - sizeof answer);
        if (reloaded->more && options != NULL && open_tag_span(call, options, &reloaded->span))
            API_AWAIT(call, api_job(call, run_compare));
        api_pack_uint(&call->result, "before", reloaded->span.before.apply_seq);
        api_pack_uint(&call->result, "after", reloaded->span.after.apply_seq);
        api_pack_str(&call->result, "sub", reloaded->span.path.text, reloaded->span.path.path.size);
        api_call_reply_page(call, "changed", reloaded->more);
    }
}
