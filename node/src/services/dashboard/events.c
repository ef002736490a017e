#include "services/dashboard/inside.h"

#include "client/json.h"
#include "replica/list.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BEAT_MS 5000 /* a page that hears nothing for three of these says so */

static const struct {
    const char *name, *method;
} EVENTS[DASHBOARD_EVENTS_N] = {
    [DASHBOARD_STATUS] = {"status", "cluster.status"},
    [DASHBOARD_MEMBERS] = {"members", "cluster.members"},
    [DASHBOARD_TRANSFERS] = {"transfers", "cluster.transfers"},
    [DASHBOARD_BEAT] = {"beat", NULL},
};

/* One browser that watches. */
struct dashboard_stream {
    struct dashboard_visitor *visitor; /* held */
    struct node_http_request *request;
    uint64_t link;
    bool over;                             /* its link has ended */
    uint64_t versions[DASHBOARD_EVENTS_N]; /* that it has got, or is getting */
    struct dashboard_text *text;           /* held; what it is getting */
    size_t sent;                           /* of that */
    struct replica_link among_all;
};

/* Texts */

static void release_text(struct dashboard_text **text)
{
    assert(*text == NULL || (*text)->holds > 0);
    if (*text != NULL && --(*text)->holds == 0) {
        replica_buffer_close(&(*text)->bytes);
        free(*text);
    }
    *text = NULL;
}

static void wake_all(struct dashboard_events *events)
{
    REPLICA_LIST_EACH (struct dashboard_stream, stream, &events->streams, among_all)
        node_http_request_wake(stream->request);
}

/* data: one line, emptied. */
static void publish(struct dashboard_events *events, enum dashboard_event event, struct replica_buffer *data)
{
    struct dashboard_section *section = &events->sections[event];
    struct dashboard_text *text = data->failed ? NULL : calloc(1, sizeof *text);
    char head[64];
    if (text != NULL) {
        int n = snprintf(head, sizeof head, "event: %s\ndata: ", EVENTS[event].name);
        replica_buffer_init(&text->bytes);
        replica_buffer_append(&text->bytes, head, (size_t)n);
        replica_buffer_append(&text->bytes, data->data, data->size);
        replica_buffer_append(&text->bytes, "\n\n", 2);
        text->holds = 1;
    }
    replica_buffer_close(data);
    if (text != NULL && text->bytes.failed) /* the next second may have memory */
        release_text(&text);
    if (text == NULL)
        return;
    release_text(&section->text);
    section->text = text;
    section->version++;
    wake_all(events);
}

/* Asking the node */

static void on_answer(struct dashboard_visitor *visitor, enum dashboard_event event,
                      const struct dashboard_answer *answer)
{
    struct dashboard_section *section = &visitor->events.sections[event];
    const struct replica_pack_reader *result = &answer->result;
    const uint8_t *bytes = result->data == NULL ? NULL : result->data + result->offset;
    size_t n = result->data == NULL ? 0 : result->size - result->offset;
    struct replica_buffer data;
    section->asked = false;
    if (section->text != NULL && n > 0 && n == section->answer.size &&
        memcmp(bytes, section->answer.data, n) == 0)
        return;
    replica_buffer_clear(&section->answer);
    replica_buffer_append(&section->answer, bytes, n);
    replica_buffer_init(&data);
    dashboard_serve_pack(&data, answer);
    publish(&visitor->events, event, &data);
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

static void beat(struct dashboard_events *events)
{
    struct replica_buffer data;
    char text[64];
    uint64_t now_ms = node_now_ms();
    if (now_ms < events->beaten_ms + BEAT_MS)
        return;
    events->beaten_ms = now_ms;
    replica_buffer_init(&data);
    replica_buffer_append(
        &data, text,
        (size_t)snprintf(text, sizeof text, "{\"now_ms\": %llu}", (unsigned long long)node_wall_ms()));
    publish(events, DASHBOARD_BEAT, &data);
}

void dashboard_events_tick(struct dashboard_visitor *visitor)
{
    struct dashboard_events *events = &visitor->events;
    if (events->streams.n == 0)
        return;
    REPLICA_LIST_EACH (struct dashboard_stream, stream, &events->streams, among_all)
        if (!stream->over && !dashboard_links_has(&visitor->dashboard->links, stream->link)) {
            stream->over = true;
            node_http_request_wake(stream->request);
        }
    ask(visitor, DASHBOARD_STATUS, on_status);
    ask(visitor, DASHBOARD_MEMBERS, on_members);
    ask(visitor, DASHBOARD_TRANSFERS, on_transfers);
    beat(events);
}

void dashboard_events_reset(struct dashboard_events *events)
{
    for (size_t i = 0; i < DASHBOARD_EVENTS_N; i++) {
        release_text(&events->sections[i].text);
        replica_buffer_close(&events->sections[i].answer);
        events->sections[i].asked = false;
    }
}

/* Streams */

/* The next event that this browser does not have yet. */
static bool take_text(struct dashboard_stream *stream)
{
    struct dashboard_section *sections = stream->visitor->events.sections;
    for (size_t i = 0; i < DASHBOARD_EVENTS_N; i++)
        if (sections[i].text != NULL && stream->versions[i] != sections[i].version) {
            stream->versions[i] = sections[i].version;
            stream->text = sections[i].text;
            stream->text->holds++;
            stream->sent = 0;
            return true;
        }
    return false;
}

static ssize_t read_events(void *context, uint64_t at, char *buffer, size_t n)
{
    struct dashboard_stream *stream = context;
    size_t left;
    (void)at;
    if (stream->over)
        return -1;
    if (stream->text == NULL && !take_text(stream))
        return 0;
    left = stream->text->bytes.size - stream->sent;
    n = n < left ? n : left;
    memcpy(buffer, stream->text->bytes.data + stream->sent, n);
    stream->sent += n;
    if (n == left)
        release_text(&stream->text);
    return (ssize_t)n;
}

static void on_over(void *context)
{
    struct dashboard_stream *stream = context;
    replica_list_remove(&stream->visitor->events.streams, &stream->among_all);
    assert(stream->visitor->dashboard->streams_n > 0);
    stream->visitor->dashboard->streams_n--;
    release_text(&stream->text);
    dashboard_visitor_release(stream->visitor);
    free(stream);
}

void dashboard_events_serve(struct dashboard_visitor *visitor, struct node_http_request *request,
                            uint64_t link)
{
    struct dashboard_stream *stream = NULL;
    if (visitor->dashboard->streams_n < DASHBOARD_STREAMS_MAX)
        stream = calloc(1, sizeof *stream);
    if (stream == NULL) {
        dashboard_serve_refusal(request, 503, "BUSY",
                                "too many browsers are connected to this node; close some dashboard tabs");
        return;
    }
    *stream = (struct dashboard_stream){.visitor = visitor, .request = request, .link = link};
    dashboard_visitor_hold(visitor);
    if (visitor->events.streams.n == 0)
        dashboard_events_reset(&visitor->events); /* what is left from when somebody watched last is old */
    replica_list_prepend(&visitor->events.streams, &stream->among_all);
    visitor->events.beaten_ms = 0; /* the page hears at once that it is connected */
    visitor->dashboard->streams_n++;
    node_http_request_on_over(request, on_over, stream);
    node_http_request_set(request, "Content-Type", "text/event-stream");
    node_http_request_set(request, "X-Accel-Buffering", "no"); /* Otherwise nginx holds events back. */
    node_http_request_stream(request, 200, NODE_HTTP_ENDLESS, read_events, stream);
    dashboard_tick_soon(visitor->dashboard, true);
}
