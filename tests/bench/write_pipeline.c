/* The bare pipeline of a write through a mount to a bucket: what must happen to each byte, without any
 * protocol.
 *
 *   bench_write_pipeline DIRECTORY COPY PORT PREFIX
 *
 * It mounts DIRECTORY, where a program may create one file, and write it in order and in blocks of 1 MiB.
 * Each byte is
 *
 *   1. received from FUSE, bypassing the mount's page cache,
 *   2. written to the file COPY, whose writeback is started,
 *   3. hashed for the content id and added to a CRC32C, with the node's own code, while it is cached,
 *   4. sent to an S3 server on loopback, in anonymous PUTs of 16 MiB whose paths begin with PREFIX.
 *
 * An fsync of DIRECTORY returns once the server has verified and stored everything.
 *
 * The copy is never read: an object stays in memory until it is sent, so the writer waits for the bucket. The
 * program does not use sendfile(2), because real buckets need TLS. It needs root, and ends with the mount. */
#include "fs/mountd/wire.h"
#include "platform/s3/crc32c.h"
#include "replica/lanes.h"
#include "replica/merkle.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define OBJECT_SIZE (16 * REPLICA_CHUNK_SIZE) /* the default of --bucket-object-size */
#define LANES       4                         /* One fills its object while the others upload theirs. */
#define FILE_ID     (FUSE_ROOT_ID + 1)

/* A thread, with its connection and the object that it is filling or sending. */
struct lane {
    pthread_t thread;
    int socket;
    uint64_t offset; /* of the object in the file */
    size_t size, hashed;
    uint32_t crc;
    uint8_t *bytes; /* FUSE wants room for a whole write, so there is a chunk more than an object needs. */
};

/* The arguments of other requests spill into the object's free space. None of them is needed. */
struct request {
    struct fuse_in_header header;
    struct fuse_write_in write;
};

static int device, copy;
static const char *prefix;

static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER; /* Its holder serves the mount. */
static uint64_t received;                                /* bytes; guarded by the turn */

static pthread_mutex_t progress = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t progressed = PTHREAD_COND_INITIALIZER;
static uint64_t uploaded; /* bytes */

static void check(bool ok, const char *what)
{
    if (ok)
        return;
    fprintf(stderr, "bench_write_pipeline: %s failed: %s\n", what, strerror(errno));
    exit(1);
}

/* Objects */

/* Takes all whole chunks that have arrived, and the rest too if the file ends there. */
static void hash_chunks(struct lane *lane, bool is_end)
{
    while (lane->size - lane->hashed >= (is_end ? 1 : REPLICA_CHUNK_SIZE)) {
        const uint32_t n = replica_merkle_chunk_size(lane->size - lane->hashed, 0);
        const uint8_t *chunk = lane->bytes + lane->hashed;
        struct replica_hash id;

        replica_merkle_chunk(chunk, n, &id);
        lane->crc = s3_crc32c_add(lane->crc, chunk, n);
        check(sync_file_range(copy, (off_t)(lane->offset + lane->hashed), n, SYNC_FILE_RANGE_WRITE) == 0,
              "sync_file_range");
        lane->hashed += n;
    }
}

/* A successful response has no body. It repeats the checksum if the server has used it. */
static void await_response(const struct lane *lane, const char *crc)
{
    char text[4096] = "";

    for (size_t size = 0; strstr(text, "\r\n\r\n") == NULL;) {
        const ssize_t n = recv(lane->socket, text + size, sizeof text - 1 - size, 0);
        check(n > 0, "recv");
        size += (size_t)n;
    }

    errno = EPROTO;
    check(strncmp(text, "HTTP/1.1 200", strlen("HTTP/1.1 200")) == 0 && strstr(text, crc) != NULL, text);
}

static void upload_object(struct lane *lane)
{
    char crc[sodium_base64_ENCODED_LEN(sizeof lane->crc, sodium_base64_VARIANT_ORIGINAL)];
    if (lane->size == 0)
        return;

    hash_chunks(lane, true /* is_end */);
    const uint32_t big_endian = htonl(lane->crc);
    sodium_bin2base64(crc, sizeof crc, (const uint8_t *)&big_endian, sizeof big_endian,
                      sodium_base64_VARIANT_ORIGINAL);

    check(dprintf(lane->socket,
                  "PUT %s%llu HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %zu\r\n"
                  "x-amz-checksum-crc32c: %s\r\n\r\n",
                  prefix, (unsigned long long)lane->offset, lane->size, crc) > 0,
          "sending the headers");
    check(send(lane->socket, lane->bytes, lane->size, 0) == (ssize_t)lane->size, "send");
    await_response(lane, crc);

    pthread_mutex_lock(&progress);
    uploaded += lane->size;
    pthread_cond_signal(&progressed);
    pthread_mutex_unlock(&progress);

    lane->offset += lane->size;
    lane->size = lane->hashed = lane->crc = 0;
}

/* The mount */

static void reply(const struct request *request, int error, void *body, size_t n)
{
    struct fuse_out_header header = {(uint32_t)(sizeof header + n), -error, request->header.unique};
    check(writev(device, (struct iovec[]){{&header, sizeof header}, {body, n}}, 2) > 0, "replying");
}
#define REPLY(request, type, ...) reply(request, 0, &(type){__VA_ARGS__}, sizeof(type))

static struct fuse_attr attributes_of(uint64_t id)
{
    const uint32_t type = id == FUSE_ROOT_ID ? S_IFDIR : S_IFREG;
    return (struct fuse_attr){.ino = id, .size = received, .mode = type | 0755, .nlink = 1};
}

static void answer_create(const struct request *request)
{
    struct {
        struct fuse_entry_out entry;
        struct wire_open_reply open;
    } created = {{.nodeid = FILE_ID, .attr = attributes_of(FILE_ID)}, {.open_flags = FOPEN_DIRECT_IO}};

    reply(request, 0, &created, sizeof created);
}

static void answer_write(struct lane *lane, const struct request *request)
{
    const uint32_t n = request->write.size;

    errno = EINVAL;
    check(request->write.offset == received && lane->size + n <= OBJECT_SIZE, "writing in order");
    check(pwrite(copy, lane->bytes + lane->size, n, (off_t)received) == (ssize_t)n, "pwrite");
    REPLY(request, struct fuse_write_out, .size = n);

    received += n;
    lane->size += n;
    hash_chunks(lane, false /* is_end */);
}

static void answer_sync(struct lane *lane, const struct request *request)
{
    upload_object(lane);

    pthread_mutex_lock(&progress);
    while (uploaded < received)
        pthread_cond_wait(&progressed, &progress);
    pthread_mutex_unlock(&progress);

    reply(request, 0, NULL, 0);
}

static void answer(struct lane *lane, const struct request *request)
{
    switch (request->header.opcode) {
    case FUSE_INIT:
        REPLY(request, struct wire_init_reply, .major = 7, .minor = 31, .flags = FUSE_MAX_PAGES,
              .max_write = REPLICA_CHUNK_SIZE, .max_pages = (uint16_t)(REPLICA_CHUNK_SIZE / 4096));
        break;
    case FUSE_LOOKUP:
        reply(request, ENOENT, NULL, 0);
        break;
    case FUSE_GETATTR:
        REPLY(request, struct fuse_attr_out, .attr = attributes_of(request->header.nodeid));
        break;
    case FUSE_CREATE:
        answer_create(request);
        break;
    case FUSE_WRITE:
        answer_write(lane, request);
        break;
    case FUSE_OPENDIR:
        REPLY(request, struct wire_open_reply, .fh = 0);
        break;
    case FUSE_FSYNCDIR:
        answer_sync(lane, request);
        break;
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT:
        break;
    default:
        reply(request, ENOSYS, NULL, 0);
    }
}

/* Serves the mount until the lane's object is full. Returns false once the directory is unmounted. */
static bool fill_object(struct lane *lane)
{
    bool is_mounted = true;

    pthread_mutex_lock(&turn);
    lane->offset = received;
    while (is_mounted && lane->size < OBJECT_SIZE) {
        struct request request;
        const struct iovec parts[] = {{&request, sizeof request},
                                      {lane->bytes + lane->size, REPLICA_CHUNK_SIZE}};

        is_mounted = readv(device, parts, 2) > 0;
        if (is_mounted)
            answer(lane, &request);
    }
    pthread_mutex_unlock(&turn);
    return is_mounted;
}

static void *run_lane(void *lane)
{
    while (fill_object(lane))
        upload_object(lane);
    return NULL;
}

static void start_lane(struct lane *lane, uint16_t port)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    /* The first use of the buffer is no cost per byte, so it happens before the measurement. */
    lane->bytes = aligned_alloc(4096, OBJECT_SIZE + REPLICA_CHUNK_SIZE);
    check(lane->bytes != NULL, "allocating");
    memset(lane->bytes, 1, OBJECT_SIZE + REPLICA_CHUNK_SIZE);

    lane->socket = socket(AF_INET, SOCK_STREAM, 0);
    check(connect(lane->socket, (const struct sockaddr *)&address, sizeof address) == 0, "connect");
    check(pthread_create(&lane->thread, NULL, run_lane, lane) == 0, "pthread_create");
}

int main(int argc, char **argv)
{
    static struct lane lanes[LANES];
    char options[128];

    if (argc != 5) {
        fprintf(stderr, "usage: bench_write_pipeline DIRECTORY COPY PORT PREFIX\n");
        return 2;
    }
    prefix = argv[4];
    if (getenv("REMORA_TEST_HIDE_CPU") != NULL) /* as in a node */
        replica_lanes_hide(getenv("REMORA_TEST_HIDE_CPU"));

    copy = open(argv[2], O_WRONLY | O_CREAT | O_EXCL, 0600);
    check(copy >= 0, argv[2]);

    /* No lane may read the device before it is mounted. */
    pthread_mutex_lock(&turn);
    for (size_t i = 0; i < LANES; i++)
        start_lane(&lanes[i], (uint16_t)strtoul(argv[3], NULL, 10));

    device = open("/dev/fuse", O_RDWR);
    snprintf(options, sizeof options, "fd=%d,rootmode=40000,user_id=0,group_id=0", device);
    check(device >= 0 && mount("pipeline", argv[1], "fuse", 0, options) == 0, "mounting");
    pthread_mutex_unlock(&turn);

    for (size_t i = 0; i < LANES; i++)
        pthread_join(lanes[i].thread, NULL);
    return 0;
}
