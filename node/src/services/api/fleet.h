/* fleet: what the methods that survey all nodes (gossip/fleet.h) have in common, and this node's own answer. Loop thread only. */
#ifndef NODE_API_FLEET_H
#define NODE_API_FLEET_H

#include "gossip/fleet.h"
#include "services/api/call.h"

#define API_FLEET_CHECK_MS 10 /* between two checks whether a survey has ended */

/* Starts a survey, which is zeroed except for its question. The question's id is drawn here. The survey belongs to the call's
 * state, whose free_state closes survey->call. 0, or the call is answered. */
int api_fleet_ask(struct api_call *call, struct fleet_survey *survey);

/* One node of a survey that has ended. */
struct api_fleet_node {
    const struct gossip_rpc_target *target;
    enum fleet_state state;
    char name[GOSSIP_NAME_MAX + 1];
    char version[GOSSIP_VERSION_MAX + 1]; /* "" if membership has forgotten the node */
};

/* Returns the survey->call.n nodes, sorted by state and name, for the caller to free. NULL: the call is answered. */
struct api_fleet_node *api_fleet_list(struct api_call *call, const struct fleet_survey *survey);
/* Adds "counts" to the result. */
void api_fleet_pack_counts(struct api_call *call, const struct api_fleet_node *nodes, size_t n);
/* Adds a node's map to call->page, and leaves it open for the method's own keys. report is NULL unless it has answered. */
void api_fleet_pack_node(struct api_call *call, const struct api_fleet_node *node,
                         const struct fleet_report *report);

/* fleet_answer.c: the `describe` of struct gossip_fleet. Its context is the node. */
void api_fleet_answer(void *node, const struct fleet_question *question, struct fleet_report *report);

#endif
