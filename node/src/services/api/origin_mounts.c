/* What origins need of this node's mounts and reads, without a client that asks for it. */
#include "services/api/origin_refresh.h"

#include "fs/files/contradictions.h"
#include "fs/files/files.h"
#include "fs/mount/life/urls.h"
#include "services/api/api_internal.h"

#include <stdio.h>

#define WARNING_MAX 2047

void api_origin_mounts_report_reads(struct node_api *api)
{
    struct replica_id volume;

    while (node_files_take_contradiction(node_get_files(api->node), &volume))
        gossip_refresh_doubt(&api->refresh, &volume);
}

static void report_followers(struct node_api *api)
{
    struct node_mount_info mount;
    char path[REPLICA_PATH_MAX + 1];

    for (size_t cursor = 0; node_mounts_next(node_get_mounts(api->node), &cursor, &mount);) {
        const struct node_mount_options *options = mount.options;

        if (options->follow == NODE_MOUNT_FOLLOW_OFF || options->version.kind != REPLICA_VIEW_LATEST)
            continue;

        path[0] = '\0';
        if (options->sub.size > 0)
            snprintf(path, sizeof path, "%.*s", (int)options->sub.size, options->sub.text);
        gossip_refresh_follow(&api->refresh, &mount.volume, path);
    }
}

/* The URLs of --mount */

/* A key that is missing or nil reads as "". */
static void read_text(const struct api_outcome *outcome, const char *key, char *ret_text, size_t size)
{
    struct replica_pack_reader value;
    const char *text;
    size_t n;

    ret_text[0] = '\0';
    if (replica_pack_find(&outcome->result, key, &value) &&
        replica_pack_read_str(&value, SIZE_MAX, &text, &n) == 0)
        snprintf(ret_text, size, "%.*s", (int)n, text);
}

static void call_for_setting(struct node_api *api, uint64_t setting, const char *method,
                             struct api_pack *params, api_outcome_fn done)
{
    api_pack_end(params);

    int rv = REPLICA_E_NOMEM;
    if (!params->bytes.failed)
        rv = api_call_make_awaited(api, method, &params->bytes, done, setting);
    replica_buffer_close(&params->bytes);

    if (rv != 0)
        node_mounts_end_url(node_get_mounts(api->node), setting, rv, replica_error_text(rv));
}

static void on_opened(struct node_api *api, uint64_t setting, const struct api_outcome *outcome)
{
    char warning[WARNING_MAX + 1];

    if (outcome->code != 0) {
        node_mounts_end_url(node_get_mounts(api->node), setting, outcome->code, outcome->text);
        return;
    }

    read_text(outcome, "warning", warning, sizeof warning);
    node_mounts_end_url(node_get_mounts(api->node), setting, 0, warning);
}

static void on_resolved(struct node_api *api, uint64_t setting, const struct api_outcome *outcome)
{
    struct node_mounts *mounts = node_get_mounts(api->node);
    char name[GOSSIP_VOLUME_NAME_MAX + 1], path[REPLICA_PATH_MAX + 1];
    struct api_pack params = {0};

    if (outcome->code != 0) {
        node_mounts_end_url(mounts, setting, outcome->code, outcome->text);
        return;
    }

    read_text(outcome, "name", name, sizeof name);
    read_text(outcome, "path", path, sizeof path);
    const char *sub = node_mounts_place_url(mounts, setting, name, path);
    if (sub == NULL)
        return;

    api_pack_map(&params, NULL);
    api_pack_cstr(&params, "name", name);
    api_pack_bool(&params, "if_missing", true);
    api_pack_cstr(&params, "path", sub);
    api_pack_bool(&params, "required", true);
    call_for_setting(api, setting, "volume.refresh", &params, on_opened);
}

static void resolve_urls(struct node_api *api)
{
    uint64_t setting;
    const char *url;

    while (node_mounts_take_url(node_get_mounts(api->node), &setting, &url)) {
        struct api_pack params = {0};

        api_pack_map(&params, NULL);
        api_pack_cstr(&params, "url", url);
        api_pack_bool(&params, "create", true);
        call_for_setting(api, setting, "volume.resolve", &params, on_resolved);
    }
}

void api_origin_mounts_tick(struct node_api *api)
{
    api_origin_mounts_report_reads(api);

    if (node_get_mounts(api->node) == NULL)
        return;
    report_followers(api);
    resolve_urls(api);
}
