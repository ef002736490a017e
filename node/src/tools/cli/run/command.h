/* command: a program that runs inside an enclosure (enclosure.h), and what the one who waits for it does meanwhile.
 *
 *   child                          parent
 *   enters the enclosure
 *   mounts the first place    ──▸  serve(descriptor): has it served
 *   opens its root            ◂──  done
 *                             ──▸  keep(descriptor)
 *   mounts the second …
 *   becomes the program            passes on signals, then its end
 *
 * If the mounts are disconnected, another process enters a copy of the enclosure, has new ones served there in the
 * same way, and then puts them over the dead ones. */
#ifndef CLI_COMMAND_H
#define CLI_COMMAND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct command_place {
    const char *path, *source;
    bool read_only;
};

struct command {
    const char *const *words; /* the program and its arguments */
    size_t words_n;
    const struct command_place *places; /* outer ones before what lies in them */
    size_t places_n;
    int kept; /* a descriptor that stays open while any descendant of the program lives (reaper.h), or 0 */
    /* Has the mount of a place served on fd (borrowed). device: its st_dev. is_alone: only the user himself has a name
     * inside. Returns 0, or an exit code after saying why. */
    int (*serve)(void *context, size_t place, int fd, uint64_t device, bool is_alone);
    /* The place is served. root (taken) is an O_PATH descriptor of its mount, which lasts while that is open. */
    void (*keep)(void *context, size_t place, int root);
    /* All places are served, and the program starts when this returns. */
    void (*is_starting)(void *context, const struct command *command, pid_t program);
    /* Asked every second while the program runs: whether all places are to be mounted and served again. */
    bool (*is_to_serve_again)(void *context);
    void (*has_served_again)(void *context); /* the program has them all */
    void *context;
};

/* Whether a place lies in an earlier one. */
bool command_place_is_inner(const struct command_place *places, size_t place);

/* Runs it to its end. Returns its exit code: 128 and the signal's number if a signal ended it, 127 if there is no such
 * program, 126 if it cannot be run; or, with *ret_has_run false, the one of what kept it from starting, which has
 * been said. */
int command_run(const struct command *command, bool *ret_has_run);

/* Mounts all places again in the enclosure of a process, and has them served. A failure has been said. */
void command_serve_again(const struct command *command, pid_t process);

#endif
