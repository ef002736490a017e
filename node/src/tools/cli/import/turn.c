#include "tools/cli/import/turn.h"

#include "platform/process/loop.h"

#include <poll.h>

#define TTL_MS      10000
#define POLL_MS     500
#define GRACE_POLLS 6 /* A restarted voter has forgotten the lease. Its holder gets this long to renew it. */
#define LOG_LINE_MS 10000 /* between lines of progress where no bar can be drawn */

/* Holding */

static void describe_progress(void *context, struct replica_buffer *note)
{
    const struct import_turn *turn = context;
    field_pack(note, FIELDS(field_uint("done", turn->done), field_uint("total", turn->total)));
}

static int start_renewing(struct import_turn *turn)
{
    const int error = remora_connect(cli_text(turn->cli, "socket"), 0, &turn->connection, NULL);
    if (error != 0)
        return cli_fail(cli_exit_of(error),
                        "cannot open a second connection to the node; check that it is running");
    return holder_keep(&turn->holder, turn->connection) == 0 ? 0 : cli_no_memory();
}

void import_turn_end(struct import_turn *turn, const struct import_result *result)
{
    struct replica_buffer note = {0};
    if (result != NULL)
        import_report_pack(&note, result);
    else
        field_pack(&note, FIELDS(field_text("mismatch", turn->mismatch)));
    holder_release(&turn->holder, &note);
    remora_close(&turn->connection);
}

/* Waiting */

struct waiting {
    char node[HOLDER_NODE_TEXT]; /* the holder that the user was told of */
    uint64_t next_line_ms;
};

static void show_holder(struct cli *cli, struct waiting *waiting, const char *node,
                        const struct cli_value *note)
{
    const uint64_t done = cli_value_number(note, "done"), total = cli_value_number(note, "total");
    char done_text[CLI_SIZE_TEXT], total_text[CLI_SIZE_TEXT];
    if (strcmp(waiting->node, node) != 0) {
        strcpy(waiting->node, node);
        cli_progress_begin(&cli->progress, "waiting", total, cli->errors_on_terminal && !cli->quiet);
        cli_say(cli, "waiting for the same import on node %s", node);
    }
    if (cli->progress.done == 0)
        cli->progress.head_start = done;
    cli->progress.total = total;
    cli_progress_set(&cli->progress, done);
    if (cli->progress.shown || done == 0 || node_now_ms() < waiting->next_line_ms)
        return;
    waiting->next_line_ms = node_now_ms() + LOG_LINE_MS;
    cli_format_size(done, done_text);
    cli_format_size(total, total_text);
    cli_say(cli, "node %s has downloaded %s of %s", node, done_text,
            total > 0 ? total_text : "an unknown size");
}

/* Fails if the holder has found corrupt data, which each waiting import would otherwise download in turn. */
static int check_release(struct cli *cli, const char *node, const struct cli_value *note)
{
    const char *path = cli_value_label(note, "mismatch");
    return path[0] == '\0'
               ? 0
               : import_report_fail(cli, CLI_FAILED,
                                    "the import on node %s failed, because %s does not match its checksum",
                                    node, path);
}

/* The first call acquires, so a result counts only if its import was still running when this one began. */
static int wait_for_lease(struct import_turn *turn, struct cli_value **note, struct import_result *ret_result)
{
    struct cli *cli = turn->cli;
    struct waiting waiting = {0};
    unsigned free_polls = 0;
    int code = 0;
    for (bool acquires = true; code == 0 && (code = import_report_interrupt(cli)) == 0;) {
        struct holder_answer answer;
        const int error = holder_ask(&turn->holder, cli->remora, acquires, &answer);
        const bool is_free = answer.state == HOLDER_FREE;
        cli_format_tame(answer.node);
        cli_value_destroy(note);
        *note = cli_value_new(answer.note, answer.note_n);
        if (error != 0 && error != REPLICA_E_BUSY)
            return cli_call_fail(cli, error, NULL);
        if (answer.state == HOLDER_GRANTED)
            return start_renewing(turn);
        if (is_free && import_report_unpack(*note, answer.node, ret_result))
            return 0;
        free_polls = is_free ? free_polls + 1 : 0;
        acquires = is_free && (answer.node[0] != '\0' || free_polls > GRACE_POLLS);
        if (error == 0 && !is_free)
            show_holder(cli, &waiting, answer.node, *note);
        if (acquires)
            code = check_release(cli, answer.node, *note);
        else
            poll(NULL, 0, POLL_MS);
    }
    return code;
}

int import_turn_take(struct import_turn *turn, struct import_result *ret_result)
{
    struct cli_value *note = NULL;
    int code;
    turn->holder = (struct holder){.volume = turn->volume,
                                   .name = turn->name,
                                   .ttl_ms = TTL_MS,
                                   .locks = true,
                                   .describe = describe_progress,
                                   .context = turn};
    code = wait_for_lease(turn, &note, ret_result);
    cli_value_destroy(&note);
    cli_progress_begin(&turn->cli->progress, "import", 0, false);
    return code;
}
