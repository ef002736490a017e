#include "tools/cli/cluster/bug_report.h"

#include "client/json.h"
#include "platform/config/mount_options.h"
#include "platform/http/format.h"
#include "platform/process/redact.h"
#include "platform/process/resources.h"

#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#define PSEUDONYM_SIZE 16
#define SUMMARY_SIZE   128        /* of a line of the log file */
#define LOG_TAIL_SIZE  (32 << 10) /* about 200 lines */

/* Keys, and labels of metrics, whose texts come from the program and never from a user. */
static const char *const PLAIN_KEYS[] = {"check", "code",     "event", "features", "follow_state", "level",
                                         "phase", "redacted", "roles", "state",    "time",         "version"};
static const char *const PLAIN_LABELS[] = {"cause",  "code",     "le",    "operation",
                                           "reason", "severity", "state", "version"};

struct report {
    struct replica_buffer out;
    bool has_names;
    uint8_t
        salt[crypto_shorthash_KEYBYTES]; /* It is not saved, so nobody can try names against a pseudonym. */
};

static bool is_listed(const char *const *list, size_t list_n, const char *word, size_t n)
{
    for (size_t i = 0; i < list_n; i++)
        if (strlen(list[i]) == n && memcmp(list[i], word, n) == 0)
            return true;
    return false;
}
#define IS_LISTED(list, word, n) is_listed(list, sizeof(list) / sizeof *(list), word, n)

/* Texts */

/* The value is compared too, because another answer may use an option's key for something else. */
static bool is_mount_choice(const char *key, const struct cli_value *value)
{
    MOUNT_OPTIONS_EACH (option)
        if (option->names != NULL && strcmp(option->key, key) == 0)
            return is_listed(option->names, option->max + 1, value->text, value->size);
    return false;
}

static bool is_own_word(const char *key, const struct cli_value *value)
{
    return value->size == 0 || IS_LISTED(PLAIN_KEYS, key, strlen(key)) || is_mount_choice(key, value);
}

/* Equal texts get the same pseudonym, so a reader can still tell which member a voter is. */
static const char *make_pseudonym(const struct report *report, const char *text, size_t n,
                                  char ret_text[PSEUDONYM_SIZE])
{
    uint8_t hash[crypto_shorthash_BYTES];

    crypto_shorthash(hash, (const uint8_t *)text, n, report->salt);
    snprintf(ret_text, PSEUDONYM_SIZE, NODE_REDACT_MARK "%02x%02x%02x%02x", hash[0], hash[1], hash[2],
             hash[3]);
    return ret_text;
}

static void add_cstr(struct report *report, const char *text)
{
    json_add_text(&report->out, text, strlen(text));
}

static void add_without_secrets(struct report *report, const char *text)
{
    char *copy = strdup(text);

    if (copy == NULL) {
        report->out.failed = true;
        return;
    }
    node_redact_secrets(copy);
    add_cstr(report, copy);
    free(copy);
}

/* Begins an item of an array, or of an object if there is a key, on a line of its own. */
static void begin_item(struct report *report, int depth, const char *key)
{
    struct replica_buffer *out = &report->out;
    const bool is_first = out->failed || out->data[out->size - 1] == '{' || out->data[out->size - 1] == '[';

    http_format(out, "%s\n%*s", is_first ? "" : ",", 2 * depth, "");
    if (key != NULL) {
        add_cstr(report, key);
        http_format(out, ": ");
    }
}

/* Answers of the node */

static void add_value(struct report *report, const struct cli_value *value, const char *key, int depth);

/* A finding or a log line has its text twice, and the report needs one of them. */
static bool is_omitted(const struct report *report, const char *key)
{
    if (report->has_names)
        return strcmp(key, "redacted") == 0;
    return strcmp(key, "text") == 0 || strcmp(key, "advice") == 0;
}

/* The items of an array count as values of the array's key. */
static void add_items(struct report *report, const struct cli_value *value, const char *key, int depth)
{
    const bool is_map = value->type == REPLICA_PACK_MAP;

    http_format(&report->out, is_map ? "{" : "[");
    for (const struct cli_value *item = value->first; item != NULL; item = item->next) {
        if (is_map && is_omitted(report, item->key))
            continue;
        begin_item(report, depth + 1, is_map ? item->key : NULL);
        add_value(report, item, is_map ? item->key : key, depth + 1);
    }
    http_format(&report->out, is_map ? "}" : "]");
}

static void add_value(struct report *report, const struct cli_value *value, const char *key, int depth)
{
    char pseudonym[PSEUDONYM_SIZE];
    struct replica_pack_reader reader;

    switch (value != NULL ? value->type : REPLICA_PACK_NIL) {
    case REPLICA_PACK_MAP:
    case REPLICA_PACK_ARRAY:
        add_items(report, value, key, depth);
        break;

    /* The label of a binary is an id in hex, or empty. */
    case REPLICA_PACK_STR:
    case REPLICA_PACK_BIN:
        if (report->has_names || is_own_word(key, value))
            add_without_secrets(report, value->label);
        else
            add_cstr(report, make_pseudonym(report, value->text, value->size, pseudonym));
        break;

    case REPLICA_PACK_BOOL:
    case REPLICA_PACK_INT:
    case REPLICA_PACK_FLOAT:
        replica_pack_reader_init(&reader, value->packed.data, value->packed.size);
        json_add_item(&report->out, &reader);
        break;

    default:
        http_format(&report->out, "null");
    }
}

static void add_section(struct report *report, const char *key, const struct cli_value *value)
{
    begin_item(report, 1, key);
    add_value(report, value, key, 1);
}

/* The section is null if the call fails. A report is most needed when something does. */
static void add_answer(struct report *report, struct cli *cli, const char *key, const char *method)
{
    struct cli_value *answer = NULL;

    (void)cli_call_try(cli, method, NULL, &answer);
    add_section(report, key, answer);
    cli_value_destroy(&answer);
}

/* Metrics */

/* Copies NAME{LABEL="VALUE",...} NUMBER. A value has no quotation mark: it is a word of the program or a volume's name. */
static void add_sample(struct report *report, const char *line, const char *end)
{
    struct replica_buffer sample = {0};
    char pseudonym[PSEUDONYM_SIZE];

    for (const char *open; (open = memchr(line, '"', (size_t)(end - line))) != NULL;) {
        const char *value = open + 1, *close = memchr(value, '"', (size_t)(end - value)), *label = open;
        if (close == NULL || open == line) {
            end = open;
            break;
        }
        while (label > line && label[-1] != '{' && label[-1] != ',')
            label--;

        const size_t n = (size_t)(close - value);
        replica_buffer_append(&sample, line, (size_t)(open - line));
        if (report->has_names || IS_LISTED(PLAIN_LABELS, label, (size_t)(open - label) - strlen("=")))
            http_format(&sample, "\"%.*s\"", (int)n, value);
        else
            http_format(&sample, "\"%s\"", make_pseudonym(report, value, n, pseudonym));
        line = close + 1;
    }
    replica_buffer_append(&sample, line, (size_t)(end - line));

    begin_item(report, 2, NULL);
    json_add_text(&report->out, (const char *)sample.data, sample.size);
    report->out.failed |= sample.failed;
    replica_buffer_close(&sample);
}

static void add_metrics(struct report *report, const char *page)
{
    begin_item(report, 1, "metrics");
    http_format(&report->out, "[");
    for (const char *line = page, *end; (end = strchr(line, '\n')) != NULL; line = end + 1)
        if (line[0] != '#' && line < end)
            add_sample(report, line, end);
    http_format(&report->out, "]");
}

/* The log file of `remora up`. It reaches back beyond a crash, but its texts can no longer be told from the names in them. */

/* Reads the time, the level and the event, in either format of the log. */
static bool summarize_event(const char *line, char ret_summary[SUMMARY_SIZE])
{
    char time[32], level[8], event[48];

    if (sscanf(line, "%31[0-9:.TZ-] %7[a-z] %47[a-z0-9_]", time, level, event) != 3 &&
        sscanf(line, "{\"time\":\"%31[0-9:.TZ-]\",\"level\":\"%7[a-z]\",\"event\":\"%47[a-z0-9_]", time,
               level, event) != 3)
        return false;

    snprintf(ret_summary, SUMMARY_SIZE, "%s %s %s", time, level, event);
    return strlen(time) == strlen("2000-01-01T00:00:00.000Z");
}

/* The C library writes "PROGRAM: FILE:LINE: FUNCTION: Assertion `…' failed." FILE has the directory of the build. */
static bool summarize_assertion(const char *line, char ret_summary[SUMMARY_SIZE])
{
    char number[8], function[64];
    int n = 0;

    if (sscanf(line, "%*[^:]: %*[^:]:%7[0-9]: %63[a-z0-9_]: Assertion %n", number, function, &n) != 2 ||
        n == 0)
        return false;

    snprintf(ret_summary, SUMMARY_SIZE, "assertion failed in %s, line %s", function, number);
    return true;
}

/* Any other line is the output of some program, such as a credential helper, and might say anything. */
static void add_log_line(struct report *report, const char *line)
{
    char summary[SUMMARY_SIZE];

    if (!summarize_event(line, summary) && !summarize_assertion(line, summary))
        return;

    begin_item(report, 2, NULL);
    if (report->has_names)
        add_without_secrets(report, line);
    else
        add_cstr(report, summary);
}

static void add_log_file(struct report *report, const struct background_state *state)
{
    FILE *log = fopen(background_state_path(state, BACKGROUND_LOG_FILE).text, "re");
    char *line = NULL;
    size_t size = 0;

    if (log == NULL)
        return;
    begin_item(report, 1, "log_file");
    http_format(&report->out, "[");

    /* The tail begins within a line, whose rest could look like anything. */
    bool is_whole = fseek(log, -LOG_TAIL_SIZE, SEEK_END) != 0;
    for (; getline(&line, &size, log) > 0; is_whole = true) {
        line[strcspn(line, "\n")] = '\0';
        if (is_whole)
            add_log_line(report, line);
    }

    http_format(&report->out, "]");
    free(line);
    fclose(log);
}

/* The document */

static void add_machine(struct report *report)
{
    struct utsname system = {0};

    (void)uname(&system);
    begin_item(report, 1, "version");
    add_cstr(report, REMORA_VERSION);
    begin_item(report, 1, "kernel");
    add_cstr(report, system.release);
    begin_item(report, 1, "architecture");
    add_cstr(report, system.machine);

    begin_item(report, 1, "cpus");
    http_format(&report->out, "%u", node_resources_cpus());
    begin_item(report, 1, "memory");
    http_format(&report->out, "%llu", (unsigned long long)node_resources_memory());
    begin_item(report, 1, "root");
    http_format(&report->out, geteuid() == 0 ? "true" : "false");
}

static void add_node(struct report *report, struct cli *cli)
{
    struct cli_value *answer = NULL;

    add_answer(report, cli, "node", "node.info");
    add_answer(report, cli, "status", "cluster.status");
    add_answer(report, cli, "members", "cluster.members");
    add_answer(report, cli, "mounts", "mount.list");

    /* A report without these sections is better than none. */
    (void)cli_call_try(cli, "node.report", NULL, &answer);
    add_section(report, "settings", cli_value_get(answer, "settings"));
    add_metrics(report, cli_value_text(answer, "metrics"));
    add_section(report, "log", cli_value_get(answer, "log"));
    cli_value_destroy(&answer);
}

/* An existing file could have another mode or owner, or be a link. */
static int save(const char *path, const struct replica_buffer *text)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return cli_fail(errno == EEXIST ? CLI_REFUSED : cli_exit_of_errno(errno), "cannot create %s: %s",
                        path, strerror(errno));

    int error = 0;
    for (size_t at = 0; at < text->size && error == 0;) {
        const ssize_t n = write(fd, text->data + at, text->size - at);
        if (n < 0)
            error = errno;
        else
            at += (size_t)n;
    }
    if (close(fd) != 0 && error == 0)
        error = errno;
    if (error == 0)
        return 0;

    unlink(path);
    return cli_fail(cli_exit_of_errno(error), "cannot write %s: %s", path, strerror(error));
}

int cli_bug_report_write(struct cli *cli, const struct background_state *state,
                         const struct cli_value *findings, bool node_answers)
{
    const char *path = cli_text(cli, "report");
    struct report report = {.has_names = cli_flag(cli, "with-names")};

    if (sodium_init() < 0)
        return cli_fail(CLI_FAILED, "cannot initialise libsodium");
    randombytes_buf(report.salt, sizeof report.salt);

    http_format(&report.out, "{");
    add_machine(&report);
    add_section(&report, "findings", findings);
    if (node_answers)
        add_node(&report, cli);
    if (background_state_is_meant(state, background_state_socket(state, cli)))
        add_log_file(&report, state);
    http_format(&report.out, "\n}\n");

    const int code = report.out.failed ? cli_no_memory() : save(path, &report.out);
    replica_buffer_close(&report.out);
    if (code == 0)
        cli_say(cli, "wrote %s, %s names and paths; read it before you send it", path,
                report.has_names ? "with" : "without");
    return code;
}
