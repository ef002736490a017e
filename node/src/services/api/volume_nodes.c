/* volume.nodes: how much of a version each node has cached, with its pins and mounts of the volume. */
#include "replica/pin_path.h"
#include "replica/slice.h"
#include "services/api/fleet.h"
#include "services/api/methods.h"
#include "services/api/selection.h"

#include <stdlib.h>

struct measuring {
    struct api_selection selection;
    bool has_walked;
    uint64_t files;
    bool is_release; /* The version's id is that of a tree. */
    struct fleet_survey survey;
};

static void free_measuring(void *state)
{
    struct measuring *measuring = state;

    api_selection_close(&measuring->selection);
    gossip_rpc_close(&measuring->survey.call);
    free(measuring);
}

/* Identifies the version that the selection is about to walk, so that nodes can compare their mounts with it. Errors:
 * NOTFOUND, and those of reading the map. */
static int identify_version(const struct api_call *call, struct measuring *measuring)
{
    const struct replica_volume *replica = api_call_replica(call);
    struct fleet_version *version = &measuring->survey.question.version;

    if (call->version.kind == REPLICA_VIEW_LATEST) {
        version->commits = replica_volume_state(replica)->applied;
        return 0;
    }

    if (call->version.kind == REPLICA_VIEW_TAG) {
        measuring->is_release = true;
        version->id = measuring->selection.layer_tree;
        if (!replica_id_is_zero(&version->id))
            return 0;
        return replica_slice_find_tree(replica_volume_map(replica),
                                       replica_volume_state(replica)->applied_seq, call->version.text,
                                       &version->id);
    }

    /* A commit, a time or a release is read through a view. */
    const struct replica_pin_path root = replica_pin_path_split(measuring->selection.paths[0].path);
    const struct replica_view *view =
        replica_pin_path_view(gossip_peer_views(api_peer(call)), &call->volume_id, &root);
    if (view == NULL)
        return REPLICA_E_NOTFOUND;

    const struct replica_view_options *options = &replica_view_info(view)->options;
    struct replica_path below;
    measuring->is_release = replica_tag_of_tree(options->sub, &version->id, &below);
    if (!measuring->is_release)
        version->id = options->version.stamp.commit;
    return 0;
}

/* 0, or the call is answered. */
static int select_files(struct api_call *call, struct measuring *measuring)
{
    struct fleet_question *question = &measuring->survey.question;

    int rv = api_selection_read(call, &call->volume_id, &call->version, &measuring->selection);
    if (rv != 0)
        return rv;

    question->volume = call->volume_id;
    question->measures = true;
    rv = identify_version(call, measuring);
    return rv == 0 ? 0 : api_call_fail(call, rv, NULL);
}

/* The data of a tiny file is part of the metadata, so it is not cached on its own. */
static int sample_file(void *context, struct replica_path path, const struct replica_entry *entry)
{
    struct measuring *measuring = context;

    (void)path;
    measuring->files++;
    if (entry->blob.kind == REPLICA_BLOB_CONTENT)
        gossip_fleet_sample_add(&measuring->survey.question.version.sample, &entry->blob.content);
    return 0;
}

/* Operation: walks the files for one turn of the loop. */
static void walk_files(struct api_call *call, struct measuring *measuring)
{
    int rv = REPLICA_E_AGAIN;

    for (int i = 0; i < API_SELECTION_TURN && rv == REPLICA_E_AGAIN; i++)
        rv = api_selection_step(call, &measuring->selection, sample_file, measuring);

    if (rv == REPLICA_E_AGAIN) {
        api_call_step(call);
        api_task_sleep(call, API_SELECTION_MS);
    } else if (rv != 0) {
        api_selection_fail(call, rv);
    } else {
        gossip_fleet_sample_finish(&measuring->survey.question.version.sample);
        measuring->has_walked = true;
    }
}

static void pack_version(struct api_call *call, const struct measuring *measuring)
{
    const struct fleet_version *version = &measuring->survey.question.version;
    struct api_pack *out = &call->result;

    api_pack_cstr(out, "volume", call->volume_name);
    api_pack_cstr(out, "at", call->version.text);
    if (api_pack_has(out, "release", measuring->is_release))
        api_pack_hex(out, "release", version->id.bytes, REPLICA_ID_SIZE);
    api_pack_uint(out, "files", measuring->files);
    api_pack_uint(out, "bytes", version->sample.bytes);
    api_pack_bool(out, "estimated", version->sample.is_estimate);
}

/* The totals cover all nodes, even if their list is cut. */
static void pack_nodes(struct api_call *call, const struct fleet_survey *survey,
                       const struct api_fleet_node *nodes)
{
    const struct fleet_sample *sample = &survey->question.version.sample;
    size_t all = 0, part = 0, none = 0;
    struct fleet_report report;

    for (size_t i = 0; i < survey->call.n; i++) {
        const bool has_answered = gossip_fleet_read(nodes[i].target, &report);
        uint64_t cached_bytes = 0;

        if (has_answered) {
            cached_bytes = gossip_fleet_sample_estimate(sample, report.cached_weight);
            if (cached_bytes == sample->bytes)
                all++;
            else if (cached_bytes > 0)
                part++;
            else
                none++;
        }

        if (api_pack_is_full(&call->page, UINT64_MAX))
            continue;
        api_fleet_pack_node(call, &nodes[i], has_answered ? &report : NULL);
        api_pack_uint_or_nil(&call->page, "cached_bytes", has_answered, cached_bytes);
        api_pack_end(&call->page);
    }

    api_pack_map(&call->result, "cached");
    api_pack_uint(&call->result, "all", all);
    api_pack_uint(&call->result, "part", part);
    api_pack_uint(&call->result, "none", none);
    api_pack_end(&call->result);
}

static void reply_nodes(struct api_call *call, const struct measuring *measuring)
{
    const struct fleet_survey *survey = &measuring->survey;

    struct api_fleet_node *nodes = api_fleet_list(call, survey);
    if (nodes == NULL)
        return;

    pack_version(call, measuring);
    api_fleet_pack_counts(call, nodes, survey->call.n);
    pack_nodes(call, survey, nodes);
    free(nodes);
    api_call_reply_page(call, "nodes", api_pack_count(&call->page) < survey->call.n);
}

void api_volume_nodes(struct api_call *call)
{
    struct measuring *measuring = api_call_state(call, sizeof *measuring, free_measuring);

    API_TASK (call) {
        if (call->version.kind == REPLICA_VIEW_TAG)
            API_AWAIT(call, api_task_call(call, api_volume_refresh_tag));
        else
            API_AWAIT(call, api_volume_refresh_newest(call));

        if (select_files(call, measuring) != 0)
            return;
        while (!measuring->has_walked)
            API_AWAIT(call, walk_files(call, measuring));

        if (api_fleet_ask(call, &measuring->survey) != 0)
            return;
        while (gossip_rpc_is_running(&measuring->survey.call))
            API_AWAIT(call, api_task_sleep(call, API_FLEET_CHECK_MS));
        reply_nodes(call, measuring);
    }
}
