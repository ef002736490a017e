#include "tools/csi/attributes.h"

#include <stdio.h>
#include <stdlib.h>

#define PAIRS_MAX 64 /* more than the attributes and the keys that Kubernetes adds */

enum access_mode {
    MODE_ONE_WRITER = 1,
    MODE_ONE_READER,
    MODE_MANY_READERS,
    MODE_MANY_WRITERS = 5,
    MODE_LAST = 7
};

/* Each reader returns false if the value is invalid. */

static bool read_id(const char *value, uint32_t *ret_id)
{
    const unsigned long long id = strtoull(value, NULL, 10);
    *ret_id = (uint32_t)id;
    return value[0] != '\0' && value[strspn(value, "0123456789")] == '\0' && id < NODE_MOUNT_OWNER_ANY;
}

static bool read_volume_name(const char *value, struct csi_attributes *attributes)
{
    if (origin_word_is(value)) {
        attributes->url = value;
        return true;
    }
    snprintf(attributes->volume, sizeof attributes->volume, "%s", value);
    return gossip_volume_name_valid(value, strlen(value));
}

static bool read_tag(const char *value, struct csi_attributes *attributes)
{
    char text[VERSION_WORD_MAX + 1], message[VERSION_WORD_MESSAGE_MAX];
    const int n = snprintf(text, sizeof text, "v@%s", value);
    struct version_word word;
    if (n >= (int)sizeof text || version_word_parse(text, (size_t)n, &word, message) != 0)
        return false;
    attributes->options.version = word.version;
    return true;
}

static bool read_sub_path(const char *value, struct csi_attributes *attributes)
{
    size_t n;
    return replica_path_canonicalize(value, strlen(value), attributes->sub, &n) == 0;
}

static bool read_option(const char *value, const struct mount_option *option,
                        struct node_mount_options *options)
{
    if (mount_options_is_switch(option) && strcmp(value, "false") == 0)
        return true; /* That is the default, and no key occurs twice. */
    if (mount_options_is_switch(option) && strcmp(value, "true") == 0)
        return mount_options_parse(options, option, NULL);
    return mount_options_parse(options, option, value);
}

/* These choose the data. The other attributes are in the table of mount options. */
static const struct attribute {
    const char *key;
    bool (*read)(const char *value, struct csi_attributes *attributes);
    const char *expected;
} ATTRIBUTES[] = {
    {CSI_ATTRIBUTES_VOLUME, read_volume_name, "a URL, or a volume's name without a tag or a path"},
    {"tag", read_tag, "a tag, a commit id or a time such as 20270131T120000Z"},
    {"subPath", read_sub_path, "a directory inside the volume"},
};

static const char *list_keys(char ret_text[MOUNT_OPTIONS_TEXT_MAX])
{
    strcpy(ret_text, CSI_ATTRIBUTES_VOLUME ", tag, subPath");

    MOUNT_OPTIONS_EACH (option) {
        const size_t n = strlen(ret_text);
        if (option->attribute != NULL)
            snprintf(ret_text + n, MOUNT_OPTIONS_TEXT_MAX - n, ", %s", option->attribute);
    }
    return ret_text;
}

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

static enum csi_status read_option_pair(struct csi_call *call, const Csi__Pair *pair,
                                        struct node_mount_options *options)
{
    char keys[MOUNT_OPTIONS_TEXT_MAX];

    MOUNT_OPTIONS_EACH (option) {
        if (option->attribute == NULL || strcmp(option->attribute, pair->key) != 0)
            continue;
        if (read_option(pair->value, option, options))
            return CSI_OK;

        const char *expected = option->kind == MOUNT_OPTION_SWITCH ? "true or false" : option->expected;
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the attribute %s must be %s%s, not \"%.200s\"",
                             pair->key, option->kind == MOUNT_OPTION_LEVEL ? "true, false or " : "", expected,
                             pair->value);
    }

    return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                         "the attribute \"%.200s\" is unknown; the attributes are %s", pair->key,
                         list_keys(keys));
}

static enum csi_status read_pair(struct csi_call *call, const Csi__Pair *pair, bool is_class,
                                 struct csi_attributes *attributes)
{
    if (is_class && strcmp(pair->key, CSI_ATTRIBUTES_QUOTA) == 0) {
        if (strcmp(pair->value, "true") == 0 || strcmp(pair->value, "false") == 0)
            return CSI_OK;
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "the parameter quota must be true or false, not \"%.200s\"", pair->value);
    }

    for (size_t i = 0; i < sizeof ATTRIBUTES / sizeof ATTRIBUTES[0]; i++) {
        const struct attribute *attribute = &ATTRIBUTES[i];
        if (strcmp(attribute->key, pair->key) != 0)
            continue;
        if (is_class)
            return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                                 "a StorageClass creates new volumes, so it cannot have the parameter %s; "
                                 "use a PersistentVolume for existing data",
                                 pair->key);
        if (attribute->read(pair->value, attributes))
            return CSI_OK;
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "the attribute %s must be %s, not \"%.200s\"",
                             pair->key, attribute->expected, pair->value);
    }
    return read_option_pair(call, pair, &attributes->options);
}

/* Checks the attributes as they would be for a mount that is shared or not. A cache time and preloading
 * also depend on the pod, so apply_access decides about them. */
static int check_attributes(const struct csi_attributes *attributes, bool is_shared,
                            char ret_message[MOUNT_OPTIONS_TEXT_MAX])
{
    struct node_mount_options options = attributes->options;

    options.shared = is_shared;
    options.cache_time_ms = 0;
    options.preloads = false;
    return mount_options_check(&options, attributes->url != NULL, ret_message);
}

static bool can_share(const struct csi_attributes *attributes)
{
    char message[MOUNT_OPTIONS_TEXT_MAX];

    return check_attributes(attributes, true, message) == 0;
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
    char message[MOUNT_OPTIONS_TEXT_MAX];
    *attributes = (struct csi_attributes){.options = MOUNT_OPTIONS_DEFAULT};
    if (check_keys(call, pairs, n) != CSI_OK)
        return CSI_INVALID_ARGUMENT;
    for (size_t i = 0; i < n; i++)
        if (!csi_attributes_is_reserved(pairs[i]->key) &&
            read_pair(call, pairs[i], is_class, attributes) != CSI_OK)
            return CSI_INVALID_ARGUMENT;
    attributes->says_shared = csi_attributes_find(pairs, n, "shared") != NULL;
    attributes->says_gid = attributes->options.gid != NODE_MOUNT_OWNER_ANY;
    if (check_attributes(attributes, attributes->options.shared, message) != 0)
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
    struct csi_attributes chosen;
    bool is_writable = false;
    size_t n = 0;
    for (size_t i = 0; i < request->n_accesses; i++)
        is_writable |= !is_reader(request->accesses[i]);
    (void)read_pairs(call, request->parameters, request->n_parameters, true, &chosen);
    if (!is_writable || chosen.says_shared || !can_share(&chosen))
        return 0;
    ret_pairs[n++] = &shared;
    if (csi_attributes_find(request->parameters, request->n_parameters, cache_time.key) == NULL)
        ret_pairs[n++] = &cache_time;
    return n;
}

enum csi_status csi_attributes_check_access(struct csi_call *call, const Csi__Access *access)
{
    char keys[MOUNT_OPTIONS_TEXT_MAX];
    if (access == NULL || access->mode == NULL || access->mode->mode < MODE_ONE_WRITER ||
        access->mode->mode > MODE_LAST)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "the request has no volume capability with a known access mode");
    if (access->block != NULL || access->mount == NULL)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "a volume is not a block device; use volumeMode: Filesystem");
    if (access->mount->n_flags > 0)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "mountOptions such as \"%.200s\" are not supported; use the attributes %s",
                             access->mount->flags[0], list_keys(keys));
    return CSI_OK;
}

static enum csi_status apply_group(struct csi_call *call, const char *group,
                                   struct node_mount_options *options)
{
    uint32_t gid;

    if (group[0] == '\0')
        return CSI_OK;
    if (!read_id(group, &gid))
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "fsGroup must be a numeric group id, not \"%.200s\"",
                             group);

    if (options->gid == NODE_MOUNT_OWNER_ANY)
        options->gid = gid;
    options->group_writes = options->gid == gid && !options->read_only;
    return CSI_OK;
}

static enum csi_status apply_access(struct csi_call *call, const Csi__PublishRequest *request,
                                    struct csi_attributes *attributes)
{
    struct node_mount_options *options = &attributes->options;
    const bool asks_preload = options->preloads;
    char message[MOUNT_OPTIONS_TEXT_MAX];

    /* A scratch mount only reads the volume, so it suits any access mode, unless the pod asks for readOnly. */
    if (request->read_only)
        options->scratch = false;
    options->read_only = request->read_only || (is_reader(request->access) && !options->scratch);
    if (!attributes->says_shared && can_share(attributes))
        options->shared = request->access->mode->mode == MODE_MANY_WRITERS;

    options->preloads = false;
    if (mount_options_check(options, attributes->url != NULL, message) != 0)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT, "%s", message);

    /* Other pods may write a claim that has the attribute, so their mounts are not refused. */
    options->preloads = asks_preload;
    attributes->skips_preload = mount_options_check_preload(options, message) != 0;
    if (attributes->skips_preload)
        options->preloads = false;

    return apply_group(call, request->access->mount->group, options);
}

enum csi_status csi_attributes_read(struct csi_call *call, const Csi__PublishRequest *request,
                                    struct csi_attributes *ret_attributes)
{
    if (csi_attributes_check_access(call, request->access) != CSI_OK ||
        read_pairs(call, request->attributes, request->n_attributes, false, ret_attributes) != CSI_OK)
        return CSI_INVALID_ARGUMENT;
    if (ret_attributes->volume[0] == '\0' && ret_attributes->url == NULL)
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "the attribute volume is missing; name the Remora volume in volumeAttributes");
    return apply_access(call, request, ret_attributes);
}
