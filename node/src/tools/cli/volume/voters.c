/* remora volume voters, remora cluster leave: both wait until the cluster has done it. */
#include "platform/process/loop.h"
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/view.h"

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
    return cli_fail(CLI_REFUSED,
                    "%s: a volume cannot have %llu storage nodes; use an odd number: 1, 3, 5, 7 or 9", option,
                    (unsigned long long)n);
}

static size_t count_names(const char *list)
{
    size_t n = 1;
    for (; *list != '\0'; list++)
        n += *list == ',';
    return n;
}

static int ask_voters(struct cli *cli, const char *set, struct cli_value **answer)
{
    const size_t n = set != NULL ? count_names(set) : 0;
    struct replica_buffer names = {0};
    int error;
    for (size_t i = 0; i < n; i++, set += strcspn(set, ",") + 1)
        replica_pack_str(&names, set, strcspn(set, ","));
    error = cli_call_try(
        cli, "volume.voters",
        FIELDS(field_text("name", cli->args.words[0]), field_if(n > 0, field_items("voters", &names, n))),
        answer);
    replica_buffer_close(&names);
    return error == 0 ? 0 : cli_call_fail(cli, error, cli->args.words[0]);
}

static void join_names(const struct cli_value *map, const char *key, char ret_text[TEXT])
{
    size_t at = 0;
    ret_text[0] = '\0';
    CLI_EACH (name, map, key)
        if (at < TEXT)
            at += (size_t)snprintf(ret_text + at, TEXT - at, "%s%s", at > 0 ? "," : "",
                                   cli_value_text(name, NULL));
}

/* In words, what a change is at; "": there is none. */
static void describe_change(const struct cli_value *map, char ret_text[TEXT])
{
    char next[TEXT];
    join_names(map, "next_voters", next);
    ret_text[0] = '\0';
    if (strcmp(cli_value_text(map, "phase"), "learning") == 0)
        snprintf(ret_text, TEXT, "changing to %.900s: the new storage nodes are copying the volume", next);
    else if (next[0] != '\0')
        snprintf(ret_text, TEXT, "changing to %.900s: the new storage nodes are taking over", next);
}

static void print_voters(const struct cli *cli, const struct cli_value *map)
{
    char voters[TEXT], change[TEXT];
    if (cli->json) {
        cli_print_answer(cli, map);
        return;
    }
    join_names(map, "voters", voters);
    describe_change(map, change);
    printf("%s%s%s\n", voters, change[0] != '\0' ? ", " : "", change);
}

/* The change that is followed has ended between two looks, and perhaps another one has begun. Whether it ended well is told by
 * who votes now. 0 or an exit code. */
static int judge(const char *voters, const char *before, const char *wanted)
{
    if (strcmp(voters, wanted) == 0)
        return 0;
    if (strcmp(voters, before) == 0)
        return cli_fail(CLI_FAILED, "the change was aborted, because the new storage nodes did not catch up; "
                                    "the volume stays where it was");
    return cli_fail(CLI_FAILED, "the storage nodes were changed again in the meantime, and are now %s",
                    voters);
}

static bool is_voter(const struct cli_value *change, const struct cli_value *name)
{
    CLI_EACH (voter, change, "voters")
        if (strcmp(cli_value_text(voter, NULL), cli_value_text(name, NULL)) == 0)
            return true;
    return false;
}

static bool is_online(const struct cli_value *members, const struct cli_value *name)
{
    CLI_EACH (member, members, "members")
        if (strcmp(cli_value_text(member, "name"), cli_value_text(name, NULL)) == 0 &&
            strcmp(cli_value_text(member, "state"), "alive") == 0)
            return true;
    return false;
}

/* Whether the new voters report the same progress as before. */
static bool have_copied_nothing(struct cli *cli, uint64_t *progress)
{
    struct cli_value *answer = NULL;
    const uint64_t before = *progress;
    const bool is_known = cli_call_try(cli, "volume.voters_progress",
                                       FIELDS(field_text("name", cli->args.words[0])), &answer) == 0 &&
                          cli_value_has(answer, "progress");
    *progress = is_known ? cli_value_number(answer, "progress") : UINT64_MAX;
    cli_value_destroy(&answer);
    return is_known && *progress == before;
}

static bool is_stalled(struct cli *cli, const struct cli_value *change, uint64_t *progress)
{
    struct cli_value *answer = NULL;
    bool stalled =
        cli_call_try(cli, "cluster.status", NULL, &answer) == 0 && !cli_value_has(answer, "leader");
    if (cli_call_try(cli, "cluster.members", NULL, &answer) == 0 && !cli_value_bool(answer, "more"))
        CLI_EACH (name, change, "next_voters")
            stalled = stalled || (!is_voter(change, name) && !is_online(answer, name));
    cli_value_destroy(&answer);
    return stalled || have_copied_nothing(cli, progress);
}

/* Waits until the change that has begun ends; *result is the last state. If this is interrupted, the cluster goes on with the
 * change. */
static int follow(struct cli *cli, struct cli_value **result)
{
    char told[TEXT] = "", change[TEXT], voters[TEXT], before[TEXT], wanted[TEXT];
    uint64_t epoch = 0, moved_ms = node_now_ms(), progress = UINT64_MAX;
    for (int code = 0;; code = ask_voters(cli, NULL, result)) {
        const struct cli_value *map = *result;
        if (code != 0)
            return code;
        describe_change(map, change);
        join_names(map, "voters", voters);
        if (epoch != 0 && cli_value_number(map, "epoch") != epoch)
            return judge(voters, before, wanted);
        if (change[0] == '\0')
            return 0;
        epoch = cli_value_number(map, "epoch");
        memcpy(before, voters, sizeof before);
        join_names(map, "next_voters", wanted);
        tell(cli, told, change);
        if (!is_stalled(cli, map, &progress))
            moved_ms = node_now_ms();
        if (node_now_ms() > moved_ms + cli->timeout_ms)
            return cli_fail(
                CLI_UNAVAILABLE,
                "the change is stalled, because a new storage node is offline or copies nothing, or the "
                "control log has no leader; the cluster finishes or aborts it in the background");
        if (!pause_a_little())
            return cli_fail(CLI_INTERRUPTED, "interrupted; the change continues in the background");
    }
}

int cli_verb_volume_voters(struct cli *cli)
{
    const char *set = cli_text(cli, "set");
    struct cli_value *result = NULL;
    int code = set != NULL ? cli_voters_check("--set", count_names(set)) : 0;
    if (code == 0)
        code = cli_connect(cli);
    if (code == 0)
        code = ask_voters(cli, set, &result);
    if (code == 0 && set != NULL)
        code = follow(cli, &result);
    if (code == 0)
        print_voters(cli, result);
    cli_value_destroy(&result);
    return code;
}

/* cluster leave */

/* Asks once more. *ret_waiting: "" if this node has left; *ret_stuck: it waits for one that is not here. */
static int ask_to_leave(struct cli *cli, char ret_waiting[TEXT], bool *ret_stuck)
{
    struct cli_value *answer = NULL;
    const int code = cli_call_method(cli, "cluster.leave", NULL, &answer);
    snprintf(ret_waiting, TEXT, "%s", cli_value_text(answer, "waiting"));
    *ret_stuck = cli_value_bool(answer, "stuck");
    if (ret_waiting[0] == '\0')
        cli_print_answer(cli, answer);
    cli_value_destroy(&answer);
    return code;
}

/* A node that stops commits only its automatic views. */
static void warn_of_changes(void *context, const struct cli_value *view)
{
    const unsigned long long dirty = cli_value_number(view, "dirty");
    (void)context;
    if (dirty > 0 && (!cli_value_bool(view, "auto") || cli_value_bool(view, "held")))
        cli_warn("%llu uncommitted %s of volume %s (%s) will stay only in this node's store; to keep them, "
                 "start the node again and commit them before you delete the store",
                 dirty, replica_plural(dirty, "change", "changes"), cli_value_label(view, "volume"),
                 cli_value_label(view, "label"));
}

int cli_verb_cluster_leave(struct cli *cli)
{
    char told[TEXT] = "", waiting[TEXT] = "";
    uint32_t stuck_ms = 0;
    bool stuck = false;
    int code = cli_connect(cli);
    if (code == 0) /* If this fails, so does the next call, which reports it. */
        (void)cli_view_each(cli, &(struct cli_view_query){0}, warn_of_changes, NULL);
    while (code == 0 && (code = ask_to_leave(cli, waiting, &stuck)) == 0) {
        if (waiting[0] == '\0') {
            cli_say(cli, "this node has left the cluster and is stopping");
            return 0;
        }
        tell(cli, told, waiting);
        stuck_ms = stuck ? stuck_ms + POLL_MS : 0;
        if (stuck_ms > cli->timeout_ms)
            return cli_fail(CLI_UNAVAILABLE,
                            "this node cannot leave, and stays in the cluster: %s. `remora invite --storage` "
                            "prints the line that adds a storage node",
                            waiting);
        if (!pause_a_little())
            return cli_fail(
                CLI_INTERRUPTED,
                "interrupted; this node stays in the cluster, without the volumes that have already moved");
    }
    return code;
}
