/* The inside of the simulated bucket.
 *
 *   objects.c    the stored objects
 *   server.c     what a request does when it arrives; requests that arrive late; the shared clock
 *   url.c        presigned URLs
 *   transfer.c   the shell's side: an order from its start to its result */
#ifndef SIM_SRC_BUCKET_INSIDE_H
#define SIM_SRC_BUCKET_INSIDE_H

#include "replica/merkle.h"
#include "sim/bucket.h"

#define BUCKET_WORLDS_MAX 4 /* at one time */

struct event;

/* The bytes of an object. Bodies are immutable and shared. */
struct body {
    size_t references;
    uint64_t size;
    struct replica_hash hash;
    struct replica_buffer bytes;    /* With borrows_data, they end before the pieces. */
    struct replica_extent *extents; /* the pieces that the uploader put after its own bytes */
    size_t extents_n;
    bool is_hollow;                             /* Its pieces have no bytes (sim/hollow.h). */
    bool is_false;                              /* A liar has changed the pieces. */
    struct gossip_bucket_encryption encryption; /* The bytes stay plaintext. */
};

struct object {
    struct world_object public;
    bool is_late;     /* A request created it after its sender had stopped waiting. */
    uint64_t left_ms; /* as that request's */
    struct body *body;
};

/* A request as the server sees it. It owns its body and its keys. */
struct request {
    enum gossip_bucket_operation operation;
    size_t node;
    char path[WORLD_BUCKET_PATH_SIZE];       /* DELETE: the address and a slash */
    char other_path[WORLD_BUCKET_PATH_SIZE]; /* COPY: the source; LIST: where to start */
    size_t address_size;                     /* with the slash */
    struct gossip_bucket_encryption encryption;
    struct replica_id volume;
    struct body *body;
    struct replica_buffer keys;
    uint64_t offset, size;
    uint64_t expires_ms; /* of its URL; UINT64_MAX: it has credentials */
    uint64_t due_ms;     /* of a late one */
    uint64_t left_ms;    /* since when the network has held a late one; otherwise 0 */
};

struct world_bucket {
    struct world_bucket_options options;
    struct world_bucket_faults faults;
    uint64_t now_ms;
    uint64_t admitted_until_us; /* The uploads so far have used up options.uploads_per_s until then. */
    struct object *objects;     /* sorted by path */
    size_t objects_n, objects_capacity;
    struct request *late; /* in the order of their arrival */
    size_t late_n, late_capacity;
    struct world *worlds[BUCKET_WORLDS_MAX];
    size_t worlds_n;
    bool is_advancing;
    bool is_tampered; /* A test has changed or removed an object, so data may be lost. */
    struct oracle_bucket *oracle;
};

/* What a world keeps for each node. */
struct bucket_client {
    struct transfer *transfers; /* a list */
    uint32_t throttles;         /* uploads that were throttled since the last result of one */
    struct world_bucket_traffic traffic;
    bool is_cut_off, has_credentials, lies, has_lied;
    struct replica_id key_id;
};

/* objects.c */

/* Takes `bytes`, and copies the extents. */
struct body *objects_body_new(struct replica_buffer *bytes, const struct replica_extent *extents, size_t n);
struct body *objects_body_share(struct body *body);
void objects_body_release(struct body **body); /* *body may be NULL */
/* Appends the pieces of the extents from a store. Errors: those of replica_contents_read_piece. */
int objects_append_pieces(struct replica_contents *contents, const struct replica_extent *extents, size_t n,
                          struct replica_buffer *out);
/* Appends a range that lies within the body. */
void objects_read(struct world_bucket *bucket, const struct body *body, uint64_t offset, uint64_t size,
                  struct replica_buffer *out);
/* The index of the first object whose path is not less. */
size_t objects_seek(const struct world_bucket *bucket, const char *path);
struct object *objects_find(const struct world_bucket *bucket, const char *path);
void objects_put(struct world_bucket *bucket, const char *path, struct body *body); /* shares the body */
bool objects_remove(struct world_bucket *bucket, const char *path);
bool objects_has_prefix(const struct world_bucket *bucket, size_t index, const char *prefix);

/* server.c */

/* Returns the code of the result, and appends its data to `out`. */
int server_execute(struct world_bucket *bucket, const struct request *request, struct replica_buffer *out);
/* A copy of the request arrives at that time, if it changes anything. */
void server_delay(struct world_bucket *bucket, const struct request *request, uint64_t due_ms);
/* False: the upload is throttled. */
bool server_admit_upload(struct world_bucket *bucket);
void server_close_request(struct request *request);
void server_attach(struct world_bucket *bucket, struct world *world);
void server_detach(struct world_bucket *bucket, struct world *world);
/* The world's clock has moved: late requests arrive, and the other worlds catch up. */
void server_advance(struct world_bucket *bucket, struct world *world);

/* url.c */

void url_sign(const struct gossip_bucket_order *order, const char *path, uint64_t expires_ms,
              struct replica_buffer *out);
/* Sets the expiry of the request and its path, if the URL allows its operation and its body. */
bool url_check(const struct replica_buffer *url, struct request *request);

/* transfer.c */

void transfer_start(struct world *world, size_t node, struct gossip_bucket_order *order); /* takes it */
void transfer_event(struct world *world, const struct event *event);
/* node may be WORLD_NODE_NONE, for all. */
size_t transfer_count(const struct world *world, size_t node, bool only_held);
void transfer_release_all(struct world *world);
/* The node's process has ended. */
void transfer_abandon_all(struct world *world, size_t node);
/* The world is being destroyed. */
void transfer_close(struct world *world);

#endif
