/* cli: the command line. Every verb but `remora node` is a client of a node's local API (remora/remora.h) and
 * nothing more.
 *
 * A verb is a row of the table in verbs.c and a function that gets a struct cli and returns an exit code.
 * What failed has been said on standard error by then. Single-threaded. */
#ifndef CLI_CLI_H
#define CLI_CLI_H

#include "remora/remora.h"
#include "replica/error.h"
#include "tools/cli/args.h"
#include "tools/cli/call.h"
#include "tools/cli/output/format.h"
#include "tools/cli/output/print.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/paths/path.h"

#include <signal.h>
#include <stdio.h>

enum cli_exit {
    CLI_DONE = 0,
    CLI_FAILED = 1,
    CLI_REFUSED = 2, /* usage, or refused: it exists */
    CLI_UNAVAILABLE = 3,
    CLI_INDETERMINATE = 4,
    CLI_NO_SPACE = 5,
    CLI_BUSY = 6,
    CLI_DENIED = 7,
    CLI_INTERRUPTED = 130,
};

#define CLI_CONNECT_MS 10000 /* how long verbs wait for a node that is starting */
#define CLI_TIMEOUT_MS 30000

/* See cli/patience.h. */
struct cli_patience {
    bool is_waiting;             /* a call that may last is under way */
    bool told;                   /* once is enough */
    uint64_t bytes;              /* that it had done at the last look */
    int64_t since_ms, looked_ms; /* when that changed, and when the node was asked last */
};

/* See cli/reopening.h. */
struct cli_reopening {
    int64_t connected_ms; /* after the last one; 0: there was none */
    int64_t deadline_ms;
    bool is_quiet; /* The caller will repeat what a reopening cuts off, so such an error is not printed. */
};

struct cli {
    struct cli_args args;
    const struct cli_verb *verbs;
    size_t verbs_n;
    bool json, quiet;
    bool terminal; /* standard output is one */
    /* Standard error is one. Found out at the start: right before a commit a signal would come too late. */
    bool errors_on_terminal;
    uint32_t timeout_ms;
    struct remora *remora; /* NULL: not connected */
    struct remora_view view;
    bool view_open;
    struct cli_progress progress;
    struct cli_patience patience;
    struct cli_reopening reopening;
};

/* argv as main has it; returns the exit code. */
int cli_main(int argc, char **argv);
/* `remora node …`, argv as main has it: does not return, or an exit code. */
int cli_become_node(char **argv);

/* Options of the verb in course. */
bool cli_flag(const struct cli *cli, const char *option);
const char *cli_text(const struct cli *cli, const char *option); /* NULL: not given */
uint64_t cli_number(const struct cli *cli, const char *option, uint64_t otherwise);

/* "remora: …" on standard error; returns code, so that a verb can end with it. */
int cli_fail(int code, const char *format, ...) __attribute__((format(printf, 2, 3)));
void cli_warn(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* A word about success, on standard error; nothing with --quiet or --json. */
void cli_say(const struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));
int cli_no_memory(void);
/* For verbs that write a file's own bytes to standard output. 0, or CLI_REFUSED after saying so. */
int cli_refuse_json(const struct cli *cli);

/* "QUESTION NAME? [y/N]", unless -y was given. 0: go on, or CLI_REFUSED after saying so. Who cannot be asked has to
 * say -y. */
int cli_confirm(const struct cli *cli, const char *question, const char *name);

/* The exit code that an error of the API stands for. */
int cli_exit_of(int error);
int cli_exit_of_errno(int error); /* of a local call */

/* Interrupts: SIGINT and SIGTERM set a flag once a node is connected; before that they just end the process.
 */
void cli_catch_interrupts(void);
/* For a command with a loop of its own, before it starts threads. Blocks the interrupts, and returns a signalfd for them,
 * or -1. SIGPIPE is blocked too, so that a closed pipe cannot prevent the cleanup. The caller restores ret_mask. */
int cli_open_interrupts(sigset_t *ret_mask);
bool cli_interrupted(void);
bool cli_terminated(void); /* by SIGTERM: asked to stop in good order */
/* Interrupts system calls that wait, as often; 0: no longer. Nothing is set, and nothing else happens. */
void cli_wake_every(uint32_t ms);

/* Before another program is started: it gets the limits that this one was given, since some do work for each
 * descriptor that they may have. */
void cli_restore_limits(void);
/* How many files one batch may keep open, from 1 to `wanted`. It is a quarter of the process's limit, because a
 * command can have two batches, and its walk needs descriptors too. */
size_t cli_batch_descriptors(size_t wanted);

/* A connection, within the time that verbs wait for a node. 0 or an exit code. */
int cli_connect(struct cli *cli);
void cli_connect_prepare(struct cli *cli); /* what a new connection in cli->remora needs */
/* Replaces the connection if a node answers right now. It prints nothing. */
bool cli_connect_again(struct cli *cli);
/* Connects if need be and opens a private view: of the newest commit, unless --local was given. 0 or an exit
 * code. */
int cli_connect_view(struct cli *cli, const char *volume, unsigned flags);
/* Commits what was done in the view and tells of it: one line, or with --json the documented object. count:
 * of what was put, or NULL. 0 or an exit code. */
int cli_commit(struct cli *cli, const char *what, const struct cli_count *count);
/* The same in steps, for a verb that may make several commits. ret_commit is for remora_commit_free. 0 or an exit
 * code. */
int cli_commit_part(struct cli *cli, struct remora_commit *ret_commit);
void cli_commit_tell(struct cli *cli, const char *what, const struct cli_count *count,
                     const struct remora_commit *commit);
/* Adds the next one to all before it ({0} at first): sums, and the token of the last one. Both are to be freed
 * as before. 0 or an exit code. */
int cli_commit_join(struct remora_commit *all, struct remora_commit *next);
void cli_disconnect(struct cli *cli);

/* How many nodes are to vote, as an option said. 0, or CLI_REFUSED after saying why not. */
int cli_voters_check(const char *option, uint64_t n);

/* The verbs, one file for each family. */
int cli_verb_help(struct cli *cli);
int cli_verb_version(struct cli *cli);
int cli_verb_keygen(struct cli *cli);
int cli_verb_key_list(struct cli *cli);
int cli_verb_key_revoke(struct cli *cli);
int cli_verb_wait(struct cli *cli);
int cli_verb_doctor(struct cli *cli);
int cli_verb_bench(struct cli *cli);
int cli_verb_bucket_check(struct cli *cli);
int cli_verb_volume_create(struct cli *cli);
int cli_verb_volume_clone(struct cli *cli);
int cli_verb_volume_recover(struct cli *cli);
int cli_verb_volume_list(struct cli *cli);
int cli_verb_volume_info(struct cli *cli);
int cli_verb_volume_set(struct cli *cli);
int cli_verb_volume_bucket(struct cli *cli);
int cli_verb_volume_rename(struct cli *cli);
int cli_verb_volume_delete(struct cli *cli);
int cli_verb_volume_undelete(struct cli *cli);
int cli_verb_volume_nodes(struct cli *cli);
int cli_verb_volume_voters(struct cli *cli);
int cli_verb_volume_verify(struct cli *cli);
int cli_verb_volume_fsck(struct cli *cli);
int cli_verb_volume_gc(struct cli *cli);
int cli_verb_volume_break_lease(struct cli *cli);
int cli_verb_cluster_init(struct cli *cli);
int cli_verb_cluster_forget(struct cli *cli);
int cli_verb_cluster_leave(struct cli *cli);
int cli_verb_cluster_recover(struct cli *cli);
int cli_verb_cluster_members(struct cli *cli);
int cli_verb_cluster_status(struct cli *cli);
int cli_verb_cluster_transfers(struct cli *cli);
int cli_verb_dashboard(struct cli *cli);
int cli_verb_top(struct cli *cli);
int cli_verb_ls(struct cli *cli);
int cli_verb_stat(struct cli *cli);
int cli_verb_cat(struct cli *cli);
int cli_verb_du(struct cli *cli);
int cli_verb_mkdir(struct cli *cli);
int cli_verb_mv(struct cli *cli);
int cli_verb_rm(struct cli *cli);
int cli_verb_cp(struct cli *cli);
int cli_verb_diff(struct cli *cli);
int cli_verb_put(struct cli *cli);
int cli_verb_get(struct cli *cli);
int cli_verb_checkout(struct cli *cli);
int cli_verb_import(struct cli *cli);
int cli_verb_export(struct cli *cli);
int cli_views_commit(struct cli *cli);
int cli_views_reload(struct cli *cli);
int cli_views_hold(struct cli *cli);
int cli_verb_log(struct cli *cli);
int cli_verb_show_commit(struct cli *cli);
int cli_verb_mount(struct cli *cli);
int cli_verb_mounts(struct cli *cli);
int cli_verb_watch(struct cli *cli);
int cli_verb_umount(struct cli *cli);
int cli_verb_run(struct cli *cli);
int cli_views_discard(struct cli *cli);
int cli_verb_restore(struct cli *cli);
int cli_verb_purge(struct cli *cli);
int cli_verb_tag(struct cli *cli);
int cli_verb_warm(struct cli *cli);
int cli_verb_pin(struct cli *cli);
int cli_verb_unpin(struct cli *cli);
int cli_verb_evict(struct cli *cli);

#endif
