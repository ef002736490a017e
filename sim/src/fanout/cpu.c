/* Charges work to threads, cores and disks.
 *
 * A thread does one thing at a time, so it is never faster than one core. Each piece of work also occupies the first core
 * of its machine that becomes free, without preemption: no piece is longer than a scheduler's time slice.
 *
 * Work that starts later, such as that on a segment that is still on its way, takes its core, lock or disk now and meets
 * the present queue. A reservation for a later time would leave the resource idle until then. */
#include "fanout/inside.h"

#define MAPPING_CORES_MIN 5
#define HTTP_THREADS_MAX  16 /* as in node/src/backends/bucket/orders.c */
#define MOUNT_THREADS_MAX 8  /* of one mount */

static double ns_per_byte(uint64_t rate)
{
    return rate == 0 ? 0 : (double)NS_PER_S / (double)rate;
}

void cpu_init(struct fan *fan)
{
    const struct fanout_options *options = fan->options;
    fan->machines_n = options->one_machine ? 1 : fan->nodes_n;
    fan->machines = fanout_run_calloc(fan->machines_n, sizeof *fan->machines);
    for (size_t i = 0; i < fan->machines_n; i++)
        fan->machines[i] =
            (struct machine){.cores_free_ns = fanout_run_calloc(larger(options->cores, 1), sizeof(uint64_t)),
                             .disk_write.ns_per_unit = ns_per_byte(options->disk_write),
                             .disk_read.ns_per_unit = ns_per_byte(options->disk_read)};
    for (size_t i = 0; i < fan->nodes_n; i++) {
        fan->nodes[i].machine = &fan->machines[options->one_machine ? 0 : i];
        fan->nodes[i].http.ns_per_unit = 1.0 / HTTP_THREADS_MAX;
    }
}

void cpu_close(struct fan *fan)
{
    for (size_t i = 0; i < fan->machines_n; i++)
        free(fan->machines[i].cores_free_ns);
    free(fan->machines);
}

static uint64_t event_cost_ns(const struct fan *fan, uint32_t us)
{
    return fan->options->cores == 0 ? 0 : (uint64_t)us * NS_PER_US;
}

static uint64_t byte_cost_ns(const struct fan *fan, uint32_t ms_per_gib, uint32_t bytes)
{
    return fan->options->cores == 0 ? 0 : (uint64_t)((double)ms_per_gib * (NS_PER_MS / GIB) * bytes);
}

static void wait_for_lane(const struct fan *fan, struct thread *thread, struct lane *lane, uint64_t at_ns,
                          uint64_t units)
{
    uint64_t delay_ns = larger(at_ns, fan->now_ns) - fan->now_ns;
    thread->free_ns = larger(thread->free_ns, lane_pass(lane, fan->now_ns, units) + delay_ns);
}

/* Returns how long the work waits for a core. */
static uint64_t take_core(const struct fan *fan, struct machine *machine, uint64_t cost_ns)
{
    uint64_t *core = machine->cores_free_ns, start_ns;
    for (uint32_t i = 1; i<fan->options->cores && * core> fan->now_ns; i++)
        if (machine->cores_free_ns[i] < *core)
            core = &machine->cores_free_ns[i];
    start_ns = larger(*core, fan->now_ns);
    *core = start_ns + cost_ns;
    return start_ns - fan->now_ns;
}

static uint64_t charge(struct fan *fan, uint32_t node, struct thread *thread, uint64_t at_ns,
                       uint64_t cost_ns, double *total_s)
{
    uint64_t start_ns = larger(at_ns, fan->now_ns) + take_core(fan, fan->nodes[node].machine, cost_ns);
    thread->free_ns = larger(start_ns, thread->free_ns) + cost_ns;
    *total_s += (double)cost_ns * 1e-9;
    return thread->free_ns;
}

uint64_t cpu_loop(struct fan *fan, uint32_t node, uint64_t at_ns)
{
    return charge(fan, node, &fan->nodes[node].loop, at_ns, event_cost_ns(fan, fan->options->costs.loop),
                  &fan->result->nodes[node].loop_s);
}

uint64_t cpu_transport(struct fan *fan, uint32_t node)
{
    return charge(fan, node, &fan->nodes[node].transport, fan->now_ns,
                  event_cost_ns(fan, fan->options->costs.transport), &fan->result->nodes[node].transport_s);
}

/* Only the seed encodes, and it is charged again for a chunk that it repeats. The other nodes forward. */
static void encode_piece(struct fan *fan, struct thread *thread, const struct segment *segment)
{
    const uint32_t size = store_piece_size(&fan->contents[segment->file], segment->piece);
    charge(fan, 0, thread, fan->now_ns, byte_cost_ns(fan, fan->options->costs.encode, size),
           &fan->result->nodes[0].bulk_s);
    wait_for_lane(fan, thread, &fan->nodes[0].machine->disk_read, fan->now_ns, 2 * (uint64_t)size);
}

static void rebuild_piece(struct fan *fan, struct connection *connection, const struct segment *segment)
{
    const uint32_t size = store_piece_size(&fan->contents[segment->file], segment->piece),
                   node = connection->to;
    wait_for_lane(fan, &connection->receiver, &fan->nodes[node].machine->disk_read, segment->arrival_ns,
                  size);
    charge(fan, node, &connection->receiver, segment->arrival_ns,
           byte_cost_ns(fan, fan->options->costs.rebuild, size), &fan->result->nodes[node].bulk_s);
}

/* A bucket answers a request after 0.5 to 1.5 times its mean latency, and then at the rate of one request. */
static uint64_t answer_ns(struct fan *fan, const struct connection *connection, uint32_t bytes)
{
    const bool is_first = connection->run->pieces_cut == 0 && connection->run->offset == 0;
    const uint64_t mean_ns = is_first ? (uint64_t)fan->options->request_ms * NS_PER_MS : 0;
    const uint64_t latency_ns = mean_ns == 0 ? 0 : mean_ns / 2 + gossip_random_below(&fan->random, mean_ns);
    return larger(connection->sender.free_ns, fan->now_ns) + latency_ns +
           (uint64_t)(bytes * ns_per_byte(fan->options->request_rate));
}

uint64_t cpu_send(struct fan *fan, struct connection *connection, const struct segment *segment)
{
    uint32_t node = connection->from;
    const uint64_t earliest_ns = is_bucket(fan, node) ? answer_ns(fan, connection, segment->size) : 0;
    if (node == 0 && segment->ends_piece && is_difference(fan, segment->piece))
        encode_piece(fan, &connection->sender, segment);
    charge(fan, node, &connection->sender, fan->now_ns,
           byte_cost_ns(fan, fan->options->costs.send, segment->size), &fan->result->nodes[node].bulk_s);
    if (node == 0)
        wait_for_lane(fan, &connection->sender, &fan->nodes[node].machine->disk_read, fan->now_ns,
                      segment->size);
    connection->sender.free_ns = larger(connection->sender.free_ns, earliest_ns);
    return connection->sender.free_ns;
}

/* As replica_file_write: a writer sleeps until it has the inode lock. If another writer is waiting already and the machine has
 * enough cores, it writes through a mapping instead. */
static void write_piece(struct fan *fan, struct connection *connection, const struct segment *segment)
{
    const struct fanout_options *options = fan->options;
    struct fan_node *self = &fan->nodes[connection->to];
    struct store_file *file = &self->store.files[segment->file];
    struct thread *thread = &connection->receiver;
    uint32_t size = store_piece_size(&file->id, segment->piece);
    uint64_t locked_ns = byte_cost_ns(fan, options->costs.locked, size);
    uint64_t wait_ns = larger(file->inode_lock.free_ns, fan->now_ns) - fan->now_ns;
    if (wait_ns > locked_ns && options->cores >= MAPPING_CORES_MIN) {
        charge(fan, connection->to, thread, segment->arrival_ns,
               byte_cost_ns(fan, options->costs.unlocked, size), &fan->result->nodes[connection->to].bulk_s);
    } else {
        lane_pass(&file->inode_lock, fan->now_ns, locked_ns);
        thread->free_ns += wait_ns;
    }
    connection->is_buffering = buffer_has_room(&self->store, segment);
    if (!connection->is_buffering && segment->piece.kind == REPLICA_PIECE_CHUNK)
        wait_for_lane(fan, thread, &self->machine->disk_write, segment->arrival_ns, size);
}

uint64_t cpu_receive(struct fan *fan, struct connection *connection, const struct segment *segment)
{
    struct thread *thread = &connection->receiver;
    const double before_s = fan->result->nodes[connection->to].bulk_s;
    charge(fan, connection->to, thread, segment->arrival_ns,
           byte_cost_ns(fan, fan->options->costs.receive, segment->size),
           &fan->result->nodes[connection->to].bulk_s);
    if (segment->ends_piece && is_difference(fan, segment->piece))
        rebuild_piece(fan, connection, segment);
    if (segment->ends_piece)
        write_piece(fan, connection, segment);
    if (is_bucket(fan, connection->from))
        wait_for_lane(fan, thread, &fan->nodes[connection->to].http, segment->arrival_ns,
                      (uint64_t)((fan->result->nodes[connection->to].bulk_s - before_s) * NS_PER_S));
    return thread->free_ns;
}

/* The kernel reads ahead, so the program and the mount work at the same time, and the slower one sets the rate. */
uint64_t cpu_read(struct fan *fan, uint32_t node, uint32_t bytes, bool has_passthrough)
{
    const struct fanout_costs *costs = &fan->options->costs;
    const uint32_t threads = fan->options->read_threads;
    const uint64_t program_ns = byte_cost_ns(fan, has_passthrough ? costs->local : costs->read, bytes);
    const uint64_t mount_ns = has_passthrough ? 0 : byte_cost_ns(fan, costs->mount, bytes);
    uint64_t took_ns = take_core(fan, fan->nodes[node].machine, program_ns) + program_ns / threads;
    if (mount_ns > 0)
        took_ns = larger(took_ns, take_core(fan, fan->nodes[node].machine, mount_ns) +
                                      mount_ns / smaller(threads, MOUNT_THREADS_MAX));
    fan->result->nodes[node].bulk_s += (double)(program_ns + mount_ns) / NS_PER_S;
    return fan->now_ns + took_ns;
}

void cpu_parts(struct fan *fan, uint32_t node, uint32_t parts)
{
    charge(fan, node, &fan->nodes[node].loop, fan->now_ns,
           event_cost_ns(fan, parts * fan->options->costs.part), &fan->result->nodes[node].loop_s);
}
