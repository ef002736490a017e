/* home: a "~" that no shell has expanded. Shells do so at the beginning of a word only: in `--data=~/store` and
 * `-v weights:~/models` it comes as it was typed, and would be taken for the name of a directory. Any thread. */
#ifndef NODE_HOME_H
#define NODE_HOME_H

#include <limits.h>

/* "~" and "~/PATH" lead to this user's home, "~NAME" to that of another one if there is a user of that name. All else is
 * copied as it is, "./~" among them. Errors: TOOBIG. */
int node_home_expand(const char *written, char ret_path[PATH_MAX]);

#endif
