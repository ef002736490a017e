#include "client/json.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define ITEM_MAX   (16u << 20) /* more than a message holds */
#define DEPTH_MAX  24
#define NUMBER_MAX 24 /* digits and a sign */

static void add(struct replica_buffer *out, const char *format, ...) __attribute__((format(printf, 2, 3)));

static void add(struct replica_buffer *out, const char *format, ...)
{
    char text[NUMBER_MAX];
    va_list arguments;
    int n;
    va_start(arguments, format);
    n = vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    replica_buffer_append(out, text, (size_t)n);
}

size_t json_utf8_length(const uint8_t *text, size_t n)
{
    static const uint32_t LEAST[] = {0, 0, 0x80, 0x800, 0x10000};
    size_t length = text[0] < 0x80             ? 1
                    : (text[0] & 0xe0) == 0xc0 ? 2
                    : (text[0] & 0xf0) == 0xe0 ? 3
                    : (text[0] & 0xf8) == 0xf0 ? 4
                                               : 0;
    uint32_t point;
    if (length == 0 || length > n)
        return 0;
    point = length == 1 ? text[0] : text[0] & (0x7fu >> length);
    for (size_t i = 1; i < length; i++) {
        if ((text[i] & 0xc0) != 0x80)
            return 0;
        point = point << 6 | (text[i] & 0x3f);
    }
    if (point < LEAST[length] || point > 0x10ffff || (point >= 0xd800 && point < 0xe000))
        return 0;
    return length;
}

bool json_is_text(const char *text, size_t n)
{
    for (size_t at = 0, length; at < n; at += length) {
        length = json_utf8_length((const uint8_t *)text + at, n - at);
        if (length == 0 || text[at] == '\0')
            return false;
    }
    return true;
}

static bool is_plain(uint8_t byte)
{
    return byte >= 0x20 && byte < 0x7f && byte != '"' && byte != '\\';
}

static size_t add_character(struct replica_buffer *out, const uint8_t *text, size_t n)
{
    size_t length = json_utf8_length(text, n);
    if (length == 0)
        add(out, "\\udc%02x", text[0]);
    else if (text[0] == '"' || text[0] == '\\')
        add(out, "\\%c", text[0]);
    else if (text[0] < 0x20 || text[0] == 0x7f)
        add(out, "\\u%04x", text[0]);
    else if (text[0] == 0xc2 && text[1] < 0xa0) /* control characters that have two bytes */
        add(out, "\\u%04x", text[1]);
    else
        replica_buffer_append(out, text, length);
    return length > 0 ? length : 1;
}

void json_add_text(struct replica_buffer *out, const char *text, size_t n)
{
    const uint8_t *bytes = (const uint8_t *)text;
    replica_buffer_append(out, "\"", 1);
    for (size_t i = 0, plain; i < n;) {
        for (plain = i; plain < n && is_plain(bytes[plain]);)
            plain++;
        if (plain > i)
            replica_buffer_append(out, bytes + i, plain - i);
        i = plain < n ? plain + add_character(out, bytes + plain, n - plain) : n;
    }
    replica_buffer_append(out, "\"", 1);
}

void json_add_hex(struct replica_buffer *out, const uint8_t *bytes, size_t n)
{
    replica_buffer_append(out, "\"", 1);
    for (size_t i = 0; i < n; i++)
        add(out, "%02x", bytes[i]);
    replica_buffer_append(out, "\"", 1);
}

static void add_number(struct replica_buffer *out, struct replica_pack_reader *reader)
{
    struct replica_pack_reader attempt = *reader;
    uint64_t value;
    int64_t negative;
    if (replica_pack_read_uint(&attempt, UINT64_MAX, &value) == 0) {
        add(out, "%" PRIu64, value);
        *reader = attempt;
    } else if (replica_pack_read_int(reader, &negative) == 0) {
        add(out, "%" PRId64, negative);
    } else {
        add(out, "null");
    }
}

static void add_item(struct replica_buffer *out, struct replica_pack_reader *reader, unsigned depth);

static void add_map(struct replica_buffer *out, struct replica_pack_reader *reader, unsigned depth)
{
    size_t n, key_n;
    const char *key;
    replica_buffer_append(out, "{", 1);
    replica_pack_read_map(reader, ITEM_MAX, &n);
    for (size_t i = 0; i < n && !reader->failed; i++) {
        if (replica_pack_read_str(reader, ITEM_MAX, &key, &key_n) != 0)
            break;
        if (i > 0)
            replica_buffer_append(out, ", ", 2);
        json_add_text(out, key, key_n);
        replica_buffer_append(out, ": ", 2);
        add_item(out, reader, depth);
    }
    replica_buffer_append(out, "}", 1);
}

static void add_array(struct replica_buffer *out, struct replica_pack_reader *reader, unsigned depth)
{
    size_t n;
    replica_buffer_append(out, "[", 1);
    replica_pack_read_array(reader, ITEM_MAX, &n);
    for (size_t i = 0; i < n && !reader->failed; i++) {
        if (i > 0)
            replica_buffer_append(out, ", ", 2);
        add_item(out, reader, depth);
    }
    replica_buffer_append(out, "]", 1);
}

static void add_item(struct replica_buffer *out, struct replica_pack_reader *reader, unsigned depth)
{
    const uint8_t *bytes;
    const char *text;
    size_t n;
    bool truth;
    switch (depth < DEPTH_MAX ? replica_pack_peek(reader) : REPLICA_PACK_EXT) {
    case REPLICA_PACK_BOOL:
        replica_pack_read_bool(reader, &truth);
        add(out, "%s", truth ? "true" : "false");
        break;
    case REPLICA_PACK_INT:
        add_number(out, reader);
        break;
    case REPLICA_PACK_STR:
        replica_pack_read_str(reader, ITEM_MAX, &text, &n);
        json_add_text(out, text, n);
        break;
    case REPLICA_PACK_BIN:
        replica_pack_read_bin(reader, ITEM_MAX, &bytes, &n);
        json_add_hex(out, bytes, n);
        break;
    case REPLICA_PACK_ARRAY:
        add_array(out, reader, depth + 1);
        break;
    case REPLICA_PACK_MAP:
        add_map(out, reader, depth + 1);
        break;
    default:
        replica_pack_skip(reader);
        add(out, "null");
    }
}

void json_add_item(struct replica_buffer *out, struct replica_pack_reader *reader)
{
    add_item(out, reader, 0);
}
