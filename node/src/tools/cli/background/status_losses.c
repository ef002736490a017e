#include "tools/cli/background/status_losses.h"

#include "replica/plural.h"

#define NAMED_MAX 5 /* files of one volume */
#define NAMES_MAX 256

static void format_names(const struct cli_value *loss, char ret_text[NAMES_MAX])
{
    size_t named = 0, n = 0;

    ret_text[0] = '\0';
    CLI_EACH (path, loss, "paths") {
        if (named == NAMED_MAX || n >= NAMES_MAX)
            break;
        n += (size_t)snprintf(ret_text + n, NAMES_MAX - n, "%s%s", named == 0 ? ": " : ", ",
                              cli_value_label(path, NULL));
        named++;
    }

    if (n < NAMES_MAX && named < cli_value_number(loss, "files"))
        snprintf(ret_text + n, NAMES_MAX - n, "; the node's log names all");
}

void background_status_losses_describe(const struct cli_value *losses, struct background_topic *topic)
{
    CLI_EACH (loss, losses, "losses") {
        const unsigned long long files = cli_value_number(loss, "files"),
                                 undone = cli_value_number(loss, "undone");
        const char *volume = cli_value_label(loss, "volume");
        char names[NAMES_MAX];

        format_names(loss, names);
        background_summary_add(topic,
                               "%s: a power or disk failure destroyed the uncommitted writes to %llu %s%s",
                               volume, files, replica_plural(files, "file", "files"), names);
        if (undone > 0)
            background_summary_add(topic, "%s: %llu %s removed or renamed after those writes %s back", volume,
                                   undone, replica_plural(undone, "path that was", "paths that were"),
                                   replica_plural(undone, "is", "are"));
    }
}
