#include "tools/cli/fstab/invocation.h"

#include "platform/process/mount_table.h"
#include "tools/cli/background/process.h"
#include "tools/cli/fstab/lines.h"

#include <dirent.h>
#include <fnmatch.h>
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WORDS_MAX 256 /* of the command line; further ones are ignored */

/* The flags of util-linux 2.42 that matter here, and all that take a value. getopt(3) skips the others. */
enum { FLAG_SOURCE = UCHAR_MAX + 1, FLAG_TARGET, FLAG_PREFIX, FLAG_FORCES_TABLE, FLAG_OTHER };
static const char SHORT_FLAGS[] = "aL:m::N:o:O:t:T:U:";
static const struct option LONG_FLAGS[] = {{"all", no_argument, NULL, 'a'},
                                           {"fstab", required_argument, NULL, 'T'},
                                           {"options", required_argument, NULL, 'o'},
                                           {"options-source-force", no_argument, NULL, FLAG_FORCES_TABLE},
                                           {"source", required_argument, NULL, FLAG_SOURCE},
                                           {"target", required_argument, NULL, FLAG_TARGET},
                                           {"target-prefix", required_argument, NULL, FLAG_PREFIX},
                                           {"label", required_argument, NULL, FLAG_OTHER},
                                           {"map-groups", required_argument, NULL, FLAG_OTHER},
                                           {"map-users", required_argument, NULL, FLAG_OTHER},
                                           {"namespace", required_argument, NULL, FLAG_OTHER},
                                           {"options-mode", required_argument, NULL, FLAG_OTHER},
                                           {"options-source", required_argument, NULL, FLAG_OTHER},
                                           {"test-opts", required_argument, NULL, FLAG_OTHER},
                                           {"types", required_argument, NULL, FLAG_OTHER},
                                           {"uuid", required_argument, NULL, FLAG_OTHER},
                                           {0}};

/* The strings are borrowed from the command line. */
struct command {
    const char *source, *target, *prefix; /* or NULL */
    const char *tables[WORDS_MAX];
    size_t tables_n;
    bool says_shared, is_for_all, forces_table;
};

static void read_flag(int flag, struct command *command)
{
    switch (flag) {
    case 'a':
        command->is_for_all = true;
        break;
    case 'o':
        command->says_shared |= mount_table_lists(optarg, "shared");
        break;
    case 'T':
        command->tables[command->tables_n++] = optarg;
        break;
    case FLAG_FORCES_TABLE:
        command->forces_table = true;
        break;
    case FLAG_SOURCE:
        command->source = optarg;
        break;
    case FLAG_TARGET:
        command->target = optarg;
        break;
    case FLAG_PREFIX:
        command->prefix = optarg;
        break;
    default:
        break;
    }
}

/* text: the words, each with its NUL. */
static void read_command(const struct replica_buffer *text, struct command *command)
{
    char *words[WORDS_MAX + 1] = {NULL};
    int n = 0;

    for (size_t at = 0; at < text->size && n < WORDS_MAX; at += strlen(words[n++]) + 1)
        words[n] = (char *)text->data + at;
    if (n == 0)
        return;

    /* An optind of 0 makes getopt(3) forget the helper's own arguments. */
    optind = 0;
    opterr = 0;
    for (int flag; (flag = getopt_long(n, words, SHORT_FLAGS, LONG_FLAGS, NULL)) != -1;)
        read_flag(flag, command);

    if (command->source == NULL && optind < n)
        command->source = words[optind++];
    if (command->target == NULL && optind < n)
        command->target = words[optind];
}

/* Whether mount(8) turns the written source into the one that it has passed. */
static bool becomes_source(const char *written, const char *passed)
{
    char path[PATH_MAX];

    if (strcmp(written, passed) == 0)
        return true;
    return passed[0] == '/' && realpath(written, path) != NULL && strcmp(path, passed) == 0;
}

/* The tables */

struct search {
    const char *source, *path, *prefix;
    struct fstab_invocation *invocation;
    bool is_found;
};

static void search_file(struct search *search, const char *file)
{
    struct fstab_line line = {.table = file, .prefix = search->prefix};

    while (fstab_lines_next(&line)) {
        if (search->is_found || strcmp(line.path, search->path) != 0 ||
            !becomes_source(line.source, search->source))
            continue;

        search->is_found = true;
        search->invocation->says_shared |= line.says_shared;
        snprintf(search->invocation->source, sizeof search->invocation->source, "%s", line.source);
    }
}

/* A table is a file, or a directory of files. */
static void search_table(struct search *search, const char *table)
{
    char file[PATH_MAX + NAME_MAX + 1];

    DIR *listing = opendir(table);
    if (listing == NULL) {
        search_file(search, table);
        return;
    }

    for (const struct dirent *entry; (entry = readdir(listing)) != NULL;) {
        snprintf(file, sizeof file, "%s/%s", table, entry->d_name);
        if (fnmatch("*.fstab", entry->d_name, FNM_PERIOD) == 0)
            search_file(search, file);
    }
    closedir(listing);
}

static void search_tables(struct search *search, const struct command *command)
{
    const char *standard = getenv("LIBMOUNT_FSTAB");

    if (command->tables_n == 0)
        search_table(search, standard != NULL ? standard : FSTAB_FILE);
    for (size_t i = 0; i < command->tables_n; i++)
        search_table(search, command->tables[i]);
}

void fstab_invocation_recover(const char *source, const char *path, struct fstab_invocation *ret_invocation)
{
    struct replica_buffer text = {0};
    struct command command = {.tables_n = 0};

    if (background_process_read(getppid(), "cmdline", &text))
        read_command(&text, &command);

    /* mount(8) reads no table if it has both a source and a directory. */
    const bool is_complete =
        command.source != NULL && command.target != NULL && becomes_source(command.source, source);

    *ret_invocation =
        (struct fstab_invocation){.says_shared = command.says_shared, .is_for_all = command.is_for_all};
    snprintf(ret_invocation->source, sizeof ret_invocation->source, "%s",
             is_complete ? command.source : source);

    struct search search = {
        .source = source, .path = path, .prefix = command.prefix, .invocation = ret_invocation};
    if (!is_complete || command.forces_table)
        search_tables(&search, &command);

    replica_buffer_close(&text);
}
