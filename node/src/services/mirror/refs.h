/* refs: FOLDER/refs/REVISION, by which programs that read a mount of the volume resolve a branch.
 *
 * A ref follows the Hub only when the new snapshot can replace the old one (snapshot.h). Otherwise a push to the Hub would
 * break those programs. A ref that a user has written or imported stays. Only mounts depend on refs, so a failure is not
 * reported, and the next fetch or refresh tries again. */
#ifndef MIRROR_REFS_H
#define MIRROR_REFS_H

#include "services/mirror/session.h"

/* Records the branch's commit on the Hub in the session's view, and creates the ref if there is none. */
void mirror_refs_note(struct mirror_session *session, const struct hub_repo *repo, const char *revision,
                      const char *commit);
/* Call it after a commit of files or documents. It fills the snapshot of `commit`, unless that is NULL, moves the refs that
 * can move, and commits. */
void mirror_refs_update(struct mirror *mirror, const struct hub_repo *repo, const char *commit);

#endif
