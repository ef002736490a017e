/* remora export. It walks the tree twice: first to check every name before any object is written, then to
 * upload. Both walks see the same snapshot. */
#include "client/json.h"
#include "tools/cli/export/uploader.h"
#include "tools/cli/mount/pending.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/ignore.h"
#include "tools/cli/paths/walk.h"
#include "tools/cli/view.h"

#include <inttypes.h>
#include <string.h>

struct export_job {
    struct cli *cli;
    struct cli_ignore ignore;
    struct cli_path source;
    struct remora_entry top; /* what source leads to */
    const char *url;
    struct object_store store;
    struct s3_bucket bucket;
    char prefix[S3_KEY_MAX + 2];   /* of all keys; without a final slash, it is the key of a single file */
    struct cli_uploader *uploader; /* NULL during the first walk */
    uint64_t bytes, left_out;
};

static bool is_utf8(const char *text)
{
    for (size_t left = strlen(text), n; left > 0; text += n, left -= n)
        if ((n = json_utf8_length((const uint8_t *)text, left)) == 0)
            return false;
    return true;
}

static bool is_folder(const char *prefix)
{
    return prefix[0] == '\0' || prefix[strlen(prefix) - 1] == '/';
}

/* Both walks meet the entry, and the first reports it. */
static void leave_out(struct export_job *job, const char *path, const struct remora_entry *entry)
{
    if (job->uploader != NULL)
        return;

    if (entry->kind == REMORA_SYMLINK)
        cli_warn("%s is skipped: its target %s leads to no file in the volume", path, entry->target);
    else
        cli_warn("%s is skipped: a device, socket or FIFO cannot be an object", path);
    job->left_out++;
}

static int export_file(struct export_job *job, const char *path, const struct remora_entry *entry,
                       const char *name)
{
    char key[S3_KEY_MAX + 1];
    if (entry->kind != REMORA_FILE) {
        leave_out(job, path, entry);
        return 0;
    }
    if (snprintf(key, sizeof key, "%s%s", job->prefix, name) > S3_KEY_MAX || !is_utf8(key))
        return cli_fail(CLI_REFUSED,
                        "an object key must be UTF-8 of at most %d bytes; rename or --exclude %s", S3_KEY_MAX,
                        path);
    if (job->uploader != NULL)
        return cli_uploader_add(job->uploader, path, entry, key);
    job->bytes += entry->size;
    return 0;
}

static const char *below_top(const struct export_job *job, const char *path)
{
    return job->top.path[0] == '\0' ? path : path + strlen(job->top.path) + 1;
}

static bool is_included(void *context, const char *path, const struct remora_entry *entry)
{
    const struct export_job *job = context;
    return !cli_ignore_matches(&job->ignore, NULL, below_top(job, path), entry->kind == REMORA_DIRECTORY);
}

/* A link that dangles, loops or leaves the volume stays a link, and is then left out. Every virtual environment has
 * one to its interpreter. The walk reports any other failure. */
static bool follows_link(void *context, const char *path, const struct remora_entry *link)
{
    const struct export_job *job = context;
    struct remora_entry target;

    if (!is_included(context, path, link))
        return false;

    const int rv = remora_resolve(job->cli->remora, &job->cli->view, path, &target);
    if (rv == 0)
        remora_entry_free(&target);
    return rv != REPLICA_E_NOTFOUND && rv != REPLICA_E_NOTDIR && rv != REPLICA_E_INVALID;
}

static int export_entry(void *context, enum cli_walk_when when, const char *path,
                        const struct remora_entry *entry)
{
    if (when == CLI_WALK_LEAVE)
        return 0;
    if (!is_included(context, path, entry))
        return CLI_WALK_PAST;
    return entry->kind == REMORA_DIRECTORY ? 0 : export_file(context, path, entry, below_top(context, path));
}

static int walk_source(struct export_job *job)
{
    if (job->top.kind == REMORA_DIRECTORY)
        return cli_walk_with(job->cli, job->top.path, export_entry,
                             (struct cli_walk_hooks){.follows = follows_link}, job);
    return export_file(job, job->top.path, &job->top,
                       is_folder(job->prefix) ? cli_path_last(job->source.text) : "");
}

static void report_export(const struct export_job *job, const struct cli_uploader_totals *totals)
{
    char written[CLI_COUNT_TEXT];
    cli_format_count(&totals->written, written);
    cli_say(job->cli, "%s to %s: %s; %" PRIu64 " unchanged",
            cli_flag(job->cli, "dry-run") ? "would export" : "exported", job->url, written,
            totals->unchanged);
    cli_print_json(job->cli,
                   FIELDS(field_text("url", job->url), field_uint("files", totals->written.files),
                          field_uint("bytes", totals->written.bytes),
                          field_uint("unchanged", totals->unchanged), field_uint("left_out", job->left_out)));
}

/* The prefix in which the volume keeps its own data must hold nothing else. This check is skipped where the node
 * cannot answer: without a quorum, and for a rescued copy. */
static int check_destination(const struct export_job *job)
{
    const char *source = job->cli->args.words[0], *own;
    struct cli_value *volume = NULL;
    char name[CLI_VIEW_TEXT];
    int code = 0;
    snprintf(name, sizeof name, "%.*s", (int)strcspn(source, "@:"), source);
    if (!cli_flag(job->cli, "local"))
        (void)cli_call_try(job->cli, "volume.info", FIELDS(field_text("name", name)), &volume);
    own = cli_value_text(cli_value_get(volume, "bucket"), "url");
    if (own[0] != '\0' && cli_path_is_within(job->url, own))
        code = cli_fail(CLI_REFUSED, "the volume keeps its own data in %s; export to another prefix", own);
    cli_value_destroy(&volume);
    return code;
}

static int run_export(struct export_job *job)
{
    struct cli *cli = job->cli;
    struct cli_uploader_totals totals;
    int code;
    if (job->top.kind == REMORA_DIRECTORY && !is_folder(job->prefix))
        strcat(job->prefix, "/");
    code = check_destination(job);
    if (code == 0)
        code = walk_source(job);
    if (code == 0)
        code = cli_uploader_new(cli, &job->store, &job->bucket, job->prefix, &job->uploader);
    if (code != 0)
        return code;
    cli_progress_begin(&cli->progress, "export", job->bytes,
                       cli->errors_on_terminal && !cli->quiet && !cli->json && !cli_flag(cli, "dry-run"));
    code = cli_uploader_finish(&job->uploader, walk_source(job), &totals);
    cli_progress_hide(&cli->progress);
    if (code != 0)
        return code;
    report_export(job, &totals);
    return job->left_out > 0 ? CLI_FAILED : CLI_DONE;
}

static int parse_export_words(struct export_job *job, char ret_volume[CLI_VIEW_TEXT])
{
    const char *const *words = job->cli->args.words, *prefix, *path;
    struct s3_error error;
    job->url = words[job->cli->args.words_n - 1];
    if (strstr(job->url, "://") == NULL)
        return cli_fail(CLI_REFUSED,
                        "the destination must be " OBJECT_STORE_FORMS "; `remora get` writes local files");
    if (object_store_parse(job->url, &job->store, &job->bucket, &prefix, &error) != 0)
        return cli_fail(CLI_REFUSED, "%s", error.message);
    if (snprintf(job->prefix, sizeof job->prefix, "%s", prefix) > S3_KEY_MAX)
        return cli_fail(CLI_REFUSED, "the prefix is longer than the %d bytes of an object key", S3_KEY_MAX);
    if (cli_path_check_target("export", words[0], job->url) != 0)
        return CLI_FAILED;
    if (cli_path_split(words[0], ret_volume, CLI_VIEW_TEXT, &path) != 0)
        return cli_fail(CLI_REFUSED, "the volume's name is too long");
    if (job->cli->args.words_n > 2 && path[0] != '\0')
        return cli_fail(CLI_REFUSED, "an export has one source: write VOL:PATH URL");
    if (job->cli->args.words_n > 2)
        path = words[1];
    return cli_path(path[0] != '\0' ? path : "/", &job->source);
}

int cli_verb_export(struct cli *cli)
{
    struct export_job job = {.cli = cli};
    char volume[CLI_VIEW_TEXT];
    int code = parse_export_words(&job, volume);
    if (code == 0)
        code = cli_ignore_init(cli, &job.ignore);
    if (code == 0)
        code = cli_pending_publish(cli, volume, job.source.text, "the export");
    if (code == 0)
        code = cli_connect_view(cli, volume, REMORA_READ_ONLY);
    if (code == 0)
        code = cli_entry_find_source(cli, &job.source, true, &job.top);
    if (code == 0) {
        code = run_export(&job);
        remora_entry_free(&job.top);
    }
    cli_ignore_close(&job.ignore);
    return code;
}
