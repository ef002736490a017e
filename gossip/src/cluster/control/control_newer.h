/* control_newer: recognizes the records of a later release in a store that cannot be loaded. */
#ifndef GOSSIP_SRC_CONTROL_NEWER_H
#define GOSSIP_SRC_CONTROL_NEWER_H

#include "replica/kv.h"

/* Whether the registry or the control log names a feature or a kind of proposal that this release lacks.
 * The log is borrowed, and only read. */
bool control_newer_has_written(struct replica_kv *log);

#endif
