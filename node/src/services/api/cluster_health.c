/* cluster.health: the problems, releases and reads of all nodes. */
#include "backends/credential/credential.h"
#include "gossip/scope.h"
#include "replica/number.h"
#include "services/api/fleet.h"
#include "services/api/health/health.h"
#include "services/api/methods.h"

#include <stdlib.h>
#include <string.h>

/* Nodes choose their own codes and releases. Further ones appear only in the list of nodes. */
#define CODES_MAX    64
#define RELEASES_MAX 64
#define NAMES_MAX    8 /* of the nodes that have a problem */

/* A fault of the cluster is reported by every node, so problems are grouped by their code. */
struct problem_group {
    struct fleet_problem first;
    size_t nodes_n;
    const struct api_fleet_node *nodes[NAMES_MAX];
};

struct release_group {
    const char *version; /* borrowed from a node */
    size_t nodes_n;
};

struct checkup {
    struct fleet_survey survey;

    /* The totals, which cover all nodes even if their list is cut */
    bool has_error;
    uint64_t read_bytes, bucket_bytes;
    size_t problems_n, releases_n;
    struct problem_group problems[CODES_MAX];
    struct release_group releases[RELEASES_MAX];
};

static void free_checkup(void *state)
{
    struct checkup *checkup = state;

    gossip_rpc_close(&checkup->survey.call);
    free(checkup);
}

/* Totals */

static void count_problem(struct checkup *checkup, const struct api_fleet_node *node,
                          const struct fleet_problem *problem)
{
    size_t at = 0;

    if (problem->is_error)
        checkup->has_error = true;

    while (at < checkup->problems_n && strcmp(checkup->problems[at].first.code, problem->code) != 0)
        at++;
    if (at == CODES_MAX)
        return;
    if (at == checkup->problems_n)
        checkup->problems[checkup->problems_n++].first = *problem;

    struct problem_group *group = &checkup->problems[at];
    if (group->nodes_n < NAMES_MAX)
        group->nodes[group->nodes_n] = node;
    group->nodes_n++;
}

/* Membership knows the release of every node, so this includes those that are too old to answer. */
static void count_release(struct checkup *checkup, const struct api_fleet_node *node)
{
    size_t at = 0;

    if (node->state == FLEET_OFFLINE || node->state == FLEET_LEFT)
        return;

    while (at < checkup->releases_n && strcmp(checkup->releases[at].version, node->version) != 0)
        at++;
    if (at == RELEASES_MAX)
        return;
    if (at == checkup->releases_n)
        checkup->releases[checkup->releases_n++].version = node->version;
    checkup->releases[at].nodes_n++;
}

static void count_report(struct checkup *checkup, const struct api_fleet_node *node,
                         const struct fleet_report *report)
{
    checkup->read_bytes += replica_min(report->read_bytes, UINT64_MAX - checkup->read_bytes);
    checkup->bucket_bytes += replica_min(report->bucket_bytes, UINT64_MAX - checkup->bucket_bytes);
    for (size_t i = 0; i < report->problems_n; i++)
        count_problem(checkup, node, &report->problems[i]);
}

/* The answer */

static void pack_node_health(struct api_call *call, const struct api_fleet_node *node,
                             const struct fleet_report *report)
{
    struct api_pack *out = &call->page;

    api_fleet_pack_node(call, node, report);
    if (api_pack_has(out, "read_bytes", report != NULL))
        api_pack_uint(out, "read_bytes", report->read_bytes);
    if (api_pack_has(out, "bucket_bytes", report != NULL))
        api_pack_uint(out, "bucket_bytes", report->bucket_bytes);

    api_pack_list(out, "problems");
    for (size_t i = 0; report != NULL && i < report->problems_n; i++)
        api_pack_cstr(out, NULL, report->problems[i].code);
    api_pack_end(out);
    api_pack_end(out);
}

static int compare_problems(const void *a, const void *b)
{
    const struct fleet_problem *one = &((const struct problem_group *)a)->first;
    const struct fleet_problem *other = &((const struct problem_group *)b)->first;

    if (one->is_error != other->is_error)
        return one->is_error ? -1 : 1;
    return strcmp(one->code, other->code);
}

static void pack_problems(struct api_pack *out, struct checkup *checkup)
{
    qsort(checkup->problems, checkup->problems_n, sizeof *checkup->problems, compare_problems);

    api_pack_list(out, "problems");
    for (size_t i = 0; i < checkup->problems_n; i++) {
        const struct problem_group *group = &checkup->problems[i];

        api_pack_map(out, NULL);
        api_pack_cstr(out, "code", group->first.code);
        api_pack_cstr(out, "severity",
                      health_severity_name(group->first.is_error ? HEALTH_ERROR : HEALTH_WARNING));
        api_pack_cstr(out, "text", group->first.text);
        api_pack_cstr(out, "remedy", group->first.remedy);
        api_pack_uint(out, "count", group->nodes_n);

        api_pack_list(out, "nodes");
        for (size_t j = 0; j < group->nodes_n && j < NAMES_MAX; j++)
            api_pack_cstr(out, NULL, group->nodes[j]->name);
        api_pack_end(out);
        api_pack_end(out);
    }
    api_pack_end(out);
}

static int compare_releases(const void *a, const void *b)
{
    return strverscmp(((const struct release_group *)b)->version, ((const struct release_group *)a)->version);
}

static void pack_releases(struct api_pack *out, struct checkup *checkup)
{
    qsort(checkup->releases, checkup->releases_n, sizeof *checkup->releases, compare_releases);

    api_pack_list(out, "releases");
    for (size_t i = 0; i < checkup->releases_n; i++) {
        api_pack_map(out, NULL);
        api_pack_cstr(out, "version", checkup->releases[i].version);
        api_pack_uint(out, "nodes", checkup->releases[i].nodes_n);
        api_pack_end(out);
    }
    api_pack_end(out);
}

static void reply_health(struct api_call *call, struct checkup *checkup)
{
    const size_t n = checkup->survey.call.n;
    struct fleet_report report;

    struct api_fleet_node *nodes = api_fleet_list(call, &checkup->survey);
    if (nodes == NULL)
        return;

    for (const struct api_fleet_node *node = nodes; node < nodes + n; node++) {
        const bool has_answered = gossip_fleet_read(node->target, &report);

        count_release(checkup, node);
        if (has_answered)
            count_report(checkup, node, &report);
        if (node->state == FLEET_SILENT) /* A node that hangs cannot report that itself. */
            checkup->has_error = true;
        if (!api_pack_is_full(&call->page, UINT64_MAX))
            pack_node_health(call, node, has_answered ? &report : NULL);
    }

    api_pack_bool(&call->result, "working", !checkup->has_error);
    api_fleet_pack_counts(call, nodes, n);
    pack_problems(&call->result, checkup);
    pack_releases(&call->result, checkup);
    api_pack_uint(&call->result, "read_bytes", checkup->read_bytes);
    api_pack_uint(&call->result, "bucket_bytes", checkup->bucket_bytes);

    free(nodes);
    api_call_reply_page(call, "nodes", api_pack_count(&call->page) < n);
}

/* Problems name the volumes that they concern. The other nodes check the credential too. 0, or the call is answered. */
static int need_all_volumes(struct api_call *call)
{
    struct gossip_principal own;

    if (!api_may(call, "" /* all volumes */, NODE_RIGHT_READ))
        return api_call_fail(call, REPLICA_E_DENIED,
                             "only a user who may read all volumes may see the problems of other nodes");

    node_keyring_principal(node_get_keyring(api_node(call->api)), &own);
    if (!gossip_scope_confines(&own))
        return 0;
    return api_call_fail(call, REPLICA_E_DENIED,
                         "this node's credential covers only some volumes, so it may not see the problems of "
                         "other nodes; run the command on a storage node");
}

void api_cluster_health(struct api_call *call)
{
    struct checkup *checkup = api_call_state(call, sizeof *checkup, free_checkup);

    API_TASK (call) {
        if (need_all_volumes(call) != 0 || api_fleet_ask(call, &checkup->survey) != 0)
            return;
        while (gossip_rpc_is_running(&checkup->survey.call))
            API_AWAIT(call, api_task_sleep(call, API_FLEET_CHECK_MS));
        reply_health(call, checkup);
    }
}
