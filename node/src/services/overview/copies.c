/* Which contents are under way in the cluster, and how many copies there are of the rarest chunk of each. */
#include "services/overview/inside.h"

#include <stdlib.h>
#include <string.h>

/* Contents */

struct subjects {
    struct node_subject *items; /* the largest first */
    size_t n;
};

static void add_subject(struct subjects *subjects, const struct gossip_swarm_transfer *transfer)
{
    size_t at = subjects->n;
    for (size_t i = 0; i < subjects->n; i++)
        if (replica_content_id_equal(&subjects->items[i].content, &transfer->content))
            return;
    if (at == NODE_SUBJECTS_MAX && subjects->items[--at].content.length >= transfer->content.length)
        return;
    for (; at > 0 && subjects->items[at - 1].content.length < transfer->content.length; at--)
        subjects->items[at] = subjects->items[at - 1];
    subjects->items[at] = (struct node_subject){transfer->volume, transfer->content};
    subjects->n += subjects->n < NODE_SUBJECTS_MAX;
}

static void add_sheet(struct subjects *subjects, const struct node_sheet *sheet)
{
    for (size_t i = 0; i < sheet->transfers_n; i++)
        add_subject(subjects, &sheet->transfers[i].swarm);
}

size_t overview_copies_subjects(struct node_overview *overview,
                                struct node_subject ret_subjects[NODE_SUBJECTS_MAX])
{
    struct subjects subjects = {ret_subjects, 0};
    add_sheet(&subjects, &overview->own);
    for (size_t i = 0; i < overview->n; i++)
        if (overview_read(overview, i))
            add_sheet(&subjects, &overview->sheet);
    return subjects.n;
}

/* Copies */

#define COUNTED_MAX (1u << 20) /* chunks of all contents together that are counted one by one: 2 MB */

struct copies {
    uint64_t whole;
    struct overview_rarest partial;
};

static void add_own(const struct node_overview *overview, const struct node_subject *subject,
                    struct copies *copies)
{
    struct gossip_swarm_have have = gossip_swarm_report_have(gossip_peer_swarm(node_get_peer(overview->node)),
                                                             NULL, &subject->volume, &subject->content);
    copies->whole += have.whole;
    if (have.chunks != NULL)
        overview_rarest_add_words(&copies->partial, have.chunks);
}

static void add_haves(const struct node_sheet_haves *haves, const struct node_subject *subjects, size_t n,
                      struct copies *copies)
{
    for (size_t i = 0; i < haves->n; i++)
        for (size_t j = 0; j < n; j++)
            if (replica_content_id_equal(&haves->items[i].content, &subjects[j].content)) {
                copies[j].whole += haves->items[i].whole;
                if (!haves->items[i].whole)
                    overview_rarest_add_bytes(&copies[j].partial, haves->items[i].bitmap,
                                              haves->items[i].bitmap_n);
                break;
            }
}

static size_t count(struct node_overview *overview,
                    struct node_overview_content ret_contents[NODE_SUBJECTS_MAX])
{
    struct node_subject subjects[NODE_SUBJECTS_MAX];
    struct copies copies[NODE_SUBJECTS_MAX] = {{.whole = 0}};
    const struct gossip_member *member = gossip_peer_member(node_get_peer(overview->node));
    size_t n = overview_copies_subjects(overview, subjects);
    uint32_t counted = 0;
    for (size_t i = 0; i < n; i++) {
        uint32_t chunks = replica_merkle_chunks(subjects[i].content.length);
        if (chunks > COUNTED_MAX - counted)
            chunks = 0; /* only whole copies count */
        counted += chunks;
        overview_rarest_init(&copies[i].partial, chunks);
        add_own(overview, &subjects[i], &copies[i]);
    }
    for (size_t i = 0; i < overview->n; i++)
        if (gossip_member_is_alive(member, &overview->others[i].store) && overview_read(overview, i))
            add_haves(&overview->haves, subjects, n, copies);
    for (size_t i = 0; i < n; i++) {
        ret_contents[i] =
            (struct node_overview_content){subjects[i].volume, subjects[i].content,
                                           copies[i].whole + overview_rarest_fewest(&copies[i].partial)};
        overview_rarest_close(&copies[i].partial);
    }
    return n;
}

/* All sheets are read for it: once in a round, however many ask, and once more when all have answered. */
size_t node_overview_copies_count(struct node_overview *overview,
                                  struct node_overview_content ret_contents[NODE_SUBJECTS_MAX])
{
    struct overview_counted *counted = &overview->counted;
    bool waiting = gossip_rpc_is_running(&overview->round);
    if (counted->number != overview->number || counted->looked_ms != overview->looked_ms ||
        counted->waiting != waiting) {
        counted->n = count(overview, counted->contents);
        counted->number = overview->number;
        counted->looked_ms = overview->looked_ms;
        counted->waiting = waiting;
    }
    memcpy(ret_contents, counted->contents, counted->n * sizeof *ret_contents);
    return counted->n;
}
