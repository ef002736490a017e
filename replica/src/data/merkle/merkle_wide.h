/* merkle_wide: the sixteen leaves of a chunk hashed at the same time, each in one 32-bit lane of the AVX-512
 * registers. It is for the Xeons that many GPU servers have: their SHA extensions are missing or slower. */
#ifndef REPLICA_CONTENTS_MERKLE_WIDE_H
#define REPLICA_CONTENTS_MERKLE_WIDE_H

#include "replica/merkle.h"

#define MERKLE_WIDE_LEAVES 16

/* Whether this processor has what it takes. */
bool merkle_wide_is_there(void);
/* Whether it is there, and should be used rather than merkle_pair. */
bool merkle_wide_is_preferred(void);
/* The ids of sixteen full leaves that follow each other, at any alignment. */
void merkle_wide_hash(const uint8_t *leaves, struct replica_hash ret_ids[MERKLE_WIDE_LEAVES]);

#endif
