/* remora cluster …, remora wait */
#include "client/clock.h"
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/mount/mount.h"
#include "tools/cli/output/format.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define DIALS_ONLY_NAMED 16 /* `cluster members` lists all of them. */
#define MEMBER_ROW       "%-20s  %-7s  %-10s  %-8s  %-28s  "
#define POLL_MS          200 /* between two looks while waiting: soon enough for a person */

static void tell_bootstrapped(const struct cli *cli, const struct cli_value *answer)
{
    cli_say(cli, "bootstrapped the cluster %s; add nodes with the same key and --join",
            cli_value_label(answer, "cluster"));
}

int cli_verb_cluster_init(struct cli *cli)
{
    return cli_call_print(cli, "cluster.init", NULL, tell_bootstrapped);
}

static void print_member(const struct cli_value *map)
{
    const char *zone = cli_value_label(map, "zone");
    const char *group = cli_value_label(map, "cache_group");
    printf(MEMBER_ROW, cli_value_label(map, "name"), cli_value_label(map, "state"),
           zone[0] != '\0' ? zone : "-", cli_value_label(map, "version"), cli_value_label(map, "endpoint"));
    if (cli_print_names(map, "roles", "", ",") == 0)
        putchar('-');
    if (group[0] != '\0')
        printf("  cache-group=%s", group);
    if (cli_value_text(map, "pools")[0] != '\0')
        printf("  pool=%s", cli_value_label(map, "pools"));
    if (cli_value_bool(map, "dials_only"))
        printf("  dials-only");
    if (cli_value_bool(map, "encrypted"))
        printf("  encrypted");
    cli_print_names(map, "features", "  features=", ",");
    puts(cli_value_bool(map, "self") ? "  (this node)" : "");
}

static bool is_offline_cache(const struct cli_value *member)
{
    const char *state = cli_value_text(member, "state");

    return cli_value_count(member, "roles") == 0 &&
           (strcmp(state, "dead") == 0 || strcmp(state, "left") == 0);
}

/* An autoscaler leaves hundreds of destroyed caches behind. They come last, and a terminal only counts them,
 * because they would scroll the other nodes off its screen. */
static void print_members(const struct cli *cli, const struct cli_value *answer)
{
    size_t hidden_n = 0;

    if (cli->terminal)
        printf(MEMBER_ROW "ROLES\n", "NAME", "STATE", "ZONE", "VERSION", "ADDRESS");
    CLI_EACH (member, answer, "members")
        if (!is_offline_cache(member))
            print_member(member);

    CLI_EACH (member, answer, "members") {
        if (!is_offline_cache(member))
            continue;
        if (cli->terminal && !cli_flag(cli, "all"))
            hidden_n++;
        else
            print_member(member);
    }

    if (hidden_n > 0)
        printf("and %zu offline %s, which --all lists\n", hidden_n,
               replica_plural(hidden_n, "cache", "caches"));
    cli_print_warn_more(answer, "members");
}

int cli_verb_cluster_members(struct cli *cli)
{
    return cli_call_print(cli, "cluster.members", NULL, print_members);
}

/* cluster status */

/* Describes a node that has not let this node join. Returns whether that node has given a reason. */
static bool describe_refusal(const struct cli_value *refusal, char *ret_text, size_t size)
{
    const char *reason = cli_value_label(refusal, "reason");
    snprintf(ret_text, size, "%s %s%s", cli_value_label(refusal, "endpoint"),
             reason[0] != '\0'
                 ? "refuses this node: "
                 : "has not answered: it is offline, is unreachable, or has another cluster key",
             reason);
    return reason[0] != '\0';
}

/* What keeps a volume from being settled, for people; false: nothing. */
static bool find_lack(const struct cli_value *volume, char *ret_lack, size_t size)
{
    const char *name = cli_value_label(volume, "name");
    CLI_EACH (voter, volume, "voters") {
        const char *state = cli_value_label(voter, "state");
        if (strcmp(state, "alive") != 0) {
            snprintf(ret_lack, size, "volume %s: its storage node %s is %s", name,
                     cli_value_label(voter, "name"), state);
            return true;
        }
    }
    if (cli_value_number(volume, "pending") == 0 &&
        cli_value_number(volume, "applied") == cli_value_number(volume, "committed"))
        return false;
    snprintf(ret_lack, size, "volume %s: commits are pending", name);
    return true;
}

/* Whether nothing is left to wait for: the cluster has begun, every voter is alive, and what is committed is
 * applied here. */
static bool is_settled(const struct cli_value *result, char *ret_lack, size_t size)
{
    snprintf(ret_lack, size, "%s", cli_value_text(result, "waiting"));
    if (ret_lack[0] != '\0')
        return false;
    if (!cli_value_has(result, "leader")) {
        snprintf(ret_lack, size, "the control log has no leader");
        return false;
    }
    CLI_EACH (refusal, result, "refused_by")
        if (describe_refusal(refusal, ret_lack, size))
            return false;
    CLI_EACH (volume, result, "volumes")
        if (find_lack(volume, ret_lack, size))
            return false;
    return true;
}

static void print_volume(const struct cli_value *volume)
{
    const unsigned long long committed = cli_value_number(volume, "committed"),
                             applied = cli_value_number(volume, "applied"),
                             behind = committed > applied ? committed - applied : 0;
    const char *phase = cli_value_label(volume, "phase");
    printf("volume %s: %llu %s to apply here, %llu pending", cli_value_label(volume, "name"), behind,
           replica_plural(behind, "commit", "commits"), cli_value_number(volume, "pending"));
    if (cli_value_number(volume, "proposals") > 0)
        printf(", %llu proposed (%llu by dead writers)", cli_value_number(volume, "proposals"),
               cli_value_number(volume, "orphaned_proposals"));
    printf("; log %s, history %s; stored on", CLI_SIZE(cli_value_number(volume, "log_size")),
           CLI_SIZE(cli_value_number(volume, "history_size")));
    CLI_EACH (voter, volume, "voters")
        printf(" %s (%s)", cli_value_label(voter, "name"), cli_value_label(voter, "state"));
    printf("%s\n", strcmp(phase, "final") == 0 || phase[0] == '\0' ? "" : "; they are changing");
}

/* Where something was written that cannot be committed. */
static void print_unpublished(const struct cli_value *map)
{
    CLI_EACH (item, map, "unpublished")
        printf("the changes in %s cannot be published to volume %s: %s\n", cli_value_label(item, "path"),
               cli_value_label(item, "volume"), cli_value_label(item, "reason"));
}

static void print_cache(const struct cli_value *map)
{
    const struct cli_value *cache = cli_value_get(map, "cache");
    if (cache == NULL)
        return;
    printf("cache: hits %llu (%s), misses %llu (%s), evictions %llu (%s)\n", cli_value_number(cache, "hits"),
           CLI_SIZE(cli_value_number(cache, "hit_bytes")), cli_value_number(cache, "misses"),
           CLI_SIZE(cli_value_number(cache, "miss_bytes")), cli_value_number(cache, "evictions"),
           CLI_SIZE(cli_value_number(cache, "evicted_bytes")));
}

static void print_transfers(const struct cli_value *map)
{
    const struct cli_value *fetches = cli_value_get(map, "fetches");
    const struct cli_value *contents = cli_value_get(map, "contents");
    if (contents != NULL) {
        printf("stored files on this node: %llu, %s\n", cli_value_number(contents, "count"),
               CLI_SIZE(cli_value_number(contents, "bytes")));
    }
    print_cache(map);
    if (fetches != NULL)
        printf("fetches: %llu active, %llu waiting, %llu stalled\n", cli_value_number(fetches, "active"),
               cli_value_number(fetches, "waiting"), cli_value_number(fetches, "stalled"));

    printf("peers: sent %s, received %s\n", CLI_SIZE(cli_value_number(map, "sent_bytes")),
           CLI_SIZE(cli_value_number(map, "received_bytes")));

    const uint64_t uploaded = cli_value_number(map, "bucket_sent_bytes");
    const uint64_t downloaded = cli_value_number(map, "bucket_received_bytes");
    if (uploaded > 0 || downloaded > 0)
        printf("buckets and origins: sent %s, received %s\n", CLI_SIZE(uploaded), CLI_SIZE(downloaded));
}

static void print_cache_group(const struct cli_value *map)
{
    const struct cli_value *group = cli_value_get(map, "cache_group");
    const uint64_t members = cli_value_number(group, "members"),
                   fallbacks = cli_value_number(group, "fallbacks");
    if (group == NULL)
        return;
    printf("cache group %s: %llu %s, %s of cache; %s received from members, %llu %s to storage nodes\n",
           cli_value_label(group, "name"), (unsigned long long)members,
           replica_plural(members, "member", "members"), CLI_SIZE(cli_value_number(group, "capacity")),
           CLI_SIZE(cli_value_number(group, "received_bytes")), (unsigned long long)fallbacks,
           replica_plural(fallbacks, "fallback", "fallbacks"));
}

static void print_log(const struct cli_value *map)
{
    const char *leader = cli_value_label(map, "leader");
    printf("leader of the control log: %s", leader[0] != '\0' ? leader : "none");
    cli_print_names(map, "control", "; its members: ", " ");
    printf("\n");
}

static void print_dials_only(const struct cli_value *status)
{
    size_t n = 0;

    CLI_EACH (node, status, "dials_only") {
        if (n < DIALS_ONLY_NAMED)
            printf("%s %s", n == 0 ? "nodes that only dial out:" : "", cli_value_label(node, "name"));
        n++;
    }
    if (n > DIALS_ONLY_NAMED)
        printf(" and %zu more", n - DIALS_ONLY_NAMED);
    if (n > 0)
        putchar('\n');

    CLI_EACH (node, status, "dials_only")
        if (cli_value_bool(node, "storage"))
            printf("storage node %s gets no volumes, because the other nodes cannot connect to it; open its "
                   "ports, and check its --advertise\n",
                   cli_value_label(node, "name"));
}

static void print_status(const struct cli_value *status)
{
    const char *cluster = cli_value_label(status, "cluster"), *waiting = cli_value_text(status, "waiting");
    char text[CLI_MESSAGE_MAX];
    printf("cluster %s%s%s\n", cluster[0] != '\0' ? cluster : "not bootstrapped",
           waiting[0] != '\0' ? ": " : "", waiting);
    CLI_EACH (refusal, status, "refused_by") {
        describe_refusal(refusal, text, sizeof text);
        puts(text);
    }
    print_log(status);
    printf("members alive: %llu\n", cli_value_number(status, "members"));
    print_dials_only(status);
    CLI_EACH (store, status, "unhealthy_stores")
        printf("the store of storage node %s %s; run `remora doctor` on that node\n",
               cli_value_label(store, "name"),
               strcmp(cli_value_label(store, "state"), "full") == 0 ? "is full" : "has failed");
    CLI_EACH (volume, status, "volumes")
        print_volume(volume);
    cli_print_warn_more(status, "volumes");
    print_unpublished(status);
    print_cache_group(status);
    print_transfers(status);
}

/* Waiting */

struct wait {
    struct cli *cli;
    int64_t until_ms;
    struct cli_value *result; /* the last answer */
    char lacks[CLI_MESSAGE_MAX];
};

/* Errors that time may mend. */
static bool may_pass(int error)
{
    return error == REPLICA_E_NOTFOUND || error == REPLICA_E_UNAVAILABLE || error == REPLICA_E_BUSY;
}

/* A node that starts, or starts again, while it is waited for. An error of remora.h. */
/* Progress restarts the library's timeout, but must not extend the wait. */
static int is_over(void *context, uint64_t bytes, uint64_t total)
{
    const struct wait *wait = context;
    (void)bytes, (void)total;
    return cli_interrupted() || client_clock_now_ms() >= wait->until_ms;
}

static int connect_once(struct wait *wait)
{
    char *message = NULL;
    int error;
    if (wait->cli->remora != NULL)
        return 0;
    error = remora_connect(cli_text(wait->cli, "socket"), 0, &wait->cli->remora, &message);
    if (error != 0)
        snprintf(wait->lacks, sizeof wait->lacks, "%s",
                 message != NULL ? message : replica_error_text(error));
    else
        remora_on_progress(wait->cli->remora, is_over, wait);
    free(message);
    return error;
}

/* Calls a method without parameters once, for as long as is left. An error of remora.h; wait->lacks says
 * which. */
static int call_once(struct wait *wait, const char *method, struct cli_value **answer)
{
    int64_t left_ms = wait->until_ms - client_clock_now_ms();
    int error = connect_once(wait);
    if (error != 0)
        return error;
    remora_set_timeout(wait->cli->remora, left_ms > 0 ? (uint32_t)left_ms : 1);
    error = cli_call_bare(wait->cli->remora, method, NULL, -1, answer);
    if (error != 0)
        snprintf(wait->lacks, sizeof wait->lacks, "%s", remora_error(wait->cli->remora));
    /* It may have been replaced by another node, which has a new socket. */
    if (error == REPLICA_E_UNAVAILABLE)
        cli_disconnect(wait->cli);
    return error;
}

/* step: 0 when there is nothing more to wait for, else an error of remora.h. 0 or an exit code. */
static int wait_for(struct wait *wait, int (*step)(struct wait *wait))
{
    cli_catch_interrupts();
    for (;;) {
        char before[CLI_MESSAGE_MAX];
        int64_t left_ms;
        int error;
        memcpy(before, wait->lacks, sizeof before);
        error = step(wait);
        left_ms = wait->until_ms - client_clock_now_ms();
        /* This look failed only because time ran out: the reason of the look before it says more. */
        if (left_ms <= 0 && before[0] != '\0')
            memcpy(wait->lacks, before, sizeof before);
        if (error == 0)
            return 0;
        if (cli_interrupted())
            return cli_fail(CLI_INTERRUPTED, "interrupted");
        if (error == REPLICA_E_CANCELLED && before[0] == '\0')
            snprintf(wait->lacks, sizeof wait->lacks, "the node is still catching up");
        if (!may_pass(error) && error != REPLICA_E_CANCELLED)
            return cli_fail(cli_exit_of(error), "%s", wait->lacks);
        if (left_ms <= 0)
            return cli_fail(CLI_UNAVAILABLE, "not ready after %.3g s: %s",
                            (double)wait->cli->timeout_ms / 1000, wait->lacks);
        poll(NULL, 0, left_ms < POLL_MS ? (int)left_ms : POLL_MS);
    }
}

static struct wait begin_wait(struct cli *cli)
{
    return (struct wait){.cli = cli, .until_ms = client_clock_now_ms() + cli->timeout_ms};
}

static int settle(struct wait *wait)
{
    int error = call_once(wait, "cluster.status", &wait->result);
    if (error != 0)
        return error;
    return is_settled(wait->result, wait->lacks, sizeof wait->lacks) ? 0 : REPLICA_E_UNAVAILABLE;
}

int cli_verb_cluster_status(struct cli *cli)
{
    struct wait wait = begin_wait(cli);
    int code;
    if (cli_flag(cli, "wait"))
        code = wait_for(&wait, settle);
    else
        code = cli_call_method(cli, "cluster.status", NULL, &wait.result);
    if (code == 0 && cli->json)
        cli_print_answer(cli, wait.result);
    else if (code == 0)
        print_status(wait.result);
    cli_value_destroy(&wait.result);
    return code;
}

/* wait */

static int try_volume(struct wait *wait, const char *volume)
{
    struct remora *remora = wait->cli->remora;
    struct remora_view view;
    struct remora_entry root;
    int error = remora_view_open(remora, volume, NULL, NULL, REMORA_READ_ONLY, &view);
    if (error == 0) {
        error = remora_stat(remora, &view, "", &root);
        if (error == 0)
            remora_entry_free(&root);
        (void)remora_view_close(remora, &view); /* if this fails, the view ends with the connection */
    }
    if (error != 0)
        snprintf(wait->lacks, sizeof wait->lacks, "%s", remora_error(remora));
    if (error == REPLICA_E_UNAVAILABLE)
        cli_disconnect(wait->cli);
    return error;
}

#define MOUNT_PROBE_MS 2000 /* for one try */
#define PROBLEMS_MS    500  /* after the timeout, which a probe exceeds by only a little */

static int try_mounted(struct wait *wait, const char *path)
{
    struct replica_id view;
    return cli_mount_probe(path, MOUNT_PROBE_MS, &view, wait->lacks, sizeof wait->lacks) == 0
               ? 0
               : REPLICA_E_UNAVAILABLE;
}

/* The node has begun, or joined, its cluster, the volume can be read, and the mount answers. */
static int look(struct wait *wait)
{
    const char *volume = cli_text(wait->cli, "volume"), *mounted = cli_text(wait->cli, "mount");
    int error = call_once(wait, "node.info", &wait->result);
    if (error != 0)
        return error;
    snprintf(wait->lacks, sizeof wait->lacks, "%s", cli_value_text(wait->result, "waiting"));
    if (wait->lacks[0] != '\0')
        return REPLICA_E_UNAVAILABLE;
    if (mounted == NULL && cli_value_bool(wait->result, "mounting")) {
        snprintf(wait->lacks, sizeof wait->lacks, "the node is still mounting its volumes");
        return REPLICA_E_UNAVAILABLE;
    }
    if (cli_flag(wait->cli, "redundant"))
        error = call_once(wait, "cluster.ready", NULL);
    if (error == 0 && volume != NULL)
        error = try_volume(wait, volume);
    return error == 0 && mounted != NULL ? try_mounted(wait, mounted) : error;
}

/* Fetching can take hours, so here --timeout counts from the last progress, on a connection that has no deadline. */
static int wait_for_pins(struct cli *cli)
{
    cli_disconnect(cli);
    cli_progress_begin(&cli->progress, "pins", 0, cli->terminal && !cli->quiet);

    const int code = cli_call_method(cli, "node.await_pins", NULL, NULL);
    cli_progress_hide(&cli->progress);
    return code;
}

/* A readiness probe shows only this command's output. A problem does not make the node unready, because a restart or an
 * upgrade may be its remedy. */
static void name_problems(struct cli *cli)
{
    struct cli_value *health = NULL;

    /* A failed call has ended the connection. */
    if (cli->remora == NULL && remora_connect(cli_text(cli, "socket"), 0, &cli->remora, NULL) != 0)
        return;

    remora_on_progress(cli->remora, NULL, NULL);
    remora_set_timeout(cli->remora, PROBLEMS_MS);
    (void)cli_call_bare(cli->remora, "node.health", FIELDS(field_bool("local", true)), -1, &health);

    CLI_EACH (problem, health, "problems")
        cli_warn("%s; %s", cli_value_label(problem, "text"), cli_value_label(problem, "remedy"));
    cli_value_destroy(&health);
}

int cli_verb_wait(struct cli *cli)
{
    struct wait wait = begin_wait(cli);
    int code = wait_for(&wait, look);
    if (code == CLI_UNAVAILABLE)
        name_problems(cli);
    if (code == 0 && cli_flag(cli, "pins"))
        code = wait_for_pins(cli);
    if (code == 0 && cli->json)
        cli_print_answer(cli, wait.result);
    cli_value_destroy(&wait.result);
    return code;
}
