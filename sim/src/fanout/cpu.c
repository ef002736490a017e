/* Charges work to threads, cores and disks.
 *
 * A thread does one thing at a time, so it is never faster than one core. The threads of a machine share its cores,
 * which form one lane: work is done when both its thread and that lane have had time for it. */
#include "fanout/inside.h"

static double ns_per_byte(uint64_t rate)
{
    return rate == 0 ? 0 : (double)NS_PER_S / (double)rate;
}

void cpu_init(struct fan *fan)
{
    const struct fanout_options *options = fan->options;
    size_t n = options->one_machine ? 1 : fan->nodes_n;
    fan->machines = fanout_run_calloc(n, sizeof *fan->machines);
    for (size_t i = 0; i < n; i++)
        fan->machines[i] =
            (struct machine){.cores.ns_per_unit = options->cores == 0 ? 0 : 1.0 / options->cores,
                             .disk_write.ns_per_unit = ns_per_byte(options->disk_write),
                             .disk_read.ns_per_unit = ns_per_byte(options->disk_read)};
    for (size_t i = 0; i < fan->nodes_n; i++)
        fan->nodes[i].machine = &fan->machines[i % n];
}

static uint64_t event_cost_ns(const struct fan *fan, uint32_t us)
{
    return fan->options->cores == 0 ? 0 : (uint64_t)us * NS_PER_US;
}

static uint64_t byte_cost_ns(const struct fan *fan, uint32_t ms_per_gib, uint32_t bytes)
{
    return fan->options->cores == 0 ? 0 : (uint64_t)((double)ms_per_gib * (NS_PER_MS / GIB) * bytes);
}

/* Work that starts later takes its share of the lane now and meets the present queue. Reserving the lane for a later
 * time would leave it idle until then. */
static void wait_for_lane(const struct fan *fan, struct thread *thread, struct lane *lane, uint64_t at_ns,
                          uint64_t units)
{
    uint64_t delay_ns = larger(at_ns, fan->now_ns) - fan->now_ns;
    thread->free_ns = larger(thread->free_ns, lane_pass(lane, fan->now_ns, units) + delay_ns);
}

static uint64_t charge(struct fan *fan, uint32_t node, struct thread *thread, uint64_t at_ns,
                       uint64_t cost_ns, double *total_s)
{
    thread->free_ns = larger(larger(at_ns, fan->now_ns), thread->free_ns) + cost_ns;
    wait_for_lane(fan, thread, &fan->nodes[node].machine->cores, at_ns, cost_ns);
    *total_s += (double)cost_ns * 1e-9;
    return thread->free_ns;
}

uint64_t cpu_step(struct fan *fan, uint32_t node, uint64_t at_ns)
{
    return charge(fan, node, &fan->nodes[node].loop, at_ns, event_cost_ns(fan, fan->options->costs.step),
                  &fan->result->nodes[node].loop_s);
}

void cpu_post(struct fan *fan, uint32_t node)
{
    charge(fan, node, &fan->nodes[node].loop, fan->now_ns, event_cost_ns(fan, fan->options->costs.post),
           &fan->result->nodes[node].loop_s);
}

uint64_t cpu_transport(struct fan *fan, uint32_t node)
{
    return charge(fan, node, &fan->nodes[node].transport, fan->now_ns,
                  event_cost_ns(fan, fan->options->costs.transport), &fan->result->nodes[node].transport_s);
}

uint64_t cpu_send(struct fan *fan, struct connection *connection, const struct segment *segment)
{
    uint32_t node = connection->from;
    charge(fan, node, &connection->sender, fan->now_ns,
           byte_cost_ns(fan, fan->options->costs.send, segment->size), &fan->result->nodes[node].bulk_s);
    if (node == 0)
        wait_for_lane(fan, &connection->sender, &fan->nodes[node].machine->disk_read, fan->now_ns,
                      segment->size);
    return connection->sender.free_ns;
}

/* A piece is hashed and written once its last segment has arrived. */
uint64_t cpu_receive(struct fan *fan, struct connection *connection, const struct segment *segment)
{
    const struct fanout_costs *costs = &fan->options->costs;
    struct fan_node *self = &fan->nodes[connection->to];
    struct store_file *file = &self->store.files[segment->file];
    struct thread *thread = &connection->receiver;
    uint32_t stored = segment->ends_piece ? store_piece_size(&file->id, segment->piece) : 0;
    charge(fan, connection->to, thread, segment->arrival_ns,
           byte_cost_ns(fan, costs->receive, segment->size) + byte_cost_ns(fan, costs->store, stored),
           &fan->result->nodes[connection->to].bulk_s);
    if (stored > 0) {
        wait_for_lane(fan, thread, &file->inode_lock, segment->arrival_ns,
                      byte_cost_ns(fan, costs->locked, stored));
        wait_for_lane(fan, thread, &self->machine->disk_write, segment->arrival_ns, stored);
    }
    return thread->free_ns;
}
