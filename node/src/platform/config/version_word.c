#include "platform/config/version_word.h"

#include "replica/error.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define DIGITS    "0123456789"
#define SHOWN_MAX 200 /* bytes of the user's text in a message */

static int refuse(char *message, const char *format, ...) __attribute__((format(printf, 2, 3)));

static int refuse(char *message, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(message, VERSION_WORD_MESSAGE_MAX, format, arguments);
    va_end(arguments);
    return REPLICA_E_INVALID;
}

static int shown(size_t n)
{
    return n > SHOWN_MAX ? SHOWN_MAX : (int)n;
}

/* Whether text starts with the pattern, in which "9" stands for any digit. */
static bool starts_like(const char *text, const char *pattern)
{
    for (; *pattern != '\0'; text++, pattern++)
        if (*pattern == '9' ? !isdigit((unsigned char)*text) : *text != *pattern)
            return false;
    return true;
}

static bool looks_like_commit(const char *text)
{
    return strlen(text) >= VERSION_WORD_DIGITS_MIN && text[strspn(text, DIGITS "abcdefABCDEF")] == '\0';
}

/* This accepts more than read_time does, so that a mistyped time is reported and not taken for a tag. */
static bool looks_like_time(const char *text)
{
    return (starts_like(text, "99999999T") || starts_like(text, "9999-99-99")) &&
           text[strspn(text, DIGITS "TZ.+-")] == '\0';
}

static int read_digits(const char *text, size_t digits)
{
    int value = 0;
    for (size_t i = 0; i < digits; i++)
        value = value * 10 + (text[i] - '0');
    return value;
}

/* Reads YYYYMMDDTHHMMSS[.mmm]Z. */
static bool read_time(const char *text, uint64_t *ret_ms)
{
    const bool has_ms = starts_like(text, "99999999T999999.999Z");
    struct tm written, normalized;
    time_t seconds;
    if (has_ms ? text[20] != '\0' : !starts_like(text, "99999999T999999Z") || text[16] != '\0')
        return false;
    written = normalized = (struct tm){.tm_year = read_digits(text, 4) - 1900,
                                       .tm_mon = read_digits(text + 4, 2) - 1,
                                       .tm_mday = read_digits(text + 6, 2),
                                       .tm_hour = read_digits(text + 9, 2),
                                       .tm_min = read_digits(text + 11, 2),
                                       .tm_sec = read_digits(text + 13, 2)};
    seconds = timegm(&normalized); /* It turns 30 February into 2 March. */
    if (seconds < 0 || normalized.tm_mon != written.tm_mon || normalized.tm_mday != written.tm_mday ||
        normalized.tm_hour != written.tm_hour || normalized.tm_min != written.tm_min)
        return false;
    *ret_ms = (uint64_t)seconds * 1000 + (has_ms ? (uint64_t)read_digits(text + 16, 3) : 0);
    return true;
}

/* Copies X and finds its kind. False: it has a character or a length that no kind allows. */
static bool classify(const char *text, size_t n, struct replica_view_version *ret_version)
{
    if (!replica_tag_name_is_valid((struct replica_path){text, n}))
        return false;
    *ret_version = (struct replica_view_version){.kind = REPLICA_VIEW_TAG};
    memcpy(ret_version->text, text, n);
    if (looks_like_commit(ret_version->text))
        ret_version->kind = REPLICA_VIEW_COMMIT;
    else if (looks_like_time(ret_version->text))
        ret_version->kind = REPLICA_VIEW_TIME;
    return true;
}

static int read_version(const char *text, size_t n, struct replica_view_version *ret_version, char *message)
{
    const char *colon = memchr(text, ':', n);
    if (colon != NULL && colon + 1 < text + n && colon[1] == '/')
        return refuse(message,
                      "\"@%.*s\" includes a path, but a whole volume is needed here; write only @%.*s",
                      shown(n), text, shown((size_t)(colon - text)), text);
    if (!classify(text, n, ret_version))
        return refuse(
            message,
            "\"@%.*s\" is not a version; write a tag name, a commit id, or a time such as 20270131T120000Z",
            shown(n), text);
    if (ret_version->kind == REPLICA_VIEW_TIME && !read_time(ret_version->text, &ret_version->time_ms))
        return refuse(
            message,
            "\"@%s\" is not a valid time; write it in UTC and without colons, as in 20270131T120000Z",
            ret_version->text);
    if (ret_version->kind == REPLICA_VIEW_COMMIT && n > 2 * (size_t)REPLICA_ID_SIZE)
        return refuse(message, "\"@%s\" is too long for a commit id, which has %d hex digits",
                      ret_version->text, 2 * REPLICA_ID_SIZE);
    for (size_t i = 0; ret_version->kind == REPLICA_VIEW_COMMIT && i < n; i++)
        ret_version->text[i] = (char)tolower((unsigned char)text[i]);
    return 0;
}

int version_word_parse(const char *text, size_t n, struct version_word *ret_word,
                       char ret_message[VERSION_WORD_MESSAGE_MAX])
{
    const char *at = memchr(text, '@', n);
    const size_t volume_n = at == NULL ? n : (size_t)(at - text);
    struct version_word word = {.version = {.kind = REPLICA_VIEW_LATEST}};
    if (volume_n >= sizeof word.volume || memchr(text, '\0', volume_n) != NULL)
        return refuse(ret_message, "the volume name \"%.*s\" is longer than %d bytes, or has a NUL in it",
                      shown(volume_n), text, GOSSIP_VOLUME_NAME_MAX);
    memcpy(word.volume, text, volume_n);
    if (at != NULL && read_version(at + 1, n - volume_n - 1, &word.version, ret_message) != 0)
        return REPLICA_E_INVALID;
    *ret_word = word;
    return 0;
}

bool version_word_is_valid(const char *text, size_t n)
{
    char message[VERSION_WORD_MESSAGE_MAX];
    struct version_word word;
    return version_word_parse(text, n, &word, message) == 0 &&
           gossip_volume_name_valid(word.volume, strlen(word.volume));
}

int version_word_check_tag(const char *name, size_t n, char ret_message[VERSION_WORD_MESSAGE_MAX])
{
    struct replica_view_version version;
    if (!classify(name, n, &version))
        return refuse(
            ret_message,
            "\"%.*s\" is not a valid tag name: a name has 1 to %d letters, digits and \"._+-\", and starts "
            "with a letter or a digit",
            shown(n), name, REPLICA_TAG_NAME_MAX);
    if (version.kind != REPLICA_VIEW_TAG)
        return refuse(ret_message,
                      "\"%s\" cannot be a tag name, because it looks like a %s; add a prefix, as in \"v%s\"",
                      version.text, version.kind == REPLICA_VIEW_COMMIT ? "commit id" : "time", version.text);
    return 0;
}

const char *version_word_format(const char *volume, const struct replica_view_version *version,
                                char ret_text[VERSION_WORD_MAX + 1])
{
    snprintf(ret_text, VERSION_WORD_MAX + 1, "%.*s%s%s", GOSSIP_VOLUME_NAME_MAX, volume,
             version->kind == REPLICA_VIEW_LATEST ? "" : "@", version->text);
    return ret_text;
}
