/* neighbours: finds the private node of another user of this machine.
 *
 * Every user can see a node that is running. Only root also finds a stopped one, by its options. */
#ifndef CLI_BACKGROUND_NEIGHBOURS_H
#define CLI_BACKGROUND_NEIGHBOURS_H

#include "tools/cli/background/state.h"

struct background_neighbour {
    char user[LOGIN_NAME_MAX]; /* the name, or else the number */
};

/* Of several, this prefers the user who has called sudo. */
bool background_neighbours_find(const struct background_state *state,
                                struct background_neighbour *ret_neighbour);

#endif
