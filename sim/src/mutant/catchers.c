#include "mutant/catchers.h"

#include <assert.h>
#include <stddef.h>

static const char *const tests[REPLICA_MUTANT_N] = {
    [REPLICA_MUTANT_GROUP_READY_BEFORE_SYNC] = "test_world_group_faults/a_slow_member_loses_power",
    [REPLICA_MUTANT_GROUP_THAW_ON_SILENCE] = "test_world_group_faults/a_ready_member_is_cut_off",
    [REPLICA_MUTANT_GROUP_FORGET_ATTEMPT] = "test_world_group_faults/a_member_restarts_after_the_verdict",
    [REPLICA_MUTANT_GROUP_HEAR_ANY_ROUND] = "test_world_group/news_of_an_earlier_round_are_ignored",
    [REPLICA_MUTANT_GROUP_COMMIT_ALONE] = "test_world_group/a_waiting_view_neither_commits_nor_closes",
    [REPLICA_MUTANT_GROUP_MERGE_BEFORE_READY] = "test_world_group_faults/a_slow_member_loses_power",
    [REPLICA_MUTANT_GROUP_MERGE_CONFLICTS] = "test_world_group/different_changes_of_a_path_fail_the_group",
    [REPLICA_MUTANT_GROUP_MERGE_WITHOUT_CAUSES] = "test_world_group_liar/a_part_has_an_invented_dependency",
    [REPLICA_MUTANT_GROUP_PREPARED_BEFORE_SYNC] =
        "test_world_group_faults/all_voters_lose_power_after_the_verdict",
    [REPLICA_MUTANT_GROUP_MINT_WITHOUT_VERDICT] = "test_world_group_faults/the_control_log_has_no_quorum",
    [REPLICA_MUTANT_GROUP_ABORT_AFTER_PROPOSING] =
        "test_world_group_faults/a_member_restarts_after_the_verdict",
    [REPLICA_MUTANT_GROUP_ABANDON_DECIDED] = "test_world_group_faults/voters_finish_a_decided_commit_alone",
    [REPLICA_MUTANT_GROUP_MINT_BY_NEW_VOTERS] =
        "test_world_group_faults/a_decided_attempt_ends_with_its_voters",
    [REPLICA_MUTANT_FORWARD_WITH_OWN_PERMISSIONS] =
        "test_world_forward/a_forwarded_lock_has_the_permissions_of_its_asker",
    [REPLICA_MUTANT_FORWARD_FOR_ANYBODY] = "test_world_forward/the_leader_judges_the_asker_and_the_forwarder",
    [REPLICA_MUTANT_REFRESH_JOINS_EARLIER_RUN] =
        "test_world_refresh/requests_share_the_first_run_that_is_recent_enough",
    [REPLICA_MUTANT_REFRESH_FOR_READERS] = "test_world_refresh/a_reader_gets_only_the_existing_listing",
    [REPLICA_MUTANT_REFRESH_STAYS_INCOMPLETE] =
        "test_world_refresh/an_interrupted_listing_is_completed_without_a_timer",
    [REPLICA_MUTANT_PROPOSAL_FOR_EVER] = "test_world_lease/the_proposal_of_a_lost_writer_expires",
    [REPLICA_MUTANT_PROPOSAL_WITHOUT_RENEWAL] = "test_world_lease/a_live_writer_renews_its_lease",
    [REPLICA_MUTANT_PROPOSAL_IGNORE_PRESSURE] = "test_world_lease/a_commit_gets_the_space_of_a_dead_writer",
    [REPLICA_MUTANT_PROPOSAL_END_WITHOUT_VERDICT] =
        "test_world_group_faults/a_decided_commit_outlives_its_lease",
    [REPLICA_MUTANT_TAG_WITHOUT_CONDITION] = "test_world_condition/a_dead_rival_blocks_no_tag",
    [REPLICA_MUTANT_PREPARE_UNCONDITIONAL_TAG] =
        "test_world_outdated/a_new_creation_of_a_tag_needs_a_condition",
    [REPLICA_MUTANT_TAG_EDITS_UNORDERED] = "test_world_tag/a_shared_tag_cannot_build_on_removed_records",
    [REPLICA_MUTANT_TAG_COLLECT_SHOWN] = "test_world_tag/a_dead_writer_blocks_no_shared_tag",
    [REPLICA_MUTANT_TAG_MOVE_UNORDERED] = "test_world_tag/a_forced_move_cannot_pass_over_a_rival",
    [REPLICA_MUTANT_SEQUENCE_ANYWHERE] = "test_world_condition/only_the_sequencer_decides",
    [REPLICA_MUTANT_SEQUENCE_BEFORE_CUT] = "test_world_condition/a_new_sequencer_waits_for_the_cut",
    [REPLICA_MUTANT_SEQUENCE_WITHOUT_SEEN] = "test_world_condition/a_plain_commit_that_returned_counts",
    [REPLICA_MUTANT_SEQUENCE_WITHOUT_UNAPPLIED] = "test_world_condition/one_of_many_rivals_wins",
    [REPLICA_MUTANT_SEQUENCE_BY_WRITERS_STAMP] = "test_world_condition/stamps_follow_the_order_of_decisions",
    [REPLICA_MUTANT_SEQUENCE_SPENT_TICKET] = "test_world_condition/a_refusal_is_final",
    [REPLICA_MUTANT_SEQUENCE_FORGET_TICKETS] = "test_world_condition/a_refusal_is_final",
    [REPLICA_MUTANT_SEQUENCE_FOR_EVER] = "test_world_condition/a_dead_sequencer_is_replaced",
    [REPLICA_MUTANT_CONFLICT_BEFORE_VISIBLE] = "test_world_condition/one_of_many_rivals_wins",
    [REPLICA_MUTANT_CONFLICT_OF_ANY_TICKET] = "test_world_condition/a_late_refusal_is_ignored",
    [REPLICA_MUTANT_REPEAT_FORGOTTEN_COMMIT] = "test_world_lease/a_forgotten_commit_is_not_published_again",
    [REPLICA_MUTANT_LEASE_BROKEN_IN_SILENCE] =
        "test_world_open/the_holder_of_a_broken_lease_is_told_before_it_renews",
    [REPLICA_MUTANT_LEAN_VOTER] = "test_world_lean/a_lean_cache_gets_the_trees_before_it_votes",
    [REPLICA_MUTANT_STRIPPED_FOR_ANYONE] = "test_world_lean/a_whole_cache_pulls_what_was_pushed_stripped",
    [REPLICA_MUTANT_BUNDLE_SURVIVES_PURGE] =
        "test_world_bundle/a_purge_erases_earlier_bundles_and_spares_later_ones",
    [REPLICA_MUTANT_BUNDLE_OF_ANY_VOLUME] = "test_world_bundle/only_readers_of_its_volume_get_a_bundle",
    [REPLICA_MUTANT_IMAGE_WITHOUT_FORGOTTEN] = "test_world_lease/new_voters_know_what_was_forgotten",
    [REPLICA_MUTANT_GROUP_KEEP_ABORTED] = "test_world_group_faults/the_gatherer_is_lost_for_good",
    [REPLICA_MUTANT_GROUP_KEEP_PARTS] = "test_world_group_faults/a_member_is_lost_for_good",
    [REPLICA_MUTANT_SHARED_WITHOUT_CONDITIONS] = "test_world_shared/rivals_have_one_winner",
    [REPLICA_MUTANT_SHARED_WITHOUT_FENCE] = "test_world_shared/a_failed_fence_is_not_retried",
    [REPLICA_MUTANT_SHARED_ANY_PARENT] = "test_world_shared/a_stranded_file_is_kept_and_reported",
    [REPLICA_MUTANT_IDENTITY_CHANGE_ANY_PARENT] = "test_world_identity/a_change_goes_into_its_own_directory",
    [REPLICA_MUTANT_IDENTITY_CHANGE_AT_ONCE] = "test_world_identity/a_change_goes_into_its_own_directory",
    [REPLICA_MUTANT_IDENTITY_LEAVE_WRITES] = "test_world_identity/handles_and_writes_agree_with_a_model",
    [REPLICA_MUTANT_IDENTITY_PASS_FROZEN] = "test_world_identity/a_write_in_flight_follows_its_file",
    [REPLICA_MUTANT_IDENTITY_FOLLOW_OWN] = "test_world_identity/an_own_exchange_is_not_followed_again",
    [REPLICA_MUTANT_IDENTITY_COPY_KEEPS_ID] = "test_world_identity/an_image_does_not_hide_a_restore",
    [REPLICA_MUTANT_IDENTITY_FOLLOW_COPY] =
        "test_world_identity/one_commit_does_not_turn_an_object_into_another",
    [REPLICA_MUTANT_IDENTITY_IGNORE_SOURCE] =
        "test_world_identity/one_commit_does_not_turn_an_object_into_another",
    [REPLICA_MUTANT_IDENTITY_ANY_DIRECTORY] =
        "test_world_identity/one_commit_does_not_turn_an_object_into_another",
    [REPLICA_MUTANT_SHARED_REPLACE_NONEMPTY] =
        "test_world_shared/a_directory_with_a_closed_file_is_not_empty",
    [REPLICA_MUTANT_SHARED_JOIN_ROUND] = "test_world_shared/a_refresh_does_not_join_an_earlier_round",
    [REPLICA_MUTANT_SHARED_FAIL_ON_OLD_SNAPSHOT] =
        "test_world_shared/a_change_does_not_fail_on_an_old_snapshot",
    [REPLICA_MUTANT_SHARED_KEEP_REFUSED] = "test_world_shared/without_a_quorum_calls_fail_and_data_is_kept",
    [REPLICA_MUTANT_SHARED_EDIT_WHILE_TENTATIVE] = "test_world_shared/an_unknown_outcome_is_settled_later",
    [REPLICA_MUTANT_SHARED_COMMIT_ALL] = "test_world_shared/a_close_publishes_only_its_file",
    [REPLICA_MUTANT_SHARED_CLEAN_WHILE_FROZEN] =
        "test_world_shared/a_close_does_not_join_a_commit_that_lacks_its_data",
    [REPLICA_MUTANT_WRITES_TRUNCATE_UNSEEN] = "test_world_shared_writes/random_calls_give_a_local_result",
    [REPLICA_MUTANT_WRITES_REPEAT_COMMITTED] = "test_world_shared_writes/random_calls_give_a_local_result",
    [REPLICA_MUTANT_WRITES_COMPARE_BYTES] =
        "test_world_shared_writes/a_truncation_spares_a_slice_that_equals_the_old_bytes",
    [REPLICA_MUTANT_SEQUENCE_WITHOUT_TURNS] = "test_world_shared_writes/a_busy_committer_starves_nobody",
    [REPLICA_MUTANT_WRITES_GUESS] =
        "test_world_shared_writes/a_truncation_fails_if_it_cannot_tell_which_bytes_are_old",
    [REPLICA_MUTANT_WRITES_EMPTY_CHECKPOINT] = "test_world_shared_writes/open_files_are_due_by_their_writes",
    [REPLICA_MUTANT_SHARED_WITHOUT_MERGE] = "test_world_shared/a_creation_does_not_erase_closed_data",
    [REPLICA_MUTANT_SHARED_STRAND_IN_SILENCE] = "test_world_shared/a_stranded_file_is_kept_and_reported",
    [REPLICA_MUTANT_SHARED_UPLOAD_IN_SLOT] = "test_world_shared_upload/small_calls_overtake_an_upload",
    [REPLICA_MUTANT_SHARED_UPLOAD_IS_MINTED] = "test_world_shared_upload/an_upload_publishes_nothing",
    [REPLICA_MUTANT_SHARED_UPLOAD_CHASES_WRITER] =
        "test_world_shared_upload/a_growing_file_is_committed_as_it_was_uploaded",
    [REPLICA_MUTANT_SHARED_UPLOAD_TAKES_LATER_WRITES] =
        "test_world_shared_upload/writes_during_an_upload_stay_in_the_record",
    [REPLICA_MUTANT_SHARED_UPLOAD_OUTLIVES_FILE] = "test_world_shared_upload/a_removal_ends_the_upload",
    [REPLICA_MUTANT_SHARED_UPLOAD_OUTLIVES_LOCKS] =
        "test_world_shared_upload/lost_locks_fail_a_waiting_rename",
    [REPLICA_MUTANT_SHARED_UPLOAD_OUTLIVES_PURGE] = "test_world_shared_upload/a_purge_restarts_the_upload",
    [REPLICA_MUTANT_REFRESH_BEFORE_SYNC] =
        "test_world_shared/a_refresh_shows_nothing_that_a_power_loss_can_take",
    [REPLICA_MUTANT_LEAVES_TRUST_BUCKET] = "test_bucket_leaves/a_damaged_leaf_is_refused",
    [REPLICA_MUTANT_LEAVES_TRUST_LEAF_IDS] = "test_bucket_leaves/forged_leaf_ids_are_refused",
    [REPLICA_MUTANT_LEAVES_TRUST_CHUNK_IDS] = "test_bucket_leaves/forged_chunk_ids_are_refused",
    [REPLICA_MUTANT_BUCKET_REGISTER_ANY_SIZE] = "test_bucket_register/an_object_must_exist_with_its_size",
    [REPLICA_MUTANT_BUCKET_REGISTER_ANY_AGE] = "test_bucket_register/an_id_expires_with_the_grace_period",
    [REPLICA_MUTANT_BUCKET_BATCH_SHARES_RESULT] = "test_bucket_register/a_bad_item_of_a_batch_fails_alone",
    [REPLICA_MUTANT_BUCKET_REPEAT_BEYOND_WINDOW] =
        "test_fleet/writers_slow_down_for_a_bucket_that_throttles_for_long",
    [REPLICA_MUTANT_BUCKET_GIVE_UP_DESPITE_PROGRESS] =
        "test_fleet/writers_slow_down_for_a_bucket_that_throttles_for_long",
    [REPLICA_MUTANT_BUCKET_BATCH_NEVER_WAITS] = "test_bucket_register/a_busy_voter_queues_batches",
    [REPLICA_MUTANT_BUCKET_BATCH_REPEATED] = "test_bucket_register/a_late_answer_does_not_repeat_a_batch",
    [REPLICA_MUTANT_BUCKET_BATCH_STARVES] = "test_bucket_register/single_calls_leave_room_for_batches",
    [REPLICA_MUTANT_BUCKET_URL_FOR_ANY_BODY] = "test_bucket_register/a_url_admits_only_the_announced_body",
    [REPLICA_MUTANT_BUCKET_REUSE_NAMES] = "test_bucket_world/two_uploads_get_two_names",
    [REPLICA_MUTANT_BUCKET_FAIL_WITH_UPLOAD] = "test_bucket_world/commits_go_on_during_an_outage",
    [REPLICA_MUTANT_BUCKET_REGISTER_ANY_ID] = "test_bucket_register/an_id_belongs_to_its_writer",
    [REPLICA_MUTANT_BUCKET_VERIFY_ANY_WRITER] = "test_bucket_register/a_repeated_registration_moves_no_stamp",
    [REPLICA_MUTANT_BUCKET_TRUST_ANY_CLAIM] =
        "test_bucket_commit/a_writer_does_not_rely_on_the_claim_of_a_liar",
    [REPLICA_MUTANT_BUCKET_COMMIT_WHEN_FENCED] = "test_bucket_commit/a_fenced_volume_refuses_commits",
    [REPLICA_MUTANT_SEND_AFTER_OWN_WRITES] = "test_world_safeguards/an_answer_waits_for_what_came_before",
    [REPLICA_MUTANT_ANSWER_BEFORE_SYNC] = "test_world_faults/power_is_lost_at_any_moment",
    [REPLICA_MUTANT_COUNT_UNSYNCED] = "test_world_safeguards/an_own_copy_counts_once_it_is_synced",
    [REPLICA_MUTANT_CHECKPOINT_BEFORE_MAP_SYNCED] = "test_world_safeguards/a_log_is_cut_behind_a_synced_map",
    [REPLICA_MUTANT_TRUNCATE_BEFORE_MAP_SYNCED] = "test_world_safeguards/a_log_is_cut_behind_a_synced_map",
    [REPLICA_MUTANT_ACK_BY_ID_ALONE] = "test_world_writer/another_delta_under_a_prepared_id_is_not_held",
    [REPLICA_MUTANT_MINT_BY_MINORITY] = "test_world_quorum/without_a_majority_nothing_happens",
    [REPLICA_MUTANT_COMMIT_BY_MINORITY] = "test_world_voter/what_is_only_stored_is_not_known",
    [REPLICA_MUTANT_OUTCOME_BEFORE_MAJORITY] = "test_world_voter/what_is_only_stored_is_not_known",
    [REPLICA_MUTANT_STAMP_BY_OWN_CLOCK] = "test_world_safeguards/one_fast_clock_moves_no_stamp",
    [REPLICA_MUTANT_KEEP_WITHOUT_NEEDS] = "test_world_collect/the_pinned_are_kept",
    [REPLICA_MUTANT_RELOAD_FROM_ONE] = "test_world_quorum/without_a_majority_nothing_happens",
    [REPLICA_MUTANT_RELOAD_WITHOUT_DRIVING] = "test_world_quorum/reload_drives_what_it_shows",
    [REPLICA_MUTANT_BELIEVE_CACHES] = "test_world_rights_data/a_cache_makes_nothing_committed",
    [REPLICA_MUTANT_COLLECT_AT_ONCE] = "test_world_collect/the_unnamed_go_after_two_passes",
    [REPLICA_MUTANT_DELETE_WITHOUT_CHECK] =
        "test_world_collect/a_reference_later_in_the_step_cancels_a_deletion",
    [REPLICA_MUTANT_COUNT_DEAD_NEEDS] =
        "test_world_collect/need_records_without_an_owner_do_not_count_and_are_swept",
    [REPLICA_MUTANT_SWEEP_LIVE_NEEDS] = "test_world_collect/the_pinned_are_kept",
    [REPLICA_MUTANT_COLLECT_WHILE_BEHIND] = "test_world_collect/nothing_goes_while_the_map_is_behind",
    [REPLICA_MUTANT_DROP_WHAT_CHANGES_NOTHING] = "test_history/equal_sets_of_deltas_are_equal_states",
    [REPLICA_MUTANT_TRUST_IDS] = "test_history/equal_sets_of_deltas_are_equal_states",
    [REPLICA_MUTANT_FORGET_BEFORE_MAP_SYNCED] = "test_history/equal_sets_of_deltas_are_equal_states",
    [REPLICA_MUTANT_SERVE_WHAT_HAS_LEFT] = "test_world_truncate/who_was_away_takes_an_image",
    [REPLICA_MUTANT_REMOVE_UNSEEN_NAMES] = "test_view_links/a_new_name_outlives_the_removal_of_the_old_ones",
    [REPLICA_MUTANT_REMOVE_UNSEEN_FILES] = "test_view_links/a_temporary_name_is_nobody_elses",
    [REPLICA_MUTANT_IMAGE_WITHOUT_IDS] = "test_image/a_taker_stands_where_the_giver_stood",
    [REPLICA_MUTANT_IMAGE_WITHOUT_TIMES] = "test_world_image/a_newcomer_takes_an_image_then_follows_the_log",
    [REPLICA_MUTANT_LAST_DIRECTORY_TIME_WINS] = "test_map_time/the_order_of_commits_does_not_matter",
    [REPLICA_MUTANT_VOTE_FOR_SHORTER_LOG] = "test_control_raft/random_histories",
    [REPLICA_MUTANT_COMMIT_OLD_TERMS] = "test_control_raft/an_old_entry_commits_only_with_a_new_one",
    [REPLICA_MUTANT_APPLY_PROPOSAL_TWICE] = "test_control/an_old_proposal_is_never_applied_again",
    [REPLICA_MUTANT_APPLY_FORGOTTEN_PROPOSAL] = "test_control/an_old_proposal_is_never_applied_again",
    [REPLICA_MUTANT_KNOW_WHAT_IS_STORED] = "test_world_voter/what_is_only_stored_is_not_known",
    [REPLICA_MUTANT_COUNT_WHILE_SEALED] = "test_world_cut/nothing_is_committed_while_sealed",
    [REPLICA_MUTANT_RELOAD_IN_ANY_PHASE] = "test_world_cut/answers_count_under_one_phase",
    [REPLICA_MUTANT_JOINT_BY_HALF] = "test_configuration/both_decide_in_between",
    [REPLICA_MUTANT_MINT_AS_BEFORE] = "test_world_cut/what_missed_the_cut_never_was",
    [REPLICA_MUTANT_MINT_AS_PREPARED_BEFORE] = "test_world_cut/what_was_ready_before_is_prepared_anew",
    [REPLICA_MUTANT_COUNT_ANY_PHASE] = "test_world_cut/acks_count_under_one_phase",
    [REPLICA_MUTANT_MINT_BELOW_PROMISE] = "test_world_safeguards/what_is_older_than_removals_comes_too_late",
    [REPLICA_MUTANT_FORGET_REMOVALS_AT_ONCE] = "test_history/equal_sets_of_deltas_are_equal_states",
    [REPLICA_MUTANT_KEEP_WHAT_AN_IMAGE_LACKS] = "test_history/equal_sets_of_deltas_are_equal_states",
    [REPLICA_MUTANT_VOTE_BY_FORMER_MEMBERS] = "test_control_members/former_members_elect_nobody",
    [REPLICA_MUTANT_HEAR_LEADERS_ONLY] = "test_control_raft/who_does_not_hear_the_leader",
    [REPLICA_MUTANT_VOTE_AS_REMEMBERED] = "test_control_raft/who_may_have_forgotten_asks_first",
    [REPLICA_MUTANT_LEAVE_JOINT_AT_ONCE] = "test_control_members/old_and_new_agree",
    [REPLICA_MUTANT_BUCKET_DELETE_WHAT_IS_PREPARED] =
        "test_bucket_collect/an_object_stays_while_any_voter_has_prepared_a_commit_with_it",
    [REPLICA_MUTANT_BUCKET_COUNT_UNSEEN_CLAIM] =
        "test_bucket_voters/only_claims_within_the_dependencies_count",
    [REPLICA_MUTANT_BUCKET_COUNT_FOREIGN_CLAIM] = "test_bucket_voters/the_supply_decides_which_claims_count",
    [REPLICA_MUTANT_BUCKET_COUNT_FOR_SENT_DATA] =
        "test_bucket_damage/a_lagging_writer_does_not_rely_on_a_deleted*",
    [REPLICA_MUTANT_BUCKET_PRUNE_BY_UNSEEN_OBJECT] =
        "test_bucket_damage/a_lagging_writer_does_not_rely_on_a_deleted*",
    [REPLICA_MUTANT_BUCKET_RENAME_NEEDS_LOST_DATA] =
        "test_bucket_damage/a_lagging_writer_renames_a_lost_file",
    [REPLICA_MUTANT_BUCKET_COUNT_RETIRED] = "test_bucket_voters/a_retired_object_does_not_count",
    [REPLICA_MUTANT_BUCKET_COUNT_BY_STALE_MAP] = "test_bucket_voters/a_new_seat_distrusts_its_map",
    [REPLICA_MUTANT_BUCKET_LEARN_LATER_CLAIM] = "test_bucket_voters/a_new_voter_fetches_the_backlog",
    [REPLICA_MUTANT_BUCKET_BACKLOG_OF_HISTORY] = "test_bucket_voters/absent_history_is_no_backlog",
    [REPLICA_MUTANT_BUCKET_PRUNE_BY_CLAIM] = "test_bucket_voters/a_claim_frees_no_counted_bytes",
    [REPLICA_MUTANT_BUCKET_EVICT_BACKLOG] = "test_bucket_voters/a_claim_frees_no_counted_bytes",
    [REPLICA_MUTANT_BUCKET_CATALOG_BY_ANYBODY] = "test_bucket_voters/only_voters_write_the_catalog",
    [REPLICA_MUTANT_BUCKET_VERIFY_YOUNG_CLAIM] = "test_bucket_check/old_claims_are_verified",
    [REPLICA_MUTANT_BUCKET_AUDIT_ALONE] =
        "test_bucket_collect/an_object_stays_while_any_voter_has_prepared_a_commit_with_it",
    [REPLICA_MUTANT_BUCKET_REPLACE_BY_CLAIM] =
        "test_bucket_collect/a_false_claim_does_not_replace_a_true_one",
    [REPLICA_MUTANT_BUCKET_DELETE_BEFORE_POINT] =
        "test_bucket_collect/nothing_is_deleted_without_a_new_recovery_point",
    [REPLICA_MUTANT_TAKE_OVER_SAME_OWNER] =
        "test_bucket_duty/a_takeover_fences_the_former_voters_that_go_on_elsewhere",
    [REPLICA_MUTANT_POINT_OVER_NEWER_ONE] =
        "test_bucket_duty/a_survivor_that_is_behind_the_bucket_leaves_it_alone",
    [REPLICA_MUTANT_TAKE_OVER_IN_SILENCE] =
        "test_world_takeover/former_voters_that_return_together_follow_the_survivor",
    [REPLICA_MUTANT_SEAT_WITHOUT_LOG] = "test_world_safeguards/who_does_not_get_the_log_gets_no_seat",
    [REPLICA_MUTANT_RETURN_WITHOUT_OTHERS] = "test_world_change/what_nobody_remembers_is_waited_for",
    [REPLICA_MUTANT_SEAT_WITHOUT_MEMORY] = "test_world_change/who_forgot_its_seat_votes_no_more",
    [REPLICA_MUTANT_VOTE_WITHOUT_MEMORY] = "test_world_change/who_forgot_votes_no_more",
    [REPLICA_MUTANT_ADMIT_ABSENT_CHUNKS] = "test_world_isolation/a_chunk_that_arrives_during_the_commit*",
    [REPLICA_MUTANT_ADMIT_ANY_HALVES] = "test_world_isolation/a_false_claim_in_a_bucket_gives_no_access",
    [REPLICA_MUTANT_ADMIT_BY_ANY_BASE] =
        "test_world_isolation/only_a_base_of_the_own_volume_replaces_a_proof",
    [REPLICA_MUTANT_ADMIT_WITHOUT_PROOF] = "test_world_isolation/a_content_id_gives_no_access",
    [REPLICA_MUTANT_USE_ANY_BASE] = "test_world_differences/a_base_of_another_volume_is_ignored",
    [REPLICA_MUTANT_KEEP_FAILED_BASE] = "test_world_differences/an_unusable_base_is_not_named_again",
    [REPLICA_MUTANT_BELIEVE_ANY_MEMORY] = "test_world_liar/who_is_told_that_it_forgot_knows_better",
    [REPLICA_MUTANT_KEEP_BEYOND_CUT] = "test_world_cut/what_missed_the_cut_never_was",
    [REPLICA_MUTANT_KNOW_WHAT_NEVER_WAS] = "test_volume_end/beyond_the_cut_nothing_was",
    [REPLICA_MUTANT_JOIN_WITHOUT_COPY] = "test_world_cut/commits_go_on_while_the_next_copy",
    [REPLICA_MUTANT_CUT_BY_MINORITY] = "test_world_cut/the_cut_has_all_that_had_returned",
    [REPLICA_MUTANT_FINISH_WITHOUT_CUT] = "test_world_cut/the_next_hold_all_up_to_the_cut",
    [REPLICA_MUTANT_CHANGE_FROM_ANYWHERE] = "test_control_change/every_other_step_is_refused",
    [REPLICA_MUTANT_FORGET_ADDRESSES] = "test_world_members/all_restart_without_the_founder",
    [REPLICA_MUTANT_IGNORE_GENERATIONS] = "test_member_hostile/a_former_life_is_over",
    [REPLICA_MUTANT_BEAR_SLANDER] = "test_member/rumour_is_refuted",
    [REPLICA_MUTANT_BEAR_A_HIDDEN_TWIN] = "test_world_nat/a_copied_store_takes_a_new_identity",
    [REPLICA_MUTANT_TALK_TO_EVERYBODY] = "test_world_neighbours/an_idle_cache_has_few_peers",
    [REPLICA_MUTANT_KEEP_TO_DEAD_NEIGHBOURS] = "test_world_neighbours/survivors_look_beyond_their_neighbours",
    [REPLICA_MUTANT_MISS_NEWS_OF_NEIGHBOURS] = "test_world_neighbours/survivors_catch_up_on_news",
    [REPLICA_MUTANT_TRUST_STALE_NEIGHBOURS] = "test_world_neighbours/a_stale_table_is_repaired",
    [REPLICA_MUTANT_LET_SUMS_CANCEL] = "test_world_neighbours/a_stale_table_is_repaired",
    [REPLICA_MUTANT_TAKE_DELAY_FOR_MASS_FAILURE] = "test_world_neighbours/slow_members_cause_no_search",
    [REPLICA_MUTANT_WATCH_ALONE] = "test_world_nat/a_cache_that_one_watcher_misses_is_not_suspected",
    [REPLICA_MUTANT_WATCH_NOBODY] = "test_world_nat/only_a_dead_cache_is_declared_dead",
    [REPLICA_MUTANT_NEVER_CALL_BACK] = "test_world_nat/a_cache_calls_back_a_node_that_needs_it",
    [REPLICA_MUTANT_SEAT_THE_UNDIALABLE] = "test_world_nat/a_storage_node_gets_no_seat",
    [REPLICA_MUTANT_BEAR_A_TWIN] = "test_world_change/twins_part",
    [REPLICA_MUTANT_BELIEVE_ADDRESSES] = "test_member_hostile/an_invented_address_is_refuted",
    [REPLICA_MUTANT_SERVE_OUTDATED] =
        "test_world_outdated/an_outdated_cache_gets_nothing_until_it_is_upgraded",
    [REPLICA_MUTANT_BELIEVE_OUTDATED] = "test_member_hostile/hearsay_makes_no_node_outdated",
    [REPLICA_MUTANT_BELIEVE_GENERATIONS] = "test_member_hostile/absurd_generations_are_dropped",
    [REPLICA_MUTANT_REMEMBER_FOR_EVER] = "test_member/the_gone_are_forgotten",
    [REPLICA_MUTANT_REMEMBER_SIDECARS] = "test_member/many_departed_caches_are_not_probed_and_are_forgotten",
    [REPLICA_MUTANT_KEEP_GONE_READERS] = "test_world_age/a_fleet_leaves_nothing_behind",
    [REPLICA_MUTANT_KEEP_IDLE_PEERS] = "test_world_age/a_fleet_leaves_nothing_behind",
    [REPLICA_MUTANT_KEEP_IDLE_LEDGERS] = "test_swarm_crowd/an_idle_ledger_goes_unless_it_is_useful",
    [REPLICA_MUTANT_REVIVE_THE_FORGOTTEN] = "test_member_hostile/caches_vouch_for_nobody",
    [REPLICA_MUTANT_BURY_THE_OTHER_SIDE] = "test_member_hostile/the_reported_dead_are_suspects",
    [REPLICA_MUTANT_BELIEVE_DEATHS] = "test_world_neighbours/nodes_that_were_cut_off_bury_nobody",
    [REPLICA_MUTANT_JUDGE_AFTER_A_PAUSE] = "test_member_suspicion/who_was_paused_judges_nobody",
    [REPLICA_MUTANT_LEAD_WITHOUT_FOLLOWERS] = "test_control_raft/a_leader_without_followers_steps_down",
    [REPLICA_MUTANT_VOTE_AGAINST_A_LEADER] = "test_control_raft/one_that_was_cut_off_disturbs_nobody",
    [REPLICA_MUTANT_FOUND_WITHOUT_PROMISES] = "test_control_begin/init_beside_founders",
    [REPLICA_MUTANT_BELIEVE_BYTES] = "test_swarm_sources/liar_is_excluded",
    [REPLICA_MUTANT_MINT_ANY_STAMP] = "test_world_writer/stamps_do_not_run_away",
    [REPLICA_MUTANT_FREE_BEFORE_LOG_SYNCED] =
        "test_contents_crash/space_is_freed_only_after_the_log_is_synced",
    [REPLICA_MUTANT_WRITE_BACK_IS_DURABLE] = "test_world_behind/power_fails_while_the_disk_is_behind",
    [REPLICA_MUTANT_IGNORE_FAILED_WRITE_BACK] = "test_contents_behind/a_failed_writeback_fails_the_next_sync",
    [REPLICA_MUTANT_REMOVE_KEEPS_BUFFERED] =
        "test_contents_behind/erased_and_damaged_contents_leave_the_buffer",
    [REPLICA_MUTANT_SMALL_BUFFERED_IS_STORED] =
        "test_world_behind/a_warm_of_a_buffered_small_file_waits_for_the_disk",
    [REPLICA_MUTANT_PURGE_SPARES_BUFFERED] =
        "test_world_behind/a_purge_finds_a_small_file_that_is_only_in_memory",
    [REPLICA_MUTANT_BUFFERED_IS_STORED] = "test_world_behind/a_warm_ends_only_when_everything_is_stored",
    [REPLICA_MUTANT_TRUST_PAGE_CACHE] = "test_contents_crash/recovery_after_a_failed_sync_reads_the_disk",
    [REPLICA_MUTANT_FOLD_WITHOUT_COMPARING] = "test_contents_fold/unrelated_versions_keep_their_bytes",
    [REPLICA_MUTANT_FOLD_BEFORE_SYNC] = "test_contents_fold/versions_survive_a_fault_at_any_point",
    [REPLICA_MUTANT_BUCKET_AUDIT_NO_PREFIX] = "test_bucket_append/retired_prefix_stays_while_it_is_needed",
    [REPLICA_MUTANT_BUCKET_PREFIX_UNCOMPARED] = "test_bucket_append/rewritten_file_gets_no_prefix",
    [REPLICA_MUTANT_BUCKET_PREFIX_FROM_CLAIM] = "test_bucket_append/voter_builds_on_no_claim",
    [REPLICA_MUTANT_FREE_SHARED_CHUNKS] = "test_contents_crash/shared_chunks_outlive_their_first_content",
    [REPLICA_MUTANT_EVICT_HELD_CHUNKS] = "test_contents_crash/a_held_chunk_is_not_evicted",
    [REPLICA_MUTANT_PUNCH_EXPOSED_FILES] =
        "test_contents_crash/a_handed_out_file_survives_eviction_and_a_kill",
    [REPLICA_MUTANT_WRITE_BEFORE_PUNCH] = "test_contents_crash/a_chunk_is_fetched_again_before_its_punch",
    [REPLICA_MUTANT_CURSOR_IGNORES_BATCH] = "test_transaction/reads_and_cursors_agree_with_a_model",
    [REPLICA_MUTANT_FREE_WHAT_OTHERS_SHOW] =
        "test_world_reclaim/an_old_view_keeps_what_it_shows_and_nothing_else",
    [REPLICA_MUTANT_FREE_WHAT_CHANGES_NEED] =
        "test_world_reclaim/an_uncommitted_rename_keeps_its_data_across_reloads",
    [REPLICA_MUTANT_POINT_WITHOUT_RELOAD] = "test_bucket_points/a_point_with_done_has_the_shards",
    [REPLICA_MUTANT_POINT_BEFORE_DATA] = "test_bucket_points/a_point_waits_for_its_data",
    [REPLICA_MUTANT_POINT_WITH_LATE_COMMIT] = "test_bucket_points/a_late_commit_within_the_cut_has_its_data",
    [REPLICA_MUTANT_RECOVER_HIDES_GAPS] =
        "test_bucket_points/history_that_cannot_be_uploaded_delays_points_for_ten_minutes",
    [REPLICA_MUTANT_POINT_WITHOUT_HANDOVER] =
        "test_bucket_points/the_archiver_uploads_history_for_other_voters",
    [REPLICA_MUTANT_BUCKET_REPLACE_WITHOUT_HANDOVER] =
        "test_bucket_points/history_survives_the_replacement_of_all_voters",
    [REPLICA_MUTANT_POINT_WITHOUT_HISTORY] = "test_bucket_points/a_point_has_history_that_the_archiver_lacks",
    [REPLICA_MUTANT_POINT_ON_STALE_BASE] = "test_bucket_points/a_stale_archiver_does_no_harm",
    [REPLICA_MUTANT_POINT_WITHOUT_CHECK] = "test_bucket_owner/a_point_after_a_recovery_does_not_count",
    [REPLICA_MUTANT_CLEAN_WITHOUT_POINT] =
        "test_bucket_points/an_old_base_stays_until_there_is_a_later_point",
    [REPLICA_MUTANT_ERASE_DROP_UNCONFIRMED] = "test_bucket_erase/a_server_without_the_prefix_proves_nothing",
    [REPLICA_MUTANT_ERASE_WITHOUT_ALL_VOTERS] = "test_bucket_erase/a_late_point_is_void_and_swept",
    [REPLICA_MUTANT_RECOVER_ERASED_VOLUME] = "test_bucket_erase/a_late_point_is_void_and_swept",
    [REPLICA_MUTANT_ERASE_UNMARKED] =
        "test_bucket_erase/a_full_bucket_keeps_its_data_while_a_voter_is_cut_off",
    [REPLICA_MUTANT_ERASE_WITHOUT_CHECK] = "test_bucket_erase/a_recovery_at_any_moment_gets_all_or_nothing",
    [REPLICA_MUTANT_ERASE_DATA_FIRST] = "test_bucket_erase/a_recovery_at_any_moment_gets_all_or_nothing",
    [REPLICA_MUTANT_ERASE_IN_ONE_BATCH] = "test_bucket_erase/only_the_keys_of_the_volume_are_erased",
    [REPLICA_MUTANT_UNDELETE_WHILE_ERASING] = "test_bucket_erase/an_erasure_outlasts_an_outage",
    [REPLICA_MUTANT_IDLE_COMMIT_UNCHECKED] = "test_bucket_idle/the_first_commit_checks_the_owner",
    [REPLICA_MUTANT_CLAIM_WITHOUT_LIST] = "test_bucket_owner/of_two_claims_at_once_at_most_one_wins",
    [REPLICA_MUTANT_ANNOUNCE_WITHOUT_CHECK] =
        "test_bucket_owner/the_old_owner_deletes_nothing_after_a_recovery",
    [REPLICA_MUTANT_DELETE_OPEN_FILES] =
        "test_world_open/an_open_file_outlives_its_version_until_it_is_closed",
    [REPLICA_MUTANT_FREE_BEFORE_LEASES_FLUSHED] =
        "test_world_open/freeing_history_spares_a_file_that_has_just_been_opened",
    [REPLICA_MUTANT_FREE_BEFORE_LEASES_ARRIVE] =
        "test_world_open/freeing_history_spares_a_file_that_has_just_been_opened",
    [REPLICA_MUTANT_LEASE_WITHOUT_SHARES] = "test_world_open/one_program_leaves_leases_for_the_others",
    [REPLICA_MUTANT_LEASE_WITHOUT_PATIENCE] =
        "test_world_open/a_lease_outlasts_the_patience_of_a_dead_node_and_then_ends",
    [REPLICA_MUTANT_LEASE_WITHOUT_RENEWAL] =
        "test_world_open/an_open_file_outlives_its_version_until_it_is_closed",
    [REPLICA_MUTANT_LEASE_WITHOUT_END] =
        "test_world_open/a_lease_outlasts_the_patience_of_a_dead_node_and_then_ends",
    [REPLICA_MUTANT_LEASE_IN_MEMORY_ONLY] = "test_world_open/a_lease_survives_the_restart_of_all_nodes",
    [REPLICA_MUTANT_LEASE_ENDS_IN_A_PAUSE] =
        "test_world_open/a_lease_does_not_run_out_while_the_voters_are_paused",
    [REPLICA_MUTANT_LEASE_OF_FOREIGN_DATA] =
        "test_world_open/a_scoped_node_leases_only_what_it_may_read_and_not_without_bounds",
    [REPLICA_MUTANT_LEASE_WITHOUT_DATA] = "test_world_open/a_lease_survives_the_replacement_of_all_voters",
    [REPLICA_MUTANT_LEASED_DATA_GIVEN_UP_ALONE] =
        "test_world_open/a_new_voter_that_was_cut_off_still_fetches_leased_data",
    [REPLICA_MUTANT_LEASE_OF_LOST_DATA] =
        "test_world_open/a_holder_keeps_the_last_copy_of_a_file_that_its_voters_have_lost",
    [REPLICA_MUTANT_LEASE_OF_LOST_OBJECT] =
        "test_world_open/voters_stop_confirming_a_file_that_the_bucket_has_lost",
    [REPLICA_MUTANT_LEASE_REFUSED_EARLY] = "test_world_open/restarted_voters_do_not_confirm_lost_data",
    [REPLICA_MUTANT_LEASE_AWAITS_SILENT_VOTER] =
        "test_world_open/a_silent_voter_does_not_prolong_a_confirmation",
    [REPLICA_MUTANT_MOUNT_LEASES_OUTLAST_RELOAD] =
        "test_world_mounted/a_mount_keeps_what_it_shows_and_nothing_else_until_it_reloads",
    [REPLICA_MUTANT_MOUNT_LEASES_NEVER_YIELD] =
        "test_world_mounted/a_snapshot_yields_only_to_a_commit_that_would_be_refused",
    [REPLICA_MUTANT_LEASES_NOT_HANDED_OVER] =
        "test_world_open/a_lease_survives_the_replacement_of_all_voters",
    [REPLICA_MUTANT_FETCH_AFTER_PURGE] = "test_world_purge/a_purged_version_is_not_fetched_again",
    [REPLICA_MUTANT_OFFER_PASSES_PURGE] = "test_world_purge/an_offer_that_has_missed_the_purge_is_ignored",
    [REPLICA_MUTANT_RELOAD_PASSES_PURGE] = "test_world_purge/a_reload_does_not_save_an_uncommitted_edit",
    [REPLICA_MUTANT_PURGE_SPARES_LEASES] = "test_world_open/a_purge_takes_its_own_open_file_and_no_other",
    [REPLICA_MUTANT_BELIEVE_UNSYNCED_DRAFTS] = "test_draft_crash/power_fails_in_the_life_of_a_new_file",
    [REPLICA_MUTANT_BELIEVE_UNSYNCED_CHUNKS] = "test_draft_crash/power_fails_in_the_life_of_a_changed_file",
    [REPLICA_MUTANT_SALVAGE_KEEP_REMOVALS] = "test_view_salvage/a_removal_after_a_destroyed_write_is_undone",
    [REPLICA_MUTANT_SALVAGE_FORGET_DISPLACED] = "test_view_salvage/a_discarded_file_counts_as_destroyed",
    [REPLICA_MUTANT_SALVAGE_UNDO_PLACED] = "test_view_salvage/a_surviving_file_stays_in_place",
    [REPLICA_MUTANT_SALVAGE_PLACE_DAMAGED] = "test_view_salvage/a_damaged_directory_gets_its_old_name_back",
    [REPLICA_MUTANT_SYNC_DRAFT_WITHOUT_NAME] = "test_draft_crash/power_fails_in_the_life_of_a_new_file",
    [REPLICA_MUTANT_SETTLE_BEFORE_CONTENT_SYNCED] = "test_draft_crash/power_fails_in_the_life_of_a_new_file",
    [REPLICA_MUTANT_COUNT_DEFERRED] = "test_world_deferred/the_only_voter_waits_for_its_disk",
    [REPLICA_MUTANT_FSYNC_SKIPS_DEFERRED] = "test_draft_crash/power_fails_while_contents_are_deferred",
    [REPLICA_MUTANT_FORGET_FAILED_DRAFTS] = "test_draft_crash/an_operation_fails_before_a_restart",
    [REPLICA_MUTANT_LOG_WITHOUT_RESERVE] =
        "test_world_space/a_disk_that_fills_at_any_moment_does_not_fail_the_store",
    [REPLICA_MUTANT_KEEP_RESERVE_ON_ENOSPC] = "test_space_ledger/a_full_disk_releases_the_reserve",
    [REPLICA_MUTANT_GRANT_THE_FLOOR] = "test_world_space/writes_evict_cached_data_and_leave_the_floor",
    [REPLICA_MUTANT_RESERVE_TWICE] = "test_space_ledger/a_reservation_leaves_what_is_promised",
    [REPLICA_MUTANT_BELIEVE_CONTENDED_REFUSAL] =
        "test_space_ledger/a_refusal_is_final_when_the_ledger_is_unchanged",
    [REPLICA_MUTANT_HISTORY_WITHOUT_SAFE_DAY] =
        "test_world_reclaim/a_volume_that_frees_history_keeps_every_version_for_the_safe_period",
    [REPLICA_MUTANT_HISTORY_SAFE_WITHOUT_FREEING] =
        "test_world_reclaim/a_volume_that_frees_history_keeps_every_version_for_the_safe_period",
    [REPLICA_MUTANT_HISTORY_UNBOUNDED_IN_BUCKET] =
        "test_world_reclaim/a_bucket_bounds_the_history_of_the_safe_period",
    [REPLICA_MUTANT_TIME_IGNORES_WRONG_CLOCK] =
        "test_world_version/times_that_a_wrong_clock_has_disturbed_are_refused",
    [REPLICA_MUTANT_STAMP_BY_SLOW_CLOCK] = "test_world_version/one_slow_clock_misdates_no_commit",
    [REPLICA_MUTANT_STAMP_BY_TWO_CLOCKS] = "test_world_version/one_slow_clock_misdates_no_commit",
    [REPLICA_MUTANT_STAMP_NEVER_DISPUTED] = "test_world_version/a_time_that_two_clocks_dispute_is_refused",
    [REPLICA_MUTANT_STAMP_NEVER_DISPLACED] =
        "test_world_version/times_that_a_wrong_clock_has_disturbed_are_refused",
    [REPLICA_MUTANT_FREE_LOST_VERSIONS] = "test_world_reclaim/a_lost_version_stays",
    [REPLICA_MUTANT_FREE_RIGHT_AFTER_RESTART] =
        "test_world_reclaim/a_restarted_voter_waits_until_it_knows_the_live_nodes",
    [REPLICA_MUTANT_RECOVER_FROM_LIVE_OWNER] =
        "test_bucket_recover/a_live_owner_needs_force_and_loses_nothing_archived",
    [REPLICA_MUTANT_RECOVER_WITHOUT_REVOCATIONS] =
        "test_bucket_recover/revocations_survive_the_loss_of_clusters",
    [REPLICA_MUTANT_POINT_IGNORES_REVOCATION] =
        "test_bucket_recover/revocations_survive_the_loss_of_clusters",
    [REPLICA_MUTANT_RECOVER_OLDER_POINT] =
        "test_bucket_recover/a_live_owner_needs_force_and_loses_nothing_archived",
    [REPLICA_MUTANT_RECOVER_ANNOUNCED_OBJECTS] =
        "test_bucket_recover/an_object_whose_deletion_is_announced_is_retired",
    [REPLICA_MUTANT_RECOVER_BEFORE_SYNC] = "test_bucket_recover/power_is_lost_at_any_moment",
    [REPLICA_MUTANT_IMPORT_IGNORE_SNAPSHOT] = "test_archive/test_a_base_keeps_everything_twice",
    [REPLICA_MUTANT_BUCKET_LEAVE_LOST_TO_VOTERS] =
        "test_bucket_damage/a_lost_file_is_renamed_and_written_again",
    [REPLICA_MUTANT_BUCKET_USE_ANY_SERVER] =
        "test_bucket_damage/a_voter_that_the_others_contradict_writes_nothing",
    [REPLICA_MUTANT_BUCKET_RELY_ON_UNCONFIRMED] =
        "test_bucket_confirm/a_rewrite_fails_during_an_outage_but_a_rename_does_not",
    [REPLICA_MUTANT_BUCKET_PLAN_BY_UNCONFIRMED] = "test_bucket_confirm/unconfirmed_data_is_uploaded_again",
    [REPLICA_MUTANT_BUCKET_INHERIT_UNCONFIRMED] = "test_bucket_confirm/unconfirmed_data_is_uploaded_again",
    [REPLICA_MUTANT_BUCKET_FORGET_WRITTEN] =
        "test_bucket_confirm/a_rewrite_fails_during_an_outage_but_a_rename_does_not",
    [REPLICA_MUTANT_BUCKET_RELY_ON_MISSING] = "test_bucket_confirm/the_same_data_is_stored_again",
    [REPLICA_MUTANT_SERVE_UNRECORDED] =
        "test_world_readers/a_new_reader_needs_a_quorum_and_a_known_one_does_not",
    [REPLICA_MUTANT_RECORD_WITHOUT_QUORUM] =
        "test_world_readers/a_new_reader_needs_a_quorum_and_a_known_one_does_not",
    [REPLICA_MUTANT_CHANGE_WITHOUT_READERS] =
        "test_world_readers/the_next_voters_remember_readers_and_former_voters",
    [REPLICA_MUTANT_UPGRADE_WITHOUT_GAP] = "test_world_readers/a_volume_from_before_the_upgrade_has_a_gap",
    [REPLICA_MUTANT_READERS_ARE_LEASES] = "test_world_readers/an_offline_reader_is_awaited_across_restarts",
    [REPLICA_MUTANT_EPHEMERAL_ONLY_FIRSTHAND] =
        "test_world_readers/a_voter_learns_from_the_others_that_a_dead_reader_was_ephemeral",
    [REPLICA_MUTANT_SURVEY_OF_MEMBERS_ONLY] =
        "test_world_readers/an_offline_reader_is_awaited_across_restarts",
    [REPLICA_MUTANT_RETURN_WITHOUT_PURGE] = "test_world_readers/a_forgotten_node_purges_before_it_serves",
    [REPLICA_MUTANT_LOCK_GRANT_OVER_CONFLICT] = "test_world_locks/each_holder_sees_the_increment_of_the_last",
    [REPLICA_MUTANT_LOCK_WITHOUT_REFRESH] = "test_world_locks/each_holder_sees_the_increment_of_the_last",
    [REPLICA_MUTANT_LOCK_RELEASE_BEFORE_COMMIT] =
        "test_world_locks/a_lock_is_held_until_its_slow_commit_has_ended",
    [REPLICA_MUTANT_LOCK_RELEASE_AFTER_FAILURE] =
        "test_world_locks/a_release_whose_commit_fails_loses_the_lock",
    [REPLICA_MUTANT_LOCK_WITHOUT_FENCE] =
        "test_world_locks/the_commit_of_a_revoked_holder_is_refused_and_kept",
    [REPLICA_MUTANT_LOCK_FREE_WITHOUT_REVOKING] =
        "test_world_locks/the_commit_of_a_revoked_holder_is_refused_and_kept",
    [REPLICA_MUTANT_LOCK_RECOVER_WHILE_HELD] =
        "test_world_locks/nothing_is_committed_while_a_program_believes_in_a_lost_lock",
    [REPLICA_MUTANT_LOCK_FORGET_AT_RESTART] =
        "test_world_locks/a_restart_sets_aside_what_a_dead_program_wrote",
    [REPLICA_MUTANT_LOCK_GRANT_BEFORE_RECLAIM] = "test_world_locks/locks_outlive_their_arbiter",
    [REPLICA_MUTANT_LOCK_OBEY_FORMER_ARBITER] =
        "test_world_locks/a_late_grant_of_a_former_arbiter_is_ignored",
    [REPLICA_MUTANT_LOCK_TAKE_OLD_CLAIMS] = "test_world_locks/a_late_list_of_claims_frees_no_lock",
    [REPLICA_MUTANT_LOCK_BY_PATH_ONLY] = "test_world_locks/a_lock_claims_its_path_and_its_id",
    [REPLICA_MUTANT_LOCK_TRUST_ANY_ID] = "test_world_locks/a_lock_claims_its_path_and_its_id",
    [REPLICA_MUTANT_LOCK_WITHOUT_PROBE] = "test_world_locks/a_closed_file_is_not_reported_as_locked",
    [REPLICA_MUTANT_LOCK_BUSY_WHILE_CLOSED] = "test_world_locks/a_closed_file_is_not_reported_as_locked",
    [REPLICA_MUTANT_LOCK_WITHOUT_TWIN] = "test_world_locks/no_owner_of_identical_locks_can_upgrade",
    [REPLICA_MUTANT_LOCK_RESUME_UNCHECKED] = "test_world_locks/a_revoked_session_is_not_resumed",
    [REPLICA_MUTANT_LOCK_RESUME_WITHOUT_COMMIT] =
        "test_world_locks/a_resumed_holder_ends_an_interrupted_release",
    [REPLICA_MUTANT_LOCK_RESUME_OLD_NUMBERS] = "test_world_locks/a_graceful_restart_keeps_the_locks",
    [REPLICA_MUTANT_LOCK_REVOKE_AFTER_LEAVE] = "test_world_locks/a_graceful_restart_keeps_the_locks",
    [REPLICA_MUTANT_LOCK_GRANT_ON_LOST_FILE] = "test_world_locks/a_lost_shared_lock_affects_only_its_file",
    [REPLICA_MUTANT_LOCK_OVERTAKE] = "test_world_locks/overlapping_readers_do_not_starve_a_writer",
    [REPLICA_MUTANT_STAY_PREPARED] = "test_world_age/a_fleet_leaves_nothing_behind",
    [REPLICA_MUTANT_LOCK_WITHOUT_SHARE] = "test_world_locks/one_node_cannot_fill_the_queue",
    [REPLICA_MUTANT_LOCK_WITHOUT_PERMISSION] = "test_world_locks/an_exclusive_lock_needs_write_permission",
    [REPLICA_MUTANT_LOCK_UNBOUNDED_WORK] = "test_world_locks/a_crowded_file_is_examined_in_parts",
    [REPLICA_MUTANT_CONFLICT_LAST_COMMIT_WINS] =
        "test_world_conflict/the_later_save_wins_whichever_is_committed_first",
    [REPLICA_MUTANT_CONFLICT_BY_TIME_OF_COMMIT] =
        "test_world_conflict/the_later_save_wins_whichever_is_committed_first",
    [REPLICA_MUTANT_CONFLICT_NEVER_LATE] =
        "test_world_conflict/a_node_that_returns_does_not_replace_later_work",
    [REPLICA_MUTANT_CONFLICT_ALL_ARE_SAVES] = "test_world_conflict/attributes_apply_to_the_newer_data",
    [REPLICA_MUTANT_CONFLICT_WITHOUT_CONDITIONS] =
        "test_world_conflict_append/writers_that_create_one_log_at_the_same_time_keep_all_lines",
    [REPLICA_MUTANT_CONFLICT_FORGET_SEEN] =
        "test_world_conflict_append/appended_lines_merge_after_their_base_has_expired",
    [REPLICA_MUTANT_CONFLICT_FORGET_DIVERGENCE] =
        "test_world_conflict_append/a_merged_log_survives_reloads_and_restarts",
    [REPLICA_MUTANT_CONFLICT_FORGET_THEIR_MODE] =
        "test_world_conflict_rename/another_writers_mode_follows_a_rename",
    [REPLICA_MUTANT_CONFLICT_MODE_MISSES_RENAME] =
        "test_world_conflict_rename/a_mode_follows_another_writers_renames",
    [REPLICA_MUTANT_CONFLICT_MODE_OPENS_OTHER_FILE] =
        "test_world_conflict_rename/a_mode_opens_no_other_file_at_the_new_name",
    [REPLICA_MUTANT_CONFLICT_WITHOUT_COPY] =
        "test_world_conflict_database/a_change_in_place_gets_a_copy_that_follows_it",
    [REPLICA_MUTANT_CONFLICT_JOURNALS_APART] =
        "test_world_conflict_database/a_database_and_its_journal_conflict_as_one",
    [REPLICA_MUTANT_LEFTOVER_WITHOUT_CONDITION] = "test_world_leftover/one_conflict_sets_all_leftovers_aside",
    [REPLICA_MUTANT_LEFTOVER_MERGE_SHARED] = "test_world_leftover/one_conflict_sets_all_leftovers_aside",
    [REPLICA_MUTANT_LEFTOVER_LOG_TAKES_ALL] =
        "test_world_leftover/a_conflict_in_a_log_sets_only_that_log_aside",
    [REPLICA_MUTANT_LEFTOVER_ANY_FILE_IS_LOG] =
        "test_world_leftover/a_file_that_is_no_log_is_never_set_aside_alone",
    [REPLICA_MUTANT_LEFTOVER_REVIVE_NAME] =
        "test_world_leftover/leftovers_do_not_revive_a_name_that_was_created_and_removed",
    [REPLICA_MUTANT_LEFTOVER_REVIVE_ROOT] =
        "test_world_leftover/lost_and_found_does_not_revive_the_root_of_the_view",
    [REPLICA_MUTANT_LEFTOVER_MIX_WITH_HEIR] = "test_world_leftover/a_conflict_spares_the_files_of_an_heir",
    [REPLICA_MUTANT_LEFTOVER_PUBLISH_INCOMPLETE] =
        "test_world_leftover/the_share_of_a_failed_group_commit_is_set_aside",
    [REPLICA_MUTANT_LEFTOVER_AWAIT_LOST_BASE] =
        "test_world_leftover/files_whose_other_data_is_gone_do_not_block_the_rest",
    [REPLICA_MUTANT_LEFTOVER_FORGET_AT_RESTART] = "test_world_leftover/a_saved_mark_survives_a_restart",
    [REPLICA_MUTANT_LEFTOVER_DROP_GRAFTED] = "test_world_leftover/files_in_a_moved_directory_are_kept",
    [REPLICA_MUTANT_UNFINISHED_IN_BACKGROUND] =
        "test_world_unfinished/a_timer_commits_all_but_the_rewritten_file",
    [REPLICA_MUTANT_UNFINISHED_AFTER_ROTATION] = "test_world_unfinished/a_removal_waits_for_the_save",
    [REPLICA_MUTANT_UNFINISHED_OUTLIVES_WRITER] =
        "test_world_unfinished/only_the_unfinished_file_of_a_crashed_node_is_set_aside",
    [REPLICA_MUTANT_UNFINISHED_REMOVALS_WITHOUT_LIMIT] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_UNFINISHED_DESTROYS_FINISHED] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_UNFINISHED_MOVES_ALONE] =
        "test_view_unfinished/an_uncommitted_previous_version_moves_along",
    [REPLICA_MUTANT_REMOVALS_OUTLAST_CHANGE] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_REMOVALS_AWAIT_EARLIER_SAVE] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_REMOVALS_AWAIT_EMPTY_FILE] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_REMOVALS_OF_0_6_RELEASED] =
        "test_view_unfinished/the_removals_of_0_6_go_on_waiting_after_an_upgrade",
    [REPLICA_MUTANT_UNLOCK_TAKES_SAVES] =
        "test_world_unfinished/the_publication_of_a_shared_view_leaves_a_save_out",
    [REPLICA_MUTANT_GROUP_TAKES_ABANDONED] =
        "test_world_unfinished/a_group_commit_fails_if_a_writer_was_killed",
    [REPLICA_MUTANT_SAVE_PUBLISH_NEW] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_SAVE_HOLD_APPENDED_LOG] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_SAVE_HOLD_TEXT_LOG] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_SAVE_HOLD_NAMED_LOG] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_SAVE_WITHOUT_LIMIT] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_SAVE_LIMIT_REWRITE] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_SAVE_KILL_IS_CLOSE] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_SAVE_ABANDON_NEW_TEXT] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_SAVE_SYNC_ENDS_ABANDONED] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_ABANDONED_WITHOUT_REMOVALS] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_ABANDONED_FORGET_AT_RESTART] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_ABANDONED_HIDES_NEWER] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_ABANDONED_BEHIND_NOTES] = "test_view_unfinished/a_passed_new_file_outlives_its_writer",
    [REPLICA_MUTANT_SAVE_TRAILER_RESUMES] = "test_save/a_refused_write_abandons_its_file",
    [REPLICA_MUTANT_ABANDONED_COMPLETED_WINS] = "test_save_model/commits_follow_the_rules",
    [REPLICA_MUTANT_ABANDONED_WITHOUT_CONDITION] =
        "test_world_unfinished/an_abandoned_file_never_replaces_a_retry_that_its_node_has_missed",
    [REPLICA_MUTANT_LOCK_IN_PLAIN_VIEW] = "test_world_shared/a_locked_view_stays_shared_and_fenced",
    [REPLICA_MUTANT_LOCK_DROP_LINKED_WRITE] =
        "test_world_shared/a_write_that_has_followed_a_hard_link_is_set_aside",
    [REPLICA_MUTANT_LOCK_RELEASE_BEFORE_CHANGE] =
        "test_world_shared/a_publication_of_all_waits_for_earlier_changes",
    [REPLICA_MUTANT_REVOCATIONS_FROM_MINORITY] =
        "test_world_revocation/a_fetch_needs_the_lists_of_a_majority_even_if_they_are_equal",
    [REPLICA_MUTANT_POINT_WITHOUT_BACKOFF] = "test_bucket_points/a_full_bucket_causes_few_marks",
    [REPLICA_MUTANT_OUTCOME_BEFORE_SYNC] =
        "test_world_condition/an_outcome_waits_until_the_dots_that_it_names_are_durable",
    [REPLICA_MUTANT_LOCK_WAIT_WHILE_FENCED] = "test_bucket_owner/a_fenced_volume_refuses_locks",
    [REPLICA_MUTANT_REPACK_BESIDE_BACKLOG] =
        "test_bucket_collect/a_repack_leaves_out_what_the_backlog_uploads",
    [REPLICA_MUTANT_RESIGN_WITHOUT_IMAGE] =
        "test_world_change/a_former_voter_releases_the_proposals_that_an_image_replaces",
    [REPLICA_MUTANT_SNAPSHOT_BEFORE_JOIN] =
        "test_world_partial/the_snapshot_has_every_commit_that_has_returned",
    [REPLICA_MUTANT_READ_PAST_RANGE] = "test_world_partial/a_missing_slice_is_never_an_empty_one",
    [REPLICA_MUTANT_SLICE_OF_NEWEST_STATE] = "test_world_partial/another_voter_continues_the_snapshot",
    [REPLICA_MUTANT_SLICE_WITHOUT_HISTORY] = "test_world_partial/an_expired_snapshot_fails_until_the_reload",
    [REPLICA_MUTANT_SETTLE_ON_LATER_STATE] = "test_world_partial/an_expired_snapshot_fails_until_the_reload",
    [REPLICA_MUTANT_PATCH_WITHOUT_REMOVALS] = "test_world_partial/a_moved_tag_comes_as_a_patch",
    [REPLICA_MUTANT_TAKE_UNPURGED_SLICE] = "test_world_partial/a_late_slice_does_not_undo_a_purge",
    [REPLICA_MUTANT_DORMANT_THROUGH_PURGE] = "test_world_partial/the_reader_of_a_tag_notices_a_purge",
    [REPLICA_MUTANT_PURGE_ONLY_ONCE] = "test_world_purge/a_commit_with_an_earlier_stamp_arrives_late",
    [REPLICA_MUTANT_PURGE_BY_LOG_ONLY] = "test_world_purge/nodes_that_were_away_purge_when_they_return",
    [REPLICA_MUTANT_PURGE_WITHOUT_FENCE] =
        "test_world_purge/an_uncommitted_rename_does_not_bring_the_data_back",
    [REPLICA_MUTANT_INHERIT_REWRITTEN_CHUNKS] = "test_world_early/voters_inherit_no_rewritten_chunks",
    [REPLICA_MUTANT_LOCATE_REWRITTEN_CHUNKS] = "test_world_early/a_rewritten_chunk_is_uploaded_again",
    [REPLICA_MUTANT_KEEP_SILENT_STREAMS] = "test_world_early/the_data_of_a_lost_writer_expires",
    [REPLICA_MUTANT_KEEP_STREAMS_WHEN_FULL] = "test_world_early/a_commit_gets_the_space_of_early_data",
    [REPLICA_MUTANT_KEEP_PURGED_STREAMS] =
        "test_world_early/a_purge_drops_early_data_and_keeps_a_stale_writer_out",
    [REPLICA_MUTANT_IGNORE_RIGHTS] = "test_world_rights/a_credential_allows_what_the_table_says",
    [REPLICA_MUTANT_BELIEVE_ANY_VOTER] = "test_world_rights_quorum/a_voters_word_needs_a_voters_credential",
    [REPLICA_MUTANT_SWEEP_KEPT_RELEASE] = "test_world_kept_releases/a_kept_release_outlasts_the_retention",
    [REPLICA_MUTANT_RELEASE_OF_ANY_TAG] = "test_world_kept_releases/a_release_opens_only_under_its_own_tag",
    [REPLICA_MUTANT_SETTLE_BEFORE_WRITE] = "test_saved_plans/settled-on-a-failed-write.plan",
    [REPLICA_MUTANT_QUEUE_OUTLIVES_REVERT] = "test_saved_plans/queued-behind-a-reverted-change.plan",
    [REPLICA_MUTANT_FORGET_LATE_PROPOSAL] = "test_world_rare_states/a_proposal_that_arrives*",
    [REPLICA_MUTANT_STAMP_PASSES_PURGE] =
        "test_world_purge_race/the_stamped_commit_of_a_returning_writer_expires",
    [REPLICA_MUTANT_RESTART_PASSES_PURGE] =
        "test_world_purge_race/the_stamped_commit_of_a_returning_writer_expires",
    [REPLICA_MUTANT_PURGE_WITHOUT_PROMISE] =
        "test_world_purge_race/the_stamped_commit_of_a_returning_writer_expires",
    [REPLICA_MUTANT_LIST_PASSES_PURGE] = "test_world_purge_race/a_list_from_before_the_purge_is_refused",
    [REPLICA_MUTANT_LIST_SURVIVES_PURGE] = "test_world_purge_race/a_list_in_flight_ends_when_its_writer*",
    [REPLICA_MUTANT_PURGE_SPARES_FORGOTTEN] = "test_world_lease/a_purge_erases_a_forgotten_commit_but*",
    [REPLICA_MUTANT_PURGE_SPARES_STAMPED] =
        "test_saved_plans/purge-misses-forgotten-commit-on-new-voter.plan",
    [REPLICA_MUTANT_PURGE_SPARES_UNDECIDED] = "test_world_purge_race/a_rename_in_a_group_commit_that_fails*",
    [REPLICA_MUTANT_PURGE_OVERTAKES_COMMIT] = "test_world_purge_race/the_barrier_waits_for_a_copy*",
    [REPLICA_MUTANT_PURGE_WITHOUT_BARRIER] = "test_world_purge_race/the_barrier_waits_for_a_copy*",
    [REPLICA_MUTANT_PURGE_MISSES_LATE_COPY] = "test_world_purge_race/an_interrupted_purge_reports_a_late_tag",
    [REPLICA_MUTANT_PURGE_FORGETS_LATE_WRITE] = "test_world_purge_race/a_copy_of_an_unseen_version*",
    [REPLICA_MUTANT_REPEAT_WITHOUT_WIPE] = "test_world_purge_race/only_an_older_tag*",
    [REPLICA_MUTANT_ALONE_WITHOUT_MAP] = "test_saved_plans/sole-voter-without-map.plan",
    [REPLICA_MUTANT_CONFIRM_WITH_LATE_DELTA] = "test_world_rare_states/a_stored_delta*",
    [REPLICA_MUTANT_IMAGE_HIDES_PURGED] = "test_image/skipping_a_delta_from_before_a_purge*",
    [REPLICA_MUTANT_FETCH_WHAT_IS_CARRIED] = "test_world_voter/carried_data_outlives_its_writer*",
    [REPLICA_MUTANT_GRAFT_ANY_LENGTH] = "test_view_whole/no_path_becomes_too_long",
    [REPLICA_MUTANT_VIEW_OF_LOST_MAP] = "test_world_snapshot/a_lost_map_fails_views_until_they_reload",
    [REPLICA_MUTANT_ADD_TRUSTS_COPY] = "test_contents_damage/test_what_is_put_again_heals",
    [REPLICA_MUTANT_VIEW_OF_REUSED_PLACE] =
        "test_world_snapshot/a_failed_replay_fails_views_until_they_reload",
    [REPLICA_MUTANT_BLIND_GRAFT_HAS_BASES] =
        "test_view_whole/changes_of_whole_directories_outlive_their_snapshot",
    [REPLICA_MUTANT_RESTART_FORGETS_SPLITS] = "test_view_unseen/a_restart_at_any_point_keeps_the_report",
    [REPLICA_MUTANT_IMAGE_OVER_UNAPPLIED] = "test_saved_plans/image-during-replay.plan",
    [REPLICA_MUTANT_AWAIT_LOST_DATA] = "test_world_condition/a_stamped_commit_ends*",
    [REPLICA_MUTANT_EXPIRE_BY_THE_HOUR] = "test_world_expiry/the_voters_abort_it_by_their_promises",
    [REPLICA_MUTANT_EXPIRE_WITHOUT_GRACE] = "test_world_expiry/a_stuck_writer_does_not_abort_a_recent_commit",
    [REPLICA_MUTANT_EXPIRE_AWAITS_VOTER] = "test_world_expiry/a_majority_aborts_it_by_a_cut",
    [REPLICA_MUTANT_STALLED_DOT_STAYS] = "test_world_expiry/a_dot_that_only_its_coordinator_holds_is_cut_off",
    [REPLICA_MUTANT_STALLED_DOT_IS_REPORTED] =
        "test_world_expiry/a_dot_that_only_its_coordinator_holds_is_cut_off",
    [REPLICA_MUTANT_LEARN_AWAITS_DELETED] = "test_bucket_voters/a_fenced_volume_does_not_wait*",
    [REPLICA_MUTANT_TAKE_OVER_AWAITS_OP_LIST] = "test_world_takeover/a_damaged_op_list*",
    [REPLICA_MUTANT_TAKE_OVER_KEEPS_UNAPPLIED] = "test_world_takeover/a_damaged_op_list*",
    [REPLICA_MUTANT_TURN_WITHOUT_RENEWAL] = "test_world_shared_writes/a_busy_committer_does_not_starve*",
    [REPLICA_MUTANT_TURN_WITHOUT_NOTICE] = "test_world_shared_writes/a_busy_committer_does_not_starve*",
    [REPLICA_MUTANT_TURN_RENEWED_WHILE_WAITING] = "test_world_shared_writes/two_writers_do_not_wait*",
    [REPLICA_MUTANT_ORIGIN_CHECKPOINT_INCOMPLETE] = "test_world_last_listing/it_does_not_expire*",
    [REPLICA_MUTANT_ORIGIN_IMAGE_HIDES_LISTING] = "test_world_last_listing/an_image_of_the_present*",
    [REPLICA_MUTANT_ORIGIN_IMAGE_INCOMPLETE] = "test_world_last_listing/a_new_node_shows_it",
    [REPLICA_MUTANT_CUT_WITHOUT_PROPOSALS] = "test_world_rare_states/a_cut_makes*",
    [REPLICA_MUTANT_FREE_AWAITS_LOST_MAP] = "test_world_rare_states/freeing_history*",
    [REPLICA_MUTANT_FOLLOW_LAGGING_VOTER] = "test_world_restored/the_rescue_is_not_misled_by_a_lagging_voter",
    [REPLICA_MUTANT_ADD_UP_LACKS] = "test_world_restored/voters_that_lack_different*",
    [REPLICA_MUTANT_AWAIT_LOST_DOT] = "test_world_rare_states/the_sequencer_stops_waiting*",
    [REPLICA_MUTANT_REPEATED_ROUND_IS_PROGRESS] =
        "test_world_condition/a_commit_times_out_behind_a_lagging_sequencer",
    [REPLICA_MUTANT_REFUSAL_IS_PROGRESS] =
        "test_swarm_sources/refusals_of_another_content_do_not_hide_a_lost_request",
    [REPLICA_MUTANT_LOST_MAP_HIDES_PURGE] = "test_world_purge/a_lost_map_does_not_save_an_uncommitted_rename",
    [REPLICA_MUTANT_PURGE_SPARES_ADMISSIONS] =
        "test_world_isolation/a_purge_ends_the_admissions_of_its_volume",
    [REPLICA_MUTANT_PURGE_SPARES_MOVED_EDIT] = "test_world_purge/an_edited_and_moved_file_is_discarded",
    [REPLICA_MUTANT_PURGE_SEEN_BY_DEPS] = "test_world_purge_race/only_an_older_tag*",
    [REPLICA_MUTANT_ORIGIN_ID_WITHOUT_VERSION] = "test_world_origin/versions_of_equal_size_never_mix",
    [REPLICA_MUTANT_ORIGIN_RELY_ON_IF_MATCH] = "test_world_origin/versions_of_equal_size_never_mix",
    [REPLICA_MUTANT_ORIGIN_ID_WITHOUT_VOLUME] = "test_world_origin/volumes_share_no_origin_data",
    [REPLICA_MUTANT_ORIGIN_FETCH_IN_ANY_VOLUME] = "test_world_origin/volumes_share_no_origin_data",
    [REPLICA_MUTANT_ORIGIN_ID_UNCHECKED] = "test_world_origin/voters_recompute_ids",
    [REPLICA_MUTANT_ORIGIN_ID_IN_ANY_VOLUME] = "test_world_origin/an_ordinary_volume_refuses_origin_ids",
    [REPLICA_MUTANT_ORIGIN_LISTED_BY_ANYONE] = "test_world_origin/only_voters_list_and_no_program_writes",
    [REPLICA_MUTANT_ORIGIN_TAG_OF_UNLISTED] = "test_world_origin/a_tenant_tags_only_listed_objects",
    [REPLICA_MUTANT_ORIGIN_LISTINGS_INTERLEAVE] = "test_world_origin/concurrent_refreshes_do_not_mix",
    [REPLICA_MUTANT_ORIGIN_SHOW_INCOMPLETE] = "test_world_origin/an_interrupted_refresh_is_never_shown",
    [REPLICA_MUTANT_ORIGIN_STORE_WITHOUT_PERMIT] = "test_world_origin/pushed_chunks_of_a_tenant_are_dropped",
    [REPLICA_MUTANT_ORIGIN_TRUST_ANY_READER] = "test_world_origin/a_tenant_supplies_only_while_it_is_trusted",
    [REPLICA_MUTANT_ORIGIN_LINK_FOR_ANYONE] =
        "test_world_origin_link/links_go_only_to_readers_and_only_for_listed_files",
    [REPLICA_MUTANT_ORIGIN_IGNORE_PAUSE] =
        "test_world_origin_link/all_nodes_wait_for_the_time_that_the_origin_names",
    [REPLICA_MUTANT_ORIGIN_SEND_UNVERIFIED] = "test_world_origin/damage_on_one_disk_does_not_spread",
    [REPLICA_MUTANT_ORIGIN_DIFFERENCES] = "test_world_origin/similar_versions_travel_whole",
    [REPLICA_MUTANT_REFRESH_OPEN_JOINS_EARLIER] = "test_world_refresh/opens_share_a_later_run*",
    [REPLICA_MUTANT_REFRESH_OPEN_OF_NAMED] = "test_world_refresh/a_named_volume_is_not_listed*",
    [REPLICA_MUTANT_REFRESH_OPEN_UNPACED] = "test_world_refresh/a_hundred_nodes*",
    [REPLICA_MUTANT_REFRESH_SETTLES_FOR_OPEN] = "test_world_refresh/a_refresh_that_asks_late*",
    [REPLICA_MUTANT_REFRESH_REUSE_BELOW] = "test_world_refresh/only_a_large_scope*",
    [REPLICA_MUTANT_REFRESH_REUSE_AFTER_DOUBT] = "test_world_refresh/only_a_large_scope*",
    [REPLICA_MUTANT_REFRESH_RECHECK_REUSES] = "test_world_refresh/a_recheck*",
    [REPLICA_MUTANT_ORIGIN_OPEN_RESTORES_PURGED] = "test_world_origin/only_a_refresh_restores*",
    [REPLICA_MUTANT_ORIGIN_SCOPE_RESERVED] = "test_world_origin/an_open_of_a_reserved*",
    [REPLICA_MUTANT_IDLE_EXPIRES_UNMARKED] = "test_world_idle/a_volume_of_0_4_stays",
    [REPLICA_MUTANT_IDLE_EXPIRES_KEPT] = "test_world_idle/a_volume_that_was_used_by_name*",
    [REPLICA_MUTANT_IDLE_IGNORES_VIEWS] = "test_world_idle/a_mounted_volume_stays",
    [REPLICA_MUTANT_IDLE_IGNORES_PINS] = "test_world_idle/a_pinned_volume_stays",
    [REPLICA_MUTANT_IDLE_IGNORES_TAGS] = "test_world_idle/a_tagged_volume_stays",
    [REPLICA_MUTANT_IDLE_IGNORES_ABSENT] = "test_world_idle/a_volume_stays_while*",
    [REPLICA_MUTANT_IDLE_USE_UNCONFIRMED] = "test_world_idle/a_node_with_an_old*",
    [REPLICA_MUTANT_IDLE_CONSENT_OF_ONE] = "test_world_idle/the_confirmation_of_any*",
    [REPLICA_MUTANT_IDLE_WITHOUT_FENCE] = "test_world_idle/a_use_stops*",
    [REPLICA_MUTANT_IDLE_FORGETS_CONSENT] = "test_world_idle/a_restarted_voter*",
    [REPLICA_MUTANT_IDLE_DELETES_CHANGED] = "test_world_idle/a_use_stops*",
    [REPLICA_MUTANT_REUSE_OF_PEER_DATA] = "test_world_reuse/what_a_peer_has_sent*",
    [REPLICA_MUTANT_REUSE_UNCHECKED] = "test_contents_provenance/a_checksum_needs_a_check",
    [REPLICA_MUTANT_REUSE_OTHER_CHECKSUM] = "test_contents_provenance/a_checksum_needs_a_check",
    [REPLICA_MUTANT_REUSE_BY_SHA1_ALONE] = "test_contents_provenance/a_blob_id*",
    [REPLICA_MUTANT_REUSE_BY_REVISION] = "test_world_reuse/revisions_need*",
    [REPLICA_MUTANT_REUSE_ACROSS_IDENTITIES] = "test_world_reuse/another_identity*",
    [REPLICA_MUTANT_REUSE_ACROSS_ENDPOINTS] = "test_world_reuse/another_identity*",
    [REPLICA_MUTANT_REUSE_OF_PURGED] = "test_world_reuse/purged_data*",
    [REPLICA_MUTANT_CHECK_OUTLIVES_CHANGE] = "test_contents_provenance/other_bytes_end*",
    [REPLICA_MUTANT_CHECK_IGNORES_EVICTION] = "test_contents_provenance/a_chunk_that_is_replaced*",
    [REPLICA_MUTANT_QUOTA_IGNORED] = "test_world_quota/a_commit_fits_up_to_the_last_byte",
    [REPLICA_MUTANT_QUOTA_ON_STALE_STATE] = "test_world_quota/a_voter_that_is_behind_counts_earlier_commits",
    [REPLICA_MUTANT_QUOTA_REFUSES_SHRINKING] =
        "test_world_quota/commits_that_do_not_grow_pass_over_the_quota",
    [REPLICA_MUTANT_QUOTA_REFUSES_STAMPED] =
        "test_world_quota/a_stamped_commit_ends_although_the_quota_was_lowered",
    [REPLICA_MUTANT_QUOTA_REFUSES_PARTS] = "test_world_quota/a_group_commit_counts_as_a_whole",
    [REPLICA_MUTANT_QUOTA_COUNTS_ASIDE] = "test_world_quota/files_that_were_set_aside_use_nothing",
    [REPLICA_MUTANT_QUOTA_OFFER_FREES_HISTORY] = "test_world_quota/a_refused_commit_frees_no_history",
    [REPLICA_MUTANT_QUOTA_HISTORY_BY_AGE] = "test_world_quota/a_loop_of_checkpoints_spares_another_volume",
    [REPLICA_MUTANT_CACHE_ENDS_RECOVERY] = "test_control_recovery/*",
    [REPLICA_MUTANT_CACHE_FREES_HISTORY] = "test_world_reclaim/voters_free_no_history_for_a_cache",
    [REPLICA_MUTANT_QUOTA_SET_BY_WRITER] = "test_control_quota/a_writer_cannot_escape_the_quota",
    [REPLICA_MUTANT_ORIGIN_SET_BY_ANYONE] = "test_control_origin/only_operators_add_origins_and_trust",
    [REPLICA_MUTANT_FETCH_IGNORES_DAMAGE] = "test_world_rare_states/a_fetch_forgets*",
    [REPLICA_MUTANT_GROUP_REPEAT_ROUNDS] = "test_saved_plans/member-goes-back.plan",
    [REPLICA_MUTANT_FORGET_EARLIER_CUT] = "test_volume_end/an_earlier_cut_stays_stored",
};

const char *mutant_catchers_test(enum replica_mutant mutant)
{
    assert(mutant < REPLICA_MUTANT_N);
    return tests[mutant];
}
