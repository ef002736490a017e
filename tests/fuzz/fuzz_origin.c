/* The records of origins. Whatever decodes is valid, and survives being encoded again. */
#include "cluster/control/control_origin.h"
#include "replica/origin.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct replica_id VOLUME = {{1}};
    struct replica_origin_object object, again;
    struct replica_origin_listing listing = {0};
    struct gossip_origin origin = {0};
    struct replica_op_list ops = {0};
    struct replica_buffer bytes = {0};
    struct replica_entry entry;
    if (REPLICA_DECODE(data, size, replica_origin_code_object, &object) == 0 && object.size > 0) {
        assert(replica_origin_entry(&VOLUME, &object, 0, &bytes, &entry) == 0);
        assert(replica_entry_check(&entry) == 0);
        assert(replica_origin_object_of(&VOLUME, &entry, &again));
        assert(strcmp(again.revision, object.revision) == 0);
    } else if (REPLICA_DECODE(data, size, replica_origin_code_listing, &listing) == 0) {
        assert(replica_origin_mark(&listing, &ops, &bytes) == 0);
    } else if (REPLICA_DECODE(data, size, control_origin_code, &origin) == 0) {
        REPLICA_ENCODE(&bytes, control_origin_code, &origin);
        assert(REPLICA_DECODE(bytes.data, bytes.size, control_origin_code, &origin) == 0);
    }
    replica_op_list_close(&ops);
    replica_buffer_close(&bytes);
    return 0;
}
