/* path: paths as their user wrote them, and the rules by which put, get, mv and cp find out where something goes. */
#ifndef CLI_PATH_H
#define CLI_PATH_H

#include "replica/path.h"

#include <stdbool.h>
#include <stddef.h>

/* A path of a volume as its user wrote it. 0, or CLI_REFUSED after saying why. */
struct cli_path {
    char text[REPLICA_PATH_MAX + 1]; /* canonical: "" is the root */
    size_t size;
    bool slash; /* written with one at the end */
};
int cli_path(const char *written, struct cli_path *ret_path);

/* For messages and listings: "/" for the root. */
const char *cli_path_shown(const char *path);

/* The last part of a local path as it was written: "/a/b/" → "b". Empty for "/", ".", ".." and what ends in
 * them: such a directory has no name of its own, its contents are meant. Errors: -1 if it does not fit into
 * size. */
int cli_path_base(const char *path, char *ret_name, size_t size);

/* dir/name in canonical form; dir "" is the root, name "" is dir itself. -1: longer than a path may be (size:
 * REPLICA_PATH_MAX + 1). */
int cli_path_join(const char *dir, const char *name, char *ret_path, size_t size);

/* Where `put` puts LOCAL: remote is canonical, slash says that it was written with one at its end (then the
 * base name is appended). */
int cli_path_put_target(const char *remote, bool slash, const char *local, char *ret_path, size_t size);

/* The last part of a canonical path; "" for the root. Borrowed. */
const char *cli_path_last(const char *path);

/* Whether path is dir or lies below it; both canonical. */
bool cli_path_is_within(const char *path, const char *dir);

/* Whether a symbolic link leads out of the tree that it is put with. link: its own path there, canonical. An absolute
 * target does, wherever the tree lies here. */
bool cli_path_leads_out(const char *link, const char *target);

/* "VOL[:SUB]" → the volume in ret_volume, and where SUB begins in text (borrowed; "" without one). -1: the
 * name is too long. */
int cli_path_split(const char *text, char *ret_volume, size_t size, const char **ret_sub);

/* For verbs that take "VOL[:SUB] DIR", before a node is asked: whether text can be the first word. 0, or CLI_FAILED after saying how
 * what was probably meant is written. */
int cli_path_check_target(const char *verb, const char *text, const char *directory);

/* "VOL:PATH" and "VOL/PATH", which people write where volume and path are two words: the length of VOL, and in ret_path PATH
 * from the volume's root on (borrowed). 0: the word is neither, and ret_path is untouched. */
size_t cli_path_after_volume(const char *word, const char **ret_path);

#endif
