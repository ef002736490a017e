/* descriptors: how many files and connections the process may have open, and who goes without when they run
 * short: first peers that want in, then apps, mounts and their writable files; what is left is for the store, and for
 * links of our own. Mounts, their open files and unread replies also have shares, which add up to more than the limit.
 * Any thread.
 *
 * The kernel gives the lowest number that is free: so the number of a new descriptor tells how many are
 * taken, whoever has them. */
#ifndef NODE_DESCRIPTORS_H
#define NODE_DESCRIPTORS_H

#include <stdbool.h>
#include <stddef.h>

/* A node without any peer or app has 60 open; and libzmq ends the process where it finds none for itself. */
#define NODE_DESCRIPTORS_MIN 256
/* 1024 links out and as many in, on two channels, 1200 apps, and files, with room. More would only be memory
 * for strangers: 40 KB each. */
#define NODE_DESCRIPTORS_MAX 16384

#define NODE_MOUNTS_MAX 1000  /* libfuse takes one of the process's 1024 pthread keys for each. */
#define NODE_PLACES_MAX 65536 /* Each open file also takes about 2 KB of memory. */

/* Raises the process's limit as far as it may. Errors: NOSPACE, with a message (malloc'ed, returned to the
 * caller). */
int node_descriptors_init(char **ret_message);

/* Whether somebody new may have the descriptor of that number, which he has just been given. */
bool node_descriptors_for_peers(int fd);
bool node_descriptors_for_apps(int fd);
size_t node_descriptors_left_for_apps(int fd); /* including that one */
/* How many peers may wait to be let in: they are, whatever happens meanwhile. A thousand nodes may start at
 * once; with libzmq's default of 100 they would take seconds. */
int node_descriptors_backlog(void);
/* Whether so many are free again that peers may come in. */
bool node_descriptors_are_free(void);
/* Whether a new mount or place leaves enough for the work that has begun. */
bool node_descriptors_admit_work(void);
/* Whether any is, apart from the store's reserve (replica/disk_posix.h). */
bool node_descriptors_are_left(void);

size_t node_descriptors_mounts_max(void);
void node_descriptors_set_mounts(size_t n); /* how many there are */
/* How many clients the Hub endpoint may have. */
size_t node_descriptors_hub_max(void);
/* How many requests to buckets may be in flight in each direction. */
size_t node_descriptors_bucket_max(void);
/* How many descriptors may wait in the replies to one connection. */
size_t node_descriptors_unread_max(void);

/* A *place* is the right of an open file to the descriptors of a draft, which are one or two. The caller decides who gets
 * one, and may take more than are left. */
size_t node_descriptors_places_left(void);
void node_descriptors_take_place(void);
void node_descriptors_free_places(size_t n);

#endif
