#include "platform/config/mount_words.h"

#include "platform/process/home.h"
#include "platform/process/quantity.h"
#include "replica/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define FORM                                                                                                 \
    "VOL:DIR[:ro|rw][:sub=PATH][:shared][:cache-time=S][:commit=auto|manual][:follow[=warm]][:preload]"      \
    "[:verify][:timeout=S]"

#define TIMEOUT_MS           30000
#define READ_ONLY_TIMEOUT_MS 600000 /* A failed read kills a server that has mapped its model. */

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

/* If the word of n bytes is KEY=VALUE with this key (which ends in "="): its value. */
static const char *value_of(const char *word, size_t n, const char *key, size_t *ret_n)
{
    size_t key_n = strlen(key);
    if (n < key_n || memcmp(word, key, key_n) != 0)
        return NULL;
    *ret_n = n - key_n;
    return word + key_n;
}

const char *mount_words_follow_name(enum node_mount_follow follow)
{
    return follow == NODE_MOUNT_FOLLOW_WARM ? "warm" : follow == NODE_MOUNT_FOLLOW_ON ? "on" : "off";
}

int mount_words_check_follow(const struct replica_view_version *version,
                             char ret_message[MOUNT_WORDS_MESSAGE_MAX])
{
    if (version->kind == REPLICA_VIEW_LATEST || version->kind == REPLICA_VIEW_TAG)
        return 0;
    return refuse(ret_message,
                  "cannot follow @%s, because a %s is a fixed version; follow the volume or a tag",
                  version->text, version->kind == REPLICA_VIEW_COMMIT ? "commit" : "time");
}

int mount_words_check_shared(const struct replica_view_version *version, bool is_manual,
                             enum node_mount_follow follow, char ret_message[MOUNT_WORDS_MESSAGE_MAX])
{
    if (version->kind != REPLICA_VIEW_LATEST)
        return refuse(ret_message, "a shared mount shows the latest commit, so it cannot show @%s",
                      version->text);
    if (is_manual)
        return refuse(ret_message,
                      "a shared mount commits each closed file, so its commits cannot be manual");
    if (follow != NODE_MOUNT_FOLLOW_OFF)
        return refuse(ret_message, "a shared mount is always up to date; omit follow");
    return 0;
}

bool mount_words_parse_cache_time(const char *text, uint32_t *ret_ms)
{
    uint64_t ms = 0;
    if (node_quantity_parse_duration(text, NODE_SECOND_MS, &ms) != 0 || ms > MOUNT_WORDS_CACHE_TIME_MS_MAX)
        return false;
    *ret_ms = (uint32_t)ms;
    return true;
}

int mount_words_check_cache_time(uint32_t cache_time_ms, bool is_shared,
                                 char ret_message[MOUNT_WORDS_MESSAGE_MAX])
{
    if (cache_time_ms == 0 || is_shared)
        return 0;
    return refuse(ret_message,
                  "a cache time needs a shared mount; other mounts cache all names until they reload");
}

int mount_words_check_preload(bool preloads, bool is_read_only, bool is_shared,
                              char ret_message[MOUNT_WORDS_MESSAGE_MAX])
{
    if (!preloads || (is_read_only && !is_shared))
        return 0;
    return refuse(
        ret_message,
        "preload needs a read-only mount that is not shared; mount a tag, or make the mount read-only");
}

uint32_t mount_words_timeout_ms(uint32_t given_ms, bool is_read_only)
{
    return given_ms != 0 ? given_ms : is_read_only ? READ_ONLY_TIMEOUT_MS : TIMEOUT_MS;
}

static int read_cache_time(const char *value, size_t n, struct mount_words *words, char *message)
{
    char text[32];
    snprintf(text, sizeof text, "%.*s", (int)n, value);
    if (n >= sizeof text || !mount_words_parse_cache_time(text, &words->cache_time_ms))
        return refuse(message, "\"cache-time=%.*s\": expected " MOUNT_WORDS_CACHE_TIME_FORM, (int)n, value);
    return 0;
}

/* rest: what comes after "follow". */
static int read_follow(const char *rest, size_t n, struct mount_words *words, char *message)
{
    if (n > 0 && (n != strlen("=warm") || memcmp(rest, "=warm", n) != 0))
        return refuse(message, "\"follow%.*s\": expected follow or follow=warm", (int)n, rest);
    words->follow = n == 0 ? NODE_MOUNT_FOLLOW_ON : NODE_MOUNT_FOLLOW_WARM;
    return mount_words_check_follow(&words->version, message);
}

static int read_timeout(const char *value, size_t n, struct mount_words *words, char *message)
{
    char text[32];
    uint64_t ms = 0;
    snprintf(text, sizeof text, "%.*s", (int)n, value);
    if (n >= sizeof text || node_quantity_parse_duration(text, NODE_SECOND_MS, &ms) != 0 || ms == 0 ||
        ms > MOUNT_WORDS_TIMEOUT_MS_MAX)
        return refuse(message, "\"timeout=%.*s\": expected a duration of at most 12h, such as 600 or 10m",
                      (int)n, value);
    words->timeout_ms = (uint32_t)ms;
    return 0;
}

static int read_option(const char *word, size_t n, struct mount_words *words, char *message)
{
    size_t value_n, sub_n;
    const char *value;
    if (n == 2 && memcmp(word, "ro", n) == 0) {
        words->read_only = true;
        return 0;
    }
    if (n == 2 && memcmp(word, "rw", n) == 0) {
        if (words->version.kind != REPLICA_VIEW_LATEST)
            return refuse(message, "\"rw\": %s is a version, and versions are read-only", words->volume);
        if (words->url[0] != '\0')
            return refuse(message,
                          "\"rw\": an origin is read-only; write to another volume, and use `remora export`");
        words->read_only = false;
        return 0;
    }
    if (n == strlen("verify") && memcmp(word, "verify", n) == 0) {
        words->verifies = true;
        return 0;
    }
    if (n == strlen("preload") && memcmp(word, "preload", n) == 0) {
        words->preloads = true;
        return 0;
    }
    if (n == strlen("shared") && memcmp(word, "shared", n) == 0) {
        words->shared = true;
        return 0;
    }
    value = value_of(word, n, "follow", &value_n);
    if (value != NULL)
        return read_follow(value, value_n, words, message);
    value = value_of(word, n, "timeout=", &value_n);
    if (value != NULL)
        return read_timeout(value, value_n, words, message);
    value = value_of(word, n, "cache-time=", &value_n);
    if (value != NULL)
        return read_cache_time(value, value_n, words, message);
    value = value_of(word, n, "sub=", &value_n);
    if (value != NULL) {
        if (replica_path_canonicalize(value, value_n, words->sub, &sub_n) != 0)
            return refuse(message, "\"%.*s\": not a path inside a volume", (int)n, word);
        return 0;
    }
    value = value_of(word, n, "commit=", &value_n);
    if (value == NULL && n > 0 &&
        word[0] == '/') /* VOL:PATH:DIR, as `remora mount` has a path behind the volume */
        return refuse(message, "\"%.*s\": expected " FORM ", where sub= names the directory in the volume",
                      (int)n, word);
    if (value == NULL)
        return refuse(message,
                      "\"%.*s\" is none of ro, rw, sub=PATH, shared, cache-time=S, commit=auto|manual, "
                      "follow[=warm], preload, verify and timeout=S",
                      (int)n, word);
    words->says_commit = true;
    words->automatic = value_n == 4 && memcmp(value, "auto", value_n) == 0;
    if (!words->automatic && (value_n != 6 || memcmp(value, "manual", value_n) != 0))
        return refuse(message, "\"%.*s\": commit must be auto or manual", (int)n, word);
    return 0;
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

/* Reads what precedes the directory, and sets *ret_colon to its end. */
static int read_source(const char *text, struct mount_words *words, const char **ret_colon, char *message)
{
    struct version_word word;
    if (origin_word_is(text)) {
        *ret_colon = strchr(text + ORIGIN_WORD_SCHEME_N, ':');
        if (*ret_colon == NULL || *ret_colon - text > ORIGIN_WORD_MAX)
            return refuse(message, "\"%.200s\": expected URL:DIR", text);
        memcpy(words->url, text, (size_t)(*ret_colon - text));
        words->read_only = true;
        return 0;
    }
    *ret_colon = read_volume(text, words);
    if (*ret_colon == NULL)
        return refuse(message, "\"%.200s\": expected " FORM, text);
    if (version_word_parse(words->volume, strlen(words->volume), &word, message) != 0)
        return REPLICA_E_INVALID;
    memcpy(words->name, word.volume, sizeof words->name);
    words->version = word.version;
    words->read_only = word.version.kind != REPLICA_VIEW_LATEST;
    return 0;
}

static bool resembles_origin(const char *text)
{
    return strncmp(text, "s3:", 3) == 0 || strncmp(text, "hf:", 3) == 0 ||
           (strstr(text, "://") != NULL &&
            strncmp(text, MOUNT_WORDS_SCHEME, strlen(MOUNT_WORDS_SCHEME)) != 0);
}

int mount_words_parse(const char *text, struct mount_words *ret_words,
                      char ret_message[MOUNT_WORDS_MESSAGE_MAX])
{
    struct mount_words words = {0};
    char directory[PATH_MAX];
    size_t directory_n;
    const char *at;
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
    if (words.shared && mount_words_check_shared(&words.version, words.says_commit && !words.automatic,
                                                 words.follow, ret_message) != 0)
        return REPLICA_E_INVALID;
    if (mount_words_check_cache_time(words.cache_time_ms, words.shared, ret_message) != 0 ||
        mount_words_check_preload(words.preloads, words.read_only, words.shared, ret_message) != 0)
        return REPLICA_E_INVALID;
    words.automatic |= words.shared;
    *ret_words = words;
    return 0;
}
