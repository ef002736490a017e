#include "platform/config/mount_words.h"

#include "platform/process/home.h"
#include "replica/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FORM "VOL:DIR[:OPTION]..."

_Static_assert(MOUNT_WORDS_MESSAGE_MAX >= VERSION_WORD_MESSAGE_MAX, "a message about a version fits");

static int refuse(char *message, const char *format, ...) __attribute__((format(printf, 2, 3)));

static int refuse(char *message, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(message, MOUNT_WORDS_MESSAGE_MAX, format, arguments);
    va_end(arguments);
    return REPLICA_E_INVALID;
}

static int refuse_unknown(const char *word, char *message)
{
    char known[MOUNT_WORDS_MESSAGE_MAX] = "ro, rw, sub=PATH, create";

    MOUNT_OPTIONS_EACH (option) {
        const size_t n = strlen(known);
        if (option->traits & MOUNT_OPTION_IS_WORD)
            snprintf(known + n, sizeof known - n, ", %s%s", option->name,
                     option->usage != NULL ? option->usage : "");
    }
    return refuse(message, "\"%.200s\" is none of %s", word, known);
}

static int refuse_value(const char *word, const struct mount_option *option, char *message)
{
    if (option->kind == MOUNT_OPTION_SWITCH)
        return refuse(message, "\"%.200s\": %s takes no value", word, option->name);
    if (option->kind == MOUNT_OPTION_LEVEL)
        return refuse(message, "\"%.200s\": expected %s or %s=%s", word, option->name, option->name,
                      option->expected);
    return refuse(message, "\"%.200s\": %s must be %s", word, option->name, option->expected);
}

/* Whether the word is NAME or NAME=VALUE. */
static bool has_name(const char *word, const char *name)
{
    return strcspn(word, "=") == strlen(name) && strncmp(word, name, strlen(name)) == 0;
}

bool mount_words_has_option(const char *word)
{
    MOUNT_OPTIONS_EACH (option)
        if ((option->traits & MOUNT_OPTION_IS_WORD) && has_name(word, option->name))
            return true;

    return has_name(word, "ro") || has_name(word, "rw") || has_name(word, "sub") || has_name(word, "create");
}

static int read_writable(struct mount_words *words, char *message)
{
    if (words->options.version.kind != REPLICA_VIEW_LATEST)
        return refuse(message,
                      "\"rw\": %s is a version, and versions are read-only; :scratch allows temporary files",
                      words->volume);
    if (words->url[0] != '\0')
        return refuse(message, "\"rw\": an origin is read-only; write to another volume, and use `remora "
                               "export`, or allow temporary files with :scratch");

    words->options.read_only = false;
    return 0;
}

static int read_create(struct mount_words *words, char *message)
{
    if (words->url[0] != '\0' || words->options.version.kind != REPLICA_VIEW_LATEST)
        return refuse(message,
                      "\"create\" makes an empty volume, so it needs a name without a version, and no URL");

    words->creates = true;
    return 0;
}

static int read_commit(const char *word, struct mount_words *words, char *message)
{
    words->says_commit = true;
    words->says_success = strcmp(word, "commit=success") == 0;
    words->options.manual = words->says_success || strcmp(word, "commit=manual") == 0;

    if (words->options.manual || strcmp(word, "commit=auto") == 0)
        return 0;
    return refuse(message, "\"%.200s\": commit must be auto or manual, or success for `remora run`", word);
}

static int read_word(const char *word, struct mount_words *words, char *message)
{
    const char *equals = strchr(word, '=');
    const char *value = equals != NULL ? equals + 1 : NULL;
    size_t sub_n;

    if (strcmp(word, "ro") == 0) {
        words->options.read_only = true;
        return 0;
    }
    if (strcmp(word, "rw") == 0)
        return read_writable(words, message);
    if (strcmp(word, "create") == 0)
        return read_create(words, message);

    if (has_name(word, "sub") && value != NULL) {
        if (words->sub[0] != '\0')
            return refuse(message, "\"%.200s\": a directory of the volume is named already", word);
        if (replica_path_canonicalize(value, strlen(value), words->sub, &sub_n) != 0)
            return refuse(message, "\"%.200s\": not a path inside a volume", word);
        return 0;
    }

    if (has_name(word, "commit"))
        return read_commit(word, words, message);

    MOUNT_OPTIONS_EACH (option) {
        if (!(option->traits & MOUNT_OPTION_IS_WORD) || !has_name(word, option->name))
            continue;
        if (!mount_options_parse(&words->options, option, value))
            return refuse_value(word, option, message);
        return 0;
    }

    if (word[0] == '/') /* VOL:PATH:DIR, as `remora mount` has a path behind the volume */
        return refuse(message, "\"%.200s\": expected " FORM ", where sub= names the directory in the volume",
                      word);
    return refuse_unknown(word, message);
}

static int read_option(const char *text, size_t n, struct mount_words *words, char *message)
{
    char *word = strndup(text, n);

    if (word == NULL)
        return refuse(message, "%s", replica_error_text(REPLICA_E_NOMEM));

    const int rv = read_word(word, words, message);
    free(word);
    return rv;
}

/* Reads "VOL" or "remora://VOL[/SUB]" at the start of text. Returns the colon after it; NULL if it is neither. */
static const char *read_volume(const char *text, struct mount_words *words)
{
    const bool is_url = strncmp(text, MOUNT_WORDS_SCHEME, strlen(MOUNT_WORDS_SCHEME)) == 0;
    const char *volume = is_url ? text + strlen(MOUNT_WORDS_SCHEME) : text, *colon = strchr(volume, ':');
    const size_t n = strcspn(volume, is_url ? "/:" : ":");
    size_t sub_n;
    if (colon == NULL || n == 0 || n >= sizeof words->volume ||
        strcspn(volume, "@/:") >= sizeof words->name ||
        replica_path_canonicalize(volume + n, (size_t)(colon - volume) - n, words->sub, &sub_n) != 0)
        return NULL;
    memcpy(words->volume, volume, n);
    return colon;
}

/* A colon in the name of a bucket, or in the query of a signed URL, would be taken for the start of the
 * directory, and the rest would be quoted as a wrong option. */
static const char *explain_colon(const char *text)
{
    const char *name = strstr(text, "://") + strlen("://");
    const char *end = strstr(name, ":/");
    const bool is_in_bucket =
        end != NULL && name + strcspn(name, ":") < end && name[strcspn(name, ":/")] == ':';
    const bool has_query = name[strcspn(name, ":?")] == '?';
    char url[ORIGIN_WORD_MAX + 1];
    struct origin_word word;

    if (!is_in_bucket && !has_query)
        return NULL;

    if (end == NULL)
        end = name + strlen(name);
    snprintf(url, sizeof url, "%.*s", (int)(end - text), text);
    return origin_word_parse(url, &word);
}

/* Reads what precedes the directory, and sets *ret_colon to its end. */
static int read_source(const char *text, struct mount_words *words, const char **ret_colon, char *message)
{
    struct version_word word;
    if (origin_word_is(text)) {
        const char *problem = explain_colon(text);
        if (problem != NULL)
            return refuse(message, "%s", problem);
        *ret_colon = strchr(strchr(text, ':') + 1, ':');
        if (*ret_colon == NULL || *ret_colon - text > ORIGIN_WORD_MAX)
            return refuse(message, "\"%.200s\": expected URL:DIR", text);
        memcpy(words->url, text, (size_t)(*ret_colon - text));
        return 0;
    }
    *ret_colon = read_volume(text, words);
    if (*ret_colon == NULL)
        return refuse(message, "\"%.200s\": expected " FORM, text);
    if (version_word_parse(words->volume, strlen(words->volume), &word, message) != 0)
        return REPLICA_E_INVALID;
    memcpy(words->name, word.volume, sizeof words->name);
    words->options.version = word.version;
    return 0;
}

static bool resembles_origin(const char *text)
{
    char url[GOSSIP_VOLUME_NAME_MAX];

    snprintf(url, sizeof url, "%.*s:///", (int)strcspn(text, ":"), text);
    return origin_word_is(url) || (strstr(text, "://") != NULL &&
                                   strncmp(text, MOUNT_WORDS_SCHEME, strlen(MOUNT_WORDS_SCHEME)) != 0);
}

static int check_words(struct mount_words *words, char *message)
{
    if (words->options.scratch && words->says_commit)
        return refuse(message, "a scratch mount never commits; omit commit");
    if (words->options.shared && words->says_success)
        return refuse(message, "a shared mount commits each closed file, so it cannot wait for the program's "
                               "success; omit shared or commit=success");
    return mount_options_check(&words->options, words->url[0] != '\0', message);
}

static int read_words(const char *text, struct mount_words *ret_words, char *ret_message)
{
    struct mount_words words = {.options = MOUNT_OPTIONS_DEFAULT};
    char directory[PATH_MAX];
    size_t directory_n;
    const char *at = text;
    if (read_source(text, &words, &at, ret_message) != 0)
        return REPLICA_E_INVALID;
    at++;
    directory_n = strcspn(at, ":");
    if (directory_n == 0 || directory_n >= sizeof directory)
        return refuse(ret_message, "\"%.200s\": the directory is missing; expected " FORM, text);
    memcpy(directory, at, directory_n);
    directory[directory_n] = '\0';
    if (node_home_expand(directory, words.directory) != 0)
        return refuse(ret_message, "\"%.200s\": the path of the directory is too long", text);
    at += directory_n;
    while (*at == ':') {
        size_t n = strcspn(++at, ":");
        if (strspn(at, "/.~") > 0 && resembles_origin(text))
            return refuse(ret_message,
                          "\"%.80s\" has too many colons before the directory; a URL begins with s3:// or "
                          "hf://, and one with a further colon needs `remora mount`",
                          text);
        int code = read_option(at, n, &words, ret_message);
        if (code != 0)
            return code;
        at += n;
    }
    if (check_words(&words, ret_message) != 0)
        return REPLICA_E_INVALID;
    *ret_words = words;
    return 0;
}

/* "https://mnt" is valid: it mounts the volume "https" at /mnt. */
int mount_words_parse(const char *text, struct mount_words *ret_words,
                      char ret_message[MOUNT_WORDS_MESSAGE_MAX])
{
    const int rv = read_words(text, ret_words, ret_message);

    if (rv != 0 && origin_word_is_web(text))
        return refuse(ret_message, "%s", origin_word_parse(text, &(struct origin_word){0}));
    return rv;
}

/* No directory follows such a source, so a URL may have any colons, and the one after a volume begins its path. */
static int read_lone_source(const char *source, struct mount_words *words, char *message)
{
    char text[PATH_MAX];
    const char *colon = NULL;
    size_t sub_n;

    if (origin_word_is(source)) {
        if (snprintf(words->url, sizeof words->url, "%s", source) >= (int)sizeof words->url)
            return refuse(message, "\"%.200s\": the URL is too long", source);
        return 0;
    }

    if (snprintf(text, sizeof text, "%s:", source) >= (int)sizeof text || read_volume(text, words) == NULL)
        return refuse(message, "\"%.200s\": expected VOL, VOL:SUB or a URL", source);
    if (read_source(text, words, &colon, message) != 0)
        return REPLICA_E_INVALID;

    const char *rest = source + (colon - text);
    if (rest[0] == ':' && replica_path_canonicalize(rest + 1, strlen(rest + 1), words->sub, &sub_n) != 0)
        return refuse(message, "\"%.200s\": not a path inside a volume", rest + 1);
    return 0;
}

int mount_words_parse_list(const char *source, const char *const *options, size_t options_n,
                           struct mount_words *ret_words, char ret_message[MOUNT_WORDS_MESSAGE_MAX])
{
    struct mount_words words = {.options = MOUNT_OPTIONS_DEFAULT};

    if (read_lone_source(source, &words, ret_message) != 0)
        return REPLICA_E_INVALID;
    for (size_t i = 0; i < options_n; i++)
        if (read_word(options[i], &words, ret_message) != 0)
            return REPLICA_E_INVALID;
    if (check_words(&words, ret_message) != 0)
        return REPLICA_E_INVALID;

    *ret_words = words;
    return 0;
}
