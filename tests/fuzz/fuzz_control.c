/* Records of the control log and the registry: what is read packs to what is read again. */
#include "cluster/control/control.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static void volume(const uint8_t *data, size_t n)
{
    struct gossip_volume first, second;
    struct replica_pack_reader reader;
    struct replica_buffer out;
    replica_pack_reader_init(&reader, data, n);
    if (REPLICA_READ(&reader, control_record_code_volume, &first) != 0)
        return;
    assert(first.configuration.voters_n <= GOSSIP_VOTERS_MAX &&
           control_record_name_valid(first.name, strlen(first.name)));
    replica_buffer_init(&out);
    REPLICA_ENCODE(&out, control_record_code_volume, &first);
    replica_pack_reader_init(&reader, out.data, out.size);
    assert(REPLICA_READ(&reader, control_record_code_volume, &second) == 0 &&
           replica_pack_reader_finish(&reader) == 0);
    assert(strcmp(first.name, second.name) == 0 && first.configuration.epoch == second.configuration.epoch);
    replica_buffer_close(&out);
}

static void proposal(const uint8_t *data, size_t n)
{
    struct control_proposal first, second;
    struct replica_buffer out;
    if (control_record_decode_proposal(data, n, &first) != 0)
        return;
    replica_buffer_init(&out);
    REPLICA_ENCODE(&out, control_record_code_proposal, &first);
    assert(control_record_decode_proposal(out.data, out.size, &second) == 0);
    assert(first.kind == second.kind && strcmp(first.name, second.name) == 0 &&
           first.voters_n == second.voters_n && first.time_ms == second.time_ms);
    replica_buffer_close(&out);
}

static void outcome(const uint8_t *data, size_t n)
{
    struct control_outcome first, second;
    struct replica_pack_reader reader;
    struct replica_buffer out;
    replica_pack_reader_init(&reader, data, n);
    if (REPLICA_READ(&reader, control_record_code_outcome, &first) != 0)
        return;
    assert(first.code <= 0); /* whether it means anything is the receiver's question */
    replica_buffer_init(&out);
    REPLICA_ENCODE(&out, control_record_code_outcome, &first);
    replica_pack_reader_init(&reader, out.data, out.size);
    assert(REPLICA_READ(&reader, control_record_code_outcome, &second) == 0 &&
           replica_pack_reader_finish(&reader) == 0);
    assert(first.code == second.code && first.index == second.index);
    replica_buffer_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    if (n == 0)
        return 0;
    switch (data[0] % 3) {
    case 0:
        volume(data + 1, n - 1);
        break;
    case 1:
        proposal(data + 1, n - 1);
        break;
    default:
        outcome(data + 1, n - 1);
    }
    return 0;
}
