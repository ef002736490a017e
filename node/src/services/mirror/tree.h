/* tree: the files and directories of a commit, sorted by path. It never changes, so threads can share it. */
#ifndef MIRROR_TREE_H
#define MIRROR_TREE_H

#include "services/mirror/failure.h"

struct mirror_tree {
    struct hub_entry *entries;
    size_t n, capacity;
};

/* text has one page of the Hub's listing on each line. The caller closes the zeroed tree, also after a failure. */
bool mirror_tree_parse(struct mirror_tree *tree, const uint8_t *text, size_t n,
                       struct mirror_failure *ret_failure);
void mirror_tree_close(struct mirror_tree *tree);

/* Borrowed, or NULL. */
const struct hub_entry *mirror_tree_find(const struct mirror_tree *tree, const char *path);

/* Whether any entry lies below that path. A part of a listing may lack the entry of the directory itself. */
bool mirror_tree_has_directory(const struct mirror_tree *tree, const char *path);

/* Converts the body of a paths-info request, a form or JSON, to a form that has only its `paths`. body is overwritten, and form
 * starts empty. False: the body is neither. */
bool mirror_tree_read_selection(char *body, struct replica_buffer *form);

/* These write the Hub's JSON. It has no Xet hashes, with which clients would bypass the endpoint. */
void mirror_tree_write_listing(const struct mirror_tree *tree, const char *directory, bool is_recursive,
                               struct replica_buffer *out);
/* form is the result of mirror_tree_read_selection, and is overwritten. */
void mirror_tree_write_selection(const struct mirror_tree *tree, char *form, struct replica_buffer *out);

#endif
