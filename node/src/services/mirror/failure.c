#include "services/mirror/failure.h"

#include "replica/codec.h"

#include <stdarg.h>
#include <stdio.h>

bool mirror_failure_set(struct mirror_failure *failure, unsigned status, const char *format, ...)
{
    va_list arguments;
    failure->status = status;
    failure->refusal = HUB_REFUSAL_OTHER;
    failure->pause_s = 0;
    failure->is_pending = false;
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

static void code_failure(struct replica_codec *c, struct mirror_failure *failure)
{
    const char *text = failure->text;
    size_t text_n = strlen(text);
    unsigned status = failure->status;
    enum hub_refusal refusal = failure->refusal;
    replica_codec_begin(c);
    replica_codec_uint(c, &status, 599);
    replica_codec_uint(c, &refusal, HUB_REFUSAL_RATE);
    replica_codec_str(c, &text, &text_n, MIRROR_FAILURE_TEXT_MAX);
    if (replica_codec_is_decoding(c) && replica_codec_require(c, status >= 400)) {
        mirror_failure_set(failure, status, "%.*s", (int)text_n, text);
        failure->refusal = refusal;
    }
    if (replica_codec_has_more(c, failure->pause_s != 0))
        replica_codec_uint(c, &failure->pause_s, UINT32_MAX);
    replica_codec_end(c);
}

void mirror_failure_pack(const struct mirror_failure *failure, struct replica_buffer *out)
{
    REPLICA_ENCODE(out, code_failure, failure);
}

bool mirror_failure_read(const uint8_t *note, size_t n, struct mirror_failure *ret_failure)
{
    struct replica_pack_reader reader = {.data = note, .size = n};
    struct mirror_failure failure = {0};
    if (REPLICA_READ(&reader, code_failure, &failure) != 0)
        return false;
    *ret_failure = failure;
    return true;
}
