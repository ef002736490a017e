/* Who a store is: its id is the hash of its CURVE public key. So nobody can speak under the id of another's
 * store, whatever his credential allows: that a message comes from a volume's voter, or from a member of the
 * control log, is as sure as the key of its connection. Any thread. */
#ifndef NODE_IDENTITY_H
#define NODE_IDENTITY_H

#include "replica/proof.h"

#define NODE_IDENTITY_KEY_SIZE 32 /* of a CURVE key */

struct replica_id node_identity_of(const uint8_t curve_public[NODE_IDENTITY_KEY_SIZE]);

/* By which it knows its own words again: as old as its identity, so that a disk that goes back in time still
 * has it. */
struct replica_secret node_identity_secret(const uint8_t curve_secret[NODE_IDENTITY_KEY_SIZE]);

#endif
