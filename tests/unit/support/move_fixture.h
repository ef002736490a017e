/* A directory to be moved, for tests of views. */
#ifndef TESTS_UNIT_MOVE_FIXTURE_H
#define TESTS_UNIT_MOVE_FIXTURE_H

#include "view_fixture.h"

/* from/: 300 files in two directories, half of them committed; one with two names. */
static inline void make_movable(struct fixture *fixture, struct replica_view *view)
{
    char name[40];
    assert_int_equal(mkdir_at(fixture, view, "from"), 0);
    assert_int_equal(mkdir_at(fixture, view, "from/empty"), 0);
    assert_int_equal(mkdir_at(fixture, view, "from/sub"), 0);
    for (int i = 0; i < 300; i++) {
        snprintf(name, sizeof name, "from/%sf%d", i % 2 == 0 ? "sub/" : "", i);
        assert_int_equal(put(fixture, view, name, "x"), 0);
        if (i == 150) {
            commit(fixture, view);
            reload(fixture, view);
        }
    }
    assert_int_equal(link_at(fixture, view, "from/f1", "from/sub/linked"), 0);
}

static inline void check_moved(struct replica_view *view, const char *sub)
{
    assert_string_equal(shown(view, "from"), "-");
    assert_string_equal(shown(view, "from/f1"), "-");
    assert_string_equal(list(view, "to/sub"), sub);
    assert_string_equal(list(view, "to/empty"), "");
    assert_string_equal(shown(view, "to/sub/linked"), "x*2");
    assert_string_equal(shown(view, "to/f1"), "x*2");
}

#endif
