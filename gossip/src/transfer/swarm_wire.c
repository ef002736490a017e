#include "transfer/swarm_wire.h"

#include "runtime/record.h"
#include "transfer/swarm_origin.h"

#define RUN_FIELDS 5 /* of an ASK, from `following` to `urgent` */
#define PIECE_MAX  ((uint64_t)((REPLICA_CONTENT_SIZE_MAX / REPLICA_CHUNK_SIZE) * 4 + 3))
#define BITMAP_MAX ((size_t)(REPLICA_CONTENT_SIZE_MAX / REPLICA_CHUNK_SIZE / 8))

_Static_assert(BITMAP_MAX + 4096 < GOSSIP_MESSAGE_SIZE_MAX, "the largest content's bitmap fits in a message");

static void code_piece(struct replica_codec *c, uint8_t *kind, uint32_t *index)
{
    uint64_t number = replica_codec_is_decoding(c) ? 0 : (uint64_t)*index * 4 + *kind;
    replica_codec_uint(c, &number, PIECE_MAX);
    replica_codec_require(c, number % 4 <= REPLICA_PIECE_CHUNK);
    if (replica_codec_is_decoding(c)) {
        *kind = (uint8_t)(number % 4);
        *index = (uint32_t)(number / 4);
    }
}

static void code_others(struct replica_codec *c, struct swarm_others *others)
{
    REPLICA_CODEC_EACH (c, i, &others->n, SWARM_OTHERS_MAX)
        replica_codec_id(c, &others->stores[i]);
}

static void code_news(struct replica_codec *c, struct swarm_news *news,
                      const struct replica_content_id *content)
{
    REPLICA_CODEC_EACH (c, i, &news->n, SWARM_HAVE_MAX) {
        replica_codec_uint(c, &news->chunks[i], PIECE_MAX / 4);
        replica_codec_require(c, news->chunks[i] < replica_merkle_chunks(content->length));
    }
}

static void code_bitmap(struct replica_codec *c, struct swarm_holdings *holdings)
{
    replica_codec_bin(c, &holdings->bitmap, &holdings->bitmap_n, BITMAP_MAX);
    replica_codec_require(c, holdings->bitmap_n <=
                                 ((size_t)replica_merkle_chunks(holdings->content.length) + 7) / 8);
}

static void code_bases(struct replica_codec *c, struct replica_bases *bases)
{
    REPLICA_CODEC_EACH (c, i, &bases->n, REPLICA_BASES_MAX) {
        replica_codec_content_id(c, &bases->ids[i]);
        replica_codec_require(c,
                              bases->ids[i].length > 0 && bases->ids[i].length <= REPLICA_CONTENT_SIZE_MAX);
    }
}

static void code_features(struct replica_codec *c, struct swarm_holdings *holdings)
{
    if (replica_codec_has_more(c, true))
        replica_codec_uint(c, &holdings->features, UINT64_MAX);
    if (replica_codec_has_more(c, true))
        replica_codec_uint(c, &holdings->ids, UINT32_MAX);
}

void swarm_wire_connect(struct replica_codec *c, struct swarm_holdings *connect)
{
    replica_codec_begin(c);
    replica_codec_id(c, &connect->volume);
    replica_codec_content_id(c, &connect->content);
    code_bitmap(c, connect);
    code_features(c, connect);
    replica_codec_end(c);
}

void swarm_wire_map(struct replica_codec *c, struct swarm_holdings *map)
{
    replica_codec_begin(c);
    replica_codec_content_id(c, &map->content);
    replica_codec_uint(c, &map->state, SWARM_WHOLE);
    replica_codec_require(c, map->state >= SWARM_LACKS);
    code_bitmap(c, map);
    code_others(c, &map->others);
    code_features(c, map);
    if (replica_codec_is_decoding(c))
        map->is_older = !replica_codec_has_more(c, true);
    if (!map->is_older)
        code_bases(c, &map->bases);
    if (replica_codec_has_more(c, map->sketch.n > 0 || map->pause_ms > 0)) {
        replica_codec_uint(c, &map->bases.matched, map->bases.n);
        replica_sketch_code(c, &map->sketch);
    }
    if (replica_codec_has_more(c, map->pause_ms > 0))
        replica_codec_uint(c, &map->pause_ms, UINT32_MAX);
    replica_codec_end(c);
}

void swarm_wire_have(struct replica_codec *c, struct swarm_have *have)
{
    replica_codec_begin(c);
    replica_codec_content_id(c, &have->content);
    replica_codec_bool(c, &have->is_whole);
    code_news(c, &have->news, &have->content);
    if (replica_codec_has_more(c, true))
        replica_codec_uint(c, &have->ids, UINT32_MAX);
    replica_codec_end(c);
}

/* A run consists of chunks of its content. */
static void code_following(struct replica_codec *c, struct swarm_ask *ask)
{
    uint8_t following[SWARM_ASK_MAX];
    for (size_t i = 0; i < ask->runs_n && !replica_codec_is_decoding(c); i++)
        following[i] = (uint8_t)ask->runs[i].following;
    replica_codec_bytes(c, following, ask->runs_n);
    for (size_t i = 0; i < ask->runs_n && replica_codec_is_decoding(c); i++) {
        struct swarm_run *run = &ask->runs[i];
        run->following = following[i];
        if (run->following > 0)
            replica_codec_require(c, run->following < GOSSIP_RUN_MAX && run->kind == REPLICA_PIECE_CHUNK &&
                                         run->index + run->following <
                                             replica_merkle_chunks(ask->common.content.length));
    }
}

static void code_wished(struct replica_codec *c, struct swarm_ask *wish)
{
    replica_codec_uint(c, &wish->common.run, GOSSIP_RUN_MAX);
    if (replica_codec_has_more(c, true))
        code_news(c, &wish->news, &wish->common.content);
    if (replica_codec_has_more(c, true))
        replica_codec_bool(c, &wish->common.is_urgent);
}

void swarm_wire_ask(struct replica_codec *c, struct swarm_ask *ask)
{
    replica_codec_begin(c);
    replica_codec_id(c, &ask->common.volume);
    replica_codec_content_id(c, &ask->common.content);
    REPLICA_CODEC_EACH (c, i, &ask->runs_n, SWARM_ASK_MAX)
        code_piece(c, &ask->runs[i].kind, &ask->runs[i].index);
    if (replica_codec_is_decoding(c))
        ask->has_runs = record_has_fields(c, RUN_FIELDS, true);
    if (ask->has_runs) {
        code_following(c, ask);
        replica_codec_bool(c, &ask->common.answers);
        code_wished(c, ask);
        if (replica_codec_has_more(c, true))
            replica_codec_bool(c, &ask->common.reads_through);
        if (replica_codec_has_more(c, ask->common.bases.n > 0))
            code_bases(c, &ask->common.bases);
        if (replica_codec_has_more(c, ask->common.bases.matched > 0))
            replica_codec_uint(c, &ask->common.bases.matched, ask->common.bases.n);
    }
    replica_codec_end(c);
}

void swarm_wire_wish(struct replica_codec *c, struct swarm_ask *wish)
{
    replica_codec_begin(c);
    replica_codec_id(c, &wish->common.volume);
    replica_codec_content_id(c, &wish->common.content);
    code_wished(c, wish);
    if (replica_codec_has_more(c, wish->common.position > 0))
        replica_codec_uint(c, &wish->common.position, UINT16_MAX);
    replica_codec_end(c);
}

static void code_refused(struct replica_codec *c, struct swarm_item *item)
{
    int64_t code = item->code;
    replica_codec_begin(c);
    replica_codec_content_id(c, &item->content);
    code_piece(c, &item->kind, &item->index);
    replica_codec_int(c, &code);
    if (replica_codec_is_decoding(c))
        item->code = code == REPLICA_E_BUSY ||
                             (replica_contents_origin_is(&item->content) && swarm_origin_is_cause((int)code))
                         ? (int)code
                         : REPLICA_E_ABSENT;
    replica_codec_end(c);
}

void swarm_wire_refuse(struct replica_codec *c, struct swarm_refusal *refusal)
{
    replica_codec_begin(c);
    REPLICA_CODEC_EACH (c, i, &refusal->n, SWARM_ASK_MAX)
        code_refused(c, &refusal->items[i]);
    code_others(c, &refusal->others);
    replica_codec_end(c);
}

void swarm_wire_cancel(struct replica_codec *c, struct swarm_item *item)
{
    replica_codec_begin(c);
    replica_codec_content_id(c, &item->content);
    code_piece(c, &item->kind, &item->index);
    replica_codec_end(c);
}

void swarm_wire_turn(struct replica_codec *c, struct swarm_given *given)
{
    replica_codec_begin(c);
    replica_codec_content_id(c, &given->turn.content);
    replica_codec_uint(c, &given->turn.runs, UINT32_MAX);
    replica_codec_uint(c, &given->turn.first, UINT32_MAX);
    if (replica_codec_has_more(c, true))
        replica_codec_uint(c, &given->turn.usual_ms, UINT32_MAX);
    if (replica_codec_has_more(c, true))
        replica_codec_uint(c, &given->turn.run, GOSSIP_RUN_MAX);
    else
        given->turn.run = 1;
    replica_codec_require(c, given->turn.run > 0 && (given->turn.run & (given->turn.run - 1)) == 0);
    if (replica_codec_has_more(c, true))
        code_news(c, &given->news, &given->turn.content);
    replica_codec_end(c);
}

void swarm_wire_wait(struct replica_codec *c)
{
    replica_codec_begin(c);
    replica_codec_end(c);
}

void swarm_wire_part(struct replica_codec *c, struct swarm_part *part)
{
    replica_codec_uint(c, &part->type, SWARM_WAIT);
    replica_codec_bin(c, &part->payload, &part->size, SWARM_BATCH_SIZE_MAX);
}
