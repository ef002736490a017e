#include "services/bench/flow.h"

#include "backends/transport/piece_head.h"
#include "platform/process/resources.h"
#include "replica/error.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

/* The head of filler: the test u64 big-endian, the mark u8, and a piece kind that no content has. */
#define MARK_AT     8
#define KIND_FILLER 255

#define WARM_UP_PART 4
/* A piece is this part of what has been sent, so that the test ends on time on a slow link too. */
#define PIECE_PART 32
#define PIECE_MIN  (16 << 10)
/* Runs and their number grow with the rate, as the swarm's do. Real uploads to the peer queue behind them. */
#define RUN_MS      10
#define RUN_MAX     16
#define QUEUE_MS    125
#define PARCELS_MIN 4
#define PARCELS_MAX 32

struct filler {
    struct node_parcel parcel;
    struct node_post returned;
    struct bench_sender *sender;
    size_t piece_size;
    int code;
    bool is_lent;
};

struct bench_sender {
    struct node *node;
    struct replica_id to;
    uint64_t test;
    uint32_t duration_ms;
    enum bench_sender_state state;
    uint64_t created_ms, polled_ms;
    uint64_t began_ms; /* When the first parcel left; 0: none has. */
    uint64_t sent_bytes;
    unsigned marked_n, lent_n;
    atomic_bool is_destroyed;
    struct filler fillers[PARCELS_MAX];
};

static void write_test(uint64_t test, uint8_t ret_bytes[MARK_AT])
{
    for (int i = 0; i < MARK_AT; i++)
        ret_bytes[i] = (uint8_t)(test >> (56 - 8 * i));
}

/* Sender */

static void post_fillers(struct bench_sender *sender);

/* The buffer may hold file data of an earlier piece. */
static int load_filler(struct node_parcel *parcel, uint8_t *bytes, size_t *ret_n)
{
    const struct filler *filler = (struct filler *)parcel;
    if (atomic_load(&filler->sender->is_destroyed))
        return REPLICA_E_CANCELLED;
    memset(bytes, 0, filler->piece_size);
    *ret_n = filler->piece_size;
    return 0;
}

/* Before the first success, an error only means that there is no connection yet; the next poll tries again. */
static void filler_returned(void *context)
{
    struct filler *filler = context;
    struct bench_sender *sender = filler->sender;
    filler->is_lent = false;
    sender->lent_n--;
    if (atomic_load(&sender->is_destroyed)) {
        bench_flow_sender_destroy(&sender);
    } else if (filler->code == 0) {
        if (sender->began_ms == 0)
            sender->began_ms = node_now_ms();
        sender->sent_bytes += filler->parcel.sent_bytes;
        post_fillers(sender);
    } else if (sender->began_ms != 0) {
        sender->state = BENCH_SENDER_BROKEN;
    }
}

static void filler_sent(struct node_parcel *parcel, int code)
{
    struct filler *filler = (struct filler *)parcel;
    filler->code = code;
    filler->returned = (struct node_post){.call = filler_returned, .context = filler};
    node_loop_post(node_get_loop(filler->sender->node), &filler->returned);
}

static uint64_t elapsed_ms(const struct bench_sender *sender)
{
    return sender->began_ms == 0 ? 0 : node_now_ms() - sender->began_ms;
}

/* How many full pieces leave in that time, at the rate so far. */
static uint64_t pieces_in(const struct bench_sender *sender, uint64_t ms)
{
    const uint64_t pieces = sender->sent_bytes / NODE_PIECE_SIZE_MAX;
    return pieces < PIECE_PART ? 0 : pieces * ms / (elapsed_ms(sender) + 1);
}

static bool has_posted_all(const struct bench_sender *sender)
{
    return elapsed_ms(sender) >= sender->duration_ms && sender->marked_n >= 2 * BENCH_PIECES_MIN;
}

/* Returns whether the transport took it. */
static bool post_filler(struct bench_sender *sender, struct filler *filler)
{
    const bool is_marked = elapsed_ms(sender) >= sender->duration_ms / WARM_UP_PART;
    const unsigned pieces = (unsigned)node_resources_clamp(pieces_in(sender, RUN_MS), 1, RUN_MAX);
    *filler = (struct filler){
        .parcel = {.run.following = pieces - 1, .load = load_filler, .sent = filler_sent},
        .sender = sender,
        .piece_size = node_resources_clamp(sender->sent_bytes / PIECE_PART, PIECE_MIN, NODE_PIECE_SIZE_MAX)};
    write_test(sender->test, filler->parcel.run.head);
    filler->parcel.run.head[MARK_AT] = is_marked;
    filler->parcel.run.head[NODE_PIECE_KIND_AT] = KIND_FILLER;
    if (node_wire_post(sender->node, &sender->to, &filler->parcel) != 0)
        return false;
    filler->is_lent = true;
    sender->lent_n++;
    sender->marked_n += is_marked ? pieces : 0;
    return true;
}

static void post_fillers(struct bench_sender *sender)
{
    const uint64_t wanted = node_resources_clamp(pieces_in(sender, QUEUE_MS), PARCELS_MIN, PARCELS_MAX);
    if (sender->state != BENCH_SENDER_RUNNING || node_now_ms() - sender->polled_ms > BENCH_TIMEOUT_MS)
        return;
    for (size_t i = 0; i < PARCELS_MAX && sender->lent_n < wanted && !has_posted_all(sender); i++)
        if (!sender->fillers[i].is_lent && !post_filler(sender, &sender->fillers[i]))
            return;
}

struct bench_sender *bench_flow_sender_new(struct node *node, const struct replica_id *to, uint64_t test,
                                           uint32_t duration_ms)
{
    struct bench_sender *sender = malloc(sizeof *sender);
    if (sender != NULL)
        *sender = (struct bench_sender){
            .node = node, .to = *to, .test = test, .duration_ms = duration_ms, .created_ms = node_now_ms()};
    return sender;
}

enum bench_sender_state bench_flow_sender_poll(struct bench_sender *sender)
{
    sender->polled_ms = node_now_ms();
    if (sender->state != BENCH_SENDER_RUNNING)
        return sender->state;
    if (sender->began_ms == 0 && sender->polled_ms - sender->created_ms > BENCH_TIMEOUT_MS)
        sender->state = BENCH_SENDER_UNREACHABLE;
    else if (has_posted_all(sender) && sender->lent_n == 0)
        sender->state = BENCH_SENDER_DONE;
    post_fillers(sender);
    return sender->state;
}

void bench_flow_sender_destroy(struct bench_sender **sender)
{
    if (*sender == NULL)
        return;
    atomic_store(&(*sender)->is_destroyed, true);
    if ((*sender)->lent_n == 0)
        free(*sender);
    *sender = NULL;
}

/* Meter */

void bench_flow_meter_reset(struct bench_meter *meter, const struct replica_id *from, uint64_t test)
{
    pthread_mutex_lock(&meter->lock);
    meter->from = *from;
    meter->test = test;
    meter->began_us = 0;
    meter->reading = (struct bench_reading){0};
    pthread_mutex_unlock(&meter->lock);
}

/* Returns whether this thread's connection is new to the reading. */
static bool add_connection(struct bench_meter *meter)
{
    for (size_t i = 0; i < meter->reading.connections; i++)
        if (pthread_equal(meter->threads[i], pthread_self()))
            return false;
    if (meter->reading.connections == BENCH_THREADS_MAX)
        return false;
    meter->threads[meter->reading.connections++] = pthread_self();
    return true;
}

/* The first marked piece only starts the clock, because its bytes travelled before. At that moment, each other
 * connection has on average received half of a piece. */
static void add_filler(struct bench_meter *meter, bool is_marked, size_t n)
{
    if (meter->began_us != 0) {
        meter->reading.bytes += add_connection(meter) ? n / 2 : n;
        meter->reading.pieces++;
        meter->reading.elapsed_us = node_now_us() - meter->began_us;
    } else if (is_marked) {
        meter->began_us = node_now_us();
        add_connection(meter);
    }
}

bool bench_flow_meter_count(struct bench_meter *meter, const struct replica_id *from,
                            const uint8_t head[NODE_PIECE_HEAD_SIZE], size_t n)
{
    uint8_t test[MARK_AT];
    if (head[NODE_PIECE_KIND_AT] != KIND_FILLER)
        return false;
    pthread_mutex_lock(&meter->lock);
    write_test(meter->test, test);
    if (memcmp(head, test, sizeof test) == 0 && replica_id_equal(from, &meter->from))
        add_filler(meter, head[MARK_AT] != 0, n);
    pthread_mutex_unlock(&meter->lock);
    return true;
}

struct bench_reading bench_flow_meter_read(struct bench_meter *meter)
{
    struct bench_reading reading;
    pthread_mutex_lock(&meter->lock);
    reading = meter->reading;
    pthread_mutex_unlock(&meter->lock);
    return reading;
}
