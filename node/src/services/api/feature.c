/* Enabling a feature on first use, and the names of features. */
#include "services/api/feature.h"

#include <string.h>

static const char *const NAMES[] = {
    "versions", "buckets",        "safeguards", "lifetimes", "batches",       "slices",       "appends",
    "bundles",  "shared-tags",    "disposal",   "origins",   "supplies",      "origin-types", "removals",
    "two-way",  "links",          "expiry",     "leaves",    "cloud-buckets", "leaf-ids",     "free-deleted",
    "quotas",   "upload-batches", "traces",     "pool-pins", "fleet"}; /* by bit */
#define NAMES_N (sizeof NAMES / sizeof NAMES[0])
_Static_assert(GOSSIP_FEATURES >> (NAMES_N - 1) == 1, "the newest feature has a name");

static void on_enabled(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    if (code == REPLICA_E_DENIED)
        api_call_fail(call, code, "this node's credential may not write to the volume \"%s\"",
                      call->volume_name);
    else if (code != 0)
        api_call_fail_answer(call, call->volume_name, code, result, n);
    else
        api_task_resume(call, 0, NULL, 0);
}

void api_feature_require(struct api_call *call, uint32_t feature)
{
    const struct gossip_volume *volume = api_call_volume(call);
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL,
        .control = {.kind = GOSSIP_CONTROL_SET, .name = call->volume_name, .features = feature}};
    if (volume != NULL && (feature & ~volume->features) == 0)
        return;
    if (volume == NULL || volume->deleted) { /* Its name may belong to another volume by now. */
        api_call_fail(call, REPLICA_E_DELETED, volume == NULL ? "the view's volume no longer exists" : NULL);
        return;
    }
    memcpy(call->volume_name, volume->name, sizeof call->volume_name);
    api_task_wait(call);
    api_request(call, &request, on_enabled, NULL);
}

void api_feature_pack(struct api_pack *out, uint32_t features)
{
    api_pack_list(out, "features");
    for (size_t i = 0; i < NAMES_N; i++)
        if ((features >> i & 1) != 0 && NAMES[i] != NULL)
            api_pack_cstr(out, NULL, NAMES[i]);
    api_pack_end(out);
}
