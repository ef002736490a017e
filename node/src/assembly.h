/* The services of a complete node, for node_new. */
#ifndef NODE_ASSEMBLY_H
#define NODE_ASSEMBLY_H

#include "daemon/shell/node_service.h"

extern const struct node_assembly NODE_ASSEMBLY;

#endif
