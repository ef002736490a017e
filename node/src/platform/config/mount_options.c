#include "platform/config/mount_options.h"

#include "platform/process/quantity.h"
#include "replica/error.h"

#include <assert.h>
#include <endian.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS           30000
#define READ_ONLY_TIMEOUT_MS 600000 /* A failed read kills a server that has mapped its model. */

/* The table */

#define FIELD(name)                                                                                          \
    .offset = offsetof(struct node_mount_options, name), .size = sizeof MOUNT_OPTIONS_DEFAULT.name

const struct node_mount_options MOUNT_OPTIONS_DEFAULT = {
    .uid = NODE_MOUNT_OWNER_ANY, .gid = NODE_MOUNT_OWNER_ANY, .sub = {"", 0}, .fd = -1};

static const char *const COMMIT_NAMES[] = {"auto", "manual"};
static const char *const FOLLOW_NAMES[] = {"off", "on", "warm"};

const struct mount_option MOUNT_OPTIONS[] = {
    {
        .key = "read_only",
        .name = "read-only",
        .kind = MOUNT_OPTION_SWITCH,
        .traits = MOUNT_OPTION_IS_FLAG | MOUNT_OPTION_BINDS,
        FIELD(read_only),
        .max = 1,
    },
    {
        .key = "shared",
        .name = "shared",
        .attribute = "shared",
        .kind = MOUNT_OPTION_SWITCH,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_IS_FLAG | MOUNT_OPTION_IS_SHOWN | MOUNT_OPTION_BINDS,
        FIELD(shared),
        .max = 1,
        .ability = "can_share",
    },
    {
        .key = "cache_time_ms",
        .name = "cache-time",
        .attribute = "cacheTime",
        .kind = MOUNT_OPTION_DURATION,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_IS_FLAG | MOUNT_OPTION_IS_SHOWN | MOUNT_OPTION_BINDS,
        FIELD(cache_time_ms),
        .max = MOUNT_OPTIONS_CACHE_TIME_MS_MAX,
        .usage = "=S",
        .expected = "a duration of at most 1h, such as 1s or 500ms",
        .ability = "can_cache",
    },
    {
        .key = "commit",
        .name = "commit",
        .attribute = "commit",
        .kind = MOUNT_OPTION_CHOICE,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_IS_FLAG | MOUNT_OPTION_BINDS,
        FIELD(manual),
        .max = 1,
        .names = COMMIT_NAMES,
        .usage = "=auto|manual|success",
        .expected = "auto or manual",
    },
    {
        .key = "follow",
        .name = "follow",
        .attribute = "follow",
        .kind = MOUNT_OPTION_LEVEL,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_IS_FLAG,
        FIELD(follow),
        .min = NODE_MOUNT_FOLLOW_WARM,
        .max = NODE_MOUNT_FOLLOW_WARM,
        .names = FOLLOW_NAMES,
        .usage = "[=warm]",
        .expected = "warm",
        .ability = "can_follow",
    },
    {
        .key = "verify",
        .name = "verify",
        .attribute = "verify",
        .kind = MOUNT_OPTION_SWITCH,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_IS_FLAG | MOUNT_OPTION_IS_SHOWN,
        FIELD(verifies),
        .max = 1,
        .ability = "can_verify",
    },
    {
        .key = "preload",
        .name = "preload",
        .attribute = "preload",
        .kind = MOUNT_OPTION_SWITCH,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_IS_FLAG | MOUNT_OPTION_IS_SHOWN,
        FIELD(preloads),
        .max = 1,
        .ability = "can_preload",
    },
    {
        .key = "scratch",
        .name = "scratch",
        .attribute = "scratch",
        .kind = MOUNT_OPTION_SWITCH,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_IS_FLAG | MOUNT_OPTION_IS_SHOWN | MOUNT_OPTION_BINDS,
        FIELD(scratch),
        .max = 1,
        .ability = "can_scratch",
    },
    {
        /* `remora mount` takes it from the global --timeout, which accepts more than a mount does. */
        .key = "read_timeout_ms",
        .name = "timeout",
        .attribute = "timeout",
        .kind = MOUNT_OPTION_DURATION,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_CLAMPS,
        FIELD(read_timeout_ms),
        .min = 1,
        .max = MOUNT_OPTIONS_TIMEOUT_MS_MAX,
        .usage = "=S",
        .expected = "a duration of at most 12h, such as 600 or 10m",
        .ability = "can_wait",
    },
    {
        .key = "uid",
        .name = "uid",
        .attribute = "uid",
        .kind = MOUNT_OPTION_OWNER,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_IS_FLAG,
        FIELD(uid),
        .max = NODE_MOUNT_OWNER_ANY - 1,
        .usage = "=U",
        .expected = "a numeric user id",
    },
    {
        .key = "gid",
        .name = "gid",
        .attribute = "gid",
        .kind = MOUNT_OPTION_OWNER,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_IS_FLAG,
        FIELD(gid),
        .max = NODE_MOUNT_OWNER_ANY - 1,
        .usage = "=G",
        .expected = "a numeric group id",
    },
    {
        .key = "all_users",
        .name = "all-users",
        .kind = MOUNT_OPTION_SWITCH,
        .traits = MOUNT_OPTION_IS_WORD | MOUNT_OPTION_IS_FLAG | MOUNT_OPTION_IS_SHOWN,
        FIELD(all_users),
        .max = 1,
        .ability = "can_serve_all",
    },
    {
        .key = "private",
        .kind = MOUNT_OPTION_SWITCH,
        FIELD(is_private),
        .max = 1,
    },
    {
        .key = "supervised",
        .kind = MOUNT_OPTION_SWITCH,
        FIELD(supervised),
        .max = 1,
    },
    {
        .key = "group_writes",
        .kind = MOUNT_OPTION_SWITCH,
        FIELD(group_writes),
        .max = 1,
    },
    {
        .key = "temporary",
        .kind = MOUNT_OPTION_SWITCH,
        FIELD(temporary),
        .max = 1,
        .ability = "can_reference",
    },
    {0},
};

_Static_assert(sizeof MOUNT_OPTIONS / sizeof MOUNT_OPTIONS[0] <= MOUNT_OPTIONS_MAX + 1, "all rows fit");
_Static_assert(sizeof(enum node_mount_follow) == sizeof(uint32_t), "a field is a bool or has 32 bits");

/* One option */

uint32_t mount_options_get(const struct node_mount_options *options, const struct mount_option *option)
{
    const void *field = (const char *)options + option->offset;

    if (option->size == sizeof(bool))
        return *(const bool *)field;

    assert(option->size == sizeof(uint32_t));
    return *(const uint32_t *)field;
}

void mount_options_set(struct node_mount_options *options, const struct mount_option *option, uint32_t value)
{
    void *field = (char *)options + option->offset;

    assert(value <= option->max);

    if (option->size == sizeof(bool))
        *(bool *)field = value != 0;
    else
        *(uint32_t *)field = value;
}

bool mount_options_is_default(const struct node_mount_options *options, const struct mount_option *option)
{
    return mount_options_get(options, option) == mount_options_get(&MOUNT_OPTIONS_DEFAULT, option);
}

bool mount_options_is_switch(const struct mount_option *option)
{
    return option->kind == MOUNT_OPTION_SWITCH || option->kind == MOUNT_OPTION_LEVEL;
}

static bool find_name(const struct mount_option *option, const char *name, uint64_t *ret_value)
{
    assert(option->names != NULL);

    for (uint32_t value = 0; value <= option->max; value++) {
        if (strcmp(option->names[value], name) == 0) {
            *ret_value = value;
            return true;
        }
    }
    return false;
}

static bool parse_value(const struct mount_option *option, const char *text, uint64_t *ret_value)
{
    switch (option->kind) {
    case MOUNT_OPTION_SWITCH:
        return false;
    case MOUNT_OPTION_LEVEL:
    case MOUNT_OPTION_CHOICE:
        return find_name(option, text, ret_value);
    case MOUNT_OPTION_DURATION:
        return node_quantity_parse_duration(text, NODE_SECOND_MS, ret_value) == 0;
    case MOUNT_OPTION_OWNER:
        *ret_value = strtoull(text, NULL, 10);
        return text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
    }
    return false;
}

bool mount_options_parse(struct node_mount_options *options, const struct mount_option *option,
                         const char *text)
{
    uint64_t value = 1;

    if (text == NULL && !mount_options_is_switch(option))
        return false;
    if (text != NULL && (!parse_value(option, text, &value) || value < option->min || value > option->max))
        return false;

    mount_options_set(options, option, (uint32_t)value);
    return true;
}

bool mount_options_choose(struct node_mount_options *options, const struct mount_option *option,
                          const char *name)
{
    uint64_t value;

    if (!find_name(option, name, &value))
        return false;

    mount_options_set(options, option, (uint32_t)value);
    return true;
}

const char *mount_options_format(const struct node_mount_options *options, const struct mount_option *option,
                                 char ret_word[MOUNT_OPTIONS_TEXT_MAX])
{
    const uint32_t value = mount_options_get(options, option);

    assert(option->name != NULL);
    assert(!mount_options_is_default(options, option));

    if (mount_options_is_switch(option) && value == 1)
        snprintf(ret_word, MOUNT_OPTIONS_TEXT_MAX, "%s", option->name);
    else if (option->names != NULL)
        snprintf(ret_word, MOUNT_OPTIONS_TEXT_MAX, "%s=%s", option->name, option->names[value]);
    else if (option->kind == MOUNT_OPTION_DURATION)
        snprintf(ret_word, MOUNT_OPTIONS_TEXT_MAX, "%s=%.10gs", option->name, (double)value / 1000);
    else
        snprintf(ret_word, MOUNT_OPTIONS_TEXT_MAX, "%s=%u", option->name, (unsigned)value);
    return ret_word;
}

/* The rules */

static int refuse(char message[MOUNT_OPTIONS_TEXT_MAX], const char *text)
{
    snprintf(message, MOUNT_OPTIONS_TEXT_MAX, "%s", text);
    return REPLICA_E_INVALID;
}

int mount_options_check_follow(const struct replica_view_version *version,
                               char ret_message[MOUNT_OPTIONS_TEXT_MAX])
{
    if (version->kind == REPLICA_VIEW_LATEST || version->kind == REPLICA_VIEW_TAG)
        return 0;

    snprintf(ret_message, MOUNT_OPTIONS_TEXT_MAX,
             "cannot follow @%s, because a %s is a fixed version; follow the volume or a tag", version->text,
             version->kind == REPLICA_VIEW_COMMIT ? "commit" : "time");
    return REPLICA_E_INVALID;
}

int mount_options_check_preload(const struct node_mount_options *options,
                                char ret_message[MOUNT_OPTIONS_TEXT_MAX])
{
    if (!options->preloads || (options->read_only && !options->shared))
        return 0;

    return refuse(
        ret_message,
        "preload needs a read-only mount that is not shared; mount a tag, or make the mount read-only");
}

static int check_shared(const struct node_mount_options *options, bool has_origin, char *message)
{
    if (has_origin)
        return refuse(message,
                      "a volume with an origin is read-only, so its mounts cannot be shared; use follow "
                      "to see each refresh");

    if (options->version.kind != REPLICA_VIEW_LATEST) {
        snprintf(message, MOUNT_OPTIONS_TEXT_MAX,
                 "a shared mount shows the latest commit, so it cannot show @%s", options->version.text);
        return REPLICA_E_INVALID;
    }

    if (options->manual)
        return refuse(message, "a shared mount commits each closed file, so its commits cannot be manual");
    if (options->follow != NODE_MOUNT_FOLLOW_OFF)
        return refuse(message, "a shared mount is always up to date; omit follow");
    return 0;
}

static int check_scratch(const struct node_mount_options *options, char *message)
{
    if (options->read_only)
        return refuse(message,
                      "a scratch mount takes writes, so it cannot be read-only; it never changes the volume");
    if (options->shared || options->manual)
        return refuse(message, "a scratch mount never commits; omit shared and commit");
    if (options->follow != NODE_MOUNT_FOLLOW_OFF)
        return refuse(message, "a scratch mount cannot follow, because its files would outlast the data that "
                               "they were made from");
    if (options->preloads)
        return refuse(message, "preload needs a read-only mount; omit scratch, or use `remora warm`");
    return 0;
}

int mount_options_check(struct node_mount_options *options, bool has_origin,
                        char ret_message[MOUNT_OPTIONS_TEXT_MAX])
{
    if (options->scratch && check_scratch(options, ret_message) != 0)
        return REPLICA_E_INVALID;
    if (!options->scratch && (has_origin || options->version.kind != REPLICA_VIEW_LATEST))
        options->read_only = true;

    if (options->follow != NODE_MOUNT_FOLLOW_OFF &&
        mount_options_check_follow(&options->version, ret_message) != 0)
        return REPLICA_E_INVALID;
    if (options->shared && check_shared(options, has_origin, ret_message) != 0)
        return REPLICA_E_INVALID;
    if (options->cache_time_ms != 0 && !options->shared)
        return refuse(ret_message,
                      "a cache time needs a shared mount; other mounts cache all names until they reload");
    return mount_options_check_preload(options, ret_message);
}

uint32_t mount_options_timeout_ms(const struct node_mount_options *options)
{
    if (options->read_timeout_ms != 0)
        return options->read_timeout_ms;
    return mount_options_publishes(options) ? TIMEOUT_MS : READ_ONLY_TIMEOUT_MS;
}

/* Comparing */

/* Gives options that have the same effect the same values. */
static struct node_mount_options normalize(const struct node_mount_options *options)
{
    struct node_mount_options normal = *options;

    normal.read_timeout_ms = mount_options_timeout_ms(options);
    if (options->read_only)
        normal.manual = false;
    return normal;
}

bool mount_options_agree(const struct node_mount_options *a, const struct node_mount_options *b,
                         unsigned traits)
{
    const struct node_mount_options first = normalize(a);
    const struct node_mount_options second = normalize(b);

    MOUNT_OPTIONS_EACH (option) {
        if ((option->traits & traits) != traits)
            continue;
        if (mount_options_get(&first, option) != mount_options_get(&second, option))
            return false;
    }
    return true;
}

/* The stored record */

bool mount_options_are_storable(const struct node_mount_options *options)
{
    MOUNT_OPTIONS_EACH (option) {
        if (!mount_options_is_default(options, option) && mount_options_get(options, option) > option->max)
            return false;
    }

    /* The code of a cache time relies on the state of a shared mount. */
    return options->cache_time_ms == 0 || options->shared;
}

size_t mount_options_encode(const struct node_mount_options *options,
                            uint8_t ret_record[MOUNT_OPTIONS_RECORD_MAX])
{
    size_t n = 0;

    MOUNT_OPTIONS_EACH (option) {
        if (mount_options_is_default(options, option))
            continue;

        const size_t key_size = strlen(option->key) + 1;
        const uint32_t value = htobe32(mount_options_get(options, option));
        assert(n + key_size + sizeof value < MOUNT_OPTIONS_RECORD_MAX);

        memcpy(ret_record + n, option->key, key_size);
        memcpy(ret_record + n + key_size, &value, sizeof value);
        n += key_size + sizeof value;
    }

    ret_record[n] = '\0';
    return n + 1;
}

static int decode_option(struct node_mount_options *options, const char *key, uint32_t value)
{
    MOUNT_OPTIONS_EACH (option) {
        if (strcmp(option->key, key) != 0)
            continue;
        if (value > option->max)
            return REPLICA_E_CORRUPT;
        mount_options_set(options, option, value);
    }
    return 0;
}

int mount_options_decode(struct node_mount_options *options, const uint8_t *record, size_t n)
{
    struct node_mount_options decoded = *options;
    size_t at = 0;

    while (at < n && record[at] != '\0') {
        const char *key = (const char *)record + at;
        uint32_t value;

        at += strnlen(key, n - at) + 1;
        if (at + sizeof value > n)
            return REPLICA_E_CORRUPT;

        memcpy(&value, record + at, sizeof value);
        at += sizeof value;
        if (decode_option(&decoded, key, be32toh(value)) != 0)
            return REPLICA_E_CORRUPT;
    }
    if (at + 1 != n)
        return REPLICA_E_CORRUPT;

    if (!mount_options_are_storable(&decoded))
        return REPLICA_E_CORRUPT;

    *options = decoded;
    return 0;
}
