/* usage: which repositories the cluster's clients use, and when they last did.
 *
 * While a repository has requests or downloads on any node, one of these nodes touches its file in MIRROR_USED once in each
 * period. Any thread. */
#ifndef MIRROR_USAGE_H
#define MIRROR_USAGE_H

#include "services/mirror/session.h"

struct mirror_usage;

/* NULL: there is no memory, or too many repositories are in use. */
struct mirror_usage *mirror_usage_begin(struct mirror *mirror, const struct hub_repo *repo);
/* *usage may be NULL. */
void mirror_usage_end(struct mirror *mirror, struct mirror_usage **usage);

uint32_t mirror_usage_period_ms(const struct mirror *mirror);
/* Whether a repository whose file has that mtime may be in use on any node. */
bool mirror_usage_is_current(struct mirror *mirror, const char *folder, uint64_t used_ms);

/* The thread that touches the files; context is the mirror. */
void *mirror_usage_record(void *context);
/* After all threads have ended. */
void mirror_usage_forget_all(struct mirror *mirror);

#endif
