/* Hashing and encryption, with the functions and the block sizes of a transfer. */
#include "services/bench/crew.h"

#include "backends/transport/bulk_record.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <sys/mman.h>
#include <unistd.h>

static int hash_chunks(struct bench_thread *thread)
{
    struct replica_hash hash;
    do {
        replica_merkle_chunk(thread->buffer, REPLICA_CHUNK_SIZE, &hash);
        thread->bytes += REPLICA_CHUNK_SIZE;
    } while (!bench_crew_is_over(thread->crew));
    return 0;
}

/* Decryption costs the same in GCM, so it is not measured separately. */
static int seal_records(struct bench_thread *thread)
{
    static const uint8_t KEY[NODE_BULK_KEY_SIZE]; /* The ciphertext is thrown away. */
    struct node_bulk_cipher *cipher = NULL;
    int code = node_bulk_record_cipher_new(KEY, true, &cipher);
    if (code != 0)
        return code;
    do {
        code = node_bulk_record_seal(cipher, thread->buffer, NODE_BULK_RECORD_MAX,
                                     thread->buffer + NODE_BULK_RECORD_MAX);
        thread->bytes += NODE_BULK_RECORD_MAX;
    } while (code == 0 && !bench_crew_is_over(thread->crew));
    node_bulk_record_cipher_destroy(&cipher);
    return code;
}
_Static_assert(2 * NODE_BULK_RECORD_MAX + NODE_BULK_TAG_SIZE <= REPLICA_CHUNK_SIZE,
               "a record and its ciphertext fit into a thread's buffer");

/* Without passthrough, the kernel allocates single pages for a mount, fills them, and copies them to the reader. A file in
 * memory takes the same steps, and needs neither FUSE nor a volume. */
static int copy_through_pages(struct bench_thread *thread)
{
    const int fd = memfd_create("bench", MFD_CLOEXEC);
    bool works = fd >= 0;
    while (works && (thread->bytes == 0 || !bench_crew_is_over(thread->crew))) {
        works = pwrite(fd, thread->buffer, REPLICA_CHUNK_SIZE, 0) == (ssize_t)REPLICA_CHUNK_SIZE &&
                pread(fd, thread->buffer, REPLICA_CHUNK_SIZE, 0) > 0 && ftruncate(fd, 0) == 0;
        thread->bytes += works ? REPLICA_CHUNK_SIZE : 0;
    }
    if (fd >= 0)
        close(fd);
    return 0;
}

static int measure_cpus(const struct node_bench_options *options, int (*work)(struct bench_thread *thread),
                        struct node_bench_cpu *ret_rates)
{
    struct bench_crew crew = {.threads = 1,
                              .duration_ms = options->duration_ms / 2,
                              .buffer_size = REPLICA_CHUNK_SIZE,
                              .work = work};
    int code = bench_crew_run(&crew, options);
    const uint64_t core = crew.rate;
    crew.threads = options->cpus;
    if (code == 0)
        code = bench_crew_run(&crew, options);
    if (code == 0)
        *ret_rates = (struct node_bench_cpu){.core = core, .all = crew.rate};
    return code;
}

int node_bench_cpu_hashing(const struct node_bench_options *options, struct node_bench_cpu *ret_rates)
{
    return measure_cpus(options, hash_chunks, ret_rates);
}

int node_bench_cpu_encryption(const struct node_bench_options *options, struct node_bench_cpu *ret_rates)
{
    return measure_cpus(options, seal_records, ret_rates);
}

int node_bench_cpu_mount(const struct node_bench_options *options, struct node_bench_cpu *ret_rates)
{
    return measure_cpus(options, copy_through_pages, ret_rates);
}
