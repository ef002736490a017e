/* `remora key list` and `remora key revoke`. */
#include "tools/cli/cli.h"

#include "backends/credential/lineage.h"
#include "backends/credential/revoked.h"
#include "replica/plural.h"
#include "tools/cli/output/json.h"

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

static void read_id_text(const struct replica_pack_reader *map, const char *key, char ret_text[ID_TEXT])
{
    struct replica_pack_reader value;
    struct replica_id id;
    snprintf(ret_text, ID_TEXT, "-");
    if (cli_result_find(map, key, &value) && replica_pack_read_id(&value, &id) == 0)
        replica_id_format(&id, ret_text);
}

/* Joins as many of the node names as fit, and returns the number of all. */
static size_t join_nodes(const struct replica_pack_reader *map, const char *key, char ret_text[NAMES_TEXT])
{
    struct replica_pack_reader items;
    const size_t n = cli_result_array(map, key, &items);
    size_t used = 0, joined = 0, size;
    const char *name;
    snprintf(ret_text, NAMES_TEXT, "-");
    for (; joined < n && used < NAMES_TEXT - 2 * NAME_TEXT &&
           replica_pack_read_str(&items, NAME_TEXT, &name, &size) == 0;
         joined++)
        used += (size_t)snprintf(ret_text + used, NAMES_TEXT - used, "%s%.*s", joined > 0 ? "," : "",
                                 (int)size, name);
    if (joined < n)
        snprintf(ret_text + used, NAMES_TEXT - used, " and %zu more", n - joined);
    cli_format_tame(ret_text);
    return n;
}

static void print_map_as_json(struct replica_pack_reader map)
{
    struct cli_json json;
    cli_json_init(&json, stdout);
    cli_json_item(&json, &map);
    cli_json_close(&json);
}

static int load_key_file(const char *path, struct node_keyring **ret_keyring)
{
    char *message = NULL;
    const int error = node_keyring_load(path, ret_keyring, &message);
    const int code = error == 0 ? 0
                                : cli_fail(cli_exit_of(error), "%s",
                                           message != NULL ? message : replica_error_text(error));
    free(message);
    return code;
}

static int call_key_list(struct cli *cli, struct cli_result *ret_result)
{
    struct replica_buffer params = {.size = 0};
    const int code = cli_connect(cli);
    if (code != 0)
        return code;
    replica_pack_map(&params, 0);
    return cli_call(cli, "key.list", &params, NULL, ret_result);
}

/* key list */

/* "weights:ro,#3f9a61c2": a volume whose name is unknown appears as the beginning of the name's hash. */
static void describe_scope(const struct replica_pack_reader *key, char ret_text[SCOPE_TEXT])
{
    struct replica_pack_reader items;
    const size_t n = cli_result_array(key, "volumes", &items);
    size_t used = 0;
    snprintf(ret_text, SCOPE_TEXT, "%s", cli_result_bool(key, "scoped") ? "hidden" : "all");
    for (size_t i = 0; i < n && i < GOSSIP_CREDENTIAL_VOLUMES_MAX; i++, replica_pack_skip(&items)) {
        char name[VOLUME_TEXT], hash[ID_TEXT];
        cli_result_label(&items, "name", name, sizeof name);
        read_id_text(&items, "name_hash", hash);
        if (name[0] == '\0')
            snprintf(name, sizeof name, "#%.8s", hash);
        used += (size_t)snprintf(ret_text + used, SCOPE_TEXT - used, "%s%s%s", i > 0 ? "," : "", name,
                                 cli_result_bool(&items, "read_only") ? ":ro" : "");
    }
}

static void print_key(const struct replica_pack_reader *key)
{
    const uint64_t expires_ms = cli_result_number(key, "expires_ms");
    char id[ID_TEXT], issuer[ID_TEXT], name[NAME_TEXT], role[NAME_TEXT], nodes[NAMES_TEXT], scope[SCOPE_TEXT],
        expires[CLI_TIME_TEXT] = "never";
    read_id_text(key, "id", id);
    read_id_text(key, "issuer", issuer);
    cli_result_label(key, "name", name, sizeof name);
    cli_result_label(key, "role", role, sizeof role);
    join_nodes(key, "nodes", nodes);
    describe_scope(key, scope);
    if (expires_ms != 0)
        cli_format_time((int64_t)(expires_ms / 1000), expires);
    printf(ROW, id, name[0] != '\0' ? name : "-", role, scope, issuer, expires, nodes);
}

static void print_revocation(const struct replica_pack_reader *revocation)
{
    char id[ID_TEXT], name[NAME_TEXT], time[CLI_TIME_TEXT];
    read_id_text(revocation, "id", id);
    cli_result_label(revocation, "name", name, sizeof name);
    cli_format_time((int64_t)(cli_result_number(revocation, "time_ms") / 1000), time);
    printf(ROW, id, name[0] != '\0' ? name : "-", "revoked", "-", "-", time, "-");
}

static void print_keys(const struct cli *cli, const void *data, size_t size)
{
    struct replica_pack_reader map, items;
    char nodes[NAMES_TEXT];
    replica_pack_reader_init(&map, data, size);
    if (cli->json) {
        print_map_as_json(map);
        return;
    }
    if (cli->terminal)
        printf(ROW, "ID", "NAME", "ROLE", "VOLUMES", "ISSUER", "ENDS", "NODES");
    for (size_t n = cli_result_array(&map, "keys", &items); n > 0; n--, replica_pack_skip(&items))
        if (!cli_result_bool(&items, "revoked"))
            print_key(&items);
    for (size_t n = cli_result_array(&map, "revocations", &items); n > 0; n--, replica_pack_skip(&items))
        print_revocation(&items);
    cli_result_warn_more(&map, "credentials");
    if (join_nodes(&map, "unknown", nodes) > 0)
        cli_warn("these nodes did not answer, so their credentials may be missing: %s", nodes);
}

static int list_key_file(const struct cli *cli, const char *path)
{
    struct replica_buffer list = {.size = 0};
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
    if (list.failed)
        code = cli_no_memory();
    else
        print_keys(cli, list.data, list.size);
    replica_buffer_close(&list);
    node_keyring_destroy(&keyring);
    return code;
}

int cli_verb_key_list(struct cli *cli)
{
    struct cli_result result = {0};
    int code;
    if (cli->args.words_n > 0)
        return list_key_file(cli, cli->args.words[0]);
    code = call_key_list(cli, &result);
    if (code == 0)
        print_keys(cli, result.data, result.size);
    cli_result_close(&result);
    return code;
}

/* key revoke */

struct target {
    char id[ID_TEXT], name[NAME_TEXT];
    bool is_ambiguous;
};

static void match_prefix(const struct cli_result *result, const char *key, const char *prefix,
                         struct target *target)
{
    struct replica_pack_reader map, items;
    cli_result_reader(result, &map);
    for (size_t n = cli_result_array(&map, key, &items); n > 0; n--, replica_pack_skip(&items)) {
        char id[ID_TEXT];
        read_id_text(&items, "id", id);
        if (strncmp(id, prefix, strlen(prefix)) != 0)
            continue;
        target->is_ambiguous = target->is_ambiguous || (target->id[0] != '\0' && strcmp(target->id, id) != 0);
        memcpy(target->id, id, sizeof id);
        cli_result_label(&items, "name", target->name, sizeof target->name);
    }
}

/* Revoking the credential of another cluster would succeed, and protect nothing. */
static int check_cluster_key(struct cli *cli, const char *path, const struct replica_id *cluster_key)
{
    struct target found = {.is_ambiguous = false};
    struct cli_result result = {0};
    const int code = call_key_list(cli, &result);
    char id[ID_TEXT];
    replica_id_format(cluster_key, id);
    if (code == 0)
        match_prefix(&result, "keys", id, &found);
    cli_result_close(&result);
    if (code != 0 || found.id[0] != '\0')
        return code;
    return cli_fail(
        CLI_REFUSED,
        "%s belongs to a cluster key that no node of this cluster uses; to revoke it anyway, give its id",
        path);
}

static int resolve_key_file(struct cli *cli, const char *path, struct target *target)
{
    struct node_keyring *keyring = NULL;
    const struct node_lineage *lineage;
    int code;
    if (access(path, F_OK) != 0)
        return cli_fail(CLI_REFUSED,
                        "\"%s\" is not a credential's id, its first %d or more digits, or a key file; "
                        "`remora key list` shows the ids",
                        path, PREFIX_MIN);
    code = load_key_file(path, &keyring);
    if (code != 0)
        return code;
    lineage = node_keyring_lineage(keyring, 0);
    replica_id_format(&lineage->keys[lineage->n - 1].id, target->id);
    memcpy(target->name, lineage->keys[lineage->n - 1].name, sizeof target->name);
    if (node_keyring_count(keyring) > 1)
        code = cli_fail(CLI_REFUSED,
                        "%s has several keys; revoke each by the id that `remora key list %s` shows", path,
                        path);
    else
        code = check_cluster_key(cli, path, &lineage->keys[0].id);
    node_keyring_destroy(&keyring);
    return code;
}

static int resolve_credential(struct cli *cli, const char *word, struct target *target)
{
    const size_t n = strlen(word);
    struct cli_result result = {0};
    int code;
    if (n < PREFIX_MIN || n >= ID_TEXT || strspn(word, "0123456789abcdef") != n)
        return resolve_key_file(cli, word, target);
    code = call_key_list(cli, &result);
    if (code == 0) {
        match_prefix(&result, "keys", word, target);
        match_prefix(&result, "revocations", word, target);
    }
    cli_result_close(&result);
    if (code != 0 || (target->id[0] != '\0' && !target->is_ambiguous))
        return code;
    if (n < ID_TEXT - 1)
        return cli_fail(CLI_REFUSED, "%s matches %s credential in use; give the whole id", word,
                        target->is_ambiguous ? "more than one" : "no");
    cli_warn("no node is known to use %s; compare the id with `remora key list FILE`", word);
    memcpy(target->id, word, ID_TEXT);
    return 0;
}

/* The cluster key is used here, and never sent to the node. */
static int call_key_revoke(struct cli *cli, const struct target *target, struct cli_result *ret_result)
{
    const char *from = cli_text(cli, "from");
    struct replica_buffer params = {.size = 0};
    struct node_keyring *keyring = NULL;
    struct replica_id id = {{0}};
    const int code = from == NULL ? 0 : load_key_file(from, &keyring);
    if (code != 0)
        return code;
    (void)replica_id_parse(target->id, &id);
    replica_pack_map(&params, keyring != NULL ? 3 : 2);
    replica_pack_cstr(&params, "id");
    replica_pack_id(&params, &id);
    replica_pack_cstr(&params, "force");
    replica_pack_bool(&params, cli_flag(cli, "force"));
    if (keyring != NULL) {
        replica_pack_cstr(&params, "signed");
        node_revoked_sign(keyring, &id, target->name, (uint64_t)time(NULL) * 1000, &params);
    }
    node_keyring_destroy(&keyring);
    return cli_call(cli, "key.revoke", &params, NULL, ret_result);
}

static int report_revocation(const struct cli *cli, const struct target *target,
                             const struct cli_result *result)
{
    struct replica_pack_reader map;
    char nodes[NAMES_TEXT];
    size_t confirmed;
    int code = 0;
    cli_result_reader(result, &map);
    if (cli->json)
        print_map_as_json(map);
    confirmed = join_nodes(&map, "confirmed", nodes);
    cli_say(cli, "revoked %s and all credentials derived from it on %zu %s",
            target->name[0] != '\0' ? target->name : target->id, confirmed,
            replica_plural(confirmed, "node", "nodes"));
    if (join_nodes(&map, "excluded", nodes) > 0)
        cli_say(cli, "these nodes need a new credential to rejoin: %s", nodes);
    if (join_nodes(&map, "offline", nodes) > 0)
        cli_say(cli, "these nodes are offline, and get the revocation when they return: %s", nodes);
    if (join_nodes(&map, "unconfirmed", nodes) > 0)
        code = cli_fail(
            CLI_INDETERMINATE,
            "these nodes have not confirmed the revocation yet: %s; repeat the command to check again",
            nodes);
    if (join_nodes(&map, "outdated", nodes) > 0)
        code = cli_fail(CLI_FAILED,
                        "these nodes run an older version of Remora and still accept the credential: %s; "
                        "upgrade or stop them",
                        nodes);
    return code;
}

int cli_verb_key_revoke(struct cli *cli)
{
    struct target target = {.is_ambiguous = false};
    struct cli_result result = {0};
    int code = resolve_credential(cli, cli->args.words[0], &target);
    if (code == 0)
        code = call_key_revoke(cli, &target, &result);
    if (code == 0)
        code = report_revocation(cli, &target, &result);
    cli_result_close(&result);
    return code;
}
