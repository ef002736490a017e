#include "tools/cli/background/invite_volumes.h"

#include "gossip/origin_name.h"
#include "tools/cli/volume/origin.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

/* It is no error, because a job may create its volume later. */
static void warn_if_missing(struct cli *cli, const struct grant_word *grant)
{
    const int error =
        cli_call_bare(cli->remora, "volume.info",
                      FIELDS(field_text("name", grant->subject), field_bool("reload", false)), -1, NULL);
    if (error == REPLICA_E_NOTFOUND)
        cli_warn("there is no volume \"%s\" yet; the token is for a later volume of that name, and `remora "
                 "volume list` "
                 "shows the present ones",
                 grant->subject);
}

/* The new volume is read with the same credentials as `wider`, the origin that contains it. */
static int create_narrower(struct cli *cli, const char *url, const struct cli_value *wider)
{
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    struct replica_id random;

    if (getrandom(random.bytes, sizeof random.bytes, 0) != sizeof random.bytes)
        return cli_fail(CLI_FAILED, "cannot name a volume for %s: %s", url, strerror(errno));
    gossip_origin_name_generate(url, strlen(url), &random, name);

    const int code =
        cli_call_method(cli, "volume.create",
                        FIELDS(field_text("name", name), field_text("origin", url),
                               cli_value_pick(wider, "profile"), cli_value_pick(wider, "anonymous")),
                        NULL);
    if (code != 0)
        return code;
    return cli_resolve_list(cli, name, true);
}

static int provide_url(struct cli *cli, const struct grant_word *grant)
{
    struct cli_value *volume = NULL;

    int code =
        cli_call_method(cli, "volume.resolve",
                        FIELDS(field_text("url", grant->subject), field_bool("create", true)), &volume);
    if (code != 0)
        return code;

    /* The volume of a shorter URL has other files too, so the grant does not cover it. */
    const char *name = cli_value_text(volume, "name");
    const struct cli_value *origin = cli_value_get(volume, "origin");
    if (grant_word_covers(grant, name, cli_value_text(origin, "url")))
        code = cli_resolve_list(cli, name, cli_value_bool(volume, "created"));
    else
        code = create_narrower(cli, grant->subject, origin);

    cli_value_destroy(&volume);
    return code;
}

int background_invite_volumes_prepare(struct cli *cli, const struct grant_word *grant)
{
    assert(grant->kind != GRANT_ALL);

    if (grant->kind == GRANT_URL)
        return provide_url(cli, grant);

    warn_if_missing(cli, grant);
    return 0;
}
