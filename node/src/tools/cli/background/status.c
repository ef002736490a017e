/* remora status */
#include "client/client.h"
#include "client/socket_path.h"
#include "platform/process/mount_table.h"
#include "replica/plural.h"
#include "tools/cli/background/beneath.h"
#include "tools/cli/background/commands.h"
#include "tools/cli/background/continuity.h"
#include "tools/cli/background/founding.h"
#include "tools/cli/background/left.h"
#include "tools/cli/background/process.h"
#include "tools/cli/background/release.h"
#include "tools/cli/background/service.h"
#include "tools/cli/background/status_cluster.h"
#include "tools/cli/background/status_health.h"
#include "tools/cli/background/status_losses.h"
#include "tools/cli/background/status_mounts.h"
#include "tools/cli/background/summary.h"
#include "tools/cli/background/survival.h"
#include "tools/cli/background/tokens.h"
#include "tools/cli/mount/notes.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ROW "%-11s"

static void print_topic(const char *heading, const struct background_topic *topic)
{
    const size_t shown = topic->n > BACKGROUND_SUMMARY_LINES ? BACKGROUND_SUMMARY_LINES - 1 : topic->n;

    if (topic->n == 0)
        printf(ROW "nothing\n", heading);
    for (size_t i = 0; i < shown; i++)
        printf(ROW "%s\n", i == 0 ? heading : "", topic->lines[i]);
    if (shown < topic->n)
        printf(ROW "and %zu more\n", "", topic->n - shown);
}

static void print_health(const struct background_summary *summary)
{
    const struct cli_value *info = summary->info;
    const unsigned long long members = cli_value_number(summary->cluster, "members");
    const size_t volumes = summary->volumes + summary->origins;

    printf(ROW "%s %s (release %s, process %llu)\n", "node", cli_value_label(info, "name"),
           summary->problems.n == 0 ? "is working" : "has problems; see `remora doctor`",
           cli_value_label(info, "version"), cli_value_number(info, "pid"));
    if (summary->problems.n > 0)
        print_topic("problems", &summary->problems);
    if (summary->warnings.n > 0)
        print_topic("warnings", &summary->warnings);

    printf(ROW "%llu %s online, %zu %s; this node is at %s\n", "cluster", members,
           replica_plural(members, "node", "nodes"), volumes, replica_plural(volumes, "volume", "volumes"),
           cli_value_label(info, "endpoint"));
}

/* A run's mount is always private. Any other one may have been unmounted here, while a job keeps its copy. */
static bool is_only_elsewhere(const struct mount_table *table, const struct cli_value *mount)
{
    const dev_t device = (dev_t)cli_value_number(mount, "device");

    return !cli_value_bool(mount, "lent") && device != 0 && !mount_table_has_device(table, device);
}

static void print_mounted(const struct background_summary *summary)
{
    struct background_topic topic = {0};
    struct mount_table table;

    const bool has_table = mount_table_read(0, &table);
    CLI_EACH (mount, summary->mounts, "mounts") {
        const struct cli_value *origin = cli_value_get(mount, "origin");
        const char *source =
            origin != NULL ? cli_value_label(origin, "url") : cli_value_label(mount, "volume");
        const char *version = cli_value_label(mount, "at");
        const bool is_elsewhere = has_table && is_only_elsewhere(&table, mount);

        background_summary_add(&topic, "%s%s%s at %s%s%s", source, version[0] != '\0' ? "@" : "", version,
                               cli_value_label(mount, "path"),
                               cli_value_bool(mount, "read_only") ? " (read-only)" : "",
                               is_elsewhere ? ", only in another mount namespace" : "");
    }

    mount_table_close(&table);
    print_topic("mounted", &topic);
}

static void print_survival(const struct background_summary *summary)
{
    struct background_topic topic = {0};

    background_survival_describe(summary, &topic);
    print_topic("survives", &topic);
    if (summary->stale_tokens.n > 0)
        print_topic("tokens", &summary->stale_tokens);
}

/* Installing a release does not restart the node, so its fixes would seem to apply while they do not. */
static void note_other_release(const struct cli *cli, const struct background_summary *summary,
                               struct background_topic *notes)
{
    struct background_release_note note;

    if (background_release_compare(cli, summary->info, summary->is_managed, &note))
        background_summary_add(notes, "%s; %s", note.text, note.advice);
}

/* Nothing can repair these losses, so they do not make the node count as unhealthy. */
static void print_losses(const struct cli_value *losses)
{
    struct background_topic topic = {0};

    background_status_losses_describe(losses, &topic);
    if (topic.n > 0)
        print_topic("destroyed", &topic);
}

static void print_screen(struct cli *cli, const struct background_state *state,
                         const struct background_summary *summary, const char *log)
{
    struct background_topic notes = {0};

    if (summary->is_managed)
        note_other_release(cli, summary, &notes);
    if (log != NULL)
        background_continuity_add_notes(state, &notes);
    background_status_mounts_gather(cli, summary->mounts, &notes);

    print_health(summary);
    print_losses(summary->losses);
    print_mounted(summary);
    if (notes.n > 0)
        print_topic("notes", &notes);
    print_topic("only here", &summary->only_here);
    print_survival(summary);

    printf(ROW "%s\n", "data", cli_value_label(summary->info, "data"));
    if (log != NULL)
        printf(ROW "%s\n", "log", log);
}

static void print_for_scripts(struct cli *cli, struct background_summary *summary, const char *log)
{
    const struct cli_value *info = summary->info;
    struct cli_value *conflicts = cli_notes_fetch_conflicts(cli);
    char *problems[BACKGROUND_SUMMARY_LINES];
    size_t n = 0;

    for (; n < summary->problems.n && n < BACKGROUND_SUMMARY_LINES; n++)
        problems[n] = summary->problems.lines[n];

    cli_print_json(cli,
                   FIELDS(field_bool("working", n == 0), field_texts("problems", problems, n),
                          cli_value_field("health", cli_value_get(summary->health, "problems")),
                          cli_value_pick(info, "name"), cli_value_pick(info, "version"),
                          cli_value_pick(info, "pid"), cli_value_pick(info, "endpoint"),
                          cli_value_pick(info, "data"), field_text("socket", cli->remora->path),
                          field_text("log", log), cli_value_pick(summary->cluster, "members"),
                          cli_value_pick(summary->mounts, "mounts"),
                          cli_value_pick(summary->losses, "losses"), cli_value_pick(conflicts, "conflicts"),
                          field_uint("stale_tokens", summary->stale_tokens.n),
                          field_uint("uncommitted", summary->uncommitted),
                          field_uint("local_volumes", summary->local_volumes),
                          field_uint("bucket_volumes", summary->bucket_volumes),
                          field_or_nil(summary->weakest != NULL, field_uint("survives", summary->failures))));
    cli_value_destroy(&conflicts);
}

static int explain_absence(const char *socket, pid_t background, const char *log)
{
    struct remora *remora = NULL;
    char *message = NULL;

    const int error = remora_connect(socket, 0, &remora, &message);
    const int code = error != 0 ? cli_exit_of(error) : CLI_UNAVAILABLE;
    cli_fail(code, "%s", message != NULL ? message : "the node is starting; try again");
    remora_close(&remora);
    free(message);

    /* A node that was stopping has ended during the wait for its socket. */
    if (background != 0 && !background_process_await_exit(background, 0))
        return cli_fail(code, "the background node is running as process %d; see %s", (int)background, log);
    if (access(log, F_OK) == 0)
        return cli_fail(code, "the log of the last node is %s", log);
    return code;
}

static int show_status(struct cli *cli, const struct background_state *state)
{
    const struct background_path log = background_state_log(state);
    const char *socket = background_state_socket(state, cli);
    const pid_t background = background_state_find_node(state);
    struct background_objection objection;

    /* Only a node that is known to exist is worth waiting for. */
    const int wait_ms = (int)cli_number(cli, "timeout", background != 0 ? CLI_CONNECT_MS : 0);
    const pid_t pid = background_process_connect(cli, socket, wait_ms);
    if (cli->remora == NULL)
        background_beneath_warn(&state->remembered);
    if (cli->remora == NULL && background_founding_explain_absence(state, socket, &objection))
        return background_founding_fail(cli_fail(CLI_UNAVAILABLE, "no node of this user is running"),
                                        &objection);
    if (cli->remora == NULL)
        return explain_absence(socket, background, log.text);

    const char *own_log = pid != 0 && pid == background ? log.text : NULL;
    const bool is_of_service = socket_path_is_shared(cli->remora->path) && socket_path_has_service();
    struct background_summary summary = {.is_managed = own_log != NULL || is_of_service};
    int code = background_summary_gather(cli, &summary);
    if (code == 0)
        code = background_status_health_gather(cli, &summary);
    if (code == 0)
        background_tokens_check(cli, state, &summary);
    if (code == 0)
        background_beneath_add(cli, &summary);
    if (code == 0)
        background_left_add_lines(cli, &summary);

    if (code == 0 && cli->json)
        print_for_scripts(cli, &summary, state->is_service ? NULL : own_log);
    else if (code == 0)
        print_screen(cli, state, &summary, own_log);

    background_summary_close(&summary);
    if (code != 0)
        return code;
    return summary.problems.n == 0 ? CLI_DONE : CLI_FAILED;
}

int cli_verb_status(struct cli *cli)
{
    struct background_state state;

    if (cli_flag(cli, "cluster") || cli_flag(cli, "metrics"))
        return background_status_cluster(cli);

    int code = background_state_read(&state, background_service_choose_owner(cli));
    if (code == 0)
        code = show_status(cli, &state);

    background_state_close(&state);
    return code;
}
