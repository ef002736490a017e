/* libcurl: the library, loaded at first use. It brings some thirty others, and loading them takes longer than most
 * commands take to run. Private to this folder. Any thread. */
#ifndef HTTP_LIBCURL_H
#define HTTP_LIBCURL_H

#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>

#define HTTP_LIBCURL_FUNCTIONS(X)                                                                            \
    X(global_init)                                                                                           \
    X(easy_init)                                                                                             \
    X(easy_setopt)                                                                                           \
    X(easy_getinfo)                                                                                          \
    X(easy_strerror)                                                                                         \
    X(easy_cleanup)                                                                                          \
    X(slist_append)                                                                                          \
    X(slist_free_all)                                                                                        \
    X(multi_init)                                                                                            \
    X(multi_setopt)                                                                                          \
    X(multi_add_handle)                                                                                      \
    X(multi_remove_handle)                                                                                   \
    X(multi_perform)                                                                                         \
    X(multi_poll)                                                                                            \
    X(multi_wakeup)                                                                                          \
    X(multi_info_read)                                                                                       \
    X(multi_cleanup)

struct http_libcurl {
#define X(name) __typeof__(curl_##name) *name;
    HTTP_LIBCURL_FUNCTIONS(X)
#undef X
};

/* Valid once http_libcurl_load has succeeded. */
extern struct http_libcurl http_libcurl;

/* NULL, or a static sentence that says why the library is not available. */
const char *http_libcurl_load(void);

#endif
