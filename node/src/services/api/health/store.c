/* The rules about this node's own store: its space, its pins, damage, the audit log, and the transfers into it. */
#include "daemon/audit/audit.h"
#include "daemon/audit/life.h"
#include "fs/files/files.h"
#include "replica/contents_files.h"
#include "replica/plural.h"
#include "services/api/health/rules.h"
#include "services/api/pin_keeper.h"

#define DAMAGED_MAX 1000 /* contents that are counted, each at the price of a read */
#define PINS_TEXT   300

#define SPACE_GUIDE "see docs/guides/space.md, \"A full disk\""

static void judge_space(struct health *health)
{
    struct node *node = health->node;
    const struct node_capacity capacity = node_space_measure(node);
    const char *refused = node_files_refused(node_get_files(node));
    char text[NODE_SPACE_TEXT], usage[NODE_FULL_TEXT];

    if (node_full_fails_writes(node, text))
        health_report(health, HEALTH_WRITES_FAIL, SPACE_GUIDE, "writes on this node fail: %s", text);

    /* A cache frees space by itself, unless what it has must stay. The text names a file. */
    if (refused != NULL && health_may_see(health, ""))
        health_report(health, HEALTH_READS_FAIL,
                      SPACE_GUIDE "; meanwhile programs that read through a mount get ENOSPC",
                      "in the last ten minutes there was %s", refused);

    if (!node_votes(node) || !node_full_is_full(node, &capacity))
        return;

    const bool has_refused = capacity.free > 0 && node_full_refused_recently(node);
    node_full_describe(node, usage);
    health_report(
        health, HEALTH_NODE_FULL,
        "free what `remora volume info --space` shows, such as history (`remora volume gc --history "
        "NAME`); or raise --capacity, free disk space, or move volumes to other storage nodes "
        "(`remora volume voters --set`)",
        "this storage node %s: %s",
        has_refused ? "refused a commit for lack of space in the last ten minutes"
                    : "has no space for more file data",
        usage);
}

static bool is_pinned(const struct gossip_peer *peer, const struct replica_id *volume)
{
    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);

        if (replica_id_equal(&pin.volume, volume))
            return true;
    }
    return false;
}

static void judge_pins(struct health *health)
{
    const struct gossip_volume *volume;

    for (size_t cursor = 0; (volume = health_next_volume(health, &cursor)) != NULL;) {
        const char *problem = api_pin_keeper_problem(health->api, &volume->id);
        char pins[PINS_TEXT] = "";

        /* The keeper forgets a volume only some time after its last pin. */
        if (problem[0] == '\0' || !is_pinned(health->peer, &volume->id))
            continue;

        /* The pins of other volumes compete for the same space. */
        if (health_may_see(health, ""))
            node_space_name_pins(health->node, pins, sizeof pins);
        health_report(health, HEALTH_PINS_DO_NOT_FIT,
                      "pin fewer files, or give the node more space; `remora pin` shows how much of each pin "
                      "is local",
                      "the pinned files of volume %s do not fit: %s%s%s", volume->name, problem,
                      pins[0] != '\0' ? "; pinned: " : "", pins);
    }
}

/* Returns whether the pin fails. That is only a warning: the node works without that data, and the pin may be meant for larger
 * machines. */
static bool judge_pool_pin(struct health *health, const struct gossip_volume *volume,
                           const struct gossip_pool_pin *pin)
{
    struct gossip_pool_progress progress = {0};
    char remedy[HEALTH_REMEDY_SIZE];

    api_pin_keeper_count_pool_pin(health->api, volume, pin, &progress);
    if (progress.state < GOSSIP_POOL_STALLED)
        return false;

    snprintf(remedy, sizeof remedy,
             "remove the cause, or end the pool's pins of the volume on a storage node with `remora unpin %s "
             "--pool %s`",
             volume->name, pin->pool);
    health_report(health, HEALTH_POOL_PIN_FAILS, remedy,
                  "this node lacks files of volume %s that are pinned for its pool: %s", volume->name,
                  progress.problem);
    return true;
}

static void judge_pool_pins(struct health *health)
{
    const struct gossip_volume *volume;
    struct gossip_member_record self;

    gossip_member_self(gossip_peer_member(health->peer), &self);
    for (size_t cursor = 0; (volume = health_next_volume(health, &cursor)) != NULL;) {
        struct gossip_pool_pin pin;

        for (size_t at = 0; gossip_pool_pins_next(&volume->pool_pins, &at, &pin);)
            if (gossip_pool_is_among(pin.pool, self.pools) && judge_pool_pin(health, volume, &pin))
                break;
    }
}

static void judge_contents(struct health *health)
{
    struct replica_contents *contents = node_get_contents(health->node);
    struct replica_content_id content;
    unsigned n = 0;

    while (n < DAMAGED_MAX &&
           replica_contents_damaged_next(contents, n == 0 ? NULL : &content, &content) == 0)
        n++;

    if (n > 0)
        health_report(health, HEALTH_DATA_DAMAGED,
                      "`remora volume verify` lists the affected files: put them again. If it lists none, no "
                      "current file is affected. Check the disk (smartctl, dmesg)",
                      "damaged files that have not been repaired from peers: %u%s", n,
                      n == DAMAGED_MAX ? " and more" : "");
}

static void judge_audit(struct health *health)
{
    struct node_audit *audit = node_get_audit(health->node);

    if (!audit_volumes_any(audit))
        return;

    const struct audit_writer_status status = audit_life_status(audit);
    const char *directory = audit_life_directory(audit);
    if (status.error != 0) {
        health_report(health, HEALTH_AUDIT_FAILS, audit_writer_remedy(status.error),
                      "access to audited volumes fails, because the audit log in %s cannot be written: %s",
                      directory, audit_writer_error_text(status.error));
        return;
    }

    if (status.was_tampered)
        health_report(health, HEALTH_AUDIT_TAMPERED,
                      "run `remora audit --verify`, and keep logrotate away from that directory",
                      "another program has removed or changed a file of the audit log in %s", directory);
    if (status.is_near_limit)
        health_report(health, HEALTH_AUDIT_NEAR_LIMIT, audit_writer_remedy(AUDIT_AT_LIMIT),
                      "the audit log in %s has reached %llu %% of --audit-max-size; at the limit, access to "
                      "audited volumes will fail",
                      directory, (unsigned long long)(status.size / (status.max_size / 100)));
}

static void judge_transfers(struct health *health)
{
    struct gossip_swarm_status swarm;

    gossip_swarm_status(gossip_peer_swarm(health->peer), &swarm);
    if (swarm.stalled > 0)
        health_report(health, HEALTH_TRANSFERS_STALLED,
                      "`remora cluster transfers` names the files, and says what to do",
                      "%zu %s to this node %s stalled", swarm.stalled,
                      replica_plural(swarm.stalled, "transfer", "transfers"),
                      replica_plural(swarm.stalled, "is", "are"));
}

void health_store_judge(struct health *health)
{
    judge_space(health);
    judge_pins(health);
    judge_pool_pins(health);
    judge_contents(health);
    judge_audit(health);
    judge_transfers(health);
}
