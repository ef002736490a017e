#include "tools/cli/put/put_batch.h"

#include "tools/cli/get/copy.h"
#include "tools/cli/paths/path.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define ENTRY_OVERHEAD 256 /* keys and numbers of one entry in a message */

void cli_put_batch_init(struct cli_batch *batch, struct cli *cli, const struct cli_source *source,
                        const char *target, const struct cli_put_limits *limits)
{
    memset(batch, 0, sizeof *batch);
    batch->cli = cli;
    batch->source = source;
    batch->target = target;
    batch->limits = limits;
    batch->fds_max = cli_batch_descriptors(CLI_BATCH_FDS);
    batch->load = &batch->loads[0];
}

static void clear_slot(struct cli_load *load, size_t i)
{
    struct cli_batch_slot *slot = &load->slots[i];
    load->entries[i].data = NULL; /* the slot's */
    cli_source_entry_free(&load->entries[i]);
    free(slot->path);
    free(slot->data);
    if (slot->fd >= 0)
        close(slot->fd);
    *slot = (struct cli_batch_slot){.fd = -1};
}

static void clear(struct cli_load *load)
{
    for (size_t i = 0; i < load->n; i++)
        clear_slot(load, i);
    load->n = load->fds = load->bytes = 0;
    load->file_bytes = 0;
}

void cli_put_batch_close(struct cli_batch *batch)
{
    clear(&batch->loads[0]);
    clear(&batch->loads[1]);
}

/* Reads the whole of a small file. 1: it is not as long as it was a moment ago. -1: errno. */
static int read_small(int fd, uint8_t *data, size_t size)
{
    size_t done = 0;
    while (done <= size) { /* one byte more than there should be */
        ssize_t n = pread(fd, data + done, size + 1 - done, (off_t)done);
        if (n < 0 && errno == EINTR && !cli_interrupted())
            continue;
        if (n < 0)
            return -1;
        if (n == 0)
            break;
        done += (size_t)n;
    }
    return done == size ? 0 : 1;
}

/* A program that writes through a memory map leaves no trace in the file's times. So the file is read twice: if it is the same
 * both times, nobody wrote to it in between. Results as read_small. */
static int read_twice(int fd, uint8_t *data, size_t size)
{
    uint8_t again[CLI_BATCH_INLINE + 1];
    int code = read_small(fd, data, size);
    if (code == 0)
        code = read_small(fd, again, size);
    return code != 0 ? code : memcmp(data, again, size) != 0;
}

/* Whether the kernel makes up the file while it is read, as in /proc: it has no blocks, and does not end where its size says.
 * More than a byte is asked for, since some of them can only be read in whole records. */
static bool is_made_up(int fd, const struct stat *info)
{
    uint8_t bytes[64];
    if (info->st_blocks > 0)
        return false;
    return pread(fd, bytes, sizeof bytes, info->st_size) > 0 ||
           (info->st_size > 0 && pread(fd, bytes, 1, info->st_size - 1) == 0);
}

/* Into a file without a name. The same results as open_bytes. */
static int read_to_end(int from, int to, uint64_t *ret_size)
{
    uint8_t bytes[CLI_BATCH_INLINE];
    uint64_t size = 0;
    ssize_t n;
    while ((n = read(from, bytes, sizeof bytes)) > 0) {
        if (cli_copy_write(to, bytes, (size_t)n, size) != 0)
            return -1;
        size += (size_t)n;
        errno = EFBIG;
        if (size > CLI_BATCH_MADE_UP)
            return -1;
    }
    *ret_size = size;
    return n == 0 ? 0 : errno == EINTR ? 1 : -1;
}

/* What was read goes in place of the file. An ordinary one that changes may look like one that is made up. */
static int take_made_up(struct cli_batch_slot *slot, struct remora_entry *entry, const struct stat *opened)
{
    struct stat after;
    int from = slot->fd, code;
    slot->fd = entry->fd = memfd_create("put", MFD_CLOEXEC);
    code = slot->fd < 0 ? -1 : read_to_end(from, slot->fd, &entry->size);
    if (code == 0 && (fstat(from, &after) != 0 || fstat(slot->fd, &slot->info) != 0))
        code = -1;
    close(from);
    return code != 0 ? code : cli_source_changed(opened, &after);
}

/* 1: the file changed; try again. -1: errno. */
static int open_bytes(struct cli_batch_slot *slot, struct remora_entry *entry, const char *path)
{
    struct stat opened, after;
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK),
        code; /* NONBLOCK: it may have become a fifo */
    if (fd < 0)
        return -1;
    slot->fd = fd;
    if (fstat(fd, &opened) != 0)
        return -1;
    if (is_made_up(fd, &opened))
        return take_made_up(slot, entry, &opened);
    if (cli_source_changed(&slot->info, &opened))
        return 1;
    if (entry->size > CLI_BATCH_INLINE) {
        entry->fd = fd;
        return 0;
    }
    slot->data = malloc((size_t)entry->size + 1);
    if (slot->data == NULL)
        return -1;
    code = read_twice(fd, slot->data, (size_t)entry->size);
    if (code == 0 && fstat(fd, &after) != 0)
        code = -1;
    close(fd);
    slot->fd = -1;
    entry->data = slot->data;
    return code != 0 ? code : cli_source_changed(&slot->info, &after);
}

/* Fills slot i. 0, an exit code, or -1: the file changed. */
static int fill(struct cli_batch *batch, struct cli_load *load, size_t i, const struct cli_source_item *item)
{
    struct cli_batch_slot *slot = &load->slots[i];
    char path[PATH_MAX];
    int code;
    *slot = (struct cli_batch_slot){.item = item, .path = malloc(REPLICA_PATH_MAX + 1), .fd = -1};
    load->entries[i] = (struct remora_entry){.fd = -1};
    if (slot->path == NULL)
        return cli_no_memory();
    if (cli_path_join(batch->target, item->path, slot->path, REPLICA_PATH_MAX + 1) != 0)
        return cli_fail(CLI_REFUSED, "%s/%s: the path is too long for a volume", batch->target, item->path);
    code = cli_source_entry(batch->source, item, slot->path, &load->entries[i], &slot->info);
    if (code != 0 || load->entries[i].kind != REMORA_FILE)
        return code;
    if (cli_source_path(batch->source, item, path, sizeof path) != 0)
        return CLI_FAILED;
    code = open_bytes(slot, &load->entries[i], path);
    if (code == 1)
        return -1;
    if (code == 0)
        return 0;
    if (errno == EINTR && cli_interrupted())
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    return cli_fail(cli_exit_of_errno(errno), "%s: %s%s", path, strerror(errno),
                    errno == EFBIG ? "; `cat` it into `remora put VOL - PATH`" : "");
}

static int will_not_hold_still(struct cli_batch *batch, const struct cli_source_item *item)
{
    char path[PATH_MAX];
    if (cli_source_path(batch->source, item, path, sizeof path) != 0)
        return CLI_FAILED;
    return cli_fail(CLI_BUSY,
                    "%s: the file kept changing while it was being read (tried %d times); nothing was put",
                    path, CLI_BATCH_TRIES);
}

static int fill_patiently(struct cli_batch *batch, struct cli_load *load, size_t i,
                          const struct cli_source_item *item)
{
    for (int tries = 0; tries < CLI_BATCH_TRIES; tries++) {
        int code = fill(batch, load, i, item);
        if (code == 0)
            return 0;
        clear_slot(load, i);
        if (code > 0)
            return code;
        if (cli_interrupted())
            return cli_fail(CLI_INTERRUPTED, "interrupted");
    }
    return will_not_hold_still(batch, item);
}

static size_t weight(const struct cli_batch_slot *slot, const struct remora_entry *entry)
{
    size_t bytes = ENTRY_OVERHEAD + strlen(slot->path) + (entry->target != NULL ? strlen(entry->target) : 0);
    for (size_t i = 0; i < entry->xattrs_n; i++)
        bytes += strlen(entry->xattrs[i].name) + entry->xattrs[i].size + 16;
    return entry->data != NULL ? bytes + (size_t)entry->size : bytes;
}

static bool changed_meanwhile(const struct cli_batch_slot *slot)
{
    struct stat after;
    return slot->fd >= 0 && (fstat(slot->fd, &after) != 0 || cli_source_changed(&slot->info, &after));
}

/* One at a time, and again as long as it changes while the node reads it. tries: that it had already. */
static int resend(struct cli_batch *batch, struct cli_load *load, size_t i, int tries)
{
    const struct cli_source_item *item = load->slots[i].item;
    for (; tries < CLI_BATCH_TRIES; tries++) {
        int code, error;
        clear_slot(load, i);
        code = fill_patiently(batch, load, i, item);
        if (code != 0)
            return code;
        error = remora_put(batch->cli->remora, &batch->cli->view, &load->entries[i], 1, true);
        if (error != 0 && error != REPLICA_E_BUSY)
            return cli_call_fail(batch->cli, error, load->slots[i].path);
        if (error == 0 && !changed_meanwhile(&load->slots[i]))
            return 0;
        if (cli_interrupted())
            return cli_fail(CLI_INTERRUPTED, "interrupted");
    }
    return will_not_hold_still(batch, item);
}

/* What is under way, if anything, has come in. BUSY: one of them changed meanwhile; which one shows when each
 * goes by itself. */
static int finish_sent(struct cli_batch *batch)
{
    struct cli_load *load = batch->sent;
    int error, code = 0;
    if (load == NULL)
        return 0;
    batch->sent = NULL;
    cli_progress_file(&batch->cli->progress, load->slots[load->n - 1].path, load->file_bytes);
    error = remora_put_end(batch->cli->remora);
    if (error != 0 && error != REPLICA_E_BUSY)
        code = cli_call_fail(batch->cli, error, load->n == 1 ? load->slots[0].path : NULL);
    for (size_t i = 0; code == 0 && i < load->n; i++)
        if (error == REPLICA_E_BUSY || changed_meanwhile(&load->slots[i]))
            code = resend(batch, load, i, error == REPLICA_E_BUSY ? 0 : 1);
    cli_progress_add(&batch->cli->progress, load->file_bytes);
    clear(load);
    if (code == 0 && cli_interrupted())
        code = cli_fail(CLI_INTERRUPTED, "interrupted");
    return code;
}

/* Sends what was filled, once the one before has come in. */
static int dispatch(struct cli_batch *batch)
{
    struct cli_load *load = batch->load;
    int code = finish_sent(batch), error;
    if (code != 0 || load->n == 0)
        return code;
    error = remora_put_begin(batch->cli->remora, &batch->cli->view, load->entries, load->n, true);
    if (error != 0)
        return cli_call_fail(batch->cli, error, load->n == 1 ? load->slots[0].path : NULL);
    batch->sent = load;
    batch->load = load == &batch->loads[0] ? &batch->loads[1] : &batch->loads[0];
    return 0;
}

int cli_put_batch_send(struct cli_batch *batch)
{
    int code = dispatch(batch);
    return code != 0 ? code : finish_sent(batch);
}

int cli_put_batch_add(struct cli_batch *batch, const struct cli_source_item *item)
{
    bool large =
        S_ISREG(item->mode) && item->size >= CLI_PROGRESS_LARGE; /* alone, so that its bar is its own */
    size_t reserve = S_ISREG(item->mode) && item->size <= CLI_BATCH_INLINE ? (size_t)item->size : 0, i;
    struct cli_load *load = batch->load;
    int code = 0;
    /* An entry is at most 40 KiB without its data. */
    if (large || load->n == CLI_BATCH_ENTRIES || load->fds == batch->fds_max ||
        load->bytes + reserve + (64u << 10) > CLI_BATCH_BYTES) {
        code = dispatch(batch);
        load = batch->load;
    }
    if (code == 0)
        code = fill_patiently(batch, load, i = load->n, item);
    if (code != 0)
        return code;
    load->n++;
    batch->changes += cli_put_limits_cost(batch->limits, &load->entries[i]);
    load->bytes += weight(&load->slots[i], &load->entries[i]);
    load->fds += load->slots[i].fd >= 0;
    load->file_bytes += load->entries[i].size;
    return large ? cli_put_batch_send(batch) : 0;
}
