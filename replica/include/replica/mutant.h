/* mutant: switches that remove one safeguard each, so that the simulator can prove that it would notice.
 *
 * Whoever writes a safeguard puts its switch beside it, in one line, and names it in the table below:
 *
 *     if (!REPLICA_MUTANT(ACK_OVER_A_GAP) && dot.seq != held + 1)
 *         break;
 *
 * In the shipped archives a switch is the constant false, and nothing of it is left. Sources that hold one
 * are compiled a second time, for remora-sim-mutants alone; there the simulator says which safeguard is
 * missing. sim/src/mutant/ says how each of them is caught. */
#ifndef REPLICA_MUTANT_H
#define REPLICA_MUTANT_H

#include <stdbool.h>

/* X(symbol, the safeguard that it removes), by modules so that two who add one seldom meet. */
#define REPLICA_MUTANT_TABLE_DURABLE(X)                                                                      \
    X(CANARY, "none: nothing can catch it")                                                                  \
    X(SEND_BEFORE_SYNC, "what reveals state leaves only when it is synced")                                  \
    X(SEND_AFTER_OWN_WRITES, "what reveals state waits for every earlier batch, not only for its own")       \
    X(ANSWER_BEFORE_SYNC, "an answer waits until what it says is synced")                                    \
    X(MINT_BEFORE_STAMP_SYNCED, "a request to mint waits until the stamp is synced")                         \
    X(COUNT_UNSYNCED, "a voter counts of itself only what is synced")                                        \
    X(APPLY_BEFORE_ORDER_SYNCED, "the order of application is synced before anything is applied in it")      \
    X(CHECKPOINT_BEFORE_MAP_SYNCED, "a checkpoint is written once the map is synced")
#define REPLICA_MUTANT_TABLE_QUORUM(X)                                                                       \
    X(READY_WITHOUT_CLOSURE, "a voter is ready for a commit once it has all bytes")                          \
    X(ACK_WITHOUT_CLOSURE, "a voter acks a delta once it has all bytes, however the delta came")             \
    X(OUTCOME_BEFORE_SYNC, "an OUTCOME names only dots that are durable")                                    \
    X(QUEUE_OUTLIVES_REVERT, "queued commits fail with a commit that reverts a change")                      \
    X(FORGET_LATE_PROPOSAL, "a proposal that arrives after its delta keeps its lease")                       \
    X(ALONE_WITHOUT_MAP, "a node with a lost map does not become the only voter")                            \
    X(FETCH_WHAT_IS_CARRIED, "a restarted voter takes lost contents from the delta that carries them")       \
    X(STAY_PREPARED, "a voter forgets that a commit is prepared once it holds the delta")                    \
    X(ACK_BY_ID_ALONE, "that a proposal was complete says nothing of another delta under its id")            \
    X(ACK_WITHOUT_CAUSES, "a voter acks a delta once it holds what it depends on")                           \
    X(SAY_MORE_THAN_HELD, "a voter says no more than it would ack")                                          \
    X(MINT_WITHOUT_CAUSES, "a coordinator mints only what it could ack")                                     \
    X(MINT_KNOWN_AGAIN, "a known commit id is driven on, not minted again")                                  \
    X(KNOW_WHAT_IS_STORED, "a voter knows an id only by a dot that it would ack")                            \
    X(STORE_OVER_A_GAP, "an ack stands for every earlier dot of its actor")                                  \
    X(MINT_BY_MINORITY, "a commit is minted once a majority is ready for it")                                \
    X(COMMIT_BY_MINORITY, "a delta is committed once a majority holds it")                                   \
    X(OUTCOME_BEFORE_MAJORITY, "a commit returns once its delta is committed")                               \
    X(SUSPICION_SHRINKS_QUORUM, "who seems dead counts among those of whom a majority is needed")            \
    X(STAMP_AT_EACH_TRY, "the stamp of a commit is fixed once")                                              \
    X(STAMP_BY_CLOCK_ALONE, "a stamp is above all that a majority has seen")                                 \
    X(STAMP_BY_OWN_CLOCK, "a stamp is not above the clocks of a majority")                                   \
    X(THAW_AFTER_MINT, "nothing is said not to have happened that somebody was asked to mint")               \
    X(JOIN_COMMIT_UNDER_WAY, "who calls during a commit gets one of his own")                                \
    X(FORGET_OWN_COMMITS, "a commit depends on the earlier ones of its view")                                \
    X(KEEP_WITHOUT_NEEDS, "what a proposal names is kept for it")                                            \
    X(RELOAD_FROM_ONE, "a reload asks a majority")                                                           \
    X(RELOAD_WITHOUT_DRIVING, "what a reload shows is held by a majority first")                             \
    X(RELOAD_BEFORE_APPLIED, "a reload waits until what it must show is applied")                            \
    X(MINT_ANY_STAMP, "one wrong clock cannot use up all stamps")
#define REPLICA_MUTANT_TABLE_CONFLICT(X)                                                                     \
    X(CONFLICT_LAST_COMMIT_WINS, "an earlier save does not replace a later one")                             \
    X(CONFLICT_BY_TIME_OF_COMMIT, "a version has the time of its write")                                     \
    X(CONFLICT_NEVER_LATE, "a late commit of saves is repeated with conditions")                             \
    X(CONFLICT_ALL_ARE_SAVES, "attributes, renames and appends revert no data")                              \
    X(CONFLICT_WITHOUT_CONDITIONS, "a commit that depends on the volume's data is conditional")              \
    X(CONFLICT_FORGET_SEEN, "a record remembers the file that its change was made to")                       \
    X(CONFLICT_FORGET_DIVERGENCE, "a view remembers where its commit differs from what it shows")            \
    X(CONFLICT_FORGET_THEIR_MODE, "another writer's chmod survives an overwrite or a rename")                \
    X(CONFLICT_MODE_MISSES_RENAME, "a chmod follows another writer's rename")                                \
    X(CONFLICT_MODE_OPENS_OTHER_FILE, "a chmod that may concern another file grants nothing")                \
    X(CONFLICT_WITHOUT_COPY, "a file that conflicts is committed to lost+found")                             \
    X(CONFLICT_JOURNALS_APART, "a database and its journals conflict as one")
#define REPLICA_MUTANT_TABLE_GROUP(X)                                                                        \
    X(GROUP_READY_BEFORE_SYNC, "a member says READY only after its journal is synced")                       \
    X(GROUP_THAW_ON_SILENCE, "a READY member thaws only when a voter tells it to")                           \
    X(GROUP_FORGET_ATTEMPT, "a READY member resumes its attempt after a restart")                            \
    X(GROUP_HEAR_ANY_ROUND, "a member ignores news about its earlier rounds")                                \
    X(GROUP_COMMIT_ALONE, "a view on which ranks wait refuses a plain commit")                               \
    X(GROUP_MERGE_BEFORE_READY, "the parts are merged only when all members are READY")                      \
    X(GROUP_MERGE_CONFLICTS, "different changes of one path fail the group")                                 \
    X(GROUP_MERGE_WITHOUT_CAUSES, "the gatherer holds the parts' dependencies before it merges them")        \
    X(GROUP_PREPARED_BEFORE_SYNC, "a voter syncs a merged commit before it says that it is ready")           \
    X(GROUP_MINT_WITHOUT_VERDICT, "a merged commit is minted only after a verdict to commit")                \
    X(GROUP_ABORT_AFTER_PROPOSING, "after it has proposed the verdict, the gatherer cannot abort")           \
    X(GROUP_ABANDON_DECIDED, "a voter ignores ABANDON for a commit that has a verdict")                      \
    X(GROUP_REPEAT_ROUNDS, "a member whose disk went back does not repeat its rounds")                       \
    X(GROUP_MINT_BY_NEW_VOTERS, "an attempt is minted only by the voters that it began with")                \
    X(PROPOSAL_FOR_EVER, "the proposal of a silent writer is released")                                      \
    X(PROPOSAL_WITHOUT_RENEWAL, "a live writer renews the lease of its proposal")                            \
    X(PROPOSAL_IGNORE_PRESSURE, "a commit that needs space ends the leases of dead writers")                 \
    X(PROPOSAL_END_WITHOUT_VERDICT, "a merged commit ends only by a verdict")                                \
    X(TAG_WITHOUT_CONDITION, "the creation of a tag is a conditional commit")                                \
    X(PREPARE_UNCONDITIONAL_TAG, "voters refuse a new creation of a tag without a condition")                \
    X(TAG_EDITS_UNORDERED, "edits of shared tags exclude each other")                                        \
    X(TAG_COLLECT_SHOWN, "a record stays while a later generation shows it")                                 \
    X(TAG_MOVE_UNORDERED, "a forced move fails if a rival has changed the tag")                              \
    X(SEQUENCE_ANYWHERE, "only the sequencer mints conditional commits")                                     \
    X(AWAIT_LOST_DATA, "a stamped commit ends if no node has its data")                                      \
    X(EXPIRE_BY_THE_HOUR, "voters promise the stamp of a stuck commit early")                                \
    X(EXPIRE_WITHOUT_GRACE, "a stuck commit leaves other commits the time to be minted")                     \
    X(EXPIRE_AWAITS_VOTER, "a cut lets a stuck commit expire while a voter is offline")                      \
    X(STALLED_DOT_STAYS, "a voter asks for a cut if the others cannot hold its dot")                         \
    X(STALLED_DOT_IS_REPORTED, "that cut leaves the dot out")                                                \
    X(LEARN_AWAITS_DELETED, "a voter of a fenced volume gives up data that has left the bucket")             \
    X(TAKE_OVER_AWAITS_OP_LIST, "a takeover gives up the commits that it cannot apply")                      \
    X(TAKE_OVER_KEEPS_UNAPPLIED, "a takeover removes from the map what it gives up")                         \
    X(CUT_WITHOUT_PROPOSALS, "a voter releases a proposal whose second dot was cut off")                     \
    X(FREE_AWAITS_LOST_MAP, "freeing history ends although a voter cannot rebuild its map")                  \
    X(FOLLOW_LAGGING_VOTER, "a rescue holds no commit of the restored voters")                               \
    X(ADD_UP_LACKS, "voters that lack different commits do not make a cache rewind")                         \
    X(AWAIT_LOST_DOT, "a sequencer stops waiting for a dot that its voter has lost")                         \
    X(REPEATED_ROUND_IS_PROGRESS, "a commit times out although a voter keeps sending it back")               \
    X(REFUSAL_IS_PROGRESS, "a lost piece is requested again while its source refuses others")                \
    X(FETCH_IGNORES_DAMAGE, "a running fetch forgets the chunks that were dropped as damaged")               \
    X(SEQUENCE_BEFORE_CUT, "a new sequencer first applies what its predecessors have left")                  \
    X(SEQUENCE_WITHOUT_SEEN, "conditions are checked against all that a majority held")                      \
    X(SEQUENCE_WITHOUT_UNAPPLIED, "a commit waits for unapplied deltas that write what its conditions name") \
    X(SEQUENCE_BY_WRITERS_STAMP, "a conditional commit is stamped above those that were decided before")     \
    X(SEQUENCE_SPENT_TICKET, "a ticket that was refused is never minted")                                    \
    X(SEQUENCE_FORGET_TICKETS, "a ticket that was refused stays void after a restart")                       \
    X(SEQUENCE_WITHOUT_TURNS, "a busy committer does not starve another writer")                             \
    X(TURN_WITHOUT_RENEWAL, "a turn lasts as long as its writer merges and uploads")                         \
    X(TURN_RENEWED_WHILE_WAITING, "writers do not wait for each other's turns in a cycle")                   \
    X(TURN_WITHOUT_NOTICE, "a commit that waits for a turn neither times out nor deposes the sequencer")     \
    X(SEQUENCE_FOR_EVER, "a silent sequencer is replaced")                                                   \
    X(CONFLICT_BEFORE_VISIBLE, "a loser is told once the winner is applied on its node")                     \
    X(CONFLICT_OF_ANY_TICKET, "a refusal counts only for the writer's latest ticket and epoch")              \
    X(REPEAT_FORGOTTEN_COMMIT, "a commit whose id may be forgotten is not reported as unpublished")          \
    X(LEASE_BROKEN_IN_SILENCE, "a voter tells the holder of a broken lease at once")                         \
    X(LEAN_VOTER, "a lean replica gets the trees of tags before it votes")                                   \
    X(STRIPPED_FOR_ANYONE, "a whole replica ignores stripped deltas")                                        \
    X(BUNDLE_SURVIVES_PURGE, "a purge drops the bundles that were made before it")                           \
    X(BUNDLE_OF_ANY_VOLUME, "a bundle is served only in the name of its volume")                             \
    X(IMAGE_OVER_UNAPPLIED, "an image reuses a place only after its records have left the map")              \
    X(GRAFT_ANY_LENGTH, "a directory moves whole only if all its paths fit")                                 \
    X(VIEW_OF_LOST_MAP, "a view does not show the image that replaces a lost map")                           \
    X(ADD_TRUSTS_COPY, "a stored copy is verified before it stands for new data")                            \
    X(VIEW_OF_REUSED_PLACE, "a view does not show the image that takes its place")                           \
    X(BLIND_GRAFT_HAS_BASES, "a removal whose snapshot is lost reports what it removes")                     \
    X(RESTART_FORGETS_SPLITS, "the search for split directories survives a restart")                         \
    X(IMAGE_WITHOUT_FORGOTTEN, "an image says which commit ids its giver may have forgotten")                \
    X(GROUP_KEEP_ABORTED, "a voter releases the proposal of an aborted attempt")                             \
    X(GROUP_KEEP_PARTS, "a voter releases the part of a dead member")
#define REPLICA_MUTANT_TABLE_SHARED(X)                                                                       \
    X(SHARED_WITHOUT_CONDITIONS, "the commits of a shared view are conditional")                             \
    X(SHARED_WITHOUT_FENCE, "the commits of a shared view carry its fence")                                  \
    X(SHARED_ANY_PARENT, "a file is published into the directory in which it was written")                   \
    X(IDENTITY_CHANGE_ANY_PARENT, "a change is committed in the directory in which it was made")             \
    X(IDENTITY_CHANGE_AT_ONCE, "a change waits until its caller has followed the snapshot")                  \
    X(IDENTITY_LEAVE_WRITES, "a write follows its file, and ends with it")                                   \
    X(IDENTITY_PASS_FROZEN, "the snapshot waits for a write that cannot move yet")                           \
    X(IDENTITY_COPY_KEEPS_ID, "a restored object gets a new id")                                             \
    X(IDENTITY_FOLLOW_COPY, "a copy with the same id is another object")                                     \
    X(IDENTITY_IGNORE_SOURCE, "an entry that comes from another path is no change in place")                 \
    X(IDENTITY_ANY_DIRECTORY, "a new directory without an id is not the old one")                            \
    X(IDENTITY_FOLLOW_OWN, "the view's own renames are not followed twice")                                  \
    X(SHARED_REPLACE_NONEMPTY, "a directory that a rename replaces is empty")                                \
    X(SHARED_JOIN_ROUND, "a refresh waits for a round that began after it")                                  \
    X(SHARED_FAIL_ON_OLD_SNAPSHOT, "a change fails only on a fresh snapshot")                                \
    X(SHARED_KEEP_REFUSED, "a refused change is undone")                                                     \
    X(SHARED_EDIT_WHILE_TENTATIVE, "edits wait while a change is tentative")                                 \
    X(SHARED_COMMIT_ALL, "a commit leaves out the files that are still open")                                \
    X(SHARED_CLEAN_WHILE_FROZEN, "a close waits for the commit that has its file")                           \
    X(WRITES_TRUNCATE_UNSEEN, "a truncation spares what other nodes write later")                            \
    X(WRITES_REPEAT_COMMITTED, "a merge does not repeat committed writes")                                   \
    X(WRITES_COMPARE_BYTES, "a write counts even if it leaves the bytes as they were")                       \
    X(WRITES_GUESS, "a merge that lacks a record of the writes fails")                                       \
    X(WRITES_EMPTY_CHECKPOINT, "a large file is not committed while it is being rewritten")                  \
    X(SHARED_WITHOUT_MERGE, "a write that changes no data keeps that of others")                             \
    X(SHARED_STRAND_IN_SILENCE, "a file whose directory was renamed is reported")                            \
    X(SHARED_UPLOAD_IN_SLOT, "an upload gives the view's slot to waiting calls")                             \
    X(SHARED_UPLOAD_IS_MINTED, "a detached commit is never minted")                                          \
    X(SHARED_UPLOAD_CHASES_WRITER, "the commit of a growing file takes the version that was uploaded")       \
    X(SHARED_UPLOAD_TAKES_LATER_WRITES, "writes during an upload stay in their file's record")               \
    X(SHARED_UPLOAD_OUTLIVES_FILE, "an upload ends when its file is removed")                                \
    X(SHARED_UPLOAD_OUTLIVES_LOCKS, "a call that waits for an upload fails when its view loses its locks")   \
    X(SHARED_UPLOAD_OUTLIVES_PURGE, "a purge ends the uploads that began before it")                         \
    X(REFRESH_BEFORE_SYNC, "a refresh is told only what a voter holds durably")
#define REPLICA_MUTANT_TABLE_CHANGE(X)                                                                       \
    X(FORGET_EARLIER_CUT, "a store that has all of an earlier cut does not count it as lost")                \
    X(KEEP_BEYOND_CUT, "what ended actors have beyond the cut goes")                                         \
    X(KNOW_WHAT_NEVER_WAS, "an id whose only dot lay beyond the cut is unknown again")                       \
    X(RESIGN_WITHOUT_IMAGE, "a former voter releases the proposals of deltas that an image replaced")        \
    X(VOTE_WITHOUT_MEMORY, "a voter that has lost what it had synced votes no more")                         \
    X(SEAT_WITHOUT_MEMORY, "who hears of a seat that counts asks whether it had it before")                  \
    X(RETURN_WITHOUT_OTHERS, "a voter that starts waits for what others hold: nobody may remember its word") \
    X(BELIEVE_ANY_MEMORY, "a store knows its own words, and believes nobody about them")                     \
    X(COUNT_ANY_PHASE, "only what is said under one epoch and phase counts together")                        \
    X(LEARN_WITHOUT_BYTES, "a new voter holds a volume once it has its bytes")                               \
    X(RELOAD_IN_ANY_PHASE, "a reload counts answers of one epoch and phase")                                 \
    X(MINT_AS_PREPARED_BEFORE, "after a change of voters a commit is prepared anew")                         \
    X(MINT_AS_BEFORE, "new voters mint under new names")                                                     \
    X(JOINT_BY_HALF, "while voters change, both halves decide")                                              \
    X(COUNT_WHILE_SEALED, "sealed voters ack nothing")
#define REPLICA_MUTANT_TABLE_SPREADING(X)                                                                    \
    X(APPLY_UNCOMMITTED, "only what is committed is applied")                                                \
    X(APPLY_WITHOUT_CAUSES, "a delta is applied after what it depends on")                                   \
    X(SHOW_HALF_A_COMMIT, "a commit appears in one piece")                                                   \
    X(TRUST_IDS, "two deltas under one commit id are merged like any others")                                \
    X(LAST_TO_ARRIVE_WINS, "the highest stamp wins, whatever came last")                                     \
    X(DROP_WHAT_IS_THE_SAME, "a change to the same is recorded")                                             \
    X(REMOVE_UNSEEN_NAMES, "whoever removes a file removes no name that he has not seen")                    \
    X(REMOVE_UNSEEN_FILES, "nor another file of a name that he made himself")                                \
    X(BELIEVE_CACHES, "what only a cache says is committed is not believed")                                 \
    X(TRUNCATE_BEFORE_MAP_SYNCED, "the log keeps what the map has not synced")                               \
    X(MINT_BELOW_PROMISE, "a voter mints nothing at or below what it promised")                              \
    X(DROP_WHAT_CHANGES_NOTHING, "a write of what is there already counts as one")                           \
    X(FORGET_BEFORE_MAP_SYNCED, "versions are kept until the map is durable without them")                   \
    X(SERVE_WHAT_HAS_LEFT, "who lacks what has left the log gets an image")                                  \
    X(FORGET_REMOVALS_AT_ONCE, "what was removed is remembered until nothing older can come")                \
    X(KEEP_WHAT_AN_IMAGE_LACKS, "what an image lacks was removed, if its giver may have forgotten that")     \
    X(IMAGE_WITHOUT_IDS, "an image brings the known commit ids")                                             \
    X(IMAGE_WITHOUT_TIMES, "an image brings the times of directories")                                       \
    X(LAST_DIRECTORY_TIME_WINS, "a directory keeps its latest time, whatever the order of deltas")           \
    X(COLLECT_AT_ONCE, "a content is found unnamed twice before it is collected")                            \
    X(DELETE_WITHOUT_CHECK, "an ordered deletion is checked again after the step's batch")                   \
    X(COUNT_DEAD_NEEDS, "a need record counts only while its owner is live")                                 \
    X(SWEEP_LIVE_NEEDS, "the sweep of need records spares those of live owners")                             \
    X(COLLECT_WHILE_BEHIND, "nothing is collected while the map is behind the log")                          \
    X(BELIEVE_BYTES, "bytes count once they match their hash")
#define REPLICA_MUTANT_TABLE_CONTROL(X)                                                                      \
    X(FORWARD_WITH_OWN_PERMISSIONS, "a forwarded request has only the permissions of its asker")             \
    X(FORWARD_FOR_ANYBODY, "only a voter that could decide a request itself may forward it")                 \
    X(TAKE_OVER_SAME_OWNER, "a takeover claims the next epoch of a volume's prefix")                         \
    X(POINT_OVER_NEWER_ONE, "voters that have lost commits do not supersede the point with them")            \
    X(TAKE_OVER_IN_SILENCE, "former voters are told of a takeover before they vote again")                   \
    X(VOTE_TWICE, "a member of the control log votes once in a term")                                        \
    X(FOUND_WITHOUT_PROMISES, "a cluster is founded once all that are expected have promised to follow")     \
    X(LEAD_WITHOUT_FOLLOWERS, "a leader that hears no majority steps down")                                  \
    X(VOTE_AGAINST_A_LEADER, "who hears from a leader votes for nobody")                                     \
    X(VOTE_FOR_SHORTER_LOG, "a leader has a log as current as those of its voters")                          \
    X(COMMIT_OLD_TERMS, "a leader commits by an entry of its own term")                                      \
    X(APPEND_WITHOUT_MATCH, "entries are appended where the log before them is the same")                    \
    X(APPLY_PROPOSAL_TWICE, "a proposal that is made again is not applied again")                            \
    X(APPLY_FORGOTTEN_PROPOSAL, "nor one that is so old that nobody knows what became of it")                \
    X(CHANGE_FROM_ANYWHERE, "a step in a change of voters follows on the configuration that is there")       \
    X(JOIN_WITHOUT_COPY, "who is to vote holds all that is committed first")                                 \
    X(CUT_BY_MINORITY, "former actors are cut at what a majority of their voters had")                       \
    X(FINISH_WITHOUT_CUT, "voters change once a majority of the new ones holds all up to the cut")           \
    X(SEAT_WITHOUT_LOG, "who becomes a member of the control log has caught up with it")                     \
    X(LEAVE_JOINT_AT_ONCE, "new members of the log count alone once old and new have agreed on them")        \
    X(VOTE_BY_FORMER_MEMBERS, "who counts votes by former members of the log gets none")                     \
    X(VOTE_AS_REMEMBERED, "a member that starts asks what it may have forgotten")                            \
    X(HEAR_LEADERS_ONLY, "a member that hears no leader learns from others what is committed")
#define REPLICA_MUTANT_TABLE_MEMBER(X)                                                                       \
    X(IGNORE_GENERATIONS, "who has started again replaces its former self")                                  \
    X(FORGET_ADDRESSES, "all find each other again without those that --join names")                         \
    X(BEAR_SLANDER, "who is thought to be gone says otherwise")                                              \
    X(BELIEVE_ADDRESSES, "who is thought to be elsewhere is told so where it says that it is")               \
    X(BELIEVE_GENERATIONS, "no generation that others claim is beyond objection")                            \
    X(SERVE_OUTDATED, "a node that lacks a required feature is refused")                                     \
    X(BELIEVE_OUTDATED, "an outdated description from another node is ignored")                              \
    X(REMEMBER_FOR_EVER, "who is gone is forgotten after a time")                                            \
    X(REMEMBER_SIDECARS, "with turnover, a departed cache is forgotten after a short lease")                 \
    X(KEEP_GONE_READERS, "a reader that membership has forgotten is dropped")                                \
    X(KEEP_IDLE_PEERS, "the swarm forgets a peer that it has not used for long")                             \
    X(KEEP_IDLE_LEDGERS, "the swarm forgets a ledger that names no live receiver")                           \
    X(REVIVE_THE_FORGOTTEN, "the death of somebody unknown is no news")                                      \
    X(BELIEVE_DEATHS, "a member that is reported dead has time to object")                                   \
    X(BURY_THE_OTHER_SIDE, "who is dead to one side of a partition is only suspected by the other")          \
    X(BEAR_A_HIDDEN_TWIN, "a copied store is also noticed if it cannot be dialled")                          \
    X(TALK_TO_EVERYBODY, "an idle node keeps in touch with a bounded number of members")                     \
    X(KEEP_TO_DEAD_NEIGHBOURS, "a node whose neighbours have crashed turns to all members")                  \
    X(MISS_NEWS_OF_NEIGHBOURS, "a node that has lost a neighbour compares tables soon")                      \
    X(TRUST_STALE_NEIGHBOURS, "a node whose neighbour does not compare tables asks a member that it hears")  \
    X(LET_SUMS_CANCEL, "two new incarnations do not hide each other when tables are compared")               \
    X(TAKE_DELAY_FOR_MASS_FAILURE, "a node whose suspects answer late keeps to its neighbours")              \
    X(WATCH_ALONE, "a silent member that only dials out is suspected only if other watchers miss it too")    \
    X(WATCH_NOBODY, "a member that only dials out is declared dead when it falls silent")                    \
    X(NEVER_CALL_BACK, "a member that only dials out is asked to call a node that needs it")                 \
    X(SEAT_THE_UNDIALABLE, "a storage node that only dials out gets no seat")                                \
    X(BEAR_A_TWIN, "of two that have one identity one gives it up")                                          \
    X(JUDGE_AFTER_A_PAUSE, "who was paused judges nobody by what it did not hear meanwhile")
#define REPLICA_MUTANT_TABLE_STORE(X)                                                                        \
    X(RECORD_BEFORE_DATA_SYNCED, "a chunk is recorded as durable only after its file is synced")             \
    X(RECORD_BEFORE_NAME_SYNCED, "a chunk is recorded as durable only after its directory is synced")        \
    X(FREE_BEFORE_LOG_SYNCED, "space is punched or unlinked only after the log is synced")                   \
    X(TRUST_UNSYNCED_CHUNKS, "recovery verifies the chunks that were not synced")                            \
    X(WRITE_BACK_IS_DURABLE, "a chunk that was written behind is unsynced until its file is synced")         \
    X(IGNORE_FAILED_WRITE_BACK, "a failed writeback fails the store, because no sync reports it again")      \
    X(REMOVE_KEEPS_BUFFERED, "a content that is removed loses its chunks in memory too")                     \
    X(SMALL_BUFFERED_IS_STORED, "only readers are answered while a small content is in memory")              \
    X(PURGE_SPARES_BUFFERED, "a purge waits for the small contents that are only in memory")                 \
    X(BUFFERED_IS_STORED, "a fetch ends only when none of its chunks is left in memory")                     \
    X(TRUST_PAGE_CACHE, "recovery reads from the disk, because a failed sync leaves pages in memory")        \
    X(FOLD_WITHOUT_COMPARING, "a version joins a tail file only if that has its bytes")                      \
    X(FOLD_BEFORE_SYNC, "a tail file is synced before a version moves into it")                              \
    X(FREE_SHARED_CHUNKS, "a chunk stays while another content uses it")                                     \
    X(EVICT_HELD_CHUNKS, "a chunk that a reader holds is not evicted")                                       \
    X(CURSOR_IGNORES_BATCH, "a step's cursors see what the step has written")                                \
    X(FREE_WHAT_OTHERS_SHOW, "a full voter keeps the history that views on other nodes show")                \
    X(FREE_WHAT_CHANGES_NEED, "a full voter keeps the history that uncommitted changes reference")           \
    X(DELETE_OPEN_FILES, "a voter keeps the data of files that a node has open")                             \
    X(FREE_BEFORE_LEASES_FLUSHED, "a node leases all its open files before it lets a voter free history")    \
    X(FREE_BEFORE_LEASES_ARRIVE, "a voter frees no history until the leases that a node has sent are there") \
    X(LEASE_WITHOUT_PATIENCE, "a lease on open files outlasts the timeouts of its mounts")                   \
    X(LEASE_WITHOUT_SHARES, "one program leaves leases on open files for the others")                        \
    X(LEASE_WITHOUT_RENEWAL, "a node renews its leases on open files")                                       \
    X(LEASE_WITHOUT_END, "a dead node's leases on open files end")                                           \
    X(LEASE_IN_MEMORY_ONLY, "leases on open files survive a restart of the voter")                           \
    X(LEASE_ENDS_IN_A_PAUSE, "leases on open files do not run out while their voter is paused")              \
    X(LEASE_OF_FOREIGN_DATA, "a scoped node cannot lease data that its volume does not reference")           \
    X(LEASE_WITHOUT_DATA, "a voter fetches the leased data that it lacks")                                   \
    X(LEASED_DATA_GIVEN_UP_ALONE, "a new voter that is cut off does not give up leased data")                \
    X(LEASE_OF_LOST_DATA, "a voter confirms a lease only while it or the bucket has the data")               \
    X(LEASE_OF_LOST_OBJECT, "a voter notices that the bucket has lost an expired open file")                 \
    X(LEASE_REFUSED_EARLY, "a voter refuses no lease while it is looking for the data")                      \
    X(LEASE_AWAITS_SILENT_VOTER, "the confirmation of a voter that has fallen silent ends")                  \
    X(MOUNT_LEASES_OUTLAST_RELOAD, "a reload ends the leases on the replaced files of a mount")              \
    X(MOUNT_LEASES_NEVER_YIELD, "a full voter gives up the expired files that a mount shows")                \
    X(LEASES_NOT_HANDED_OVER, "a new voter copies the leases on open files")                                 \
    X(PURGE_SPARES_LEASES, "a purge ends the leases on its files")                                           \
    X(HISTORY_WITHOUT_SAFE_DAY, "the share spares the versions of the last day")                             \
    X(HISTORY_SAFE_WITHOUT_FREEING, "only a volume that frees history keeps it for a day")                   \
    X(HISTORY_UNBOUNDED_IN_BUCKET, "a bucket bounds the history of the last day")                            \
    X(TIME_IGNORES_WRONG_CLOCK, "a time whose commits are stamped too late is refused")                      \
    X(STAMP_BY_SLOW_CLOCK, "a clock far behind the median does not lower a stamp")                           \
    X(STAMP_BY_TWO_CLOCKS, "a writer awaits a third clock if two disagree")                                  \
    X(STAMP_NEVER_DISPLACED, "a stamp that is ahead of all clocks is marked")                                \
    X(STAMP_NEVER_DISPUTED, "a stamp on which the only two clocks disagree is marked")                       \
    X(FREE_LOST_VERSIONS, "a full voter keeps lost versions")                                                \
    X(FREE_RIGHT_AFTER_RESTART, "a restarted voter frees no history until it has heard of the live nodes")   \
    X(BELIEVE_UNSYNCED_DRAFTS, "after a power loss, only drafts that were synced are kept")                  \
    X(BELIEVE_UNSYNCED_CHUNKS, "after a power loss, a draft owns only the chunks that it owned at its sync") \
    X(SALVAGE_KEEP_REMOVALS, "removals and renames that follow a destroyed write are undone")                \
    X(SALVAGE_FORGET_DISPLACED, "a file that an undone change has discarded counts as destroyed")            \
    X(SALVAGE_UNDO_PLACED, "a rename that puts surviving data in place stays")                               \
    X(SALVAGE_PLACE_DAMAGED, "the rename of a directory with a destroyed file is undone")                    \
    X(SYNC_DRAFT_WITHOUT_NAME, "the sync of a draft covers its directory")                                   \
    X(SETTLE_BEFORE_CONTENT_SYNCED, "a durable draft is replaced only by a durable content")                 \
    X(COUNT_DEFERRED, "a voter counts no content that its syncs skip")                                       \
    X(FSYNC_SKIPS_DEFERRED, "an fsync waits for a deferred content")                                         \
    X(FORGET_FAILED_DRAFTS, "a draft's writeback error outlasts a restart")                                  \
    X(LOG_WITHOUT_RESERVE, "a database write releases the reserve if the disk is full")                      \
    X(KEEP_RESERVE_ON_ENOSPC, "a file operation that finds the disk full releases the reserve")              \
    X(GRANT_THE_FLOOR, "file data leaves the floor to the databases")                                        \
    X(RESERVE_TWICE, "space that is promised to one fetch is not granted to another")                        \
    X(BELIEVE_CONTENDED_REFUSAL, "a refusal is final only if nobody else has used the ledger")               \
    X(PUNCH_EXPOSED_FILES, "a file that was handed out is never punched")                                    \
    X(WRITE_BEFORE_PUNCH, "a slot is written again only after its pending punch")
#define REPLICA_MUTANT_TABLE_BUCKET(X)                                                                       \
    X(RECOVER_FROM_LIVE_OWNER, "a recovery without force leaves a live owner alone")                         \
    X(RECOVER_WITHOUT_REVOCATIONS, "a recovery adopts the revocations of its point")                         \
    X(POINT_IGNORES_REVOCATION, "a revocation causes a recovery point")                                      \
    X(RECOVER_OLDER_POINT, "a recovery looks for a newer point after its claim")                             \
    X(REPACK_BESIDE_BACKLOG, "a repack leaves out data that the backlog uploads")                            \
    X(RECOVER_ANNOUNCED_OBJECTS, "a recovery retires the objects whose deletion is announced")               \
    X(RECOVER_BEFORE_SYNC, "a recovered volume is registered only when its replica is durable")              \
    X(IMPORT_IGNORE_SNAPSHOT, "an imported commit is merged with the versions of the snapshot")              \
    X(BUCKET_RELY_ON_UNCONFIRMED, "new data does not rely on an object that could not be checked")           \
    X(BUCKET_PLAN_BY_UNCONFIRMED, "an upload of unconfirmed data includes its located slots")                \
    X(BUCKET_INHERIT_UNCONFIRMED, "no location is inherited from an object that could not be checked")       \
    X(BUCKET_FORGET_WRITTEN, "uncommitted data counts as written after a restart")                           \
    X(BUCKET_RELY_ON_MISSING, "new data does not rely on an object that the bucket has lost")                \
    X(BUCKET_LEAVE_LOST_TO_VOTERS, "a writer that knows of a loss uploads the data that it has")             \
    X(BUCKET_USE_ANY_SERVER, "a voter writes only to the server that the other voters use")                  \
    X(LEAVES_TRUST_BUCKET, "leaves from a bucket must have their leaf ids")                                  \
    X(LEAVES_TRUST_LEAF_IDS, "an object's leaf ids must lead to the id of their chunk")                      \
    X(LEAVES_TRUST_CHUNK_IDS, "the chunk ids for leaves must lead to the content id")                        \
    X(BUCKET_REGISTER_ANY_SIZE, "an object is registered only if the bucket has it with the right size")     \
    X(BUCKET_BATCH_SHARES_RESULT, "each item of a batch has its own result")                                 \
    X(BUCKET_REPEAT_BEYOND_WINDOW, "a throttled PUT is repeated only within the window")                     \
    X(BUCKET_GIVE_UP_DESPITE_PROGRESS, "an upload waits for a bucket that still takes its objects")          \
    X(BUCKET_BATCH_NEVER_WAITS, "a voter checks a limited number of objects at once")                        \
    X(BUCKET_BATCH_REPEATED, "a batch is sent again only if its voter asks for that")                        \
    X(BUCKET_BATCH_STARVES, "calls outside of batches leave room for batches")                               \
    X(BUCKET_URL_FOR_ANY_BODY, "a presigned URL admits only the body with the writer's digest")              \
    X(BUCKET_REGISTER_ANY_AGE, "an object is registered only while the collector leaves it alone")           \
    X(BUCKET_REGISTER_ANY_ID, "only the writer for which an object id was issued registers it")              \
    X(BUCKET_VERIFY_ANY_WRITER, "only a voter's locations are verified")                                     \
    X(BUCKET_TRUST_ANY_CLAIM, "a writer of new data does not rely on another node's claim")                  \
    X(BUCKET_COMMIT_WHEN_FENCED, "a writer refuses to commit to a fenced volume")                            \
    X(BUCKET_DELETE_WHAT_IS_PREPARED, "an object stays while a proposal needs its data")                     \
    X(BUCKET_COUNT_UNSEEN_CLAIM, "a voter counts only the claims that the writer has seen")                  \
    X(BUCKET_COUNT_FOREIGN_CLAIM, "written data does not count by another node's claim")                     \
    X(BUCKET_COUNT_FOR_SENT_DATA, "data that a writer leaves to the voters counts only by its bytes")        \
    X(BUCKET_PRUNE_BY_UNSEEN_OBJECT, "sent data stays until its old objects are confirmed")                  \
    X(BUCKET_RENAME_NEEDS_LOST_DATA, "a writer that has not seen a loss can rename the file")                \
    X(BUCKET_COUNT_RETIRED, "a retired object counts for no new proposal")                                   \
    X(BUCKET_COUNT_BY_STALE_MAP, "a new seat counts no location until it has caught up")                     \
    X(BUCKET_LEARN_LATER_CLAIM, "a new voter counts no claim that is younger than the file")                 \
    X(BUCKET_BACKLOG_OF_HISTORY, "the backlog omits old versions whose data the voter lacks")                \
    X(BUCKET_PRUNE_BY_CLAIM, "a claim takes no content out of the backlog")                                  \
    X(BUCKET_EVICT_BACKLOG, "a voter keeps its backlog")                                                     \
    X(BUCKET_CATALOG_BY_ANYBODY, "only a voter proposes changes of the catalog")                             \
    X(BUCKET_VERIFY_YOUNG_CLAIM, "a claim is verified only after its URL has expired")                       \
    X(BUCKET_REUSE_NAMES, "every object gets a name that was never used")                                    \
    X(BUCKET_FAIL_WITH_UPLOAD, "a commit whose upload fails sends its data to the voters")                   \
    X(BUCKET_AUDIT_ALONE, "every voter confirms a deletion")                                                 \
    X(BUCKET_AUDIT_NO_PREFIX, "an object stays while the prefix of a needed location lies in it")            \
    X(BUCKET_PREFIX_UNCOMPARED, "a chunk gets a prefix only from a version that it extends")                 \
    X(BUCKET_PREFIX_FROM_CLAIM, "a verified location has no prefix that is only claimed")                    \
    X(BUCKET_REPLACE_BY_CLAIM, "another store's claim replaces no location")                                 \
    X(BUCKET_DELETE_BEFORE_POINT, "an object is deleted after a recovery point that does not need it")
#define REPLICA_MUTANT_TABLE_POINTS(X)                                                                       \
    X(POINT_WITHOUT_RELOAD, "a recovery point has all commits that had returned before its cut")             \
    X(POINT_BEFORE_DATA, "a recovery point is written after its data")                                       \
    X(POINT_WITHOUT_BACKOFF, "rounds that fail after their mark become rarer")                               \
    X(POINT_WITH_LATE_COMMIT, "a commit that joins a cut late has its data uploaded too")                    \
    X(RECOVER_HIDES_GAPS, "a recovery reports the versions whose data its point lacks")                      \
    X(POINT_WITHOUT_HANDOVER, "an archiver fetches the history that another voter cannot upload")            \
    X(BUCKET_REPLACE_WITHOUT_HANDOVER, "a new seat takes the backlogs of the voters")                        \
    X(POINT_WITHOUT_HISTORY, "an archiver that has skipped history has the other voters upload it")          \
    X(POINT_ON_STALE_BASE, "no increment extends a base that a later one has superseded")                    \
    X(POINT_WITHOUT_CHECK, "a recovery point counts only if no later epoch is listed after it")              \
    X(CLEAN_WITHOUT_POINT, "a superseded base is deleted only after another point")                          \
    X(ERASE_DROP_UNCONFIRMED, "an erasure stays pending unless the objects are gone or have a new owner")    \
    X(ERASE_WITHOUT_ALL_VOTERS, "an erasure ends only after all voters have stopped writing")                \
    X(RECOVER_ERASED_VOLUME, "the points of a volume that is being erased are void")                         \
    X(ERASE_UNMARKED, "an erasure without its mark waits for all voters")                                    \
    X(ERASE_WITHOUT_CHECK, "an erasure lists the claims before each batch")                                  \
    X(ERASE_DATA_FIRST, "an erasure deletes the recovery points before the data")                            \
    X(ERASE_IN_ONE_BATCH, "an erasure deletes the newest point and its owner object last")                   \
    X(UNDELETE_WHILE_ERASING, "a volume whose erasure has begun cannot be undeleted")                        \
    X(IDLE_COMMIT_UNCHECKED, "the first commit after idleness checks the owner")                             \
    X(CLAIM_WITHOUT_LIST, "a claim wins only if no rival is listed after it")                                \
    X(ANNOUNCE_WITHOUT_CHECK, "the claims are listed between an announcement and its deletion")
#define REPLICA_MUTANT_TABLE_LOCK(X)                                                                         \
    X(LOCK_GRANT_OVER_CONFLICT, "a request is granted only if no lock is in its way")                        \
    X(LOCK_WITHOUT_REFRESH, "a holder reloads before its program gets the lock")                             \
    X(LOCK_RELEASE_BEFORE_CHANGE, "a publication of the whole view waits for earlier changes")               \
    X(LOCK_DROP_LINKED_WRITE, "a write that has followed a hard link is set aside too")                      \
    X(LEFTOVER_WITHOUT_CONDITION, "an automatic commit of leftovers is conditional")                         \
    X(LEFTOVER_MERGE_SHARED, "the leftovers of a shared view are neither merged nor discarded")              \
    X(LEFTOVER_LOG_TAKES_ALL, "a conflict in appended text sets only those files aside")                     \
    X(LEFTOVER_ANY_FILE_IS_LOG, "a conflict in any other file sets all leftovers aside")                     \
    X(LEFTOVER_REVIVE_NAME, "leftovers do not revive a name that another writer has created and removed")    \
    X(LEFTOVER_REVIVE_ROOT, "lost+found does not revive the root of its view")                               \
    X(LEFTOVER_MIX_WITH_HEIR, "a new writer's changes are kept apart from leftovers")                        \
    X(LEFTOVER_PUBLISH_INCOMPLETE, "incomplete leftovers are set aside")                                     \
    X(LEFTOVER_AWAIT_LOST_BASE, "a leftover whose other data is gone is dropped")                            \
    X(LEFTOVER_FORGET_AT_RESTART, "leftovers that a new mount shows stay marked")                            \
    X(LEFTOVER_DROP_GRAFTED, "files in a directory that was moved whole are set aside too")                  \
    X(UNFINISHED_IN_BACKGROUND, "a background commit leaves out a file that is being rewritten")             \
    X(UNFINISHED_AFTER_ROTATION, "removals wait for a file that is being saved")                             \
    X(UNFINISHED_OUTLIVES_WRITER, "an unfinished file whose writer is gone is set aside")                    \
    X(UNFINISHED_REMOVALS_WITHOUT_LIMIT, "removals wait for a limited time")                                 \
    X(UNFINISHED_DESTROYS_FINISHED, "a complete version that is not committed yet outlasts its rewrite")     \
    X(UNFINISHED_MOVES_ALONE,                                                                                \
      "a renamed or linked file that is being saved takes its previous version along")                       \
    X(REMOVALS_OUTLAST_CHANGE, "a finished change releases the removals before it")                          \
    X(REMOVALS_AWAIT_EARLIER_SAVE, "a file that was opened before a removal does not delay it")              \
    X(REMOVALS_AWAIT_EMPTY_FILE, "a new file that is empty delays no removal")                               \
    X(REMOVALS_OF_0_6_RELEASED, "the removals of 0.6 go on waiting after an upgrade")                        \
    X(UNLOCK_TAKES_SAVES,                                                                                    \
      "the publication of a whole shared view leaves out the files that are being saved")                    \
    X(GROUP_TAKES_ABANDONED, "a group commit fails if a writer was killed")                                  \
    X(SAVE_PUBLISH_NEW, "a new file is held")                                                                \
    X(SAVE_HOLD_APPENDED_LOG, "a file that is written with O_APPEND is not held")                            \
    X(SAVE_HOLD_TEXT_LOG, "lines of text become a log")                                                      \
    X(SAVE_HOLD_NAMED_LOG, "a binary log is recognized by its name")                                         \
    X(SAVE_WITHOUT_LIMIT, "the hold of a new file has a limit")                                              \
    X(SAVE_LIMIT_REWRITE, "a file that replaces another is held without a limit")                            \
    X(SAVE_KILL_IS_CLOSE, "a killed writer abandons its file")                                               \
    X(SAVE_ABANDON_NEW_TEXT, "new text is published when its writer is gone")                                \
    X(SAVE_SYNC_ENDS_ABANDONED, "only a program that has written to an abandoned file completes it")         \
    X(ABANDONED_WITHOUT_REMOVALS, "the removals that were waiting for an abandoned file are undone")         \
    X(ABANDONED_FORGET_AT_RESTART, "a file stays abandoned through a restart")                               \
    X(ABANDONED_HIDES_NEWER, "an abandoned file is set aside when its path gets another version")            \
    X(ABANDONED_BEHIND_NOTES, "a killed program's new file is published with the changes that followed it")  \
    X(SAVE_TRAILER_RESUMES, "only a write that gets as far as the refused one continues its file")           \
    X(ABANDONED_COMPLETED_WINS, "a completed abandoned file does not replace newer work")                    \
    X(ABANDONED_WITHOUT_CONDITION, "an explicit commit of an abandoned file is conditional")                 \
    X(LOCK_IN_PLAIN_VIEW, "a locked view stays shared")                                                      \
    X(LOCK_UNBOUNDED_WORK, "an arbiter examines a crowded file in parts")                                    \
    X(LOCK_WITHOUT_PERMISSION, "an exclusive lock needs write permission")                                   \
    X(LOCK_WITHOUT_SHARE, "one node gets only a share of the queue")                                         \
    X(LOCK_WAIT_WHILE_FENCED, "a fenced volume refuses requests for locks")                                  \
    X(LOCK_RELEASE_BEFORE_COMMIT, "a lock is released once the holder's changes are committed")              \
    X(LOCK_RELEASE_AFTER_FAILURE, "a release whose commit fails ends the session")                           \
    X(LOCK_WITHOUT_FENCE, "a holder's commits carry its fencing token")                                      \
    X(LOCK_FREE_WITHOUT_REVOKING, "a silent holder's locks end once its record is removed")                  \
    X(LOCK_RECOVER_WHILE_HELD, "a view commits nothing while a program has a lost lock")                     \
    X(LOCK_FORGET_AT_RESTART, "what was written under a lock is set aside after a restart")                  \
    X(LOCK_GRANT_BEFORE_RECLAIM, "a new arbiter waits for the claims of all sessions")                       \
    X(LOCK_OBEY_FORMER_ARBITER, "a holder ignores the grants of earlier arbiters")                           \
    X(LOCK_TAKE_OLD_CLAIMS, "an arbiter ignores claims that it has seen replaced")                           \
    X(LOCK_BY_PATH_ONLY, "a lock covers the other names of its file")                                        \
    X(LOCK_TRUST_ANY_ID, "only final ids tell two files at one path apart")                                  \
    X(LOCK_WITHOUT_PROBE, "an arbiter asks a holder before it reports a conflict")                           \
    X(LOCK_BUSY_WHILE_CLOSED, "an attempt waits for the release of a closed file")                           \
    X(LOCK_WITHOUT_TWIN, "the arbiter knows two owners of identical shared locks")                           \
    X(LOCK_RESUME_UNCHECKED, "a session is resumed only if a reload shows its token")                        \
    X(LOCK_RESUME_WITHOUT_COMMIT, "a resumed holder first ends an interrupted release")                      \
    X(LOCK_RESUME_OLD_NUMBERS, "a resumed holder continues with higher numbers")                             \
    X(LOCK_REVOKE_AFTER_LEAVE, "a node that has stopped gracefully keeps its whole lease")                   \
    X(LOCK_GRANT_ON_LOST_FILE, "a file with a lost lock gets no further lock")                               \
    X(LOCK_OVERTAKE, "a request yields to an earlier one")
#define REPLICA_MUTANT_TABLE_PURGE(X)                                                                        \
    X(REPEAT_WITHOUT_WIPE, "a proposal that has missed a purge makes the voter remove all garbage again")    \
    X(STAMP_PASSES_PURGE, "a stamped commit with purged data is not prepared again")                         \
    X(RESTART_PASSES_PURGE, "a writer remembers across a restart that its commit has purged data")           \
    X(LIST_PASSES_PURGE, "an op list that was built before a purge is refused")                              \
    X(LIST_SURVIVES_PURGE, "a purge ends the commits of op lists that have no stamp yet")                    \
    X(PURGE_SPARES_FORGOTTEN, "a purge erases the files of a commit whose outcome was forgotten")            \
    X(PURGE_SPARES_STAMPED, "a purge overtakes a commit that has an earlier stamp and the purged path")      \
    X(PURGE_SPARES_UNDECIDED, "a purge discards changes in a commit that is being decided")                  \
    X(PURGE_OVERTAKES_COMMIT, "a pass waits for the node's own commits with purged data")                    \
    X(PURGE_WITHOUT_PROMISE, "voters let a stamped commit with purged data expire at once")                  \
    X(PURGE_WITHOUT_BARRIER, "a purge searches again only after the racing commits have ended")              \
    X(PURGE_MISSES_LATE_COPY, "a pass reports the copies that arrive while it runs")                         \
    X(PURGE_FORGETS_LATE_WRITE, "a purge finds the copies of a version that was written during it")          \
    X(CONFIRM_WITH_LATE_DELTA, "a stored delta from before a purge blocks its confirmation")                 \
    X(IMAGE_HIDES_PURGED, "an image that skips stored deltas repeats the wipe of a purge")                   \
    X(FETCH_AFTER_PURGE, "a node does not fetch a version that it has purged")                               \
    X(OFFER_PASSES_PURGE, "a voter ignores an offer whose writer has missed a purge")                        \
    X(RELOAD_PASSES_PURGE, "a view with changes is reloaded only after a purge has scanned them")            \
    X(LOST_MAP_HIDES_PURGE, "a purge that comes with a replaced map discards changes too")                   \
    X(PURGE_SPARES_ADMISSIONS, "a purge ends the proposals that are held back")                              \
    X(PURGE_SPARES_MOVED_EDIT, "a purge discards a file that was edited and renamed")                        \
    X(PURGE_SEEN_BY_DEPS, "a voter notices a missed purge even if the deps cover it")                        \
    X(PURGE_ONLY_ONCE, "a commit that arrives after a purge with a later stamp is erased too")               \
    X(PURGE_BY_LOG_ONLY, "a purge that arrives in an image is carried out")                                  \
    X(PURGE_WITHOUT_TRUNCATION, "a purge removes the deltas that have the data")                             \
    X(SERVE_UNRECORDED, "a reader is recorded before it is served")                                          \
    X(RECORD_WITHOUT_QUORUM, "the record of a reader is on a majority of the voters")                        \
    X(CHANGE_WITHOUT_READERS, "the next voters take over the records of readers")                            \
    X(UPGRADE_WITHOUT_GAP, "a volume of an older release has unrecorded readers")                            \
    X(READERS_ARE_LEASES, "only the record of an ephemeral reader expires")                                  \
    X(EPHEMERAL_ONLY_FIRSTHAND, "a seat learns from other seats that a recorded node is ephemeral")          \
    X(SURVEY_OF_MEMBERS_ONLY, "a purge waits for the recorded readers")                                      \
    X(RETURN_WITHOUT_PURGE, "a cache that returns purges before it serves")                                  \
    X(PURGE_WITHOUT_FENCE, "a writer that has missed a purge cannot commit")
#define REPLICA_MUTANT_TABLE_EARLY(X)                                                                        \
    X(INHERIT_REWRITTEN_CHUNKS, "a content inherits only the early chunks whose ids it has")                 \
    X(LOCATE_REWRITTEN_CHUNKS, "a chunk that was rewritten after its early upload is uploaded again")        \
    X(KEEP_SILENT_STREAMS, "a voter drops the early data of a silent writer")                                \
    X(KEEP_STREAMS_WHEN_FULL, "early data yields its space to commits")                                      \
    X(KEEP_PURGED_STREAMS, "a purge drops early data")
#define REPLICA_MUTANT_TABLE_PARTIAL(X)                                                                      \
    X(SNAPSHOT_BEFORE_JOIN, "the snapshot of a partial layer covers the reload's quorum")                    \
    X(READ_PAST_RANGE, "a read fails where the ranges of a partial layer end")                               \
    X(SLICE_OF_NEWEST_STATE, "all slices of a layer belong to one snapshot")                                 \
    X(SLICE_WITHOUT_HISTORY, "a replica gives no slice whose history it lacks")                              \
    X(SETTLE_ON_LATER_STATE, "a view leaves its layer only for the same vector")                             \
    X(PATCH_WITHOUT_REMOVALS, "a patch removes the names that only its base has")                            \
    X(TAKE_UNPURGED_SLICE, "a node that knows of a purge takes no slice from before it")                     \
    X(SWEEP_KEPT_RELEASE, "a release that a mount keeps outlasts the retention")                             \
    X(RELEASE_OF_ANY_TAG, "a mount opens only the releases of its own tag")                                  \
    X(SETTLE_BEFORE_WRITE, "views leave a partial layer only after the map is written")                      \
    X(DORMANT_THROUGH_PURGE, "a node that reads only tags follows the volume after a purge")
#define REPLICA_MUTANT_TABLE_OTHERS(X)                                                                       \
    X(USE_ANY_BASE, "the base of a difference belongs to the volume of the request")                         \
    X(KEEP_FAILED_BASE, "chunks travel whole after a difference has failed")                                 \
    X(IGNORE_RIGHTS, "a credential allows only the volumes that it names")                                   \
    X(ADMIT_ABSENT_CHUNKS, "a scoped writer also proves the chunks that the voter lacks")                    \
    X(ADMIT_ANY_HALVES, "the halves of a chunk have to match its id")                                        \
    X(ADMIT_BY_ANY_BASE, "only a base that the writer may read replaces a proof")                            \
    X(ADMIT_WITHOUT_PROOF, "a scoped writer references only data that it has or may read")                   \
    X(REVOCATIONS_FROM_MINORITY, "a fetch of revocations needs the lists of a majority")                     \
    X(BELIEVE_ANY_VOTER, "what voters say counts only with a credential to vote")
#define REPLICA_MUTANT_TABLE_ORIGIN(X)                                                                       \
    X(ORIGIN_ID_WITHOUT_VERSION, "an origin id depends on the object's version")                             \
    X(ORIGIN_ID_WITHOUT_VOLUME, "an origin id depends on its volume")                                        \
    X(ORIGIN_ID_UNCHECKED, "voters recompute the origin ids of a proposal")                                  \
    X(ORIGIN_ID_IN_ANY_VOLUME, "an ordinary volume refuses origin ids")                                      \
    X(ORIGIN_LISTED_BY_ANYONE, "only voters commit listings")                                                \
    X(ORIGIN_TAG_OF_UNLISTED, "a tag references only objects that were listed")                              \
    X(REFRESH_JOINS_EARLIER_RUN, "a refresh gets a listing that began after its request")                    \
    X(REFRESH_FOR_READERS, "only writers may ask for a new listing")                                         \
    X(REFRESH_STAYS_INCOMPLETE, "a voter completes an interrupted listing unasked")                          \
    X(ORIGIN_LISTINGS_INTERLEAVE, "a listing is conditional on the one before it")                           \
    X(ORIGIN_SHOW_INCOMPLETE, "views show only complete listings")                                           \
    X(ORIGIN_CHECKPOINT_INCOMPLETE, "the checkpoint stays before a refresh until that is complete")          \
    X(ORIGIN_IMAGE_INCOMPLETE, "an image during a refresh leads to the previous listing")                    \
    X(ORIGIN_IMAGE_HIDES_LISTING, "a listing stays visible after an image that skips only incomplete ones")  \
    X(REFRESH_OPEN_JOINS_EARLIER, "an open gets a listing that began after its question")                    \
    X(REFRESH_OPEN_OF_NAMED, "an open never changes a named volume")                                         \
    X(REFRESH_OPEN_UNPACED, "the listings for opens are paced")                                              \
    X(REFRESH_SETTLES_FOR_OPEN, "the listing for an open is no refresh")                                     \
    X(REFRESH_REUSE_BELOW, "only a large scope itself reuses its listing")                                   \
    X(REFRESH_REUSE_AFTER_DOUBT, "a contradicted listing is not reused")                                     \
    X(REFRESH_RECHECK_REUSES, "the refresh of another volume gets a new listing")                            \
    X(ORIGIN_OPEN_RESTORES_PURGED, "the listing for an open leaves purged versions out")                     \
    X(ORIGIN_SCOPE_RESERVED, "a listing removes no tag, whatever its scope")                                 \
    X(IDLE_EXPIRES_UNMARKED, "the volumes of 0.4 never expire")                                              \
    X(IDLE_EXPIRES_KEPT, "a volume that was used by name never expires")                                     \
    X(IDLE_IGNORES_VIEWS, "a mounted volume does not expire")                                                \
    X(IDLE_IGNORES_PINS, "a pinned volume does not expire")                                                  \
    X(IDLE_IGNORES_TAGS, "a tagged volume does not expire")                                                  \
    X(IDLE_IGNORES_ABSENT, "no volume expires while one of its readers is offline")                          \
    X(IDLE_USE_UNCONFIRMED, "a program gets a volume only after a voter has confirmed it")                   \
    X(IDLE_CONSENT_OF_ONE, "an expiry needs the consent of all voters")                                      \
    X(IDLE_WITHOUT_FENCE, "a voter that has consented confirms only after the record has changed")           \
    X(IDLE_FORGETS_CONSENT, "a restarted voter assumes that it has consented")                               \
    X(IDLE_DELETES_CHANGED, "a change of the record stops an expiry")                                        \
    X(REUSE_OF_PEER_DATA, "without a checksum, a node reuses only its own downloads")                        \
    X(REUSE_UNCHECKED, "with a checksum, a node reuses only checked data")                                   \
    X(REUSE_OTHER_CHECKSUM, "a donor was checked against the taker's checksum")                              \
    X(REUSE_BY_SHA1_ALONE, "a SHA-1 does not vouch for a peer's data")                                       \
    X(REUSE_BY_REVISION, "a file of a revision is reused only by its checksum")                              \
    X(REUSE_ACROSS_IDENTITIES, "data is reused only under the same credentials")                             \
    X(REUSE_ACROSS_ENDPOINTS, "data is reused only from the same endpoint")                                  \
    X(REUSE_OF_PURGED, "a volume with a purge gives no data")                                                \
    X(CHECK_OUTLIVES_CHANGE, "other bytes end a check")                                                      \
    X(CHECK_IGNORES_EVICTION, "a check does not count if a chunk was replaced meanwhile")                    \
    X(ORIGIN_SET_BY_ANYONE, "only operators add origins and trust")                                          \
    X(ORIGIN_STORE_WITHOUT_PERMIT, "origin data from a scoped peer needs a permit")                          \
    X(ORIGIN_FETCH_IN_ANY_VOLUME, "a fetch recomputes the origin id for its volume")                         \
    X(ORIGIN_SEND_UNVERIFIED, "a sender verifies origin data")                                               \
    X(ORIGIN_DIFFERENCES, "origin data never travels as a difference")                                       \
    X(ORIGIN_RELY_ON_IF_MATCH, "a response must have the listed ETag")                                       \
    X(ORIGIN_LINK_FOR_ANYONE, "only a node that may read the volume gets a link to its files")               \
    X(ORIGIN_IGNORE_PAUSE, "no node asks an origin before the time that it has named")                       \
    X(ORIGIN_TRUST_ANY_READER, "a scoped cache supplies origin data only if it is trusted")
#define REPLICA_MUTANT_TABLE_QUOTA(X)                                                                        \
    X(QUOTA_IGNORED, "voters refuse a commit that takes a volume over its quota")                            \
    X(QUOTA_ON_STALE_STATE, "a voter applies all that it holds before it checks a quota")                    \
    X(QUOTA_REFUSES_SHRINKING, "a commit that does not grow a volume passes, also over the quota")           \
    X(QUOTA_REFUSES_STAMPED, "a commit that may have been minted is not refused for a quota")                \
    X(QUOTA_REFUSES_PARTS, "a group commit is checked against a quota as a whole")                           \
    X(QUOTA_COUNTS_ASIDE, "files that were set aside do not count against a quota")                          \
    X(QUOTA_OFFER_FREES_HISTORY, "no history is freed for data that a quota has not admitted")               \
    X(QUOTA_HISTORY_BY_AGE, "a full voter first frees history that is larger than its volume's quota")       \
    X(CACHE_ENDS_RECOVERY, "only a full credential frees a deleted volume or shortens the history")          \
    X(CACHE_FREES_HISTORY, "only a full credential frees the history")                                       \
    X(QUOTA_SET_BY_WRITER, "only an operator changes a quota")
#define REPLICA_MUTANT_TABLE(X)                                                                              \
    REPLICA_MUTANT_TABLE_DURABLE(X)                                                                          \
    REPLICA_MUTANT_TABLE_QUORUM(X)                                                                           \
    REPLICA_MUTANT_TABLE_CONFLICT(X)                                                                         \
    REPLICA_MUTANT_TABLE_GROUP(X)                                                                            \
    REPLICA_MUTANT_TABLE_SHARED(X)                                                                           \
    REPLICA_MUTANT_TABLE_CHANGE(X)                                                                           \
    REPLICA_MUTANT_TABLE_SPREADING(X)                                                                        \
    REPLICA_MUTANT_TABLE_CONTROL(X)                                                                          \
    REPLICA_MUTANT_TABLE_MEMBER(X)                                                                           \
    REPLICA_MUTANT_TABLE_STORE(X)                                                                            \
    REPLICA_MUTANT_TABLE_BUCKET(X)                                                                           \
    REPLICA_MUTANT_TABLE_POINTS(X)                                                                           \
    REPLICA_MUTANT_TABLE_LOCK(X)                                                                             \
    REPLICA_MUTANT_TABLE_PURGE(X)                                                                            \
    REPLICA_MUTANT_TABLE_EARLY(X)                                                                            \
    REPLICA_MUTANT_TABLE_PARTIAL(X)                                                                          \
    REPLICA_MUTANT_TABLE_ORIGIN(X)                                                                           \
    REPLICA_MUTANT_TABLE_QUOTA(X)                                                                            \
    REPLICA_MUTANT_TABLE_OTHERS(X)

enum replica_mutant {
    REPLICA_MUTANT_NONE,
#define X(symbol, safeguard) REPLICA_MUTANT_##symbol,
    REPLICA_MUTANT_TABLE(X)
#undef X
        REPLICA_MUTANT_N
};

#ifdef REMORA_MUTANTS
#define REPLICA_MUTANT(symbol) replica_mutant_is_on(REPLICA_MUTANT_##symbol)
#else
/* False; but it must be in the table. */
#define REPLICA_MUTANT(symbol) (REPLICA_MUTANT_##symbol == REPLICA_MUTANT_NONE)
#endif

/* Defined by the simulator. */
bool replica_mutant_is_on(enum replica_mutant mutant);

#endif
