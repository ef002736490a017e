#include "tools/cli/files/lost.h"

#include "tools/cli/files/versions.h"
#include "tools/cli/view.h"

#include <string.h>

#define TEXT         256
#define COMMIT_TEXT  33
#define DETAILED_MAX 100 /* paths whose history is looked at: each is a call */

struct version {
    char commit[COMMIT_TEXT]; /* "": none */
    char node[TEXT], time[CLI_TIME_TEXT];
    bool is_removal;
};

/* The two that met. */
struct meeting {
    struct version won, lost;
};

static void read_version(const struct replica_pack_reader *map, struct version *ret_version)
{
    cli_result_label(map, "commit", ret_version->commit, sizeof ret_version->commit);
    cli_result_label(map, "node", ret_version->node, sizeof ret_version->node);
    cli_format_time((int64_t)(cli_result_number(map, "time_ms") / 1000), ret_version->time);
    ret_version->is_removal = cli_result_bool(map, "deleted");
}

/* Versions are listed newest first. If it was the commit's own that lost, an earlier one may have lost before. */
static void find_versions(const struct cli_result *result, const char *commit, struct meeting *ret_meeting)
{
    struct replica_pack_reader map, versions;
    struct version version;
    cli_result_reader(result, &map);
    for (size_t n = cli_result_array(&map, "versions", &versions); n > 0; n--) {
        const struct replica_pack_reader item = versions;
        struct version *place = cli_result_bool(&item, "lost") ? &ret_meeting->lost : &ret_meeting->won;
        replica_pack_skip(&versions);
        read_version(&item, &version);
        if (place->commit[0] == '\0' || (place == &ret_meeting->lost && strcmp(version.commit, commit) == 0))
            *place = version;
    }
}

/* False: the node does not tell, or knows only one of them. */
static bool find_meeting(struct cli *cli, const char *volume, const char *path, const char *commit,
                         struct meeting *ret_meeting)
{
    struct cli_result result = {0};
    struct replica_buffer params;
    int error;
    *ret_meeting = (struct meeting){.won = {.commit = ""}};
    cli_versions_begin(cli, &params, volume, 1);
    replica_pack_cstr(&params, "path");
    replica_pack_cstr(&params, path);
    error = remora_call(cli->remora, "volume.history", params.data, params.size, NULL, 0, &result.data,
                        &result.size, NULL, NULL);
    replica_buffer_close(&params);
    if (error == 0)
        find_versions(&result, commit, ret_meeting);
    cli_result_close(&result);
    return ret_meeting->won.commit[0] != '\0' && ret_meeting->lost.commit[0] != '\0';
}

#define VERSION_TEXT (TEXT + CLI_TIME_TEXT + 32)

static void describe(const struct version *version, const char *commit, char ret_text[VERSION_TEXT])
{
    const char *what = version->is_removal ? "the removal by" : "the version of";
    if (strcmp(version->commit, commit) == 0)
        snprintf(ret_text, VERSION_TEXT, "%s this commit", what);
    else
        snprintf(ret_text, VERSION_TEXT, "%s %s from %s", what, version->node, version->time);
}

void cli_lost_tell(struct cli *cli, const struct remora_commit *commit)
{
    struct cli_view_state state;
    struct meeting meeting;
    char won[VERSION_TEXT], lost[VERSION_TEXT];
    bool is_known = commit->lost_n > 0 && cli_view_find(cli->remora, &cli->view, &state) == 0;
    for (size_t i = 0; i < commit->lost_n; i++) {
        const char *path = commit->lost[i];
        if (!is_known || i >= DETAILED_MAX ||
            !find_meeting(cli, state.volume, path, commit->commit, &meeting)) {
            cli_warn("%s was written elsewhere at the same time; the version that lost is in the volume's "
                     "history: "
                     "`remora log VOL --lost`",
                     path);
            continue;
        }
        describe(&meeting.won, commit->commit, won);
        describe(&meeting.lost, commit->commit, lost);
        cli_warn("%s was written elsewhere at the same time: %s has replaced %s; `remora restore %s %s --at "
                 "%s` restores that version",
                 path, won, lost, state.volume, path, meeting.lost.commit);
    }
}
