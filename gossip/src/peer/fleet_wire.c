/* The messages of gossip/fleet.h. */
#include "gossip/fleet.h"

_Static_assert(sizeof(struct fleet_report) + (size_t)FLEET_PINS_MAX * REPLICA_PATH_MAX <
                   GOSSIP_MESSAGE_SIZE_MAX,
               "a report fits into a message");

void fleet_wire_code_ask(struct replica_codec *c, struct fleet_question *question)
{
    replica_codec_begin(c);
    replica_codec_id(c, &question->id);
    replica_codec_id(c, &question->volume);
    replica_codec_bool(c, &question->measures);
    if (replica_codec_has_more(c, question->pool_pins != 0)) {
        replica_codec_uint(c, &question->pool_pins, UINT32_MAX);
        replica_codec_uint(c, &question->pool_index, UINT64_MAX);
    }
    replica_codec_end(c);
}

void fleet_wire_code_measure(struct replica_codec *c, struct fleet_question *question)
{
    struct fleet_sample *sample = &question->version.sample;

    replica_codec_begin(c);
    fleet_wire_code_ask(c, question);
    replica_codec_require(c, question->measures && !replica_id_is_zero(&question->volume));

    replica_codec_id(c, &question->version.id);
    replica_codec_vector(c, &question->version.commits);
    REPLICA_CODEC_EACH_OF (c, i, &sample->n, FLEET_SAMPLE_MAX, 2) {
        replica_codec_content_id(c, &sample->items[i].content);
        replica_codec_uint(c, &sample->items[i].weight, FLEET_SAMPLE_WEIGHT_MAX);
    }
    replica_codec_end(c);
}

static void code_pin(struct replica_codec *c, struct fleet_pin *pin)
{
    replica_codec_begin(c);
    replica_codec_id(c, &pin->volume);
    replica_codec_str(c, &pin->path.text, &pin->path.size, REPLICA_PATH_MAX);
    replica_codec_require(c, replica_path_is_canonical(pin->path.text, pin->path.size));
    replica_codec_end(c);
}

static void code_mount(struct replica_codec *c, struct fleet_mount *mount)
{
    replica_codec_begin(c);
    replica_codec_id(c, &mount->volume);
    replica_codec_text(c, mount->path, sizeof mount->path);
    replica_codec_text(c, mount->at, sizeof mount->at);
    replica_codec_id(c, &mount->release);
    replica_codec_id(c, &mount->commit);
    replica_codec_uint(c, &mount->behind, UINT64_MAX);
    replica_codec_bool(c, &mount->is_current);
    replica_codec_text(c, mount->follow_state, sizeof mount->follow_state);
    replica_codec_end(c);
}

static void code_problem(struct replica_codec *c, struct fleet_problem *problem)
{
    replica_codec_begin(c);
    replica_codec_text(c, problem->code, sizeof problem->code);
    replica_codec_bool(c, &problem->is_error);
    replica_codec_text(c, problem->text, sizeof problem->text);
    replica_codec_text(c, problem->remedy, sizeof problem->remedy);
    replica_codec_end(c);
}

static void code_pool(struct replica_codec *c, struct gossip_pool_progress *progress)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &progress->state, GOSSIP_POOL_STATES - 1);
    replica_codec_uint(c, &progress->bytes, UINT64_MAX);
    replica_codec_uint(c, &progress->present, progress->bytes);
    replica_codec_text(c, progress->problem, sizeof progress->problem);
    replica_codec_end(c);
}

void fleet_wire_code_report(struct replica_codec *c, struct fleet_report *report)
{
    replica_codec_begin(c);
    replica_codec_id(c, &report->id);
    replica_codec_bool(c, &report->is_refusal);
    replica_codec_uint(c, &report->cached_weight, UINT64_MAX);

    REPLICA_CODEC_EACH (c, i, &report->pins_n, FLEET_PINS_MAX)
        code_pin(c, &report->pins[i]);
    REPLICA_CODEC_EACH (c, i, &report->mounts_n, FLEET_MOUNTS_MAX)
        code_mount(c, &report->mounts[i]);
    replica_codec_bool(c, &report->has_more);

    replica_codec_uint(c, &report->read_bytes, UINT64_MAX);
    replica_codec_uint(c, &report->bucket_bytes, UINT64_MAX);
    REPLICA_CODEC_EACH (c, i, &report->problems_n, FLEET_PROBLEMS_MAX)
        code_problem(c, &report->problems[i]);

    if (replica_codec_has_more(c, report->has_pool)) {
        code_pool(c, &report->pool);
        if (replica_codec_is_decoding(c))
            report->has_pool = true;
    }
    replica_codec_end(c);
}
