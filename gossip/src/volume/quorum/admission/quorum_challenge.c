/* The messages of an admission. A writer is challenged with the swarm's ordinary ASK, so writers of every version answer. */
#include "volume/quorum/admission/quorum_admission.h"

#include "replica/top_piece.h"
#include "transfer/swarm_wire.h"
#include "volume/quorum/quorum_wire.h"

#include <assert.h>

_Static_assert(QUORUM_CHALLENGES_MAX <= SWARM_ASK_MAX, "the challenges of a proposal fit one ASK");

static void pack_request(struct replica_buffer *out, const struct replica_id *volume,
                         const struct replica_content_id *content, const struct replica_piece *pieces,
                         size_t n)
{
    struct swarm_ask ask = {.common = {.volume = *volume, .content = *content}, .runs_n = n};
    assert(n <= SWARM_ASK_MAX);
    for (size_t i = 0; i < n; i++)
        ask.runs[i] = (struct swarm_run){(uint8_t)pieces[i].kind, pieces[i].index, 0};
    REPLICA_ENCODE(out, swarm_wire_ask, &ask);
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
    const struct quorum_vouch list = {(struct replica_content_id *)contents, n};
    QUORUM_SEND(update, to, (uint8_t)type, volume, quorum_wire_vouch, &list, false);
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
    struct quorum_vouch list = {.contents = contents};
    if (volume_message_open(message, 2, QUORUM_FIELDS_MAX, &reader, &volume) != 0 ||
        REPLICA_READ(&reader, quorum_wire_vouch, &list) != 0)
        return REPLICA_E_MALFORMED;
    if (message->type == QUORUM_VOUCH_ASK)
        return vouch(quorum, message->from, &volume, contents, list.n, update);
    if (!gossip_control_from_seat(quorum->control, &volume, message->from))
        return REPLICA_E_DENIED;
    quorum_admission_on_vouched(quorum, &volume, contents, list.n, update);
    return 0;
}
