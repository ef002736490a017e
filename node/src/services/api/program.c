#include "services/api/program.h"

#include "platform/process/descriptors.h"
#include "replica/fair_share.h"
#include "replica/number.h"

#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#ifndef SO_PEERPIDFD
#define SO_PEERPIDFD 77
#endif

/* The peer has this many places for each of commits, edits and control requests, and for each of reloads and watches. */
#define CHANGING_CALLS 1024
#define READING_CALLS  4096

struct program_usage {
    size_t connections, views, calls[2];
};

/* A process outside the node's PID namespace has no pid. Since Linux 6.9, its pidfd has an inode of its own. Before that,
 * all such processes of a user count as one program. */
void api_program_identify(struct api_session *session, int fd)
{
    struct stat status = {0};
    int pidfd;
    socklen_t n = sizeof pidfd;
    if (session->pid == 0 && getsockopt(fd, SOL_SOCKET, SO_PEERPIDFD, &pidfd, &n) == 0) {
        (void)fstat(pidfd, &status);
        close(pidfd);
    }
    session->program =
        session->pid != 0 ? (uint64_t)session->pid : ~((uint64_t)session->uid << 32 ^ status.st_ino);
}

/* Also forgets those that have been closed. */
static size_t count_labelled(struct api_session *session)
{
    struct replica_views *views = gossip_peer_views(node_get_peer(session->api->node));
    for (size_t i = session->labelled_n; i-- > 0;)
        if (replica_view_find(views, &session->labelled[i]) == NULL)
            session->labelled[i] = session->labelled[--session->labelled_n];
    return session->labelled_n;
}

static struct program_usage usage_of(const struct api_session *session, bool counts_views)
{
    struct program_usage usage = {0};
    REPLICA_LIST_EACH (struct api_session, other, &session->api->sessions, link) {
        if (other->program != session->program)
            continue;
        usage.connections++;
        usage.views += counts_views ? other->views_n + count_labelled(other) : 0;
        for (size_t i = 0; i < 2; i++)
            usage.calls[i] += other->calls[i];
    }
    return usage;
}

static bool is_within_share(size_t held, size_t taken, size_t all)
{
    return replica_fair_share_allows(REPLICA_PROGRAM_FACTOR, held, replica_excess(all, taken));
}

bool api_program_may_connect(const struct api_session *session, int fd)
{
    const size_t held = usage_of(session, false).connections - 1;
    return is_within_share(held, session->api->sessions.n - 1, NODE_API_CONNECTIONS_MAX) &&
           is_within_share(held, 0, node_descriptors_left_for_apps(fd));
}

/* Views that are still being opened are held, but not in the table yet. */
int api_program_admit_view(struct api_call *call)
{
    const size_t held = usage_of(call->session, true).views;
    const size_t taken = replica_max(held, replica_view_table_count(gossip_peer_views(api_peer(call))));
    if (held == 0 || is_within_share(held, taken, REPLICA_VIEWS_MAX))
        return 0;
    return api_call_fail(call, REPLICA_E_NOSPACE,
                         "this program has %zu views open, which is its share of the node's %d; close some",
                         held, REPLICA_VIEWS_MAX);
}

void api_program_note_labelled(const struct api_call *call)
{
    struct api_session *session = call->session;
    if (replica_grow(&session->labelled, session->labelled_n, &session->labelled_capacity,
                     sizeof call->view_id) == 0)
        session->labelled[session->labelled_n++] = call->view_id;
}

static bool is_changing(const struct api_call *call)
{
    return call->method != NULL && call->method->effect != API_READS;
}

void api_program_count_call(const struct api_call *call, int change)
{
    call->session->calls[is_changing(call)] += (size_t)change;
}

/* Most calls take none of the peer's places, so those of other programs do not reduce the share. A program
 * needs view.cancel to end the calls that fill its share. */
int api_program_admit_call(struct api_call *call)
{
    const size_t all = is_changing(call) ? CHANGING_CALLS : READING_CALLS;
    if (is_within_share(call->api->calls.n, call->api->calls.n, all) ||
        strcmp(call->method->name, "view.cancel") == 0)
        return 0;
    const size_t held = usage_of(call->session, false).calls[is_changing(call)] - 1;
    if (is_within_share(held, held, all))
        return 0;
    return api_call_fail(
        call, REPLICA_E_BUSY,
        "%s: this program has its share of the node's calls in progress; try again when some have ended",
        call->method->name);
}

bool api_program_has_labelled(const struct node_api *api, const struct replica_id *view)
{
    REPLICA_LIST_EACH (const struct api_session, session, &api->sessions, link)
        for (size_t i = 0; i < session->labelled_n; i++)
            if (replica_id_equal(&session->labelled[i], view))
                return true;
    return false;
}
