/* writers: many machines save a checkpoint, and others resume from it (sim/writers.h). */
#include "sim/writers.h"
#include "program/arguments.h"
#include "program/verbs.h"

#include <inttypes.h>
#include <stdio.h>

#define BYTES_PER_MB   1000000
#define BYTES_PER_MBIT 125000

static void print_event(void *context, const char *line)
{
    (void)context;
    puts(line);
}

static void print_result(const struct writers_options *options, const struct writers_result *result)
{
    const double total = (double)options->writers * (double)options->shard_bytes;

    printf("committed      %.3f s\n", (double)result->committed_ms / 1000);
    if (!options->skips_resume)
        printf("resumed        %.3f s\n", (double)result->resumed_ms / 1000);
    printf("one shard      %.3f s on one link\n",
           (double)options->shard_bytes / (double)options->link_bytes_per_s);
    printf("voter's loop   %.3f s of CPU time until the last commit, on the busiest voter\n",
           (double)result->voter_loop_ms / 1000);
    printf("all voters     %.3f s in their loops and %.3f s in their transports, for %" PRIu64 " objects\n",
           (double)result->voters.loop_us / 1e6, (double)result->voters.transport_us / 1e6, result->objects);
    printf("small commit   %.3f s at most meanwhile; idle, it takes %" PRIu64 " us of all loops and %" PRIu64
           " of the transports\n",
           (double)result->bystander_ms / 1000, result->small_commit.loop_us,
           result->small_commit.transport_us);
    printf("to the voters  %.3f copies\n", (double)result->voter_bytes / total);
    printf("to the bucket  %.3f copies, and %.3f from it\n", (double)result->bucket_sent_bytes / total,
           (double)result->bucket_received_bytes / total);
}

int verb_writers(int argc, char **argv)
{
    struct writers_options options;
    writers_options_default(&options);

    uint64_t writers = options.writers, size_mib = options.shard_bytes >> 20;
    uint64_t rate = options.link_bytes_per_s / BYTES_PER_MBIT, loop_us = options.loop_us;
    uint64_t request_rate = options.request_bytes_per_s / BYTES_PER_MB, request_ms = options.request_ms;
    uint64_t object_mib = 0, uploads_per_s = 0;
    bool has_no_bucket = false, trace = false;
    const struct argument arguments[] = {
        {.name = "--writers",
         .value = "N",
         .help = "number of writers",
         .number = &writers,
         .min = 1,
         .max = 1000},
        {.name = "--size",
         .value = "SIZE",
         .help = "of each shard, such as 256M or 1G; MiB without a unit",
         .number = &size_mib,
         .is_size = true,
         .min = 2,
         .max = 1 << 20},
        {.name = "--rate",
         .value = "MBIT",
         .help = "bandwidth of each link, per second and direction",
         .number = &rate,
         .min = 1,
         .max = 100000},
        {.name = "--no-bucket", .help = "the voters store the data", .flag = &has_no_bucket},
        {.name = "--object-size",
         .value = "SIZE",
         .help = "as the node's --bucket-object-size; 0: its default",
         .number = &object_mib,
         .is_size = true,
         .max = 64},
        {.name = "--request-rate",
         .value = "MB",
         .help = "throughput per second of one request to the bucket; 0: unlimited",
         .number = &request_rate,
         .max = 1000000},
        {.name = "--request-latency",
         .value = "MS",
         .help = "mean round trip of a request to the bucket",
         .number = &request_ms,
         .max = 500},
        {.name = "--throttle",
         .value = "N",
         .help = "uploads per second beyond which the bucket throttles; 0: no limit",
         .number = &uploads_per_s,
         .max = 1000000},
        {.name = "--logs", .help = "each writer also appends to its own log", .flag = &options.has_logs},
        {.name = "--background", .help = "commit as the timer does", .flag = &options.is_background},
        {.name = "--no-resume", .help = "end with the last commit", .flag = &options.skips_resume},
        {.name = "--loop",
         .value = "US",
         .help = "CPU time of a cache's event loop for each event; the voters' costs scale with it",
         .number = &loop_us,
         .max = 10000},
        {.name = "--seed", .value = "S", .help = "the random seed", .number = &options.seed},
        {.name = "--trace", .help = "print each event on a line", .flag = &trace},
        {0},
    };
    arguments_read(
        argc, argv,
        "Simulates many machines that commit one shard each to three voters, and then stop. As many "
        "other\nmachines then fetch one shard each. Prints the time of both phases.",
        arguments);

    options.writers = (size_t)writers;
    options.shard_bytes = size_mib << 20;
    options.link_bytes_per_s = rate * BYTES_PER_MBIT;
    options.loop_us = (uint32_t)loop_us;
    options.has_bucket = !has_no_bucket;
    options.request_bytes_per_s = request_rate * BYTES_PER_MB;
    options.object_bytes = object_mib << 20;
    options.request_ms = (uint32_t)request_ms;
    options.uploads_per_s = (uint32_t)uploads_per_s;
    options.trace = trace ? print_event : NULL;

    struct writers_result result;
    writers_run(&options, &result);
    if (result.failure[0] != '\0') {
        printf("violated: %s\n", result.failure);
        return EXIT_VIOLATED;
    }
    print_result(&options, &result);
    return 0;
}
