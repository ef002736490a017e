#include "replica/proof.h"

#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

void replica_proof_begin(struct replica_buffer *statement, const struct replica_secret *secret,
                         const char *kind)
{
    replica_buffer_init(statement);
    replica_buffer_append(statement, secret->bytes, sizeof secret->bytes);
    replica_pack_cstr(statement, kind);
}

void replica_proof_make(struct replica_buffer *statement, struct replica_proof *ret_proof)
{
    struct replica_hash hash = {{0}};
    assert(statement->failed ||
           statement->size > sizeof(struct replica_secret)); /* or anybody could make it */
    if (!statement->failed)
        replica_merkle_hash_bytes(statement->data, statement->size, &hash);
    memcpy(ret_proof->bytes, hash.bytes, sizeof ret_proof->bytes);
    replica_buffer_close(statement);
}

bool replica_proof_check(struct replica_buffer *statement, const struct replica_proof *proof)
{
    struct replica_proof own;
    bool failed = statement->failed;
    uint8_t differs = 0;
    replica_proof_make(statement, &own);
    for (size_t i = 0; i < sizeof own.bytes; i++) /* all of them: how long it takes says nothing */
        differs |= own.bytes[i] ^ proof->bytes[i];
    return REPLICA_MUTANT(BELIEVE_ANY_MEMORY) || (!failed && differs == 0);
}

void replica_proof_code(struct replica_codec *c, struct replica_proof *proof)
{
    replica_codec_bytes(c, proof->bytes, sizeof proof->bytes);
}

void replica_proof_pack(struct replica_buffer *out, const struct replica_proof *proof)
{
    REPLICA_ENCODE(out, replica_proof_code, proof);
}
