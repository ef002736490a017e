/* Replicas with the same commits show the same mtime for each directory, whatever the order in which they have applied them,
 * and also if they have taken an image. The state hash does not cover these times. */
#include "oracle/promises.h"

#include "replica/map_time.h"

#include <assert.h>

struct comparison {
    struct world *world;
    size_t nodes[2];
    const struct replica_volume *replicas[2];
    struct replica_path dir;
};

static void compare_directory(struct comparison comparison);

static int visit_name(void *context, struct replica_path name, const struct replica_version *version)
{
    struct comparison below = *(const struct comparison *)context;
    char text[REPLICA_PATH_MAX + 1];

    if (version->entry.kind == REPLICA_KIND_DIRECTORY &&
        replica_path_join(below.dir, name, text, &below.dir) == 0)
        compare_directory(below);
    return 0;
}

static void compare_directory(struct comparison comparison)
{
    const struct replica_path dir = comparison.dir;
    struct replica_directory_time times[2];

    for (size_t i = 0; i < 2; i++) {
        const struct replica_volume *replica = comparison.replicas[i];
        if (replica_map_time_get(replica_volume_map(replica), dir, replica_volume_state(replica)->applied_seq,
                                 &times[i]) != 0)
            return; /* The scan of the state hash judges damaged maps. */
    }
    if (times[0].order != times[1].order || times[0].mtime_ns != times[1].mtime_ns)
        world_fail(comparison.world, "nodes %zu and %zu show the mtimes %lld and %lld for /%.*s",
                   comparison.nodes[0], comparison.nodes[1], (long long)times[0].mtime_ns,
                   (long long)times[1].mtime_ns, (int)dir.size, dir.text);

    const struct replica_volume *replica = comparison.replicas[0];
    (void)replica_map_list(replica_volume_map(replica), dir, (struct replica_path){"", 0},
                           replica_volume_state(replica)->applied_seq, SIZE_MAX, &(size_t){0}, &(bool){false},
                           visit_name, &comparison);
}

void oracle_times_end(struct world *world, size_t node, size_t volume)
{
    const struct replica_volume *own = oracle_replica(world, node, volume);
    assert(own != NULL);

    /* The nodes before the first equal one have been compared with that one. */
    for (size_t other = node; other-- > 0;) {
        const struct replica_volume *theirs = oracle_replica(world, other, volume);
        if (!rest_counts(world, other) || theirs == NULL ||
            !replica_vector_equal(&replica_volume_state(own)->applied,
                                  &replica_volume_state(theirs)->applied))
            continue;

        compare_directory((struct comparison){world, {other, node}, {theirs, own}, {"", 0}});
        return;
    }
}
