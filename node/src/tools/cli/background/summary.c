#include "tools/cli/background/summary.h"

#include "fs/mount/life/point.h"
#include "platform/config/mount_words.h"
#include "platform/process/text.h"
#include "replica/plural.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

void background_summary_add(struct background_topic *topic, const char *format, ...)
{
    const size_t at = topic->n++;
    va_list arguments;

    if (at >= BACKGROUND_SUMMARY_LINES)
        return;

    va_start(arguments, format);
    vsnprintf(topic->lines[at], sizeof topic->lines[at], format, arguments);
    va_end(arguments);
}

/* Mounts */

static bool lists_mount(const struct cli_value *mounts, const char *path)
{
    CLI_EACH (mount, mounts, "mounts")
        if (strcmp(cli_value_text(mount, "path"), path) == 0)
            return true;
    return false;
}

void background_summary_add_unmounted(struct background_topic *topic,
                                      const struct background_options *options,
                                      const struct cli_value *mounts)
{
    const char *option = background_options_get(options, "mount");
    if (option == NULL)
        return;

    char *list = strdup(option);
    for (char *rest = list; rest != NULL;) {
        const char *item = node_text_unquote(node_text_trim(strsep(&rest, ",")));
        char message[MOUNT_WORDS_MESSAGE_MAX], resolved[PATH_MAX];
        struct mount_words words;

        if (mount_words_parse(item, &words, message) != 0 || lists_mount(mounts, words.directory))
            continue;
        if (mount_point_resolve(words.directory, resolved) != 0 || !lists_mount(mounts, resolved))
            background_summary_add(topic, "%s is not mounted yet", item);
    }
    free(list);
}

/* Quorums */

/* A commit is on a majority of the voters, so it survives as long as any majority does. */
static size_t count_spare(size_t online, size_t voters)
{
    const size_t majority = voters / 2 + 1;
    return online > majority ? online - majority : 0;
}

static bool is_control_member(const struct background_summary *summary, const struct cli_value *member)
{
    if (cli_value_count(member, "roles") == 0)
        return false;

    /* A replacement often has the name of the node that it replaces. */
    const char *own = cli_value_label(member, "store");

    CLI_EACH (item, summary->cluster, "control_stores")
        if (strcmp(cli_value_label(item, NULL), own) == 0)
            return true;
    return false;
}

bool background_summary_is_storage_online(const struct cli_value *member)
{
    return cli_value_count(member, "roles") > 0 && !cli_value_bool(member, "dials_only") &&
           strcmp(cli_value_text(member, "state"), "alive") == 0;
}

/* Without the control log, no voter can be replaced, so it limits what any volume survives. */
static int gather_control(struct cli *cli, struct background_summary *summary)
{
    const size_t voters = cli_value_count(summary->cluster, "control");
    size_t online = 0;

    const int code = cli_call_method(cli, "cluster.members", NULL, &summary->members);
    if (code != 0)
        return code;

    CLI_EACH (member, summary->members, "members")
        if (strcmp(cli_value_text(member, "state"), "alive") == 0 && is_control_member(summary, member))
            online++;
    CLI_EACH (member, summary->members, "members")
        if (background_summary_is_storage_online(member))
            summary->storage_nodes++;
    if (cli_value_bool(summary->members, "more")) /* A truncated list proves no absence. */
        online = voters;

    summary->control_online = online;
    summary->has_offline_voter |= online < voters;
    summary->control_failures = count_spare(MIN(online, voters), voters);
    summary->lacks_quorum |= voters > 0 && 2 * online <= voters;
    return 0;
}

/* Volumes */

/* Returns the volume as cluster.status has it, or NULL. */
static const struct cli_value *find_volume_state(const struct background_summary *summary, const char *name)
{
    CLI_EACH (state, summary->cluster, "volumes")
        if (strcmp(cli_value_text(state, "name"), name) == 0)
            return state;
    return NULL;
}

static size_t count_online_voters(const struct cli_value *state)
{
    size_t online = 0;

    CLI_EACH (voter, state, "voters")
        if (strcmp(cli_value_text(voter, "state"), "alive") == 0)
            online++;
    return online;
}

static size_t count_spare_voters(struct background_summary *summary, const struct cli_value *state)
{
    const size_t voters = cli_value_count(state, "voters"), online = count_online_voters(state);

    summary->has_offline_voter |= online < voters;
    summary->has_degraded_volume |= online < voters;
    if (2 * online > voters)
        return MIN(count_spare(online, voters), summary->control_failures);

    summary->lacks_quorum = true;
    return 0;
}

static bool has_only_our_name(const struct background_summary *summary, const struct cli_value *volume)
{
    const char *voter = cli_value_text(cli_value_first(volume, "voters"), NULL);
    return cli_value_count(volume, "voters") == 1 &&
           strcmp(voter, cli_value_text(summary->info, "name")) == 0;
}

static bool has_suspect_voter(const struct cli_value *state)
{
    CLI_EACH (voter, state, "voters")
        if (strcmp(cli_value_text(voter, "state"), "suspect") == 0)
            return true;
    return false;
}

/* Returns how many voters can reach the bucket, or all of them if the node does not know. */
static size_t summarize_bucket(struct cli *cli, struct background_summary *summary,
                               const struct cli_value *volume, const struct cli_value *state)
{
    const char *name = cli_value_label(volume, "name");
    size_t ready = cli_value_count(state, "voters");
    struct cli_value *bucket = NULL;

    /* The call would wait for a suspect voter, if that voter is the one that writes to the bucket. */
    if (2 * count_online_voters(state) > cli_value_count(state, "voters") && !has_suspect_voter(state))
        (void)cli_call_try(cli, "volume.bucket", FIELDS(cli_value_pick(volume, "name")), &bucket);

    /* A single voter has the only copy of the commits that it has not uploaded yet. */
    if (has_only_our_name(summary, volume) && cli_value_number(bucket, "lag_commits") > 0)
        background_summary_add(&summary->only_here, "the latest commits to %s, which its bucket lacks", name);

    summary->bucket_volumes++;
    if (!cli_value_has(bucket, "error"))
        summary->recoverable_volumes++;

    if (cli_value_has(bucket, "ready_voters"))
        ready = cli_value_number(bucket, "ready_voters");

    cli_value_destroy(&bucket);
    return ready;
}

/* Nodes can have the same name, so the node must confirm that it is the only voter. */
static bool is_only_here(struct cli *cli, const struct background_summary *summary,
                         const struct cli_value *volume)
{
    struct cli_value *details = NULL;

    if (!has_only_our_name(summary, volume))
        return false;

    const int error = cli_call_try(
        cli, "volume.info", FIELDS(cli_value_pick(volume, "name"), field_bool("reload", false)), &details);
    const bool is_kept = error != 0 || cli_value_bool(details, "kept");
    cli_value_destroy(&details);
    return is_kept;
}

static void summarize_volume(struct cli *cli, struct background_summary *summary,
                             const struct cli_value *volume)
{
    const struct cli_value *state = find_volume_state(summary, cli_value_text(volume, "name"));
    if (state == NULL)
        return;

    /* While the voters change, both the old and the new ones need a majority. */
    const size_t next = cli_value_count(volume, "next_voters");
    size_t spare = count_spare_voters(summary, state);
    if (next > 0)
        spare = MIN(spare, count_spare(next, next));

    if (cli_value_has(volume, "origin")) {
        summary->origins++;
        return;
    }

    summary->volumes++;
    if (cli_value_has(volume, "bucket")) {
        const size_t ready = summarize_bucket(cli, summary, volume, state);
        const size_t ready_spare = count_spare(ready, cli_value_count(state, "voters"));

        if (spare > 0 && ready_spare == 0)
            summary->unreached = cli_value_label(state, "name");
        spare = MIN(spare, ready_spare);
    } else if (is_only_here(cli, summary, volume)) {
        summary->local_volumes++;
        background_summary_add(&summary->only_here, "volume %s (%s)", cli_value_label(state, "name"),
                               CLI_SIZE(cli_value_number(state, "size")));
    }

    if (spare == 0 && cli_value_number(volume, "voters_wanted") < BACKGROUND_SUMMARY_REDUNDANT)
        summary->single = cli_value_label(state, "name");
    if (summary->weakest == NULL || spare < summary->failures) {
        summary->failures = spare;
        summary->weakest = cli_value_label(state, "name");
    }
}

static int gather_volumes(struct cli *cli, struct background_summary *summary)
{
    struct cli_pages pages = {.method = "volume.list", .param = "after", .list = "volumes", .cursor = "name"};

    cli_print_warn_more(summary->cluster, "volumes");
    while (cli_call_page(cli, &pages, NULL))
        CLI_EACH (volume, pages.page, "volumes")
            summarize_volume(cli, summary, volume);
    return cli_call_pages_end(cli, &pages);
}

/* Views */

static void summarize_view(struct background_summary *summary, const struct cli_value *view)
{
    const unsigned long long n = cli_value_number(view, "dirty") + cli_value_number(view, "committing");
    const char *volume = cli_value_label(view, "volume");

    summary->uncommitted += n;
    if (n > 0)
        background_summary_add(&summary->only_here, "%llu uncommitted %s to %s (%s)", n,
                               replica_plural(n, "change", "changes"), volume,
                               CLI_SIZE(cli_value_number(view, "bytes")));
    else if (cli_value_bool(view, "rescued"))
        background_summary_add(&summary->only_here, "the copy %s", volume);
}

static int gather_views(struct cli *cli, struct background_summary *summary)
{
    struct cli_pages pages = {.method = "view.list", .param = "after", .list = "views", .cursor = "view"};

    while (cli_call_page(cli, &pages, FIELDS(field_bool("sizes", true))))
        CLI_EACH (view, pages.page, "views")
            summarize_view(summary, view);
    return cli_call_pages_end(cli, &pages);
}

int background_summary_gather(struct cli *cli, struct background_summary *summary)
{
    assert(cli->remora != NULL);

    int code = cli_call_method(cli, "node.info", NULL, &summary->info);
    if (code != 0)
        return code;
    code = cli_call_method(cli, "cluster.status", NULL, &summary->cluster);
    if (code != 0)
        return code;
    code = cli_call_method(cli, "mount.list", NULL, &summary->mounts);
    if (code != 0)
        return code;

    /* The summary is still of use without the losses. */
    (void)cli_call_bare(cli->remora, "node.losses", NULL, -1, &summary->losses);

    /* The other calls would wait for the cluster. */
    if (!cli_value_has(summary->cluster, "cluster"))
        return 0;

    code = gather_control(cli, summary);
    if (code != 0)
        return code;
    code = gather_views(cli, summary);
    if (code != 0)
        return code;
    return gather_volumes(cli, summary);
}

void background_summary_close(struct background_summary *summary)
{
    cli_value_destroy(&summary->info);
    cli_value_destroy(&summary->cluster);
    cli_value_destroy(&summary->mounts);
    cli_value_destroy(&summary->members);
    cli_value_destroy(&summary->losses);
    cli_value_destroy(&summary->health);
    summary->weakest = NULL;
    summary->unreached = NULL;
    summary->single = NULL;
}
