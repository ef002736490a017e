/* The help that is printed from the table of verbs. */
#include "platform/config/settings.h"
#include "tools/cli/verbs.h"

#include <string.h>

const char CLI_ABOUT[] =
    "Replicated volumes: commit files on one machine, then reload and read them on any other.";
const char CLI_SECOND_NAMES[] =
    "A command whose first argument is VOL can also follow `volume`: `remora volume ls VOL` is the same\n"
    "as `remora ls VOL`. A volume and a path can also be one word: VOL:PATH, or remora://VOL/PATH.\n";
const char CLI_EXITS[] =
    "Exit codes: 0 success, 1 failure, 2 invalid usage or refused (already exists), 3 unavailable (no\n"
    "quorum or no node), 4 indeterminate (the node keeps trying), 5 out of space or over a limit, 6 busy\n"
    "file or conflict, 7 not authorised, 130 interrupted.\n";

#define SECTION_VERBS_MAX 10

/* The overview. A command that is in no section is listed at the end. */
static const struct section {
    const char *heading;
    const char *verbs[SECTION_VERBS_MAX + 1]; /* ends with NULL */
} SECTIONS[] = {
    {"Everyday commands",
     {"up", "status", "down", "invite", "volume create", "run", "mount", "put", "get", "ls"}},
    {"Mounts and commits", {"commit", "reload", "mounts", "umount", "hold", "discard", "watch"}},
    {"Files", {"cat", "stat", "du", "mkdir", "mv", "cp", "rm", "checkout"}},
    {"Versions", {"log", "show", "diff", "tag", "restore"}},
    {"Volumes",
     {"volume list", "volume info", "volume set", "volume clone", "volume rename", "volume delete",
      "volume undelete"}},
    {"Buckets and the Hugging Face Hub", {"import", "export", "refresh", "bucket check", "volume bucket"}},
    {"Caching", {"warm", "pin", "unpin", "evict", "volume nodes"}},
    {"Nodes and the cluster",
     {"node", "wait", "cluster init", "cluster members", "cluster leave", "cluster forget", "volume voters"}},
    {"Monitoring", {"doctor", "top", "dashboard", "cluster status", "cluster transfers", "bench"}},
    {"Maintenance and recovery",
     {"volume verify", "volume fsck", "volume gc", "volume break-lease", "volume recover",
      "cluster recover"}},
    {"Keys and data protection",
     {"keygen", "key list", "key revoke", "audit", "purge", "store rekey", "store unlock", "store lock"}},
};
#define SECTIONS_N (sizeof SECTIONS / sizeof SECTIONS[0])

/* verb: NULL: of all. */
static void print_options(FILE *out, const struct cli_verb *verb, const struct cli_option *options)
{
    for (; options != NULL && options->name != NULL; options++) {
        char left[64], letter[5] = "    ";
        if (verb != NULL && !cli_args_lists(verb, options))
            continue;
        if (cli_args_letter(verb, options) != 0)
            snprintf(letter, sizeof letter, "-%c, ", options->letter);
        snprintf(left, sizeof left, "%s--%s%s%s", letter, options->name, options->value != NULL ? " " : "",
                 options->value != NULL ? options->value : "");
        fprintf(out, "  %-30s %s\n", left, options->help);
    }
}

/* A node's flags are its own to tell. */
static void print_node(void)
{
    char remora[] = "remora", node[] = "node", help[] = "--help", *arguments[] = {remora, node, help, NULL};
    fflush(NULL);
    (void)cli_become_node(arguments);
}

static void print_verb(FILE *out, const struct cli_verb *verb)
{
    if (verb->run == NULL) {
        print_node();
        return;
    }
    fprintf(out, "usage: remora %s%s%s%s\n", verb->name, " [OPTION...]",
            verb->arguments[0] != '\0' ? " " : "", verb->arguments);
    if (cli_args_is_of_volume(verb))
        fprintf(out, "   or: remora %s %s ...\n", CLI_VOLUME_GROUP, verb->name);
    fprintf(out, "\n%s\n", verb->summary);
    if (verb->details != NULL)
        fprintf(out, "\n%s\n", verb->details);
    fprintf(out, "\n");
    print_options(out, verb, verb->options);
    print_options(out, verb, CLI_GLOBAL_OPTIONS);
    if (verb->words_min == CLI_SETTINGS)
        node_settings_print(out);
}

/* group: before a verb that is shown by its second name; else "". */
static void print_summary(FILE *out, const char *group, const struct cli_verb *verb)
{
    char left[64];
    snprintf(left, sizeof left, "%s%s%s %s", group, group[0] != '\0' ? " " : "", verb->name, verb->arguments);
    fprintf(out, "  %-29s  %s\n", left, verb->summary);
}

static void print_section(FILE *out, const struct section *section)
{
    fprintf(out, "%s:\n", section->heading);
    for (const char *const *name = section->verbs; *name != NULL; name++)
        for (size_t i = 0; i < CLI_VERBS_N; i++)
            if (strcmp(CLI_VERBS[i].name, *name) == 0)
                print_summary(out, "", &CLI_VERBS[i]);
    fputc('\n', out);
}

static bool has_section(const struct cli_verb *verb)
{
    for (size_t i = 0; i < SECTIONS_N; i++)
        for (const char *const *name = SECTIONS[i].verbs; *name != NULL; name++)
            if (strcmp(verb->name, *name) == 0)
                return true;
    return false;
}

static void print_overview(FILE *out)
{
    fprintf(out, "usage: remora COMMAND [OPTION...] [ARGUMENT...]\n\n%s\n\n", CLI_ABOUT);
    for (size_t i = 0; i < SECTIONS_N; i++)
        print_section(out, &SECTIONS[i]);

    fputs("Other commands:\n", out);
    for (size_t i = 0; i < CLI_VERBS_N; i++)
        if (!has_section(&CLI_VERBS[i]))
            print_summary(out, "", &CLI_VERBS[i]);

    fprintf(out, "\n%s\nOptions for commands that talk to a node:\n", CLI_SECOND_NAMES);
    print_options(out, NULL, CLI_GLOBAL_OPTIONS);
    fprintf(out, "\n%sRun `remora COMMAND --help` for details.\n", CLI_EXITS);
}

/* False: there is none of that name. */
static bool print_group(FILE *out, const char *group)
{
    bool found = false;
    for (size_t i = 0; i < CLI_VERBS_N; i++) {
        const char *name;
        if (!cli_args_in_group(&CLI_VERBS[i], group, &name))
            continue;
        print_summary(out, name == CLI_VERBS[i].name ? group : "", &CLI_VERBS[i]);
        found = true;
    }
    return found;
}

/* All goes out at once: of a failure in the middle nobody could say the reason afterwards. */
static void gather(FILE *out)
{
    static char buffer[32 << 10]; /* twice the longest help */
    setvbuf(out, buffer, _IOFBF, sizeof buffer);
}

void cli_help(const struct cli *cli, FILE *out)
{
    gather(out);
    if (cli->args.verb != NULL)
        print_verb(out, cli->args.verb);
    else if (cli->args.group != NULL)
        print_group(out, cli->args.group);
    else
        print_overview(out);
}

int cli_verb_help(struct cli *cli)
{
    const char *const *words = cli->args.words;
    const struct cli_verb *verb;
    char message[CLI_MESSAGE_MAX];
    gather(stdout);
    if (cli->args.words_n == 0)
        print_overview(stdout);
    if (cli->args.words_n == 0 || (cli->args.words_n == 1 && print_group(stdout, words[0])))
        return CLI_DONE;
    verb =
        cli_args_verb(cli->verbs, cli->verbs_n, words[0], cli->args.words_n > 1 ? words[1] : NULL, message);
    if (verb == NULL)
        return cli_fail(CLI_REFUSED, "%s", message);
    print_verb(stdout, verb);
    return CLI_DONE;
}

int cli_verb_version(struct cli *cli)
{
    printf(cli->json ? "{\"version\": \"%s\"}\n" : "remora %s\n", REMORA_VERSION);
    return CLI_DONE;
}
