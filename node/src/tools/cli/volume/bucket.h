/* The bucket of a volume on the command line: --bucket, --no-bucket and --encrypt, and how the bucket is shown. */
#ifndef CLI_VOLUME_BUCKET_H
#define CLI_VOLUME_BUCKET_H

#include "tools/cli/cli.h"

/* Fails if the options contradict each other. Returns 0 or an exit code. */
int cli_bucket_check_options(const struct cli *cli);
/* The parameter `bucket` of a new volume. */
struct field cli_bucket_field(const struct cli *cli);
/* Prints the lines of `volume info` for the bucket of a volume, if it has one. */
void cli_bucket_print(const struct cli_value *volume);
/* Says that the objects of a deleted volume remain, if it has a bucket. */
void cli_bucket_tell_deleted(const struct cli *cli, const char *name, const struct cli_value *volume);

#endif
