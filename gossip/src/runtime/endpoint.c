#include "gossip/endpoint.h"

#include "replica/error.h"

#include <stdio.h>
#include <string.h>

#define DIGITS      "0123456789"
#define HOST_CHARS  DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-_"
#define IPV6_CHARS  HOST_CHARS ":%" /* with the name of an interface behind "%" */
#define PORT_DIGITS 5

/* Only what the transport can connect to: text may come from any member. */
static bool is_host(const char *host, size_t n)
{
    if (n == 1 && host[0] == '*')
        return true;
    if (n > 2 && host[0] == '[' && host[n - 1] == ']')
        return strspn(host + 1, IPV6_CHARS) == n - 2;
    return n > 0 && strspn(host, HOST_CHARS) == n;
}

static int read_port(const char *text, uint32_t *ret_port)
{
    size_t n = strspn(text, DIGITS);
    uint32_t port = 0;
    if (n == 0 || n > PORT_DIGITS || text[n] != '\0')
        return REPLICA_E_INVALID;
    for (size_t i = 0; i < n; i++)
        port = port * 10 + (uint32_t)(text[i] - '0');
    *ret_port = port;
    return port <= GOSSIP_ENDPOINT_PORT_MAX ? 0 : REPLICA_E_INVALID;
}

int gossip_endpoint_parse(const char *text, struct gossip_endpoint *ret_endpoint)
{
    const char *host, *colon;
    uint32_t port;
    if (strncmp(text, GOSSIP_ENDPOINT_SCHEME, strlen(GOSSIP_ENDPOINT_SCHEME)) != 0 ||
        strlen(text) > GOSSIP_ENDPOINT_MAX)
        return REPLICA_E_INVALID;
    host = text + strlen(GOSSIP_ENDPOINT_SCHEME);
    colon = strrchr(host, ':');
    if (colon == NULL || !is_host(host, (size_t)(colon - host)) || read_port(colon + 1, &port) != 0)
        return REPLICA_E_INVALID;
    memset(ret_endpoint, 0, sizeof *ret_endpoint);
    memcpy(ret_endpoint->host, host, (size_t)(colon - host));
    ret_endpoint->port = port;
    return 0;
}

void gossip_endpoint_format(const struct gossip_endpoint *endpoint, uint32_t port,
                            char ret_text[GOSSIP_ENDPOINT_MAX + 1])
{
    snprintf(ret_text, GOSSIP_ENDPOINT_MAX + 1, GOSSIP_ENDPOINT_SCHEME "%.*s:%u",
             (int)(GOSSIP_ENDPOINT_MAX - sizeof GOSSIP_ENDPOINT_SCHEME - PORT_DIGITS), endpoint->host,
             (unsigned)port);
}

void gossip_endpoint_name(const struct gossip_endpoint *endpoint, char ret_name[GOSSIP_ENDPOINT_MAX + 1])
{
    size_t n = strlen(endpoint->host), bracket = endpoint->host[0] == '[';
    memcpy(ret_name, endpoint->host + bracket, n - 2 * bracket);
    ret_name[n - 2 * bracket] = '\0';
}

bool gossip_endpoint_is_loopback(const struct gossip_endpoint *endpoint)
{
    return strncmp(endpoint->host, "127.", 4) == 0 || strcmp(endpoint->host, "[::1]") == 0 ||
           strcmp(endpoint->host, "localhost") == 0;
}

bool gossip_endpoint_is_any(const struct gossip_endpoint *endpoint)
{
    return strcmp(endpoint->host, "*") == 0 || strcmp(endpoint->host, "0.0.0.0") == 0 ||
           strcmp(endpoint->host, "[::]") == 0;
}
