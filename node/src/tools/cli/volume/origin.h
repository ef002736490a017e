/* Origin volumes on the command line. Functions that return an int return 0 or an exit code. */
#ifndef CLI_VOLUME_ORIGIN_H
#define CLI_VOLUME_ORIGIN_H

#include "platform/config/mount_words.h"
#include "tools/cli/cli.h"

/* origin.c: options and output */
struct cli_origin_options {
    bool is_given;
    struct field params[8]; /* for volume.create and volume.set; they point into this struct */
    char *patterns[CLI_GIVEN_MAX];
    struct replica_id trust, distrust;
};
int cli_origin_parse(struct cli *cli, struct cli_origin_options *ret_options);
/* Prints the lines of `volume info`, or the line below a mount. They print nothing for other volumes. */
void cli_origin_print(const struct cli_value *volume);
void cli_origin_print_mount(const struct cli_value *mount);

/* resolve.c: URLs */
/* Waits for the volume's first listing. If the origin cannot be listed, a new volume is deleted again. */
int cli_resolve_list(struct cli *cli, const char *volume, bool is_new);
/* Replaces the s3:// and hf:// URLs among the arguments by volumes and paths, and runs the command. */
int cli_resolve_run(struct cli *cli);
/* Sets the volume and the subdirectory from words->url, and creates the volume if necessary. */
int cli_resolve_mount(struct cli *cli, struct mount_words *words);

#endif
