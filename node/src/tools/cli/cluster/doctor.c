/* remora doctor: asks the node what is wrong with it; in place of one that does not answer it looks for
 * itself. */
#include "client/client.h"
#include "platform/process/stall.h"
#include "tools/cli/background/founding.h"
#include "tools/cli/background/release.h"
#include "tools/cli/background/service.h"
#include "tools/cli/cluster/bug_report.h"
#include "tools/cli/run/enclosure.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define READ_SIZE    4096
#define FINDINGS_MAX 1000

/* What the local checks are told about the node that does not answer. */
struct absence {
    char *why;
    char advice[BACKGROUND_OBJECTION_LINES * CLI_MESSAGE_MAX];
    const struct background_options *remembered; /* of that node, or NULL */
};

/* In the node's program, which has what this one is kept free of. The options that the node is started with
 * stand behind "--", or else are those that `up` remembers. */
static void become_doctor(const struct cli *cli, struct absence *absence, int out)
{
    char remora[] = "remora", verb[] = "doctor", no_memory[] = "out of memory";
    char **arguments = calloc(cli->args.words_n + BACKGROUND_OPTIONS_MAX + 5, sizeof *arguments);
    size_t n = 0;
    if (arguments == NULL || dup2(out, STDOUT_FILENO) < 0)
        _exit(cli_no_memory());

    arguments[n++] = remora;
    arguments[n++] = verb;
    arguments[n++] = absence->advice;
    arguments[n++] = absence->why != NULL ? absence->why : no_memory;

    for (size_t i = 0; i < cli->args.words_n; i++)
        arguments[n++] = (char *)(uintptr_t)cli->args.words[i]; /* exec copies them */
    if (cli->args.words_n == 0 && absence->remembered != NULL)
        for (size_t i = 0; i < absence->remembered->n; i++)
            arguments[n++] = absence->remembered->flags[i];
    _exit(cli_become_node(arguments));
}

static void read_all(int in, struct replica_buffer *out)
{
    uint8_t *room;
    ssize_t n;
    while ((room = replica_buffer_reserve(out, READ_SIZE)) != NULL && (n = read(in, room, READ_SIZE)) > 0)
        out->size += (size_t)n;
}

static int look_for_it(const struct cli *cli, struct absence *absence, struct replica_buffer *findings)
{
    int ends[2], status = 0;
    pid_t child;
    if (pipe2(ends, O_CLOEXEC) != 0)
        return cli_fail(CLI_FAILED, "%s", strerror(errno));
    child = fork();
    if (child == 0)
        become_doctor(cli, absence, ends[1]);
    close(ends[1]);
    if (child > 0)
        read_all(ends[0], findings);
    close(ends[0]);
    if (child < 0 || waitpid(child, &status, 0) != child || !WIFEXITED(status))
        return cli_fail(CLI_FAILED, "cannot run remora-node; reinstall Remora");
    return WEXITSTATUS(status);
}

/* Returns whether it is wrong. */
static bool print_finding(const struct cli *cli, const struct cli_value *finding)
{
    const char *state = cli_value_text(finding, "state");
    const char *advice = cli_value_text(finding, "advice");
    const bool wrong = strcmp(state, "wrong") == 0;
    cli_print_answer(cli, finding);
    if (cli->json || (cli->quiet && strcmp(state, "well") == 0))
        return wrong;
    printf("%-8s %-12s %s\n", wrong ? "WRONG" : state, cli_value_text(finding, "check"),
           cli_value_text(finding, "text"));
    if (advice[0] != '\0')
        printf("%-8s %-12s -> %s\n", "", "", advice);
    return wrong;
}

/* The node cannot check this, because it may run as another user or in another container. NULL: there is no memory. */
static struct cli_value *check_run(void)
{
    struct obstacle obstacle = {.cause = "this user can mount volumes with `remora run`"};
    const bool is_possible = enclosure_is_possible(&obstacle);
    struct replica_buffer packed = {0};
    field_pack(&packed,
               FIELDS(field_text("check", "run"), field_text("state", is_possible ? "well" : "warning"),
                      field_text("text", obstacle.cause), field_text("advice", obstacle.advice)));
    struct cli_value *finding = packed.failed ? NULL : cli_value_new(packed.data, packed.size);
    replica_buffer_close(&packed);
    return finding;
}

/* The node does not know which command is asking. */
static void print_other_release(const struct cli *cli, const struct background_release_note *note)
{
    struct replica_buffer packed = {0};

    field_pack(&packed, FIELDS(field_text("check", "command"), field_text("state", "warning"),
                               field_text("text", note->text), field_text("advice", note->advice)));
    struct cli_value *finding = packed.failed ? NULL : cli_value_new(packed.data, packed.size);
    replica_buffer_close(&packed);

    if (finding != NULL)
        (void)print_finding(cli, finding);
    cli_value_destroy(&finding);
}

/* `other_release` is NULL unless a node has answered with another release. */
static int print(const struct cli *cli, const struct cli_value *findings,
                 const struct background_release_note *other_release)
{
    struct cli_value *run = check_run();
    int code = CLI_DONE;
    if (run == NULL)
        return cli_no_memory();
    cli_print_list(cli, NULL, "findings");
    CLI_EACH (finding, findings, NULL)
        if (print_finding(cli, finding))
            code = CLI_FAILED;
    if (other_release != NULL)
        print_other_release(cli, other_release);
    (void)print_finding(cli, run);
    cli_print_list_end(NULL);
    cli_value_destroy(&run);
    return code;
}

/* `code` is the verdict on the findings. Returns the exit code. */
static int report_if_asked(struct cli *cli, const struct background_state *state,
                           const struct cli_value *findings, bool node_answers, int code)
{
    if (!cli_flag(cli, "report"))
        return code;

    const int report_code = cli_bug_report_write(cli, state, findings, node_answers);
    return report_code != 0 ? report_code : code;
}

static enum stall_cause find_stall_cause(const struct cli *cli)
{
    struct ucred peer = {0};
    socklen_t size = sizeof peer;

    /* The id is 0 if the node runs in another container. */
    if (getsockopt(cli->remora->fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0 || peer.pid <= 0)
        return STALL_UNKNOWN;
    return stall_examine(peer.pid);
}

/* The exit code is that of all commands whose node hangs. */
static int print_stall(struct cli *cli, const struct background_state *state)
{
    static const struct {
        const char *check, *text, *advice;
    } FINDINGS[] = {
        [STALL_UNKNOWN] = {"node", "the node is running, but does not answer",
                           "look for the event `stalled` in its log, which tells whether its disk hangs"},
        [STALL_DISK] = {"disk", "the node does not answer, because it is waiting for a disk that hangs",
                        STALL_DISK_ADVICE},
        [STALL_STOPPED] = {"node", "the node does not answer, because its process has been stopped",
                           "send it SIGCONT, or detach the debugger"},
        [STALL_BUSY] = {"node", "the node does not answer, because it is busy or gets no CPU time",
                        "check the load and the free memory of this machine, or raise --timeout"},
    };
    const enum stall_cause cause = find_stall_cause(cli);
    struct replica_buffer packed = {0};

    replica_pack_array(&packed, 1);
    field_pack(&packed,
               FIELDS(field_text("check", FINDINGS[cause].check), field_text("state", "wrong"),
                      field_text("text", FINDINGS[cause].text), field_text("advice", FINDINGS[cause].advice),
                      field_text("redacted", FINDINGS[cause].text)));
    struct cli_value *findings = packed.failed ? NULL : cli_value_new(packed.data, packed.size);
    replica_buffer_close(&packed);
    if (findings == NULL)
        return cli_no_memory();

    (void)print(cli, findings, NULL);
    const int code = report_if_asked(cli, state, findings, false, CLI_UNAVAILABLE);
    cli_value_destroy(&findings);
    return code;
}

/* node.doctor can take long, but a node whose loop runs answers this at once. */
static bool is_stalled(struct cli *cli)
{
    const uint32_t timeout_ms = cli->remora->timeout_ms;

    if (!cli_flag(cli, "timeout"))
        remora_set_timeout(cli->remora, STALL_MS);
    const int error = cli_call_bare(cli->remora, "node.info", NULL, -1, NULL);
    remora_set_timeout(cli->remora, timeout_ms);

    /* A node that has exited has closed the connection. */
    return error == REPLICA_E_UNAVAILABLE && cli->remora->fd >= 0;
}

static bool has_other_release(struct cli *cli, const struct background_state *state,
                              struct background_release_note *ret_note)
{
    struct cli_value *info = NULL;

    if (cli_call_try(cli, "node.info", NULL, &info) != 0)
        return false;

    const bool is_own = (pid_t)cli_value_number(info, "pid") == background_state_find_node(state);
    const bool differs = background_release_compare(cli, info, is_own, ret_note);
    cli_value_destroy(&info);
    return differs;
}

static int ask(struct cli *cli, const struct background_state *state)
{
    struct background_release_note note;
    struct cli_value *answer = NULL;

    cli_connect_prepare(cli);
    if (is_stalled(cli))
        return print_stall(cli, state);

    /* The loop can also stall during the call, or the call can wait for a worker that hangs. */
    const int error = cli_call_try(cli, "node.doctor", NULL, &answer);
    if (error == REPLICA_E_UNAVAILABLE && cli->remora->fd >= 0)
        return print_stall(cli, state);
    if (error != 0)
        return cli_call_fail(cli, error, NULL);

    const bool differs = has_other_release(cli, state, &note);
    const struct cli_value *findings = cli_value_get(answer, "findings");
    const int code =
        report_if_asked(cli, state, findings, true, print(cli, findings, differs ? &note : NULL));
    cli_value_destroy(&answer);
    return code;
}

static void advise_on_absence(const struct background_state *state, const char *socket,
                              struct absence *absence)
{
    struct background_objection objection;

    if (!background_founding_explain_absence(state, socket, &objection)) {
        snprintf(absence->advice, sizeof absence->advice,
                 "start the node with `remora up`, or select another node with --socket");
        return;
    }

    for (size_t i = 0, used = 0; i < objection.n && used < sizeof absence->advice; i++)
        used += (size_t)snprintf(absence->advice + used, sizeof absence->advice - used, "%s%s",
                                 i > 0 ? "; " : "", objection.lines[i]);

    /* The library's text advises a bare `up`. */
    free(absence->why);
    absence->why = strdup("no node of this user is running");
}

static int print_local_checks(struct cli *cli, const struct background_state *state, struct absence *absence)
{
    struct replica_buffer findings = {0};

    int code = look_for_it(cli, absence, &findings);
    if (code == 0) {
        struct cli_value *report = cli_value_new(findings.data, findings.size);
        code = report != NULL && report->type == REPLICA_PACK_ARRAY && report->size <= FINDINGS_MAX
                   ? report_if_asked(cli, state, report, false, print(cli, report, NULL))
                   : cli_fail(CLI_FAILED, "remora-node returned no report");
        cli_value_destroy(&report);
    }
    replica_buffer_close(&findings);
    return code;
}

static int diagnose(struct cli *cli, const struct background_state *state)
{
    const char *socket = background_state_socket(state, cli);
    struct absence absence = {.why = NULL};

    if (remora_connect(socket, 0, &cli->remora, &absence.why) == 0)
        return ask(cli, state);

    if (background_state_is_meant(state, socket))
        absence.remembered = &state->remembered;
    advise_on_absence(state, socket, &absence);

    const int code = print_local_checks(cli, state, &absence);
    free(absence.why);
    return code;
}

int cli_verb_doctor(struct cli *cli)
{
    struct background_state state;

    if (cli_flag(cli, "with-names") && !cli_flag(cli, "report"))
        return cli_fail(CLI_REFUSED, "--with-names needs --report FILE");

    /* A state that cannot be read has said so, and the other checks are still of use. */
    (void)background_state_read(&state, background_service_choose_owner(cli));
    const int code = diagnose(cli, &state);
    background_state_close(&state);
    return code;
}
