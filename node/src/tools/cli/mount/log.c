/* remora log: what has been committed; with a path, or --lost, versions of files (files/versions.c). */
#include "replica/delta.h"
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/files/versions.h"
#include "tools/cli/output/format.h"
#include "tools/cli/output/json.h"

#include <string.h>

#define TEXT 256
#define PAGE 1000 /* commits a call, as the API gives at most */

struct listing {
    struct cli *cli;
    struct cli_json json;
    /* Whether the beginning of the JSON was printed, which waits for the first answer. */
    bool begun;
    uint64_t left; /* commits still wanted */
    uint64_t before;
    bool more, cut; /* cut: there were earlier ones */
};

/* "3 paths  1.5K", or what the commit does to a tag. */
static void describe_commit(const struct replica_pack_reader *commit, char *ret_text, size_t size)
{
    const uint64_t paths = cli_result_number(commit, "paths");
    char tag[TEXT], action[TEXT], bytes[CLI_SIZE_TEXT];
    cli_result_label(commit, "tag", tag, sizeof tag);
    cli_result_label(commit, "tag_action", action, sizeof action);
    cli_format_size(cli_result_number(commit, "bytes"), bytes);
    if (tag[0] != '\0')
        snprintf(ret_text, size, "%s%s tag %s", action, strcmp(action, "part") == 0 ? " of" : "d", tag);
    else if (action[0] != '\0')
        snprintf(ret_text, size, "removed unused tag data");
    else
        snprintf(ret_text, size, "%8llu %-5s  %10s", (unsigned long long)paths,
                 replica_plural(paths, "path", "paths"), bytes);
}

/* Ends a commit's line with the first line of its message. */
static void print_subject(const struct replica_pack_reader *commit)
{
    char message[REPLICA_MESSAGE_MAX + 1];
    cli_result_text(commit, "message", message, sizeof message);
    message[strcspn(message, "\n")] = '\0';
    cli_format_tame(message);
    printf("%s%s\n", message[0] != '\0' ? "  " : "", message);
}

static void print_commit(const struct replica_pack_reader *commit)
{
    char id[TEXT], time[CLI_TIME_TEXT], node[TEXT], user[TEXT], state[TEXT], what[3 * TEXT];
    cli_result_text(commit, "commit", id, sizeof id);
    cli_result_text(commit, "node", node, sizeof node);
    cli_result_label(commit, "user", user, sizeof user);
    cli_result_text(commit, "state", state, sizeof state);
    cli_format_time((int64_t)(cli_result_number(commit, "time_ms") / 1000), time);
    describe_commit(commit, what, sizeof what);
    printf("%s  %-16s  %26s%s  %s  %-10s", time, node, what,
           strcmp(state, "pending") == 0 ? "  (pending)" : "", id, user[0] != '\0' ? user : "-");
    print_subject(commit);
}

static void print_page(struct listing *listing, const struct cli_result *result)
{
    struct replica_pack_reader map, reader;
    size_t n;
    cli_result_reader(result, &map);
    n = cli_result_array(&map, "commits", &reader);
    listing->more = n > 0 && cli_result_bool(&map, "more");
    listing->cut = cli_result_bool(&map, "cut");
    if (listing->cli->json && !listing->begun) {
        cli_json_begin(&listing->json, '{');
        cli_json_key(&listing->json, "commits");
        cli_json_begin(&listing->json, '[');
    }
    if (!listing->cli->json && !listing->begun && listing->cli->terminal && n > 0)
        printf("%-19s  %-16s  %26s  %-32s  %-10s  %s\n", "TIME", "NODE", "CHANGES", "COMMIT", "USER",
               "MESSAGE");
    listing->begun = true;
    for (size_t i = 0; i < n && listing->left > 0; i++, listing->left--) {
        struct replica_pack_reader item = reader;
        listing->before = cli_result_number(&item, "seq");
        if (listing->cli->json)
            cli_json_item(&listing->json, &reader);
        else {
            replica_pack_skip(&reader);
            print_commit(&item);
        }
    }
}

static int call_log(struct listing *listing, const char *volume, struct cli_result *ret_result)
{
    struct replica_buffer params;
    cli_versions_begin(listing->cli, &params, volume, 2);
    replica_pack_cstr(&params, "limit");
    replica_pack_uint(&params, listing->left < PAGE ? listing->left : PAGE);
    replica_pack_cstr(&params, "before");
    if (listing->before != 0)
        replica_pack_uint(&params, listing->before);
    else
        replica_pack_nil(&params);
    return cli_call(listing->cli, "volume.log", &params, NULL, ret_result);
}

static int list_commits(struct cli *cli, const char *volume)
{
    struct listing listing = {.cli = cli, .left = cli_number(cli, "limit", UINT64_MAX), .more = true};
    int code = 0;
    cli_json_init(&listing.json, stdout);
    while (code == 0 && listing.more && (listing.left > 0 || !listing.begun)) {
        struct cli_result result;
        code = call_log(&listing, volume, &result);
        if (code == 0)
            print_page(&listing, &result);
        cli_result_close(&result);
    }
    if (code == 0 && listing.cut && listing.left > 0)
        cli_say(cli, "earlier commits were truncated from this node's log");
    if (cli->json && listing.begun) {
        cli_json_end(&listing.json, ']');
        cli_json_pair_bool(&listing.json, "cut", listing.cut);
        cli_json_end(&listing.json, '}');
        cli_json_close(&listing.json);
    }
    return code;
}

int cli_verb_log(struct cli *cli)
{
    int code = cli_connect(cli);
    if (code != 0)
        return code;
    if (cli_flag(cli, "lost") || cli->args.words_n > 1)
        return cli_versions_list(cli, cli->args.words[0], cli->args.words_n > 1 ? cli->args.words[1] : NULL);
    return list_commits(cli, cli->args.words[0]);
}
