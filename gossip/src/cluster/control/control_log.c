/* Raft's log and hard state, in memory and on disk.
 *
 * Keys: 'R' 's' → term and vote; 'R' 'l' → index and term of the last entry that was cut away; 'R' 'e' index
 * → an entry. (The identity of the cluster, 'R' 'b', belongs to control_begin.c.) */
#include "cluster/control/control.h"
#include "replica/scan.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define ENTRY_KEY_SIZE (2 + 8)

uint64_t control_log_last(const struct control_log *log)
{
    return log->base_index + log->n;
}

const struct control_entry *control_log_at(const struct control_log *log, uint64_t index)
{
    if (index <= log->base_index || index > control_log_last(log))
        return NULL;
    return &log->entries[index - log->base_index - 1];
}

bool control_log_term(const struct control_log *log, uint64_t index, uint64_t *ret_term)
{
    const struct control_entry *entry = control_log_at(log, index);
    if (entry != NULL)
        *ret_term = entry->term;
    else if (index == log->base_index)
        *ret_term = log->base_term;
    else
        return false;
    return true;
}

void control_log_close(struct control_log *log)
{
    for (size_t i = 0; i < log->n; i++)
        free((void *)log->entries[i].bytes);
    free(log->entries);
    memset(log, 0, sizeof *log);
}

/* In memory only. Errors: NOMEM. */
static int push(struct control_log *log, uint64_t term, const struct control_proposal *proposal,
                const uint8_t *bytes, size_t size)
{
    struct control_entry *entry;
    int rv = replica_grow(&log->entries, log->n, &log->capacity, sizeof *entry);
    assert(size <= CONTROL_ENTRY_MAX); /* followers take no longer one */
    if (rv != 0)
        return rv;
    entry = &log->entries[log->n];
    uint8_t *copy = malloc(size);
    if (copy == NULL)
        return REPLICA_E_NOMEM;
    entry->bytes = memcpy(copy, bytes, size);
    entry->size = size;
    entry->term = term;
    entry->id = proposal->id;
    entry->kind = proposal->kind;
    entry->features = proposal->features;
    log->n++;
    return 0;
}

static void entry_key(uint64_t index, uint8_t ret_key[ENTRY_KEY_SIZE])
{
    memcpy(ret_key, CONTROL_LOG_ENTRY_PREFIX, 2);
    replica_u64_encode(index, ret_key + 2);
}

/* Remembers that entries up to index become durable with the batch of this step. */
static void mark(struct control_log *log, uint64_t batch, uint64_t index)
{
    assert(log->marks_n == 0 || log->marks[log->marks_n - 1].batch <= batch);
    if (log->marks_n > 0 && log->marks[log->marks_n - 1].batch == batch) {
        log->marks[log->marks_n - 1].index = index;
        return;
    }
    if (log->marks_n == CONTROL_MARKS_MAX)
        log->marks_n--; /* the newest two become one, at the later batch: durable is learnt later, never too
                           early */
    log->marks[log->marks_n++] = (struct control_mark){batch, index};
}

void control_log_synced(struct control_log *log, uint64_t synced)
{
    size_t done = 0;
    while (done < log->marks_n && log->marks[done].batch <= synced)
        log->durable = log->marks[done++].index;
    assert(log->durable <= control_log_last(log));
    memmove(log->marks, log->marks + done, (log->marks_n - done) * sizeof log->marks[0]);
    log->marks_n -= done;
}

void control_log_code_entry(struct replica_codec *c, struct control_entry *entry)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &entry->term, CONTROL_NUMBER_MAX);
    replica_codec_bin(c, &entry->bytes, &entry->size, CONTROL_ENTRY_MAX);
    replica_codec_end_exact(c);
}

void control_log_append(struct gossip_control *control, uint64_t term,
                        const struct control_proposal *proposal, const uint8_t *bytes, size_t size,
                        struct gossip_update *update)
{
    uint8_t key[ENTRY_KEY_SIZE];
    assert(control->keeps_log);
    if (push(&control->log, term, proposal, bytes, size) != 0) {
        update->failed = true;
        return;
    }
    entry_key(control_log_last(&control->log), key);
    RECORD_PUT(update, key, sizeof key, control_log_code_entry, &control->log.entries[control->log.n - 1]);
    mark(&control->log, control->batch, control_log_last(&control->log));
    if (proposal->kind == CONTROL_MEMBERS)
        control_members_refresh(control);
}

void control_log_cut_from(struct gossip_control *control, uint64_t index, struct gossip_update *update)
{
    struct control_log *log = &control->log;
    bool members = false;
    assert(index > control->registry.index); /* what was applied was committed, and never changes */
    while (log->n > 0 && control_log_last(log) >= index) {
        uint8_t key[ENTRY_KEY_SIZE];
        entry_key(control_log_last(log), key);
        replica_kv_batch_delete(&update->log, key, sizeof key);
        free((void *)log->entries[--log->n].bytes);
        members = members || log->entries[log->n].kind == CONTROL_MEMBERS;
    }
    if (log->durable > index - 1)
        log->durable = index - 1;
    if (log->kept > index - 1)
        log->kept = index - 1;
    for (size_t i = 0; i < log->marks_n; i++)
        if (log->marks[i].index > index - 1)
            log->marks[i].index = index - 1;
    if (members)
        control_members_refresh(control);
}

static void code_base(struct replica_codec *c, struct control_log *log)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &log->base_index, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &log->base_term, CONTROL_NUMBER_MAX);
    replica_codec_end_exact(c);
}

void control_log_cut_to(struct gossip_control *control, uint64_t index, struct gossip_update *update)
{
    struct control_log *log = &control->log;
    size_t n = index - log->base_index;
    uint64_t term = 0;
    bool found = control_log_term(log, index, &term);
    assert(index <= control->registry.index); /* the registry has what goes */
    assert(found);
    for (size_t i = 0; i < n; i++) {
        uint8_t key[ENTRY_KEY_SIZE];
        entry_key(log->base_index + 1 + i, key);
        replica_kv_batch_delete(&update->log, key, sizeof key);
        free((void *)log->entries[i].bytes);
    }
    memmove(log->entries, log->entries + n, (log->n - n) * sizeof log->entries[0]);
    log->n -= n;
    log->base_index = index;
    log->base_term = term;
    RECORD_PUT(update, "Rl", 2, code_base, log);
}

void control_log_reset(struct gossip_control *control, uint64_t index, uint64_t term,
                       struct gossip_update *update)
{
    struct control_log *log = &control->log;
    assert(index == 0 || index == control->registry.index); /* 0: there is no log any more */
    for (size_t i = 0; i < log->n; i++) {
        uint8_t key[ENTRY_KEY_SIZE];
        entry_key(log->base_index + 1 + i, key);
        replica_kv_batch_delete(&update->log, key, sizeof key);
        free((void *)log->entries[i].bytes);
    }
    log->n = 0;
    log->base_index = index;
    log->base_term = term;
    log->durable = 0;
    log->marks_n = 0;
    RECORD_PUT(update, "Rl", 2, code_base, log);
    mark(log, control->batch, index);
}

static void code_hard_state(struct replica_codec *c, struct gossip_control *control)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &control->term, CONTROL_NUMBER_MAX);
    replica_codec_id(c, &control->vote);
    replica_codec_end_exact(c);
}

void control_log_write_state(struct gossip_control *control, struct gossip_update *update)
{
    RECORD_PUT(update, "Rs", 2, code_hard_state, control);
    control->state_batch = control->batch;
}

/* Loading */

static int load_entry(struct control_log *log, const uint8_t *key, const uint8_t *value, size_t n)
{
    struct control_proposal proposal;
    struct control_entry entry;
    if (REPLICA_DECODE(value, n, control_log_code_entry, &entry) != 0 ||
        replica_u64_decode(key + 2) != control_log_last(log) + 1 ||
        control_record_decode_proposal(entry.bytes, entry.size, &proposal) != 0)
        return REPLICA_E_CORRUPT;
    return push(log, entry.term, &proposal, entry.bytes, entry.size);
}

static int load_entries(struct control_log *log, struct replica_kv *kv)
{
    struct replica_scan scan = REPLICA_SCAN(kv, CONTROL_LOG_ENTRY_PREFIX, 2, .rest_min = ENTRY_KEY_SIZE - 2);
    while (replica_scan_next(&scan))
        scan.rv = load_entry(log, scan.key, scan.value, scan.value_n);
    return replica_scan_end(&scan);
}

int control_log_load(struct gossip_control *control)
{
    struct control_log *log = &control->log;
    uint64_t last_term = 0;
    int rv = RECORD_GET(control->kv, "Rs", 2, 0, code_hard_state, control);
    if (rv == 0)
        rv = RECORD_GET(control->kv, "Rl", 2, 0, code_base, log);
    if (rv == 0)
        rv = load_entries(log, control->kv);
    if (rv != 0)
        return rv;
    log->durable = control_log_last(log); /* the shell opens a kv as of its last sync */
    log->kept = UINT64_MAX;
    control_log_term(log, log->durable, &last_term);
    return last_term > control->term ? REPLICA_E_CORRUPT : 0;
}
