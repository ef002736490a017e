#include "platform/config/config_harmless.h"

#include "platform/config/config_internal.h"

/* The switch has no default, so that the compiler asks for a decision about each new type. */
static struct node_harmless_setting read_setting(const struct node_config *config, const struct setting *row)
{
    const void *field = (const char *)config + row->offset;
    struct node_harmless_setting setting = {.name = row->name};

    switch (row->type) {
    case BYTES:
        return (struct node_harmless_setting){row->name, "bytes", *(const uint64_t *)field};
    case FREE_SPACE:
        if (config->free_percent != 0)
            return (struct node_harmless_setting){row->name, "percent", config->free_percent};
        if (config->free_space != NODE_FREE_SPACE_DEFAULT)
            return (struct node_harmless_setting){row->name, "bytes", config->free_space};
        break;

    case NUMBER:
    case LEVEL:
        return (struct node_harmless_setting){row->name, "", *(const uint32_t *)field};
    case PERCENT:
        return (struct node_harmless_setting){row->name, "percent", *(const uint32_t *)field};
    case MILLISECONDS:
        return (struct node_harmless_setting){row->name, "ms", *(const uint32_t *)field};
    case SECONDS:
        return (struct node_harmless_setting){row->name, "s", *(const uint32_t *)field};
    case DAYS:
        return (struct node_harmless_setting){row->name, "days", *(const uint32_t *)field};
    case BOOL:
        setting.value = *(const bool *)field;
        break;

    case JOIN:
        setting.value = config->join_n > 0;
        break;
    case MOUNT:
        setting.value = config->mounts_n > 0;
        break;
    case S3_SOURCE:
        setting.value = config->s3.sources_n > 0;
        break;
    case ROOTS:
        setting.value = config->directories.roots[0] != '\0';
        break;

    case ADDRESS:
    case LOCAL_ADDRESS:
    case PUBLIC_URL:
    case SERVER_URL:
    case VOLUME:
    case BUCKET:
    case ALLOW:
    case PREFIXES:
    case POOLS:
    case FILE_PATH:
    case SOCKET:
    case LISTEN:
    case ADVERTISE:
    case LABEL: {
        const char *text = *(char *const *)field;
        setting.value = text != NULL && text[0] != '\0';
        break;
    }
    }
    return setting;
}

void node_config_each_harmless(const struct node_config *config,
                               void (*visit)(void *context, const struct node_harmless_setting *setting),
                               void *context)
{
    for (size_t i = 0; i < node_settings_count(); i++) {
        const struct node_harmless_setting setting =
            read_setting(config, node_settings_find(node_settings_at(i).name));
        visit(context, &setting);
    }
}
