#include "tools/csi/methods.h"

#include "csi.pb-c.h"
#include "fs/mountd/message.h"
#include "platform/process/log.h"

enum {
    PLUGIN_HAS_CONTROLLER = 1,
    PLUGIN_EXPANDS_ONLINE = 1,
    CONTROLLER_CREATES_VOLUMES = 1,
    CONTROLLER_EXPANDS_VOLUMES = 9,
    MACHINE_REPORTS_USAGE = 2,
    MACHINE_SETS_GROUP = 6
};

/* Without an endpoint, the kubelet calls the driver on the socket on which it has registered. */
static enum csi_status describe_registration(struct csi_call *call, const void *message)
{
    Csi__Registration response = CSI__REGISTRATION__INIT;
    (void)message;
    response.type = "CSIPlugin";
    response.name = (char *)call->options->name;
    response.versions = (char *[]){"1.0.0"};
    response.n_versions = 1;
    return csi_call_respond(call, &response.base);
}

static enum csi_status note_registration(struct csi_call *call, const void *message)
{
    const Csi__RegistrationStatus *status = message;
    if (status->is_registered)
        node_log(NODE_LOG_INFO, "csi_registered", "name=%s", call->options->name);
    else
        node_log(NODE_LOG_ERROR, "csi_registered", "name=%s text=\"the kubelet refuses the driver: %s\"",
                 call->options->name, status->error);
    return CSI_OK;
}

static enum csi_status describe_plugin(struct csi_call *call, const void *message)
{
    Csi__PluginInfo response = CSI__PLUGIN_INFO__INIT;
    (void)message;
    response.name = (char *)call->options->name;
    response.version = REMORA_VERSION;
    return csi_call_respond(call, &response.base);
}

static enum csi_status describe_machine(struct csi_call *call, const void *message)
{
    Csi__MachineInfo response = CSI__MACHINE_INFO__INIT;
    (void)message;
    response.id = (char *)call->options->machine;
    response.volumes_max = MOUNTD_HELD_MAX;
    return csi_call_respond(call, &response.base);
}

/* The provisioner exits on an error, and waits while the driver is not ready. */
static enum csi_status probe_node(struct csi_call *call, const void *message)
{
    Csi__Readiness response = CSI__READINESS__INIT;
    Csi__Flag ready = CSI__FLAG__INIT;
    (void)message;
    ready.value = csi_call_node(call, "node.info", NULL) == CSI_OK &&
                  cli_value_text(call->answer, "waiting")[0] == '\0';
    response.ready = &ready;
    return csi_call_respond(call, &response.base);
}

static enum csi_status list_capabilities(struct csi_call *call, int32_t first, int32_t second)
{
    Csi__CapabilityKind kinds[] = {CSI__CAPABILITY_KIND__INIT, CSI__CAPABILITY_KIND__INIT};
    Csi__Capability items[] = {CSI__CAPABILITY__INIT, CSI__CAPABILITY__INIT};
    Csi__Capabilities response = CSI__CAPABILITIES__INIT;
    kinds[0].type = first;
    kinds[1].type = second;
    items[0].kind = &kinds[0];
    items[1].kind = &kinds[1];
    response.items = (Csi__Capability *[]){&items[0], &items[1]};
    response.n_items = 2;
    return csi_call_respond(call, &response.base);
}

static enum csi_status list_for_plugin(struct csi_call *call, const void *message)
{
    Csi__CapabilityKind service = CSI__CAPABILITY_KIND__INIT, expansion = CSI__CAPABILITY_KIND__INIT;
    Csi__Capability items[] = {CSI__CAPABILITY__INIT, CSI__CAPABILITY__INIT};
    Csi__Capabilities response = CSI__CAPABILITIES__INIT;
    (void)message;

    service.type = PLUGIN_HAS_CONTROLLER;
    expansion.type = PLUGIN_EXPANDS_ONLINE;
    items[0].kind = &service;
    items[1].expansion = &expansion;
    response.items = (Csi__Capability *[]){&items[0], &items[1]};
    response.n_items = 2;
    return csi_call_respond(call, &response.base);
}

static enum csi_status list_for_controller(struct csi_call *call, const void *message)
{
    (void)message;
    return list_capabilities(call, CONTROLLER_CREATES_VOLUMES, CONTROLLER_EXPANDS_VOLUMES);
}

static enum csi_status list_for_machine(struct csi_call *call, const void *message)
{
    (void)message;
    return list_capabilities(call, MACHINE_REPORTS_USAGE, MACHINE_SETS_GROUP);
}

static const struct method {
    const char *path;
    const ProtobufCMessageDescriptor *request;
    enum csi_status (*run)(struct csi_call *call, const void *message);
} METHODS[] = {
    {"/pluginregistration.Registration/GetInfo", &csi__empty__descriptor, describe_registration},
    {"/pluginregistration.Registration/NotifyRegistrationStatus", &csi__registration_status__descriptor,
     note_registration},
    {"/csi.v1.Identity/GetPluginInfo", &csi__empty__descriptor, describe_plugin},
    {"/csi.v1.Identity/GetPluginCapabilities", &csi__empty__descriptor, list_for_plugin},
    {"/csi.v1.Identity/Probe", &csi__empty__descriptor, probe_node},
    {"/csi.v1.Controller/ControllerGetCapabilities", &csi__empty__descriptor, list_for_controller},
    {"/csi.v1.Controller/CreateVolume", &csi__create_request__descriptor, csi_controller_create},
    {"/csi.v1.Controller/DeleteVolume", &csi__delete_request__descriptor, csi_controller_delete},
    {"/csi.v1.Controller/ControllerExpandVolume", &csi__expand_request__descriptor, csi_controller_expand},
    {"/csi.v1.Controller/ValidateVolumeCapabilities", &csi__validate_request__descriptor,
     csi_controller_validate},
    {"/csi.v1.Node/NodeGetInfo", &csi__empty__descriptor, describe_machine},
    {"/csi.v1.Node/NodeGetCapabilities", &csi__empty__descriptor, list_for_machine},
    {"/csi.v1.Node/NodePublishVolume", &csi__publish_request__descriptor, csi_publish_volume},
    {"/csi.v1.Node/NodeUnpublishVolume", &csi__target_request__descriptor, csi_unpublish_volume},
    {"/csi.v1.Node/NodeGetVolumeStats", &csi__target_request__descriptor, csi_usage_report},
};

static enum csi_status run_method(struct csi_call *call, const struct method *method, const uint8_t *message,
                                  size_t n)
{
    ProtobufCMessage *request = protobuf_c_message_unpack(method->request, NULL, n, message);
    enum csi_status status;
    if (request == NULL)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the request is malformed");
    status = method->run(call, request);
    protobuf_c_message_free_unpacked(request, NULL);
    return status;
}

enum csi_status csi_methods_run(struct csi_call *call, const char *path, const uint8_t *message, size_t n)
{
    for (size_t i = 0; i < sizeof METHODS / sizeof METHODS[0]; i++)
        if (strcmp(METHODS[i].path, path) == 0)
            return run_method(call, &METHODS[i], message, n);
    return csi_call_fail(call, CSI_UNIMPLEMENTED, "the driver does not implement %s", path);
}
