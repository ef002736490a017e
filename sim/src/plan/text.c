/* Writing plans, and reading them again: from anywhere, so whatever is wrong in one is answered in words. */
#include "plan/text.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define VERSION   "1"
#define LINE_MAX  512
#define WORDS_MAX (2 + 2 * PLAN_STEP_FIELDS_MAX) /* time, kind, and each field with its name */

/* Writing */

static void write_set(int64_t set, FILE *out)
{
    const char *comma = "";
    for (int i = 0; i < PLAN_NODES_MAX; i++)
        if (set >> i & 1) {
            fprintf(out, "%s%d", comma, i);
            comma = ",";
        }
}

void plan_step_write(const struct plan_step *step, FILE *out)
{
    const struct plan_kind_info *info = &PLAN_KIND_INFOS[step->kind];
    assert(step->kind < STEPS_N);
    fputs(info->name, out);
    for (size_t i = 0; i < info->n; i++) {
        enum plan_field field = info->fields[i];
        fprintf(out, " %s ", PLAN_FIELD_RANGES[field].name);
        if (plan_field_is_set(field))
            write_set(step->values[field], out);
        else if (plan_field_is_path(field))
            fputs(PLAN_PATHS[step->values[field]], out);
        else
            fprintf(out, "%" PRId64, step->values[field]);
    }
}

void plan_write(const struct plan *plan, FILE *out)
{
    fputs("remora-plan " VERSION "\n", out);
    for (int i = 0; i < SETTINGS_N; i++)
        fprintf(out, "%s %" PRId64 "\n", PLAN_SETTING_RANGES[i].name, plan->settings[i]);
    for (size_t i = 0; i < plan->n; i++) {
        fprintf(out, "%" PRId64 " ", plan->steps[i].at_ms);
        plan_step_write(&plan->steps[i], out);
        fputc('\n', out);
    }
}

/* Reading */

struct reader {
    size_t line;
    char text[LINE_MAX]; /* of the line, cut into words */
    char *words[WORDS_MAX];
    size_t n;
    char *message;
};

static bool complain(struct reader *reader, const char *format, ...) __attribute__((format(printf, 2, 3)));
static bool complain(struct reader *reader, const char *format, ...)
{
    va_list arguments;
    int n = reader->line == 0 ? 0 : snprintf(reader->message, PLAN_MESSAGE_MAX, "line %zu: ", reader->line);
    va_start(arguments, format);
    vsnprintf(reader->message + n, PLAN_MESSAGE_MAX - (size_t)n, format, arguments);
    va_end(arguments);
    return false;
}

/* The next line that says something, in words; without any at the end. */
static bool next_line(struct reader *reader, const char **text, const char *end)
{
    reader->n = 0;
    while (*text < end && reader->n == 0) {
        const char *newline = memchr(*text, '\n', (size_t)(end - *text));
        size_t n = (size_t)((newline == NULL ? end : newline) - *text);
        char *rest = reader->text;
        reader->line++;
        if (n >= LINE_MAX)
            return complain(reader, "longer than %d bytes", LINE_MAX - 1);
        memcpy(reader->text, *text, n);
        reader->text[n] = '\0';
        reader->text[strcspn(reader->text, "#")] = '\0';
        *text = newline == NULL ? end : newline + 1;
        for (char *word; (word = strtok_r(rest, " \t\r", &rest)) != NULL;) {
            if (reader->n == WORDS_MAX)
                return complain(reader, "too many words, from \"%.40s\" on", word);
            reader->words[reader->n++] = word;
        }
    }
    return true;
}

static bool read_number(struct reader *reader, const struct plan_range *range, const char *word,
                        int64_t *ret_value)
{
    char *end;
    errno = 0;
    *ret_value = strtoll(word, &end, 10);
    if (*end != '\0' || end == word || errno != 0 || *ret_value < range->min || *ret_value > range->max)
        return complain(reader, "%s is a number from %" PRId64 " to %" PRId64 ", not \"%.40s\"", range->name,
                        range->min, range->max, word);
    return true;
}

static bool read_set(struct reader *reader, const char *name, char *word, int64_t *ret_set)
{
    const struct plan_range range = {name, 0, PLAN_NODES_MAX - 1};
    int64_t node;
    *ret_set = 0;
    for (char *part; (part = strsep(&word, ",")) != NULL;) {
        if (!read_number(reader, &range, part, &node))
            return false;
        *ret_set |= (int64_t)1 << node;
    }
    return true;
}

static bool read_path(struct reader *reader, const char *word, int64_t *ret_path)
{
    for (*ret_path = 0; *ret_path < PLAN_PATHS_N; ++*ret_path)
        if (strcmp(word, PLAN_PATHS[*ret_path]) == 0)
            return true;
    return complain(reader, "\"%.40s\" is not one of the paths that plans know", word);
}

static bool read_field(struct reader *reader, enum plan_field field, char *word, int64_t *ret_value)
{
    if (plan_field_is_set(field))
        return read_set(reader, PLAN_FIELD_RANGES[field].name, word, ret_value);
    if (plan_field_is_path(field))
        return read_path(reader, word, ret_value);
    return read_number(reader, &PLAN_FIELD_RANGES[field], word, ret_value);
}

static bool read_step(struct reader *reader, struct plan *plan)
{
    static const struct plan_range time = {"the time", 0, PLAN_MS_MAX};
    const struct plan_kind_info *info = PLAN_KIND_INFOS;
    struct plan_step step = {0};
    if (plan->n == PLAN_STEPS_MAX)
        return complain(reader, "more than %d steps", PLAN_STEPS_MAX);
    if (!read_number(reader, &time, reader->words[0], &step.at_ms))
        return false;
    while (step.kind < STEPS_N && reader->n > 1 && strcmp(info[step.kind].name, reader->words[1]) != 0)
        step.kind++;
    if (step.kind == STEPS_N || reader->n < 2)
        return complain(reader, "there is no step \"%.40s\"", reader->n < 2 ? "" : reader->words[1]);
    info += step.kind;
    for (size_t i = 0; i < info->n; i++) {
        const char *name = PLAN_FIELD_RANGES[info->fields[i]].name;
        if (reader->n < 4 + 2 * i || strcmp(reader->words[2 + 2 * i], name) != 0)
            return complain(reader, "%s lacks its %s, number %zu of what it takes", info->name, name, i + 1);
        if (!read_field(reader, info->fields[i], reader->words[3 + 2 * i], &step.values[info->fields[i]]))
            return false;
    }
    if (reader->n > 2 + 2 * info->n)
        return complain(reader, "%s does not take \"%.40s\"", info->name, reader->words[2 + 2 * info->n]);
    plan_add(plan, &step);
    return true;
}

static bool read_setting(struct reader *reader, int64_t settings[SETTINGS_N], int *ret_setting)
{
    for (int i = 0; i < SETTINGS_N; i++) {
        *ret_setting = i;
        if (strcmp(reader->words[0], PLAN_SETTING_RANGES[i].name) == 0)
            return reader->n == 2
                       ? read_number(reader, &PLAN_SETTING_RANGES[i], reader->words[1], &settings[i])
                       : complain(reader, "%s takes one number", reader->words[0]);
    }
    return complain(reader, "there is no setting \"%.40s\"", reader->words[0]);
}

static bool are_crossed(const struct plan_size *size, enum plan_setting min, enum plan_setting max)
{
    return (size->fixed >> min & size->fixed >> max & 1) != 0 && size->settings[min] > size->settings[max];
}

static bool exceeds_nodes(const struct plan_size *size, enum plan_setting setting)
{
    bool fixed = (size->fixed >> SETTING_NODES & 1) != 0;
    int64_t nodes = fixed ? size->settings[SETTING_NODES] : (int64_t)size->nodes; /* 0: drawn */
    return nodes > 0 && (size->fixed >> setting & 1) != 0 && size->settings[setting] > nodes;
}

bool plan_fix(const char *text, struct plan_size *size, char ret_message[PLAN_MESSAGE_MAX])
{
    struct reader reader = {.message = ret_message};
    int setting;
    while (*text != '\0') {
        size_t n = strcspn(text, ",");
        snprintf(reader.text, sizeof reader.text, "%.*s", n < LINE_MAX ? (int)n : LINE_MAX - 1, text);
        reader.words[0] = reader.text;
        reader.words[1] = strchr(reader.text, '=');
        reader.n = reader.words[1] == NULL ? 1 : 2;
        if (reader.n == 2)
            *reader.words[1]++ = '\0';
        if (!read_setting(&reader, size->settings, &setting))
            return false;
        size->fixed |= (uint64_t)1 << setting;
        if (setting == SETTING_FOUNDERS && size->settings[setting] % 2 == 0)
            return complain(&reader, "founders are 1, 3 or 5");
        text += n + (text[n] == ',');
    }
    if (are_crossed(size, SETTING_DELAY_MIN, SETTING_DELAY_MAX) ||
        are_crossed(size, SETTING_SYNC_MIN, SETTING_SYNC_MAX))
        return complain(&reader, "a delay or sync takes at least more than at most");
    if (exceeds_nodes(size, SETTING_FOUNDERS) || exceeds_nodes(size, SETTING_CANDIDATES))
        return complain(&reader, "more founders or candidates than nodes");
    return true;
}

/* Nodes that are not there, and what else only the whole plan shows. */
static bool check_whole(struct reader *reader, const struct plan *plan)
{
    int64_t nodes = plan->settings[SETTING_NODES];
    if (plan->settings[SETTING_FOUNDERS] > nodes)
        return complain(reader, "more founders than nodes");
    if (plan->settings[SETTING_CANDIDATES] > nodes)
        return complain(reader, "more candidates than nodes");
    if (plan->settings[SETTING_FOUNDERS] % 2 == 0)
        return complain(reader, "founders are 1, 3 or 5");
    if (plan->settings[SETTING_DELAY_MIN] > plan->settings[SETTING_DELAY_MAX] ||
        plan->settings[SETTING_SYNC_MIN] > plan->settings[SETTING_SYNC_MAX])
        return complain(reader, "a delay or sync takes at least more than at most");
    for (size_t i = 0; i < plan->n; i++)
        if (plan_step_nodes(&plan->steps[i]) > nodes)
            return complain(reader, "step %zu names a node that is not there", i + 1);
    return true;
}

static bool read_all(struct reader *reader, const char *text, const char *end, struct plan *plan)
{
    if (!next_line(reader, &text, end))
        return false;
    if (reader->n != 2 || strcmp(reader->words[0], "remora-plan") != 0)
        return complain(reader, "a plan begins with \"remora-plan " VERSION "\"");
    if (strcmp(reader->words[1], VERSION) != 0)
        return complain(reader, "version %.40s of plans is not known here", reader->words[1]);
    while (next_line(reader, &text, end)) {
        int setting;
        bool is_step = reader->n > 0 && reader->words[0][0] >= '0' && reader->words[0][0] <= '9';
        if (reader->n == 0)
            return check_whole(reader, plan);
        if (is_step ? !read_step(reader, plan) : !read_setting(reader, plan->settings, &setting))
            return false;
    }
    return false;
}

bool plan_read(const char *text, size_t n, struct plan *ret_plan, char ret_message[PLAN_MESSAGE_MAX])
{
    struct reader reader = {.message = ret_message};
    plan_init(ret_plan);
    if (read_all(&reader, text, text + n, ret_plan))
        return true;
    plan_close(ret_plan);
    return false;
}
