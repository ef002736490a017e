#include "tools/cli/volume/fsck_bucket.h"

#include "gossip/control.h"
#include "replica/plural.h"
#include "replica/tag.h"

#include <string.h>

#define CURSOR_MAX 64
#define NAME_SIZE  (GOSSIP_VOLUME_NAME_MAX + REPLICA_TAG_NAME_MAX + REPLICA_PATH_MAX + 4)

struct cursor {
    uint8_t bytes[CURSOR_MAX];
    size_t size; /* 0: there is none */
};

/* As the local check names a file. */
static void name_file(const struct cli *cli, const struct replica_pack_reader *file, char ret_name[NAME_SIZE])
{
    char path[REPLICA_PATH_MAX + 1], tag[REPLICA_TAG_NAME_MAX + 1];
    (cli->json ? cli_result_text : cli_result_label)(file, "path", path, sizeof path);
    cli_result_label(file, "tag", tag, sizeof tag);
    if (tag[0] == '\0')
        snprintf(ret_name, NAME_SIZE, "%s", path);
    else
        snprintf(ret_name, NAME_SIZE, "%.*s@%s:/%s", GOSSIP_VOLUME_NAME_MAX, cli->args.words[0], tag, path);
}

static void print_file(struct cli *cli, struct cli_json *json, const struct replica_pack_reader *file,
                       struct cli_fsck_bucket *totals)
{
    const bool is_history = cli_result_bool(file, "history");
    char name[NAME_SIZE], state[16], reason[CLI_MESSAGE_MAX];
    bool is_repaired;
    name_file(cli, file, name);
    cli_result_label(file, "state", state, sizeof state);
    cli_result_label(file, "reason", reason, sizeof reason);
    is_repaired = strcmp(state, "repaired") == 0;
    *(is_repaired ? &totals->repaired : &totals->unrepaired) += 1;
    if (!cli->json) {
        cli_progress_hide(&cli->progress);
        printf("%s%s: %s; %s\n", name, is_history ? " (an earlier version)" : "", reason,
               is_repaired                  ? "it was uploaded again"
               : strcmp(state, "lost") != 0 ? "`remora volume verify` tries to repair it"
               : is_history                 ? "this version cannot be restored"
                                            : "write the file again, or remove it");
        return;
    }
    cli_json_begin(json, '{');
    cli_json_pair_text(json, "path", name);
    cli_json_pair_bool(json, "healed", is_repaired);
    cli_json_pair_bool(json, "in_bucket", true);
    cli_json_pair_bool(json, "history", is_history);
    cli_json_pair_text(json, "reason", reason);
    cli_json_end(json, '}');
}

static void take_page(struct cli *cli, struct cli_json *json, const struct replica_pack_reader *page,
                      struct cli_fsck_bucket *totals, struct cursor *ret_cursor)
{
    struct replica_pack_reader files, cursor;
    const uint8_t *bytes;
    size_t n = cli_result_array(page, "files", &files);
    for (; n > 0 && !files.failed; n--, replica_pack_skip(&files))
        print_file(cli, json, &files, totals);
    totals->was_read = cli_result_bool(page, "repair");
    totals->objects = cli_result_number(page, "objects");
    totals->object_bytes = cli_result_number(page, "object_bytes");
    totals->bad_objects = cli_result_number(page, "bad_objects");
    totals->read_bytes = cli_result_number(page, "read_bytes");
    totals->verified_claims = cli_result_number(page, "verified_claims");
    ret_cursor->size = 0;
    if (cli_result_find(page, "cursor", &cursor) &&
        replica_pack_read_bin(&cursor, CURSOR_MAX, &bytes, &n) == 0)
        memcpy(ret_cursor->bytes, bytes, ret_cursor->size = n);
}

int cli_fsck_bucket_run(struct cli *cli, struct cli_json *json, const char *path, bool repairs,
                        struct cli_fsck_bucket *totals)
{
    struct cursor cursor = {.size = 0};
    int code;
    cli_progress_begin(&cli->progress, "verify bucket", 0, repairs && cli->terminal && !cli->quiet);
    do {
        const uint64_t read_bytes = totals->read_bytes;
        struct replica_pack_reader page;
        struct replica_buffer params;
        struct cli_result result;
        replica_buffer_init(&params);
        replica_pack_map(&params, cursor.size > 0 ? 4 : 3);
        replica_pack_cstr(&params, "name");
        replica_pack_cstr(&params, cli->args.words[0]);
        replica_pack_cstr(&params, "path");
        replica_pack_cstr(&params, path);
        replica_pack_cstr(&params, "repair");
        replica_pack_bool(&params, repairs);
        if (cursor.size > 0) {
            replica_pack_cstr(&params, "cursor");
            replica_pack_bin(&params, cursor.bytes, cursor.size);
        }
        code = cli_call(cli, "volume.check_bucket", &params, NULL, &result);
        if (code == 0) {
            cli_result_reader(&result, &page);
            take_page(cli, json, &page, totals, &cursor);
            cli_progress_add(&cli->progress, totals->read_bytes - read_bytes);
        }
        cli_result_close(&result);
    } while (code == 0 && cursor.size > 0);
    cli_progress_hide(&cli->progress);
    if (code == 0 && repairs && !totals->was_read && !cli->json)
        cli_say(
            cli,
            "the bucket was only listed, because reading it back needs a writable volume and full access");
    return code;
}

void cli_fsck_bucket_print(struct cli *cli, struct cli_json *json, const struct cli_fsck_bucket *totals)
{
    char size[CLI_SIZE_TEXT], read[CLI_SIZE_TEXT];
    if (cli->json) {
        cli_json_key(json, "bucket");
        cli_json_begin(json, '{');
        cli_json_pair_uint(json, "objects", totals->objects);
        cli_json_pair_uint(json, "object_bytes", totals->object_bytes);
        cli_json_pair_uint(json, "bad_objects", totals->bad_objects);
        cli_json_pair_uint(json, "read_bytes", totals->read_bytes);
        cli_json_pair_uint(json, "verified_claims", totals->verified_claims);
        cli_json_end(json, '}');
        return;
    }
    cli_format_size(totals->object_bytes, size);
    cli_format_size(totals->read_bytes, read);
    cli_say(cli,
            "bucket: %llu %s, %s, %llu missing or damaged; %s read back; %llu %s repaired, %llu not repaired",
            (unsigned long long)totals->objects, replica_plural(totals->objects, "object", "objects"), size,
            (unsigned long long)totals->bad_objects, read, (unsigned long long)totals->repaired,
            replica_plural(totals->repaired, "file", "files"), (unsigned long long)totals->unrepaired);
}
