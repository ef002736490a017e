/* bookkeeping: what the catalog (replica/catalog.h) adds to a volume's figures, so that users can be shown them without it.
 * Pure. */
#ifndef REPLICA_BOOKKEEPING_H
#define REPLICA_BOOKKEEPING_H

#include "replica/volume.h"

/* The volume's totals.inodes without the entries of the catalog and the records of purges. It costs four reads. If the map cannot be read, the
 * entries count. */
uint64_t replica_bookkeeping_inodes_without(const struct replica_volume *volume);
/* The apply_seq after which only the catalog has changed. After a restart or an image, it may be too high. */
uint64_t replica_bookkeeping_last_commit_seq(const struct replica_volume *volume);
/* Counts the commits after apply_seq, without those of the catalog. It is too high if they reach back more than 1,024
 * places, or to before a restart or an image. */
uint64_t replica_bookkeeping_commits_since(const struct replica_volume *volume, uint64_t apply_seq);

#endif
