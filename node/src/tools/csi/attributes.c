#include "tools/csi/attributes.h"

#include "platform/process/quantity.h"

#include <stdio.h>
#include <stdlib.h>

#define KEYS      "volume, tag, subPath, follow, commit, shared, cacheTime, uid, gid, preload, verify and timeout"
#define PAIRS_MAX 64 /* more than the attributes and the keys that Kubernetes adds */

enum access_mode {
    MODE_ONE_WRITER = 1,
    MODE_ONE_READER,
    MODE_MANY_READERS,
    MODE_MANY_WRITERS = 5,
    MODE_LAST = 7
};

/* Each reader returns false if the value is invalid. */

static bool read_choice(const char *value, const char *no, const char *yes, bool *ret_yes)
{
    *ret_yes = strcmp(value, yes) == 0;
    return *ret_yes || strcmp(value, no) == 0;
}

static bool read_id(const char *value, uint32_t *ret_id)
{
    const unsigned long long id = strtoull(value, NULL, 10);
    *ret_id = (uint32_t)id;
    return value[0] != '\0' && value[strspn(value, "0123456789")] == '\0' && id < CSI_OWNER_ANY;
}

static bool read_volume_name(const char *value, struct csi_attributes *attributes)
{
    if (origin_word_is(value)) {
        attributes->url = value;
        return true;
    }
    snprintf(attributes->word.volume, sizeof attributes->word.volume, "%s", value);
    return gossip_volume_name_valid(value, strlen(value));
}

static bool read_tag(const char *value, struct csi_attributes *attributes)
{
    char text[VERSION_WORD_MAX + 1], message[VERSION_WORD_MESSAGE_MAX];
    const int n = snprintf(text, sizeof text, "v@%s", value);
    struct version_word word;
    if (n >= (int)sizeof text || version_word_parse(text, (size_t)n, &word, message) != 0)
        return false;
    attributes->word.version = word.version;
    return true;
}

static bool read_sub_path(const char *value, struct csi_attributes *attributes)
{
    size_t n;
    return replica_path_canonicalize(value, strlen(value), attributes->sub, &n) == 0;
}

static bool read_following(const char *value, struct csi_attributes *attributes)
{
    bool follows = true;
    const bool warms = strcmp(value, "warm") == 0,
               is_valid = warms || read_choice(value, "false", "true", &follows);
    attributes->follow = warms     ? NODE_MOUNT_FOLLOW_WARM
                         : follows ? NODE_MOUNT_FOLLOW_ON
                                   : NODE_MOUNT_FOLLOW_OFF;
    return is_valid;
}

static bool read_commit_mode(const char *value, struct csi_attributes *attributes)
{
    return read_choice(value, "auto", "manual", &attributes->manual);
}

static bool read_shared(const char *value, struct csi_attributes *attributes)
{
    attributes->says_shared = true;
    return read_choice(value, "false", "true", &attributes->shared);
}

static bool read_uid(const char *value, struct csi_attributes *attributes)
{
    return read_id(value, &attributes->uid);
}

static bool read_gid(const char *value, struct csi_attributes *attributes)
{
    return read_id(value, &attributes->gid);
}

static bool read_verify(const char *value, struct csi_attributes *attributes)
{
    return read_choice(value, "false", "true", &attributes->verifies);
}

static bool read_preload(const char *value, struct csi_attributes *attributes)
{
    return read_choice(value, "false", "true", &attributes->preloads);
}

static bool read_duration(const char *value, struct csi_attributes *attributes)
{
    uint64_t ms = 0;
    const int rv = node_quantity_parse_duration(value, NODE_SECOND_MS, &ms);
    attributes->timeout_ms = (uint32_t)ms;
    return rv == 0 && ms > 0 && ms <= MOUNT_WORDS_TIMEOUT_MS_MAX;
}

static bool read_cache_time(const char *value, struct csi_attributes *attributes)
{
    return mount_words_parse_cache_time(value, &attributes->cache_time_ms);
}

static const struct attribute {
    const char *key;
    bool (*read)(const char *value, struct csi_attributes *attributes);
    const char *expected;
    bool chooses_data;
} ATTRIBUTES[] = {
    {CSI_ATTRIBUTES_VOLUME, read_volume_name, "a URL, or a volume's name without a tag or a path", true},
    {"tag", read_tag, "a tag, a commit id or a time such as 20270131T120000Z", true},
    {"subPath", read_sub_path, "a directory inside the volume", true},
    {"follow", read_following, "true, false or warm", false},
    {"commit", read_commit_mode, "auto or manual", false},
    {"shared", read_shared, "true or false", false},
    {"cacheTime", read_cache_time, MOUNT_WORDS_CACHE_TIME_FORM, false},
    {"uid", read_uid, "a numeric user id", false},
    {"gid", read_gid, "a numeric group id", false},
    {"preload", read_preload, "true or false", false},
    {"verify", read_verify, "true or false", false},
    {"timeout", read_duration, "a duration of at most 12h, such as 600 or 10m", false},
};

const char *csi_attributes_find(Csi__Pair *const *pairs, size_t n, const char *key)
{
    while (n-- > 0) /* In a protobuf map, the last value of a key wins. */
        if (strcmp(pairs[n]->key, key) == 0)
            return pairs[n]->value;
    return NULL;
}

bool csi_attributes_is_reserved(const char *key)
{
    return strncmp(key, "csi.storage.k8s.io/", strlen("csi.storage.k8s.io/")) == 0 ||
           strcmp(key, "storage.kubernetes.io/csiProvisionerIdentity") == 0;
}

static enum csi_status read_pair(struct csi_call *call, const Csi__Pair *pair, bool is_class,
                                 struct csi_attributes *attributes)
{
    for (size_t i = 0; i < sizeof ATTRIBUTES / sizeof ATTRIBUTES[0]; i++) {
        const struct attribute *attribute = &ATTRIBUTES[i];
        if (strcmp(attribute->key, pair->key) != 0)
            continue;
        if (is_class && attribute->chooses_data)
            return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                                 "a StorageClass creates new volumes, so it cannot have the parameter %s; "
                                 "use a PersistentVolume for existing data",
                                 pair->key);
        if (attribute->read(pair->value, attributes))
            return CSI_OK;
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the attribute %s must be %s, not \"%.200s\"",
                             pair->key, attribute->expected, pair->value);
    }
    return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                         "the attribute \"%.200s\" is unknown; the attributes are " KEYS, pair->key);
}

static int check_sharing(const struct csi_attributes *attributes, char ret_message[MOUNT_WORDS_MESSAGE_MAX])
{
    if (attributes->url != NULL) {
        strcpy(ret_message, MOUNT_WORDS_ORIGIN_NOT_SHARED);
        return REPLICA_E_INVALID;
    }
    return mount_words_check_shared(&attributes->word.version, attributes->manual, attributes->follow,
                                    ret_message);
}

/* protobuf-c cuts a string at its first zero byte. With one, a pod could write a second key that equals the kubelet's key for its
 * namespace. */
static enum csi_status check_keys(struct csi_call *call, Csi__Pair *const *pairs, size_t n)
{
    if (n > PAIRS_MAX)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "there are more than %d attributes", PAIRS_MAX);
    for (size_t i = 0; i < n; i++)
        if (csi_attributes_find(pairs, i, pairs[i]->key) != NULL)
            return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the attribute \"%.200s\" occurs twice",
                                 pairs[i]->key);
    return CSI_OK;
}

static enum csi_status read_pairs(struct csi_call *call, Csi__Pair *const *pairs, size_t n, bool is_class,
                                  struct csi_attributes *attributes)
{
    char message[MOUNT_WORDS_MESSAGE_MAX];
    *attributes = (struct csi_attributes){.uid = CSI_OWNER_ANY, .gid = CSI_OWNER_ANY};
    if (check_keys(call, pairs, n) != CSI_OK)
        return CSI_INVALID_ARGUMENT;
    for (size_t i = 0; i < n; i++)
        if (!csi_attributes_is_reserved(pairs[i]->key) &&
            read_pair(call, pairs[i], is_class, attributes) != CSI_OK)
            return CSI_INVALID_ARGUMENT;
    if (attributes->follow != NODE_MOUNT_FOLLOW_OFF &&
        mount_words_check_follow(&attributes->word.version, message) != 0)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "%s", message);
    if (attributes->shared && check_sharing(attributes, message) != 0)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "%s", message);
    return CSI_OK;
}

enum csi_status csi_attributes_check_class(struct csi_call *call, Csi__Pair *const *pairs, size_t n)
{
    struct csi_attributes attributes;
    return read_pairs(call, pairs, n, true, &attributes);
}

static bool is_reader(const Csi__Access *access)
{
    return access->mode->mode == MODE_ONE_READER || access->mode->mode == MODE_MANY_READERS;
}

size_t csi_attributes_default(struct csi_call *call, const Csi__CreateRequest *request, Csi__Pair **ret_pairs)
{
    static Csi__Pair shared = {PROTOBUF_C_MESSAGE_INIT(&csi__pair__descriptor), "shared", "true"};
    static Csi__Pair cache_time = {PROTOBUF_C_MESSAGE_INIT(&csi__pair__descriptor), "cacheTime", "1s"};
    char message[MOUNT_WORDS_MESSAGE_MAX];
    struct csi_attributes chosen;
    bool is_writable = false;
    size_t n = 0;
    for (size_t i = 0; i < request->n_accesses; i++)
        is_writable |= !is_reader(request->accesses[i]);
    (void)read_pairs(call, request->parameters, request->n_parameters, true, &chosen);
    if (!is_writable || chosen.says_shared || check_sharing(&chosen, message) != 0)
        return 0;
    ret_pairs[n++] = &shared;
    if (csi_attributes_find(request->parameters, request->n_parameters, cache_time.key) == NULL)
        ret_pairs[n++] = &cache_time;
    return n;
}

enum csi_status csi_attributes_check_access(struct csi_call *call, const Csi__Access *access)
{
    if (access == NULL || access->mode == NULL || access->mode->mode < MODE_ONE_WRITER ||
        access->mode->mode > MODE_LAST)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "the request has no volume capability with a known access mode");
    if (access->block != NULL || access->mount == NULL)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "a volume is not a block device; use volumeMode: Filesystem");
    if (access->mount->n_flags > 0)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "mountOptions such as \"%.200s\" are not supported; use the attributes " KEYS,
                             access->mount->flags[0]);
    return CSI_OK;
}

static enum csi_status apply_access(struct csi_call *call, const Csi__PublishRequest *request,
                                    struct csi_attributes *attributes)
{
    const int32_t mode = request->access->mode->mode;
    const char *group = request->access->mount->group;
    uint32_t gid;
    const bool is_version = attributes->word.version.kind != REPLICA_VIEW_LATEST;
    char message[MOUNT_WORDS_MESSAGE_MAX];
    attributes->read_only =
        request->read_only || is_reader(request->access) || is_version || attributes->url != NULL;
    if (!attributes->says_shared && check_sharing(attributes, message) == 0)
        attributes->shared = mode == MODE_MANY_WRITERS;
    if (mount_words_check_cache_time(attributes->cache_time_ms, attributes->shared, message) != 0)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "%s", message);
    if (group[0] == '\0')
        return CSI_OK;
    if (!read_id(group, &gid))
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "fsGroup must be a numeric group id, not \"%.200s\"",
                             group);
    if (attributes->gid == CSI_OWNER_ANY)
        attributes->gid = gid;
    attributes->group_writes = attributes->gid == gid && !attributes->read_only;
    return CSI_OK;
}

enum csi_status csi_attributes_read(struct csi_call *call, const Csi__PublishRequest *request,
                                    struct csi_attributes *ret_attributes)
{
    if (csi_attributes_check_access(call, request->access) != CSI_OK ||
        read_pairs(call, request->attributes, request->n_attributes, false, ret_attributes) != CSI_OK)
        return CSI_INVALID_ARGUMENT;
    if (ret_attributes->word.volume[0] == '\0' && ret_attributes->url == NULL)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "the attribute volume is missing; name the Remora volume in volumeAttributes");
    return apply_access(call, request, ret_attributes);
}
