/* `remora key list` and `remora key revoke`. */
#include "tools/cli/cluster/key.h"

#include "backends/credential/lineage.h"
#include "backends/credential/revoked.h"
#include "platform/config/token_word.h"
#include "replica/plural.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ID_TEXT     33
#define PREFIX_MIN  8 /* digits of an id: a typing error does not match another credential */
#define NAMES_TEXT  400
#define NAME_TEXT   (NODE_CREDENTIAL_NAME_MAX + 1)
#define VOLUME_TEXT 256
#define SCOPE_TEXT  (GOSSIP_CREDENTIAL_VOLUMES_MAX * (VOLUME_TEXT + sizeof ",:ro"))
#define ROW         "%-32s  %-20s  %-7s  %-16s  %-8.8s  %-19s  %s\n"

static const char *label_or_dash(const struct cli_value *map, const char *key)
{
    const char *label = cli_value_label(map, key);
    return label[0] != '\0' ? label : "-";
}

/* Joins as many of the node names as fit, and returns the number of all. */
static size_t join_nodes(const struct cli_value *map, const char *key, char ret_text[NAMES_TEXT])
{
    const size_t n = cli_value_count(map, key);
    size_t used = 0, joined = 0;
    snprintf(ret_text, NAMES_TEXT, "-");
    CLI_EACH (name, map, key)
        if (used < NAMES_TEXT - 2 * NAME_TEXT)
            used += (size_t)snprintf(ret_text + used, NAMES_TEXT - used, "%s%.*s", joined++ > 0 ? "," : "",
                                     NAME_TEXT, cli_value_label(name, NULL));
    if (joined < n)
        snprintf(ret_text + used, NAMES_TEXT - used, " and %zu more", n - joined);
    return n;
}

int cli_key_fail(int error, char *message)
{
    const int code =
        cli_fail(cli_exit_of(error), "%s", message != NULL ? message : replica_error_text(error));

    free(message);
    return code;
}

static bool is_token(const char *word)
{
    return token_word_is_in(word) && access(word, F_OK) != 0;
}

/* A token stands for a key file with that one line. */
static int load_key_file(const char *path, struct node_keyring **ret_keyring)
{
    char *message = NULL;
    int error;

    if (is_token(path))
        error = node_keyring_parse(path, strlen(path), ret_keyring, &message);
    else
        error = node_keyring_load(path, ret_keyring, &message);
    return error == 0 ? 0 : cli_key_fail(error, message);
}

/* key list */

/* "weights:ro,#3f9a61c2": a volume whose name is unknown appears as the beginning of the name's hash. */
static void describe_scope(const struct cli_value *key, char ret_text[SCOPE_TEXT])
{
    size_t used = 0;
    snprintf(ret_text, SCOPE_TEXT, "%s", cli_value_bool(key, "scoped") ? "hidden" : "all");
    CLI_EACH (volume, key, "volumes") {
        const char *name = cli_value_label(volume, "name");
        char hash[ID_TEXT];
        snprintf(hash, sizeof hash, "#%.8s", label_or_dash(volume, "name_hash"));
        if (used < SCOPE_TEXT)
            used += (size_t)snprintf(ret_text + used, SCOPE_TEXT - used, "%s%s%s", used > 0 ? "," : "",
                                     name[0] != '\0' ? name : hash,
                                     cli_value_bool(volume, "read_only") ? ":ro" : "");
    }
}

static void print_key(const struct cli_value *key)
{
    const uint64_t expires_ms = cli_value_number(key, "expires_ms");
    char nodes[NAMES_TEXT], scope[SCOPE_TEXT];
    join_nodes(key, "nodes", nodes);
    describe_scope(key, scope);
    printf(ROW, label_or_dash(key, "id"), label_or_dash(key, "name"), cli_value_label(key, "role"), scope,
           label_or_dash(key, "issuer"), expires_ms != 0 ? CLI_TIME(expires_ms) : "never", nodes);
}

static void print_revocation(const struct cli_value *revocation)
{
    printf(ROW, label_or_dash(revocation, "id"), label_or_dash(revocation, "name"), "revoked", "-", "-",
           CLI_TIME(cli_value_number(revocation, "time_ms")), "-");
}

static void print_keys(const struct cli *cli, const struct cli_value *list)
{
    char nodes[NAMES_TEXT];
    if (cli->terminal)
        printf(ROW, "ID", "NAME", "ROLE", "VOLUMES", "ISSUER", "ENDS", "NODES");
    CLI_EACH (key, list, "keys")
        if (!cli_value_bool(key, "revoked"))
            print_key(key);
    CLI_EACH (revocation, list, "revocations")
        print_revocation(revocation);
    cli_print_warn_more(list, "credentials");
    if (join_nodes(list, "unknown", nodes) > 0)
        cli_warn("these nodes did not answer, so their credentials may be missing: %s", nodes);
}

static int list_key_file(const struct cli *cli, const char *path)
{
    struct replica_buffer list = {.size = 0};
    struct cli_value *keys = NULL;
    struct node_keyring *keyring = NULL;
    int code = load_key_file(path, &keyring);
    if (code != 0)
        return code;
    replica_pack_map(&list, 1);
    replica_pack_cstr(&list, "keys");
    replica_pack_array(&list, node_keyring_count(keyring));
    for (size_t i = 0; i < node_keyring_count(keyring); i++) {
        const struct node_lineage *lineage = node_keyring_lineage(keyring, i);
        replica_pack_map(&list, NODE_LINEAGE_PAIRS + 1);
        node_lineage_pack(lineage, lineage->n - 1, &list);
        node_lineage_pack_volumes(&lineage->keys[lineage->n - 1], NULL, NULL, &list);
    }
    if (list.failed || (keys = cli_value_new(list.data, list.size)) == NULL)
        code = cli_no_memory();
    else
        (cli->json ? cli_print_answer : print_keys)(cli, keys);
    cli_value_destroy(&keys);
    replica_buffer_close(&list);
    node_keyring_destroy(&keyring);
    return code;
}

int cli_verb_key_list(struct cli *cli)
{
    return cli->args.words_n > 0 ? list_key_file(cli, cli->args.words[0])
                                 : cli_call_print(cli, "key.list", NULL, print_keys);
}

/* key revoke */

struct target {
    char id[ID_TEXT], name[NAME_TEXT];
    bool is_ambiguous;
};

static void match_prefix(const struct cli_value *result, const char *key, const char *prefix,
                         struct target *target)
{
    CLI_EACH (item, result, key) {
        const char *id = cli_value_label(item, "id");
        if (strncmp(id, prefix, strlen(prefix)) != 0)
            continue;
        target->is_ambiguous = target->is_ambiguous || (target->id[0] != '\0' && strcmp(target->id, id) != 0);
        snprintf(target->id, sizeof target->id, "%s", id);
        snprintf(target->name, sizeof target->name, "%s", cli_value_label(item, "name"));
    }
}

/* Revoking the credential of another cluster would succeed, and protect nothing. */
static int check_cluster_key(struct cli *cli, const char *path, const struct replica_id *cluster_key)
{
    struct target found = {.is_ambiguous = false};
    struct cli_value *result = NULL;
    const int code = cli_call_method(cli, "key.list", NULL, &result);
    char id[ID_TEXT];
    replica_id_format(cluster_key, id);
    match_prefix(result, "keys", id, &found);
    cli_value_destroy(&result);
    if (code != 0 || found.id[0] != '\0')
        return code;
    return cli_fail(
        CLI_REFUSED,
        "%s belongs to a cluster key that no node of this cluster uses; to use it anyway, give its id", path);
}

static int resolve_key_file(struct cli *cli, const char *path, struct target *target)
{
    struct node_keyring *keyring = NULL;
    const struct node_lineage *lineage;
    int code;
    if (access(path, F_OK) != 0 && !is_token(path))
        return cli_fail(
            CLI_REFUSED,
            "\"%s\" is not a credential's id, its first %d or more digits, a token or a key file; "
            "`remora key list` shows the ids",
            path, PREFIX_MIN);
    code = load_key_file(path, &keyring);
    if (code != 0)
        return code;
    lineage = node_keyring_lineage(keyring, 0);
    replica_id_format(&lineage->keys[lineage->n - 1].id, target->id);
    memcpy(target->name, lineage->keys[lineage->n - 1].name, sizeof target->name);
    if (node_keyring_count(keyring) > 1)
        code =
            cli_fail(CLI_REFUSED, "%s has several keys; name each by the id that `remora key list %s` shows",
                     path, path);
    else
        code = check_cluster_key(cli, is_token(path) ? "the token" : path, &lineage->keys[0].id);
    node_keyring_destroy(&keyring);
    return code;
}

static int resolve_credential(struct cli *cli, const char *word, struct target *target)
{
    const size_t n = strlen(word);
    struct cli_value *result = NULL;
    int code;
    if (n < PREFIX_MIN || n >= ID_TEXT || strspn(word, "0123456789abcdef") != n)
        return resolve_key_file(cli, word, target);
    code = cli_call_method(cli, "key.list", NULL, &result);
    match_prefix(result, "keys", word, target);
    match_prefix(result, "revocations", word, target);
    cli_value_destroy(&result);
    if (code != 0 || (target->id[0] != '\0' && !target->is_ambiguous))
        return code;
    if (n < ID_TEXT - 1)
        return cli_fail(CLI_REFUSED, "%s matches %s credential in use; give the whole id", word,
                        target->is_ambiguous ? "more than one" : "no");
    cli_warn("no node is known to use %s; compare the id with `remora key list FILE`", word);
    memcpy(target->id, word, ID_TEXT);
    return 0;
}

int cli_key_find(struct cli *cli, const char *word, struct replica_id *ret_id)
{
    struct target target = {.is_ambiguous = false};
    const int code = resolve_credential(cli, word, &target);
    (void)replica_id_parse(target.id, ret_id);
    return code;
}

/* Appends the names of the nodes that use the credential, or one derived from it, and returns their number.
 * key.list has each credential directly before all that derive from it. */
static size_t pack_dependents(const struct cli_value *list, const char *id, struct replica_buffer *names)
{
    const char *path[NODE_LINEAGE_MAX]; /* from the credential down to the previous key */
    size_t depth = 0, n = 0;

    CLI_EACH (key, list, "keys") {
        while (depth > 0 && strcmp(path[depth - 1], cli_value_label(key, "issuer")) != 0)
            depth--;
        if (depth == 0 && strcmp(cli_value_label(key, "id"), id) != 0)
            continue;
        if (depth < NODE_LINEAGE_MAX)
            path[depth++] = cli_value_label(key, "id");

        CLI_EACH (node, key, "nodes") {
            replica_pack_cstr(names, cli_value_label(node, NULL));
            n++;
        }
    }
    return n;
}

static void print_dependents(const struct cli *cli, const struct cli_value *outlook)
{
    char nodes[NAMES_TEXT];

    if (join_nodes(outlook, "excluded", nodes) > 0)
        cli_say(cli, "revoking it excludes these nodes: %s", nodes);
    else
        cli_say(cli, "no known node depends on this credential");
    if (join_nodes(outlook, "unknown", nodes) > 0)
        cli_say(cli, "these nodes did not answer, and may depend on it: %s", nodes);

    if (cli_flag(cli, "dry-run"))
        cli_print_answer(cli, outlook);
}

static int name_dependents(struct cli *cli, const struct target *target)
{
    struct replica_buffer names = {0}, packed = {0};
    struct cli_value *list = NULL;

    int code = cli_call_method(cli, "key.list", NULL, &list);
    if (code != 0)
        return code;

    cli_print_warn_more(list, "credentials");
    const size_t n = pack_dependents(list, target->id, &names);
    field_pack(&packed, FIELDS(field_text("id", target->id), field_items("excluded", &names, n),
                               cli_value_pick(list, "unknown")));
    struct cli_value *outlook = packed.failed ? NULL : cli_value_new(packed.data, packed.size);
    if (outlook == NULL)
        code = cli_no_memory();
    else
        print_dependents(cli, outlook);

    cli_value_destroy(&outlook);
    cli_value_destroy(&list);
    replica_buffer_close(&packed);
    replica_buffer_close(&names);
    return code;
}

/* The cluster key is used here, and never sent to the node. */
static int call_key_revoke(struct cli *cli, const struct target *target, struct cli_value **answer)
{
    const char *from = cli_text(cli, "from");
    struct replica_buffer signature = {0};
    struct node_keyring *keyring = NULL;
    struct replica_id id = {{0}};
    int code = from == NULL ? 0 : load_key_file(from, &keyring);
    if (code != 0)
        return code;
    (void)replica_id_parse(target->id, &id);
    if (keyring != NULL)
        node_revoked_sign(keyring, &id, target->name, (uint64_t)time(NULL) * 1000, &signature);
    node_keyring_destroy(&keyring);
    code = cli_call_method(cli, "key.revoke",
                           FIELDS(field_id("id", id.bytes), field_bool("force", cli_flag(cli, "force")),
                                  field_if(from != NULL, field_packed("signed", &signature))),
                           answer);
    replica_buffer_close(&signature);
    return code;
}

static int report_revocation(const struct cli *cli, const struct target *target,
                             const struct cli_value *result)
{
    char nodes[NAMES_TEXT];
    size_t confirmed;
    int code = 0;
    cli_print_answer(cli, result);
    confirmed = join_nodes(result, "confirmed", nodes);
    cli_say(cli, "revoked %s and all credentials derived from it on %zu %s",
            target->name[0] != '\0' ? target->name : target->id, confirmed,
            replica_plural(confirmed, "node", "nodes"));
    if (join_nodes(result, "excluded", nodes) > 0)
        cli_say(cli, "these nodes need a new credential to rejoin: %s", nodes);
    if (join_nodes(result, "offline", nodes) > 0)
        cli_say(cli, "these nodes are offline, and get the revocation when they return: %s", nodes);
    if (join_nodes(result, "unconfirmed", nodes) > 0)
        code = cli_fail(
            CLI_INDETERMINATE,
            "these nodes have not confirmed the revocation yet: %s; repeat the command to check again",
            nodes);
    return code;
}

int cli_verb_key_revoke(struct cli *cli)
{
    struct target target = {.is_ambiguous = false};
    struct cli_value *result = NULL;
    int code = resolve_credential(cli, cli->args.words[0], &target);
    if (code != 0)
        return code;

    /* A revocation may be urgent, so it does not depend on the list. */
    code = name_dependents(cli, &target);
    if (code == CLI_INTERRUPTED || cli_flag(cli, "dry-run"))
        return code;

    code = call_key_revoke(cli, &target, &result);
    if (code == 0)
        code = report_revocation(cli, &target, result);
    cli_value_destroy(&result);
    return code;
}
