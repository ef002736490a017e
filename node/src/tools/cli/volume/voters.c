/* remora volume voters, remora cluster leave: both wait until the cluster has done it. */
#include "tools/cli/cli.h"
#include "tools/cli/output/json.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#define VOTERS_MAX 9
#define TEXT       1024 /* nine names of 63 bytes, and words */
#define POLL_MS    250  /* between two looks */

/* False: interrupted. */
static bool pause_a_little(void)
{
    poll(NULL, 0, POLL_MS);
    return !cli_interrupted();
}

/* What is new of what is waited for. */
static void tell(const struct cli *cli, char told[TEXT], const char *text)
{
    if (strcmp(told, text) == 0)
        return;
    snprintf(told, TEXT, "%s", text);
    if (text[0] != '\0')
        cli_say(cli, "%s", text);
}

/* volume voters */

int cli_voters_check(const char *option, uint64_t n)
{
    if (n % 2 == 1 && n <= VOTERS_MAX)
        return 0;
    return cli_fail(CLI_REFUSED, "%s: a volume cannot have %llu voters; use an odd number: 1, 3, 5, 7 or 9",
                    option, (unsigned long long)n);
}

static size_t count_names(const char *list)
{
    size_t n = 1;
    for (; *list != '\0'; list++)
        n += *list == ',';
    return n;
}

static int ask_voters(struct cli *cli, const char *set, struct cli_result *ret_result)
{
    struct replica_buffer params;
    replica_buffer_init(&params);
    replica_pack_map(&params, set == NULL ? 1 : 2);
    replica_pack_cstr(&params, "name");
    replica_pack_cstr(&params, cli->args.words[0]);
    if (set != NULL) {
        size_t n = count_names(set);
        replica_pack_cstr(&params, "voters");
        replica_pack_array(&params, n);
        for (size_t i = 0; i < n; i++) {
            size_t size = strcspn(set, ",");
            replica_pack_str(&params, set, size);
            set += size + 1;
        }
    }
    return cli_call(cli, "volume.voters", &params, cli->args.words[0], ret_result);
}

static void join_names(const struct replica_pack_reader *map, const char *key, char ret_text[TEXT])
{
    struct replica_pack_reader reader;
    size_t n = cli_result_array(map, key, &reader), at = 0, size;
    const char *name;
    ret_text[0] = '\0';
    for (size_t i = 0; i < n && at < TEXT && replica_pack_read_str(&reader, TEXT, &name, &size) == 0; i++)
        at += (size_t)snprintf(ret_text + at, TEXT - at, "%s%.*s", i > 0 ? "," : "", (int)size, name);
}

/* In words, what a change is at; "": there is none. */
static void describe_change(const struct replica_pack_reader *map, char ret_text[TEXT])
{
    char phase[TEXT], next[TEXT];
    cli_result_text(map, "phase", phase, sizeof phase);
    join_names(map, "next_voters", next);
    ret_text[0] = '\0';
    if (strcmp(phase, "learning") == 0)
        snprintf(ret_text, TEXT, "changing to %.900s: the new voters are copying the volume", next);
    else if (next[0] != '\0')
        snprintf(ret_text, TEXT, "changing to %.900s: the new voters are taking over", next);
}

static void print_json(const struct cli_result *result)
{
    struct replica_pack_reader map;
    struct cli_json json;
    cli_result_reader(result, &map);
    cli_json_init(&json, stdout);
    cli_json_item(&json, &map);
    cli_json_close(&json);
}

static void print_voters(const struct cli *cli, const struct cli_result *result)
{
    struct replica_pack_reader map;
    char voters[TEXT], change[TEXT];
    if (cli->json) {
        print_json(result);
        return;
    }
    cli_result_reader(result, &map);
    join_names(&map, "voters", voters);
    describe_change(&map, change);
    printf("%s%s%s\n", voters, change[0] != '\0' ? ", " : "", change);
}

/* The change that is followed has ended between two looks, and perhaps another one has begun. Whether it ended well is told by
 * who votes now. 0 or an exit code. */
static int judge(const char *voters, const char *before, const char *wanted)
{
    if (strcmp(voters, wanted) == 0)
        return 0;
    if (strcmp(voters, before) == 0)
        return cli_fail(
            CLI_FAILED,
            "the change was aborted, because the new voters did not catch up; the voters are unchanged");
    return cli_fail(CLI_FAILED, "the voters were changed again in the meantime, and are now %s", voters);
}

/* Waits until the change that has begun ends; *result is the last state. If this is interrupted, the cluster goes on with the
 * change. */
static int follow(struct cli *cli, struct cli_result *result)
{
    char told[TEXT] = "", change[TEXT], voters[TEXT], before[TEXT], wanted[TEXT];
    uint64_t epoch = 0;
    for (int code = 0;; code = ask_voters(cli, NULL, result)) {
        struct replica_pack_reader map;
        if (code != 0)
            return code;
        cli_result_reader(result, &map);
        describe_change(&map, change);
        join_names(&map, "voters", voters);
        if (epoch != 0 && cli_result_number(&map, "epoch") != epoch)
            return judge(voters, before, wanted);
        if (change[0] == '\0')
            return 0;
        epoch = cli_result_number(&map, "epoch");
        memcpy(before, voters, sizeof before);
        join_names(&map, "next_voters", wanted);
        tell(cli, told, change);
        if (!pause_a_little())
            return cli_fail(CLI_INTERRUPTED, "interrupted; the change continues in the background");
        cli_result_close(result);
    }
}

int cli_verb_volume_voters(struct cli *cli)
{
    const char *set = cli_text(cli, "set");
    struct cli_result result = {0};
    int code = set != NULL ? cli_voters_check("--set", count_names(set)) : 0;
    if (code == 0)
        code = cli_connect(cli);
    if (code == 0)
        code = ask_voters(cli, set, &result);
    if (code == 0 && set != NULL)
        code = follow(cli, &result);
    if (code == 0)
        print_voters(cli, &result);
    cli_result_close(&result);
    return code;
}

/* cluster leave */

/* Asks once more. *ret_waiting: "" if this node has left; *ret_stuck: it waits for one that is not here. */
static int ask_to_leave(struct cli *cli, char ret_waiting[TEXT], bool *ret_stuck)
{
    struct cli_result result = {0};
    struct replica_pack_reader map;
    struct replica_buffer params;
    int code;
    replica_buffer_init(&params);
    replica_pack_map(&params, 0);
    code = cli_call(cli, "cluster.leave", &params, NULL, &result);
    if (code == 0) {
        cli_result_reader(&result, &map);
        cli_result_text(&map, "waiting", ret_waiting, TEXT);
        *ret_stuck = cli_result_bool(&map, "stuck");
        if (ret_waiting[0] == '\0' && cli->json)
            print_json(&result);
    }
    cli_result_close(&result);
    return code;
}

int cli_verb_cluster_leave(struct cli *cli)
{
    char told[TEXT] = "", waiting[TEXT] = "";
    uint32_t stuck_ms = 0;
    bool stuck = false;
    int code = cli_connect(cli);
    while (code == 0 && (code = ask_to_leave(cli, waiting, &stuck)) == 0) {
        if (waiting[0] == '\0') {
            cli_say(cli, "this node has left the cluster and is stopping");
            return 0;
        }
        tell(cli, told, waiting);
        stuck_ms = stuck ? stuck_ms + POLL_MS : 0;
        if (stuck_ms > cli->timeout_ms)
            return cli_fail(CLI_UNAVAILABLE, "this node cannot leave, and stays in the cluster: %s", waiting);
        if (!pause_a_little())
            return cli_fail(
                CLI_INTERRUPTED,
                "interrupted; this node stays in the cluster, without the replicas that have already moved");
    }
    return code;
}
