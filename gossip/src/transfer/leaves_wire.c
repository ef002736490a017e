#include "transfer/leaves_wire.h"

#include "replica/number.h"

#include <assert.h>

_Static_assert(GOSSIP_MESSAGE_SIZE_MAX >= (LEAVES_RANGE_MAX + 1) * REPLICA_LEAF_SIZE, "the proof fits too");

static bool is_valid_range(const struct replica_content_id *content, struct gossip_leaves_range range)
{
    const uint64_t last = (uint64_t)range.first + range.count - 1;

    return range.count > 0 && content->length <= REPLICA_CONTENT_SIZE_MAX &&
           last * REPLICA_LEAF_SIZE < content->length &&
           last / REPLICA_CHUNK_LEAVES == range.first / REPLICA_CHUNK_LEAVES;
}

size_t leaves_wire_size(const struct replica_content_id *content, struct gossip_leaves_range range)
{
    assert(is_valid_range(content, range));

    return replica_min(range.count * REPLICA_LEAF_SIZE, content->length - range.first * REPLICA_LEAF_SIZE);
}

void leaves_wire_question(struct replica_codec *c, struct leaves_question *question)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &question->number, UINT64_MAX);
    replica_codec_id(c, &question->volume);
    replica_codec_content_id(c, &question->content);
    replica_codec_uint(c, &question->range.first, UINT32_MAX);
    replica_codec_uint(c, &question->range.count, LEAVES_RANGE_MAX);
    replica_codec_bool(c, &question->fits);
    if (replica_codec_has_more(c, question->wants_relay))
        replica_codec_bool(c, &question->wants_relay);
    replica_codec_end(c);

    replica_codec_require(c, is_valid_range(&question->content, question->range));
}

void leaves_wire_answer(struct replica_codec *c, struct leaves_answer *answer)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &answer->number, UINT64_MAX);
    replica_codec_uint(c, &answer->outcome, LEAVES_SHARED);
    replica_codec_bin(c, &answer->bytes, &answer->size, LEAVES_RANGE_MAX * REPLICA_LEAF_SIZE);
    REPLICA_CODEC_EACH (c, i, &answer->proof.n, REPLICA_MERKLE_PROOF_MAX)
        replica_codec_bytes(c, answer->proof.ids[i].bytes, REPLICA_HASH_SIZE);
    REPLICA_CODEC_EACH (c, i, &answer->others_n, LEAVES_OTHERS_MAX)
        replica_codec_id(c, &answer->others[i]);
    replica_codec_end(c);
}
