#include "tools/cli/volume/fsck_bucket.h"

#include "gossip/control.h"
#include "replica/plural.h"
#include "replica/tag.h"

#include <string.h>

#define NAME_SIZE (GOSSIP_VOLUME_NAME_MAX + REPLICA_TAG_NAME_MAX + REPLICA_PATH_MAX + 4)

/* As the local check names a file. */
static void name_file(const struct cli *cli, const struct cli_value *file, char ret_name[NAME_SIZE])
{
    const char *path = (cli->json ? cli_value_text : cli_value_label)(file, "path"),
               *tag = cli_value_label(file, "tag");
    if (tag[0] == '\0')
        snprintf(ret_name, NAME_SIZE, "%s", path);
    else
        snprintf(ret_name, NAME_SIZE, "%.*s@%s:/%s", GOSSIP_VOLUME_NAME_MAX, cli->args.words[0], tag, path);
}

static void print_file(struct cli *cli, const struct cli_value *file, struct cli_fsck_bucket *totals)
{
    const bool is_history = cli_value_bool(file, "history");
    char name[NAME_SIZE];
    bool is_repaired;
    name_file(cli, file, name);
    const char *state = cli_value_label(file, "state");
    const char *reason = cli_value_label(file, "reason");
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
    cli_print_json(cli, FIELDS(field_text("path", name), field_bool("healed", is_repaired),
                               field_bool("in_bucket", true), field_bool("history", is_history),
                               field_text("reason", reason)));
}

static void take_page(struct cli *cli, const struct cli_value *page, struct cli_fsck_bucket *totals)
{
    CLI_EACH (file, page, "files")
        print_file(cli, file, totals);
    cli_progress_add(&cli->progress, cli_value_number(page, "read_bytes") - totals->read_bytes);
    totals->was_read = cli_value_bool(page, "repair");
    totals->objects = cli_value_number(page, "objects");
    totals->object_bytes = cli_value_number(page, "object_bytes");
    totals->bad_objects = cli_value_number(page, "bad_objects");
    totals->read_bytes = cli_value_number(page, "read_bytes");
    totals->verified_claims = cli_value_number(page, "verified_claims");
}

int cli_fsck_bucket_run(struct cli *cli, const char *path, bool repairs, struct cli_fsck_bucket *totals)
{
    struct cli_pages pages = {.method = "volume.check_bucket", .param = "cursor", .cursor = "cursor"};
    int code;
    cli_progress_begin(&cli->progress, "verify bucket", 0, repairs && cli->terminal && !cli->quiet);
    while (cli_call_page(cli, &pages,
                         FIELDS(field_text("name", cli->args.words[0]), field_text("path", path),
                                field_bool("repair", repairs))))
        take_page(cli, pages.page, totals);
    code = cli_call_pages_end(cli, &pages);
    cli_progress_hide(&cli->progress);
    if (code == 0 && repairs && !totals->was_read && !cli->json)
        cli_say(
            cli,
            "the bucket was only listed, because reading it back needs a writable volume and full access");
    return code;
}

static void pack_totals(struct replica_buffer *out, const struct field *field)
{
    const struct cli_fsck_bucket *totals = field->data;
    field_pack(out, FIELDS(field_uint("objects", totals->objects),
                           field_uint("object_bytes", totals->object_bytes),
                           field_uint("bad_objects", totals->bad_objects),
                           field_uint("read_bytes", totals->read_bytes),
                           field_uint("verified_claims", totals->verified_claims)));
}

struct field cli_fsck_bucket_field(const struct cli_fsck_bucket *totals)
{
    return (struct field){.key = "bucket", .pack = pack_totals, .data = totals};
}

void cli_fsck_bucket_print(struct cli *cli, const struct cli_fsck_bucket *totals)
{
    cli_say(cli,
            "bucket: %llu %s, %s, %llu missing or damaged; %s read back; %llu %s repaired, %llu not repaired",
            (unsigned long long)totals->objects, replica_plural(totals->objects, "object", "objects"),
            CLI_SIZE(totals->object_bytes), (unsigned long long)totals->bad_objects,
            CLI_SIZE(totals->read_bytes), (unsigned long long)totals->repaired,
            replica_plural(totals->repaired, "file", "files"), (unsigned long long)totals->unrepaired);
}
