#include "volume/replication/bundle.h"

void bundle_wire_question(struct replica_codec *c, struct bundle_question *question)
{
    replica_codec_id(c, &question->id);
    replica_codec_uint(c, &question->subject.kind, BUNDLE_TREE);
    replica_codec_id(c, &question->subject.tree);
    replica_codec_require(c, question->subject.kind == BUNDLE_TREE ||
                                 replica_id_is_zero(&question->subject.tree));
    replica_codec_text(c, question->subject.tag, sizeof question->subject.tag);
    replica_codec_vector(c, &question->at_least);
    if (replica_codec_has_value(c, question->awaited.length > 0))
        replica_codec_content_id(c, &question->awaited);
    if (question->subject.kind == BUNDLE_TREE &&
        replica_codec_has_more(c, bundle_is_patch(&question->subject)))
        replica_codec_id(c, &question->subject.base);
}

static void code_manifest(struct replica_codec *c, struct bundle_manifest *manifest)
{
    replica_codec_begin(c);
    replica_image_code(c, &manifest->image);
    replica_codec_uint(c, &manifest->purges_n, UINT64_MAX);
    replica_codec_id(c, &manifest->purges_digest);
    REPLICA_CODEC_EACH (c, i, &manifest->segments_n, BUNDLE_SEGMENTS_MAX) {
        struct replica_content_id *segment = &manifest->segments[i];
        replica_codec_content_id(c, segment);
        replica_codec_require(c, segment->length > 0 && segment->length <= REPLICA_CONTENTS_INGEST_MAX);
    }
    replica_codec_require(c, manifest->segments_n > 0);
    REPLICA_CODEC_EACH (c, i, &manifest->sources_n, BUNDLE_SOURCES_MAX)
        replica_codec_id(c, &manifest->sources[i]);
    replica_codec_end(c);
}

void bundle_wire_answer(struct replica_codec *c, struct bundle_answer *answer)
{
    replica_codec_id(c, &answer->id);
    replica_codec_uint(c, &answer->phase, BUNDLE_READY);
    replica_codec_uint(c, &answer->bytes, UINT64_MAX);
    if (replica_codec_has_value(c, answer->manifest.segments_n > 0))
        code_manifest(c, &answer->manifest);
}
