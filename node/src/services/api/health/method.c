#include "services/api/health/method.h"

#include "daemon/revocation/exclusion.h"
#include "fs/mount/life/hidden.h"
#include "services/api/health/rules.h"
#include "services/api/volume_bucket.h"

#include <assert.h>
#include <stdlib.h>

struct checkup {
    struct api_health state;
    const char *data; /* the node's directory */
    bool is_local, skips_mount_points;
};

static bool may_read(const void *call, const char *volume)
{
    return api_may(call, volume, NODE_RIGHT_READ);
}

void api_health_init(struct api_call *call, struct api_health *state)
{
    health_init(&state->health, call->api, &(struct health_viewer){.may_read = may_read, .context = call});
    state->waiting_n = 0;
}

/* Archivers */

/* The rules about quorums report an archiver that does not answer. */
static void on_status(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct api_health_question *question = context;
    struct api_health *state = question->all;
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &question->volume);

    if (code == 0 && volume != NULL && !volume->deleted && !volume->bucket.is_fenced)
        health_buckets_judge_answer(&state->health, volume, result, n);

    assert(state->waiting_n > 0);
    if (--state->waiting_n == 0)
        api_task_resume(call, 0, NULL, 0);
}

static bool has_archiver(const struct health *health, const struct gossip_volume *volume)
{
    return volume->bucket.address[0] != '\0' && !volume->bucket.is_fenced &&
           node_alarm_alive_voters(health->node, &volume->configuration) > 0;
}

void api_health_ask_archivers(struct api_call *call, struct api_health *state)
{
    const bool is_excluded = node_exclusion_reason(api_node(call->api)) != NULL;
    const struct gossip_volume *volume;
    size_t cursor = 0;

    api_task_wait(call);
    while (!is_excluded && state->waiting_n < API_HEALTH_BUCKETS_MAX &&
           (volume = health_next_volume(&state->health, &cursor)) != NULL) {
        if (!has_archiver(&state->health, volume))
            continue;

        struct api_health_question *question = &state->questions[state->waiting_n++];
        *question = (struct api_health_question){.all = state, .volume = volume->id};
        api_volume_bucket_ask_status(call, &volume->id, on_status, question);
    }

    if (state->waiting_n == 0)
        api_task_resume(call, 0, NULL, 0);
}

/* Mount points */

/* Files that were there before the first mount, such as .gitkeep, are no problem. */
static void report_hidden(void *health, const char *path, const char *text, bool is_misplaced)
{
    (void)path;

    if (is_misplaced)
        health_report(health, HEALTH_FILES_HIDDEN, MOUNT_HIDDEN_ADVICE, "%s", text);
}

/* On a worker */
static int examine_mount_points(struct api_call *call)
{
    struct checkup *checkup = call->state;

    mount_hidden_each(checkup->data, report_hidden, &checkup->state.health);
    return 0;
}

/* The method */

static void pack_health(const struct health *health, struct api_pack *out)
{
    api_pack_bool(out, "working", health_is_working(health));

    api_pack_list(out, "problems");
    for (size_t i = 0; i < health->n; i++) {
        const struct health_problem *problem = &health->problems[i];
        const struct health_kind *kind = &HEALTH_KINDS[problem->code];

        api_pack_map(out, NULL);
        api_pack_cstr(out, "code", kind->name);
        api_pack_cstr(out, "severity", health_severity_name(kind->severity));
        api_pack_cstr(out, "text", problem->text);
        api_pack_cstr(out, "remedy", problem->remedy);
        api_pack_end(out);
    }
    api_pack_end(out);
}

static void free_checkup(void *state)
{
    struct checkup *checkup = state;

    health_close(&checkup->state.health);
    free(checkup);
}

void api_health(struct api_call *call)
{
    struct checkup *checkup = api_call_state(call, sizeof *checkup, free_checkup);

    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("local", &checkup->is_local),
                       API_BOOL("skip_mount_points", &checkup->skips_mount_points)) != 0)
            return;
        api_health_init(call, &checkup->state);
        checkup->data = node_get_config(api_node(call->api))->data;

        if (!checkup->is_local)
            API_AWAIT(call, api_health_ask_archivers(call, &checkup->state));
        if (!checkup->is_local && !checkup->skips_mount_points && may_read(call, ""))
            API_AWAIT(call, api_job(call, examine_mount_points));

        health_judge(&checkup->state.health);
        pack_health(&checkup->state.health, &call->result);
        api_call_reply(call);
    }
}
