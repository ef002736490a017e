/* What the leader knows of volumes whose voters change, and of who is here: shared by the drive, the watch,
 * and those who ask them. */
#ifndef GOSSIP_SRC_CONTROL_DRIVE_H
#define GOSSIP_SRC_CONTROL_DRIVE_H

#include "cluster/control/control.h"

/* A store that is here, or was. */
struct control_watched {
    struct replica_id store;
    bool here, candidate;
    uint64_t since_ms;   /* it is, or is not, here */
    uint64_t looked_ms;  /* last */
    uint64_t leaving_ms; /* it last said that it leaves; 0: never */
    uint64_t leaves_since_ms;
    bool ended;          /* nobody will ever come back as this store */
    uint64_t shunned_ms; /* until then it is no candidate: it did not come along */
};

struct control_seat {
    struct replica_id store;
    struct gossip_report report;
    uint64_t heard_ms;
};

/* A volume whose voters change. */
struct control_course {
    struct replica_id volume;
    uint64_t epoch; /* that it is in, … */
    enum gossip_phase phase;
    uint64_t progress_ms; /* … and when it last came closer to the next one */
    uint64_t lacking;     /* of contents that the next members lack, when last looked at */
    uint64_t began_ms;
    uint64_t proposed; /* the entry that is under way; 0: none */
    bool has_goal;
    /* What was committed when enough seats had first reported under this phase. Who lacks some of it is not
     * current, though it may know of nothing that it lacks */
    struct replica_vector goal;
    struct control_seat seats[GOSSIP_SEATS_MAX];
    size_t seats_n;
};

/* control_drive.c */
void control_drive_report(struct gossip_control *control, const struct replica_id *from,
                          const struct gossip_report *report, struct gossip_update *update);
void control_drive_timer(struct gossip_control *control, struct gossip_update *update);
void control_drive_stop(struct gossip_control *control); /* leads no more */

/* control_watch.c */
void control_watch_close(struct control_watch *watch);
/* True: it has just looked. */
bool control_watch_look(struct gossip_control *control, struct gossip_update *update);
bool control_watch_is_candidate(const struct gossip_control *control, const struct replica_id *store);
/* It leaves, and for so long that whoever could take its place would have been found. */
bool control_watch_waits_to_leave(const struct gossip_control *control, const struct replica_id *store);
bool control_watch_is_gone(const struct gossip_control *control, const struct replica_id *store);
void control_watch_shun(struct gossip_control *control, const struct replica_id *store);
void control_watch_leaves(struct gossip_control *control, const struct replica_id *store, bool ends);

#endif
