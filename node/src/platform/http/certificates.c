#include "platform/http/certificates.h"

#include <unistd.h>

static bool has_built_in_location(CURL *easy)
{
#if LIBCURL_VERSION_NUM >= 0x075400
    char *file = NULL, *directory = NULL;
    return http_libcurl.easy_getinfo(easy, CURLINFO_CAINFO, &file) != CURLE_OK || file != NULL ||
           http_libcurl.easy_getinfo(easy, CURLINFO_CAPATH, &directory) != CURLE_OK || directory != NULL;
#else
    (void)easy;
    return true; /* Only a distribution's libcurl is that old. */
#endif
}

static const char *find_bundle(void)
{
    static const char *const BUNDLES[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Arch */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* RHEL, Fedora, Amazon Linux */
        "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem", /* SUSE */
        "/etc/ssl/cert.pem",
    };
    for (size_t i = 0; i < sizeof BUNDLES / sizeof BUNDLES[0]; i++)
        if (access(BUNDLES[i], R_OK) == 0)
            return BUNDLES[i];
    return NULL;
}

bool http_certificates_set(CURL *easy, const char *file)
{
    const char *bundle = has_built_in_location(easy) ? NULL : find_bundle();
    if (bundle != NULL) /* for a proxy that is reached through HTTPS */
        (void)http_libcurl.easy_setopt(easy, CURLOPT_PROXY_CAINFO, bundle);
    if (file == NULL && bundle == NULL)
        return true;
    (void)http_libcurl.easy_setopt(easy, CURLOPT_CAPATH, (char *)NULL); /* Not every TLS library has one. */
    return http_libcurl.easy_setopt(easy, CURLOPT_CAINFO, file != NULL ? file : bundle) == CURLE_OK;
}

bool http_certificates_are_missing(CURL *easy)
{
    return !has_built_in_location(easy) && find_bundle() == NULL;
}
