/* The least that a FUSE server must do for small files, as the baseline for a read-only mount.
 *
 *   bench_minimal_fuse DIRECTORY THREADS
 *
 * Each number is the name of a file with 4 KiB of zeros. The kernel caches everything, but sends each open and release. The
 * program needs root, and ends when the directory is unmounted. */
#include "fs/mountd/wire.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define FILE_SIZE 4096
#define VALID_S   86400

static int device;

static void reply(const struct fuse_in_header *request, int error, void *body, size_t n)
{
    struct fuse_out_header header = {(uint32_t)(sizeof header + n), -error, request->unique};
    if (writev(device, (struct iovec[]){{&header, sizeof header}, {body, n}}, 2) < 0 && errno != ENOENT)
        perror("writev");
}
#define REPLY(request, type, ...) reply(request, 0, &(type){__VA_ARGS__}, sizeof(type))

static struct fuse_attr attributes_of(uint64_t id)
{
    return (struct fuse_attr){
        .ino = id, .size = FILE_SIZE, .mode = (id == FUSE_ROOT_ID ? S_IFDIR : S_IFREG) | 0555, .nlink = 1};
}

static void answer(const struct fuse_in_header *request)
{
    static char zeros[FILE_SIZE];
    uint64_t id = request->nodeid;
    switch (request->opcode) {
    case FUSE_INIT:
        REPLY(request, struct wire_init_reply, .major = 7, .minor = 31, .max_write = FILE_SIZE,
              .max_background = 64);
        break;
    case FUSE_LOOKUP:
        id = FUSE_ROOT_ID + 1 + strtoull((const char *)(request + 1), NULL, 10);
        REPLY(request, struct fuse_entry_out, .nodeid = id, .entry_valid = VALID_S, .attr_valid = VALID_S,
              .attr = attributes_of(id));
        break;
    case FUSE_GETATTR:
        REPLY(request, struct fuse_attr_out, .attr_valid = VALID_S, .attr = attributes_of(id));
        break;
    case FUSE_OPEN:
        REPLY(request, struct wire_open_reply, .open_flags = FOPEN_KEEP_CACHE | WIRE_OPEN_NOFLUSH);
        break;
    case FUSE_READ:
        reply(request, 0, zeros, sizeof zeros);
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

int main(int argc, char **argv)
{
    char options[128];
    pthread_t thread;
    if (argc != 3) {
        fprintf(stderr, "usage: bench_minimal_fuse DIRECTORY THREADS\n");
        return 2;
    }
    device = open("/dev/fuse", O_RDWR);
    snprintf(options, sizeof options, "fd=%d,rootmode=40000,user_id=0,group_id=0,default_permissions",
             device);
    if (device < 0 || mount("minimal", argv[1], "fuse", MS_RDONLY, options) != 0) {
        perror(argv[1]);
        return 1;
    }
    for (unsigned long i = 1; i < strtoul(argv[2], NULL, 10); i++)
        if (pthread_create(&thread, NULL, serve, NULL) != 0)
            return 1;
    serve(NULL);
    return 0;
}
