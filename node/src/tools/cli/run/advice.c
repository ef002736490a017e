#include "tools/cli/run/advice.h"

#include "fs/mount/life/hidden.h"
#include "fs/mount/mount.h"
#include "platform/process/quote.h"
#include "replica/plural.h"
#include "replica/view_aside.h"
#include "tools/cli/killed.h"
#include "tools/cli/mount/covered.h"
#include "tools/cli/output/format.h"
#include "tools/cli/view.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define ASIDES_MAX      4 /* directories that are named; the ranks of a job may have made hundreds */
#define ASIDE_FILES_MAX 8 /* that are named in each; a user has to read them all */

/* The unpublished changes of earlier runs. */
struct leftovers {
    const struct remora_view *own;
    struct cli_value *mounts; /* the answer of mount.list */
    bool has_automatic;       /* The node commits these by itself, so n does not count them. */
    size_t n;
    char label[CLI_VIEW_TEXT]; /* of the newest */
    uint64_t written_ms, bytes;
};

/* Prints one of the user's choices below a warning. Like the warning, it also appears with --quiet. */
__attribute__((format(printf, 1, 2))) static void offer(const char *format, ...)
{
    char line[CLI_MESSAGE_MAX];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);

    cli_format_tame(line);
    fprintf(stderr, "  %s\n", line);
}

static bool is_in_use(const struct leftovers *leftovers, const struct replica_id *view)
{
    CLI_EACH (mount, leftovers->mounts, "mounts") {
        const struct replica_id mounted = cli_value_id(mount, "view");
        if (replica_id_equal(&mounted, view))
            return true;
    }
    return memcmp(leftovers->own->id, view->bytes, sizeof view->bytes) == 0;
}

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static void count_leftover(void *context, const struct cli_value *view)
{
    struct leftovers *leftovers = context;
    const struct replica_id id = cli_value_id(view, "view");
    const char *label = cli_value_label(view, "label");
    if (cli_value_number(view, "dirty") == 0 || label[0] == '\0' || starts_with(label, NODE_MOUNT_LABEL) ||
        starts_with(label, CLI_VIEW_IMPORT_LABEL) || is_in_use(leftovers, &id))
        return;

    if (cli_value_bool(view, "auto") && !cli_value_bool(view, "held")) {
        leftovers->has_automatic = true;
        return;
    }

    leftovers->n++;
    if (cli_value_number(view, "written_ms") < leftovers->written_ms)
        return;
    leftovers->written_ms = cli_value_number(view, "written_ms");
    leftovers->bytes = cli_value_number(view, "bytes");
    snprintf(leftovers->label, sizeof leftovers->label, "%s", label);
}

/* A job that was preempted would otherwise start again without its last checkpoint, and nobody would know. */
static void mention_leftovers(struct cli *cli, const char *volume, const struct remora_view *own)
{
    const struct cli_view_query query = {.volume = volume, .sizes = true};
    struct leftovers leftovers = {.own = own};
    if (cli_call_bare(cli->remora, "mount.list", NULL, -1, &leftovers.mounts) == 0)
        (void)cli_view_each(cli, &query, count_leftover, &leftovers);
    cli_value_destroy(&leftovers.mounts);

    if (leftovers.has_automatic)
        cli_warn("%s: this run does not see the last changes of an earlier program; the node will publish "
                 "them, or move them to lost+found-TIME-ID",
                 volume);
    if (leftovers.n == 0)
        return;

    cli_warn("%s: this node keeps unpublished changes of %zu earlier %s, which this run does not see", volume,
             leftovers.n, replica_plural(leftovers.n, "run", "runs"));
    offer("`remora run --label %s ...` resumes the newest run (%s)", node_quote_path(leftovers.label).text,
          CLI_SIZE(leftovers.bytes));
    offer("`remora discard` lists all unpublished changes");
}

static unsigned long number_in(const char *variable)
{
    const char *text = getenv(variable);
    return text == NULL ? 0 : strtoul(text, NULL, 10);
}

/* Launchers such as torchrun set these variables. */
static bool is_multi_node(void)
{
    const unsigned long local = number_in("LOCAL_WORLD_SIZE");
    return local > 0 && number_in("WORLD_SIZE") > local;
}

void advice_give(struct cli *cli, const struct mount_words *words, const struct remora_view *view)
{
    mention_leftovers(cli, words->name, view);
    if (is_multi_node() && !words->says_commit && !words->options.shared)
        cli_warn("%s: the job spans several machines, but its ranks will not see each other's files; add "
                 ":shared to the -v "
                 "option, or :commit=success if the job makes group commits (docs/guides/training.md)",
                 words->volume);
}

static void offer_put(const struct mount_words *words, const char *path)
{
    offer("`remora put %s %s/. /%s` copies the local files into the volume", words->name,
          node_quote_path(path).text, words->sub[0] != '\0' ? node_quote_path(words->sub).text : "");
}

/* A job that has so far saved to the local disk would silently start again without its checkpoints. */
void advice_tell_covered(const struct mount_words *words, const char *path)
{
    if (!cli_covered_has_files(path))
        return;

    cli_warn("%s is not empty, but the program sees only the files of %s there", path, words->volume);
    if (mount_options_publishes(&words->options))
        offer_put(words, path);
}

/* A process that the program has not started, such as a tmux server or Docker's daemon, has the plain directory
 * at that path, and so do the jobs that it starts. */
void advice_tell_beneath(const struct mount_words *words, const char *path, uint64_t began_ms)
{
    char text[MOUNT_HIDDEN_TEXT];

    const int directory = cli_covered_open_plain(path);
    if (directory < 0)
        return;

    const bool has_files = mount_hidden_find(path, directory, (int64_t)began_ms, text);
    close(directory);
    if (!has_files)
        return;

    cli_warn("%s. A program outside of this run, such as a job of a running tmux server, has written there; "
             "start such a job with its own `remora run`",
             text);
    if (mount_options_publishes(&words->options))
        offer_put(words, path);
}

/* Most failures have other causes, so the logs of jobs do not get this line. */
void advice_after_failure(const struct mount_words *words)
{
    const bool cannot_be_written =
        words->url[0] != '\0' || words->options.version.kind != REPLICA_VIEW_LATEST;

    if (cannot_be_written && words->options.read_only && isatty(STDERR_FILENO) == 1)
        cli_warn("if the error is \"Read-only file system\" in %s, add :scratch to its -v option",
                 words->directory);
}

/* Scripts take the label from the last line of the output, as `remora run --help` promises. */
void advice_tell_kept(const struct mount_words *words, const char *run_label, const char *view_label,
                      bool has_failed)
{
    const struct node_quoted view = node_quote_path(view_label);
    const char *caveat = has_failed ? ", including any half-written file" : "";

    cli_warn("the changes to %s are kept on this node and not published", words->volume);
    offer("`remora commit %s --label %s` publishes them%s", words->volume, view.text, caveat);
    offer("`remora discard %s --label %s` drops them", words->volume, view.text);
    offer("`remora run --label %s ...` resumes with them", node_quote_path(run_label).text);
}

void advice_tell_left_to_node(const struct mount_words *words)
{
    cli_warn("%s: the last changes may not be published; the node commits them as soon as it can",
             words->volume);
    offer("look for unfinished files in the volume's directory lost+found-TIME-ID");
    offer("`remora discard` lists the changes that stay uncommitted");
}

void advice_tell_stragglers(const struct stragglers_found *found)
{
    if (found->n == 1)
        cli_warn("%s (process %d) is still running, and keeps the volumes mounted until it ends", found->name,
                 (int)found->first);
    else
        cli_warn(
            "%s (process %d) and %zu more are still running, and keep the volumes mounted until the last "
            "has ended",
            found->name, (int)found->first, found->n - 1);
}

void advice_tell_later_files(const struct mount_words *words, const char *view_label, bool are_published)
{
    if (are_published) {
        offer("later changes in %s are published to %s", words->directory, words->volume);
        return;
    }

    offer("later changes in %s stay on this machine, where `remora status` lists them; to publish them, run "
          "`remora commit %s --label %s`, or omit :commit=success",
          words->directory, words->volume, node_quote_path(view_label).text);
}

/* The name ends with a hash of the view and the millisecond, and shows the time only to the second. */
static bool is_aside_of(const struct remora_view *view, const char *name)
{
    struct replica_id id;
    struct tm time = {0};

    if (strptime(name, "lost+found-%Y%m%dT%H%M%SZ", &time) == NULL)
        return false;
    memcpy(id.bytes, view->id, sizeof id.bytes);

    const uint64_t second_ms = (uint64_t)timegm(&time) * 1000;
    for (uint64_t ms = second_ms; ms < second_ms + 1000; ms++)
        if (strcmp(replica_view_aside_name(&id, ms).text, name) == 0)
            return true;
    return false;
}

void advice_tell_killed(struct cli *cli, const struct mount_words *words, const struct remora_view *view)
{
    struct replica_path_set paths = {0}, refused = {0};

    cli_killed_list(cli, view, CLI_KILLED_ABANDONED, &paths);
    cli_killed_list(cli, view, CLI_KILLED_MOVED, &paths);
    cli_killed_list(cli, view, CLI_KILLED_REFUSED, &refused);
    cli_killed_tell_omitted(words->volume, &paths, &refused);

    replica_path_set_close(&paths);
    replica_path_set_close(&refused);
}

/* Names the files below `directory`, a path of the view. *files_n counts them, and stops at one above the limit. */
static void name_aside_files(struct cli *cli, const struct mount_words *words, const struct remora_view *view,
                             const char *directory, size_t *files_n)
{
    struct cli_value *list = NULL;

    (void)cli_call_bare(cli->remora, "fs.list",
                        FIELDS(field_id("view", view->id), field_text("path", directory),
                               field_uint("limit", ASIDE_FILES_MAX + 1)),
                        -1, &list);

    CLI_EACH (entry, list, "entries") {
        char path[REPLICA_PATH_MAX + REPLICA_NAME_MAX + 2];
        if (*files_n > ASIDE_FILES_MAX)
            break;

        snprintf(path, sizeof path, "%s/%s", directory, cli_value_text(entry, "name"));
        if (strcmp(cli_value_text(entry, "kind"), "directory") == 0)
            name_aside_files(cli, words, view, path, files_n);
        else if (++*files_n > ASIDE_FILES_MAX)
            offer("and more");
        else
            offer("%s%s/%s", words->sub[0] != '\0' ? "/" : "", words->sub, path);
    }
    cli_value_destroy(&list);
}

/* A node that has stopped since cannot report what it has set aside, so the directories are found by their
 * names. Other jobs may have left some too. */
void advice_tell_aside(struct cli *cli, const struct mount_words *words, const struct remora_view *view,
                       uint64_t began_ms)
{
    struct replica_view_aside_name after = replica_view_aside_name(&(struct replica_id){{0}}, began_ms);
    struct cli_value *list = NULL;

    *strrchr(after.text, '-') = '\0'; /* The id follows the time. */
    (void)cli_call_bare(cli->remora, "fs.list",
                        FIELDS(field_id("view", view->id), field_text("path", ""),
                               field_text("after", after.text), field_uint("limit", ASIDES_MAX)),
                        -1, &list);

    CLI_EACH (entry, list, "entries") {
        const char *name = cli_value_label(entry, "name");
        size_t files_n = 0;
        if (!is_aside_of(view, name))
            continue;

        cli_warn("%s: unfinished or conflicting files were moved to %s%s/%s; their committed versions "
                 "are intact",
                 words->volume, words->sub[0] != '\0' ? "/" : "", words->sub, name);
        name_aside_files(cli, words, view, name, &files_n);
    }
    cli_value_destroy(&list);
}
