/* choice: which view is meant by the volume or the path that `commit`, `reload`, `hold` and `discard` were given. */
#ifndef CLI_CHOICE_H
#define CLI_CHOICE_H

#include "tools/cli/view.h"

/* Connects, and puts the view into cli->view. ret_label: its label, "" for a path; may be NULL. 0 or an exit code.
 *
 * Of a volume it is the only view on this node that somebody can name and works in: that is mounted, or holds changes. If
 * there is none it is the only other one. If several fit, each is said with the command that chooses it. */
int cli_choice_view(struct cli *cli, const char *word, char ret_label[CLI_VIEW_TEXT]);

#endif
