#include "gossip/fleet_sample.h"

#include "replica/array.h"
#include "replica/number.h"

#include <assert.h>
#include <string.h>

/* A content's length, divided by a number in (0, 1] that is drawn from its hash. */
static double priority_of(const struct replica_content_id *content)
{
    const uint64_t draws = (uint64_t)1 << 53;
    const uint64_t draw = replica_u64_decode(content->root + REPLICA_HASH_SIZE - sizeof draw) % draws + 1;

    return (double)content->length * (double)draws / (double)draw;
}

static int compare_priorities(const void *content, const void *item)
{
    const struct replica_content_id *other = &((const struct fleet_sample_item *)item)->content;
    const double difference = priority_of(other) - priority_of(content);

    if (difference < 0)
        return -1;
    if (difference > 0)
        return 1;
    return replica_content_id_compare(content, other);
}

/* The threshold only rises. So a content that ends up in the sample has been in it since its first name, and all of its names
 * are counted. */
void gossip_fleet_sample_add(struct fleet_sample *sample, const struct replica_content_id *content)
{
    struct fleet_sample_item *items = sample->items;
    size_t at;

    assert(sample->weight == 0);
    if (content->length == 0)
        return;
    sample->bytes += content->length;

    if (replica_array_find(items, sample->n, sizeof *items, content, compare_priorities, &at)) {
        items[at].weight = replica_min(items[at].weight + content->length, FLEET_SAMPLE_WEIGHT_MAX);
        return;
    }
    if (at > FLEET_SAMPLE_MAX)
        return;

    if (sample->n <= FLEET_SAMPLE_MAX) /* Otherwise the last item drops out. */
        sample->n++;
    memmove(&items[at + 1], &items[at], (sample->n - 1 - at) * sizeof *items);
    items[at] = (struct fleet_sample_item){.content = *content, .weight = content->length};
}

void gossip_fleet_sample_finish(struct fleet_sample *sample)
{
    double threshold = 0;

    assert(sample->weight == 0);
    if (sample->n > FLEET_SAMPLE_MAX) {
        sample->is_estimate = true;
        sample->n = FLEET_SAMPLE_MAX;
        threshold = priority_of(&sample->items[FLEET_SAMPLE_MAX].content);
    }

    /* A content below the threshold had the chance length / threshold of being drawn, so it also stands for those that
     * were not. */
    for (size_t i = 0; i < sample->n; i++) {
        struct fleet_sample_item *item = &sample->items[i];
        double weight = (double)item->weight;

        if ((double)item->content.length < threshold)
            weight *= threshold / (double)item->content.length;
        item->weight = weight < (double)FLEET_SAMPLE_WEIGHT_MAX ? (uint64_t)weight : FLEET_SAMPLE_WEIGHT_MAX;
        sample->weight += item->weight;
    }
}

/* The share part / whole of a total. Rounding never makes an incomplete share complete. */
static uint64_t scale(uint64_t total, uint64_t part, uint64_t whole)
{
    if (part >= whole)
        return total;
    return replica_min((uint64_t)((double)total / (double)whole * (double)part), replica_excess(total, 1));
}

uint64_t gossip_fleet_sample_weigh(const struct fleet_sample_item *item, uint64_t present_bytes)
{
    return scale(item->weight, present_bytes, item->content.length);
}

uint64_t gossip_fleet_sample_estimate(const struct fleet_sample *sample, uint64_t weight)
{
    return scale(sample->bytes, weight, sample->weight);
}
