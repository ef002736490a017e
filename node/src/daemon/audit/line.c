#define OPENSSL_SUPPRESS_DEPRECATED /* An EVP context costs more to set up than a line costs to hash. */
#include "daemon/audit/line.h"

#include "client/json.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <time.h>

#define HASH_DIGITS (2 * REPLICA_HASH_SIZE)
#define SEQ_KEY     "{\"seq\":"
#define HASH_KEY    ",\"hash\":\""
#define LINE_END    "\"}\n"
#define TAIL_SIZE   (sizeof HASH_KEY - 1 + HASH_DIGITS + sizeof LINE_END - 1)
#define TIME_FORMAT "%Y-%m-%dT%H:%M:%S"
#define TIME_SIZE   (sizeof "2027-01-31T12:00:00" - 1)

/* Writing */

static void put_string(struct replica_buffer *out, const char *text)
{
    replica_buffer_append(out, text, strlen(text));
}

static void put_key(struct replica_buffer *out, const char *key, const char *after)
{
    char *at = (char *)replica_buffer_reserve(out, sizeof ",\"" + strlen(key) + strlen(after));
    if (at != NULL)
        out->size += (size_t)(stpcpy(stpcpy(stpcpy(at, ",\""), key), after) - at);
}

static void put_decimal(struct replica_buffer *out, uint64_t value, size_t width)
{
    char digits[20];
    size_t n = 0;
    for (; value > 0 || n < width; value /= 10)
        digits[sizeof digits - ++n] = (char)('0' + value % 10);
    replica_buffer_append(out, digits + sizeof digits - n, n);
}

static void put_hex(struct replica_buffer *out, const uint8_t *bytes, size_t n)
{
    char *at = (char *)replica_buffer_reserve(out, 2 * n + 1);
    if (at == NULL)
        return;
    replica_hex_format(bytes, n, at);
    out->size += 2 * n;
}

/* Besides what JSON requires: characters that some tools treat as line ends, or that control a terminal or the direction of
 * the text. */
static bool needs_escape(uint32_t point)
{
    return point < 0x20 || point == '"' || point == '\\' || (point >= 0x7f && point < 0xa0) ||
           (point >= 0x2028 && point <= 0x202e) || (point >= 0x2066 && point <= 0x2069);
}

static void put_character(struct replica_buffer *out, const uint8_t *bytes, size_t length)
{
    uint32_t point = length == 1 ? bytes[0] : bytes[0] & (0x7fu >> length);
    for (size_t i = 1; i < length; i++)
        point = point << 6 | (bytes[i] & 0x3f);
    if (needs_escape(point)) {
        put_string(out, "\\u");
        put_hex(out, (uint8_t[]){(uint8_t)(point >> 8), (uint8_t)point}, 2);
    } else {
        replica_buffer_append(out, bytes, length);
    }
}

/* Returns whether all bytes were UTF-8. json_add_text would write lone surrogates, which several log shippers reject. */
static bool put_escaped(struct replica_buffer *out, const uint8_t *bytes, size_t n)
{
    bool is_exact = true;
    for (size_t at = 0, length; at < n; at += length) {
        for (length = 0; at + length < n && bytes[at + length] < 0x80 && !needs_escape(bytes[at + length]);)
            length++;
        if (length > 0) {
            replica_buffer_append(out, bytes + at, length);
        } else if ((length = json_utf8_length(bytes + at, n - at)) > 0) {
            put_character(out, bytes + at, length);
        } else {
            put_string(out, "\\ufffd");
            is_exact = false;
            length = 1;
        }
    }
    return is_exact;
}

void audit_line_text(struct replica_buffer *fields, const char *key, const char *text, size_t n)
{
    n = n < AUDIT_TEXT_MAX ? n : AUDIT_TEXT_MAX;
    put_key(fields, key, "\":\"");
    if (!put_escaped(fields, (const uint8_t *)text, n)) {
        put_string(fields, "\"");
        put_key(fields, key, "_hex\":\"");
        put_hex(fields, (const uint8_t *)text, n);
    }
    put_string(fields, "\"");
}

void audit_line_string(struct replica_buffer *fields, const char *key, const char *text)
{
    if (text != NULL && text[0] != '\0')
        audit_line_text(fields, key, text, strlen(text));
}

void audit_line_number(struct replica_buffer *fields, const char *key, uint64_t value)
{
    put_key(fields, key, "\":");
    put_decimal(fields, value, 1);
}

void audit_line_bool(struct replica_buffer *fields, const char *key, bool value)
{
    put_key(fields, key, value ? "\":true" : "\":false");
}

void audit_line_hex(struct replica_buffer *fields, const char *key, const uint8_t *bytes, size_t n)
{
    put_key(fields, key, "\":\"");
    put_hex(fields, bytes, n);
    put_string(fields, "\"");
}

void audit_line_id(struct replica_buffer *fields, const char *key, const struct replica_id *id)
{
    audit_line_hex(fields, key, id->bytes, sizeof id->bytes);
}

static void put_time(struct replica_buffer *out, uint64_t time_ms)
{
    static _Thread_local char text[32];
    static _Thread_local time_t formatted = -1;
    const time_t second = (time_t)(time_ms / 1000);
    struct tm parts;
    if (second != formatted && gmtime_r(&second, &parts) != NULL)
        strftime(text, sizeof text, TIME_FORMAT ".", &parts);
    formatted = second;
    put_key(out, "time\":\"", text);
    put_decimal(out, time_ms % 1000, 3);
    put_string(out, "Z\"");
}

static void hash_line(const uint8_t *previous, const void *text, size_t n, uint8_t *ret_hash)
{
    char digits[HASH_DIGITS + 1];
    SHA256_CTX context;
    replica_hex_format(previous, REPLICA_HASH_SIZE, digits);
    SHA256_Init(&context);
    SHA256_Update(&context, digits, HASH_DIGITS);
    SHA256_Update(&context, text, n);
    SHA256_Final(ret_hash, &context);
}

void audit_line_seal(struct replica_buffer *out, struct audit_head *head, uint64_t time_ms,
                     const void *fields, size_t n)
{
    const size_t start = out->size;
    put_string(out, SEQ_KEY);
    put_decimal(out, ++head->seq, 1);
    put_time(out, time_ms);
    replica_buffer_append(out, fields, n);
    if (out->failed)
        return;
    hash_line(head->hash, out->data + start, out->size - start, head->hash);
    put_string(out, HASH_KEY);
    put_hex(out, head->hash, sizeof head->hash);
    put_string(out, LINE_END);
}

/* Reading */

/* Accepts lower case only, so that no byte of a line can change unnoticed. digits may be NULL. */
static bool parse_hex(const char *digits, uint8_t *ret_bytes, size_t n)
{
    for (size_t i = 0; digits != NULL && i < 2 * n; i++) {
        const char c = digits[i];
        if ((c < '0' || c > '9') && (c < 'a' || c > 'f'))
            return false;
        ret_bytes[i / 2] =
            (uint8_t)((i % 2 ? ret_bytes[i / 2] << 4 : 0) | (c <= '9' ? c - '0' : c - 'a' + 10));
    }
    return digits != NULL;
}

bool audit_line_parse(const char *line, size_t n, struct audit_head *ret_head)
{
    struct audit_head head = {0};
    size_t at = strlen(SEQ_KEY);
    if (n <= at + TAIL_SIZE || memcmp(line, SEQ_KEY, at) != 0 ||
        memcmp(line + n - TAIL_SIZE, HASH_KEY, strlen(HASH_KEY)) != 0 ||
        memcmp(line + n - strlen(LINE_END), LINE_END, strlen(LINE_END)) != 0 ||
        !parse_hex(line + n - TAIL_SIZE + strlen(HASH_KEY), head.hash, sizeof head.hash))
        return false;
    for (; line[at] >= '0' && line[at] <= '9' && head.seq <= AUDIT_SEQ_MAX; at++)
        head.seq = head.seq * 10 + (uint64_t)(line[at] - '0');
    if (head.seq == 0 || head.seq > AUDIT_SEQ_MAX || line[at] != ',')
        return false;
    *ret_head = head;
    return true;
}

bool audit_line_follows(const char *line, size_t n, const uint8_t previous[REPLICA_HASH_SIZE])
{
    uint8_t hash[REPLICA_HASH_SIZE];
    char digits[HASH_DIGITS + 1];
    hash_line(previous, line, n - TAIL_SIZE, hash);
    replica_hex_format(hash, sizeof hash, digits);
    return memcmp(digits, line + n - TAIL_SIZE + strlen(HASH_KEY), HASH_DIGITS) == 0;
}

/* Returns what follows `key`, if at least `size` bytes do. A text cannot imitate a key, because its quotes are escaped. */
static const char *find_value(const char *line, size_t n, const char *key, size_t size)
{
    const char *at = n > size ? memmem(line, n - size, key, strlen(key)) : NULL;
    return at == NULL ? NULL : at + strlen(key);
}

bool audit_line_parse_begin(const char *line, size_t n, struct audit_begin *ret_begin)
{
    const char *time = find_value(line, n, ",\"time\":\"", TIME_SIZE);
    char text[TIME_SIZE + 1] = "";
    struct audit_begin begin;
    struct tm parts = {0};
    if (time == NULL || strptime(memcpy(text, time, TIME_SIZE), TIME_FORMAT, &parts) == NULL ||
        !parse_hex(find_value(line, n, ",\"store\":\"", 2 * REPLICA_ID_SIZE), begin.store.bytes,
                   REPLICA_ID_SIZE) ||
        !parse_hex(find_value(line, n, ",\"previous\":\"", HASH_DIGITS), begin.previous, REPLICA_HASH_SIZE))
        return false;
    begin.time_ms = (uint64_t)timegm(&parts) * 1000;
    *ret_begin = begin;
    return true;
}
