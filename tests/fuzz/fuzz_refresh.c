/* The messages of gossip/refresh.h: what decodes survives a round trip. */
#include "gossip/refresh.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct gossip_refresh_question question = {0};
    struct gossip_refresh_report report = {0}, again = {0};
    struct replica_buffer written = {0};
    (void)REPLICA_DECODE(data, n, gossip_refresh_code_question, &question);
    if (REPLICA_DECODE(data, n, gossip_refresh_code_report, &report) != 0)
        return 0;
    assert(report.result.code <= 0);
    REPLICA_ENCODE(&written, gossip_refresh_code_report, &report);
    assert(REPLICA_DECODE(written.data, written.size, gossip_refresh_code_report, &again) == 0);
    assert(again.ticket == report.ticket);
    assert(again.result.code == report.result.code);
    assert(memcmp(&again.result.counts, &report.result.counts, sizeof report.result.counts) == 0);
    assert(strcmp(again.result.text, report.result.text) == 0);
    replica_buffer_close(&written);
    return 0;
}
