/* Keys of the log kv that belong to volumes: prefix `v`, the volume's id, a tag. docs/internals/storage-format.md,
 * "Log". */
#ifndef REPLICA_SRC_LOG_KEY_H
#define REPLICA_SRC_LOG_KEY_H

#include "replica/volume.h"

#define REPLICA_LOG_KEY_MAX 96

struct replica_log_key {
    uint8_t bytes[REPLICA_LOG_KEY_MAX];
    size_t size;
};

struct replica_log_key replica_log_key_head(const struct replica_id *volume);       /* h */
struct replica_log_key replica_log_key_checkpoint(const struct replica_id *volume); /* c */
struct replica_log_key replica_log_key_delta(const struct replica_id *volume,
                                             const struct replica_dot *dot); /* d */
struct replica_log_key replica_log_key_commit(const struct replica_id *volume,
                                              const struct replica_id *commit);                    /* k */
struct replica_log_key replica_log_key_order(const struct replica_id *volume, uint64_t apply_seq); /* a */
struct replica_log_key replica_log_key_proposal(const struct replica_id *volume,
                                                const struct replica_id *commit); /* p */
struct replica_log_key replica_log_key_minted(const struct replica_id *volume,
                                              const struct replica_id *store);                       /* m */
struct replica_log_key replica_log_key_image(const struct replica_id *volume);                       /* i */
struct replica_log_key replica_log_key_history(const struct replica_id *volume);                     /* f */
struct replica_log_key replica_log_key_rewound(const struct replica_id *volume);                     /* r */
struct replica_log_key replica_log_key_lean(const struct replica_id *volume);                        /* l */
struct replica_log_key replica_log_key_trees(const struct replica_id *volume);                       /* T */
struct replica_log_key replica_log_key_usage(const struct replica_id *volume);                       /* Q */
struct replica_log_key replica_log_key_start(const struct replica_id *volume);                       /* t */
struct replica_log_key replica_log_key_summary(const struct replica_id *volume, uint64_t apply_seq); /* s */
struct replica_log_key replica_log_key_horizon(const struct replica_id *volume);                     /* z */
struct replica_log_key replica_log_key_purge(const struct replica_id *volume);                       /* P */
struct replica_log_key replica_log_key_unrecorded(const struct replica_id *volume,
                                                  const struct replica_id *digest);             /* u */
struct replica_log_key replica_log_key_spare(const struct replica_id *volume, uint64_t number); /* I */
struct replica_log_key replica_log_key_seeded(const struct replica_id *volume);                 /* B */
struct replica_log_key replica_log_key_backlog(const struct replica_id *volume,
                                               const struct replica_content_id *content); /* b */
struct replica_log_key replica_log_key_wiped(const struct replica_id *volume);            /* W */
struct replica_log_key replica_log_key_erased(const struct replica_id *volume);           /* E */
/* Prefix `q`: a content that a commit needs. */
struct replica_log_key replica_log_key_need(const struct replica_content_id *content,
                                            const struct replica_id *volume, const struct replica_id *commit);

/* Dots as stored in values: actor, then seq big-endian. */
#define REPLICA_LOG_DOT_SIZE (REPLICA_ACTOR_SIZE + 8)
void replica_log_key_dot_encode(const struct replica_dot *dot, uint8_t ret[REPLICA_LOG_DOT_SIZE]);
void replica_log_key_dot_decode(const uint8_t bytes[REPLICA_LOG_DOT_SIZE], struct replica_dot *ret_dot);

#endif
