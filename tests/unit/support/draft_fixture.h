/* Drafts of a fixture of contents. */
#ifndef TESTS_UNIT_DRAFT_FIXTURE_H
#define TESTS_UNIT_DRAFT_FIXTURE_H

#include "contents_fixture.h"

#include "draft_support.h"

static inline struct replica_draft *begin(struct fixture *fixture, const struct replica_draft_base *base)
{
    struct replica_draft *draft = NULL;
    assert_int_equal(replica_draft_new(fixture->contents, base, &draft), 0);
    return draft;
}

static inline struct replica_draft *open_again(struct fixture *fixture, uint64_t number)
{
    struct replica_draft *draft = NULL;
    assert_int_equal(replica_draft_open(fixture->contents, number, &draft), 0);
    return draft;
}

static inline void expect_draft(struct replica_draft *draft, const uint8_t *bytes, size_t n)
{
    uint8_t *data = malloc(n + 1);
    uint64_t size;
    int64_t mtime_ns;
    size_t got;
    replica_draft_look(draft, &size, &mtime_ns);
    assert_int_equal(size, n);
    assert_int_equal(replica_draft_read(draft, data, n + 1, 0, &got), 0);
    assert_int_equal(got, n);
    assert_memory_equal(data, bytes, n);
    free(data);
}

#endif
