#include "platform/process/http.h"

#include <stdio.h>

bool node_http_range_parse(const char *range, uint64_t size, uint64_t *ret_from, uint64_t *ret_size)
{
    unsigned long long from = 0, to = size - 1;
    int end = 0;
    if (sscanf(range, "bytes=-%llu%n", &to, &end) == 1 && range[end] == '\0') {
        from = to < size ? size - to : 0;
        to = size - 1;
    } else if ((sscanf(range, "bytes=%llu-%n", &from, &end) != 1 || end == 0 || range[end] != '\0') &&
               (sscanf(range, "bytes=%llu-%llu%n", &from, &to, &end) != 2 || range[end] != '\0')) {
        return true;
    }
    if (from >= size || to < from)
        return false;
    *ret_from = from;
    *ret_size = (to < size ? to + 1 : size) - from;
    return true;
}
