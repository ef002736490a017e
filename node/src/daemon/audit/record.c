#include "daemon/audit/inside.h"

#include "platform/process/user.h"

#include <errno.h>
#include <stdio.h>

#define RECORD_SIZE 512 /* enough for most, so that they need one allocation */
#define REPEAT_MS   60000
/* A refusal needs no permission, so without a limit anybody could fill the disk and block the audited volumes. */
#define REFUSALS_PER_TICK 20

static const char *const ROUTES[AUDIT_ROUTES] = {"node", "mount", "api", "dashboard", "hub", "peer"};

static void add_user(struct node_audit *audit, struct audit_record *record)
{
    struct replica_user *user = &audit->users[record->uid % AUDIT_USER_SLOTS];
    if (!user->is_known || user->uid != record->uid)
        *user = node_user_find(record->uid);
    audit_line_number(&record->fields, "uid", record->uid);
    audit_line_string(&record->fields, "user", user->name);
    if (record->pid != 0)
        audit_line_number(&record->fields, "pid", record->pid);
}

void audit_record_begin(struct node_audit *audit, struct audit_record *record)
{
    const struct audit_volume *volume;
    (void)replica_buffer_reserve(&record->fields, RECORD_SIZE);
    pthread_mutex_lock(&audit->lock);
    replica_buffer_append(&record->fields, audit->identity.data, audit->identity.size);
    record->fields.failed |= audit->identity.failed;
    if (record->has_user)
        add_user(audit, record);
    audit_line_string(&record->fields, "route", ROUTES[record->route]);
    audit_line_string(&record->fields, "event", record->event);
    if (record->volume != NULL && (volume = audit_volumes_peek(audit, record->volume)) != NULL)
        audit_line_string(&record->fields, "volume", volume->name);
    pthread_mutex_unlock(&audit->lock);
    if (record->error != 0)
        audit_line_string(&record->fields, "error", replica_error_symbol(record->error));
}

void audit_record_path(struct audit_record *record, const char *key, struct replica_path sub,
                       struct replica_path path)
{
    const struct replica_path parts[] = {sub, path};
    char text[2 * (1 + REPLICA_PATH_MAX)];
    size_t n = 0;
    for (size_t i = 0; i < 2; i++) {
        const size_t size = parts[i].size < REPLICA_PATH_MAX ? parts[i].size : REPLICA_PATH_MAX;
        if (size == 0)
            continue;
        text[n++] = '/';
        memcpy(text + n, parts[i].text, size);
        n += size;
    }
    audit_line_text(&record->fields, key, n > 0 ? text : "/", n > 0 ? n : 1);
}

void audit_record_next(struct audit_record *batch, const struct audit_record *common)
{
    if (batch->fields.size > 0)
        replica_buffer_append(&batch->fields, "\n", 1);
    replica_buffer_append(&batch->fields, common->fields.data, common->fields.size);
}

static bool is_suppressed(struct node_audit *audit, const struct audit_record *record)
{
    bool is_over;
    if (record->error == 0 || record->is_outcome)
        return false;
    pthread_mutex_lock(&audit->lock);
    is_over = ++audit->refusals[record->route][(record->uid + record->source) % AUDIT_CALLER_SLOTS] >
              REFUSALS_PER_TICK;
    audit->suppressed[record->route] += is_over;
    pthread_mutex_unlock(&audit->lock);
    return is_over;
}

/* Remembers the fields, and returns whether they were new. The hash has a secret key, so that nobody can hide one access behind
 * another. */
static bool note_recent(struct node_audit *audit, const uint8_t *fields, size_t n, uint64_t now_ms)
{
    struct audit_recent *slot;
    uint64_t hash;
    crypto_shorthash((uint8_t *)&hash, fields, n, audit->recent_key);
    slot = &audit->recent[hash % AUDIT_RECENT_SLOTS];
    if (slot->hash == hash && now_ms < slot->until_ms)
        return false;
    *slot = (struct audit_recent){hash, now_ms + REPEAT_MS};
    return true;
}

static void drop_repetitions(struct node_audit *audit, struct audit_record *record)
{
    const uint64_t now_ms = node_now_ms();
    uint8_t *data = record->fields.data;
    size_t kept = 0;
    pthread_mutex_lock(&audit->lock);
    for (size_t at = 0, n; at < record->fields.size; at += n) {
        n = (size_t)((uint8_t *)rawmemchr(data + at, '\n') + 1 - (data + at));
        if (note_recent(audit, data + at, n, now_ms) || record->is_first_part) {
            memmove(data + kept, data + at, n);
            kept += n;
        }
    }
    pthread_mutex_unlock(&audit->lock);
    record->fields.size = kept;
}

int audit_record_end(struct node_audit *audit, struct audit_record *record)
{
    int error = 0;
    replica_buffer_append(&record->fields, "\n", 1);
    if (record->is_repetitive && !record->fields.failed)
        drop_repetitions(audit, record);
    /* A repetition is appended as nothing, so it fails while the log does. */
    if (record->fields.size == 0 || !is_suppressed(audit, record))
        error = audit_writer_append(audit->writer, &record->fields);
    replica_buffer_close(&record->fields);
    if (error == 0)
        return 0;
    pthread_mutex_lock(&audit->lock);
    memset(audit->recent, 0, sizeof audit->recent); /* Not all of them have been written. */
    pthread_mutex_unlock(&audit->lock);
    return error == AUDIT_AT_LIMIT ? REPLICA_E_NOSPACE : replica_error_of_errno(error);
}

void audit_record_explain(struct node_audit *audit, char ret_text[AUDIT_PROBLEM_MAX])
{
    const int error = audit_writer_status(audit->writer).error;
    snprintf(ret_text, AUDIT_PROBLEM_MAX,
             "the volume is audited, and node %s cannot write its audit log in %.200s: %s; %s",
             node_get_config(audit->node)->name, audit->directory,
             audit_writer_error_text(error != 0 ? error : EIO), audit_writer_remedy(error));
}

void audit_record_tick(struct node_audit *audit)
{
    uint64_t suppressed[AUDIT_ROUTES];
    pthread_mutex_lock(&audit->lock);
    memcpy(suppressed, audit->suppressed, sizeof suppressed);
    memset(audit->suppressed, 0, sizeof audit->suppressed);
    memset(audit->refusals, 0, sizeof audit->refusals);
    memset(audit->users, 0, sizeof audit->users);
    pthread_mutex_unlock(&audit->lock);
    for (enum audit_route route = 0; route < AUDIT_ROUTES; route++) {
        struct audit_record record = {.route = route, .event = "suppressed"};
        if (suppressed[route] == 0)
            continue;
        audit_record_begin(audit, &record);
        audit_line_number(&record.fields, "count", suppressed[route]);
        (void)audit_record_end(audit, &record);
    }
}
