/* `remora purge`: erases a path with all its versions, and reports which nodes have confirmed. */
#include "tools/cli/cli.h"

#include "platform/process/loop.h"
#include "replica/plural.h"

#include <inttypes.h>
#include <poll.h>
#include <string.h>

#define PURGE_POLL_MS     250 /* at first. Each poll asks all nodes, so the pauses grow. */
#define PURGE_POLL_MS_MAX 5000
#define PURGE_NOTICE_MS   15000  /* After this time, the command says that it is waiting. */
#define PURGE_WAIT_MS     600000 /* without --timeout: a large store takes minutes to rewrite */

/* Status */

static int ask_status(struct cli *cli, const char *volume, struct cli_value **answer)
{
    return cli_call_method(cli, "volume.purge_status", FIELDS(field_text("name", volume)), answer);
}

static void print_purge_status(FILE *out, const char *volume, const struct cli_value *status)
{
    const struct cli_value *bucket = cli_value_get(status, "bucket");
    const char *reason;
    if (cli_value_number(status, "time_ms") == 0) {
        fprintf(out, "%s: nothing has been purged\n", volume);
        return;
    }
    CLI_EACH (item, status, "nodes") {
        const char *node = cli_value_label(item, "node"), *state = cli_value_label(item, "state");
        reason = cli_value_label(item, "reason");
        if (strcmp(state, "unused") != 0)
            fprintf(out, "%s: node %s: %s%s%s\n", volume, node, state, reason[0] != '\0' ? ": " : "", reason);
    }
    reason = cli_value_label(bucket, "reason");
    if (bucket != NULL)
        fprintf(out, "%s: bucket: %s%s%s\n", volume,
                cli_value_bool(bucket, "clean") ? "clean" : "not clean yet", reason[0] != '\0' ? ": " : "",
                reason);
}

/* Returns 0 also if the time is over. */
static int await_volume(struct cli *cli, const char *volume, uint64_t until_ms, uint64_t *notice_ms)
{
    int pause_ms = PURGE_POLL_MS;
    for (bool is_running = true; is_running && node_now_ms() < until_ms;) {
        struct cli_value *status = NULL;
        const int code = ask_status(cli, volume, &status);
        is_running = code == 0 && cli_value_bool(status, "running");
        if (is_running && node_now_ms() >= *notice_ms && !cli->quiet && !cli->json) {
            cli_say(cli,
                    "waiting for the nodes, which `remora purge %s --status` lists; the purge continues if "
                    "you interrupt this command",
                    volume);
            *notice_ms = UINT64_MAX;
        }
        cli_value_destroy(&status);
        if (is_running)
            (void)poll(NULL, 0, pause_ms);
        if (pause_ms < PURGE_POLL_MS_MAX)
            pause_ms += pause_ms / 4;
        if (code != 0 || cli_interrupted())
            return code != 0 ? code : CLI_INTERRUPTED;
    }
    return 0;
}

/* The object "status" of --json, which maps volumes to their status. */
struct report {
    struct replica_buffer pairs;
    size_t n;
};

/* A node that has confirmed gives a reason only if it may still have the data. */
static bool has_reservation(const struct cli_value *status)
{
    CLI_EACH (item, status, "nodes")
        if (strcmp(cli_value_label(item, "state"), "confirmed") == 0 &&
            cli_value_label(item, "reason")[0] != '\0')
            return true;
    return false;
}

static int report_volume(struct cli *cli, const char *volume, struct report *report)
{
    struct cli_value *status = NULL;
    const int code = ask_status(cli, volume, &status);
    const bool is_complete = cli_value_bool(status, "complete");
    if (code == 0 && cli->json) {
        replica_pack_cstr(&report->pairs, volume);
        replica_buffer_append(&report->pairs, status->packed.data, status->packed.size);
        report->n++;
    } else if (code == 0 && (!cli->quiet || !is_complete || has_reservation(status))) {
        print_purge_status(stdout, volume, status);
    }
    cli_value_destroy(&status);
    fflush(stdout);
    if (code != 0 || is_complete)
        return code;
    return cli_fail(CLI_INDETERMINATE,
                    "the purge in %s is not complete yet; check it later with `remora purge %s --status`",
                    volume, volume);
}

/* Frees the report. purge may be NULL. */
static void print_report(const struct cli *cli, const struct cli_value *purge, struct report *report)
{
    cli_print_json(cli, FIELDS(cli_value_pick(purge, "versions"), cli_value_pick(purge, "bytes"),
                               cli_value_pick(purge, "shared"), cli_value_pick(purge, "shared_total"),
                               cli_value_pick(purge, "staying"), cli_value_pick(purge, "unsearched"),
                               cli_value_pick(purge, "volumes"), cli_value_pick(purge, "lost"),
                               field_pairs("status", &report->pairs, report->n)));
    replica_buffer_close(&report->pairs);
}

/* Data that volumes share goes with the last of them, and the others then check again. So there are two rounds. */
static int await_volumes(struct cli *cli, const struct cli_value *purge)
{
    const uint64_t until_ms = node_now_ms() + cli_number(cli, "timeout", PURGE_WAIT_MS);
    uint64_t notice_ms = node_now_ms() + PURGE_NOTICE_MS;
    int code = 0;
    for (int round = 0; round < 2; round++)
        CLI_EACH (name, purge, "volumes")
            if (code == 0)
                code = await_volume(cli, cli_value_text(name, NULL), until_ms, &notice_ms);
    return code;
}

static int report_volumes(struct cli *cli, const struct cli_value *purge)
{
    const struct cli_value *awaited = cli_flag(cli, "no-wait") ? NULL : purge;
    struct report report = {0};
    int code = await_volumes(cli, awaited);
    if (code != 0)
        return code;
    CLI_EACH (name, awaited, "volumes") {
        const int reported = report_volume(cli, cli_value_text(name, NULL), &report);
        code = code != 0 ? code : reported;
    }
    print_report(cli, purge, &report);
    return code;
}

/* Purging */

static void print_shared(const struct cli_value *purge)
{
    const size_t n = cli_value_count(purge, "shared");
    CLI_EACH (item, purge, "shared") {
        const char *tag = cli_value_label(item, "tag");
        printf("%s %s%s%s:/%s%s\n",
               cli_value_bool(item, "stays") ? "not purged, but may be a copy:" : "shared with",
               cli_value_label(item, "volume"), tag[0] != '\0' ? "@" : "", tag, cli_value_label(item, "path"),
               cli_value_bool(item, "current") ? "" : " (in its history)");
    }
    if (cli_value_number(purge, "shared_total") > n)
        printf("shared with %llu more\n", cli_value_number(purge, "shared_total") - n);
    fflush(stdout);
}

static void warn_unsearched(const struct cli_value *purge)
{
    CLI_EACH (item, purge, "unsearched") {
        cli_warn("volume %s was not fully searched for the data: %s", cli_value_label(item, "volume"),
                 cli_value_label(item, "reason"));
    }
}

static void print_purge(const struct cli *cli, const struct cli_value *purge, bool is_dry_run)
{
    const uint64_t versions = cli_value_number(purge, "versions");
    const char *path = cli->args.words[1];
    if (!cli->json && (!cli->quiet || is_dry_run)) {
        printf("%s %s:/%s: %" PRIu64 " %s, %s\n", is_dry_run ? "would purge" : "purging", cli->args.words[0],
               path + strspn(path, "/"), versions, replica_plural(versions, "version", "versions"),
               CLI_SIZE(cli_value_number(purge, "bytes")));
        print_shared(purge);
    }
    warn_unsearched(purge);
    if (cli_value_has(purge, "origin"))
        cli_warn("a purge does not change %s; delete the object there too, or the next refresh restores it",
                 cli_value_label(cli_value_get(purge, "origin"), "url"));
    CLI_EACH (item, purge, "lost") {
        const char *volume = cli_value_label(item, "volume");
        cli_warn("%s:/%s was written while the purge deleted the copy there; `remora log %s --lost` lists "
                 "that version: restore it, or purge the path if it is an edit of the copy",
                 volume, cli_value_label(item, "path"), volume);
    }
}

/* Returns 0 or an error of the API. */
static int call_purge(struct cli *cli, bool is_dry_run, struct cli_value **answer)
{
    return cli_call_try(
        cli, "volume.purge",
        FIELDS(field_text("name", cli->args.words[0]), field_text("path", cli->args.words[1]),
               field_bool("recursive", cli_flag(cli, "recursive")),
               field_bool("force", cli_flag(cli, "force")), field_bool("equal", cli_flag(cli, "equal")),
               field_bool("missing", cli_flag(cli, "missing")), field_bool("dry_run", is_dry_run)),
        answer);
}

static int check_coverage(const struct cli_value *purge)
{
    if (cli_value_count(purge, "unsearched") > 0)
        return cli_fail(
            CLI_INDETERMINATE,
            "the volumes that were not fully searched may still have the data; purge the path there too");
    if (cli_value_number(purge, "staying") > 0)
        return cli_fail(CLI_INDETERMINATE,
                        "files that may be copies were not purged; check them, and purge them by name");
    return 0;
}

static int purge_path(struct cli *cli)
{
    struct cli_value *purge = NULL;
    int code, error = call_purge(cli, cli_flag(cli, "dry-run"), &purge);
    const bool is_shared = error == REPLICA_E_EXISTS;
    if (is_shared)
        error = call_purge(cli, true, &purge);
    if (error != 0) {
        code = cli_call_fail(cli, error, NULL);
        return error == REPLICA_E_ISDIR ? CLI_REFUSED : code;
    }
    print_purge(cli, purge, is_shared || cli_flag(cli, "dry-run"));
    code = report_volumes(cli, purge);
    if (code == 0 && !is_shared && !cli_flag(cli, "dry-run"))
        code = check_coverage(purge);
    cli_value_destroy(&purge);
    return is_shared
               ? cli_fail(CLI_REFUSED,
                          "nothing was purged, because other paths share the data; --force purges them too")
               : code;
}

static int show_purge_status(struct cli *cli)
{
    struct report report = {0};
    const int code = report_volume(cli, cli->args.words[0], &report);
    print_report(cli, NULL, &report);
    return code;
}

int cli_verb_purge(struct cli *cli)
{
    const bool is_status = cli_flag(cli, "status");
    int code;
    if (is_status && cli->args.words_n > 1)
        return cli_fail(CLI_REFUSED, "--status takes no PATH, because it covers all purges of the volume");
    if (!is_status && cli->args.words_n < 2)
        return cli_fail(CLI_REFUSED, "PATH is missing; name the file to purge, or use --status");
    if (strchr(cli->args.words[0], '@') != NULL)
        return cli_fail(CLI_REFUSED,
                        "%s names a version, but a purge covers all versions; name only the volume",
                        cli->args.words[0]);
    code = cli_connect(cli);
    return code != 0 ? code : is_status ? show_purge_status(cli) : purge_path(cli);
}
