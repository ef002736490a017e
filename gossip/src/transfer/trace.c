#include "transfer/trace.h"

#include "replica/merkle.h"

#include <assert.h>
#include <stdlib.h>

#define READ_SIZE_MAX 48 /* An array of a content id and a chunk's index takes at most so many bytes. */
_Static_assert(TRACE_READS_MAX *READ_SIZE_MAX + 64 <= GOSSIP_MESSAGE_SIZE_MAX, "a trace is one message");

struct trace *trace_new(size_t capacity, uint64_t seed)
{
    assert(capacity <= TRACE_READS_MAX);

    struct trace *trace = malloc(sizeof *trace + capacity * sizeof trace->reads[0]);
    if (trace != NULL)
        *trace = (struct trace){.seed = seed, .capacity = capacity};
    return trace;
}

void trace_destroy(struct trace **trace)
{
    if (*trace == NULL)
        return;

    replica_table_close(&(*trace)->by_content);
    free(*trace);
    *trace = NULL;
}

void trace_clear(struct trace *trace)
{
    replica_table_close(&trace->by_content);
    trace->n = 0;
    trace->id = 0;
}

static uint64_t hash_content(uint64_t seed, const struct replica_content_id *content)
{
    return replica_table_hash(gossip_mix(seed ^ content->length), content->root, sizeof content->root);
}

struct trace_read *trace_find(const struct trace *trace, const struct trace_chunk *chunk)
{
    const uint64_t hash = hash_content(trace->seed, &chunk->content);

    REPLICA_TABLE_MATCHES (struct trace_read, read, &trace->by_content, slot, hash)
        if (read->chunk.index == chunk->index &&
            replica_content_id_equal(&read->chunk.content, &chunk->content))
            return read;
    return NULL;
}

size_t trace_count_chunks(const struct trace *trace, const struct replica_content_id *content)
{
    const uint64_t hash = hash_content(trace->seed, content);
    size_t n = 0;

    REPLICA_TABLE_MATCHES (const struct trace_read, read, &trace->by_content, slot, hash)
        n++;
    return n;
}

int trace_add(struct trace *trace, const struct trace_chunk *chunk)
{
    assert(chunk->index < replica_merkle_chunks(chunk->content.length));

    if (trace_find(trace, chunk) != NULL)
        return REPLICA_E_EXISTS;
    if (trace->n == trace->capacity || trace_count_chunks(trace, &chunk->content) >= TRACE_CHUNKS_MAX)
        return REPLICA_E_NOSPACE;

    struct trace_read *read = &trace->reads[trace->n];
    *read = (struct trace_read){.chunk = *chunk};
    if (replica_table_add(&trace->by_content, &read->slot, hash_content(trace->seed, &chunk->content)) != 0)
        return REPLICA_E_NOMEM;

    trace->n++;
    trace->id = hash_content(trace->id + chunk->index, &chunk->content);
    return 0;
}

/* Messages */

static void code_chunk(struct replica_codec *c, struct trace_chunk *chunk)
{
    replica_codec_begin(c);
    replica_codec_content_id(c, &chunk->content);
    replica_codec_uint(c, &chunk->index, UINT32_MAX);
    replica_codec_end(c);

    replica_codec_require(c, chunk->content.length <= REPLICA_CONTENT_SIZE_MAX &&
                                 (uint64_t)chunk->index * REPLICA_CHUNK_SIZE < chunk->content.length);
}

void trace_code_question(struct replica_codec *c, struct trace_question *question)
{
    replica_codec_begin(c);
    replica_codec_id(c, &question->volume);
    REPLICA_CODEC_EACH (c, i, &question->misses_n, TRACE_MISSES_MAX)
        code_chunk(c, &question->misses[i]);
    REPLICA_CODEC_EACH (c, i, &question->held_n, TRACE_HELD_MAX)
        replica_codec_uint(c, &question->held[i], UINT64_MAX);
    replica_codec_end(c);
}

void trace_code_message(struct replica_codec *c, struct trace_message *message)
{
    replica_codec_begin(c);
    replica_codec_id(c, &message->volume);
    record_code_items(c, &message->reads, TRACE_READS_MAX);
    replica_codec_end(c);
}

void trace_encode(const struct trace *trace, const struct replica_id *volume, struct replica_buffer *out)
{
    struct replica_buffer reads = {0};

    for (size_t i = 0; i < trace->n; i++)
        REPLICA_ENCODE(&reads, code_chunk, &trace->reads[i].chunk);

    const struct trace_message message = {.volume = *volume, .reads = record_items_of(&reads, trace->n)};
    REPLICA_ENCODE(out, trace_code_message, &message);
    replica_buffer_close(&reads);
}

int trace_decode(const struct trace_message *message, uint64_t seed, struct trace **ret_trace)
{
    struct replica_pack_reader reader = message->reads.reader;
    struct trace *trace = trace_new(message->reads.n, seed);
    if (trace == NULL)
        return REPLICA_E_NOMEM;

    while (trace->n < message->reads.n) {
        struct trace_chunk chunk;
        int rv = REPLICA_READ(&reader, code_chunk, &chunk);
        if (rv == 0)
            rv = trace_add(trace, &chunk);
        if (rv != 0) {
            trace_destroy(&trace);
            return rv == REPLICA_E_NOMEM ? rv : REPLICA_E_MALFORMED;
        }
    }

    *ret_trace = trace;
    return 0;
}
