#include "platform/s3/ini.h"

#include "platform/process/text.h"
#include "replica/buffer.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <strings.h>

struct ini_reader {
    struct s3_ini_entry entry; /* of the last line; its section is NULL before the first header */
    const char *parent;        /* the last top-level key, if it had no value */
    size_t parent_indent;
    char *value_end;   /* the NUL of the last value; NULL after a header */
    size_t key_indent; /* A line that is indented further may continue that value. */
};

/* Quotes and comments in this value are for the shell. */
static bool is_command(const struct s3_ini_entry *entry)
{
    return strcasecmp(entry->key, "credential_process") == 0;
}

/* Whether a line that is indented below a key is a header or a key nevertheless. A command's arguments may contain
 * "=" and ":" too, as in --role=arn:aws:iam::1:role/r. */
static bool stands_alone(const struct ini_reader *reader, const char *line)
{
    const char *rest = line + strspn(line, "abcdefghijklmnopqrstuvwxyz0123456789_");
    if (line[0] == '[')
        return line[strcspn(line, ",{]")] == ']' && !node_text_starts_with_quote(line + 1);
    if (!is_command(&reader->entry))
        return line[0] != '=' && line[0] != ':' && strpbrk(line, "=:") != NULL;
    return rest > line && (rest[strspn(rest, " \t")] == '=' || strncmp(rest, ": ", 2) == 0);
}

/* Moves the line up to the end of the value. Nothing in between is in use. */
static void continue_value(struct ini_reader *reader, const char *line)
{
    const size_t n = strlen(line);
    char *end = reader->value_end;
    assert(end < line);
    if (end > reader->entry.value) {
        end -= end[-1] == '\\'; /* as in a shell script */
        *end++ = ' ';
    }
    memmove(end, line, n + 1);
    reader->value_end = end + n;
}

/* These two return NULL, or what is wrong with the line. */
static const char *read_section(struct ini_reader *reader, char *line)
{
    char *end = strchr(line, ']'), *name;
    const char *type = "";
    if (end == NULL)
        return "has a \"[\" without a \"]\"";
    end[strcspn(end, "#;")] = '\0';
    *strrchr(end, ']') = '\0';
    node_text_replace_spaces(line);
    name = node_text_trim(line + 1);
    if (strncmp(name, "profile ", 8) == 0 || strncmp(name, "services ", 9) == 0)
        type = strsep(&name, " ");
    *reader = (struct ini_reader){.entry = {type, node_text_unquote(node_text_trim(name)), "", "", ""}};
    return NULL;
}

static const char *read_assignment(struct ini_reader *reader, char *line, size_t indent)
{
    struct s3_ini_entry *entry = &reader->entry;
    char *value = strpbrk(line, "=:");
    if (value == NULL || value == line)
        return "is neither a [section] nor of the form key = value";
    if (entry->section == NULL)
        return "is outside any section; put [default] above it";
    *value++ = '\0';
    entry->key = node_text_trim(line);
    value = node_text_trim(value);
    if (!is_command(entry)) {
        /* A password may start with "#", so only a blank before it makes it a comment. */
        if ((value[0] != '#' && value[0] != ';') || value[1] == ' ')
            node_text_cut_comment(value);
        value = node_text_unquote(node_text_trim(value));
    }
    entry->value = value;
    if (reader->value_end == NULL || indent < reader->key_indent)
        reader->key_indent = indent;
    reader->value_end = value + strlen(value);
    if (reader->parent != NULL && indent > reader->parent_indent) {
        entry->parent = reader->parent;
    } else {
        entry->parent = "";
        reader->parent = entry->value[0] == '\0' ? entry->key : NULL;
        reader->parent_indent = indent;
    }
    return NULL;
}

int s3_ini_parse(char *text, size_t n, struct s3_ini *ret_ini, struct s3_ini_problem *ret_problem)
{
    struct s3_ini_problem problem = {.reason = node_text_check(text, n)};
    struct ini_reader reader = {0};
    struct s3_ini ini = {0};
    size_t capacity = 0;
    char *raw;
    while (problem.reason == NULL && (raw = node_text_next_line(&text)) != NULL) {
        char *line = node_text_trim(raw);
        const size_t indent = (size_t)(line - raw);
        problem.line++;
        if (line[0] == '\0' || line[0] == '#' || line[0] == ';')
            continue;
        if (reader.value_end != NULL && indent > reader.key_indent && !stands_alone(&reader, line)) {
            continue_value(&reader, line);
            continue;
        }
        problem.reason =
            line[0] == '[' ? read_section(&reader, line) : read_assignment(&reader, line, indent);
        if (replica_grow(&ini.entries, ini.entries_n, &capacity, sizeof ini.entries[0]) != 0) {
            s3_ini_close(&ini);
            return REPLICA_E_NOMEM;
        }
        ini.entries[ini.entries_n++] = reader.entry;
    }
    if (problem.reason != NULL) {
        s3_ini_close(&ini);
        *ret_problem = problem;
        return REPLICA_E_INVALID;
    }
    *ret_ini = ini;
    return 0;
}

void s3_ini_close(struct s3_ini *ini)
{
    free(ini->entries);
    *ini = (struct s3_ini){0};
}

static const char *find_value(const struct s3_ini *ini, const char *type, const char *section,
                              const char *parent, const char *key)
{
    for (size_t i = ini->entries_n; i-- > 0;) {
        const struct s3_ini_entry *entry = &ini->entries[i];
        if (strcmp(entry->type, type) == 0 && strcmp(entry->section, section) == 0 &&
            strcasecmp(entry->parent, parent) == 0 && strcasecmp(entry->key, key) == 0)
            return entry->value;
    }
    return NULL;
}

const char *s3_ini_find(const struct s3_ini *ini, const char *type, const char *section, const char *parent,
                        const char *key)
{
    const char *value = find_value(ini, type, section, parent, key);
    if (value != NULL || find_value(ini, type, section, "", "") == NULL)
        return value;
    return find_value(ini, "", "DEFAULT", parent, key);
}
