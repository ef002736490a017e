#include "tools/csi/grant.h"

#include "platform/config/grant_word.h"

#define SECRET_ENTRY   "cluster.key"
#define INLINE_PREFIX  "csi-" /* The kubelet appends a SHA-256 in hex to make the id of an inline volume. */
#define INLINE_ID_SIZE (sizeof INLINE_PREFIX - 1 + 64)

/* *rest is at the "=" or "," before the item. Returns false at the end of the grant, and at an invalid item. */
static bool next_item(const char **rest, struct grant_word *ret_item)
{
    if (**rest == '\0')
        return false;

    const char *item = *rest + 1;
    const size_t n = strcspn(item, ",");
    if (grant_word_parse(item, n, ret_item) != NULL)
        return false;

    *rest = item + n;
    return true;
}

static bool is_wildcard(const char *pattern, size_t n)
{
    return n == 1 && pattern[0] == '*';
}

static bool matches_name(const char *pattern, size_t n, const char *name)
{
    return is_wildcard(pattern, n) || replica_bytes_compare(pattern, n, name, strlen(name)) == 0;
}

bool csi_grant_is_valid(const char *grant)
{
    const size_t n = strcspn(grant, "=");
    const char *rest = grant + n;
    struct grant_word item;
    if (n == 0 || *rest == '\0' ||
        (!is_wildcard(grant, n) && strspn(grant, "abcdefghijklmnopqrstuvwxyz0123456789-") != n))
        return false;
    while (next_item(&rest, &item))
        continue;
    return *rest == '\0';
}

static bool is_granted(const struct csi_options *options, const char *namespace, const char *volume,
                       const char *origin, bool read_only)
{
    for (size_t i = 0; namespace != NULL && i < options->grants_n; i++) {
        const char *grant = options->grants[i], *rest = strchr(grant, '=');
        struct grant_word item;
        if (!matches_name(grant, (size_t)(rest - grant), namespace))
            continue;
        while (next_item(&rest, &item))
            if (grant_word_covers(&item, volume, origin) && (read_only || !item.read_only))
                return true;
    }
    return false;
}

/* Returns the URL of the volume's origin, which is borrowed until the next call to the node. It is "" after a failure, so a pod
 * without a grant does not learn whether the volume exists. */
static const char *find_origin(struct csi_call *call, const char *volume)
{
    if (csi_call_node(call, "volume.info", FIELDS(field_text("name", volume), field_bool("reload", false))) !=
        CSI_OK)
        return "";
    return cli_value_text(cli_value_get(call->answer, "origin"), "url");
}

/* Without podInfoOnMount in the CSIDriver object, a pod could set that key itself. It cannot choose the id. */
bool csi_grant_is_inline(const Csi__PublishRequest *request)
{
    const char *flag =
        csi_attributes_find(request->attributes, request->n_attributes, "csi.storage.k8s.io/ephemeral");
    return (flag != NULL && strcmp(flag, "false") != 0) ||
           (strlen(request->id) == INLINE_ID_SIZE &&
            strncmp(request->id, INLINE_PREFIX, strlen(INLINE_PREFIX)) == 0);
}

static enum csi_status check_secret(struct csi_call *call, const Csi__PublishRequest *request,
                                    const struct csi_attributes *attributes)
{
    const char *key = csi_attributes_find(request->secrets, request->n_secrets, SECRET_ENTRY);
    enum csi_status status;
    if (key == NULL)
        return csi_call_fail(call, CSI_PERMISSION_DENIED,
                             "the Secret in nodePublishSecretRef has no entry " SECRET_ENTRY);
    status = csi_call_node(call, "key.check",
                           FIELDS(field_text("key", key), field_text("name", attributes->volume),
                                  field_bool("read_only", !mount_options_publishes(&attributes->options))));
    return status == CSI_OK
               ? CSI_OK
               : csi_call_fail(call, status, "the Secret in nodePublishSecretRef was not accepted: %s",
                               call->text);
}

enum csi_status csi_grant_check(struct csi_call *call, const Csi__PublishRequest *request,
                                const struct csi_attributes *attributes)
{
    const char *namespace =
        csi_attributes_find(request->attributes, request->n_attributes, "csi.storage.k8s.io/pod.namespace");
    const char *volume = attributes->volume;
    if (request->n_secrets > 0)
        return check_secret(call, request, attributes);
    if (!csi_grant_is_inline(request))
        return CSI_OK;

    const char *origin = find_origin(call, volume);
    if (is_granted(call->options, namespace, volume, origin, !mount_options_publishes(&attributes->options)))
        return CSI_OK;
    if (is_granted(call->options, namespace, volume, origin, true))
        return csi_call_fail(call, CSI_PERMISSION_DENIED,
                             "the namespace %.100s may only read the volume %s; set readOnly: true",
                             namespace, volume);
    return csi_call_fail(
        call, CSI_PERMISSION_DENIED,
        "the namespace %.100s may not mount the volume %s inline; name a Secret with a credential in "
        "nodePublishSecretRef, or add the volume to csi.namespaces in the Helm chart",
        namespace != NULL ? namespace : "of the pod", volume);
}
