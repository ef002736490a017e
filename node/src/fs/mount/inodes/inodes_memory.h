/* inodes_memory: where the inodes and names of a mount lie.
 *
 * A program that walks over a million files makes two small things for each of them, and the kernel forgets most of
 * them at once. In libc's heap something that lives on, as a block of a database's cache, would by then lie on almost
 * every page between them, and keep it. So they have pages of their own, which go back to the system as soon as nothing
 * is left on a few of them.
 *
 * Whoever uses it keeps other threads out. */
#ifndef NODE_MOUNT_INODES_MEMORY_H
#define NODE_MOUNT_INODES_MEMORY_H

#include <stdbool.h>
#include <stddef.h>

#define INODES_MEMORY_STEP 16  /* bytes by which sizes differ */
#define INODES_MEMORY_MAX  608 /* bytes of one thing: an inode, or a name of 255 bytes */

struct inodes_memory {
    struct inodes_run *open[INODES_MEMORY_MAX / INODES_MEMORY_STEP]; /* by size: those with room for more */
    size_t runs;
    char *spare; /* the unused rest of a huge page */
    size_t spare_size;
    bool is_bulk; /* The user is about to take a lot, so new runs come from huge pages. */
};

/* Not cleared. NULL: there is no memory. */
void *inodes_memory_take(struct inodes_memory *memory, size_t n);
void inodes_memory_give(struct inodes_memory *memory, void *thing);
/* All was given back. */
void inodes_memory_close(struct inodes_memory *memory);

#endif
