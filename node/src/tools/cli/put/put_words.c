#include "tools/cli/put/put_words.h"

#include "platform/config/version_word.h"
#include "tools/cli/put/put.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

static bool is_missing(const char *local)
{
    struct stat info;
    return !cli_put_is_stream(local) && lstat(local, &info) != 0 && errno == ENOENT;
}

/* The volume in a word that names one, alone or with a path behind it: how long it is; 0: there is none. */
static size_t find_volume(const char *word, const char **ret_path)
{
    size_t n = strlen(word);
    return version_word_is_valid(word, n) ? n : cli_path_after_volume(word, ret_path);
}

int cli_put_check_words(const struct cli *cli)
{
    const char *first = cli->args.words[0], *second = cli->args.words[1];
    const char *path = cli->args.words_n > 2 ? cli->args.words[2] : "";
    size_t n;
    if (is_missing(second) && !is_missing(first)) {
        n = find_volume(second, &path);
        return n == 0
                   ? 0
                   : cli_fail(CLI_FAILED,
                              "%s: No such file or directory; if it is the volume, it comes first: `remora "
                              "put %.*s %s%s%s`",
                              second, (int)n, second, first, path[0] != '\0' ? " " : "", path);
    }
    n = cli_path_after_volume(first, &path);
    if (n == 0 || is_missing(second) || !is_missing(first))
        return 0;
    return cli_fail(
        CLI_REFUSED,
        "\"%s\" is not a volume: write `remora put %.*s %s %s`; usage: remora put VOL LOCAL [REMOTE]", first,
        (int)n, first, second, path);
}

const char *cli_put_remote(const struct cli *cli)
{
    const char *volume = cli->args.words[0], *word = cli->args.words_n > 2 ? cli->args.words[2] : "/", *path;
    size_t n = cli_path_after_volume(word, &path);
    return n > 0 && word[n] == ':' && path[0] == '/' && strlen(volume) == n && memcmp(volume, word, n) == 0
               ? path
               : word;
}

void cli_put_tell_name(const struct cli *cli)
{
    const char *local = cli->args.words[1], *remote = cli->args.words_n > 2 ? cli->args.words[2] : "/";
    struct stat put, other;
    if (remote[0] == '/' || remote[strlen(remote) - 1] == '/' || stat(local, &put) != 0 ||
        stat(remote, &other) != 0 || (put.st_dev == other.st_dev && put.st_ino == other.st_ino))
        return;
    cli_warn("%s was uploaded as %s; the local %s was not uploaded", local, remote, remote);
}
