/* A store whose machine was started anew, as its next life finds it after a loss of power. */
#ifndef TESTS_UNIT_POWER_FIXTURE_H
#define TESTS_UNIT_POWER_FIXTURE_H

#include "node_fixture.h"

#include "replica/kv_leveldb.h"

/* No node runs on it. */
static inline void forge_boot(const struct fixture *fixture)
{
    struct replica_kv_leveldb_options options = {
        .write_buffer_size = 1 << 20, .cache_size = 1 << 20, .open_files_max = 50};
    struct replica_kv_batch batch;
    struct replica_buffer value;
    struct replica_kv *log;
    char path[160];
    snprintf(path, sizeof path, "%s/log", fixture->data);
    options.path = path;
    assert_int_equal(replica_kv_leveldb_open(&options, &log, NULL), 0);
    replica_buffer_init(&value);
    assert_int_equal(replica_kv_get(log, "B", 1, &value), 0);
    memset(value.data, 'x', 36);
    replica_kv_batch_init(&batch);
    replica_kv_batch_put(&batch, "B", 1, value.data, value.size);
    assert_int_equal(replica_kv_write(log, &batch), 0);
    assert_int_equal(replica_kv_sync(log), 0);
    replica_kv_batch_close(&batch);
    replica_buffer_close(&value);
    replica_kv_destroy(&log);
}

#endif
