/* A *series* is the large files of one directory, such as the shards of a model. Three ways of reading it are
 * recognized:
 *
 *   headers     the first chunk of one file after the other     the next files' first chunks are prefetched
 *   in order    most of a file, and then the next one           as many further files as were read
 *   at random   long ranges, back and forth                     each of these files, or all shards
 *
 * A reader of every n-th file, of columns or of short records matches none of them. A file that is wanted
 * waits until the budget (gossip/budget.h) has credit.
 *
 * A listing belongs to one snapshot. After a reload, the next miss lists the directory again, and the new
 * series inherits what is known about the files that have not changed.
 *
 * The misses of a volume whose directory is unknown form an *unlisted* series. It has only the files that
 * were missed, so nothing else is prefetched for it. */
#include "transfer/planner.h"

#include "replica/number.h"
#include "transfer/swarm_budget.h"
#include "transfer/swarm_import.h"

#include <assert.h>
#include <stdlib.h>

#define FILES_MAX   256
#define ENTRIES_MAX 400 /* of a directory, that one listing visits */
#define LISTING_MS  100 /* between listings that displace a series */
#define AHEAD_MAX   7   /* files, or headers */
/* At most this part of a file is prefetched for a reader that has read only the one before. */
#define START_PART 4
/* Jumps count as spread over a model once they have entered so many shards, or one less after the headers. */
#define ENTERED_MIN 3

enum wanted { WANTED_NOT, WANTED_HEADER, WANTED_START, WANTED_AHEAD, WANTED_SHARD };

struct file {
    struct replica_content_id content;
    uint64_t name, pattern; /* hashes; 0 in an unlisted series */
    uint64_t absent_at;     /* a hash of the latest place whose listing lacked this content; 0: none */
    uint32_t read_to;       /* the chunk after its latest miss; 0: it has had none */
    bool is_entered;        /* A reader has jumped into it. */
    bool has_head_start;
    enum wanted wanted, begun;
};

struct series {
    struct planner_scope scope;
    bool is_due; /* For some file, `wanted` may differ from `begun`. */

    /* In order */
    size_t current, passed; /* the file that is being read, and how many were read in a row before it */
    bool has_company;       /* Other nodes have read one of these files at the same time. */
    bool had_head_start, has_read_headers;

    /* At random */
    uint64_t jumped_to; /* the file and the chunk, as one number */
    bool wants_shards;

    size_t n;
    struct file files[FILES_MAX];
};

static bool is_listed(const struct series *series)
{
    return !replica_id_is_zero(&series->scope.directory.view);
}

static uint32_t chunks_of(const struct file *file)
{
    return replica_merkle_chunks(file->content.length);
}

static bool has_chunk(const struct gossip_swarm *swarm, const struct file *file, uint32_t chunk)
{
    return replica_contents_has(swarm->contents, &file->content,
                                (struct replica_piece){REPLICA_PIECE_CHUNK, chunk});
}

/* A head start is short, and a loader that goes from headers to tensors must not interrupt it. */
static void want(struct series *series, size_t at, enum wanted wanted)
{
    assert(at < series->n);

    if (series->files[at].has_head_start && wanted < WANTED_AHEAD)
        wanted = WANTED_AHEAD;
    series->is_due |= series->files[at].wanted != wanted;
    series->files[at].wanted = wanted;
}

static void want_nothing(struct series *series)
{
    for (size_t i = 0; i < series->n; i++)
        want(series, i, WANTED_NOT);
    series->passed = 0;
    series->wants_shards = series->has_company = false;
}

/* Headers, and files in order */

/* Whether more than half of each file from the current one up to `at` is here. A loader may skip tensors. */
static bool has_read_up_to(const struct gossip_swarm *swarm, const struct series *series, size_t at)
{
    for (size_t i = series->current; i < at; i++) {
        const struct replica_content_id *content = &series->files[i].content;
        const struct replica_contents_part part = replica_contents_part(swarm->contents, content);
        if (replica_contents_state(swarm->contents, content) < REPLICA_CONTENTS_FILLED &&
            part.present + part.buffered <= content->length / 2)
            return false;
    }
    return series->current < at;
}

/* The files take at most half of the cache, so that they are not evicted before they are read. Among other
 * readers, the rarest chunks come first and the files are completed together, so the window has to grow
 * faster. */
static void want_ahead(const struct gossip_swarm *swarm, struct series *series, size_t at)
{
    const size_t ahead = series->has_company ? 2 * series->passed : series->passed;
    uint64_t bytes = 0;
    for (size_t i = at; i < series->n && i <= at + replica_min(ahead, AHEAD_MAX); i++) {
        bytes += series->files[i].content.length;
        if (planner_fits(swarm, 2 * bytes))
            want(series, i, WANTED_AHEAD);
    }
}

/* Headers that were prefetched cause no miss, so the next miss may be several files further on. */
static bool is_next_header(const struct series *series, size_t at)
{
    return at > series->current && series->files[at].read_to == 1 &&
           series->files[series->current].read_to == 1 &&
           (at == series->current + 1 || series->files[at - 1].wanted != WANTED_NOT);
}

/* A swarm takes long to run empty and to fill again, so the window of the first file reaches a little into
 * the second. */
static void look_past_end(const struct gossip_swarm *swarm, struct series *series, size_t at)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &series->files[at].content);
    if (fetch == NULL || !swarm_reader_has_company(fetch) || !swarm_reader_is_in_order(swarm, fetch) ||
        fetch->large->present < replica_max(fetch->large->chunks / 2,
                                            replica_excess(fetch->large->chunks, swarm_lead(fetch->large))))
        return;
    series->has_company = true;
    if (at + 1 < series->n && series->files[at + 1].wanted < WANTED_START &&
        series->files[at + 1].pattern == series->files[at].pattern)
        want(series, at + 1, WANTED_START);
}

/* One short file has too few chunks to keep several importers busy. The guess is made only once for a series,
 * so that readers of every n-th file lose little. */
static void give_head_start(const struct gossip_swarm *swarm, struct series *series)
{
    assert(series->current < series->n);

    const struct file *first = &series->files[series->current];
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &first->content);
    uint64_t chunks = 0;
    if (!swarm_import_pace_is_shared(fetch) || !swarm_reader_is_in_order(swarm, fetch) ||
        fetch->large->began_at_end || chunks_of(first) > SWARM_AHEAD_MAX)
        return;
    series->had_head_start = series->has_company = true;
    for (size_t i = series->current + 1; i < series->n && i <= series->current + AHEAD_MAX; i++) {
        chunks += chunks_of(&series->files[i]);
        if (chunks > replica_min(SWARM_AHEAD_MAX, gossip_swarm_window_chunks(swarm->cache_bytes)) ||
            series->files[i].pattern != first->pattern)
            return;
        series->files[i].has_head_start = true;
        want(series, i, WANTED_AHEAD);
    }
}

static void follow_order(const struct gossip_swarm *swarm, struct series *series, size_t at)
{
    if (has_read_up_to(swarm, series, at)) {
        series->passed += at - series->current;
        want_ahead(swarm, series, at);
    } else if (at == series->current ||
               (series->passed > 0 && (at + 1 == series->current || at == series->current + 1))) {
        return; /* A loader's threads do not cross the end of a file together. */
    } else if (is_next_header(series, at)) {
        series->has_read_headers = true;
        for (size_t i = at + 1; i < series->n && i <= at + AHEAD_MAX; i++)
            want(series, i, WANTED_HEADER);
    } else {
        want_nothing(series);
    }
    series->current = at;
}

/* At random */

/* Returns whether the miss begins a range that may be a tensor. */
static bool is_jump(const struct gossip_swarm *swarm, const struct file *file, uint32_t first, uint32_t end)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &file->content);

    /* The kernel reads around a page fault, and its requests arrive in any order. */
    if (first == 0 || (first + 2 >= file->read_to && first <= file->read_to + 1) ||
        has_chunk(swarm, file, first - 1))
        return false;
    if (file->is_entered || file->begun == WANTED_SHARD)
        return true;

    /* Columnar formats and archives have their index at the end. Their ranges are long and out of order too,
     * but lead to the rest of the file only once half of it was needed. */
    if (end + 1 >= chunks_of(file))
        return false;
    return fetch == NULL || !fetch->large->began_at_end || fetch->large->present >= chunks_of(file) / 2;
}

static void count_miss(const struct gossip_swarm *swarm, struct series *series, size_t at, uint32_t first,
                       uint32_t end)
{
    struct file *file = &series->files[at];

    if (is_jump(swarm, file, first, end)) {
        const uint64_t position = (uint64_t)at << 32 | first;
        planner_random_count(&series->scope.sample, position < series->jumped_to);
        series->jumped_to = position;
        file->is_entered = true;
    }
    file->read_to = end;
}

static void forget_jumps(struct series *series)
{
    series->scope.sample = (struct planner_sample){0};
    series->jumped_to = 0;
    for (size_t i = 0; i < series->n; i++)
        series->files[i].is_entered = false;
}

/* Whether files of so many bytes are expected to be read completely. */
static bool is_read_whole(const struct series *series, enum planner_scale scale, uint64_t bytes)
{
    struct planner_sample sample = series->scope.sample;

    if (sample.jumps == 0 || sample.bytes < sample.jumps)
        return false;

    /* A loader that has read the headers has come back from the last file. */
    if (series->has_read_headers)
        sample.jumps_back++;
    return planner_random_reads_all(&sample, scale, bytes / (sample.bytes / sample.jumps));
}

/* Whether the reader needs all files with that pattern. */
static bool needs_shards(const struct gossip_swarm *swarm, const struct series *series, uint64_t pattern)
{
    uint64_t files = 0, entered = 0, bytes = 0;

    if (!is_listed(series) || series->n == FILES_MAX)
        return false;

    for (const struct file *file = series->files; file < series->files + series->n; file++)
        if (file->pattern == pattern) {
            files++;
            entered += file->is_entered;
            bytes += file->content.length;
        }

    /* A reader of all files enters a new one with most jumps, until it has been in half of them. */
    const bool is_sure_sooner = series->has_read_headers || files < ENTERED_MIN;
    if (entered < (is_sure_sooner ? ENTERED_MIN - 1 : ENTERED_MIN) ||
        2 * entered < replica_min(series->scope.sample.jumps, files))
        return false;

    return series->wants_shards ||
           (planner_fits(swarm, bytes) && is_read_whole(series, PLANNER_SHARDS, bytes));
}

/* The swarm completes the missed file for as long as its reader stays. */
static void complete_if_needed(const struct gossip_swarm *swarm, const struct series *series, size_t at)
{
    const struct replica_content_id *content = &series->files[at].content;
    struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);

    if (fetch == NULL || !is_read_whole(series, PLANNER_TENSORS, content->length))
        return;

    fetch->large->is_read_at_random = true;
    if (!swarm_space_is_transient(swarm, fetch) &&
        gossip_budget_credit(swarm->budget, &series->scope.directory.volume, content) > 0)
        fetch->large->is_read_all_over = true;
}

static void follow_miss(const struct gossip_swarm *swarm, struct series *series, size_t at)
{
    const uint64_t pattern = series->files[series->wants_shards ? series->current : at].pattern;
    const bool wants_shards = needs_shards(swarm, series, pattern);

    /* The jumps have kept to a few files, as those of a rank that needs only its own shards do. */
    if (series->wants_shards && !wants_shards)
        want_nothing(series);

    if (wants_shards) {
        if (!series->wants_shards)
            series->current = at;
        series->wants_shards = true;

        /* This is repeated for each miss, because a reload may have replaced some shards. */
        for (size_t i = 0; i < series->n; i++)
            want(series, i, series->files[i].pattern == pattern ? WANTED_SHARD : WANTED_NOT);
    } else if (is_listed(series)) {
        follow_order(swarm, series, at);
        look_past_end(swarm, series, at);
    }
    complete_if_needed(swarm, series, at);
}

/* Prefetching */

/* The chunks from its start on; 0: all. */
static uint32_t count_wanted(const struct file *file)
{
    if (file->wanted == WANTED_START)
        return (uint32_t)replica_clamp(chunks_of(file) / START_PART, 1, SWARM_LEAD_CHUNKS);
    return file->wanted == WANTED_HEADER;
}

/* Each file is tried once. If that fails, it is left to its reader. */
static void apply(struct gossip_swarm *swarm, const struct series *series, struct file *file)
{
    const struct gossip_swarm_directory *directory = &swarm->directory;
    const struct replica_content_id *content = &file->content;
    struct swarm_fetch *fetch;

    assert(file->wanted != file->begun);

    /* Only a prefetch of a whole file is worth ending. The short ones run out by themselves. */
    if (file->begun >= WANTED_AHEAD && file->wanted < WANTED_AHEAD)
        swarm_fetch_end_prefetch(swarm, content);
    file->begun = file->wanted;
    if (file->wanted == WANTED_NOT ||
        (directory->may_prefetch != NULL &&
         !directory->may_prefetch(directory->context, &series->scope.directory.volume, content)))
        return;

    swarm_fetch_prefetch(swarm, &series->scope.directory.volume, content, count_wanted(file));
    if ((fetch = swarm_fetch_find(swarm, content)) == NULL)
        return;
    fetch->large->position = (uint32_t)(file - series->files) + 1;
    fetch->large->is_read_all_over |= file->wanted == WANTED_SHARD;
}

/* A prefetch that already covers its whole file needs no more credit, and neither does ending one. */
static bool lacks_credit(const struct gossip_swarm *swarm, const struct series *series,
                         const struct file *file)
{
    return file->wanted > file->begun && file->begun < WANTED_AHEAD &&
           gossip_budget_credit(swarm->budget, &series->scope.directory.volume, &file->content) == 0;
}

static void apply_some(struct gossip_swarm *swarm, struct series *series)
{
    size_t n = 0;
    bool is_any_waiting = false;

    for (struct file *file = series->files; file < series->files + series->n; file++) {
        if (file->wanted == file->begun)
            continue;
        if (lacks_credit(swarm, series, file)) {
            is_any_waiting = true;
            continue;
        }
        if (file->wanted != WANTED_NOT &&
            (n++ == SWARM_WISHES_MAX || swarm->update->reads >= GOSSIP_STEP_READS_MAX)) {
            swarm->update->again = true;
            return;
        }
        apply(swarm, series, file);
    }
    series->is_due = is_any_waiting;
}

/* Listing */

struct listing {
    struct series *series;
    struct replica_path directory;
};

static uint64_t hash_name(struct replica_path name)
{
    return replica_table_hash(0, name.text, name.size);
}

static int add_file(void *context, struct replica_path path, const struct replica_entry *entry)
{
    const struct listing *listing = context;
    struct series *series = listing->series;
    struct replica_path directory, name;

    /* A walk visits the files of its directory before those further down. */
    replica_path_split(path, &directory, &name);
    if (directory.size != listing->directory.size)
        return 1;
    if (entry->kind != REPLICA_KIND_FILE || entry->blob.kind != REPLICA_BLOB_CONTENT ||
        entry->blob.content.length <= GOSSIP_SWARM_SMALL_MAX)
        return 0;

    series->files[series->n++] = (struct file){.content = entry->blob.content,
                                               .name = hash_name(name),
                                               .pattern = gossip_planner_name_pattern(name)};
    return series->n == FILES_MAX;
}

/* Leaves the series empty if the directory cannot be listed. Errors: UNAVAILABLE (the view has not received
 * these names yet), and those of a walk. */
static int list_files(const struct gossip_swarm *swarm, struct series *series, struct replica_path first)
{
    struct replica_buffer position = {0};
    struct listing listing = {series, planner_path_in(&series->scope.directory.path)};
    const struct gossip_planner_walk walk = {.view = series->scope.directory.view,
                                             .directory = listing.directory,
                                             .first = first,
                                             .position = &position,
                                             .max = ENTRIES_MAX,
                                             .visit = add_file,
                                             .context = &listing};

    series->n = 0;
    const int rv = swarm->directory.walk(swarm->directory.context, &walk, &swarm->update->reads);
    replica_buffer_close(&position);
    if (rv >= 0 || rv == REPLICA_E_AGAIN)
        return 0;

    series->n = 0;
    return rv;
}

/* Returns n if no file has the content. With a name, that has to match too. */
static size_t find_file(const struct series *series, const struct replica_content_id *content,
                        struct replica_path name)
{
    const uint64_t hash = name.size > 0 ? hash_name(name) : 0;

    for (size_t at = 0; at < series->n; at++)
        if (replica_content_id_equal(&series->files[at].content, content) &&
            (name.size == 0 || series->files[at].name == hash))
            return at;
    return series->n;
}

/* The table of series */

static const struct replica_path ANY_NAME = {"", 0};

static void free_series(struct planner *planner, struct series *series)
{
    replica_list_remove(&planner->series, &series->scope.link);
    replica_buffer_close(&series->scope.directory.path);
    free(series);
}

static void end_series(struct planner *planner, struct series *series)
{
    for (size_t i = 0; i < series->n; i++)
        series->files[i].has_head_start = false;
    want_nothing(series);
    apply_some(planner->swarm, series);

    assert(!series->is_due);
    free_series(planner, series);
}

static void add_series(struct planner *planner, struct series *series)
{
    if (planner->series.n == PLANNER_SCOPES_MAX)
        end_series(planner, REPLICA_ITEM(planner->series.first, struct series, scope.link));

    replica_list_append(&planner->series, &series->scope.link);
}

/* The series that has the missed file under its name. One of the miss's snapshot is preferred to one from
 * before a reload of its view. NULL: there is none. */
static struct series *find_listed(const struct planner *planner, const struct gossip_swarm_event *miss,
                                  size_t *ret_at)
{
    struct series *found = NULL;
    struct replica_path directory, name;

    replica_path_split(miss->place->path, &directory, &name);
    REPLICA_LIST_EACH (struct series, series, &planner->series, scope.link) {
        if (!planner_location_is_visible(&series->scope.directory, miss) ||
            !planner_path_equal(planner_path_in(&series->scope.directory.path), directory))
            continue;

        const size_t at = find_file(series, &miss->content, name);
        if (at == series->n)
            continue;

        found = series;
        *ret_at = at;
        if (series->scope.directory.snapshot == miss->place->snapshot)
            break;
    }
    return found;
}

/* The unlisted series of the miss's volume, if it has one. */
static struct series *find_unlisted(const struct planner *planner, const struct gossip_swarm_event *miss)
{
    REPLICA_LIST_EACH (struct series, series, &planner->series, scope.link)
        if (!is_listed(series) && replica_id_equal(&series->scope.directory.volume, &miss->volume))
            return series;
    return NULL;
}

/* The unlisted series of the miss's volume, which gets the missed file. NULL: there is no memory. */
static struct series *open_unlisted(struct planner *planner, const struct gossip_swarm_event *miss,
                                    size_t *ret_at)
{
    struct series *series = find_unlisted(planner, miss);

    if (series == NULL) {
        series = calloc(1, sizeof *series);
        if (series == NULL)
            return NULL;
        series->scope.directory.volume = miss->volume;
        series->scope.used_ms = planner->swarm->now_ms;
        add_series(planner, series);
    }

    /* A full series begins again. It wants no files, so nothing has to be ended. */
    if (series->n == FILES_MAX && find_file(series, &miss->content, ANY_NAME) == series->n)
        series->n = 0;
    *ret_at = find_file(series, &miss->content, ANY_NAME);
    if (*ret_at == series->n)
        series->files[series->n++] = (struct file){.content = miss->content};
    return series;
}

/* Lists the miss's directory into a series that is in no list yet, and whose current file is the missed one.
 * Errors: NOTFOUND (the snapshot does not show that content at that path), NOMEM, and those of list_files. */
static int list_series(const struct gossip_swarm *swarm, const struct gossip_swarm_event *miss,
                       struct series **ret_series)
{
    struct replica_path directory, name;
    struct series *series = calloc(1, sizeof *series);
    if (series == NULL)
        return REPLICA_E_NOMEM;

    replica_path_split(miss->place->path, &directory, &name);
    int rv = planner_location_set(&series->scope.directory, miss, directory);
    if (rv != 0)
        goto fail;

    /* A long directory is listed from the missed file on. */
    rv = list_files(swarm, series, ANY_NAME);
    if (find_file(series, &miss->content, name) == series->n)
        rv = list_files(swarm, series, miss->place->path);
    if (rv != 0)
        goto fail;

    series->current = find_file(series, &miss->content, name);
    if (series->current < series->n) {
        *ret_series = series;
        return 0;
    }
    rv = REPLICA_E_NOTFOUND;

fail:
    replica_buffer_close(&series->scope.directory.path);
    free(series);
    return rv;
}

/* Moves the reader's pattern, and the prefetches of unchanged files, to the listing of a newer snapshot. A
 * mount that follows its volume reloads with every commit, and must not begin the planning again. */
static void inherit(struct series *series, struct series *old)
{
    series->scope.used_ms = old->scope.used_ms;
    series->scope.sample = old->scope.sample;
    series->is_due = old->is_due;
    series->passed = old->passed;
    series->has_company = old->has_company;
    series->had_head_start = old->had_head_start;
    series->has_read_headers = old->has_read_headers;
    series->jumped_to = old->jumped_to;
    series->wants_shards = old->wants_shards;

    for (size_t from = 0; from < old->n; from++) {
        struct file *file = &old->files[from];
        size_t to = 0;
        while (to < series->n && series->files[to].name != file->name)
            to++;
        if (to == series->n || !replica_content_id_equal(&series->files[to].content, &file->content))
            continue;

        series->files[to] = *file;
        if (from == old->current)
            series->current = to;

        /* The end of the old series must not end this prefetch. */
        file->wanted = file->begun = WANTED_NOT;
    }
}

/* Whether the file was missed at that place before, and a listing has not shown it there. */
static bool is_known_absent(const struct series *series, const struct gossip_swarm_event *miss,
                            uint64_t place_hash)
{
    if (series == NULL)
        return false;

    for (const struct file *file = series->files; file < series->files + series->n; file++)
        if (file->absent_at == place_hash && replica_content_id_equal(&file->content, &miss->content))
            return true;
    return false;
}

/* The series that plans for a miss with a place. NULL: there is no memory. */
static struct series *open_series(struct planner *planner, const struct gossip_swarm_event *miss,
                                  size_t *ret_at)
{
    const struct gossip_planner_place *place = miss->place;
    const uint64_t place_hash = replica_table_hash(place->snapshot, place->path.text, place->path.size) | 1;
    const uint64_t now_ms = planner->swarm->now_ms;
    struct series *old = find_listed(planner, miss, ret_at), *series;

    if (old != NULL && old->scope.directory.snapshot == place->snapshot) {
        old->scope.directory.view = place->view; /* A reload of this view finds the series by it. */
        return old;
    }

    /* A file that was renamed in the view, or opened before a reload, is in no listing of this snapshot, so
     * it is looked for only once. Random reads in many directories would list one for each miss. */
    const bool displaces = old == NULL && planner->series.n == PLANNER_SCOPES_MAX;
    int rv;
    if (is_known_absent(old != NULL ? old : find_unlisted(planner, miss), miss, place_hash))
        rv = REPLICA_E_NOTFOUND;
    else if (displaces && now_ms < planner->displaces_at_ms)
        rv = REPLICA_E_BUSY;
    else
        rv = list_series(planner->swarm, miss, &series);

    /* The other files that a program has opened before a reload are probably in the old listing too. */
    if (rv != 0) {
        series = old != NULL ? old : open_unlisted(planner, miss, ret_at);
        if (series != NULL && rv == REPLICA_E_NOTFOUND)
            series->files[*ret_at].absent_at = place_hash;
        return series;
    }

    *ret_at = series->current;
    series->scope.used_ms = now_ms;
    if (displaces)
        planner->displaces_at_ms = now_ms + LISTING_MS;
    if (old != NULL) {
        inherit(series, old);
        end_series(planner, old);
    }
    add_series(planner, series);
    return series;
}

void planner_series_note_miss(struct planner *planner, const struct gossip_swarm_event *miss)
{
    const struct gossip_swarm *swarm = planner->swarm;
    size_t at;

    assert(miss->content.length > GOSSIP_SWARM_SMALL_MAX);

    struct series *series =
        miss->place != NULL ? open_series(planner, miss, &at) : open_unlisted(planner, miss, &at);
    if (series == NULL)
        return;
    assert(at < series->n);

    /* After a pause, the reader is probably another program. */
    if (swarm->now_ms >= series->scope.used_ms + SWARM_READER_MS && !series->wants_shards)
        forget_jumps(series);
    planner_scope_use(planner, &planner->series, &series->scope);

    count_miss(swarm, series, at, miss->first,
               miss->count == 0 ? chunks_of(&series->files[at]) : miss->first + miss->count);
    follow_miss(swarm, series, at);
}

void planner_series_note_read(struct planner *planner, const struct gossip_cache_read *read, uint64_t now_ms)
{
    if (read->content.length <= GOSSIP_SWARM_SMALL_MAX)
        return;

    REPLICA_LIST_EACH (struct series, series, &planner->series, scope.link) {
        const size_t at = find_file(series, &read->content, ANY_NAME);
        if (at == series->n)
            continue;

        series->scope.used_ms = now_ms;

        /* A read that leaves have served was no miss, and so does not lengthen the range of one. */
        if (series->files[at].is_entered && !read->is_open &&
            has_chunk(planner->swarm, &series->files[at], (uint32_t)(read->offset / REPLICA_CHUNK_SIZE)))
            series->scope.sample.bytes += read->n;

        /* A reader of prefetched files has no misses, so its reads move the window on. */
        if (at == series->current + 1 && series->files[at].wanted == WANTED_AHEAD)
            follow_order(planner->swarm, series, at);
    }
}

/* A reader that waits for a slow source makes no further reads, but has not gone. */
static bool is_awaited(const struct gossip_swarm *swarm, const struct series *series)
{
    for (size_t i = 0; i < series->n; i++) {
        const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &series->files[i].content);
        if (fetch != NULL && series->files[i].read_to > 0 &&
            fetch->waiters.n > (fetch->large->prefetch != NULL))
            return true;
    }
    return false;
}

/* No timer is needed: fetches cause steps. */
void planner_series_pump(struct planner *planner)
{
    struct gossip_swarm *swarm = planner->swarm;

    REPLICA_LIST_EACH (struct series, series, &planner->series, scope.link) {
        if (swarm->imports != NULL && is_listed(series) && !series->had_head_start && !series->wants_shards)
            give_head_start(swarm, series);
        if (series->is_due)
            apply_some(swarm, series);

        /* A whole model may be much more than the files ahead of a reader, so it is given up sooner. */
        if (swarm->now_ms <
            series->scope.used_ms + (series->wants_shards ? SWARM_READER_MS : PLANNER_KEPT_MS))
            continue;
        if (is_awaited(swarm, series))
            series->scope.used_ms = swarm->now_ms;
        else
            end_series(planner, series);
    }
}

void planner_series_close(struct planner *planner)
{
    REPLICA_LIST_EACH (struct series, series, &planner->series, scope.link)
        free_series(planner, series);
}

void planner_series_check_invariants(const struct planner *planner)
{
    REPLICA_LIST_EACH (const struct series, series, &planner->series, scope.link) {
        assert(series->current < series->n);
        assert(series->n <= FILES_MAX);
        assert(series->scope.sample.jumps_back <= series->scope.sample.jumps);

        for (const struct file *file = series->files; file < series->files + series->n; file++) {
            assert(series->is_due || file->wanted == file->begun);
            assert(is_listed(series) || file->wanted == WANTED_NOT);
            assert(series->wants_shards || file->wanted != WANTED_SHARD);
        }
    }
}
