/* imported: finds the data of a file among those that `remora import --hub-cache` has verified, in any snapshot of its
 * repository. */
#ifndef MIRROR_IMPORTED_H
#define MIRROR_IMPORTED_H

#include "services/mirror/session.h"

/* Returns a path in the session's view, or an empty one. */
struct mirror_path mirror_imported_find(struct mirror_session *session, const struct mirror_file *file);

#endif
