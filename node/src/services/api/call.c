/* The life of a call:
 *
 *   running ──▶ waiting for the peer (requests), for a worker (job_running) or for time (later)
 *      ▲  │        │
 *      │  │        └─ its task resumes, unless the call was answered or its client has gone
 *      └──┼────────┘
 *         └──▶ answered ──▶ freed, once nothing that it waits for can come any more
 *
 * Invariant: a call is freed by a post of its own (run_end) and never at once: whoever answered it may still
 * be looking at it. What a worker or the peer holds pointers to keeps it alive, also when its client has
 * gone. */
#include "services/api/api_internal.h"
#include "services/api/audit.h"

#include "daemon/revocation/exclusion.h"
#include "gossip/origin_pause.h"
#include "gossip/purge.h"
#include "platform/process/log.h"
#include "services/api/partial.h"
#include "services/api/program.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PURGES_POLL_MS      5
#define STEPS_TOLD_MS       100   /* well within the time by which a client's timeout exceeds the node's */
#define REOPENING_WAIT_MS   30000 /* of a read without a timeout */
#define MESSAGE_TEXT_MAX    1024
#define PROGRESS_QUEUED_MAX (64u << 10) /* a client that does not read needs no news of progress */

static bool is_finished(const struct api_call *call)
{
    return call->answered && call->requests.n == 0 && !call->later && !call->job_running &&
           !replica_list_is_linked(&call->mount_waiter.link) && call->held_until_ms == 0;
}

static void close_fds(const struct node_api *api, const int *fds, size_t n)
{
    node_workers_close(node_get_app_workers(api_node(api)), fds, n);
}

static void leave_session(const struct api_call *call)
{
    api_program_count_call(call, -1);
    api_connection_end(api_session_connection(call->session), call->message.size);
}

void api_call_destroy(struct api_call *call)
{
    replica_list_remove(&call->api->calls, &call->link);
    api_memory_give(&call->api->memory, call->message.size);
    if (call->session != NULL)
        leave_session(call);
    if (call->free_state != NULL)
        call->free_state(call->state);
    close_fds(call->api, call->fds, call->fds_n);
    api_request_free_all(call);
    node_mounts_wait_cancel(&call->mount_waiter);
    replica_space_queue_cancel(&call->space_waiter);
    replica_buffer_close(&call->held_reply);
    replica_buffer_close(&call->awaited_path);
    replica_buffer_close(&call->result.bytes);
    replica_buffer_close(&call->page.bytes);
    replica_buffer_close(&call->message);
    free(call);
}

static void run_end(void *context)
{
    struct api_call *call = context;
    assert(call->ending);
    call->ending = false;
    if (is_finished(call))
        api_call_destroy(call);
}

/* By a post: whoever answered may still be looking at the call and its state. */
static void destroy_if_finished(struct api_call *call)
{
    if (!is_finished(call) || call->ending)
        return;
    call->ending = true;
    call->end = (struct node_post){.call = run_end, .context = call};
    node_loop_post(node_get_loop(api_node(call->api)), &call->end);
}

bool api_call_goes_on(struct api_call *call)
{
    if ((call->session != NULL || call->detached) && !call->answered)
        return true;
    call->answered = true;
    destroy_if_finished(call);
    return false;
}

bool api_call_is_gone(const struct api_call *call)
{
    return atomic_load(&call->gone);
}

/* Answers */

static void begin_reply(const struct api_call *call, struct replica_buffer *reply)
{
    replica_buffer_init(reply);
    replica_pack_array(reply, 4);
    replica_pack_uint(reply, 1);
    replica_pack_uint(reply, call->msgid);
    replica_pack_nil(reply);
}

static void send_held_reply(void *context)
{
    struct api_call *call = context;
    if (call->session != NULL) {
        api_connection_send(api_session_connection(call->session), &call->held_reply, NULL, 0);
        api_bound_queued(call->api);
    }
    destroy_if_finished(call);
}

/* Programs in a mount must see what a call has changed as soon as its client has the reply. So the reply is
 * sent once the kernel has dropped what it had cached. */
static bool waits_for_mounts(struct api_call *call)
{
    call->mount_waiter = (struct node_mounts_waiter){.done = send_held_reply, .context = call};
    return !replica_id_is_zero(&call->changed_view) &&
           node_mounts_wait(node_get_mounts(api_node(call->api)), &call->changed_view, &call->mount_waiter);
}

/* A read does not fail for a store that is about to make space and be reopened. Its error is held back, and its
 * client gets the refusal at the reopening instead, after which it can repeat the read. */
static void await_reopening(struct api_call *call)
{
    const bool is_read = call->method->effect == API_READS && call->method->needs == NODE_RIGHT_READ;
    if (!is_read || call->session == NULL || !node_space_expects_reopening(api_node(call->api)))
        return;

    call->held_until_ms = node_now_ms() + (call->timeout_ms != 0 ? call->timeout_ms : REOPENING_WAIT_MS);
}

void api_call_review_held_error(struct api_call *call, uint64_t next_ms)
{
    if (call->held_until_ms == 0)
        return;
    if (next_ms < call->held_until_ms && node_space_expects_reopening(api_node(call->api)))
        return;

    call->held_until_ms = 0;
    send_held_reply(call);
}

/* Returns true if the reply has been taken, to be sent later. */
static bool hold_reply(struct api_call *call, struct replica_buffer *reply)
{
    if (call->held_until_ms == 0 && !waits_for_mounts(call))
        return false;

    call->held_reply = *reply;
    replica_buffer_init(reply);
    return true;
}

static void send_reply(struct api_call *call, struct replica_buffer *reply, int *fds, size_t fds_n)
{
    assert(node_loop_is_here(node_get_loop(api_node(call->api))));
    assert(!call->answered || api_call_is_gone(call)); /* once; who has gone is told nothing */
    call->answered = true;
    call->later = false; /* nothing is told any more */
    if (call->session == NULL) {
        for (size_t i = 0; i < fds_n; i++)
            close(fds[i]);
        replica_buffer_close(reply);
    } else if (fds_n > 0 || !hold_reply(call, reply)) {
        api_connection_send(api_session_connection(call->session), reply, fds, fds_n);
        api_bound_queued(call->api);
    }
    api_request_cancel_all(call);
    destroy_if_finished(call);
}

static struct replica_buffer take_result(struct api_call *call)
{
    struct replica_buffer reply;
    assert(call->result.depth == 1);
    api_pack_end(&call->result);
    reply = call->result.bytes;
    call->result = (struct api_pack){0};
    return reply;
}

static void tell_result(const struct api_call *call, const struct replica_buffer *reply)
{
    struct api_outcome outcome = {.text = ""};
    size_t n;

    /* The result is the last of the reply's four items. */
    replica_pack_reader_init(&outcome.result, reply->data, reply->size);
    (void)replica_pack_read_array(&outcome.result, 4, &n);
    for (size_t i = 0; i < 3; i++)
        (void)replica_pack_skip(&outcome.result);

    if (reply->failed)
        outcome = (struct api_outcome){.code = REPLICA_E_NOMEM, .text = replica_error_text(REPLICA_E_NOMEM)};
    call->tell_outcome(call->api, call->outcome_token, &outcome);
}

void api_call_reply(struct api_call *call)
{
    struct replica_buffer reply = take_result(call);
    if (call->tell_outcome != NULL)
        tell_result(call, &reply);
    send_reply(call, &reply, NULL, 0);
}

void api_call_reply_page(struct api_call *call, const char *key, bool has_more)
{
    api_pack_page(&call->result, key, &call->page);
    api_pack_bool(&call->result, "more", has_more);
    api_call_reply(call);
}

/* False: the call is answered. Those that the node makes for itself do not count. */
static bool may_go_on(struct api_call *call)
{
    size_t all = 0, of_user = 0;
    REPLICA_LIST_EACH (const struct api_call, other, &call->api->calls, link)
        if (other->detached && !other->answered && !api_call_is_internal(other) &&
            other->tell_outcome == NULL) {
            all++;
            of_user += other->uid == call->uid;
        }
    if (of_user < API_DETACHED_OF_USER_MAX && all < API_DETACHED_MAX)
        return true;
    api_call_fail(call, REPLICA_E_BUSY,
                  "%s: too many background calls (%zu in total, %zu of uid %u; the limits are %d and %d): "
                  "wait for this call (`wait`, --wait), or try again later",
                  call->method->name, all, of_user, (unsigned)call->uid, API_DETACHED_MAX,
                  API_DETACHED_OF_USER_MAX);
    return false;
}

bool api_call_reply_and_go_on(struct api_call *call)
{
    struct replica_buffer reply;
    struct api_connection *connection;
    assert(call->session != NULL);
    connection = api_session_connection(call->session);
    if (!may_go_on(call))
        return false;
    reply = take_result(call);
    api_connection_send(connection, &reply, NULL, 0);
    api_bound_queued(call->api);
    leave_session(call);
    call->session = NULL;
    call->detached = true;
    return true;
}

void api_call_end(struct api_call *call)
{
    struct replica_buffer nothing;
    assert(call->detached);
    replica_buffer_init(&nothing);
    send_reply(call, &nothing, NULL, 0);
}

void api_call_reply_fd(struct api_call *call, int fd)
{
    struct replica_buffer reply = take_result(call);
    assert(fd >= 0);
    send_reply(call, &reply, &fd, 1);
}

void api_call_reply_nil(struct api_call *call)
{
    struct replica_buffer reply;
    begin_reply(call, &reply);
    replica_pack_nil(&reply);
    send_reply(call, &reply, NULL, 0);
}

static void pack_error(struct replica_buffer *reply, uint64_t msgid, const char *symbol, const char *text)
{
    replica_buffer_init(reply);
    replica_pack_array(reply, 4);
    replica_pack_uint(reply, 1);
    replica_pack_uint(reply, msgid);
    replica_pack_array(reply, 2);
    replica_pack_cstr(reply, symbol);
    replica_pack_cstr(reply, text);
    replica_pack_nil(reply);
}

/* To a node that has not joined its cluster, all voters seem to be offline. */
static void append_standing(const struct api_call *call, char text[MESSAGE_TEXT_MAX])
{
    char buffer[NODE_STANDING_TEXT];
    const char *problem = node_standing_describe(api_node(call->api), buffer);
    const size_t n = strlen(text);
    if (problem == buffer && strstr(text, problem) == NULL)
        snprintf(text + n, MESSAGE_TEXT_MAX - n, "; %s", problem);
}

int api_call_fail(struct api_call *call, int code, const char *format, ...)
{
    char text[MESSAGE_TEXT_MAX];
    struct replica_buffer reply;
    va_list arguments;
    assert(code != 0);
    snprintf(text, sizeof text, "%s", replica_error_text(code));
    if (format != NULL) {
        va_start(arguments, format);
        vsnprintf(text, sizeof text, format, arguments);
        va_end(arguments);
    }
    /* Who gives up a call does not wait for its answer: so it is the node that ends */
    if (code == REPLICA_E_CANCELLED) {
        code = REPLICA_E_UNAVAILABLE;
        snprintf(text, sizeof text, "%s: the node is stopping; try again after it has restarted",
                 call->method->name);
    } else if (code == REPLICA_E_UNAVAILABLE && !call->api->stopping &&
               node_exclusion_reason(api_node(call->api)) != NULL) {
        code = REPLICA_E_DENIED;
        snprintf(text, sizeof text, "%s: " NODE_EXCLUSION_ADVICE, node_exclusion_reason(api_node(call->api)));
    } else if (code == REPLICA_E_UNAVAILABLE && !call->api->stopping) {
        append_standing(call, text);
    }
    if (call->tell_outcome != NULL)
        call->tell_outcome(call->api, call->outcome_token, &(struct api_outcome){.code = code, .text = text});
    else if (call->detached)
        node_log(NODE_LOG_WARNING, "call_failed", "method=%s error=%s text=\"%s\"", call->method->name,
                 replica_error_symbol(code), text);
    if (code == REPLICA_E_NOSPACE)
        await_reopening(call);
    if (code == REPLICA_E_QUOTA) /* Programs know a full volume as NOSPACE. */
        code = REPLICA_E_NOSPACE;
    api_audit_call_ended(call, code);
    pack_error(&reply, call->msgid, replica_error_symbol(code), text);
    send_reply(call, &reply, NULL, 0);
    return code;
}

void api_call_fail_answer(struct api_call *call, const char *about, int code, const uint8_t *result, size_t n)
{
    char reason[MESSAGE_TEXT_MAX + 1];
    gossip_answer_reason(code, result, n, reason, sizeof reason);
    if (about == NULL)
        api_call_fail(call, code, "%s", reason);
    else
        api_call_fail(call, code, "%s: %s", about, reason);
}

/* Progress */

static void send_progress(struct api_call *call, uint64_t bytes, uint64_t total, uint64_t steps)
{
    struct api_connection *connection;
    struct api_pack message = {0};
    assert(node_loop_is_here(node_get_loop(api_node(call->api))));
    if (call->session == NULL || call->answered)
        return;
    connection = api_session_connection(call->session);
    if (api_connection_queued(connection) > PROGRESS_QUEUED_MAX)
        return;
    api_pack_list(&message, NULL);
    api_pack_uint(&message, NULL, 2);
    api_pack_cstr(&message, NULL, "progress");
    api_pack_list(&message, NULL);
    api_pack_uint(&message, NULL, call->msgid);
    api_pack_map(&message, NULL);
    api_pack_uint(&message, "bytes", bytes);
    api_pack_uint(&message, "total", total);
    api_pack_uint(&message, "steps", steps);
    if (call->arrived > 0)
        api_pack_uint(&message, "arrived", call->arrived);
    while (message.depth > 0)
        api_pack_end(&message);
    api_connection_send(connection, &message.bytes, NULL, 0);
}

void api_call_progress_now(struct api_call *call, uint64_t bytes, uint64_t total)
{
    uint64_t steps = 0;

    /* The call waits for a time that its origin has named, so its client must not give up. */
    if (gossip_origin_pause_applies(api_peer(call), &call->volume_id, node_now_ms()))
        steps = ++call->steps;
    send_progress(call, bytes, total, steps);
}

void api_call_progress_steps(struct api_call *call, uint64_t steps)
{
    send_progress(call, 0, 0, steps);
}

void api_call_step(struct api_call *call)
{
    call->steps++;
    if (node_now_ms() < call->steps_told_ms + STEPS_TOLD_MS)
        return;
    call->steps_told_ms = node_now_ms();
    api_call_progress_steps(call, call->steps);
}

static void deliver_progress(void *context)
{
    struct api_call *call = context;
    assert(atomic_load(&call->progress_posted));
    atomic_store(&call->progress_posted, false);
    send_progress(call, atomic_load(&call->progress_bytes), atomic_load(&call->progress_total), 0);
}

static void deliver_step(void *context)
{
    struct api_call *call = context;
    assert(atomic_load(&call->progress_posted));

    atomic_store(&call->progress_posted, false);
    api_call_step(call);
}

/* A job's last progress is posted before its done, and posts run in order: the call is still there. */
static void post_progress(struct api_call *call, void (*deliver)(void *context))
{
    assert(call->job_running);

    if (atomic_exchange(&call->progress_posted, true))
        return;
    call->progress_post = (struct node_post){.call = deliver, .context = call};
    node_loop_post(node_get_loop(api_node(call->api)), &call->progress_post);
}

void api_call_progress(struct api_call *call, uint64_t bytes, uint64_t total)
{
    atomic_store(&call->progress_bytes, bytes);
    atomic_store(&call->progress_total, total);
    post_progress(call, deliver_progress);
}

bool api_call_continue_job(struct api_call *call)
{
    post_progress(call, deliver_step);
    return !api_call_is_gone(call);
}

/* State */

void *api_call_state(struct api_call *call, size_t size, void (*free_state)(void *state))
{
    assert(call->state == NULL || call->free_state == free_state);
    if (call->state == NULL)
        call->state = calloc(1, size);
    if (call->state == NULL)
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
    else
        call->free_state = free_state;
    return call->state;
}

struct replica_view *api_call_view(const struct api_call *call)
{
    return api_view(call, &call->view_id);
}

const struct gossip_volume *api_call_volume(const struct api_call *call)
{
    return gossip_control_volume(gossip_peer_control(api_peer(call)), &call->volume_id);
}

struct replica_volume *api_call_replica(const struct api_call *call)
{
    return gossip_peer_volume(api_peer(call), &call->volume_id);
}

/* Waiting */

void api_call_later(struct api_call *call, uint32_t delay_ms, void (*done)(struct api_call *call))
{
    call->later = true;
    call->later_ms = node_now_ms() + delay_ms;
    call->continuation = done;
    api_wake_later(call->api, call->later_ms);
}

void api_call_wake(struct api_call *call)
{
    assert(call->later);
    call->later = false;
    if (api_call_goes_on(call))
        call->continuation(call);
}

/* Beginning and end */

void api_call_abandon(struct api_call *call)
{
    assert(call->session != NULL);
    call->session = NULL;
    call->answered = true;
    atomic_store(&call->gone, true);
    api_request_cancel_all(call);
    destroy_if_finished(call);
}

/* The header up to the params; *ret_notification: nobody waits for an answer. */
static int read_header(struct replica_pack_reader *reader, uint64_t *ret_msgid, const char **ret_method,
                       size_t *ret_method_n, bool *ret_notification)
{
    uint64_t type;
    size_t items;
    replica_pack_read_array(reader, 4, &items);
    replica_pack_read_uint(reader, 2, &type);
    *ret_notification = type == 2 && items == 3;
    if (reader->failed || (!*ret_notification && (type != 0 || items != 4)))
        return REPLICA_E_MALFORMED;
    if (*ret_notification)
        return 0;
    replica_pack_read_uint(reader, UINT32_MAX, ret_msgid);
    return replica_pack_read_str(reader, 255, ret_method, ret_method_n);
}

/* params: [] or [map]; leaves reader at the map, or at an empty one. */
static int read_params(struct replica_pack_reader *reader)
{
    static const uint8_t EMPTY_MAP[] = {0x80};
    size_t items;
    if (replica_pack_read_array(reader, 16, &items) != 0)
        return REPLICA_E_MALFORMED;
    if (items == 0 || replica_pack_peek(reader) == REPLICA_PACK_NIL)
        replica_pack_reader_init(reader, EMPTY_MAP, sizeof EMPTY_MAP);
    return replica_pack_peek(reader) == REPLICA_PACK_MAP ? 0 : REPLICA_E_INVALID;
}

static void answer_error(struct api_session *session, uint64_t msgid, int code, const char *text)
{
    struct replica_buffer reply;
    pack_error(&reply, msgid, replica_error_symbol(code), text);
    api_connection_send(api_session_connection(session), &reply, NULL, 0);
}

static struct api_call *new_call(struct node_api *api, struct api_session *session, const uint8_t *message,
                                 size_t n)
{
    struct api_call *call = calloc(1, sizeof *call);
    if (call == NULL)
        return NULL;
    call->api = api;
    call->session = session;
    replica_buffer_init(&call->message);
    if (replica_buffer_append(&call->message, message, n) != 0) {
        free(call);
        return NULL;
    }
    replica_list_prepend(&api->calls, &call->link);
    api_memory_take(&api->memory, n);
    return call;
}

/* A cache that has been away erases purged files before it shows any file. */
static bool must_await_purges(struct api_call *call)
{
    return call->method->subject != API_ON_NODE && call->method->subject != API_ON_VOLUME &&
           call->method->needs == NODE_RIGHT_READ &&
           gossip_purge_defers_reads(api_peer(call), &call->volume_id);
}

static void await_metadata(struct api_call *call)
{
    API_TASK (call) {
        while (must_await_purges(call))
            API_AWAIT(call, api_task_sleep(call, PURGES_POLL_MS));
        API_AWAIT(call, api_task_call(call, api_partial_await));
        if (api_params_get_subject(call) == 0)
            API_AWAIT(call, api_task_call(call, call->method->run));
    }
}

/* The method also starts over here after a look-up of its volume. */
void api_call_run(struct api_call *call)
{
    if (call->method->effect == API_GROWS && api_params_await_peers(call) != 0)
        return;
    if (api_audit_call_admit(call) == 0 && api_params_get_subject(call) == 0)
        api_task_call(call, must_await_purges(call) || api_partial_is_lacking(call) ? await_metadata
                                                                                    : call->method->run);
}

static int check_space(const struct api_call *call, char ret_text[MESSAGE_TEXT_MAX])
{
    const enum api_effect effect = call->method->effect;
    return effect == API_READS
               ? 0
               : node_space_refuses(api_node(call->api), effect == API_GROWS, ret_text, MESSAGE_TEXT_MAX);
}

/* Runs the method once the disk has the space for its effect. */
static void admit(struct api_call *call)
{
    char text[MESSAGE_TEXT_MAX];
    int code;
    API_TASK (call) {
        while ((code = check_space(call, text)) == REPLICA_E_NOSPACE && call->code == 0)
            API_AWAIT(call, api_call_make_space(call, 0, false));
        api_call_reset_space(call);
        call->code = code;
        if (code != 0)
            api_call_fail(call, code, "%s", text);
        else
            API_AWAIT(call, api_call_run(call));
    }
}

/* Every message takes those that it names, so that no other one finds them. */
static void take_fds(struct api_call *call, bool has_params)
{
    call->fds_n = api_connection_claim(api_session_connection(call->session),
                                       has_params ? api_fs_put_count_fds(call) : API_FDS_MAX, call->fds);
    if (call->method == NULL || !call->method->takes_fds) {
        close_fds(call->api, call->fds, call->fds_n);
        call->fds_n = 0;
    }
}

void api_call_begin(struct node_api *api, struct api_session *session, uid_t uid, gid_t gid,
                    const uint8_t *message, size_t n)
{
    struct replica_pack_reader reader, whole;
    struct api_call *call;
    const char *name;
    uint64_t msgid = 0;
    size_t name_n;
    bool notification, has_params;
    replica_pack_reader_init(&reader, message, n);
    whole = reader;
    if (replica_pack_skip(&whole) != 0 || read_header(&reader, &msgid, &name, &name_n, &notification) != 0) {
        api_connection_refuse(api_session_connection(session), "MALFORMED",
                              "a request must be [0, msgid, method, [params]]");
        return;
    }
    if (notification)
        return; /* we know of none from apps; those of a newer one are no reason to hang up */
    call = new_call(api, session, message, n);
    if (call == NULL) {
        int fds[API_FDS_MAX];
        close_fds(api, fds, api_connection_claim(api_session_connection(session), API_FDS_MAX, fds));
        answer_error(session, msgid, REPLICA_E_NOMEM, "the node is out of memory; try again later");
        return;
    }
    call->msgid = msgid;
    call->steps_told_ms = node_now_ms();
    call->uid = uid;
    call->gid = gid;
    begin_reply(call, &call->result.bytes);
    api_pack_map(&call->result, NULL);
    call->method = api_methods_find(name, name_n);
    api_program_count_call(call, 1);
    api_connection_begin(api_session_connection(session), n);
    call->params =
        (struct replica_pack_reader){.data = call->message.data, .size = n, .offset = reader.offset};
    has_params = read_params(&call->params) == 0;
    take_fds(call, has_params);
    if (api_is_stopping(api))
        api_call_fail(call, REPLICA_E_UNAVAILABLE, "the node is stopping; connect again when it has started");
    else if (call->method == NULL)
        api_call_fail(call, REPLICA_E_INVALID, "%.*s: no such method; docs/reference/api.md lists them",
                      (int)name_n, name);
    else if (call->method->needs == NODE_RIGHT_ALL && !api_is_own(call))
        api_call_fail(call, REPLICA_E_DENIED,
                      "%s: only the node's own user, root and the service's group may do this",
                      call->method->name);
    else if (!has_params)
        api_call_fail(call, REPLICA_E_INVALID, "%s: params must be an array of one map", call->method->name);
    else if (API_PARAMS(call, API_UINT("timeout_ms", &call->timeout_ms, UINT32_MAX)) == 0 &&
             api_program_admit_call(call) == 0)
        api_task_call(call, admit);
}

struct api_call *api_call_new_internal(struct node_api *api, const struct api_method *method)
{
    struct api_call *call = new_call(api, NULL, (const uint8_t *)"", 0);
    if (call == NULL)
        return NULL;
    call->method = method;
    call->uid = geteuid();
    call->detached = true;
    return call;
}

bool api_call_is_internal(const struct api_call *call)
{
    return call->message.size == 0;
}

int api_call_make_awaited(struct node_api *api, const char *method, struct replica_buffer *params,
                          api_outcome_fn done, uint64_t token)
{
    struct api_call *call = new_call(api, NULL, params->data, params->size);

    replica_buffer_close(params);
    if (call == NULL)
        return REPLICA_E_NOMEM;

    call->method = api_methods_find(method, strlen(method));
    assert(call->method != NULL);
    call->detached = true;
    replica_pack_reader_init(&call->params, call->message.data, call->message.size);
    call->uid = geteuid();
    call->tell_outcome = done;
    call->outcome_token = token;
    begin_reply(call, &call->result.bytes);
    api_pack_map(&call->result, NULL);
    api_call_run(call);
    return 0;
}
