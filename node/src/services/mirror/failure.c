#include "services/mirror/failure.h"

#include "replica/pack.h"

#include <stdarg.h>
#include <stdio.h>

bool mirror_failure_set(struct mirror_failure *failure, unsigned status, const char *format, ...)
{
    va_list arguments;
    failure->status = status;
    failure->refusal = HUB_REFUSAL_OTHER;
    va_start(arguments, format);
    vsnprintf(failure->text, sizeof failure->text, format, arguments);
    va_end(arguments);
    for (char *at = failure->text; *at != '\0'; at++)
        if (*at < ' ' || *at > '~' || *at == '"' || *at == '\\')
            *at = '?';
    return false;
}

bool mirror_failure_refuse(struct mirror_failure *failure, unsigned status, enum hub_refusal refusal)
{
    mirror_failure_set(failure, status, "%s", hub_answer_refusal_text(refusal));
    failure->refusal = refusal;
    return false;
}

bool mirror_failure_no_memory(struct mirror_failure *failure)
{
    return mirror_failure_set(failure, 503, "the node is out of memory, threads or file descriptors");
}

bool mirror_failure_is_outage(const struct mirror_failure *failure)
{
    return failure->status >= 500 || failure->status == 429;
}

void mirror_failure_pack(const struct mirror_failure *failure, struct replica_buffer *out)
{
    replica_pack_array(out, 3);
    replica_pack_uint(out, failure->status);
    replica_pack_uint(out, failure->refusal);
    replica_pack_cstr(out, failure->text);
}

bool mirror_failure_read(const uint8_t *note, size_t n, struct mirror_failure *ret_failure)
{
    struct replica_pack_reader reader;
    uint64_t status, refusal;
    const char *text;
    size_t fields_n, text_n;
    replica_pack_reader_init(&reader, note, n);
    replica_pack_read_array(&reader, n, &fields_n);
    replica_pack_read_uint(&reader, 599, &status);
    replica_pack_read_uint(&reader, HUB_REFUSAL_RATE, &refusal);
    if (replica_pack_read_str(&reader, MIRROR_FAILURE_TEXT_MAX, &text, &text_n) != 0 || status < 400)
        return false;
    mirror_failure_set(ret_failure, (unsigned)status, "%.*s", (int)text_n, text);
    ret_failure->refusal = (enum hub_refusal)refusal;
    return true;
}
