#include "tools/cli/mount/options.h"

static struct field field_of_option(const struct mount_option *option, uint32_t value)
{
    if (option->kind == MOUNT_OPTION_SWITCH)
        return field_bool(option->key, value != 0);
    if (option->names != NULL)
        return field_text(option->key, option->names[value]);
    return field_uint(option->key, value);
}

struct field cli_options_field(const struct node_mount_options *options, struct cli_options_fields *storage)
{
    size_t n = 0;

    MOUNT_OPTIONS_EACH (option)
        if (!mount_options_is_default(options, option))
            storage->items[n++] = field_of_option(option, mount_options_get(options, option));

    storage->items[n] = (struct field){.is_end = true};
    return field_group(storage->items);
}

/* An option keeps its default if the node does not report it, or has a value that this release lacks. */
struct node_mount_options cli_options_of_mount(const struct cli_value *mount)
{
    struct node_mount_options options = MOUNT_OPTIONS_DEFAULT;

    MOUNT_OPTIONS_EACH (option) {
        if (!cli_value_has(mount, option->key))
            continue;

        if (option->kind == MOUNT_OPTION_SWITCH)
            mount_options_set(&options, option, cli_value_bool(mount, option->key));
        else if (option->names != NULL)
            (void)mount_options_choose(&options, option, cli_value_text(mount, option->key));
        else if (cli_value_number(mount, option->key) <= option->max)
            mount_options_set(&options, option, (uint32_t)cli_value_number(mount, option->key));
    }
    return options;
}
