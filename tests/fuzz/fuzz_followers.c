/* The messages of `tag --wait`: what decodes is within its limits, and survives a round trip. */
#include "gossip/followers.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct followers_question question = {0};
    struct followers_report report = {0}, again = {0};
    struct replica_buffer written = {0};
    (void)REPLICA_DECODE(data, n, followers_code_question, &question);
    if (REPLICA_DECODE(data, n, followers_code_report, &report) != 0)
        return 0;
    assert(report.state <= FOLLOWERS_STALLED);
    REPLICA_ENCODE(&written, followers_code_report, &report);
    assert(REPLICA_DECODE(written.data, written.size, followers_code_report, &again) == 0);
    assert(again.pending == report.pending);
    assert(strcmp(again.path, report.path) == 0);
    assert(strcmp(again.problem, report.problem) == 0);
    replica_buffer_close(&written);
    return 0;
}
