/* What view_leftover_logs.c needs of view_leftover.c beyond replica/view_leftover.h. */
#ifndef REPLICA_SRC_VIEW_LEFTOVER_H
#define REPLICA_SRC_VIEW_LEFTOVER_H

#include "view/view.h"

/* Whether a record without a base has only created the directory that another writer has created too. */
bool view_leftover_is_same_directory(const struct view_record *ours, const struct replica_version *theirs);

#endif
