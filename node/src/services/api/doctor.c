/* node.doctor: the node's problems (health/health.h), and then what only an investigation finds: tests of the network and
 * of the machine, the refusals of peers, and advice on the setup. */
#include "services/doctor/doctor.h"
#include "daemon/revocation/exclusion.h"
#include "daemon/revocation/roll.h"
#include "daemon/shell/node_outdated.h"
#include "fs/mount/mount.h"
#include "platform/process/stall.h"
#include "services/api/api_internal.h"
#include "services/api/audit.h"
#include "services/api/doctor_bucket.h"
#include "services/api/doctor_clocks.h"
#include "services/api/doctor_throughput.h"
#include "services/api/health/method.h"
#include "services/api/methods.h"
#include "services/api/volume_origin.h"
#include "services/doctor/doctor_survey.h"
#include "services/overview/overview.h"

#include "gossip/group.h"
#include "gossip/partial.h"
#include "gossip/scope.h"
#include "platform/process/advice.h"
#include "replica/plural.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* For what may be only the symptom of a network fault. The usual advice could then split the cluster. */
#define ADVICE_NETWORK                                                                                       \
    "fix what the checks `address`, `join`, `peers` and `links` report; the nodes may be healthy"

struct doctor {
    struct doctor_report report;
    const struct node_config *config;
    struct doctor_survey *survey;
    const struct doctor_network *network; /* the survey's result */
    struct api_health judged;
    struct api_doctor_erasure erasure;
    size_t findings_before_buckets;
    struct node_roll roll;
};

static void free_doctor(void *state)
{
    struct doctor *doctor = state;
    doctor_report_close(&doctor->report);
    doctor_survey_destroy(&doctor->survey);
    health_close(&doctor->judged.health);
    node_roll_close(&doctor->roll);
    free(doctor);
}

/* The judge's list */

static bool may_stem_from_network(enum health_code code)
{
    return code == HEALTH_NOT_JOINED || code == HEALTH_CONTROL_NO_QUORUM || code == HEALTH_NO_QUORUM ||
           code == HEALTH_NO_LEADER;
}

static void list_problems(const struct health *health, bool is_parted, struct doctor_report *report)
{
    for (size_t i = 0; i < health->n; i++) {
        const struct health_problem *problem = &health->problems[i];
        const struct health_kind *kind = &HEALTH_KINDS[problem->code];
        struct doctor_finding finding = {.check = kind->check,
                                         .code = kind->name,
                                         .state = DOCTOR_WARNING,
                                         .text = problem->text,
                                         .advice = problem->remedy,
                                         .redacted = problem->redacted};

        /* doctor_machine reports these, also for a node that is not running. */
        assert(problem->code != HEALTH_FILES_HIDDEN);

        if (kind->severity == HEALTH_ERROR)
            finding.state = DOCTOR_WRONG;
        if (is_parted && may_stem_from_network(problem->code))
            finding.advice = ADVICE_NETWORK;
        doctor_report_add(report, &finding);
    }
}

static bool has_passed(const struct health *health, const char *check)
{
    for (enum health_code code = 0; code < HEALTH_CODES; code++)
        if (health->counts[code] > 0 && strcmp(HEALTH_KINDS[code].check, check) == 0)
            return false;
    return true;
}

static void list_passed_checks(struct api_call *call, const struct health *health,
                               struct doctor_report *report)
{
    const size_t alive = gossip_member_alive(gossip_peer_member(api_peer(call)));
    const uint64_t damaged = node_damaged_count(api_node(call->api));

    if (has_passed(health, "writes"))
        doctor_say(report, "writes", DOCTOR_WELL, "", "the store accepts writes");
    if (has_passed(health, "audit"))
        api_audit_name_directory(call, report);
    if (has_passed(health, "contents") && damaged > 0)
        doctor_say(report, "contents", DOCTOR_WARNING, "check the disk (smartctl, dmesg)",
                   "damaged files since the node started: %llu, all repaired", (unsigned long long)damaged);

    /* The judge says nothing about a cluster that this node is not part of. */
    if (health->counts[HEALTH_EXCLUDED] > 0 || health->counts[HEALTH_NOT_JOINED] > 0)
        return;

    if (has_passed(health, "cluster"))
        doctor_say(report, "cluster", DOCTOR_WELL, "", "%zu %s alive", alive,
                   replica_plural(alive, "node is", "nodes are"));
    if (has_passed(health, "voters"))
        doctor_say(report, "voters", DOCTOR_WELL, "", "all storage nodes of all volumes are alive");
}

/* Investigations */

/* The address was a member's of this node's cluster; "" if not. */
static void name_former(struct api_call *call, const char *endpoint, char ret_name[GOSSIP_NAME_MAX + 1])
{
    struct gossip_member_record record;
    size_t cursor = 0;
    ret_name[0] = '\0';
    while (gossip_member_next(gossip_peer_member(api_peer(call)), &cursor, &record))
        if (strcmp(record.endpoint, endpoint) == 0)
            memcpy(ret_name, record.name, strlen(record.name) + 1);
}

/* Its founders may all have lost their disks, and begun another cluster. */
static void look_at_former(struct api_call *call, struct doctor_report *report,
                           const struct node_refusal *refusal)
{
    char name[GOSSIP_NAME_MAX + 1];
    name_former(call, refusal->endpoint, name);
    if (name[0] != '\0' && strstr(refusal->reason, "another cluster") != NULL)
        doctor_say(report, "clusters", DOCTOR_WRONG,
                   "see docs/guides/recovery.md, \"When the first storage nodes have lost their disks\"; "
                   "until then keep this node's data, which `--local` can read",
                   "%s at %s was a member of this node's cluster, has lost its store, and is in another "
                   "cluster now",
                   name, refusal->endpoint);
}

static void look_at_foreigners(struct api_call *call, struct doctor_report *report)
{
    struct node_foreigner foreigners[NODE_FOREIGNERS_MAX];
    size_t n = node_join_foreigners(api_node(call->api), foreigners);
    char store[33], cluster[33];
    for (size_t i = 0; i < n; i++) {
        replica_id_format(&foreigners[i].store, store);
        replica_id_format(&foreigners[i].cluster, cluster);
        doctor_say(report, "clusters", DOCTOR_WARNING,
                   "if this cluster is new and that one had the data, the first storage nodes have lost "
                   "their disks: see docs/guides/recovery.md, "
                   "\"When the first storage nodes have lost their disks\"; "
                   "otherwise restart that node with an empty --data directory",
                   "store %s at %s has this cluster's key, belongs to another cluster (%s), and is refused",
                   store, foreigners[i].endpoint, cluster);
    }
}

static void look_at_join(struct api_call *call, struct doctor_report *report)
{
    struct node_refusal refusals[NODE_REFUSALS_TOLD];
    size_t n = node_join_refusals(api_node(call->api), refusals, NODE_REFUSALS_TOLD);
    for (size_t i = 0; i < n; i++) {
        look_at_former(call, report, &refusals[i]);
        if (strstr(refusals[i].reason, "revoked") != NULL)
            doctor_say(report, "join", DOCTOR_WRONG, NODE_EXCLUSION_ADVICE, "%s refuses this node: %s",
                       refusals[i].endpoint, refusals[i].reason);
        else if (refusals[i].reason[0] != '\0')
            doctor_say(report, "join", DOCTOR_WRONG,
                       "if this node belongs to another cluster, copy its files out and restart it with an "
                       "empty --data directory; otherwise see docs/guides/access.md, \"Keys\"",
                       "%s refuses this node: %s", refusals[i].endpoint, refusals[i].reason);
        else
            doctor_say(
                report, "join", DOCTOR_WRONG,
                node_advice_is_managed()
                    ? NODE_ADVICE_SILENT_PEER
                    : "start that node, open its three ports in all firewalls, and give both nodes the same "
                      "key file",
                "%s has not answered: it is offline, is unreachable, or has another cluster key",
                refusals[i].endpoint);
    }
}

/* Whether all peers run the same version. */
static void look_at_members(struct api_call *call, struct doctor *doctor)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self, record;
    size_t cursor = 0, others = 0;
    gossip_member_self(member, &self);
    while (gossip_member_next(member, &cursor, &record)) {
        if (replica_id_equal(&record.store, &self.store) || !gossip_member_is_alive(member, &record.store))
            continue;
        others += strcmp(record.version, REMORA_VERSION) != 0;
    }
    size_t refused = 0;
    for (const struct gossip_outdated *one;
         refused < NODE_REFUSALS_TOLD && (one = gossip_member_outdated_at(member, refused)) != NULL;
         refused++)
        doctor_say(&doctor->report, "version", DOCTOR_WRONG, NODE_OUTDATED_ADVICE, NODE_OUTDATED_PROBLEM,
                   one->name, one->version);
    if (others > 0)
        doctor_say(&doctor->report, "version", DOCTOR_WARNING,
                   "upgrade the nodes one at a time; `remora cluster members` shows their versions",
                   "%zu %s another version than this one (" REMORA_VERSION ")", others,
                   replica_plural(others, "node runs", "nodes run"));
    else if (refused == 0)
        doctor_say(&doctor->report, "version", DOCTOR_WELL, "",
                   REMORA_VERSION ", the same as all other nodes");
}

static bool has_scope(const struct node_lineage *lineage, enum gossip_role role)
{
    bool is_scoped = false;
    for (size_t i = 0; i < lineage->n; i++)
        is_scoped = is_scoped || lineage->keys[i].is_scoped;
    return is_scoped && lineage->keys[lineage->n - 1].role == role;
}

/* Covers the members whose hello this node has seen.  */
static void look_at_isolation(struct api_call *call, struct doctor_report *report)
{
    struct node_roll roll;
    if (node_roll_init(&roll, api_node(call->api)) != 0)
        return;
    for (size_t i = 0; i < roll.n; i++)
        if (roll.members[i].is_alive && has_scope(&roll.members[i].peer.lineage, GOSSIP_ROLE_VOTER)) {
            char name[GOSSIP_NAME_MAX + 1];
            gossip_member_name(gossip_peer_member(api_peer(call)), &roll.members[i].store, name);
            doctor_say(report, "isolation", DOCTOR_WARNING,
                       "give it a credential with --role cache, or one without --volume",
                       "node %s has a storage node's credential with --volume, which does not isolate it "
                       "from other volumes",
                       name);
        }
    node_roll_close(&roll);
}

/* Where the data of a volume that requires encryption is unencrypted nevertheless. */
static void look_at_required_encryption(struct api_call *call, struct doctor_report *report)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    struct gossip_member_record self;
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (!gossip_scope_requires_encryption(volume))
            continue;
        const struct replica_volume *replica = gossip_peer_volume(api_peer(call), &volume->id);
        if ((self.features & GOSSIP_MEMBER_ENCRYPTED) == 0 && replica != NULL &&
            (replica_volume_state(replica)->ordered_seq > 0 ||
             gossip_partial_totals(api_peer(call), &volume->id).inodes > 0))
            doctor_say(
                report, "encryption", DOCTOR_WRONG,
                "see docs/guides/encryption.md, \"Encrypting an existing node\"",
                "this node is not encrypted, but has earlier data of volume %s, which requires encryption",
                volume->name);
        if (!volume->deleted && volume->bucket.address[0] != '\0' &&
            replica_id_is_zero(&volume->bucket.encryption.key))
            doctor_say(
                report, "encryption", DOCTOR_WARNING,
                "check that the server encrypts the bucket, or clone the volume into an encrypted bucket",
                "volume %s requires encrypted storage, but Remora does not encrypt its bucket", volume->name);
    }
}

static void look_at_group(struct api_call *call, struct doctor_report *report)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self, record;
    size_t cursor = 0, far = 0;
    if (gossip_group_size(member) == 0)
        return;
    gossip_member_self(member, &self);
    while (gossip_member_next(member, &cursor, &record))
        far += gossip_group_has(member, &record.store) && strcmp(record.zone, self.zone) != 0;
    if (gossip_group_size(member) == 1)
        doctor_say(report, "group", DOCTOR_WARNING,
                   "start the other members with the same --cache-group; `remora cluster members` shows each "
                   "node's group",
                   "this node is the only live member of cache group %s", self.group);
    else if (far > 0)
        doctor_say(report, "group", DOCTOR_WARNING,
                   "if traffic between zones is slow or costs money, give each zone its own --cache-group",
                   "%zu %s of cache group %s %s in another zone, so cached data crosses zones on each read",
                   far, replica_plural(far, "member", "members"), self.group,
                   replica_plural(far, "is", "are"));
    else
        doctor_say(report, "group", DOCTOR_WELL, "", "cache group %s has %zu live members", self.group,
                   gossip_group_size(member));
}

/* Versions that were lost in background commits, until an explicit commit has reported them. */
static void look_at_conflicts(struct api_call *call, struct doctor_report *report)
{
    struct node *node = api_node(call->api);
    struct replica_views *views = gossip_peer_views(api_peer(call));
    for (size_t i = 0; views != NULL && i < replica_view_table_count(views); i++) {
        const struct replica_view_options *options =
            &replica_view_info(replica_view_table_at(views, i))->options;
        const char *path = node_mounts_path(node_get_mounts(node), &options->id);
        struct replica_path first;
        size_t n = node_lost_unreported(node, &options->id, &first);
        if (n > 0)
            doctor_say(report, "conflicts", DOCTOR_WARNING,
                       "`remora log VOLUME --lost` or `remora log VOLUME PATH` lists the lost versions, and "
                       "`remora restore` brings one "
                       "back; the next `remora commit` there reports the paths and clears this warning",
                       "background commits of %s conflicted with another writer and lost a version at %zu "
                       "%s, first at %.*s",
                       path != NULL ? path : options->label, n, replica_plural(n, "path", "paths"),
                       (int)first.size, first.text);
    }
}

static void look_at_rewrites(struct api_call *call, struct doctor_report *report)
{
    struct node_mounts *mounts = node_get_mounts(api_node(call->api));
    char path[REPLICA_PATH_MAX + 1];
    struct node_mount_info mount;

    for (size_t cursor = 0; node_mounts_next(mounts, &cursor, &mount);) {
        const uint64_t ms = node_mounts_find_hold(mounts, &mount.view, path);
        if (ms < NODE_MOUNT_LONG_HOLD_MS || mount.options->manual)
            continue;

        doctor_say(
            report, "rewrites", DOCTOR_WARNING,
            "the file is committed once its program closes it or calls fsync; `remora commit DIR` publishes "
            "it as it is now",
            "%s/%s has been open for %llu s since it was created or truncated, so other nodes do not see "
            "its new data yet",
            mount.path, path, (unsigned long long)(ms / 1000));
    }
}

/* To an excluded node all others seem to be down, so its findings about them would mislead. */
static void look_at_peers(struct api_call *call, struct doctor *doctor)
{
    if (doctor->judged.health.counts[HEALTH_EXCLUDED] > 0)
        return;

    look_at_join(call, &doctor->report);
    look_at_foreigners(call, &doctor->report);
    look_at_members(call, doctor);
    look_at_isolation(call, &doctor->report);
    look_at_group(call, &doctor->report);
}

static void look_at_buckets(struct api_call *call)
{
    struct doctor *doctor = call->state;
    const size_t n = api_doctor_bucket_count(call);

    API_TASK (call) {
        doctor->findings_before_buckets = doctor->report.n;
        api_doctor_bucket_examine_keys(call, &doctor->report);
        doctor->erasure.report = &doctor->report;
        API_AWAIT(call, api_doctor_bucket_examine_erasure(call, &doctor->erasure));

        if (n > 0 && doctor->report.n == doctor->findings_before_buckets &&
            has_passed(&doctor->judged.health, "buckets"))
            doctor_say(&doctor->report, "buckets", DOCTOR_WELL, "",
                       "%zu %s a bucket, and there are no errors", n,
                       replica_plural(n, "volume has", "volumes have"));
    }
}

/* Returns whether the disk hangs. The checks of the machine would then hang too. */
static bool look_at_hung_disk(struct doctor *doctor)
{
    const unsigned stalled_s = doctor->network->self.status.disk_stalled_s;

    if (stalled_s > 0)
        doctor_say(&doctor->report, "disk", DOCTOR_WRONG, STALL_DISK_ADVICE,
                   "the disk of %s hangs: a write has not completed for %u s", doctor->config->data,
                   stalled_s);
    return stalled_s > 0;
}

/* What blocks */

static int run_doctor(struct api_call *call)
{
    struct doctor *doctor = call->state;
    doctor_machine(&doctor->report, doctor->config, true);
    return 0;
}

void api_doctor(struct api_call *call)
{
    struct doctor *doctor = api_call_state(call, sizeof *doctor, free_doctor);
    API_TASK (call) {
        doctor->config = node_get_config(api_node(call->api));
        doctor_report_init(&doctor->report);
        if (doctor_survey_new(api_node(call->api), &doctor->survey) != 0) {
            api_call_fail(call, REPLICA_E_NOMEM, NULL);
            return;
        }
        while ((doctor->network = doctor_survey_poll(doctor->survey)) == NULL) {
            api_call_step(call);
            API_AWAIT(call, api_task_sleep(call, DOCTOR_SURVEY_POLL_MS));
        }

        api_health_init(call, &doctor->judged);
        API_AWAIT(call, api_health_ask_archivers(call, &doctor->judged));
        health_judge(&doctor->judged.health);

        /* A fault of the network comes first, because it can cause the problems. */
        const bool is_parted = doctor_network_diagnose(doctor->network, &doctor->report);
        list_problems(&doctor->judged.health, is_parted, &doctor->report);
        list_passed_checks(call, &doctor->judged.health, &doctor->report);

        look_at_peers(call, doctor);
        look_at_required_encryption(call, &doctor->report);
        look_at_conflicts(call, &doctor->report);
        look_at_rewrites(call, &doctor->report);
        node_overview_load_diagnose(node_get_overview(api_node(call->api)), &doctor->report);
        api_doctor_clocks_diagnose(call, &doctor->report);
        api_doctor_throughput_diagnose(call, &doctor->report);
        if (api_origin_trust_is_used(call) && node_roll_init(&doctor->roll, api_node(call->api)) == 0) {
            while (node_roll_continue(&doctor->roll))
                API_AWAIT(call, api_task_sleep(call, NODE_ROLL_POLL_MS));
            api_origin_trust_diagnose(call, &doctor->roll, &doctor->report);
        }
        API_AWAIT(call, api_task_call(call, look_at_buckets));
        if (!look_at_hung_disk(doctor))
            API_AWAIT(call, api_job(call, run_doctor));
        api_pack_list(&call->result, "findings");
        replica_buffer_append(api_pack_values(&call->result, doctor->report.n), doctor->report.items.data,
                              doctor->report.items.size);
        api_pack_end(&call->result);
        api_call_reply(call);
    }
}
