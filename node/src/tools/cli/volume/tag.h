/* tag: the tags of a volume, for the commands that list or visit them. */
#ifndef CLI_TAG_H
#define CLI_TAG_H

#include "tools/cli/cli.h"

/* Visits each tag (docs/reference/api.md, "tag.list") in name order, until visit returns an exit code. 0 or an exit code. */
int cli_tag_each(struct cli *cli, const char *volume,
                 int (*visit)(void *context, const struct cli_value *tag), void *context);

#endif
