/* Versions of a file share the chunks that did not change.
 *
 * When the ids of a page arrive, similar pages are looked up in an index that has the smallest few ids of each page. Ids are
 * hashes, so two pages that share many chunks most likely share one of the smallest (min-wise hashing: A. Broder, "On the
 * resemblance and containment of documents", 1997). Eight records for a GiB find a page of which a third is the same in 19
 * cases of 20. A chunk is shared if a similar page has it at the same position. */
#include "data/store/store.h"

#include "replica/stream.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define SAMPLES     8 /* ids of a page in the index */
#define SOURCES_MAX 8 /* similar pages that are compared */
/* Small files that one page may share chunks from. Without a limit, each version of a log would refer to all earlier files. */
#define FILES_MAX 8
/* A file with so many of the page's chunks is always shared, so the cost of a version does not grow with its length. */
#define LARGE_CHUNKS 8
/* Chunks that are copied instead of shared while a page is written, because its sender waits: a quarter of a second on a slow
 * disk. Further ones are fetched. */
#define COPIES_MAX 32

enum { ENOUGH = 1 };

/* The index */

struct samples {
    const struct replica_hash *ids[SAMPLES + 1]; /* the smallest first; the index may add one */
    size_t n;
};

/* Zeros are left out, because they make any two pages similar. */
static struct samples draw_samples(const struct store_page *page)
{
    struct samples samples = {.n = 0};
    struct replica_hash zeros;
    replica_merkle_zero_chunk(REPLICA_CHUNK_SIZE, &zeros);
    for (const struct replica_hash *id = page->ids; id < page->ids + page->n; id++) {
        size_t at = samples.n;
        while (at > 0 && memcmp(id, samples.ids[at - 1], sizeof *id) < 0)
            at--;
        if (at == SAMPLES || memcmp(id, &zeros, sizeof *id) == 0 ||
            (at > 0 && memcmp(id, samples.ids[at - 1], sizeof *id) == 0))
            continue;
        samples.n += samples.n < SAMPLES;
        for (size_t i = samples.n - 1; i > at; i--)
            samples.ids[i] = samples.ids[i - 1];
        samples.ids[at] = id;
    }
    return samples;
}

static struct store_key sample_prefix(const struct replica_hash *id)
{
    struct store_key key = store_key(STORE_TAG_SAMPLE, NULL);
    store_key_bytes(&key, id, sizeof *id);
    return key;
}

void store_share_index(struct store *store, const struct store_item *item, struct store_page *page,
                       bool exists)
{
    struct samples samples;
    page->is_deferred = false;
    /* Isolation depends on this. The id of a one-chunk content is also its chunk's id, so a writer that knew it could list it in
     * a content of its own, and have the chunk filled in from another volume's file. */
    if (item->id.length <= REPLICA_CHUNK_SIZE)
        return;
    samples = draw_samples(page);
    /* A stream has to recognize a copy of this content by its start. */
    if (page->index == 0 && page->n >= REPLICA_STREAM_SPAN_CHUNKS && !(page->places[0].flags & STORE_HOLE))
        samples.ids[samples.n++] = &page->ids[0];
    for (size_t i = 0; i < samples.n; i++) {
        struct store_key key = sample_prefix(samples.ids[i]);
        store_key_content(&key, &item->id);
        store_key_number(&key, page->index, 4);
        store_record_set(store, &key, exists);
    }
}

struct lookup {
    uint32_t page;
    int (*visit)(void *context, const struct replica_content_id *id);
    void *context;
};

static int visit_sample(void *context, const uint8_t *key, const uint8_t *value, size_t n)
{
    const struct lookup *lookup = context;
    const uint8_t *page = key + REPLICA_CONTENT_ID_SIZE;
    struct replica_content_id id;
    (void)value;
    (void)n;
    replica_content_id_decode(key, &id);
    if ((uint32_t)(page[2] << 8 | page[3]) != lookup->page || id.length <= lookup->page * REPLICA_PAGE_SIZE)
        return 0;
    return lookup->visit(lookup->context, &id);
}

int store_share_each_similar(struct store *store, const struct store_page *page,
                             int (*visit)(void *context, const struct replica_content_id *id), void *context)
{
    const struct samples samples = draw_samples(page);
    struct lookup lookup = {page->index, visit, context};
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < samples.n; i++) {
        const struct store_key prefix = sample_prefix(samples.ids[i]);
        rv = store_record_each(store, &prefix, REPLICA_CONTENT_ID_SIZE + 4, visit_sample, &lookup);
    }
    return rv;
}

static int take_first(void *ret_id, const struct replica_content_id *id)
{
    *(struct replica_content_id *)ret_id = *id;
    return ENOUGH;
}

void store_share_find_by_start(struct store *store, const struct replica_hash *first,
                               struct replica_content_id *ret_id)
{
    const struct store_key prefix = sample_prefix(first);
    (void)store_record_each(store, &prefix, REPLICA_CONTENT_ID_SIZE + 4, visit_sample,
                            &(struct lookup){0, take_first, ret_id});
}

/* The search for one page's chunks. */
struct search {
    struct store *store;
    struct store_item *item;
    uint32_t page;
    struct store_item *sources[SOURCES_MAX]; /* references; their pages are loaded */
    size_t sources_n;
    uint64_t files[REPLICA_PAGE_CHUNKS];  /* in which each chunk is, or can be shared; 0: none */
    uint8_t origins[REPLICA_PAGE_CHUNKS]; /* the source that has each absent chunk, from 1; 0: none */
};

static int add_source(void *context, const struct replica_content_id *id)
{
    struct search *search = context;
    struct store_item *source;
    struct store_page *loaded;
    bool is_useful;
    if (store_item_get(search->store, id, &source) != 0)
        return 0;
    is_useful = source != search->item && (source->head.stored > 0 || source->is_open);
    for (size_t i = 0; i < search->sources_n; i++)
        is_useful = is_useful && search->sources[i] != source;
    if (is_useful && store_item_page(search->store, source, search->page, &loaded) == 0 &&
        store_share_is_safe(search->store, search->item, source))
        search->sources[search->sources_n++] = source;
    else
        store_item_put(search->store, source);
    return search->sources_n == SOURCES_MAX ? ENOUGH : 0;
}

/* Shared chunks are not read. A damaged content therefore shares nothing, because the damage may be in the source. */
bool store_share_is_safe(struct store *store, const struct store_item *item, const struct store_item *source)
{
    const struct store_head *head = &source->head;
    struct replica_disk_status status;
    if (store_damage_is_known(store, &item->id))
        return false;
    if (head->own == 0)
        return true;
    return store_file_status(store, head->own, &status) == 0 && status.size == source->id.length &&
           (head->state != REPLICA_CONTENTS_COMPLETE ||
            (status.inode == head->inode && status.mtime_ns == head->mtime_ns));
}

/* Limiting the number of files */

struct tally {
    uint64_t file;
    uint32_t chunks;
};

static int compare_tallies(const void *a, const void *b)
{
    const struct tally *x = a, *y = b;
    if (x->chunks != y->chunks)
        return x->chunks > y->chunks ? -1 : 1;
    return (x->file > y->file) - (x->file < y->file);
}

/* If there are too many small files, zeroes the entries of the smallest ones. As in a log-structured merge, files that are no larger
 * than what is copied anyway go too, so that a chunk is copied only a few times however often the file changes. */
static void limit_files(uint64_t *files, uint32_t n)
{
    struct tally tallies[REPLICA_PAGE_CHUNKS];
    uint32_t kept = 0, large = 0, copied = 1;
    for (uint32_t i = 0; i < n; i++) {
        uint32_t at = 0;
        while (at < kept && tallies[at].file != files[i])
            at++;
        if (at == kept && files[i] != 0)
            tallies[kept++] = (struct tally){.file = files[i]};
        if (at < kept)
            large += ++tallies[at].chunks == LARGE_CHUNKS;
    }
    if (kept <= large + FILES_MAX)
        return;
    qsort(tallies, kept, sizeof tallies[0], compare_tallies);
    while (kept > large + FILES_MAX / 2 || (kept > large + 1 && tallies[kept - 1].chunks <= copied))
        copied += tallies[--kept].chunks;
    for (uint32_t i = 0; i < n; i++) {
        bool is_kept = false;
        for (uint32_t at = 0; at < kept; at++)
            is_kept = is_kept || tallies[at].file == files[i];
        files[i] = is_kept ? files[i] : 0;
    }
}

/* Sharing for a fetch */

/* The root does not cover a content's length, so a peer can claim a stored chunk's id for a chunk of another size. */
static bool is_wanted(const struct search *search, size_t source, uint32_t i)
{
    const struct store_item *item = search->item, *other = search->sources[source];
    const struct store_page *page = item->pages[search->page], *from = other->pages[search->page];
    const uint32_t chunk = store_chunk(page, i);
    return i < from->n && page->places[i].flags == 0 && page->places[i].file == 0 &&
           memcmp(&page->ids[i], &from->ids[i], sizeof page->ids[i]) == 0 &&
           replica_merkle_chunk_size(item->id.length, chunk) ==
               replica_merkle_chunk_size(other->id.length, chunk);
}

static uint32_t count_offered(const struct search *search, const struct store_page *page, size_t source)
{
    const struct store_page *from = search->sources[source]->pages[search->page];
    uint32_t n = 0;
    for (uint32_t i = 0; i < page->n; i++)
        n += search->origins[i] == 0 && is_wanted(search, source, i) && from->places[i].file != 0;
    return n;
}

/* The source that offers most goes first, so that few files are involved. */
static void choose_origins(struct search *search, const struct store_page *page)
{
    for (;;) {
        const struct store_page *from;
        uint32_t most = 0;
        size_t best = 0;
        for (size_t source = 0; source < search->sources_n; source++) {
            const uint32_t n = count_offered(search, page, source);
            best = n > most ? source : best;
            most = n > most ? n : most;
        }
        if (most == 0)
            return;
        from = search->sources[best]->pages[search->page];
        for (uint32_t i = 0; i < page->n; i++)
            if (search->origins[i] == 0 && is_wanted(search, best, i) && from->places[i].file != 0) {
                search->origins[i] = (uint8_t)(best + 1);
                search->files[i] = from->places[i].file;
            }
    }
}

/* Afterwards, `origins` has only the chunks that are to be copied. */
static int share_chunks(struct search *search, struct store_page *page)
{
    int rv = 0;
    for (uint32_t i = 0; i < page->n; i++)
        search->files[i] = page->places[i].file == search->item->head.own ? 0 : page->places[i].file;
    choose_origins(search, page);
    limit_files(search->files, page->n);
    for (size_t source = 0; rv == 0 && source < search->sources_n; source++) {
        struct store_item *from = search->sources[source];
        struct store_bits chunks = {0};
        for (uint32_t i = 0; i < page->n; i++)
            if (search->origins[i] == source + 1 && search->files[i] != 0) {
                store_set_bit(&chunks, i, true);
                search->origins[i] = 0;
            }
        if (!replica_is_zero((const uint8_t *)&chunks, sizeof chunks))
            rv = store_map_share(search->store, search->item, page, from, from->pages[search->page], &chunks);
    }
    return rv;
}

static uint32_t count_absent(const struct store_page *page)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < page->n; i++)
        n += !store_is_present(&page->places[i]);
    return n;
}

/* A source that is being fetched, and lacks at least half of what the page lacks; NULL: none. */
static const struct store_item *find_awaited(const struct search *search, const struct store_page *page)
{
    const uint32_t absent = count_absent(page);
    for (size_t source = 0; source < search->sources_n; source++) {
        const struct store_page *from = search->sources[source]->pages[search->page];
        uint32_t common = 0;
        for (uint32_t i = 0; i < page->n; i++)
            common += is_wanted(search, source, i) && from->places[i].file == 0;
        if (search->sources[source]->is_open && common > 0 && 2 * common >= absent)
            return search->sources[source];
    }
    return NULL;
}

/* A waiting page stays out of the index, and a content that others may wait for never waits. So waits form no cycle. */
static void defer_or_index(const struct search *search, struct store_page *page, bool may_wait)
{
    struct store_item *item = search->item;
    const struct store_item *awaited =
        may_wait && item->is_open && !item->leads ? find_awaited(search, page) : NULL;
    if (awaited != NULL && item->awaited == NULL)
        item->awaited = malloc(sizeof *item->awaited);
    if (awaited != NULL && item->awaited != NULL) {
        *item->awaited = awaited->id;
        page->is_deferred = true;
        return;
    }
    store_share_index(search->store, item, page, true);
    item->leads = item->leads || count_absent(page) > 0;
}

/* Releases the lock in between. What cannot be copied is fetched. */
static void copy_chunks(const struct search *search)
{
    struct store *store = search->store;
    uint8_t *data = NULL;
    int rv = 0;
    for (uint32_t i = 0, copied = 0; rv == 0 && i < REPLICA_PAGE_CHUNKS && copied < COPIES_MAX; i++) {
        const uint32_t chunk = search->page * REPLICA_PAGE_CHUNKS + i;
        if (search->origins[i] == 0)
            continue;
        if (data == NULL && (data = malloc(REPLICA_CHUNK_SIZE)) == NULL)
            return;
        rv = store_read_range(store, search->sources[search->origins[i] - 1], chunk * REPLICA_CHUNK_SIZE,
                              data, replica_merkle_chunk_size(search->item->id.length, chunk), true);
        if (rv == 0)
            rv = store_behind_receive(store, search->item, chunk, data);
        copied++;
    }
    free(data);
}

static int share_page(struct store *store, struct store_item *item, uint32_t index, bool may_wait,
                      bool copies)
{
    struct search search = {.store = store, .item = item, .page = index};
    struct store_page *page = item->pages[index];
    int rv;
    if (count_absent(page) > 0) /* After an error, fewer chunks are shared. */
        (void)store_share_each_similar(store, page, add_source, &search);
    rv = share_chunks(&search, page);
    defer_or_index(&search, page, may_wait);
    store->needs_flush = true;
    rv = store_map_finish(store, item, rv);
    if (rv == 0 && copies)
        copy_chunks(&search);
    for (size_t i = 0; i < search.sources_n; i++)
        store_item_put(store, search.sources[i]);
    return rv;
}

int store_share_new_page(struct store *store, struct store_item *item, uint32_t index)
{
    if (item->is_open && !item->is_unproven)
        return share_page(store, item, index, true, true);
    /* No fetch has asked for this page, so its sender must not get chunks by listing them. */
    store_share_index(store, item, item->pages[index], true);
    store->needs_flush = true;
    return store_map_finish(store, item, 0);
}

int store_share_known_page(struct store *store, struct store_item *item, uint32_t index)
{
    return share_page(store, item, index, false, false);
}

void store_share_end_waiting(struct store *store, struct store_item *item)
{
    for (uint32_t i = 0; item->awaited != NULL && i < replica_merkle_pages(item->id.length); i++)
        if (item->pages[i] != NULL && item->pages[i]->is_deferred)
            store_share_index(store, item, item->pages[i], true);
    free(item->awaited);
    item->awaited = NULL;
}

static int share_deferred(struct store *store, struct store_item *item, struct replica_content_id *ret_source)
{
    const uint64_t missing = item->head.missing;
    bool waits = false;
    int rv = 0;
    for (uint32_t i = 0; rv == 0 && i < replica_merkle_pages(item->id.length); i++)
        if (item->pages[i] != NULL && item->pages[i]->is_deferred) {
            rv = share_page(store, item, i, ret_source != NULL, false);
            waits = waits || item->pages[i]->is_deferred;
        }
    if (rv != 0)
        return rv;
    if (waits && ret_source != NULL && item->awaited != NULL) {
        *ret_source = *item->awaited;
        return REPLICA_E_AGAIN;
    }
    store_share_end_waiting(store, item);
    return item->head.missing != missing;
}

int store_share(struct replica_contents *contents, const struct replica_content_id *id,
                struct replica_content_id *ret_source)
{
    struct store *store = store_of(contents);
    struct store_item *item;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    if (item->awaited != NULL)
        rv = share_deferred(store, item, ret_source);
    store_item_leave(store, item);
    return rv;
}

/* Sharing for a draft */

static int plan_page(struct store *store, struct store_item *base, uint32_t index, uint32_t chunks,
                     uint8_t *shared)
{
    const uint32_t first = index * REPLICA_PAGE_CHUNKS,
                   n = chunks - first < REPLICA_PAGE_CHUNKS ? chunks - first : REPLICA_PAGE_CHUNKS;
    uint64_t files[REPLICA_PAGE_CHUNKS] = {0};
    struct store_page *page = NULL;
    const int rv =
        index < replica_merkle_pages(base->id.length) ? store_item_page(store, base, index, &page) : 0;
    if (rv != 0 && rv != REPLICA_E_ABSENT)
        return rv;
    for (uint32_t i = 0; page != NULL && i < n && i < page->n; i++)
        if (shared[(first + i) / 8] >> i % 8 & 1 && !(page->places[i].flags & STORE_PACKED))
            files[i] = page->places[i].file;
    limit_files(files, n);
    for (uint32_t i = 0; i < n; i++)
        if (files[i] == 0 && !(page != NULL && i < page->n && page->places[i].flags & STORE_HOLE))
            shared[(first + i) / 8] &= (uint8_t) ~(1u << i % 8);
    return 0;
}

int store_share_plan(struct store *store, const struct replica_content_id *base, uint32_t chunks,
                     uint8_t *shared)
{
    struct store_item *item;
    int rv = store_item_enter(store, base, &item);
    if (rv != 0)
        return rv;
    for (uint32_t index = 0; rv == 0 && index * REPLICA_PAGE_CHUNKS < chunks; index++)
        rv = plan_page(store, item, index, chunks, shared);
    store_item_leave(store, item);
    return rv;
}
