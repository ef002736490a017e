#include "platform/process/complain.h"

#include <stdarg.h>
#include <stdio.h>

int node_complain(int code, char **ret_message, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (vasprintf(ret_message, format, arguments) < 0)
        *ret_message = NULL;
    va_end(arguments);
    return code;
}

int node_complain_once(char **ret_message, int code, const char *format, ...)
{
    va_list arguments;
    if (*ret_message != NULL)
        return code; /* what was said first is nearer to the cause */
    va_start(arguments, format);
    if (vasprintf(ret_message, format, arguments) < 0)
        *ret_message = NULL;
    va_end(arguments);
    return code;
}
