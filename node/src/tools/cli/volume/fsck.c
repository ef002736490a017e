/* remora volume verify, volume fsck: whether files' bytes on this node are what they were, and whether all
 * that it knows of a volume fits together. The node mends what it can as it is read: what is damaged is set
 * aside and fetched from another holder. */
#include "platform/config/version_word.h"
#include "replica/plural.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/ids.h"
#include "tools/cli/paths/walk.h"
#include "tools/cli/volume/fsck_bucket.h"
#include "tools/cli/volume/tag.h"

#include <stdlib.h>
#include <string.h>

struct fsck {
    struct cli *cli;
    bool keeps; /* this node votes for the volume: all of it must be here */
    bool checks_bucket;
    struct cli_fsck_bucket bucket;
    struct cli_ids seen;   /* contents, by the first half of their ids */
    uint64_t files, bytes; /* well in the end */
    uint64_t absent;       /* files that are not here, and need not be */
    uint64_t healed, lost;
    uint64_t inodes, commits; /* of fsck */
    bool misfit;
    char tag[VERSION_WORD_MAX + 1]; /* "VOL@TAG" while the files of a tag are verified */
    size_t rescued;                 /* copies that this node keeps of commits that the voters have lost */
};

static void tell(struct fsck *fsck, const char *path, bool healed, const char *reason)
{
    char name[VERSION_WORD_MAX + REPLICA_PATH_MAX + 3];
    *(healed ? &fsck->healed : &fsck->lost) += 1;
    if (fsck->tag[0] != '\0') {
        snprintf(name, sizeof name, "%s:/%s", fsck->tag, path);
        path = name;
    }
    if (fsck->cli->json) {
        cli_print_json(fsck->cli, FIELDS(field_text("path", path), field_bool("healed", healed)));
        return;
    }
    cli_progress_hide(&fsck->cli->progress);
    if (healed)
        printf("%s: was damaged on this node, and was repaired from a peer\n", cli_path_shown(path));
    else if (fsck->tag[0] != '\0')
        printf("%s: %s\n", path, reason);
    else
        printf("%s\n", reason);
}

/* A damaged file is an answer; that nobody answers is none. */
static bool is_answer(int error)
{
    return error == REPLICA_E_ABSENT || error == REPLICA_E_CORRUPT;
}

static int verify(struct fsck *fsck, const char *path, const struct remora_entry *entry)
{
    struct cli *cli = fsck->cli;
    bool damaged = false;
    int error;
    if (!entry->complete && !fsck->keeps) {
        fsck->absent += fsck->tag[0] == '\0';
        return 0;
    }
    cli_progress_file(&cli->progress, path, entry->size);
    error = remora_verify(cli->remora, &cli->view, path, &damaged);
    cli_progress_add(&cli->progress, entry->size);
    if (is_answer(error)) {
        tell(fsck, path, false, remora_error(cli->remora));
        return 0;
    }
    if (error != 0)
        return cli_call_fail(cli, error, cli_path_shown(path));
    fsck->files++;
    fsck->bytes += entry->size;
    if (damaged)
        tell(fsck, path, true, NULL);
    return 0;
}

static int visit(void *context, enum cli_walk_when when, const char *path, const struct remora_entry *entry)
{
    struct fsck *fsck = context;
    const char *first = NULL;
    uint8_t id[16];
    int code = 0;
    if (when == CLI_WALK_LEAVE || entry->kind != REMORA_FILE)
        return 0;
    for (size_t i = 0; i < sizeof id && entry->content[0] != '\0'; i++)
        if (sscanf(entry->content + 2 * i, "%2hhx", &id[i]) != 1)
            return cli_fail(CLI_FAILED, "the node returned an invalid hash for %s", path);
    if (entry->content[0] != '\0')
        code = cli_ids_first(&fsck->seen, id, path, &first);
    /* These bytes were checked under another name; but if something is lost, every path that has it is
         * named. */
    if (code != 0 || (first != NULL && fsck->lost == 0))
        return code;
    return verify(fsck, path, entry);
}

static int verify_below(struct fsck *fsck, const char *path)
{
    struct remora_entry entry;
    int code = cli_entry_resolve(fsck->cli, path, &entry);
    if (code != 0)
        return code;
    cli_progress_begin(&fsck->cli->progress, "verify", 0, fsck->cli->terminal && !fsck->cli->quiet);
    if (entry.kind == REMORA_DIRECTORY)
        code = cli_walk(fsck->cli, entry.path, true, visit, fsck);
    else
        code = visit(fsck, CLI_WALK_ENTRY, entry.path, &entry);
    cli_progress_hide(&fsck->cli->progress);
    remora_entry_free(&entry);
    return code;
}

/* A tag may hold the only reference to some data. A tag that was deleted meanwhile is skipped. */
static int verify_tag(void *context, const struct cli_value *tag)
{
    struct fsck *fsck = context;
    struct cli *cli = fsck->cli;
    int error = remora_view_close(cli->remora, &cli->view);
    snprintf(fsck->tag, sizeof fsck->tag, "%.*s@%s", GOSSIP_VOLUME_NAME_MAX, cli->args.words[0],
             cli_value_label(tag, "tag"));
    if (error == 0 || error == REPLICA_E_NOTFOUND)
        error =
            remora_view_open(cli->remora, fsck->tag, NULL, NULL, REMORA_READ_ONLY | REMORA_LOCAL, &cli->view);
    if (error != 0)
        return error == REPLICA_E_NOTFOUND ? 0 : cli_call_fail(cli, error, fsck->tag);
    return verify_below(fsck, "");
}

static int find_kept(struct fsck *fsck)
{
    struct cli *cli = fsck->cli;
    struct cli_value *info = NULL;
    const struct field *params =
        FIELDS(field_text("name", cli->args.words[0]), field_bool("reload", !cli_flag(cli, "local")));
    const int code = cli_call_method(cli, "volume.info", params, &info);
    fsck->keeps = cli_value_bool(info, "kept");
    fsck->checks_bucket = !cli_flag(cli, "local") && cli_value_has(info, "bucket") &&
                          cli_value_get(info, "bucket")->type == REPLICA_PACK_MAP;
    cli_value_destroy(&info);
    return code;
}

static void tell_rescued(struct fsck *fsck, const struct cli_value *map)
{
    fsck->rescued = cli_value_count(map, "rescued");
    CLI_EACH (name, map, "rescued")
        if (!fsck->cli->json)
            printf("the storage nodes have lost commits that this node had; its former state is kept as %s, "
                   "and `remora doctor` says what to do\n",
                   cli_value_text(name, NULL));
}

/* What is known of the volume, before its files: they are found by it. */
static int check(struct fsck *fsck)
{
    struct cli *cli = fsck->cli;
    struct cli_value *answer = NULL;
    const int code =
        cli_call_method(cli, "volume.check", FIELDS(CLI_VOLUME(cli, cli->args.words[0])), &answer);
    fsck->misfit = !cli_value_bool(answer, "fits");
    fsck->inodes = cli_value_number(answer, "inodes");
    fsck->commits = cli_value_number(answer, "commits");
    tell_rescued(fsck, answer);
    cli_value_destroy(&answer);
    if (code == 0 && fsck->misfit && !fsck->cli->json)
        printf("the metadata does not match this node's log: stop the node, move `map` out of its data "
               "directory, and start it again. The node rebuilds the metadata from its log or from other "
               "storage nodes; delete the old directory when the volume is readable\n");
    return code;
}

static void sum_up(struct fsck *fsck, bool all)
{
    const struct field *metadata =
        FIELDS(field_uint("inodes", fsck->inodes), field_uint("commits", fsck->commits),
               field_bool("fits", !fsck->misfit), field_uint("rescued", fsck->rescued));
    cli_print_list_end(FIELDS(field_uint("files", fsck->files), field_uint("bytes", fsck->bytes),
                              field_uint("absent", fsck->absent), field_if(all, field_group(metadata)),
                              field_if(fsck->checks_bucket, cli_fsck_bucket_field(&fsck->bucket))));
    if (all)
        cli_say(fsck->cli, "%llu %s and %llu %s were checked", (unsigned long long)fsck->inodes,
                replica_plural(fsck->inodes, "inode", "inodes"), (unsigned long long)fsck->commits,
                replica_plural(fsck->commits, "commit", "commits"));
    cli_say(fsck->cli, "%llu %s, %s, %s intact; %llu repaired, %llu lost, %llu not on this node",
            (unsigned long long)fsck->files, replica_plural(fsck->files, "stored file", "stored files"),
            CLI_SIZE(fsck->bytes), replica_plural(fsck->files, "is", "are"), (unsigned long long)fsck->healed,
            (unsigned long long)fsck->lost, (unsigned long long)fsck->absent);
    if (fsck->checks_bucket)
        cli_fsck_bucket_print(fsck->cli, &fsck->bucket);
}

static int run(struct cli *cli, const char *path, bool all)
{
    struct fsck fsck = {.cli = cli};
    int code = cli_connect_view(cli, cli->args.words[0], REMORA_READ_ONLY);
    if (code == 0)
        code = find_kept(&fsck);
    if (code == 0 && all)
        code = check(&fsck);
    if (code != 0)
        return code;
    cli_print_list(cli, NULL, "damaged");
    code = verify_below(&fsck, path);
    if (code == 0 && path[0] == '\0')
        code = cli_tag_each(cli, cli->args.words[0], verify_tag, &fsck);
    if (code == 0 && fsck.checks_bucket)
        code = cli_fsck_bucket_run(cli, path, !all, &fsck.bucket);
    if (code == 0 || cli->json)
        sum_up(&fsck, all);
    cli_ids_close(&fsck.seen);
    return code == 0 && (fsck.lost > 0 || fsck.bucket.unrepaired > 0 || fsck.misfit || fsck.rescued > 0)
               ? CLI_FAILED
               : code;
}

int cli_verb_volume_verify(struct cli *cli)
{
    struct cli_path path;
    int code = cli_path(cli->args.words_n > 1 ? cli->args.words[1] : "/", &path);
    return code == 0 ? run(cli, path.text, false) : code;
}

int cli_verb_volume_fsck(struct cli *cli)
{
    return run(cli, "", true);
}
