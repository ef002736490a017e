/* The messages of an admission. A writer is challenged with the swarm's ordinary ASK, so writers of every version answer. */
#include "volume/quorum/quorum_admission.h"

#include "replica/top_piece.h"
#include "transfer/swarm.h"

#define FIELDS_MAX 32 /* of a later version's message */

_Static_assert(QUORUM_CHALLENGES_MAX <= SWARM_ASK_MAX, "the challenges of a proposal fit one ASK");

static void pack_request(struct replica_buffer *out, const struct replica_id *volume,
                         const struct replica_content_id *content, const struct replica_piece *pieces,
                         size_t n)
{
    replica_pack_array(out, 3);
    replica_pack_id(out, volume);
    replica_pack_content_id(out, content);
    replica_pack_array(out, n);
    for (size_t i = 0; i < n; i++)
        replica_pack_uint(out, (uint64_t)pieces[i].index * 4 + pieces[i].kind);
}

void quorum_challenge_pieces(const struct replica_id *writer, const struct replica_id *volume,
                             const struct replica_content_id *content, const struct replica_piece *pieces,
                             size_t n, struct gossip_update *update)
{
    struct replica_buffer payload = {.size = 0};
    replica_pack_array(&payload, 1);
    pack_request(&payload, volume, content, pieces, n);
    gossip_update_send(update, writer, GOSSIP_MODULE_SWARM, SWARM_ASK, &payload, false);
    replica_buffer_close(&payload);
}

void quorum_challenge_writer(const struct replica_id *writer, const struct replica_id *volume,
                             const struct replica_content_id *contents, size_t n,
                             struct gossip_update *update)
{
    struct replica_buffer payload = {.size = 0};
    replica_pack_array(&payload, n);
    for (size_t i = 0; i < n; i++) {
        const struct replica_piece top = replica_top_piece_of(&contents[i]);
        pack_request(&payload, volume, &contents[i], &top, 1);
    }
    gossip_update_send(update, writer, GOSSIP_MODULE_SWARM, SWARM_ASK, &payload, false);
    replica_buffer_close(&payload);
}

bool quorum_challenge_is_met(const struct gossip_swarm_event *event)
{
    return replica_top_piece_is(&event->content, event->piece) &&
           (event->code == 0 || event->code == REPLICA_E_ABSENT || event->code == REPLICA_E_NOSPACE);
}

static void send_content_ids(const struct replica_id *to, enum quorum_message type,
                             const struct replica_id *volume, const struct replica_content_id *contents,
                             size_t n, struct gossip_update *update)
{
    struct replica_buffer payload = {.size = 0};
    replica_pack_array(&payload, 2);
    replica_pack_id(&payload, volume);
    replica_pack_array(&payload, n);
    for (size_t i = 0; i < n; i++)
        replica_pack_content_id(&payload, &contents[i]);
    gossip_update_send(update, to, GOSSIP_MODULE_QUORUM, (uint8_t)type, &payload, false);
    replica_buffer_close(&payload);
}

void quorum_challenge_origin(const struct gossip_quorum *quorum, const struct replica_id *origin,
                             const struct replica_content_id *contents, size_t n,
                             struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, origin);
    for (size_t i = 0; volume != NULL && i < volume->configuration.voters_n; i++)
        send_content_ids(&volume->configuration.voters[i], QUORUM_VOUCH_ASK, origin, contents, n, update);
}

/* Overwrites contents. */
static int vouch(const struct gossip_quorum *quorum, const struct gossip_principal *from,
                 const struct replica_id *volume, struct replica_content_id *contents, size_t n,
                 struct gossip_update *update)
{
    size_t referenced_n = 0;
    if (!replication_may_read(quorum->replication, volume, from))
        return REPLICA_E_DENIED;
    update->reads += n;
    for (size_t i = 0; i < n; i++) {
        bool refers;
        const int rv = replica_map_refers(quorum->table->map, volume, &contents[i], &refers);
        if (rv != 0)
            return rv;
        if (refers)
            contents[referenced_n++] = contents[i];
    }
    send_content_ids(&from->store, QUORUM_VOUCH, volume, contents, referenced_n, update);
    return 0;
}

int quorum_challenge_receive(struct gossip_quorum *quorum, const struct gossip_message *message,
                             struct gossip_update *update)
{
    struct replica_content_id contents[QUORUM_CHALLENGES_MAX];
    struct replica_pack_reader reader;
    struct replica_id volume;
    size_t fields, n = 0;
    replica_pack_reader_init(&reader, message->payload, message->size);
    replica_pack_read_array(&reader, FIELDS_MAX, &fields);
    replica_pack_read_id(&reader, &volume);
    replica_pack_read_array(&reader, QUORUM_CHALLENGES_MAX, &n);
    for (size_t i = 0; i < n; i++)
        replica_pack_read_content_id(&reader, &contents[i]);
    if (reader.failed || fields < 2)
        return REPLICA_E_MALFORMED;
    if (message->type == QUORUM_VOUCH_ASK)
        return vouch(quorum, message->from, &volume, contents, n, update);
    if (!gossip_control_from_seat(quorum->control, &volume, message->from))
        return REPLICA_E_DENIED;
    quorum_admission_on_vouched(quorum, &volume, contents, n, update);
    return 0;
}
