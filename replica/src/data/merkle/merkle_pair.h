/* merkle_pair: two leaves hashed at the same time. A processor with SHA extensions spends half of its time
 * waiting for the round before, as each needs its result; meanwhile it can do those of another leaf. */
#ifndef REPLICA_CONTENTS_MERKLE_PAIR_H
#define REPLICA_CONTENTS_MERKLE_PAIR_H

#include "replica/merkle.h"

/* Whether this processor has what it takes. */
bool merkle_pair_is_there(void);
/* The ids of two full leaves. */
void merkle_pair_hash(const uint8_t *one, const uint8_t *other, struct replica_hash ret_ids[2]);

#endif
