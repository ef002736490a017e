#include "services/doctor/doctor.h"

#include "backends/credential/credential.h"
#include "backends/store/store.h"
#include "backends/store/vault.h"
#include "daemon/shell/node.h"
#include "fs/mount/life/hidden.h"
#include "fs/mount/life/served.h"
#include "fs/mountd/client.h"
#include "platform/process/disk_space.h"
#include "platform/process/file_system.h"
#include "platform/process/redact.h"
#include "replica/error.h"
#include "replica/pack.h"
#include "replica/plural.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/timex.h>
#include <sys/utsname.h>

#define TEXT_MAX 1024
#define MIB      ((uint64_t)1 << 20)
/* Fewer free inodes than that are a warning: even small volumes need some thousands. */
#define INODES_MIN 10000
/* As docs/guides/operations.md advises, for 1024 links on each channel. */
#define DESCRIPTORS_WELL 8192

void doctor_report_init(struct doctor_report *report)
{
    replica_buffer_init(&report->items);
    report->n = 0;
}

void doctor_report_close(struct doctor_report *report)
{
    replica_buffer_close(&report->items);
}

void doctor_report_add(struct doctor_report *report, const struct doctor_finding *finding)
{
    static const char *const STATES[] = {"well", "warning", "wrong"};
    struct replica_buffer *out = &report->items;

    assert(finding->state == DOCTOR_WELL || finding->advice[0] != '\0');

    replica_pack_map(out, finding->code != NULL ? 6 : 5);
    replica_pack_cstr(out, "check");
    replica_pack_cstr(out, finding->check);
    if (finding->code != NULL) {
        replica_pack_cstr(out, "code");
        replica_pack_cstr(out, finding->code);
    }
    replica_pack_cstr(out, "state");
    replica_pack_cstr(out, STATES[finding->state]);
    replica_pack_cstr(out, "text");
    replica_pack_cstr(out, finding->text);
    replica_pack_cstr(out, "advice");
    replica_pack_cstr(out, finding->state == DOCTOR_WELL ? "" : finding->advice);
    replica_pack_cstr(out, "redacted");
    replica_pack_cstr(out, finding->redacted);
    report->n++;
}

void doctor_say(struct doctor_report *report, const char *check, enum doctor_state state, const char *advice,
                const char *format, ...)
{
    char text[TEXT_MAX], redacted[TEXT_MAX];
    va_list arguments;

    va_start(arguments, format);
    node_redact_format(redacted, sizeof redacted, format, arguments);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);

    doctor_report_add(
        report, &(struct doctor_finding){
                    .check = check, .state = state, .text = text, .advice = advice, .redacted = redacted});
}

/* The key */

static void look_at_key(struct doctor_report *report, const struct node_config *config)
{
    struct gossip_principal principal;
    struct node_keyring *keyring;
    char *message = NULL;
    uint64_t expires_ms, now_ms = node_wall_ms();
    if (config->key == NULL) {
        doctor_say(report, "key", DOCTOR_WELL, "",
                   "no key is set, so this is a single-node cluster on loopback");
        return;
    }
    if (node_keys_read(config, &keyring, &principal, &message) != 0) {
        doctor_say(report, "key", DOCTOR_WRONG, "set --key to a file from `remora keygen`, with mode 0600",
                   "%s", message != NULL ? message : "out of memory");
        free(message);
        return;
    }
    expires_ms = node_keyring_expires(keyring);
    if (expires_ms != 0 && expires_ms <= now_ms)
        doctor_say(
            report, "key", DOCTOR_WRONG,
            "create a new credential with `remora keygen --from`, replace the file, and send the node SIGHUP",
            "the credential in %s has expired, so peers refuse this node", config->key);
    else
        doctor_say(report, "key", DOCTOR_WELL, "", "%s is valid (%zu %s)", config->key,
                   node_keyring_count(keyring), replica_plural(node_keyring_count(keyring), "key", "keys"));
    node_keyring_destroy(&keyring);
}

/* The store and its disk */

static void look_at_store(struct doctor_report *report, const char *path, bool runs)
{
    char *message = NULL;
    int rv = node_store_examine(path, &message);
    if (rv == REPLICA_E_BUSY && runs)
        rv = 0;
    if (rv == REPLICA_E_NOTFOUND)
        doctor_say(report, "store", DOCTOR_WELL, "",
                   "%s does not exist yet; the node creates it at its first start", path);
    else if (rv != 0)
        doctor_say(report, "store", DOCTOR_WRONG,
                   node_vault_exists(path) ? "see docs/guides/encryption.md"
                                           : "see docs/guides/damage.md, \"A damaged store\"",
                   "%s", message != NULL ? message : replica_error_text(rv));
    else
        doctor_say(report, "store", DOCTOR_WELL, "",
                   "%s has a supported format and a valid identity; the log is checked when the node starts",
                   path);
    free(message);
}

static void look_at_file_system(struct doctor_report *report, const char *path)
{
    struct file_system_flaw flaw;
    if (file_system_find_flaw(path, &flaw))
        doctor_say(report, "file system", DOCTOR_WARNING, flaw.advice, "%s is on %s: %s", path, flaw.name,
                   flaw.why);
    else
        doctor_say(report, "file system", DOCTOR_WELL, "", "%s is on a local disk", path);
}

static void look_at_disk(struct doctor_report *report, const struct node_config *config)
{
    uint64_t floor = node_config_free_space(config), space;
    struct disk_space disk;
    char path[PATH_MAX];
    node_config_disk(config, path);
    if (!disk_space_of_path(path, &disk)) {
        doctor_say(report, "disk", DOCTOR_WRONG, "set --data to another directory", "%s: %s", path,
                   strerror(errno));
        return;
    }
    space = disk.available;
    if (space < floor)
        doctor_say(
            report, "disk", DOCTOR_WRONG, "free disk space, or lower --free-space",
            "%llu MiB are free at %s, and --free-space reserves %llu MiB, so the node accepts no more data",
            (unsigned long long)(space / MIB), path, (unsigned long long)(floor / MIB));
    else if (disk.inodes > 0 && disk.free_inodes < INODES_MIN)
        doctor_say(report, "disk", DOCTOR_WARNING, "remove files, or use a file system with more inodes",
                   "%llu %s free at %s", (unsigned long long)disk.free_inodes,
                   replica_plural(disk.free_inodes, "inode is", "inodes are"), path);
    else
        doctor_say(report, "disk", DOCTOR_WELL, "",
                   "%llu MiB are free at %s, of which --free-space reserves %llu MiB",
                   (unsigned long long)(space / MIB), path, (unsigned long long)(floor / MIB));
    look_at_file_system(report, path);
}

/* The machine */

static void look_at_limits(struct doctor_report *report)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    if (limit.rlim_max < DESCRIPTORS_WELL)
        doctor_say(report, "descriptors", DOCTOR_WARNING,
                   "set LimitNOFILE=16384 in the systemd unit, or run `ulimit -n 16384`",
                   "the open file limit is %llu; a limit below %d reduces the number of peer connections",
                   (unsigned long long)limit.rlim_max, DESCRIPTORS_WELL);
    else
        doctor_say(report, "descriptors", DOCTOR_WELL, "", "the open file limit is %llu",
                   (unsigned long long)limit.rlim_max);
}

static void look_at_kernel(struct doctor_report *report)
{
    struct utsname name;
    unsigned major = 0, minor = 0;
    if (uname(&name) != 0 || sscanf(name.release, "%u.%u", &major, &minor) != 2)
        return;
    if (major < 5 || (major == 5 && minor < 10))
        doctor_say(report, "kernel", DOCTOR_WARNING, "use Linux 5.10 or later",
                   "Linux %s is older than the kernels that Remora is tested with", name.release);
    else
        doctor_say(report, "kernel", DOCTOR_WELL, "", "Linux %s on %s", name.release, name.machine);
}

/* Of the whole machine: what others' clocks say is api/doctor_clocks.c's. */
static void look_at_clock(struct doctor_report *report)
{
    struct timex clock = {.modes = 0};
    int state = adjtimex(&clock);
    if (state < 0)
        return; /* a container that may not ask */
    if (state == TIME_ERROR || (clock.status & STA_UNSYNC) != 0)
        doctor_say(report, "clock", DOCTOR_WARNING, "run an NTP client (systemd-timesyncd, chrony)",
                   "the kernel reports that the clock is not synchronised");
    else
        doctor_say(report, "clock", DOCTOR_WELL, "", "the clock is synchronised to within %ld ms",
                   clock.maxerror / 1000);
}

static void report_hidden(void *report, const char *path, const char *text, bool is_misplaced)
{
    (void)path;

    doctor_say(report, "mounts", is_misplaced ? DOCTOR_WRONG : DOCTOR_WARNING, MOUNT_HIDDEN_ADVICE, "%s",
               text);
}

static void report_unserved(void *report, const char *path)
{
    doctor_say(report, "mounts", DOCTOR_WARNING, "start the node, or remove the mount with `remora umount`",
               "no node serves the mount at %s, so calls in it wait or fail", path);
}

static void look_at_mounts(struct doctor_report *report, const struct node_config *config, const char *store,
                           bool runs)
{
    if (!runs)
        mount_served_each(store, report_unserved, report);
    mount_hidden_each(store, report_hidden, report);
    if (!mountd_client_needs_connection())
        return;
    if (config->mountd != NULL)
        doctor_say(report, "mountd", DOCTOR_WRONG, "start remora-mountd, with --user for the node's user",
                   "the node is not connected to remora-mountd at %s, so it cannot mount, and its mounts "
                   "would not survive a restart",
                   config->mountd);
    else
        doctor_say(report, "mountd", DOCTOR_WARNING, "the event mountd in the node's log gives the cause",
                   "no process keeps the node's mounts open, so its mounts would not survive a restart");
}

void doctor_machine(struct doctor_report *report, const struct node_config *config, bool runs)
{
    char store[PATH_MAX];
    look_at_key(report, config);
    if (doctor_encryption(report, config, runs, store))
        look_at_store(report, store, runs);
    look_at_disk(report, config);
    look_at_mounts(report, config, store, runs);
    look_at_limits(report);
    look_at_kernel(report);
    look_at_clock(report);
}
