/* writers: many machines save a checkpoint at once, and other machines then resume from it.
 *
 * Each writer is a cache without the bucket's credentials. It has hashed one shard, and commits it to a volume
 * of three voters. When all commits have returned, the writers stop, as if their job were preempted. As many
 * other caches then open the volume, and fetch one shard each.
 *
 * The nodes run the shipped protocol with its default settings, under the oracles. The shards are hollow
 * (sim/hollow.h), so bytes cost no CPU time and no disk time. Meanwhile a *bystander* commits
 * small files to another volume of the same voters. */
#ifndef SIM_WRITERS_H
#define SIM_WRITERS_H

#include "sim/bucket.h"
#include "sim/costs.h"

#define WRITERS_VOTERS       3
#define WRITERS_FAILURE_SIZE 512

struct writers_options {
    uint64_t seed;
    size_t writers;
    uint64_t shard_bytes;
    uint64_t link_bytes_per_s; /* of each node, in either direction */
    uint32_t loop_us;          /* of a cache's event loop, for each event. The voters' costs scale with it. */
    bool has_bucket;
    uint64_t object_bytes;        /* as --bucket-object-size; 0: its default */
    uint64_t request_bytes_per_s; /* of one request to the bucket; 0: only the link limits it */
    uint32_t request_ms;          /* the mean round trip of a request */
    uint32_t uploads_per_s;       /* beyond which the bucket throttles; 0: no limit */
    bool has_logs;                /* Each writer's commit also appends a line to a log of its own. */
    bool is_background;           /* The commits are those of the timer, and not requested. */
    bool skips_resume;
    void (*trace)(void *context, const char *line); /* may be NULL */
};
/* 64 writers of 10 GB on links of 25 Gbit/s, and a bucket that behaves like S3. */
void writers_options_default(struct writers_options *options);

struct writers_result {
    uint64_t committed_ms;          /* from the first put until the last commit has returned */
    uint64_t resumed_ms;            /* from the opening of the views until the last shard has arrived */
    uint64_t voter_loop_ms;         /* CPU time of the busiest voter's loop, until the last commit */
    struct world_busy voters;       /* the sums over all voters in that time */
    struct world_busy small_commit; /* the same for a commit of the bystander at idle voters */
    uint64_t bystander_ms;          /* its slowest commit while the writers saved */
    uint64_t objects;               /* that the writers have uploaded */
    uint64_t voter_bytes;           /* File data that the voters have received together. */
    uint64_t bucket_sent_bytes, bucket_received_bytes; /* as the nodes see it */
    char failure[WRITERS_FAILURE_SIZE];                /* empty: none */
};

void writers_run(const struct writers_options *options, struct writers_result *ret_result);

#endif
