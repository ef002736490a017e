#include "services/api/health/health.h"

#include "daemon/revocation/exclusion.h"
#include "gossip/scope.h"
#include "platform/process/redact.h"
#include "services/api/call.h"
#include "services/api/health/rules.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const struct health_kind HEALTH_KINDS[HEALTH_CODES] = {
#define X(suffix, name, severity, check) {name, HEALTH_##severity, check},
    HEALTH_CODE_MAP(X)
#undef X
};

const char *health_severity_name(enum health_severity severity)
{
    return severity == HEALTH_ERROR ? "error" : "warning";
}

void health_init(struct health *health, struct node_api *api, const struct health_viewer *viewer)
{
    *health = (struct health){.api = api, .node = api_node(api), .peer = node_get_peer(api_node(api))};
    if (viewer != NULL)
        health->viewer = *viewer;
}

void health_close(struct health *health)
{
    free(health->problems);
    health->problems = NULL;
    health->n = 0;
}

bool health_may_see(const struct health *health, const char *volume)
{
    return health->viewer.may_read == NULL || health->viewer.may_read(health->viewer.context, volume);
}

const struct gossip_volume *health_next_volume(const struct health *health, size_t *cursor)
{
    const struct gossip_control *control = gossip_peer_control(health->peer);

    while (*cursor < gossip_control_volumes(control)) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, (*cursor)++);

        if (!volume->deleted && !gossip_scope_is_masked(volume) && health_may_see(health, volume->name))
            return volume;
    }
    return NULL;
}

/* Returns a new problem at the place of its code, or NULL if there is no memory. */
static struct health_problem *insert_problem(struct health *health, enum health_code code)
{
    struct health_problem *problems = reallocarray(health->problems, health->n + 1, sizeof *problems);
    size_t at = health->n;

    if (problems == NULL)
        return NULL;
    health->problems = problems;

    while (at > 0 && problems[at - 1].code > code)
        at--;
    memmove(&problems[at + 1], &problems[at], (health->n - at) * sizeof *problems);
    health->n++;

    problems[at].code = code;
    return &problems[at];
}

void health_report(struct health *health, enum health_code code, const char *remedy, const char *format, ...)
{
    va_list arguments;

    assert(code < HEALTH_CODES);
    assert(remedy[0] != '\0');

    if (++health->counts[code] > HEALTH_OF_CODE_MAX)
        return;
    struct health_problem *problem = insert_problem(health, code);
    if (problem == NULL)
        return;

    snprintf(problem->remedy, sizeof problem->remedy, "%s", remedy);
    va_start(arguments, format);
    node_redact_format(problem->redacted, sizeof problem->redacted, format, arguments);
    vsnprintf(problem->text, sizeof problem->text, format, arguments);
    va_end(arguments);
}

void health_judge(struct health *health)
{
    const char *exclusion = node_exclusion_reason(health->node);

    /* To an excluded node all others seem to be down, so its verdict on them would mislead. */
    if (exclusion != NULL) {
        health_report(health, HEALTH_EXCLUDED, NODE_EXCLUSION_ADVICE, "%s, so the other nodes refuse it",
                      exclusion);
    } else {
        health_cluster_judge(health);
        health_buckets_judge(health);
    }

    health_store_judge(health);
    health_views_judge(health);
}

bool health_is_working(const struct health *health)
{
    for (enum health_code code = 0; code < HEALTH_CODES; code++)
        if (HEALTH_KINDS[code].severity == HEALTH_ERROR && health->counts[code] > 0)
            return false;
    return true;
}

void health_write_metrics(struct node_api *api, struct replica_buffer *page)
{
    static const struct {
        const char *name, *help;
    } METRIC = {"remora_problems", "Problems that `remora status` lists, by code."};
    struct health health;
    char line[256];

    health_init(&health, api, NULL);
    health_judge(&health);

    snprintf(line, sizeof line, "# HELP %s %s\n# TYPE %s gauge\n", METRIC.name, METRIC.help, METRIC.name);
    replica_buffer_append(page, line, strlen(line));

    for (enum health_code code = 0; code < HEALTH_CODES; code++) {
        const struct health_kind *kind = &HEALTH_KINDS[code];

        snprintf(line, sizeof line, "remora_problems{code=\"%s\",severity=\"%s\"} %zu\n", kind->name,
                 health_severity_name(kind->severity), health.counts[code]);
        replica_buffer_append(page, line, strlen(line));
    }
    health_close(&health);
}
