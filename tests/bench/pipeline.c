/* The bare pipeline: what a transfer must do to each byte, without any protocol. It is the baseline for transfers between
 * nodes.
 *
 *   bench_pipeline [--copy] CONNECTIONS SOURCE TARGET...
 *
 * Each target file gets CONNECTIONS loopback TCP connections, with a thread at each end. A sender takes the next 16 chunks
 * of 1 MiB, and reads, encrypts (AES-256-GCM) and sends each. A receiver decrypts a chunk, hashes it with the same SHA-256
 * code as the node, writes it, and starts its writeback. The targets are synced at the end. With --copy, one thread
 * for each connection reads, hashes and writes, as a node does when it stores a local file. The program prints the
 * CPU seconds of its senders. */
#include "replica/merkle.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define RECORD_SIZE ((size_t)256 << 10) /* as on the bulk channel */
#define TAG_SIZE    16
#define RUN_CHUNKS  16

struct target {
    int source_fd, fd;
    uint64_t length;
    atomic_uint next;         /* The next chunk to send. */
    _Atomic uint64_t written; /* bytes */
};

/* One end of a connection. */
struct end {
    struct target *target;
    int socket;
    pthread_t thread;
    EVP_CIPHER_CTX *cipher;
    uint64_t records;
    uint8_t chunk[REPLICA_CHUNK_SIZE + TAG_SIZE], record[RECORD_SIZE + TAG_SIZE];
};

static bool copies;
static _Atomic uint64_t senders_ns; /* their CPU time */

static void check(bool ok, const char *what)
{
    if (ok)
        return;
    fprintf(stderr, "bench_pipeline: %s failed: %s\n", what, strerror(errno));
    exit(1);
}

static void begin_record(struct end *end)
{
    uint8_t nonce[12] = {0};
    memcpy(nonce, &end->records, sizeof end->records);
    end->records++;
    check(EVP_CipherInit_ex(end->cipher, NULL, NULL, NULL, nonce, -1) == 1, "setting the nonce");
}

static void send_record(struct end *end, const uint8_t *bytes, size_t n)
{
    int size;
    begin_record(end);
    check(EVP_EncryptUpdate(end->cipher, end->record, &size, bytes, (int)n) == 1 &&
              EVP_EncryptFinal_ex(end->cipher, end->record + n, &size) == 1 &&
              EVP_CIPHER_CTX_ctrl(end->cipher, EVP_CTRL_AEAD_GET_TAG, TAG_SIZE, end->record + n) == 1,
          "encryption");
    check(send(end->socket, end->record, n + TAG_SIZE, 0) == (ssize_t)(n + TAG_SIZE), "send");
}

static void receive_record(struct end *end, uint8_t *bytes, size_t n)
{
    int size;
    check(recv(end->socket, bytes, n + TAG_SIZE, MSG_WAITALL) == (ssize_t)(n + TAG_SIZE), "recv");
    begin_record(end);
    check(EVP_DecryptUpdate(end->cipher, bytes, &size, bytes, (int)n) == 1 &&
              EVP_CIPHER_CTX_ctrl(end->cipher, EVP_CTRL_AEAD_SET_TAG, TAG_SIZE, bytes + n) == 1 &&
              EVP_DecryptFinal_ex(end->cipher, bytes + n, &size) == 1,
          "decryption");
}

static size_t record_size(size_t left)
{
    return left < RECORD_SIZE ? left : RECORD_SIZE;
}

static void store_chunk(struct end *end, uint32_t index, size_t n)
{
    const off_t offset = (off_t)(index * REPLICA_CHUNK_SIZE);
    struct replica_hash hash;
    replica_merkle_chunk(end->chunk, n, &hash);
    check(pwrite(end->target->fd, end->chunk, n, offset) == (ssize_t)n, "pwrite");
    check(sync_file_range(end->target->fd, offset, (off_t)n, SYNC_FILE_RANGE_WRITE) == 0, "sync_file_range");
    atomic_fetch_add(&end->target->written, n);
}

static void send_chunk(struct end *end, uint32_t index)
{
    const size_t n = replica_merkle_chunk_size(end->target->length, index);
    check(pread(end->target->source_fd, end->chunk, n, (off_t)(index * REPLICA_CHUNK_SIZE)) == (ssize_t)n,
          "pread");
    if (copies) {
        store_chunk(end, index, n);
        return;
    }
    check(send(end->socket, &index, sizeof index, MSG_MORE) == sizeof index, "send");
    for (size_t at = 0; at < n; at += RECORD_SIZE)
        send_record(end, end->chunk + at, record_size(n - at));
}

static void *run_sender(void *context)
{
    struct end *end = context;
    const uint32_t chunks = replica_merkle_chunks(end->target->length);
    uint32_t first;
    while ((first = atomic_fetch_add(&end->target->next, RUN_CHUNKS)) < chunks)
        for (uint32_t index = first; index < first + RUN_CHUNKS && index < chunks; index++)
            send_chunk(end, index);
    close(end->socket);
    struct timespec spent;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &spent);
    senders_ns += (uint64_t)(spent.tv_sec * 1000000000 + spent.tv_nsec);
    return NULL;
}

static void *run_receiver(void *context)
{
    struct end *end = context;
    uint32_t index;
    while (recv(end->socket, &index, sizeof index, MSG_WAITALL) == sizeof index) {
        const size_t n = replica_merkle_chunk_size(end->target->length, index);
        for (size_t at = 0; at < n; at += RECORD_SIZE)
            receive_record(end, end->chunk + at, record_size(n - at));
        store_chunk(end, index, n);
    }
    return NULL;
}

static void start_end(struct end *end, struct target *target, int fd, bool sends)
{
    static const uint8_t KEY[32] = {1};
    end->target = target;
    end->socket = fd;
    end->cipher = EVP_CIPHER_CTX_new();
    check(end->cipher != NULL &&
              EVP_CipherInit_ex(end->cipher, EVP_aes_256_gcm(), NULL, KEY, NULL, sends) == 1,
          "creating a cipher");
    check(pthread_create(&end->thread, NULL, sends ? run_sender : run_receiver, end) == 0, "pthread_create");
}

static void start_connection(struct end ends[2], struct target *target)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    const int listener = socket(AF_INET, SOCK_STREAM, 0), out = socket(AF_INET, SOCK_STREAM, 0);
    int in;
    check(listener >= 0 && out >= 0, "socket");
    check(bind(listener, (struct sockaddr *)&address, size) == 0 && listen(listener, 1) == 0 &&
              getsockname(listener, (struct sockaddr *)&address, &size) == 0 &&
              connect(out, (struct sockaddr *)&address, size) == 0,
          "connecting");
    in = accept(listener, NULL, NULL);
    check(in >= 0, "accept");
    close(listener);
    start_end(&ends[0], target, out, true);
    start_end(&ends[1], target, in, false);
}

static void open_target(struct target *target, const char *source, const char *path)
{
    struct stat status;
    target->source_fd = open(source, O_RDONLY);
    check(target->source_fd >= 0 && fstat(target->source_fd, &status) == 0, source);
    target->length = (uint64_t)status.st_size;
    target->fd = open(path, O_WRONLY | O_CREAT | O_EXCL, 0600);
    check(target->fd >= 0 && ftruncate(target->fd, status.st_size) == 0, path);
}

int main(int argc, char **argv)
{
    size_t connections, targets_n;
    struct target *targets;
    struct end *ends;
    copies = argc > 1 && strcmp(argv[1], "--copy") == 0;
    argc -= copies;
    argv += copies;
    connections = argc < 4 ? 0 : strtoul(argv[1], NULL, 10);
    targets_n = (size_t)argc - 3;
    if (connections == 0) {
        fprintf(stderr, "usage: bench_pipeline [--copy] CONNECTIONS SOURCE TARGET...\n");
        return 2;
    }
    targets = calloc(targets_n, sizeof *targets);
    ends = calloc(2 * connections * targets_n, sizeof *ends);
    check(targets != NULL && ends != NULL, "calloc");
    for (size_t i = 0; i < targets_n; i++)
        open_target(&targets[i], argv[2], argv[3 + i]);
    for (size_t i = 0; i < connections * targets_n; i++)
        start_connection(&ends[2 * i], &targets[i % targets_n]);
    for (size_t i = 0; i < 2 * connections * targets_n; i++) {
        pthread_join(ends[i].thread, NULL);
        EVP_CIPHER_CTX_free(ends[i].cipher);
    }
    for (size_t i = 0; i < targets_n; i++) {
        check(targets[i].written == targets[i].length, "the transfer");
        check(fsync(targets[i].fd) == 0, "fsync");
    }
    printf("%.6f\n", (double)senders_ns / 1e9);
    free(ends);
    free(targets);
    return 0;
}
