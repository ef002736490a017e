/* Dynamic provisioning. A claim gets a volume of its own, whose name is the CSI volume id. */
#include "tools/csi/methods.h"

#include "platform/process/log.h"
#include "remora/remora.h"
#include "replica/merkle.h"
#include "replica/quota.h"
#include "tools/csi/attributes.h"

#include <stdio.h>
#include <stdlib.h>

#define NAME_PREFIX GOSSIP_PVC_PREFIX /* The driver deletes no other volume. */
/* On the root, in decimal. Unprivileged pods cannot change it. */
#define CAPACITY_XATTR "trusted.remora.capacity"
#define ROOT_MODE      0777 /* The driver does not know the users of the pods. */
#define PARAMETERS_MAX 32   /* more than there are attributes */

static bool is_provisioned_name(const char *name)
{
    return strncmp(name, NAME_PREFIX, strlen(NAME_PREFIX)) == 0 &&
           gossip_volume_name_valid(name, strlen(name));
}

static void derive_name(const char *wanted, char ret_name[GOSSIP_VOLUME_NAME_MAX + 1])
{
    struct replica_hash hash;
    struct replica_id id;
    if (is_provisioned_name(wanted)) {
        strcpy(ret_name, wanted);
        return;
    }
    replica_merkle_hash_bytes(wanted, strlen(wanted), &hash);
    memcpy(id.bytes, hash.bytes, sizeof id.bytes);
    replica_id_format(&id, stpcpy(ret_name, NAME_PREFIX));
}

static enum csi_status check_accesses(struct csi_call *call, Csi__Access *const *accesses, size_t n)
{
    enum csi_status status = n > 0 ? CSI_OK : csi_attributes_check_access(call, NULL);
    for (size_t i = 0; status == CSI_OK && i < n; i++)
        status = csi_attributes_check_access(call, accesses[i]);
    return status;
}

static enum csi_status check_range(struct csi_call *call, const Csi__Capacity *range)
{
    if (range->required < 0 || range->limit < 0 || (range->limit > 0 && range->limit < range->required))
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the capacity range is empty");
    return CSI_OK;
}

/* Kubernetes sends the size of a claim as the lower end of the range. */
static int64_t size_of(const Csi__Capacity *range)
{
    return range->required > 0 ? range->required : range->limit;
}

static enum csi_status check_quota(struct csi_call *call, int64_t size)
{
    if (size < REPLICA_QUOTA_ENTRY_MIN || (uint64_t)size > REPLICA_QUOTA_MAX)
        return csi_call_fail(call, CSI_OUT_OF_RANGE, "a claim with a quota needs a size from 4Ki to 1Ei");
    return CSI_OK;
}

static bool wants_quota(const Csi__CreateRequest *request)
{
    const char *value = csi_attributes_find(request->parameters, request->n_parameters, CSI_ATTRIBUTES_QUOTA);
    return value != NULL && strcmp(value, "true") == 0;
}

static enum csi_status check_creation(struct csi_call *call, const Csi__CreateRequest *request,
                                      const Csi__Capacity *range)
{
    if (request->name[0] == '\0')
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the request has no name");
    if (request->source != NULL)
        return csi_call_fail(
            call, CSI_INVALID_ARGUMENT,
            "a claim cannot have a dataSource; use `remora volume clone` and a PersistentVolume");
    if (check_range(call, range) != CSI_OK)
        return CSI_INVALID_ARGUMENT;
    if (wants_quota(request) && check_quota(call, size_of(range)) != CSI_OK)
        return CSI_OUT_OF_RANGE;
    if (request->n_parameters > PARAMETERS_MAX)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the StorageClass has more than %d parameters",
                             PARAMETERS_MAX);
    if (check_accesses(call, request->accesses, request->n_accesses) != CSI_OK)
        return CSI_INVALID_ARGUMENT;
    return csi_attributes_check_class(call, request->parameters, request->n_parameters);
}

/* Opens the root to all users and records *capacity, unless an earlier call has done so: then it returns that call's capacity. */
static enum csi_status prepare_root(struct csi_call *call, const char *name, int64_t *capacity)
{
    enum csi_status status = csi_call_node(call, "view.open", FIELDS(field_text("volume", name)));
    const struct replica_id id = cli_value_id(call->answer, "view");
    const struct field root = field_group(FIELDS(field_id("view", id.bytes), field_text("path", "")));
    const struct cli_value *recorded;
    char text[32];
    if (status == CSI_OK)
        status = csi_call_node(call, "fs.stat", FIELDS(root));
    if (status != CSI_OK)
        return status;
    recorded = cli_value_get(cli_value_get(call->answer, "xattrs"), CAPACITY_XATTR);
    if (recorded != NULL && recorded->text != NULL) {
        *capacity = strtoll(recorded->text, NULL, 10);
        return CSI_OK;
    }
    snprintf(text, sizeof text, "%lld", (long long)*capacity);
    status =
        csi_call_node(call, "fs.set",
                      FIELDS(root, field_uint("mode", ROOT_MODE),
                             field_map("xattrs", FIELDS(field_bytes(CAPACITY_XATTR, text, strlen(text))))));
    return status == CSI_OK ? csi_call_node(call, "view.commit", FIELDS(field_id("view", id.bytes))) : status;
}

static enum csi_status respond_created(struct csi_call *call, const Csi__CreateRequest *request, char *name,
                                       int64_t capacity)
{
    Csi__Pair naming = CSI__PAIR__INIT,
              *attributes[1 + CSI_ATTRIBUTES_DEFAULTS_MAX + PARAMETERS_MAX] = {&naming};
    Csi__Created response = CSI__CREATED__INIT;
    Csi__Volume volume = CSI__VOLUME__INIT;
    naming.key = CSI_ATTRIBUTES_VOLUME;
    naming.value = volume.id = name;
    volume.capacity = capacity;
    volume.attributes = attributes;
    volume.n_attributes = 1 + csi_attributes_default(call, request, attributes + 1);
    for (size_t i = 0; i < request->n_parameters; i++)
        if (!csi_attributes_is_reserved(request->parameters[i]->key) &&
            strcmp(request->parameters[i]->key, CSI_ATTRIBUTES_QUOTA) != 0)
            attributes[volume.n_attributes++] = request->parameters[i];
    response.volume = &volume;
    return csi_call_respond(call, &response.base);
}

enum csi_status csi_controller_create(struct csi_call *call, const void *message)
{
    static const Csi__Capacity ANY = CSI__CAPACITY__INIT;
    const Csi__CreateRequest *request = message;
    const Csi__Capacity *range = request->capacity != NULL ? request->capacity : &ANY;
    const bool has_quota = wants_quota(request);
    int64_t capacity = has_quota ? size_of(range) : range->required;
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    enum csi_status status = check_creation(call, request, range);
    if (status != CSI_OK)
        return status;
    derive_name(request->name, name);
    status = csi_call_node(call, "volume.create",
                           FIELDS(field_text("name", name), field_bool("if_missing", true),
                                  field_bool("claim", true),
                                  field_if(has_quota, field_uint("quota", (uint64_t)capacity))));
    if (status != CSI_OK)
        return status;
    if (has_quota && !cli_value_has(call->answer, "quota"))
        return csi_call_fail(call, CSI_ALREADY_EXISTS, "the volume %s exists without a quota", name);
    if (prepare_root(call, name, &capacity) != CSI_OK)
        return CSI_UNAVAILABLE; /* After any other status, the provisioner would assume that no volume exists. */
    if (capacity < range->required || (range->limit > 0 && capacity > range->limit))
        return csi_call_fail(call, CSI_ALREADY_EXISTS, "the volume %s exists with a capacity of %lld bytes",
                             name, (long long)capacity);
    node_log(NODE_LOG_INFO, "csi_created", "volume=%s", name);
    return respond_created(call, request, name, capacity);
}

enum csi_status csi_controller_delete(struct csi_call *call, const void *message)
{
    const Csi__DeleteRequest *request = message;
    enum csi_status status;
    if (request->id[0] == '\0')
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the request has no volume id");
    if (!is_provisioned_name(request->id))
        return CSI_OK;
    status = csi_call_node(call, "volume.delete",
                           FIELDS(field_text("name", request->id), field_bool("claim", true)));
    if (status == CSI_OK)
        node_log(NODE_LOG_INFO, "csi_deleted", "volume=%s", request->id);
    return status == CSI_NOT_FOUND ? CSI_OK : status;
}

/* Mounts learn the new quota from their nodes, so the kubelet has nothing to do. */
enum csi_status csi_controller_expand(struct csi_call *call, const void *message)
{
    const Csi__ExpandRequest *request = message;
    Csi__Expanded response = CSI__EXPANDED__INIT;

    if (request->id[0] == '\0' || request->capacity == NULL)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the request needs a volume id and a capacity");
    if (check_range(call, request->capacity) != CSI_OK)
        return CSI_INVALID_ARGUMENT;

    /* Whoever may edit a claim could otherwise raise the quota that an operator has given to an existing volume. */
    if (!is_provisioned_name(request->id))
        return csi_call_fail(
            call, CSI_NOT_FOUND,
            "the driver has not created \"%.200s\"; change its quota with `remora volume set`", request->id);

    enum csi_status status = csi_call_node(
        call, "volume.info", FIELDS(field_text("name", request->id), field_bool("reload", false)));
    if (status != CSI_OK)
        return status;

    /* A volume without a quota has any size already. A late or repeated request must not lower a quota. */
    const int64_t quota = (int64_t)cli_value_number(call->answer, "quota");
    const int64_t size = size_of(request->capacity);
    if (quota > 0 && size > quota) {
        status = check_quota(call, size);
        if (status == CSI_OK)
            status =
                csi_call_node(call, "volume.set",
                              FIELDS(field_text("name", request->id), field_uint("quota", (uint64_t)size)));
        if (status != CSI_OK)
            return status;
        node_log(NODE_LOG_INFO, "csi_expanded", "volume=%s quota=%lld", request->id, (long long)size);
    }

    response.capacity = size > quota ? size : quota;
    return csi_call_respond(call, &response.base);
}

enum csi_status csi_controller_validate(struct csi_call *call, const void *message)
{
    const Csi__ValidateRequest *request = message;
    const char *named =
        csi_attributes_find(request->attributes, request->n_attributes, CSI_ATTRIBUTES_VOLUME);
    const char *name = named != NULL ? named : request->id;
    Csi__Validation response = CSI__VALIDATION__INIT;
    Csi__Confirmation confirmation = CSI__CONFIRMATION__INIT;
    enum csi_status status;
    if (request->id[0] == '\0' || request->n_accesses == 0)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the request needs a volume id and capabilities");
    if (!gossip_volume_name_valid(name, strlen(name)))
        return csi_call_fail(call, CSI_NOT_FOUND, "there is no volume \"%.200s\"", name);
    status = csi_call_node(call, "volume.voters", FIELDS(field_text("name", name)));
    if (status != CSI_OK)
        return status;
    confirmation.attributes = request->attributes;
    confirmation.n_attributes = request->n_attributes;
    confirmation.accesses = request->accesses;
    confirmation.n_accesses = request->n_accesses;
    if (check_accesses(call, request->accesses, request->n_accesses) == CSI_OK)
        response.confirmed = &confirmation;
    else
        response.message = call->text;
    return csi_call_respond(call, &response.base);
}
