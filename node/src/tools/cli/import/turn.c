#include "tools/cli/import/turn.h"

#include "platform/process/loop.h"
#include "platform/process/thread.h"

#include <poll.h>
#include <sodium.h>

#define TTL_MS      10000
#define RENEW_S     1
#define POLL_MS     500
#define GRACE_POLLS 6 /* A restarted voter has forgotten the lease. Its holder gets this long to renew it. */
#define LOG_LINE_MS 10000 /* between lines of progress where no bar can be drawn */

struct lease_answer {
    struct cli_result result;
    bool is_granted, is_free;
    char node[IMPORT_NODE_TEXT];
    struct replica_pack_reader note; /* borrowed from result */
};

static void read_lease_answer(struct lease_answer *answer)
{
    struct replica_pack_reader map, value;
    const uint8_t *note = NULL;
    size_t note_n = 0;
    char state[sizeof "granted"];
    cli_result_reader(&answer->result, &map);
    cli_result_text(&map, "state", state, sizeof state);
    cli_result_label(&map, "node", answer->node, sizeof answer->node);
    answer->is_granted = strcmp(state, "granted") == 0;
    answer->is_free = strcmp(state, "free") == 0;
    if (cli_result_find(&map, "note", &value))
        (void)replica_pack_read_bin(&value, SIZE_MAX, &note, &note_n);
    replica_pack_reader_init(&answer->note, note, note_n);
}

/* note is taken, and may be NULL. Replaces *answer, and returns an error of remora.h. */
static int call_lease(const struct import_turn *turn, struct remora *connection, const char *method,
                      struct replica_buffer *note, struct lease_answer *answer)
{
    const char *const texts[] = {"name", turn->volume, "lease", turn->name, "owner", turn->owner};
    struct replica_buffer params = {0};
    int error = REPLICA_E_NOMEM;
    replica_pack_map(&params, 5 + (note != NULL));
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        replica_pack_cstr(&params, texts[i]);
    replica_pack_cstr(&params, "ttl_ms");
    replica_pack_uint(&params, TTL_MS);
    replica_pack_cstr(&params, "lock");
    replica_pack_bool(&params, connection != turn->connection);
    if (note != NULL) {
        replica_pack_cstr(&params, "note");
        replica_pack_bin(&params, note->data, note->failed ? 0 : note->size);
        replica_buffer_close(note);
    }
    cli_result_close(&answer->result);
    *answer = (struct lease_answer){0};
    if (!params.failed)
        error = remora_call(connection, method, params.data, params.size, NULL, 0, &answer->result.data,
                            &answer->result.size, NULL, NULL);
    if (error == 0)
        read_lease_answer(answer);
    replica_buffer_close(&params);
    return error;
}

/* Holding */

/* False: the thread should stop. */
static bool sleep_until_renewal(struct import_turn *turn)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += RENEW_S;
    return sem_clockwait(&turn->stop, CLOCK_MONOTONIC, &until) != 0;
}

static void *renew_lease(void *context)
{
    struct import_turn *turn = context;
    struct lease_answer answer = {0};
    while (sleep_until_renewal(turn)) {
        struct replica_buffer note = {0};
        replica_pack_map(&note, 2);
        replica_pack_cstr(&note, "done");
        replica_pack_uint(&note, turn->done);
        replica_pack_cstr(&note, "total");
        replica_pack_uint(&note, turn->total);
        (void)call_lease(turn, turn->connection, "lease.acquire", &note, &answer);
    }
    cli_result_close(&answer.result);
    return NULL;
}

static int start_renewing(struct import_turn *turn)
{
    const int error = remora_connect(cli_text(turn->cli, "socket"), 0, &turn->connection, NULL);
    if (error != 0)
        return cli_fail(cli_exit_of(error),
                        "cannot open a second connection to the node; check that it is running");
    sem_init(&turn->stop, 0, 0);
    turn->is_held = node_thread_start("lease", renew_lease, turn, &turn->renewer) == 0;
    if (turn->is_held)
        return 0;
    remora_close(&turn->connection);
    return cli_no_memory();
}

void import_turn_end(struct import_turn *turn, const struct import_result *result)
{
    struct lease_answer answer = {0};
    struct replica_buffer note = {0};
    if (!turn->is_held)
        return;
    sem_post(&turn->stop);
    pthread_join(turn->renewer, NULL);
    sem_destroy(&turn->stop);
    if (result != NULL) {
        import_report_pack(&note, result);
    } else {
        replica_pack_map(&note, 1);
        replica_pack_cstr(&note, "mismatch");
        replica_pack_cstr(&note, turn->mismatch);
    }
    (void)call_lease(turn, turn->connection, "lease.release", &note, &answer); /* Otherwise it expires. */
    cli_result_close(&answer.result);
    remora_close(&turn->connection);
    turn->is_held = false;
}

/* Waiting */

struct waiting {
    char node[IMPORT_NODE_TEXT]; /* the holder that the user was told of */
    uint64_t next_line_ms;
};

static void show_holder(struct cli *cli, struct waiting *waiting, const struct lease_answer *answer)
{
    const uint64_t done = cli_result_number(&answer->note, "done"),
                   total = cli_result_number(&answer->note, "total");
    char done_text[CLI_SIZE_TEXT], total_text[CLI_SIZE_TEXT];
    if (strcmp(waiting->node, answer->node) != 0) {
        strcpy(waiting->node, answer->node);
        cli_progress_begin(&cli->progress, "waiting", total, cli->errors_on_terminal && !cli->quiet);
        cli_say(cli, "waiting for the same import on node %s", answer->node);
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
    cli_say(cli, "node %s has downloaded %s of %s", answer->node, done_text,
            total > 0 ? total_text : "an unknown size");
}

/* Fails if the holder has found corrupt data, which each waiting import would otherwise download in turn. */
static int check_release(struct cli *cli, const struct lease_answer *answer)
{
    char path[IMPORT_SOURCE_TEXT];
    cli_result_label(&answer->note, "mismatch", path, sizeof path);
    return path[0] == '\0'
               ? 0
               : import_report_fail(cli, CLI_FAILED,
                                    "the import on node %s failed, because %s does not match its checksum",
                                    answer->node, path);
}

/* The first call acquires, so a result counts only if its import was still running when this one began. */
static int wait_for_lease(struct import_turn *turn, struct lease_answer *answer,
                          struct import_result *ret_result)
{
    struct cli *cli = turn->cli;
    struct waiting waiting = {0};
    unsigned free_polls = 0;
    int code = 0;
    for (bool acquires = true; code == 0 && (code = import_report_interrupt(cli)) == 0;) {
        const int error =
            call_lease(turn, cli->remora, acquires ? "lease.acquire" : "lease.query", NULL, answer);
        if (error != 0 && error != REPLICA_E_BUSY)
            return cli_call_fail(cli, error, NULL);
        if (answer->is_granted)
            return start_renewing(turn);
        if (answer->is_free && import_report_unpack(&answer->note, answer->node, ret_result))
            return 0;
        free_polls = answer->is_free ? free_polls + 1 : 0;
        acquires = answer->is_free && (answer->node[0] != '\0' || free_polls > GRACE_POLLS);
        if (error == 0 && !answer->is_free)
            show_holder(cli, &waiting, answer);
        if (acquires)
            code = check_release(cli, answer);
        else
            poll(NULL, 0, POLL_MS);
    }
    return code;
}

int import_turn_take(struct import_turn *turn, struct import_result *ret_result)
{
    struct lease_answer answer = {0};
    struct replica_id owner;
    int code;
    randombytes_buf(owner.bytes, sizeof owner.bytes);
    replica_id_format(&owner, turn->owner);
    code = wait_for_lease(turn, &answer, ret_result);
    cli_progress_begin(&turn->cli->progress, "import", 0, false);
    cli_result_close(&answer.result);
    return code;
}
