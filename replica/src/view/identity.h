/* What the identity*.c files share. Errors of all functions: CORRUPT, IO, NOMEM. */
#ifndef REPLICA_SRC_IDENTITY_H
#define REPLICA_SRC_IDENTITY_H

#include "replica/identity.h"
#include "view/view.h"

#include <string.h>

static inline struct replica_path identity_path(const char *text)
{
    return (struct replica_path){text, strlen(text)};
}

static inline bool identity_is_path(const char *text, struct replica_path path)
{
    return replica_bytes_compare(text, strlen(text), path.text, path.size) == 0;
}

/* Copies a whole path as the view names it. Returns false if it is not below the view's root. */
bool identity_copy_relative(const struct replica_view *view, struct replica_path full, char *ret_text);
/* Reads the version of a link object, or of the path if `link` is NULL or zero. A missing version is a tombstone. */
int identity_read(const struct replica_identity_trace *trace, const char *path, const struct replica_id *link,
                  uint64_t seq, struct replica_version *ret_version);

/* identity_index.c: the ids that a commit has written, and the entries that it has replaced or removed. */
struct identity_item {
    struct replica_slot slot;
    struct replica_id link;
    char path[];
};
/* Indexes the commit at seq. If the log lacks it, that takes a scan of the map, which only may_scan allows. */
int identity_index_load(struct replica_identity_trace *trace, uint64_t seq, bool may_scan);
/* The table that has the items of that commit. */
const struct replica_table *identity_index_of(const struct replica_identity_trace *trace, uint64_t seq);
/* The hash of the items at which that commit has written the id. */
uint64_t identity_index_key(uint64_t seq, uint64_t id);
/* Whether that commit has taken an equal entry from a path other than these two. */
bool identity_index_has_source(const struct replica_identity_trace *trace, uint64_t seq,
                               const struct replica_entry *entry, const char *path, const char *other_path);

void identity_writes_close(struct replica_identity_trace *trace);

#endif
