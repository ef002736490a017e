/* Before a command runs, each s3:// or hf:// URL that stands for a volume or a path becomes remora://VOLUME/PATH.
 * The node then brings that path up to date. */
#include "tools/cli/volume/origin.h"

#include "gossip/origin_name.h"
#include "replica/origin_scope.h"
#include "tools/cli/url.h"
#include "tools/cli/volume/refresh.h"
#include "tools/cli/volume/settings.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* The failed volume would block a second attempt with other options. */
static int delete_if_unlisted(struct cli *cli, const char *volume, bool is_new, int code)
{
    const bool may_continue =
        code == CLI_UNAVAILABLE || code == CLI_INDETERMINATE || code == CLI_BUSY || code == CLI_INTERRUPTED;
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
    return delete_if_unlisted(cli, volume, is_new, cli_refresh_ensure(cli, volume));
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
    return delete_if_unlisted(cli, opening->volume, opening->is_new, code);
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
    static const char *const READERS[] = {"ls", "cat", "get", "stat", "du", "warm"};

    if (args->verb->run == cli_verb_mount && args->words_n == 2)
        return CREATION_REQUIRED;

    for (size_t i = 0; i < sizeof READERS / sizeof *READERS; i++)
        if (strcmp(args->verb->name, READERS[i]) == 0)
            return CREATION_OPTIONAL;
    return CREATION_NEVER;
}

static int resolve_url(struct cli *cli, const char *url, enum creation creation, struct cli_value **answer)
{
    const bool creates = creation != CREATION_NEVER && !cli_flag(cli, "local");

    int code = cli_call_method(cli, "volume.resolve",
                               FIELDS(field_text("url", url), field_bool("create", creates),
                                      field_bool("optional", creation == CREATION_OPTIONAL)),
                               answer);
    const char *volume = cli_value_text(*answer, "name");
    if (code == 0 && cli_value_count(cli_value_get(*answer, "origin"), "include") > 0)
        cli_say(cli, "volume %s has only the files that match its --include patterns", volume);
    return code;
}

/* Where a URL leads. */
struct place {
    struct cli_value *volume; /* an answer of volume.resolve */
    char path[REPLICA_PATH_MAX + 1];
    bool is_open; /* The path is up to date. */
};

static int find_place(struct cli *cli, const char *url, enum creation creation, struct place *place)
{
    const int code = resolve_url(cli, url, creation, &place->volume);

    snprintf(place->path, sizeof place->path, "%s", cli_value_text(place->volume, "path"));
    place->is_open = false;
    return code;
}

/* Single objects
 *
 * Nothing in a URL tells an object from a directory. A listing of its volume does, and the object is then
 * read through the volume of its directory. */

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
static int move_to_directory(struct cli *cli, struct place *place)
{
    const char *url = cli_value_text(cli_value_get(place->volume, "origin"), "url");
    char object[ORIGIN_WORD_MAX + 1];
    struct origin_word parent;

    assert(place->path[0] == '\0');

    if (!origin_word_parent(url, &parent))
        return cli_call_fail(cli, REPLICA_E_NOTDIR, NULL);
    snprintf(object, sizeof object, "%s", cli_path_last(url));

    int code = delete_if_never_listed(cli, cli_value_text(place->volume, "name"),
                                      cli_value_bool(place->volume, "created"));
    if (code == 0)
        code = resolve_url(cli, parent.url, CREATION_OPTIONAL, &place->volume);
    if (code != 0)
        return code;

    if (cli_path_join(cli_value_text(place->volume, "path"), object, place->path, sizeof place->path) != 0)
        return cli_call_fail(cli, REPLICA_E_TOOBIG, NULL);
    return cli_resolve_list(cli, cli_value_text(place->volume, "name"),
                            cli_value_bool(place->volume, "created"));
}

/* Resolves a URL that may name an object. One that is the root of its volume is also opened. */
static int resolve_readable(struct cli *cli, const char *url, struct place *place)
{
    for (int attempt = 1;; attempt++) {
        int error = 0;

        int code = find_place(cli, url, CREATION_OPTIONAL, place);
        if (code != 0 || place->path[0] != '\0' || cli_flag(cli, "local"))
            return code;

        const char *name = cli_value_text(place->volume, "name");
        const bool is_new = cli_value_bool(place->volume, "created");
        code = cli_refresh_try_root(cli, name, is_generated(place->volume), &error);
        if (code != 0 || error == 0) {
            place->is_open = true;
            return code;
        }
        if (error == REPLICA_E_NOTDIR && is_generated(place->volume))
            return move_to_directory(cli, place);

        const bool may_be_gone = error == REPLICA_E_DELETED || (error == REPLICA_E_NOTFOUND && !is_new);
        if (attempt == ROOT_ATTEMPTS || !may_be_gone)
            return delete_if_unlisted(cli, name, is_new, cli_call_fail(cli, error, NULL));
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

/* The words of `cat` share one volume. A later check would refuse them by the volumes' generated names. */
static int require_first_volume(const struct cli *cli, size_t at, const struct place *place)
{
    const struct cli_args *args = &cli->args;
    const char *name = cli_value_text(place->volume, "name");

    if (args->verb->run != cli_verb_cat || args->origin == NULL)
        return 0;

    const char *first = args->words[0] + strlen(MOUNT_WORDS_SCHEME);
    if (strcspn(first, "/") == strlen(name) && strncmp(first, name, strlen(name)) == 0)
        return 0;
    return cli_fail(CLI_REFUSED, "%s and %s are in different volumes; run `remora cat` once for each URL",
                    args->origin, args->words[at]);
}

int cli_resolve_args(struct cli *cli)
{
    struct cli_args *args = &cli->args;
    const enum creation creation = choose_creation(args);
    struct place place = {0};
    struct opening opening = {.is_mount = creation == CREATION_REQUIRED};
    char message[CLI_MESSAGE_MAX];
    args->resolved = calloc(args->words_n, sizeof *args->resolved);
    int code = args->resolved == NULL ? cli_no_memory() : 0;

    for (size_t i = 0; i < args->words_n && code == 0; i++) {
        if (!cli_url_is_origin(args, i))
            continue;

        if (creation == CREATION_OPTIONAL)
            code = resolve_readable(cli, args->words[i], &place);
        else
            code = find_place(cli, args->words[i], creation, &place);
        if (code == 0)
            code = require_first_volume(cli, i, &place);
        if (code == 0)
            code = replace_word(cli, i, &place);
        if (code == 0 && !place.is_open && reads_origin(args->verb))
            code = add_to_opening(cli, &opening, place.volume, place.path);
    }
    cli_value_destroy(&place.volume);

    if (code == 0)
        code = finish_opening(cli, &opening);
    return code != 0 || cli_args_check(args, message) == 0 ? code : cli_fail(CLI_REFUSED, "%s", message);
}

int cli_resolve_mount(struct cli *cli, struct mount_words *words)
{
    struct cli_value *volume = NULL;
    struct opening opening = {.is_mount = true};
    char sub[sizeof words->sub];
    int code = resolve_url(cli, words->url, CREATION_REQUIRED, &volume);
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
