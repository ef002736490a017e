/* release: compares the release of a node with that of this command.
 *
 * `up` runs the node with the programs of whichever command the caller's PATH has found, and a machine often has
 * several, as in old virtual environments. So it says when the release changes, and goes back only on request. */
#ifndef CLI_BACKGROUND_RELEASE_H
#define CLI_BACKGROUND_RELEASE_H

#include "tools/cli/background/state.h"

struct background_release {
    char number[BACKGROUND_RELEASE_SIZE]; /* "": unknown */
};

struct background_release_note {
    char text[2 * BACKGROUND_RELEASE_SIZE + 128];
    char advice[CLI_MESSAGE_MAX];
};

/* The release of the node to which `cli` is connected if `is_running`, and otherwise that of its last start. */
struct background_release background_release_find(struct cli *cli, const struct background_state *state,
                                                  bool is_running);

/* Whether starting the node with this command would be a downgrade that the caller has not asked for. */
bool background_release_forbids_start(const struct cli *cli, const struct background_release *release);
/* Prints that as an error, and returns the code. */
int background_release_refuse(const struct background_release *release);
/* After a start: says so if the node had another release before. */
void background_release_tell_change(const struct cli *cli, const struct background_release *before);

/* Returns whether the connected node, with this node.info, has another release than the command. `is_own` means
 * that the caller's `up` has started it. */
bool background_release_compare(const struct cli *cli, const struct cli_value *info, bool is_own,
                                struct background_release_note *ret_note);

#endif
