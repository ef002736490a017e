/* What another node says that it fetches, and what it asks: whatever is understood is written the same way again. */
#include "services/overview/sheet.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static bool may(void *context, const struct replica_id *volume)
{
    (void)context;
    (void)volume;
    return true;
}

static void read_sheet(const uint8_t *data, size_t n)
{
    static struct node_sheet first, second;
    static struct node_sheet_haves haves, again;
    struct replica_buffer written;
    uint64_t number, same;
    if (node_sheet_read(data, n, &number, &first, &haves) != 0)
        return;
    replica_buffer_init(&written);
    node_sheet_pack(&written, number, &first, may, NULL, &haves);
    assert(node_sheet_read(written.data, written.size, &same, &second, &again) == 0 && same == number);
    assert(first.transfers_n == second.transfers_n && haves.n == again.n);
    for (size_t i = 0; i < first.transfers_n; i++) {
        assert(strcmp(first.transfers[i].path, second.transfers[i].path) == 0);
        assert(first.transfers[i].swarm.stall < GOSSIP_STALL_N);
    }
    replica_buffer_close(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct node_sheet_question question;
    read_sheet(data, n);
    if (REPLICA_DECODE(data, n, node_sheet_code_question, &question) == 0)
        assert(question.n <= NODE_SUBJECTS_MAX);
    return 0;
}
