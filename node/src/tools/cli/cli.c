#include "tools/cli/cli.h"

#include "platform/config/token_word.h"
#include "replica/number.h"
#include "tools/cli/verbs.h"
#include "tools/cli/volume/origin.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/time.h>
#include <unistd.h>

/* Words to people */

#define WORDS_MAX (2 * REPLICA_PATH_MAX + CLI_MESSAGE_MAX) /* a sentence that names two paths */

/* One line, whatever is in the names that it tells of: they may be another's, and a terminal obeys them. */
static void say(const char *prefix, const char *format, va_list arguments)
{
    char words[WORDS_MAX];
    vsnprintf(words, sizeof words, format, arguments);
    cli_format_tame(words);
    fflush(stdout);
    fprintf(stderr, "remora: %s%s\n", prefix, words);
}

int cli_fail(int code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    say("", format, arguments);
    va_end(arguments);
    return code;
}

void cli_warn(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    say("warning: ", format, arguments);
    va_end(arguments);
}

void cli_say(const struct cli *cli, const char *format, ...)
{
    va_list arguments;
    if (cli->quiet || cli->json)
        return;
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
}

int cli_no_memory(void)
{
    return cli_fail(CLI_FAILED, "out of memory");
}

int cli_refuse_json(const struct cli *cli)
{
    return !cli->json
               ? 0
               : cli_fail(CLI_REFUSED, "--json cannot be used when file data is written to standard output");
}

/* Options */

bool cli_flag(const struct cli *cli, const char *option)
{
    return cli_args_find(&cli->args, option) != NULL;
}

const char *cli_text(const struct cli *cli, const char *option)
{
    const struct cli_given *given = cli_args_find(&cli->args, option);
    return given == NULL ? NULL : given->text;
}

uint64_t cli_number(const struct cli *cli, const char *option, uint64_t otherwise)
{
    const struct cli_given *given = cli_args_find(&cli->args, option);
    return given == NULL ? otherwise : given->number;
}

int cli_confirm(const struct cli *cli, const char *question, const char *name)
{
    char answer[16];
    if (cli_flag(cli, "yes"))
        return 0;
    if (!isatty(STDIN_FILENO))
        return cli_fail(CLI_REFUSED, "%s %s? Standard input is not a terminal: pass -y to confirm", question,
                        name);
    fprintf(stderr, "%s %s? [y/N] ", question, name);
    if (fgets(answer, sizeof answer, stdin) != NULL && (answer[0] == 'y' || answer[0] == 'Y'))
        return 0;
    if (cli_interrupted())
        return cli_fail(CLI_INTERRUPTED, "interrupted; nothing was changed");
    return cli_fail(CLI_REFUSED, "nothing was changed");
}

/* Interrupts */

static volatile sig_atomic_t interrupted_by;
static volatile sig_atomic_t is_woken; /* alarms come by cli_wake_every */

/* Unlike SIG_IGN, a handler is not passed on to other programs. */
static void do_nothing(int signal)
{
    (void)signal;
}

/* A signal that comes after the last look at the flag and before a system call that waits does not end that
 * wait. So an alarm follows it, and another one every second until the program ends. */
static void on_signal(int signal)
{
    if (signal == SIGALRM && is_woken && interrupted_by == 0)
        return;
    if (signal != SIGALRM || interrupted_by == 0)
        interrupted_by = signal;
    alarm(1);

    /* Ctrl-C also ends the `tee` that reads the messages, and the next message must not prevent the cleanup. */
    sigaction(SIGPIPE, &(struct sigaction){.sa_handler = do_nothing}, NULL);
}

static bool is_under_nohup(void)
{
    struct sigaction action;

    return sigaction(SIGHUP, NULL, &action) != 0 || action.sa_handler == SIG_IGN;
}

void cli_catch_interrupts(void)
{
    struct sigaction action = {.sa_handler = on_signal}; /* no SA_RESTART: a wait must end */
    sigemptyset(&action.sa_mask);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGALRM, &action, NULL);
    if (!is_under_nohup())
        sigaction(SIGHUP, &action, NULL);
}

int cli_open_interrupts(sigset_t *ret_mask)
{
    sigset_t interrupts;

    sigemptyset(&interrupts);
    sigaddset(&interrupts, SIGINT);
    sigaddset(&interrupts, SIGTERM);
    if (!is_under_nohup())
        sigaddset(&interrupts, SIGHUP);

    sigset_t blocked = interrupts;
    sigaddset(&blocked, SIGPIPE);
    sigprocmask(SIG_BLOCK, &blocked, ret_mask);
    return signalfd(-1, &interrupts, SFD_CLOEXEC | SFD_NONBLOCK);
}

void cli_wake_every(uint32_t ms)
{
    const struct timeval every = {.tv_sec = ms / 1000, .tv_usec = (suseconds_t)(ms % 1000) * 1000};
    if (ms > 0)
        is_woken = 1;
    (void)setitimer(ITIMER_REAL, &(struct itimerval){every, every}, NULL);
    if (ms == 0)
        is_woken = 0;
    if (interrupted_by != 0) /* its alarms were by the same timer */
        alarm(1);
}

bool cli_interrupted(void)
{
    return interrupted_by != 0;
}

bool cli_terminated(void)
{
    return interrupted_by == SIGTERM;
}

/* Before a node is connected there is nothing to tidy up. */
static void exit_at_once(int signal)
{
    (void)signal;
    _exit(CLI_INTERRUPTED);
}

/* The beginning */

static bool takes_no_node(const struct cli *cli)
{
    return cli->args.verb == NULL || cli->args.verb->run == NULL || cli_flag(cli, "help");
}

static struct rlimit descriptors; /* as this program was started */

/* A deep tree keeps a descriptor for each level open: as many as the system grants. */
static void raise_descriptors(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &descriptors) != 0)
        return;
    limit = descriptors;
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit); /* as it was, then */
}

void cli_restore_limits(void)
{
    if (descriptors.rlim_max > 0)
        (void)setrlimit(RLIMIT_NOFILE, &descriptors);
}

size_t cli_batch_descriptors(size_t wanted)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur < 4)
        return 1;
    return (size_t)replica_min(wanted, limit.rlim_cur / 4);
}

static int run(struct cli *cli)
{
    int code;
    if (cli->args.verb == NULL && cli->args.group == NULL && !cli_flag(cli, "help"))
        return cli_fail(CLI_REFUSED, "a command is missing; see `remora help`");
    if (takes_no_node(cli)) {
        cli_help(cli, stdout);
        return CLI_DONE;
    }
    cli->json = cli_flag(cli, "json");
    cli->quiet = cli_flag(cli, "quiet");
    cli->terminal = isatty(STDOUT_FILENO) == 1;
    cli->errors_on_terminal = isatty(STDERR_FILENO) == 1;
    cli->timeout_ms = (uint32_t)cli_number(cli, "timeout", CLI_TIMEOUT_MS);
    code = cli->args.has_origins ? cli_resolve_run(cli) : cli->args.verb->run(cli);
    cli_progress_hide(&cli->progress);
    cli_disconnect(cli);
    return code;
}

/* What was printed is part of what a verb does: lost, it is a failure. */
static int flush_output(int code)
{
    /* An earlier write may have failed, for a reason that is no longer known. */
    bool lost = ferror(stdout) != 0 || cli_print_has_failed();
    if (fflush(stdout) == 0 && !lost)
        return code;
    if (code != CLI_DONE) /* it has been said why */
        return code;
    if (cli_interrupted()) /* while it was written */
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    return cli_fail(lost ? CLI_FAILED : cli_exit_of_errno(errno), "cannot write to standard output%s%s",
                    lost ? "" : ": ", lost ? "" : strerror(errno));
}

/* The parser's message may quote an argument, and a token is a secret. */
static int refuse_arguments(int argc, char **argv, const char *message)
{
    const bool quotes_prefix = strstr(message, TOKEN_WORD_PREFIX) != NULL;

    for (int i = 1; quotes_prefix && i < argc; i++)
        if (token_word_is_in(argv[i]))
            return cli_fail(CLI_REFUSED,
                            "unexpected token; to join its cluster, run `echo TOKEN | remora up --join -`");
    return cli_fail(CLI_REFUSED, "%s", message);
}

/* All users can read /proc/PID/cmdline, which shows the present bytes of the original arguments. So an argument with a
 * token moves to a copy, which lasts as long as the process. */
static int hide_tokens(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        char *token = strstr(argv[i], TOKEN_WORD_PREFIX);
        if (token == NULL || !token_word_is_in(token))
            continue;

        char *copy = strdup(argv[i]);
        if (copy == NULL)
            return cli_no_memory();
        memset(token, 'x', strlen(token));
        argv[i] = copy;
    }
    return 0;
}

int cli_main(int argc, char **argv)
{
    struct cli cli = {.verbs = CLI_VERBS, .verbs_n = CLI_VERBS_N};
    char message[CLI_MESSAGE_MAX];

    int code = hide_tokens(argc, argv);
    if (code != 0)
        return code;

    signal(SIGINT, exit_at_once);
    signal(SIGTERM, exit_at_once);
    if (signal(SIGHUP, exit_at_once) == SIG_IGN) /* under nohup */
        signal(SIGHUP, SIG_IGN);
    raise_descriptors();
    if (argc == 2 && strcmp(argv[1], "--version") == 0)
        return flush_output(cli_verb_version(&cli));
    if (argc < 2) {
        cli_help(&cli, stderr);
        return CLI_REFUSED;
    }
    if (cli_args_parse(CLI_VERBS, CLI_VERBS_N, argc, argv, &cli.args, message) != 0)
        code = refuse_arguments(argc, argv, message);
    else
        code = run(&cli);
    cli_args_close(&cli.args);
    return flush_output(code);
}
