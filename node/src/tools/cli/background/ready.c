#include "tools/cli/background/ready.h"

#include "client/clock.h"
#include "platform/process/advice.h"
#include "tools/cli/background/process.h"

#include <assert.h>
#include <poll.h>
#include <string.h>
#include <sys/wait.h>

/* The user starts the founders of a cluster one after the other, so the first must not wait for the rest. */
#define PEERS_MS  2000
#define JOIN_MS   10000 /* A node tries its addresses every second. */
#define LINE_SIZE 4096  /* of the log */

/* A node that cannot start prints the cause as its last line. */
static void read_last_line(const char *path, char ret_line[LINE_SIZE])
{
    static const char PREFIX[] = "remora node: ";
    char line[LINE_SIZE];

    ret_line[0] = '\0';
    FILE *log = fopen(path, "re");
    if (log == NULL)
        return;

    (void)fseek(log, -LINE_SIZE, SEEK_END); /* A shorter log is read from its start. */
    while (fgets(line, sizeof line, log) != NULL) {
        const char *text = line;
        if (strncmp(text, PREFIX, strlen(PREFIX)) == 0)
            text += strlen(PREFIX);
        snprintf(ret_line, LINE_SIZE, "%.*s", (int)strcspn(text, "\n"), text);
    }
    fclose(log);
}

/* The node's exit codes have the same meanings as those of commands. */
static int explain_exit(pid_t pid, const char *log)
{
    char line[LINE_SIZE];
    int status = 0;

    (void)waitpid(pid, &status, WNOHANG);
    if (WIFSIGNALED(status))
        return cli_fail(CLI_FAILED, "the node did not start: %s; see %s", strsignal(WTERMSIG(status)), log);
    if (WEXITSTATUS(status) == 0)
        return cli_fail(CLI_FAILED, "the node has stopped; see %s", log);

    read_last_line(log, line);
    return cli_fail(WEXITSTATUS(status), "the node did not start: %s", line);
}

/* Replaces *info with the node's answer, or with NULL. A node that reopens its store ends its connections. */
static void ask_for_info(struct cli *cli, const struct background_wait *wait, struct cli_value **info)
{
    cli_value_destroy(info);
    if (background_process_connect(cli, wait->socket, 0) == wait->pid)
        (void)cli_call_bare(cli->remora, "node.info", NULL, -1, info);
}

static bool has_peer(const struct cli *cli)
{
    struct cli_value *status = NULL;

    (void)cli_call_bare(cli->remora, "cluster.status", NULL, -1, &status);
    const bool is_found = cli_value_number(status, "members") > 1;
    cli_value_destroy(&status);
    return is_found;
}

static bool is_in_cluster(const struct cli *cli, const struct background_wait *wait,
                          const struct cli_value *info)
{
    if (!cli_value_has(info, "cluster") || cli_value_text(info, "waiting")[0] != '\0')
        return false;

    /* A store remembers its cluster, so only a peer proves that a new token is accepted. */
    return !wait->has_new_token || has_peer(cli);
}

static int explain_no_cluster(struct cli *cli, const struct background_wait *wait,
                              const struct cli_value *info)
{
    struct cli_value *status = NULL;
    const char *waiting = cli_value_text(info, "waiting");

    cli_fail(CLI_UNAVAILABLE, "the node has not joined its cluster: %s",
             waiting[0] != '\0' ? waiting : "no other node has answered");

    (void)cli_call_bare(cli->remora, "cluster.status", NULL, -1, &status);
    bool is_refused = false;
    CLI_EACH (refusal, status, "refused_by") {
        if (cli_value_text(refusal, "reason")[0] != '\0')
            is_refused = true;
        else
            cli_fail(CLI_UNAVAILABLE,
                     "%s has not answered: it is offline, is unreachable, or has another cluster key",
                     cli_value_text(refusal, "endpoint"));
    }
    cli_value_destroy(&status);

    /* A node that gives a reason is running and reachable. */
    if (is_refused)
        return CLI_UNAVAILABLE;

    cli_fail(CLI_UNAVAILABLE, "if the cluster is still starting, add `--timeout 15m` to wait for it");
    if (wait->has_new_token) {
        cli_fail(CLI_UNAVAILABLE, "if that storage node is gone or has a new address, `remora invite --renew "
                                  "TOKEN` on any machine of the cluster prints a new token");
        cli_fail(CLI_UNAVAILABLE, "if it is running, open its ports for this machine, or give it the address "
                                  "that this machine needs, with `remora invite --advertise HOST` there");
    } else {
        cli_fail(CLI_UNAVAILABLE, "otherwise, " NODE_ADVICE_SILENT_PEER);
    }
    return CLI_UNAVAILABLE;
}

/* How long to wait for a node in this state. `info` is NULL if it does not answer. */
static int64_t choose_timeout_ms(const struct cli *cli, const struct background_wait *wait,
                                 const struct cli_value *info)
{
    if (info == NULL)
        return cli->timeout_ms;
    if (cli_value_bool(info, "revoked"))
        return 0;
    if (is_in_cluster(cli, wait, info))
        return cli_value_bool(info, "mounting") ? cli->timeout_ms : 0;
    if (wait->must_join)
        return (int64_t)cli_number(cli, "timeout", JOIN_MS);
    return wait->needs_peers ? PEERS_MS : cli->timeout_ms;
}

static int judge_readiness(struct cli *cli, const struct background_wait *wait, const struct cli_value *info,
                           const char *log)
{
    if (background_process_await_exit(wait->pid, 0))
        return explain_exit(wait->pid, log);
    if (cli_interrupted())
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    if (info == NULL)
        return cli_fail(CLI_UNAVAILABLE,
                        "the node (process %d) does not answer; see %s. Raise --timeout if "
                        "it is still starting, or stop it with `remora down --force`",
                        (int)wait->pid, log);
    if (cli_value_bool(info, "revoked"))
        return cli_fail(CLI_DENIED,
                        "this token or credential was revoked or has expired; run `remora invite` on one of "
                        "its machines for a new one");
    if (wait->must_join && !is_in_cluster(cli, wait, info))
        return explain_no_cluster(cli, wait, info);

    if (cli_value_bool(info, "mounting"))
        cli_warn("the node has not made all of its mounts yet; `remora wait` waits for them");
    return 0;
}

int background_ready_await(struct cli *cli, const struct background_state *state,
                           const struct background_wait *wait)
{
    struct cli_value *info = NULL;
    int64_t since_ms = client_clock_now_ms();
    bool has_answered = false;

    assert(wait->pid > 0);

    while (!cli_interrupted() && !background_process_await_exit(wait->pid, 0)) {
        ask_for_info(cli, wait, &info);

        /* The time for opening the store does not count against the peers. */
        if (info != NULL && !has_answered) {
            has_answered = true;
            since_ms = client_clock_now_ms();
        }

        if (client_clock_now_ms() - since_ms >= choose_timeout_ms(cli, wait, info))
            break;
        poll(NULL, 0, BACKGROUND_POLL_MS);
    }

    const int code = judge_readiness(cli, wait, info, background_state_log(state).text);
    cli_value_destroy(&info);
    return code;
}
