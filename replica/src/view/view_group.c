#include "replica/view_group.h"

#include "replica/error.h"
#include "view/view.h"

#include <string.h>

struct group_key {
    uint8_t kind, view[REPLICA_ID_SIZE];
};

static struct group_key key_of(const struct replica_view *view)
{
    struct group_key key = {.kind = 'j'};
    memcpy(key.view, view->info.options.id.bytes, sizeof key.view);
    return key;
}

static void code_group(struct replica_codec *c, struct replica_view_group *group)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &group->published, UINT64_MAX);
    replica_codec_id(c, &group->commit);
    replica_codec_dot(c, &group->dot);
    replica_codec_uint(c, &group->ops, UINT64_MAX);
    replica_codec_uint(c, &group->bytes, UINT64_MAX);
    replica_codec_end(c);
}

void replica_view_group_wait(struct replica_view *view, struct replica_kv_batch *log)
{
    const bool has_changes = view->info.dirty > 0 || view->info.commit != REPLICA_COMMIT_NONE;
    if (!has_changes || (view->info.options.flags & REPLICA_VIEW_FRAGMENT))
        return;
    view->info.options.flags |= REPLICA_VIEW_FRAGMENT;
    view_save(view, log);
}

int replica_view_group_record(struct replica_view *view, struct replica_view_group group,
                              struct replica_kv_batch *log)
{
    const struct group_key key = key_of(view);
    struct replica_view_group last;
    const int rv = replica_view_group_read(view, &last);
    if (rv != 0)
        return rv;
    group.published = last.published + 1;
    REPLICA_RECORD_PUT(log, &key, sizeof key, code_group, &group);
    view->info.options.flags &=
        ~(uint32_t)REPLICA_VIEW_FRAGMENT; /* The changes may have cancelled each other out. */
    view_save(view, log);
    return 0;
}

int replica_view_group_read(const struct replica_view *view, struct replica_view_group *ret_group)
{
    const struct group_key key = key_of(view);
    struct replica_view_group group = {0};
    struct replica_buffer value = {0};
    int rv = replica_kv_get(view->views->log, &key, sizeof key, &value);
    if (rv == 0)
        rv = REPLICA_RECORD_DECODE(value.data, value.size, code_group, &group);
    replica_buffer_close(&value);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    *ret_group = group;
    return 0;
}

void view_group_forget(const struct replica_view *view, struct replica_kv_batch *log)
{
    const struct group_key key = key_of(view);
    replica_kv_batch_delete(log, &key, sizeof key);
}
