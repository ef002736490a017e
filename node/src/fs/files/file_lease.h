/* file_lease: whose share of the node's leases an open file uses (gossip/open_file.h). Any thread. */
#ifndef NODE_FILES_FILE_LEASE_H
#define NODE_FILES_FILE_LEASE_H

#include "fs/files/files.h"

/* A program has opened the file. Until then, the file counts only for its view. */
void node_file_lease_charge(struct node_file *file, uint64_t program);

#endif
