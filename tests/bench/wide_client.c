/* Writes, reads or looks up files, either with the C client or in a local directory. Standard input has their paths,
 * one per line. The program prints the sum of their sizes.
 *
 *   bench_wide_client write|read|stat SOURCE SOCKET VOLUME
 *   bench_wide_client write|read|stat SOURCE DIRECTORY
 *
 * `write` copies the files from the directory SOURCE, and makes them durable. */
#include <remora/remora.h>

#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define CONNECT_MS 10000
#define PATHS_MAX  100000
#define PUT_MAX    64 /* descriptors of one remora_put */
#define OPEN_AHEAD 30 /* as remora_open_ahead allows */

static char *paths[PATHS_MAX];
static size_t paths_n;
static struct remora *remora; /* NULL: the files are in `directory` */
static struct remora_view view;
static int directory = -1;

static void check_call(int rv)
{
    if (rv != 0)
        errx(1, "%s", remora_error(remora));
}

static int open_local(int parent, const char *path, int flags)
{
    const int fd = openat(parent, path, flags, 0644);

    if (fd < 0)
        err(1, "%s", path);
    return fd;
}

/* Closes `from`, and returns its size. `to` may be -1. */
static uint64_t read_to_end(int from, int to)
{
    static char block[1 << 20];
    uint64_t size = 0;
    ssize_t n;

    while ((n = pread(from, block, sizeof block, (off_t)size)) > 0) {
        if (to >= 0 && write(to, block, (size_t)n) != n)
            err(1, "write");
        size += (uint64_t)n;
    }
    if (n < 0)
        err(1, "read");

    close(from);
    return size;
}

static uint64_t size_of(int parent, const char *path)
{
    struct stat status;

    if (fstatat(parent, path, &status, 0) != 0)
        err(1, "%s", path);
    return (uint64_t)status.st_size;
}

static uint64_t write_local(int source)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < paths_n; i++) {
        const int to = open_local(directory, paths[i], O_WRONLY | O_CREAT);
        bytes += read_to_end(open_local(source, paths[i], O_RDONLY), to);
        close(to);
    }

    if (syncfs(directory) != 0)
        err(1, "syncfs");
    return bytes;
}

static uint64_t write_volume(int source)
{
    struct remora_entry entries[PUT_MAX];
    struct remora_commit commit;
    uint64_t bytes = 0;

    for (size_t first = 0; first < paths_n; first += PUT_MAX) {
        const size_t n = MIN(PUT_MAX, paths_n - first);

        for (size_t i = 0; i < n; i++) {
            char *path = paths[first + i];
            entries[i] = (struct remora_entry){.path = path,
                                               .kind = REMORA_FILE,
                                               .mode = 0644,
                                               .size = size_of(source, path),
                                               .fd = open_local(source, path, O_RDONLY)};
            bytes += entries[i].size;
        }

        check_call(remora_put(remora, &view, entries, n, true /* parents */));
        for (size_t i = 0; i < n; i++)
            close(entries[i].fd);
    }

    check_call(remora_commit(remora, &view, &commit));
    remora_commit_free(&commit);
    return bytes;
}

static uint64_t read_files(void)
{
    uint64_t bytes = 0, size;
    size_t ahead = 0;
    int fd;

    for (size_t i = 0; i < paths_n; i++) {
        if (remora == NULL) {
            fd = open_local(directory, paths[i], O_RDONLY);
        } else {
            while (ahead < MIN(paths_n, i + OPEN_AHEAD))
                remora_open_ahead(remora, &view, paths[ahead++]);
            check_call(remora_open(remora, &view, paths[i], &fd, &size, NULL));
        }
        bytes += read_to_end(fd, -1);
    }
    return bytes;
}

static uint64_t stat_files(void)
{
    struct remora_entry entry;
    uint64_t bytes = 0;

    for (size_t i = 0; i < paths_n; i++) {
        if (remora == NULL) {
            bytes += size_of(directory, paths[i]);
        } else {
            check_call(remora_stat(remora, &view, paths[i], &entry));
            bytes += entry.size;
            remora_entry_free(&entry);
        }
    }
    return bytes;
}

static void read_paths(void)
{
    while (scanf("%m[^\n]\n", &paths[paths_n]) == 1)
        if (++paths_n == PATHS_MAX)
            errx(1, "too many paths");
}

int main(int argc, char **argv)
{
    char *message = NULL;
    uint64_t bytes;

    if (argc != 4 && argc != 5)
        errx(2, "usage: bench_wide_client write|read|stat SOURCE (SOCKET VOLUME | DIRECTORY)");
    read_paths();

    if (argc == 4)
        directory = open_local(AT_FDCWD, argv[3], O_RDONLY | O_DIRECTORY);
    else if (remora_connect(argv[3], CONNECT_MS, &remora, &message) != 0)
        errx(1, "%s", message != NULL ? message : "out of memory");
    else
        check_call(remora_view_open(remora, argv[4], NULL, NULL, 0, &view));

    const int source = open_local(AT_FDCWD, argv[2], O_RDONLY | O_DIRECTORY);
    if (strcmp(argv[1], "read") == 0)
        bytes = read_files();
    else if (strcmp(argv[1], "stat") == 0)
        bytes = stat_files();
    else if (strcmp(argv[1], "write") != 0)
        errx(2, "%s is none of write, read and stat", argv[1]);
    else if (remora == NULL)
        bytes = write_local(source);
    else
        bytes = write_volume(source);

    printf("%" PRIu64 "\n", bytes);
    remora_close(&remora);
    return 0;
}
