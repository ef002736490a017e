/* remora dashboard: a link to the page of the node, and a browser that opens it. */
#include "tools/cli/cli.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define HOURS_MAX 720 /* as long as the node gives a link */

extern char **environ;

static bool has_browser(void)
{
    return getenv("DISPLAY") != NULL || getenv("WAYLAND_DISPLAY") != NULL;
}

/* Arguments of a program are there for all users to read, and the link is a secret: so the browser gets the name of a
 * file that leads on to it. The directory is this user's alone, and goes when he logs out. */
static bool write_file(const char *url, char ret_path[PATH_MAX])
{
    const char *directory = getenv("XDG_RUNTIME_DIR");
    bool written;
    int fd;
    if (directory == NULL || directory[0] != '/' ||
        snprintf(ret_path, PATH_MAX, "%s/remora-dashboard.html", directory) >= PATH_MAX)
        return false;
    (void)unlink(ret_path);
    fd = open(ret_path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    written = dprintf(fd, "<!doctype html><meta http-equiv=\"refresh\" content=\"0; url=%s\">\n", url) > 0;
    return close(fd) == 0 && written;
}

static bool open_browser(const char *url)
{
    char path[PATH_MAX];
    char *const words[] = {"xdg-open", path, NULL};
    int status;
    pid_t pid;
    if (!write_file(url, path) || posix_spawnp(&pid, words[0], NULL, NULL, words, environ) != 0)
        return false;
    while (waitpid(pid, &status, 0) < 0)
        if (errno != EINTR)
            return false;
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

static void print_link(const struct cli *cli, const struct cli_value *link)
{
    const char *url = cli_value_text(link, "url");
    puts(url);
    if (cli->terminal && !cli_flag(cli, "print") && has_browser() && !open_browser(url))
        cli_warn("no browser could be opened; open the link above");
}

int cli_verb_dashboard(struct cli *cli)
{
    const uint64_t hours = cli_number(cli, "hours", 12);
    if (hours == 0 || hours > HOURS_MAX)
        return cli_fail(CLI_REFUSED, "--hours must be from 1 to %d", HOURS_MAX);
    return cli_call_print(cli, "dashboard.link",
                          FIELDS(field_bool("writes", cli_flag(cli, "write")),
                                 field_uint("life_s", 3600 * hours),
                                 field_text("volume", cli->args.words_n > 0 ? cli->args.words[0] : NULL)),
                          print_link);
}
