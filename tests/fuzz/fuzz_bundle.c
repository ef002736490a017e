/* The messages of bundles survive a round trip, and stripping leaves a valid op list without trees. */
#include "replica/lean.h"
#include "volume/replication/bundle.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static int find_tree(void *context, const struct replica_op *op)
{
    (void)context;
    return replica_lean_omits(&(struct replica_target_name){op->target, op->path, op->object});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static struct replica_content_id segments[2][BUNDLE_SEGMENTS_MAX];
    struct bundle_answer answer = {.manifest.segments = segments[0]},
                         again = {.manifest.segments = segments[1]};
    struct bundle_question question = {0};
    struct replica_buffer written = {0};
    if (REPLICA_DECODE(data, n, bundle_wire_question, &question) == 0)
        assert(question.subject.kind <= BUNDLE_TREE);
    if (replica_lean_strip_ops(data, n, &written))
        assert(replica_ops_each(written.data, written.size, find_tree, NULL) == 0);
    replica_buffer_clear(&written);
    if (REPLICA_DECODE(data, n, bundle_wire_answer, &answer) == 0) {
        REPLICA_ENCODE(&written, bundle_wire_answer, &answer);
        assert(REPLICA_DECODE(written.data, written.size, bundle_wire_answer, &again) == 0);
        assert(again.manifest.segments_n == answer.manifest.segments_n);
        assert(memcmp(segments[0], segments[1], answer.manifest.segments_n * sizeof segments[0][0]) == 0);
    }
    replica_buffer_close(&written);
    return 0;
}
