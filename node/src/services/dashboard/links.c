#include "services/dashboard/inside.h"

#include "replica/error.h"

#include <assert.h>
#include <sodium.h>
#include <string.h>

void dashboard_links_end(struct dashboard_link *link)
{
    struct dashboard_visitor *visitor = link->visitor;
    assert(visitor != NULL);
    sodium_memzero(link, sizeof *link);
    dashboard_visitor_release(visitor);
}

void dashboard_links_end_old(struct dashboard_links *links)
{
    uint64_t now_ms = node_now_ms();
    for (size_t i = 0; i < DASHBOARD_LINKS_MAX; i++)
        if (links->all[i].visitor != NULL && links->all[i].ends_ms <= now_ms)
            dashboard_links_end(&links->all[i]);
}

void dashboard_links_close(struct dashboard_links *links)
{
    for (size_t i = 0; i < DASHBOARD_LINKS_MAX; i++)
        if (links->all[i].visitor != NULL)
            dashboard_links_end(&links->all[i]);
}

/* A free place; that of the user's oldest link if he has enough of them. */
static struct dashboard_link *find_place(struct dashboard_links *links, uid_t uid)
{
    struct dashboard_link *place = NULL, *oldest = NULL;
    size_t n = 0;
    for (size_t i = 0; i < DASHBOARD_LINKS_MAX; i++) {
        struct dashboard_link *link = &links->all[i];
        if (link->visitor == NULL) {
            place = link;
        } else if (link->visitor->who.uid == uid) {
            n++;
            oldest = oldest == NULL || link->number < oldest->number ? link : oldest;
        }
    }
    if (n < DASHBOARD_LINKS_OF_USER_MAX)
        return place;
    dashboard_links_end(oldest);
    return oldest;
}

int dashboard_links_add(struct dashboard_links *links, struct dashboard_visitor *visitor, uint64_t ends_ms,
                        char ret_secret[DASHBOARD_SECRET_TEXT])
{
    struct dashboard_link *link;
    dashboard_links_end_old(links);
    link = find_place(links, visitor->who.uid);
    if (link == NULL)
        return REPLICA_E_BUSY;
    link->visitor = visitor;
    link->ends_ms = ends_ms;
    link->number = ++links->made;
    randombytes_buf(link->secret, sizeof link->secret);
    sodium_bin2hex(ret_secret, DASHBOARD_SECRET_TEXT, link->secret, sizeof link->secret);
    return 0;
}

struct dashboard_link *dashboard_links_find(struct dashboard_links *links, const char *secret)
{
    uint8_t bytes[DASHBOARD_SECRET_SIZE];
    struct dashboard_link *found = NULL;
    uint64_t now_ms = node_now_ms();
    size_t n;
    if (secret == NULL || strlen(secret) != DASHBOARD_SECRET_TEXT - 1 ||
        sodium_hex2bin(bytes, sizeof bytes, secret, DASHBOARD_SECRET_TEXT - 1, NULL, &n, NULL) != 0 ||
        n != sizeof bytes)
        return NULL;
    for (size_t i = 0; i < DASHBOARD_LINKS_MAX; i++) { /* all of them, whichever it is */
        struct dashboard_link *link = &links->all[i];
        bool is_this = sodium_memcmp(link->secret, bytes, sizeof bytes) == 0;
        if (is_this && link->visitor != NULL && link->ends_ms > now_ms)
            found = link;
    }
    return found;
}
