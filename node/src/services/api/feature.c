/* Enabling a feature on first use, and the names of features. */
#include "services/api/feature.h"

#include <string.h>

static const char *const NAMES[] = {"versions", "buckets", "safeguards"}; /* by bit */
#define NAMES_N (sizeof NAMES / sizeof NAMES[0])
_Static_assert(GOSSIP_FEATURES == (1u << NAMES_N) - 1, "every feature has a name");

static void on_enabled(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    if (code == REPLICA_E_DENIED)
        api_call_fail(call, code, "this node's credential may not write to the volume \"%s\"",
                      call->feature_volume);
    else if (code != 0)
        api_call_fail_answer(call, call->feature_volume, code, result, n);
    else
        call->feature_done(call);
}

void api_feature_require(struct api_call *call, const struct gossip_volume *volume, uint32_t feature,
                         void (*then)(struct api_call *call))
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL,
        .control = {.kind = GOSSIP_CONTROL_SET, .name = call->feature_volume, .features = feature}};
    if ((feature & ~volume->features) == 0) {
        then(call);
        return;
    }
    if (volume->deleted) { /* Its name may belong to another volume by now. */
        api_call_fail(call, REPLICA_E_DELETED, NULL);
        return;
    }
    memcpy(call->feature_volume, volume->name, sizeof call->feature_volume);
    call->feature_done = then;
    api_request(call, &request, on_enabled, NULL);
}

void api_feature_pack(struct replica_buffer *out, uint32_t features)
{
    api_pack_key(out, "features");
    replica_pack_array(out, (size_t)__builtin_popcount(features & GOSSIP_FEATURES));
    for (size_t i = 0; i < NAMES_N; i++)
        if ((features >> i & 1) != 0)
            replica_pack_cstr(out, NAMES[i]);
}
