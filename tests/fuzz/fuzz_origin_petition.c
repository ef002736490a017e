/* The messages of gossip/origin_petition.h: what decodes survives a round trip. */
#include "gossip/origin_petition.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct gossip_origin_petition petition = {0}, again = {0};
    struct gossip_origin_ruling ruling = {0};
    struct replica_buffer written = {0};

    if (REPLICA_DECODE(data, n, gossip_origin_petition_code_ruling, &ruling) == 0)
        assert(ruling.code <= 0);
    if (REPLICA_DECODE(data, n, gossip_origin_petition_code, &petition) != 0)
        return 0;

    REPLICA_ENCODE(&written, gossip_origin_petition_code, &petition);
    assert(REPLICA_DECODE(written.data, written.size, gossip_origin_petition_code, &again) == 0);
    assert(strcmp(again.url, petition.url) == 0);
    assert(strcmp(again.endpoint, petition.endpoint) == 0);
    assert(again.is_object == petition.is_object);

    replica_buffer_close(&written);
    return 0;
}
