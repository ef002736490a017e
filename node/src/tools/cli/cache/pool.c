#include "tools/cli/cache/pool.h"

#include "platform/process/loop.h"
#include "replica/number.h"
#include "replica/plural.h"
#include "tools/cli/cache/warm.h"

#include <string.h>
#include <unistd.h>

/* The delay between polls doubles, because each one asks all nodes of the pool. */
#define POLL_MS     100
#define POLL_MS_MAX 1000

#define REPORT_MS 30000 /* between lists of the nodes that are not ready, during a long wait */
#define NAMED_MAX 10    /* nodes of each state; --json has all */

/* The states of nodes that are not ready, in the order in which they are listed. */
static const struct {
    const char *state, *text;
} STATES[] = {
    {"full", "is full"},
    {"refused", "is refused"},
    {"stalled", "is stalled"},
    {"fetching", "is fetching"},
    {"behind", "has not heard of the pin yet"},
    {"silent", "does not answer"},
    {"offline", "is offline"},
    {"too_old", "runs a release that has no pools"},
};

struct pool_wait {
    const char *pool;
    bool has_minimum; /* Then the other nodes may fail. */
    uint64_t minimum;
    uint64_t ready;
    uint64_t progress_ms; /* when a node was last fetching, or became ready */
    uint64_t reported_ms;
};

static unsigned long long count_nodes(const struct cli_value *poll, const char *state)
{
    return cli_value_number(cli_value_get(poll, "counts"), state);
}

/* The nodes of the pool that are not offline. */
static unsigned long long count_live(const struct cli_value *poll)
{
    return count_nodes(poll, "ready") + count_nodes(poll, "fetching") + count_nodes(poll, "behind") +
           count_nodes(poll, "stalled") + count_nodes(poll, "full") + count_nodes(poll, "refused") +
           count_nodes(poll, "silent");
}

static void name_node(const struct cli_value *node, const char *text)
{
    const char *name = cli_value_label(node, "name"), *problem = cli_value_label(node, "problem");
    const uint64_t bytes = cli_value_number(node, "bytes");

    if (problem[0] != '\0')
        cli_warn("%s %s: %s", name, text, problem);
    else if (bytes > 0)
        cli_warn("%s %s: %s of %s", name, text, CLI_SIZE(cli_value_number(node, "present")), CLI_SIZE(bytes));
    else
        cli_warn("%s %s", name, text);
}

static void name_unready_nodes(const struct cli_value *poll)
{
    for (size_t i = 0; i < sizeof STATES / sizeof *STATES; i++) {
        const unsigned long long all = count_nodes(poll, STATES[i].state);
        size_t named = 0;

        CLI_EACH (node, poll, "nodes")
            if (named < NAMED_MAX && strcmp(cli_value_text(node, "state"), STATES[i].state) == 0) {
                name_node(node, STATES[i].text);
                named++;
            }
        if (all > named)
            cli_warn("%llu more with the state %s; --json lists all nodes", all - named, STATES[i].state);
    }
}

/* Returns the exit code, or -1 if waiting can still help. _wait in remora/pools.py has the same rules. */
static int judge(const struct cli *cli, struct pool_wait *wait, const struct cli_value *poll)
{
    const uint64_t now_ms = node_now_ms(), ready = count_nodes(poll, "ready");
    const uint64_t busy = count_nodes(poll, "fetching") + count_nodes(poll, "behind");
    const uint64_t hopeless = count_nodes(poll, "full") + count_nodes(poll, "refused");
    const bool suffices = ready >= wait->minimum && (wait->has_minimum || ready == count_live(poll));

    /* A node that gets no data reports that it is stalled, so one that is fetching makes progress. */
    if (ready > wait->ready || count_nodes(poll, "fetching") > 0)
        wait->progress_ms = now_ms;
    wait->ready = ready;

    /* Even with enough nodes it waits for those that are fetching, because the deploy will reach them too. */
    if (suffices && busy == 0)
        return 0;
    if (cli_interrupted())
        return CLI_INTERRUPTED;

    /* With a minimum, nodes that join later can make up for these. */
    if (!wait->has_minimum && hopeless > 0 && busy == 0)
        return CLI_FAILED;

    if (now_ms < wait->progress_ms + cli->timeout_ms)
        return -1;
    if (suffices)
        return 0;
    return hopeless + count_nodes(poll, "stalled") > 0 ? CLI_FAILED : CLI_UNAVAILABLE;
}

static int tell_outcome(const struct cli *cli, const struct pool_wait *wait, const struct cli_value *poll,
                        int code)
{
    const unsigned long long ready = count_nodes(poll, "ready"), live = count_live(poll);

    if (code != 0 || !cli->quiet)
        name_unready_nodes(poll);

    if (code == 0) {
        cli_say(cli, "pool %s: %llu of %llu %s ready", wait->pool, ready, live,
                replica_plural(live, "node is", "nodes are"));
        return 0;
    }
    if (live == 0)
        return cli_fail(code, "the pin is stored, but no live node was started with --pool %s", wait->pool);
    if (wait->has_minimum)
        return cli_fail(code, "the pin is stored, but --min-nodes is %llu, and %llu %s of pool %s %s ready",
                        (unsigned long long)wait->minimum, ready, replica_plural(ready, "node", "nodes"),
                        wait->pool, replica_plural(ready, "is", "are"));
    return cli_fail(code, "the pin is stored, but %llu of %llu %s of pool %s %s not ready", live - ready,
                    live, replica_plural(live, "node", "nodes"), wait->pool,
                    replica_plural(live - ready, "is", "are"));
}

static void show_progress(struct cli *cli, struct pool_wait *wait, const struct cli_value *poll)
{
    const uint64_t now_ms = node_now_ms();
    char label[64];

    if (now_ms >= wait->reported_ms + REPORT_MS && !cli->quiet && !cli->json) {
        wait->reported_ms = now_ms;
        name_unready_nodes(poll);
    }

    /* The bar borrows its label only while it is drawn. */
    snprintf(label, sizeof label, "%llu of %llu nodes ready", count_nodes(poll, "ready"), count_live(poll));
    cli->progress.verb = label;
    cli->progress.total = cli_value_number(poll, "bytes");
    cli_progress_set(&cli->progress, cli_value_number(poll, "present"));
    cli->progress.verb = "";
}

static int wait_for_pool(struct cli *cli, const char *pool)
{
    struct pool_wait wait = {.pool = pool,
                             .has_minimum = cli_flag(cli, "min-nodes"),
                             .minimum = cli_number(cli, "min-nodes", 1),
                             .progress_ms = node_now_ms(),
                             .reported_ms = node_now_ms()};
    struct cli_value *poll = NULL;
    int code;

    cli_progress_begin(&cli->progress, "", 0, cli->errors_on_terminal && !cli->quiet);
    for (uint64_t delay_ms = POLL_MS;; delay_ms = replica_min(2 * delay_ms, POLL_MS_MAX)) {
        code = cli_warm_ask(cli, "pool.status", FIELDS(field_text("pool", pool)), &poll);
        if (code != 0)
            break;

        code = judge(cli, &wait, poll);
        if (code >= 0) {
            code = tell_outcome(cli, &wait, poll, code);
            break;
        }

        show_progress(cli, &wait, poll);
        usleep((useconds_t)delay_ms * 1000);
    }

    cli_print_answer(cli, poll);
    cli_value_destroy(&poll);
    return code;
}

static void tell_pinned(const struct cli *cli, const struct cli_value *answer)
{
    const unsigned long long nodes = cli_value_number(answer, "nodes");
    const char *pool = cli_text(cli, "pool");

    if (nodes == 0)
        cli_warn("pinned, but no live node was started with --pool %s; nodes that join the pool will fetch "
                 "the files",
                 pool);
    else
        cli_say(cli, "pinned; %llu %s of pool %s will fetch the files, and --wait waits for that", nodes,
                replica_plural(nodes, "node", "nodes"), pool);
}

int cli_pool_pin(struct cli *cli)
{
    const char *pool = cli_text(cli, "pool");
    const struct field *options = FIELDS(field_text("pool", pool));

    if (!cli_flag(cli, "wait") && !cli_flag(cli, "min-nodes"))
        return cli_warm_call(cli, "pool.pin", options, tell_pinned);

    const int code = cli_warm_ask(cli, "pool.pin", options, NULL);
    return code != 0 ? code : wait_for_pool(cli, pool);
}
