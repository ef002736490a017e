#include "platform/s3/ini.h"

#include "platform/process/text.h"
#include "replica/buffer.h"
#include "replica/error.h"

#include <stdlib.h>
#include <strings.h>

struct ini_reader {
    struct s3_ini_entry entry; /* of the last line; its section is NULL before the first header */
    const char *parent;        /* the last top-level key, if it had no value */
    size_t parent_indent;
};

/* These two return NULL, or what is wrong with the line. */
static const char *read_section(struct ini_reader *reader, char *line)
{
    char *end = strchr(line, ']'), *name;
    const char *type = "", *rest;
    if (end == NULL)
        return "has a \"[\" without a \"]\"";
    rest = node_text_trim(end + 1);
    if (rest[0] != '\0' && rest[0] != '#' && rest[0] != ';')
        return "has text after its \"]\"";
    *end = '\0';
    node_text_replace_spaces(line);
    name = node_text_trim(line + 1);
    end = strchr(name, ' ');
    if (end != NULL && !node_text_starts_with_quote(name)) {
        *end = '\0';
        type = name;
        name = node_text_trim(end + 1);
    }
    *reader = (struct ini_reader){.entry = {type, node_text_unquote(name), "", "", ""}};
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
    if (strcasecmp(entry->key, "credential_process") == 0) { /* quotes and comments are for the shell */
        entry->value = node_text_trim(value);
    } else {
        /* A password may start with "#", so only a blank before it makes it a comment. */
        value = node_text_trim(value);
        if ((value[0] != '#' && value[0] != ';') || value[1] == ' ')
            node_text_cut_comment(value);
        entry->value = node_text_unquote(node_text_trim(value));
    }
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
        problem.line++;
        if (line[0] == '\0' || line[0] == '#' || line[0] == ';')
            continue;
        problem.reason = line[0] == '[' ? read_section(&reader, line)
                                        : read_assignment(&reader, line, (size_t)(line - raw));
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

const char *s3_ini_find(const struct s3_ini *ini, const char *type, const char *section, const char *parent,
                        const char *key)
{
    for (size_t i = ini->entries_n; i-- > 0;) {
        const struct s3_ini_entry *entry = &ini->entries[i];
        if (strcmp(entry->type, type) == 0 && strcmp(entry->section, section) == 0 &&
            strcasecmp(entry->parent, parent) == 0 && strcasecmp(entry->key, key) == 0)
            return entry->value;
    }
    return NULL;
}
