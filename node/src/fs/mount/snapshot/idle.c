#include "fs/mount/snapshot/idle.h"

#include "platform/process/loop.h"
#include "replica/codec.h"
#include "replica/number.h"
#include "replica/view_mount.h"

#include <assert.h>

#define LIST_SIZE   1 /* A zero byte ends the list of options. */
#define RECORD_SIZE (LIST_SIZE + sizeof(uint64_t))
#define SLACK_MS    1000 /* The two clocks are read at different instants, and they drift. */

/* Returns MOUNT_IDLE_IN_USE if the record has no time. A new view has the options of the mount from which it was copied. */
static uint64_t read_since_ms(const struct replica_view *view)
{
    const struct replica_view_mount *record = &replica_view_info(view)->options.mount;

    if (record->options_n != RECORD_SIZE || record->options[0] != 0)
        return MOUNT_IDLE_IN_USE;

    /* The wall clock may have been set back, and the other one begins again at each boot. */
    const uint64_t age_ms = replica_excess(node_wall_ms(), replica_u64_decode(record->options + LIST_SIZE));
    return replica_excess(node_now_ms(), age_ms);
}

uint64_t mount_idle_load(const struct replica_view *view)
{
    return replica_min(read_since_ms(view), node_now_ms());
}

bool mount_idle_is_saved(const struct replica_view *view, uint64_t since_ms)
{
    const uint64_t saved_ms = read_since_ms(view);

    return replica_excess(saved_ms, since_ms) <= SLACK_MS && replica_excess(since_ms, saved_ms) <= SLACK_MS;
}

void mount_idle_save(struct replica_view *view, uint64_t since_ms, struct replica_kv_batch *log)
{
    struct replica_view_mount record = {.options_n = LIST_SIZE};

    assert((replica_view_info(view)->options.flags & REPLICA_VIEW_FIXED) != 0);

    if (since_ms != MOUNT_IDLE_IN_USE) {
        const uint64_t age_ms = replica_excess(node_now_ms(), since_ms);

        replica_u64_encode(replica_excess(node_wall_ms(), age_ms), record.options + LIST_SIZE);
        record.options_n = RECORD_SIZE;
    }
    replica_view_mount_save(view, &record, log);
}
