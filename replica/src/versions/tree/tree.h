/* What the files of replica/tree.h share:
 *   tree_page.c      reads the directories of one tree, a page of names at a time
 *   tree_compare.c   merges the pages of two trees, depth first
 *   tree_copy.c      turns the differences into ops
 *   tree_links.c     decides which hard links a copy keeps, and which it creates or removes */
#ifndef REPLICA_SRC_TREE_H
#define REPLICA_SRC_TREE_H

#include "replica/tree.h"
#include "view/view.h"

/* One of the two trees of a comparison. */
struct tree_side {
    struct replica_view *view;     /* NULL: the tree does not exist */
    struct replica_view *snapshot; /* owned; stands in for the caller's view if an apply_seq was given */
    char root[REPLICA_PATH_MAX + 1];
    size_t root_n;                            /* root is relative to the root of the volume */
    struct replica_kv_cursor *names, *counts; /* of the map; opened on demand, and closed after each step */
};

/* A name in a page. Its bytes lie in the page, at `offset`: the key, the name if it is an alias, and the entry. */
struct tree_item {
    size_t offset, key_n, alias_n, entry_n; /* The key is the name, or the name that the alias stands for. */
    enum replica_kind kind;
    struct replica_stamp stamp;
    struct replica_id object;
    uint32_t links;
    /* The entry may not be the one that the map stores under this name: it may be a hard link, an alias, or a
     * directory that is shown only because of its contents. */
    bool is_derived;
};

/* The next names of one directory. */
struct tree_page {
    struct tree_item *items;
    size_t n, capacity, next;
    struct replica_buffer bytes;
    struct map_place place; /* after the last name that was read */
    bool is_present;        /* The tree has a directory here. */
    bool has_more;
    bool needs_listing; /* The next name cannot be read directly from the map. */
};

/* tree_page.c */

/* Errors: TOOBIG, NOMEM. */
int tree_page_side_init(struct tree_side *side, const struct replica_tree *tree);
/* Closes the cursors. Returns the error of a cursor, or else rv. */
int tree_page_side_pause(struct tree_side *side, int rv);
/* Starts a directory, and keeps the page's memory. */
void tree_page_start(struct tree_page *page, bool is_present);
/* Makes a page that was just started continue after path, which lies in its directory. */
int tree_page_skip_to(struct tree_page *page, struct tree_side *side, struct replica_path path);
int tree_page_is_alias(struct tree_side *side, struct replica_path path, bool *ret_is_alias);
void tree_page_close(struct tree_page *page);
/* Replaces the items by the next names of dir, which may be none. *ret_skipped: the names that are not shown. */
int tree_page_fill(struct tree_page *page, struct tree_side *side, struct replica_path dir,
                   size_t *ret_skipped);
/* Replaces the items by the one at path, or by none if the tree has no such path. */
int tree_page_look_up(struct tree_page *page, struct tree_side *side, struct replica_path path);

static inline struct replica_path tree_item_key(const struct tree_page *page, const struct tree_item *item)
{
    return (struct replica_path){(const char *)page->bytes.data + item->offset, item->key_n};
}

static inline struct replica_path tree_item_name(const struct tree_page *page, const struct tree_item *item)
{
    const struct replica_path key = tree_item_key(page, item);
    return item->alias_n == 0 ? key : (struct replica_path){key.text + key.size, item->alias_n};
}

static inline const uint8_t *tree_item_entry(const struct tree_page *page, const struct tree_item *item)
{
    return page->bytes.data + item->offset + item->key_n + item->alias_n;
}

/* tree_compare.c */

/* What a copy needs to know beyond the change. The visitor's `change` is the first member. */
struct tree_visit {
    struct replica_tree_change change;
    bool is_equal;
    bool is_before_derived, is_before_alias;
};
/* Also visits equal entries if one of them is derived, or if their ids differ. */
void tree_compare_visit_derived(struct replica_tree_compare *compare);
/* The path that was compared last. */
struct replica_path tree_compare_path(const struct replica_tree_compare *compare);

/* tree_links.c */

/* A name that is a hard link in the source or the target of a copy. */
struct tree_link {
    struct replica_id source, target; /* the objects; zero: the name is not a hard link there */
    uint32_t target_links;            /* the number of names of the target's object */
    bool is_equal;                    /* Both names show the same entry. */
    bool is_removed; /* The caller has added the op, which removes the name from its object. */
    /* private */
    size_t offset, size;   /* of the op that writes the name as an ordinary file */
    size_t group, group_n; /* the names with the same source object: their number, and how many they are */
    bool is_kept;
};

/* Zeroed at first. */
struct tree_links {
    struct tree_link *items;
    size_t n, capacity;
    struct replica_op_list files;
};
/* op writes the name as an ordinary file, and is NULL if link.is_removed. Errors: TOOBIG, NOMEM. */
int tree_links_add(struct tree_links *links, struct tree_link link, const struct replica_op *op);
/* Adds the ops for all names and objects. target is the view that the ops are based on. */
int tree_links_finish(struct tree_links *links, const struct replica_view *target,
                      const struct replica_id *seed, struct replica_op_list *ops);
void tree_links_close(struct tree_links *links);

#endif
