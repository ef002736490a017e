/* Before a voter frees history, it asks every live node what its open views show. Nothing is sent while voters have space,
 * and a restart loses nothing that the next poll would not bring again.
 *
 * A view of the latest state that is opened or reloaded after the answer shows at least what the voter had applied when it asked, so the voter
 * frees only versions that had been replaced by then. A node with views or with a reload under way may still move to any
 * state from the one that it has applied, and reports that state too.
 *
 * A node that is alive but does not answer is represented by its previous answer. The voter then frees only versions that
 * had been replaced before the last poll that all nodes answered. */
#include "retention/retention.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/view_shown.h"

#include <stdlib.h>

#define ASK_AGAIN_MS 250
#define SILENT_MS    1000  /* After this time, a node's previous answer is used. */
#define EXCUSED_MS   30000 /* A node that cannot catch up delays one run in this time. */
/* An older node that has a volume sends a digest to one of its voters every second. */
#define OLDER_READER_MS 60000

#define VOLUME_SNAPSHOTS_MAX 128          /* in one answer; the last one stands for all later states */
#define ENTRIES_SIZE_MAX     (128 * 1024) /* A longer answer is replaced by one that protects everything. */
#define SHOWN_MAX            4096 /* different snapshots of one volume; the last one protects everything */

#define OWN_FIELDS 3

static const struct replica_id ALL_VOLUMES;
static const struct replica_vector BEGINNING;

/* Answering */

struct entries {
    struct replica_buffer bytes;
    size_t n;
};

static void add_entry(struct entries *entries, const struct replica_id *volume, enum replica_shown_kind kind,
                      const struct replica_vector *vector)
{
    replica_pack_id(&entries->bytes, volume);
    replica_pack_uint(&entries->bytes, kind);
    replica_vector_pack(&entries->bytes, vector);
    entries->n++;
}

static void add_cut(struct entries *entries, const struct replica_view_options *options)
{
    replica_pack_id(&entries->bytes, &options->volume);
    replica_pack_uint(&entries->bytes, REPLICA_SHOWN_CUT);
    replica_pack_stamp(&entries->bytes, &options->version.stamp);
    entries->n++;
}

/* Once the answer is long, the ids are left out. The voter then takes any commit of this node for the view's own. */
static void add_own(struct entries *entries, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    struct replica_id commits[REPLICA_VIEW_OWN_MAX];
    const size_t n = replica_view_shown_own(view, commits);
    const bool fits = entries->bytes.size < ENTRIES_SIZE_MAX / 2;
    replica_pack_id(&entries->bytes, &options->volume);
    replica_pack_uint(&entries->bytes, REPLICA_SHOWN_WITH_OWN);
    replica_pack_array(&entries->bytes, OWN_FIELDS);
    replica_vector_pack(&entries->bytes, &options->vector);
    replica_pack_bin(&entries->bytes, commits, fits ? n * REPLICA_ID_SIZE : 0);
    replica_pack_bool(&entries->bytes, fits && n < REPLICA_VIEW_OWN_MAX);
    entries->n++;
}

/* The states before its snapshot that a view references. */
static void add_bases(struct entries *entries, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct replica_view_basis *bases[REPLICA_VIEW_BASES_MAX];
    const size_t n = replica_view_shown_bases(view, bases);
    if (replica_view_shown_has_unknown_basis(view) || options->flags & REPLICA_VIEW_RESCUE) {
        add_entry(entries, &options->volume, REPLICA_SHOWN_UP_TO, &options->vector);
        return;
    }
    for (size_t i = 0; i < n && !REPLICA_MUTANT(FREE_WHAT_CHANGES_NEED); i++)
        add_entry(entries, &options->volume,
                  bases[i]->includes_later ? REPLICA_SHOWN_SINCE : REPLICA_SHOWN_EXACT, &bases[i]->vector);
}

struct snapshot {
    const struct replica_view *view;
    const struct replica_view_options *options;
};

static int compare_snapshots(const void *a, const void *b)
{
    const struct replica_view_options *one = ((const struct snapshot *)a)->options,
                                      *two = ((const struct snapshot *)b)->options;
    const int order = replica_id_compare(&one->volume, &two->volume);
    return order != 0 ? order : (one->snapshot > two->snapshot) - (one->snapshot < two->snapshot);
}

static bool shows_the_same(const struct replica_view_options *one, const struct replica_view_options *two)
{
    return replica_vector_equal(&one->vector, &two->vector) &&
           replica_stamp_compare(&one->version.stamp, &two->version.stamp) == 0;
}

/* The snapshots of one volume, the oldest first. */
static void add_snapshots(struct entries *entries, const struct snapshot *snapshots, size_t n)
{
    size_t added = 0;
    for (size_t i = 0; i < n; i++) {
        const struct replica_view_options *options = snapshots[i].options;
        const bool has_own = replica_view_info(snapshots[i].view)->own.n > 0;
        add_bases(entries, snapshots[i].view);
        if (i > 0 && !has_own && shows_the_same(options, snapshots[i - 1].options))
            continue;
        if (replica_view_is_cut(options))
            add_cut(entries, options);
        else if (++added == VOLUME_SNAPSHOTS_MAX)
            add_entry(entries, &options->volume, REPLICA_SHOWN_SINCE, &options->vector);
        else if (added < VOLUME_SNAPSHOTS_MAX && has_own)
            add_own(entries, snapshots[i].view);
        else if (added < VOLUME_SNAPSHOTS_MAX)
            add_entry(entries, &options->volume, REPLICA_SHOWN_EXACT, &options->vector);
    }
}

static void add_applied(const struct gossip_retention *retention, const struct replica_id *volume,
                        struct entries *entries)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, volume);
    if (attached != NULL)
        add_entry(entries, volume, REPLICA_SHOWN_SOON, &replica_volume_state(attached->volume)->applied);
}

/* The views of the volumes that `voter` votes for. A rescued copy on another node shows what the voters have lost. */
static int add_views(const struct gossip_retention *retention, const struct replica_id *voter,
                     struct entries *entries)
{
    const bool is_self = replica_id_equal(voter, &retention->self);
    const size_t count = replica_view_table_count(retention->views);
    struct snapshot *snapshots = calloc(count + 1, sizeof *snapshots);
    size_t n = 0;
    if (snapshots == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < count; i++) {
        const struct replica_view *view = replica_view_table_at(retention->views, i);
        snapshots[n] = (struct snapshot){view, &replica_view_info(view)->options};
        n += gossip_control_has_seat(retention->control, &snapshots[n].options->volume, voter) &&
             (is_self || (snapshots[n].options->flags & REPLICA_VIEW_RESCUE) == 0);
    }
    qsort(snapshots, n, sizeof *snapshots, compare_snapshots);
    for (size_t first = 0, end = 0; first < n; first = end) {
        const struct replica_id *volume = &snapshots[first].options->volume;
        while (end < n && replica_id_equal(&snapshots[end].options->volume, volume))
            end++;
        add_snapshots(entries, &snapshots[first], end - first);
        add_applied(retention, volume, entries);
    }
    free(snapshots);
    return 0;
}

/* Reloads under way, and what this node has yet to fetch as a voter. Neither is a view, so they may be left out. */
static void add_catching_up(const struct gossip_retention *retention, const struct replica_id *voter,
                            struct entries *entries)
{
    for (size_t i = 0; i < retention->quorum->reloads_n && entries->bytes.size < ENTRIES_SIZE_MAX / 2; i++)
        if (gossip_control_has_seat(retention->control, &retention->quorum->reloads[i]->volume, voter))
            add_applied(retention, &retention->quorum->reloads[i]->volume, entries);
    for (size_t i = 0; i < retention->table->n && entries->bytes.size < ENTRIES_SIZE_MAX / 2; i++) {
        const struct attached_volume *attached = retention->table->items[i];
        if (!replica_id_equal(voter, &retention->self) &&
            gossip_control_has_seat(retention->control, &attached->id, voter) &&
            gossip_control_has_seat(retention->control, &attached->id, &retention->self))
            add_entry(entries, &attached->id, REPLICA_SHOWN_SOON,
                      &replica_volume_state(attached->volume)->held);
    }
}

static int pack_entries(const struct gossip_retention *retention, const struct replica_id *voter,
                        struct replica_buffer *out)
{
    struct entries entries = {.n = 0};
    const int rv = add_views(retention, voter, &entries);
    add_catching_up(retention, voter, &entries);
    if (entries.bytes.size > ENTRIES_SIZE_MAX) {
        replica_buffer_clear(&entries.bytes);
        entries.n = 0;
        add_entry(&entries, &ALL_VOLUMES, REPLICA_SHOWN_SINCE, &BEGINNING);
    }
    replica_pack_array(out, entries.n * 3);
    replica_buffer_append(out, entries.bytes.data, entries.bytes.size);
    out->failed = out->failed || entries.bytes.failed;
    replica_buffer_close(&entries.bytes);
    return out->failed ? REPLICA_E_NOMEM : rv;
}

int retention_shown_receive_ask(struct gossip_retention *retention, const struct gossip_message *message,
                                struct gossip_update *update)
{
    const struct replica_id *voter = &message->from->store;
    struct replica_pack_reader reader;
    struct replica_buffer payload;
    uint64_t round;
    bool hurries;
    size_t n;
    int rv;
    replica_pack_reader_init(&reader, message->payload, message->size);
    replica_pack_read_array(&reader, REPLICATION_FIELDS_MAX, &n);
    replica_pack_read_uint(&reader, UINT64_MAX, &round);
    replica_pack_read_bool(&reader, &hurries);
    if (replication_finish_fields(&reader, n, 2) != 0)
        return REPLICA_E_MALFORMED;
    if (message->from->role != GOSSIP_ROLE_VOTER)
        return REPLICA_E_DENIED;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 2);
    replica_pack_uint(&payload, round);
    rv = pack_entries(retention, voter, &payload);
    /* It is durable, because a crash could otherwise take a view back to an earlier snapshot. */
    if (rv == 0)
        gossip_update_send(update, voter, GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWS, &payload,
                           retention->running->failed == 0);
    replica_buffer_close(&payload);
    if (hurries && retention->running->failed == 0)
        digest_send_to(retention->replication, voter, update);
    return rv;
}

/* Polling */

static int compare_reports(const void *a, const void *b)
{
    return replica_id_compare(&((const struct shown_report *)a)->store,
                              &((const struct shown_report *)b)->store);
}

static struct shown_report *find_report(const struct retention_shown *shown, const struct replica_id *store)
{
    const struct shown_report key = {.store = *store};
    return shown->reports_n == 0
               ? NULL
               : bsearch(&key, shown->reports, shown->reports_n, sizeof key, compare_reports);
}

static void free_reports(struct retention_shown *shown)
{
    for (size_t i = 0; i < shown->reports_n; i++)
        replica_buffer_close(&shown->reports[i].entries);
    free(shown->reports);
}

/* Makes one report for each live node, and keeps the answers of those that had one. */
static int list_nodes(struct gossip_retention *retention)
{
    struct retention_shown *shown = &retention->shown;
    struct shown_report *reports = calloc(gossip_member_count(retention->member) + 1, sizeof *reports),
                        *before;
    struct gossip_member_record record;
    size_t cursor = 0, n = 0;
    if (reports == NULL)
        return REPLICA_E_NOMEM;
    shown->older = (struct replica_id){{0}};
    while (gossip_member_next(retention->member, &cursor, &record)) {
        if (record.state > GOSSIP_MEMBER_SUSPECT || replica_id_equal(&record.store, &retention->self))
            continue;
        if ((record.features & GOSSIP_FEATURE_VERSIONS) == 0) {
            shown->older = record.store;
        } else if ((before = find_report(shown, &record.store)) != NULL) {
            reports[n++] = *before;
            replica_buffer_init(&before->entries);
        } else {
            reports[n++].store = record.store;
        }
    }
    qsort(reports, n, sizeof *reports, compare_reports);
    free_reports(shown);
    shown->reports = reports;
    shown->reports_n = n;
    return 0;
}

static void ask(const struct retention_shown *shown, const struct replica_id *store,
                struct gossip_update *update)
{
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 2);
    replica_pack_uint(&payload, shown->round);
    replica_pack_bool(&payload, shown->hurries);
    gossip_update_send(update, store, GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWS_ASK, &payload, false);
    replica_buffer_close(&payload);
}

int retention_shown_poll(struct gossip_retention *retention, bool hurries, uint64_t now_ms,
                         struct gossip_update *update)
{
    struct retention_shown *shown = &retention->shown;
    const int rv = list_nodes(retention);
    if (rv != 0)
        return rv;
    shown->round = gossip_random_next(retention->random);
    shown->hurries = hurries;
    shown->began_ms = now_ms;
    shown->awaited_n = 0;
    shown->volume = shown->silent = (struct replica_id){{0}};
    for (size_t i = 0; i < retention->table->n; i++)
        retention->table->items[i]->trim.polled_seq =
            replica_volume_state(retention->table->items[i]->volume)->applied_seq;
    for (size_t i = 0; i < shown->reports_n; i++) {
        shown->reports[i].is_fresh = shown->reports[i].is_behind = false;
        shown->awaited_n += !shown->reports[i].is_silent;
        ask(shown, &shown->reports[i].store, update);
    }
    shown->check_ms = shown->awaited_n == 0 ? now_ms : now_ms + ASK_AGAIN_MS;
    return 0;
}

static void read_own(struct replica_pack_reader *reader, struct replica_shown *shown)
{
    size_t n, size;
    replica_pack_read_array(reader, OWN_FIELDS, &n);
    replica_vector_read(reader, &shown->vector);
    replica_pack_read_bin(reader, (size_t)REPLICA_VIEW_OWN_MAX * REPLICA_ID_SIZE, &shown->own, &size);
    replica_pack_read_bool(reader, &shown->is_own_complete);
    shown->own_n = size / REPLICA_ID_SIZE;
    reader->failed = reader->failed || n != OWN_FIELDS || size % REPLICA_ID_SIZE != 0;
}

/* The entry borrows from the reader's bytes. */
static int read_entry(struct replica_pack_reader *reader, struct replica_id *ret_volume,
                      struct replica_shown *ret_shown)
{
    uint64_t kind;
    replica_pack_read_id(reader, ret_volume);
    replica_pack_read_uint(reader, REPLICA_SHOWN_KINDS - 1, &kind);
    replica_vector_clear(&ret_shown->vector);
    ret_shown->stamp = (struct replica_stamp){0};
    ret_shown->own_n = 0;
    if (kind == REPLICA_SHOWN_CUT)
        replica_pack_read_stamp(reader, &ret_shown->stamp);
    else if (kind == REPLICA_SHOWN_WITH_OWN)
        read_own(reader, ret_shown);
    else
        replica_vector_read(reader, &ret_shown->vector);
    ret_shown->kind = (enum replica_shown_kind)kind;
    return reader->failed ? REPLICA_E_MALFORMED : 0;
}

/* Whether the sender may read any volume that this node votes for. */
static bool reads_any(const struct gossip_retention *retention, const struct gossip_principal *from)
{
    for (size_t i = 0; i < retention->table->n; i++)
        if (replication_may_read(retention->replication, &retention->table->items[i]->id, from))
            return true;
    return false;
}

/* Keeps the entries about volumes that the sender may read. */
static void store_entries(const struct gossip_retention *retention, const struct gossip_principal *from,
                          struct replica_pack_reader reader, size_t count, struct shown_report *report)
{
    replica_buffer_clear(&report->entries);
    replica_pack_nil(&report->entries); /* An answer without entries is not empty. */
    for (size_t i = 0; i < count; i += 3) {
        const size_t offset = reader.offset;
        struct replica_shown shown;
        struct replica_id volume;
        (void)read_entry(&reader, &volume, &shown);
        if (replica_id_is_zero(&volume) ? count == 3 && reads_any(retention, from)
                                        : replication_may_read(retention->replication, &volume, from))
            replica_buffer_append(&report->entries, reader.data + offset, reader.offset - offset);
    }
}

int retention_shown_receive(struct gossip_retention *retention, const struct gossip_message *message,
                            struct gossip_update *update)
{
    struct retention_shown *shown = &retention->shown;
    struct shown_report *report = find_report(shown, &message->from->store);
    struct replica_pack_reader reader, entries;
    struct replica_shown entry;
    struct replica_id volume;
    uint64_t round;
    size_t n, count;
    replica_pack_reader_init(&reader, message->payload, message->size);
    replica_pack_read_array(&reader, REPLICATION_FIELDS_MAX, &n);
    replica_pack_read_uint(&reader, UINT64_MAX, &round);
    replica_pack_read_array(&reader, ENTRIES_SIZE_MAX, &count);
    entries = reader;
    for (size_t i = 0; i < count && !reader.failed; i += 3)
        (void)read_entry(&reader, &volume, &entry);
    if (count % 3 != 0 || reader.offset - entries.offset > ENTRIES_SIZE_MAX ||
        replication_finish_fields(&reader, n, 2) != 0)
        return REPLICA_E_MALFORMED;
    if (report == NULL || round != shown->round || report->is_fresh)
        return 0;
    store_entries(retention, message->from, entries, count, report);
    shown->volume = (struct replica_id){{0}};
    shown->awaited_n -= !report->is_silent;
    report->is_fresh = true;
    report->is_silent = false;
    if (shown->awaited_n == 0) {
        shown->check_ms = 0;
        update->again = true;
    }
    return report->entries.failed ? REPLICA_E_NOMEM : 0;
}

/* Asks again those that have not answered, or gives up on them. Returns whether any is still waited for. */
static bool check_missing(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct retention_shown *shown = &retention->shown;
    bool waits = false;
    shown->silent = (struct replica_id){{0}};
    for (size_t i = 0; i < shown->reports_n; i++) {
        struct shown_report *report = &shown->reports[i];
        if (report->is_fresh)
            continue;
        if (!gossip_member_is_alive(retention->member, &report->store)) {
            replica_buffer_close(&report->entries);
            continue;
        }
        shown->silent = report->store;
        if (!report->is_silent && report->entries.size > 0 && now_ms >= shown->began_ms + SILENT_MS) {
            report->is_silent = true;
            shown->awaited_n--;
        }
        if (!report->is_silent || report->entries.size == 0) {
            waits = true;
            ask(shown, &report->store, update);
        }
    }
    return waits;
}

bool retention_shown_is_known(struct gossip_retention *retention, uint64_t now_ms,
                              struct gossip_update *update)
{
    struct retention_shown *shown = &retention->shown;
    if (now_ms >= shown->check_ms && !check_missing(retention, now_ms, update)) {
        for (size_t i = 0; i < retention->table->n && replica_id_is_zero(&shown->silent); i++)
            retention->table->items[i]->trim.answered_seq = retention->table->items[i]->trim.polled_seq;
        return true;
    }
    if (now_ms >= shown->check_ms)
        shown->check_ms = now_ms + ASK_AGAIN_MS;
    gossip_update_wake(update, shown->check_ms);
    return false;
}

void retention_shown_excuse(struct gossip_retention *retention, uint64_t now_ms)
{
    for (size_t i = 0; i < retention->shown.reports_n; i++)
        if (retention->shown.reports[i].is_behind)
            retention->shown.reports[i].excused_until_ms = now_ms + EXCUSED_MS;
}

const struct replica_id *retention_shown_older_reader(const struct gossip_retention *retention,
                                                      const struct attached_volume *attached, uint64_t now_ms)
{
    const struct attached_trim *trim = &attached->trim;
    if (replica_id_is_zero(&retention->shown.older))
        return NULL;
    if (now_ms < trim->older_reader_ms + OLDER_READER_MS &&
        gossip_member_is_alive(retention->member, &trim->older_reader))
        return &trim->older_reader;
    /* Other older readers may have been heard before that one, or before this node became a voter. */
    return now_ms < trim->older_reader_ms + OLDER_READER_MS || trim->older_reader_ms == 0
               ? &retention->shown.older
               : NULL;
}

/* The snapshots of one volume */

static bool is_listed(const struct retention_shown *shown, const struct replica_shown *entry)
{
    for (size_t i = 0; i < shown->shown_n && entry->kind != REPLICA_SHOWN_WITH_OWN; i++)
        if (shown->shown[i].kind == entry->kind &&
            replica_vector_equal(&shown->shown[i].vector, &entry->vector) &&
            replica_stamp_compare(&shown->shown[i].stamp, &entry->stamp) == 0)
            return true;
    return false;
}

static int add_shown(struct retention_shown *shown, struct replica_shown *entry)
{
    if (shown->shown_n == SHOWN_MAX || is_listed(shown, entry))
        return 0;
    if (shown->shown_n == SHOWN_MAX - 1)
        *entry = (struct replica_shown){.kind = REPLICA_SHOWN_SINCE, .node = entry->node};
    if (replica_grow(&shown->shown, shown->shown_n, &shown->shown_capacity, sizeof *entry) != 0)
        return REPLICA_E_NOMEM;
    shown->shown[shown->shown_n++] = *entry;
    return 0;
}

/* A snapshot that has all commits of this voter shows none of its history. */
static int add_report(struct gossip_retention *retention, const struct attached_volume *attached,
                      struct shown_report *report, struct replica_pack_reader *reader, uint64_t now_ms)
{
    const struct replica_vector *applied = &replica_volume_state(attached->volume)->applied;
    struct replica_shown entry = {.node = report->store};
    struct replica_id volume;
    int rv = 0;
    while (rv == 0 && reader->offset < reader->size && read_entry(reader, &volume, &entry) == 0) {
        if ((!replica_id_is_zero(&volume) && !replica_id_equal(&volume, &attached->id)) ||
            (entry.kind != REPLICA_SHOWN_UP_TO && replica_vector_covers(&entry.vector, applied)) ||
            (entry.kind == REPLICA_SHOWN_SOON && now_ms < report->excused_until_ms))
            continue;
        report->is_behind = report->is_behind || entry.kind == REPLICA_SHOWN_SOON;
        rv = add_shown(&retention->shown, &entry);
    }
    return rv;
}

static int add_remote(struct gossip_retention *retention, const struct attached_volume *attached,
                      uint64_t now_ms)
{
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < retention->shown.reports_n && !REPLICA_MUTANT(FREE_WHAT_OTHERS_SHOW);
         i++) {
        struct shown_report *report = &retention->shown.reports[i];
        struct replica_pack_reader reader;
        replica_pack_reader_init(&reader, report->entries.data, report->entries.size);
        if (replica_pack_skip(&reader) == 0)
            rv = add_report(retention, attached, report, &reader, now_ms);
    }
    return rv;
}

static int add_local(struct gossip_retention *retention, const struct attached_volume *attached,
                     uint64_t now_ms)
{
    struct shown_report *own = &retention->shown.own;
    struct replica_pack_reader reader;
    size_t n;
    int rv;
    own->store = retention->self;
    replica_buffer_clear(&own->entries);
    rv = pack_entries(retention, &retention->self, &own->entries);
    replica_pack_reader_init(&reader, own->entries.data, own->entries.size);
    if (rv == 0 && replica_pack_read_array(&reader, SIZE_MAX, &n) == 0)
        rv = add_report(retention, attached, own, &reader, now_ms);
    return rv;
}

int retention_shown_scope(struct gossip_retention *retention, const struct attached_volume *attached,
                          uint64_t now_ms, struct replica_reclaim_scope *ret_scope)
{
    struct retention_shown *shown = &retention->shown;
    int rv = 0;
    if (!replica_id_equal(&shown->volume, &attached->id)) {
        shown->volume = attached->id;
        shown->shown_n = 0;
        rv = add_remote(retention, attached, now_ms);
        shown->remote_n = shown->shown_n;
    }
    shown->shown_n = shown->remote_n;
    if (rv == 0)
        rv = add_local(retention, attached, now_ms);
    if (rv == 0)
        *ret_scope = (struct replica_reclaim_scope){.shown = shown->shown,
                                                    .shown_n = shown->shown_n,
                                                    .seq = attached->trim.answered_seq,
                                                    .held = &attached->durable};
    return rv;
}

void retention_shown_close(struct retention_shown *shown)
{
    free_reports(shown);
    replica_buffer_close(&shown->own.entries);
    free(shown->shown);
}
