/* Contents as a node has them: files, with their log in LevelDB, through several lives. Damage that is found
 * is noted. */
#ifndef TESTS_UNIT_CONTENTS_DISK_FIXTURE_H
#define TESTS_UNIT_CONTENTS_DISK_FIXTURE_H

#include "contents_paths.h"
#include "data/store/files.h"
#include "replica/contents_files.h"
#include "replica/error.h"
#include "replica/kv_leveldb.h"
#include "replica/merkle.h"
#include "scratch_support.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SMALL 5000                          /* lies in a pack */
#define LARGE ((size_t)3 * 1048576 + 12345) /* four chunks, a file of its own */

struct fixture {
    char directory[SCRATCH_PATH_SIZE], log_path[80], path[80];
    struct replica_kv *log;
    struct replica_contents *contents;
    uint8_t *bytes; /* LARGE of them, no zeros in a row */
    struct replica_content_id damaged;
    char where[160];
    unsigned damages;
};

static inline void on_damage(void *context, const struct replica_content_id *id, const char *where)
{
    struct fixture *f = context;
    f->damaged = *id;
    f->damages++;
    snprintf(f->where, sizeof f->where, "%s", where);
}

static inline void open_all(struct fixture *f)
{
    struct replica_kv_leveldb_options log = {
        .path = f->log_path, .write_buffer_size = 1 << 20, .cache_size = 1 << 20, .open_files_max = 50};
    struct replica_contents_options files = {.on_damage = on_damage, .context = f};
    assert_int_equal(replica_kv_leveldb_open(&log, &f->log, NULL), 0);
    files.log = f->log;
    assert_int_equal(replica_contents_files_open(f->path, &files, &f->contents), 0);
}

/* As if the process had been killed: nothing is synced, what lies in memory is gone. */
static inline void next_life(struct fixture *f)
{
    replica_contents_check_invariants(f->contents);
    replica_contents_destroy(&f->contents);
    replica_kv_destroy(&f->log);
    open_all(f);
}

static inline int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    scratch_make(f->directory);
    snprintf(f->log_path, sizeof f->log_path, "%s/log", f->directory);
    snprintf(f->path, sizeof f->path, "%s/contents", f->directory);
    f->bytes = malloc(LARGE);
    for (size_t i = 0; i < LARGE; i++)
        f->bytes[i] = (uint8_t)(1 + (i * 2654435761u >> 13) % 255);
    open_all(f);
    *state = f;
    return 0;
}

static inline int teardown(void **state)
{
    struct fixture *f = *state;
    replica_contents_check_invariants(f->contents);
    replica_contents_destroy(&f->contents);
    replica_kv_destroy(&f->log);
    scratch_remove(f->directory);
    free(f->bytes);
    free(f);
    return 0;
}

#endif
