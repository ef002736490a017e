/* remora cluster …, remora wait */
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/mount/mount.h"
#include "tools/cli/output/format.h"
#include "tools/cli/output/json.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define TEXT    256
#define POLL_MS 200 /* between two looks while waiting: soon enough for a person */

static int call_plain(struct cli *cli, const char *method, struct cli_result *ret_result)
{
    struct replica_buffer params;
    int code = cli_connect(cli);
    *ret_result = (struct cli_result){0};
    if (code != 0)
        return code;
    replica_buffer_init(&params);
    replica_pack_map(&params, 0);
    return cli_call(cli, method, &params, NULL, ret_result);
}

static void print_json(const struct cli_result *result)
{
    struct replica_pack_reader reader;
    struct cli_json json;
    cli_result_reader(result, &reader);
    cli_json_init(&json, stdout);
    cli_json_item(&json, &reader);
    cli_json_close(&json);
}

static void get_id(const struct replica_pack_reader *map, const char *key, char ret_text[33])
{
    struct replica_pack_reader value;
    struct replica_id id;
    ret_text[0] = '\0';
    if (cli_result_find(map, key, &value) && replica_pack_read_id(&value, &id) == 0)
        replica_id_format(&id, ret_text);
}

int cli_verb_cluster_init(struct cli *cli)
{
    struct replica_pack_reader map;
    struct cli_result result;
    char cluster[33];
    int code = call_plain(cli, "cluster.init", &result);
    if (code == 0 && cli->json) {
        print_json(&result);
    } else if (code == 0) {
        cli_result_reader(&result, &map);
        get_id(&map, "cluster", cluster);
        cli_say(cli, "bootstrapped the cluster %s; add nodes with the same key and --join", cluster);
    }
    cli_result_close(&result);
    return code;
}

/* Prints the names under key, after the prefix if there are any. Returns their number. */
static size_t print_names(const struct replica_pack_reader *map, const char *key, const char *prefix)
{
    struct replica_pack_reader names;
    const char *name;
    size_t n = cli_result_array(map, key, &names), size;
    for (size_t i = 0; i < n && replica_pack_read_str(&names, TEXT, &name, &size) == 0; i++)
        printf("%s%.*s", i > 0 ? "," : prefix, (int)size, name);
    return n;
}

static void print_member(const struct replica_pack_reader *map)
{
    char name[TEXT], state[TEXT], zone[TEXT], group[TEXT], version[TEXT], endpoint[TEXT];
    cli_result_label(map, "name", name, sizeof name);
    cli_result_label(map, "state", state, sizeof state);
    cli_result_label(map, "zone", zone, sizeof zone);
    cli_result_label(map, "cache_group", group, sizeof group);
    cli_result_label(map, "version", version, sizeof version);
    cli_result_label(map, "endpoint", endpoint, sizeof endpoint);
    printf("%-20s  %-7s  %-10s  %-8s  %-28s  ", name, state, zone[0] != '\0' ? zone : "-", version, endpoint);
    if (print_names(map, "roles", "") == 0)
        putchar('-');
    if (group[0] != '\0')
        printf("  cache-group=%s", group);
    if (cli_result_bool(map, "encrypted"))
        printf("  encrypted");
    print_names(map, "features", "  features=");
    puts(cli_result_bool(map, "self") ? "  (this node)" : "");
}

int cli_verb_cluster_members(struct cli *cli)
{
    struct replica_pack_reader map, reader;
    struct cli_result result;
    int code = call_plain(cli, "cluster.members", &result);
    if (code == 0 && cli->json) {
        print_json(&result);
    } else if (code == 0) {
        size_t n;
        cli_result_reader(&result, &map);
        n = cli_result_array(&map, "members", &reader);
        if (cli->terminal)
            printf("%-20s  %-7s  %-10s  %-8s  %-28s  %s\n", "NAME", "STATE", "ZONE", "VERSION", "ADDRESS",
                   "ROLES");
        for (size_t i = 0; i < n; i++) {
            struct replica_pack_reader item = reader;
            replica_pack_skip(&reader);
            print_member(&item);
        }
        cli_result_warn_more(&map, "members");
    }
    cli_result_close(&result);
    return code;
}

/* cluster status */

/* Who has not let the node in, though it looks for its cluster. said: only who has said why. false: nobody. */
static bool take_refusal(struct replica_pack_reader *refusals, size_t *n, bool said, char *ret_text,
                         size_t size)
{
    char endpoint[TEXT], reason[TEXT];
    while (*n > 0) {
        struct replica_pack_reader refusal = *refusals;
        (*n)--;
        replica_pack_skip(refusals);
        cli_result_label(&refusal, "endpoint", endpoint, sizeof endpoint);
        cli_result_label(&refusal, "reason", reason, sizeof reason);
        if (said && reason[0] == '\0')
            continue;
        snprintf(ret_text, size, "%s %s%s", endpoint,
                 reason[0] != '\0'
                     ? "refuses this node: "
                     : "has not answered: it is offline, is unreachable, or has another cluster key",
                 reason);
        return true;
    }
    return false;
}

/* What keeps a volume from being settled, for people; false: nothing. */
static bool find_lack(const struct replica_pack_reader *volume, char *ret_lack, size_t size)
{
    struct replica_pack_reader voters;
    char name[TEXT], voter[TEXT], state[TEXT];
    uint64_t committed = cli_result_number(volume, "committed"),
             applied = cli_result_number(volume, "applied");
    size_t n = cli_result_array(volume, "voters", &voters);
    cli_result_label(volume, "name", name, sizeof name);
    for (size_t i = 0; i < n; i++) {
        cli_result_label(&voters, "name", voter, sizeof voter);
        cli_result_label(&voters, "state", state, sizeof state);
        replica_pack_skip(&voters);
        if (strcmp(state, "alive") != 0) {
            snprintf(ret_lack, size, "volume %s: its voter %s is %s", name, voter, state);
            return true;
        }
    }
    if (cli_result_number(volume, "pending") == 0 && applied == committed)
        return false;
    snprintf(ret_lack, size, "volume %s: commits are pending", name);
    return true;
}

/* Whether nothing is left to wait for: the cluster has begun, every voter is alive, and what is committed is
 * applied here. */
static bool is_settled(const struct cli_result *result, char *ret_lack, size_t size)
{
    struct replica_pack_reader map, volumes;
    size_t n;
    cli_result_reader(result, &map);
    cli_result_text(&map, "waiting", ret_lack, size);
    if (ret_lack[0] != '\0')
        return false;
    if (!cli_result_find(&map, "leader", &volumes)) {
        snprintf(ret_lack, size, "the control log has no leader");
        return false;
    }
    n = cli_result_array(&map, "refused_by", &volumes);
    if (take_refusal(&volumes, &n, true, ret_lack, size))
        return false;
    n = cli_result_array(&map, "volumes", &volumes);
    for (size_t i = 0; i < n; i++) {
        struct replica_pack_reader volume = volumes;
        replica_pack_skip(&volumes);
        if (find_lack(&volume, ret_lack, size))
            return false;
    }
    return true;
}

static void print_volume(const struct replica_pack_reader *volume)
{
    struct replica_pack_reader voters;
    char name[TEXT], state[TEXT], log[CLI_SIZE_TEXT], history[CLI_SIZE_TEXT];
    uint64_t committed = cli_result_number(volume, "committed"),
             applied = cli_result_number(volume, "applied"), behind;
    size_t n;
    cli_result_label(volume, "name", name, sizeof name);
    cli_format_size(cli_result_number(volume, "log_size"), log);
    cli_format_size(cli_result_number(volume, "history_size"), history);
    behind = committed > applied ? committed - applied : 0;
    printf("volume %s: %llu %s to apply here, %llu pending; log %s, history %s; voters", name,
           (unsigned long long)behind, replica_plural(behind, "commit", "commits"),
           (unsigned long long)cli_result_number(volume, "pending"), log, history);
    n = cli_result_array(volume, "voters", &voters);
    for (size_t i = 0; i < n; i++) {
        cli_result_label(&voters, "name", name, sizeof name);
        cli_result_label(&voters, "state", state, sizeof state);
        replica_pack_skip(&voters);
        printf(" %s (%s)", name, state);
    }
    cli_result_label(volume, "phase", state, sizeof state);
    printf("%s\n", strcmp(state, "final") == 0 || state[0] == '\0' ? "" : "; they are changing");
}

/* Where something was written that cannot be committed. */
static void print_unpublished(const struct replica_pack_reader *map)
{
    struct replica_pack_reader items;
    char path[TEXT], volume[TEXT], reason[CLI_MESSAGE_MAX];
    size_t n = cli_result_array(map, "unpublished", &items);
    for (size_t i = 0; i < n; i++) {
        struct replica_pack_reader item = items;
        replica_pack_skip(&items);
        cli_result_label(&item, "path", path, sizeof path);
        cli_result_label(&item, "volume", volume, sizeof volume);
        cli_result_label(&item, "reason", reason, sizeof reason);
        printf("the changes in %s cannot be published to volume %s: %s\n", path, volume, reason);
    }
}

static void print_cache(const struct replica_pack_reader *map)
{
    struct replica_pack_reader cache;
    char hit[CLI_SIZE_TEXT], missed[CLI_SIZE_TEXT], evicted[CLI_SIZE_TEXT];
    if (!cli_result_find(map, "cache", &cache))
        return;
    cli_format_size(cli_result_number(&cache, "hit_bytes"), hit);
    cli_format_size(cli_result_number(&cache, "miss_bytes"), missed);
    cli_format_size(cli_result_number(&cache, "evicted_bytes"), evicted);
    printf("cache: hits %llu (%s), misses %llu (%s), evictions %llu (%s)\n",
           (unsigned long long)cli_result_number(&cache, "hits"), hit,
           (unsigned long long)cli_result_number(&cache, "misses"), missed,
           (unsigned long long)cli_result_number(&cache, "evictions"), evicted);
}

static void print_transfers(const struct replica_pack_reader *map)
{
    struct replica_pack_reader contents, fetches;
    char held[CLI_SIZE_TEXT], sent[CLI_SIZE_TEXT], received[CLI_SIZE_TEXT];
    cli_format_size(cli_result_number(map, "sent_bytes"), sent);
    cli_format_size(cli_result_number(map, "received_bytes"), received);
    if (cli_result_find(map, "contents", &contents)) {
        cli_format_size(cli_result_number(&contents, "bytes"), held);
        printf("blobs on this node: %llu, %s\n", (unsigned long long)cli_result_number(&contents, "count"),
               held);
    }
    print_cache(map);
    if (cli_result_find(map, "fetches", &fetches))
        printf("fetches: %llu active, %llu waiting, %llu stalled\n",
               (unsigned long long)cli_result_number(&fetches, "active"),
               (unsigned long long)cli_result_number(&fetches, "waiting"),
               (unsigned long long)cli_result_number(&fetches, "stalled"));
    printf("sent %s, received %s\n", sent, received);
}

static void print_cache_group(const struct replica_pack_reader *map)
{
    struct replica_pack_reader group;
    char name[TEXT], capacity[CLI_SIZE_TEXT], received[CLI_SIZE_TEXT];
    uint64_t members, fallbacks;
    if (!cli_result_find(map, "cache_group", &group))
        return;
    cli_result_label(&group, "name", name, sizeof name);
    cli_format_size(cli_result_number(&group, "capacity"), capacity);
    cli_format_size(cli_result_number(&group, "received_bytes"), received);
    members = cli_result_number(&group, "members");
    fallbacks = cli_result_number(&group, "fallbacks");
    printf("cache group %s: %llu %s, %s of cache; %s received from members, %llu %s to voters\n", name,
           (unsigned long long)members, replica_plural(members, "member", "members"), capacity, received,
           (unsigned long long)fallbacks, replica_plural(fallbacks, "fallback", "fallbacks"));
}

static void print_log(const struct replica_pack_reader *map)
{
    struct replica_pack_reader members;
    const char *name;
    char leader[TEXT];
    size_t n = cli_result_array(map, "control", &members), size;
    cli_result_label(map, "leader", leader, sizeof leader);
    printf("leader of the control log: %s", leader[0] != '\0' ? leader : "none");
    for (size_t i = 0; i < n && replica_pack_read_str(&members, TEXT, &name, &size) == 0; i++)
        printf("%s%.*s", i == 0 ? "; its members: " : " ", (int)size, name);
    printf("\n");
}

static void print_status(const struct cli_result *result)
{
    struct replica_pack_reader map, volumes;
    char cluster[33], text[CLI_MESSAGE_MAX];
    size_t n;
    cli_result_reader(result, &map);
    get_id(&map, "cluster", cluster);
    cli_result_text(&map, "waiting", text, sizeof text);
    printf("cluster %s%s%s\n", cluster[0] != '\0' ? cluster : "not bootstrapped", text[0] != '\0' ? ": " : "",
           text);
    n = cli_result_array(&map, "refused_by", &volumes);
    while (take_refusal(&volumes, &n, false, text, sizeof text))
        printf("%s\n", text);
    print_log(&map);
    printf("members alive: %llu\n", (unsigned long long)cli_result_number(&map, "members"));
    n = cli_result_array(&map, "volumes", &volumes);
    for (size_t i = 0; i < n; i++) {
        struct replica_pack_reader volume = volumes;
        replica_pack_skip(&volumes);
        print_volume(&volume);
    }
    cli_result_warn_more(&map, "volumes");
    print_unpublished(&map);
    print_cache_group(&map);
    print_transfers(&map);
}

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

/* Waiting */

struct wait {
    struct cli *cli;
    int64_t until_ms;
    struct cli_result result; /* the last answer */
    char lacks[CLI_MESSAGE_MAX];
};

/* Errors that time may mend. */
static bool may_pass(int error)
{
    return error == REPLICA_E_NOTFOUND || error == REPLICA_E_UNAVAILABLE || error == REPLICA_E_BUSY;
}

/* A node that starts, or starts again, while it is waited for. An error of remora.h. */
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
        cli_connect_prepare(wait->cli);
    free(message);
    return error;
}

/* Calls a method without parameters once, for as long as is left. An error of remora.h; wait->lacks says
 * which. */
static int call_once(struct wait *wait, const char *method)
{
    int64_t left_ms = wait->until_ms - now_ms();
    int error = connect_once(wait);
    if (error != 0)
        return error;
    cli_result_close(&wait->result);
    remora_set_timeout(wait->cli->remora, left_ms > 0 ? (uint32_t)left_ms : 1);
    error = remora_call(wait->cli->remora, method, NULL, 0, NULL, 0, &wait->result.data, &wait->result.size,
                        NULL, NULL);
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
        left_ms = wait->until_ms - now_ms();
        /* This look failed only because time ran out: the reason of the look before it says more. */
        if (left_ms <= 0 && before[0] != '\0')
            memcpy(wait->lacks, before, sizeof before);
        if (error == 0)
            return 0;
        if (cli_interrupted() || error == REPLICA_E_CANCELLED)
            return cli_fail(CLI_INTERRUPTED, "interrupted");
        if (!may_pass(error))
            return cli_fail(cli_exit_of(error), "%s", wait->lacks);
        if (left_ms <= 0)
            return cli_fail(CLI_UNAVAILABLE, "not ready after %.3g s: %s",
                            (double)wait->cli->timeout_ms / 1000, wait->lacks);
        poll(NULL, 0, left_ms < POLL_MS ? (int)left_ms : POLL_MS);
    }
}

static struct wait begin_wait(struct cli *cli)
{
    return (struct wait){.cli = cli, .until_ms = now_ms() + cli->timeout_ms};
}

static int settle(struct wait *wait)
{
    int error = call_once(wait, "cluster.status");
    if (error != 0)
        return error;
    return is_settled(&wait->result, wait->lacks, sizeof wait->lacks) ? 0 : REPLICA_E_UNAVAILABLE;
}

int cli_verb_cluster_status(struct cli *cli)
{
    struct wait wait = begin_wait(cli);
    int code;
    if (cli_flag(cli, "wait"))
        code = wait_for(&wait, settle);
    else
        code = call_plain(cli, "cluster.status", &wait.result);
    if (code == 0 && cli->json)
        print_json(&wait.result);
    else if (code == 0)
        print_status(&wait.result);
    cli_result_close(&wait.result);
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

/* Keeps wait->result, which --json prints. */
static int try_redundant(struct wait *wait)
{
    struct cli_result info = wait->result;
    int error;
    wait->result = (struct cli_result){0};
    error = call_once(wait, "cluster.ready");
    cli_result_close(&wait->result);
    wait->result = info;
    return error;
}

#define MOUNT_PROBE_MS 2000 /* for one try */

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
    struct replica_pack_reader map;
    int error = call_once(wait, "node.info");
    if (error != 0)
        return error;
    cli_result_reader(&wait->result, &map);
    cli_result_text(&map, "waiting", wait->lacks, sizeof wait->lacks);
    if (wait->lacks[0] != '\0')
        return REPLICA_E_UNAVAILABLE;
    if (mounted == NULL && cli_result_bool(&map, "mounting")) {
        snprintf(wait->lacks, sizeof wait->lacks, "the node is still mounting its volumes");
        return REPLICA_E_UNAVAILABLE;
    }
    if (cli_flag(wait->cli, "redundant"))
        error = try_redundant(wait);
    if (error == 0 && volume != NULL)
        error = try_volume(wait, volume);
    return error == 0 && mounted != NULL ? try_mounted(wait, mounted) : error;
}

int cli_verb_wait(struct cli *cli)
{
    struct wait wait = begin_wait(cli);
    int code = wait_for(&wait, look);
    if (code == 0 && cli->json)
        print_json(&wait.result);
    cli_result_close(&wait.result);
    return code;
}
