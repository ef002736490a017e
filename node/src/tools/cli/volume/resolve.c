/* Before a command runs, each s3:// or hf:// URL that stands for a volume or a path becomes remora://VOLUME/PATH.
 * The node then brings that path up to date. */
#include "tools/cli/volume/origin.h"

#include "gossip/origin_name.h"
#include "replica/origin_scope.h"
#include "tools/cli/files/ls.h"
#include "tools/cli/url.h"
#include "tools/cli/volume/refresh.h"
#include "tools/cli/volume/settings.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Only the command that has created the volume says this. The listing has shown whether the source is public. */
static void announce_sharing(struct cli *cli, const char *name)
{
    struct cli_value *listing = NULL, *volume = NULL;
    const struct field named = field_text("name", name);

    if (cli_call_bare(cli->remora, "volume.refresh", FIELDS(named, field_bool("if_missing", true)), -1,
                      &listing) == 0 &&
        !cli_value_bool(listing, "public") &&
        cli_call_bare(cli->remora, "volume.info", FIELDS(named, field_bool("reload", false)), -1, &volume) ==
            0) {
        const struct cli_value *origin = cli_value_get(volume, "origin");

        cli_say(cli, "the nodes of this cluster can now read %s; `remora volume delete %s` ends that",
                cli_value_label(origin, cli_value_has(origin, "object") ? "object" : "url"), name);
    }
    cli_value_destroy(&listing);
    cli_value_destroy(&volume);
}

/* Follows the first listing, which has ended with `code`. A failed volume is deleted, because it would block a second attempt
 * with other options. */
static int settle_volume(struct cli *cli, const char *volume, bool is_new, int code)
{
    const bool may_continue =
        code == CLI_UNAVAILABLE || code == CLI_INDETERMINATE || code == CLI_BUSY || code == CLI_INTERRUPTED;

    if (code == 0 && is_new)
        announce_sharing(cli, volume);
    if (code != 0 && is_new &&
        (may_continue ||
         cli_call_bare(cli->remora, "volume.delete", FIELDS(field_text("name", volume)), -1, NULL) != 0))
        cli_warn(
            "volume %s was created, but has no listing yet; use `remora refresh` or `remora volume delete`",
            volume);
    return code;
}

int cli_resolve_list(struct cli *cli, const char *volume, bool is_new)
{
    return settle_volume(cli, volume, is_new, cli_refresh_ensure(cli, volume));
}

/* Up to so many URLs are listed one by one, because their common directory may be large. */
#define URLS_APART_MAX 8

/* What a URL names, or what the many URLs of a command name in one volume. */
struct opening {
    char volume[GOSSIP_VOLUME_NAME_MAX + 1]; /* "": none */
    char scope[REPLICA_PATH_MAX + 1];
    bool is_new, is_mount;
};

static int finish_opening(struct cli *cli, struct opening *opening)
{
    if (opening->volume[0] == '\0' || cli_flag(cli, "local"))
        return 0;

    /* Once a new volume has a listing, others may use it, so a missing path must not delete it. */
    if (opening->is_new && opening->scope[0] != '\0') {
        const int code = cli_resolve_list(cli, opening->volume, true);
        if (code != 0)
            return code;
        opening->is_new = false;
    }

    const int code = cli_refresh_open(cli, opening->volume, opening->scope, opening->is_mount);
    return settle_volume(cli, opening->volume, opening->is_new, code);
}

static int add_to_opening(struct cli *cli, struct opening *opening, const struct cli_value *volume,
                          const char *path)
{
    const char *name = cli_value_text(volume, "name");

    if (cli->args.words_n > URLS_APART_MAX && strcmp(opening->volume, name) == 0) {
        replica_origin_scope_widen(opening->scope, path);
        return 0;
    }

    const int code = finish_opening(cli, opening);
    snprintf(opening->volume, sizeof opening->volume, "%s", name);
    snprintf(opening->scope, sizeof opening->scope, "%s", path);
    opening->is_new = cli_value_bool(volume, "created");
    return code;
}

/* The other commands manage a volume or its cached data, which must also work for what the origin has lost. */
static bool reads_origin(const struct cli_verb *verb)
{
    static const char *const OTHERS[] = {"refresh", "evict", "unpin", "purge"};
    static const char VOLUME[] = "volume ";

    for (size_t i = 0; i < sizeof OTHERS / sizeof *OTHERS; i++)
        if (strcmp(verb->name, OTHERS[i]) == 0)
            return false;
    return strncmp(verb->name, VOLUME, strlen(VOLUME)) != 0;
}

enum creation {
    CREATION_NEVER,
    CREATION_OPTIONAL, /* if no volume has the URL, and the user is an operator */
    CREATION_REQUIRED, /* also if only a volume with patterns has it */
};

/* The other commands are about a volume's history or settings, which a new volume would lack. */
static enum creation choose_creation(const struct cli_args *args)
{
    static const char *const READERS[] = {"ls", "cat", "get", "stat", "du", "warm", "pin"};

    if (args->verb->run == cli_verb_mount && args->words_n == 2)
        return CREATION_REQUIRED;

    for (size_t i = 0; i < sizeof READERS / sizeof *READERS; i++)
        if (strcmp(args->verb->name, READERS[i]) == 0)
            return CREATION_OPTIONAL;
    return CREATION_NEVER;
}

/* Such a command reads no file below a directory that it is given. */
static bool stays_at_top(const struct cli *cli)
{
    int (*const run)(struct cli *) = cli->args.verb->run;

    return run == cli_verb_cat || run == cli_verb_stat || (run == cli_verb_ls && !cli_flag(cli, "recursive"));
}

static int resolve_url(struct cli *cli, const char *url, enum creation creation, bool is_object,
                       struct cli_value **answer)
{
    const bool creates = creation != CREATION_NEVER && !cli_flag(cli, "local");

    int code = cli_call_method(cli, "volume.resolve",
                               FIELDS(field_text("url", url), field_bool("create", creates),
                                      field_bool("optional", creation == CREATION_OPTIONAL),
                                      field_bool("object", is_object),
                                      field_bool("top", creation == CREATION_OPTIONAL && stays_at_top(cli))),
                               answer);
    const char *volume = cli_value_text(*answer, "name");
    const struct cli_value *origin = cli_value_get(*answer, "origin");
    if (code == 0 && cli_value_count(origin, "include") > 0 && !cli_value_has(origin, "object"))
        cli_say(cli, "volume %s has only the files that match its --include patterns", volume);
    return code;
}

/* Where a URL leads. */
struct place {
    struct cli_value *volume; /* an answer of volume.resolve */
    char path[REPLICA_PATH_MAX + 1];
    bool is_open; /* The path is up to date. */
};

/* Whether the node has listed the top level of a bucket, for which it creates no volume. */
static bool is_top(const struct place *place)
{
    return cli_value_has(place->volume, "entries");
}

static int find_place(struct cli *cli, const char *url, enum creation creation, struct place *place)
{
    const int code = resolve_url(cli, url, creation, false, &place->volume);

    snprintf(place->path, sizeof place->path, "%s", cli_value_text(place->volume, "path"));
    place->is_open = false;
    return code;
}

/* Single objects
 *
 * Nothing in a URL tells an object from a directory. A listing of its volume does, and the object is then
 * read through a volume that has nothing else. */

#define ROOT_ATTEMPTS 3 /* Another command may delete the volume at the same time. */

/* A volume that an operator has named is never replaced. */
static bool is_generated(const struct cli_value *volume)
{
    const char *url = cli_value_text(cli_value_get(volume, "origin"), "url");
    struct gossip_volume entry = {.features = GOSSIP_FEATURE_ORIGINS};

    snprintf(entry.name, sizeof entry.name, "%s", cli_value_text(volume, "name"));
    snprintf(entry.origin.url, sizeof entry.origin.url, "%s", url);
    return gossip_origin_name_is_implicit(&entry);
}

/* A volume with a listing stays, because it may be mounted or tagged. Its directory has become the object. */
static int delete_if_never_listed(struct cli *cli, const char *volume, bool is_new)
{
    int error = REPLICA_E_NOTDIR;

    const int code = is_new ? 0 : cli_refresh_try_ensure(cli, volume, &error);
    if (code == 0 && error == REPLICA_E_NOTDIR)
        (void)cli_call_bare(cli->remora, "volume.delete", FIELDS(field_text("name", volume)), -1, NULL);
    return code;
}

/* The place is the root of a volume whose URL names an object. */
static int move_to_object(struct cli *cli, const char *url, struct place *place)
{
    assert(place->path[0] == '\0');

    int code = delete_if_never_listed(cli, cli_value_text(place->volume, "name"),
                                      cli_value_bool(place->volume, "created"));
    if (code == 0)
        code = resolve_url(cli, url, CREATION_OPTIONAL, true, &place->volume);
    if (code != 0)
        return code;

    snprintf(place->path, sizeof place->path, "%s", cli_value_text(place->volume, "path"));
    return 0;
}

/* Resolves a URL that may name an object. One that is the root of its volume is also opened. */
static int resolve_readable(struct cli *cli, const char *url, struct place *place)
{
    for (int attempt = 1;; attempt++) {
        int error = 0;

        int code = find_place(cli, url, CREATION_OPTIONAL, place);
        if (code != 0 || place->path[0] != '\0' || cli_flag(cli, "local") || is_top(place))
            return code;

        const char *name = cli_value_text(place->volume, "name");
        const bool is_new = cli_value_bool(place->volume, "created");
        code = cli_refresh_try_root(cli, name, is_generated(place->volume), &error);
        if (code != 0 || error == 0) {
            place->is_open = true;
            return code != 0 ? code : settle_volume(cli, name, is_new, 0);
        }
        if (error == REPLICA_E_NOTDIR && is_generated(place->volume))
            return move_to_object(cli, url, place);

        const bool may_be_gone = error == REPLICA_E_DELETED || (error == REPLICA_E_NOTFOUND && !is_new);
        if (attempt == ROOT_ATTEMPTS || !may_be_gone)
            return settle_volume(cli, name, is_new, cli_call_fail(cli, error, NULL));
    }
}

/* A command without paths applies to the whole volume. A longer URL must not select that for a change or a comparison. */
static int replace_word(struct cli *cli, size_t at, const struct place *place)
{
    const struct cli_verb *verb = cli->args.verb;
    const char *name = cli_value_text(place->volume, "name"), *path = place->path;
    const bool has_path = cli_url_takes_path(&cli->args, at);
    char *word;
    if (!has_path && path[0] != '\0' && verb->run != cli_verb_volume_info &&
        strcmp(verb->name, "refresh") != 0)
        return cli_fail(CLI_REFUSED, "%s is a part of volume %s, but `remora %s` takes a whole volume",
                        cli->args.words[at], name, verb->name);
    if (path[0] == '\0' && cli->args.words_n == 1 && strcmp(verb->name, "cat") == 0)
        return cli_fail(CLI_REFUSED, "%s is a directory; `remora ls` shows its files", cli->args.words[at]);
    if ((has_path ? asprintf(&word, MOUNT_WORDS_SCHEME "%s%s%s", name, path[0] != '\0' ? "/" : "", path)
                  : asprintf(&word, "%s", name)) < 0)
        return cli_no_memory();
    if (at == 0)
        cli->args.origin = cli->args.words[0];
    cli->args.words[at] = cli->args.resolved[cli->args.resolved_n++] = word;
    return 0;
}

/* Leaves the last URL's answer in *place, and stops at the top level of a bucket. */
static int resolve_words(struct cli *cli, struct place *place)
{
    struct cli_args *args = &cli->args;
    const enum creation creation = choose_creation(args);
    struct opening opening = {.is_mount = creation == CREATION_REQUIRED};

    args->resolved = calloc(args->words_n, sizeof *args->resolved);
    int code = args->resolved == NULL ? cli_no_memory() : 0;

    for (size_t i = 0; i < args->words_n && code == 0; i++) {
        if (!cli_url_is_origin(args, i))
            continue;

        if (creation == CREATION_OPTIONAL)
            code = resolve_readable(cli, args->words[i], place);
        else
            code = find_place(cli, args->words[i], creation, place);

        if (code == 0 && is_top(place) && args->verb->run == cli_verb_ls && args->words_n == 1)
            return 0;
        if (code == 0 && is_top(place))
            return cli_fail(CLI_REFUSED,
                            "%s is a directory; `remora ls` shows its files, and each has a URL of its own",
                            args->words[i]);

        if (code == 0)
            code = replace_word(cli, i, place);
        if (code == 0 && !place->is_open && reads_origin(args->verb))
            code = add_to_opening(cli, &opening, place->volume, place->path);
    }
    return code != 0 ? code : finish_opening(cli, &opening);
}

/* Running the command */

static int check_and_run(struct cli *cli)
{
    char message[CLI_MESSAGE_MAX];

    if (cli_args_check(&cli->args, message) != 0)
        return cli_fail(CLI_REFUSED, "%s", message);
    return cli->args.verb->run(cli);
}

/* How many leading words belong to the volume of the first one, which is a resolved URL. A plain path belongs to the volume of
 * the URL before it. */
static size_t count_same_volume(const char *const *words, size_t n)
{
    const size_t scheme_n = strlen(MOUNT_WORDS_SCHEME);
    const size_t volume_n = scheme_n + strcspn(words[0] + scheme_n, "/");

    for (size_t i = 1; i < n; i++) {
        if (strncmp(words[i], MOUNT_WORDS_SCHEME, scheme_n) != 0)
            continue;
        if (strncmp(words[i], words[0], volume_n) != 0 || strcspn(words[i] + volume_n, "/") != 0)
            return i;
    }
    return n;
}

/* A command works on one volume, but each object may have its own. The command therefore runs once for each series of adjacent
 * words in the same volume, which keeps the output in the order of the arguments. The first failure ends it. */
static int run_for_each_volume(struct cli *cli)
{
    struct cli_args *args = &cli->args;
    const size_t n = args->words_n;
    const char **words = calloc(n, sizeof *words);
    int code = 0;

    if (words == NULL)
        return cli_no_memory();
    memcpy(words, args->words, n * sizeof *words);

    for (size_t done = 0, part_n; done < n && code == 0; done += part_n) {
        /* The previous part has left its parsed arguments and its view, which belong to another volume. */
        free(args->urls);
        free(args->volume);
        args->urls = args->volume = NULL;
        if (cli->view_open)
            (void)remora_view_close(cli->remora, &cli->view);
        cli->view_open = false;

        args->words_n = part_n = count_same_volume(words + done, n - done);
        memcpy(args->words, words + done, part_n * sizeof *words);
        code = check_and_run(cli);
    }
    free(words);
    return code;
}

int cli_resolve_run(struct cli *cli)
{
    const struct cli_args *args = &cli->args;
    struct place place = {0};

    int code = resolve_words(cli, &place);
    if (code == 0 && is_top(&place))
        cli_ls_print_top(cli, place.volume);
    else if (code == 0 && choose_creation(args) == CREATION_OPTIONAL && args->verb->words_max == -1 &&
             args->origin != NULL)
        code = run_for_each_volume(cli);
    else if (code == 0)
        code = check_and_run(cli);

    cli_value_destroy(&place.volume);
    return code;
}

int cli_resolve_mount(struct cli *cli, struct mount_words *words)
{
    struct cli_value *volume = NULL;
    struct opening opening = {.is_mount = true};
    char sub[sizeof words->sub];
    int code = resolve_url(cli, words->url, CREATION_REQUIRED, false, &volume);
    strcpy(sub, words->sub);
    if (code == 0 && cli_path_join(cli_value_text(volume, "path"), sub, words->sub, sizeof words->sub) != 0)
        code = cli_fail(CLI_REFUSED, "%s: the path in sub= is too long", words->url);
    if (code == 0)
        code = add_to_opening(cli, &opening, volume, words->sub);
    if (code == 0)
        code = finish_opening(cli, &opening);
    snprintf(words->name, sizeof words->name, "%s", cli_value_text(volume, "name"));
    strcpy(words->volume, words->name);
    cli_value_destroy(&volume);
    return code;
}
