#include "volume/quorum/quorum_wire.h"

#include "volume/quorum/admission/quorum_admission.h"
#include "volume/quorum/writer/quorum_writer.h"

gossip_seat_set quorum_wire_other_seats(const struct gossip_quorum *quorum, const struct gossip_seats *seats)
{
    gossip_seat_set others = 0;
    for (size_t i = 0; i < seats->n; i++)
        others |= (gossip_seat_set)!replica_id_equal(&seats->stores[i], &quorum->table->self) << i;
    return others;
}

void quorum_wire_error(struct replica_codec *c, int *code, int min)
{
    int64_t wide = replica_codec_is_decoding(c) ? 0 : *code;
    replica_codec_int(c, &wide);
    if (replica_codec_is_decoding(c))
        *code = replica_codec_require(c, wide <= 0 && wide >= min) ? (int)wide : 0;
}

static void code_contents(struct replica_codec *c, struct replica_content_id *contents, size_t *n, size_t max)
{
    REPLICA_CODEC_EACH (c, i, n, max)
        replica_codec_content_id(c, &contents[i]);
}

void quorum_wire_prepare(struct replica_codec *c, struct quorum_prepare *prepare)
{
    replica_codec_uint(c, &prepare->epoch, UINT64_MAX);
    replica_codec_uint(c, &prepare->phase, UINT32_MAX);
    replica_codec_bin(c, &prepare->record, &prepare->record_n, REPLICA_DELTA_SIZE_MAX);
    if (replica_codec_has_more(c, true))
        replica_codec_uint(c, &prepare->role, COMMIT_MERGED);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, true))
        replica_codec_bool(c, &prepare->has_stamp);
    if (replica_codec_has_more(c, true))
        replica_codec_id(c, &prepare->origin);
    if (replica_codec_is_decoding(c))
        prepare->has_purges = record_has_field_of(c, REPLICA_PACK_INT, true);
    if (replica_codec_has_value(c, prepare->has_purges) && prepare->has_purges)
        replica_codec_uint(c, &prepare->purges_n, UINT64_MAX);
    if (replica_codec_is_decoding(c))
        prepare->has_seen = record_has_field_of(c, REPLICA_PACK_INT, true);
    if (prepare->has_seen)
        replica_codec_uint(c, &prepare->seen_purges_n, UINT64_MAX);
    /* Release 0.6 reads a boolean and a vector next, so a new field must not be a boolean. */
}

void quorum_wire_prepared(struct replica_codec *c, struct quorum_prepared *prepared)
{
    replica_codec_id(c, &prepared->commit);
    replica_codec_uint(c, &prepared->epoch, UINT64_MAX);
    replica_codec_uint(c, &prepared->phase, UINT32_MAX);
    replica_codec_uint(c, &prepared->verdict, UINT32_MAX);
    quorum_wire_error(c, &prepared->code, INT32_MIN);
    replica_codec_uint(c, &prepared->hlc, UINT64_MAX);
    replica_codec_uint(c, &prepared->clock_ms, (uint64_t)1 << 48);
    replica_codec_dot(c, &prepared->dot);
    replica_codec_uint(c, &prepared->missing, UINT64_MAX);
    replica_codec_uint(c, &prepared->arrived, UINT64_MAX);
    if (replica_codec_has_more(c, true))
        code_contents(c, prepared->lacking, &prepared->lacking_n, QUORUM_LACKING_MAX);
    if (replica_codec_has_more(c, true))
        replica_codec_uint(c, &prepared->history_bytes, UINT64_MAX);
    if (replica_codec_has_more(c, true))
        gossip_space_code_holders(c, &prepared->holders);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, prepared->has_held))
        replica_codec_bool(c, &prepared->has_held);
    if (prepared->has_held)
        replica_codec_vector(c, &prepared->held);
}

void quorum_wire_mint(struct replica_codec *c, struct quorum_mint *mint)
{
    replica_codec_id(c, &mint->commit);
    replica_codec_uint(c, &mint->epoch, UINT64_MAX);
    replica_codec_uint(c, &mint->phase, UINT32_MAX);
    replica_codec_uint(c, &mint->hlc, UINT64_MAX);
    replica_codec_require(c, mint->hlc != 0);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, mint->is_stuck))
        replica_codec_bool(c, &mint->is_stuck);
}

void quorum_wire_outcome(struct replica_codec *c, struct quorum_outcome *outcome)
{
    replica_codec_id(c, &outcome->commit);
    replica_codec_int(c, &outcome->code);
    replica_codec_dot(c, &outcome->dot);
    replica_codec_require(c, outcome->code != 0 || outcome->dot.seq != 0);
    if (replica_codec_has_more(c, true))
        replica_codec_vector(c, &outcome->held);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, outcome->may_be_forgotten))
        replica_codec_bool(c, &outcome->may_be_forgotten);
    if (record_has_field_of(c, REPLICA_PACK_INT, outcome->hlc != 0))
        replica_codec_uint(c, &outcome->hlc, UINT64_MAX);
}

void quorum_wire_sequence(struct replica_codec *c, struct quorum_sequence *sequence)
{
    replica_codec_id(c, &sequence->commit);
    replica_codec_uint(c, &sequence->epoch, UINT64_MAX);
    replica_codec_uint(c, &sequence->phase, UINT32_MAX);
    replica_codec_uint(c, &sequence->ticket, UINT64_MAX);
    replica_codec_require(c, sequence->ticket != 0);
    replica_codec_vector(c, &sequence->seen);
    replica_codec_bool(c, &sequence->is_probe);
    replica_codec_id(c, &sequence->writer);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, sequence->voids_ticket || sequence->awaits_turns))
        replica_codec_bool(c, &sequence->voids_ticket);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, sequence->awaits_turns))
        replica_codec_bool(c, &sequence->awaits_turns);
}

void quorum_wire_conflict(struct replica_codec *c, struct quorum_conflict *conflict)
{
    replica_codec_id(c, &conflict->commit);
    replica_codec_uint(c, &conflict->epoch, UINT64_MAX);
    replica_codec_uint(c, &conflict->ticket, UINT64_MAX);
    replica_codec_uint(c, &conflict->void_hlc, UINT64_MAX - 1);
    replica_codec_require(c, conflict->void_hlc == 0 || conflict->void_hlc >= conflict->ticket);
    replica_codec_vector(c, &conflict->applied);
    replica_codec_uint(c, &conflict->conflict.index, UINT64_MAX);
    replica_codec_text(c, conflict->conflict.path, sizeof conflict->conflict.path);
}

void quorum_wire_depose(struct replica_codec *c, struct quorum_depose *depose)
{
    replica_codec_uint(c, &depose->epoch, UINT64_MAX);
    if (replica_codec_has_more(c, depose->contended != 0))
        replica_codec_uint(c, &depose->contended, UINT64_MAX);
}

void quorum_wire_replicate(struct replica_codec *c, struct quorum_replicate *replicate)
{
    replica_codec_uint(c, &replicate->epoch, UINT64_MAX);
    replica_codec_uint(c, &replicate->phase, UINT32_MAX);
    replica_codec_bin(c, &replicate->record, &replicate->record_n, REPLICA_DELTA_SIZE_MAX);
}

void quorum_wire_ask(struct replica_codec *c, struct quorum_ask *ask)
{
    replica_codec_uint(c, &ask->round, UINT64_MAX);
    replica_codec_vector(c, &ask->target);
    replica_codec_id(c, &ask->holder);
    if (record_has_field_of(c, REPLICA_PACK_BOOL, ask->is_refresh))
        replica_codec_bool(c, &ask->is_refresh);
}

static void code_stream(struct replica_codec *c, struct quorum_stream *stream)
{
    replica_codec_begin(c);
    replica_codec_id(c, &stream->salt);
    replica_codec_uint(c, &stream->purges_n, UINT64_MAX);
    replica_codec_uint(c, &stream->span.first, UINT32_MAX);
    if (replica_codec_has_value(c, stream->span.id.length > 0)) {
        replica_codec_content_id(c, &stream->span.id);
        replica_codec_require(c, replica_span_is_sound(&stream->span));
    }
    if (replica_codec_has_value(c, stream->content.length > 0))
        replica_codec_content_id(c, &stream->content);
    replica_codec_bool(c, &stream->is_abandoned);
    replica_codec_end(c);
}

void quorum_wire_offer(struct replica_codec *c, struct quorum_offer *offer)
{
    replica_codec_uint(c, &offer->epoch, UINT64_MAX);
    replica_codec_uint(c, &offer->phase, UINT32_MAX);
    code_contents(c, offer->offered, &offer->offered_n, OFFER_CONTENTS_MAX);
    if (replica_codec_has_more(c, true))
        code_contents(c, offer->back, &offer->back_n, OFFER_CONTENTS_MAX);
    if (replica_codec_is_decoding(c))
        offer->is_older = !replica_codec_has_more(c, true);
    if (!offer->is_older && replica_codec_has_value(c, !replica_id_is_zero(&offer->stream.salt)))
        code_stream(c, &offer->stream);
    if (replica_codec_is_decoding(c))
        offer->has_purges = record_has_field_of(c, REPLICA_PACK_INT, true);
    if (offer->has_purges)
        replica_codec_uint(c, &offer->purges_n, UINT64_MAX);
}

void quorum_wire_held(struct replica_codec *c, struct quorum_held *held)
{
    replica_codec_uint(c, &held->round, UINT64_MAX);
    replica_codec_uint(c, &held->epoch, UINT64_MAX);
    replica_codec_uint(c, &held->phase, UINT32_MAX);
    replica_codec_vector(c, &held->held);
    replica_codec_vector(c, &held->committed);
    if (replica_codec_has_more(c, true))
        replica_proof_code(c, &held->proof);
    if (replica_codec_is_decoding(
            c)) /* An ack has no fingerprint, but may have a field of a newer version. */
        held->has_fingerprint = held->round != 0 && replica_codec_has_more(c, true);
    if (held->has_fingerprint)
        replication_wire_fingerprint(c, &held->fingerprint);
    if (held->has_fingerprint && record_has_field_of(c, REPLICA_PACK_INT, held->fingerprint.trees != 0))
        replica_codec_uint(c, &held->fingerprint.trees, UINT64_MAX);
}

void quorum_wire_refused(struct replica_codec *c, struct quorum_refused *refused)
{
    replica_codec_uint(c, &refused->round, UINT64_MAX);
    replica_codec_int(c, &refused->code);
    replica_codec_require(c, refused->code == REPLICA_E_DENIED || refused->code == REPLICA_E_NOSPACE ||
                                 refused->code == REPLICA_E_IO);
}

void quorum_wire_return(struct replica_codec *c, struct quorum_question *question)
{
    replica_codec_uint(c, &question->round, UINT64_MAX);
    if (replica_codec_has_more(c, true)) {
        replica_codec_uint(c, &question->wall_ms, UINT64_MAX);
        replica_proof_code(c, &question->proof);
    }
}

void quorum_wire_heard(struct replica_codec *c, struct quorum_heard *heard)
{
    replica_codec_uint(c, &heard->question.round, UINT64_MAX);
    replica_codec_vector(c, &heard->known);
    replica_codec_bool(c, &heard->contradicted);
    if (replica_codec_has_more(c, true)) {
        replica_codec_uint(c, &heard->word.epoch, UINT64_MAX);
        replica_codec_vector(c, &heard->word.held);
        replica_proof_code(c, &heard->word.proof);
        replica_codec_dot(c, &heard->minted.dot);
        replica_codec_id(c, &heard->minted.commit);
        replica_proof_code(c, &heard->minted.proof);
        replica_codec_uint(c, &heard->question.wall_ms, UINT64_MAX);
        replica_proof_code(c, &heard->question.proof);
    }
    if (replica_codec_has_more(c, true))
        replica_codec_vector(c, &heard->held);
    if (replica_codec_has_more(c, true)) {
        replica_codec_uint(c, &heard->epoch, UINT64_MAX);
        replica_codec_uint(c, &heard->phase, GOSSIP_PHASE_FINAL);
    }
}

void quorum_wire_cut_ask(struct replica_codec *c, struct cut_request *ask)
{
    replica_codec_uint(c, &ask->round, UINT64_MAX);
    replica_codec_vector(c, &ask->applied);
    replica_cut_code(c, &ask->cut);
}

void quorum_wire_cut_part(struct replica_codec *c, struct cut_answer *part)
{
    replica_codec_uint(c, &part->round, UINT64_MAX);
    quorum_wire_error(c, &part->code, INT32_MIN);
    replica_codec_require(c, part->code == 0 || part->code == REPLICA_E_NOTFOUND ||
                                 part->code == REPLICA_E_EXISTS || part->code == REPLICA_E_EXPIRED ||
                                 part->code == REPLICA_E_BUSY || part->code == REPLICA_E_UNLISTED);
    replica_cut_code(c, &part->cut);
    replica_codec_bin(c, &part->part, &part->part_n, SIZE_MAX);
}

void quorum_wire_vouch(struct replica_codec *c, struct quorum_vouch *vouch)
{
    code_contents(c, vouch->contents, &vouch->n, QUORUM_CHALLENGES_MAX);
}
