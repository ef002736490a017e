/* remora invite. The command signs the token itself, so only a user who can read a key can invite. */
#include "backends/credential/invitation.h"
#include "tools/cli/background/commands.h"
#include "tools/cli/background/expose.h"
#include "tools/cli/background/invite_volumes.h"
#include "tools/cli/background/network.h"
#include "tools/cli/background/process.h"
#include "tools/cli/background/service.h"
#include "tools/cli/background/tokens.h"
#include "tools/cli/cluster/key.h"

#include <assert.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

/* A node that has just restarted learns its peers again within a few round trips. */
#define MEMBERS_MS      3000
#define MEMBERS_POLL_MS 50

struct invite {
    struct cli *cli;
    struct cli_value *info; /* node.info */

    struct node_keygen_options wanted;
    const char *volumes[CLI_GIVEN_MAX];
    char name[NODE_CREDENTIAL_NAME_MAX + 1];
    char issuer[2 * PATH_MAX];

    struct node_invitation invitation;
    struct replica_buffer token, receipt;
};

/* What the token allows */

static void name_by_default(bool is_storage, char ret_name[NODE_CREDENTIAL_NAME_MAX + 1])
{
    const time_t now = time(NULL);
    struct tm parts;
    char stamp[sizeof "YYYYMMDD-hhmmss"] = "";

    localtime_r(&now, &parts);
    strftime(stamp, sizeof stamp, "%Y%m%d-%H%M%S", &parts);
    snprintf(ret_name, NODE_CREDENTIAL_NAME_MAX + 1, "%s-%s", is_storage ? "storage" : "cache", stamp);
}

/* read_permissions has checked the text. */
static struct grant_word grant_at(const struct invite *invite, size_t index)
{
    struct grant_word grant;

    const char *problem = grant_word_parse(invite->volumes[index], strlen(invite->volumes[index]), &grant);
    assert(problem == NULL);
    return grant;
}

static int refuse_changes_to_renewal(const struct cli *cli)
{
    static const char *const PERMISSIONS[] = {"storage", "volume", "name", "expires", "from"};

    for (size_t i = 0; i < sizeof PERMISSIONS / sizeof PERMISSIONS[0]; i++)
        if (cli_flag(cli, PERMISSIONS[i]))
            return cli_fail(CLI_REFUSED, "--renew changes only a token's addresses; leave out --%s",
                            PERMISSIONS[i]);
    return 0;
}

/* A mistake must show before the node is put on the network. */
static int read_permissions(struct invite *invite)
{
    struct node_keygen_options *wanted = &invite->wanted;
    char *message = NULL;

    const int code = cli_keygen_read_limits(invite->cli, wanted, invite->volumes);
    if (code != 0)
        return code;

    wanted->role = cli_flag(invite->cli, "storage") ? GOSSIP_ROLE_VOTER : GOSSIP_ROLE_CACHE;
    if (wanted->role == GOSSIP_ROLE_VOTER && wanted->volumes_n > 0)
        return cli_fail(CLI_REFUSED,
                        "--volume limits only caches, because a storage node may store any volume");

    if (wanted->role == GOSSIP_ROLE_VOTER && wanted->expires_ms != 0)
        return cli_fail(CLI_REFUSED,
                        "--expires is only for caches: it also ends the machines that have joined, and "
                        "the volumes would lose their storage nodes");

    if (wanted->name == NULL) {
        name_by_default(wanted->role == GOSSIP_ROLE_VOTER, invite->name);
        wanted->name = invite->name;
    }

    const int error = node_keygen_check(wanted, &message);
    return error == 0 ? 0 : cli_key_fail(error, message);
}

/* The node */

static int ask_node(struct invite *invite)
{
    const int code = cli_call_method(invite->cli, "node.info", NULL, &invite->info);
    if (code != 0)
        return code;

    if (!cli_value_has(invite->info, "cluster"))
        return cli_fail(CLI_UNAVAILABLE, "the node is not in a cluster yet: %s",
                        cli_value_label(invite->info, "waiting"));
    return 0;
}

static int expose_if_needed(struct invite *invite, struct background_state *state)
{
    const char *address = cli_text(invite->cli, "advertise");

    int code = ask_node(invite);
    if (code != 0)
        return code;

    const bool has_key = cli_value_has(invite->info, "key_file");
    if (has_key && address == NULL)
        return 0;
    if (!has_key && cli_flag(invite->cli, "renew"))
        return cli_fail(CLI_REFUSED, "--renew: this node is in no cluster with other machines");
    if (!has_key && invite->wanted.from != NULL)
        return cli_fail(CLI_REFUSED, "this node has no cluster key yet; leave out --from to create one");

    code = background_expose(invite->cli, state, invite->info, address);
    if (code != 0)
        return code;
    return ask_node(invite);
}

static int find_issuer(struct invite *invite)
{
    const char *path = cli_value_text(invite->info, "key_file");
    if (invite->wanted.from != NULL)
        return 0;

    if (path[0] == '/')
        snprintf(invite->issuer, sizeof invite->issuer, "%s", path);
    else
        snprintf(invite->issuer, sizeof invite->issuer, "/proc/%llu/cwd/%s",
                 cli_value_number(invite->info, "pid"), path);

    if (access(invite->issuer, R_OK) != 0)
        return cli_fail(CLI_DENIED,
                        "an invitation needs a key, and you cannot read the node's key file %s; "
                        "run this as the node's user, or pass a key with --from FILE",
                        cli_value_label(invite->info, "key_file"));
    invite->wanted.from = invite->issuer;
    return 0;
}

/* The addresses */

static bool is_dialable_storage(const struct cli_value *member)
{
    CLI_EACH (role, member, "roles")
        if (strcmp(cli_value_text(role, NULL), "vote") == 0)
            return !cli_value_bool(member, "dials_only");
    return false;
}

static void add_endpoints(struct node_invitation *invitation, const struct cli_value *members,
                          const char *state)
{
    CLI_EACH (member, members, "members") {
        if (invitation->endpoints_n == NODE_INVITATION_ENDPOINTS_MAX)
            return;
        if (!is_dialable_storage(member) || strcmp(cli_value_text(member, "state"), state) != 0)
            continue;

        char *endpoint = invitation->endpoints[invitation->endpoints_n++];
        snprintf(endpoint, sizeof invitation->endpoints[0], "%s", cli_value_text(member, "endpoint"));
    }
}

/* Waits briefly until the node knows at least as many members as its control log has. */
static int list_members(struct cli *cli, struct cli_value **members)
{
    struct cli_value *status = NULL;

    int code = cli_call_method(cli, "cluster.status", NULL, &status);
    const size_t expected = cli_value_count(status, "control");
    cli_value_destroy(&status);

    for (int waited_ms = 0; code == 0 && waited_ms < MEMBERS_MS; waited_ms += MEMBERS_POLL_MS) {
        code = cli_call_method(cli, "cluster.members", NULL, members);
        if (cli_value_count(*members, "members") >= expected)
            break;
        poll(NULL, 0, MEMBERS_POLL_MS);
    }
    return code;
}

static int locate_cluster(struct invite *invite)
{
    struct node_invitation *invitation = &invite->invitation;
    struct cli_value *members = NULL;

    const int code = list_members(invite->cli, &members);
    if (code != 0)
        return code;

    invitation->cluster = cli_value_id(invite->info, "cluster");
    add_endpoints(invitation, members, "alive");
    add_endpoints(invitation, members, "suspect");
    cli_value_destroy(&members);

    if (invitation->endpoints_n == 0)
        return cli_fail(CLI_UNAVAILABLE,
                        "no storage node is online for a new machine to join; see `remora doctor`");
    return 0;
}

/* The output */

static void tell_permissions(const struct invite *invite, const struct node_key_info *credential)
{
    const struct cli *cli = invite->cli;

    if (cli_flag(cli, "renew")) {
        cli_say(cli,
                "This is the same credential, with the current addresses. Its machines need not join again.\n"
                "Put it in place of the earlier token wherever new machines get that.");
    } else if (credential->role == GOSSIP_ROLE_VOTER) {
        cli_say(cli,
                "This token admits storage nodes. Anyone who has it can read, write and delete all volumes,\n"
                "have nodes read buckets with their cloud credentials, and invite other machines.");
    } else if (!credential->is_scoped) {
        cli_say(
            cli,
            "This token admits caches. Anyone who has it can read, write, create and delete all volumes,\n"
            "and invite other caches. It cannot free their history, or what `remora volume undelete` "
            "restores.\n"
            "Caches add no redundancy; `remora invite --storage` does.");
    } else if (invite->wanted.volumes_n == 0) {
        cli_say(cli, "This token admits caches. Anyone who has it can use the same volumes as its issuer.");
    } else {
        cli_say(cli, "This token admits caches. Anyone who has it can use only these volumes:");
        assert(credential->volumes_n == invite->wanted.volumes_n);
        for (size_t i = 0; i < credential->volumes_n; i++)
            cli_say(cli, "    %s: %s", grant_at(invite, i).subject,
                    credential->volumes[i].read_only ? "read" : "read and write");
    }

    if (credential->expires_ms != 0)
        cli_say(cli, "It expires at %s, and its machines then lose their access.",
                CLI_TIME(credential->expires_ms));
}

static void tell_addresses(const struct invite *invite)
{
    const struct node_invitation *invitation = &invite->invitation;

    cli_say(invite->cli, "\nA new machine must reach each of these addresses, and the next two ports there:");
    for (size_t i = 0; i < invitation->endpoints_n; i++)
        cli_say(invite->cli, "    %s", invitation->endpoints[i]);
    if (invitation->endpoints_n == 1 && cli_text(invite->cli, "advertise") == NULL)
        cli_say(invite->cli,
                "To use another address, such as a public one, run `remora invite --advertise HOST` on that\n"
                "storage node.");
    if (invitation->endpoints_n == 1)
        cli_say(invite->cli,
                "The token works only while that storage node runs. Once there are more of them,\n"
                "`remora status` tells how to renew it.");
}

static void print_token(struct invite *invite)
{
    const struct cli *cli = invite->cli;
    const struct node_key_info *credential = node_invitation_credential(&invite->invitation);
    const char *token = (const char *)invite->token.data;
    char id[2 * REPLICA_ID_SIZE + 1], *endpoints[NODE_INVITATION_ENDPOINTS_MAX];

    replica_id_format(&credential->id, id);
    for (size_t i = 0; i < invite->invitation.endpoints_n; i++)
        endpoints[i] = invite->invitation.endpoints[i];

    if (cli->json) {
        cli_print_json(cli, FIELDS(field_text("token", token), field_text("id", id),
                                   field_text("name", credential->name),
                                   field_text("role", node_lineage_role_name(credential->role)),
                                   field_uint("expires_ms", credential->expires_ms),
                                   field_texts("endpoints", endpoints, invite->invitation.endpoints_n),
                                   cli_value_pick(invite->info, "key_file")));
        return;
    }

    tell_permissions(invite, credential);
    cli_say(cli, "Keep it secret. To end it and its machines: remora key revoke %s", id);
    tell_addresses(invite);
    cli_say(
        cli,
        "\nRun this on each new machine. For a service, pipe it into `sudo remora up --system --join -`.\n");

    /* Every shell has `echo` built in, so no process gets the token as an argument, not even sudo. */
    printf("echo %s | remora up --join -\n", token);
}

/* The command */

static int issue_token(struct invite *invite, const struct background_state *state)
{
    char *message = NULL;

    int code = find_issuer(invite);
    if (code != 0)
        return code;

    code = locate_cluster(invite);
    if (code != 0)
        return code;

    for (size_t i = 0; i < invite->wanted.volumes_n; i++) {
        const struct grant_word grant = grant_at(invite, i);

        code = background_invite_volumes_prepare(invite->cli, &grant);
        if (code != 0)
            return code;
    }

    const int error = node_invitation_issue(&invite->wanted, &invite->invitation, &invite->token,
                                            &invite->receipt, &message);
    if (error == REPLICA_E_INVALID && !cli_flag(invite->cli, "from")) {
        (void)cli_key_fail(error, message);
        return cli_fail(CLI_DENIED,
                        "this node's key cannot issue such a token; run this on the first machine, or "
                        "pass the cluster key with --from FILE");
    }
    if (error != 0)
        return cli_key_fail(error, message);

    code = cli_call_method(invite->cli, "key.record",
                           FIELDS(field_bytes("receipt", invite->receipt.data, invite->receipt.size)), NULL);

    /* The token of another key may allow more than anything that this machine keeps. */
    if (code == 0 && !cli_flag(invite->cli, "from"))
        background_tokens_record(state, (const char *)invite->token.data);
    return code;
}

/* `word` is the id of a recorded token, or stands for a token as the value of --join does. */
static int read_earlier_token(const struct background_state *state, const char *word,
                              struct background_token *token)
{
    if (background_tokens_find(state, word, token))
        return 0;
    if (background_token_is_meant(word))
        return background_token_read("--renew", word, token);
    return cli_fail(CLI_REFUSED,
                    "--renew: this machine has no token with that id; pass the token itself, or a "
                    "file that has it");
}

/* The addresses are not signed, so whoever has a token can replace them. */
static int renew_token(struct invite *invite, const struct background_state *state, const char *word)
{
    struct background_token earlier;

    int code = read_earlier_token(state, word, &earlier);
    if (code != 0)
        return code;

    code = locate_cluster(invite);
    if (code != 0)
        return code;

    if (!replica_id_equal(&earlier.invitation.cluster, &invite->invitation.cluster))
        return cli_fail(CLI_REFUSED, "--renew: the token belongs to another cluster");
    if (background_tokens_is_revoked(invite->cli, &earlier.invitation))
        return cli_fail(CLI_DENIED, "--renew: the token was revoked; `remora invite` prints a new one");

    const int error = node_invitation_renew(earlier.text, &invite->invitation, &invite->token);
    if (error != 0)
        return cli_key_fail(error, NULL);

    /* For the same reason as after --from, only a token that this machine has had already is kept. */
    char id[2 * REPLICA_ID_SIZE + 1];
    replica_id_format(&node_invitation_credential(&invite->invitation)->id, id);
    if (background_tokens_find(state, id, &earlier))
        background_tokens_record(state, (const char *)invite->token.data);
    return 0;
}

/* The lock keeps another command from restarting the node meanwhile. */
static int invite_with_lock(struct invite *invite, struct background_state *state)
{
    int code = background_state_lock(state, background_service_choose_owner(invite->cli));
    if (code != 0)
        return code;

    /* If this fails, the first call waits for a node, and explains its absence. */
    (void)background_process_connect(invite->cli, background_state_socket(state, invite->cli), 0);

    code = expose_if_needed(invite, state);
    if (code != 0)
        return code;

    background_network_warn(&state->remembered, cli_value_text(invite->info, "endpoint"));
    if (cli_flag(invite->cli, "renew"))
        return renew_token(invite, state, cli_text(invite->cli, "renew"));
    return issue_token(invite, state);
}

int cli_verb_invite(struct cli *cli)
{
    struct invite invite = {.cli = cli};
    struct background_state state;

    int code = cli_flag(cli, "renew") ? refuse_changes_to_renewal(cli) : read_permissions(&invite);
    if (code != 0)
        return code;

    code = invite_with_lock(&invite, &state);
    if (code == 0)
        print_token(&invite);

    background_state_close(&state);
    replica_buffer_close(&invite.token);
    replica_buffer_close(&invite.receipt);
    cli_value_destroy(&invite.info);
    return code;
}
