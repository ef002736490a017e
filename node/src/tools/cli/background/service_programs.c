#include "tools/cli/background/service_programs.h"

#include "platform/process/quote.h"
#include "tools/cli/background/service_host.h"
#include "tools/cli/cli.h"
#include "tools/cli/cluster/become.h"
#include "tools/cli/fstab/programs.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The copy has the layout of the archive, in which the programs find each other and their libraries. */
#define COPY           "/usr/local/lib/remora"
#define COPY_BIN       COPY "/bin"
#define COPY_LIBEXEC   COPY "/libexec/remora"
#define COPY_LIBRARIES COPY_LIBEXEC "/lib"
#define COPY_COMMAND   COPY_BIN "/remora"

#define PACKAGE_BIN  "/usr/bin"
#define PACKAGE_UNIT "/lib/systemd/system/remora.service"

/* The command under its three names. mount(8) looks for helpers only in /sbin. */
#define GENERATORS "/usr/local/lib/systemd/system-generators"
static const char *const LINKS[] = {"/usr/local/bin/remora", "/sbin/" FSTAB_HELPER_NAME,
                                    GENERATORS "/" FSTAB_GENERATOR_NAME};

static void find_own_directory(char ret_path[PATH_MAX])
{
    char self[PATH_MAX] = "";

    (void)!readlink("/proc/self/exe", self, sizeof self - 1);
    snprintf(ret_path, PATH_MAX, "%s", dirname(self));
}

bool background_service_programs_are_packaged(void)
{
    char own[PATH_MAX];

    find_own_directory(own);
    return strcmp(own, PACKAGE_BIN) == 0 && access(PACKAGE_UNIT, F_OK) == 0;
}

bool background_service_programs_are_own_copy(void)
{
    char own[PATH_MAX];

    find_own_directory(own);
    return strcmp(own, COPY_BIN) == 0;
}

struct background_command background_service_programs_name_command(bool as_root)
{
    const bool uses_sudo = geteuid() == 0 ? getenv("SUDO_USER") != NULL : as_root;
    const char *prefix = uses_sudo ? "sudo " : "";
    struct background_command command;
    char own[PATH_MAX];

    find_own_directory(own);
    const int n =
        snprintf(command.text, sizeof command.text, "%s%s/remora", prefix, node_quote_path(own).text);
    if (n >= (int)sizeof command.text)
        snprintf(command.text, sizeof command.text, "%s\"$(command -v remora)\"", prefix);
    return command;
}

const char *background_service_programs_directory(void)
{
    return background_service_programs_are_packaged() ? PACKAGE_BIN : COPY_BIN;
}

static int copy_program(const char *from, const char *name, const char *to, bool *is_changed)
{
    char source[2 * PATH_MAX], target[PATH_MAX];

    snprintf(source, sizeof source, "%s/%s", from, name);
    snprintf(target, sizeof target, "%s/%s", to, name);
    return background_service_host_copy(source, target, 0755, is_changed);
}

static int copy_libraries(const char *libexec, bool *is_changed)
{
    char directory[PATH_MAX + sizeof "/lib"];
    int code = 0;

    /* A build from source uses the system's libraries. */
    snprintf(directory, sizeof directory, "%s/lib", libexec);
    DIR *listing = opendir(directory);
    if (listing == NULL)
        return 0;

    for (const struct dirent *entry; code == 0 && (entry = readdir(listing)) != NULL;)
        if (entry->d_name[0] != '.')
            code = copy_program(directory, entry->d_name, COPY_LIBRARIES, is_changed);

    closedir(listing);
    return code;
}

/* A file that the operator has put in the place of a link stays. */
static void link_command(void)
{
    (void)background_service_host_make_directory(GENERATORS);
    for (size_t i = 0; i < sizeof LINKS / sizeof *LINKS; i++)
        if (symlink(COPY_COMMAND, LINKS[i]) != 0 && errno != EEXIST)
            cli_warn("cannot create %s, a link to " COPY_COMMAND ": %s", LINKS[i], strerror(errno));
}

int background_service_programs_install(bool *is_changed)
{
    char own[PATH_MAX], node[PATH_MAX];

    /* The link to an earlier copy would hide the package's command. */
    if (background_service_programs_are_packaged()) {
        *is_changed |= access(COPY, F_OK) == 0;
        return background_service_programs_remove();
    }

    if (!cli_become_find_node(node))
        return cli_fail(CLI_FAILED, "cannot find remora-node; reinstall Remora");
    const char *libexec = dirname(node);
    find_own_directory(own);

    /* Each file comes after those that it needs. */
    int code = copy_libraries(libexec, is_changed);
    if (code != 0)
        return code;

    code = copy_program(libexec, "remora-node", COPY_LIBEXEC, is_changed);
    if (code != 0)
        return code;

    code = copy_program(own, "remora-mountd", COPY_BIN, is_changed);
    if (code != 0)
        return code;

    code = copy_program(own, "remora", COPY_BIN, is_changed);
    if (code == 0)
        link_command();
    return code;
}

int background_service_programs_remove(void)
{
    for (size_t i = 0; i < sizeof LINKS / sizeof *LINKS; i++) {
        char target[PATH_MAX] = "";

        if (readlink(LINKS[i], target, sizeof target - 1) > 0 && strcmp(target, COPY_COMMAND) == 0)
            (void)unlink(LINKS[i]);
    }
    return background_service_host_run(COMMAND("rm", "-rf", "--one-file-system", COPY));
}
