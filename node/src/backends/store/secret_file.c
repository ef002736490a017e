#include "backends/store/secret_file.h"

#include "platform/process/complain.h"
#include "platform/process/text.h"
#include "replica/error.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int check_mode(const char *path, const struct stat *stat, char **ret_message)
{
    if (!S_ISREG(stat->st_mode))
        return node_complain(REPLICA_E_MALFORMED, ret_message, "key: \"%s\" is not a file", path);
    if ((stat->st_mode & S_IRWXO) != 0)
        return node_complain(
            REPLICA_E_DENIED, ret_message,
            "key: every user on this machine can access \"%s\" (mode %04o); run: chmod o= \"%s\"", path,
            (unsigned)stat->st_mode & 07777u, path);
    if (stat->st_size > NODE_SECRET_FILE_MAX)
        return node_complain(REPLICA_E_MALFORMED, ret_message, "key: \"%s\" is too large to be a key file",
                             path);
    return 0;
}

/* The whole file into text, NUL-terminated. Symbolic links are followed: Kubernetes mounts secrets through
 * them. */
static int read_file(const char *path, char text[NODE_SECRET_FILE_MAX + 1], size_t *ret_n, char **ret_message)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK), code;
    struct stat stat;
    size_t n = 0;
    ssize_t got = 1;
    if (fd < 0)
        return node_complain(errno == EACCES ? REPLICA_E_DENIED : REPLICA_E_NOTFOUND, ret_message,
                             "key: cannot open \"%s\": %s", path, strerror(errno));
    code = fstat(fd, &stat) != 0 ? node_complain(REPLICA_E_MALFORMED, ret_message,
                                                 "key: cannot stat \"%s\": %s", path, strerror(errno))
                                 : check_mode(path, &stat, ret_message);
    while (code == 0 && got > 0 && n < NODE_SECRET_FILE_MAX) {
        got = read(fd, text + n, NODE_SECRET_FILE_MAX - n);
        if (got < 0)
            code = node_complain(REPLICA_E_MALFORMED, ret_message, "key: cannot read \"%s\": %s", path,
                                 strerror(errno));
        else
            n += (size_t)got;
    }
    close(fd);
    text[n] = '\0';
    *ret_n = n;
    return code;
}

static int parse_lines(const char *path, char *text, const struct node_secret_parser *parser,
                       char **ret_message)
{
    size_t secrets = 0;
    char *line;
    for (unsigned number = 1; (line = node_text_next_line(&text)) != NULL; number++) {
        const char *reason = NULL;
        int code;
        line[strcspn(line, "#;")] = '\0'; /* Neither occurs in a key. */
        line = node_text_unquote(node_text_trim(line));
        if (line[0] == '\0')
            continue;
        if (secrets++ == parser->secrets_max)
            return node_complain(REPLICA_E_MALFORMED, ret_message, "key: \"%s\", line %u: more than %zu keys",
                                 path, number, parser->secrets_max);
        code = parser->parse(parser->context, line, &reason);
        if (code != 0)
            return node_complain(code, ret_message, "key: \"%s\", line %u: %s", path, number,
                                 reason != NULL ? reason : replica_error_text(code));
    }
    if (secrets == 0)
        return node_complain(REPLICA_E_MALFORMED, ret_message, "key: \"%s\" holds no key (`%s` creates one)",
                             path, parser->command);
    return 0;
}

int node_secret_file_parse(const char *name, char *text, size_t n, const struct node_secret_parser *parser,
                           char **ret_message)
{
    const char *problem = node_text_check(text, n);
    if (problem != NULL)
        return node_complain(REPLICA_E_MALFORMED, ret_message, "key: \"%s\" %s", name, problem);
    return parse_lines(name, text, parser, ret_message);
}

int node_secret_file_read(const char *path, const struct node_secret_parser *parser, char **ret_message)
{
    char *text = malloc(NODE_SECRET_FILE_MAX + 1);
    size_t n = 0;
    int code = text == NULL ? REPLICA_E_NOMEM : read_file(path, text, &n, ret_message);
    if (code == 0)
        code = node_secret_file_parse(path, text, n, parser, ret_message);
    if (text != NULL)
        sodium_memzero(text, NODE_SECRET_FILE_MAX + 1);
    free(text);
    return code;
}

static int sync_directory(const char *path)
{
    char *copy = strdup(path);
    int fd, rc;
    if (copy == NULL)
        return -1;
    fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    free(copy);
    if (fd < 0)
        return -1;
    rc = fsync(fd);
    close(fd);
    return rc;
}

static int write_all(int fd, const uint8_t *data, size_t n)
{
    while (n > 0) {
        ssize_t written = write(fd, data, n);
        if (written < 0 && errno != EINTR)
            return -1;
        if (written > 0) {
            data += written;
            n -= (size_t)written;
        }
    }
    return fsync(fd);
}

int node_secret_file_create(const char *path, const void *text, size_t n, char **ret_message)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool failed;
    if (fd < 0 && errno == EEXIST)
        return node_complain(REPLICA_E_EXISTS, ret_message,
                             "key: \"%s\" already exists; choose another name, or remove it first", path);
    if (fd < 0)
        return node_complain(REPLICA_E_IO, ret_message, "key: cannot write \"%s\": %s", path,
                             strerror(errno));
    failed = write_all(fd, text, n) != 0;
    failed |= close(fd) != 0;
    if (!failed && sync_directory(path) == 0)
        return 0;
    node_complain(REPLICA_E_IO, ret_message, "key: cannot write \"%s\": %s", path, strerror(errno));
    unlink(path); /* we have just made it, and half a key is of no use */
    return REPLICA_E_IO;
}
