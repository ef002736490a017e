/* idle: the stored time since which the view of an earlier version (versions.h) is unused.
 *
 * Such a view has no mount of its own, so its record for a mount (replica/view_mount.h) is free. It has an empty list of options,
 * which the time follows. Times are on the clock of node_now_ms here, and on the wall clock in the record. Loop thread only. */
#ifndef NODE_MOUNT_IDLE_H
#define NODE_MOUNT_IDLE_H

#include "replica/view.h"

#define MOUNT_IDLE_IN_USE UINT64_MAX /* in place of a time */

/* Returns the time of the last use. For a view that was in use, or has no record, that is now. */
uint64_t mount_idle_load(const struct replica_view *view);
/* Whether the record says so already, to within a second. */
bool mount_idle_is_saved(const struct replica_view *view, uint64_t since_ms);
void mount_idle_save(struct replica_view *view, uint64_t since_ms, struct replica_kv_batch *log);

#endif
