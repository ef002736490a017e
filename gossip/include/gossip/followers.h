/* followers: asks all members whether their mounts that follow a tag have switched to its current tree, or those that follow
 * a volume to a set of commits.
 *
 * A poll is one call of the rpc module, and the nodes that answer keep no state. The question goes to members that may not read
 * the volume too, so it names the tag only by a hash. Call these functions between steps. */
#ifndef GOSSIP_FOLLOWERS_H
#define GOSSIP_FOLLOWERS_H

#include "gossip/rpc.h"
#include "replica/merkle.h"
#include "replica/view.h"

/* Messages of GOSSIP_MODULE_REPLICATION. */
enum { GOSSIP_FOLLOWERS_ASK = 40, GOSSIP_FOLLOWERS_REPORT = 41 };

#define FOLLOWERS_PROBLEM_MAX 255

/* In ascending order of an operator's concern. */
enum followers_state {
    FOLLOWERS_SWITCHED,
    FOLLOWERS_WARMING,
    FOLLOWERS_BEHIND,
    FOLLOWERS_HELD,
    FOLLOWERS_STALLED
};

struct followers_question {
    struct replica_id id;
    struct replica_hash tag;       /* of the volume's id and the tag's name */
    struct replica_id tree;        /* zero: the question is about the volume, and the tag's name is "" */
    struct replica_vector commits; /* without a tree */
};

/* What one node reports of its mounts of the tag. state, path and problem describe the mount in the worst state. */
struct followers_report {
    struct replica_id id;
    uint32_t switched, pending;
    enum followers_state state;
    char path[REPLICA_VIEW_LABEL_MAX + 1];
    char problem[FOLLOWERS_PROBLEM_MAX + 1];
    bool has_fixed;                              /* The following fields are part of the message. */
    uint32_t fixed;                              /* read-only mounts that do not follow */
    char fixed_path[REPLICA_VIEW_LABEL_MAX + 1]; /* of one of them */
};

void followers_code_question(struct replica_codec *c, struct followers_question *question);
void followers_code_report(struct replica_codec *c, struct followers_report *report);

/* Caller-owned. Once the call has ended, each target that has answered has a struct followers_report. */
struct followers_poll {
    struct gossip_rpc_call call;
    struct followers_question question;
};

/* A mount. The pointers are borrowed until the next step. */
struct followers_mount {
    struct replica_id view;
    const char *path;
    const char *problem; /* why it is stalled, or "" */
    bool is_warming;
    bool lacks_data; /* It has not yet fetched the version that it shows. */
    bool is_fixed;   /* It does not follow. */
    /* The replica's vector if the mount is current, or NULL. The view's vector can lack commits that change no file. */
    const struct replica_vector *applied;
};

/* Caller-owned. The caller sets all fields, whose pointers are borrowed. */
struct gossip_followers {
    struct gossip_rpc *rpc;
    struct replica_views *views;
    /* Runs within a step. Sets the next mount from *cursor on, which starts at 0, or returns false. */
    bool (*next_mount)(void *context, size_t *cursor, struct followers_mount *ret_mount);
    void *context;
};

/* From now on the node answers questions and takes reports. The object stays borrowed for as long as the peer steps. */
void gossip_followers_serve(struct gossip_followers *followers);
/* id: a random one. The poll must be zeroed except for question.commits, and
 * is ended by gossip_rpc_close. Errors: NOMEM. */
int gossip_followers_poll(struct gossip_rpc *rpc, struct followers_poll *poll, const struct replica_id *id,
                          const struct replica_id *volume, const char *tag, const struct replica_id *tree);

#endif
