/* summary: what `remora status` reports, gathered from the node's own knowledge. No call waits for a peer. */
#ifndef CLI_BACKGROUND_SUMMARY_H
#define CLI_BACKGROUND_SUMMARY_H

#include "tools/cli/background/options.h"
#include "tools/cli/cli.h"

#define BACKGROUND_SUMMARY_LINES 4    /* of each topic, so that all topics fit into 24 rows */
#define BACKGROUND_SUMMARY_TEXT  1600 /* of a line, which may have a problem and its remedy */

#define BACKGROUND_SUMMARY_REDUNDANT 3 /* the fewest voters that survive a failure */

/* Keeps the first lines, and counts all. */
struct background_topic {
    char lines[BACKGROUND_SUMMARY_LINES][BACKGROUND_SUMMARY_TEXT];
    size_t n;
};

struct background_summary {
    bool is_managed; /* `up` has started the node. The caller sets this. */

    struct cli_value *info, *cluster, *mounts; /* node.info, cluster.status and mount.list */
    struct cli_value *members;                 /* cluster.members, or NULL outside of a cluster */
    struct cli_value *losses;                  /* node.losses, or NULL if that call has failed */
    struct cli_value *health;                  /* node.health; status_health.h fills it and the next two. */
    struct background_topic problems;          /* why the node is not working */
    struct background_topic warnings;
    struct background_topic only_here;
    struct background_topic stale_tokens; /* tokens.h fills it. */
    uint64_t uncommitted;

    size_t origins;                       /* volumes that are read in place, and so have no data to lose */
    size_t volumes;                       /* the others */
    size_t bucket_volumes, local_volumes; /* of those: with a bucket, and with no copy elsewhere */
    size_t recoverable_volumes;           /* with a bucket that reports no error */
    /* The fewest further voters that one of those volumes can lose without losing a commit or its quorum. */
    size_t failures;
    const char *weakest;     /* that volume; NULL if there is none */
    const char *unreached;   /* a volume that survives no failure because voters lack its bucket, or NULL */
    size_t control_failures; /* the same number for the control log */

    size_t control_online;    /* the voters of the control log that are online */
    size_t storage_nodes;     /* that are online and reachable */
    bool has_offline_voter;   /* of a volume or of the control log */
    bool lacks_quorum;        /* likewise */
    bool has_degraded_volume; /* one with an offline voter */
    const char *single;       /* a volume that wants too few voters to survive a failure, or NULL */
};

/* `cli` must be connected, and the summary otherwise zeroed. It must be closed after a failure too. */
int background_summary_gather(struct cli *cli, struct background_summary *summary);
void background_summary_close(struct background_summary *summary);

/* `member` is an item of cluster.members. Other nodes must be able to connect to it. */
bool background_summary_is_storage_online(const struct cli_value *member);

/* Adds each mount of the option "mount" that the result of mount.list lacks. */
void background_summary_add_unmounted(struct background_topic *topic,
                                      const struct background_options *options,
                                      const struct cli_value *mounts);

void background_summary_add(struct background_topic *topic, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
