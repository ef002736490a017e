/* amends: keeps two common programs working in a user namespace, in which root's files appear to be nobody's, and
 * setuid has no effect.
 *
 *   - OpenSSH refuses an included configuration file that belongs to neither root nor the user (readconf.c), and
 *     RHEL ships such includes. The user's own copies cover those files, for git, rsync and mpirun too.
 *   - The first CUDA program after a boot creates /dev/nvidia-uvm through the setuid nvidia-modprobe. That is
 *     done for it beforehand.
 *
 * Most programs need neither, so a failure is ignored. */
#ifndef CLI_RUN_AMENDS_H
#define CLI_RUN_AMENDS_H

#include "replica/buffer.h"

struct amends {
    struct replica_buffer paths; /* of the files to cover, each with its NUL */
    unsigned files_n;            /* that were examined */
};

/* Before the process enters the user namespace, in which it could not tell root from other users. */
void amends_prepare(struct amends *amends);
/* In the new mount namespace. It frees what the amends hold. */
void amends_apply(struct amends *amends);

#endif
