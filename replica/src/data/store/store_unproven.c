/* The store's side of replica/contents_unproven.h. */
#include "data/store/store.h"

#include "replica/contents_unproven.h"

#include <string.h>

#define RECORDS_MAX 2048 /* of the index that one search visits, including those of contents without data */

enum { TOO_MANY = 1 };

static int begin_unproven(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct store *store = store_of(contents);
    struct store_item *item;
    int rv = id->length > REPLICA_CONTENT_SIZE_MAX ? REPLICA_E_TOOBIG : store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    if (item->head.state == REPLICA_CONTENTS_ABSENT)
        rv = store_map_begin(store, item);
    if (item->head.state == REPLICA_CONTENTS_PARTIAL && !item->is_open)
        item->is_open = item->is_unproven = true;
    store_item_leave(store, item);
    return rv;
}

static void end_unproven(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct store *store = store_of(contents);
    struct store_item *item;
    pthread_mutex_lock(&store->lock);
    item = store_item_find(store, id);
    if (item != NULL && item->is_unproven)
        store_end(store, item);
    pthread_mutex_unlock(&store->lock);
}

struct matching {
    struct store *store;
    const struct store_page *page;
    struct replica_matches *matches;
    size_t records_n;
};

static void add_chunk(struct replica_chunk_set *set, uint32_t i)
{
    set->words[i / 64] |= (uint64_t)1 << i % 64;
}

static int compare_page(const struct matching *matching, struct store_item *source)
{
    const struct store_page *page = matching->page;
    struct replica_matches *matches = matching->matches;
    struct replica_match *match = &matches->similar[matches->n];
    struct store_page *other;
    const int rv = store_item_page(matching->store, source, page->index, &other);
    if (rv != 0 || other == page)
        return rv == REPLICA_E_ABSENT ? 0 : rv;
    matches->n++;
    *match = (struct replica_match){.content = source->id};
    for (uint32_t i = 0; i < page->n && i < other->n; i++) {
        if (page->places[i].flags & STORE_HOLE ||
            memcmp(&page->ids[i], &other->ids[i], sizeof page->ids[i]) != 0)
            continue;
        if (other->places[i].file != 0)
            add_chunk(&match->stored, i);
        if (other->places[i].file != 0 || source->is_open || source->buffered > 0)
            add_chunk(&matches->available, i);
    }
    return 0;
}

static int add_match(void *context, const struct replica_content_id *id)
{
    struct matching *matching = context;
    struct store_item *source;
    int rv;
    if (++matching->records_n > RECORDS_MAX || matching->matches->n == REPLICA_MATCHES_MAX)
        return TOO_MANY;
    for (size_t i = 0; i < matching->matches->n; i++)
        if (replica_content_id_equal(&matching->matches->similar[i].content, id))
            return 0;
    rv = store_item_get(matching->store, id, &source);
    if (rv != 0)
        return rv;
    if (source->head.stored > 0 || source->is_open || source->buffered > 0)
        rv = compare_page(matching, source);
    store_item_put(matching->store, source);
    return rv;
}

/* An incomplete search counts every chunk, or a sender could hide a source behind many contents of its own. */
static void match_page(struct store *store, const struct store_item *item, const struct store_page *page,
                       struct replica_matches *matches)
{
    struct matching matching = {.store = store, .page = page, .matches = matches};
    bool counts_all = item->is_open && !item->is_unproven; /* A fetch is about to bring them. */
    *matches = (struct replica_matches){.n = 0};
    counts_all |= store_share_each_similar(store, page, add_match, &matching) != 0;
    for (uint32_t i = 0; i < page->n; i++)
        if (!(page->places[i].flags & STORE_HOLE) && (counts_all || store_has_chunk(store, item, page, i)))
            add_chunk(&matches->available, i);
}

static int match_unproven(struct replica_contents *contents, const struct replica_content_id *id,
                          uint32_t page, struct replica_matches *ret_matches)
{
    struct store *store = store_of(contents);
    struct store_page *loaded;
    struct store_item *item;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    rv = store_item_page(store, item, page, &loaded);
    if (rv == 0)
        match_page(store, item, loaded, ret_matches);
    store_item_leave(store, item);
    return rv;
}

static int accept_unproven(struct replica_contents *contents, const struct replica_content_id *id,
                           uint32_t page)
{
    struct store *store = store_of(contents);
    struct store_page *loaded;
    struct store_item *item;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    rv = store_item_page(store, item, page, &loaded);
    if (rv == 0 && item->head.state == REPLICA_CONTENTS_PARTIAL)
        rv = store_share_known_page(store, item, page);
    store_item_leave(store, item);
    return rv;
}

const struct replica_unproven_ops store_unproven_ops = {
    .begin = begin_unproven, .end = end_unproven, .match = match_unproven, .accept = accept_unproven};
