#include "services/dashboard/inside.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define WATCHED_MS 5000 /* after a poll. A visible tab polls once a second, unless its browser is busy. */

static const struct {
    const char *name, *method;
} EVENTS[DASHBOARD_EVENTS_N] = {
    [DASHBOARD_STATUS] = {"status", "cluster.status"},
    [DASHBOARD_MEMBERS] = {"members", "cluster.members"},
    [DASHBOARD_TRANSFERS] = {"transfers", "cluster.transfers"},
};

/* Asking the node */

static void on_answer(struct dashboard_visitor *visitor, enum dashboard_event event,
                      const struct dashboard_answer *answer)
{
    struct dashboard_section *section = &visitor->events.sections[event];
    struct replica_buffer json = {0};

    section->asked = false;
    dashboard_serve_pack(&json, answer);

    /* Without memory, the previous answer stays until the next tick. */
    if (json.failed ||
        replica_bytes_compare(json.data, json.size, section->json.data, section->json.size) == 0) {
        replica_buffer_close(&json);
        return;
    }

    replica_buffer_close(&section->json);
    section->json = json;
    section->changed_us = node_now_us();
}

static void on_status(void *context, const struct dashboard_answer *answer)
{
    on_answer(context, DASHBOARD_STATUS, answer);
}

static void on_members(void *context, const struct dashboard_answer *answer)
{
    on_answer(context, DASHBOARD_MEMBERS, answer);
}

static void on_transfers(void *context, const struct dashboard_answer *answer)
{
    on_answer(context, DASHBOARD_TRANSFERS, answer);
}

static void ask(struct dashboard_visitor *visitor, enum dashboard_event event, dashboard_answer_fn answer)
{
    struct dashboard_section *section = &visitor->events.sections[event];
    if (section->asked) /* one that takes longer is asked less often */
        return;
    section->asked = dashboard_visitor_ask(visitor, EVENTS[event].method, NULL, answer, visitor) != 0;
}

static bool is_watched(const struct dashboard_events *events)
{
    return node_now_ms() < events->watched_until_ms;
}

bool dashboard_events_tick(struct dashboard_visitor *visitor)
{
    if (!is_watched(&visitor->events))
        return false;

    ask(visitor, DASHBOARD_STATUS, on_status);
    ask(visitor, DASHBOARD_MEMBERS, on_members);
    ask(visitor, DASHBOARD_TRANSFERS, on_transfers);
    return true;
}

void dashboard_events_reset(struct dashboard_events *events)
{
    for (size_t i = 0; i < DASHBOARD_EVENTS_N; i++) {
        replica_buffer_close(&events->sections[i].json);
        events->sections[i].asked = false;
    }
}

/* Answering a tab */

static void add_text(struct replica_buffer *out, const char *text)
{
    replica_buffer_append(out, text, strlen(text));
}

static void add_changes(struct replica_buffer *out, const struct dashboard_events *events, uint64_t since_us,
                        uint64_t now_us)
{
    const char *separator = "";
    char head[128];

    for (size_t i = 0; i < DASHBOARD_EVENTS_N; i++) {
        const struct dashboard_section *section = &events->sections[i];
        if (section->json.size == 0 || section->changed_us < since_us)
            continue;

        snprintf(head, sizeof head, "%s{\"name\": \"%s\", \"age_ms\": %" PRIu64 ", \"answer\": ", separator,
                 EVENTS[i].name, (now_us - section->changed_us) / 1000);
        add_text(out, head);
        replica_buffer_append(out, section->json.data, section->json.size);
        add_text(out, "}");
        separator = ", ";
    }
}

void dashboard_events_serve(struct dashboard_visitor *visitor, struct node_http_request *request)
{
    struct dashboard_events *events = &visitor->events;
    const uint64_t now_us = node_now_us();
    struct replica_buffer body = {0};
    uint64_t since_us = 0;
    char head[128];

    if (!dashboard_serve_number_of(request, "since", &since_us))
        return;

    /* The answers from when a tab last polled are out of date. This tab gets new ones with its next poll. */
    if (!is_watched(events)) {
        for (size_t i = 0; i < DASHBOARD_EVENTS_N; i++)
            replica_buffer_close(&events->sections[i].json);
        dashboard_tick_soon(visitor->dashboard, true);
    }
    events->watched_until_ms = node_now_ms() + WATCHED_MS;

    snprintf(head, sizeof head,
             "{\"result\": {\"cursor\": %" PRIu64 ", \"now_ms\": %" PRIu64 ", \"writes\": %s, \"events\": [",
             now_us, node_wall_ms(), visitor->who.caller.reads ? "false" : "true");
    add_text(&body, head);
    add_changes(&body, events, since_us, now_us);
    add_text(&body, "]}}");

    node_http_request_set(request, "Content-Type", "application/json");
    node_http_request_reply(request, 200, &body);
}
