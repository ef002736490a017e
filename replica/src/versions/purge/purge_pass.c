/* The beginning and the end of a pass, and what its scans share. */
#include "versions/purge/purge.h"

#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>

#define LOAD_RECORDS 32 /* in one step; each has up to 1,024 digests */

int replica_purge_pass_new(struct replica_volume *volume, struct replica_purge_pass **ret_pass)
{
    struct replica_purge_pass *pass = calloc(1, sizeof *pass);
    if (pass == NULL)
        return REPLICA_E_NOMEM;
    pass->volume = volume;
    pass->seq = pass->log_seq = volume->state.applied_seq;
    volume->purge.lowest_hlc = UINT64_MAX;
    *ret_pass = pass;
    return 0;
}

void replica_purge_pass_destroy(struct replica_purge_pass **pass)
{
    if (*pass == NULL)
        return;
    replica_buffer_close(&(*pass)->ops.record);
    replica_buffer_close(&(*pass)->ops.list);
    replica_set_close(&(*pass)->digests.set);
    free(*pass);
    *pass = NULL;
}

bool replica_purge_pass_is_outdated(const struct replica_purge_pass *pass)
{
    return pass->volume->purge.lowest_hlc <= pass->next.hlc;
}

/* The image that replaces a lost map puts all records at the first place, also those that no view here has seen. */
static uint64_t find_arrival(const struct replica_purge_pass *pass, const struct replica_version *record)
{
    return record->apply_seq == 1 && record->stamp.hlc > pass->volume->purge.state.hlc &&
                   !REPLICA_MUTANT(LOST_MAP_HIDES_PURGE)
               ? pass->seq
               : record->apply_seq;
}

/* Only a rewind removes a record. */
static int load_purge_record(void *context, const struct purge_item *item)
{
    struct replica_purge_pass *pass = context;
    const struct replica_id name = purge_digest_of_path(item->name.path);
    if (!map_newest_is(&pass->newest, item->key, item->key_n, pass->seq) || item->version->tombstone)
        return 0;
    pass->next.records_n++;
    for (size_t i = 0; i < REPLICA_ID_SIZE; i++)
        pass->next.digest.bytes[i] ^= name.bytes[i];
    if (item->version->stamp.hlc > pass->next.hlc)
        pass->next.hlc = item->version->stamp.hlc;
    return purge_digest_read(&pass->digests, item->version, find_arrival(pass, item->version));
}

int replica_purge_pass_load(struct replica_purge_pass *pass)
{
    struct purge_scan scan = {.kv = pass->volume->map.kv, .visit = load_purge_record, .context = pass};
    map_key_start(&scan.prefix, 'e', &pass->volume->state.id);
    map_key_append_path(&scan.prefix, PURGE_RECORDS, (struct replica_path){"", 0});
    int rv = purge_scan_some(&scan, &pass->position, LOAD_RECORDS);
    REPLICA_SET_EACH (const struct purge_unrecorded, data, &pass->volume->purge.unrecorded)
        if (rv == 0)
            rv =
                purge_digest_add(&pass->digests, (struct purge_digest){.id = data->digest, .seq = data->seq});
    return rv;
}

/* A new purge needs a wipe even if no record has its data: versions that have expired may be left in the files. */
void replica_purge_pass_adopt(struct replica_purge_pass *pass, struct replica_kv_batch *log)
{
    struct replica_purge_state *state = &pass->volume->purge.state;
    if (replica_id_equal(&state->digest, &pass->next.digest))
        return;
    if (!state->needs_wipe && state->copies_n == 0) {
        state->settled_seq = state->loaded_seq;
        purge_clear_unrecorded(pass->volume, log);
    }
    state->records_n = pass->next.records_n;
    state->digest = pass->next.digest;
    state->hlc = pass->next.hlc;
    state->loaded_seq = state->erased_seq = pass->seq;
    state->needs_wipe = true;
    purge_save(pass->volume, log);
}

static bool is_unsettled(const struct replica_purge_pass *pass, const struct purge_digest *digest)
{
    return digest != NULL && digest->seq > pass->volume->purge.state.settled_seq;
}

bool purge_pass_has_data(const struct replica_purge_pass *pass, const struct replica_entry *entry)
{
    return is_unsettled(pass, purge_digest_find(&pass->digests, purge_digest_of_data(entry)));
}

bool replica_purge_pass_has_content(const struct replica_purge_pass *pass,
                                    const struct replica_content_id *content)
{
    return is_unsettled(pass, purge_digest_find(&pass->digests, purge_digest_of_content(content)));
}

bool replica_purge_pass_has_path(const struct replica_purge_pass *pass, struct replica_path path)
{
    const struct purge_digest newest =
        purge_digest_match_name(&pass->digests, &(struct replica_target_name){.path = path});
    return is_unsettled(pass, &newest);
}

/* A tag that was built before a purge can be stamped after it. If its file has expired meanwhile, no record has the digest of that
 * data, so only the path can identify the copy. */
int purge_pass_check_late_tag(const struct replica_purge_pass *pass, const struct replica_target_name *name,
                              const struct replica_entry *entry, bool *ret_is)
{
    struct replica_target_name shown = {.target = REPLICA_TARGET_PATH};
    char text[REPLICA_PATH_MAX + 1];

    *ret_is = false;
    if (name->target != REPLICA_TARGET_PATH || entry->kind != REPLICA_KIND_FILE ||
        !replica_tag_is_target(name))
        return 0;

    const struct purge_digest digest = purge_digest_match_name(&pass->digests, name);
    if (!is_unsettled(pass, &digest) || !replica_tag_store_shown_path(name->path, text, &shown.path))
        return 0;

    /* If the path has been written since the purge, or its removal is forgotten, the tag may have a new file. */
    struct replica_version newest = {0};
    const int rv = replica_map_get(&pass->volume->map, &shown, MAP_NOW, &newest);
    *ret_is = rv == 0 && newest.stamp.hlc <= digest.hlc;

    replica_version_close(&newest);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

void replica_purge_pass_note_copy(struct replica_purge_pass *pass, const struct replica_content_id *content)
{
    pass->next.copies_n++;
    pass->next.copy = *content;
}

void replica_purge_pass_note_found(struct replica_purge_pass *pass, struct replica_kv_batch *log)
{
    struct replica_purge_state *state = &pass->volume->purge.state;
    if (state->needs_wipe && state->erased_seq == pass->seq)
        return;
    state->needs_wipe = true;
    state->erased_seq = pass->seq;
    purge_save(pass->volume, log);
}

/* Without an hlc, the digest purges no other version. */
int purge_pass_add_content(struct replica_purge_pass *pass, const struct replica_content_id *content)
{
    return purge_digest_add(&pass->digests,
                            (struct purge_digest){.id = purge_digest_of_content(content), .seq = pass->seq});
}

int purge_pass_note_entry(struct replica_purge_pass *pass, const struct replica_entry *entry,
                          struct replica_kv_batch *log)
{
    replica_purge_pass_note_found(pass, log);
    return entry->blob.kind == REPLICA_BLOB_CONTENT ? purge_pass_add_content(pass, &entry->blob.content) : 0;
}

void replica_purge_pass_finish(struct replica_purge_pass *pass, struct replica_kv_batch *log)
{
    struct replica_purge_state *state = &pass->volume->purge.state;
    assert(!replica_purge_pass_is_outdated(pass));
    state->is_due = false;
    state->copies_n = pass->next.copies_n;
    state->copy = pass->next.copy;
    purge_save(pass->volume, log);
}
