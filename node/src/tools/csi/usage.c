/* NodeGetVolumeStats. The figures come from the node's API, because statfs(2) would block while the node restarts. */
#include "tools/csi/methods.h"

#include "csi.pb-c.h"
#include "tools/csi/target.h"

#define UNLIMITED                                                                                            \
    (INT64_C(1) << 50) /* Alerts divide by the total, so a volume without a limit needs a large one. */

enum { UNIT_BYTES = 1, UNIT_INODES };

static Csi__Usage make_usage(int32_t unit, uint64_t used, const struct cli_value *available)
{
    Csi__Usage usage = CSI__USAGE__INIT;
    usage.unit = unit;
    usage.used = used < UNLIMITED ? (int64_t)used : UNLIMITED;
    usage.available =
        available != NULL && available->number < UNLIMITED ? (int64_t)available->number : UNLIMITED;
    usage.total = usage.used + usage.available;
    return usage;
}

static Csi__Usage make_quota_usage(uint64_t quota, uint64_t used)
{
    Csi__Usage usage = CSI__USAGE__INIT;
    usage.unit = UNIT_BYTES;
    usage.total = (int64_t)quota;
    usage.used = (int64_t)used;
    usage.available = used < quota ? (int64_t)(quota - used) : 0;
    return usage;
}

static enum csi_status report_mount(struct csi_call *call, const struct cli_value *mount)
{
    const struct replica_id view = cli_value_id(mount, "view");
    enum csi_status status = csi_call_node(
        call, "volume.info",
        FIELDS(field_text("name", cli_value_text(mount, "volume")), field_bool("reload", false)));
    const uint64_t size = cli_value_number(call->answer, "size"),
                   count = cli_value_number(call->answer, "inodes");
    const uint64_t quota = cli_value_number(call->answer, "quota"),
                   quota_used = cli_value_number(call->answer, "quota_used");
    Csi__Usages response = CSI__USAGES__INIT;
    Csi__Usage bytes, inodes;
    if (status == CSI_OK)
        status = csi_call_node(call, "view.limits", FIELDS(field_id("view", view.bytes)));
    if (status != CSI_OK)
        return status;
    if (quota > 0)
        bytes = make_quota_usage(quota, quota_used);
    else
        bytes = make_usage(UNIT_BYTES, size, cli_value_get(call->answer, "bytes"));
    inodes = make_usage(UNIT_INODES, count, cli_value_get(call->answer, "inodes"));
    response.items = (Csi__Usage *[]){&bytes, &inodes};
    response.n_items = 2;
    return csi_call_respond(call, &response.base);
}

enum csi_status csi_usage_report(struct csi_call *call, const void *message)
{
    const Csi__TargetRequest *request = message;
    const struct cli_value *mount;
    struct csi_target target;
    enum csi_status status;
    if (request->id[0] == '\0' || request->target[0] == '\0')
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the request needs a volume id and a path");
    if (csi_target_init(call, &target, request->target) != CSI_OK)
        return CSI_NOT_FOUND;
    status = csi_call_find_mount(call, target.origin, &mount);
    if (status != CSI_OK)
        return status;
    return mount != NULL ? report_mount(call, mount)
                         : csi_call_fail(call, CSI_NOT_FOUND, "the cache node serves no mount at %.300s",
                                         request->target);
}
