/* remora doctor: asks the node what is wrong with it; in place of one that does not answer it looks for
 * itself. */
#include "tools/cli/cli.h"
#include "tools/cli/output/json.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define TEXT         1024
#define READ_SIZE    4096
#define FINDINGS_MAX 1000

/* In the node's program, which has what this one is kept free of. The options that the node is started with
 * stand behind "--". */
static void become_doctor(const struct cli *cli, const char *why, int out)
{
    char remora[] = "remora", verb[] = "doctor";
    char **arguments = calloc(cli->args.words_n + 4, sizeof *arguments);
    if (arguments == NULL || dup2(out, STDOUT_FILENO) < 0)
        _exit(cli_no_memory());
    arguments[0] = remora;
    arguments[1] = verb;
    arguments[2] = (char *)(uintptr_t)why; /* exec copies them */
    for (size_t i = 0; i < cli->args.words_n; i++)
        arguments[3 + i] = (char *)(uintptr_t)cli->args.words[i];
    _exit(cli_become_node(arguments));
}

static void read_all(int in, struct replica_buffer *out)
{
    uint8_t *room;
    ssize_t n;
    while ((room = replica_buffer_reserve(out, READ_SIZE)) != NULL && (n = read(in, room, READ_SIZE)) > 0)
        out->size += (size_t)n;
}

static int look_for_it(const struct cli *cli, const char *why, struct replica_buffer *findings)
{
    int ends[2], status = 0;
    pid_t child;
    if (pipe2(ends, O_CLOEXEC) != 0)
        return cli_fail(CLI_FAILED, "%s", strerror(errno));
    child = fork();
    if (child == 0)
        become_doctor(cli, why, ends[1]);
    close(ends[1]);
    if (child > 0)
        read_all(ends[0], findings);
    close(ends[0]);
    if (child < 0 || waitpid(child, &status, 0) != child || !WIFEXITED(status))
        return cli_fail(CLI_FAILED, "cannot run remora-node; reinstall Remora");
    return WEXITSTATUS(status);
}

/* Returns whether it is wrong. */
static bool print_finding(const struct cli *cli, const struct replica_pack_reader *finding)
{
    char check[64], state[16], text[TEXT], advice[TEXT];
    bool wrong;
    cli_result_text(finding, "check", check, sizeof check);
    cli_result_text(finding, "state", state, sizeof state);
    cli_result_text(finding, "text", text, sizeof text);
    cli_result_text(finding, "advice", advice, sizeof advice);
    wrong = strcmp(state, "wrong") == 0;
    if (cli->json || (cli->quiet && strcmp(state, "well") == 0))
        return wrong;
    printf("%-8s %-12s %s\n", wrong ? "WRONG" : state, check, text);
    if (advice[0] != '\0')
        printf("%-8s %-12s -> %s\n", "", "", advice);
    return wrong;
}

static int print(const struct cli *cli, struct replica_pack_reader findings, size_t n)
{
    struct cli_json json;
    int code = CLI_DONE;
    cli_json_init(&json, stdout);
    if (cli->json) {
        cli_json_begin(&json, '{');
        cli_json_key(&json, "findings");
        cli_json_begin(&json, '[');
    }
    for (size_t i = 0; i < n; i++) {
        struct replica_pack_reader finding = findings;
        if (print_finding(cli, &finding))
            code = CLI_FAILED;
        if (cli->json)
            cli_json_item(&json, &finding);
        replica_pack_skip(&findings);
    }
    if (cli->json) {
        cli_json_end(&json, ']');
        cli_json_end(&json, '}');
        cli_json_close(&json);
    }
    return code;
}

static int ask(struct cli *cli)
{
    struct replica_pack_reader map, findings;
    struct replica_buffer params;
    struct cli_result result;
    size_t n;
    int code;
    cli_connect_prepare(cli);
    replica_buffer_init(&params);
    replica_pack_map(&params, 0);
    code = cli_call(cli, "node.doctor", &params, NULL, &result);
    if (code == 0) {
        cli_result_reader(&result, &map);
        n = cli_result_array(&map, "findings", &findings);
        code = print(cli, findings, n);
    }
    cli_result_close(&result);
    return code;
}

int cli_verb_doctor(struct cli *cli)
{
    struct replica_pack_reader reader;
    struct replica_buffer findings;
    char *why = NULL;
    size_t n;
    int code;
    if (remora_connect(cli_text(cli, "socket"), 0, &cli->remora, &why) == 0)
        return ask(cli);
    replica_buffer_init(&findings);
    code = look_for_it(cli, why != NULL ? why : "out of memory", &findings);
    if (code == 0) {
        replica_pack_reader_init(&reader, findings.data, findings.size);
        replica_pack_read_array(&reader, FINDINGS_MAX, &n);
        code = reader.failed ? cli_fail(CLI_FAILED, "remora-node returned no report") : print(cli, reader, n);
    }
    replica_buffer_close(&findings);
    free(why);
    return code;
}
