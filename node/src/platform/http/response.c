#include "platform/http/response.h"

#include "platform/http/format.h"
#include "replica/error.h"

#include <stdlib.h>
#include <strings.h>
#include <time.h>

#define DIGITS_MAX 18 /* so that sums of two numbers cannot overflow */

/* Where the decimal number at text ends; NULL if there is none. */
static const char *scan_number(const char *text, uint64_t *ret_number)
{
    const size_t n = strspn(text, "0123456789");
    if (n == 0 || n > DIGITS_MAX)
        return NULL;
    *ret_number = strtoull(text, NULL, 10);
    return text + n;
}

static int add_status(struct http_response *response, const char *line, size_t n)
{
    const char *space = memchr(line, ' ', n);
    unsigned status = 0;
    if (space == NULL || line + n - space < 4)
        return REPLICA_E_MALFORMED;
    for (size_t i = 1; i <= 3; i++) {
        if (space[i] < '0' || space[i] > '9')
            return REPLICA_E_MALFORMED;
        status = status * 10 + (unsigned)(space[i] - '0');
    }
    response->status = status;
    replica_buffer_clear(&response->headers);
    return 0;
}

int http_response_add_line(struct http_response *response, const char *line, size_t n)
{
    const char *colon, *value;
    response->headers_size += n;
    if (response->headers_size > HTTP_HEADERS_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    if (memchr(line, '\0', n) != NULL)
        return REPLICA_E_MALFORMED;
    if (response->has_all_headers) /* a trailer must not replace what was checked */
        return 0;
    while (n > 0 && strchr("\r\n \t", line[n - 1]) != NULL)
        n--;
    if (n >= 5 && memcmp(line, "HTTP/", 5) == 0)
        return add_status(response, line, n);
    response->has_all_headers = n == 0 && response->status >= 200;
    colon = memchr(line, ':', n);
    if (colon == NULL)
        return 0;
    for (value = colon + 1; value < line + n && (*value == ' ' || *value == '\t');)
        value++;
    http_format(&response->headers, "%.*s%c%.*s%c", (int)(colon - line), line, '\0', (int)(line + n - value),
                value, '\0');
    return response->headers.failed ? REPLICA_E_NOMEM : 0;
}

void http_response_close(struct http_response *response)
{
    replica_buffer_close(&response->headers);
    free(response->location);
    http_format_wipe(&response->body); /* it may hold credentials */
    *response = (struct http_response){0};
}

bool http_response_is_success(const struct http_response *response)
{
    return response->status >= 200 && response->status < 300;
}

const char *http_response_header(const struct http_response *response, const char *name)
{
    for (size_t at = 0; at < response->headers.size;) {
        const char *found = (const char *)response->headers.data + at, *value = found + strlen(found) + 1;
        if (strcasecmp(found, name) == 0)
            return value;
        at += strlen(found) + strlen(value) + 2;
    }
    return NULL;
}

bool http_response_number(const struct http_response *response, const char *name, uint64_t *ret_number)
{
    const char *text = http_response_header(response, name);
    uint64_t number;
    if (text == NULL || (text = scan_number(text, &number)) == NULL || *text != '\0')
        return false;
    *ret_number = number;
    return true;
}

bool http_response_time(const struct http_response *response, const char *name, uint64_t *ret_ms)
{
    const char *text = http_response_header(response, name);
    struct tm parts = {0};
    if (text == NULL || strptime(text, "%a, %d %b %Y %H:%M:%S GMT", &parts) == NULL || timegm(&parts) < 0)
        return false;
    *ret_ms = (uint64_t)timegm(&parts) * 1000;
    return true;
}

bool http_response_range(const struct http_response *response, struct http_range *ret_range)
{
    const char *text = http_response_header(response, "Content-Range");
    uint64_t first, last, total = UINT64_MAX;
    if (text == NULL || strncasecmp(text, "bytes ", 6) != 0)
        return false;
    if ((text = scan_number(text + 6, &first)) == NULL || *text != '-' ||
        (text = scan_number(text + 1, &last)) == NULL || *text != '/')
        return false;
    if (strcmp(text, "/*") != 0 && ((text = scan_number(text + 1, &total)) == NULL || *text != '\0'))
        return false;
    if (last < first || last >= total)
        return false;
    *ret_range = (struct http_range){.offset = first, .size = last - first + 1, .total = total};
    return true;
}

bool http_response_has_known_end(const struct http_response *response)
{
    return response->status == 206 || http_response_header(response, "Content-Length") != NULL ||
           http_response_header(response, "Transfer-Encoding") != NULL;
}

/* The Hub sends `RateLimit: "api";r=0;t=SECONDS` instead of Retry-After. */
uint64_t http_response_pause_s(const struct http_response *response)
{
    const char *limit = response->status == 429 ? http_response_header(response, "RateLimit") : NULL;
    const char *reset = limit != NULL ? strstr(limit, ";t=") : NULL;
    uint64_t seconds;
    if (http_response_number(response, "Retry-After", &seconds))
        return seconds;
    return reset != NULL ? strtoull(reset + strlen(";t="), NULL, 10) : 0;
}

/* Some S3 servers keep the "aws-chunked" of an upload, although they have decoded the object. */
const char *http_response_encoding(const struct http_response *response)
{
    const char *name = http_response_header(response, "Content-Encoding");
    const bool is_plain = name == NULL || name[0] == '\0' || strcasecmp(name, "identity") == 0 ||
                          strcasecmp(name, "aws-chunked") == 0;
    return is_plain ? NULL : name;
}
