/* url: the parts of an http or https URL, and percent-encoding (RFC 3986). Any thread. */
#ifndef HTTP_URL_H
#define HTTP_URL_H

#include "replica/buffer.h"

#define HTTP_HOST_MAX      256 /* a DNS name and its NUL */
#define HTTP_AUTHORITY_MAX (HTTP_HOST_MAX + 8)

struct http_url {
    bool tls;
    uint16_t port;
    char host[HTTP_HOST_MAX];           /* in lower case; an IPv6 address keeps its brackets */
    char authority[HTTP_AUTHORITY_MAX]; /* the Host header: the host, and the port unless it is the default */
    const char *rest;                   /* path and query, borrowed from the text; may be empty */
};

/* Errors: INVALID for another scheme, a user name or password, a bad host or port, spaces or control characters. */
int http_url_parse(const char *text, struct http_url *ret_url);
bool http_url_same_origin(const struct http_url *a, const struct http_url *b);
bool http_url_has_ip_address(const struct http_url *url);
bool http_url_is_loopback(const struct http_url *url);
/* Whether the text is a URL to which a secret may be sent: it uses TLS, or stays on this machine. */
bool http_url_is_confidential(const char *text);

/* Appends text with every byte percent-encoded in upper-case hex, except letters, digits and "-._~". */
void http_url_encode(struct replica_buffer *out, const char *text);
/* The same, but "/" is kept. */
void http_url_encode_path(struct replica_buffer *out, const char *text);
/* Appends "?" or "&", and then a query that is already encoded. */
void http_url_add_query(struct replica_buffer *url, const char *query);
/* The same for one parameter, which it encodes. It does nothing if the value is NULL or empty. */
void http_url_add_parameter(struct replica_buffer *url, const char *name, const char *value);
/* Decodes a form value in place: "%XX", and "+" as a space. Errors: MALFORMED for a bad escape or "%00". */
int http_url_decode(char *text);
/* The same for a path, in which "+" stands for itself. */
int http_url_decode_path(char *text);

#endif
