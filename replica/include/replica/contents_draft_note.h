/* contents_draft_note: what the log records about single drafts, for the next start (replica/recovery.h). Any thread. */
#ifndef REPLICA_CONTENTS_DRAFT_NOTE_H
#define REPLICA_CONTENTS_DRAFT_NOTE_H

#include "replica/contents.h"
#include "replica/kv.h"

/* The key of a note is this byte and the draft's number. */
enum replica_draft_note {
    REPLICA_DRAFT_SYNCED = 'b', /* The draft survives a power loss. */
    REPLICA_DRAFT_FAILED =
        'B', /* The disk has failed to store some of its bytes, and the kernel may have dropped them. */
};

/* Call this with SYNCED after replica_draft_sync. The drafts write their FAILED notes themselves. */
void replica_draft_note_put(enum replica_draft_note note, uint64_t draft, struct replica_kv_batch *log);
/* Errors: those of the log. */
int replica_draft_note_get(struct replica_contents *contents, enum replica_draft_note note, uint64_t draft,
                           bool *ret_exists);

#endif
