/* quorum: commit and reload. docs/internals/protocol-volumes.md, "Commit and reload", is the specification. */
#ifndef GOSSIP_QUORUM_H
#define GOSSIP_QUORUM_H

#include "gossip/control.h"
#include "replica/op_list.h"
#include "replica/view.h"
#include "replica/volume.h"

/* What a commit returns and a reload can wait for. As text: 32 hex "." epoch "." 32 hex "." epoch "." seq. */
struct gossip_token {
    struct replica_id volume;
    uint64_t epoch;         /* of the configuration */
    struct replica_dot dot; /* seq 0: nothing was to be committed */
};
#define GOSSIP_TOKEN_TEXT_MAX 160
void gossip_token_format(const struct gossip_token *token, char ret_text[GOSSIP_TOKEN_TEXT_MAX]);
int gossip_token_parse(const char *text, struct gossip_token *ret_token);

/* Contents up to this size travel in their commit's record; larger ones go through the swarm. */
#define GOSSIP_CARRIED_MAX (64 * 1024)

/* A state of a volume in this store: a place in its order of application, and the commits that it stands for. */
struct gossip_snapshot {
    uint64_t apply_seq;
    struct replica_vector vector;
};

enum gossip_reload_mode { GOSSIP_RELOAD_QUORUM, GOSSIP_RELOAD_AT_LEAST, GOSSIP_RELOAD_LOCAL };

#define GOSSIP_GROUP_COMMIT_NAME_MAX 128
#define GOSSIP_GROUP_COMMIT_SIZE_MAX                                                                         \
    32768 /* Ranks of one group commit; at most 256 of them may share a view. */

/* One rank's call of a group commit. The views of all ranks are published as one commit.
 *
 * The request's timeout limits the wait for the other ranks; once all have arrived, only a lack of progress ends the
 * commit. The answer is that of any commit, with the totals of the whole group. A progress answer also has
 * the number of ranks that have arrived. A rank that is cancelled before all have arrived no longer counts.
 *
 * Errors beyond those of any commit, after all of which nothing was published and the changes are kept:
 *   INVALID      the name, size or rank is out of range, or other ranks have given another size
 *   EXISTS       the rank has arrived already, or two members have changed one path differently
 *   REFUSED      the background commit publishes this view, or the volume lacks the feature
 *   UNAVAILABLE  a rank was missing at the timeout
 *   TOOBIG       the changes do not fit into one commit */
struct gossip_group_call {
    const char *
        name; /* Borrowed for the step: 1 to 128 printable ASCII characters. NULL: this is no group commit. */
    uint32_t size, rank;
};

/* The proposals of one volume that a voter keeps for writers, and that have no dot yet. */
struct gossip_proposals {
    size_t n;
    size_t orphans_n; /* Their writers are not known to be alive. */
};

#define GOSSIP_LEASE_MS (10 * 60 * 1000)

struct gossip_quorum_options {
    uint32_t lease_ms; /* for which a voter keeps the proposal of a silent writer; GOSSIP_LEASE_MS */
    /* Before an unanswered request is repeated, elsewhere if need be; 500, growing to 4000 */
    uint32_t retry_ms;
    uint32_t deadline_ms; /* without progress: UNAVAILABLE or INDETERMINATE; 30000 */
    /* A voter that starts, or whose seat begins to count, waits so long for others who may know what it has
     * forgotten, if they stay away: those that are up answer within milliseconds, and a volume with one of
     * three dead waits when another restarts; 2000 */
    uint32_t away_ms;
    /* At which a new voter asks for contents that it lacks; 64 MiB; 0: as fast as they come */
    uint64_t learn_bytes_per_s;
    /* A new cache waits for the whole map of a volume with fewer inodes, which takes about as long as a few slices; 2000 */
    uint64_t partial_inodes_min;
    uint32_t slice_size_max; /* REPLICA_SLICE_SIZE_MAX */
};
void gossip_quorum_options_default(struct gossip_quorum_options *options);

/* The reason for TOOBIG, if a given op list or the part of a group member would have to be split. */
#define GOSSIP_COMMIT_TOO_LARGE                                                                              \
    "the changes exceed the limit of one commit (64 MiB of metadata, about 300,000 files), so nothing was "  \
    "committed; work on one directory at a time"

struct gossip_opened {
    struct replica_id view;
    uint64_t snapshot;
};

/* The paths that have lost a version follow, as MessagePack strings. */
struct gossip_committed {
    struct gossip_token token;
    struct replica_id commit;
    uint64_t ops, bytes; /* ops is 0 if nothing was to be committed. */
    uint64_t lost_n;
    uint64_t saved_bytes; /* that this node did not have to send, because it sent differences */
    uint32_t whole_files; /* that were sent whole although they had a likely base */
    enum replica_whole_reason whole_reason; /* of most of them */
};

/* The changed paths follow, as MessagePack strings. */
struct gossip_reloaded {
    uint64_t before, after; /* the view's snapshots */
    size_t changed_n;
    bool is_complete; /* No other path has changed. */
};

/* The reason for INDETERMINATE, once, for a view with REPLICA_VIEW_IN_DOUBT. */
#define GOSSIP_COMMIT_IN_DOUBT                                                                               \
    "an earlier commit was interrupted too long ago to tell whether it was published; its changes are "      \
    "kept: compare them with the volume, then commit again or discard them"

/* A COMMIT is answered with struct gossip_committed, and a RELOAD with struct gossip_reloaded (gossip/answer.h).
 * Both send progress answers meanwhile. A failure has a code, and the reason as text.
 * Errors of a COMMIT: UNAVAILABLE, NOSPACE, REFUSED, DELETED, DENIED, BUSY (nothing has happened, and the drafts are
 * kept); INDETERMINATE. With conditions also CONFLICT: nothing has happened, and this node has applied the commit that
 * made a condition fail.
 * Errors of a RELOAD: UNAVAILABLE (the old snapshot stays), DELETED. */

#endif
