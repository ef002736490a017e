#include "platform/http/libcurl.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>

#define LIBRARY "libcurl.so.4"

struct http_libcurl http_libcurl;
static char problem[512];

static bool find_functions(void *library)
{
#define X(name)                                                                                              \
    if ((http_libcurl.name = dlsym(library, "curl_" #name)) == NULL)                                         \
        return false;
    HTTP_LIBCURL_FUNCTIONS(X)
#undef X
    return true;
}

static void load_once(void)
{
    void *library = dlopen(LIBRARY, RTLD_NOW | RTLD_LOCAL);
    if (library == NULL || !find_functions(library))
        snprintf(problem, sizeof problem,
                 "cannot load libcurl: %s; install version 7.68 or later (Debian: libcurl4)", dlerror());
    else if (http_libcurl.global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        snprintf(problem, sizeof problem, "cannot initialise libcurl");
}

const char *http_libcurl_load(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load_once);
    return problem[0] != '\0' ? problem : NULL;
}
