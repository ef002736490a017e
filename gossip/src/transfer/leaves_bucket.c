/* A job is one read. It ends when its own download and those of its lists have ended.
 *
 * Invariant: a list in the table is being downloaded or has arrived. A list that has failed, is wrong or
 * is overdue is withdrawn, so the next read downloads it again. A list is freed only while no job uses it. */
#include "transfer/leaves_bucket.h"

#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/object_head.h"
#include "transfer/leaves.h"
#include "transfer/leaves_wire.h"
#include "transfer/swarm_import_job.h"

#include <assert.h>
#include <stdlib.h>

/* The ids of 56 GiB of data. Beyond that, the list that was unused for the longest time is displaced. */
#define LISTS_BYTES_MAX ((size_t)32 << 20)
#define LIST_KEPT_MS    120000 /* A loader returns to each of thousands of shards within this time. */
/* It covers an aligned head of the largest object. A longer one counts as having no leaf ids. */
#define UNKNOWN_HEAD_MAX (2 * REPLICA_LEAF_SIZE)

enum list_kind { LIST_ROOT, LIST_PAGE, LIST_HEAD, LIST_KINDS_N };

/* A head belongs to an object, and the other lists to a content. The unused fields are zeros. */
struct list_key {
    struct replica_id volume, object;
    struct replica_content_id content;
    uint32_t kind, page;
};
_Static_assert(sizeof(struct list_key) == 80, "a key has no padding, so it can be compared as bytes");

struct list {
    struct replica_slot slot;
    struct replica_link by_use;
    struct leaves_bucket *bucket;
    struct list_key key;
    bool is_in_table;
    unsigned users; /* jobs */
    uint64_t used_ms;

    struct bucket_download download;
    uint64_t began_ms;
    int code;       /* AGAIN: it is being downloaded. */
    bool is_proven; /* ROOT and PAGE: the ids lead to the content id. */
    union {
        struct replica_hash *ids;          /* ROOT and PAGE */
        struct replica_head_chunk *chunks; /* HEAD */
    };
    size_t n;
    size_t bytes; /* its part of bucket->lists_bytes */
};

struct job {
    struct replica_link link;
    struct leaves_bucket *bucket;
    struct leaves_bucket_read *read;
    uint32_t chunk;
    struct replica_extent extent;     /* of that chunk alone */
    struct list *lists[LIST_KINDS_N]; /* A content of one page has no ROOT. */
    struct bucket_download download;
    int code; /* AGAIN: the leaves are being downloaded. */
};

struct leaves_bucket {
    struct gossip_swarm *swarm;
    struct replica_list jobs;
    struct replica_table lists;
    struct replica_list lists_by_use; /* all lists, also those that have left the table */
    size_t lists_bytes;
};

/* The table of lists */

static uint64_t hash_key(const struct list_key *key)
{
    return replica_table_hash(0 /* Keys consist of cryptographic hashes. */, key, sizeof *key);
}

static struct list *find_list(const struct leaves_bucket *bucket, const struct list_key *key)
{
    REPLICA_TABLE_MATCHES (struct list, list, &bucket->lists, slot, hash_key(key))
        if (memcmp(&list->key, key, sizeof *key) == 0)
            return list;
    return NULL;
}

static void withdraw_list(struct list *list)
{
    if (list->is_in_table)
        replica_table_remove(&list->bucket->lists, &list->slot);
    list->is_in_table = false;
}

static void free_list(struct list *list)
{
    struct leaves_bucket *bucket = list->bucket;

    assert(list->users == 0);
    assert(bucket->lists_bytes >= list->bytes);

    withdraw_list(list);
    replica_list_remove(&bucket->lists_by_use, &list->by_use);
    bucket->lists_bytes -= list->bytes;
    free(list->ids);
    free(list);
}

void leaves_bucket_expire(struct leaves_bucket *bucket, uint64_t now_ms)
{
    if (bucket == NULL)
        return;

    REPLICA_LIST_EACH (struct list, list, &bucket->lists_by_use, by_use) {
        if (bucket->lists_bytes <= LISTS_BYTES_MAX && now_ms < list->used_ms + LIST_KEPT_MS)
            break;
        if (list->users == 0 && list->code != REPLICA_E_AGAIN)
            free_list(list);
    }
}

/* Proving */

/* Each list is hashed once, because a full one costs twice as much as a leaf. */
static bool prove_list(struct list *list, const struct replica_hash *id)
{
    if (!list->is_proven)
        list->is_proven =
            replica_merkle_verify_page(id, list->ids, list->n) || REPLICA_MUTANT(LEAVES_TRUST_CHUNK_IDS);
    if (!list->is_proven)
        withdraw_list(list);
    return list->is_proven;
}

/* NULL: the bucket has sent wrong ids. */
static const struct replica_hash *prove_chunk_id(const struct job *job)
{
    struct list *root = job->lists[LIST_ROOT], *page = job->lists[LIST_PAGE];
    const struct replica_hash *id = (const struct replica_hash *)job->read->content.root;

    /* The sizes of the lists follow from the content's length, and not from anything that the bucket says. */
    if (root != NULL) {
        assert(job->chunk / REPLICA_PAGE_CHUNKS < root->n);
        if (!prove_list(root, id))
            return NULL;
        id = &root->ids[job->chunk / REPLICA_PAGE_CHUNKS];
    }

    assert(job->chunk % REPLICA_PAGE_CHUNKS < page->n);
    return prove_list(page, id) ? &page->ids[job->chunk % REPLICA_PAGE_CHUNKS] : NULL;
}

static int prove_leaves(const struct job *job)
{
    const struct leaves_bucket_read *read = job->read;
    struct list *head = job->lists[LIST_HEAD];
    const struct replica_leaf_ids *leaves;
    struct replica_hash found[REPLICA_CHUNK_LEAVES];

    const struct replica_hash *chunk_id = prove_chunk_id(job);
    if (chunk_id == NULL)
        return REPLICA_E_MISMATCH;

    const int rv = replica_object_head_prove(head->chunks, head->n, &job->extent, chunk_id, &leaves);
    if (rv == REPLICA_E_MISMATCH)
        withdraw_list(head);
    if (rv != 0)
        return rv;

    const size_t n = replica_merkle_leaves(read->bytes, job->download.size, found);
    assert(n == read->range.count);
    if (memcmp(found, leaves->ids + read->range.first % REPLICA_CHUNK_LEAVES, n * sizeof *found) != 0 &&
        !REPLICA_MUTANT(LEAVES_TRUST_BUCKET))
        return REPLICA_E_MISMATCH;
    return 0;
}

/* Ending jobs */

static void free_job(struct job *job)
{
    for (size_t kind = 0; kind < LIST_KINDS_N; kind++)
        if (job->lists[kind] != NULL)
            job->lists[kind]->users--;

    replica_list_remove(&job->bucket->jobs, &job->link);
    free(job);
}

/* AGAIN while any download is under way, and then the error of one that has failed. */
static int combine_codes(const struct job *job)
{
    int code = job->code;

    for (size_t kind = 0; kind < LIST_KINDS_N; kind++) {
        const struct list *list = job->lists[kind];
        if (list != NULL && (list->code == REPLICA_E_AGAIN || code == 0))
            code = list->code;
    }
    return code;
}

static void end_if_complete(struct job *job)
{
    struct gossip_swarm *swarm = job->bucket->swarm;
    struct leaves_bucket_read *read = job->read;

    int code = combine_codes(job);
    if (code == REPLICA_E_AGAIN)
        return;
    if (code == 0)
        code = prove_leaves(job);

    /* The object was probably repacked, and the catalog may have the new location already. */
    if (code == REPLICA_E_NOTFOUND)
        swarm->bucket_ops->locate_forget(&swarm->imports->locator, &read->content);

    /* The swarm fetches the chunk next. It needs no leaf ids for that, so it would not notice their damage. */
    if (code == REPLICA_E_MISMATCH)
        (void)swarm_import_check(swarm,
                                 swarm->bucket_ops->read_report(swarm->imports->reader, &read->volume,
                                                                &job->download.object, &read->content, code));

    free_job(job);
    read->done(read, code);
}

/* Downloads */

static int check_answer(const struct bucket_download *download, const struct bucket_answer *answer)
{
    /* A voter that signs URLs may answer with any code, but AGAIN has its own meaning here. */
    if (answer->code == REPLICA_E_AGAIN)
        return REPLICA_E_UNAVAILABLE;
    if (answer->code != 0)
        return answer->code;
    return answer->size == download->size ? 0 : REPLICA_E_MISMATCH;
}

static int on_leaves(struct gossip_bucket *module, void *context, const struct bucket_answer *answer)
{
    struct job *job = context;

    assert(job->code == REPLICA_E_AGAIN);
    (void)module;

    job->code = check_answer(&job->download, answer);
    if (job->code == 0)
        memcpy(job->read->bytes, answer->data, answer->size);
    end_if_complete(job);
    return 0;
}

static int decode_list(struct list *list, const uint8_t *data, size_t size)
{
    if (list->key.kind == LIST_HEAD) {
        const int rv = replica_object_head_read(data, size, &list->chunks, &list->n);

        /* A head that was cut short here is not damaged, and neither is one of a later release. */
        if (rv == REPLICA_E_MALFORMED && size != UNKNOWN_HEAD_MAX)
            return REPLICA_E_MISMATCH;
        return rv == REPLICA_E_MALFORMED || rv == REPLICA_E_VERSION ? REPLICA_E_ABSENT : rv;
    }

    list->ids = malloc(size);
    if (list->ids == NULL)
        return REPLICA_E_NOMEM;

    memcpy(list->ids, data, size);
    list->n = size / sizeof *list->ids;
    return 0;
}

static int on_list(struct gossip_bucket *module, void *context, const struct bucket_answer *answer)
{
    struct list *list = context;
    struct leaves_bucket *bucket = list->bucket;

    assert(list->code == REPLICA_E_AGAIN);
    (void)module;

    list->code = check_answer(&list->download, answer);
    if (list->code == 0)
        list->code = decode_list(list, answer->data, answer->size);
    if (list->code != 0)
        withdraw_list(list);

    const size_t item_size = list->key.kind == LIST_HEAD ? sizeof *list->chunks : sizeof *list->ids;
    list->bytes = sizeof *list + list->n * item_size;
    bucket->lists_bytes += list->bytes;

    REPLICA_LIST_EACH (struct job, job, &bucket->jobs, link)
        if (job->lists[list->key.kind] == list)
            end_if_complete(job);
    return 0;
}

/* Starting jobs */

static void attach_list(struct job *job, struct list *list)
{
    struct leaves_bucket *bucket = job->bucket;

    job->lists[list->key.kind] = list;
    list->users++;
    list->used_ms = bucket->swarm->now_ms;
    replica_list_remove(&bucket->lists_by_use, &list->by_use);
    replica_list_append(&bucket->lists_by_use, &list->by_use);
}

/* False: the list has to be downloaded. */
static bool use_known_list(struct job *job, const struct list_key *key)
{
    struct list *list = find_list(job->bucket, key);

    if (list == NULL)
        return false;

    /* The read that began this download has given up. If its connection is stalled, so would every read. */
    if (list->code == REPLICA_E_AGAIN && job->bucket->swarm->now_ms >= list->began_ms + LEAVES_WAIT_MS) {
        withdraw_list(list);
        return false;
    }

    attach_list(job, list);
    return true;
}

static int download_list(struct job *job, const struct list_key *key, const struct replica_id *object,
                         uint64_t offset, uint64_t size)
{
    struct leaves_bucket *bucket = job->bucket;
    const struct gossip_swarm *swarm = bucket->swarm;

    struct list *list = malloc(sizeof *list);
    if (list == NULL)
        return REPLICA_E_NOMEM;

    *list = (struct list){.bucket = bucket,
                          .key = *key,
                          .download = {.volume = key->volume,
                                       .object = *object,
                                       .offset = offset,
                                       .size = size,
                                       .done = on_list,
                                       .context = list},
                          .began_ms = swarm->now_ms,
                          .code = REPLICA_E_AGAIN};
    int rv = replica_table_add(&bucket->lists, &list->slot, hash_key(key));
    list->is_in_table = rv == 0;
    if (rv == 0)
        rv = swarm->bucket_ops->read_start(swarm->imports->reader, &list->download);
    if (rv != 0) {
        free_list(list);
        return rv;
    }

    attach_list(job, list);
    return 0;
}

/* Finds an object that has the piece. *ret_piece is the part of its location that is only that piece. */
static int locate_piece(const struct job *job, struct replica_piece piece,
                        struct replica_location *ret_location, struct replica_extent *ret_piece)
{
    const struct gossip_swarm *swarm = job->bucket->swarm;
    const struct leaves_bucket_read *read = job->read;
    const uint32_t slot = replica_extent_slot(read->content.length, piece);

    const int rv = swarm->bucket_ops->locate(swarm->bucket, &swarm->imports->locator, &read->volume,
                                             &read->content, slot, NULL /* avoided */, ret_location);
    if (rv == 0)
        *ret_piece = replica_extent_part(&ret_location->extent, slot, 1);
    return rv;
}

static int use_ids(struct job *job, enum list_kind kind, struct replica_piece piece)
{
    const struct list_key key = {
        .volume = job->read->volume, .content = job->read->content, .kind = kind, .page = piece.index};
    struct replica_location location;
    struct replica_extent ids;

    if (use_known_list(job, &key))
        return 0;

    const int rv = locate_piece(job, piece, &location, &ids);
    if (rv != 0)
        return rv;
    return download_list(job, &key, &location.object, ids.offset, replica_extent_size(&ids));
}

static int use_head(struct job *job, const struct replica_location *location)
{
    const struct gossip_swarm *swarm = job->bucket->swarm;
    const struct list_key key = {.volume = job->read->volume, .object = location->object, .kind = LIST_HEAD};
    struct replica_object object;

    if (use_known_list(job, &key))
        return 0;

    /* A new cache may have only the locations of a file. The head ends before any of them begins. */
    const int rv = swarm->bucket_ops->find_object(swarm->bucket, &key.volume, &key.object, &object);
    if (rv == REPLICA_E_NOTFOUND)
        object.index_size = replica_min(location->extent.offset, UNKNOWN_HEAD_MAX);
    else if (rv != 0)
        return rv;

    /* The size tells most objects without leaf ids apart, which saves their readers a round trip. */
    if (object.index_size <= sizeof(struct replica_leaf_ids))
        return REPLICA_E_ABSENT;
    return download_list(job, &key, &key.object, 0 /* offset */, object.index_size);
}

static int start_downloads(struct job *job)
{
    const struct gossip_swarm *swarm = job->bucket->swarm;
    const struct leaves_bucket_read *read = job->read;
    const struct replica_piece page = {REPLICA_PIECE_PAGE, job->chunk / REPLICA_PAGE_CHUNKS};
    struct replica_location location;
    struct replica_extent chunk;

    assert(read->content.length > REPLICA_CHUNK_SIZE); /* It has a PAGE. */

    int rv = locate_piece(job, (struct replica_piece){REPLICA_PIECE_CHUNK, job->chunk}, &location, &chunk);
    if (rv != 0)
        return rv;
    if (!replica_object_head_covers(&chunk))
        return REPLICA_E_NOTFOUND;

    rv = use_head(job, &location);
    if (rv == 0)
        rv = use_ids(job, LIST_PAGE, page);
    if (rv == 0 && read->content.length > REPLICA_PAGE_SIZE)
        rv = use_ids(job, LIST_ROOT, (struct replica_piece){REPLICA_PIECE_ROOT, 0});
    if (rv != 0)
        return rv;

    job->extent = chunk;
    job->download = (struct bucket_download){
        .volume = read->volume,
        .object = location.object,
        .offset = chunk.offset + read->range.first % REPLICA_CHUNK_LEAVES * REPLICA_LEAF_SIZE,
        .size = leaves_wire_size(&read->content, read->range),
        .done = on_leaves,
        .context = job};
    return swarm->bucket_ops->read_start(swarm->imports->reader, &job->download);
}

int leaves_bucket_start(struct leaves_bucket **bucket, struct gossip_swarm *swarm,
                        struct leaves_bucket_read *read)
{
    assert(read->range.count > 0);
    assert(read->range.first % REPLICA_CHUNK_LEAVES + read->range.count <= REPLICA_CHUNK_LEAVES);

    if (!swarm_import_reaches(swarm, &read->volume))
        return REPLICA_E_UNAVAILABLE;
    if (read->content.length <= REPLICA_LEAF_IDS_SMALL_MAX)
        return REPLICA_E_ABSENT;

    if (*bucket == NULL)
        *bucket = calloc(1, sizeof **bucket);
    if (*bucket == NULL)
        return REPLICA_E_NOMEM;
    (*bucket)->swarm = swarm;
    leaves_bucket_expire(*bucket, swarm->now_ms);

    struct job *job = malloc(sizeof *job);
    if (job == NULL)
        return REPLICA_E_NOMEM;
    *job = (struct job){.bucket = *bucket,
                        .read = read,
                        .chunk = read->range.first / REPLICA_CHUNK_LEAVES,
                        .code = REPLICA_E_AGAIN};
    replica_list_append(&(*bucket)->jobs, &job->link);

    const int rv = start_downloads(job);
    if (rv != 0)
        free_job(job);

    /* Lists that were started before an error need their URLs too. A failure stops the node. */
    (void)swarm_import_check(swarm, swarm->bucket_ops->read_flush(swarm->imports->reader));
    return rv;
}

void leaves_bucket_destroy(struct leaves_bucket **bucket)
{
    struct leaves_bucket *gone = *bucket;

    if (gone == NULL)
        return;

    REPLICA_LIST_EACH (struct job, job, &gone->jobs, link)
        free_job(job);
    REPLICA_LIST_EACH (struct list, list, &gone->lists_by_use, by_use)
        free_list(list);
    replica_table_close(&gone->lists);
    free(gone);
    *bucket = NULL;
}
