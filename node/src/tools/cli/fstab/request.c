#include "tools/cli/fstab/request.h"

#include "replica/error.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))

#define FLAG_NOSYMFOLLOW 256 /* MS_NOSYMFOLLOW of Linux 5.10 */

/* The three tables have the "filesystem-independent mount options" of mount(8). */

static const struct flag {
    const char *sets, *clears;
    unsigned long bit;
} FLAGS[] = {{"noexec", "exec", MS_NOEXEC},
             {"sync", "async", MS_SYNCHRONOUS},
             {"dirsync", "", MS_DIRSYNC},
             {"silent", "loud", MS_SILENT},
             {"nosymfollow", "symfollow", FLAG_NOSYMFOLLOW}};

static const char *const LABELS[] = {"context=*", "fscontext=*", "defcontext=*", "rootcontext=*", "seclabel"};

static const char *const WITHOUT_EFFECT[] = {
    /* These are meant for mount(8) or systemd. mount(8) has already added the flags that "user" implies. */
    "", "defaults", "auto", "noauto", "_netdev", "[xX]-*", "comment=*", "helper=*", "uhelper=*", "user",
    "user=*", "nouser", "users", "nousers", "owner", "noowner", "group", "nogroup",
    /* These hold anyway. mount(8) adds "rw" whenever "ro" is missing, so it is no error for a tag or a URL. */
    "rw", "nosuid", "nodev", "allow_other", "default_permissions", "nomand",
    /* A volume records no access times or inode versions, and Linux 5.15 has dropped mandatory locks. */
    "atime", "noatime", "diratime", "nodiratime", "relatime", "norelatime", "strictatime", "nostrictatime",
    "lazytime", "nolazytime", "iversion", "noiversion", "mand"};

static int refuse_request(char *message, const char *text)
{
    snprintf(message, MOUNT_WORDS_MESSAGE_MAX, "%s", text);
    return REPLICA_E_INVALID;
}

static bool matches_any(const char *const *patterns, size_t n, const char *option)
{
    for (size_t i = 0; i < n; i++)
        if (fnmatch(patterns[i], option, 0) == 0)
            return true;
    return false;
}

/* As strsep(3) at a comma, but not between quotes: an SELinux label such as "…:s0:c1,c2" has commas. */
static const char *take_option(char **rest)
{
    char *option = *rest, *end = option;

    for (bool is_quoted = false; *end != '\0' && (is_quoted || *end != ','); end++)
        if (*end == '"')
            is_quoted = !is_quoted;

    *rest = *end == ',' ? end + 1 : NULL;
    *end = '\0';
    return option;
}

static bool read_flag(const char *option, unsigned long *flags)
{
    for (size_t i = 0; i < COUNT(FLAGS); i++) {
        if (strcmp(option, FLAGS[i].sets) == 0)
            *flags |= FLAGS[i].bit;
        else if (strcmp(option, FLAGS[i].clears) == 0)
            *flags &= ~FLAGS[i].bit;
        else
            continue;
        return true;
    }
    return false;
}

/* Returns false if the option is not one of all file systems or of the helper, and so is left to the words. */
static bool read_general_option(const char *option, struct fstab_request *request)
{
    if (matches_any(WITHOUT_EFFECT, COUNT(WITHOUT_EFFECT), option) || read_flag(option, &request->flags))
        return true;

    if (strcmp(option, "nofail") == 0)
        request->may_be_missing = true;
    else if (strcmp(option, "suid") == 0 || strcmp(option, "dev") == 0)
        request->wants_privileges = true;
    else if (strncmp(option, "socket=", strlen("socket=")) == 0)
        request->socket = option + strlen("socket=");
    else
        return false;
    return true;
}

/* Returns false if it does not fit. */
static bool add_label(const char *option, struct fstab_request *request)
{
    const size_t n = strlen(request->labels), room = sizeof request->labels - n;

    return (size_t)snprintf(request->labels + n, room, ",%s", option) < room;
}

int fstab_request_parse(const char *source, char *options, bool is_sloppy, struct fstab_request *ret_request,
                        char ret_message[MOUNT_WORDS_MESSAGE_MAX])
{
    struct fstab_request request = {.source = source};
    const char *words[FSTAB_REQUEST_OPTIONS_MAX];
    size_t n = 0;

    while (options != NULL) {
        const char *option = take_option(&options);

        if (strcmp(option, "remount") == 0)
            return refuse_request(ret_message,
                                  "a mount's options cannot be changed; unmount it, and mount it again");
        if (read_general_option(option, &request))
            continue;
        if (matches_any(LABELS, COUNT(LABELS), option)) {
            if (!add_label(option, &request))
                return refuse_request(ret_message, "the SELinux labels are too long");
            continue;
        }

        if (strcmp(option, "read-only") == 0)
            option = "ro";
        if (is_sloppy && !mount_words_has_option(option))
            continue;
        if (n == FSTAB_REQUEST_OPTIONS_MAX)
            return refuse_request(ret_message, "there are too many options");
        words[n++] = option;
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
