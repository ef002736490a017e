/* Text files with one secret per line, which operators keep outside the data directory: cluster keys, credentials and
 * encryption keys. Every ret_message is malloc'ed, returned to the caller, and names the file. Any thread. */
#ifndef NODE_STORE_SECRET_FILE_H
#define NODE_STORE_SECRET_FILE_H

#include <stddef.h>

#define NODE_SECRET_FILE_MAX (64u << 10) /* Eight credentials with full chains take 24 KiB. */

struct node_secret_parser {
    size_t secrets_max;
    const char *command; /* that creates such a file */
    /* Gets each secret (borrowed) without its comment, quotes and blanks. On failure it may set a static *ret_reason. */
    int (*parse)(void *context, const char *secret, const char **ret_reason);
    void *context;
};

/* Errors: NOTFOUND, DENIED (also if every user may read the file), MALFORMED (also if it holds no secret), NOMEM, and those
 * of the parser. */
int node_secret_file_read(const char *path, const struct node_secret_parser *parser, char **ret_message);
/* The same for the text of such a file, which has a zero after its n bytes and is changed. name: for messages. */
int node_secret_file_parse(const char *name, char *text, size_t n, const struct node_secret_parser *parser,
                           char **ret_message);
/* Creates a durable file with mode 0600. Errors: EXISTS, IO. */
int node_secret_file_create(const char *path, const void *text, size_t n, char **ret_message);

#endif
