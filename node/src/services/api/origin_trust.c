/* Which members can read and supply the data of origin volumes, and what `doctor` says about these volumes. */
#include "services/api/volume_origin.h"

#include "gossip/scope.h"
#include "replica/plural.h"
#include "services/api/api_internal.h"
#include "services/api/doctor_origin.h"

#include <stdio.h>
#include <string.h>

#define NAMES_MAX    8 /* nodes that one finding names */
#define FINDINGS_MAX 16

struct nodes {
    size_t n;
    char names[NAMES_MAX * (GOSSIP_NAME_MAX + 2) + sizeof ", ..."];
};

/* The member's lineage must be known. */
static struct gossip_principal principal_of(const struct node_roll_member *member)
{
    const struct node_lineage *lineage = &member->peer.lineage;
    const struct node_key_info *key = &lineage->keys[lineage->n - 1];
    struct gossip_principal principal = {.store = member->store,
                                         .role = key->role,
                                         .every_volume = !key->is_scoped,
                                         .is_encrypted = true,
                                         .volumes_n = key->volumes_n};
    memcpy(principal.volumes, key->volumes, sizeof principal.volumes);
    for (size_t i = lineage->n; i-- > 0 && lineage->keys[i].is_scoped;)
        principal.tenant = lineage->keys[i].id;
    return principal;
}

int api_origin_trust_check(struct api_call *call, const struct replica_id *credential)
{
    struct replica_id tenant = *credential;
    struct node_roll roll;
    if (node_roll_init(&roll, api_node(call->api)) != 0)
        return api_call_fail(call, REPLICA_E_NOMEM, NULL);
    (void)node_roll_continue(&roll);
    for (size_t i = 0; i < roll.n; i++)
        if (node_lineage_find(&roll.members[i].peer.lineage, credential) != NULL)
            tenant = principal_of(&roll.members[i]).tenant;
    node_roll_close(&roll);
    if (replica_id_equal(&tenant, credential))
        return 0;
    return api_call_fail(call, REPLICA_E_REFUSED,
                         "only the first scoped credential of a chain can be trusted, which includes all "
                         "that derive from it; `remora key list` shows the issuers");
}

bool api_origin_trust_is_used(const struct api_call *call)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    for (size_t i = 0; i < gossip_control_volumes(control); i++)
        if (gossip_origin_is(gossip_control_volume_at(control, i)) &&
            !gossip_control_volume_at(control, i)->deleted)
            return true;
    return false;
}

static void add_node(const struct api_call *call, struct nodes *nodes, const struct replica_id *store)
{
    char name[GOSSIP_NAME_MAX + 1];
    gossip_member_name(gossip_peer_member(api_peer(call)), store, name);
    if (nodes->n <= NAMES_MAX)
        sprintf(nodes->names + strlen(nodes->names), "%s%s", nodes->n > 0 ? ", " : "",
                nodes->n < NAMES_MAX ? name : "...");
    nodes->n++;
}

static void diagnose_suppliers(const struct api_call *call, const struct node_roll *roll,
                               const struct gossip_volume *volume, struct doctor_report *report)
{
    char id[2 * REPLICA_ID_SIZE + 1] = "", advice[256];
    struct nodes untrusted = {0};
    for (size_t i = 0; i < roll->n; i++) {
        if (!roll->members[i].is_alive || roll->members[i].peer.lineage.n == 0)
            continue;
        const struct gossip_principal principal = principal_of(&roll->members[i]);
        if (gossip_scope_allows(&principal, volume, false) && !gossip_origin_trusts(volume, &principal)) {
            add_node(call, &untrusted, &principal.store);
            replica_id_format(&principal.tenant, id);
        }
    }
    snprintf(advice, sizeof advice,
             "if the credential's owner would not forge data, run `remora volume set %s --trust %s`; "
             "otherwise use `remora import`",
             volume->name, id);
    if (untrusted.n > 0)
        doctor_say(report, "origins", DOCTOR_WARNING, advice,
                   "volume %s has no fan-out through %zu %s whose scoped credential is not trusted: %s",
                   volume->name, untrusted.n, replica_plural(untrusted.n, "node", "nodes"), untrusted.names);
}

/* Only a voter knows of failures, and is sure to have the marker. */
static void diagnose_listing(const struct api_call *call, const struct gossip_volume *volume,
                             struct doctor_report *report)
{
    const struct replica_volume *replica = gossip_peer_volume(api_peer(call), &volume->id);
    const char *failure = gossip_refresh_failure(&call->api->refresh, &volume->id);
    struct replica_origin_listing listing = {0};
    struct gossip_member_record self;
    char advice[256];
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    if (replica == NULL || !gossip_configuration_is_voter(&volume->configuration, &self.store))
        return;
    (void)replica_origin_listing(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                 &listing);
    snprintf(advice, sizeof advice, "run `remora refresh %s`, or delete the volume if its URL is wrong",
             volume->name);
    if (failure != NULL)
        doctor_say(report, "origins", DOCTOR_WARNING, advice, "the last listing of volume %s failed: %s",
                   volume->name, failure);
    else if (listing.stamp.hlc == 0)
        doctor_say(report, "origins", DOCTOR_WARNING, advice, "volume %s has no listing yet", volume->name);
}

void api_origin_trust_diagnose(struct api_call *call, const struct node_roll *roll,
                               struct doctor_report *report)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    const size_t before = report->n;
    for (size_t i = 0; i < gossip_control_volumes(control) && report->n - before < FINDINGS_MAX; i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (volume->origin.url[0] != '\0' && !volume->deleted) {
            diagnose_listing(call, volume, report);
            api_doctor_origin_examine(call, volume, report);
            diagnose_suppliers(call, roll, volume, report);
        }
    }
    if (report->n == before)
        doctor_say(report, "origins", DOCTOR_WELL, "",
                   "all readers of volumes with an origin may supply each other");
    api_doctor_origin_note_relays(call, report);
    api_doctor_origin_note_wide(call, report);
}
