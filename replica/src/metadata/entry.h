/* What the records of views need of entry.c beyond replica/entry.h. */
#ifndef REPLICA_SRC_METADATA_ENTRY_H
#define REPLICA_SRC_METADATA_ENTRY_H

#include "replica/entry.h"

/* replica/view_unfinished.h */
struct entry_mark {
    bool is_unfinished; /* Decoding also sets it for an abandoned file. */
    bool is_abandoned;
    bool is_torn; /* only of an abandoned file */
};

/* As replica_entry_code_optional, for an entry that can have a mark. Only a draft can be unfinished, and only
 * a file abandoned. Any other entry is coded without its mark. */
void entry_code_with_mark(struct replica_codec *c, struct replica_entry *entry, struct entry_mark *mark);

#endif
