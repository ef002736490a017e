/* volume_mark: how far a volume's map has really been written. After a failed write, that may be less than the applied_seq in
 * memory, and the map may have a part of the next commit. Pure. */
#ifndef REPLICA_VOLUME_MARK_H
#define REPLICA_VOLUME_MARK_H

#include "replica/volume.h"

/* Whether the map has all of the commits up to apply_seq. False also if the map cannot be read. */
bool replica_volume_mark_covers(const struct replica_volume *volume, uint64_t apply_seq);

#endif
