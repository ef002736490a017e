/* remora audit [VOL [PATH]]: prints the records, oldest first. */
#include "tools/cli/audit/audit.h"

#include "replica/path.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>

#define FORMER_NAME ",\"former_name\":"

struct listing {
    struct cli *cli;
    /* What a line must contain, in the encoding of the log. The paths lack their closing quote. Empty: no filter. */
    struct replica_buffer volume, version, path, to;
    uint64_t skip, matches, limit, damaged;
    bool has_volume; /* Some record is of that volume. */
    bool was_renamed;
};

static bool has_path(const char *line, size_t n, const struct replica_buffer *field)
{
    const char *at = memmem(line, n - 1, field->data, field->size);
    return at != NULL && (at[field->size] == '"' || at[field->size] == '/');
}

static bool has_field(const char *line, size_t n, const struct replica_buffer *field)
{
    return field->size == 0 || memmem(line, n, field->data, field->size) != NULL;
}

static bool is_selected(struct listing *listing, const char *line, size_t n)
{
    if (line[n - 1] != '\n' || !has_field(line, n, &listing->volume))
        return false;
    listing->has_volume = true;
    listing->was_renamed |=
        listing->volume.size > 0 && memmem(line, n, FORMER_NAME, strlen(FORMER_NAME)) != NULL;
    return has_field(line, n, &listing->version) &&
           (listing->path.size == 0 || has_path(line, n, &listing->path) || has_path(line, n, &listing->to));
}

/* A text with a space or a special character keeps the quotes and escapes of the log, so it cannot imitate other columns. */
static void print_text(const char *text, size_t n, int width)
{
    const size_t start = strlen(",\"\":");
    struct replica_buffer field = {0};
    audit_line_text(&field, "", text, n);
    if (field.size == start + n + 2 && memchr(text, ' ', n) == NULL)
        printf("%-*s", width, text);
    else if (!field.failed)
        printf("%-*.*s", width, (int)(field.size - start), (const char *)field.data + start);
    replica_buffer_close(&field);
}

static void print_value(const json_t *value, int width)
{
    if (json_is_string(value))
        print_text(json_string_value(value), json_string_length(value), width);
    else if (json_is_integer(value))
        printf("%-*lld", width, json_integer_value(value));
    else
        printf("%-*s", width, json_is_true(value) ? "true" : json_is_false(value) ? "false" : "-");
}

static void print_columns(json_t *record)
{
    static const char *const HIDDEN[] = {"seq",      "node", "credential", "hash",
                                         "previous", "uid",  "peer_store"};
    const struct {
        const char *key;
        int width;
    } columns[] = {{"time", 24},  {json_object_get(record, "user") ? "user" : "uid", 8},
                   {"route", 9},  {"event", 13},
                   {"volume", 0}, {"path", 0}};
    for (size_t i = 0; i < sizeof columns / sizeof columns[0]; i++) {
        fputs(i > 0 ? "  " : "", stdout);
        print_value(json_object_get(record, columns[i].key), columns[i].width);
        json_object_del(record, columns[i].key);
    }
    for (size_t i = 0; i < sizeof HIDDEN / sizeof HIDDEN[0]; i++)
        json_object_del(record, HIDDEN[i]);
    for (void *at = json_object_iter(record); at != NULL; at = json_object_iter_next(record, at)) {
        fputs("  ", stdout);
        print_text(json_object_iter_key(at), strlen(json_object_iter_key(at)), 0);
        putchar('=');
        print_value(json_object_iter_value(at), 0);
    }
    putchar('\n');
}

static bool print_line(void *context, const char *line, size_t n)
{
    struct listing *listing = context;
    json_t *record;
    if (!is_selected(listing, line, n) || listing->matches++ < listing->skip ||
        listing->matches - listing->skip > listing->limit)
        return true;
    record = json_loadb(line, n, JSON_ALLOW_NUL, NULL);
    if (!json_is_object(record))
        listing->damaged++;
    else if (listing->cli->json)
        fwrite(line, 1, n, stdout);
    else
        print_columns(record);
    json_decref(record);
    return !cli_interrupted() && !ferror(stdout);
}

static bool count_line(void *context, const char *line, size_t n)
{
    struct listing *listing = context;
    listing->matches += is_selected(listing, line, n);
    return true;
}

/* Returns an errno. */
static int print_segments(struct listing *listing, const char *directory,
                          const struct audit_segments *segments)
{
    size_t at = listing->limit == UINT64_MAX ? 0 : segments->n;
    int error = 0;
    while (at > 0 && listing->matches < listing->limit && error == 0)
        error = audit_segment_read(directory, segments->firsts[--at], count_line, listing);
    listing->skip = listing->matches > listing->limit ? listing->matches - listing->limit : 0;
    listing->matches = 0;
    for (; at < segments->n && error == 0 && !cli_interrupted(); at++)
        error = audit_segment_read(directory, segments->firsts[at], print_line, listing);
    return error;
}

static void encode_path(struct replica_buffer *field, const char *key, const char *path)
{
    const size_t start = strlen(",\"\":\"") + strlen(key);
    audit_line_string(field, key, path);
    if (!field->failed)
        field->size = (size_t)((uint8_t *)rawmemchr(field->data + start, '"') - field->data);
}

static int set_filters(struct listing *listing, const struct cli_args *args)
{
    char path[REPLICA_PATH_MAX + 2] = "/";
    size_t n = 0;
    if (args->words_n > 1 &&
        replica_path_canonicalize(args->words[1], strlen(args->words[1]), path + 1, &n) != 0)
        return cli_fail(CLI_REFUSED, "%.200s: the path is too long, or contains \"..\"", args->words[1]);
    if (args->words_n > 0) {
        const char *word = args->words[0], *at = strchr(word, '@');
        audit_line_text(&listing->volume, "volume", word, strcspn(word, "@"));
        audit_line_string(&listing->version, "version", at == NULL ? NULL : at + 1);
    }
    if (n > 0) {
        encode_path(&listing->path, "path", path);
        encode_path(&listing->to, "to", path);
    }
    return listing->volume.failed || listing->version.failed || listing->path.failed || listing->to.failed
               ? cli_no_memory()
               : 0;
}

/* An empty result must not read as proof that nobody has accessed the file. */
static int summarize(const struct listing *listing, const char *directory)
{
    const struct cli_args *args = &listing->cli->args;
    if (!listing->has_volume && args->words_n > 0)
        return cli_fail(CLI_FAILED,
                        "%s has no record of a volume \"%.*s\"; check the name, and whether `remora volume "
                        "info` shows it as audited",
                        directory, (int)strcspn(args->words[0], "@"), args->words[0]);
    fflush(stdout);
    if (listing->was_renamed)
        cli_warn("the volume was renamed, and earlier records have its former name; `remora audit | grep "
                 "former_name` shows it");
    if (!listing->has_volume)
        cli_say(listing->cli, "%s has no records; `remora volume set VOL --audit` enables auditing",
                directory);
    else
        cli_say(listing->cli, "%s one node's log; `remora audit --nodes` lists all nodes that have one",
                listing->matches > 0 ? "these records are from" : "no record matches in this");
    return 0;
}

int cli_audit_records(struct cli *cli, const char *directory)
{
    struct listing listing = {.cli = cli, .limit = cli_number(cli, "limit", UINT64_MAX)};
    struct audit_segments segments = {0};
    int code = set_filters(&listing, &cli->args);
    if (code == 0)
        code = cli_audit_fail(directory, audit_segment_list(directory, &segments));
    if (code == 0)
        code = cli_audit_fail(directory, print_segments(&listing, directory, &segments));
    if (code == 0 && listing.damaged > 0)
        code = cli_fail(CLI_FAILED, "damaged lines were left out: %" PRIu64 "; run `remora audit --verify`",
                        listing.damaged);
    if (code == 0 && listing.limit > 0 && !cli_interrupted())
        code = summarize(&listing, directory);
    free(segments.firsts);
    replica_buffer_close(&listing.volume);
    replica_buffer_close(&listing.version);
    replica_buffer_close(&listing.path);
    replica_buffer_close(&listing.to);
    return cli_interrupted() ? CLI_INTERRUPTED : code;
}
