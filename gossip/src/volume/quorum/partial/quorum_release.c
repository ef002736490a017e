/* Time is counted in ticks, which stop while this node does, so that keepers can report again after its own outage.
 *
 * Invariant: the record of a place is deleted no later than in the batch that begins a sweep without that place. A restart thus
 * never restores a place whose tree is incomplete. */
#include "volume/quorum/partial/quorum_release.h"

#include "replica/array.h"
#include "replica/mutant.h"
#include "replica/scan.h"

#include <stdlib.h>

#define LIVE_TICKS (3 * RELEASE_RENEW_TICKS) /* A silent keeper's releases can be opened for so long, */
#define TERM_TICKS 600                       /* and are kept for so long, in case it returns. */
#define SAVE_TICKS 4 /* A restart forgets less than this of the time without a report. */
#define KEY_PREFIX "Ok"

struct release_keeper {
    struct replica_id store; /* zero: the keepers before a restart */
    uint64_t tick;           /* of its last report */
};

struct kept_release {
    struct replica_link link;
    struct replica_id volume;
    struct replica_release release;
    uint64_t seq;  /* the kept place; 0: none yet */
    bool is_due;   /* A report has come since the place was found. */
    bool is_final; /* The tag has moved. Until then the place advances, so that it keeps no deleted tags. */
    struct release_keeper *keepers; /* at most one for each member */
    size_t n, capacity;

    /* For so long, only the unknown keepers from before a restart have kept it. This adds up over restarts, because a voter that
     * restarts within each term would otherwise keep every release forever. */
    uint64_t unclaimed_ticks;
    uint64_t saved_ticks; /* that number in the record */
};

static void code_kept(struct replica_codec *c, struct kept_release *kept)
{
    replica_codec_begin(c);
    replica_codec_id(c, &kept->volume);
    replica_release_code(c, &kept->release);
    replica_codec_uint(c, &kept->seq, UINT64_MAX);
    if (replica_codec_has_more(c, kept->saved_ticks > 0))
        replica_codec_uint(c, &kept->saved_ticks, UINT64_MAX);
    replica_codec_end(c);
}

static void write_kept(const struct kept_release *kept, struct gossip_update *update)
{
    uint8_t key[2 + 2 * REPLICA_ID_SIZE + REPLICA_TAG_NAME_MAX] = KEY_PREFIX;
    const size_t head = sizeof key - REPLICA_TAG_NAME_MAX, n = strlen(kept->release.tag);
    memcpy(key + 2, kept->volume.bytes, REPLICA_ID_SIZE);
    memcpy(key + 2 + REPLICA_ID_SIZE, kept->release.tree.bytes, REPLICA_ID_SIZE);
    memcpy(key + head, kept->release.tag, n);
    if (kept->seq != 0)
        RECORD_PUT(update, key, head + n, code_kept, kept);
    else
        replica_kv_batch_delete(&update->log, key, head + n);
}

static void free_kept(struct gossip_quorum *quorum, struct kept_release *kept)
{
    replica_list_remove(&quorum->releases.kept, &kept->link);
    free(kept->keepers);
    free(kept);
}

void quorum_release_close(struct gossip_quorum *quorum)
{
    REPLICA_LIST_EACH (struct kept_release, kept, &quorum->releases.kept, link)
        free_kept(quorum, kept);
    quorum_release_report_close(quorum);
}

/* Keepers */

/* Removes that keeper, which may be NULL, and those whose term has ended. */
static void remove_keepers(const struct gossip_quorum *quorum, struct kept_release *kept,
                           const struct replica_id *store)
{
    for (size_t i = kept->n; i-- > 0;)
        if (quorum->releases.ticks > kept->keepers[i].tick + TERM_TICKS ||
            (store != NULL && replica_id_equal(&kept->keepers[i].store, store)))
            kept->keepers[i] = kept->keepers[--kept->n];
}

/* A release beyond the volume's limit is ignored. */
static int add_keeper(struct gossip_quorum *quorum, const struct kept_release *model,
                      const struct replica_id *store)
{
    const struct release_keeper keeper = {*store, quorum->releases.ticks};
    struct kept_release *kept = NULL;
    size_t n = 0;
    REPLICA_LIST_EACH (struct kept_release, other, &quorum->releases.kept, link) {
        if (!replica_id_equal(&other->volume, &model->volume))
            continue;
        n++;
        if (replica_id_equal(&other->release.tree, &model->release.tree) &&
            strcmp(other->release.tag, model->release.tag) == 0)
            kept = other;
    }
    if (kept == NULL && n == REPLICA_RELEASES_MAX)
        return 0;
    if (kept == NULL) {
        if ((kept = malloc(sizeof *kept)) == NULL)
            return REPLICA_E_NOMEM;
        *kept = *model;
        replica_list_append(&quorum->releases.kept, &kept->link);
    }
    kept->is_due = true;
    remove_keepers(quorum, kept, store);
    return replica_array_insert(&kept->keepers, &kept->n, &kept->capacity, sizeof keeper, kept->n, &keeper);
}

int quorum_release_take_list(struct gossip_quorum *quorum, const struct replica_id *volume,
                             const struct replica_id *keeper, struct record_items list,
                             struct gossip_update *update)
{
    struct kept_release model = {.volume = *volume};
    int rv = 0;
    REPLICA_LIST_EACH (struct kept_release, kept, &quorum->releases.kept, link)
        if (replica_id_equal(&kept->volume, volume))
            remove_keepers(quorum, kept, keeper);
    for (size_t i = 0; rv == 0 && i < list.n; i++)
        rv = REPLICA_READ(&list.reader, replica_release_code, &model.release) != 0
                 ? REPLICA_E_MALFORMED
                 : add_keeper(quorum, &model, keeper);
    quorum->releases.is_review_due = update->again = true;
    return rv;
}

static void count_unclaimed(struct kept_release *kept)
{
    if (kept->n == 1 && replica_id_is_zero(&kept->keepers[0].store))
        kept->unclaimed_ticks++;
    else
        kept->unclaimed_ticks = 0;

    if (kept->unclaimed_ticks > TERM_TICKS)
        kept->n = 0;
}

static int load_kept(struct gossip_quorum *quorum, const uint8_t *value, size_t n)
{
    struct kept_release model = {.seq = 0};
    if (REPLICA_DECODE(value, n, code_kept, &model) != 0)
        return REPLICA_E_CORRUPT;
    model.unclaimed_ticks = model.saved_ticks;

    const struct attached_volume *attached = attached_volume_find(quorum->table, &model.volume);
    const int rv = attached == NULL ? 0 : replica_release_keep_place(attached->volume, model.seq);
    return rv != 0 ? rv : add_keeper(quorum, &model, &(struct replica_id){{0}});
}

/* Places */

/* A release that this replica lacks is forgotten until the next report. */
static int review_kept(struct gossip_quorum *quorum, struct kept_release *kept, struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &kept->volume);
    remove_keepers(quorum, kept, NULL);
    const bool is_wanted = attached != NULL && kept->n > 0;
    uint64_t seq = is_wanted ? kept->seq : 0;
    int rv = 0;
    if (is_wanted && kept->is_due && !kept->is_final) {
        rv = replica_release_find_place(attached->volume, &kept->release, true, &update->reads, &seq);
        kept->is_final = rv == 0 && seq < replica_volume_state(attached->volume)->applied_seq;
        kept->is_due = false;
        update->reads += 2;
    }
    if (attached != NULL && seq != kept->seq) {
        replica_release_drop_place(attached->volume, kept->seq);
        rv = seq == 0 ? 0 : replica_release_keep_place(attached->volume, seq);
    }

    const bool is_count_stale = kept->unclaimed_ticks / SAVE_TICKS != kept->saved_ticks / SAVE_TICKS;
    if (seq != kept->seq || is_count_stale) {
        kept->seq = seq;
        kept->saved_ticks = kept->unclaimed_ticks;
        write_kept(kept, update);
    }
    if (seq == 0)
        free_kept(quorum, kept);
    return rv == REPLICA_E_EXPIRED ? 0 : rv;
}

static int tick_releases(struct gossip_quorum *quorum, struct gossip_update *update)
{
    struct quorum_releases *releases = &quorum->releases;
    if (quorum->time.now_ms >= releases->tick_at_ms) {
        releases->tick_at_ms = quorum->time.now_ms + RELEASE_TICK_MS;
        releases->ticks++;
        releases->is_review_due = true;
        releases->is_report_due |= releases->reports.n > 0;
        REPLICA_LIST_EACH (struct kept_release, kept, &releases->kept, link)
            count_unclaimed(kept);
    }
    int rv = releases->is_report_due ? quorum_release_report(quorum, update) : 0;
    if (releases->kept.n + releases->reports.n > 0)
        gossip_update_wake(update, releases->tick_at_ms);
    if (!releases->is_review_due)
        return rv;
    releases->is_review_due = false;
    REPLICA_LIST_EACH (struct kept_release, kept, &releases->kept, link)
        if (update->reads >= GOSSIP_STEP_READS_MAX)
            releases->is_review_due = update->again = true;
        else if (rv == 0)
            rv = review_kept(quorum, kept, update);
    return rv;
}

int quorum_release_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                         struct gossip_update *update)
{
    if (event->kind != GOSSIP_QUORUM_EVENT_START)
        return event->kind == GOSSIP_QUORUM_EVENT_TIMER ? tick_releases(quorum, update) : 0;
    struct replica_scan scan = REPLICA_SCAN(quorum->table->log, KEY_PREFIX, 2);
    while (replica_scan_next(&scan))
        scan.rv = load_kept(quorum, scan.value, scan.value_n);
    return replica_scan_end(&scan);
}

/* Readers */

static bool has_live_keeper(const struct gossip_quorum *quorum, const struct kept_release *kept)
{
    for (size_t i = 0; i < kept->n; i++)
        if (quorum->releases.ticks - kept->keepers[i].tick <= (uint64_t)LIVE_TICKS)
            return true;
    return false;
}

/* Completes a release, whose tag may be empty. Errors: NOTFOUND. */
static int find_release(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                        struct replica_release *release)
{
    const struct replica_map *map = replica_volume_map(attached->volume);
    const bool takes_any_tag = release->tag[0] == '\0' || REPLICA_MUTANT(RELEASE_OF_ANY_TAG);
    struct replica_id tree;
    REPLICA_LIST_EACH (const struct kept_release, kept, &quorum->releases.kept, link)
        if (replica_id_equal(&kept->volume, &attached->id) &&
            replica_id_equal(&kept->release.tree, &release->tree) &&
            (takes_any_tag || strcmp(kept->release.tag, release->tag) == 0) &&
            has_live_keeper(quorum, kept)) {
            *release = kept->release;
            return 0;
        }
    if (takes_any_tag)
        return replica_tag_find_name(map, &release->tree, release->tag);
    const int rv =
        replica_tag_find(map, replica_volume_state(attached->volume)->applied_seq, release->tag, &tree);
    return rv == 0 && !replica_id_equal(&tree, &release->tree) ? REPLICA_E_NOTFOUND : rv;
}

int quorum_release_describe(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                            const struct replica_slice_snapshot *wanted, size_t *reads,
                            struct replica_slice_snapshot *ret_snapshot)
{
    struct replica_release release = {.tree = wanted->tree};
    memcpy(release.tag, wanted->release.tag, sizeof release.tag);
    int rv = find_release(quorum, attached, &release);
    if (rv == 0)
        rv = replica_release_describe(attached->volume, &release, reads, ret_snapshot);
    return rv == REPLICA_E_EXPIRED ? REPLICA_E_NOTFOUND : rv;
}
