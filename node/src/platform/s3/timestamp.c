#include "platform/s3/timestamp.h"

#include "replica/error.h"

#include <string.h>
#include <time.h>

int s3_timestamp_parse(const char *text, uint64_t *ret_ms)
{
    struct tm parts = {0}, zone = {0};
    time_t seconds;
    text = strptime(text, "%Y-%m-%dT%H:%M:%S", &parts);
    if (text != NULL && *text == '.')
        text += 1 + strspn(text + 1, "0123456789");
    if (text != NULL && *text != '\0')
        text = strptime(text, "%z", &zone);
    if (text == NULL || *text != '\0')
        return REPLICA_E_MALFORMED;
    seconds = timegm(&parts) - zone.tm_gmtoff;
    *ret_ms = seconds < 0 ? 0 : (uint64_t)seconds * 1000;
    return 0;
}
