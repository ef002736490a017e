#include "services/dashboard/guard.h"

#include "client/json.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define HOST_MAX 256

/* The part of "host:port" before the port, without brackets. */
static bool split_host(const char *host, char ret_name[HOST_MAX], bool *ret_bracketed)
{
    const char *end, *port;
    *ret_bracketed = host[0] == '[';
    host += *ret_bracketed;
    end = *ret_bracketed ? strchr(host, ']') : host + strcspn(host, ":");
    if (end == NULL || end == host || end - host >= HOST_MAX)
        return false;
    memcpy(ret_name, host, (size_t)(end - host));
    ret_name[end - host] = '\0';
    port = end + *ret_bracketed;
    return *port == '\0' || (*port == ':' && strspn(port + 1, "0123456789") == strlen(port + 1));
}

bool guard_host_is_ours(const char *host, const char *name)
{
    struct in6_addr address;
    char asked[HOST_MAX];
    bool bracketed;
    if (host == NULL || !split_host(host, asked, &bracketed))
        return false;
    if (bracketed)
        return inet_pton(AF_INET6, asked, &address) == 1;
    return inet_pton(AF_INET, asked, &address) == 1 || strcasecmp(asked, "localhost") == 0 ||
           (name[0] != '\0' && strcasecmp(asked, name) == 0);
}

static bool is_cross_site(const char *site)
{
    return site != NULL && strcmp(site, "same-origin") != 0 && strcmp(site, "none") != 0;
}

bool guard_origin_is_public(const char *origin, const char *site, const char *public_origin, bool changes)
{
    if (public_origin[0] == '\0' || is_cross_site(site))
        return false;
    return origin == NULL ? !changes : strcasecmp(origin, public_origin) == 0;
}

bool guard_origin_is_ours(const char *origin, const char *site, const char *host, bool changes)
{
    const char *from = origin;
    if (is_cross_site(site))
        return false;
    if (origin == NULL)
        return !changes;
    if (strncmp(from, "http://", 7) == 0)
        from += 7;
    else if (strncmp(from, "https://", 8) == 0) /* through a proxy that speaks TLS */
        from += 8;
    else
        return false;
    return strcasecmp(from, host) == 0;
}

/* Names of files */

/* Characters that change the direction of text make "exe.txt" out of "txt.exe". */
static bool turns_text(const uint8_t *text, size_t length)
{
    if (length != 3 || text[0] != 0xe2)
        return false;
    return (text[1] == 0x80 &&
            (text[2] == 0x8e || text[2] == 0x8f || (text[2] >= 0xaa && text[2] <= 0xae))) ||
           (text[1] == 0x81 && text[2] >= 0xa6 && text[2] <= 0xa9);
}

static bool is_plain(uint8_t byte)
{
    return isalnum(byte) || (byte != '\0' && strchr("-_.", byte) != NULL);
}

static void add_encoded(struct replica_buffer *out, const uint8_t *text, size_t n)
{
    char code[4];
    for (size_t i = 0; i < n; i++)
        if (is_plain(text[i]))
            replica_buffer_append(out, &text[i], 1);
        else
            replica_buffer_append(out, code, (size_t)snprintf(code, sizeof code, "%%%02X", text[i]));
}

void guard_attachment(const char *name, size_t n, struct replica_buffer *out)
{
    static const char HEAD[] = "attachment; filename=\"", MIDDLE[] = "\"; filename*=UTF-8''";
    const uint8_t *text = (const uint8_t *)name;
    replica_buffer_append(out, HEAD, sizeof HEAD - 1);
    for (size_t i = 0; i < n; i++)
        replica_buffer_append(out, is_plain(text[i]) || text[i] == ' ' ? (const char *)&text[i] : "_", 1);
    replica_buffer_append(out, MIDDLE, sizeof MIDDLE - 1);
    for (size_t i = 0, length; i<n; i += length> 0 ? length : 1) {
        length = json_utf8_length(text + i, n - i);
        if (length == 0 || text[i] < 0x20 || text[i] == 0x7f || turns_text(text + i, length))
            replica_buffer_append(out, "_", 1);
        else
            add_encoded(out, text + i, length);
    }
    replica_buffer_append(out, "", 1); /* its end */
}
