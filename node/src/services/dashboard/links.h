/* links: who may look, by a secret that he was given. A link ends by its time, when it is given up, when its owner has
 * asked for many since, and with the process: they are kept in memory only. */
#ifndef NODE_DASHBOARD_LINKS_H
#define NODE_DASHBOARD_LINKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define DASHBOARD_LINKS_MAX         256
#define DASHBOARD_LINKS_OF_USER_MAX 32 /* his oldest one ends for the next */
#define DASHBOARD_SECRET_SIZE       32 /* bytes; nobody guesses 256 bits */
#define DASHBOARD_SECRET_TEXT       (2 * DASHBOARD_SECRET_SIZE + 1)

struct dashboard_visitor;

struct dashboard_link {
    struct dashboard_visitor *visitor; /* held; NULL: this place is free */
    uint8_t secret[DASHBOARD_SECRET_SIZE];
    uint64_t ends_ms; /* monotonic */
    uint64_t number;  /* in the order in which they were made; never used twice */
};

struct dashboard_links {
    struct dashboard_link all[DASHBOARD_LINKS_MAX];
    uint64_t made;
};

/* visitor: its hold is taken. Errors: BUSY. */
int dashboard_links_add(struct dashboard_links *links, struct dashboard_visitor *visitor, uint64_t ends_ms,
                        char ret_secret[DASHBOARD_SECRET_TEXT]);
/* NULL: nobody was given that secret, or its link has ended. Takes as long whatever the secret is. */
struct dashboard_link *dashboard_links_find(struct dashboard_links *links, const char *secret);
void dashboard_links_end(struct dashboard_link *link);
void dashboard_links_end_old(struct dashboard_links *links);
void dashboard_links_close(struct dashboard_links *links);

#endif
