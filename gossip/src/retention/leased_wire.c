#include "retention/leased.h"

#include "replica/merkle.h"

#include <string.h>

void leased_wire_list(struct replica_codec *c, struct lease_list *list)
{
    replica_codec_begin(c);
    replica_codec_id(c, &list->volume);
    replica_codec_uint(c, &list->id, UINT64_MAX);
    replica_codec_uint(c, &list->version, UINT64_MAX);
    replica_codec_uint(c, &list->term_ms, LEASE_TERM_MS_MAX);
    REPLICA_CODEC_EACH (c, i, &list->n, LEASE_FILES_MAX) {
        replica_codec_content_id(c, &list->contents[i]);
        replica_codec_require(c, list->contents[i].length <= REPLICA_CONTENT_SIZE_MAX);
    }
    if (replica_codec_is_decoding(c))
        list->yields = false;
    if (replica_codec_has_more(c, list->yields))
        replica_codec_bool(c, &list->yields);
    replica_codec_end(c);
}

void leased_wire_answer(struct replica_codec *c, struct lease_answer *answer)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &answer->id, UINT64_MAX);
    replica_codec_uint(c, &answer->version, UINT64_MAX);
    replica_codec_bytes(c, answer->granted, sizeof answer->granted);
    replica_codec_bool(c, &answer->is_broken);
    if (replica_codec_is_decoding(c))
        memset(answer->pending, 0, sizeof answer->pending);
    if (replica_codec_has_more(c, true))
        replica_codec_bytes(c, answer->pending, sizeof answer->pending);
    replica_codec_end(c);
}

void leased_wire_record(struct replica_codec *c, struct lease_record *record)
{
    replica_codec_begin(c);
    replica_codec_id(c, &record->owner.store);
    replica_codec_id(c, &record->owner.tenant);
    replica_codec_text(c, record->owner.name, sizeof record->owner.name);
    leased_wire_list(c, &record->list);
    replica_codec_bool(c, &record->is_broken);
    replica_codec_end(c);
    replica_codec_require(c, !record->is_broken || record->list.n == 0);
}

void leased_wire_path(struct replica_codec *c, struct lease_path *path)
{
    const uint8_t *bytes = (const uint8_t *)(replica_codec_is_decoding(c) ? "" : path->text);
    replica_codec_begin(c);
    replica_codec_bin(c, &bytes, &path->n, LEASE_PATH_MAX);
    replica_codec_bool(c, &path->is_ambiguous);
    replica_codec_end(c);
    if (replica_codec_is_decoding(c))
        path->text = (const char *)bytes;
}

void leased_wire_handover_question(struct replica_codec *c, struct handover_question *question)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &question->round, UINT64_MAX);
    replica_codec_id(c, &question->after.volume);
    replica_codec_id(c, &question->after.holder);
    replica_codec_uint(c, &question->after.id, UINT64_MAX);
    replica_codec_end(c);
}

void leased_wire_handover_answer(struct replica_codec *c, struct handover_answer *answer)
{
    const bool is_decoding = replica_codec_is_decoding(c);
    replica_codec_begin(c);
    replica_codec_uint(c, &answer->round, UINT64_MAX);
    replica_codec_uint(c, &answer->purges_n, UINT64_MAX);
    replica_codec_vector(c, &answer->applied);
    const bool has_lease = replica_codec_has_value(c, !is_decoding && answer->has_lease);
    if (has_lease)
        leased_wire_record(c, &answer->lease);
    const size_t files_n = has_lease ? answer->lease.list.n : 0;
    size_t n = files_n;
    REPLICA_CODEC_EACH (c, i, &n, LEASE_FILES_MAX)
        leased_wire_path(c, &answer->paths[i]);
    replica_codec_end(c);
    replica_codec_require(c, n == files_n);
    if (is_decoding)
        answer->has_lease = has_lease;
}

void leased_wire_mention(struct replica_codec *c, struct lease_mention *mention)
{
    replica_codec_begin(c);
    replica_codec_id(c, &mention->volume);
    replica_codec_uint(c, &mention->id, UINT64_MAX);
    replica_codec_uint(c, &mention->version, UINT64_MAX);
    replica_codec_end(c);
}
