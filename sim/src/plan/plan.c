/* What plans are made of, from the tables of plan.h. */
#include "plan/plan.h"

#include "replica/buffer.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

const char *const PLAN_PATHS[PLAN_PATHS_N] = {"a",     "b",   "d/a", "d/b", "d/e/a",
                                              "d/e/b", "d/e", "f/a", "f",   "g"};

const struct plan_range PLAN_SETTING_RANGES[SETTINGS_N] = {
#define X(symbol, text, min, max, usual, meaning) [SETTING_##symbol] = {text, min, max},
    PLAN_SETTINGS(X)
#undef X
};

const struct plan_range PLAN_FIELD_RANGES[FIELDS_N] = {
#define X(symbol, text, min, max) [FIELD_##symbol] = {text, min, max},
    PLAN_FIELDS(X)
#undef X
};

const struct plan_kind_info PLAN_KIND_INFOS[STEPS_N] = {
#define X(symbol, text, meaning, ...)                                                                        \
    [STEP_##symbol] = {                                                                                      \
        text, meaning, sizeof((enum plan_field[]){__VA_ARGS__}) / sizeof(enum plan_field), {__VA_ARGS__}},
    PLAN_KINDS(X)
#undef X
};

bool plan_field_is_set(enum plan_field field)
{
    return field == FIELD_NODES || field == FIELD_FROM || field == FIELD_TO;
}

bool plan_field_is_path(enum plan_field field)
{
    return field == FIELD_PATH || field == FIELD_TARGET;
}

bool plan_is_fault(enum plan_kind kind)
{
    return kind >= STEP_STOP;
}

bool plan_is_bucket_fault(enum plan_kind kind)
{
    return kind >= STEP_OUTAGE && kind <= STEP_TAKEOVER;
}

bool plan_lasts(enum plan_kind kind)
{
    const struct plan_kind_info *info = &PLAN_KIND_INFOS[kind];
    return info->fields[info->n - 1] == FIELD_FOR;
}

bool plan_strikes(const struct plan_step *step, size_t node)
{
    switch (PLAN_KIND_INFOS[step->kind].fields[0]) {
    case FIELD_NODES:
        return (step->values[FIELD_NODES] >> node & 1) != 0;
    case FIELD_NODE:
        return (size_t)step->values[FIELD_NODE] == node;
    default:
        return false;
    }
}

bool plan_is_between(enum plan_kind kind)
{
    return PLAN_KIND_INFOS[kind].fields[0] == FIELD_FROM;
}

int64_t plan_step_nodes(const struct plan_step *step)
{
    const struct plan_kind_info *info = &PLAN_KIND_INFOS[step->kind];
    int64_t nodes = 0;
    for (size_t i = 0; i < info->n; i++) {
        int64_t value = step->values[info->fields[i]];
        if ((info->fields[i] == FIELD_NODE || info->fields[i] == FIELD_OF) && value >= nodes)
            nodes = value + 1;
        while (plan_field_is_set(info->fields[i]) && value >> nodes != 0)
            nodes++;
    }
    return nodes;
}

void plan_init(struct plan *plan)
{
    memset(plan, 0, sizeof *plan);
#define X(symbol, text, min, max, usual, meaning) plan->settings[SETTING_##symbol] = usual;
    PLAN_SETTINGS(X)
#undef X
}

void plan_close(struct plan *plan)
{
    free(plan->steps);
    memset(plan, 0, sizeof *plan);
}

void plan_add(struct plan *plan, const struct plan_step *step)
{
    size_t at = plan->n;
    assert(step->kind < STEPS_N);
    if (replica_grow(&plan->steps, plan->n, &plan->capacity, sizeof *plan->steps) != 0)
        abort();
    for (; at > 0 && plan->steps[at - 1].at_ms > step->at_ms; at--)
        plan->steps[at] = plan->steps[at - 1];
    plan->steps[at] = *step;
    plan->n++;
}

void plan_copy(const struct plan *plan, const bool *keep, struct plan *ret_copy)
{
    plan_init(ret_copy);
    memcpy(ret_copy->settings, plan->settings, sizeof plan->settings);
    for (size_t i = 0; i < plan->n; i++)
        if (keep == NULL || keep[i])
            plan_add(ret_copy, &plan->steps[i]);
}

bool plan_has_step(const struct plan *plan, enum plan_kind kind)
{
    for (size_t i = 0; i < plan->n; i++)
        if (plan->steps[i].kind == kind)
            return true;
    return false;
}
