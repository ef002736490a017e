/* mount.remora SOURCE DIR [-sfnv] [-N NAMESPACE] [-o OPTIONS], as mount(8) calls its external helpers. */
#include "fs/mount/life/hidden.h"
#include "fs/mount/life/seal.h"
#include "tools/cli/cli.h"
#include "tools/cli/fstab/invocation.h"
#include "tools/cli/fstab/lines.h"
#include "tools/cli/fstab/programs.h"
#include "tools/cli/fstab/supervisor.h"
#include "tools/cli/mount/covered.h"
#include "tools/cli/mount/dead.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define USAGE "usage: mount -t remora [-o OPTIONS] VOL[:SUB]|URL DIR"

/* mount(8) returns its helper's exit code, and these are its own. */
enum { EXIT_MOUNTED = 0, EXIT_USAGE = 1, EXIT_NOT_MOUNTED = 32 };

struct arguments {
    const char *source, *directory, *options;
    const char *namespace; /* -N: the file of a mount namespace, or NULL */
    bool is_fake;          /* -f: everything but the mount itself */
    bool is_sloppy;        /* -s: unknown options are ignored */
};

static bool read_arguments(int argc, char **argv, struct arguments *arguments)
{
    /* -n, -v and -t change nothing here. */
    for (int flag; (flag = getopt(argc, argv, "sfnvN:o:t:")) != -1;) {
        if (flag == '?')
            return false;
        if (flag == 'o')
            arguments->options = optarg;
        if (flag == 'N')
            arguments->namespace = optarg;
        if (flag == 'f')
            arguments->is_fake = true;
        if (flag == 's')
            arguments->is_sloppy = true;
    }

    if (argc - optind != 2)
        return false;
    arguments->source = argv[optind];
    arguments->directory = argv[optind + 1];
    return true;
}

/* Returns 0 or an errno. */
static int enter_namespace(const char *file)
{
    const int namespace = open(file, O_RDONLY | O_CLOEXEC);
    if (namespace < 0)
        return errno;

    const int error = setns(namespace, CLONE_NEWNS) == 0 ? 0 : errno;
    close(namespace);
    return error;
}

/* `mount -a` skips a line that is mounted. But before util-linux 2.42, it fails to recognize that line if the
 * source happens to name a file. */
static bool is_to_skip(const struct fstab_invocation *invocation, const char *path)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const struct mount_table_entry *mount = mount_table_find_volume(&table, path);
    const bool is_mounted = mount != NULL && strcmp(mount->source, invocation->source) == 0;

    mount_table_close(&table);
    return is_mounted && invocation->is_for_all;
}

/* The directory of a line is bare during each boot, so it is sealed, unless it has another use. */
static void seal_directory(const char *path)
{
    struct fstab_line line;

    if (!fstab_lines_find(path, &line) || !cli_covered_is_empty(path))
        return;

    const int beneath = mount_hidden_open(path);
    mount_seal_apply(beneath, true);
    close(beneath);
}

static int cover_directory(const struct fstab_request *request, const struct fstab_invocation *invocation)
{
    const char *path = request->words.directory;

    (void)cli_dead_remove(path);
    if (is_to_skip(invocation, path))
        return EXIT_MOUNTED;
    if (mount_table_find_device(path) != 0)
        return cli_fail(EXIT_NOT_MOUNTED, "%s: a volume is mounted there already", path);

    const bool hides_files = cli_covered_has_files(path);
    seal_directory(path);

    /* With nofail, mount(8) reports no error for a device that does not exist. */
    const enum fstab_outcome outcome = fstab_supervisor_start(request);
    if (outcome == FSTAB_NO_VOLUME && request->may_be_missing)
        return EXIT_MOUNTED;
    if (outcome != FSTAB_MOUNTED && outcome != FSTAB_WAITING)
        return EXIT_NOT_MOUNTED;

    if (outcome == FSTAB_WAITING)
        cli_warn("%s is mounted, but its calls wait until the node serves %s; see `remora status`", path,
                 request->source);
    if (request->wants_privileges)
        cli_warn("%s is mounted with nosuid and nodev, or any writer of the volume could become root", path);
    if (hides_files)
        cli_warn("the mount hides the files in %s; " MOUNT_HIDDEN_ADVICE, path);
    return EXIT_MOUNTED;
}

static int mount_directory(const struct arguments *arguments, const char *path)
{
    char message[MOUNT_WORDS_MESSAGE_MAX], *options;
    struct fstab_invocation invocation;
    struct fstab_request request;
    int code = EXIT_MOUNTED;

    fstab_invocation_recover(arguments->source, path, &invocation);
    if (invocation.source[0] == '/')
        return cli_fail(EXIT_USAGE, "%s is a path, and not a volume; write " MOUNT_WORDS_SCHEME "VOL",
                        invocation.source);
    if (asprintf(&options, "%s%s", arguments->options, invocation.says_shared ? ",shared" : "") < 0)
        return cli_no_memory();

    if (fstab_request_parse(invocation.source, options, arguments->is_sloppy, &request, message) != 0) {
        code = cli_fail(EXIT_USAGE, "%s", message);
    } else if (!arguments->is_fake) {
        strcpy(request.words.directory, path);
        code = cover_directory(&request, &invocation);
    }

    free(options);
    return code;
}

int fstab_helper_main(int argc, char **argv)
{
    struct arguments arguments = {.options = ""};
    char path[PATH_MAX];

    if (!read_arguments(argc, argv, &arguments))
        return cli_fail(EXIT_USAGE, USAGE);
    if (geteuid() != 0)
        return cli_fail(EXIT_USAGE, "only root can mount for all users; `remora mount` makes your own mount");

    int error = arguments.namespace != NULL ? enter_namespace(arguments.namespace) : 0;
    if (error != 0)
        return cli_fail(EXIT_NOT_MOUNTED, "cannot enter the mount namespace %s: %s", arguments.namespace,
                        strerror(error));

    error = mount_point_resolve(arguments.directory, path);
    if (error != 0)
        return cli_fail(EXIT_NOT_MOUNTED, "%s: %s", arguments.directory, strerror(error));

    return mount_directory(&arguments, path);
}
