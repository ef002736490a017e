/* The methods with which a node adds objects and locations to a volume's bucket.
 *
 * Voters keep no record of the ids that they issue. An id is a hash of the writer, the object's sizes, the time and a
 * nonce, so only that writer can register it, and only with one value. */
#include "bucket/write/bucket_register.h"

#include "bucket/bucket_data_key.h"
#include "bucket/owner/bucket_owner.h"
#include "bucket/write/bucket_confirm.h"
#include "gossip/access.h"
#include "gossip/answer.h"
#include "gossip/scope.h"
#include "replica/merkle.h"
#include "replica/mutant.h"
#include "volume/quorum/quorum.h"
#include "volume/quorum/writer/quorum_bucket.h"

#include <stdlib.h>

static struct replica_id derive_id(const struct replica_id *nonce, const struct replica_id *writer,
                                   uint64_t size, uint64_t index_size, uint64_t wall_ms)
{
    struct {
        struct replica_id nonce, writer;
        uint8_t size[8], index_size[8], wall_ms[8];
    } input = {.nonce = *nonce, .writer = *writer};
    struct replica_hash hash;
    struct replica_id random;
    _Static_assert(sizeof input == 2 * REPLICA_ID_SIZE + 24, "the input has no padding");
    replica_u64_encode(size, input.size);
    replica_u64_encode(index_size, input.index_size);
    replica_u64_encode(wall_ms, input.wall_ms);
    replica_merkle_hash_bytes(&input, sizeof input, &hash);
    memcpy(random.bytes, hash.bytes, sizeof random.bytes);
    return replica_catalog_object_id(&random, wall_ms);
}

struct bucket_ticket bucket_register_issue(struct gossip_bucket *bucket, const struct replica_id *writer,
                                           uint64_t size, uint64_t index_size)
{
    struct bucket_ticket ticket;
    gossip_random_id(&bucket->random, &ticket.nonce);
    uint64_t wall_ms = bucket->time.wall_ms;
    if (REPLICA_MUTANT(BUCKET_REUSE_NAMES)) { /* Equal sizes get the same name for four seconds. */
        ticket.nonce = *writer;
        wall_ms -= wall_ms % 4000;
    }
    ticket.object = derive_id(&ticket.nonce, writer, size, index_size, wall_ms);
    return ticket;
}

/* True if the caller has been answered. */
static bool refuses(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                    const struct bucket_caller *caller)
{
    const char *reason;
    const int code = quorum_bucket_refusal(bucket_entry(bucket, volume), &reason);
    if (code != 0)
        bucket_remote_fail(bucket, caller, code, reason);
    return code != 0;
}

static struct gossip_bucket_order *new_order(const struct gossip_bucket *bucket,
                                             const struct registration *registration,
                                             enum gossip_bucket_operation operation)
{
    char key[REPLICA_CATALOG_KEY_SIZE];
    replica_catalog_object_key(&registration->object.id, key);
    return bucket_call_new_order(operation, bucket_entry(bucket, registration->volume), key);
}

/* Goes on with `next` once the volume is known to own its prefix. If two clusters have claimed it at once, the winner's
 * collector deletes the loser's objects. */
static int check_owner(struct gossip_bucket *bucket, struct registration *registration, bucket_done_fn *next)
{
    if (bucket_owner_is_confirmed(registration->volume))
        return next(bucket, registration, &(struct bucket_answer){.reason = ""});
    return bucket_owner_check(bucket, registration->volume, next, registration);
}

/* True if the call has failed, and so has the registration. */
static bool has_failed(struct gossip_bucket *bucket, struct registration *registration,
                       const struct bucket_answer *answer)
{
    if (answer->code != 0)
        bucket_register_batch_fail(bucket, registration, answer->code, answer->reason);
    return answer->code != 0;
}

static void issue(struct gossip_bucket *bucket, struct registration *registration)
{
    struct replica_object *object = &registration->object;
    registration->ticket =
        bucket_register_issue(bucket, &registration->caller.store, object->size, object->index_size);
    object->id = registration->ticket.object;
}

/* WRITE_URL */

static int on_presigned(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct registration *registration = context;
    const struct gossip_bucket_url url = gossip_bucket_url_of(answer->data, answer->size);
    const struct bucket_grant grant = {registration->ticket, url.text, url.size, url.valid_ms};
    if (has_failed(bucket, registration, answer))
        return 0;
    BUCKET_ANSWER(bucket, &registration->caller, bucket_wire_grant, &grant);
    bucket_register_batch_remove(bucket, registration);
    return 0;
}

static int presign(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct registration *registration = context;
    struct gossip_bucket_order *order;
    if (has_failed(bucket, registration, answer))
        return 0;
    issue(bucket, registration);
    order = new_order(bucket, registration, GOSSIP_BUCKET_PRESIGN_PUT);
    if (order != NULL) {
        order->size = registration->object.size;
        order->has_digest = true;
        memcpy(order->digest, registration->digest, sizeof order->digest);
        if (REPLICA_MUTANT(BUCKET_URL_FOR_ANY_BODY))
            order->has_digest = false;
        order->valid_ms = bucket->options.url_ms;
    }
    return bucket_call_shell(bucket, order, on_presigned, registration);
}

int bucket_register_write_url(struct gossip_bucket *bucket, struct bucket_volume *volume,
                              const struct bucket_caller *caller, const struct gossip_principal *from,
                              struct replica_pack_reader *payload)
{
    struct bucket_write_url request = {.encrypts = false};
    struct registration *registration;
    (void)from;
    if (REPLICA_READ(payload, bucket_wire_write_url, &request) != 0)
        return REPLICA_E_MALFORMED;
    registration =
        refuses(bucket, volume, caller) ? NULL : bucket_register_batch_add(bucket, volume, caller, 0);
    if (registration == NULL)
        return 0;
    registration->object = request.object;
    memcpy(registration->digest, request.digest, sizeof request.digest);
    return check_owner(bucket, registration, presign);
}

/* REGISTER */

/* After a refusal, the writer uploads the data instead. */
static int on_confirmed(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct registration *registration = context;
    if (answer->code == 0 || (answer->code == REPLICA_E_IO && REPLICA_MUTANT(BUCKET_INHERIT_UNCONFIRMED)))
        bucket_register_batch_set_ready(bucket, registration);
    else
        bucket_register_batch_fail(bucket, registration, REPLICA_E_STALE, answer->reason);
    return 0;
}

/* Checks that the bucket still has the objects on which the locations rely, apart from a new one. */
static int confirm_inherited(struct gossip_bucket *bucket, struct registration *registration)
{
    const bool is_new = !replica_id_is_zero(&registration->object.id);
    struct replica_id objects[BUCKET_REGISTER_INHERITED_MAX];
    size_t n = 0;
    _Static_assert(BUCKET_REGISTER_INHERITED_MAX <= BUCKET_CONFIRM_OBJECTS_MAX, "one check is enough");
    for (size_t i = 0; i < registration->locations_n; i++)
        for (uint32_t part = 0; part + is_new < replica_catalog_parts(&registration->locations[i]); part++) {
            if (n == BUCKET_REGISTER_INHERITED_MAX) {
                bucket_register_batch_fail(bucket, registration, REPLICA_E_INVALID,
                                           "the locations have too many parts");
                return 0;
            }
            objects[n++] = replica_catalog_part(&registration->locations[i], part).object;
        }
    if (is_new && n == 0)
        return on_confirmed(bucket, registration, &(struct bucket_answer){.reason = ""});
    return bucket_confirm_check(bucket, registration->volume, objects, n, on_confirmed, registration);
}

static int on_head(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct registration *registration = context;
    const uint64_t size = GOSSIP_ANSWER(uint64_t, answer->data, answer->size);
    if (has_failed(bucket, registration, answer))
        return 0;
    if (size != registration->object.size && !REPLICA_MUTANT(BUCKET_REGISTER_ANY_SIZE)) {
        bucket_register_batch_fail(bucket, registration, REPLICA_E_MISMATCH,
                                   "an uploaded object has the wrong size in the bucket");
        return 0;
    }
    return confirm_inherited(bucket, registration);
}

static int check_size(struct gossip_bucket *bucket, struct registration *registration)
{
    return bucket_call_shell(bucket, new_order(bucket, registration, GOSSIP_BUCKET_HEAD), on_head,
                             registration);
}

static bool is_from_seat(const struct gossip_bucket *bucket, const struct bucket_volume *volume,
                         const struct gossip_principal *from)
{
    return gossip_control_from_seat(bucket->control, &volume->id, from) ||
           REPLICA_MUTANT(BUCKET_VERIFY_ANY_WRITER);
}

/* The head ends where the first extent with bytes begins. */
static uint64_t find_head_size(const struct bucket_register *request, const struct replica_extent *extents,
                               size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (!extents[i].is_hole)
            return extents[i].offset;
    return request->index_size;
}

/* The index is that of the object, so it yields the sizes and the offsets. */
static int read_new(const struct bucket_register *request, const struct replica_id *writer,
                    struct replica_object *ret_object, struct replica_extent **ret_extents, size_t *ret_n)
{
    struct replica_id expected;
    const int rv = replica_extent_index_read(request->index, request->index_size, ret_extents, ret_n);
    if (rv != 0)
        return rv == REPLICA_E_NOMEM ? rv : REPLICA_E_MALFORMED;
    const uint64_t index_size = find_head_size(request, *ret_extents, *ret_n);
    *ret_object = (struct replica_object){request->ticket.object, index_size, index_size};
    for (size_t i = 0; i < *ret_n; i++)
        ret_object->size += replica_extent_size(&(*ret_extents)[i]);
    expected = derive_id(&request->ticket.nonce, writer, ret_object->size, index_size,
                         replica_catalog_object_ms(&ret_object->id));
    if (*ret_n > BUCKET_REGISTER_LOCATIONS_MAX)
        return REPLICA_E_MALFORMED;
    return replica_id_equal(&expected, &ret_object->id) || REPLICA_MUTANT(BUCKET_REGISTER_ANY_ID)
               ? 0
               : REPLICA_E_MALFORMED;
}

static int receive_new(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       const struct bucket_caller *caller, const struct gossip_principal *from,
                       const struct bucket_register *request)
{
    const struct replica_id claimant =
        is_from_seat(bucket, volume, from) && !request->is_claim ? (struct replica_id){{0}} : from->store;
    struct registration *registration = NULL;
    struct replica_extent *extents = NULL;
    struct replica_object object;
    size_t n;
    int rv = read_new(request, &from->store, &object, &extents, &n);
    if (rv == 0)
        registration = bucket_register_batch_add(bucket, volume, caller, n);
    if (registration != NULL) {
        registration->object = object;
        for (size_t i = 0; i < n; i++)
            registration->locations[i] =
                (struct replica_location){.extent = extents[i], .object = object.id, .claimant = claimant};
        rv = check_size(bucket, registration);
    }
    free(extents);
    return rv;
}

/* A seat passes on the claimants of the locations that it inherits from. Any other node makes its own claims. */
static struct registration *add_with_locations(struct gossip_bucket *bucket, struct bucket_volume *volume,
                                               const struct bucket_caller *caller,
                                               const struct gossip_principal *from,
                                               struct bucket_locations locations)
{
    const bool is_trusted = is_from_seat(bucket, volume, from);
    struct registration *registration = bucket_register_batch_add(bucket, volume, caller, locations.n);
    for (size_t i = 0; registration != NULL && i < locations.n; i++) {
        registration->locations[i] = locations.items[i];
        if (!is_trusted)
            registration->locations[i].claimant = from->store;
    }
    return registration;
}

int bucket_register_receive(struct gossip_bucket *bucket, struct bucket_volume *volume,
                            const struct bucket_caller *caller, const struct gossip_principal *from,
                            struct replica_pack_reader *payload)
{
    struct replica_location inherited[BUCKET_REGISTER_INHERITED_MAX];
    struct bucket_register request = {.inherited.items = inherited};
    struct registration *registration;
    if (REPLICA_READ(payload, bucket_wire_register, &request) != 0)
        return REPLICA_E_MALFORMED;
    if (refuses(bucket, volume, caller))
        return 0;
    if (request.kind == BUCKET_REGISTER_NEW)
        return receive_new(bucket, volume, caller, from, &request);
    registration = add_with_locations(bucket, volume, caller, from, request.inherited);
    return registration == NULL ? 0 : confirm_inherited(bucket, registration);
}

/* COPY */

bool bucket_register_can_copy(const struct gossip_volume *origin, const struct gossip_volume *target)
{
    return !gossip_bucket_encryption_is_on(&origin->bucket.encryption) &&
           !gossip_bucket_encryption_is_on(&target->bucket.encryption);
}

static int on_copied(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    if (has_failed(bucket, context, answer))
        return 0;
    bucket_register_batch_note_copy(context);
    return check_size(bucket, context);
}

static int order_copy(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct registration *registration = context;
    const struct gossip_volume *origin = gossip_control_volume(bucket->control, &registration->origin);
    const struct bucket_answer gone = {.code = REPLICA_E_DELETED, .reason = "the source volume was deleted"};
    struct gossip_bucket_order *order;
    if (has_failed(bucket, registration, origin == NULL ? &gone : answer) || origin == NULL)
        return 0;
    const bool is_repeated = bucket_register_batch_recall_copy(registration);
    if (!is_repeated)
        issue(bucket, registration);
    for (size_t i = 0; i < registration->locations_n; i++)
        registration->locations[i].object = registration->object.id;
    if (is_repeated)
        return check_size(bucket, registration);
    order = new_order(bucket, registration, GOSSIP_BUCKET_COPY);
    if (order != NULL) {
        memcpy(order->other_bucket, origin->bucket.address, sizeof order->other_bucket);
        replica_catalog_object_key(&registration->origin_object, order->other_key);
    }
    return bucket_call_shell(bucket, order, on_copied, registration);
}

int bucket_register_copy(struct gossip_bucket *bucket, struct bucket_volume *volume,
                         const struct bucket_caller *caller, const struct gossip_principal *from,
                         struct replica_pack_reader *payload)
{
    struct replica_location locations[BUCKET_REGISTER_LOCATIONS_MAX];
    struct bucket_copy request = {.locations.items = locations};
    const struct gossip_volume *origin;
    struct registration *registration;
    if (REPLICA_READ(payload, bucket_wire_copy, &request) != 0)
        return REPLICA_E_MALFORMED;
    origin = gossip_control_volume(bucket->control, &request.origin);
    if (origin == NULL || origin->bucket.address[0] == '\0' || !gossip_scope_allows(from, origin, false) ||
        !gossip_scope_allows(bucket->principal, origin, false) ||
        gossip_access_check_copy(bucket->control, &request.origin, &from->store, &volume->id) != 0) {
        bucket_remote_fail(
            bucket, caller, REPLICA_E_DENIED,
            "the source volume has no bucket, or this node or the storage node may not read it");
        return 0;
    }
    if (!bucket_register_can_copy(origin, bucket_entry(bucket, volume))) {
        bucket_remote_fail(bucket, caller, REPLICA_E_REFUSED,
                           "the server cannot copy from or to an encrypted bucket");
        return 0;
    }
    registration = refuses(bucket, volume, caller)
                       ? NULL
                       : add_with_locations(bucket, volume, caller, from, request.locations);
    if (registration == NULL)
        return 0;
    registration->origin = request.origin;
    registration->origin_object = request.object.id;
    registration->object = request.object;
    return check_owner(bucket, registration, order_copy);
}
