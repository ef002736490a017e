/* The state of a replica that programs may see while a refresh (replica/origin.h) takes several commits. Pure. */
#ifndef REPLICA_ORIGIN_SHOWN_H
#define REPLICA_ORIGIN_SHOWN_H

#include "replica/volume.h"

/* Returns apply_seq, unless its marker is incomplete. Then it returns the last place of the complete listing before it, or 0 if
 * this replica does not have that state. */
uint64_t replica_origin_shown_seq(const struct replica_volume *volume, uint64_t apply_seq);

#endif
