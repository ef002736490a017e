#include "backends/credential/credential_internal.h"

#include "gossip/control.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* A certificate says: this key may do that. It is signed by the key above it, the first by the cluster key.
 * What a chain allows is the intersection of all its certificates, so whoever holds a credential can hand out
 * less of what it has, and can never hand out more, whatever it writes into a certificate. */

#define CERTIFICATE_PURPOSE  "remora certificate 1"
#define ID_PURPOSE           "remora key id 1"
#define CERTIFICATE_SIZE_MAX 1024 /* 16 volumes are 320 bytes */
#define FIELDS_MAX           16

struct chain {
    size_t n;
    struct node_signed certificates[NODE_CHAIN_MAX];
};

struct grant {
    uint8_t subject[NODE_PUBLIC_SIZE];
    struct node_rights rights;
};

struct node_signed node_chain_sign(const struct node_key *key, const char *purpose, const void *data,
                                   size_t n)
{
    struct node_signed record = {.statement = data, .size = n};
    crypto_sign_state state;
    crypto_sign_init(&state);
    crypto_sign_update(&state, (const uint8_t *)purpose, strlen(purpose) + 1);
    crypto_sign_update(&state, data, n);
    crypto_sign_final_create(&state, record.signature, NULL, key->secret);
    return record;
}

bool node_chain_verify(const uint8_t public[NODE_PUBLIC_SIZE], const char *purpose,
                       const struct node_signed *record)
{
    crypto_sign_state state;
    crypto_sign_init(&state);
    crypto_sign_update(&state, (const uint8_t *)purpose, strlen(purpose) + 1);
    crypto_sign_update(&state, record->statement, record->size);
    return crypto_sign_final_verify(&state, record->signature, public) == 0;
}

struct replica_id node_chain_id(const uint8_t public[NODE_PUBLIC_SIZE])
{
    struct replica_id id;
    crypto_generichash(id.bytes, sizeof id.bytes, (const uint8_t *)ID_PURPOSE, strlen(ID_PURPOSE), public,
                       NODE_PUBLIC_SIZE);
    return id;
}

bool node_chain_name_is_valid(const char *text, size_t n)
{
    return n > 0 && n <= NODE_CREDENTIAL_NAME_MAX && gossip_volume_name_valid(text, n);
}

void node_chain_add_key(struct node_rights *rights, const uint8_t public[NODE_PUBLIC_SIZE], const char *name)
{
    struct node_key_info key = {.id = node_chain_id(public),
                                .role = rights->principal.role,
                                .is_scoped = !rights->principal.every_volume,
                                .expires_ms = rights->expires_ms,
                                .volumes_n = rights->principal.volumes_n};
    assert(rights->lineage.n < NODE_LINEAGE_MAX);
    snprintf(key.name, sizeof key.name, "%s", name);
    memcpy(key.volumes, rights->principal.volumes, sizeof key.volumes);
    if (key.is_scoped && replica_id_is_zero(&rights->principal.tenant))
        rights->principal.tenant = key.id;
    rights->lineage.keys[rights->lineage.n++] = key;
}

void node_chain_full_rights(struct node_rights *rights)
{
    memset(rights, 0, sizeof *rights);
    rights->principal.role = GOSSIP_ROLE_VOTER;
    rights->principal.every_volume = true;
}

static void narrow_volumes(struct gossip_principal *mine, const struct gossip_principal *other)
{
    size_t kept = 0;
    for (size_t i = 0; i < mine->volumes_n; i++)
        for (size_t k = 0; k < other->volumes_n; k++)
            if (replica_id_equal(&mine->volumes[i].volume_name_hash, &other->volumes[k].volume_name_hash)) {
                mine->volumes[kept] = mine->volumes[i];
                mine->volumes[kept++].read_only |= other->volumes[k].read_only;
                break;
            }
    mine->volumes_n = kept;
}

void node_chain_narrow_rights(struct node_rights *rights, const struct node_rights *other)
{
    struct gossip_principal *mine = &rights->principal;
    if (other->principal.role < mine->role)
        mine->role = other->principal.role;
    if (other->expires_ms != 0 && (rights->expires_ms == 0 || other->expires_ms < rights->expires_ms))
        rights->expires_ms = other->expires_ms;
    if (other->principal.every_volume)
        return;
    if (!mine->every_volume) {
        narrow_volumes(mine, &other->principal);
        return;
    }
    mine->every_volume = false;
    mine->volumes_n = other->principal.volumes_n;
    memcpy(mine->volumes, other->principal.volumes, sizeof mine->volumes);
}

void node_chain_code_name(struct replica_codec *c, char name[NODE_CREDENTIAL_NAME_MAX + 1])
{
    const uint8_t *item = NULL;
    const char *text;
    size_t n = 0;
    if (!replica_codec_is_decoding(c)) {
        replica_codec_text(c, name, NODE_CREDENTIAL_NAME_MAX + 1);
        return;
    }
    replica_codec_raw(c, &item, &n);
    replica_pack_read_str(&(struct replica_pack_reader){.data = item, .size = n}, SIZE_MAX, &text, &n);
    snprintf(name, NODE_CREDENTIAL_NAME_MAX + 1, "%.*s", node_chain_name_is_valid(text, n) ? (int)n : 0,
             text);
}

void node_chain_code_signed(struct replica_codec *c, struct node_signed *record, size_t max)
{
    replica_codec_bin(c, &record->statement, &record->size, max);
    replica_codec_bytes(c, record->signature, sizeof record->signature);
}

static void code_grant(struct replica_codec *c, struct grant *grant)
{
    struct gossip_principal *principal = &grant->rights.principal;
    replica_codec_begin_up_to(c, FIELDS_MAX);
    replica_codec_bytes(c, grant->subject, sizeof grant->subject);
    replica_codec_uint(c, &principal->role, GOSSIP_ROLE_VOTER);
    replica_codec_require(c, principal->role >= GOSSIP_ROLE_CLIENT);
    replica_codec_bool(c, &principal->every_volume);
    REPLICA_CODEC_EACH (c, i, &principal->volumes_n, GOSSIP_CREDENTIAL_VOLUMES_MAX) {
        replica_codec_begin_up_to(c, FIELDS_MAX);
        replica_codec_id(c, &principal->volumes[i].volume_name_hash);
        replica_codec_bool(c, &principal->volumes[i].read_only);
        replica_codec_end(c);
    }
    replica_codec_uint(c, &grant->rights.expires_ms, UINT64_MAX);
    if (replica_codec_has_more(c, true))
        node_chain_code_name(c, grant->rights.name);
    replica_codec_end(c);
}

static void code_certificate(struct replica_codec *c, struct node_signed *certificate)
{
    replica_codec_begin_up_to(c, FIELDS_MAX);
    node_chain_code_signed(c, certificate, CERTIFICATE_SIZE_MAX);
    replica_codec_end(c);
}

static void code_chain(struct replica_codec *c, struct chain *chain)
{
    REPLICA_CODEC_EACH (c, i, &chain->n, NODE_CHAIN_MAX)
        code_certificate(c, &chain->certificates[i]);
}

void node_chain_pack(const struct node_key *issuer, const uint8_t subject[NODE_PUBLIC_SIZE],
                     const struct node_rights *rights, struct replica_buffer *out)
{
    struct grant grant = {.rights = *rights};
    struct replica_buffer statement = {0};
    struct node_signed certificate;
    assert(rights->principal.volumes_n <= GOSSIP_CREDENTIAL_VOLUMES_MAX);
    memcpy(grant.subject, subject, sizeof grant.subject);
    REPLICA_ENCODE(&statement, code_grant, &grant);
    certificate = node_chain_sign(issuer, CERTIFICATE_PURPOSE, statement.data, statement.size);
    REPLICA_ENCODE(out, code_certificate, &certificate);
    out->failed |= statement.failed;
    replica_buffer_close(&statement);
}

int node_chain_check(const uint8_t root[NODE_PUBLIC_SIZE], const uint8_t *data, size_t n,
                     uint8_t ret_public[NODE_PUBLIC_SIZE], struct node_rights *ret_rights, size_t *ret_n)
{
    struct chain chain = {0};
    struct node_rights rights;
    uint8_t signer[NODE_PUBLIC_SIZE];
    if (REPLICA_DECODE(data, n, code_chain, &chain) != 0)
        return REPLICA_E_MALFORMED;
    memcpy(signer, root, sizeof signer);
    node_chain_full_rights(&rights);
    node_chain_add_key(&rights, root, "");
    for (size_t i = 0; i < chain.n; i++) {
        const struct node_signed *certificate = &chain.certificates[i];
        struct grant grant = {0};
        if (!node_chain_verify(signer, CERTIFICATE_PURPOSE, certificate))
            return REPLICA_E_DENIED;
        if (REPLICA_DECODE(certificate->statement, certificate->size, code_grant, &grant) != 0)
            return REPLICA_E_MALFORMED;
        node_chain_narrow_rights(&rights, &grant.rights);
        node_chain_add_key(&rights, grant.subject, grant.rights.name);
        memcpy(signer, grant.subject, sizeof signer);
    }
    memcpy(ret_public, signer, sizeof signer);
    *ret_rights = rights;
    *ret_n = chain.n;
    return 0;
}
