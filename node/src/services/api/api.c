/* Listening, who may connect, and what exists per connection. */
#include "gossip/scope.h"
#include "services/api/api_internal.h"
#include "services/api/audit.h"
#include "services/api/fs_intake.h"
#include "services/api/health/health.h"
#include "services/api/methods.h"

#include "daemon/shell/node_disk_wait.h"
#include "daemon/shell/node_service.h"
#include "platform/config/config.h"
#include "platform/process/advice.h"
#include "platform/process/descriptors.h"
#include "platform/process/log.h"
#include "platform/process/unmapped.h"
#include "services/api/job.h"
#include "services/api/origin_idle.h"
#include "services/api/origin_petition.h"
#include "services/api/origin_refresh.h"
#include "services/api/pin_keeper.h"
#include "services/api/program.h"
#include "services/api/socket.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <malloc.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define TICK_MS    1000
#define GROUPS_MAX 1024 /* supplementary groups of a client that are looked at */

struct node *api_node(const struct node_api *api)
{
    return api->node;
}

size_t node_api_connections(const struct node_api *api)
{
    return api->sessions.n;
}

bool api_is_stopping(const struct node_api *api)
{
    return api->stopping;
}

const struct gossip_peer *api_peer(const struct api_call *call)
{
    return node_get_peer(call->api->node);
}

bool api_may(const struct api_call *call, const char *volume, enum node_right right)
{
    if (call->session == NULL) /* The node itself calls. */
        return true;

    const struct gossip_volume *entry =
        gossip_control_volume_by_name(gossip_peer_control(api_peer(call)), volume);
    const char *origin = entry != NULL ? entry->origin.url : "";
    return node_policy_right(call->api->policy, &call->session->caller, volume, origin) >= right;
}

bool api_is_own(const struct api_call *call)
{
    if (call->tell_outcome != NULL) /* It carries out a setting of the node. */
        return true;

    assert(call->session != NULL); /* the node's other calls need not ask */
    return call->session->caller.own && !call->session->caller.lent;
}

int api_need_full_credential(struct api_call *call, const char *action)
{
    struct gossip_principal own;

    node_keyring_principal(node_get_keyring(api_node(call->api)), &own);
    if (gossip_scope_is_full(&own))
        return 0;
    return api_call_fail(call, REPLICA_E_DENIED, "%s " GOSSIP_SCOPE_NOT_FULL, action);
}

struct replica_contents *api_contents(const struct api_call *call)
{
    return node_get_contents(call->api->node);
}

struct api_connection *api_session_connection(const struct api_session *session)
{
    return session->connection;
}

/* Calls that wait */

static struct api_call *next_later(const struct node_api *api)
{
    struct api_call *first = NULL;
    REPLICA_LIST_EACH (struct api_call, call, &api->calls, link)
        if (call->later && (first == NULL || call->later_ms < first->later_ms))
            first = call;
    return first;
}

void api_wake_later(struct node_api *api, uint64_t at_ms)
{
    const struct api_call *first = next_later(api);
    node_loop_timer_set(api->later, first != NULL && first->later_ms < at_ms ? first->later_ms : at_ms);
}

static void on_later(void *context)
{
    struct node_api *api = context;
    uint64_t now_ms = node_now_ms();
    struct api_call *call;
    while ((call = next_later(api)) != NULL && call->later_ms <= now_ms)
        api_call_wake(call); /* one that waits again does so for at least a millisecond */
    if (call != NULL)
        node_loop_timer_set(api->later, call->later_ms);
}

/* Sessions */

void api_bound_queued(struct node_api *api)
{
    struct api_session *deafest = REPLICA_ITEM(api->sessions.first, struct api_session, link);
    if (api->memory.queued <= API_QUEUED_MAX)
        return;
    assert(deafest != NULL); /* whoever was answered is connected */
    REPLICA_LIST_EACH (struct api_session, session, &api->sessions, link)
        if (api_connection_queued(session->connection) > api_connection_queued(deafest->connection))
            deafest = session;
    node_log(NODE_LOG_WARNING, "api_deaf",
             "uid=%u queued=%zu text=\"disconnected a client that does not read its responses\"",
             (unsigned)deafest->uid, api_connection_queued(deafest->connection));
    api_connection_hang_up(deafest->connection);
    api->trim = true;
}

/* Whoever has booked memory for a large message and does not send it keeps it from others. */
static void end_stalled(struct node_api *api)
{
    REPLICA_LIST_EACH (struct api_session, session, &api->sessions, link)
        if (api->memory.waiting.n > 0 && api_connection_is_stalled(session->connection)) {
            node_log(NODE_LOG_WARNING, "api_stalled",
                     "uid=%u text=\"disconnected a client that stalled in a large message while other "
                     "clients waited\"",
                     (unsigned)session->uid);
            api_connection_hang_up(session->connection);
        }
}

static void on_message(void *context, struct api_connection *connection, const uint8_t *bytes, size_t n)
{
    struct api_session *session = api_connection_user(connection);
    api_call_begin(context, session, session->uid, session->gid, bytes, n);
}

static void free_session(struct api_session *session)
{
    replica_list_remove(&session->api->sessions, &session->link);
    api_fs_hold_drop(session, NULL);
    api_fs_intake_free_all(session);
    free(session->held);
    free(session->views);
    free(session->labelled);
    replica_set_close(&session->urls);
    free(session);
}

static void on_close(void *context, struct api_connection *connection)
{
    struct node_api *api = context;
    struct api_session *session = api_connection_user(connection);
    REPLICA_LIST_EACH (struct api_call, call, &api->calls, link)
        if (call->session == session)
            api_call_abandon(call);
    free_session(session);
    background_sweep(api);
}

static void close_fds(void *context, const int *fds, size_t n)
{
    const struct node_api *api = context;
    node_workers_close(node_get_app_workers(api->node), fds, n);
}

static const struct api_connection_handler HANDLER = {
    .on_message = on_message, .on_close = on_close, .close_fds = close_fds};

/* Whether the kernel itself kept everybody out but the node's own. */
static bool is_vouched(const struct node_api *api)
{
    return !node_policy_has_rules(api->policy) && api_socket_is_private(api->sockets);
}

/* If the kernel does not tell a caller's other groups, only its primary one counts. */
static struct node_caller caller_of(const struct node_api *api, int fd, const struct ucred *peer)
{
    gid_t groups[GROUPS_MAX + 1];
    socklen_t n = sizeof groups - sizeof groups[0];
    if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, groups + 1, &n) != 0)
        n = 0;
    groups[0] = peer->gid;
    return node_policy_match(api->policy, peer->uid, groups, 1 + n / sizeof groups[0], is_vouched(api));
}

static struct api_session *new_session(struct node_api *api, int fd, const struct node_visitor *visitor)
{
    struct api_session *session = calloc(1, sizeof *session);
    if (session == NULL)
        return NULL;
    session->api = api;
    session->uid = visitor->uid;
    session->gid = visitor->gid;
    session->caller = visitor->caller;
    if (api_connection_new(node_get_loop(api->node), fd, &HANDLER, api, &api->memory, &session->connection) !=
        0) {
        free(session);
        return NULL;
    }
    api_connection_set_user(session->connection, session);
    replica_list_prepend(&api->sessions, &session->link);
    return session;
}

static void refuse_stranger(const struct api_session *session, const struct ucred *peer)
{
    const char *rules = node_get_config(session->api->node)->allow;
    char text[2 * NODE_ADVICE_SIZE];

    if (node_user_is_certain(peer->uid))
        snprintf(text, sizeof text, "this user may not use the node; its administrator can %s",
                 node_advice_allow(rules, peer->uid, "*").text);
    else
        snprintf(text, sizeof text,
                 "the node cannot identify this user, because its user namespace does not map the user's id; "
                 "run the node and the program as mapped users");

    api_audit_call_refused(session);
    api_connection_refuse(session->connection, "DENIED", text);
}

static void welcome(struct node_api *api, int fd)
{
    struct ucred peer = {.uid = (uid_t)-1, .gid = (gid_t)-1};
    socklen_t n = sizeof peer;
    struct node_visitor visitor;
    struct api_session *session;
    bool known = getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &n) == 0;
    /* some are still being told that it is too many */
    if (api->sessions.n >= NODE_API_CONNECTIONS_MAX + API_SOCKET_ACCEPTS_PER_TURN) {
        close(fd);
        return;
    }
    visitor = (struct node_visitor){.uid = peer.uid, .gid = peer.gid, .caller = caller_of(api, fd, &peer)};
    session = new_session(api, fd, &visitor);
    if (session == NULL) {
        close(fd);
        return;
    }
    session->pid = peer.pid;
    api_program_identify(session, fd);
    if (!known || !node_policy_admits(&session->caller))
        refuse_stranger(session, &peer);
    else if (api->sessions.n > NODE_API_CONNECTIONS_MAX)
        api_connection_refuse(session->connection, "BUSY",
                              "the node has 1200 connections, which is its limit; close some and try again");
    else if (!node_descriptors_for_apps(fd))
        api_connection_refuse(
            session->connection, "BUSY",
            "the node is close to its limit of open files; try again, or raise the limit (LimitNOFILE)");
    else if (!api_program_may_connect(session, fd))
        api_connection_refuse(
            session->connection, "BUSY",
            "this program has its share of the node's connections; close some and try again");
}

int node_api_connect(struct node_api *api, const struct node_visitor *visitor, int *ret_fd)
{
    int pair[2];
    if (api->stopping)
        return REPLICA_E_UNAVAILABLE;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) != 0)
        return REPLICA_E_IO;
    if (new_session(api, pair[0], visitor) == NULL) {
        close(pair[0]);
        close(pair[1]);
        return REPLICA_E_NOMEM;
    }
    *ret_fd = pair[1];
    return 0;
}

/* Clients have timeouts of their own, and the answer to any call may be waiting for a sync. */
static void report_disk_progress(struct node_api *api, uint64_t now_ms)
{
    if (node_disk_wait_progress_ms(api->node, 0) + 2 * (uint64_t)TICK_MS < now_ms)
        return;

    REPLICA_LIST_EACH (struct api_call, call, &api->calls, link)
        api_call_step(call);
}

static void on_tick(void *context)
{
    struct node_api *api = context;
    uint64_t now_ms = node_now_ms();
    if (api->sockets != NULL)
        api_socket_tick(api->sockets);
    background_sweep(api);
    if (!api->stopping) {
        api_pin_keeper_look(api);
        api_origin_mounts_tick(api);
        api_origin_idle_tick(api);
        gossip_refresh_tick(&api->refresh, (struct gossip_time){.now_ms = now_ms, .wall_ms = node_wall_ms()});
    }
    REPLICA_LIST_EACH (struct api_call, call, &api->calls, link)
        api_call_review_held_error(call, now_ms + TICK_MS);
    report_disk_progress(api, now_ms);
    end_stalled(api);
    if (api->trim)
        malloc_trim(0);
    api->trim = false;
    background_tick(api, now_ms);
    node_loop_timer_set(api->tick, now_ms + TICK_MS);
}

int node_api_new(struct node *node, const char *socket_path, struct node_api **ret_api, char **ret_message)
{
    struct node_loop *loop = node_get_loop(node);
    struct node_api *api = calloc(1, sizeof *api);
    int code = REPLICA_E_NOMEM;
    *ret_message = NULL;
    if (api == NULL)
        return code;
    api->node = node;
    api->started_ms = node_now_ms();
    code = node_policy_parse(node_get_config(node)->allow, &api->policy, ret_message);
    if (code == 0)
        code = api_socket_new(api, socket_path, welcome, &api->sockets, ret_message);
    if (code == 0)
        code = node_loop_timer_new(loop, on_later, api, &api->later);
    if (code == 0)
        code = node_loop_timer_new(loop, on_tick, api, &api->tick);
    if (code == 0)
        code = api_origin_idle_start(api);
    if (code != 0) {
        node_api_destroy(&api);
        return code;
    }
    api->refresh = (struct gossip_refresh){
        .peer = node_get_peer(node), .begin = api_origin_listing_begin, .context = api};
    randombytes_buf(&api->refresh.seed, sizeof api->refresh.seed);
    gossip_refresh_serve(&api->refresh);
    api_origin_petition_serve(api);
    api->committed_ms = node_now_ms();
    node_loop_timer_set(api->tick, node_now_ms() + TICK_MS);
    *ret_api = api;
    return 0;
}

void node_api_stop_accepting(struct node_api *api)
{
    api->stopping = true;
    api_view_group_stop(api);
    api_socket_destroy(&api->sockets);
}

void node_api_refuse(struct node_api *api, int code, const char *text)
{
    if (api->sockets != NULL)
        api_socket_accept(api->sockets);
    node_api_stop_accepting(api);
    REPLICA_LIST_EACH (struct api_session, session, &api->sessions, link)
        api_connection_refuse(session->connection, replica_error_symbol(code), text);
}

void node_api_give_up(struct node_api *api)
{
    REPLICA_LIST_EACH (struct api_call, call, &api->calls, link)
        atomic_store(&call->gone, true);
}

void node_api_destroy(struct node_api **api)
{
    if (*api == NULL)
        return;
    assert((*api)->jobs.n == 0);
    assert((*api)->app_jobs.n == 0);
    node_api_stop_accepting(*api);
    REPLICA_LIST_EACH (struct api_call, call, &(*api)->calls, link)
        api_call_destroy(call);
    REPLICA_LIST_EACH (struct api_session, session, &(*api)->sessions, link) {
        api_connection_destroy(&session->connection);
        free_session(session);
    }
    assert((*api)->warm_contents == 0);
    gossip_refresh_close(&(*api)->refresh);
    gossip_idle_close(&(*api)->idle);
    background_close(*api);
    api_pin_keeper_close(*api);
    node_loop_timer_destroy(&(*api)->later);
    node_loop_timer_destroy(&(*api)->tick);
    node_policy_destroy(&(*api)->policy);
    free(*api);
    *api = NULL;
}

static void on_write_metrics(void *api, struct replica_buffer *page)
{
    node_metrics_gauge(page, "remora_api_connections", "Clients connected to the API socket.",
                       node_api_connections(api));
    health_write_metrics(api, page);
}

/* `remora run` commits through its connection after its mounts have ended. */
static bool on_is_in_use(void *self)
{
    const struct node_api *api = self;

    REPLICA_LIST_EACH (const struct api_session, session, &api->sessions, link)
        if (session->program != 0)
            return true;
    return false;
}

static void on_commit_now(void *api)
{
    background_commit(api);
}

static void on_stop_accepting(void *api)
{
    node_api_stop_accepting(api);
}

static bool on_close_client_files(void *api)
{
    return api_job_cancel_reading(api);
}

/* Programs that come from now on find no socket until the next node has made one, and wait for it. Clients
 * take a refusal with NOSPACE as the sign to repeat their reads there. */
static void on_reopening(void *api, int code)
{
    if (code == REPLICA_E_NOSPACE)
        node_api_refuse(api, code,
                        "there was no space left on the disk of this node's store; space is available now, "
                        "and the store is being reopened: try again");
    else
        node_api_refuse(api, REPLICA_E_UNAVAILABLE,
                        "the node is restarting in the same process: connect again");
}

const struct node_service NODE_API_SERVICE = {
    .write_metrics = on_write_metrics,
    .is_in_use = on_is_in_use,
    .commit_now = on_commit_now,
    .stop_accepting = on_stop_accepting,
    .close_client_files = on_close_client_files,
    .reopening = on_reopening,
};
