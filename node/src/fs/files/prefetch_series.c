/* Prefetches the next large files of a directory, for a program that reads them in the order of their names, as a loader
 * does with the shards of a model.
 *
 * A miss continues a series if most of the series' current file is here, and so are the large files between the two. As many
 * further files are then prefetched as the series has had so far. A program that reads headers, single columns or every
 * n-th shard thus prefetches nothing, and no more files are fetched in vain than were read. */
#include "fs/files/prefetch.h"

#include "daemon/shell/node.h"
#include "fs/files/fetch_queue.h"
#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

#define SERIES_MAX  4    /* directories; the one with the oldest miss makes way for a new one */
#define AHEAD_MAX   8    /* files */
#define ENTRIES_MAX 1000 /* of a directory that are visited for one miss */
/* Without a miss; then the fetches are cancelled. A reader of prefetched files has no misses, so this is generous. */
#define IDLE_MS 30000
/* The files ahead take at most one part in so many of the cache, so they are not evicted before they are read. */
#define CAPACITY_PART 2

struct series {
    struct prefetch_series *all;
    struct replica_id volume;
    struct replica_content_id content; /* of the current file */
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path directory, name; /* of the current file, in text */
    size_t files;                        /* that were read before it */
    uint64_t missed_ms;                  /* 0: unused */
    struct replica_content_id ahead[AHEAD_MAX];
    size_t ahead_n, next;
    struct node_fetch_queue *queue; /* NULL: nothing is being prefetched */
};

struct prefetch_series {
    struct node *node;
    struct node_timer *timer;
    struct series series[SERIES_MAX];
};

/* A walk over the entries after the current file. */
struct listing {
    struct series *series;
    const struct replica_content_id *missed;
    size_t passed; /* large files before the missed one */
    bool is_continued;
    uint64_t bytes_left;
};

static bool is_mostly_here(struct node *node, const struct replica_content_id *content)
{
    struct replica_contents *contents = node_get_contents(node);
    return replica_contents_state(contents, content) >= REPLICA_CONTENTS_FILLED ||
           replica_contents_part(contents, content).present > content->length / 2;
}

/* Fetching */

static void stop(struct series *series)
{
    node_fetch_queue_destroy(&series->queue);
    series->ahead_n = series->next = 0;
}

static void fetch_more(struct series *series)
{
    while (series->next < series->ahead_n && node_fetch_queue_has_room(series->queue))
        if (node_fetch_queue_add(series->queue, &series->ahead[series->next++],
                                 (struct replica_path){"", 0}) != 0)
            series->next = series->ahead_n;
}

static void on_fetched(void *context, const struct node_fetch_result *result)
{
    struct series *series = context;
    if (result->code == 0)
        fetch_more(series);
    else
        stop(series);
}

static void stop_idle(void *context)
{
    struct prefetch_series *all = context;
    const uint64_t now_ms = node_now_ms();
    uint64_t next_ms = UINT64_MAX;
    for (struct series *series = all->series; series < all->series + SERIES_MAX; series++) {
        const uint64_t idle_ms = series->missed_ms + IDLE_MS;
        if (now_ms >= idle_ms)
            stop(series);
        else if (series->queue != NULL && idle_ms < next_ms)
            next_ms = idle_ms;
    }
    node_loop_timer_set(all->timer, next_ms);
}

static void start(struct series *series)
{
    const struct node_fetch_queue_options options = {
        .volume = series->volume, .is_prefetch = true, .done = on_fetched, .context = series};
    if (series->queue == NULL && node_fetch_queue_new(series->all->node, &options, &series->queue) != 0)
        return;
    fetch_more(series);
    stop_idle(series->all);
}

/* Following the reader */

/* The missed file itself is the first of those ahead: its reader is expected to want all of it. */
static int visit_entry(void *context, struct replica_path name, const struct replica_version *version)
{
    struct listing *listing = context;
    struct series *series = listing->series;
    const struct replica_entry *entry = &version->entry;
    const struct replica_content_id *content = &entry->blob.content;
    (void)name;
    if (entry->kind != REPLICA_KIND_FILE || entry->blob.kind != REPLICA_BLOB_CONTENT ||
        entry->size <= PREFETCH_SMALL_MAX)
        return 0;
    if (!listing->is_continued && !replica_content_id_equal(content, listing->missed)) {
        listing->passed++;
        return !is_mostly_here(series->all->node, content);
    }
    if (!listing->is_continued) {
        listing->is_continued = true;
        series->files += listing->passed + 1;
        series->ahead_n = series->next = 0;
    }
    if (content->length > listing->bytes_left)
        return 1;
    listing->bytes_left -= content->length;
    series->ahead[series->ahead_n++] = *content;
    return series->ahead_n > series->files || series->ahead_n == AHEAD_MAX;
}

/* Whether the miss continues the series. If so, the files ahead are listed. */
static bool continues(struct series *series, const struct prefetch_miss *miss)
{
    struct node *node = series->all->node;
    struct listing listing = {.series = series, .missed = &miss->content};
    size_t reads = 0;
    bool has_more;
    if (!is_mostly_here(node, &series->content))
        return false;
    listing.bytes_left = prefetch_capacity(node) / CAPACITY_PART;
    (void)replica_map_list(prefetch_map(node, &miss->volume), series->directory, series->name, UINT64_MAX,
                           ENTRIES_MAX, &reads, &has_more, visit_entry, &listing);
    return listing.is_continued;
}

static bool is_in_directory(const struct series *series, const struct prefetch_miss *miss)
{
    struct replica_path directory, name;
    replica_path_split(miss->path, &directory, &name);
    return series->missed_ms != 0 && replica_id_equal(&series->volume, &miss->volume) &&
           replica_bytes_compare(directory.text, directory.size, series->directory.text,
                                 series->directory.size) == 0;
}

/* The series of the miss's directory, or else the one with the oldest miss. */
static struct series *choose_series(struct prefetch_series *all, const struct prefetch_miss *miss)
{
    struct series *oldest = all->series;
    for (struct series *series = all->series; series < all->series + SERIES_MAX; series++) {
        if (is_in_directory(series, miss))
            return series;
        if (series->missed_ms < oldest->missed_ms)
            oldest = series;
    }
    return oldest;
}

void prefetch_series_note_miss(struct prefetch_series *all, const struct prefetch_miss *miss)
{
    struct series *series = choose_series(all, miss);
    const bool is_continued = is_in_directory(series, miss) && continues(series, miss);
    series->volume = miss->volume;
    series->content = miss->content;
    series->missed_ms = node_now_ms();
    memcpy(series->text, miss->path.text, miss->path.size);
    replica_path_split((struct replica_path){series->text, miss->path.size}, &series->directory,
                       &series->name);
    if (is_continued) {
        start(series);
    } else {
        series->files = 0;
        stop(series);
    }
}

bool prefetch_series_touch(struct prefetch_series *all, const struct replica_content_id *content)
{
    for (struct series *series = all->series; series < all->series + SERIES_MAX; series++)
        if (replica_content_id_equal(&series->content, content)) {
            series->missed_ms = node_now_ms();
            return true;
        }
    return false;
}

int prefetch_series_new(struct node *node, struct prefetch_series **ret_series)
{
    struct prefetch_series *all = calloc(1, sizeof *all);
    if (all == NULL || node_loop_timer_new(node_get_loop(node), stop_idle, all, &all->timer) != 0) {
        free(all);
        return REPLICA_E_NOMEM;
    }
    all->node = node;
    for (size_t i = 0; i < SERIES_MAX; i++)
        all->series[i].all = all;
    *ret_series = all;
    return 0;
}

void prefetch_series_destroy(struct prefetch_series **series)
{
    struct prefetch_series *gone = *series;
    if (gone == NULL)
        return;
    for (size_t i = 0; i < SERIES_MAX; i++)
        stop(&gone->series[i]);
    node_loop_timer_destroy(&gone->timer);
    free(gone);
    *series = NULL;
}
