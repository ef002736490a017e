/* certificates: where this machine keeps the certificate authorities that it trusts. A distribution's libcurl knows that.
 * The bundled one runs on many distributions, so it has no built-in location. Private to this folder. Any thread. */
#ifndef HTTP_CERTIFICATES_H
#define HTTP_CERTIFICATES_H

#include "platform/http/libcurl.h"

#include <stdbool.h>

/* Makes the handle trust `file`, or the machine's authorities if that is NULL. False: libcurl refused the setting. */
bool http_certificates_set(CURL *easy, const char *file);
/* Whether neither libcurl nor Remora knows of any authorities on this machine. */
bool http_certificates_are_missing(CURL *easy);

#endif
