#include "fs/mount/edits/save.h"

#include "replica/view_unfinished.h"

#include <assert.h>

#define SAMPLE_MAX 4096 /* bytes of each write that are examined, so that a large text costs little */
/* Text that grows beyond this size within its first seconds is more likely an export than a log, and gets a
 * grace. */
#define YOUNG_LOG_MAX ((uint64_t)1 << 20)
/* Each commit of an open file makes the node store it again. From this size on, a pause is not worth that. */
#define LARGE_MIN ((uint64_t)16 << 20)

void mount_save_begin(struct mount_save *save, enum mount_save_kind kind, pid_t thread, uint64_t now_ms)
{
    assert(kind != MOUNT_SAVE_IN_PLACE);
    assert(now_ms != 0);

    *save = (struct mount_save){.kind = (uint8_t)kind, .thread = thread, .began_ms = now_ms};
}

/* A new writer may change much of the file, so it is waited for even if an earlier writer was not. */
void mount_save_open(struct mount_save *save, bool appends)
{
    if (save->kind != MOUNT_SAVE_IN_PLACE)
        return;

    save->is_log = appends;
    if (!appends)
        save->is_published = false;
}

/* Progress bars and colors need carriage returns, backspaces and escapes. */
static void examine_text(struct mount_save *save, const char *data, uint64_t n)
{
    if (n > 0)
        save->is_examined = true;

    for (uint64_t i = 0; i < n && i < SAMPLE_MAX && !save->is_binary; i++) {
        const unsigned char byte = (unsigned char)data[i];
        if (byte == '\n' || byte == '\r')
            save->has_line = true;
        else if (byte < '\a' || (byte > '\r' && byte < ' ' && byte != '\033'))
            save->is_binary = true;
    }
}

void mount_save_write(struct mount_save *save, const char *data, uint64_t n, uint64_t offset, uint64_t now_ms)
{
    save->written_ms = now_ms;
    if (save->kind == MOUNT_SAVE_IN_PLACE)
        return;

    if (save->first_ms == 0)
        save->first_ms = now_ms;
    if (save->grace_ms == 0)
        save->grace_ms = now_ms;

    if (data == NULL || offset != save->end)
        save->is_binary = true;
    else
        examine_text(save, data, n);

    if (offset + n > save->end)
        save->end = offset + n;
}

static void become_log(struct mount_save *save)
{
    save->kind = MOUNT_SAVE_IN_PLACE;
    save->is_log = true;
}

void mount_save_append(struct mount_save *save)
{
    if (save->kind != MOUNT_SAVE_IN_PLACE)
        become_log(save);
}

/* The writer of a rewrite has declared it complete, so nothing waits for that writer any more. */
void mount_save_end(struct mount_save *save)
{
    if (save->kind == MOUNT_SAVE_REWRITE)
        save->is_published = true;
    save->kind = MOUNT_SAVE_IN_PLACE;
}

/* What remains of a rewrite has no complete version to protect, but should not be stored at each commit
 * either. */
void mount_save_publish(struct mount_save *save)
{
    if (save->kind == MOUNT_SAVE_REWRITE)
        save->kind = MOUNT_SAVE_NEW;
    save->is_published = true;
    save->grace_ms = 0;
}

/* A configuration file is text too, but is complete within a moment. */
void mount_save_tick(struct mount_save *save, uint64_t now_ms)
{
    if (save->kind == MOUNT_SAVE_IN_PLACE || save->is_binary || !save->has_line)
        return;

    const uint64_t age_ms = save->end < YOUNG_LOG_MAX ? MOUNT_SAVE_PAUSE_MS : MOUNT_SAVE_GRACE_MS;
    if (now_ms >= save->began_ms + age_ms)
        become_log(save);
}

static bool is_active(const struct mount_save *save, uint64_t now_ms)
{
    return save->written_ms != 0 && now_ms < save->written_ms + MOUNT_SAVE_PAUSE_MS;
}

static bool has_grace(const struct mount_save *save, uint64_t now_ms)
{
    if (save->written_ms == 0)
        return now_ms < save->began_ms + MOUNT_SAVE_PAUSE_MS;
    if (save->grace_ms == 0 || now_ms >= save->grace_ms + MOUNT_SAVE_GRACE_MS)
        return false;
    return is_active(save, now_ms) || (save->is_published && save->end >= LARGE_MIN);
}

bool mount_save_is_withheld(const struct mount_save *save, uint64_t now_ms)
{
    return save->kind == MOUNT_SAVE_REWRITE || (save->kind == MOUNT_SAVE_NEW && has_grace(save, now_ms));
}

bool mount_save_is_busy(const struct mount_save *save, uint64_t now_ms)
{
    if (save->is_published || save->is_log || !is_active(save, now_ms))
        return false;
    return save->kind == MOUNT_SAVE_IN_PLACE || (save->kind == MOUNT_SAVE_NEW && has_grace(save, now_ms));
}

/* A new file that stays empty is a lock file, and one that stays open for long is a log in a binary
 * format. */
bool mount_save_delays_removals(const struct mount_save *save, uint64_t now_ms)
{
    if (mount_save_is_withheld(save, now_ms) && !save->is_published)
        return true;
    return save->kind == MOUNT_SAVE_NEW && save->end > 0 &&
           now_ms < save->began_ms + REPLICA_VIEW_REMOVALS_WAIT_MS;
}

/* A save writes as fast as it can, whereas a program adds its events or metrics as they occur. */
static bool grows_slowly(const struct mount_save *save)
{
    return save->end < YOUNG_LOG_MAX && save->written_ms >= save->first_ms + MOUNT_SAVE_PAUSE_MS;
}

/* New text may be a log that is still too young to be recognized. */
bool mount_save_is_incomplete(const struct mount_save *save, uint64_t now_ms)
{
    if (save->kind == MOUNT_SAVE_REWRITE)
        return true;

    const bool is_text = save->is_examined && !save->is_binary;
    if (save->kind != MOUNT_SAVE_NEW || is_text || grows_slowly(save))
        return false;

    return mount_save_delays_removals(save, now_ms);
}
