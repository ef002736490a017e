#include "platform/http/dial.h"

#include "platform/http/format.h"
#include "platform/process/loop.h"

#include <assert.h>
#include <string.h>
#include <sys/socket.h>

/* For the name server, or for one address. It is short because the last address gets the full timeout. */
#define SLOW_MS 1000

/* libcurl's syntax is HOST:PORT:ADDRESS,ADDRESS to set the addresses, and -HOST:PORT to remove them. */
static bool set_addresses(struct http_dial *dial, CURL *easy, const struct http_url *url,
                          const struct http_addresses *addresses)
{
    const size_t n = addresses->is_stale ? 0 : addresses->n;
    struct replica_buffer line = {0};

    http_format(&line, "%s%s:%u", n == 0 ? "-" : "", url->host, (unsigned)url->port);
    for (size_t i = 0; i < n; i++)
        http_format(&line, "%c%s", i == 0 ? ':' : ',', addresses->text[i]);

    http_libcurl.slist_free_all(dial->resolve);
    *dial = (struct http_dial){.check_ms = node_now_ms() + SLOW_MS};
    if (n > 0)
        memcpy(dial->first, addresses->text[0], sizeof dial->first);
    if (!line.failed)
        dial->resolve = http_libcurl.slist_append(NULL, http_format_text(&line));
    replica_buffer_close(&line);

    return http_libcurl.easy_setopt(easy, CURLOPT_RESOLVE, dial->resolve) == CURLE_OK &&
           dial->resolve != NULL;
}

bool http_dial_begin(struct http_dial *dial, CURL *easy, const struct http_url *url)
{
    struct http_addresses addresses;
    assert(dial->resolve == NULL);

    if (http_url_has_ip_address(url) || http_url_is_loopback(url))
        return true;

    http_addresses_choose(url->host, &addresses);
    return set_addresses(dial, easy, url, &addresses);
}

void http_dial_on_socket(struct http_dial *dial, CURL *easy, int fd)
{
    /* The time that libcurl has spent on the name does not count against the address. Neither does the time
     * on a reused connection that has failed, after which libcurl opens a new one. */
    if (!dial->has_socket && dial->resolve != NULL)
        dial->check_ms = node_now_ms() + SLOW_MS;

    dial->has_socket = true;
    dial->fd = fd;
    http_libcurl.easy_getinfo(easy, CURLINFO_REQUEST_SIZE, &dial->sent);
}

static bool has_connected(const struct http_dial *dial, CURL *easy)
{
    struct sockaddr_storage peer;
    socklen_t size = sizeof peer;
    long sent = 0;

    if (dial->has_socket && getpeername(dial->fd, (struct sockaddr *)&peer, &size) == 0)
        return true;
    return http_libcurl.easy_getinfo(easy, CURLINFO_REQUEST_SIZE, &sent) != CURLE_OK || sent > dial->sent;
}

bool http_dial_check(struct http_dial *dial, CURLM *multi, CURL *easy, const struct http_url *url)
{
    struct http_addresses addresses;

    if (dial->check_ms == 0 || node_now_ms() < dial->check_ms)
        return true;
    dial->check_ms = 0;
    if (has_connected(dial, easy))
        return true;

    if (dial->first[0] != '\0')
        http_addresses_mark_slow(url->host, dial->first);
    http_addresses_choose(url->host, &addresses);

    /* Any remembered address is better than waiting for the name server. */
    const bool is_resolving = dial->first[0] == '\0' && !dial->has_socket;
    if (is_resolving ? addresses.n == 0 : addresses.prompt_n == 0)
        return true;
    addresses.is_stale = false;

    http_libcurl.multi_remove_handle(multi, easy);
    return set_addresses(dial, easy, url, &addresses) &&
           http_libcurl.multi_add_handle(multi, easy) == CURLM_OK;
}

void http_dial_close(struct http_dial *dial)
{
    http_libcurl.slist_free_all(dial->resolve);
    dial->resolve = NULL;
}
