/* swarm: contents from several holders at once.
 *
 * Each content being fetched asks its known holders (a hint, the volume's voters, others they name) for
 * pieces, with a bounded number of bytes outstanding per source (credit, granted by the receiver and returned
 * once the shell has verified and written a piece), a deadline per request that adapts (srtt + 4·dev), CANCEL
 * before a re-request elsewhere, and exclusion of a source that sent a bad piece. What was verified stays: an
 * interrupted fetch resumes. Serving: a bounded number of upload slots; a busy node says so and names others.
 * Bytes never pass through here: uploads are orders to the shell, arrivals come as PIECE events after
 * verification. */
#ifndef GOSSIP_SWARM_H
#define GOSSIP_SWARM_H

#include "gossip/member.h"
#include "gossip/planner.h"

/* Contents wanted at once: more than one commit can name (about 300,000); a small one costs 250 bytes. More
 * is refused: BUSY, and a WANT without token is dropped. */
#define GOSSIP_SWARM_FETCHES_MAX (1u << 19)
#define GOSSIP_SWARM_SOURCES_MAX 16 /* sources of one content */
/* The most chunks that are prefetched for one reader in a cache of that size (0: unlimited). */
uint32_t gossip_swarm_window_chunks(uint64_t cache_bytes);

/* The swarm uses this range of tokens itself. */
#define GOSSIP_SWARM_OWN_TOKEN  ((uint64_t)1 << 63)
#define GOSSIP_SWARM_OWN_TOKENS 4096

/* Uploads of small contents share a slot, so that enough of them are in flight to be sent in batches. Returns how many of
 * a slot's parts an upload of a content of that length takes. */
#define GOSSIP_SWARM_SLOT_PARTS 16
uint32_t gossip_swarm_slot_parts(uint64_t length);

struct gossip_swarm_options {
    uint32_t upload_slots; /* single pieces being sent at once, beside runs; 10 */
    uint32_t outstanding;  /* pieces asked of one source at once; 8 (one is 1.96 of the bound, eight 1.06) */
    uint64_t
        credit_bytes; /* outstanding bytes outside turns, over all fetches; 64 MiB: bounds the shell's buffers */
    uint32_t request_ms_min; /* least deadline of a request; 2000 */
    uint32_t stalled_ms;     /* without any progress: a visible state; 10000 */
    uint32_t search_ms;      /* between searches for holders; 1000, backing off to 10000 */
    uint32_t recent_ms;      /* the longest time that the sketch of an absent content stays indexed; a day */
};
void gossip_swarm_options_default(struct gossip_swarm_options *options);

/* Above this size, a file's round trips matter little beside its transfer, and programs often read only a part. */
#define GOSSIP_SWARM_SMALL_MAX ((uint64_t)4 << 20)

/* How the module learns who may have, or may get, a volume's contents. */
struct gossip_swarm_directory {
    void *context;
    /* Stores to ask for contents of that volume, best first (voters, alive ones first); returns how many were
     * written to ret. */
    size_t (*holders)(void *context, const struct replica_id *volume, struct replica_id *ret, size_t max);
    /* Likewise, those that may have kept what none of these has any more: asked last. NULL: nobody. */
    size_t (*former)(void *context, const struct replica_id *volume, struct replica_id *ret, size_t max);
    /* The stores to ask for this content instead of `holders`; returns 0 for most contents. NULL: always. */
    size_t (*sources)(void *context, const struct replica_content_id *content, struct replica_id *ret,
                      size_t max);
    /* Whether this principal may read the volume. */
    bool (*may_read)(void *context, const struct replica_id *volume,
                     const struct gossip_principal *principal);
    /* Whether content belongs to that volume as far as this node knows: only then is it served in the
     * volume's name. */
    bool (*belongs)(void *context, const struct replica_id *volume, const struct replica_content_id *content);
    /* Whether this node can serve every piece of a content that it does not store. It then acts as a complete holder,
     * also towards itself. NULL: never. */
    bool (*derives)(void *context, const struct replica_id *volume, const struct replica_content_id *content);
    /* Called when a peer asks for a content that belongs to the volume and is neither here nor being fetched. NULL:
     * nothing happens. */
    void (*missed)(void *context, const struct replica_id *volume, const struct replica_content_id *content,
                   struct gossip_update *update);
    /* Whether anything on this node still needs content: one that nobody has, and nothing names any more, is not
     * searched for. NULL: always. */
    bool (*needed)(void *context, const struct replica_content_id *content);
    /* A store's zone, as a number. The links between zones are slow, or cost money, and a content is to pass them
     * once, not once for each receiver. NULL: there is one zone. */
    uint64_t (*zone)(void *context, const struct replica_id *store);
    /* Orders the eviction of about so many bytes of cached data. is_prefetch: nobody waits for the space. Returns AGAIN, and
     * calls gossip_swarm_note_evicted and gossip_swarm_note_space after the step. If nothing was freed, the next call says why:
     * BUSY (a later attempt may succeed), NOSPACE. NULL: nothing is ever evicted. */
    int (*make_space)(void *context, uint64_t bytes, bool is_prefetch, struct gossip_update *update);
    /* The same for data that a commit needs, for which a voter also frees history. NULL: make_space is used. */
    int (*make_space_for_commit)(void *context, uint64_t bytes, struct gossip_update *update);
    /* The same for data that only the pin of a pool needs. NULL: make_space is used. */
    int (*make_space_for_pool)(void *context, uint64_t bytes, struct gossip_update *update);
    /* How many of a content's wants are for data that may yet be refused, and so displaces only cached data. It is set
     * together with make_space_for_commit. */
    size_t (*count_doubtful_wants)(void *context, const struct replica_content_id *content);
    /* Whether this node may read the volume and is not one of its voters. Only such volumes go through the cache group. NULL:
     * none does. */
    bool (*caches)(void *context, const struct replica_id *volume);
    /* Whether that peer has to ask for the volume's data again later. NULL: never. */
    bool (*defers)(void *context, const struct replica_id *volume, const struct replica_id *store);
    /* Whether the content only appends a few bytes to a file, and a program waits for its commit. NULL: none does. */
    bool (*is_small_append)(void *context, const struct replica_content_id *content);
    /* Finds contents of the volume that are here and may resemble `content`. False: this node knows no path of it. NULL: this
     * node requests no differences. */
    bool (*bases)(void *context, const struct replica_id *volume, const struct replica_content_id *content,
                  struct replica_bases *ret_bases);
    /* Two newer versions of the content are here or coming, so no difference needs it. It is set if `bases` is. */
    void (*superseded)(void *context, const struct replica_content_id *content);
    /* For the planner, which calls these four only for events with a place. `walk` returns as replica_map_files,
     * or NOTFOUND if the view is closed, and *reads grows. */
    int (*walk)(void *context, const struct gossip_planner_walk *walk, size_t *reads);
    /* An estimate of the size of all files that a view shows; UINT64_MAX: there is none. */
    uint64_t (*view_bytes)(void *context, const struct replica_id *view);
    /* Requests a small content as a prefetch. This steps the swarm, and has the errors of a step. */
    int (*prefetch)(void *context, const struct replica_id *volume, const struct replica_content_id *content,
                    uint64_t token);
    /* Ends such a request without an answer, and steps the swarm too. */
    int (*cancel)(void *context, uint64_t token);
    /* Whether the content may be prefetched: it has not been purged since it was listed. NULL: always. */
    bool (*may_prefetch)(void *context, const struct replica_id *volume,
                         const struct replica_content_id *content);
};

struct gossip_swarm;

/* contents is read for states and presence only (it is also begun, and space is reserved in it); borrowed, as member. Errors: NOMEM. */
int gossip_swarm_new(const struct gossip_swarm_options *options, struct replica_contents *contents,
                     const struct gossip_member *member, const struct gossip_swarm_directory *directory,
                     const struct replica_id *self, uint64_t seed, struct gossip_swarm **ret_swarm);
void gossip_swarm_destroy(struct gossip_swarm **swarm);

enum gossip_swarm_event_kind {
    GOSSIP_SWARM_EVENT_TIMER,
    GOSSIP_SWARM_EVENT_MESSAGE,
    GOSSIP_SWARM_EVENT_WANT, /* volume, content, source (may be zero), token (0: none) → whole content; answers token when filled:
                                    0, ABSENT (all holders that could be reached say nobody has it), UNAVAILABLE (could not reach them), NOSPACE */
    GOSSIP_SWARM_EVENT_WANT_RANGE, /* as WANT, for chunks [first, first + count): ahead of everything else, in order */
    GOSSIP_SWARM_EVENT_WAS_READ, /* volume, content, first, count, token → 0, at once: somebody has read these chunks, which were here. What
                                    follows is brought to whoever reads in order */
    GOSSIP_SWARM_EVENT_UNWANT, /* one WANT of content without token is taken back; the last one ends the fetch (what was fetched stays) */
    GOSSIP_SWARM_EVENT_CANCEL, /* the caller of token has gone */
    GOSSIP_SWARM_EVENT_PIECE, /* the shell verified and wrote (or not: code) a piece that came from `source` */
    GOSSIP_SWARM_EVENT_UPLOADED, /* the shell handed an upload to the transport, or dropped it */
    GOSSIP_SWARM_EVENT_MEMBER_DEAD,
    GOSSIP_SWARM_EVENT_DAMAGED, /* The store has dropped damaged data of `content`. The event may be repeated. */
    GOSSIP_SWARM_EVENT_WRITTEN, /* content, code: as of struct replica_written */
};
struct gossip_swarm_event {
    enum gossip_swarm_event_kind kind;
    struct gossip_time time;
    struct gossip_message message;
    struct replica_id volume;
    struct replica_id source;
    struct replica_content_id content;
    struct replica_piece piece;
    uint32_t
        following; /* PIECE: further chunks of the run that were written with `piece`; 0 unless code is 0 */
    bool is_buffered; /* PIECE: the piece waited in memory before it was written, as on the data channel */
    uint32_t first, count;
    /* WANT, WANT_RANGE: where a program has missed the data; borrowed. NULL: no other file is prefetched. */
    const struct gossip_planner_place *place;
    bool is_exact; /* WANT_RANGE: nothing after the range is prefetched */
    bool
        is_prefetch; /* WANT with a token, WANT_RANGE: nobody waits for it, so it must not displace data in use */
    bool is_for_pool; /* WANT with a token: its space comes from make_space_for_pool */
    int code;
    uint64_t bytes;
    uint64_t saved_bytes; /* PIECE, UPLOADED: the part of `bytes` that differences kept off the network */
    bool is_link_faster;  /* UPLOADED: differences would have been slower than whole chunks. */
    uint64_t token;
};
/* A WANT without a token ends with NOTE_HAVE; it is tried with back-off until UNWANT, or until the content is
 * not needed any more. Progress of tokens is answered about once a second as (bytes present, bytes total).
 * Errors: MALFORMED for a bad message. */
int gossip_swarm_step(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                      struct gossip_update *update);

/* Whether somebody waits for content: what is here of it is somebody's work. */
bool gossip_swarm_is_fetching(const struct gossip_swarm *swarm, const struct replica_content_id *content);

/* Whether somebody wants all of the content. Then none of it may be evicted. */
bool gossip_swarm_is_wanted_whole(const struct gossip_swarm *swarm, const struct replica_content_id *content);
/* Chunks of that range may have been evicted. This may be called at any time, also from make_space. */
void gossip_swarm_note_evicted(struct gossip_swarm *swarm, const struct replica_content_id *content,
                               struct replica_range range);
/* An attempt to make space has ended: the fetches that were told BUSY try again in the next step. */
void gossip_swarm_note_space(struct gossip_swarm *swarm);
/* Prefetching adapts to the size of the cache; 0, the default, is unlimited. */
void gossip_swarm_set_cache_size(struct gossip_swarm *swarm, uint64_t bytes);
void gossip_swarm_set_quota(struct gossip_swarm *swarm, uint64_t bytes); /* of cached data; 0: none */
/* Ends the fetch of a content if it only prefetches, or lingers for a reader. Call it during a step. */
void gossip_swarm_end_prefetch(struct gossip_swarm *swarm, const struct replica_content_id *content,
                               struct gossip_time time, struct gossip_update *update);

struct gossip_swarm_group_status {
    uint64_t received_bytes; /* from members of this node's cache group */
    uint64_t relayed_bytes;  /* requested by members, and fetched before they were sent */
    uint64_t fallbacks;      /* stripes whose owner refused them, timed out or was skipped */
    uint64_t timeouts;       /* times that a member began to be skipped */
};
struct gossip_swarm_status {
    size_t fetches, waiting, stalled;
    size_t uploads;
    uint64_t received_bytes, sent_bytes, bad_pieces, duplicate_bytes;
    uint64_t saved_received_bytes, saved_sent_bytes, failed_differences;
    uint64_t whole_bytes[REPLICA_WHOLE_REASONS]; /* sent although they had a likely base */
    struct gossip_swarm_group_status group;
};
void gossip_swarm_status(const struct gossip_swarm *swarm, struct gossip_swarm_status *ret_status);

#endif
