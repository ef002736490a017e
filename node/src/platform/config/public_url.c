#include "platform/config/public_url.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define DIGITS     "0123456789"
#define NAME_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" DIGITS "-._"

/* A proxy may or may not remove the prefix, so the prefix must not look like a path of the dashboard. */
static const char *const RESERVED[] = {"/api", "/events", "/file", "/metrics", "/restore", "/session"};

/* 0: text does not start with a host name or address. */
static size_t host_length(const char *text)
{
    size_t n;
    if (text[0] != '[')
        return strspn(text, NAME_CHARS);
    n = strspn(text + 1, DIGITS "abcdefABCDEF:.");
    return n > 0 && text[n + 1] == ']' ? n + 2 : 0;
}

static const char *parse_prefix(const char *text, struct node_public_url *url)
{
    size_t n = strlen(text);
    if (n > 0 && text[n - 1] == '/')
        n--;
    for (size_t at = 0, length; at < n; at += 1 + length) {
        length = strspn(text + at + 1, NAME_CHARS "~");
        if (text[at] != '/' || length == strspn(text + at + 1, "."))
            return "after the host and port, only a path of letters, digits and - . _ ~ is allowed";
    }
    snprintf(url->prefix, sizeof url->prefix, "%.*s", (int)n, text);
    for (size_t i = 0; i < sizeof RESERVED / sizeof RESERVED[0]; i++)
        if (strcmp(url->prefix, RESERVED[i]) == 0)
            return "the dashboard uses this path itself";
    return NULL;
}

const char *node_public_url_parse(const char *text, struct node_public_url *ret_url)
{
    struct node_public_url url = {0};
    bool is_tls = strncasecmp(text, "https://", 8) == 0;
    unsigned long default_port = is_tls ? 443 : 80, port = default_port;
    const char *host, *rest, *problem;
    size_t n;
    if (!is_tls && strncasecmp(text, "http://", 7) != 0)
        return "it must start with http:// or https://";
    if (strlen(text) > NODE_PUBLIC_URL_MAX)
        return "it is too long";
    host = text + (is_tls ? 8 : 7);
    rest = host + host_length(host);
    if (rest == host)
        return "it has no host name";
    for (size_t i = 0; host + i < rest; i++)
        url.host[i] = (char)tolower((unsigned char)host[i]);
    n = (size_t)(rest - text);
    for (size_t i = 0; i < n; i++)
        url.origin[i] = (char)tolower((unsigned char)text[i]);
    if (*rest == ':') {
        port = isdigit((unsigned char)rest[1]) ? strtoul(rest + 1, NULL, 10) : 0;
        rest += 1 + strspn(rest + 1, DIGITS);
    }
    if (port == 0 || port > 65535)
        return "its port must be a number from 1 to 65535";
    if (port != default_port)
        snprintf(url.origin + n, sizeof url.origin - n, ":%lu", port);
    problem = parse_prefix(rest, &url);
    if (problem == NULL)
        *ret_url = url;
    return problem;
}
