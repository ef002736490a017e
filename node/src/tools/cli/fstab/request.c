#include "tools/cli/fstab/request.h"

#include "replica/error.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>

/* Patterns of the options that are meant for mount(8) or systemd, or that ask for what holds anyway. mount(8)
 * adds "rw" whenever "ro" is missing, so it must not be an error for a tag or a URL. */
static const char *const WITHOUT_EFFECT[] = {
    "",       "rw",      "defaults",  "auto",       "noauto",   "nofail",      "_netdev",
    "nouser", "[xX]-*",  "comment=*", "nosuid",     "nodev",    "exec",        "async",
    "atime",  "noatime", "relatime",  "nodiratime", "lazytime", "allow_other", "default_permissions"};

static int refuse_request(char *message, const char *text)
{
    snprintf(message, MOUNT_WORDS_MESSAGE_MAX, "%s", text);
    return REPLICA_E_INVALID;
}

/* Returns false if the option is not one of all file systems or of the helper, and so is left to the words. */
static bool read_general_option(const char *option, struct fstab_request *request)
{
    for (size_t i = 0; i < sizeof WITHOUT_EFFECT / sizeof *WITHOUT_EFFECT; i++)
        if (fnmatch(WITHOUT_EFFECT[i], option, 0) == 0)
            return true;

    if (strcmp(option, "noexec") == 0)
        request->flags |= MS_NOEXEC;
    else if (strcmp(option, "suid") == 0 || strcmp(option, "dev") == 0)
        request->wants_privileges = true;
    else if (strncmp(option, "socket=", strlen("socket=")) == 0)
        request->socket = option + strlen("socket=");
    else
        return false;
    return true;
}

int fstab_request_parse(const char *source, char *options, struct fstab_request *ret_request,
                        char ret_message[MOUNT_WORDS_MESSAGE_MAX])
{
    struct fstab_request request = {.source = source};
    const char *words[FSTAB_REQUEST_OPTIONS_MAX];
    size_t n = 0;

    while (options != NULL) {
        const char *option = strsep(&options, ",");

        if (strcmp(option, "remount") == 0)
            return refuse_request(ret_message,
                                  "a mount's options cannot be changed; unmount it, and mount it again");
        if (read_general_option(option, &request))
            continue;
        if (n == FSTAB_REQUEST_OPTIONS_MAX)
            return refuse_request(ret_message, "there are too many options");
        words[n++] = strcmp(option, "read-only") == 0 ? "ro" : option;
    }

    if (mount_words_parse_list(source, words, n, &request.words, ret_message) != 0)
        return REPLICA_E_INVALID;
    if (request.words.creates)
        return refuse_request(ret_message,
                              "only `remora run` has the option create; use `remora volume create`");
    if (request.words.says_success)
        return refuse_request(ret_message,
                              "commit=success needs the program of a `remora run`; use auto or manual");
    if (request.socket != NULL && request.socket[0] != '/')
        return refuse_request(ret_message, "socket= takes an absolute path");

    request.words.options.all_users = true;
    request.words.options.supervised = true;
    if (request.words.options.read_only)
        request.flags |= MS_RDONLY;

    *ret_request = request;
    return 0;
}
