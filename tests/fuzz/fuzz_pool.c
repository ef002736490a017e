/* An accepted set of pins can be walked, each pin has a path, and removing the set leaves nothing of it. */
#include "gossip/pool.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct gossip_pool_change change = {.removes = true};
    char text[REPLICA_PATH_MAX + 1];
    struct gossip_pool_pin pin;

    if (REPLICA_DECODE(data, n, gossip_pool_pins_code, &change.pins) != 0)
        return 0;
    assert(gossip_pool_pins_count(&change.pins) <= GOSSIP_POOL_PINS_MAX);

    for (size_t cursor = 0; gossip_pool_pins_next(&change.pins, &cursor, &pin);) {
        const struct replica_path path = gossip_pool_pin_path(&pin, text);
        assert(replica_path_is_canonical(path.text, path.size));
    }

    struct gossip_pool_pins pins = change.pins;
    const int rv = gossip_pool_change_apply(&change, &pins);
    assert(rv == 0);
    assert(pins.size == 0);
    return 0;
}
