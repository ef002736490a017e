/* The bare pipeline of a cold read: what a mount must do to each byte that comes from a bucket, without any
 * protocol or metadata. It is the baseline of reading.sh.
 *
 *   bench_read_pipeline DIRECTORY CACHE SOURCE ADDRESS PORT TARGET
 *
 * DIRECTORY is mounted, and has the object TARGET of that HTTP server under every name. TARGET is the path
 * and query of a presigned URL. SOURCE is a local copy in whole chunks, which is only hashed before the
 * mount.
 *
 * The first open starts the download. Each connection takes the next range, and receives each chunk
 * straight into its one buffer. It verifies the chunk with the same SHA-256 code as the node, writes it to
 * the file CACHE, and starts its writeback. A read waits for its chunks, and the kernel copies the reply
 * from a mapping of CACHE. The program needs root, and ends when the directory is unmounted. */
#include "fs/mountd/wire.h"
#include "replica/lanes.h"
#include "replica/merkle.h"
#include "replica/number.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define CHUNK         ((size_t)REPLICA_CHUNK_SIZE)
#define CONNECTIONS   4 /* They hide the latency of a nearby server. */
#define RANGE_CHUNKS  16
#define MOUNT_THREADS 2
#define HEADERS_MAX   4096
#define FILE_ID       (FUSE_ROOT_ID + 1)
#define VALID_S       86400
#define POPULATE_READ 22 /* MADV_POPULATE_READ of Linux 5.14 */

static struct {
    struct sockaddr_in server;
    const char *target;
    uint32_t chunks;
    struct replica_hash *ids;
    atomic_uint next; /* The next chunk to request. */

    int cache;
    char *mapped;
    pthread_mutex_t write_lock; /* Writers would otherwise spin on the inode's lock. */

    pthread_mutex_t lock;
    pthread_cond_t stored;
    bool *is_stored;
} file = {.write_lock = PTHREAD_MUTEX_INITIALIZER,
          .lock = PTHREAD_MUTEX_INITIALIZER,
          .stored = PTHREAD_COND_INITIALIZER};

static int device;

static void check(bool ok, const char *what)
{
    if (ok)
        return;
    fprintf(stderr, "bench_read_pipeline: %s failed: %s\n", what, strerror(errno));
    exit(1);
}

static void start_threads(unsigned n, void *(*run)(void *))
{
    pthread_t thread;

    for (unsigned i = 0; i < n; i++)
        check(pthread_create(&thread, NULL, run, NULL) == 0, "pthread_create");
}

/* Downloading */

static void request_range(int fd, uint32_t first, uint32_t end)
{
    char headers[HEADERS_MAX], address[INET_ADDRSTRLEN];

    inet_ntop(AF_INET, &file.server.sin_addr, address, sizeof address);
    check(dprintf(fd, "GET %s HTTP/1.1\r\nHost: %s:%d\r\nRange: bytes=%zu-%zu\r\n\r\n", file.target, address,
                  ntohs(file.server.sin_port), first * CHUNK, end * CHUNK - 1) > 0,
          "sending a request");

    /* The body is longer than HEADERS_MAX, so this returns. It leaves the body in the socket. */
    check(recv(fd, headers, sizeof headers, MSG_PEEK | MSG_WAITALL) == sizeof headers, "recv");
    const char *blank = memmem(headers, sizeof headers, "\r\n\r\n", 4);
    check(blank != NULL && strncmp(headers, "HTTP/1.1 206", 12) == 0, "the request");
    check(recv(fd, headers, (size_t)(blank + 4 - headers), 0) > 0, "recv");
}

/* The kernel wakes the thread once for the chunk, unless the socket's buffer is too small for it. */
static void receive_chunk(int fd, char *bytes)
{
    for (size_t at = 0; at < CHUNK;) {
        const int left = (int)(CHUNK - at);

        check(setsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, &left, sizeof left) == 0, "setsockopt");
        check(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, -1) == 1, "poll");

        const ssize_t got = recv(fd, bytes + at, CHUNK - at, MSG_DONTWAIT);
        check(got > 0, "recv");
        at += (size_t)got;
    }
}

static void store_chunk(uint32_t index, const char *bytes)
{
    const off_t offset = (off_t)(index * CHUNK);
    struct replica_hash id;

    replica_merkle_chunk(bytes, CHUNK, &id);
    check(memcmp(&id, &file.ids[index], sizeof id) == 0, "verification");

    pthread_mutex_lock(&file.write_lock);
    check(pwrite(file.cache, bytes, CHUNK, offset) == (ssize_t)CHUNK, "pwrite");
    pthread_mutex_unlock(&file.write_lock);
    check(sync_file_range(file.cache, offset, (off_t)CHUNK, SYNC_FILE_RANGE_WRITE) == 0, "sync_file_range");

    pthread_mutex_lock(&file.lock);
    file.is_stored[index] = true;
    pthread_cond_broadcast(&file.stored);
    pthread_mutex_unlock(&file.lock);
}

static void *download(void *context)
{
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    char *bytes = malloc(CHUNK);
    uint32_t first;

    check(bytes != NULL, "malloc");
    check(connect(fd, (struct sockaddr *)&file.server, sizeof file.server) == 0, "connect");

    while ((first = atomic_fetch_add(&file.next, RANGE_CHUNKS)) < file.chunks) {
        const uint32_t end = (uint32_t)replica_min(first + RANGE_CHUNKS, file.chunks);

        request_range(fd, first, end);
        for (uint32_t index = first; index < end; index++) {
            receive_chunk(fd, bytes);
            store_chunk(index, bytes);
        }
    }

    free(bytes);
    close(fd);
    return context;
}

/* Answering the kernel */

static void reply(const struct fuse_in_header *request, int error, void *body, size_t n)
{
    struct fuse_out_header header = {(uint32_t)(sizeof header + n), -error, request->unique};
    const struct iovec parts[] = {{&header, sizeof header}, {body, n}};

    check(writev(device, parts, 2) >= 0 || errno == ENOENT /* It was interrupted. */, "writev");
}
#define REPLY(request, type, ...) reply(request, 0, &(type){__VA_ARGS__}, sizeof(type))

static void reply_bytes(const struct fuse_in_header *request)
{
    const struct fuse_read_in *asked = (const void *)(request + 1);
    const size_t n = (size_t)replica_min(asked->size, replica_excess(file.chunks * CHUNK, asked->offset));
    char *bytes = file.mapped + asked->offset;

    pthread_mutex_lock(&file.lock);
    for (uint64_t index = asked->offset / CHUNK; n > 0 && index * CHUNK < asked->offset + n; index++)
        while (!file.is_stored[index])
            pthread_cond_wait(&file.stored, &file.lock);
    pthread_mutex_unlock(&file.lock);

    /* One call maps the pages for less than their faults would cost. A mount cannot keep them all mapped. */
    (void)madvise(bytes, n, POPULATE_READ);
    reply(request, 0, bytes, n);
    (void)madvise(bytes, n, MADV_DONTNEED);
}

static struct fuse_attr attributes_of(uint64_t id)
{
    const uint32_t kind = id == FUSE_ROOT_ID ? S_IFDIR : S_IFREG;

    return (struct fuse_attr){.ino = id, .size = file.chunks * CHUNK, .mode = kind | 0555, .nlink = 1};
}

static void answer(const struct fuse_in_header *request)
{
    static atomic_bool is_downloading;

    switch (request->opcode) {
    case FUSE_INIT:
        REPLY(request, struct wire_init_reply, .major = 7, .minor = 31, .max_readahead = CHUNK,
              .flags = FUSE_ASYNC_READ | FUSE_MAX_PAGES, .max_background = 64, .congestion_threshold = 48,
              .max_write = 4096, .max_pages = (uint16_t)(CHUNK / (size_t)getpagesize()));
        break;
    case FUSE_LOOKUP:
        REPLY(request, struct fuse_entry_out, .nodeid = FILE_ID, .entry_valid = VALID_S,
              .attr_valid = VALID_S, .attr = attributes_of(FILE_ID));
        break;
    case FUSE_GETATTR:
        REPLY(request, struct fuse_attr_out, .attr_valid = VALID_S, .attr = attributes_of(request->nodeid));
        break;
    case FUSE_OPEN:
        if (!atomic_exchange(&is_downloading, true))
            start_threads(CONNECTIONS, download);
        REPLY(request, struct wire_open_reply, .open_flags = FOPEN_KEEP_CACHE | WIRE_OPEN_NOFLUSH);
        break;
    case FUSE_READ:
        reply_bytes(request);
        break;
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT:
        break;
    default:
        reply(request, request->opcode == FUSE_RELEASE ? 0 : ENOSYS, NULL, 0);
    }
}

static void *serve(void *context)
{
    struct fuse_in_header request[FUSE_MIN_READ_BUFFER / sizeof(struct fuse_in_header) + 1];

    while (read(device, request, sizeof request) > 0)
        answer(request);
    return context;
}

/* Starting */

static void hash_source(const char *path)
{
    const int fd = open(path, O_RDONLY);
    char *bytes = malloc(CHUNK);
    struct stat status;

    check(fd >= 0 && fstat(fd, &status) == 0, path);
    check(status.st_size > 0 && (size_t)status.st_size % CHUNK == 0, "dividing the source into chunks");

    file.chunks = replica_merkle_chunks((uint64_t)status.st_size);
    file.ids = calloc(file.chunks, sizeof *file.ids);
    file.is_stored = calloc(file.chunks, sizeof *file.is_stored);
    check(bytes != NULL && file.ids != NULL && file.is_stored != NULL, "malloc");

    for (uint32_t index = 0; index < file.chunks; index++) {
        check(read(fd, bytes, CHUNK) == (ssize_t)CHUNK, "read");
        replica_merkle_chunk(bytes, CHUNK, &file.ids[index]);
    }

    free(bytes);
    close(fd);
}

static void create_cache(const char *path)
{
    const size_t size = file.chunks * CHUNK;

    file.cache = open(path, O_RDWR | O_CREAT | O_EXCL, 0600);
    check(file.cache >= 0 && ftruncate(file.cache, (off_t)size) == 0, path);

    file.mapped = mmap(NULL, size, PROT_READ, MAP_SHARED, file.cache, 0);
    check(file.mapped != MAP_FAILED, "mmap");
}

static void mount_directory(const char *path)
{
    char options[128];

    device = open("/dev/fuse", O_RDWR);
    snprintf(options, sizeof options, "fd=%d,rootmode=40000,user_id=0,group_id=0", device);
    check(device >= 0 && mount("pipeline", path, "fuse", MS_RDONLY, options) == 0, path);
}

int main(int argc, char **argv)
{
    const char *hidden = getenv("REMORA_TEST_HIDE_CPU");

    if (argc != 7 || inet_pton(AF_INET, argv[4], &file.server.sin_addr) != 1) {
        fprintf(stderr, "usage: bench_read_pipeline DIRECTORY CACHE SOURCE ADDRESS PORT TARGET\n");
        return 2;
    }
    file.server.sin_family = AF_INET;
    file.server.sin_port = htons((uint16_t)strtoul(argv[5], NULL, 10));
    file.target = argv[6];

    if (hidden != NULL)
        replica_lanes_hide(hidden);
    hash_source(argv[3]);
    create_cache(argv[2]);
    mount_directory(argv[1]);

    start_threads(MOUNT_THREADS - 1, serve);
    serve(NULL);
    return 0;
}
