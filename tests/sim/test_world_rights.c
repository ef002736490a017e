/* What a credential allows, message by message; test_world_rights_quorum.c has commits and file data. docs/internals/protocol.md, "What a credential allows",
 * has the same table. The transport ends the links of an expired credential: tests/unit/node/backends/test_node_transport_hostile.c. */
#include "rights_support.h"

#include "cluster/control/control.h"
#include "peer/peer.h"
#include "retention/holdings.h"
#include "volume/replication/image.h"

#define SURVEY ((enum gossip_module)GOSSIP_MODULE_SURVEY)

static void make_ping(const struct rights *rights, const struct gossip_principal *from,
                      struct replica_buffer *out)
{
    struct replica_buffer about;
    (void)rights;
    replica_buffer_init(&about);
    replica_pack_array(&about, 9);
    replica_pack_uint(&about, 0); /* generation */
    replica_pack_uint(&about, 0); /* roles */
    replica_pack_cstr(&about, "name");
    replica_pack_cstr(&about, "zone");
    replica_pack_cstr(&about, "tcp://10.9.9.9:7000");
    replica_pack_cstr(&about, "1");
    replica_pack_cstr(&about, ""); /* cache group */
    replica_pack_uint(&about, 0);  /* its weight there */
    replica_pack_uint(&about, GOSSIP_REQUIRED_FEATURES);
    replica_pack_array(out, 6);
    replica_pack_array(out, 6);
    replica_pack_id(out, &from->store);
    replica_pack_bin(out, about.data, about.size);
    replica_buffer_close(&about);
    for (size_t i = 0; i < 3; i++) /* incarnation, alive, capacity */
        replica_pack_uint(out, 0);
    replica_pack_array(out, 0);
    replica_pack_uint(out, 1);
    replica_pack_id(out, &from->store);
    replica_pack_bool(out, false);
    replica_pack_bin(out, "", 0);
    replica_pack_array(out, 0);
}

static void control_head(const struct rights *rights, struct replica_buffer *out, size_t fields)
{
    struct replica_id cluster = gossip_control_cluster(gossip_peer_control(world_peer(rights->world, 0)));
    replica_pack_array(out, fields + 1);
    replica_pack_id(out, &cluster);
}

static void make_control_pull(const struct rights *rights, const struct gossip_principal *from,
                              struct replica_buffer *out)
{
    struct replica_id nobody = {{0}};
    (void)from;
    control_head(rights, out, 3);
    replica_pack_uint(out, 0);
    replica_pack_uint(out, 0);
    replica_pack_id(out, &nobody);
}

static void make_who(const struct rights *rights, const struct gossip_principal *from,
                     struct replica_buffer *out)
{
    (void)from;
    control_head(rights, out, 0);
}

static void make_fresh(const struct rights *rights, const struct gossip_principal *from,
                       struct replica_buffer *out)
{
    struct replica_id nobody = {{0}};
    (void)from;
    control_head(rights, out, 2);
    replica_pack_uint(out, 3);
    replica_pack_id(out, &nobody);
}

static void make_append(const struct rights *rights, const struct gossip_principal *from,
                        struct replica_buffer *out)
{
    (void)from;
    control_head(rights, out, 6);
    replica_pack_uint(out, 1000); /* a term that would depose the leader */
    for (size_t i = 0; i < 3; i++)
        replica_pack_uint(out, 0);
    replica_pack_array(out, 0);
    replica_pack_uint(out, 0);
}

static void pack_proposal(const struct rights *rights, enum control_kind kind, const char *name,
                          const char *new_name, struct replica_buffer *out)
{
    static uint8_t number;
    struct control_proposal proposal = {.kind = kind, .voters_wanted = 3, .if_missing = true};
    memset(proposal.id.bytes, ++number, sizeof proposal.id.bytes);
    strcpy(proposal.name, name);
    strcpy(proposal.new_name, new_name);
    control_head(rights, out, 1);
    REPLICA_ENCODE(out, control_record_code_proposal, &proposal);
}

static void make_look_up(const struct rights *rights, const struct gossip_principal *from,
                         struct replica_buffer *out)
{
    (void)from;
    pack_proposal(rights, CONTROL_LOOKUP, VOLUME, "", out);
}

static void make_create(const struct rights *rights, const struct gossip_principal *from,
                        struct replica_buffer *out)
{
    (void)from;
    pack_proposal(rights, CONTROL_CREATE, VOLUME, "", out);
}

static void make_rename(const struct rights *rights, const struct gossip_principal *from,
                        struct replica_buffer *out)
{
    (void)from;
    pack_proposal(rights, CONTROL_RENAME, VOLUME, ANOTHER, out);
}

static void make_outcome(const struct rights *rights, const struct gossip_principal *from,
                         struct replica_buffer *out)
{
    struct control_outcome outcome = {.index = 1};
    control_head(rights, out, 1);
    outcome.id = from->store;
    REPLICA_ENCODE(out, control_record_code_outcome, &outcome);
}

/* As one that has nothing, so that the receiver has something to tell. */
static void make_digest(const struct rights *rights, const struct gossip_principal *from,
                        struct replica_buffer *out)
{
    const struct replica_vector nothing = {.n = 0};
    (void)from;
    replica_pack_array(out, 2);
    replica_pack_bool(out, false);
    replica_pack_array(out, 3);
    replica_pack_id(out, &rights->three.volume);
    replica_vector_pack(out, &nothing);
    replica_vector_pack(out, &nothing);
}

static void make_pull(const struct rights *rights, const struct gossip_principal *from,
                      struct replica_buffer *out)
{
    const struct replica_vector nothing = {.n = 0};
    (void)from;
    replica_pack_array(out, 3);
    replica_pack_id(out, &rights->three.volume);
    replica_vector_pack(out, &nothing);
    replica_pack_bool(out, true);
}

static void make_views_ask(const struct rights *rights, const struct gossip_principal *from,
                           struct replica_buffer *out)
{
    (void)rights;
    (void)from;
    replica_pack_array(out, 2);
    replica_pack_uint(out, 1 /* round */);
    replica_pack_bool(out, false);
}

static void make_views(const struct rights *rights, const struct gossip_principal *from,
                       struct replica_buffer *out)
{
    (void)from;
    replica_pack_array(out, 2);
    replica_pack_uint(out, 1 /* round */);
    replica_pack_array(out, 3);
    replica_pack_id(out, &rights->three.volume);
    replica_pack_uint(out, REPLICA_SHOWN_SINCE);
    replica_vector_pack(out, &(struct replica_vector){.n = 0});
}

static void pack_history_ask(const struct rights *rights, bool frees, struct replica_buffer *out)
{
    replica_pack_array(out, 4);
    replica_pack_id(out, &rights->three.volume);
    replica_pack_uint(out, 1 /* round */);
    replica_pack_bool(out, frees);
    replica_vector_pack(out, &(struct replica_vector){.n = 0});
}

static void make_horizon_ask(const struct rights *rights, const struct gossip_principal *from,
                             struct replica_buffer *out)
{
    (void)from;
    pack_history_ask(rights, false, out);
}

static void make_free_ask(const struct rights *rights, const struct gossip_principal *from,
                          struct replica_buffer *out)
{
    (void)from;
    pack_history_ask(rights, true, out);
}

static void make_history(const struct rights *rights, const struct gossip_principal *from,
                         struct replica_buffer *out)
{
    (void)from;
    replica_pack_array(out, 8);
    replica_pack_id(out, &rights->three.volume);
    replica_pack_uint(out, 1 /* round */);
    replica_pack_bool(out, true);
    for (int i = 0; i < 4; i++)
        replica_pack_uint(out, 0);
    REPLICA_ENCODE(out, gossip_space_code_holders, &(struct gossip_space_holders){.lost_bytes = 0});
}

static void make_lease(const struct rights *rights, const struct gossip_principal *from,
                       struct replica_buffer *out)
{
    const struct lease_list list = {.volume = rights->three.volume, .id = 1, .version = 1};
    (void)from;
    REPLICA_ENCODE(out, leased_wire_list, &list);
}

static void make_handover_ask(const struct rights *rights, const struct gossip_principal *from,
                              struct replica_buffer *out)
{
    const struct handover_question question = {.round = 1, .after.volume = rights->three.volume};
    (void)from;
    REPLICA_ENCODE(out, leased_wire_handover_question, &question);
}

static void make_leased(const struct rights *rights, const struct gossip_principal *from,
                        struct replica_buffer *out)
{
    (void)rights, (void)from;
    REPLICA_ENCODE(out, leased_wire_answer, &(struct lease_answer){.id = 1});
}

static void make_handover(const struct rights *rights, const struct gossip_principal *from,
                          struct replica_buffer *out)
{
    (void)rights, (void)from;
    REPLICA_ENCODE(out, leased_wire_handover_answer, &(struct handover_answer){.round = 1});
}

/* VIEWERS_ASK, and the question of a survey */
static void make_volume_question(const struct rights *rights, const struct gossip_principal *from,
                                 struct replica_buffer *out)
{
    replica_pack_array(out, 2);
    replica_pack_id(out, &from->store /* any id */);
    replica_pack_id(out, &rights->three.volume);
}

/* VIEWERS and FORGOTTEN */
static void make_empty_answer(const struct rights *rights, const struct gossip_principal *from,
                              struct replica_buffer *out)
{
    (void)rights;
    replica_pack_array(out, 2);
    replica_pack_id(out, &from->store /* any id */);
    replica_pack_array(out, 0);
}

static void make_report(const struct rights *rights, const struct gossip_principal *from,
                        struct replica_buffer *out)
{
    (void)rights;
    REPLICA_ENCODE(out, gossip_survey_code_answer, &(struct gossip_survey_answer){.id = from->store});
}

static void make_readers_record(const struct rights *rights, const struct gossip_principal *from,
                                struct replica_buffer *out)
{
    (void)from;
    test_rights_pack_head(out, rights, 4);
    replica_pack_array(out, 0);
}

static void make_readers_list(const struct rights *rights, const struct gossip_principal *from,
                              struct replica_buffer *out)
{
    const struct gossip_volume *entry = test_rights_entry(rights);
    replica_pack_array(out, 5);
    replica_pack_id(out, &from->store /* any id */);
    replica_pack_id(out, &entry->id);
    replica_pack_uint(out, entry->configuration.epoch);
    replica_pack_uint(out, entry->configuration.phase);
    replica_pack_id(out, &(struct replica_id){{0}});
}

static void make_readers_page(const struct rights *rights, const struct gossip_principal *from,
                              struct replica_buffer *out)
{
    (void)rights;
    replica_pack_array(out, 4);
    for (int i = 0; i < 3; i++)
        replica_pack_id(out, &from->store /* any id */);
    replica_pack_array(out, 0);
}

static void make_forget(const struct rights *rights, const struct gossip_principal *from,
                        struct replica_buffer *out)
{
    (void)rights;
    replica_pack_array(out, 4);
    replica_pack_id(out, &from->store /* any id */);
    replica_pack_bool(out, false);
    replica_pack_uint(out, 0);
    replica_pack_array(out, 0);
}

static void make_break_ask(const struct rights *rights, const struct gossip_principal *from,
                           struct replica_buffer *out)
{
    (void)from;
    replica_pack_array(out, 5);
    replica_pack_id(out, &rights->three.volume);
    replica_pack_uint(out, 1 /* round */);
    replica_pack_bool(out, false);
    replica_vector_pack(out, &(struct replica_vector){.n = 0});
    replica_pack_cstr(out, "server");
}

static void make_deltas(const struct rights *rights, const struct gossip_principal *from,
                        struct replica_buffer *out)
{
    const struct replica_vector nothing = {.n = 0};
    (void)from;
    replica_pack_array(out, 4);
    replica_pack_id(out, &rights->three.volume);
    replica_vector_pack(out, &nothing);
    replica_pack_bool(out, false);
    replica_pack_array(out, 0);
}

static void make_image_offer(const struct rights *rights, const struct gossip_principal *from,
                             struct replica_buffer *out)
{
    struct replica_image image;
    (void)from;
    replica_image_give_description(world_volume(rights->world, 0, &rights->three.volume), &image);
    replica_pack_array(out, 2);
    replica_pack_id(out, &rights->three.volume);
    replica_image_pack(out, &image);
}

static void make_image_pull(const struct rights *rights, const struct gossip_principal *from,
                            struct replica_buffer *out)
{
    (void)from;
    replica_pack_array(out, 4);
    replica_pack_id(out, &rights->three.volume);
    replica_pack_uint(out, 1);
    replica_pack_bin(out, "", 0);
    replica_pack_uint(out, 0);
}

static const struct row ROWS[] = {
    {"member ping", GOSSIP_MODULE_MEMBER, 1, make_ping, "xaaaaa"},
    {"registry pull", GOSSIP_MODULE_CONTROL, CONTROL_PULL, make_control_pull, "xaaaaa"},
    {"who leads", GOSSIP_MODULE_CONTROL, CONTROL_WHO, make_who, "xaaaaa"},
    {"look up", GOSSIP_MODULE_CONTROL, CONTROL_PROPOSE, make_look_up, "xtttdt"},
    {"create", GOSSIP_MODULE_CONTROL, CONTROL_PROPOSE, make_create, "xttddt"},
    {"rename to another", GOSSIP_MODULE_CONTROL, CONTROL_PROPOSE, make_rename, "xtdddt"},
    {"fresh", GOSSIP_MODULE_CONTROL, CONTROL_FRESH, make_fresh, "xxxxxt"},
    {"append", GOSSIP_MODULE_CONTROL, CONTROL_APPEND, make_append, "xxxxxx"},
    {"outcome", GOSSIP_MODULE_CONTROL, CONTROL_OUTCOME, make_outcome, "xxxxxx"},
    {"digest", GOSSIP_MODULE_REPLICATION, SYNC_DIGEST, make_digest, "xaaata"},
    {"pull", GOSSIP_MODULE_REPLICATION, SYNC_PULL, make_pull, "xaaaxa"},
    {"deltas", GOSSIP_MODULE_REPLICATION, SYNC_DELTAS, make_deltas, "xxxxxx"},
    {"push", GOSSIP_MODULE_REPLICATION, SYNC_PUSH, make_deltas, "xxxxxx"},
    {"image offer", GOSSIP_MODULE_REPLICATION, MESSAGE_IMAGE_OFFER, make_image_offer, "xxxxxx"},
    {"image pull", GOSSIP_MODULE_REPLICATION, MESSAGE_IMAGE_PULL, make_image_pull, "xaaaxa"},
    {"views ask", GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWS_ASK, make_views_ask, "xxxxxa"},
    {"views", GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWS, make_views, "xttttt"},
    {"horizon ask", GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY_ASK, make_horizon_ask, "xaaaxa"},
    {"free ask", GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY_ASK, make_free_ask, "xttxxa"},
    {"history", GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY, make_history, "xxxxxx"},
    {"break ask", GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY_ASK, make_break_ask, "xaaxxa"},
    {"lease", GOSSIP_MODULE_REPLICATION, MESSAGE_LEASE, make_lease, "xaaata"},
    {"handover ask", GOSSIP_MODULE_REPLICATION, MESSAGE_HANDOVER_ASK, make_handover_ask, "xxxxxt"},
    {"leased", GOSSIP_MODULE_REPLICATION, MESSAGE_LEASED, make_leased, "xxxxxt"},
    {"handover", GOSSIP_MODULE_REPLICATION, MESSAGE_HANDOVER, make_handover, "xxxxxt"},
    {"viewers ask", GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWERS_ASK, make_volume_question, "xxxxxa"},
    {"viewers", GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWERS, make_empty_answer, "xttttt"},
    {"survey ask", SURVEY, GOSSIP_SURVEY_ASK, make_volume_question, "xaaata"},
    {"survey report", SURVEY, GOSSIP_SURVEY_REPORT, make_report, "xttttt"},
    {"record", SURVEY, GOSSIP_READERS_RECORD, make_readers_record, "xxxxxt"},
    {"recorded", SURVEY, GOSSIP_READERS_RECORDED, make_readers_record, "xxxxxt"},
    {"list readers", SURVEY, GOSSIP_READERS_LIST, make_readers_list, "xaaata"},
    {"page of readers", SURVEY, GOSSIP_READERS_PAGE, make_readers_page, "xxxxxt"},
    {"forget", SURVEY, GOSSIP_READERS_FORGET, make_forget, "xxxxxa"},
    {"forgotten", SURVEY, GOSSIP_READERS_FORGOTTEN, make_empty_answer, "xxxxxt"},
};

static void a_credential_allows_what_the_table_says(void **state)
{
    (void)state;
    test_rights_check(ROWS, sizeof ROWS / sizeof ROWS[0]);
}

/* A store that votes, under a credential that may not vote any more: what it says of the volume, as a voter,
 * is not believed. */
static void a_voters_word_needs_a_voters_credential(void **state)
{
    static const struct row WORDS[] = {
        {"deltas", GOSSIP_MODULE_REPLICATION, SYNC_DELTAS, make_deltas, NULL},
        {"image offer", GOSSIP_MODULE_REPLICATION, MESSAGE_IMAGE_OFFER, make_image_offer, NULL},
    };
    struct gossip_principal from = test_rights_principal(GOSSIP_ROLE_CACHE, NULL, false);
    struct rights rights;
    (void)state;
    test_rights_begin(&rights, NULL);
    rights.leader = 0;
    from.store = world_store(rights.world, 1);
    for (size_t i = 0; i < sizeof WORDS / sizeof WORDS[0]; i++)
        assert_int_equal(test_rights_ask(&rights, &WORDS[i], &from), 'x');
    from.role = GOSSIP_ROLE_VOTER;
    for (size_t i = 0; i < sizeof WORDS / sizeof WORDS[0]; i++)
        assert_int_not_equal(test_rights_ask(&rights, &WORDS[i], &from), 'x');
    test_converge(rights.world, 60000);
    test_three_end(&rights.three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_credential_allows_what_the_table_says),
        cmocka_unit_test(a_voters_word_needs_a_voters_credential),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
