#include "platform/s3/error.h"

#include "replica/error.h"

#include <stdarg.h>
#include <stdio.h>

static const struct {
    const char *name;
    int code;
} CAUSES[] = {{"ok", 0},
#define X(symbol, name, code) {name, REPLICA_E_##code},
              S3_CAUSE_TABLE(X)
#undef X
};

int s3_error_set(struct s3_error *error, enum s3_cause cause, const char *format, ...)
{
    va_list arguments;
    error->cause = cause;
    error->local_errno = 0;
    error->permission = NULL;
    va_start(arguments, format);
    vsnprintf(error->message, sizeof error->message, format, arguments);
    va_end(arguments);
    return s3_error_code(cause);
}

int s3_error_no_memory(struct s3_error *error)
{
    return s3_error_set(error, S3_E_LOCAL, "out of memory");
}

int s3_error_code(enum s3_cause cause)
{
    return CAUSES[cause].code;
}

const char *s3_error_name(enum s3_cause cause)
{
    return CAUSES[cause].name;
}
