/* proxy: which proxy the environment chooses for a URL. Any thread.
 *
 * Users set these variables for the clouds' own clients, which read them with Python's urllib or Go's httpproxy. libcurl
 * differs from both: it ignores HTTP_PROXY, and ports and "*." in no_proxy. So libcurl never sees the variables. */
#ifndef HTTP_PROXY_H
#define HTTP_PROXY_H

#include "platform/http/url.h"

/* Returns the proxy (borrowed from the environment), or NULL for a direct connection. */
const char *http_proxy_choose(const struct http_url *url);
/* The port of a proxy that names none. 0: that of libcurl is right. */
uint16_t http_proxy_default_port(const char *proxy);

/* Whether a value of no_proxy covers the URL. Commas or spaces separate its entries, and malformed ones are ignored:
 *
 *   *                                   every URL
 *   NAME, .NAME, *.NAME                 that host and all below it
 *   10.1.2.3, fd00::1, [fd00::1]        that address
 *   10.0.0.0/8, fd00::/8                those addresses. No name is resolved for the comparison.
 *
 * A name or a single address may end with ":PORT", and then covers only that port. */
bool http_proxy_is_bypassed(const char *no_proxy, const struct http_url *url);

#endif
