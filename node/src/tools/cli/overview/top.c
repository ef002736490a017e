/* remora top
 *
 * Between two looks at the node this waits for keys; while the node does not answer, a timer interrupts the waiting, so
 * that keys, a new size and signals are heeded all the same. Signals only set flags. */
#include "tools/cli/overview/layout.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/time.h>
#include <unistd.h>

#define INTERVAL_MS     1000
#define INTERVAL_MS_MIN 100
#define HEED_MS         200  /* between two looks at keys and signals, whatever is waited for */
#define ANSWER_MS       5000 /* then the node counts as away */
#define PATIENCE_MS     1500 /* then it is said that it has not answered yet */
#define COLUMNS         132  /* of a page that is printed, unless a terminal says how wide it is */

struct top {
    struct cli *cli;
    struct layout layout;
    struct model model;
    struct screen screen;
    char notice[CLI_MESSAGE_MAX];
    char keys[8]; /* of an escape sequence that has begun */
    size_t keys_n;
    bool quit, no_keys;
    bool once;        /* nothing is tried again */
    int64_t asked_ms; /* when the call in course began; 0: none */
    uint32_t interval_ms;
};

/* Signals */

static volatile sig_atomic_t ended_by, resized, suspended;

static void on_signal(int signal)
{
    if (signal == SIGWINCH)
        resized = 1;
    else if (signal == SIGTSTP)
        suspended = 1;
    else if (signal != SIGALRM)
        ended_by = signal;
}

/* Each interrupts what waits. live: those of a terminal, too. */
static void heed_signals(bool live)
{
    static const int SIGNALS[] = {SIGINT, SIGTERM, SIGHUP, SIGALRM, SIGWINCH, SIGTSTP};
    struct sigaction action = {.sa_handler = on_signal}, before;
    sigemptyset(&action.sa_mask);
    for (size_t i = 0; i < (live ? 6 : 4); i++)
        if (sigaction(SIGNALS[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            sigaction(SIGNALS[i], &action, NULL);
}

/* A signal that comes right before a wait does not end that: the next tick does. 0: no more. */
static void tick(uint32_t ms)
{
    struct timeval every = {.tv_sec = ms / 1000, .tv_usec = ms % 1000 * 1000};
    (void)setitimer(ITIMER_REAL, &(struct itimerval){every, every}, NULL);
}

static int64_t clock_ms(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

/* The terminal */

/* A line may be so slow that this lasts; whoever ends the program meanwhile does not wait for it. */
static void send(struct top *top, const struct replica_buffer *out, bool last)
{
    size_t sent = 0;
    while (sent < out->size && (last || ended_by == 0)) {
        ssize_t n = write(STDOUT_FILENO, out->data + sent, out->size - sent);
        if (n > 0)
            sent += (size_t)n;
        else if (n < 0 && errno != EINTR && errno != EAGAIN) {
            top->quit = true; /* the terminal has gone */
            return;
        } else if (last && n < 0) {
            return; /* it was interrupted once more */
        }
    }
}

static void measure(struct top *top)
{
    struct winsize size = {0};
    resized = 0;
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0 || size.ws_row == 0)
        size = (struct winsize){.ws_col = 80, .ws_row = 24};
    if (screen_resize(&top->screen, size.ws_col, size.ws_row) != 0)
        top->quit = true;
}

static void draw(struct top *top)
{
    struct replica_buffer out;
    replica_buffer_init(&out);
    if (resized)
        measure(top);
    top->layout.now_ms = clock_ms(CLOCK_REALTIME);
    layout_draw(&top->layout, &top->model, &top->screen);
    screen_update(&top->screen, &out);
    send(top, &out, false);
    replica_buffer_close(&out);
}

static void enter(struct top *top)
{
    struct replica_buffer out;
    replica_buffer_init(&out);
    if (screen_take(&top->screen, &out) != 0)
        top->quit = true;
    send(top, &out, false);
    replica_buffer_close(&out);
    resized = 1; /* all is to be written */
}

static void leave(struct top *top)
{
    struct replica_buffer out;
    replica_buffer_init(&out);
    screen_give_back(&top->screen, &out);
    send(top, &out, true);
    replica_buffer_close(&out);
}

/* Ctrl-Z: the shell gets its terminal as it was, and we another time. */
static void suspend(struct top *top)
{
    struct sigaction action = {.sa_handler = SIG_DFL}, before;
    suspended = 0;
    leave(top);
    sigemptyset(&action.sa_mask);
    sigaction(SIGTSTP, &action, &before);
    raise(SIGTSTP); /* goes on here with SIGCONT */
    sigaction(SIGTSTP, &before, NULL);
    enter(top);
    draw(top);
}

/* Keys */

static void scroll(struct top *top, bool down, size_t rows)
{
    if (down)
        top->layout.scroll += rows;
    else
        top->layout.scroll -= rows < top->layout.scroll ? rows : top->layout.scroll;
}

static void press(struct top *top, const char *key)
{
    static const struct {
        const char *key;
        enum layout_sort sort;
    } SORTS[] = {{"r", LAYOUT_BY_RATE}, {"s", LAYOUT_BY_SIZE}, {"n", LAYOUT_BY_NAME}};
    size_t page = top->screen.rows > 6 ? top->screen.rows - 6 : 1;
    for (size_t i = 0; i < sizeof SORTS / sizeof SORTS[0]; i++)
        if (strcmp(key, SORTS[i].key) == 0) {
            top->layout.sort = SORTS[i].sort;
            layout_sort(&top->layout, &top->model);
        }
    if (strcmp(key, "q") == 0) {
        top->quit = true;
    } else if (strcmp(key, "\t") == 0) {
        top->layout.table = (top->layout.table + 1) % (LAYOUT_TABLES_N + 1);
        top->layout.scroll = 0;
    } else if (strcmp(key, "\x1b[A") == 0 || strcmp(key, "\x1bOA") == 0 || strcmp(key, "k") == 0) {
        scroll(top, false, 1);
    } else if (strcmp(key, "\x1b[B") == 0 || strcmp(key, "\x1bOB") == 0 || strcmp(key, "j") == 0) {
        scroll(top, true, 1);
    } else if (strcmp(key, "\x1b[5~") == 0) {
        scroll(top, false, page);
    } else if (strcmp(key, "\x1b[6~") == 0 || strcmp(key, " ") == 0) {
        scroll(top, true, page);
    }
}

/* Keys are single bytes, or an escape sequence: ESC, "[" or "O", parameters, a letter or "~". */
static void take_byte(struct top *top, char byte)
{
    bool ends;
    if (top->keys_n + 1 == sizeof top->keys)
        top->keys_n = 0; /* none that we know */
    top->keys[top->keys_n++] = byte;
    top->keys[top->keys_n] = '\0';
    if (top->keys[0] != '\x1b')
        ends = true;
    else if (top->keys_n < 3)
        ends = top->keys_n == 2 && byte != '[' && byte != 'O';
    else
        ends = byte >= '@' && byte <= '~';
    if (ends) {
        press(top, top->keys);
        top->keys_n = 0;
    }
}

/* True: something was pressed. */
static bool take_keys(struct top *top)
{
    char bytes[64];
    ssize_t n = top->no_keys ? -1 : read(STDIN_FILENO, bytes, sizeof bytes);
    for (ssize_t i = 0; i < n; i++)
        take_byte(top, bytes[i]);
    return n > 0;
}

/* Waits for a key or a signal, at most so long, and does what they mean. */
static void heed(struct top *top, int64_t ms)
{
    struct pollfd keys = {.fd = top->no_keys ? -1 : STDIN_FILENO, .events = POLLIN};
    int n = ended_by != 0 || resized || suspended ? 0 : poll(&keys, 1, ms > 0 ? (int)ms : 0);
    if (suspended)
        suspend(top);
    if (n > 0 && !take_keys(top) && (keys.revents & (POLLHUP | POLLERR)))
        top->no_keys = true;
    if (ended_by != 0)
        top->quit = true;
    if (!top->quit && (n > 0 || resized))
        draw(top);
}

/* Asking the node */

/* While an answer is waited for. */
static int on_waiting(void *context, uint64_t bytes, uint64_t total)
{
    struct top *top = context;
    (void)bytes;
    (void)total;
    if (!top->screen.taken)
        return ended_by != 0 || cli_interrupted();
    if (top->notice[0] == '\0' && clock_ms(CLOCK_MONOTONIC) - top->asked_ms >= PATIENCE_MS) {
        snprintf(top->notice, sizeof top->notice,
                 "the node has not answered yet; this is its last known state");
        draw(top);
    }
    heed(top, 0);
    return top->quit;
}

static void note_failure(struct top *top, const char *message)
{
    snprintf(top->notice, sizeof top->notice, "%s%s", top->once ? "" : "trying again: ", message);
}

/* An error of remora.h; the notice says which. */
static int ask(struct top *top, const char *method, struct cli_value **answer)
{
    struct cli *cli = top->cli;
    int error;
    top->asked_ms = clock_ms(CLOCK_MONOTONIC);
    error = cli_call_bare(cli->remora, method, NULL, -1, answer);
    if (error != 0)
        note_failure(top, remora_error(cli->remora));
    return error;
}

static int reconnect(struct top *top)
{
    char *message = NULL;
    int error;
    if (top->cli->remora != NULL)
        return 0;
    error = remora_connect(cli_text(top->cli, "socket"), 0, &top->cli->remora, &message);
    if (error != 0)
        note_failure(top, message != NULL ? message : replica_error_text(error));
    free(message);
    return error;
}

struct answers {
    struct cli_value *status, *transfers, *health;
};

static int ask_all(struct top *top, struct answers *ret_answers)
{
    int error = reconnect(top);
    *ret_answers = (struct answers){0};
    if (error != 0)
        return error;
    remora_set_timeout(top->cli->remora, (uint32_t)cli_number(top->cli, "timeout", ANSWER_MS));
    remora_on_progress(top->cli->remora, on_waiting, top);
    error = ask(top, "cluster.status", &ret_answers->status);
    if (error == 0)
        error = ask(top, "cluster.transfers", &ret_answers->transfers);
    if (error != 0)
        return error;

    /* A node of release 0.7 lacks the method. */
    error = ask(top, "node.health", &ret_answers->health);
    return error == REPLICA_E_INVALID ? 0 : error;
}

static void close_answers(struct answers *answers)
{
    cli_value_destroy(&answers->status);
    cli_value_destroy(&answers->transfers);
    cli_value_destroy(&answers->health);
}

/* What is shown stays as it was if the node does not answer. */
static int look(struct top *top)
{
    struct answers answers;
    struct model model = {0};
    int error;
    error = ask_all(top, &answers);
    if (error == 0)
        error = model_read_status(&model, answers.status);
    if (error == 0)
        error = model_read_transfers(&model, answers.transfers);
    model_read_health(&model, answers.health);
    close_answers(&answers);
    if (error != 0) {
        model_close(&model);
        cli_disconnect(top->cli); /* its answer may still come: it is none to the next question */
        return error;
    }
    model_close(&top->model);
    top->model = model;
    top->notice[0] = '\0';
    layout_sort(&top->layout, &top->model);
    return 0;
}

/* Ways to show */

static int run_live(struct top *top)
{
    const char *terminal = getenv("TERM"), *no_colour = getenv("NO_COLOR");
    if (terminal == NULL || terminal[0] == '\0' || strcmp(terminal, "dumb") == 0)
        return cli_fail(
            CLI_REFUSED,
            "this terminal does not support full-screen output (see TERM); --once prints a single screen");
    top->screen.colours = no_colour == NULL || no_colour[0] == '\0';
    top->layout.keys = true;
    top->no_keys = !isatty(STDIN_FILENO);
    heed_signals(true);
    tick(HEED_MS);
    enter(top);
    while (!top->quit) {
        int64_t next_ms = clock_ms(CLOCK_MONOTONIC) + top->interval_ms, left_ms;
        (void)look(top);
        if (!top->quit)
            draw(top);
        while (!top->quit && (left_ms = next_ms - clock_ms(CLOCK_MONOTONIC)) > 0)
            heed(top, left_ms);
    }
    tick(0);
    leave(top);
    return ended_by == 0 || ended_by == SIGINT ? CLI_DONE : CLI_INTERRUPTED;
}

/* Of the only look. */
static int fail(const struct top *top, int error)
{
    if (error == REPLICA_E_CANCELLED)
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    return cli_fail(cli_exit_of(error), "%s", top->notice);
}

static int print_page(struct top *top)
{
    struct winsize size = {0};
    int error = look(top);
    if (error != 0)
        return fail(top, error);
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0)
        size.ws_col = COLUMNS;
    if (screen_resize(&top->screen, size.ws_col, layout_rows(&top->model)) != 0)
        return cli_no_memory();
    top->layout.now_ms = clock_ms(CLOCK_REALTIME);
    layout_draw(&top->layout, &top->model, &top->screen);
    screen_print(&top->screen, stdout);
    return CLI_DONE;
}

/* A line for each look. What went wrong is a line, too, unless there is only one. */
static int print_json(struct top *top)
{
    heed_signals(false);
    tick(HEED_MS);
    for (;;) {
        int64_t next_ms = clock_ms(CLOCK_MONOTONIC) + top->interval_ms, left_ms;
        struct answers answers;
        int error = ask_all(top, &answers);
        if (error != 0 && (top->once || error == REPLICA_E_CANCELLED)) {
            close_answers(&answers);
            return fail(top, error);
        }
        const struct field *state =
            FIELDS(cli_value_field("status", answers.status), cli_value_field("transfers", answers.transfers),
                   cli_value_field("health", answers.health));
        cli_print_json(top->cli, FIELDS(field_int("time_ms", clock_ms(CLOCK_REALTIME)),
                                        error == 0 ? field_group(state) : field_text("error", top->notice)));
        if (error != 0)
            cli_disconnect(top->cli);
        close_answers(&answers);
        if (fflush(stdout) != 0 ||
            top->once) /* what could not be written is told at the end of the program */
            return CLI_DONE;
        while (ended_by == 0 && (left_ms = next_ms - clock_ms(CLOCK_MONOTONIC)) > 0)
            poll(NULL, 0, (int)left_ms);
        if (ended_by != 0)
            return CLI_INTERRUPTED;
    }
}

/* The option's value, or -1 after saying what there is. */
static int choose_sort(const struct cli *cli)
{
    static const char *const NAMES[] = {"rate", "size", "name"};
    const char *chosen = cli_text(cli, "sort");
    for (int i = 0; i < 3; i++)
        if (chosen == NULL || strcmp(chosen, NAMES[i]) == 0)
            return i;
    cli_fail(CLI_REFUSED, "--sort: %s: expected rate, size or name", chosen);
    return -1;
}

int cli_verb_top(struct cli *cli)
{
    uint64_t interval_ms = cli_number(cli, "interval", INTERVAL_MS);
    int sort = choose_sort(cli), code;
    struct top *top;
    if (sort < 0)
        return CLI_REFUSED;
    if (interval_ms < INTERVAL_MS_MIN || interval_ms > 3600000)
        return cli_fail(CLI_REFUSED, "--interval must be from 0.1 to 3600 seconds");
    code = cli_connect(cli);
    if (code != 0)
        return code;
    top = calloc(1, sizeof *top);
    if (top == NULL)
        return cli_no_memory();
    top->cli = cli;
    top->interval_ms = (uint32_t)interval_ms;
    top->once = cli_flag(cli, "once") || (!cli->json && !cli->terminal);
    top->layout =
        (struct layout){.sort = (enum layout_sort)sort, .table = LAYOUT_TABLES_N, .notice = top->notice};
    screen_use_locale();
    if (cli->json)
        code = print_json(top);
    else if (top->once)
        code = print_page(top);
    else
        code = run_live(top);
    model_close(&top->model);
    screen_close(&top->screen);
    free(top);
    return code;
}
