#include "platform/http/proxy.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SEPARATORS ", \t\n"

struct address {
    unsigned bits; /* 32 or 128; 0: the text is no address. */
    uint8_t bytes[16];
};

/* Brackets are optional. */
static struct address parse_address(const char *text)
{
    struct address address = {.bits = 0};
    char bare[HTTP_AUTHORITY_MAX];
    const size_t n = strlen(text);

    if (text[0] == '[' && text[n - 1] == ']') {
        snprintf(bare, sizeof bare, "%.*s", (int)n - 2, text + 1);
        text = bare;
    }

    if (inet_pton(AF_INET, text, address.bytes) == 1)
        address.bits = 32;
    else if (inet_pton(AF_INET6, text, address.bytes) == 1)
        address.bits = 128;
    return address;
}

/* If the entry ends with that mark and a number, cuts both off. */
static bool cut_number(char *entry, char mark, unsigned long *ret_number)
{
    char *at = strrchr(entry, mark), *end;
    if (at == NULL || !isdigit((unsigned char)at[1]))
        return false;

    const unsigned long number = strtoul(at + 1, &end, 10);
    if (*end != '\0')
        return false;

    *at = '\0';
    *ret_number = number;
    return true;
}

static bool covers_address(char *entry, const struct address *host)
{
    unsigned long prefix = host->bits;
    (void)cut_number(entry, '/', &prefix);

    const struct address network = parse_address(entry);
    if (network.bits != host->bits || prefix > host->bits)
        return false;

    for (unsigned long bit = 0; bit < prefix; bit++)
        if ((network.bytes[bit / 8] ^ host->bytes[bit / 8]) & (0x80 >> bit % 8))
            return false;
    return true;
}

static size_t length_without_final_dot(const char *name)
{
    const size_t n = strlen(name);

    return n > 0 && name[n - 1] == '.' ? n - 1 : n;
}

static bool covers_name(const char *entry, const char *host)
{
    if (strncmp(entry, "*.", 2) == 0)
        entry++;
    entry += strspn(entry, ".");

    const size_t entry_n = length_without_final_dot(entry), host_n = length_without_final_dot(host);
    if (entry_n == 0 || entry_n > host_n)
        return false;

    const char *suffix = host + host_n - entry_n;
    return strncasecmp(suffix, entry, entry_n) == 0 && (suffix == host || suffix[-1] == '.');
}

static bool covers(char *entry, const struct http_url *url)
{
    if (strcmp(entry, "*") == 0)
        return true;

    /* The last group of an IPv6 address without brackets looks like a port. */
    unsigned long port = url->port;
    if (parse_address(entry).bits == 0)
        (void)cut_number(entry, ':', &port);
    if (port != url->port)
        return false;

    const struct address host = parse_address(url->host);
    if (host.bits != 0)
        return covers_address(entry, &host);
    return covers_name(entry, url->host);
}

bool http_proxy_is_bypassed(const char *no_proxy, const struct http_url *url)
{
    char entry[HTTP_AUTHORITY_MAX];

    while (*no_proxy != '\0') {
        const size_t n = strcspn(no_proxy, SEPARATORS);
        if (n > 0 && n < sizeof entry) {
            memcpy(entry, no_proxy, n);
            entry[n] = '\0';
            if (covers(entry, url))
                return true;
        }
        no_proxy += n + strspn(no_proxy + n, SEPARATORS);
    }
    return false;
}

/* As in Python, the lower case wins even if it is empty, so `https_proxy= COMMAND` switches a proxy off. NULL: empty or unset. */
static const char *read_variable(const char *lower, const char *upper)
{
    const char *value = getenv(lower);
    if (value == NULL)
        value = getenv(upper);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

const char *http_proxy_choose(const struct http_url *url)
{
    const char *no_proxy = read_variable("no_proxy", "NO_PROXY");
    if (no_proxy != NULL && http_proxy_is_bypassed(no_proxy, url))
        return NULL;

    const char *proxy =
        url->tls ? read_variable("https_proxy", "HTTPS_PROXY") : read_variable("http_proxy", "HTTP_PROXY");
    if (proxy == NULL)
        proxy = read_variable("all_proxy", "ALL_PROXY");
    return proxy;
}

/* libcurl would use 1080, the port of SOCKS, for an HTTP proxy too. */
uint16_t http_proxy_default_port(const char *proxy)
{
    const bool is_http = strstr(proxy, "://") == NULL || strncasecmp(proxy, "http://", 7) == 0;

    return is_http ? 80 : 0;
}
