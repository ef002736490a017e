#include "services/api/volume_bucket.h"

#include "gossip/answer.h"
#include "gossip/bucket_address.h"
#include "gossip/scope.h"
#include "services/api/methods.h"

#include <stdio.h>
#include <string.h>

#define SUFFIX_DIGITS 12 /* random hex digits, so that a name that is used again gets another prefix */

int api_volume_bucket_read_address(struct api_call *call, const char *key, bool required,
                                   char ret_address[GOSSIP_BUCKET_ADDRESS_MAX + 1])
{
    const char *text = NULL;
    size_t n = 0;
    if (API_PARAMS(call, API_TEXT(key, &text, &n, .is_required = required)) != 0)
        return REPLICA_E_INVALID;
    if (text == NULL || gossip_bucket_address_parse(text, n, ret_address) == 0)
        return 0;
    /* The text is not quoted, because it may be a URL that contains a secret. */
    api_call_fail(call, REPLICA_E_INVALID, "the URL of the bucket is not valid; %s",
                  GOSSIP_BUCKET_ADDRESS_RULE);
    return REPLICA_E_INVALID;
}

int api_volume_bucket_need_operator(struct api_call *call)
{
    if (api_is_own(call))
        return 0;
    return api_call_fail(
        call, REPLICA_E_DENIED,
        "user %u may not choose a bucket; only the node's own user, root and the service's group may",
        (unsigned)call->uid);
}

/* parent has n bytes. */
static int make_prefix(struct api_call *call, const char *parent, size_t n, const char *name,
                       char ret_address[GOSSIP_BUCKET_ADDRESS_MAX + 1])
{
    char suffix[2 * REPLICA_ID_SIZE + 1];
    struct replica_id id;
    api_random_id(&id);
    replica_id_format(&id, suffix);
    if (snprintf(ret_address, GOSSIP_BUCKET_ADDRESS_MAX + 1, "%.*s/%s-%.*s", (int)n, parent, name,
                 SUFFIX_DIGITS, suffix) <= GOSSIP_BUCKET_ADDRESS_MAX)
        return 0;
    return api_call_fail(call, REPLICA_E_INVALID,
                         "a prefix below %.*s would be too long; choose one with --bucket", (int)n, parent);
}

static int make_sibling(struct api_call *call, const struct gossip_volume *source, const char *name,
                        char ret_address[GOSSIP_BUCKET_ADDRESS_MAX + 1])
{
    const char *address = source->bucket.address, *slash = strrchr(address, '/');
    if (gossip_bucket_address_has_prefix(address))
        return make_prefix(call, address, (size_t)(slash - address), name, ret_address);
    return api_call_fail(
        call, REPLICA_E_INVALID,
        "volume %s occupies all of %s, so its clone needs another bucket; choose one with --bucket",
        source->name, address);
}

static int choose_address(struct api_call *call, const char *name, const struct gossip_volume *source,
                          struct api_bucket_choice *ret_choice)
{
    const char *parent = node_get_config(api_node(call->api))->default_bucket;
    struct replica_pack_reader reader;
    bool is_wanted;
    *ret_choice = (struct api_bucket_choice){.is_explicit = false};
    if (api_params_find(call, "bucket", &reader)) {
        if (replica_pack_read_bool(&reader, &is_wanted) == 0 && !is_wanted)
            return 0;
        ret_choice->is_explicit = true;
        return api_volume_bucket_read_address(call, "bucket", true, ret_choice->address);
    }
    if (strncmp(name, API_EPHEMERAL, strlen(API_EPHEMERAL)) == 0)
        return 0;
    if (source != NULL && source->bucket.address[0] != '\0')
        return make_sibling(call, source, name, ret_choice->address);
    return parent == NULL ? 0 : make_prefix(call, parent, strlen(parent), name, ret_choice->address);
}

int api_volume_bucket_choose(struct api_call *call, const char *name, const struct gossip_volume *source,
                             struct api_bucket_choice *ret_choice)
{
    if (choose_address(call, name, source, ret_choice) != 0 ||
        API_PARAMS(call, API_BOOL("encrypt", &ret_choice->encrypts)) != 0)
        return REPLICA_E_INVALID;
    if (ret_choice->encrypts && ret_choice->address[0] == '\0')
        return api_call_fail(
            call, REPLICA_E_INVALID,
            "--encrypt encrypts a volume's bucket, and volume %s would have none; add --bucket URL", name);
    ret_choice->encrypts |= source != NULL && gossip_bucket_encryption_is_on(&source->bucket.encryption);
    ret_choice->requires_encryption = source != NULL && gossip_scope_requires_encryption(source);
    return 0;
}

void api_volume_bucket_probe(struct api_call *call, const struct replica_id *volume,
                             struct api_bucket_choice *choice)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_BUCKET, .bucket = &choice->probe};
    const struct gossip_volume *existing =
        volume == NULL ? NULL : gossip_control_volume(gossip_peer_control(api_peer(call)), volume);
    choice->encrypts |=
        existing != NULL ? gossip_scope_requires_encryption(existing) : choice->requires_encryption;
    if (choice->is_explicit && api_volume_bucket_need_operator(call) != 0)
        return;
    choice->probe = (struct gossip_bucket_request){
        .kind = GOSSIP_BUCKET_PROBE, .address = choice->address, .encrypts = choice->encrypts};
    if (volume != NULL)
        request.volume = *volume;
    api_request_await(call, &request);
}

struct gossip_volume_bucket api_volume_bucket_probed(const struct api_bucket_choice *choice,
                                                     const uint8_t *result, size_t n)
{
    const struct gossip_bucket_probed probed = GOSSIP_ANSWER(struct gossip_bucket_probed, result, n);
    struct gossip_volume_bucket bucket = {.epoch = probed.epoch, .encryption.key = probed.key_id};
    memcpy(bucket.address, choice->address, sizeof bucket.address);
    if (gossip_bucket_encryption_is_on(&bucket.encryption))
        api_random_id(&bucket.encryption.salt);
    return bucket;
}

int api_volume_bucket_need_encryption(struct api_call *call, const struct api_bucket_choice *choice,
                                      const struct gossip_volume *volume)
{
    if (!choice->encrypts || gossip_bucket_encryption_is_on(&volume->bucket.encryption))
        return 0;
    if (volume->bucket.address[0] == '\0')
        api_call_fail(
            call, REPLICA_E_REFUSED,
            "volume %s has no bucket; `remora volume bucket %s URL --encrypt` gives it an encrypted one",
            volume->name, volume->name);
    else
        api_call_fail(call, REPLICA_E_REFUSED,
                      "volume %s already has an unencrypted bucket, which cannot be changed; `remora volume "
                      "clone %s NEW --encrypt` makes an encrypted copy",
                      volume->name, volume->name);
    return REPLICA_E_REFUSED;
}

void api_volume_bucket_pack_keys(struct api_pack *out, const struct gossip_volume_bucket *bucket)
{
    const bool is_encrypted = gossip_bucket_encryption_is_on(&bucket->encryption);
    char id[2 * REPLICA_ID_SIZE + 1];
    replica_id_format(&bucket->encryption.key, id);
    api_pack_cstr(out, "url", bucket->address);
    api_pack_uint(out, "epoch", bucket->epoch);
    api_pack_bool(out, "encrypted", is_encrypted);
    if (api_pack_has(out, "key_id", is_encrypted))
        api_pack_cstr(out, "key_id", id);
}

void api_volume_bucket_pack(struct api_pack *out, const struct gossip_volume *volume)
{
    if (!api_pack_has(out, "bucket", volume->bucket.address[0] != '\0'))
        return;
    api_pack_map(out, "bucket");
    api_volume_bucket_pack_keys(out, &volume->bucket);
    api_pack_bool(out, "fenced", volume->bucket.is_fenced);
    if (volume->bucket.erasure != GOSSIP_ERASURE_NONE)
        api_pack_cstr(out, "erasure",
                      volume->bucket.erasure == GOSSIP_ERASURE_RUNNING ? "running" : "scheduled");
    api_pack_end(out);
}
