/* The messages about traces: each chunk lies within its content, and a trace survives being passed on. */
#include "transfer/trace.h"

#include "replica/merkle.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static void check_chunk(const struct trace_chunk *chunk)
{
    assert(chunk->content.length <= REPLICA_CONTENT_SIZE_MAX);
    assert(chunk->index < replica_merkle_chunks(chunk->content.length));
}

/* NULL: the bytes are refused. */
static struct trace *decode(const uint8_t *data, size_t n)
{
    struct trace_message message;
    struct trace *trace = NULL;

    if (REPLICA_DECODE(data, n, trace_code_message, &message) == 0)
        (void)trace_decode(&message, n /* seed */, &trace);
    return trace;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct trace_question question;
    struct replica_buffer out = {0};

    if (REPLICA_DECODE(data, n, trace_code_question, &question) == 0)
        for (size_t i = 0; i < question.misses_n; i++)
            check_chunk(&question.misses[i]);

    struct trace *trace = decode(data, n);
    if (trace == NULL)
        return 0;
    for (size_t i = 0; i < trace->n; i++) {
        check_chunk(&trace->reads[i].chunk);
        assert(trace_find(trace, &trace->reads[i].chunk) == &trace->reads[i]);
    }

    trace_encode(trace, &(struct replica_id){{0}}, &out);
    struct trace *copy = decode(out.data, out.size);
    assert(copy != NULL);
    assert(copy->id == trace->id);

    replica_buffer_close(&out);
    trace_destroy(&copy);
    trace_destroy(&trace);
    return 0;
}
