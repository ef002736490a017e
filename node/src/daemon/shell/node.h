/* node: the shell around a gossip_peer: store, threads, transport, API. Loop thread only, unless said. */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include "backends/transport/transport.h"
#include "gossip/peer.h"
#include "gossip/space.h"
#include "platform/config/config.h"
#include "platform/process/loop.h"
#include "platform/process/workers.h"
#include "replica/list.h"
#include "replica/space_queue.h"

struct node;
struct node_assembly; /* node_service.h */

/* Opens the store, starts all threads and listens. ret_message (malloc'ed, returned to the caller) says on
 * failure what is wrong and what to do. */
int node_new(const struct node_assembly *assembly, const struct node_config *config, struct node **ret_node,
             char **ret_message);
/* Serves until SIGTERM or SIGINT, then commits every AUTO view within the shutdown timeout. *ret_unfinished:
 * how many views could not be committed, and volumes not be flushed to their buckets. again: the node takes the place of one in this process that
 * node_is_to_reopen said of, so nobody is told once more that it is ready. */
int node_run(struct node *node, bool again, size_t *ret_unfinished);
/* After node_run: whether the node is to be destroyed and another made in its place, in this process. Its
 * disk was full and has space again, its map is to be rebuilt, or its keys were exchanged. */
bool node_is_to_reopen(const struct node *node);
void node_destroy(struct node **node);
/* What the key file allows, and whether a node of this configuration may run with it. Any thread. Errors:
 * those of node_keyring_load; DENIED. ret_message as for node_new. */
int node_keys_read(const struct node_config *config, struct node_keyring **ret_keyring,
                   struct gossip_principal *ret_principal, char **ret_message);
/* At NODE_START_KEYS: the transport will refuse these credentials. The set is borrowed until NODE_END_THREADS. */
void node_keys_enforce(struct node *node, struct node_revoked *revoked);
/* As a first SIGTERM does. */
void node_shutdown(struct node *node);

/* Local requests. answer is called on the loop, never from within node_request: zero or more times with final
 * false (progress), once with final true. result is borrowed for the call. request is copied (its pointers
 * must live until the final answer). Returns the token. */
typedef void (*node_answer_fn)(void *context, int code, const uint8_t *result, size_t n, bool final);
uint64_t node_request(struct node *node, const struct gossip_peer_request *request, node_answer_fn answer,
                      void *context);
/* Between steps only. As node_request, but if no other request is queued, the peer takes this one at once, and
 * `answer` may be called before this function returns. */
void node_request_now(struct node *node, const struct gossip_peer_request *request, node_answer_fn answer,
                      void *context);
/* The caller has gone: answer will not be called any more; what was asked goes on if it must. */
void node_request_cancel(struct node *node, uint64_t token);
/* For whoever has taken over a request from node_request, as the hook take_reload does: whether its caller still waits, and
 * an answer to it. An answer to a request that is no longer open is dropped. */
bool node_request_is_open(struct node *node, uint64_t token);
void node_request_answer(struct node *node, const struct gossip_answer *answer, const uint8_t *result,
                         size_t n);
/* Why a request failed, for people: the reason in its answer, or else what the code means. At most size
 * bytes. */
void node_request_reason(int code, const uint8_t *result, size_t n, char *ret_text, size_t size);

/* Sends a message of a service's own module (docs/internals/protocol.md), at best effort. payload is borrowed. */
void node_wire_tell(struct node *node, const struct replica_id *to, uint8_t module, uint8_t type,
                    const struct replica_buffer *payload);
/* As node_transport_post, to a member. */
int node_wire_post(struct node *node, const struct replica_id *to, struct node_parcel *parcel);
/* Both are borrowed until the loop continues, because new keys replace them. The transport may be NULL. */
const struct node_keyring *node_get_keyring(struct node *node);
struct node_transport *node_get_transport(struct node *node);

const struct node_store *node_get_store(struct node *node);
struct node_loop *node_get_loop(struct node *node);
struct node_workers *node_get_workers(struct node *node);
/* For whatever touches a descriptor that an app gave us: only others of that kind wait for its file
 * system. */
struct node_workers *node_get_app_workers(struct node *node);
/* One thread for what tells the kernel of changed files, and may wait there for their readers. */
struct node_workers *node_get_notifier(struct node *node);
/* For dropping names from the kernel's cache. Reloads wait for that, so it must not queue behind the notifier. */
struct node_workers *node_get_invalidators(struct node *node);
/* For writes that drop pages first. They hold an inode's lock, for which the notifier and the invalidators may wait. */
struct node_workers *node_get_page_droppers(struct node *node);
/* For short jobs on contents: never behind a long one. */
struct node_workers *node_get_movers(struct node *node);
struct replica_contents *node_get_contents(struct node *node); /* thread safe object */
/* Bytes of contents, all of one moment, as contents come in on other threads. */
struct node_capacity {
    uint64_t held;
    uint64_t limit; /* as many as there may be; less than held if that was lowered */
    uint64_t free;  /* may still come in without letting go of any */
    uint64_t
        target; /* Cached data is evicted down to this: the limit, or less to keep headroom on the disk. */
    uint64_t
        writable; /* What programs can write. On a cache that includes what is held, which would be evicted. */
    uint64_t uncommitted; /* of what is held, as far as it was stored since the start */
    bool is_disk_bound;   /* The limit comes from the disk, and not from a setting. */
};
struct node_capacity node_space_measure(struct node *node);
const struct gossip_peer *node_get_peer(struct node *node);
/* Of the drafts of a view that are being hashed for a commit, bytes read so far; 0: there are none. */
uint64_t node_settle_bytes(const struct node *node, const struct replica_id *view);
/* A program has just changed the data of that draft. Any thread. */
void node_settle_note_write(struct node *node, uint64_t draft);
/* A new draft continues the draft `base`, and takes over the time of its last write. */
void node_settle_note_successor(struct node *node, uint64_t base, uint64_t draft);
/* Whether the node commits that view by itself: it is AUTO, and its volume was not deleted. */
bool node_publishes(const struct node *node, const struct replica_view_info *info);
const struct node_config *node_get_config(struct node *node);
bool node_votes(const struct node *node); /* a candidate, by configuration */
struct gossip_configuration;
size_t node_alarm_alive_voters(const struct node *node, const struct gossip_configuration *configuration);
/* Whether a majority of the control log's members is gone, as the log line control_stopped says. */
bool node_alarm_log_is_stopped(const struct node *node);
/* Reports that a commit of the shared view has replaced bytes that another node had written at the same time. */
void node_lost_note_overlap(struct node *node, const struct replica_id *view, struct replica_path path);
/* Appends to out, as an array, the paths at which commits of the view lost a version and that no explicit commit
 * has reported, and forgets them. False: there are none, and out is unchanged. */
bool node_lost_report(struct node *node, const struct replica_id *view, struct replica_buffer *out);
/* The number of such paths. If there are any, *ret_first is the first, borrowed until the next commit ends. */
size_t node_lost_unreported(struct node *node, const struct replica_id *view, struct replica_path *ret_first);
uint64_t node_damaged_count(const struct node *node); /* contents found damaged since the start */
/* The requests to the bucket of a volume, or to all buckets if volume is NULL (bucket/counters.h). They are all zero before
 * the first request, and borrowed until the loop continues. */
const struct node_bucket_counters *node_orders_counters(const struct node *node,
                                                        const struct replica_id *volume);
void node_get_transport_stats(struct node *node, struct node_transport_stats *ret_stats);
/* Nodes that refuse this one. While it is in no cluster, or knows nobody else there, also those of --join
 * that have not answered. As node_transport_refusals. */
#define NODE_REFUSALS_TOLD 8 /* they are for people to read */
size_t node_join_refusals(const struct node *node, struct node_refusal *ret_refusals, size_t max);
#define NODE_STANDING_TEXT 768
/* Why this node is not ready, with the remedy; "" if it is. The result is ret_text, or is borrowed until the next step. */
const char *node_standing_describe(const struct node *node, char ret_text[NODE_STANDING_TEXT]);
/* Whether new data may be stored. Errors, with a sentence, if it would stay in a private cluster although --join names another:
 *   REFUSED      A node of --join refuses this one.
 *   UNAVAILABLE  None has answered yet. */
int node_standing_check_writes(const struct node *node, char ret_text[NODE_STANDING_TEXT]);
/* Nodes of other clusters that were refused here. As node_transport_foreigners. */
size_t node_join_foreigners(const struct node *node,
                            struct node_foreigner ret_foreigners[NODE_FOREIGNERS_MAX]);
/* As node_transport_bulk_port. */
uint16_t node_join_bulk_port(const struct node *node, const char *endpoint);
/* 0, or why nothing can be written now (NOSPACE, or with what the store failed), with a sentence. grows: what
 * is asked makes the store larger; what does not may use what is left. */
int node_space_refuses(struct node *node, bool grows, char *ret_text, size_t n);
#define NODE_SPACE_TEXT 320
/* Why a write or a read found no space, and what helps: the second half of a sentence. */
void node_space_advise(struct node *node, bool is_write, char *ret_text, size_t n);
/* Why a content of that length finds no space here, or not even a few chunks of it at a time (whole: false),
 * and what helps: the second half of a sentence. */
void node_space_explain(struct node *node, uint64_t length, bool whole, char *ret_text, size_t n);
/* Locally written data on a cache (node_uncommitted.c). The caller is about to store `bytes` bytes, in place of *expected,
 * which starts at 0. It ends with a call for 0 bytes, after node_uncommitted_add if it has stored any. */
void node_uncommitted_expect(struct node *node, uint64_t *expected, uint64_t bytes);
/* is_frozen: the bytes belong to the view's commit in flight, and not to its next one. */
void node_uncommitted_add(struct node *node, const struct replica_id *view, bool is_frozen, uint64_t bytes);
/* What is pinned, as `remora unpin` takes it ("weights /llama, data /"), for whoever may know of all volumes;
 * "" if nothing is. */
void node_space_name_pins(struct node *node, char *ret_text, size_t n);
/* As replica_space_queue_may_retry, with the node's ledger. */
bool node_space_is_coming(struct node *node, struct replica_space_wait *wait, int code, uint32_t patience_ms);
/* Whether the store has failed on a full disk, and is about to be reopened without anybody's help. */
bool node_space_expects_reopening(struct node *node);
/* A voter that is full (node_full.c) */
#define NODE_FULL_TEXT 160
void node_full_note_put(struct node *node);
/* Commits and puts that were refused for lack of space since the start; 0 on a cache. */
uint64_t node_full_refusals(const struct node *node);
/* Whether other nodes should show this store as full. */
bool node_full_is_full(struct node *node, const struct node_capacity *capacity);
/* Whether there was a refusal in the last ten minutes. */
bool node_full_refused_recently(struct node *node);
/* How much file data the node stores, its limit, and the size of its history. */
void node_full_describe(struct node *node, char ret_text[NODE_FULL_TEXT]);
/* As gossip_space_advise, for this node. */
void node_full_advise(const struct node *node, char ret_text[GOSSIP_SPACE_ADVICE_SIZE]);
/* Whether writes on this node fail because of its store. If so, ret_text has the cause and the remedy. */
bool node_full_fails_writes(struct node *node, char ret_text[NODE_SPACE_TEXT]);
/* Contents were filled by a job (ingest): the next sync must cover them. */
void node_step_contents_filled(struct node *node);
/* Tells the peer of the reads since the last step. Every step begins with this. */
void node_step_report_reads(struct node *node);
/* Between steps: writes the log batch of an update that the peer has no part in. Its durable sends leave after the sync. */
void node_step_apply(struct node *node, struct gossip_update *update);

/* Appends all metrics, or one, in Prometheus' text format. */
void node_metrics_write(void *node, struct replica_buffer *page);
void node_metrics_gauge(struct replica_buffer *page, const char *name, const char *help, uint64_t value);
void node_metrics_counter(struct replica_buffer *page, const char *name, const char *help, uint64_t value);

/* node_make_space.c: an operation that found no space waits in the ledger's queue, and then tries again. Loop only.
 * Returns false if eviction cannot help: the operation fails with NOSPACE, and done is not called. */
bool node_make_space(struct node *node, struct replica_space_waiter *waiter);

#endif
