/* A *series* is the large files of one directory, such as the shards of a model. Three ways of reading it are
 * recognized:
 *
 *   headers    the first chunk of one file after the other     the next files' first chunks are prefetched
 *   in order   most of a file, and then the next one           as many further files as were read
 *   scattered  long ranges of several files, back and forth    all files whose names have the same pattern
 *
 * A reader of one file, of every n-th file, of columns or of short records matches none of them. A file that
 * is wanted waits until the budget (gossip/budget.h) has credit. */
#include "transfer/swarm_series.h"

#include "replica/number.h"
#include "transfer/swarm_budget.h"
#include "transfer/swarm_import.h"

#include <assert.h>
#include <stdlib.h>

#define SERIES_MAX 8   /* The one that was read longest ago makes way for a new one, … */
#define KEPT_MS    100 /* … but no sooner than this, which limits the rate of listings. */
#define FILES_MAX  256
#define AHEAD_MAX  7 /* files, or headers */
/* At most this part of a file is prefetched for a reader that has read only the one before. */
#define START_PART 4
/* Nodes that import the first file together take the next files whole, up to so many chunks. */
#define HEAD_START_CHUNKS SWARM_AHEAD_MAX
/* Reads through a descriptor are not seen, so the files ahead of a reader are given up late. */
#define IDLE_MS 30000
/* Scattered reads must have entered so many files, or one less after their headers, and have covered one part
 * in so many of the data. */
#define ENTERED_MIN  3
#define COVERED_PART 1024
/* Their ranges must average more than this. The kernel reads a whole mebibyte for a single page fault. */
#define RANGE_BYTES_MIN (REPLICA_CHUNK_SIZE * 5 / 4)

enum wanted { WANTED_NOT, WANTED_HEADER, WANTED_START, WANTED_AHEAD, WANTED_SCATTERED };

struct file {
    struct gossip_swarm_sibling sibling;
    uint32_t read_to; /* the chunk after its latest miss; 0: it has had none */
    bool is_entered;  /* A reader has jumped into it. */
    bool has_head_start;
    enum wanted wanted, begun;
};

struct swarm_series {
    struct replica_link link; /* in swarm->series, by their latest miss */
    struct replica_id volume;
    uint64_t read_ms;
    bool is_due; /* For some file, `wanted` may differ from `begun`. */
    /* In order */
    size_t current, passed; /* the file that is being read, and how many were read in a row before it */
    bool has_company;       /* Other nodes have read one of these files at the same time. */
    bool had_head_start;
    /* Scattered */
    uint64_t jumps, covered; /* the bytes that were read of the entered files */
    uint64_t leaf_bytes;     /* the part of those bytes that came from leaves */
    uint64_t jumped_to;      /* the file and the chunk, as one number */
    bool has_read_headers, has_gone_back, is_scattered;
    size_t n;
    struct file files[];
};

static uint32_t chunks_of(const struct file *file)
{
    return replica_merkle_chunks(file->sibling.content.length);
}

static bool has_chunk(const struct gossip_swarm *swarm, const struct file *file, uint32_t chunk)
{
    return replica_contents_has(swarm->contents, &file->sibling.content,
                                (struct replica_piece){REPLICA_PIECE_CHUNK, chunk});
}

/* A tenth of the cache is left to other data. */
static uint64_t capacity(const struct gossip_swarm *swarm)
{
    return swarm->cache_bytes == 0 ? UINT64_MAX : swarm->cache_bytes - swarm->cache_bytes / 10;
}

/* A head start is short, and a loader that goes from headers to tensors must not interrupt it. */
static void want(struct swarm_series *series, size_t at, enum wanted wanted)
{
    assert(at < series->n);

    if (series->files[at].has_head_start && wanted < WANTED_AHEAD)
        wanted = WANTED_AHEAD;
    series->is_due |= series->files[at].wanted != wanted;
    series->files[at].wanted = wanted;
}

static void want_nothing(struct swarm_series *series)
{
    for (size_t i = 0; i < series->n; i++)
        want(series, i, WANTED_NOT);
    series->passed = 0;
    series->is_scattered = series->has_company = false;
}

/* Headers, and files in order */

static bool has_read_up_to(const struct gossip_swarm *swarm, const struct swarm_series *series, size_t at)
{
    for (size_t i = series->current; i < at; i++) {
        const struct replica_content_id *content = &series->files[i].sibling.content;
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
static void want_ahead(const struct gossip_swarm *swarm, struct swarm_series *series, size_t at)
{
    const size_t ahead = series->has_company ? 2 * series->passed : series->passed;
    uint64_t bytes = 0;
    for (size_t i = at; i < series->n && i <= at + replica_min(ahead, AHEAD_MAX); i++) {
        bytes += series->files[i].sibling.content.length;
        if (bytes <= capacity(swarm) / 2)
            want(series, i, WANTED_AHEAD);
    }
}

static bool is_next_header(const struct swarm_series *series, size_t at)
{
    return at > series->current && series->files[at].read_to == 1 &&
           series->files[series->current].read_to == 1 &&
           (at == series->current + 1 || series->files[at - 1].wanted != WANTED_NOT);
}

/* A swarm takes long to run empty and to fill again, so the window of the first file reaches a little into
 * the second. */
static void look_past_end(const struct gossip_swarm *swarm, struct swarm_series *series, size_t at)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &series->files[at].sibling.content);
    if (fetch == NULL || !swarm_reader_has_company(fetch) || !swarm_reader_is_in_order(swarm, fetch) ||
        fetch->large->present < replica_max(fetch->large->chunks / 2,
                                            replica_excess(fetch->large->chunks, swarm_lead(fetch->large))))
        return;
    series->has_company = true;
    if (at + 1 < series->n && series->files[at + 1].wanted < WANTED_START &&
        series->files[at + 1].sibling.pattern == series->files[at].sibling.pattern)
        want(series, at + 1, WANTED_START);
}

/* One short file has too few chunks to keep several importers busy. The guess is made only once for a series,
 * so that readers of every n-th file lose little. */
static void give_head_start(const struct gossip_swarm *swarm, struct swarm_series *series)
{
    const struct file *first = &series->files[series->current];
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &first->sibling.content);
    uint64_t chunks = 0;
    if (!swarm_import_pace_is_shared(fetch) || !swarm_reader_is_in_order(swarm, fetch) ||
        fetch->large->began_at_end || chunks_of(first) > HEAD_START_CHUNKS)
        return;
    series->had_head_start = series->has_company = true;
    for (size_t i = series->current + 1; i < series->n && i <= series->current + AHEAD_MAX; i++) {
        chunks += chunks_of(&series->files[i]);
        if (chunks > replica_min(HEAD_START_CHUNKS, gossip_swarm_window_chunks(swarm->cache_bytes)) ||
            series->files[i].sibling.pattern != first->sibling.pattern)
            return;
        series->files[i].has_head_start = true;
        want(series, i, WANTED_AHEAD);
    }
}

static void follow_order(const struct gossip_swarm *swarm, struct swarm_series *series, size_t at)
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

/* Scattered reads */

/* Columnar formats and archives are read from their index, which is at the end. */
static bool is_read_by_index(const struct gossip_swarm *swarm, const struct file *file, uint32_t end)
{
    return !file->is_entered && file->begun != WANTED_SCATTERED &&
           (end + 1 >= chunks_of(file) || has_chunk(swarm, file, chunks_of(file) - 1));
}

/* The kernel reads around a page fault, and its requests arrive in any order. */
static bool is_jump(const struct gossip_swarm *swarm, const struct file *file, uint32_t first)
{
    return first > 0 && (first + 2 < file->read_to || first > file->read_to + 1) &&
           !has_chunk(swarm, file, first - 1);
}

static void count_miss(const struct gossip_swarm *swarm, struct swarm_series *series, size_t at,
                       uint32_t first, uint32_t end)
{
    struct file *file = &series->files[at];
    if (is_jump(swarm, file, first) && !is_read_by_index(swarm, file, end)) {
        const uint64_t position = (uint64_t)at << 32 | first;
        series->has_gone_back |= position < series->jumped_to;
        series->jumped_to = position;
        series->jumps++;
        file->is_entered = true;
    }
    file->read_to = end;
}

/* A reader of all files enters a new one with most jumps, until it has been in half of them. */
static bool is_scattered(const struct gossip_swarm *swarm, const struct swarm_series *series,
                         uint64_t pattern)
{
    uint64_t files = 0, entered = 0, bytes = 0;
    if (!(series->has_gone_back || series->has_read_headers) || series->n == FILES_MAX)
        return false;
    for (const struct file *file = series->files; file < series->files + series->n; file++)
        if (file->sibling.pattern == pattern) {
            files++;
            entered += file->is_entered;
            bytes += file->sibling.content.length;
        }
    if (entered < (series->has_read_headers || files < ENTERED_MIN ? ENTERED_MIN - 1 : ENTERED_MIN) ||
        2 * entered < replica_min(series->jumps, files))
        return false;

    const uint64_t covered = replica_excess(series->covered, series->leaf_bytes);
    return series->is_scattered ||
           (covered > replica_max(series->jumps * RANGE_BYTES_MIN, bytes / COVERED_PART) &&
            bytes <= capacity(swarm));
}

static void follow(const struct gossip_swarm *swarm, struct swarm_series *series, size_t at)
{
    const uint64_t pattern = series->files[series->is_scattered ? series->current : at].sibling.pattern;
    if (!is_scattered(swarm, series, pattern)) {
        if (series->is_scattered)
            want_nothing(series);
        follow_order(swarm, series, at);
        look_past_end(swarm, series, at);
    } else if (!series->is_scattered) {
        series->is_scattered = true;
        series->current = at;
        for (size_t i = 0; i < series->n; i++)
            want(series, i, series->files[i].sibling.pattern == pattern ? WANTED_SCATTERED : WANTED_NOT);
    }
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
static void apply(struct gossip_swarm *swarm, const struct swarm_series *series, struct file *file)
{
    const struct gossip_swarm_directory *directory = &swarm->directory;
    const struct replica_content_id *content = &file->sibling.content;
    struct swarm_fetch *fetch;
    if (file->begun >= WANTED_AHEAD && file->wanted < WANTED_AHEAD)
        swarm_fetch_end_prefetch(swarm, content);
    file->begun = file->wanted;
    if (file->wanted == WANTED_NOT ||
        (directory->may_prefetch != NULL &&
         !directory->may_prefetch(directory->context, &series->volume, content)))
        return;
    swarm_fetch_prefetch(swarm, &series->volume, content, count_wanted(file));
    if ((fetch = swarm_fetch_find(swarm, content)) == NULL)
        return;
    fetch->large->position = (uint32_t)(file - series->files) + 1;
    fetch->large->is_read_all_over |= file->wanted == WANTED_SCATTERED;
}

static bool lacks_credit(const struct gossip_swarm *swarm, const struct swarm_series *series,
                         const struct file *file)
{
    return file->wanted > file->begun && file->begun < WANTED_AHEAD &&
           gossip_budget_credit(swarm->budget, &series->volume, &file->sibling.content) == 0;
}

static void apply_some(struct gossip_swarm *swarm, struct swarm_series *series)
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

/* The table of series */

static void end_series(struct gossip_swarm *swarm, struct swarm_series *series)
{
    for (size_t i = 0; i < series->n; i++)
        series->files[i].has_head_start = false;
    want_nothing(series);
    apply_some(swarm, series);
    assert(!series->is_due);
    replica_list_remove(&swarm->series, &series->link);
    free(series);
}

/* Returns n if the content is not in the series. */
static size_t find_file(const struct swarm_series *series, const struct replica_content_id *content)
{
    size_t at = 0;
    while (at < series->n && !replica_content_id_equal(&series->files[at].sibling.content, content))
        at++;
    return at;
}

/* NULL: there is no place, or the directory cannot be listed. */
static struct swarm_series *begin_series(struct gossip_swarm *swarm, const struct gossip_swarm_event *event)
{
    struct swarm_series *series = REPLICA_ITEM(swarm->series.first, struct swarm_series, link);
    struct gossip_swarm_sibling siblings[FILES_MAX];
    size_t n;
    if (swarm->now_ms < swarm->unlisted_until_ms ||
        (swarm->series.n == SERIES_MAX && swarm->now_ms < series->read_ms + KEPT_MS))
        return NULL;
    n = swarm->directory.siblings(swarm->directory.context, &event->volume, &event->content, siblings,
                                  FILES_MAX);
    if (n == 0) {
        swarm->unlisted_until_ms = swarm->now_ms + KEPT_MS;
        return NULL;
    }
    if (swarm->series.n == SERIES_MAX)
        end_series(swarm, series);
    series = calloc(1, sizeof *series + n * sizeof series->files[0]);
    if (series == NULL)
        return NULL;
    series->volume = event->volume;
    for (; series->n < n; series->n++)
        series->files[series->n].sibling = siblings[series->n];
    series->current = find_file(series, &event->content);
    assert(series->current < n);
    replica_list_append(&swarm->series, &series->link);
    return series;
}

/* Of two listings with the content, the one that was used last is the newer one. */
static struct swarm_series *find_series(const struct gossip_swarm *swarm,
                                        const struct gossip_swarm_event *event)
{
    struct swarm_series *found = NULL;
    REPLICA_LIST_EACH (struct swarm_series, series, &swarm->series, link)
        if (replica_id_equal(&series->volume, &event->volume) &&
            find_file(series, &event->content) < series->n)
            found = series;
    return found;
}

void swarm_series_note_miss(struct gossip_swarm *swarm, const struct gossip_swarm_event *event)
{
    struct swarm_series *series;
    size_t at;
    if (swarm->directory.siblings == NULL || event->content.length <= GOSSIP_SWARM_SMALL_MAX ||
        ((series = find_series(swarm, event)) == NULL && (series = begin_series(swarm, event)) == NULL))
        return;
    series->read_ms = swarm->now_ms;
    replica_list_remove(&swarm->series, &series->link);
    replica_list_append(&swarm->series, &series->link);
    at = find_file(series, &event->content);
    count_miss(swarm, series, at, event->first,
               event->count == 0 ? chunks_of(&series->files[at]) : event->first + event->count);
    follow(swarm, series, at);
}

/* A reader of prefetched files has no misses, so its reads move the window on. */
void swarm_series_note_read(struct gossip_swarm *swarm, const struct replica_content_id *content,
                            uint64_t bytes, uint64_t now_ms)
{
    if (content->length <= GOSSIP_SWARM_SMALL_MAX)
        return;
    REPLICA_LIST_EACH (struct swarm_series, series, &swarm->series, link) {
        const size_t at = find_file(series, content);
        if (at == series->n)
            continue;
        series->covered += series->files[at].is_entered ? bytes : 0;
        if (series->files[at].wanted >= WANTED_AHEAD)
            series->read_ms = now_ms;
        if (at == series->current + 1 && series->files[at].wanted == WANTED_AHEAD)
            follow_order(swarm, series, at);
    }
}

void swarm_series_note_leaves(struct gossip_swarm *swarm, const struct replica_content_id *content,
                              uint64_t bytes)
{
    REPLICA_LIST_EACH (struct swarm_series, series, &swarm->series, link) {
        const size_t at = find_file(series, content);
        if (at < series->n && series->files[at].is_entered)
            series->leaf_bytes += bytes;
    }
}

static bool is_awaited(const struct gossip_swarm *swarm, const struct swarm_series *series)
{
    for (size_t i = 0; i < series->n; i++) {
        const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &series->files[i].sibling.content);
        if (fetch != NULL && series->files[i].read_to > 0 &&
            fetch->waiters.n > (fetch->large->prefetch != NULL))
            return true;
    }
    return false;
}

/* No timer is needed: fetches cause steps. */
void swarm_series_pump(struct gossip_swarm *swarm)
{
    REPLICA_LIST_EACH (struct swarm_series, series, &swarm->series, link) {
        if (swarm->imports != NULL && !series->had_head_start && !series->is_scattered)
            give_head_start(swarm, series);
        if (series->is_due)
            apply_some(swarm, series);
        if (swarm->now_ms < series->read_ms + (series->is_scattered ? SWARM_READER_MS : IDLE_MS))
            continue;
        if (is_awaited(swarm, series))
            series->read_ms = swarm->now_ms;
        else
            end_series(swarm, series);
    }
}

void swarm_series_close(struct gossip_swarm *swarm)
{
    REPLICA_LIST_EACH (struct swarm_series, series, &swarm->series, link)
        free(series);
}
