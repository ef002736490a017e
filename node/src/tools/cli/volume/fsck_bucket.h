/* The part of `volume fsck` and `volume verify` that concerns a volume's bucket. */
#ifndef NODE_CLI_VOLUME_FSCK_BUCKET_H
#define NODE_CLI_VOLUME_FSCK_BUCKET_H

#include "tools/cli/cli.h"

struct cli_fsck_bucket {
    bool was_read;
    uint64_t objects, object_bytes, bad_objects, read_bytes, verified_claims;
    uint64_t repaired, unrepaired; /* files */
};

/* Has the voters check the bucket of the volume that the command names. Each affected file is printed, or added to the open
 * JSON list. Returns an exit code. */
int cli_fsck_bucket_run(struct cli *cli, const char *path, bool repairs, struct cli_fsck_bucket *totals);
/* The summary, as JSON and as text. */
struct field cli_fsck_bucket_field(const struct cli_fsck_bucket *totals);
void cli_fsck_bucket_print(struct cli *cli, const struct cli_fsck_bucket *totals);

#endif
