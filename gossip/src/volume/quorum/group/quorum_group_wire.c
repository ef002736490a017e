/* The messages of group commits: JOIN from a member, NEWS from a voter. */
#include "volume/quorum/group/quorum_group.h"

#include "replica/error.h"

#include <string.h>

/* In every release the array of a GROUP_NEWS ends before the last field, so a decoder must not rely on its length. */
#define NEWS_ITEMS 14

bool quorum_group_wire_name_valid(const char *name, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (name[i] < ' ' || name[i] > '~')
            return false;
    return n > 0 && n <= GOSSIP_GROUP_COMMIT_NAME_MAX;
}

void quorum_group_wire_send_join(const struct group_join *join, const struct replica_id *voters, size_t n,
                                 bool durable, struct gossip_update *update)
{
    QUORUM_SEND_EACH(update, voters, QUORUM_FIRST_SEATS(n), QUORUM_GROUP_JOIN, &join->volume,
                     quorum_group_wire_join, join, durable);
}

static bool is_sound(const struct group_join *join)
{
    if (join->standing > GROUP_OVERDUE)
        return join->standing == GROUP_LEFT ||
               (!replica_id_is_zero(&join->attempt.id) && join->attempt.minting > 0);
    for (size_t i = 0; i < join->ranks_n; i++)
        if (join->ranks[i] >= join->size || (i > 0 && join->ranks[i] <= join->ranks[i - 1]))
            return false;
    return join->ranks_n > 0 && replica_id_is_zero(&join->attempt.id) &&
           quorum_group_wire_name_valid(join->name, strlen(join->name));
}

void quorum_group_wire_join(struct replica_codec *c, struct group_join *join)
{
    replica_codec_id(c, &join->view);
    replica_codec_uint(c, &join->round, UINT64_MAX);
    replica_codec_uint(c, &join->standing, GROUP_LEFT);
    replica_codec_text(c, join->name, sizeof join->name);
    replica_codec_uint(c, &join->size, GOSSIP_GROUP_COMMIT_SIZE_MAX);
    REPLICA_CODEC_EACH (c, i, &join->ranks_n, CALLERS_MAX)
        replica_codec_uint(c, &join->ranks[i], GOSSIP_GROUP_COMMIT_SIZE_MAX);
    replica_codec_id(c, &join->attempt.id);
    replica_codec_id(c, &join->attempt.gatherer);
    replica_codec_uint(c, &join->attempt.base, UINT64_MAX >> 2);
    replica_codec_id(c, &join->part);
    replica_codec_bool(c, &join->is_orphan);
    quorum_wire_error(c, &join->code, INT16_MIN);
    replica_codec_text(c, join->reason, sizeof join->reason);
    replica_codec_uint(c, &join->attempt.minting, UINT64_MAX);
    replica_codec_require(c, is_sound(join));
}

void quorum_group_wire_send_news(const struct group_news *news, const struct replica_id *to,
                                 struct gossip_update *update)
{
    struct replica_buffer payload = {0};
    replica_pack_array(&payload, NEWS_ITEMS);
    replica_pack_id(&payload, &news->volume);
    REPLICA_ENCODE(&payload, quorum_group_wire_news, news);
    /* Nothing here depends on this voter's disk: a committed dot and a verdict are durable on a majority. */
    volume_message_send(update, to, 1, GOSSIP_MODULE_QUORUM, QUORUM_GROUP_NEWS, &payload, false);
}

void quorum_group_wire_news(struct replica_codec *c, struct group_news *news)
{
    replica_codec_id(c, &news->view);
    replica_codec_uint(c, &news->round, UINT64_MAX);
    replica_codec_uint(c, &news->status, GROUP_ENDED);
    replica_codec_id(c, &news->attempt);
    replica_codec_uint(c, &news->base, UINT64_MAX >> 2);
    replica_codec_uint(c, &news->arrived, GOSSIP_GROUP_COMMIT_SIZE_MAX);
    quorum_wire_error(c, &news->outcome.code, INT16_MIN);
    replica_codec_text(c, news->outcome.reason, sizeof news->outcome.reason);
    replica_codec_dot(c, &news->outcome.dot);
    replica_codec_uint(c, &news->outcome.hlc, UINT64_MAX);
    replica_codec_uint(c, &news->outcome.op_count, UINT64_MAX);
    replica_codec_uint(c, &news->outcome.byte_count, UINT64_MAX);
    replica_codec_uint(c, &news->minting, UINT64_MAX);
    replica_codec_require(c, news->outcome.dot.seq == 0 || news->outcome.hlc != 0);
    replica_codec_require(c, news->status != GROUP_STARTED ||
                                 (!replica_id_is_zero(&news->attempt) && news->minting != 0));
}

void quorum_group_wire_journal(struct replica_codec *c, struct group_attempt *attempt)
{
    replica_codec_begin(c);
    replica_codec_id(c, &attempt->gatherer);
    replica_codec_uint(c, &attempt->base, UINT64_MAX >> 2);
    replica_codec_uint(c, &attempt->minting, UINT64_MAX);
    replica_codec_end(c);
}
