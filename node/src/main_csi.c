/* main of remora-csi, the Container Storage Interface driver (tools/csi/call.h). */
#include "platform/process/quantity.h"
#include "platform/process/standard_streams.h"
#include "replica/error.h"
#include "tools/csi/grant.h"
#include "tools/csi/server.h"

#include <err.h>
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define NAME_DEFAULT   "remora.csi"
#define MOUNTD_DEFAULT "/run/remora-mountd/mountd.sock"
#define TIMEOUT_MS     30000 /* The kubelet allows 120 s, and a call waits for the node up to three times. */
#define EXIT_USAGE     2

static const char HELP[] =
    "usage: remora-csi --listen PATH [--name NAME] [--machine NAME] [--socket PATH] [--mountd PATH]\n"
    "                  [--allow NAMESPACE=VOL[:ro][,...]] [--timeout S]\n\n"
    "Gives Remora volumes to Kubernetes pods, as a Container Storage Interface driver. The Helm chart runs "
    "it.\n\n"
    "  --listen PATH    the driver's socket; the kubelet finds it in its directory plugins_registry\n"
    "  --name NAME      the name of the CSIDriver object (default " NAME_DEFAULT ")\n"
    "  --machine NAME   the name of the Kubernetes node (default: the host name)\n"
    "  --socket PATH    the socket of the Remora node (default: REMORA_SOCKET)\n"
    "  --mountd PATH    the socket of remora-mountd (default " MOUNTD_DEFAULT ")\n"
    "  --allow GRANT    the volumes that a namespace may mount inline; * matches all (repeatable)\n"
    "  --timeout S      how long a call to the node may make no progress (default 30)\n"
    "  --version        print the version\n";

static struct sockaddr_un address = {.sun_family = AF_UNIX};

static void add_grant(struct csi_options *options, const char *grant)
{
    if (!csi_grant_is_valid(grant))
        errx(EXIT_USAGE, "--allow: expected NAMESPACE=VOL[:ro][,...], not \"%s\"", grant);
    if (options->grants_n == CSI_GRANTS_MAX)
        errx(EXIT_USAGE, "--allow: at most %d namespaces can be given", CSI_GRANTS_MAX);
    options->grants[options->grants_n++] = grant;
}

static uint32_t parse_timeout(const char *text)
{
    uint64_t ms;
    if (node_quantity_parse_duration(text, NODE_SECOND_MS, &ms) != 0 || ms == 0 || ms > NODE_DAY_MS)
        errx(EXIT_USAGE, "--timeout: expected a duration of at most one day, such as 30 or 2m, not \"%s\"",
             text);
    return (uint32_t)ms;
}

static void read_flags(int argc, char **argv, struct csi_options *options)
{
    static const struct option FLAGS[] = {
        {"listen", required_argument, NULL, 'l'},  {"name", required_argument, NULL, 'n'},
        {"machine", required_argument, NULL, 'm'}, {"socket", required_argument, NULL, 's'},
        {"mountd", required_argument, NULL, 'd'},  {"allow", required_argument, NULL, 'a'},
        {"timeout", required_argument, NULL, 't'}, {"version", no_argument, NULL, 'v'},
        {"help", no_argument, NULL, 'h'},          {0}};
    const char *path = "";
    for (int flag; (flag = getopt_long(argc, argv, "h", FLAGS, NULL)) != -1;) {
        if (flag == 'l')
            path = optarg;
        else if (flag == 'n')
            options->name = optarg;
        else if (flag == 'm')
            options->machine = optarg;
        else if (flag == 's')
            options->socket = optarg;
        else if (flag == 'd')
            options->mountd = optarg;
        else if (flag == 'a')
            add_grant(options, optarg);
        else if (flag == 't')
            options->timeout_ms = parse_timeout(optarg);
        else if (flag == 'h' || flag == 'v')
            exit(fputs(flag == 'h' ? HELP : "remora-csi " REMORA_VERSION "\n", stdout) < 0);
        else
            errx(EXIT_USAGE, "`remora-csi --help` lists the flags");
    }
    if (optind < argc)
        errx(EXIT_USAGE, "\"%s\" is not a flag; `remora-csi --help` lists them", argv[optind]);
    if (path[0] == '\0' || strlen(path) >= sizeof address.sun_path)
        errx(EXIT_USAGE, "--listen is required, with a path of at most %zu bytes",
             sizeof address.sun_path - 1);
    strcpy(address.sun_path, path);
}

/* Whoever can connect can mount any volume, so only the driver's user may. */
static int open_listener(void)
{
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    const mode_t mask = umask(0177);
    struct stat status;
    if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
        errx(EXIT_FAILURE, "another driver is listening at %s", address.sun_path);
    if (errno == ECONNREFUSED && lstat(address.sun_path, &status) == 0 && S_ISSOCK(status.st_mode))
        (void)unlink(address.sun_path);
    if (bind(fd, (struct sockaddr *)&address, sizeof address) != 0 || listen(fd, SOMAXCONN) != 0)
        err(EXIT_FAILURE, "cannot listen at %s", address.sun_path);
    umask(mask);
    return fd;
}

/* The kubelet retries the calls that this interrupts. Removing the socket unregisters the driver. */
static void leave_on_signal(int number)
{
    (void)number;
    (void)unlink(address.sun_path);
    _exit(EXIT_SUCCESS);
}

int main(int argc, char **argv)
{
    static char host[HOST_NAME_MAX + 1];
    static struct csi_options options = {
        .name = NAME_DEFAULT, .machine = host, .mountd = MOUNTD_DEFAULT, .timeout_ms = TIMEOUT_MS};
    struct rlimit files;
    int listener;
    standard_streams_take();
    (void)gethostname(host, sizeof host - 1);
    read_flags(argc, argv, &options);
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    listener = open_listener();
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGTERM, leave_on_signal);
    (void)signal(SIGINT, leave_on_signal);
    errx(EXIT_FAILURE, "cannot serve %s: %s", address.sun_path,
         replica_error_text(csi_server_run(&options, listener)));
}
