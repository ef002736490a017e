/* remora cat */
#include "tools/cli/files/cat.h"

#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/held.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define READ_SIZE ((size_t)1 << 20) /* bytes a call, as the API gives at most */

static int write_all(const uint8_t *data, size_t n)
{
    while (n > 0) {
        ssize_t wrote;
        if (cli_interrupted())
            return cli_fail(CLI_INTERRUPTED, "interrupted");
        wrote = write(STDOUT_FILENO, data, n);
        if (wrote < 0 && errno == EINTR)
            continue;
        if (wrote < 0)
            return cli_fail(cli_exit_of_errno(errno), "cannot write to standard output: %s", strerror(errno));
        data += wrote;
        n -= (size_t)wrote;
    }
    return 0;
}

int cli_cat(struct cli *cli, const char *path, uint64_t offset, uint64_t length)
{
    uint8_t *data = malloc(READ_SIZE);
    const uint64_t first = offset;
    uint64_t handle = 0;
    int code = 0;
    if (data == NULL)
        return cli_no_memory();
    while (code == 0 && length > 0) {
        size_t n = 0, wanted = length < READ_SIZE ? (size_t)length : READ_SIZE;
        int error = remora_read(cli->remora, &cli->view, path, offset, data, wanted, &n);
        if (error == 0 && offset == first && n == wanted && length > n)
            handle = cli_held_open(cli, path);
        if (error != 0)
            code = cli_call_fail(cli, error, cli_path_shown(path));
        else
            code = write_all(data, n);
        if (n < wanted) /* the end of the file */
            break;
        offset += n;
        length -= n;
    }
    if (code == 0) /* Otherwise the command ends, and its node may not answer. */
        cli_held_close(cli, handle);
    free(data);
    return code;
}

/* A slash at the end makes it no file: what it is instead is said. */
static int cat_written(struct cli *cli, const struct cli_path *path, uint64_t offset, uint64_t length)
{
    struct remora_entry entry;
    if (path->slash) {
        int code = cli_entry_find_source(cli, path, true, &entry);
        if (code != 0)
            return code;
        remora_entry_free(&entry);
    }
    return cli_cat(cli, path->text, offset, length);
}

int cli_verb_cat(struct cli *cli)
{
    uint64_t offset = cli_number(cli, "offset", 0), length = cli_number(cli, "length", UINT64_MAX);
    struct cli_path path;
    int code = 0;
    for (size_t i = 1; code == 0 && i < cli->args.words_n; i++)
        code = cli_path(cli->args.words[i], &path);
    if (code == 0)
        code = cli_connect_view(cli, cli->args.words[0], REMORA_READ_ONLY);
    for (size_t i = 1; code == 0 && i < cli->args.words_n; i++) {
        code = cli_path(cli->args.words[i], &path);
        if (code == 0)
            code = cat_written(cli, &path, offset, length);
    }
    return code;
}
