/* mount.remora SOURCE DIR [-sfnv] [-o OPTIONS], as mount(8) calls its external helpers. */
#include "fs/mount/life/hidden.h"
#include "fs/mount/life/seal.h"
#include "tools/cli/cli.h"
#include "tools/cli/fstab/lines.h"
#include "tools/cli/fstab/programs.h"
#include "tools/cli/fstab/supervisor.h"
#include "tools/cli/mount/covered.h"
#include "tools/cli/mount/dead.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define USAGE "usage: mount -t remora [-o OPTIONS] VOL[:SUB]|URL DIR"

/* mount(8) returns its helper's exit code, and these are its own. */
enum { EXIT_MOUNTED = 0, EXIT_USAGE = 1, EXIT_NOT_MOUNTED = 32 };

struct arguments {
    const char *source, *directory, *options;
    bool is_fake; /* -f: everything but the mount itself */
};

static bool read_arguments(int argc, char **argv, struct arguments *arguments)
{
    /* -s, -n, -v and -t change nothing here. */
    for (int flag; (flag = getopt(argc, argv, "sfnvo:t:")) != -1;) {
        if (flag == '?')
            return false;
        if (flag == 'o')
            arguments->options = optarg;
        if (flag == 'f')
            arguments->is_fake = true;
    }

    if (argc - optind != 2)
        return false;
    arguments->source = argv[optind];
    arguments->directory = argv[optind + 1];
    return true;
}

/* mount(8) replaces a source that happens to name a file with that file's absolute path. systemd runs it in the
 * root directory, so that befalls the volume "models" wherever /models exists. line: of the directory, or NULL. */
static const char *restore_source(const char *source, const struct fstab_line *line)
{
    char path[PATH_MAX];

    if (source[0] != '/')
        return source;
    if (line != NULL && realpath(line->source, path) != NULL && strcmp(path, source) == 0)
        return line->source;

    const char *name = strrchr(source, '/') + 1;
    if (realpath(name, path) != NULL && strcmp(path, source) == 0)
        return name;
    return source;
}

static bool lists_shared(char *options)
{
    while (options != NULL)
        if (strcmp(strsep(&options, ","), "shared") == 0)
            return true;
    return false;
}

/* Whether the command line of the parent, which is mount(8), has that word among its options. */
static bool parent_says_shared(void)
{
    char path[32], *word = NULL;
    size_t size = 0;
    bool is_list = false, is_found = false;

    snprintf(path, sizeof path, "/proc/%d/cmdline", (int)getppid());
    FILE *words = fopen(path, "re");
    if (words == NULL)
        return false;

    while (!is_found && getdelim(&word, &size, '\0', words) > 0) {
        const bool is_short = word[0] == '-' && word[1] != '-';

        if (is_list)
            is_found = lists_shared(word);
        else if (strncmp(word, "--options=", strlen("--options=")) == 0)
            is_found = lists_shared(word + strlen("--options="));
        else if (is_short && word[1] == 'o')
            is_found = lists_shared(word + strlen("-o"));

        is_list = !is_list && (strcmp(word, "--options") == 0 || (is_short && word[strlen(word) - 1] == 'o'));
    }

    free(word);
    fclose(words);
    return is_found;
}

/* mount(8) takes "shared" for a kind of propagation, and withholds it from its helpers. The mount would then
 * silently lack the consistency that the operator has asked for. Returns the options to the caller, or NULL. */
static char *restore_options(const char *options, const char *source, const struct fstab_line *line)
{
    const bool is_of_line = line != NULL && strcmp(line->source, source) == 0;
    const bool is_shared = (is_of_line && line->says_shared) || parent_says_shared();
    char *restored;

    return asprintf(&restored, "%s%s", options, is_shared ? ",shared" : "") < 0 ? NULL : restored;
}

/* The directory of a line is bare during each boot, so it is sealed, unless it has another use. */
static int cover_directory(const struct fstab_request *request, bool has_line)
{
    const char *path = request->words.directory;

    (void)cli_dead_remove(path);
    if (mount_table_find_device(path) != 0)
        return cli_fail(EXIT_NOT_MOUNTED, "%s: a volume is mounted there already", path);

    const bool hides_files = cli_covered_has_files(path);
    if (has_line && cli_covered_is_empty(path)) {
        const int beneath = mount_hidden_open(path);
        mount_seal_apply(beneath, true);
        close(beneath);
    }

    if (!fstab_supervisor_start(request))
        return EXIT_NOT_MOUNTED;
    if (request->wants_privileges)
        cli_warn("%s is mounted with nosuid and nodev, or any writer of the volume could become root", path);
    if (hides_files)
        cli_warn("the mount hides the files in %s; " MOUNT_HIDDEN_ADVICE, path);
    return EXIT_MOUNTED;
}

/* line: of the directory, or NULL. */
static int mount_directory(const struct arguments *arguments, const char *path, const struct fstab_line *line)
{
    char message[MOUNT_WORDS_MESSAGE_MAX];
    struct fstab_request request;
    int code = EXIT_MOUNTED;

    const char *source = restore_source(arguments->source, line);
    if (source[0] == '/')
        return cli_fail(EXIT_USAGE, "%s is a path, and not a volume; write " MOUNT_WORDS_SCHEME "VOL",
                        source);

    char *options = restore_options(arguments->options, source, line);
    if (options == NULL)
        return cli_no_memory();

    if (fstab_request_parse(source, options, &request, message) != 0) {
        code = cli_fail(EXIT_USAGE, "%s", message);
    } else if (!arguments->is_fake) {
        strcpy(request.words.directory, path);
        code = cover_directory(&request, line != NULL);
    }

    free(options);
    return code;
}

int fstab_helper_main(int argc, char **argv)
{
    struct arguments arguments = {.options = ""};
    struct fstab_line line;
    char path[PATH_MAX];

    if (!read_arguments(argc, argv, &arguments))
        return cli_fail(EXIT_USAGE, USAGE);
    if (geteuid() != 0)
        return cli_fail(EXIT_USAGE, "only root can mount for all users; `remora mount` makes your own mount");

    const int error = mount_point_resolve(arguments.directory, path);
    if (error != 0)
        return cli_fail(EXIT_NOT_MOUNTED, "%s: %s", arguments.directory, strerror(error));

    return mount_directory(&arguments, path, fstab_lines_find(path, &line) ? &line : NULL);
}
