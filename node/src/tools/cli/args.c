#include "tools/cli/args.h"

#include "platform/config/settings.h"
#include "platform/process/guess.h"
#include "platform/process/home.h"
#include "platform/process/quantity.h"
#include "tools/cli/paths/path.h"
#include "tools/cli/url.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SECONDS_MAX 1000000 /* a timeout of more than this is a slip; in milliseconds it fits everywhere */

const struct cli_option CLI_GLOBAL_OPTIONS[] = {
    {0, "socket", CLI_FILE, "PATH", "the node's API socket (default: REMORA_SOCKET, or this user's default)"},
    {0, "timeout", CLI_SECONDS, "S",
     "fail after S seconds without progress (default 30; less if a file is unreachable)"},
    {0, "json", CLI_FLAG, NULL, "print JSON; docs/reference/cli.md lists the keys"},
    {'q', "quiet", CLI_FLAG, NULL, "do not print progress or success messages"},
    {'h', "help", CLI_FLAG, NULL, "show this help"},
    {0, NULL, CLI_FLAG, NULL, NULL},
};

struct parser {
    const struct cli_verb *verbs;
    size_t verbs_n;
    int argc, at;
    char **argv;
    struct cli_args *args;
    char *message;
};

static const struct cli_option *find_option(const struct cli_option *options, char letter, const char *name,
                                            size_t n)
{
    for (; options != NULL && options->name != NULL; options++)
        if (name == NULL ? options->letter == letter
                         : strlen(options->name) == n && memcmp(options->name, name, n) == 0)
            return options;
    return NULL;
}

static const struct cli_option *known_option(const struct parser *parser, char letter, const char *name,
                                             size_t n)
{
    const struct cli_option *option = NULL;
    if (parser->args->verb != NULL)
        option = find_option(parser->args->verb->options, letter, name, n);
    if (option != NULL && option->kind != CLI_NEVER)
        return option;
    return find_option(CLI_GLOBAL_OPTIONS, letter, name, n); /* refuse_options looks at what was given */
}

/* How a verb refuses an option that others take; NULL: it does not. */
static const struct cli_option *find_refusal(const struct cli_verb *verb, const struct cli_option *option)
{
    const struct cli_option *own = find_option(verb->options, 0, option->name, strlen(option->name));
    return own != NULL && own->kind == CLI_NEVER ? own : NULL;
}

bool cli_args_lists(const struct cli_verb *verb, const struct cli_option *option)
{
    return find_refusal(verb, option) == NULL;
}

char cli_args_letter(const struct cli_verb *verb, const struct cli_option *option)
{
    const struct cli_option *own = verb != NULL ? find_option(verb->options, option->letter, NULL, 0) : NULL;
    return own == NULL || own == option ? option->letter : '\0';
}

static void consider_options(struct node_guess *guess, const struct cli_option *options)
{
    for (; options != NULL && options->name != NULL; options++)
        if (options->kind != CLI_NEVER)
            node_guess_consider(guess, options->name, options->name);
}

static size_t count_settings(const struct cli_verb *verb)
{
    return verb != NULL && verb->words_min == CLI_SETTINGS ? node_settings_count() : 0;
}

/* Says that there is no such option, and which one was probably meant. name: NULL for a single letter, for
 * which nothing is proposed. */
static int unknown_option(struct parser *parser, const char *word, const char *name)
{
    const struct cli_verb *verb = parser->args->verb;
    /* The name without "=VALUE"; a name that had to be cut is too long to be like any other. */
    char plain[NODE_GUESS_WORD_MAX + 2] = "";
    struct node_guess guess = node_guess_for(plain);
    if (name != NULL) {
        snprintf(plain, sizeof plain, "%.*s", (int)strcspn(name, "="), name);
        const struct cli_option *own =
            verb != NULL ? find_option(verb->options, 0, plain, strlen(plain)) : NULL;
        if (own != NULL && own->kind == CLI_NEVER) {
            snprintf(parser->message, CLI_MESSAGE_MAX, "%s", own->help);
            return -1;
        }

        /* The first of two equally near names wins, so the global options come last. */
        consider_options(&guess, verb != NULL ? verb->options : NULL);
        for (size_t i = 0; i < count_settings(verb); i++)
            node_guess_consider(&guess, node_settings_at(i).name, node_settings_at(i).name);
        consider_options(&guess, CLI_GLOBAL_OPTIONS);
        if (verb == NULL)
            node_guess_consider(&guess, "version", "version"); /* it stands alone */
    }
    if (guess.text[0] != '\0')
        snprintf(parser->message, CLI_MESSAGE_MAX, "unknown option \"%.200s\"; did you mean --%s?", word,
                 guess.text);
    else
        snprintf(parser->message, CLI_MESSAGE_MAX, "unknown option \"%.200s\"; see `remora %s%s--help`", word,
                 verb != NULL ? verb->name : "", verb != NULL ? " " : "");
    return -1;
}

/* "0.5" → 500, "2m" → 120000. */
static int read_seconds(const char *text, uint64_t *ret_ms)
{
    return node_quantity_parse_duration(text, NODE_SECOND_MS, ret_ms) == 0 && *ret_ms > 0 &&
                   *ret_ms <= SECONDS_MAX * NODE_SECOND_MS
               ? 0
               : -1;
}

static int read_number(const char *text, uint64_t *ret_number)
{
    char *end;
    errno = 0;
    *ret_number = strtoull(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0 ? 0 : -1;
}

/* 0, or -1 if it is empty, as a variable that was not set. */
static int read_file(struct cli_given *given)
{
    char path[PATH_MAX];
    if (given->text[0] != '~') /* as nearly always */
        return given->text[0] != '\0' ? 0 : -1;
    if (node_home_expand(given->text, path) != 0)
        return -1;
    given->expanded = strdup(path);
    if (given->expanded != NULL)
        given->text = given->expanded;
    return given->expanded != NULL ? 0 : -1;
}

static int parse_value(struct parser *parser, struct cli_given *given)
{
    const char *takes = given->option->value;
    int code = 0;
    switch (given->option->kind) {
    case CLI_FLAG:
    case CLI_NEVER:
    case CLI_OPTIONAL:
        return 0;
    case CLI_TEXT: /* an empty one is a variable that was not set */
        code = given->text[0] != '\0' ? 0 : -1;
        break;
    case CLI_FILE:
        code = read_file(given);
        break;
    case CLI_NUMBER:
        code = read_number(given->text, &given->number);
        takes = "a whole number";
        break;
    case CLI_SIZE:
        code = node_quantity_parse_size(given->text, &given->number) == 0 ? 0 : -1;
        takes = "a whole number of bytes, or a size such as 1.5M";
        break;
    case CLI_SECONDS:
        code = read_seconds(given->text, &given->number);
        takes = "a number of seconds, more than 0 and at most a million, or a duration such as 5m";
        break;
    }
    if (code != 0)
        snprintf(parser->message, CLI_MESSAGE_MAX, "--%s takes %s, not \"%.200s\"", given->option->name,
                 takes, given->text);
    return code;
}

static int give(struct parser *parser, const struct cli_option *option, const char *text)
{
    struct cli_given *given = &parser->args->given[parser->args->given_n];
    if (parser->args->given_n == CLI_GIVEN_MAX) {
        snprintf(parser->message, CLI_MESSAGE_MAX, "more than %d options", CLI_GIVEN_MAX);
        return -1;
    }
    if (text == NULL && option->kind == CLI_OPTIONAL)
        text = "";
    if (text == NULL && option->kind != CLI_FLAG) {
        if (parser->at == parser->argc) {
            snprintf(parser->message, CLI_MESSAGE_MAX, "--%s needs a value: %s", option->name, option->value);
            return -1;
        }
        text = parser->argv[parser->at++];
    }
    *given = (struct cli_given){.option = &given->copy, .copy = *option, .text = text};
    parser->args->given_n++;
    return parse_value(parser, given);
}

static int parse_setting(struct parser *parser, const char *word)
{
    const char *name = word + 2, *equals = strchr(name, '=');
    const size_t n = strcspn(name, "=");

    for (size_t i = 0; i < count_settings(parser->args->verb); i++) {
        const struct node_setting setting = node_settings_at(i);
        if (strlen(setting.name) != n || memcmp(setting.name, name, n) != 0)
            continue;

        const enum cli_option_kind kind = setting.argument != NULL ? CLI_TEXT : CLI_OPTIONAL;
        const struct cli_option option = {0, setting.name, kind, setting.argument, setting.help};
        return give(parser, &option, equals != NULL ? equals + 1 : NULL);
    }
    return unknown_option(parser, word, name);
}

static int parse_long(struct parser *parser, const char *word)
{
    const char *name = word + 2, *equals = strchr(name, '=');
    size_t n = equals != NULL ? (size_t)(equals - name) : strlen(name);
    const struct cli_option *option = known_option(parser, 0, name, n);
    if (option == NULL)
        return parse_setting(parser, word);
    if (equals != NULL && option->kind == CLI_FLAG) {
        snprintf(parser->message, CLI_MESSAGE_MAX, "--%s takes no value", option->name);
        return -1;
    }
    return give(parser, option, equals != NULL ? equals + 1 : NULL);
}

static int parse_letters(struct parser *parser, const char *word)
{
    for (const char *letter = word + 1; *letter != '\0'; letter++) {
        const struct cli_option *option = known_option(parser, *letter, NULL, 0);
        if (option == NULL)
            return unknown_option(parser, word, NULL);
        if (option->kind != CLI_FLAG && letter[1] != '\0')
            return give(parser, option, letter + 1);
        if (give(parser, option, NULL) != 0)
            return -1;
    }
    return 0;
}

/* Verbs */

bool cli_args_is_of_volume(const struct cli_verb *verb)
{
    const char *first = verb->arguments[0] == '[' ? verb->arguments + 1 : verb->arguments;
    return strncmp(first, "VOL", 3) == 0 && !isalpha((unsigned char)first[3]) &&
           strchr(verb->name, ' ') == NULL;
}

bool cli_args_in_group(const struct cli_verb *verb, const char *group, const char **ret_name)
{
    size_t n = strlen(group);
    if (strncmp(verb->name, group, n) == 0 && verb->name[n] == ' ')
        *ret_name = verb->name + n + 1;
    else if (strcmp(group, CLI_VOLUME_GROUP) == 0 && cli_args_is_of_volume(verb))
        *ret_name = verb->name;
    else
        return false;
    return true;
}

static const struct cli_verb *find_verb(const struct cli_verb *verbs, size_t verbs_n, const char *first,
                                        const char *second)
{
    for (size_t i = 0; i < verbs_n; i++) {
        const char *name;
        if (second == NULL ? strcmp(verbs[i].name, first) == 0
                           : cli_args_in_group(&verbs[i], first, &name) && strcmp(name, second) == 0)
            return &verbs[i];
    }
    return NULL;
}

static bool is_group(const struct cli_verb *verbs, size_t verbs_n, const char *word)
{
    const char *name;
    for (size_t i = 0; i < verbs_n; i++)
        if (cli_args_in_group(&verbs[i], word, &name))
            return true;
    return false;
}

/* What people type who come from other tools, and the verb that does it here. */
static const char *const OTHER_NAMES[][2] = {
    {"copy", "cp"},        {"del", "rm"},     {"dir", "ls"},         {"download", "get"},
    {"exec", "run"},       {"move", "mv"},    {"history", "log"},    {"pull", "get"},
    {"push", "put"},       {"remove", "rm"},  {"revert", "restore"}, {"rollback", "restore"},
    {"unmount", "umount"}, {"upload", "put"}, {"start", "up"},       {"stop", "down"},
};

/* A verb may have another name in other programs. */
static struct node_guess guess_for_verb(const char *word)
{
    for (size_t i = 0; i < sizeof OTHER_NAMES / sizeof OTHER_NAMES[0]; i++)
        if (strcmp(word, OTHER_NAMES[i][0]) == 0)
            return node_guess_for(OTHER_NAMES[i][1]);
    return node_guess_for(word);
}

/* What was meant may be a verb, a group, or a verb whose group was left out: `list`. */
static void unknown_verb(const struct cli_verb *verbs, size_t verbs_n, const char *word,
                         char ret_message[CLI_MESSAGE_MAX])
{
    struct node_guess guess = guess_for_verb(word);
    for (size_t i = 0; i < verbs_n; i++) {
        char first[NODE_GUESS_WORD_MAX];
        snprintf(first, sizeof first, "%.*s", (int)strcspn(verbs[i].name, " "), verbs[i].name);
        node_guess_consider(&guess, first, first);
    }
    for (size_t i = 0; i < verbs_n; i++) {
        const char *blank = strchr(verbs[i].name, ' ');
        if (blank != NULL)
            node_guess_consider(&guess, blank + 1, verbs[i].name);
    }
    if (guess.text[0] != '\0')
        snprintf(ret_message, CLI_MESSAGE_MAX, "unknown command \"%.200s\"; did you mean `remora %s`%s?",
                 word, guess.text,
                 strcmp(word, "rollback") == 0 ? ", or `remora tag VOL@X TAG --force` to move a tag back"
                                               : "");
    else
        snprintf(ret_message, CLI_MESSAGE_MAX, "unknown command \"%.200s\"; see `remora help`", word);
}

static void list_group(const struct cli_verb *verbs, size_t verbs_n, const char *group, size_t n,
                       char ret_message[CLI_MESSAGE_MAX])
{
    const char *name;
    n += (size_t)snprintf(ret_message + n, CLI_MESSAGE_MAX - n,
                          "`remora %.60s` needs one of these subcommands:", group);
    for (size_t i = 0; i < verbs_n && n < CLI_MESSAGE_MAX; i++)
        if (cli_args_in_group(&verbs[i], group, &name))
            n += (size_t)snprintf(ret_message + n, CLI_MESSAGE_MAX - n, " %s", name);
}

static void unknown_in_group(const struct cli_verb *verbs, size_t verbs_n, const char *group,
                             const char *word, char ret_message[CLI_MESSAGE_MAX])
{
    struct node_guess guess = guess_for_verb(word);
    const char *name;
    size_t n =
        (size_t)snprintf(ret_message, CLI_MESSAGE_MAX, "unknown command \"%.60s %.200s\"; ", group, word);
    for (size_t i = 0; i < verbs_n; i++)
        if (cli_args_in_group(&verbs[i], group, &name))
            node_guess_consider(&guess, name, name);
    if (guess.text[0] != '\0')
        snprintf(ret_message + n, CLI_MESSAGE_MAX - n, "did you mean `remora %.60s %s`?", group, guess.text);
    else
        list_group(verbs, verbs_n, group, n, ret_message);
}

const struct cli_verb *cli_args_verb(const struct cli_verb *verbs, size_t verbs_n, const char *first,
                                     const char *second, char ret_message[CLI_MESSAGE_MAX])
{
    bool group = is_group(verbs, verbs_n, first);
    const struct cli_verb *verb = find_verb(verbs, verbs_n, first, group ? second : NULL);
    if (verb == NULL && group && second == NULL)
        list_group(verbs, verbs_n, first, 0, ret_message);
    else if (verb == NULL && group)
        unknown_in_group(verbs, verbs_n, first, second, ret_message);
    else if (verb == NULL)
        unknown_verb(verbs, verbs_n, first, ret_message);
    return verb;
}

/* word is the first that is no option. */
static int parse_verb(struct parser *parser, const char *word)
{
    const char *second = NULL;
    if (is_group(parser->verbs, parser->verbs_n, word)) {
        second = parser->at < parser->argc ? parser->argv[parser->at] : NULL;
        if (second != NULL && (strcmp(second, "--help") == 0 || strcmp(second, "-h") == 0)) {
            parser->args->group = word;
            return 0;
        }
        if (second != NULL && second[0] == '-')
            second = NULL;
        parser->at += second != NULL;
    }
    parser->args->verb = cli_args_verb(parser->verbs, parser->verbs_n, word, second, parser->message);
    return parser->args->verb != NULL ? 0 : -1;
}

/* Whether its words are a volume and paths in it. `put` has a local path in between, and looks itself. */
static bool takes_paths(const struct cli_verb *verb)
{
    const char *first = verb->arguments[0] == '[' ? verb->arguments + 1 : verb->arguments;
    return (strncmp(first, "VOL ", 4) == 0 && strncmp(first, "VOL LOCAL", 9) != 0) ||
           strcmp(first, "NAME [PATH]") == 0;
}

/* `cp` and `mv`, which other programs have for files of this machine, too. */
static bool copies(const struct cli_verb *verb)
{
    return strstr(verb->arguments, "DST") != NULL;
}

/* `cp FILE VOL:PATH`, as scp has it. */
static int check_upload(struct parser *parser)
{
    const struct cli_args *args = parser->args;
    const char *path;
    size_t n = copies(args->verb) && args->words_n == 2 ? cli_path_after_volume(args->words[1], &path) : 0;
    if (n == 0 || args->words[1][n] != ':' || strchr(args->words[0], ':') != NULL)
        return 0;
    if (args->origin != NULL)
        snprintf(parser->message, CLI_MESSAGE_MAX,
                 "`remora import %.*s %.200s /%.200s` copies objects to a volume", (int)n, args->words[1],
                 args->origin, path + strspn(path, "/"));
    else
        snprintf(parser->message, CLI_MESSAGE_MAX,
                 "`remora put %.*s %.200s %.200s` uploads local files to a volume; usage: remora %s %s",
                 (int)n, args->words[1], args->words[0], path, args->verb->name, args->verb->arguments);
    return -1;
}

/* Takes "VOL:" away from a path that follows "VOL:PATH", as in `cp VOL:/a VOL:/b`. */
static int strip_volume(struct parser *parser, const char **word)
{
    const char *volume = parser->args->volume, *path;
    size_t n = cli_path_after_volume(*word, &path);
    bool is_same = strlen(volume) == n && memcmp(volume, *word, n) == 0;
    if (strstr(parser->args->verb->arguments, " SOURCE") != NULL && strstr(*word, "://") != NULL)
        return 0; /* A URL's scheme is not a volume. */
    if (n == 0 || (*word)[n] != ':' || (!is_same && (*word)[n + 1] != '/')) { /* a name may hold a colon */
        if (!copies(parser->args->verb))
            return 0;
        snprintf(parser->message, CLI_MESSAGE_MAX,
                 "\"%.200s\": write %s:%.200s if it is in the volume, or download with `remora get`", *word,
                 volume, *word);
        return -1;
    }
    if (is_same && (*word)[n + 1] != '\0') {
        *word = path;
        return 0;
    }
    snprintf(parser->message, CLI_MESSAGE_MAX,
             is_same ? "\"%.200s\": the path after the colon is missing"
                     : "\"%.200s\" is not in %s, and a command works on one volume",
             *word, volume);
    return -1;
}

/* Takes "DST:" away from the last word of `cp SRC:PATH... DST:PATH`, if DST is not SRC. */
static int split_target(struct parser *parser)
{
    struct cli_args *args = parser->args;
    const char **word = &args->words[args->words_n - 1], *path;
    const size_t n = cli_path_after_volume(*word, &path);
    if (strcmp(args->verb->name, "cp") != 0 || args->words_n < 3 || n == 0 || (*word)[n] != ':' ||
        (strlen(args->volume) == n && memcmp(args->volume, *word, n) == 0))
        return 0;
    if ((*word)[n + 1] == '\0') {
        snprintf(parser->message, CLI_MESSAGE_MAX, "\"%.200s\": the path after the colon is missing", *word);
        return -1;
    }
    args->target_volume = strndup(*word, n);
    *word = path;
    if (args->target_volume == NULL)
        snprintf(parser->message, CLI_MESSAGE_MAX, "out of memory");
    return args->target_volume == NULL ? -1 : 0;
}

/* A volume and a path in it that were written as one word become two. */
static int split_volume(struct parser *parser)
{
    const struct cli_verb *verb = parser->args->verb;
    const char **words = parser->args->words, *word = parser->args->words_n > 0 ? words[0] : "", *path;
    size_t n = takes_paths(verb) ? cli_path_after_volume(word, &path) : 0;
    int code = 0;
    if (n == 0)
        return 0;
    if (word[n] != ':' || word[n + 1] == '\0') { /* behind the colon is perhaps a variable that was not set */
        snprintf(parser->message, CLI_MESSAGE_MAX,
                 "\"%.200s\" is not a volume: write `remora %s %.*s %.200s%s`; usage: remora %s %s", word,
                 verb->name, (int)n, word, path, parser->args->words_n > 1 ? " ..." : "", verb->name,
                 verb->arguments);
        return -1;
    }
    parser->args->volume = strndup(word, n);
    if (parser->args->volume == NULL) {
        snprintf(parser->message, CLI_MESSAGE_MAX, "out of memory");
        return -1;
    }
    memmove(words + 1, words,
            parser->args->words_n++ * sizeof *words); /* there is room: argv has the verb, too */
    words[0] = parser->args->volume;
    words[1] = path;
    code = split_target(parser);
    n = parser->args->words_n - (parser->args->target_volume != NULL);
    for (size_t i = 2; i < n && code == 0 && strstr(verb->arguments, "LOCAL") == NULL; i++)
        code = strip_volume(parser, &words[i]);
    return code;
}

static int refuse_options(struct parser *parser)
{
    for (size_t i = 0; i < parser->args->given_n; i++) {
        const struct cli_option *refusal = find_refusal(parser->args->verb, parser->args->given[i].option);
        if (refusal != NULL) {
            snprintf(parser->message, CLI_MESSAGE_MAX, "%s", refusal->help);
            return -1;
        }
    }
    return 0;
}

/* Explains the extra argument in `--follow warm`. Returns false for any other extra argument. */
static bool explain_extra_word(struct parser *parser)
{
    const struct cli_args *args = parser->args;
    bool has_warm = false;
    for (size_t i = 0; i < args->words_n; i++)
        has_warm = has_warm || strcmp(args->words[i], "warm") == 0;
    if (!has_warm || cli_args_find(args, "follow") == NULL)
        return false;
    snprintf(parser->message, CLI_MESSAGE_MAX, "the value of --follow needs an equals sign: --follow=warm");
    return true;
}

static int check_words(struct parser *parser)
{
    const struct cli_verb *verb = parser->args->verb;
    int n = (int)parser->args->words_n;
    /* An empty word is most likely a variable that was not set; a command may want one. */
    int checked = n;
    if (verb->words_max == CLI_COMMAND)
        checked = 1;
    else if (cli_args_find(parser->args, "from-command") != NULL)
        checked = 3; /* VOL REMOTE COMMAND */
    for (int i = 0; i < checked && i < n; i++)
        if (parser->args->words[i][0] == '\0') {
            snprintf(parser->message, CLI_MESSAGE_MAX, "argument %d is empty; usage: remora %s %s", i + 1,
                     verb->name, verb->arguments);
            return -1;
        }
    if (cli_url_rewrite(parser->args, (size_t)(checked < n ? checked : n), parser->message) != 0 ||
        check_upload(parser) != 0 || split_volume(parser) != 0)
        return -1;
    n = (int)parser->args->words_n;
    if (n >= verb->words_min && (verb->words_max < 0 || n <= verb->words_max))
        return 0;
    if (n < verb->words_min && verb->words_max == CLI_COMMAND)
        snprintf(parser->message, CLI_MESSAGE_MAX, "the program to run is missing; usage: remora %s %s",
                 verb->name, verb->arguments);
    else if (n < verb->words_min) /* `volume ls` lists volumes in other programs */
        snprintf(parser->message, CLI_MESSAGE_MAX, "usage: remora %s %s%s", verb->name, verb->arguments,
                 strcmp(verb->name, "ls") == 0 ? "; `remora volume list` lists the volumes" : "");
    else if (!explain_extra_word(parser))
        snprintf(parser->message, CLI_MESSAGE_MAX, "unexpected argument \"%.200s\"; usage: remora %s%s%s",
                 parser->args->words[verb->words_max], verb->name, verb->arguments[0] != '\0' ? " " : "",
                 verb->arguments);
    return -1;
}

static int parse_words(struct parser *parser)
{
    bool options = true;
    while (parser->at < parser->argc && parser->args->group == NULL) {
        const char *word = parser->argv[parser->at++];
        bool raw = parser->args->verb != NULL && parser->args->verb->run == NULL;
        int code = 0;
        if (options && !raw && strcmp(word, "--") == 0)
            options = false;
        else if (options && !raw && strncmp(word, "--", 2) == 0)
            code = parse_long(parser, word);
        else if (options && !raw && word[0] == '-' && word[1] != '\0')
            code = parse_letters(parser, word);
        else if (parser->args->verb == NULL)
            code = parse_verb(parser, word);
        else {
            parser->args->words[parser->args->words_n++] = word;
            options = options && parser->args->verb->words_max != CLI_COMMAND;
        }
        if (code != 0)
            return code;
    }
    return 0;
}

int cli_args_parse(const struct cli_verb *verbs, size_t verbs_n, int argc, char **argv,
                   struct cli_args *ret_args, char ret_message[CLI_MESSAGE_MAX])
{
    struct parser parser = {.verbs = verbs,
                            .verbs_n = verbs_n,
                            .argc = argc,
                            .at = 1,
                            .argv = argv,
                            .args = ret_args,
                            .message = ret_message};
    *ret_args = (struct cli_args){0};
    ret_message[0] = '\0';
    ret_args->words = calloc((size_t)argc + 1, sizeof *ret_args->words);
    if (ret_args->words == NULL) {
        snprintf(ret_message, CLI_MESSAGE_MAX, "out of memory");
        return -1;
    }
    if (parse_words(&parser) != 0)
        return -1;
    if (ret_args->verb == NULL || ret_args->verb->run == NULL || cli_args_find(ret_args, "help") != NULL)
        return 0;
    if (refuse_options(&parser) != 0)
        return -1;
    for (size_t i = 0; i < ret_args->words_n; i++)
        ret_args->has_origins |= cli_url_is_origin(ret_args, i);
    return ret_args->has_origins ? 0 : check_words(&parser);
}

int cli_args_check(struct cli_args *args, char ret_message[CLI_MESSAGE_MAX])
{
    return check_words(&(struct parser){.args = args, .message = ret_message});
}

void cli_args_close(struct cli_args *args)
{
    for (size_t i = 0; i < args->given_n; i++)
        free(args->given[i].expanded);
    args->given_n = 0;
    free(args->volume);
    free(args->target_volume);
    args->volume = NULL;
    while (args->resolved_n > 0)
        free(args->resolved[--args->resolved_n]);
    free(args->resolved);
    args->resolved = NULL;
    free(args->urls);
    args->urls = NULL;
    free(args->words);
    args->words = NULL;
}

const struct cli_given *cli_args_find(const struct cli_args *args, const char *option)
{
    for (size_t i = args->given_n; i > 0; i--)
        if (strcmp(args->given[i - 1].option->name, option) == 0)
            return &args->given[i - 1];
    return NULL;
}
