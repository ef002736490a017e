/* What browsers learn of the node while other things that they asked for wait. Its API is played here: it takes on as many
 * calls of one connection as the real one does, and never finds the bytes of a file. */
/* Labels: threaded */
#include "services/api/connection.h"
#include "services/dashboard/inside.h"

#include <netinet/in.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#define DEADLINE_S 60 /* under sanitizers, on a busy machine */

struct api {
    struct node_loop *loop;
    struct session *sessions;
    atomic_uint reads; /* that wait */
};

struct session {
    struct api *api;
    struct session *next;
    struct node_watch *watch;
    struct incoming input;
    int fd;
    unsigned open; /* calls */
};

static void end_session(struct session *session)
{
    struct session **at = &session->api->sessions;
    while (*at != session)
        at = &(*at)->next;
    *at = session->next;
    node_loop_watch_destroy(&session->watch);
    incoming_close(&session->input);
    close(session->fd);
    free(session);
}

static void pack_result(struct replica_buffer *out, const char *method)
{
    if (strcmp(method, "view.open") == 0) {
        replica_pack_map(out, 1);
        replica_pack_cstr(out, "view");
        replica_pack_id(out, &(struct replica_id){{1}});
    } else if (strcmp(method, "fs.stat") == 0) {
        replica_pack_map(out, 2);
        replica_pack_cstr(out, "kind");
        replica_pack_cstr(out, "file");
        replica_pack_cstr(out, "size");
        replica_pack_uint(out, 1000);
    } else {
        replica_pack_map(out, 0);
    }
}

/* [0, msgid, method, params] */
static void take_call(struct session *session)
{
    struct replica_pack_reader reader;
    struct replica_buffer answer;
    uint64_t type, number = 0;
    const char *text = "";
    char method[32];
    size_t items, n = 0;
    replica_pack_reader_init(&reader, session->input.bytes.data, session->input.bytes.size);
    replica_pack_read_array(&reader, 4, &items);
    replica_pack_read_uint(&reader, 0, &type);
    replica_pack_read_uint(&reader, UINT64_MAX, &number);
    replica_pack_read_str(&reader, sizeof method - 1, &text, &n);
    snprintf(method, sizeof method, "%.*s", (int)n, text);
    if (strcmp(method, "fs.read") == 0) {
        session->open++;
        atomic_fetch_add(&session->api->reads, 1);
        return;
    }
    replica_buffer_init(&answer);
    replica_pack_array(&answer, 4);
    replica_pack_uint(&answer, 1);
    replica_pack_uint(&answer, number);
    replica_pack_nil(&answer);
    pack_result(&answer, method);
    assert_int_equal(send(session->fd, answer.data, answer.size, MSG_NOSIGNAL), answer.size);
    replica_buffer_close(&answer);
}

static void on_ready(void *context, uint32_t events)
{
    struct session *session = context;
    int code = 0;
    while (code == 0 && session->open < API_BUSY_MAX) {
        code = incoming_receive(&session->input, session->fd);
        if (code == 0 && session->input.whole) {
            take_call(session);
            incoming_next(&session->input);
        }
    }
    if (events & EPOLLHUP)
        end_session(session);
    else if (session->open == API_BUSY_MAX)
        node_loop_watch_change(session->watch, 0);
}

static int connect_to_api(void *context, const struct node_visitor *visitor, int *ret_fd)
{
    struct api *api = context;
    struct session *session = calloc(1, sizeof *session);
    int pair[2];
    (void)visitor;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair), 0);
    session->api = api;
    session->fd = pair[0];
    incoming_init(&session->input);
    assert_int_equal(node_loop_watch(api->loop, session->fd, EPOLLIN, on_ready, session, &session->watch), 0);
    session->next = api->sessions;
    api->sessions = session;
    *ret_fd = pair[1];
    return 0;
}

/* The page, and a browser that has a link to it. */
struct page {
    struct api api;
    struct node_dashboard *dashboard;
    uint16_t port;
    char cookie[DASHBOARD_COOKIE_NAME + sizeof "-w=" + DASHBOARD_SECRET_TEXT];
    pthread_t thread;
};

static uint16_t free_port(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, size), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    close(fd);
    return ntohs(address.sin_port);
}

static void *run(void *context)
{
    struct page *page = context;
    node_loop_run(page->api.loop);
    return NULL;
}

static void open_page(struct page *page)
{
    struct node_dashboard_options options = {.connect = connect_to_api, .context = &page->api};
    struct node_dashboard_link link;
    int code = -1;
    memset(page, 0, sizeof *page);
    assert_int_equal(node_loop_new(&page->api.loop), 0);
    while (code != 0) { /* somebody else may take the port first */
        char address[32], *message = NULL;
        page->port = free_port();
        snprintf(address, sizeof address, "127.0.0.1:%u", page->port);
        options.address = address;
        code = node_dashboard_new(page->api.loop, &options, &page->dashboard, &message);
        free(message);
    }
    assert_int_equal(
        node_dashboard_lend(page->dashboard, &(struct node_visitor){0}, NODE_DASHBOARD_LIFE_S, &link), 0);
    snprintf(page->cookie, sizeof page->cookie, "%s-w=%s", page->dashboard->cookie,
             strchr(link.url, '=') + 1);
    assert_int_equal(pthread_create(&page->thread, NULL, run, page), 0);
}

static void stop(void *context)
{
    node_loop_stop(context);
}

static void close_page(struct page *page)
{
    struct node_post post = {.call = stop, .context = page->api.loop};
    node_loop_post(page->api.loop, &post);
    pthread_join(page->thread, NULL);
    node_dashboard_destroy(&page->dashboard);
    while (page->api.sessions != NULL)
        end_session(page->api.sessions);
    node_loop_destroy(&page->api.loop);
}

/* Returns the connection on which the answer comes. */
static int ask(const struct page *page, const char *path)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(page->port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const struct timeval patience = {.tv_sec = DEADLINE_S};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    char request[512];
    int n = snprintf(request, sizeof request, "GET %s HTTP/1.1\r\nHost: 127.0.0.1:%u\r\nCookie: %s\r\n\r\n",
                     path, page->port, page->cookie);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience), 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    assert_int_equal(send(fd, request, (size_t)n, MSG_NOSIGNAL), n);
    return fd;
}

static void expect_success(int fd)
{
    static const char LINE[] = "HTTP/1.1 200 OK\r\n";
    char got[sizeof LINE] = "";
    assert_int_equal(recv(fd, got, sizeof LINE - 1, MSG_WAITALL), sizeof LINE - 1);
    assert_string_equal(got, LINE);
}

/* As many as one connection to the node takes on at once, and one more. */
static void downloads_that_wait_hold_up_nothing_else(void **state)
{
    uint64_t deadline = node_now_ms() + 1000 * DEADLINE_S;
    int downloads[API_BUSY_MAX + 1], status;
    struct page page;
    (void)state;
    open_page(&page);
    for (size_t i = 0; i <= API_BUSY_MAX; i++)
        downloads[i] =
            ask(&page, "/file?volume=v&path=weights"); /* Its response waits for the first piece. */
    while (atomic_load(&page.api.reads) < API_BUSY_MAX && node_now_ms() < deadline)
        usleep(500);
    assert_true(atomic_load(&page.api.reads) >= API_BUSY_MAX);

    status = ask(&page, "/api/cluster.status");
    expect_success(status);
    close(status);
    for (size_t i = 0; i <= API_BUSY_MAX; i++)
        close(downloads[i]);
    close_page(&page);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(downloads_that_wait_hold_up_nothing_else)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
