#include "cli/volume/bucket.h"

#include <string.h>

#define FEATURE_NAME_MAX 64

static bool has_buckets(const struct cli_result *node_info)
{
    static const char WANTED[] = "buckets";
    struct replica_pack_reader map, features;
    const char *name;
    size_t size;
    cli_result_reader(node_info, &map);
    for (size_t n = cli_result_array(&map, "features", &features); n > 0; n--)
        if (replica_pack_read_str(&features, FEATURE_NAME_MAX, &name, &size) == 0 && size == strlen(WANTED) &&
            memcmp(name, WANTED, size) == 0)
            return true;
    return false;
}

int cli_bucket_check_options(struct cli *cli)
{
    struct replica_buffer params;
    struct cli_result result;
    int code;
    if (cli_text(cli, "bucket") == NULL)
        return 0;
    if (cli_flag(cli, "no-bucket"))
        return cli_fail(CLI_REFUSED, "--bucket and --no-bucket cannot be combined");
    code = cli_connect(cli);
    if (code != 0)
        return code;
    replica_buffer_init(&params);
    replica_pack_map(&params, 0);
    code = cli_call(cli, "node.info", &params, NULL, &result);
    if (code == 0 && !has_buckets(&result))
        code =
            cli_fail(CLI_REFUSED, "the node runs a version of Remora that has no buckets; upgrade it first");
    cli_result_close(&result);
    return code;
}

void cli_bucket_pack_options(const struct cli *cli, struct replica_buffer *params)
{
    replica_pack_cstr(params, "bucket");
    if (cli_text(cli, "bucket") != NULL)
        replica_pack_cstr(params, cli_text(cli, "bucket"));
    else if (cli_flag(cli, "no-bucket"))
        replica_pack_bool(params, false);
    else
        replica_pack_nil(params);
}
