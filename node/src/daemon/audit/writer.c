#include "daemon/audit/writer.h"

#include "daemon/audit/segment.h"
#include "platform/process/log.h"
#include "platform/process/loop.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define FILE_SIZE_MIN 4096
#define MAX_SIZE_MIN  ((uint64_t)64 << 10)
#define FILES_MIN     16   /* within the limit, so that there are old files to expire or to archive */
#define NOTES_BYTES   2048 /* of the limit, kept for the two `limit` records */
#define TAIL_BYTES    4096
#define RESUME_BYTES  ((uint64_t)256 << 10) /* With less free space, a new file would fail again at once. */

struct audit_writer {
    struct audit_writer_options options;
    pthread_mutex_t lock; /* for the following */
    struct audit_writer_status status;
    struct replica_buffer lines;
    int directory, file;            /* -1: not open. The directory is locked against other nodes. */
    uint64_t first, size, began_ms; /* of the file */
    uint64_t older_bytes;           /* of the other files */
    uint64_t torn_bytes, reported_failures;
    bool is_recovered, may_expire;
};

/* Recovery */

struct tail {
    struct audit_head head;
    uint64_t size, whole_size; /* whole_size ends at the last newline. */
};

static bool scan_line(void *context, const char *line, size_t n)
{
    struct tail *tail = context;
    (void)audit_line_parse(line, n, &tail->head);
    tail->size += n;
    if (line[n - 1] == '\n')
        tail->whole_size = tail->size;
    return true;
}

/* Reads the whole file only if its end has no record. */
static int scan_tail(const char *directory, uint64_t first, struct tail *ret_tail)
{
    char path[PATH_MAX];
    struct stat status;
    if (stat(audit_segment_path(directory, first, path), &status) == 0 && status.st_size > TAIL_BYTES) {
        *ret_tail = (struct tail){.size = (uint64_t)(status.st_size - TAIL_BYTES)};
        if (audit_segment_read_from(directory, first, ret_tail->size, scan_line, ret_tail) == 0 &&
            ret_tail->head.seq != 0)
            return 0;
    }
    *ret_tail = (struct tail){0};
    return audit_segment_read(directory, first, scan_line, ret_tail);
}

/* The last run may not have synced the file, and the next head will vouch for it. */
static int cut_and_sync(const char *path, const struct tail *tail)
{
    const bool is_torn = tail->whole_size < tail->size;
    const int fd = open(path, (is_torn ? O_WRONLY : O_RDONLY) | O_CLOEXEC | O_NOFOLLOW);
    const int error =
        fd < 0 || (is_torn && ftruncate(fd, (off_t)tail->whole_size) != 0) || fdatasync(fd) != 0 ? errno : 0;
    if (fd >= 0)
        close(fd);
    return error;
}

/* Removes only a torn last line. Any other damage stays, as evidence for the verifier. */
static int recover_segment(struct audit_writer *writer, uint64_t first)
{
    struct tail tail;
    char path[PATH_MAX];
    int error = scan_tail(writer->options.directory, first, &tail);
    audit_segment_path(writer->options.directory, first, path);
    if (error == 0)
        error = cut_and_sync(path, &tail);
    if (error != 0)
        return error;
    writer->torn_bytes += tail.size - tail.whole_size;
    if (tail.whole_size == 0)
        return unlink(path) == 0 ? 0 : errno;
    writer->status.written = tail.head;
    if (tail.head.seq < first) /* The next file needs a new name. */
        writer->status.written.seq = first;
    return 0;
}

static int recover_head(struct audit_writer *writer)
{
    struct audit_segments segments;
    int error = audit_segment_list(writer->options.directory, &segments);
    for (size_t i = segments.n; i > 0 && error == 0 && writer->status.written.seq == 0; i--)
        error = recover_segment(writer, segments.firsts[i - 1]);
    free(segments.firsts);
    writer->is_recovered = error == 0;
    return error;
}

/* Files. The lock is held. */

static void close_descriptor(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

static bool is_at(int fd, const char *path)
{
    struct stat opened, named;
    return fd >= 0 && fstat(fd, &opened) == 0 && stat(path, &named) == 0 && opened.st_ino == named.st_ino &&
           opened.st_dev == named.st_dev;
}

static int lock_directory(struct audit_writer *writer)
{
    const char *path = writer->options.directory;
    if (!is_at(writer->directory, path)) {
        close_descriptor(&writer->directory);
        if (mkdir(path, 0750) != 0 && errno != EEXIST)
            return errno;
        writer->directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    }
    return writer->directory < 0 || flock(writer->directory, LOCK_EX | LOCK_NB) != 0 ? errno : 0;
}

/* Leaves no partial line behind. */
static int write_lines(struct audit_writer *writer)
{
    for (size_t done = 0; done < writer->lines.size;) {
        const ssize_t n =
            TEMP_FAILURE_RETRY(write(writer->file, writer->lines.data + done, writer->lines.size - done));
        if (n < 0) {
            const int error = errno;
            return done > 0 && ftruncate(writer->file, (off_t)writer->size) != 0 ? errno : error;
        }
        done += (size_t)n;
    }
    return 0;
}

static bool fits_limit(const struct audit_writer *writer, uint64_t bytes)
{
    return writer->options.max_size == 0 ||
           writer->older_bytes + writer->size + bytes <= writer->options.max_size;
}

static int write_within(struct audit_writer *writer, const struct replica_buffer *records,
                        uint64_t kept_bytes)
{
    struct audit_head head = writer->status.written;
    const uint64_t time_ms = node_wall_ms();
    int error;
    if (records->failed)
        return ENOMEM;
    replica_buffer_clear(&writer->lines);
    for (const uint8_t *at = records->data, *end; at < records->data + records->size; at = end + 1) {
        end = rawmemchr(at, '\n');
        audit_line_seal(&writer->lines, &head, time_ms, at, (size_t)(end - at));
    }
    error = writer->lines.failed                                   ? ENOMEM
            : !fits_limit(writer, writer->lines.size + kept_bytes) ? AUDIT_AT_LIMIT
                                                                   : write_lines(writer);
    if (error != 0)
        return error;
    writer->size += writer->lines.size;
    writer->status.bytes += writer->lines.size;
    writer->status.records += head.seq - writer->status.written.seq;
    writer->status.written = head;
    return 0;
}

static int write_records(struct audit_writer *writer, const struct replica_buffer *records)
{
    return write_within(writer, records, NOTES_BYTES);
}

/* Shows in the log itself where recording ended, and at a stop how many records were refused since. */
static void write_limit_note(struct audit_writer *writer)
{
    struct replica_buffer fields = {0};
    if (writer->file < 0)
        return;
    audit_line_string(&fields, "node", writer->options.node);
    audit_line_string(&fields, "route", "node");
    audit_line_string(&fields, "event", "limit");
    if (writer->status.failures > writer->reported_failures)
        audit_line_number(&fields, "unwritten", writer->status.failures - writer->reported_failures);
    replica_buffer_append(&fields, "\n", 1);
    (void)write_within(writer, &fields, 0);
    replica_buffer_close(&fields);
}

static int write_begin(struct audit_writer *writer, const char *reason)
{
    struct replica_buffer fields = {0};
    int error;
    audit_line_string(&fields, "node", writer->options.node);
    audit_line_string(&fields, "route", "node");
    audit_line_string(&fields, "event", "begin");
    audit_line_string(&fields, "reason", reason);
    audit_line_id(&fields, "store", &writer->options.store);
    audit_line_hex(&fields, "previous", writer->status.written.hash, REPLICA_HASH_SIZE);
    if (writer->torn_bytes > 0)
        audit_line_number(&fields, "torn_bytes", writer->torn_bytes);
    if (writer->status.failures > writer->reported_failures)
        audit_line_number(&fields, "unwritten", writer->status.failures - writer->reported_failures);
    replica_buffer_append(&fields, "\n", 1);
    error = write_records(writer, &fields);
    replica_buffer_close(&fields);
    return error;
}

static int create_segment(struct audit_writer *writer, const char *reason)
{
    char path[PATH_MAX];
    int error;
    writer->first = writer->status.written.seq + 1;
    writer->size = 0;
    writer->began_ms = node_wall_ms();
    error = audit_segment_measure(writer->options.directory, writer->first, &writer->older_bytes);
    if (error != 0)
        return error;
    writer->file = open(audit_segment_path(writer->options.directory, writer->first, path),
                        O_WRONLY | O_APPEND | O_CREAT | O_EXCL | O_CLOEXEC, 0640);
    if (writer->file < 0)
        return errno;
    error = fsync(writer->directory) == 0 ? write_begin(writer, reason) : errno;
    if (error != 0) {
        close_descriptor(&writer->file);
        unlink(path);
        return error;
    }
    writer->torn_bytes = 0;
    writer->reported_failures = writer->status.failures;
    writer->may_expire = writer->options.keep_days > 0;
    return 0;
}

static void set_error(struct audit_writer *writer, int error)
{
    if (error != 0 && writer->status.error == 0)
        node_log(NODE_LOG_ERROR, "audit_failed",
                 "directory=\"%s\" text=\"access to audited volumes fails until the audit log can be "
                 "written: %s\"",
                 writer->options.directory, audit_writer_error_text(error));
    if (error == 0 && writer->status.error != 0)
        node_log(NODE_LOG_INFO, "audit_resumed", "directory=\"%s\"", writer->options.directory);
    writer->status.error = error;
}

/* The old file is synced first, so that a power failure can only cut the end of the chain. */
static void rotate(struct audit_writer *writer, const char *reason)
{
    int error = writer->file >= 0 && fdatasync(writer->file) != 0 ? errno : 0;
    close_descriptor(&writer->file);
    if (error == 0)
        error = lock_directory(writer);
    if (error == 0 && !writer->is_recovered)
        error = recover_head(writer);
    set_error(writer, error != 0 ? error : create_segment(writer, reason));
}

static bool has_space(const char *directory)
{
    struct statvfs disk;
    return statvfs(directory, &disk) != 0 || disk.f_blocks == 0 ||
           (uint64_t)disk.f_bavail * disk.f_frsize >= RESUME_BYTES;
}

/* Returns whether another program has removed the open file or changed its size, and reports that. */
static bool notice_tampering(struct audit_writer *writer)
{
    char path[PATH_MAX];
    if (is_at(writer->file, audit_segment_path(writer->options.directory, writer->first, path)) &&
        lseek(writer->file, 0, SEEK_END) == (off_t)writer->size)
        return false;
    writer->status.was_tampered = true;
    node_log(
        NODE_LOG_ERROR, "audit_tampered",
        "file=\"%s\" text=\"another program has removed or changed this file; run `remora audit --verify`\"",
        path);
    return true;
}

static void check_size(struct audit_writer *writer)
{
    const uint64_t size = writer->older_bytes + writer->size, limit = writer->options.max_size;
    const bool is_near = limit > 0 && size >= limit / 100 * AUDIT_WARNING_PERCENT;
    if (is_near && !writer->status.is_near_limit)
        node_log(NODE_LOG_WARNING, "audit_near_limit",
                 "directory=\"%s\" size=%llu limit=%llu text=\"at --audit-max-size, access to audited "
                 "volumes will fail; %s\"",
                 writer->options.directory, (unsigned long long)size, (unsigned long long)limit,
                 audit_writer_remedy(AUDIT_AT_LIMIT));
    writer->status.is_near_limit = is_near;
}

/* Files may have expired or been archived. Releases the lock in between. */
static void measure_older(struct audit_writer *writer)
{
    const uint64_t first = writer->first;
    uint64_t bytes;
    pthread_mutex_unlock(&writer->lock);
    const int error = audit_segment_measure(writer->options.directory, first, &bytes);
    pthread_mutex_lock(&writer->lock);
    if (error == 0 && first == writer->first)
        writer->older_bytes = bytes;
}

/* Right before the limit, the open file is kept for the `limit` records. */
static bool may_rotate(const struct audit_writer *writer)
{
    return fits_limit(writer, 2 * NOTES_BYTES);
}

static bool can_resume(const struct audit_writer *writer)
{
    return has_space(writer->options.directory) &&
           (writer->status.error != AUDIT_AT_LIMIT ||
            fits_limit(writer, NOTES_BYTES + writer->options.file_size / 4));
}

static void rotate_if_due(struct audit_writer *writer)
{
    if (writer->status.error != 0 && can_resume(writer))
        rotate(writer, "resumed");
    else if (writer->status.error != 0 || writer->file < 0)
        return;
    else if (notice_tampering(writer))
        rotate(writer, "tampered");
    else if (may_rotate(writer) &&
             (writer->size >= writer->options.file_size || node_wall_ms() >= writer->began_ms + AUDIT_DAY_MS))
        rotate(writer, "rotated");
}

/* A file expires by the first record of the next one, which stays and proves its age to the verifier. */
static void expire_segments(const struct audit_writer_options *options)
{
    struct audit_segments segments;
    struct audit_begin next;
    char path[PATH_MAX];
    (void)audit_segment_list(options->directory, &segments);
    for (size_t i = 1; i < segments.n; i++)
        if (!audit_segment_read_begin(options->directory, segments.firsts[i], &next) ||
            next.time_ms + options->keep_days * AUDIT_DAY_MS > node_wall_ms() ||
            unlink(audit_segment_path(options->directory, segments.firsts[i - 1], path)) != 0)
            break;
    free(segments.firsts);
}

/* Releases the lock while the disk works. */
static void sync_segment(struct audit_writer *writer)
{
    const struct audit_head head = writer->status.written;
    const int fd = writer->file >= 0 && head.seq > writer->status.synced.seq
                       ? fcntl(writer->file, F_DUPFD_CLOEXEC, 0)
                       : -1;
    int error;
    if (fd < 0)
        return;
    pthread_mutex_unlock(&writer->lock);
    error = fdatasync(fd) == 0 ? 0 : errno;
    close(fd);
    pthread_mutex_lock(&writer->lock);
    if (error != 0)
        set_error(writer, error);
    else if (head.seq > writer->status.synced.seq)
        writer->status.synced = head;
}

/* The interface */

void audit_writer_maintain(struct audit_writer *writer)
{
    bool expires;
    pthread_mutex_lock(&writer->lock);
    sync_segment(writer); /* This leaves little for a rotation to sync under the lock. */
    const bool is_full = writer->status.error == ENOSPC || writer->status.error == AUDIT_AT_LIMIT;
    if (is_full || writer->status.is_near_limit)
        measure_older(writer);
    rotate_if_due(writer);
    check_size(writer);
    expires = writer->may_expire || (is_full && writer->options.keep_days > 0);
    writer->may_expire = false;
    pthread_mutex_unlock(&writer->lock);
    if (!expires)
        return;
    expire_segments(&writer->options);
    pthread_mutex_lock(&writer->lock);
    measure_older(writer);
    pthread_mutex_unlock(&writer->lock);
}

int audit_writer_append(struct audit_writer *writer, const struct replica_buffer *records)
{
    int error;
    pthread_mutex_lock(&writer->lock);
    /* audit_writer_maintain rotates, unless the file fills too quickly for that. */
    if (writer->status.error == 0 &&
        (writer->file < 0 || (writer->size / 2 >= writer->options.file_size && may_rotate(writer))))
        rotate(writer, writer->file < 0 ? "started" : "rotated");
    if (writer->status.error == 0) {
        set_error(writer, write_records(writer, records));
        if (writer->status.error == AUDIT_AT_LIMIT)
            write_limit_note(writer);
    }
    check_size(writer);
    error = writer->status.error;
    writer->status.failures += error != 0;
    pthread_mutex_unlock(&writer->lock);
    return error;
}

struct audit_writer_status audit_writer_status(struct audit_writer *writer)
{
    struct audit_writer_status status;
    pthread_mutex_lock(&writer->lock);
    status = writer->status;
    status.size = writer->older_bytes + writer->size;
    status.max_size = writer->options.max_size;
    pthread_mutex_unlock(&writer->lock);
    return status;
}

const char *audit_writer_error_text(int error)
{
    return error == EWOULDBLOCK      ? "another node uses that directory"
           : error == AUDIT_AT_LIMIT ? "it has reached --audit-max-size"
                                     : strerror(error);
}

const char *audit_writer_remedy(int error)
{
    return error == AUDIT_AT_LIMIT ? "raise that limit, set --audit-keep, or archive the oldest files"
           : error == ENOSPC || error == EDQUOT ? "free space on that disk, and try again"
                                                : "repair that directory, or set --audit-dir";
}

struct audit_writer *audit_writer_new(const struct audit_writer_options *options)
{
    struct audit_writer *writer = calloc(1, sizeof *writer);
    if (writer == NULL)
        return NULL;
    writer->options = *options;
    if (options->file_size < FILE_SIZE_MIN)
        writer->options.file_size = options->file_size == 0 ? UINT64_MAX : FILE_SIZE_MIN;
    if (options->max_size > 0) {
        writer->options.max_size = options->max_size < MAX_SIZE_MIN ? MAX_SIZE_MIN : options->max_size;
        if (writer->options.file_size > writer->options.max_size / FILES_MIN)
            writer->options.file_size = writer->options.max_size / FILES_MIN;
    }
    writer->directory = writer->file = -1;
    pthread_mutex_init(&writer->lock, NULL);
    return writer;
}

void audit_writer_destroy(struct audit_writer **writer)
{
    struct audit_writer *gone = *writer;
    if (gone == NULL)
        return;
    pthread_mutex_lock(&gone->lock);
    if (gone->status.error == AUDIT_AT_LIMIT)
        write_limit_note(gone);
    sync_segment(gone);
    pthread_mutex_unlock(&gone->lock);
    close_descriptor(&gone->file);
    close_descriptor(&gone->directory);
    replica_buffer_close(&gone->lines);
    pthread_mutex_destroy(&gone->lock);
    free(gone);
    *writer = NULL;
}
