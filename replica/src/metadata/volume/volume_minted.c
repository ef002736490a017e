/* What stores have minted, in their own words (replica/proof.h): a store that has lost a dot would give it to
 * another commit. */
#include "metadata/volume/volume.h"
#include "replica/error.h"

#include <assert.h>
#include <string.h>

#define MINTED_SIZE (REPLICA_LOG_DOT_SIZE + REPLICA_ID_SIZE + REPLICA_PROOF_SIZE)

static void begin_record(const struct replica_volume *volume, const struct replica_dot *dot,
                         const struct replica_id *commit, struct replica_buffer *ret_statement)
{
    replica_proof_begin(ret_statement, &volume->secret, "minted");
    replica_pack_id(ret_statement, &volume->state.id);
    replica_pack_dot(ret_statement, dot);
    replica_pack_id(ret_statement, commit);
}

void volume_minted_prove(const struct replica_volume *volume, struct replica_delta *delta)
{
    struct replica_buffer statement;
    assert(delta->dot.seq > 0);
    begin_record(volume, &delta->dot, &delta->commit, &statement);
    replica_proof_make(&statement, &delta->proof);
}

bool replica_volume_proves(const struct replica_volume *volume, const struct replica_minted *minted)
{
    struct replica_buffer statement;
    if (!replica_id_equal(&minted->dot.actor.store, &volume->store))
        return false;
    begin_record(volume, &minted->dot, &minted->commit, &statement);
    return replica_proof_check(&statement, &minted->proof);
}

/* Of a store the newest one: those of actors that ended may come later, and say nothing that a cut does
 * not. */
void volume_minted_keep(const struct replica_volume *volume, const struct replica_delta *delta,
                        struct replica_kv_batch *log)
{
    struct replica_log_key key = replica_log_key_minted(&volume->state.id, &delta->dot.actor.store);
    uint8_t value[MINTED_SIZE];
    if (delta->dot.actor.epoch < volume->ended.since)
        return;
    replica_log_key_dot_encode(&delta->dot, value);
    memcpy(value + REPLICA_LOG_DOT_SIZE, delta->commit.bytes, REPLICA_ID_SIZE);
    memcpy(value + REPLICA_LOG_DOT_SIZE + REPLICA_ID_SIZE, delta->proof.bytes, REPLICA_PROOF_SIZE);
    replica_kv_batch_put(log, key.bytes, key.size, value, sizeof value);
}

int replica_volume_minted(const struct replica_volume *volume, const struct replica_id *store,
                          struct replica_minted *ret_minted)
{
    struct replica_log_key key = replica_log_key_minted(&volume->state.id, store);
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(volume->log, key.bytes, key.size, &value);
    if (rv == 0 && value.size != MINTED_SIZE)
        rv = REPLICA_E_CORRUPT;
    if (rv == 0) {
        replica_log_key_dot_decode(value.data, &ret_minted->dot);
        memcpy(ret_minted->commit.bytes, value.data + REPLICA_LOG_DOT_SIZE, REPLICA_ID_SIZE);
        memcpy(ret_minted->proof.bytes, value.data + REPLICA_LOG_DOT_SIZE + REPLICA_ID_SIZE,
               REPLICA_PROOF_SIZE);
    }
    replica_buffer_close(&value);
    return rv;
}
