#include "services/purge/survey.h"

#include "backends/store/wipe.h"
#include "daemon/shell/node_service.h"
#include "gossip/bucket_wipe.h"
#include "gossip/scope.h"
#include "replica/purge.h"

#include <stdio.h>
#include <stdlib.h>

#define OFFLINE_MAX 1024 /* in one report. The rest is left out, since one keeps the purge incomplete. */

enum { SURVEY_ASK = 1, SURVEY_REPORT = 2 };

static struct node_survey_report own_report(struct node *node, const struct replica_id *volume)
{
    const struct gossip_peer *peer = node_get_peer(node);
    const struct replica_volume *replica = gossip_peer_volume(peer, volume);
    struct node_survey_report report = {.progress = gossip_purge_progress(peer, volume)};
    const char *reason = NULL;
    if (replica == NULL)
        return report;
    report.digest = replica_purge_state(replica)->digest;
    report.copies_n = replica_purge_state(replica)->copies_n;
    report.store.has_failed = node_purge_has_failed(node);
    report.store.has_quarantine = store_wipe_has_quarantine(node_get_store(node));
    report.is_bucket_clean = gossip_peer_bucket_is_wiped(peer, volume, &reason);
    snprintf(report.bucket_reason, sizeof report.bucket_reason, "%s", reason == NULL ? "" : reason);
    return report;
}

static int compare_survey_members(const void *a, const void *b)
{
    return replica_id_compare(&((const struct node_survey_member *)a)->store,
                              &((const struct node_survey_member *)b)->store);
}

/* Membership forgets the dead after a day, but a voter is listed for as long as it has its seat. */
static int list_members(struct node_survey *survey, const struct gossip_member *membership,
                        const struct gossip_seats *seats)
{
    struct gossip_member_record record;
    survey->members = calloc(gossip_member_count(membership) + seats->n, sizeof *survey->members);
    if (survey->members == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < seats->n; i++)
        survey->members[survey->n++] =
            (struct node_survey_member){.store = seats->stores[i], .is_voter = true};
    for (size_t cursor = 0; gossip_member_next(membership, &cursor, &record);)
        if (gossip_seats_index(seats, &record.store) < 0)
            survey->members[survey->n++].store = record.store;
    qsort(survey->members, survey->n, sizeof *survey->members, compare_survey_members);
    return 0;
}

static void ask_member(struct node_survey *survey, struct node_survey_member *member,
                       const struct replica_id *volume, const struct replica_buffer *question)
{
    const struct gossip_peer *peer = node_get_peer(survey->node);
    const struct gossip_member *membership = gossip_peer_member(peer);
    struct gossip_member_record record;
    gossip_member_self(membership, &record);
    if (replica_id_equal(&member->store, &record.store)) {
        member->reach = NODE_SURVEY_ANSWERED;
        member->report = own_report(survey->node, volume);
    } else if (!gossip_member_is_alive(membership, &member->store) ||
               !gossip_member_find(membership, &member->store, &record)) {
        member->reach = NODE_SURVEY_OFFLINE;
    } else if ((record.features & GOSSIP_FEATURE_SAFEGUARDS) == 0) {
        member->reach = NODE_SURVEY_OLDER;
    } else {
        survey->silent_n++;
        node_wire_tell(survey->node, &member->store, NODE_MODULE_PURGE, SURVEY_ASK, question);
    }
}

static struct node_survey **running_surveys(struct node *node)
{
    struct node_surveys *surveys = node_service_find(node, &NODE_SURVEY_SERVICE);
    return &surveys->running;
}

int node_survey_start(struct node_survey *survey, struct node *node, const struct gossip_volume *volume,
                      const struct replica_id *id)
{
    struct replica_buffer question;
    struct gossip_seats seats;
    *survey = (struct node_survey){.node = node, .next = *running_surveys(node), .id = *id};
    *running_surveys(node) = survey;
    gossip_configuration_seats(&volume->configuration, &seats);
    if (list_members(survey, gossip_peer_member(node_get_peer(node)), &seats) != 0)
        return REPLICA_E_NOMEM;
    replica_buffer_init(&question);
    replica_pack_array(&question, 2);
    replica_pack_id(&question, id);
    replica_pack_id(&question, &volume->id);
    for (size_t i = 0; i < survey->n; i++)
        ask_member(survey, &survey->members[i], &volume->id, &question);
    replica_buffer_close(&question);
    return 0;
}

void node_survey_close(struct node_survey *survey)
{
    struct node_survey **at;
    if (survey->node == NULL)
        return;
    for (at = running_surveys(survey->node); *at != survey;)
        at = &(*at)->next;
    *at = survey->next;
    free(survey->members);
}

/* A node whose credential excludes the volume does not know its name, and still has to say that it has no replica. */
static bool may_ask(const struct gossip_peer *peer, const struct gossip_principal *from,
                    const struct replica_id *id)
{
    const struct gossip_volume *volume = gossip_control_volume(gossip_peer_control(peer), id);
    return gossip_peer_volume(peer, id) == NULL ||
           (volume != NULL && gossip_scope_allows(from, volume, false));
}

static void pack_offline(const struct gossip_peer *peer, const struct replica_id *volume,
                         struct replica_buffer *out)
{
    const struct gossip_member *membership = gossip_peer_member(peer);
    struct replica_id stores[OFFLINE_MAX];
    struct gossip_member_record record;
    size_t n = 0;
    gossip_member_self(membership, &record);
    if (gossip_control_has_seat(gossip_peer_control(peer), volume, &record.store))
        for (size_t cursor = 0; n < OFFLINE_MAX && gossip_member_next(membership, &cursor, &record);)
            if (!gossip_member_is_alive(membership, &record.store))
                stores[n++] = record.store;
    replica_pack_array(out, n);
    for (size_t i = 0; i < n; i++)
        replica_pack_id(out, &stores[i]);
}

static void answer_survey(struct node *node, const struct gossip_principal *from, const struct replica_id *id,
                          struct replica_pack_reader *reader)
{
    struct node_survey_report report;
    struct replica_buffer answer;
    struct replica_id volume;
    if (replica_pack_read_id(reader, &volume) != 0 || !may_ask(node_get_peer(node), from, &volume))
        return;
    report = own_report(node, &volume);
    replica_buffer_init(&answer);
    replica_pack_array(&answer, 9);
    replica_pack_id(&answer, id);
    replica_pack_uint(&answer, report.progress);
    replica_pack_id(&answer, &report.digest);
    replica_pack_uint(&answer, report.copies_n);
    replica_pack_bool(&answer, report.is_bucket_clean);
    replica_pack_cstr(&answer, report.bucket_reason);
    replica_pack_bool(&answer, report.store.has_failed);
    replica_pack_bool(&answer, report.store.has_quarantine);
    pack_offline(node_get_peer(node), &volume, &answer);
    node_wire_tell(node, &from->store, NODE_MODULE_PURGE, SURVEY_REPORT, &answer);
    replica_buffer_close(&answer);
}

bool node_survey_read_report(struct replica_pack_reader *reader, struct node_survey_report *ret_report)
{
    struct node_survey_report report = {.copies_n = 0};
    struct replica_path reason;
    uint64_t progress;
    replica_pack_read_uint(reader, UINT64_MAX, &progress);
    replica_pack_read_id(reader, &report.digest);
    replica_pack_read_uint(reader, UINT64_MAX, &report.copies_n);
    replica_pack_read_bool(reader, &report.is_bucket_clean);
    replica_pack_read_str(reader, NODE_SURVEY_REASON_MAX, &reason.text, &reason.size);
    replica_pack_read_bool(reader, &report.store.has_failed);
    replica_pack_read_bool(reader, &report.store.has_quarantine);
    if (reader->failed)
        return false;
    report.progress =
        progress <= GOSSIP_PURGE_WIPING ? (enum gossip_purge_progress)progress : GOSSIP_PURGE_ERASING;
    memcpy(report.bucket_reason, reason.text, reason.size);
    *ret_report = report;
    return true;
}

/* Membership tells a node nothing about the members that departed before its start, so the voters do. */
static bool add_offline(struct node_survey *survey, struct replica_pack_reader *reader)
{
    struct node_survey_member *members, added = {.reach = NODE_SURVEY_OFFLINE};
    const size_t sorted_n = survey->n;
    size_t n;
    if (replica_pack_read_array(reader, OFFLINE_MAX, &n) != 0 ||
        (members = realloc(survey->members, (sorted_n + n) * sizeof added)) == NULL)
        return false;
    survey->members = members;
    for (; n > 0 && replica_pack_read_id(reader, &added.store) == 0; n--)
        if (bsearch(&added, members, sorted_n, sizeof added, compare_survey_members) == NULL)
            members[survey->n++] = added;
    if (reader->failed)
        survey->n = sorted_n;
    qsort(members, survey->n, sizeof added, compare_survey_members);
    return !reader->failed;
}

static struct node_survey_member *find_survey_member(const struct node_survey *survey,
                                                     const struct replica_id *store)
{
    const struct node_survey_member key = {.store = *store};
    return bsearch(&key, survey->members, survey->n, sizeof key, compare_survey_members);
}

static void take_report(struct node_survey *survey, const struct replica_id *from,
                        struct replica_pack_reader *reader)
{
    struct node_survey_member *member = find_survey_member(survey, from);
    if (member == NULL || member->reach != NODE_SURVEY_SILENT ||
        !node_survey_read_report(reader, &member->report) ||
        (member->is_voter && !add_offline(survey, reader)))
        return;
    find_survey_member(survey, from)->reach = NODE_SURVEY_ANSWERED; /* add_offline moves the members. */
    survey->silent_n--;
}

void node_survey_receive(struct node *node, const struct gossip_message *message)
{
    struct replica_pack_reader reader;
    struct replica_id id;
    size_t n;
    replica_pack_reader_init(&reader, message->payload, message->size);
    replica_pack_read_array(&reader, SIZE_MAX, &n);
    if (replica_pack_read_id(&reader, &id) != 0 || message->from->role == GOSSIP_ROLE_CLIENT)
        return;
    if (message->type == SURVEY_ASK)
        answer_survey(node, message->from, &id, &reader);
    for (struct node_survey *survey = *running_surveys(node); survey != NULL; survey = survey->next)
        if (message->type == SURVEY_REPORT && replica_id_equal(&survey->id, &id))
            take_report(survey, &message->from->store, &reader);
}

static void on_receive(void *self, const struct gossip_message *message)
{
    const struct node_surveys *surveys = self;
    node_survey_receive(surveys->node, message);
}

const struct node_service NODE_SURVEY_SERVICE = {.module = NODE_MODULE_PURGE, .receive = on_receive};
