#include "daemon/audit/segment.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define PREFIX    "audit-"
#define DIGITS    16
#define SUFFIX    ".jsonl"
#define READ_SIZE ((size_t)64 << 10)

const char *audit_segment_path(const char *directory, uint64_t first, char ret_path[PATH_MAX])
{
    snprintf(ret_path, PATH_MAX, "%s/" PREFIX "%0*" PRIu64 SUFFIX, directory, DIGITS, first);
    return ret_path;
}

static int is_segment(const struct dirent *entry)
{
    const char *number = entry->d_name + strlen(PREFIX);
    return strncmp(entry->d_name, PREFIX, strlen(PREFIX)) == 0 && strspn(number, "0123456789") == DIGITS &&
           strcmp(number + DIGITS, SUFFIX) == 0;
}

int audit_segment_list(const char *directory, struct audit_segments *ret_segments)
{
    struct dirent **entries;
    const int n = scandir(directory, &entries, is_segment, alphasort);
    *ret_segments = (struct audit_segments){0};
    if (n < 0)
        return errno == ENOENT ? 0 : errno;
    ret_segments->firsts = calloc((size_t)n + 1, sizeof *ret_segments->firsts);
    for (int i = 0; i < n; i++) {
        if (ret_segments->firsts != NULL)
            ret_segments->firsts[ret_segments->n++] = strtoull(entries[i]->d_name + strlen(PREFIX), NULL, 10);
        free(entries[i]);
    }
    free(entries);
    return ret_segments->firsts == NULL ? ENOMEM : 0;
}

int audit_segment_measure(const char *directory, uint64_t end, uint64_t *ret_bytes)
{
    struct audit_segments segments;
    char path[PATH_MAX];
    struct stat status;
    const int error = audit_segment_list(directory, &segments);
    if (error != 0)
        return error;
    *ret_bytes = 0;
    for (size_t i = 0; i < segments.n && segments.firsts[i] < end; i++)
        if (stat(audit_segment_path(directory, segments.firsts[i], path), &status) == 0)
            *ret_bytes += (uint64_t)status.st_size;
    free(segments.firsts);
    return 0;
}

static int visit_lines(int fd, char *buffer, audit_segment_visit_fn visit, void *context)
{
    for (size_t size = 0;;) {
        const ssize_t got = TEMP_FAILURE_RETRY(read(fd, buffer + size, READ_SIZE));
        const char *line = buffer, *end;
        if (got < 0)
            return errno;
        for (size += (size_t)got; (end = memchr(line, '\n', size)) != NULL; line = end + 1) {
            size -= (size_t)(end + 1 - line);
            if (!visit(context, line, (size_t)(end + 1 - line)))
                return 0;
        }
        if (got > 0 && size < AUDIT_LINE_MAX)
            memmove(buffer, line, size);
        else if (size == 0 || !visit(context, line, size) || got == 0)
            return 0;
        else
            size = 0;
    }
}

int audit_segment_read(const char *directory, uint64_t first, audit_segment_visit_fn visit, void *context)
{
    return audit_segment_read_from(directory, first, 0, visit, context);
}

int audit_segment_read_from(const char *directory, uint64_t first, uint64_t offset,
                            audit_segment_visit_fn visit, void *context)
{
    char path[PATH_MAX], *buffer;
    const int fd = open(audit_segment_path(directory, first, path), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    int error;
    if (fd < 0)
        return errno;
    buffer = malloc(AUDIT_LINE_MAX + READ_SIZE);
    error = buffer == NULL || lseek(fd, (off_t)offset, SEEK_SET) < 0
                ? errno
                : visit_lines(fd, buffer, visit, context);
    free(buffer);
    close(fd);
    return error;
}

static bool take_begin(void *begin, const char *line, size_t n)
{
    (void)audit_line_parse_begin(line, n, begin);
    return false;
}

bool audit_segment_read_begin(const char *directory, uint64_t first, struct audit_begin *ret_begin)
{
    *ret_begin = (struct audit_begin){0};
    return audit_segment_read(directory, first, take_begin, ret_begin) == 0 &&
           !replica_id_is_zero(&ret_begin->store);
}
