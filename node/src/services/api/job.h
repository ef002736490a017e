/* job: what the rest of the node needs of the calls' jobs. Loop only. */
#ifndef NODE_API_JOB_H
#define NODE_API_JOB_H

#include "services/api/api.h"

/* Disconnects the clients whose files the node is reading. Returns true once no call has a descriptor any more. */
bool api_job_cancel_reading(struct node_api *api);

#endif
