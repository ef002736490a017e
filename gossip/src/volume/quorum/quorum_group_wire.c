/* The messages of group commits: JOIN from a member, NEWS from a voter. */
#include "volume/quorum/quorum_group.h"

#include "replica/error.h"

#include <string.h>

#define JOIN_ITEMS 15
#define NEWS_ITEMS 14

bool quorum_group_wire_name_valid(const char *name, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (name[i] < ' ' || name[i] > '~')
            return false;
    return n > 0 && n <= GOSSIP_GROUP_COMMIT_NAME_MAX;
}

static void read_text(struct replica_pack_reader *reader, char *ret_text, size_t size)
{
    const char *text;
    size_t n;
    if (replica_pack_read_str(reader, size - 1, &text, &n) == 0)
        memcpy(ret_text, text, n);
    ret_text[n] = '\0';
}

static int read_code(struct replica_pack_reader *reader)
{
    int64_t code;
    replica_pack_read_int(reader, &code);
    if (code > 0 || code < INT16_MIN)
        reader->failed = true;
    return reader->failed ? 0 : (int)code;
}

static uint32_t read_bounded(struct replica_pack_reader *reader, uint32_t max)
{
    uint64_t value;
    replica_pack_read_uint(reader, max, &value);
    return (uint32_t)value;
}

void quorum_group_wire_send_join(const struct group_join *join, const struct replica_id *voters, size_t n,
                                 bool durable, struct gossip_update *update)
{
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, JOIN_ITEMS);
    replica_pack_id(&payload, &join->volume);
    replica_pack_id(&payload, &join->view);
    replica_pack_uint(&payload, join->round);
    replica_pack_uint(&payload, join->standing);
    replica_pack_cstr(&payload, join->name);
    replica_pack_uint(&payload, join->size);
    replica_pack_array(&payload, join->ranks_n);
    for (size_t i = 0; i < join->ranks_n; i++)
        replica_pack_uint(&payload, join->ranks[i]);
    replica_pack_id(&payload, &join->attempt.id);
    replica_pack_id(&payload, &join->attempt.gatherer);
    replica_pack_uint(&payload, join->attempt.base);
    replica_pack_id(&payload, &join->part);
    replica_pack_bool(&payload, join->is_orphan);
    replica_pack_int(&payload, join->code);
    replica_pack_cstr(&payload, join->reason);
    replica_pack_uint(&payload, join->attempt.minting);
    for (size_t i = 0; i < n; i++)
        gossip_update_send(update, &voters[i], GOSSIP_MODULE_QUORUM, QUORUM_GROUP_JOIN, &payload, durable);
    replica_buffer_close(&payload);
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

int quorum_group_wire_read_join(struct replica_pack_reader *reader, struct group_join *ret_join)
{
    struct group_join *join = ret_join;
    replica_pack_read_id(reader, &join->view);
    replica_pack_read_uint(reader, UINT64_MAX, &join->round);
    join->standing = (enum group_standing)read_bounded(reader, GROUP_LEFT);
    read_text(reader, join->name, sizeof join->name);
    join->size = read_bounded(reader, GOSSIP_GROUP_COMMIT_SIZE_MAX);
    replica_pack_read_array(reader, CALLERS_MAX, &join->ranks_n);
    for (size_t i = 0; i < join->ranks_n; i++)
        join->ranks[i] = read_bounded(reader, GOSSIP_GROUP_COMMIT_SIZE_MAX);
    replica_pack_read_id(reader, &join->attempt.id);
    replica_pack_read_id(reader, &join->attempt.gatherer);
    replica_pack_read_uint(reader, UINT64_MAX >> 2, &join->attempt.base);
    replica_pack_read_id(reader, &join->part);
    replica_pack_read_bool(reader, &join->is_orphan);
    join->code = read_code(reader);
    read_text(reader, join->reason, sizeof join->reason);
    replica_pack_read_uint(reader, UINT64_MAX, &join->attempt.minting);
    return reader->failed || !is_sound(join) ? REPLICA_E_MALFORMED : 0;
}

void quorum_group_wire_send_news(const struct group_news *news, const struct replica_id *to,
                                 struct gossip_update *update)
{
    const struct group_outcome *outcome = &news->outcome;
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, NEWS_ITEMS);
    replica_pack_id(&payload, &news->volume);
    replica_pack_id(&payload, &news->view);
    replica_pack_uint(&payload, news->round);
    replica_pack_uint(&payload, news->status);
    replica_pack_id(&payload, &news->attempt);
    replica_pack_uint(&payload, news->base);
    replica_pack_uint(&payload, news->arrived);
    replica_pack_int(&payload, outcome->code);
    replica_pack_cstr(&payload, outcome->reason);
    replica_pack_dot(&payload, &outcome->dot);
    replica_pack_uint(&payload, outcome->hlc);
    replica_pack_uint(&payload, outcome->op_count);
    replica_pack_uint(&payload, outcome->byte_count);
    replica_pack_uint(&payload, news->minting);
    /* Nothing here depends on this voter's disk: a committed dot and a verdict are durable on a majority. */
    gossip_update_send(update, to, GOSSIP_MODULE_QUORUM, QUORUM_GROUP_NEWS, &payload, false);
    replica_buffer_close(&payload);
}

int quorum_group_wire_read_news(struct replica_pack_reader *reader, struct group_news *ret_news)
{
    struct group_news *news = ret_news;
    struct group_outcome *outcome = &news->outcome;
    replica_pack_read_id(reader, &news->view);
    replica_pack_read_uint(reader, UINT64_MAX, &news->round);
    news->status = (enum group_status)read_bounded(reader, GROUP_ENDED);
    replica_pack_read_id(reader, &news->attempt);
    replica_pack_read_uint(reader, UINT64_MAX >> 2, &news->base);
    news->arrived = read_bounded(reader, GOSSIP_GROUP_COMMIT_SIZE_MAX);
    outcome->code = read_code(reader);
    read_text(reader, outcome->reason, sizeof outcome->reason);
    replica_pack_read_dot(reader, &outcome->dot);
    replica_pack_read_uint(reader, UINT64_MAX, &outcome->hlc);
    replica_pack_read_uint(reader, UINT64_MAX, &outcome->op_count);
    replica_pack_read_uint(reader, UINT64_MAX, &outcome->byte_count);
    replica_pack_read_uint(reader, UINT64_MAX, &news->minting);
    if (reader->failed || (outcome->dot.seq > 0 && outcome->hlc == 0) ||
        (news->status == GROUP_STARTED && (replica_id_is_zero(&news->attempt) || news->minting == 0)))
        return REPLICA_E_MALFORMED;
    return 0;
}
