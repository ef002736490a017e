/* What other nodes are told of this one. */
#include "services/overview/inside.h"

#include "gossip/scope.h"
#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

#define ANSWERS_PER_SECOND 100 /* each costs about a tenth of a millisecond; who goes without asks again */
#define BITMAPS_MAX        (64 * 1024) /* bytes in one answer: of contents of half a terabyte in all */

bool overview_may_know(const struct node_overview *overview, const struct gossip_principal *principal,
                       const struct replica_id *volume)
{
    const struct gossip_control *control = gossip_peer_control(node_get_peer(overview->node));
    const struct gossip_volume *entry = gossip_control_volume(control, volume);
    return entry != NULL && !entry->deleted && gossip_scope_allows(principal, entry, false);
}

struct reader {
    const struct node_overview *overview;
    const struct gossip_principal *principal;
};

static bool may_know(void *context, const struct replica_id *volume)
{
    const struct reader *reader = context;
    return overview_may_know(reader->overview, reader->principal, volume);
}

/* Turns words into bytes; what is only zeros at the end is left out. */
static size_t write_bitmap(const uint64_t *words, uint32_t chunks, uint8_t *ret)
{
    size_t n = 0;
    for (uint32_t i = 0; i * 8 < chunks; i++) {
        ret[i] = (uint8_t)(words[i / 8] >> (i % 8 * 8));
        if (ret[i] != 0)
            n = i + 1;
    }
    return n;
}

static void tell_haves(const struct gossip_swarm *swarm, const struct gossip_principal *from,
                       const struct node_subject *subjects, size_t n, uint8_t bitmaps[BITMAPS_MAX],
                       struct node_sheet_haves *haves)
{
    size_t used = 0;
    haves->n = 0;
    for (size_t i = 0; i < n; i++) {
        struct gossip_swarm_have have =
            gossip_swarm_report_have(swarm, from, &subjects[i].volume, &subjects[i].content);
        uint32_t chunks = replica_merkle_chunks(subjects[i].content.length);
        struct node_have *told = &haves->items[haves->n];
        *told = (struct node_have){.content = subjects[i].content, .whole = have.whole};
        if (have.chunks != NULL && used + chunks / 8 + 1 <= BITMAPS_MAX) {
            told->bitmap = bitmaps + used;
            told->bitmap_n = write_bitmap(have.chunks, chunks, bitmaps + used);
            used += told->bitmap_n;
        }
        if (told->whole || told->bitmap_n > 0)
            haves->n++;
    }
}

static bool is_too_many(struct node_overview *overview, uint64_t now_ms)
{
    if (now_ms >= overview->answering_ms + 1000) {
        overview->answering_ms = now_ms;
        overview->answered = 0;
    }
    return overview->answered++ >= ANSWERS_PER_SECOND;
}

void overview_answer(struct node_overview *overview, const struct gossip_principal *from,
                     const uint8_t *payload, size_t n)
{
    const struct gossip_peer *peer = node_get_peer(overview->node);
    struct reader reader = {overview, from};
    struct node_sheet_question question;
    uint64_t now_ms = node_now_ms();
    struct replica_buffer answer;
    uint8_t *bitmaps;
    if (REPLICA_DECODE(payload, n, node_sheet_code_question, &question) != 0 || is_too_many(overview, now_ms))
        return;
    bitmaps = malloc(BITMAPS_MAX);
    if (bitmaps == NULL)
        return;
    overview_own_look(overview, now_ms);
    tell_haves(gossip_peer_swarm(peer), from, question.subjects, question.n, bitmaps, &overview->haves);
    replica_buffer_init(&answer);
    node_sheet_pack(&answer, question.number, &overview->own, may_know, &reader, &overview->haves);
    if (!answer.failed)
        node_wire_tell(overview->node, &from->store, NODE_MODULE_OVERVIEW, OVERVIEW_SHEET, &answer);
    replica_buffer_close(&answer);
    free(bitmaps);
}
