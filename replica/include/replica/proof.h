/* proof: how a store knows its own words again.
 *
 * A store whose disk has gone back in time learns only from others what it had said, and one that lies could
 * make a sound store believe that it has. So a store marks what it says: others keep the mark beside the
 * words, and hand both back. Nobody else can make such a mark, or needs to check one.
 *
 *     replica_proof_begin(&statement, &secret, "held");
 *     (pack what is said)
 *     replica_proof_make(&statement, &proof);        or: known = replica_proof_check(&statement, &proof);
 *
 * It is the first half of SHA-256 over secret and statement; nobody can go on hashing from a half. Pure. */
#ifndef REPLICA_PROOF_H
#define REPLICA_PROOF_H

#include "replica/codec.h"

#define REPLICA_SECRET_SIZE 32
#define REPLICA_PROOF_SIZE  16

/* A store's own for as long as it has its identity, and the same after a disk went back in time. */
struct replica_secret {
    uint8_t bytes[REPLICA_SECRET_SIZE];
};

struct replica_proof {
    uint8_t bytes[REPLICA_PROOF_SIZE]; /* all zero: none */
};

/* kind: tells statements apart that are packed alike. */
void replica_proof_begin(struct replica_buffer *statement, const struct replica_secret *secret,
                         const char *kind);
/* Both close the statement. Without memory there is no proof, and nothing is proved. */
void replica_proof_make(struct replica_buffer *statement, struct replica_proof *ret_proof);
bool replica_proof_check(struct replica_buffer *statement, const struct replica_proof *proof);

void replica_proof_code(struct replica_codec *c, struct replica_proof *proof);
void replica_proof_pack(struct replica_buffer *out, const struct replica_proof *proof); /* bin 16 */

#endif
