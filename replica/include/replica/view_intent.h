/* view_intent: what a program has meant by a change, and when it made it.
 *
 * An op carries a path's whole entry, so a `chmod` looks like a save of the old data. A conflict can only be resolved
 * with the difference (replica/view_reconcile.h). A view knows most of it from the call that writes a record. Only the
 * caller knows why a file gets a draft.
 *
 * The log kv must show the pending batch. Errors: CORRUPT, IO, NOMEM. Pure. */
#ifndef REPLICA_VIEW_INTENT_H
#define REPLICA_VIEW_INTENT_H

#include "replica/view.h"

/* The file has been truncated to zero, so it is a new write, which depends on no earlier version. */
int replica_view_intent_note_save(struct replica_view *view, struct replica_path path,
                                  struct replica_kv_batch *log);
/* The file that has just been written may have been opened as `other` instead. This does nothing unless both are names of one file with hard links. */
int replica_view_intent_note_other_name(struct replica_view *view, struct replica_path path,
                                        struct replica_path other, bool is_save,
                                        struct replica_kv_batch *log);
/* The file has just been created without O_TRUNC and O_EXCL, as by `touch`. */
int replica_view_intent_note_create(struct replica_view *view, struct replica_path path,
                                    struct replica_kv_batch *log);
/* A descriptor with O_APPEND has just created the file, has given it a draft, or is about to write its first byte. */
int replica_view_intent_note_append(struct replica_view *view, struct replica_path path, bool is_created,
                                    struct replica_kv_batch *log);

#endif
