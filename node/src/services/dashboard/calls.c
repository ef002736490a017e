#include "services/dashboard/calls.h"

#include "client/incoming.h"
#include "replica/error.h"
#include "replica/list.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#define TEXT_MAX       4096
#define READS_PER_TURN 64 /* of 64 KiB; then the rest of the node has its turn */

struct call {
    uint64_t number;            /* its msgid */
    dashboard_answer_fn answer; /* NULL: forgotten */
    void *context;
    struct replica_link link;
};

struct dashboard_calls {
    struct node_watch *watch;
    int fd;
    struct incoming input;
    struct replica_buffer output;
    size_t sent; /* of output */
    struct replica_list open;
    uint64_t made;
    bool over;      /* the node has hung up */
    bool turn;      /* inside of on_ready */
    bool destroyed; /* … which is to free this */
};

static void on_ready(void *context, uint32_t events);

bool dashboard_calls_failed_with(const struct dashboard_answer *answer, const char *symbol)
{
    return answer->symbol != NULL && strlen(symbol) == answer->symbol_n &&
           memcmp(symbol, answer->symbol, answer->symbol_n) == 0;
}

int dashboard_calls_new(struct node_loop *loop, int fd, struct dashboard_calls **ret_calls)
{
    struct dashboard_calls *calls = calloc(1, sizeof *calls);
    int code;
    if (calls == NULL)
        return REPLICA_E_NOMEM;
    calls->fd = fd;
    incoming_init(&calls->input);
    replica_buffer_init(&calls->output);
    code = node_loop_watch(loop, fd, EPOLLIN, on_ready, calls, &calls->watch);
    if (code != 0)
        free(calls);
    else
        *ret_calls = calls;
    return code;
}

static void free_calls(struct dashboard_calls *calls)
{
    assert(calls->destroyed && !calls->turn);
    REPLICA_LIST_EACH (struct call, call, &calls->open, link)
        free(call);
    incoming_drop_fds(&calls->input);
    incoming_close(&calls->input);
    replica_buffer_close(&calls->output);
    free(calls);
}

void dashboard_calls_destroy(struct dashboard_calls **calls)
{
    struct dashboard_calls *gone = *calls;
    if (gone == NULL)
        return;
    *calls = NULL;
    node_loop_watch_destroy(&gone->watch);
    close(gone->fd);
    gone->destroyed = true;
    if (!gone->turn)
        free_calls(gone);
}

bool dashboard_calls_are_over(const struct dashboard_calls *calls)
{
    return calls->over && calls->open.n == 0;
}

/* Out */

static void flush(struct dashboard_calls *calls)
{
    while (calls->sent < calls->output.size) {
        ssize_t n = send(calls->fd, calls->output.data + calls->sent, calls->output.size - calls->sent,
                         MSG_NOSIGNAL | MSG_DONTWAIT);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            break; /* no room, or nobody there: then on_ready is told so */
        calls->sent += (size_t)n;
    }
    if (calls->sent == calls->output.size) {
        replica_buffer_clear(&calls->output);
        calls->sent = 0;
    }
    (void)node_loop_watch_change(calls->watch, calls->output.size > 0 ? EPOLLIN | EPOLLOUT : EPOLLIN);
}

uint64_t dashboard_calls_begin(struct dashboard_calls *calls, const char *method,
                               struct replica_buffer *params, dashboard_answer_fn answer, void *context)
{
    struct call *call = calls->over || params->failed ? NULL : calloc(1, sizeof *call);
    size_t before = calls->output.size;
    assert(answer != NULL); /* one without is a call that was forgotten */
    if (call != NULL) {
        *call = (struct call){.number = ++calls->made, .answer = answer, .context = context};
        replica_pack_array(&calls->output, 4);
        replica_pack_uint(&calls->output, 0);
        replica_pack_uint(&calls->output, call->number);
        replica_pack_cstr(&calls->output, method);
        replica_pack_array(&calls->output, 1);
        replica_buffer_append(&calls->output, params->data, params->size);
    }
    replica_buffer_close(params);
    if (call == NULL)
        return 0;
    if (calls->output.failed) { /* what is before it must go out whole */
        calls->output.size = before;
        calls->output.failed = false;
        free(call);
        return 0;
    }
    replica_list_prepend(&calls->open, &call->link);
    flush(calls);
    return call->number;
}

void dashboard_calls_forget(struct dashboard_calls *calls, uint64_t number)
{
    REPLICA_LIST_EACH (struct call, call, &calls->open, link)
        if (call->number == number)
            call->answer = NULL;
}

/* In */

static void answer_call(struct dashboard_calls *calls, uint64_t number, const struct dashboard_answer *answer)
{
    REPLICA_LIST_EACH (struct call, call, &calls->open, link)
        if (call->number == number) {
            replica_list_remove(&calls->open, &call->link);
            if (call->answer != NULL)
                call->answer(call->context, answer);
            free(call);
            return;
        }
}

void dashboard_calls_end(struct dashboard_calls *calls)
{
    static const char SYMBOL[] = "UNAVAILABLE",
                      TEXT[] = "the node is stopping; try again after it has restarted";
    const struct dashboard_answer answer = {
        .symbol = SYMBOL, .symbol_n = sizeof SYMBOL - 1, .text = TEXT, .text_n = sizeof TEXT - 1};
    calls->over = true;
    node_loop_watch_destroy(&calls->watch); /* else it tells of the end again and again */
    while (calls->open.n > 0)
        answer_call(calls, REPLICA_ITEM(calls->open.first, struct call, link)->number, &answer);
}

/* [1, msgid, error, result]; notifications are of no interest. */
static void read_message(struct dashboard_calls *calls)
{
    struct dashboard_answer answer = {0};
    struct replica_pack_reader reader;
    uint64_t type = 0, number = 0;
    size_t items;
    replica_pack_reader_init(&reader, calls->input.bytes.data, calls->input.bytes.size);
    replica_pack_read_array(&reader, 4, &items);
    replica_pack_read_uint(&reader, 2, &type);
    if (type != 1)
        return;
    replica_pack_read_uint(&reader, UINT64_MAX, &number);
    if (replica_pack_peek(&reader) == REPLICA_PACK_ARRAY) {
        replica_pack_read_array(&reader, 2, &items);
        replica_pack_read_str(&reader, TEXT_MAX, &answer.symbol, &answer.symbol_n);
        replica_pack_read_str(&reader, TEXT_MAX, &answer.text, &answer.text_n);
    } else {
        replica_pack_skip(&reader);
        answer.result = reader;
    }
    answer_call(calls, number, &answer);
}

static void on_ready(void *context, uint32_t events)
{
    struct dashboard_calls *calls = context;
    int code = 0;
    calls->turn = true;
    if (events & EPOLLOUT)
        flush(calls);
    for (int i = 0; i < READS_PER_TURN && code == 0 && !calls->destroyed; i++) {
        code = incoming_receive(&calls->input, calls->fd);
        if (code == 0 && calls->input.whole) {
            read_message(calls);
            incoming_drop_fds(&calls->input);
            incoming_next(&calls->input);
        }
    }
    if (code != 0 && code != REPLICA_E_AGAIN && !calls->destroyed)
        dashboard_calls_end(calls);
    calls->turn = false;
    if (calls->destroyed)
        free_calls(calls);
}
