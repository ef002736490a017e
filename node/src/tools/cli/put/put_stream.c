/* Bytes that come without a name, a length or a mode: standard input, a pipe, the output of a command. Their
 * end is all that tells that they are whole, so an interrupt counts whenever it comes before the commit. */
#include "client/clock.h"
#include "tools/cli/files/make.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/path.h"
#include "tools/cli/put/producer.h"
#include "tools/cli/put/put.h"
#include "tools/cli/put/put_plan.h"
#include "tools/cli/put/source.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define PIECE ((size_t)1 << 20) /* bytes a call, as the API gives at most */
/* Ctrl-C ends whoever writes into the pipe, too: its end may be read a moment before our own signal comes. */
#define SIGNAL_MS 5

struct stream {
    struct cli *cli;
    const char *name; /* for messages: where the bytes come from */
    int fd;
    char path[REPLICA_PATH_MAX + 1]; /* where they go */
};

static int read_piece(const struct stream *stream, uint8_t *data, size_t *ret_n)
{
    size_t done = 0;
    while (done < PIECE) {
        ssize_t n = read(stream->fd, data + done, PIECE - done);
        if (n < 0 && errno != EINTR)
            return cli_fail(CLI_FAILED, "%s: %s", stream->name, strerror(errno));
        if (n == 0)
            poll(NULL, 0, SIGNAL_MS);
        if (cli_interrupted())
            return cli_fail(CLI_INTERRUPTED, "interrupted; nothing was put");
        if (n == 0)
            break;
        done += n > 0 ? (size_t)n : 0;
    }
    *ret_n = done;
    return 0;
}

static struct remora_entry new_entry(struct stream *stream)
{
    return (struct remora_entry){.path = stream->path,
                                 .kind = REMORA_FILE,
                                 .mode = cli_make_mode(0666),
                                 .uid = geteuid(),
                                 .gid = getegid(),
                                 .mtime_ns = client_clock_wall_ns(),
                                 .fd = -1};
}

/* A stream of one short piece is put whole. A longer one is written into an empty file: a put of its first piece would be
 * a complete content, which the node sends to the voters although no commit will reference it. */
static int send_piece(struct stream *stream, uint64_t offset, const uint8_t *data, size_t n)
{
    struct cli *cli = stream->cli;
    struct remora_entry entry = new_entry(stream);
    int error = 0;
    entry.size = n < PIECE ? n : 0;
    entry.data = data;
    if (offset == 0)
        error = remora_put(cli->remora, &cli->view, &entry, 1, true);
    if (error == 0 && (offset > 0 || n == PIECE))
        error = remora_write(cli->remora, &cli->view, stream->path, offset, data, n, false);
    return error == 0 ? 0 : cli_call_fail(cli, error, stream->path);
}

static int fail_changed(const struct stream *stream)
{
    return cli_fail(CLI_BUSY, "%s: the file changed while it was being read; nothing was put", stream->name);
}

static int send_pieces(struct stream *stream, struct cli_count *ret_count)
{
    uint8_t *data = malloc(PIECE);
    uint64_t offset = 0;
    size_t n = PIECE;
    struct stat before, after;
    const bool is_file = fstat(stream->fd, &before) == 0 && S_ISREG(before.st_mode);
    int code = data == NULL ? cli_no_memory() : 0;
    while (code == 0 && n == PIECE) {
        code = read_piece(stream, data, &n);
        if (code == 0 && (n > 0 || offset == 0))
            code = send_piece(stream, offset, data, n);
        offset += n;
    }
    free(data);
    if (code == 0 && is_file && fstat(stream->fd, &after) == 0 && cli_source_changed(&before, &after))
        code = fail_changed(stream);
    cli_count_file(ret_count, offset);
    return code;
}

/* The node reads the file itself. It thus refuses one that is too large before it stores anything, and skips holes. */
static int send_file(struct stream *stream, uint64_t size, struct cli_count *ret_count)
{
    struct remora_entry entry = new_entry(stream);
    entry.size = size;
    entry.fd = stream->fd;

    const int error = remora_put(stream->cli->remora, &stream->cli->view, &entry, 1, true);
    if (error == REPLICA_E_BUSY)
        return fail_changed(stream);
    if (error != 0)
        return cli_call_fail(stream->cli, error, stream->path);

    (void)lseek(stream->fd, 0, SEEK_END); /* The next program that has this input must find it consumed. */
    cli_count_file(ret_count, size);
    return 0;
}

static int send_all(struct stream *stream, struct cli_count *ret_count)
{
    struct stat status;

    /* The files of /proc and /sys look regular, but report a small size that is not their length. */
    const bool is_large_file =
        fstat(stream->fd, &status) == 0 && S_ISREG(status.st_mode) && (uint64_t)status.st_size > PIECE;
    if (is_large_file && lseek(stream->fd, 0, SEEK_CUR) == 0)
        return send_file(stream, (uint64_t)status.st_size, ret_count);
    return send_pieces(stream, ret_count);
}

/* Opens the view, in which nothing may be in the way. */
static int begin_stream(struct stream *stream, struct cli *cli, const char *name,
                        const struct cli_path *remote)
{
    struct remora_entry there;
    bool exists = false;
    int code;
    *stream = (struct stream){.cli = cli, .name = name, .fd = -1};
    memcpy(stream->path, remote->text, remote->size + 1);
    if (remote->slash || remote->size == 0)
        return cli_fail(CLI_REFUSED, "%s has no name: specify a file name in the volume", name);
    code = cli_connect_view(cli, cli->args.words[0], 0);
    if (code == 0)
        code = cli_entry_exists(cli, stream->path, &exists, &there);
    if (code == 0 && exists) {
        code = cli_put_plan_conflict(cli, stream->path, false, &there);
        remora_entry_free(&there);
    }
    return code == 0 ? cli_make_parents(cli, stream->path) : code;
}

static int finish_stream(struct stream *stream, const struct cli_count *count)
{
    char what[CLI_MESSAGE_MAX];
    snprintf(what, sizeof what, "put %.200s:", stream->name);
    return cli_commit(stream->cli, what, count);
}

/* A descriptor */

/* Where a descriptor that has no file of its own in any directory is found by name: /dev/stdin, and what
 * a shell makes of <(command). */
static bool names_descriptor(const char *local)
{
    return strcmp(local, "/dev/stdin") == 0 || strncmp(local, "/dev/fd/", 8) == 0 ||
           strncmp(local, "/proc/self/fd/", 14) == 0;
}

/* One that stands for a file or a directory is put as that. */
bool cli_put_is_stream(const char *local)
{
    struct stat info;
    char *path;
    if (strcmp(local, "-") == 0)
        return true;
    if (!names_descriptor(local) || stat(local, &info) != 0 || S_ISDIR(info.st_mode))
        return false;
    path = realpath(local, NULL); /* none: it was removed, as the shell does with its here-documents */
    free(path);
    return path == NULL || !S_ISREG(info.st_mode);
}

/* Whoever opens its path anew reads it from the beginning; but a socket cannot be opened. */
static int open_descriptor(const char *path)
{
    const char *last = cli_path_last(path);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0 || errno != ENXIO)
        return fd;
    return fcntl(strcmp(last, "stdin") == 0 ? STDIN_FILENO : atoi(last), F_DUPFD_CLOEXEC, 0);
}

int cli_put_stream(struct cli *cli, const char *local, const struct cli_path *remote)
{
    bool standard = strcmp(local, "-") == 0;
    struct cli_count count = {0};
    struct stream stream;
    int code = begin_stream(&stream, cli, standard ? "standard input" : local, remote);
    if (code != 0)
        return code;
    stream.fd = standard ? STDIN_FILENO : open_descriptor(local);
    if (stream.fd < 0)
        return cli_fail(CLI_FAILED, "%s: %s", local, strerror(errno));
    code = send_all(&stream, &count);
    if (!standard)
        close(stream.fd);
    return code == 0 ? finish_stream(&stream, &count) : code;
}

/* A command */

int cli_put_stream_output(struct cli *cli, const char *const command[], const struct cli_path *remote)
{
    struct cli_producer producer = {.output = -1};
    struct cli_count count = {0};
    struct stream stream;
    int code = begin_stream(&stream, cli, command[0], remote);
    if (code == 0)
        code = cli_producer_start(command, &producer);
    if (code == 0) {
        stream.fd = producer.output;
        code = send_all(&stream, &count);
    }
    if (code == 0)
        code = cli_producer_wait(&producer);
    cli_producer_close(&producer);
    return code == 0 ? finish_stream(&stream, &count) : code;
}
