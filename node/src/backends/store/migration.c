/* The migration of an older store's contents, and what the log says about it. */
#include "backends/store/store_internal.h"

#include "platform/process/log.h"
#include "replica/contents_migrate.h"

#define REPORT_INTERVAL_MS 10000

struct reporter {
    const char *path;
    bool has_begun;
    uint64_t began_ms, reported_ms;
};

static void report_end(const struct reporter *reporter, const struct replica_migration *migration)
{
    node_log(NODE_LOG_INFO, "store_migrated", "format=%d contents=%llu ms=%llu", NODE_STORE_VERSION,
             (unsigned long long)migration->done, (unsigned long long)(node_now_ms() - reporter->began_ms));
    if (migration->lost > 0)
        node_log(NODE_LOG_ERROR, "contents_lost",
                 "count=%llu text=\"files in %s were missing or damaged; their data is fetched again from "
                 "other nodes\"",
                 (unsigned long long)migration->lost, reporter->path);
}

static void report(void *context, const struct replica_migration *migration)
{
    struct reporter *reporter = context;
    if (migration->is_finished) {
        report_end(reporter, migration);
    } else if (!reporter->has_begun || node_now_ms() - reporter->reported_ms >= REPORT_INTERVAL_MS) {
        node_log(NODE_LOG_INFO, "store_migrating", "format=%d done=%llu total=%llu", NODE_STORE_VERSION,
                 (unsigned long long)migration->done, (unsigned long long)migration->total);
        reporter->has_begun = true;
        reporter->reported_ms = node_now_ms();
    }
}

int store_migration_run(const char *path, struct replica_kv *log)
{
    struct reporter reporter = {.path = path, .began_ms = node_now_ms()};
    struct replica_disk *disk;
    int rv = replica_disk_posix_open(path, &disk);
    if (rv != 0)
        return rv;
    rv = replica_contents_migrate(disk, log, report, &reporter);
    disk->ops->destroy(disk);
    return rv;
}
