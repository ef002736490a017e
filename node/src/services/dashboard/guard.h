/* guard: whether a request comes from the page itself, or from something that a browser was tricked into. Pure text. */
#ifndef NODE_DASHBOARD_GUARD_H
#define NODE_DASHBOARD_GUARD_H

#include "replica/buffer.h"

#include <stdbool.h>

/* Whether the Host header names this machine: an address in numbers, localhost, or `name`, with any port (it may come
 * through a tunnel). Another site whose name was made to lead here (DNS rebinding) shows itself by that name. */
bool guard_host_is_ours(const char *host, const char *name);
/* Whether the page itself asks: Origin (NULL: none was sent) is where it was loaded from, and Sec-Fetch-Site (likewise)
 * says so. changes: the request does something, and browsers always send an Origin with those. */
bool guard_origin_is_ours(const char *origin, const char *site, const char *host, bool changes);

/* The same check for a request to the public URL, whose origin is public_origin. Host does not count, because
 * a reverse proxy may rewrite it. */
bool guard_origin_is_public(const char *origin, const char *site, const char *public_origin, bool changes);

/* The value of Content-Disposition for a file of a volume: it is saved, never shown, under its own name as far as that is
 * harmless (RFC 6266, RFC 8187). name: n bytes, whatever they are. */
void guard_attachment(const char *name, size_t n, struct replica_buffer *out);

#endif
