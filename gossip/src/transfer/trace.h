/* A *trace* is the chunks that programs have read from one volume, in the order of their first reads. It has
 * content ids, and no paths. This file has the container and the messages; traces.h has the protocol. */
#ifndef GOSSIP_SRC_TRACE_H
#define GOSSIP_SRC_TRACE_H

#include "replica/table.h"
#include "runtime/record.h"

#define TRACE_READS_MIN 16   /* A shorter trace saves too few round trips to be kept. */
#define TRACE_READS_MAX 6144 /* So many fit into one message. PyTorch with Transformers needs about 4,500. */
/* Of one content. This bounds each search, because a trace is indexed by content alone. */
#define TRACE_CHUNKS_MAX 512

#define TRACE_MISSES_MAX 8 /* in a question */
#define TRACE_HELD_MAX   8 /* traces that a reader takes for one start */

/* They continue the messages of the swarm's module. */
enum trace_message_type { TRACE_ASK = 13, TRACE_ANSWER, TRACE_KEEP };

struct trace_chunk {
    struct replica_content_id content;
    uint32_t index;
};

struct trace_read {
    struct replica_slot slot;
    struct trace_chunk chunk;
    bool is_ordered; /* The replay has requested it, or has found it in the store. */
};

struct trace {
    uint64_t seed;
    uint64_t id; /* a hash of the reads, and so equal on all nodes */
    struct replica_table by_content;
    size_t n, capacity;
    struct trace_read reads[];
};

/* The seed is that of the index, whose keys a peer may choose. NULL: there is no memory. */
struct trace *trace_new(size_t capacity, uint64_t seed);
void trace_destroy(struct trace **trace);
void trace_clear(struct trace *trace);

/* Errors: EXISTS, NOSPACE (the trace is full, or has TRACE_CHUNKS_MAX of that content), NOMEM. */
int trace_add(struct trace *trace, const struct trace_chunk *chunk);
/* NULL: the trace lacks the chunk. */
struct trace_read *trace_find(const struct trace *trace, const struct trace_chunk *chunk);
size_t trace_count_chunks(const struct trace *trace, const struct replica_content_id *content);

/* TRACE_ASK */
struct trace_question {
    struct replica_id volume;
    struct trace_chunk misses[TRACE_MISSES_MAX];
    size_t misses_n;
    uint64_t held[TRACE_HELD_MAX]; /* the ids of traces that the reader has already */
    size_t held_n;
};
void trace_code_question(struct replica_codec *c, struct trace_question *question);

/* TRACE_ANSWER and TRACE_KEEP. The reads stay encoded, so that a message can be refused at little cost. */
struct trace_message {
    struct replica_id volume;
    struct record_items reads;
};
void trace_code_message(struct replica_codec *c, struct trace_message *message);

/* Appends such a message. */
void trace_encode(const struct trace *trace, const struct replica_id *volume, struct replica_buffer *out);
/* The trace is returned to the caller. Errors: MALFORMED, NOMEM. */
int trace_decode(const struct trace_message *message, uint64_t seed, struct trace **ret_trace);

#endif
