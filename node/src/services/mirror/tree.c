#include "services/mirror/tree.h"

#include "platform/http/format.h"
#include "platform/http/url.h"
#include "replica/error.h"

#include <jansson.h>
#include <stdlib.h>

struct parser {
    struct mirror_tree *tree;
    struct mirror_failure *failure;
};

static int keep_entry(void *context, const struct hub_entry *entry)
{
    const struct parser *parser = context;
    struct mirror_tree *tree = parser->tree;
    char *path;
    if (!hub_repo_is_path(entry->path)) {
        mirror_failure_set(parser->failure, 502, "the Hub lists a name that is not a valid path: %s",
                           entry->path);
    } else if (!entry->is_directory && entry->checksum[0] == '\0') {
        mirror_failure_set(parser->failure, 502, "the Hub lists no checksum for %s", entry->path);
    } else if (replica_grow(&tree->entries, tree->n, &tree->capacity, sizeof *entry) != 0 ||
               (path = strdup(entry->path)) == NULL) {
        mirror_failure_no_memory(parser->failure);
    } else {
        tree->entries[tree->n] = *entry;
        tree->entries[tree->n++].path = path;
        return 0;
    }
    return REPLICA_E_INVALID;
}

static int compare_entry_paths(const void *a, const void *b)
{
    return strcmp(((const struct hub_entry *)a)->path, ((const struct hub_entry *)b)->path);
}

bool mirror_tree_parse(struct mirror_tree *tree, const uint8_t *text, size_t n,
                       struct mirror_failure *ret_failure)
{
    int rv = 0;
    for (size_t at = 0; rv == 0 && at < n;) {
        const uint8_t *end = memchr(text + at, '\n', n - at);
        const size_t line_n = end ? (size_t)(end - text) - at : n - at;
        rv = hub_answer_tree(text + at, line_n, keep_entry, &(struct parser){tree, ret_failure});
        at += line_n + 1;
    }
    if (rv == REPLICA_E_MALFORMED)
        mirror_failure_set(ret_failure, 502, "the Hub sent a malformed listing");
    if (tree->n > 0)
        qsort(tree->entries, tree->n, sizeof *tree->entries, compare_entry_paths);
    return rv == 0;
}

void mirror_tree_close(struct mirror_tree *tree)
{
    for (size_t i = 0; i < tree->n; i++)
        free((char *)tree->entries[i].path);
    free(tree->entries);
    *tree = (struct mirror_tree){0};
}

const struct hub_entry *mirror_tree_find(const struct mirror_tree *tree, const char *path)
{
    const struct hub_entry key = {.path = path};
    return tree->n == 0 ? NULL : bsearch(&key, tree->entries, tree->n, sizeof key, compare_entry_paths);
}

static bool is_below(const char *path, const char *directory)
{
    const size_t n = strlen(directory);
    return n == 0 || (strncmp(path, directory, n) == 0 && path[n] == '/');
}

bool mirror_tree_has_directory(const struct mirror_tree *tree, const char *path)
{
    for (size_t i = 0; i < tree->n; i++)
        if (is_below(tree->entries[i].path, path))
            return true;
    return path[0] == '\0';
}

static int append_json(const char *text, size_t n, void *out)
{
    return replica_buffer_append(out, text, n);
}

/* out starts with the array's bracket. */
static void write_item(const struct hub_entry *entry, struct replica_buffer *out)
{
    const json_int_t size = (json_int_t)entry->size;
    json_t *lfs = entry->is_lfs ? json_pack("{sssIsI}", "oid", entry->checksum, "size", size, "pointerSize",
                                            (json_int_t)entry->pointer_size)
                                : NULL;
    json_t *item = json_pack("{sssssIssso*}", "type", entry->is_directory ? "directory" : "file", "oid",
                             entry->oid, "size", size, "path", entry->path, "lfs", lfs);
    if (out->size > 1)
        http_format(out, ",");
    out->failed |= json_dump_callback(item, append_json, out, JSON_COMPACT) != 0;
    json_decref(item);
}

void mirror_tree_write_listing(const struct mirror_tree *tree, const char *directory, bool is_recursive,
                               struct replica_buffer *out)
{
    const size_t n = strlen(directory);
    http_format(out, "[");
    for (size_t i = 0; i < tree->n; i++) {
        const char *path = tree->entries[i].path;
        if (is_below(path, directory) && (is_recursive || strchr(path + n + 1, '/') == NULL))
            write_item(&tree->entries[i], out);
    }
    http_format(out, "]");
}

static bool add_path_field(const char *path, struct replica_buffer *form)
{
    if (path == NULL)
        return false;
    http_format(form, "%spaths=", form->size > 0 ? "&" : "");
    http_url_encode(form, path);
    return true;
}

static bool read_json_selection(const char *body, struct replica_buffer *form)
{
    json_t *request = json_loads(body, 0, NULL), *paths = json_object_get(request, "paths");
    bool ok = json_is_array(paths) || add_path_field(json_string_value(paths), form);
    for (size_t i = 0; ok && i < json_array_size(paths); i++)
        ok = add_path_field(json_string_value(json_array_get(paths, i)), form);
    json_decref(request);
    return ok;
}

/* The Python client sends only `expand` for an empty list. */
static bool read_form_selection(char *body, struct replica_buffer *form)
{
    bool has_unknown_field = false;
    for (char *value; (value = strsep(&body, "&")) != NULL;) {
        char *key = strsep(&value, "=");
        if (http_url_decode(key) != 0 || (strcmp(key, "paths") != 0 && strcmp(key, "paths[]") != 0))
            has_unknown_field |= strcmp(key, "expand") != 0;
        else if (value == NULL || http_url_decode(value) != 0 || !add_path_field(value, form))
            return false;
    }
    return form->size > 0 || !has_unknown_field;
}

bool mirror_tree_read_selection(char *body, struct replica_buffer *form)
{
    return body[strspn(body, " \t\r\n")] == '{' ? read_json_selection(body, form)
                                                : read_form_selection(body, form);
}

void mirror_tree_write_selection(const struct mirror_tree *tree, char *form, struct replica_buffer *out)
{
    http_format(out, "[");
    for (char *value; (value = strsep(&form, "&")) != NULL;) {
        const struct hub_entry *entry;
        if (strcmp(strsep(&value, "="), "paths") == 0 && value != NULL && http_url_decode(value) == 0 &&
            (entry = mirror_tree_find(tree, value)) != NULL)
            write_item(entry, out);
    }
    http_format(out, "]");
}
