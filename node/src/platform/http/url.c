#include "platform/http/url.h"

#include "platform/http/format.h"
#include "replica/error.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
#define UNRESERVED   ALPHANUMERIC "-._~"

/* The length of the host at the start of text, or 0. */
static size_t host_length(const char *text)
{
    size_t n;
    if (text[0] != '[')
        return strspn(text, ALPHANUMERIC "-._");
    n = strspn(text + 1, "0123456789abcdefABCDEF:.");
    return n > 0 && text[n + 1] == ']' ? n + 2 : 0;
}

int http_url_parse(const char *text, struct http_url *ret_url)
{
    struct http_url url = {.tls = strncasecmp(text, "https://", 8) == 0};
    const unsigned long default_port = url.tls ? 443 : 80;
    unsigned long port = default_port;
    size_t n;
    if (!url.tls && strncasecmp(text, "http://", 7) != 0)
        return REPLICA_E_INVALID;
    for (const char *at = text; *at != '\0'; at++)
        if ((unsigned char)*at <= ' ' || *at == 0x7f)
            return REPLICA_E_INVALID;
    text += url.tls ? 8 : 7;
    n = host_length(text);
    if (n == 0 || n >= sizeof url.host)
        return REPLICA_E_INVALID;
    for (size_t i = 0; i < n; i++)
        url.host[i] = (char)tolower((unsigned char)text[i]);
    url.rest = text + n;
    if (url.rest[0] == ':' && isdigit((unsigned char)url.rest[1])) {
        char *end;
        port = strtoul(url.rest + 1, &end, 10);
        url.rest = end;
    }
    if (port == 0 || port > UINT16_MAX || (url.rest[0] != '\0' && url.rest[0] != '/' && url.rest[0] != '?'))
        return REPLICA_E_INVALID;
    url.port = (uint16_t)port;
    if (port == default_port)
        strcpy(url.authority, url.host);
    else
        snprintf(url.authority, sizeof url.authority, "%s:%u", url.host, (unsigned)url.port);
    *ret_url = url;
    return 0;
}

bool http_url_same_origin(const struct http_url *a, const struct http_url *b)
{
    return a->tls == b->tls && strcmp(a->authority, b->authority) == 0;
}

bool http_url_has_ip_address(const struct http_url *url)
{
    struct in_addr address;
    return url->host[0] == '[' || inet_pton(AF_INET, url->host, &address) == 1;
}

bool http_url_is_loopback(const struct http_url *url)
{
    struct in_addr address;
    if (inet_pton(AF_INET, url->host, &address) == 1)
        return ntohl(address.s_addr) >> 24 == 127;
    return strcmp(url->host, "localhost") == 0 || strcmp(url->host, "[::1]") == 0;
}

static void encode_except(struct replica_buffer *out, const char *text, const char *kept)
{
    while (*text != '\0') {
        const size_t n = strspn(text, kept);
        http_format_bytes(out, text, n);
        text += n;
        if (*text != '\0')
            http_format(out, "%%%02X", (unsigned char)*text++);
    }
}

bool http_url_is_confidential(const char *text)
{
    struct http_url url;

    return http_url_parse(text, &url) == 0 && (url.tls || http_url_is_loopback(&url));
}

void http_url_add_query(struct replica_buffer *url, const char *query)
{
    const bool has_query = strchr(http_format_text(url), '?') != NULL;

    http_format(url, "%c%s", has_query ? '&' : '?', query);
}

void http_url_add_parameter(struct replica_buffer *url, const char *name, const char *value)
{
    if (value == NULL || value[0] == '\0')
        return;

    http_url_add_query(url, name);
    http_format(url, "=");
    http_url_encode(url, value);
}

void http_url_encode(struct replica_buffer *out, const char *text)
{
    encode_except(out, text, UNRESERVED);
}

void http_url_encode_path(struct replica_buffer *out, const char *text)
{
    encode_except(out, text, UNRESERVED "/");
}

static int decode_in_place(char *text, char plus)
{
    char *out = text;
    for (; *text != '\0'; text++) {
        if (*text != '%') {
            *out++ = *text == '+' ? plus : *text;
            continue;
        }
        if (!isxdigit((unsigned char)text[1]) || !isxdigit((unsigned char)text[2]))
            return REPLICA_E_MALFORMED;
        *out = (char)strtoul((const char[]){text[1], text[2], '\0'}, NULL, 16);
        if (*out++ == '\0')
            return REPLICA_E_MALFORMED;
        text += 2;
    }
    *out = '\0';
    return 0;
}

int http_url_decode(char *text)
{
    return decode_in_place(text, ' ');
}

int http_url_decode_path(char *text)
{
    return decode_in_place(text, '+');
}
