/* Making key files. */
#include "backends/credential/credential_internal.h"

#include "backends/store/secret_file.h"
#include "platform/config/grant_word.h"
#include "platform/process/loop.h"
#include "replica/merkle.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static int parse_volume(const char *text, struct gossip_principal *principal, char **ret_message)
{
    struct grant_word grant;
    struct replica_hash hash;

    const char *problem = grant_word_parse(text, strlen(text), &grant);
    if (problem != NULL && strstr(text, "://") != NULL) /* A URL may contain a secret. */
        return node_complain(REPLICA_E_INVALID, ret_message, "volume: %s", problem);
    if (problem != NULL)
        return node_complain(REPLICA_E_INVALID, ret_message, "volume \"%s\": %s", text, problem);
    if (grant.kind == GRANT_ALL)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "volume: a credential cannot name *; for all volumes, leave out --volume");
    if (principal->volumes_n == GOSSIP_CREDENTIAL_VOLUMES_MAX)
        return node_complain(REPLICA_E_INVALID, ret_message, "volume: a credential names at most %d volumes",
                             GOSSIP_CREDENTIAL_VOLUMES_MAX);

    replica_merkle_hash_bytes(grant.subject, strlen(grant.subject), &hash);
    memcpy(principal->volumes[principal->volumes_n].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    principal->volumes[principal->volumes_n++].read_only = grant.read_only;
    return 0;
}

/* Asking for more than the issuer has would quietly give less, so it is refused. */
static int check_volume(const struct node_rights *issuer, const struct gossip_principal *wanted, size_t index,
                        const char *text, char **ret_message)
{
    const struct gossip_principal *has = &issuer->principal;
    if (has->every_volume)
        return 0;
    for (size_t i = 0; i < has->volumes_n; i++)
        if (replica_id_equal(&has->volumes[i].volume_name_hash, &wanted->volumes[index].volume_name_hash)) {
            if (has->volumes[i].read_only && !wanted->volumes[index].read_only)
                return node_complain(REPLICA_E_INVALID, ret_message,
                                     "volume: the issuer's credential may only read \"%s\"; add :ro", text);
            return 0;
        }
    return node_complain(REPLICA_E_INVALID, ret_message,
                         "volume: the issuer's credential does not cover \"%s\"", text);
}

static int wanted_volumes(const struct node_keygen_options *options, const struct node_rights *issuer,
                          struct gossip_principal *principal, char **ret_message)
{
    int code = 0;
    principal->every_volume = options->volumes_n == 0;
    for (size_t i = 0; code == 0 && i < options->volumes_n; i++) {
        code = parse_volume(options->volumes[i], principal, ret_message);
        if (code == 0)
            code = check_volume(issuer, principal, i, options->volumes[i], ret_message);
    }
    return code;
}

static int wanted_name(const struct node_keygen_options *options, struct node_rights *rights,
                       char **ret_message)
{
    const char *name = options->name != NULL ? options->name : basename(options->path);
    if (node_chain_name_is_valid(name, strlen(name)))
        snprintf(rights->name, sizeof rights->name, "%s", name);
    else if (options->name != NULL)
        return node_complain(
            REPLICA_E_INVALID, ret_message,
            "name: \"%s\" is not valid; a name has 1 to %d letters, digits, \"-\", \"_\" and \".\"", name,
            NODE_CREDENTIAL_NAME_MAX);
    return 0;
}

static int wanted_rights(const struct node_keygen_options *options, const struct node_rights *issuer,
                         struct node_rights *ret_rights, char **ret_message)
{
    struct node_rights rights;
    int code;
    memset(&rights, 0, sizeof rights);
    if (options->role < GOSSIP_ROLE_CLIENT || options->role > GOSSIP_ROLE_VOTER)
        return node_complain(REPLICA_E_INVALID, ret_message, "role: `voter`, `cache` or `client` is needed");
    if (options->role > issuer->principal.role)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "role: the issuer's credential has only the role %s",
                             node_lineage_role_name(issuer->principal.role));
    if (options->expires_ms != 0 && options->expires_ms <= node_wall_ms())
        return node_complain(REPLICA_E_INVALID, ret_message, "expires: that time is in the past");
    if (issuer->expires_ms != 0 && options->expires_ms > issuer->expires_ms)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "expires: the issuer's credential expires before that");
    rights.principal.role = options->role;
    rights.expires_ms = options->expires_ms;
    code = wanted_volumes(options, issuer, &rights.principal, ret_message);
    if (code == 0)
        code = wanted_name(options, &rights, ret_message);
    if (code == 0) {
        node_chain_narrow_rights(&rights, issuer);
        *ret_rights = rights;
    }
    return code;
}

int node_keygen_check(const struct node_keygen_options *options, char **ret_message)
{
    struct node_rights all, wanted;

    node_chain_full_rights(&all);
    return wanted_rights(options, &all, &wanted, ret_message);
}

/* The issuer's chain and one certificate more. */
static int extend_chain(const struct node_key *issuer, struct node_key *key)
{
    struct replica_pack_reader reader;
    size_t n;
    assert(issuer->chain_n < NODE_CHAIN_MAX);
    replica_pack_reader_init(&reader, issuer->chain.data, issuer->chain.size);
    replica_pack_read_array(&reader, NODE_CHAIN_MAX, &n);
    replica_pack_array(&key->chain, n + 1);
    replica_buffer_append(&key->chain, reader.data + reader.offset, reader.size - reader.offset);
    node_chain_pack(issuer, key->public, &key->rights, &key->chain);
    key->chain_n = n + 1;
    return key->chain.failed ? REPLICA_E_NOMEM : 0;
}

static int make_credential(const struct node_keygen_options *options, const struct node_key *issuer,
                           struct node_key *key, char **ret_message)
{
    int code = wanted_rights(options, &issuer->rights, &key->rights, ret_message);
    if (code != 0)
        return code;
    if (issuer->chain_n == NODE_CHAIN_MAX)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "from: \"%s\" is %d levels below the cluster key, which is the limit; derive "
                             "from a key higher in the chain",
                             options->from, NODE_CHAIN_MAX);
    memcpy(key->root, issuer->root, sizeof key->root);
    memcpy(key->gate_seed, issuer->gate_seed, sizeof key->gate_seed);
    randombytes_buf(key->seed, sizeof key->seed);
    crypto_sign_seed_keypair(key->public, key->secret, key->seed);
    return extend_chain(issuer, key);
}

int node_keygen_derive(const struct node_keygen_options *options, struct node_key *key, char **ret_message)
{
    struct node_keyring *keyring;
    int code = node_keyring_load(options->from, &keyring, ret_message);
    if (code != 0)
        return code;
    code = make_credential(options, &keyring->keys[0], key, ret_message);
    node_keyring_destroy(&keyring);
    return code;
}

static int make_cluster_key(struct node_key *key)
{
    uint8_t seed[NODE_SEED_SIZE];
    int code;
    randombytes_buf(seed, sizeof seed);
    code = node_key_from_seed(seed, key);
    sodium_memzero(seed, sizeof seed);
    return code;
}

static void append_text(struct replica_buffer *out, const char *text)
{
    replica_buffer_append(out, text, strlen(text));
}

/* A comment for people; nothing reads it back. */
static void describe_key(const struct node_keygen_options *options, const struct node_rights *rights,
                         struct replica_buffer *out)
{
    time_t expires = (time_t)(rights->expires_ms / 1000);
    struct tm tm;
    char text[64];
    append_text(out, "# Remora ");
    if (options->from == NULL) {
        append_text(out, "cluster key: full authority over the cluster. Keep it secret.\n");
        return;
    }
    append_text(out, "credential: ");
    append_text(out, node_lineage_role_name(rights->principal.role));
    for (size_t i = 0; i < options->volumes_n; i++) {
        append_text(out, i == 0 ? ", volumes " : " ");
        append_text(out, options->volumes[i]);
    }
    if (rights->expires_ms != 0 && gmtime_r(&expires, &tm) != NULL &&
        strftime(text, sizeof text, ", expires %Y-%m-%dT%H:%M:%SZ", &tm) > 0)
        append_text(out, text);
    append_text(out, ". Keep it secret.\n");
}

static int write_key(const struct node_keygen_options *options, const struct node_key *key,
                     char **ret_message)
{
    struct replica_buffer text;
    int code = REPLICA_E_NOMEM;
    replica_buffer_init(&text);
    describe_key(options, &key->rights, &text);
    node_key_format(key, &text);
    if (!text.failed) {
        assert(text.data[text.size - 1] == '\0');
        text.data[text.size - 1] = '\n'; /* instead of the NUL */
        code = node_secret_file_create(options->path, text.data, text.size, ret_message);
    }
    node_key_wipe(&text);
    return code;
}

int node_keygen(const struct node_keygen_options *options, char **ret_message)
{
    struct node_key key;
    int code;
    *ret_message = NULL;
    if (sodium_init() < 0)
        return node_complain(REPLICA_E_IO, ret_message, "key: libsodium finds no source of randomness");
    memset(&key, 0, sizeof key);
    replica_buffer_init(&key.chain);
    code = options->from == NULL ? make_cluster_key(&key) : node_keygen_derive(options, &key, ret_message);
    if (code == 0)
        code = write_key(options, &key, ret_message);
    if (code == 0 && options->ret_id != NULL)
        *options->ret_id = node_chain_id(key.public);
    node_key_close(&key);
    return code;
}
