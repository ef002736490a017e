/* Commits that change the tag "t". */
#ifndef TESTS_SIM_TAG_SUPPORT_H
#define TESTS_SIM_TAG_SUPPORT_H

#include "world_support.h"

#include "replica/tag_edit.h"

struct test_tagging {
    struct replica_id view;
    struct replica_op_list ops;
};

/* Builds the op list on the latest state, in a new view. */
void test_tag_prepare(struct test_three *three, size_t node, enum replica_tag_action action,
                      struct test_tagging *ret_tagging);
/* These two free the op list. */
struct world_call *test_tag_start(struct test_three *three, size_t node, struct test_tagging *tagging);
int test_tag_commit(struct test_three *three, size_t node, struct test_tagging *tagging);
/* Prepares and commits. */
int test_tag_change(struct test_three *three, size_t node, enum replica_tag_action action);

#endif
