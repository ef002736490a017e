/* Drafts for a test, with bytes that no check of room has seen. */
#ifndef TESTS_UNIT_DRAFT_SUPPORT_H
#define TESTS_UNIT_DRAFT_SUPPORT_H

#include "replica/contents_draft.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* path: of the contents. The number of a new draft that has these bytes, and as many zeros behind them as size is more. */
static inline uint64_t make_draft(struct replica_contents *contents, const char *path, const void *bytes,
                                  size_t n, off_t size)
{
    const struct replica_draft_base nothing = {.kind = REPLICA_DRAFT_EMPTY};
    struct replica_draft *draft;
    char name[256];
    uint64_t number;
    int fd;
    assert_int_equal(replica_draft_new(contents, &nothing, &draft), 0);
    number = replica_draft_number(draft);
    replica_draft_close(&draft);
    snprintf(name, sizeof name, "%s/draft/%llu", path, (unsigned long long)number);
    fd = open(name, O_WRONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_true(write(fd, bytes, n) == (ssize_t)n);
    if (size > (off_t)n)
        assert_int_equal(ftruncate(fd, size), 0);
    close(fd);
    return number;
}

static inline int draft_state(struct replica_contents *contents, uint64_t number)
{
    uint64_t size;
    int64_t mtime_ns;
    return replica_draft_glance(contents, number, &size, &mtime_ns);
}

#endif
