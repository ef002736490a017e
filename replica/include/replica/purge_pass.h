/* purge_pass: erases the purged versions (replica/purge.h) from the records of one replica.
 *
 * An erased version becomes a tombstone with the same stamp. A pass never changes a current version, so replicas with equal
 * vectors keep equal state hashes. It may be interrupted anywhere, and is then repeated from the start.
 *
 * gossip/src/retention/purge.c calls the scans in the order of this file. Each does a bounded piece, and returns AGAIN until 0;
 * what earlier calls wrote must be applied. Errors of all: CORRUPT, IO, NOMEM. Pure. */
#ifndef REPLICA_PURGE_PASS_H
#define REPLICA_PURGE_PASS_H

#include "replica/purge.h"
#include "replica/view.h"

struct replica_purge_pass;

/* The pass covers what is applied now. The volume is borrowed, and has one pass at a time. Errors: NOMEM. */
int replica_purge_pass_new(struct replica_volume *volume, struct replica_purge_pass **ret_pass);
void replica_purge_pass_destroy(struct replica_purge_pass **pass);
/* Whether a purge, an image or a commit with an earlier stamp has been applied since the pass began. */
bool replica_purge_pass_is_outdated(const struct replica_purge_pass *pass);

/* Reads the records. */
int replica_purge_pass_load(struct replica_purge_pass *pass);

/* Discards the uncommitted renames, copies and edits of purged files, which would publish their data again.
 * *ret_changed is set if the view's frozen commit has lost a change, and must be built again. If that commit is already being
 * decided, the view gets has_purged_commit instead. */
int replica_purge_pass_discard(struct replica_purge_pass *pass, struct replica_view *view,
                               struct replica_kv_batch *log, bool *ret_changed);
/* All views have been through replica_purge_pass_discard: the volume's state now names the loaded records. */
void replica_purge_pass_adopt(struct replica_purge_pass *pass, struct replica_kv_batch *log);

/* Finds the last place whose delta has a purged version; 0: there is none. The log must be truncated through it. */
int replica_purge_pass_search_log(struct replica_purge_pass *pass, struct replica_kv_batch *log,
                                  uint64_t *ret_seq);

/* Erases the versions in the map. A durable checkpoint must cover the pass, because applying a delta again reads the versions
 * that it replaced. Errors: also BUSY (call again once the log is synced). */
int replica_purge_pass_erase_map(struct replica_purge_pass *pass, struct replica_kv_batch *log,
                                 struct replica_kv_batch *map);
/* Erases the versions in the layers of all views. */
int replica_purge_pass_erase_layers(struct replica_purge_pass *pass, struct replica_kv_batch *log);
/* Erases the view's own committed versions, and invalidates what its readers have cached.
 * Errors: also BUSY (its commit in flight has one; call again later). */
int replica_purge_pass_erase_view(struct replica_purge_pass *pass, struct replica_view *view,
                                  struct replica_kv_batch *log);

/* Errors: also BUSY: the proposal of that commit and writer has a purged version. The next call continues after it. */
int replica_purge_pass_search_proposals(struct replica_purge_pass *pass, struct replica_kv_batch *log,
                                        struct replica_id *ret_commit, struct replica_id *ret_writer);

/* Counts the copies in the commits that have been applied since the pass began, which the scan of the map may have missed. */
int replica_purge_pass_search_late(struct replica_purge_pass *pass);

/* Whether the content is file data of the newest purges, or an op list that had such data. */
bool replica_purge_pass_has_content(const struct replica_purge_pass *pass,
                                    const struct replica_content_id *content);
/* Whether the newest purges name the path, or a directory above it. */
bool replica_purge_pass_has_path(const struct replica_purge_pass *pass, struct replica_path path);
/* Such a content stays, because something else references it. */
void replica_purge_pass_note_copy(struct replica_purge_pass *pass, const struct replica_content_id *content);
/* The pass has found data to erase, so the store's files need a wipe. */
void replica_purge_pass_note_found(struct replica_purge_pass *pass, struct replica_kv_batch *log);

/* No pass is due any more. This one is not outdated, and its changes to the map are durable. */
void replica_purge_pass_finish(struct replica_purge_pass *pass, struct replica_kv_batch *log);

#endif
