#include "services/api/bucket_health.h"

#include "gossip/bucket_access.h"

#include <assert.h>
#include <stdio.h>

#define ARCHIVER_REMEDY "fix the cause on that node; until then, new commits are only on the storage nodes"
#define VOTER_REMEDY                                                                                         \
    "restart that node with the bucket's credentials, endpoint and any --bucket-key, as the other storage "  \
    "nodes have them (`remora up --restart`)"

static struct api_bucket_problem *add_problem(struct api_bucket_health *health, const char *remedy)
{
    assert(health->problems_n < sizeof health->problems / sizeof health->problems[0]);

    struct api_bucket_problem *problem = &health->problems[health->problems_n++];
    problem->remedy = remedy;
    return problem;
}

void api_bucket_health_judge(struct api_call *call, const struct gossip_volume *volume, const uint8_t *answer,
                             size_t n, struct api_bucket_health *ret_health)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_bucket_access access = {.ready_n = 0};
    struct gossip_bucket_status status;
    struct replica_pack_reader reader;
    char name[GOSSIP_NAME_MAX + 1];

    ret_health->has_ready_n = false;
    ret_health->ready_n = 0;
    ret_health->problems_n = 0;

    replica_pack_reader_init(&reader, answer, n);
    if (gossip_bucket_status_read(&reader, &status) != 0)
        return;

    if (status.error[0] != '\0') {
        struct api_bucket_problem *problem = add_problem(ret_health, ARCHIVER_REMEDY);

        gossip_member_name(member, &status.archiver, name);
        snprintf(problem->text, sizeof problem->text, "storage node %s cannot archive volume %s to %s: %s",
                 name, volume->name, volume->bucket.address, status.error);
    }

    /* No voter tests the bucket of a fenced volume, and no credential would help. */
    if (status.is_fenced || REPLICA_READ(&reader, gossip_bucket_access_code, &access) != 0)
        return;
    ret_health->has_ready_n = true;
    ret_health->ready_n = access.ready_n;

    for (size_t i = 0; i < access.failures_n; i++) {
        struct api_bucket_problem *problem = add_problem(ret_health, VOTER_REMEDY);

        gossip_member_name(member, &access.failures[i].store, name);
        snprintf(problem->text, sizeof problem->text,
                 "storage node %s cannot reach the bucket %s of volume %s: %s", name, volume->bucket.address,
                 volume->name, access.failures[i].reason);
    }
}

void api_bucket_health_pack(struct api_pack *out, const struct api_bucket_health *health)
{
    api_pack_uint_or_nil(out, "ready_voters", health->has_ready_n, health->ready_n);

    api_pack_list(out, "problems");
    for (size_t i = 0; i < health->problems_n; i++) {
        api_pack_map(out, NULL);
        api_pack_cstr(out, "text", health->problems[i].text);
        api_pack_cstr(out, "remedy", health->problems[i].remedy);
        api_pack_end(out);
    }
    api_pack_end(out);
}
