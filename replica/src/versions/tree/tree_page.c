/* Reads the directories of a tree in pages.
 *
 * Without an overlay, nearly every name is shown exactly as the map stores it. Such names are copied from a cursor
 * without decoding their entries. The others (hard links, aliases, revived directories), and all names of a view with
 * an overlay, come from the view's listing, which applies the rules of replica/map.h. */
#include "versions/tree/tree.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <assert.h>
#include <stdlib.h>

#define SCANNED_MAX 512 /* names read from the cursor for one page */
#define LISTED_MAX  64  /* names of one page from the listing, which is about ten times slower */
#define BYTES_MAX                                                                                            \
    (64 * 1024) /* A page ends once it has this size, since every level of the walk holds two. */

int tree_page_side_init(struct tree_side *side, const struct replica_tree *tree)
{
    struct replica_path root;
    int rv;
    if (tree->view == NULL)
        return 0;
    rv = replica_view_snapshot_check(tree->view);
    if (rv == 0)
        rv = replica_path_join(tree->view->info.options.sub, tree->path, side->root, &root);
    if (rv != 0)
        return rv;
    side->root_n = root.size;
    side->view = tree->view;
    if (tree->apply_seq == 0)
        return 0;
    side->view = side->snapshot = calloc(1, sizeof *side->snapshot);
    if (side->snapshot == NULL)
        return REPLICA_E_NOMEM;
    side->snapshot->views = tree->view->views;
    side->snapshot->info.options = tree->view->info.options;
    side->snapshot->info.options.snapshot = tree->apply_seq;
    return 0;
}

int tree_page_side_pause(struct tree_side *side, int rv)
{
    if (side->names != NULL)
        rv = replica_kv_cursor_end(&side->names, rv);
    if (side->counts != NULL)
        rv = replica_kv_cursor_end(&side->counts, rv);
    return rv;
}

static int full_path(const struct tree_side *side, struct replica_path path,
                     char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_full)
{
    return replica_path_join((struct replica_path){side->root, side->root_n}, path, ret_text, ret_full);
}

static void clear(struct tree_page *page)
{
    page->n = page->next = 0;
    replica_buffer_clear(&page->bytes);
}

static void set_place(struct tree_page *page, struct replica_path name, bool is_passed)
{
    assert(name.size <= REPLICA_NAME_MAX);
    if (name.size > 0)
        memcpy(page->place.name, name.text, name.size);
    page->place.n = name.size;
    page->place.passed = is_passed;
}

void tree_page_start(struct tree_page *page, bool is_present)
{
    clear(page);
    page->place.n = 0;
    page->is_present = page->has_more = is_present;
    page->needs_listing = false;
}

int tree_page_is_alias(struct tree_side *side, struct replica_path path, bool *ret_is_alias)
{
    char text[REPLICA_PATH_MAX + 1], base_text[REPLICA_PATH_MAX + 1];
    struct replica_path full, base;
    int rv = full_path(side, path, text, &full);
    if (rv == 0)
        rv = view_lookup_alias_target(side->view, full, base_text, &base);
    *ret_is_alias = rv == 0;
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_TOOBIG ? 0 : rv;
}

int tree_page_skip_to(struct tree_page *page, struct tree_side *side, struct replica_path path)
{
    struct replica_path dir, name;
    bool is_alias = false;
    const int rv = page->is_present ? tree_page_is_alias(side, path, &is_alias) : 0;
    replica_path_split(path, &dir, &name);
    /* An alias of the name may come next. If the name is itself an alias here, only its spelling counts. */
    set_place(page, name, is_alias);
    page->needs_listing = !is_alias;
    return rv;
}

void tree_page_close(struct tree_page *page)
{
    free(page->items);
    replica_buffer_close(&page->bytes);
}

/* Adds an item and its key. The caller appends the rest of its bytes. NULL: out of memory. */
static struct tree_item *add_item(struct tree_page *page, struct replica_path key)
{
    if (replica_grow(&page->items, page->n, &page->capacity, sizeof *page->items) != 0)
        return NULL;
    page->items[page->n] = (struct tree_item){.offset = page->bytes.size, .key_n = key.size, .links = 1};
    replica_buffer_append(&page->bytes, key.text, key.size);
    return &page->items[page->n++];
}

/* Names from the listing */

static int add_shown(void *context, struct replica_path key, struct replica_path name,
                     const struct replica_version *version)
{
    struct tree_page *page = context;
    struct tree_item *item = add_item(page, key);
    size_t start;
    if (item == NULL)
        return REPLICA_E_NOMEM;
    if (replica_bytes_compare(key.text, key.size, name.text, name.size) != 0) {
        item->alias_n = name.size;
        replica_buffer_append(&page->bytes, name.text, name.size);
    }
    start = page->bytes.size;
    replica_entry_pack(&page->bytes, &version->entry);
    item->entry_n = page->bytes.size - start;
    item->kind = version->entry.kind;
    item->stamp = version->stamp;
    item->object = version->object;
    item->is_derived =
        item->kind == REPLICA_KIND_DIRECTORY || item->alias_n > 0 || !replica_id_is_zero(&item->object);
    return page->bytes.failed ? REPLICA_E_NOMEM : 0;
}

/* The listing does not count links. */
static int count_links(struct tree_page *page, struct tree_side *side)
{
    int rv = 0;
    for (size_t i = 0; i < page->n && rv == 0; i++)
        if (!replica_id_is_zero(&page->items[i].object))
            rv = view_links_count(side->view, &page->items[i].object, &page->items[i].links);
    return rv;
}

static int list(struct tree_page *page, struct tree_side *side, struct replica_path dir, size_t *ret_skipped)
{
    size_t reads = 0;
    int rv = view_list_page(side->view, dir, &page->place, LISTED_MAX, LISTED_MAX, &reads, &page->has_more,
                            add_shown, page);
    page->needs_listing = !page->place.passed;
    *ret_skipped = page->has_more ? LISTED_MAX - page->n : 0;
    return rv != 0 ? rv : count_links(page, side);
}

/* Unlike replica_view_lookup, this finds reserved paths, and does not show a missing root as an empty directory. */
static int look_up(struct replica_view *view, struct replica_path full, struct replica_version *ret_version)
{
    const struct replica_path sub = view->info.options.sub;
    const size_t skipped = sub.size + (sub.size > 0 && full.size > sub.size);
    int rv;
    if (!view_has_overlay(view) || replica_tag_is_reserved(full))
        return view_lookup_child(view, full, ret_version);
    rv = replica_view_lookup_sub(view);
    return rv != 0 ? rv
                   : replica_view_lookup(
                         view, (struct replica_path){full.text + skipped, full.size - skipped}, ret_version);
}

int tree_page_look_up(struct tree_page *page, struct tree_side *side, struct replica_path path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full, parent, name;
    struct replica_version version;
    int rv;
    clear(page);
    if (side->view == NULL || full_path(side, path, text, &full) != 0)
        return 0;
    replica_version_init(&version);
    rv = look_up(side->view, full, &version);
    replica_path_split(full, &parent, &name);
    if (rv == 0)
        rv = add_shown(page, name, name, &version);
    if (rv == 0)
        rv = count_links(page, side);
    if (rv == 0)
        page->items[0].is_derived = true; /* It may be an alias. */
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR ? 0 : rv;
}

/* Names from the map */

/* The beginning of a version's record (map_version_pack). */
struct stored {
    bool is_tombstone;
    struct replica_stamp stamp;
    enum replica_kind kind; /* 0 for a tombstone */
    const uint8_t *entry;
    size_t entry_n;
};

static int read_stored(const struct replica_kv_cursor *cursor, struct stored *ret_stored)
{
    struct replica_pack_reader reader;
    const uint8_t *value, *unused;
    uint64_t time_ms, kind = 0;
    size_t n, items;
    replica_kv_cursor_value(cursor, &value, &n);
    replica_pack_reader_init(&reader, value, n);
    replica_pack_read_array(&reader, 32, &items);
    replica_pack_read_bool(&reader, &ret_stored->is_tombstone);
    replica_pack_read_stamp(&reader, &ret_stored->stamp);
    replica_pack_read_bin(&reader, REPLICA_STAMP_SIZE, &unused, &items); /* the base */
    replica_pack_read_bin(&reader, REPLICA_ID_SIZE, &unused, &items);    /* the writer */
    replica_pack_read_uint(&reader, UINT64_MAX, &time_ms);
    ret_stored->entry = value + reader.offset;
    ret_stored->entry_n = n - reader.offset;
    if (!ret_stored->is_tombstone) {
        replica_pack_read_array(&reader, 32, &items);
        replica_pack_read_uint(&reader, REPLICA_KIND_LINK, &kind);
    }
    ret_stored->kind = (enum replica_kind)kind;
    return reader.failed ? REPLICA_E_CORRUPT : 0;
}

struct scan {
    struct tree_page *page;
    struct tree_side *side;
    struct replica_map map;
    uint64_t seq;
    struct replica_path dir;
    struct map_key count;          /* see map_below_has_next */
    char parent[REPLICA_NAME_MAX]; /* the next name that has names below it, and perhaps no version */
    size_t parent_n;               /* 0: there is none */
};

static void find_next_parent(struct scan *scan)
{
    const struct replica_path after = {scan->page->place.name, scan->page->place.n};
    scan->parent_n = map_below_next_parent(&scan->map, scan->side->counts, scan->dir, after, scan->parent);
}

/* Adds the version under the cursor, or sets needs_listing if it is not shown as it is stored. */
static int add_stored(struct scan *scan, struct replica_path name)
{
    char text[REPLICA_PATH_MAX + 1];
    struct tree_page *page = scan->page;
    struct replica_path path;
    struct tree_item *item;
    struct stored stored;
    bool has_below = false;
    int rv = read_stored(scan->side->names, &stored);
    if (rv != 0 || replica_path_join(scan->dir, name, text, &path) != 0)
        return rv;
    if (stored.kind != REPLICA_KIND_DIRECTORY)
        rv = map_below_has_next(&scan->map, scan->side->counts, path, scan->seq, &scan->count, &has_below);
    page->needs_listing = has_below || stored.kind == REPLICA_KIND_LINK;
    if (rv != 0 || page->needs_listing || stored.is_tombstone)
        return rv;
    item = add_item(page, name);
    if (item == NULL)
        return REPLICA_E_NOMEM;
    item->entry_n = stored.entry_n;
    item->kind = stored.kind;
    item->stamp = stored.stamp;
    return replica_buffer_append(&page->bytes, stored.entry, stored.entry_n);
}

static int scan_names(struct scan *scan, size_t *ret_skipped)
{
    struct replica_kv_cursor *cursor = scan->side->names;
    struct tree_page *page = scan->page;
    size_t prefix, n, scanned = 0;
    struct map_key key;
    const uint8_t *at;
    int rv = 0;
    map_key_start(&key, 'e', &scan->map.volume);
    map_key_append_path(&key, scan->dir, (struct replica_path){"", 0});
    prefix = key.size;
    map_key_append(&key, page->place.name, page->place.n);
    map_key_append(&key, "\x01", 1); /* The versions of a name continue with 00. */
    find_next_parent(scan);
    replica_kv_cursor_seek(cursor, key.bytes, key.size);
    for (; (page->has_more = replica_kv_cursor_within(cursor, key.bytes, prefix, MAP_VERSION_SIZE, &at, &n));
         replica_kv_cursor_next(cursor)) {
        const struct replica_path name = {(const char *)at + prefix, n - prefix - MAP_VERSION_SIZE};
        if (name.size > REPLICA_NAME_MAX ||
            replica_bytes_compare(name.text, name.size, page->place.name, page->place.n) == 0)
            continue; /* an older version */
        if (~replica_u64_decode(at + n - 8) > scan->seq)
            continue;
        if (scanned == SCANNED_MAX || page->bytes.size >= BYTES_MAX)
            break;
        const int order = scan->parent_n == 0
                              ? 1
                              : replica_bytes_compare(scan->parent, scan->parent_n, name.text, name.size);
        page->needs_listing = order < 0;
        if (order >= 0)
            rv = add_stored(scan, name);
        if (rv != 0 || page->needs_listing)
            break;
        set_place(page, name, true);
        if (order == 0)
            find_next_parent(scan);
        scanned++;
    }
    if (!page->has_more && scan->parent_n > 0)
        page->has_more = page->needs_listing = true;
    *ret_skipped = scanned - (scanned < page->n ? scanned : page->n);
    return rv;
}

int tree_page_fill(struct tree_page *page, struct tree_side *side, struct replica_path dir,
                   size_t *ret_skipped)
{
    char text[REPLICA_PATH_MAX + 1];
    struct scan scan;
    int rv = full_path(side, dir, text, &scan.dir);
    assert(page->has_more);
    clear(page);
    if (rv != 0)
        return rv;
    if (page->needs_listing || view_has_overlay(side->view))
        return list(page, side, scan.dir, ret_skipped);
    scan.page = page;
    scan.side = side;
    scan.map = view_map(side->view);
    scan.seq = side->view->info.options.snapshot;
    scan.count.size = 0;
    if (side->names == NULL)
        rv = replica_kv_cursor_open(scan.map.kv, &side->names);
    if (rv == 0 && side->counts == NULL)
        rv = replica_kv_cursor_open(scan.map.kv, &side->counts);
    return rv != 0 ? rv : scan_names(&scan, ret_skipped);
}
