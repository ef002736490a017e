/* A voter takes one step of a cut for another node. It keeps no state, so any request can be repeated, also after a restart. */
#include "volume/quorum/quorum_cut.h"

#include "replica/error.h"

struct cut_request {
    struct replica_id volume;
    uint64_t round;
    struct replica_vector applied;
    struct replica_cut cut;
};

static int read_request(const struct gossip_message *message, struct cut_request *ret_request)
{
    struct replica_pack_reader reader;
    size_t n;
    replica_pack_reader_init(&reader, message->payload, message->size);
    replica_pack_read_array(&reader, REPLICATION_FIELDS_MAX, &n);
    replica_pack_read_id(&reader, &ret_request->volume);
    replica_pack_read_uint(&reader, UINT64_MAX, &ret_request->round);
    replica_vector_read(&reader, &ret_request->applied);
    replica_cut_read(&reader, &ret_request->cut);
    return replication_finish_fields(&reader, n, 4);
}

/* The cut must include every commit that the asker's reload has found. */
static int take_step(const struct gossip_quorum *quorum, const struct replica_id *from,
                     struct cut_request *request, struct replica_buffer *part, struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &request->volume);
    if (attached == NULL || attached->audit.unchecked ||
        !replication_take_vectors(quorum->replication, &request->volume, from, &request->applied, NULL,
                                  update) ||
        !replica_vector_covers(&replica_volume_state(attached->volume)->applied, &request->applied))
        return REPLICA_E_BUSY;
    return replica_cut_step(attached->volume, &update->log, &request->cut, part, &update->reads);
}

int quorum_cut_serve(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                     struct gossip_update *update)
{
    const struct gossip_principal *from = event->message.from;
    struct replica_buffer part, payload;
    struct cut_request request;
    int code;
    if (read_request(&event->message, &request) != 0)
        return REPLICA_E_MALFORMED;
    if (gossip_control_volume(quorum->control, &request.volume) == NULL)
        return 0;
    if (!replication_admit(quorum->replication, &request.volume, from, &code))
        return code;
    replica_buffer_init(&part);
    code = take_step(quorum, &from->store, &request, &part, update);
    if (code == REPLICA_E_CORRUPT || code == REPLICA_E_IO || code == REPLICA_E_NOMEM) {
        replica_buffer_close(&part);
        return code;
    }
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 5);
    replica_pack_id(&payload, &request.volume);
    replica_pack_uint(&payload, request.round);
    replica_pack_int(&payload, code);
    replica_cut_pack(&payload, &request.cut);
    replica_pack_bin(&payload, part.data, part.size);
    gossip_update_send(update, &from->store, GOSSIP_MODULE_QUORUM, QUORUM_CUT_PART, &payload, false);
    replica_buffer_close(&payload);
    replica_buffer_close(&part);
    return 0;
}
