/* The messages of a survey of the fleet: what decodes is safe to use, and survives a round trip. */
#include "gossip/fleet.h"
#include "replica/pin_path.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static void try_question(const uint8_t *data, size_t n)
{
    struct fleet_question question = {0};
    const struct fleet_sample *sample = &question.version.sample;

    (void)REPLICA_DECODE(data, n, fleet_wire_code_ask, &question);
    if (REPLICA_DECODE(data, n, fleet_wire_code_measure, &question) != 0)
        return;

    assert(sample->n <= FLEET_SAMPLE_MAX);
    for (const struct fleet_sample_item *item = sample->items; item < sample->items + sample->n; item++)
        assert(gossip_fleet_sample_weigh(item, item->content.length / 2) <= FLEET_SAMPLE_WEIGHT_MAX);
}

static void try_report(const uint8_t *data, size_t n)
{
    struct fleet_report report = {0}, again = {0};
    struct replica_buffer first = {0}, second = {0};

    if (REPLICA_DECODE(data, n, fleet_wire_code_report, &report) != 0)
        return;
    for (size_t i = 0; i < report.pins_n; i++)
        assert(replica_pin_path_split(report.pins[i].path).path.size <= report.pins[i].path.size);

    REPLICA_ENCODE(&first, fleet_wire_code_report, &report);
    assert(REPLICA_DECODE(first.data, first.size, fleet_wire_code_report, &again) == 0);
    REPLICA_ENCODE(&second, fleet_wire_code_report, &again);
    assert(first.size == second.size);
    assert(memcmp(first.data, second.data, first.size) == 0);

    replica_buffer_close(&first);
    replica_buffer_close(&second);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    try_question(data, n);
    try_report(data, n);
    return 0;
}
