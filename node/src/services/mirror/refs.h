/* refs: FOLDER/refs/REVISION, by which programs that read a mount of the volume resolve a branch.
 *
 * A ref follows the Hub only when the new snapshot has every path that the old one has and the new commit still lists.
 * Otherwise a push to the Hub would break those programs. A ref that a user has written stays. Only mounts depend on refs, so
 * a failure is not reported, and the next fetch tries again. */
#ifndef MIRROR_REFS_H
#define MIRROR_REFS_H

#include "services/mirror/session.h"
#include "services/mirror/tree.h"

/* Records the branch's commit on the Hub in the session's view, and creates the ref if there is none. */
void mirror_refs_note(struct mirror_session *session, const struct hub_repo *repo, const char *revision,
                      const char *commit);
/* After `file` has been committed: moves the refs that wait for its commit, whose listing is `tree`, and commits. */
void mirror_refs_advance(struct mirror_session *session, const struct mirror_file *file,
                         const struct mirror_tree *tree);

#endif
