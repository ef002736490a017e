/* VOL@COMMIT and VOL@TIME: the phase CUTTING of a reload, which opens a view of a cut (replica/cut.h) or lists the changes
 * of a commit. docs/internals/protocol-volumes.md, "Cuts", is the specification.
 *
 *   quorum_cut.c         takes the steps of a cut on this node or on a voter, and builds the view's layer
 *   quorum_cut_end.c     the answers to the caller
 *   quorum_cut_serve.c   a voter takes one step for another node
 *   quorum_cut_erase.c   erases layers that no view has, and views that a lost map has left without their snapshot */
#ifndef GOSSIP_SRC_QUORUM_CUT_H
#define GOSSIP_SRC_QUORUM_CUT_H

#include "replica/layer.h"
#include "volume/quorum/quorum.h"

enum cut_phase {
    CUT_CHOOSING, /* The layer of an earlier source is erased, and the next source is chosen. */
    CUT_STEPPING, /* The source takes a step. If it is a voter, the request is repeated until it answers. */
    CUT_BUILDING, /* A part goes into the layer. */
    CUT_ENDING,   /* The layer is complete, and can be read from the next step on. */
};

struct cut_job {
    struct replica_cut asked, cut; /* As the caller gave it, and as far as the source has come. */
    enum cut_phase phase;
    bool awaits_horizon;
    uint64_t freed_hlc;          /* The voters lack data of the trees before this hlc (replica/horizon.h). */
    struct gossip_snapshot base; /* This node's state after the reload. A source must have applied as much. */
    /* The sources of this pass: first this node, then the voters. The last one is the current source. */
    struct replica_id sources[1 + GOSSIP_VOTERS_MAX];
    size_t sources_n;
    int verdict;       /* EXPIRED or NOTFOUND, as the sources have answered so far. */
    bool has_missed;   /* A source of this pass was busy or did not answer. */
    bool has_repeated; /* This is not the first pass. */
    uint64_t round;    /* Of the request to the source. */
    uint64_t retry_at_ms, give_up_at_ms;
    struct replica_buffer part; /* TREE: the part that is being built in. CHANGES: all parts so far. */
    struct replica_layer_build build;
    bool has_layer;
    uint64_t listed_bytes; /* Of all parts of a tree. The caller is told this as progress. */
    uint64_t report_at_ms;
    struct replica_buffer erased; /* The position of replica_layer_erase. */
};

/* quorum_cut.c */
/* Gives a new reload its job, if it is for a cut. after: as in GOSSIP_PEER_SHOW; NULL to open a view. Errors: INVALID (the
 * reload has failed), NOMEM. */
int quorum_cut_prepare(struct gossip_quorum *quorum, struct reload *reload,
                       const struct gossip_volume *volume, const struct replica_path *after,
                       struct gossip_time time, struct gossip_update *update);
/* Gives the voters' horizon to the opening with that token, which waits for it unless its mode is LOCAL. */
void quorum_cut_set_horizon(struct gossip_quorum *quorum, uint64_t token, uint64_t freed_hlc,
                            struct gossip_update *update);
/* What the reload must show is applied here. */
void quorum_cut_begin(struct reload *reload, const struct attached_volume *attached,
                      struct gossip_update *update);
/* Does a bounded piece. Called once in each timer step. */
int quorum_cut_continue(struct gossip_quorum *quorum, struct reload *reload, struct gossip_time time,
                        struct gossip_update *update);
int quorum_cut_receive_part(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                            struct gossip_update *update);
void quorum_cut_free(struct gossip_quorum *quorum, struct reload *reload);

/* quorum_cut_end.c: each of these ends the reload. */
int quorum_cut_end_open(struct gossip_quorum *quorum, struct reload *reload,
                        const struct attached_volume *attached, struct gossip_update *update);
void quorum_cut_end_show(struct gossip_quorum *quorum, struct reload *reload, struct gossip_update *update);
void quorum_cut_end_fail(struct gossip_quorum *quorum, struct reload *reload, int code,
                         struct gossip_update *update);

/* quorum_cut_serve.c */
int quorum_cut_serve(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                     struct gossip_update *update);

/* quorum_cut_erase.c: a bounded piece, if quorum->layers.is_due was set. */
int quorum_cut_erase_unused(struct gossip_quorum *quorum, struct gossip_update *update);
/* At the start, closes the cuts of volumes whose map was lost. */
int quorum_cut_erase_lost(struct gossip_quorum *quorum, struct gossip_update *update);

#endif
