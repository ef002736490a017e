/* Rounds of questions, and the sheets that came back. A round begins when somebody looks and the last one is
 * OVERVIEW_FRESH_MS old:
 *
 *   asked, up to ASKED_MAX nodes ──all have answered, or WAIT_MS is over──▸ heard
 *     ▴                                                                       │
 *     └──once: contents turned up that nobody was asked about (`again`)───────┘
 *
 * The second questions are needed to count copies: of a content that is on its way to one node only that node
 * speaks by itself, while others may have it whole. */
#include "services/overview/inside.h"

#include "daemon/shell/node_service.h"
#include "replica/array.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define ASKED_MAX  32                 /* in one round: some KB a second, and one link for each */
#define WAIT_MS    1000               /* for the answers of a round */
#define FORGET_MS  60000              /* a sheet is told of for so long: 1900 nodes are asked meanwhile */
#define OTHERS_MAX 4096               /* remembered; of more, those asked last */
#define SHEETS_MAX ((size_t)16 << 20) /* bytes of all; what is beyond is not kept */
#define BUSY_TURNS 8 /* where contents move is asked so many times as often as elsewhere, if not all can be */

int node_overview_new(struct node *node, struct node_overview **ret_overview)
{
    struct node_overview *overview = calloc(1, sizeof *overview);
    if (overview == NULL)
        return REPLICA_E_NOMEM;
    overview->node = node;
    *ret_overview = overview;
    return 0;
}

static void drop_sheet(struct node_overview *overview, struct overview_other *other)
{
    assert(overview->sheets_bytes >= other->size);
    overview->sheets_bytes -= other->size;
    free(other->sheet);
    other->sheet = NULL;
    other->size = 0;
}

void node_overview_destroy(struct node_overview **overview)
{
    if (*overview == NULL)
        return;
    for (size_t i = 0; i < (*overview)->n; i++) {
        free((*overview)->others[i].sheet);
        free((*overview)->others[i].principal);
    }
    gossip_rpc_close(&(*overview)->round);
    free((*overview)->others);
    free(*overview);
    *overview = NULL;
}

/* Who was asked */

static struct overview_other *find_other(const struct node_overview *overview, const struct replica_id *store)
{
    size_t at;
    if (!replica_array_find(overview->others, overview->n, sizeof *overview->others, store,
                            replica_array_by_id, &at))
        return NULL;
    return &overview->others[at];
}

static struct overview_other *take_other(struct node_overview *overview, const struct replica_id *store)
{
    const struct overview_other added = {.store = *store};
    size_t at;
    if (!replica_array_find(overview->others, overview->n, sizeof *overview->others, store,
                            replica_array_by_id, &at) &&
        (overview->n == OTHERS_MAX ||
         replica_array_insert(&overview->others, &overview->n, &overview->capacity, sizeof added, at,
                              &added) != 0))
        return NULL;
    return &overview->others[at];
}

static void forget_old(struct node_overview *overview, uint64_t now_ms)
{
    size_t kept = 0;
    for (size_t i = 0; i < overview->n; i++) {
        struct overview_other *other = &overview->others[i];
        bool old = now_ms >= other->heard_ms + FORGET_MS;
        if (old) {
            drop_sheet(overview, other);
            free(other->principal);
            other->principal = NULL;
        }
        if (!old || now_ms < other->asked_ms + FORGET_MS)
            overview->others[kept++] = *other;
    }
    overview->n = kept;
}

/* Whom to ask */

struct candidate {
    struct replica_id store;
    uint64_t due; /* the higher, the sooner */
};

static size_t choose(struct candidate chosen[ASKED_MAX], size_t n, struct candidate candidate)
{
    size_t at;
    if (n == ASKED_MAX && chosen[n - 1].due >= candidate.due)
        return n;
    at = n < ASKED_MAX ? n++ : n - 1;
    for (; at > 0 && chosen[at - 1].due < candidate.due; at--)
        chosen[at] = chosen[at - 1];
    chosen[at] = candidate;
    return n;
}

/* The longer ago one was asked, the sooner its turn comes; sooner still where contents move. */
static uint64_t when_due(const struct node_overview *overview, const struct replica_id *store,
                         uint64_t now_ms)
{
    const struct gossip_swarm *swarm = gossip_peer_swarm(node_get_peer(overview->node));
    const struct overview_other *other = find_other(overview, store);
    uint64_t since_ms = other == NULL ? FORGET_MS : now_ms - other->asked_ms;
    bool busy = (other != NULL && other->busy) || gossip_swarm_report_exchanges(swarm, store);
    return 1 + since_ms * (busy ? BUSY_TURNS : 1);
}

static size_t choose_others(const struct node_overview *overview, uint64_t now_ms,
                            struct candidate chosen[ASKED_MAX])
{
    const struct gossip_member *member = gossip_peer_member(node_get_peer(overview->node));
    struct gossip_member_record self, record;
    size_t cursor = 0, n = 0;
    gossip_member_self(member, &self);
    while (gossip_member_next(member, &cursor, &record))
        if (record.state <= GOSSIP_MEMBER_SUSPECT && !replica_id_equal(&record.store, &self.store))
            n = choose(chosen, n,
                       (struct candidate){record.store, when_due(overview, &record.store, now_ms)});
    return n;
}

/* Asking */

/* A node is asked only about what it may read, which is known once it has answered. A node that may write any volume and
 * knows the id of a content could otherwise commit a file that references it, and so get its bytes. */
static bool encode_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                            struct replica_buffer *out)
{
    const struct node_overview *overview = call->context;
    const struct gossip_principal *principal = find_other(overview, to)->principal;
    struct node_sheet_question question = {.number = overview->number};
    for (size_t i = 0; principal != NULL && i < overview->subjects_n; i++)
        if (overview_may_know(overview, principal, &overview->subjects[i].volume))
            question.subjects[question.n++] = overview->subjects[i];
    REPLICA_ENCODE(out, node_sheet_code_question, &question);
    return true;
}

static const struct gossip_rpc_kind QUESTION = {
    .module = NODE_MODULE_OVERVIEW, .type = OVERVIEW_ASK, .repeat_ms = WAIT_MS, .encode = encode_question};

static void ask_other(struct node_overview *overview, struct overview_other *other, uint64_t now_ms)
{
    struct gossip_rpc_target *target = gossip_rpc_add(&overview->round, &other->store);
    assert(other->number < overview->number); /* once in a round */
    if (target == NULL)
        return;
    target->is_optional = other->open; /* It has not answered the last question either. */
    other->open = true;
    other->stranger = other->principal == NULL;
    other->asked_ms = now_ms;
    other->number = overview->number;
}

static void ask(struct node_overview *overview, uint64_t now_ms)
{
    struct candidate chosen[ASKED_MAX];
    size_t n = choose_others(overview, now_ms, chosen);
    overview->began_ms = now_ms;
    overview->number++;
    gossip_rpc_close(&overview->round);
    overview->round = (struct gossip_rpc_call){.kind = &QUESTION, .context = overview, .silence_ms = WAIT_MS};
    for (size_t i = 0; i < n; i++) {
        struct overview_other *other = take_other(overview, &chosen[i].store);
        if (other != NULL)
            ask_other(overview, other, now_ms);
    }
    if (overview->round.n > 0)
        (void)gossip_rpc_start(gossip_peer_rpc(node_get_peer(overview->node)), &overview->round);
}

/* Contents of which others spoke, and that were not asked about. */
static bool has_new_subjects(struct node_overview *overview)
{
    struct node_subject subjects[NODE_SUBJECTS_MAX];
    size_t n = overview_copies_subjects(overview, subjects);
    bool any = false;
    for (size_t i = 0; i < n && !any; i++) {
        bool known = false;
        for (size_t j = 0; j < overview->subjects_n && !known; j++)
            known = replica_content_id_equal(&subjects[i].content, &overview->subjects[j].content);
        any = !known;
    }
    memcpy(overview->subjects, subjects, n * sizeof *subjects);
    overview->subjects_n = n;
    return any;
}

/* Somebody has answered who was asked about no content, since nobody knew yet what he may read. */
static bool has_met_strangers(const struct node_overview *overview)
{
    for (size_t i = 0; overview->subjects_n > 0 && i < overview->n; i++) {
        const struct overview_other *other = &overview->others[i];
        if (other->number == overview->number && other->stranger && !other->open)
            return true;
    }
    return false;
}

bool node_overview_refresh(struct node_overview *overview, bool others)
{
    uint64_t now_ms = node_now_ms();
    overview_own_look(overview, now_ms);
    if (!others)
        return true;
    if (gossip_rpc_is_running(&overview->round))
        return false;
    if (overview->number == 0 || now_ms >= overview->began_ms + OVERVIEW_FRESH_MS) {
        forget_old(overview, now_ms);
        (void)has_new_subjects(overview);
        overview->again = false;
        ask(overview, now_ms);
    } else if (!overview->again) {
        overview->again = true;
        if (has_new_subjects(overview) || has_met_strangers(overview))
            ask(overview, now_ms);
    }
    return !gossip_rpc_is_running(&overview->round);
}

size_t node_overview_asked(const struct node_overview *overview)
{
    return overview->round.n;
}

/* Hearing */

static void take_sheet(struct node_overview *overview, const struct gossip_principal *from,
                       const uint8_t *payload, size_t n)
{
    struct overview_other *other = find_other(overview, &from->store);
    uint64_t number;
    if (other == NULL || !other->open ||
        node_sheet_read(payload, n, &number, &overview->sheet, &overview->haves) != 0 ||
        number != other->number)
        return; /* nobody asked, or too long ago */
    gossip_rpc_accept(&overview->round, &from->store);
    other->open = false;
    other->heard_ms = node_now_ms();
    other->busy =
        overview->sheet.fetching > 0 || overview->sheet.rates.received > 0 || overview->sheet.rates.sent > 0;
    if (other->principal == NULL)
        other->principal = malloc(sizeof *other->principal);
    if (other->principal != NULL)
        *other->principal = *from;
    drop_sheet(overview, other);
    if (overview->sheets_bytes + n > SHEETS_MAX)
        return;
    other->sheet = malloc(n);
    if (other->sheet == NULL)
        return;
    memcpy(other->sheet, payload, n);
    other->size = n;
    overview->sheets_bytes += n;
}

void node_overview_heard(struct node_overview *overview, const struct gossip_principal *from, uint8_t type,
                         const uint8_t *payload, size_t n)
{
    const struct gossip_member *member = gossip_peer_member(node_get_peer(overview->node));
    if (from->role == GOSSIP_ROLE_CLIENT || !gossip_member_is_alive(member, &from->store))
        return; /* only members tell each other */
    if (type == OVERVIEW_ASK)
        overview_answer(overview, from, payload, n);
    else if (type == OVERVIEW_SHEET)
        take_sheet(overview, from, payload, n);
}

/* Reading */

bool overview_read(struct node_overview *overview, size_t i)
{
    const struct overview_other *other = &overview->others[i];
    uint64_t number;
    int rv;
    assert(i < overview->n);
    if (other->sheet == NULL)
        return false;
    rv = node_sheet_read(other->sheet, other->size, &number, &overview->sheet, &overview->haves);
    assert(rv == 0); /* it was read before it was kept */
    return rv == 0;
}

const struct node_sheet *node_overview_of(struct node_overview *overview, const struct replica_id *store,
                                          uint64_t *ret_age_ms)
{
    const struct overview_other *other = find_other(overview, store);
    struct gossip_member_record self;
    uint64_t now_ms = node_now_ms();
    gossip_member_self(gossip_peer_member(node_get_peer(overview->node)), &self);
    if (replica_id_equal(store, &self.store)) {
        *ret_age_ms = now_ms - overview->looked_ms;
        return &overview->own;
    }
    if (other == NULL || now_ms >= other->heard_ms + FORGET_MS ||
        !overview_read(overview, (size_t)(other - overview->others)))
        return NULL;
    *ret_age_ms = now_ms - other->heard_ms;
    return &overview->sheet;
}

static void on_receive(void *overview, const struct gossip_message *message)
{
    node_overview_heard(overview, message->from, message->type, message->payload, message->size);
}

const struct node_service NODE_OVERVIEW_SERVICE = {
    .module = NODE_MODULE_OVERVIEW, .receive = on_receive, .tick = overview_load_sample};

struct node_overview *node_get_overview(struct node *node)
{
    return node_service_find(node, &NODE_OVERVIEW_SERVICE);
}
