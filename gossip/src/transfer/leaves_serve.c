/* Serves leaves of the chunks in the store, to the peers that could also get those chunks.
 *
 *   admitted ──the shell takes it──▸ taken ──it has read and hashed the chunk──▸ prepared ──a step──▸ sent
 *
 * A voter also *relays* leaves of an origin that it lacks, for a node that cannot read the origin. It downloads
 * only those leaves and stores nothing. Such an upload is admitted with its answer, for the upload limit. */
#include "transfer/leaves.h"

#include "gossip/access.h"
#include "gossip/rpc.h"
#include "replica/contents_origin.h"
#include "replica/origin.h"
#include "transfer/swarm_hold.h"

#include <assert.h>
#include <stdlib.h>

#define PEER_UPLOADS_MAX 32                       /* twice what a peer of this version asks for */
#define RELAYS_MAX       (LEAVES_UPLOADS_MAX / 2) /* A slow origin leaves places for stored chunks. */

struct leaves_relay {
    struct gossip_leaves_upload upload; /* first, so that it is freed like any upload */
    struct gossip_leaves *leaves;
    struct bucket_download download;
};

static struct replica_piece chunk_of(struct gossip_leaves_range range)
{
    return (struct replica_piece){REPLICA_PIECE_CHUNK, range.first / REPLICA_CHUNK_LEAVES};
}

/* Relays */

static int on_relay_downloaded(struct gossip_bucket *bucket, void *context,
                               const struct bucket_answer *result)
{
    struct leaves_relay *relay = context;
    struct gossip_leaves_upload *upload = &relay->upload;
    struct leaves_answer answer = {.number = upload->number, .outcome = LEAVES_ABSENT};

    (void)bucket;

    /* After a refusal the asker fetches the chunk, and learns the cause from the swarm. */
    if (result->code == 0 && result->size == relay->download.size) {
        answer.outcome = LEAVES_GIVEN;
        answer.bytes = result->data;
        answer.size = result->size;
    }
    REPLICA_ENCODE(&upload->answer, leaves_wire_answer, &answer);
    upload->bytes = answer.size;

    replica_list_remove(&relay->leaves->relayed, &upload->link);
    replica_list_append(&relay->leaves->admitted, &upload->link);
    return 0;
}

static bool may_relay(const struct gossip_leaves *leaves, const struct leaves_question *question)
{
    const struct gossip_swarm *swarm = leaves->swarm;

    return question->wants_relay && replica_contents_origin_is(&question->content) &&
           leaves->relayed.n < RELAYS_MAX && swarm->bucket != NULL &&
           gossip_control_has_seat(swarm->control, &question->volume, &swarm->self) &&
           swarm->bucket_ops->is_readable(swarm->bucket, &question->volume) &&
           !swarm_hold_applies(swarm, &question->volume, leaves->now_ms);
}

/* Errors: NOTFOUND (the volume has no such object on this node), CORRUPT, IO, NOMEM. */
static int start_relay(struct gossip_leaves *leaves, const struct gossip_leaves_upload *upload,
                       const struct replica_id *volume)
{
    const struct gossip_swarm *swarm = leaves->swarm;
    struct replica_origin_object object;

    int rv = swarm->bucket_ops->origin_find(swarm->bucket, volume, &upload->content, &object);
    if (rv != 0)
        return rv;

    struct leaves_relay *relay = malloc(sizeof *relay);
    if (relay == NULL)
        return REPLICA_E_NOMEM;

    *relay = (struct leaves_relay){.upload = *upload, .leaves = leaves};
    relay->download = (struct bucket_download){.volume = *volume,
                                               .offset = upload->range.first * REPLICA_LEAF_SIZE,
                                               .size = leaves_wire_size(&upload->content, upload->range),
                                               .done = on_relay_downloaded,
                                               .context = relay};
    rv = swarm->bucket_ops->origin_read(swarm->bucket, &object, &relay->download);
    if (rv != 0) {
        free(relay);
        return rv;
    }

    replica_list_append(&leaves->relayed, &relay->upload.link);
    return 0;
}

/* Questions */

/* Each voter sees its share of the questions. A single reader keeps to the budget by itself. */
static bool exhausts_budget(struct gossip_leaves *leaves, const struct replica_id *asker,
                            const struct leaves_question *question)
{
    const struct gossip_volume *entry = gossip_control_volume(leaves->swarm->control, &question->volume);
    struct leaves_file *file = leaves_use_file(leaves, &question->volume, &question->content);

    if (entry == NULL || file == NULL)
        return false;

    if (file->asked > 0 && !replica_id_equal(&file->last_asker, asker))
        file->has_several_askers = true;
    file->last_asker = *asker;
    file->asked += question->range.count;

    return file->has_several_askers &&
           file->asked * entry->configuration.voters_n > planner_leaves_budget(file->content.length);
}

/* Names nodes in the asker's zone that have fetched chunks of the content. */
static void name_neighbours(struct gossip_swarm *swarm, const struct replica_id *asker,
                            const struct replica_content_id *content, struct leaves_answer *answer)
{
    const struct gossip_swarm_directory *directory = &swarm->directory;
    const uint64_t zone = directory->zone(directory->context, asker);
    struct replica_id others[SWARM_OTHERS_MAX];
    const size_t n = swarm_ledger_others(swarm, content, asker, others);

    for (size_t i = 0; i < n && answer->others_n < LEAVES_OTHERS_MAX; i++)
        if (directory->zone(directory->context, &others[i]) == zone)
            answer->others[answer->others_n++] = others[i];
}

static bool passes_audit(const struct gossip_swarm *swarm, const struct replica_id *asker,
                         const struct leaves_question *question, bool is_denied)
{
    const struct gossip_access access = {.kind = GOSSIP_ACCESS_DATA,
                                         .volume = &question->volume,
                                         .peer = asker,
                                         .contents = &question->content,
                                         .contents_n = is_denied ? 0 : 1,
                                         .is_denied = is_denied};

    return gossip_access_check(swarm->control, &access) == 0;
}

size_t leaves_serve_count(const struct gossip_leaves *leaves)
{
    return leaves->relayed.n + leaves->admitted.n + leaves->taken.n + leaves->prepared.n;
}

static size_t count_uploads_to(const struct replica_list *uploads, const struct replica_id *asker)
{
    size_t n = 0;

    REPLICA_LIST_EACH (const struct gossip_leaves_upload, upload, uploads, link)
        if (replica_id_equal(&upload->to, asker))
            n++;
    return n;
}

static bool has_place(const struct gossip_leaves *leaves, const struct replica_id *asker)
{
    const size_t n = count_uploads_to(&leaves->relayed, asker) + count_uploads_to(&leaves->taken, asker);

    return n < PEER_UPLOADS_MAX && leaves_serve_count(leaves) < LEAVES_UPLOADS_MAX;
}

/* It may name other nodes in the answer. */
static enum leaves_outcome judge_question(struct gossip_leaves *leaves, const struct gossip_principal *from,
                                          const struct leaves_question *question,
                                          struct leaves_answer *answer, struct gossip_update *update)
{
    struct gossip_swarm *swarm = leaves->swarm;
    const struct gossip_swarm_directory *directory = &swarm->directory;
    const struct replica_id *asker = &from->store;

    if (!directory->may_read(directory->context, &question->volume, from)) {
        (void)passes_audit(swarm, asker, question, true);
        return LEAVES_ABSENT;
    }
    if (!swarm_serve_is_allowed(swarm, from, &question->volume, &question->content, update) ||
        directory->defers(directory->context, &question->volume, asker))
        return LEAVES_ABSENT;

    /* A request for a relay follows an ordinary question, which has been counted and has named the others. */
    const bool is_voter = !directory->caches(directory->context, &question->volume);
    const bool is_first = !question->wants_relay;
    if (is_voter && is_first && question->fits && exhausts_budget(leaves, asker, question))
        return LEAVES_SHARED;
    if (is_voter && is_first)
        name_neighbours(swarm, asker, &question->content, answer);
    if (!replica_contents_has(swarm->contents, &question->content, chunk_of(question->range)) &&
        !may_relay(leaves, question))
        return LEAVES_ABSENT;

    /* The swarm brings a content into each zone only once. */
    if (question->fits && answer->others_n > 0 && swarm_zone_is_far(swarm, asker))
        return LEAVES_SHARED;
    if (!has_place(leaves, asker) || !passes_audit(swarm, asker, question, false))
        return LEAVES_ABSENT;
    return LEAVES_GIVEN;
}

/* Errors: those of start_relay. */
static int admit_upload(struct gossip_leaves *leaves, const struct replica_id *asker,
                        const struct leaves_question *question)
{
    const struct gossip_leaves_upload wanted = {
        .to = *asker, .number = question->number, .content = question->content, .range = question->range};

    if (!replica_contents_has(leaves->swarm->contents, &question->content, chunk_of(question->range)))
        return may_relay(leaves, question) ? start_relay(leaves, &wanted, &question->volume)
                                           : REPLICA_E_NOTFOUND;

    struct gossip_leaves_upload *upload = malloc(sizeof *upload);
    if (upload == NULL)
        return REPLICA_E_NOMEM;

    *upload = wanted;
    replica_list_append(&leaves->admitted, &upload->link);
    return 0;
}

int leaves_serve_receive(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    struct gossip_leaves *leaves = context;
    const struct replica_id *asker = &message->from->store;
    struct leaves_question question = {0};

    if (REPLICA_DECODE(message->payload, message->size, leaves_wire_question, &question) != 0)
        return REPLICA_E_MALFORMED;

    struct leaves_answer answer = {.number = question.number};
    leaves->now_ms = leaves->swarm->rpc->now_ms;
    answer.outcome = judge_question(leaves, message->from, &question, &answer, update);
    if (answer.outcome == LEAVES_GIVEN) {
        const int rv = admit_upload(leaves, asker, &question);
        if (rv == 0 || rv == REPLICA_E_NOMEM)
            return rv;
        answer.outcome = LEAVES_ABSENT;
    }

    GOSSIP_RPC_SEND(update, asker, GOSSIP_MODULE_SWARM, LEAVES_ANSWER, leaves_wire_answer, &answer, false);
    return 0;
}

/* Preparing an answer, on any thread */

static bool extend_proof(struct replica_merkle_proof *proof, struct replica_contents *contents,
                         const struct replica_content_id *content, struct replica_piece piece, uint32_t index)
{
    struct replica_buffer ids = {0};
    const int rv = replica_contents_read_piece(contents, content, piece, &ids);

    if (rv == 0)
        replica_merkle_proof_extend(proof, (const struct replica_hash *)ids.data,
                                    ids.size / REPLICA_HASH_SIZE, index);
    replica_buffer_close(&ids);
    return rv == 0;
}

static bool make_proof(struct replica_contents *contents, const struct replica_content_id *content,
                       uint32_t chunk, const uint8_t *bytes, struct replica_merkle_proof *proof)
{
    const struct replica_piece page = {REPLICA_PIECE_PAGE, chunk / REPLICA_PAGE_CHUNKS};
    const struct replica_piece root = {REPLICA_PIECE_ROOT, 0};

    proof->n = replica_merkle_leaves(bytes, replica_merkle_chunk_size(content->length, chunk), proof->ids);
    if (content->length <= REPLICA_CHUNK_SIZE)
        return true;
    if (!extend_proof(proof, contents, content, page, chunk % REPLICA_PAGE_CHUNKS))
        return false;
    return content->length <= REPLICA_PAGE_SIZE || extend_proof(proof, contents, content, root, page.index);
}

/* Returns false if the chunk does not match the content. That of an origin must have been verified. */
static bool answer_from(struct gossip_leaves_upload *upload, struct replica_contents *contents,
                        const uint8_t *chunk)
{
    const struct replica_content_id *content = &upload->content;
    const uint32_t first = upload->range.first;
    struct leaves_answer answer = {.number = upload->number,
                                   .outcome = LEAVES_GIVEN,
                                   .bytes = chunk + first % REPLICA_CHUNK_LEAVES * REPLICA_LEAF_SIZE,
                                   .size = leaves_wire_size(content, upload->range)};

    if (!replica_contents_origin_is(content) &&
        !(make_proof(contents, content, chunk_of(upload->range).index, chunk, &answer.proof) &&
          replica_merkle_proof_verify(&answer.proof, content, first, answer.bytes, answer.size)))
        return false;

    REPLICA_ENCODE(&upload->answer, leaves_wire_answer, &answer);
    upload->bytes = answer.size;
    return true;
}

void gossip_leaves_serve_prepare(struct gossip_leaves_upload *upload, struct replica_contents *contents,
                                 const uint8_t *unverified)
{
    const struct leaves_answer refusal = {.number = upload->number, .outcome = LEAVES_ABSENT};
    struct replica_buffer chunk = {0};

    /* A relay has its answer already. */
    if (upload->answer.size > 0 || upload->answer.failed)
        return;

    if (unverified != NULL && !replica_contents_origin_is(&upload->content) &&
        answer_from(upload, contents, unverified))
        return;

    /* This read also makes the store set damaged data aside. */
    if (replica_contents_read_piece(contents, &upload->content, chunk_of(upload->range), &chunk) != 0 ||
        !answer_from(upload, contents, chunk.data))
        REPLICA_ENCODE(&upload->answer, leaves_wire_answer, &refusal);
    replica_buffer_close(&chunk);
}

/* Uploads */

struct gossip_leaves_upload *gossip_leaves_serve_take(struct gossip_leaves *leaves)
{
    struct replica_link *link = replica_list_pop(&leaves->admitted);

    if (link != NULL)
        replica_list_append(&leaves->taken, link);
    return REPLICA_ITEM(link, struct gossip_leaves_upload, link);
}

void gossip_leaves_serve_end(struct gossip_leaves *leaves, struct gossip_leaves_upload *upload)
{
    replica_list_remove(&leaves->taken, &upload->link);
    replica_list_append(&leaves->prepared, &upload->link);
    leaves_wake(leaves);
}

static void free_uploads(struct replica_list *uploads)
{
    REPLICA_LIST_EACH (struct gossip_leaves_upload, upload, uploads, link) {
        replica_list_remove(uploads, &upload->link);
        replica_buffer_close(&upload->answer);
        free(upload);
    }
}

void leaves_serve_tick(struct gossip_leaves *leaves, struct gossip_update *update)
{
    REPLICA_LIST_EACH (const struct gossip_leaves_upload, upload, &leaves->prepared, link) {
        if (upload->answer.size == 0 || upload->answer.failed) /* The shell had no memory. */
            continue;
        gossip_update_send(update, &upload->to, GOSSIP_MODULE_SWARM, LEAVES_ANSWER, &upload->answer, false);
        leaves->swarm->sent_bytes += upload->bytes;
    }
    free_uploads(&leaves->prepared);
}

void leaves_serve_close(struct gossip_leaves *leaves)
{
    free_uploads(&leaves->relayed);
    free_uploads(&leaves->admitted);
    free_uploads(&leaves->taken);
    free_uploads(&leaves->prepared);
}
