/* A directory for a test, open. */
#ifndef TESTS_UNIT_PLACE_FIXTURE_H
#define TESTS_UNIT_PLACE_FIXTURE_H

#include "scratch_support.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

struct place {
    char path[SCRATCH_PATH_SIZE];
    int dir;
};

static inline int set_up(void **state)
{
    struct place *place = calloc(1, sizeof *place);
    assert_non_null(place);
    scratch_make(place->path);
    place->dir = open(place->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    assert_true(place->dir >= 0);
    *state = place;
    return 0;
}

static inline int tear_down(void **state)
{
    struct place *place = *state;
    close(place->dir);
    scratch_remove(place->path);
    free(place);
    return 0;
}

#endif
