#include "replica/save.h"

#include "replica/journal.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

/* Logs */

static bool has_part(struct replica_path name, const char *part)
{
    const size_t n = strlen(part);

    for (size_t at = 0; at + n <= name.size; at++)
        if (memcmp(name.text + at, part, n) == 0)
            return true;
    return false;
}

static bool has_suffix(struct replica_path name, const char *suffix)
{
    const size_t n = strlen(suffix);
    return name.size >= n && memcmp(name.text + name.size - n, suffix, n) == 0;
}

/* These programs write binary records without O_APPEND, so their calls look exactly like a slow save. */
static bool has_name_of_log(struct replica_path path)
{
    struct replica_path parent, name;
    replica_path_split(path, &parent, &name);

    const bool is_of_tensorboard = has_part(name, "tfevents");
    const bool is_of_wandb = has_suffix(name, ".wandb");
    const bool is_of_leveldb = has_suffix(name, ".log") && name.text[0] >= '0' && name.text[0] <= '9';
    return is_of_tensorboard || is_of_wandb || is_of_leveldb;
}

static void become_log(struct replica_save *save)
{
    save->state = REPLICA_SAVE_IN_PLACE;
    save->is_log = true;
}

/* Progress bars and colors need carriage returns, backspaces and escapes. */
static bool is_text(const struct replica_save_write *write, bool *ret_has_line)
{
    for (uint64_t i = 0; i < write->n && i < REPLICA_SAVE_SAMPLE_MAX; i++) {
        const unsigned char byte = (unsigned char)write->data[i];
        if (byte == '\n' || byte == '\r')
            *ret_has_line = true;
        else if (byte < '\a' || (byte > '\r' && byte < ' ' && byte != '\033'))
            return false;
    }
    return true;
}

static void examine(struct replica_save *save, const struct replica_save_write *write, uint64_t now_ms)
{
    const bool is_sequential = write->data != NULL && write->offset == save->end;
    bool has_line = save->has_line;

    save->is_text = !save->is_binary && is_sequential && is_text(write, &has_line);
    save->is_binary = !save->is_text;
    save->has_line = has_line;

    if (save->end == 0)
        save->written_ms = now_ms;
    if (write->offset + write->n > save->end)
        save->end = write->offset + write->n;
}

/* A young log cannot be told from a text that is being saved. If it is new, publishing it destroys nothing. */
static bool is_new_text(const struct replica_save *save)
{
    return !save->replaces && save->is_text && !REPLICA_MUTANT(SAVE_ABANDON_NEW_TEXT);
}

/* The file is still as it was before any removal that is trailing now, as a buffered log or a lock file is. */
static bool is_only_created(const struct replica_save *save)
{
    return save->end == 0 && !save->follows_removals;
}

/* Events */

void replica_save_open(struct replica_save *save, enum replica_view_file_state state, bool appends)
{
    assert(save->state != REPLICA_SAVE_HELD);

    if (state == REPLICA_VIEW_FILE_ABANDONED)
        *save =
            (struct replica_save){.state = REPLICA_SAVE_ABANDONED, .recorded = REPLICA_VIEW_MARK_ABANDONED};
    else
        *save = (struct replica_save){.recorded = save->recorded, .is_log = appends};
}

void replica_save_begin(struct replica_save *save, struct replica_path path, bool replaces, uint64_t now_ms)
{
    /* A log stays a log when logrotate empties it. */
    const bool is_log = save->is_log || (has_name_of_log(path) && !REPLICA_MUTANT(SAVE_HOLD_NAMED_LOG));

    /* An unfinished file may be empty, and still hide the version that it was to replace. */
    if (save->state == REPLICA_SAVE_ABANDONED || (save->state == REPLICA_SAVE_HELD && save->replaces))
        replaces = true;

    *save = (struct replica_save){.recorded = save->recorded, .is_log = is_log};

    /* SQLite truncates and recreates its journals, which are consistent only with the database of the same instant. */
    if (is_log || replica_journal_database_size(path) > 0)
        return;

    save->state = REPLICA_SAVE_HELD;
    save->began_ms = now_ms;
    save->replaces = replaces;
}

void replica_save_restore(struct replica_save *save, struct replica_path path,
                          enum replica_view_file_state state, const char *sample, uint64_t size,
                          uint64_t now_ms)
{
    bool has_line = false;
    *save = (struct replica_save){0};

    switch (state) {
    case REPLICA_VIEW_FILE_CLEAN:
    case REPLICA_VIEW_FILE_CHANGED:
        return;
    case REPLICA_VIEW_FILE_ABANDONED:
        replica_save_open(save, state, false /* appends */);
        return;
    case REPLICA_VIEW_FILE_NEW:
        /* A save without a mark is new text. Any other file was a log, or finished. The outcome decides about text. */
        if (size == 0 || sample == NULL ||
            !is_text(&(struct replica_save_write){.data = sample, .n = size}, &has_line))
            return;
        replica_save_begin(save, path, false /* replaces */, now_ms);
        break;
    case REPLICA_VIEW_FILE_UNFINISHED_NEW:
        /* Text would have lost its mark. */
        save->recorded = REPLICA_VIEW_MARK_UNFINISHED;
        replica_save_begin(save, path, false /* replaces */, now_ms);
        save->is_binary = size > 0;
        break;
    case REPLICA_VIEW_FILE_UNFINISHED:
        save->recorded = REPLICA_VIEW_MARK_UNFINISHED;
        replica_save_begin(save, path, true /* replaces */, now_ms);
        break;
    }

    if (save->state == REPLICA_SAVE_HELD && size > 0)
        examine(save, &(struct replica_save_write){.data = sample, .n = size}, now_ms);
}

void replica_save_restore_outcome(struct replica_save *save, enum replica_save_outcome outcome)
{
    /* The outcome is not stored together with the mark, so it may be that of the save before. */
    if (save->recorded != REPLICA_VIEW_MARK_NONE)
        return;

    if (outcome == REPLICA_SAVE_LOG)
        become_log(save);
    else if (outcome == REPLICA_SAVE_FINISHED)
        save->state = REPLICA_SAVE_IN_PLACE;
}

/* Release 0.7 keeps no outcome, so the hold of its new text is a guess. The first appended line had ended it. */
void replica_save_restore_appender(struct replica_save *save)
{
    if (save->state == REPLICA_SAVE_HELD && save->recorded == REPLICA_VIEW_MARK_NONE)
        become_log(save);
}

void replica_save_write(struct replica_save *save, const struct replica_save_write *write, uint64_t now_ms)
{
    /* After an error, a library may still write a short trailer where its data should have been. A program that repeats the
     * refused write gets at least as far. */
    if (save->state == REPLICA_SAVE_ABANDONED && save->is_refused && write->offset + write->n < save->end &&
        !REPLICA_MUTANT(SAVE_TRAILER_RESUMES))
        return;

    /* `curl -C -` appends the rest. The file is still as incomplete as before, so it is never a log. */
    if (save->state == REPLICA_SAVE_ABANDONED) {
        save->state = REPLICA_SAVE_HELD;
        save->began_ms = now_ms;
        save->is_resumed = save->replaces = save->is_binary = true;
        save->is_text = save->is_refused = false;
    }
    if (save->state != REPLICA_SAVE_HELD) {
        if (!save->is_log && !write->appends)
            save->has_finished = true;
        return;
    }

    save->may_be_closed = false;
    if (write->appends && !save->is_resumed && !REPLICA_MUTANT(SAVE_HOLD_APPENDED_LOG)) {
        become_log(save);
        return;
    }

    /* No fsync follows a write with O_DSYNC, and a program keeps a mapping for as long as it runs. */
    if ((write->syncs || write->is_mapped) && !save->replaces) {
        replica_save_end(save);
        return;
    }

    examine(save, write, now_ms);
}

void replica_save_close(struct replica_save *save)
{
    if (save->state == REPLICA_SAVE_HELD)
        save->may_be_closed = save->has_finished = true;
}

void replica_save_keep_open(struct replica_save *save)
{
    save->may_be_closed = false;
}

/* A program that has only opened an abandoned file cannot declare it complete. */
void replica_save_end(struct replica_save *save)
{
    /* The news of an earlier close may come after the program's next removal, which it must not release. */
    if (save->state == REPLICA_SAVE_HELD && !save->may_be_closed && !is_only_created(save))
        save->has_finished = true;

    if (save->state == REPLICA_SAVE_HELD || REPLICA_MUTANT(SAVE_SYNC_ENDS_ABANDONED))
        save->state = REPLICA_SAVE_IN_PLACE;
}

void replica_save_kill(struct replica_save *save, uint64_t now_ms)
{
    replica_save_tick(save, now_ms);
    if (save->state != REPLICA_SAVE_HELD)
        return;

    /* It counts as a log, so it does not release the removals that wait for the same program's checkpoint. */
    if (is_new_text(save) || REPLICA_MUTANT(SAVE_KILL_IS_CLOSE)) {
        save->state = REPLICA_SAVE_IN_PLACE;
        return;
    }

    save->is_torn = save->replaces && !save->is_resumed;
    save->state = REPLICA_SAVE_ABANDONED;
}

/* Its program will close the file as if it were complete. */
void replica_save_refuse(struct replica_save *save, bool has_data, uint64_t now_ms)
{
    replica_save_tick(save, now_ms);
    if (save->state != REPLICA_SAVE_HELD)
        return;

    /* A new file is torn too. Nobody has meant to end it here, as timeout(1) ends a recording. */
    save->state = REPLICA_SAVE_ABANDONED;
    save->is_torn = save->is_refused = true;

    /* A program may try an allocation, and then do with less, so any write resumes the save. */
    if (!has_data)
        save->end = 0;
}

bool replica_save_pass(struct replica_save *save)
{
    /* A replacement keeps its previous version in any case. Only the view knows whether a resumed file is one. */
    if (save->state != REPLICA_SAVE_HELD || save->is_passed || (save->replaces && !save->is_resumed))
        return false;

    save->is_passed = true;
    return true;
}

/* A shared mount commits an empty file for O_EXCL, a lock or a redirection. The save is still to come then. */
void replica_save_publish(struct replica_save *save)
{
    save->recorded = REPLICA_VIEW_MARK_NONE;

    if (save->state == REPLICA_SAVE_HELD && save->end == 0 && !save->is_resumed)
        save->replaces = false;
    else
        save->state = REPLICA_SAVE_IN_PLACE;
}

void replica_save_tick(struct replica_save *save, uint64_t now_ms)
{
    if (save->state != REPLICA_SAVE_HELD)
        return;

    const uint64_t log_age_ms =
        save->end < REPLICA_SAVE_YOUNG_LOG_MAX ? REPLICA_SAVE_LOG_AGE_MS : REPLICA_SAVE_LARGE_LOG_AGE_MS;
    const bool has_limit = !save->replaces || REPLICA_MUTANT(SAVE_LIMIT_REWRITE);

    if (save->is_text && save->has_line && now_ms >= save->written_ms + log_age_ms &&
        !REPLICA_MUTANT(SAVE_HOLD_TEXT_LOG))
        become_log(save);
    else if (has_limit && now_ms >= save->began_ms + REPLICA_VIEW_HOLD_LIMIT_MS &&
             !REPLICA_MUTANT(SAVE_WITHOUT_LIMIT))
        replica_save_end(save);
}

/* Results */

/* The mark decides what becomes of the file if the node ends now. */
enum replica_view_mark replica_save_mark(const struct replica_save *save)
{
    if (save->state == REPLICA_SAVE_IN_PLACE)
        return REPLICA_VIEW_MARK_NONE;

    if (save->state == REPLICA_SAVE_ABANDONED && save->is_torn)
        return REPLICA_VIEW_MARK_TORN;

    if (save->state == REPLICA_SAVE_ABANDONED)
        return REPLICA_VIEW_MARK_ABANDONED;

    /* A resumed file keeps its mark, because it must not replace what others have saved since the kill. */
    if (save->is_resumed)
        return save->is_passed ? REPLICA_VIEW_MARK_PASSED : REPLICA_VIEW_MARK_ABANDONED;

    /* A file that has been closed must not be lost to a crash before the node has made sure of that. */
    if (is_new_text(save) || save->may_be_closed)
        return REPLICA_VIEW_MARK_NONE;
    return save->is_passed ? REPLICA_VIEW_MARK_PASSED : REPLICA_VIEW_MARK_UNFINISHED;
}

enum replica_save_outcome replica_save_outcome(const struct replica_save *save)
{
    if (save->is_log)
        return REPLICA_SAVE_LOG;

    /* As for the mark, a close counts before the node has made sure of it. */
    if (save->state == REPLICA_SAVE_IN_PLACE || (save->state == REPLICA_SAVE_HELD && save->may_be_closed))
        return REPLICA_SAVE_FINISHED;
    return REPLICA_SAVE_PENDING;
}

bool replica_save_delays_removals(const struct replica_save *save)
{
    const bool has_data = save->replaces || save->end > 0 || REPLICA_MUTANT(REMOVALS_AWAIT_EMPTY_FILE);
    return save->follows_removals && !save->has_asked && save->state != REPLICA_SAVE_IN_PLACE && has_data;
}

int replica_save_add_writer(struct replica_save *save, struct replica_path path,
                            enum replica_commit_cause cause, struct replica_view_writers *writers)
{
    /* The caller sees that a commit has taken a file by its missing mark, which this one has never had. */
    const bool is_explicit = cause == REPLICA_COMMIT_REQUESTED || cause == REPLICA_COMMIT_SYNC;
    if (is_explicit && save->state == REPLICA_SAVE_HELD && save->recorded == REPLICA_VIEW_MARK_NONE)
        replica_save_publish(save);

    if (save->state != REPLICA_SAVE_HELD || (!save->replaces && REPLICA_MUTANT(SAVE_PUBLISH_NEW)))
        return 0;

    return replica_path_set_add(&writers->files, path);
}

void replica_save_check_invariants(const struct replica_save *save)
{
    assert(save->state <= REPLICA_SAVE_ABANDONED);
    assert(save->recorded <= REPLICA_VIEW_MARK_TORN);
    assert(!save->is_text || !save->is_binary);
    assert(!save->is_log || save->state == REPLICA_SAVE_IN_PLACE);
    assert(!save->is_resumed || save->replaces);
}
