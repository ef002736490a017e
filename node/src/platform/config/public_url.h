/* public_url: the URL at which browsers reach the dashboard through a reverse proxy (--http-url). Any thread. */
#ifndef NODE_CONFIG_PUBLIC_URL_H
#define NODE_CONFIG_PUBLIC_URL_H

#define NODE_PUBLIC_URL_MAX 160 /* bytes; a dashboard link adds its secret to the URL */

/* The origin is written as browsers send it: in lower case, and without the scheme's default port. */
struct node_public_url {
    char origin[NODE_PUBLIC_URL_MAX + 1]; /* "https://ops.example:8443" */
    char host[NODE_PUBLIC_URL_MAX + 1];   /* "ops.example" */
    char prefix[NODE_PUBLIC_URL_MAX + 1]; /* "/remora", or "" for the root; it never ends in a slash */
};

/* Parses http[s]://HOST[:PORT][/PREFIX]. Returns NULL, or static text that says what is wrong. The parts of a
 * valid URL need no escaping in a header or in HTML. */
const char *node_public_url_parse(const char *text, struct node_public_url *ret_url);

#endif
