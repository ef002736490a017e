/* put_words: whether the words of `remora put` are in their order: VOL LOCAL [REMOTE]. */
#ifndef CLI_PUT_WORDS_H
#define CLI_PUT_WORDS_H

#include "tools/cli/cli.h"

/* Who wrote them as for cp or scp is told the command that was meant. 0 or an exit code. */
int cli_put_check_words(const struct cli *cli);
/* REMOTE, which may begin with "VOL:" though the volume is named already; "/" unless given. Borrowed. */
const char *cli_put_remote(const struct cli *cli);
/* After a put: warns if REMOTE is the name of another file here. The shell may have made two names of a pattern, and one file is then in
 * the volume under the name of the other. */
void cli_put_tell_name(const struct cli *cli);

#endif
