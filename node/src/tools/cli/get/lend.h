/* lend: writing into a directory whose owner has taken the right to from himself, as a volume's directories of mode
 * 0555 have: he lends it to himself for as long as he writes. */
#ifndef CLI_LEND_H
#define CLI_LEND_H

#include <stdbool.h>
#include <sys/types.h>

struct cli_lent {
    int fd;        /* the open directory, or -1 */
    bool lent;     /* it had another mode: */
    mode_t before; /* this one */
};

/* Opens the directory name in dir, following no link. 0 or -1 (errno). */
int cli_lend_open(int dir, const char *name, struct cli_lent *ret_lent);
/* Closes it, with the mode that it had before. */
void cli_lend_close(struct cli_lent *lent);

#endif
