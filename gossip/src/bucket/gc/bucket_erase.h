/* Erases the objects of a volume whose erasure is running in the registry, and then drops the volume from the registry.
 * docs/internals/protocol-buckets.md, "Erasing a deleted volume", is the specification.
 *
 * For each batch, a voter lists the keys, then lists the claims, and then deletes. Nobody writes before claiming, so the
 * batch has no key of a successor.
 *
 * A recovery claims, and then looks for a point. An erasure deletes all points, and then looks for claims. So either the
 * recovery fails, or the erasure stops before it has deleted any metadata or file data.
 *
 * An attempt keeps no state. It can therefore be repeated after a crash, and several voters can run one at once. */
#ifndef GOSSIP_SRC_BUCKET_ERASE_H
#define GOSSIP_SRC_BUCKET_ERASE_H

#include "bucket/bucket.h"

extern const struct bucket_part bucket_erase_part;

#endif
