/* What --metrics serves: figures in Prometheus' text format, made when somebody asks. tests/tables.py copies
 * their names and help texts into docs/reference/monitoring.md.
 *
 * Labels are bounded: nothing is said of single files, peers or clients, and of single volumes only while
 * there are few. */
#include "daemon/shell/node_internal.h"

#include "backends/bucket/counters.h"
#include "daemon/shell/node_locks.h"
#include "gossip/bases.h"
#include "gossip/bucket_status.h"
#include "gossip/budget.h"
#include "gossip/cache.h"
#include "gossip/group.h"
#include "gossip/partial.h"
#include "gossip/scope.h"
#include "gossip/swarm_report.h"
#include "replica/error.h"
#include "replica/kv_leveldb.h"
#include "replica/quota.h"
#include "replica/vector.h"

#include <dirent.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define LINE_MAX_BYTES 512
#define VOLUMES_MAX    1000 /* that are told of one by one: nine lines each */

static void say(struct replica_buffer *page, const char *format, ...) __attribute__((format(printf, 2, 3)));

static void say(struct replica_buffer *page, const char *format, ...)
{
    char line[LINE_MAX_BYTES];
    va_list arguments;
    int n;
    va_start(arguments, format);
    n = vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    if (n > 0)
        replica_buffer_append(page, line, (size_t)n < sizeof line ? (size_t)n : sizeof line - 1);
}

static void begin_family(struct replica_buffer *page, const char *name, const char *type, const char *help)
{
    say(page, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

void node_metrics_gauge(struct replica_buffer *page, const char *name, const char *help, uint64_t value)
{
    begin_family(page, name, "gauge", help);
    say(page, "%s %llu\n", name, (unsigned long long)value);
}

void node_metrics_counter(struct replica_buffer *page, const char *name, const char *help, uint64_t value)
{
    begin_family(page, name, "counter", help);
    say(page, "%s %llu\n", name, (unsigned long long)value);
}

/* Outcomes of calls */

/* Upper bounds in microseconds: from a sync of a fast disk to the time that callers wait. */
static const uint64_t TIMES_US[NODE_TIMES_N] = {1000,   2500,   5000,    10000,   25000,    50000,
                                                100000, 250000, 1000000, 5000000, 30000000, UINT64_MAX};
static const char *const FAILURES[NODE_FAILURES_N] = {"unavailable", "indeterminate", "no_space", "other"};

void node_metrics_add_outcome(struct node_outcomes *outcomes, int code, uint64_t took_us)
{
    size_t i = 0;
    switch (code) {
    case 0:
        while (took_us > TIMES_US[i])
            i++;
        outcomes->times[i]++;
        outcomes->sum_us += took_us;
        break;
    case REPLICA_E_UNAVAILABLE:
        outcomes->failures[0]++;
        break;
    case REPLICA_E_INDETERMINATE:
        outcomes->failures[1]++;
        break;
    case REPLICA_E_NOSPACE:
    case REPLICA_E_QUOTA:
        outcomes->failures[2]++;
        break;
    default:
        outcomes->failures[3]++;
    }
}

static void write_latency(struct replica_buffer *page, const char *name, const char *help,
                          const struct node_outcomes *outcomes)
{
    uint64_t count = 0;
    begin_family(page, name, "histogram", help);
    for (size_t i = 0; i < NODE_TIMES_N; i++) {
        count += outcomes->times[i];
        if (TIMES_US[i] == UINT64_MAX)
            say(page, "%s_bucket{le=\"+Inf\"} %llu\n", name, (unsigned long long)count);
        else
            say(page, "%s_bucket{le=\"%g\"} %llu\n", name, (double)TIMES_US[i] / 1e6,
                (unsigned long long)count);
    }
    say(page, "%s_sum %.6f\n%s_count %llu\n", name, (double)outcomes->sum_us / 1e6, name,
        (unsigned long long)count);
}

static void write_failures(struct replica_buffer *page, const char *name, const char *help,
                           const struct node_outcomes *outcomes)
{
    begin_family(page, name, "counter", help);
    for (size_t i = 0; i < NODE_FAILURES_N; i++)
        say(page, "%s{reason=\"%s\"} %llu\n", name, FAILURES[i], (unsigned long long)outcomes->failures[i]);
}

/* The cluster */

static void write_members(struct replica_buffer *page, const struct gossip_member *member)
{
    static const char *const STATES[] = {"alive", "suspect", "dead", "left"};
    size_t counts[GOSSIP_MEMBER_LEFT + 1] = {0}, cursor = 0;
    struct gossip_member_record record;
    while (gossip_member_next(member, &cursor, &record))
        counts[record.state]++;
    begin_family(page, "remora_members", "gauge",
                 "Cluster members, including this node, that it sees as alive, suspect, dead or left.");
    for (size_t i = 0; i <= GOSSIP_MEMBER_LEFT; i++)
        say(page, "remora_members{state=\"%s\"} %zu\n", STATES[i], counts[i]);
}

static void write_voter_stores(struct replica_buffer *page, const struct gossip_member *member)
{
    size_t counts[GOSSIP_STORE_FAILED + 1] = {0}, cursor = 0;
    struct gossip_member_record record;
    while (gossip_member_next(member, &cursor, &record))
        counts[record.store_state] +=
            (record.roles & GOSSIP_MEMBER_VOTE) != 0 && gossip_member_is_alive(member, &record.store);
    begin_family(page, "remora_voter_stores", "gauge",
                 "Live storage nodes whose store this node sees as ok, full or failed.");
    for (enum gossip_store_state state = 0; state <= GOSSIP_STORE_FAILED; state++)
        say(page, "remora_voter_stores{state=\"%s\"} %zu\n", gossip_member_store_state_name(state),
            counts[state]);
}

static void write_cluster(struct replica_buffer *page, const struct node *node)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    struct gossip_control_status status;
    char waiting[NODE_STANDING_TEXT];
    gossip_control_status(control, &status);
    begin_family(page, "remora_build_info", "gauge", "Always 1, with the running version of Remora.");
    say(page, "remora_build_info{version=\"%s\"} 1\n", REMORA_VERSION);
    node_metrics_gauge(page, "remora_ready", "1 once the node is in a cluster.",
                       node_standing_describe(node, waiting)[0] == '\0');
    node_metrics_gauge(page, "remora_control_leader", "1 while this node knows a leader of the control log.",
                       !replica_id_is_zero(&status.leader));
    node_metrics_gauge(page, "remora_diverged_volumes",
                       "Volumes whose history on this node has diverged from that of their storage nodes.",
                       node->history.diverged);
    node_metrics_gauge(page, "remora_rescued_copies",
                       "States of volumes that this node keeps because the cluster has lost them.",
                       node->history.rescued);
    write_members(page, gossip_peer_member(node->peer));
    write_voter_stores(page, gossip_peer_member(node->peer));
}

/* Volumes */

struct volume_figures {
    uint64_t bytes, files, log, history, behind, pending, last_commit_s, voters, voters_alive;
    uint64_t quota, quota_used;
};

static struct volume_figures figures_of(const struct node *node, const struct gossip_volume *volume)
{
    const struct gossip_configuration *configuration = &volume->configuration;
    const struct replica_volume *replica = gossip_peer_volume(node->peer, &volume->id);
    struct volume_figures figures = {.voters = configuration->voters_n, .quota = volume->quota};
    for (size_t i = 0; i < configuration->voters_n; i++)
        figures.voters_alive +=
            gossip_member_is_alive(gossip_peer_member(node->peer), &configuration->voters[i]);
    if (replica != NULL && !gossip_partial_is_dormant(node->peer, &volume->id)) {
        const struct replica_volume_state *state = replica_volume_state(replica);
        uint64_t stored = replica_vector_count(&state->stored),
                 committed = replica_vector_count(&state->committed),
                 applied = replica_vector_count(&state->applied);
        figures.bytes = state->totals.bytes;
        figures.files = state->totals.files;
        figures.quota_used = volume->quota == 0 ? 0 : replica_quota_usage(replica);
        figures.log = state->log_bytes;
        figures.history = state->totals.history_bytes;
        figures.behind = committed > applied ? committed - applied : 0;
        figures.pending = stored > committed ? stored - committed : 0;
        figures.last_commit_s = state->last_commit_ms / 1000;
    }
    return figures;
}

struct volume_gauge {
    const char *name;
    size_t offset; /* of its value in a struct of figures */
    const char *help;
};

static void write_volume_gauge(struct replica_buffer *page, const struct volume_gauge *family,
                               const char *volume, const void *figures)
{
    uint64_t value;
    memcpy(&value, (const char *)figures + family->offset, sizeof value);
    say(page, "%s{volume=\"%s\"} %llu\n", family->name, volume, (unsigned long long)value);
}

#define FIGURE(field) offsetof(struct volume_figures, field)
static const struct volume_gauge VOLUME_GAUGES[] = {
    {"remora_volume_size_bytes", FIGURE(bytes), "Total size of the volume's files."},
    {"remora_volume_files", FIGURE(files), "Entries in the volume, excluding directories."},
    {"remora_volume_quota_bytes", FIGURE(quota), "Quota of the volume; 0: it has none."},
    {"remora_volume_quota_used_bytes", FIGURE(quota_used),
     "Bytes that count toward the volume's quota; 0 without a quota."},
    {"remora_volume_log_bytes", FIGURE(log), "Size of the commits in this node's log."},
    {"remora_volume_history_bytes", FIGURE(history),
     "Size of the retained overwritten and deleted versions."},
    {"remora_volume_behind_commits", FIGURE(behind), "Commits that this node has not applied yet."},
    {"remora_volume_pending_commits", FIGURE(pending),
     "Commits on this node that are not known to have reached a quorum."},
    {"remora_volume_last_commit_timestamp_seconds", FIGURE(last_commit_s),
     "Time of the newest commit that this node has applied, by its writer's clock; 0: there is none."},
    {"remora_volume_voters", FIGURE(voters), "Storage nodes of the volume."},
    {"remora_volume_voters_alive", FIGURE(voters_alive),
     "Storage nodes that appear to be alive. A commit needs a majority."},
};

/* Prometheus wants all lines of a name together. */
static void write_volumes(struct replica_buffer *page, const struct node *node)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    const struct gossip_volume *volumes[VOLUMES_MAX];
    struct volume_figures *figures = calloc(VOLUMES_MAX, sizeof *figures);
    size_t told = 0, all = 0;
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (volume->deleted || gossip_scope_is_masked(volume))
            continue;
        all++;
        if (figures == NULL || told == VOLUMES_MAX)
            continue;
        volumes[told] = volume;
        figures[told++] = figures_of(node, volume);
    }
    node_metrics_gauge(page, "remora_volumes",
                       "Volumes in the cluster. The first 1000 have per-volume metrics.", all);
    for (size_t g = 0; g < sizeof VOLUME_GAUGES / sizeof VOLUME_GAUGES[0]; g++) {
        begin_family(page, VOLUME_GAUGES[g].name, "gauge", VOLUME_GAUGES[g].help);
        for (size_t i = 0; i < told; i++)
            write_volume_gauge(page, &VOLUME_GAUGES[g], volumes[i]->name, &figures[i]);
    }
    free(figures);
}

/* Buckets */

struct archive_figures {
    const char *name;
    uint64_t bytes, objects, backlog, lag_s, lag_commits, point_s, lost_files, is_failing, is_fenced;
};

#define ARCHIVE_FIGURE(field) offsetof(struct archive_figures, field)
static const struct volume_gauge ARCHIVE_GAUGES[] = {
    {"remora_volume_bucket_size_bytes", ARCHIVE_FIGURE(bytes),
     "Size of the data objects in the volume's bucket."},
    {"remora_volume_bucket_objects", ARCHIVE_FIGURE(objects), "Data objects in the volume's bucket."},
    {"remora_volume_bucket_backlog_bytes", ARCHIVE_FIGURE(backlog),
     "File data that is not in the bucket yet."},
    {"remora_volume_bucket_lag_seconds", ARCHIVE_FIGURE(lag_s),
     "Age of the oldest commit that no recovery point has."},
    {"remora_volume_bucket_lag_commits", ARCHIVE_FIGURE(lag_commits), "Commits that no recovery point has."},
    {"remora_volume_bucket_recovery_point_timestamp_seconds", ARCHIVE_FIGURE(point_s),
     "Time of the newest recovery point; 0: there is none."},
    {"remora_volume_bucket_lost_files", ARCHIVE_FIGURE(lost_files),
     "Files and earlier versions whose data the bucket has lost."},
    {"remora_volume_bucket_failing", ARCHIVE_FIGURE(is_failing),
     "1 while the upload to the bucket reports an error."},
    {"remora_volume_bucket_fenced", ARCHIVE_FIGURE(is_fenced),
     "1 once another volume has taken over its prefix."},
};

/* Each volume is reported only by the voter that archives it. */
static void write_archives(struct replica_buffer *page, const struct node *node)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    struct archive_figures *figures = calloc(VOLUMES_MAX, sizeof *figures);
    struct gossip_bucket_status status;
    size_t n = 0;
    for (size_t i = 0; figures != NULL && n < VOLUMES_MAX && i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (!volume->deleted && volume->bucket.address[0] != '\0' &&
            gossip_peer_bucket_status(node->peer, &volume->id, &status))
            figures[n++] =
                (struct archive_figures){.name = volume->name,
                                         .bytes = status.bytes,
                                         .objects = status.objects,
                                         .backlog = status.backlog_bytes,
                                         .lag_s = status.lag_ms / 1000,
                                         .lag_commits = status.lag_commits,
                                         .point_s = status.point_ms / 1000,
                                         .lost_files = status.lost_files,
                                         .is_failing = !status.is_fenced && status.error[0] != '\0',
                                         .is_fenced = status.is_fenced};
    }
    for (size_t g = 0; g < sizeof ARCHIVE_GAUGES / sizeof ARCHIVE_GAUGES[0]; g++) {
        begin_family(page, ARCHIVE_GAUGES[g].name, "gauge", ARCHIVE_GAUGES[g].help);
        for (size_t i = 0; i < n; i++)
            write_volume_gauge(page, &ARCHIVE_GAUGES[g], figures[i].name, &figures[i]);
    }
    free(figures);
}

/* This node */

static void write_store(struct replica_buffer *page, struct node *node)
{
    struct replica_contents_totals totals;
    replica_contents_totals(node->store->contents, &totals);
    node_metrics_gauge(page, "remora_contents", "Distinct files stored on this node.", totals.count);
    node_metrics_gauge(page, "remora_contents_bytes", "Size of the distinct files stored on this node.",
                       totals.bytes);
    node_metrics_gauge(page, "remora_contents_limit_bytes",
                       "Limit set by --capacity and --cache-size; 0: the whole disk.",
                       node_space_limit(node->config, node_votes(node)));
    node_metrics_gauge(page, "remora_disk_free_bytes", "Free space on the disk of --data.",
                       node_store_space(node->store));
    node_metrics_gauge(page, "remora_disk_floor_bytes", "Disk space that --free-space reserves.",
                       node_config_free_space(node->config));
    node_metrics_gauge(page, "remora_disk_full", "1 while writes fail with NOSPACE.",
                       node->space.level != REPLICA_SPACE_NORMAL);
    node_metrics_gauge(page, "remora_store_failed",
                       "1 after a write or sync failed: the node accepts no commits.", node->failed != 0);
    node_metrics_counter(page, "remora_space_refusals_total",
                         "Commits and puts that this storage node refused for lack of space.",
                         node_full_refusals(node));
    node_metrics_counter(page, "remora_history_freed_bytes_total",
                         "History that this storage node has freed before it expired.",
                         gossip_space_status(node->peer).freed_bytes);
    node_metrics_counter(page, "remora_syncs_total", "Syncs of the store to disk.", node->syncs);
    node_metrics_counter(page, "remora_damaged_contents_total", "Files that were found damaged or missing.",
                         node->damages.count);
    node_metrics_counter(page, "remora_origin_mismatches_total",
                         "Files of origins that did not match their listed checksums, and were dropped.",
                         node->origin_mismatches);
    node_metrics_counter(page, "remora_scrubbed_bytes_total", "File data that the scrub has verified.",
                         node->scrubbed_bytes);
    node_metrics_counter(page, "remora_scrubs_total", "Completed scrub passes.", node->scrubs);
}

static void write_group(struct replica_buffer *page, const struct node *node,
                        const struct gossip_swarm_group_status *group)
{
    node_metrics_gauge(page, "remora_group_members",
                       "Live members of this node's cache group, including this node.",
                       gossip_group_size(gossip_peer_member(node->peer)));
    node_metrics_counter(page, "remora_group_received_bytes_total",
                         "File data received from members of the cache group.", group->received_bytes);
    node_metrics_counter(page, "remora_group_relayed_bytes_total",
                         "File data that members requested from this node before it was cached here.",
                         group->relayed_bytes);
    node_metrics_counter(page, "remora_group_fallbacks_total",
                         "Stripes that were fetched from storage nodes because their owner was not usable.",
                         group->fallbacks);
    node_metrics_counter(page, "remora_group_timeouts_total",
                         "Times that a member was skipped after a timeout or corrupt data.", group->timeouts);
}

static void write_cache(struct replica_buffer *page, const struct node *node)
{
    const struct gossip_cache_status status = gossip_cache_status(node->peer);
    node_metrics_counter(page, "remora_cache_evictions_total",
                         "Files or parts of files evicted for lack of space.", status.evictions);
    node_metrics_counter(page, "remora_cache_evicted_bytes_total", "Bytes freed by evictions.",
                         status.evicted_bytes);
}

static void write_prefetch(struct replica_buffer *page, const struct node *node)
{
    const struct gossip_budget *budget = gossip_budget_of(gossip_peer_swarm(node->peer));
    const struct gossip_budget_status status = gossip_budget_status(budget);

    node_metrics_counter(page, "remora_prefetch_bytes_total", "File data that was prefetched.",
                         status.fetched_bytes);
    node_metrics_gauge(page, "remora_prefetch_unread_bytes", "Prefetched data that no program has read.",
                       status.unread_bytes);
    node_metrics_counter(page, "remora_prefetch_evicted_bytes_total",
                         "Prefetched data that was evicted before any program read it.",
                         status.evicted_bytes);
}

static void write_transfers(struct replica_buffer *page, const struct node *node)
{
    struct node_transport_stats transport;
    struct gossip_swarm_status swarm;
    size_t stalls[GOSSIP_STALL_N];
    node_transport_stats(node->transport, &transport);
    gossip_swarm_status(gossip_peer_swarm(node->peer), &swarm);
    begin_family(page, "remora_fetches", "gauge",
                 "Files that this node is fetching: active, waiting or stalled.");
    say(page, "remora_fetches{state=\"active\"} %zu\nremora_fetches{state=\"waiting\"} %zu\n", swarm.fetches,
        swarm.waiting);
    say(page, "remora_fetches{state=\"stalled\"} %zu\n", swarm.stalled);
    gossip_swarm_report_stalls(gossip_peer_swarm(node->peer), node_now_ms(), stalls);
    begin_family(page, "remora_stalled_fetches", "gauge",
                 "Stalled fetches, by cause: `credit`, `disk`, `hash`, `no holder` or `unreachable`. "
                 "`remora cluster transfers` lists them.");
    for (int cause = GOSSIP_STALL_NONE + 1; cause < GOSSIP_STALL_N; cause++)
        say(page, "remora_stalled_fetches{cause=\"%s\"} %zu\n",
            gossip_swarm_report_cause((enum gossip_swarm_stall)cause), stalls[cause]);
    node_metrics_counter(page, "remora_contents_received_bytes_total",
                         "File data received from any source and verified.", swarm.received_bytes);
    node_metrics_counter(page, "remora_contents_sent_bytes_total", "File data sent to peers.",
                         swarm.sent_bytes);
    node_metrics_counter(page, "remora_contents_duplicate_bytes_total",
                         "Received file data that this node already had.", swarm.duplicate_bytes);
    node_metrics_counter(page, "remora_differences_received_saved_bytes_total",
                         "File data that this node did not receive, because differences came instead.",
                         swarm.saved_received_bytes);
    node_metrics_counter(page, "remora_differences_sent_saved_bytes_total",
                         "File data that this node did not send, because it sent differences instead.",
                         swarm.saved_sent_bytes);
    node_metrics_counter(page, "remora_differences_encoded_total",
                         "Chunks that this node encoded as differences.",
                         node_differences_encoded(node->differences));
    node_metrics_counter(page, "remora_differences_failed_total",
                         "Received differences whose base was missing or damaged.", swarm.failed_differences);
    begin_family(page, "remora_differences_whole_bytes_total", "counter",
                 "File data that this node sent whole although it had a likely base, by reason.");
    for (enum replica_whole_reason reason = 0; reason < REPLICA_WHOLE_REASONS; reason++)
        say(page, "remora_differences_whole_bytes_total{reason=\"%s\"} %llu\n",
            gossip_bases_reason_name(reason), (unsigned long long)swarm.whole_bytes[reason]);
    node_metrics_counter(page, "remora_bad_pieces_total", "Received chunks that failed verification.",
                         swarm.bad_pieces);
    write_group(page, node, &swarm.group);
    node_behind_write_metrics(page, node);
    node_metrics_counter(page, "remora_transport_received_bytes_total", "Bytes received from peers.",
                         transport.received_bytes);
    node_metrics_counter(page, "remora_transport_sent_bytes_total", "Bytes sent to peers.",
                         transport.sent_bytes);
    node_metrics_counter(page, "remora_bulk_received_bytes_total",
                         "Bytes received from peers over the bulk channel.", transport.bulk_received_bytes);
    node_metrics_counter(page, "remora_bulk_sent_bytes_total", "Bytes sent to peers over the bulk channel.",
                         transport.bulk_sent_bytes);
    node_metrics_counter(page, "remora_control_messages_sent_total",
                         "Messages sent to other nodes over the control channel.",
                         node->control_messages_sent);
    node_metrics_counter(page, "remora_transport_dropped_total",
                         "Messages dropped because there was no route or a queue was full.",
                         transport.dropped);
    node_metrics_counter(page, "remora_transport_refused_total",
                         "Handshakes refused because of a different key or cluster.", transport.refused);
    node_metrics_counter(page, "remora_malformed_messages_total",
                         "Messages dropped as malformed or unauthorised.", gossip_peer_malformed(node->peer));
    node_metrics_gauge(page, "remora_transport_links", "Open connections to peers.", transport.links);
}

/* Anonymous memory is what a container's limit is hit by; the rest is mapped files, and given back. */
static uint64_t anonymous_bytes(void)
{
    FILE *status = fopen("/proc/self/status", "re");
    char line[256];
    unsigned long long kib = 0;
    while (status != NULL && fgets(line, sizeof line, status) != NULL)
        if (sscanf(line, "RssAnon: %llu", &kib) == 1)
            break;
    if (status != NULL)
        fclose(status);
    return kib * 1024;
}

static uint64_t open_descriptors(void)
{
    DIR *directory = opendir("/proc/self/fd");
    uint64_t n = 0;
    if (directory == NULL)
        return 0;
    while (readdir(directory) != NULL)
        n++;
    closedir(directory);
    return n > 3 ? n - 3 : 0; /* "." and "..", and the descriptor that reads this directory */
}

static void write_process(struct replica_buffer *page, const struct node_store *store)
{
    struct timespec cpu = {0};
    struct rlimit limit = {0};
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
    getrlimit(RLIMIT_NOFILE, &limit);
    node_metrics_gauge(page, "remora_memory_anonymous_bytes",
                       "Anonymous memory of the process, which excludes mapped files.", anonymous_bytes());
    node_metrics_gauge(page, "remora_memory_databases_bytes",
                       "Anonymous memory in the databases' buffers and caches, which grow up to a limit.",
                       replica_kv_leveldb_memory(store->log) + replica_kv_leveldb_memory(store->map));
    node_metrics_gauge(page, "process_open_fds", "Open file descriptors.", open_descriptors());
    node_metrics_gauge(page, "process_max_fds", "Limit of open file descriptors.", limit.rlim_cur);
    begin_family(page, "process_cpu_seconds_total", "counter", "User and system CPU time.");
    say(page, "process_cpu_seconds_total %.3f\n", (double)cpu.tv_sec + (double)cpu.tv_nsec / 1e9);
}

static void write_bucket_requests(struct replica_buffer *page, const struct node *node)
{
    const struct node_bucket_counters *counters = node_orders_counters(node, NULL);
    begin_family(page, "remora_bucket_requests_total", "counter",
                 "Requests to buckets, including retries: get, put, head, list, delete or copy.");
    for (enum node_bucket_operation i = 0; i < NODE_BUCKET_OPERATIONS_N; i++)
        say(page, "remora_bucket_requests_total{operation=\"%s\"} %llu\n",
            node_bucket_counters_operation_name(i), (unsigned long long)counters->requests[i]);
    node_metrics_counter(page, "remora_bucket_retries_total",
                         "Requests to buckets that repeated a failed one.", counters->retries);
    begin_family(page, "remora_bucket_errors_total", "counter",
                 "Operations on buckets that failed after their retries.");
    for (enum s3_cause i = S3_OK + 1; i < S3_CAUSES_N; i++)
        if (i != S3_E_CANCELLED)
            say(page, "remora_bucket_errors_total{cause=\"%s\"} %llu\n", s3_error_name(i),
                (unsigned long long)counters->errors[i]);
    node_metrics_counter(page, "remora_bucket_sent_bytes_total", "Request bodies sent to buckets.",
                         counters->bytes_sent);
    node_metrics_counter(page, "remora_bucket_received_bytes_total", "Response bodies received from buckets.",
                         counters->bytes_received);
}

void node_metrics_write(void *context, struct replica_buffer *page)
{
    struct node *node = context;
    write_cluster(page, node);
    write_latency(page, "remora_commit_duration_seconds",
                  "Latency of successful commits through this node, without group commits.", &node->commits);
    write_failures(page, "remora_commit_failures_total",
                   "Failed commits, by reason: unavailable, indeterminate, no_space or other.",
                   &node->commits);
    node_metrics_counter(
        page, "remora_lost_versions_total",
        "Paths at which a commit of this node conflicted with another writer, and a version was lost.",
        node->lost_total);
    write_latency(page, "remora_reload_duration_seconds", "Latency of successful reloads through this node.",
                  &node->reloads);
    write_failures(page, "remora_reload_failures_total", "Failed reloads, by the same reasons as commits.",
                   &node->reloads);
    node_locks_write_metrics(node, page);
    write_volumes(page, node);
    write_archives(page, node);
    write_store(page, node);
    write_cache(page, node);
    write_prefetch(page, node);
    write_transfers(page, node);
    write_bucket_requests(page, node);
    NODE_SERVICES_EACH (node, write_metrics)
        service->hooks->write_metrics(self, page);
    write_process(page, node->store);
}

static const struct node_http_limits LIMITS = {
    .connections = 16, /* a few scrapers and a person */
    .memory = (size_t)16 << 10,
    .life_ms = 10000, /* as long as Prometheus waits for an answer */
};

static void serve(void *context, struct node_http_request *request)
{
    static const char ELSEWHERE[] = "not found; only /metrics is served\n";
    const char *method = node_http_request_method(request);
    struct replica_buffer page;
    replica_buffer_init(&page);
    node_http_request_set(request, "Content-Type", "text/plain; version=0.0.4; charset=utf-8");
    if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
        node_http_request_reply(request, 405, &page);
    } else if (strcmp(node_http_request_path(request), "/metrics") != 0) {
        node_http_request_reply_static(request, 404, ELSEWHERE, sizeof ELSEWHERE - 1);
    } else {
        node_metrics_write(context, &page);
        node_http_request_reply(request, 200, &page);
    }
}

int node_metrics_start(struct node *node, char **ret_message)
{
    char *reason = NULL;
    int rv;
    if (node->config->metrics == NULL)
        return 0;
    rv = node_http_new(node->loop, node->config->metrics, &LIMITS, serve, node, &node->metrics, &reason);
    if (rv != 0 && (reason == NULL || asprintf(ret_message, "metrics: %s", reason) < 0))
        *ret_message = NULL;
    free(reason);
    return rv;
}
