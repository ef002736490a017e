/* page: the files of page/, which the build puts into the program (embed.cmake). They hold no data and no secret, and are
 * for everybody. */
#ifndef NODE_DASHBOARD_PAGE_H
#define NODE_DASHBOARD_PAGE_H

#include <stddef.h>

struct dashboard_page_file {
    const char *path, *type; /* "/main.js", "text/javascript"; the page itself is "/" */
    const unsigned char *data;
    size_t n;
};

extern const struct dashboard_page_file DASHBOARD_PAGE[];
extern const size_t DASHBOARD_PAGE_N;

#endif
