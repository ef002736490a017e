/* main of remora-mountd, the privileged helper of unprivileged nodes (mountd/server.h). */
#include "fs/mountd/server.h"
#include "platform/process/standard_streams.h"

#include <endian.h>
#include <err.h>
#include <getopt.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <pthread.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#define SOCKET_DEFAULT "/run/remora-mountd/mountd.sock"
#define EXIT_USAGE     2
#define SWEEP_S        1 /* how soon the mounts of a deleted pod end */

static const char HELP[] =
    "usage: remora-mountd --user USER [--socket PATH] [--pods DIR]\n\n"
    "Mounts volumes for unprivileged Remora nodes, keeps their mounts while they restart, and registers\n"
    "their files for FUSE passthrough. Run it as root, and start the nodes with --mountd PATH.\n\n"
    "  --user USER     serve the nodes of this user, given by name or id (repeatable)\n"
    "  --socket PATH   where to listen (default " SOCKET_DEFAULT ")\n"
    "  --pods DIR      mount for Kubernetes pods only; DIR is usually /var/lib/kubelet/pods\n";

static void add_user(struct mountd_options *options, const char *word)
{
    char *end;
    const unsigned long number = strtoul(word, &end, 10);
    const bool is_number = end != word && *end == '\0' && number < (uid_t)-1;
    const struct passwd *user = is_number ? NULL : getpwnam(word);
    if (!is_number && user == NULL)
        errx(EXIT_USAGE, "--user: there is no user \"%s\"", word);
    if (options->users_n == MOUNTD_USERS_MAX)
        errx(EXIT_USAGE, "--user: at most %d users can be given", MOUNTD_USERS_MAX);
    options->users[options->users_n++] = is_number ? (uid_t)number : user->pw_uid;
}

/* Returns the socket's path. */
static const char *read_arguments(int argc, char **argv, struct mountd_options *options)
{
    static const struct option FLAGS[] = {{"user", required_argument, NULL, 'u'},
                                          {"socket", required_argument, NULL, 's'},
                                          {"pods", required_argument, NULL, 'p'},
                                          {"help", no_argument, NULL, 'h'},
                                          {0}};
    const char *path = SOCKET_DEFAULT;
    for (int flag; (flag = getopt_long(argc, argv, "h", FLAGS, NULL)) != -1;) {
        if (flag == 'u')
            add_user(options, optarg);
        else if (flag == 's')
            path = optarg;
        else if (flag == 'p')
            options->pods = optarg;
        else if (flag == 'h')
            exit(fputs(HELP, stdout) < 0);
        else
            errx(EXIT_USAGE, "`remora-mountd --help` lists the flags");
    }
    if (optind < argc)
        errx(EXIT_USAGE, "\"%s\" is not a flag; `remora-mountd --help` lists them", argv[optind]);
    if (options->users_n == 0)
        errx(EXIT_USAGE, "--user is required: it names the user that the node runs as");
    if (options->pods != NULL && access(options->pods, R_OK) != 0)
        err(EXIT_USAGE, "--pods %s", options->pods);
    return path;
}

static struct posix_acl_xattr_entry acl_entry(uint16_t tag, uint16_t permissions, uid_t user)
{
    return (struct posix_acl_xattr_entry){htole16(tag), htole16(permissions), htole32(user)};
}

/* The server refuses other users too. But closing their connections releases the descriptors that they have sent, which can block. */
static void restrict_socket(const char *path, const struct mountd_options *options)
{
    struct {
        struct posix_acl_xattr_header header;
        struct posix_acl_xattr_entry entries[MOUNTD_USERS_MAX + 4];
    } acl = {.header = {htole32(POSIX_ACL_XATTR_VERSION)}};
    size_t n = 0;
    acl.entries[n++] = acl_entry(ACL_USER_OBJ, ACL_WRITE, 0);
    for (size_t i = 0; i < options->users_n; i++)
        acl.entries[n++] = acl_entry(ACL_USER, ACL_WRITE, options->users[i]);
    acl.entries[n++] = acl_entry(ACL_GROUP_OBJ, 0, 0);
    acl.entries[n++] = acl_entry(ACL_MASK, ACL_WRITE, 0);
    acl.entries[n++] = acl_entry(ACL_OTHER, 0, 0);
    if (lsetxattr(path, "system.posix_acl_access", &acl, sizeof acl.header + n * sizeof acl.entries[0], 0) !=
        0)
        warn("other users can delay this helper, because no access control list can be set on %s", path);
}

static int listen_at(const char *path, const struct mountd_options *options)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    char directory[sizeof address.sun_path];
    struct stat status;
    if (path[0] == '\0' || strlen(path) >= sizeof address.sun_path)
        errx(EXIT_USAGE, "--socket: the path must have 1 to %zu bytes", sizeof address.sun_path - 1);
    memcpy(address.sun_path, path, strlen(path));
    if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
        errx(EXIT_FAILURE, "another helper is listening at %s", path);
    if (errno == ECONNREFUSED && lstat(path, &status) == 0 && S_ISSOCK(status.st_mode))
        (void)unlink(path);
    umask(0);
    snprintf(directory, sizeof directory, "%.*s", (int)(basename(path) - path), path);
    (void)mkdir(directory, 0755);
    if (bind(fd, (struct sockaddr *)&address, sizeof address) != 0)
        err(EXIT_FAILURE, "cannot create %s", path);
    restrict_socket(path, options);
    if (listen(fd, SOMAXCONN) != 0)
        err(EXIT_FAILURE, "cannot listen at %s", path);
    return fd;
}

static void *sweep_pods(void *context)
{
    const struct mountd_options *options = context;
    for (;;) {
        mountd_pods_sweep(options->pods);
        sleep(SWEEP_S);
    }
    return NULL;
}

/* There is nothing to save. The first process of a container ignores signals that have no handler. */
static void exit_on_signal(int number)
{
    (void)number;
    _exit(EXIT_SUCCESS);
}

int main(int argc, char **argv)
{
    static struct mountd_options options;
    struct rlimit files;
    const char *path;
    pthread_t sweeper;
    int listener;
    standard_streams_take();
    path = read_arguments(argc, argv, &options);
    if (geteuid() != 0)
        errx(EXIT_FAILURE, "this helper must run as root");
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    (void)signal(SIGPIPE, SIG_IGN); /* The reader of its log may end. */
    (void)signal(SIGTERM, exit_on_signal);
    (void)signal(SIGINT, exit_on_signal);
    listener = listen_at(path, &options);
    if (options.pods != NULL && pthread_create(&sweeper, NULL, sweep_pods, &options) != 0)
        errx(EXIT_FAILURE, "cannot start a thread");
    warnx("listening at %s", path);
    mountd_server_run(&options, listener);
    return EXIT_SUCCESS;
}
