/* The inside of the module swarm.
 *
 *   fetch    a content wanted here: who waits for it, which of its pieces are here, who may have the others
 *   peer     another store: how fast it answers, what was asked of it, what it asked of us
 *   holder   one fetch's view of one peer: what that peer has of this content
 *   request  one piece asked of one holder (or the question what it has)
 *
 * A holder that may be asked stands in its peer's queue of ready holders; a peer with a free place takes them in
 * turn, one piece each, so that many contents share a source fairly and one event costs O(1). Contents of one
 * chunk (most of them) have no bitmaps, and one holder at a time. Time is kept in queues of equal delay,
 * never in timers of single contents.
 *
 * The large contents that a node fetches at once are its *job*. If they are several, the job is *shared*: they have
 * their messages (swarm_batch.c), their turns (swarm_pool.c) and their rounds of news in common. */
#ifndef GOSSIP_SRC_SWARM_H
#define GOSSIP_SRC_SWARM_H

#include "gossip/swarm.h"
#include "replica/merkle.h"
#include "replica/table.h"
#include "transfer/swarm_group.h"

/* Asking. 6–16 connections make no difference to speed, more only cost messages. 256 pieces are a message of
 * 16 KiB, and about 1000 reads for the one who serves. In the place of a chunk 64 small pieces may be asked
 * for: 512 of 16 KiB and below at once; with more than 4 in the place of a chunk they count as small. Chunks
 * are chosen from 4 GiB at a time. */
#define SWARM_DEGREE       10
#define SWARM_OPENED       5 /* of them by this node, as long as it has nothing */
#define SWARM_DEGREE_FAR   2 /* in each other zone, if anybody is in this one */
#define SWARM_IMPORTERS    2 /* receivers that bring a content into their zone (swarm_zone.c) */
#define SWARM_ASK_MAX      256
#define SWARM_SMALL_FACTOR 64
#define SWARM_BATCH_FACTOR 4
#define SWARM_WINDOW_PAGES 4
/* Who reads in order gets what follows beforehand: many times what he has read, so that many who begin together soon have
 * something to pass on to each other, and at most what is on its way between them at once. He is gone if he has read
 * nothing for so long. */
#define SWARM_AHEAD_FACTOR 16
#define SWARM_AHEAD_MAX    128 /* chunks */
#define SWARM_READER_MS    5000
#define SWARM_BAD_MAX      3      /* bad pieces after which a store is asked for nothing … */
#define SWARM_BAD_MS       600000 /* … for so long */
#define SWARM_BACKOFF_MAX  4      /* doublings of a silent peer's deadline */

/* Times. News of chunks are held back for 5 ms at least, a few chunks' time on a fast link. A fetch without anything
 * to ask looks after 50 ms, some round trips, whether chunks left to other receivers must be asked for as
 * well. */
#define SWARM_HAVE_MS       5
#define SWARM_DRY_MS        50
#define SWARM_WISH_MS       10000 /* without a turn: a wish is said again */
#define SWARM_PAUSE_MS      200   /* before a busy peer is asked again */
#define SWARM_TICK_MS       100   /* between looks at deadlines */
#define SWARM_PROGRESS_MS   1000  /* between progress answers */
#define SWARM_SEARCH_LEVELS 5     /* search_ms × 1, 2, 4, 8, 10 */

/* Unused peers are forgotten after this time, which outlasts SWARM_BAD_MS. So are ledgers that name no live receiver. */
#define SWARM_IDLE_MS 900000

/* Bounds of one step: items taken from one queue, and chunks looked up in contents when a fetch resumes (a
 * third of a millisecond). */
#define SWARM_WORK_MAX 1024
#define SWARM_SCAN_MAX 4096

/* Bounds of memory. */
#define SWARM_HAVE_MAX    512   /* chunks in one message of news */
#define SWARM_PEERS_MAX   4096  /* stores known at once; unused ones give up their places */
#define SWARM_VOLUMES_MAX 4096  /* as in the control log */
#define SWARM_WAITERS_MAX 65536 /* tokens; local callers, each 80 bytes */
#define SWARM_QUEUE_MAX   1024  /* pieces queued for one receiver: twice what one of ours asks for */
#define SWARM_QUEUES_MAX  16384 /* pieces queued in all: 6 MB */
/* More would wait too long; beyond, each receiver has one. */
#define SWARM_QUEUES_BYTES_MAX ((uint64_t)256 << 20)
#define SWARM_CANCELS_MAX      512               /* in one message; each costs a walk along a queue */
#define SWARM_ITEMS_MAX        SWARM_CANCELS_MAX /* in any message */
/* contents whose receivers are remembered; the longest unused gives up its place */
#define SWARM_LEDGERS_MAX  1024
#define SWARM_LEDGER_PEERS 512 /* receivers remembered of one content */
#define SWARM_OTHERS_MAX   8   /* other holders named in one message */

enum swarm_message {
    SWARM_CONNECT = 1,
    SWARM_MAP = 2,
    SWARM_HAVE = 3,
    SWARM_ASK = 4,
    SWARM_REFUSE = 5,
    SWARM_CANCEL = 6,
    SWARM_WISH = 7, /* This and the next one follow SWARM_FEATURE_TURNS. */
    SWARM_TURN = 8,
    SWARM_WAIT = 9,  /* only in answer to a read-through request */
    SWARM_BATCH = 10 /* leaves_wire.h and trace.h have the next ones. */
};

/* In WISH and TURN between such nodes, the empty content stands for all that both fetch (swarm_pool.c). */
#define SWARM_ANY_CONTENT ((struct replica_content_id){.length = 0})

/* Feature bits in CONNECT and MAP. */
#define SWARM_FEATURE_TURNS     4u /* 1 is reserved. */
#define SWARM_FEATURE_FETCHES   2u /* the sender takes part in fetching the content: swarm_fetch_takes_part */
#define SWARM_FEATURE_IMPORTS   8u /* the sender reads from the bucket what no peer has: swarm_import.h */
#define SWARM_FEATURE_SEEKS     16u  /* The sender knows no path of the content, and asks for bases. */
#define SWARM_FEATURE_INHERITED 32   /* CONNECT: the chunks in its bitmap were sent early */
#define SWARM_FEATURE_SKETCHES  64u  /* CONNECT: the sender asks for the content's sketch. */
#define SWARM_FEATURE_REFERS    128u /* MAP: the sender lacks the base, and names a store that has it. */
/* Large contents of which chunks are wished from one peer at once; the others wait. Their readers do not, so that a holder
 * has places for some more, and for wishes that have come true and that it was not told of yet. */
#define SWARM_WISHES_MAX 64

/* Beside replica_piece_kind: the question what a peer has. */
#define SWARM_PIECE_CONNECT 3

enum swarm_holding {
    SWARM_UNKNOWN, /* not asked yet, or not answered yet */
    SWARM_LACKS,   /* said that it does not have it */
    SWARM_PARTIAL, /* is fetching it too; bits say what it has */
    SWARM_WHOLE,   /* has all of it, or is believed to */
    SWARM_SILENT,  /* did not answer */
    SWARM_BAD,     /* sent wrong bytes: never asked again for this content */
};

/* For a link that changes between lists: moves item->member from the list item->member_list to the end of `to`. Either
 * list may be NULL. */
#define SWARM_MOVE(item, member, to) swarm_move(&(item)->member, &(item)->member##_list, to)
static inline void swarm_move(struct replica_link *link, struct replica_list **list, struct replica_list *to)
{
    if (*list != NULL)
        replica_list_remove(*list, link);
    if (to != NULL)
        replica_list_append(to, link);
    *list = to;
}

/* Messages for one peer that have not left yet (swarm_batch.c). */
struct swarm_batch {
    struct replica_link link; /* in swarm->batches, unless n is 0 */
    struct replica_buffer parts;
    uint32_t n;
};

/* Contents that were completed here, and that one neighbour has yet to hear of (swarm_news.c). */
#define SWARM_UNTOLD_MAX 2
struct swarm_untold {
    struct replica_link link; /* in swarm->untold, unless n is 0 */
    struct replica_content_id completed[SWARM_UNTOLD_MAX];
    uint32_t n;
    uint64_t due_ms;
};

/* What one neighbour could give of all contents (swarm_pool.c). */
struct swarm_pool {
    struct replica_link link;   /* in swarm->pools */
    struct replica_list offers; /* holders */
    bool is_wished;             /* The peer knows of a wish for any content. */
    uint64_t wished_ms;         /* when it was told, or last gave a turn */
};

/* Whether a peer is slow (swarm_slow.h). */
struct swarm_slowness {
    uint64_t received_bytes; /* of chunks from the peer */
    uint64_t until_ms;
    uint64_t asked_ms;  /* of the request that led to the verdict */
    uint64_t pardon_ms; /* A chunk that arrives before this time ends the verdict. */
};

struct swarm_peer {
    struct replica_slot node; /* by store */
    struct replica_id store;
    uint32_t refs;              /* holders, requests, uploads */
    struct replica_link unused; /* refs is 0 */
    uint64_t unused_ms;         /* since when */
    bool dead;                  /* as membership says, or did not answer; until it is heard of again */
    uint64_t dead_ms;           /* since when */
    uint32_t bad;
    uint64_t bad_until_ms;
    struct gossip_principal *scoped; /* Its credential, if that is scoped and has mattered for an origin. */
    /* as a source */
    bool measured;
    uint32_t srtt_ms, deviation_ms, backoff;
    uint32_t window; /* chunks that may be asked at once */
    uint32_t asked;  /* pieces asked, and their bytes */
    uint64_t asked_bytes;
    uint32_t run;           /* the longest run that may be requested from it (swarm_pace.c) */
    uint32_t round_trip_ms; /* the shortest time that it took to answer; UINT32_MAX: not measured */
    bool full;              /* of small pieces: first a part of them must come */
    uint64_t progress_ms;   /* last answer */
    uint64_t serving_ms;    /* last sign that requested pieces are coming */
    uint64_t paused_until_ms;
    struct swarm_slowness slow;
    struct replica_list outgoing; /* requests that are not in a message yet: empty between steps */
    struct replica_list requests; /* sent, oldest first */
    struct replica_list ready[2]; /* holders to be asked, in turn; first those that a reader waits for */
    struct replica_list
        waiting; /* holders that will wish for chunks once others have theirs: wished_n is at its limit */
    uint32_t wished_n;          /* holders of this peer that know of a wish */
    struct replica_link active; /* in swarm->active while it was asked for anything */
    struct replica_link dirty;  /* in swarm->dirty: to be looked at before the step ends */
    struct replica_list *active_list, *dirty_list;
    struct replica_buffer cancels;
    uint32_t cancels_n;
    /* as a receiver */
    struct replica_list wishes;
    uint64_t in_circle_until_ms; /* it has had a turn lately */
    uint32_t passed_by_ms;       /* so long it was waited for in vain; 0: it has told of a chunk since */
    bool silent;                 /* it has let a turn pass, and taken none since */
    struct replica_list queue;   /* uploads */
    uint32_t queued_turns;       /* uploads in the queue that were requested in a turn */
    uint32_t runs_n;             /* runs of several chunks that are being sent to it; they are never queued */
    uint32_t slot_parts;         /* that the single pieces take which are being sent to it */
    struct replica_link turn;    /* in swarm->turns while queue is not empty */
    struct swarm_group_peer group;
    struct swarm_batch batch;
    struct swarm_pool pool;
    struct swarm_untold untold;
    uint64_t news_ms; /* when it was last told the news of all contents */
};

struct swarm_holder {
    struct replica_link in_fetch; /* of the fetch, best first */
    struct swarm_fetch *fetch;
    struct swarm_peer *peer;
    struct replica_link ready;
    struct replica_list *ready_list;
    struct replica_link offer; /* in peer->pool */
    uint64_t *bits;            /* PARTIAL: chunks it has; NULL: none */
    uint32_t present;          /* … and how many these are */
    uint16_t volume;
    uint8_t state;        /* enum swarm_holding */
    uint32_t ids;         /* pages whose ids of chunks it has, from the first on; of others its chunks tell */
    bool connected;       /* each has told the other what it has */
    bool opened;          /* this node asked for that */
    bool connecting;      /* a CONNECT is unanswered */
    bool rotten;          /* a chunk of its was wrong: that may have been its disk */
    bool turns;           /* it gives turns: chunks are asked for when it says so */
    bool fetches;         /* it takes part in fetching the content, too */
    bool told;            /* … and was told that this node does */
    bool wished;          /* it knows that this node would take chunks */
    bool told_urgent;     /* it was told that a reader waits */
    bool answers;         /* the next ASK is the answer to its TURN */
    bool answers_for_any; /* … which was for any content */
    bool far;             /* it is in another zone */
    bool gave_ids;        /* of a page, in this fetch */
    bool is_member;       /* it is asked as the owner or the deputy of a stripe (swarm_route.c) */
    bool reads_through;   /* it is the owner, and fetches what it lacks */
    bool imports;         /* It reads the content from the bucket. */
    bool may_read;        /* It is known to have access to the volume of the fetch. */
    bool has_base, refers; /* Its MAP had a matched base, or SWARM_FEATURE_REFERS. */
    bool is_lessee;        /* The tracker has referred this node to it. */
    uint64_t zone;
    uint64_t wished_ms;
    uint64_t heard_ms;  /* when it last told what it has */
    uint64_t gained_ms; /* when it last reported a new chunk */
    /* When it was last told of news: how many of large->news it has heard of, and large->ids_low at that time */
    uint32_t news_told, ids_told;
    uint64_t news_ms;
};

/* A receiver that would take chunks of a content from this node. */
struct swarm_wish {
    struct replica_link in_peer;
    struct replica_link
        in_turns; /* in swarm->wishes or swarm->silent, or in swarm->turns_given while its answer is awaited */
    struct replica_list *in_turns_list;
    struct swarm_peer *peer;
    struct replica_content_id content;
    bool far;              /* its receiver is in another zone */
    bool silent;           /* not counted among those who wait */
    bool is_urgent;        /* a reader waits for the content */
    uint32_t run;          /* the length of the runs that the receiver wants */
    uint32_t position;     /* swarm_fetch_position at the receiver */
    uint32_t given;        /* runs that it may ask for now; 0: it is not its turn */
    uint32_t first, named; /* the chunks that were named with the turn */
    uint64_t given_ms;
};

struct swarm_request {
    struct replica_link in_peer, in_fetch;
    struct swarm_holder *holder;
    uint8_t kind; /* replica_piece_kind or SWARM_PIECE_CONNECT */
    bool turn;    /* asked for in a turn: the holder sends it at once */
    bool slow;    /* … and it has taken so long that another turn is taken beside it */
    bool far;     /* … of another zone */
    bool sent;
    bool is_plain;             /* It is to name no bases. */
    bool has_bases;            /* Differences may answer it. */
    uint32_t usual_ms;         /* what a chunk from there takes others; 0: not known, or not in a turn */
    uint32_t index, following; /* the first piece, and the further chunks of the run */
    uint64_t missing;          /* bit i: piece index + i has not arrived */
    uint32_t bytes;            /* of the credit; 0 for turns and runs, which the pace limits */
    uint64_t asked_ms;
    uint64_t delivered; /* the pace's count when it was sent */
    uint64_t lost_ms;   /* its holder has died, and what had left before is here by then; 0: it lives */
    uint64_t spared_ms; /* It does not expire before this time (swarm_trickle.h). */
    /* What had come from all sources, and from its peer, when it was made. */
    uint64_t received_bytes, peer_bytes;
};

/* A caller with a token. */
struct swarm_waiter {
    struct replica_link in_fetch, in_progress;
    struct swarm_fetch *fetch;
    uint64_t token;
    uint32_t cursor, end; /* chunks of a range still to come; the whole content: 0, UINT32_MAX */
    uint64_t started_ms, due_ms;
    uint64_t received_bytes; /* of chunks that arrived from peers while it waited */
    uint16_t volume;
    bool range;
    bool is_prefetch, is_for_pool;
    int refusal; /* why there was no space for it at the last attempt; 0: there was */
};

#define SWARM_FAILED_MAX 8 /* differences of one fetch; after a further one its bases are given up */

/* What only contents of more than one chunk need. */
struct swarm_large {
    struct swarm_fetch *fetch;
    uint32_t chunks, pages;
    uint32_t present;  /* chunks here */
    uint32_t page_low; /* pages below are complete */
    uint32_t ids_low;  /* of pages below the ids of all chunks are here */
    bool root, root_asked;
    bool
        is_heir; /* It inherits early data once all its ids are here (replica/span.h), so these come first. */
    bool has_inherited;
    bool others_named;                  /* a holder has named receivers */
    uint32_t looks;                     /* how often swarm_holder_look_due has looked at it */
    uint64_t *have, *asked;             /* a bit per chunk */
    uint64_t *pages_have, *pages_asked; /* a bit per page */
    uint32_t scan;                      /* chunks looked up so far when resuming */
    uint32_t dry_rounds;                /* looks that found nothing to ask, since the last request */
    /* Of this zone (swarm_zone.c): the other receivers that bring the content in, as far as they are known; the chunks of
     * each page that this node begins with, if it is one of them; and those that come to this zone before others */
    struct replica_id importers[SWARM_IMPORTERS];
    uint64_t share[REPLICA_PAGE_CHUNKS / 64], firsts[REPLICA_PAGE_CHUNKS / 64];
    uint64_t drawn;    /* a sum of all on whom both depend */
    uint64_t named_ms; /* when complete holders were last asked who imports */
    uint8_t named_n;   /* … and how often, as far as that matters */
    bool share_done;   /* the zone has them: the others follow */
    bool awaits;       /* others bring it in */
    bool hurried;      /* nothing comes: it asks other zones for all that is missing */
    /* The chunks in flight to this node, in multiples of those on a slow link. Distances in chunks grow with it. */
    uint32_t scale;
    struct swarm_waiter *prefetch; /* It wants the whole content for a series; NULL: none does. */
    uint32_t position;             /* in that series, from 1 on */
    bool is_read_at_random;        /* The planner expects a reader to need all of it, in any order, … */
    bool is_read_all_over;         /* … and it is fetched whole for that reader. */
    bool has_reader;               /* a reader has been followed; exact wants are not */
    bool began_at_end;       /* Its last chunk was read first, as the footer of a Parquet or zip file is. */
    uint32_t last_read;      /* the chunk that any reader read, or waited for, last */
    uint32_t read_at;        /* the chunk that a reader asked for last */
    uint64_t reads_until_ms; /* then he is gone, unless he waits or has asked again; 0: nobody reads */
    uint64_t slow_until_ms;  /* all that he gets beforehand was here lately: he reads slower than it comes */
    bool lacks_space;        /* The last run that was picked was not admitted (swarm_space.c). */
    bool awaits_eviction;    /* The last run that was leased had to wait for an eviction. */
    int refusal;             /* why there was no space for the whole content; 0: there was */
    bool has_lost;           /* Chunks were evicted during this fetch. */
    uint32_t lost_n;         /* those of them that others were not told of */
    bool may_match;          /* No sketch has arrived yet, and other large files of the volume are known. */
    bool gets_differences;   /* The last chunks that arrived were small differences. */
    bool has_got_differences, has_got_whole;     /* at any time of this fetch */
    uint32_t failed[SWARM_FAILED_MAX], failed_n; /* chunks whose differences have failed */
    bool follows;                                /* It waits for the chunks of `leader` (swarm_follow.c). */
    struct replica_content_id leader;
    uint32_t *news; /* chunks that arrived, and that not all were told of */
    uint32_t news_n;
    struct swarm_routes *routes; /* NULL: no cache group was used */
    struct replica_link telling; /* in swarm->telling */
    uint64_t told_ms, tell_at_ms;
};

/* Bytes in the window that began at since_ms, and in the one before. */
struct swarm_rate {
    uint64_t since_ms, bytes, before, before_ms;
};

/* swarm_bases.h */
enum swarm_bases_state { SWARM_BASES_UNSOUGHT, SWARM_BASES_WANTED, SWARM_BASES_CHOSEN, SWARM_BASES_GIVEN_UP };

struct swarm_differences {
    uint32_t gain; /* Bytes saved for each byte received, smoothed. The pace's rate is inflated by as much. */
    uint32_t searches; /* for short contents, in this period and since the last difference */
    uint64_t period_end_ms;
    uint64_t saved_received_bytes, saved_sent_bytes, failures;
    uint64_t whole_bytes[REPLICA_WHOLE_REASONS];
    struct swarm_recent *recent; /* NULL: this node uses no sketches. */
};

struct swarm_tally; /* of a fetch: who sent what of it (swarm_report.c) */

struct swarm_fetch {
    struct replica_slot node; /* by content */
    struct replica_content_id content;
    struct replica_link timer; /* in swarm->dry, ->searching[level] or ->scanning */
    struct replica_list *timer_list;
    uint64_t due_ms;
    struct replica_list holders;
    struct swarm_holder *current; /* the one asked for a small content */
    struct swarm_large *large;    /* NULL: one chunk */
    struct swarm_tally *tally;    /* NULL: nothing to tell */
    struct swarm_import *import;  /* NULL: no location of the content is known */
    struct swarm_origin *origin;  /* NULL: it is an ordinary content */
    struct replica_bases *bases;  /* NULL unless they are CHOSEN */
    struct replica_list requests, waiters;
    uint64_t progress_ms;
    uint32_t wants;       /* WANTs without token */
    uint16_t volume;      /* of the first WANT; holders may know it under another */
    uint8_t bases_state;  /* enum swarm_bases_state */
    uint8_t level;        /* of back-off */
    bool searched;        /* the directory's holders are in … */
    bool searched_former; /* … and the former ones */
    bool is_awaited;      /* A reader has asked for this small content, so it goes before others. */
    bool begun;
    bool searching, scanning;
    bool awaits_space; /* It could not begin, because space was still being made. */
    bool is_released;  /* It is not begun because it has no source or is buffered, not for lack of space. */
    bool has_retried;  /* for lack of space, since the last piece that was stored */

    /* The first caller has joined, or a piece has arrived, since the holders' refusals were last forgotten. */
    bool is_search_outdated;
};

struct swarm_upload {
    struct replica_link link;
    struct swarm_peer *peer;
    struct replica_content_id content;
    struct replica_piece piece;
    uint32_t following;
    uint64_t delivered;   /* the pace's count when the upload began */
    bool turn;            /* a chunk for somebody who takes turns */
    bool far;             /* … in another zone */
    bool slow;            /* … whose link is slow: others have their turns beside it */
    bool left;            /* in swarm->unheard */
    bool has_differences; /* It has left as small differences. */
    bool is_express;      /* swarm_serve_is_express */
    bool heard;           /* its receiver was quicker to tell than the shell */
    uint64_t began_ms;
    struct replica_id volume;
    struct replica_bases bases; /* They are authorized when the upload starts. */
};

/* One item of a message of pieces. */
struct swarm_item {
    struct replica_id volume;
    struct replica_content_id content;
    uint8_t kind;
    uint32_t index, following;
    uint32_t run;   /* ASK: the length of the runs that the receiver wants next; 0: it withdraws its wish */
    bool is_urgent; /* ASK: a reader waits for the content */
    uint32_t position;  /* WISH */
    bool answers;       /* ASK: it is the answer to a TURN */
    bool turn;          /* asked for in a turn */
    bool reads_through; /* ASK: the piece is to be fetched if it is not here */
    int code;
    struct replica_bases bases; /* ASK */
};

/* Runs that a node gives, and takes, at once in turns. With fewer than four a link is idle whenever one is held up. One
 * receiver gets at most half of the slots for runs. */
#define SWARM_PACE_MIN 4
#define SWARM_PACE_MAX 30
/* One direction of the traffic with this zone, or with the other zones (swarm_pace.c). */
struct swarm_pace {
    uint32_t n;             /* runs that are in flight in turns, without the slow ones */
    uint32_t ms;            /* the time that a run takes, smoothed; 0: not known */
    uint32_t chunk_ms;      /* the same for each chunk of a run */
    uint32_t round_trip_ms; /* of the peers, smoothed */
    uint32_t rate;          /* chunks per second, smoothed */
    uint64_t delivered;     /* chunks so far */
    bool has_differences;   /* The last run consisted of small differences. */
    uint32_t job_places;    /* the runs in flight that the size of a shared job justifies */
    uint32_t long_left;     /* runs of short contents until no long one counts as being in flight */
};

/* A completed run, as the pace learns of it. */
struct swarm_sample {
    const struct replica_content_id *content;
    struct swarm_peer *peer;
    uint32_t chunks;
    uint64_t took_ms;
    uint64_t delivered; /* the pace's count when the run began */
    bool has_differences;
};

/* A reader who comes late, and for whose first chunk the link is kept free (swarm_first.c). */
struct swarm_welcome {
    struct replica_id store;
    bool asked;        /* for the chunk, after its ids */
    uint64_t until_ms; /* then turns are given again in any case; 0: it is over */
    uint64_t next_ms;  /* no other one begins before */
};

/* How long chunks take this node, beside what they take others (swarm_zone.c). */
struct swarm_lag {
    uint32_t late_n;   /* chunks that came late, less those that came in time since; LATE_MAX at most */
    uint32_t usual_ms; /* … and what those take others, at the quickest holder */
    bool slow;         /* late_n has been at LATE_MAX, and not at 0 since */
};

struct gossip_swarm {
    struct gossip_swarm_options options;
    struct gossip_swarm_directory directory;
    struct replica_contents *contents;
    const struct gossip_member *member;
    struct replica_id self;
    struct gossip_random random;
    uint64_t now_ms;
    struct gossip_update *update;         /* of the running step, for directory.make_space */
    size_t answers_n;                     /* in the update when the step began */
    const struct gossip_control *control; /* for gossip/access.h */
    struct gossip_rpc *rpc;               /* It knows the silent voters. NULL: none is known. */
    struct gossip_bucket *bucket;         /* NULL: no volume has one */
    const struct swarm_bucket_ops *bucket_ops;
    struct gossip_leaves *leaves;      /* NULL: the swarm runs without a peer */
    struct traces *traces;             /* NULL without a peer */
    struct swarm_imports *imports;     /* NULL before the first use of a bucket */
    int bucket_error;                  /* IO, CORRUPT or NOMEM of the module bucket, which the step returns */
    uint64_t store_bytes, quota_bytes; /* the limits of all data, and of cached data; 0: none */
    uint64_t cache_bytes;              /* the lower of them, which sizes prefetching */
    bool no_memory;                    /* an allocation failed: the step returns NOMEM */

    struct replica_table fetches, peers, ledgers;
    struct replica_id *volumes;
    size_t volumes_n, volumes_capacity;

    uint64_t credit_used;
    uint64_t wanted_chunks;                     /* the length of all large contents that are being fetched */
    uint64_t job_chunks;                        /* its greatest value since it was 0 */
    bool is_job_shared;                         /* Since then, several of them have been fetched at once. */
    bool answers_batch;                         /* The event of this step is a BATCH. */
    struct replica_list batches, pools, untold; /* peers */

    /* Of the requests for chunks in this zone, smoothed (swarm_slow.h); 0: not known. */
    uint32_t answer_ms;
    uint64_t peer_rate; /* bytes per second of the peer that answers */
    uint64_t slow_uplink_until_ms;

    uint64_t prefetched_ms; /* when a piece of a prefetched content last arrived */
    uint64_t round_at_ms;   /* when the contents of a shared job tell their news */
    struct swarm_lag lag;
    struct planner *planner;
    struct gossip_budget *budget;
    struct swarm_pace taking[2];               /* runs asked for in turns: of this zone, of others */
    struct replica_list dirty, active, unused; /* peers */
    struct replica_list dry, searching[SWARM_SEARCH_LEVELS], scanning, telling; /* fetches */
    struct replica_list progress;                                               /* waiters */
    size_t searching_n;
    uint64_t tick_at_ms;

    struct replica_list wishes[2], turns_given; /* the former of this zone, and of others */
    size_t wishes_n[2];                         /* with those whose turn it is */
    struct replica_list silent;                 /* wishes of silent peers */
    size_t silent_n;
    uint64_t silent_ms;          /* when one of them is given a turn though others wait */
    struct replica_list unheard; /* uploads that have left, and that their receivers have not told of */
    struct swarm_pace giving[2]; /* runs that may be asked for, or were, until they are delivered */
    struct swarm_welcome welcome;
    size_t giving_far_n;       /* those to other zones, with the slow ones */
    struct replica_list turns; /* peers that wait for an upload */
    struct replica_list uploading;
    size_t uploading_n, queued_n; /* single pieces */
    size_t slot_parts, runs_n;    /* as in swarm_peer */
    uint64_t queued_bytes;
    struct replica_list ledgers_used;
    struct swarm_group group;
    struct swarm_differences differences;

    uint64_t received_bytes, sent_bytes, bad_pieces, duplicate_bytes;
    struct swarm_rate receiving, sending;
    size_t tallies_n;
    struct swarm_item
        *items; /* SWARM_ITEMS_MAX of them, for those of the message being read; NULL before the first */
    struct replica_buffer payload; /* of the message being written */
    struct replica_buffer bitmap;  /* inside it */
};

/* A piece, or consecutive chunks. */
struct swarm_run {
    uint8_t kind;
    uint32_t index, following;
};

/* swarm.c: a step consists of these calls and the handling of its event, which may be an answer of the module bucket. */
void swarm_begin_step(struct gossip_swarm *swarm, struct gossip_time time, struct gossip_update *update);
int swarm_end_step(struct gossip_swarm *swarm, enum gossip_swarm_event_kind kind);

/* swarm_fetch.c: what is wanted */
struct swarm_fetch *swarm_fetch_find(const struct gossip_swarm *swarm,
                                     const struct replica_content_id *content);
bool swarm_fetch_wants(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                       const struct replica_id *volume);
bool swarm_fetch_is_wanted_whole(const struct swarm_fetch *fetch); /* somebody wants more than ranges */
bool swarm_fetch_whole(const struct swarm_fetch *fetch); /* the same, or a reader reads all over it */
/* Somebody wants it whole, or reads it in order, and so will want it whole in the end; and this node's link is no slower than
 * others'. They count on what comes here. */
bool swarm_fetch_takes_part(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
uint64_t swarm_fetch_bytes(const struct swarm_fetch *fetch); /* present */
void swarm_fetch_on_want(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                         struct gossip_update *update);
/* Wants a large content, or its first `count` chunks unless that is 0, without a caller. A failure ends that silently. */
void swarm_fetch_prefetch(struct gossip_swarm *swarm, const struct replica_id *volume,
                          const struct replica_content_id *content, uint32_t count);
/* Its position in a series; 0: it is not prefetched, or a caller wants it whole. */
uint32_t swarm_fetch_position(const struct swarm_fetch *fetch);
void swarm_fetch_end_prefetch(struct gossip_swarm *swarm, const struct replica_content_id *content);
bool swarm_fetch_awaits(const struct swarm_fetch *fetch,
                        struct swarm_run run); /* A reader waits for one of its chunks. */
/* The number that stands for a volume in fetches and holders. Errors: NOSPACE, NOMEM. */
int swarm_fetch_volume_number(struct gossip_swarm *swarm, const struct replica_id *volume,
                              uint16_t *ret_number);
void swarm_fetch_on_unwant(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                           struct gossip_update *update);
void swarm_fetch_cancel_token(struct gossip_swarm *swarm, uint64_t token, struct gossip_update *update);
void swarm_fetch_progress_due(struct gossip_swarm *swarm, struct gossip_update *update);
void swarm_fetch_waiter_free(struct gossip_swarm *swarm, struct swarm_waiter *waiter);
void swarm_fetch_release(struct gossip_swarm *swarm, struct swarm_fetch *fetch); /* all its requests */
void swarm_fetch_destroy(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
bool swarm_fetch_destroy_unwanted(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                  struct gossip_update *update); /* true: it is gone */

/* swarm_reader.c: the readers of a content */
/* A reader waits for that chunk, or has read it. */
void swarm_reader_follow(struct gossip_swarm *swarm, struct swarm_fetch *fetch, uint32_t chunk, bool waits);
bool swarm_reader_is_in_order(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* The fetch goes on for a reader, although nobody may be waiting. */
bool swarm_reader_keeps(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* Another node of this zone is loading the content too. */
bool swarm_reader_has_company(const struct swarm_fetch *fetch);
/* A reader needs particular chunks soon. */
bool swarm_reader_is_particular(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* The reader leaves it to complete holders which chunks they give next. */
bool swarm_reader_defers(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);

/* swarm_arrival.c: what is here of it */
void swarm_arrival_scan_some(struct gossip_swarm *swarm, struct gossip_update *update);
void swarm_arrival_scan(struct gossip_swarm *swarm,
                        struct swarm_fetch *fetch); /* what an earlier life left, in slices */
/* The pieces are here and verified. The fetch may be gone afterwards. */
void swarm_arrival_of_run(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run run,
                          uint64_t bytes, struct gossip_update *update);
void swarm_arrival_answer_ranges(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                 struct gossip_update *update);
/* Takes in the chunks that the store has got by sharing. */
void swarm_arrival_find_shared(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* The content vanished: begin anew. */
void swarm_arrival_restart(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                           struct gossip_update *update);
/* Restarts the content's fetch if it counts a chunk that the store has dropped. */
void swarm_arrival_note_damage(struct gossip_swarm *swarm, const struct replica_content_id *content,
                               struct gossip_update *update);
/* Tells every token that it failed, but those that began, or saw progress, less than patience_ms ago; ends
 * the fetch unless somebody else wants it. True: it is gone. */
bool swarm_arrival_fail(struct gossip_swarm *swarm, struct swarm_fetch *fetch, int code, uint32_t patience_ms,
                        struct gossip_update *update);
/* If code is that there is no space, those who want it without a token are told. */
void swarm_arrival_note_room(const struct swarm_fetch *fetch, int code, struct gossip_update *update);
/* Ends a fetch whose content was filled by whomever. True: it is gone, or only waits for the disk. */
bool swarm_arrival_finish_if_filled(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                    struct gossip_update *update);

/* swarm_holder.c: who may have it */
struct swarm_holder *swarm_holder_find(const struct swarm_fetch *fetch, const struct replica_id *store);
struct swarm_holder *swarm_holder_add(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                      const struct replica_id *store, uint16_t volume,
                                      enum swarm_holding state);
/* A holder that is not in the fetch's list. NULL: there is no place for its peer, or no memory. */
struct swarm_holder *swarm_holder_new(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                      const struct replica_id *store, enum swarm_holding state);
bool swarm_holder_is_asked(const struct swarm_holder *holder);
void swarm_holder_free(struct gossip_swarm *swarm, struct swarm_holder *holder);
/* It must be asked what it has, or told what is here, before anything else. */
bool swarm_holder_needs_connect(const struct swarm_holder *holder);
bool swarm_holder_usable(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
void swarm_holder_set_wished(struct gossip_swarm *swarm, struct swarm_holder *holder, bool wished);
bool swarm_fetch_is_urgent(const struct swarm_fetch *fetch);       /* a reader waits for it */
bool swarm_holder_is_neighbour(const struct swarm_holder *holder); /* a live receiver of this zone */
bool swarm_holder_is_alive(const struct gossip_swarm *swarm, const struct replica_id *store);
/* False for a voter that has stopped answering this node. */
bool swarm_holder_is_responsive(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
/* The holder has left a request unanswered since that time. */
void swarm_holder_note_silence(struct gossip_swarm *swarm, const struct swarm_holder *holder,
                               uint64_t since_ms);
bool swarm_holder_has(const struct swarm_holder *holder, uint32_t chunk);
void swarm_holder_set_chunk(struct swarm_holder *holder, uint32_t chunk, bool has); /* it has bits */
/* Takes in what a peer says that it has. */
void swarm_holder_learn(struct gossip_swarm *swarm, struct swarm_holder *holder, enum swarm_holding state,
                        const uint8_t *bitmap, size_t n, uint32_t ids);
void swarm_holder_ready(struct gossip_swarm *swarm, struct swarm_holder *holder);
void swarm_holder_ready_all(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Begins to ask: holders of the directory, connections. */
void swarm_holder_begin_asking(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                               struct gossip_update *update);
/* A small content has no location in a bucket, so the voters are asked. The fetch may be gone afterwards. */
void swarm_holder_ask_directory(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                struct gossip_update *update);
/* A small content's current holder failed; or a large one has nobody left to ask: the next one, or a verdict
 * and a later search. */
void swarm_holder_try_next(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                           struct gossip_update *update);
/* Asks all holders anew, and the directory for others. The fetch may be gone afterwards. */
void swarm_holder_search(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update);
void swarm_holder_search_due(struct gossip_swarm *swarm, struct gossip_update *update);
void swarm_holder_look_due(struct gossip_swarm *swarm, struct gossip_update *update);
void swarm_holder_search_later(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
void swarm_holder_look_later(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
void swarm_fetch_awake(struct gossip_swarm *swarm, struct swarm_fetch *fetch); /* no longer searching */

/* swarm_space.c: space for what is fetched */
/* Whether a caller that is not prefetching wants the whole content, or a range with that chunk. */
bool swarm_space_is_demanded_whole(const struct swarm_fetch *fetch);
bool swarm_space_is_demanded(const struct swarm_fetch *fetch, uint32_t chunk);
/* Begins the content in the store, and reserves the space of a small one. Errors: NOSPACE, BUSY, those of the store. */
int swarm_space_begin(struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* No node has the content: its reservation ends until the next search. */
void swarm_space_release(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Whether a run of chunks of a large content may be requested now. The run may be shortened. */
bool swarm_space_admits(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run *run);
/* Whether a run that this node has leased may be downloaded now. The run may be shortened. */
bool swarm_space_admits_leased(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run *run);
/* Reports refusals to those who want the content. True: the fetch pauses until its next search. */
bool swarm_space_report(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update);
/* A piece has found no space. True: the fetch reserves its space again, or has ended. False: it has tried that already. */
bool swarm_space_retries(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update);
/* Whether the content only passes through the cache, so that others cannot rely on its chunks staying here. */
bool swarm_space_is_transient(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);

/* swarm_follow.c: versions of a file that are fetched at the same time */
/* Lets the store share chunks, and decides whether to wait for more. True: more chunks may be present. */
bool swarm_follow_decide(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Ends the wait once the leader has ended or stalled. True: the fetch is gone. */
bool swarm_follow_look(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update);

/* A receiver that has so many chunks more than another is far ahead of it; those that differ by less are abreast. Those
 * who begin together stay within it: it is several times what may be on its way to one of them. */
#define SWARM_LEAD_CHUNKS 32
static inline uint32_t swarm_lead(const struct swarm_large *large)
{
    return SWARM_LEAD_CHUNKS * large->scale;
}

/* The end of the pages from which chunks are chosen. It may lie beyond the last page. */
static inline uint32_t swarm_pages_end(const struct swarm_large *large)
{
    if (large->is_heir)
        return large->pages;
    return large->page_low + SWARM_WINDOW_PAGES + large->scale / 4;
}

/* swarm_pick.c: which piece next */
#define SWARM_FROM_ANY UINT32_MAX
/* from: of equally rare chunks the first from there on; SWARM_FROM_ANY: any. The run lies within an aligned block of
 * `length` chunks, which is a power of two. */
bool swarm_pick(struct gossip_swarm *swarm, struct swarm_holder *holder, uint32_t from, uint32_t length,
                struct swarm_run *ret_run);
/* Whether ids of chunks may have to be asked for, which nobody waits with until it is his turn. */
bool swarm_pick_needs_ids(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* How many neighbours have the chunk. Returns whether they are at least half of all. */
bool swarm_pick_count_copies(const struct swarm_fetch *fetch, uint32_t chunk, uint32_t *ret_copies);
/* Whether the holder has the ids of that page's chunks. */
bool swarm_pick_has_page(const struct swarm_holder *holder, uint32_t page);
uint32_t swarm_piece_size(const struct replica_content_id *content, uint8_t kind, uint32_t index);

/* swarm_peer.c: other stores, and what was asked of them */
struct swarm_peer *swarm_peer_find(const struct gossip_swarm *swarm, const struct replica_id *store);
/* Membership says so, or it did not answer, and has not since: that others name it does not bring it back. */
bool swarm_peer_is_gone(const struct gossip_swarm *swarm, const struct replica_id *store);
struct swarm_peer *swarm_peer_take(struct gossip_swarm *swarm,
                                   const struct replica_id *store);        /* a reference; NULL: no place */
void swarm_peer_hold(struct gossip_swarm *swarm, struct swarm_peer *peer); /* a further reference */
void swarm_peer_drop(struct gossip_swarm *swarm, struct swarm_peer *peer);
void swarm_peer_expire(struct gossip_swarm *swarm);
void swarm_peer_destroy(struct gossip_swarm *swarm, struct swarm_peer *peer);
void swarm_peer_dirty(struct gossip_swarm *swarm, struct swarm_peer *peer);
/* The store has answered. is_serving: with a piece, a turn or a keepalive, and not just with what it has or lacks. */
void swarm_peer_heard(struct gossip_swarm *swarm, const struct replica_id *store, bool is_serving);
/* It has said something of its own accord: it is not dead, unless it has left. */
void swarm_peer_revive(const struct gossip_swarm *swarm, struct swarm_peer *peer);
struct swarm_request *swarm_peer_request_add(struct gossip_swarm *swarm, struct swarm_holder *holder,
                                             struct swarm_run run, bool turn);
struct swarm_request *swarm_peer_request_find(const struct swarm_fetch *fetch, const struct replica_id *store,
                                              uint8_t kind, uint32_t index);
/* These pieces have arrived, from whichever source. Returns whether the request now has all of its pieces. */
bool swarm_peer_request_fill(struct swarm_request *request, struct swarm_run run);
/* Frees it and returns its credit. cancel: the peer is told. */
void swarm_peer_request_release(struct gossip_swarm *swarm, struct swarm_request *request, bool cancel);

/* swarm_source.c: asking */
void swarm_source_pump(struct gossip_swarm *swarm, struct gossip_update *update);
void swarm_source_measure(struct gossip_swarm *swarm, struct swarm_peer *peer, uint64_t asked_ms);
void swarm_source_on_piece(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                           struct gossip_update *update);
/* A piece could not be stored, because of that error of the store. The fetch may be gone afterwards. */
void swarm_source_on_unstored(struct gossip_swarm *swarm, struct swarm_fetch *fetch, int code,
                              struct gossip_update *update);
void swarm_source_on_refused(struct gossip_swarm *swarm, const struct replica_id *from,
                             const struct swarm_item *item, struct gossip_update *update);

/* swarm_deadline.c: waiting too long */
void swarm_deadline_tick(struct gossip_swarm *swarm, struct gossip_update *update);
void swarm_deadline_take_over(struct gossip_swarm *swarm,
                              struct swarm_fetch *fetch); /* from a slow peer to one that is idle */
void swarm_deadline_member_dead(struct gossip_swarm *swarm, const struct replica_id *store,
                                struct gossip_update *update);

/* swarm_message.c: the wire */
int swarm_message(struct gossip_swarm *swarm, const struct gossip_message *message,
                  struct gossip_update *update);
void swarm_send_connect(struct gossip_swarm *swarm, struct swarm_holder *holder,
                        struct gossip_update *update);
void swarm_send_wish(struct gossip_swarm *swarm, struct swarm_holder *holder, struct gossip_update *update);
void swarm_send_wish_for_any(struct gossip_swarm *swarm, const struct swarm_holder *offer);
void swarm_send_decline(struct gossip_swarm *swarm, const struct replica_id *to,
                        const struct replica_content_id *content, struct gossip_update *update);
void swarm_send_turn(struct gossip_swarm *swarm, const struct swarm_wish *wish, uint32_t run,
                     struct gossip_update *update);
void swarm_send_wait(struct gossip_swarm *swarm, const struct replica_id *to, struct gossip_update *update);
void swarm_send_asks(struct gossip_swarm *swarm, struct swarm_peer *peer, struct gossip_update *update);
void swarm_send_cancels(struct gossip_swarm *swarm, struct swarm_peer *peer, struct gossip_update *update);
void swarm_send_cancel_later(struct swarm_peer *peer, const struct swarm_request *request);
void swarm_send_refuse(struct gossip_swarm *swarm, const struct replica_id *to,
                       const struct swarm_item *items, size_t n, const struct replica_id *others,
                       size_t others_n, struct gossip_update *update);
struct swarm_holdings;
/* Adds the bitmap, the features and the ids to the map, and sends it. */
void swarm_send_map(struct gossip_swarm *swarm, const struct replica_id *to, struct swarm_holdings *map,
                    struct gossip_update *update);
/* A MAP that offers all of a content that this voter relays from the bucket. It gives no turns. */
void swarm_send_relay_map(struct gossip_swarm *swarm, const struct replica_id *to, struct swarm_holdings *map,
                          struct gossip_update *update);
void swarm_send_completed(struct gossip_swarm *swarm, const struct replica_id *to,
                          const struct replica_content_id *content);
/* These chunks are here. */
void swarm_send_have(struct gossip_swarm *swarm, const struct swarm_holder *holder, const uint32_t *chunks,
                     uint32_t n, struct gossip_update *update);

/* swarm_batch.c: several messages in one */

/* Sends swarm->payload. */
void swarm_batch_send(struct gossip_swarm *swarm, const struct replica_id *to, enum swarm_message type,
                      bool may_join);
void swarm_batch_flush_all(struct gossip_swarm *swarm);

/* swarm_news.c: when other receivers hear what has changed here */
/* The chunks first + i, for each bit i of `chunks`, have arrived. */
void swarm_news_of_chunks(struct gossip_swarm *swarm, struct swarm_fetch *fetch, uint32_t first,
                          uint64_t chunks, struct gossip_update *update);
/* The ids of further pages' chunks are here. */
void swarm_news_of_ids(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update);
/* The content is complete. */
void swarm_news_of_end(struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* That chunk is no longer here. */
void swarm_news_of_loss(struct gossip_swarm *swarm, struct swarm_large *large, uint32_t chunk);
/* Nothing is known to be here any more. */
void swarm_news_forget(struct swarm_large *large);
/* The fetch is about to end before the content is complete; its chunks stay, and are given to others. */
void swarm_news_tell_rest(struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                          struct gossip_update *update);
/* A message goes to that peer anyway, so it hears the news of all contents. */
void swarm_news_tell_peer(struct gossip_swarm *swarm, struct swarm_peer *peer);
void swarm_news_close(struct gossip_swarm *swarm);
void swarm_news_tell_due(struct gossip_swarm *swarm, struct gossip_update *update);

/* swarm_pace.c: how many runs are in flight, and how long they are */
void swarm_pace_given(struct gossip_swarm *swarm, const struct swarm_upload *upload);
/* is_buffered: the run waited in memory at this node. */
void swarm_pace_taken(struct gossip_swarm *swarm, const struct swarm_request *request, bool is_buffered);
void swarm_pace_note(struct swarm_pace *pace, const struct swarm_sample *sample);
/* The peer answered after that time. */
void swarm_pace_answered(struct swarm_peer *peer, uint64_t took_ms);
uint32_t swarm_pace_at_once(const struct swarm_pace *pace);
/* The part of swarm_pace_at_once that the rate and the round trip require. */
uint32_t swarm_pace_streams(const struct swarm_pace *pace);
/* The length of the runs to request from that holder, and to give to a receiver that wants `wanted`. Powers of two. */
uint32_t swarm_pace_run_to_take(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
uint32_t swarm_pace_run_to_give(const struct swarm_pace *pace, uint32_t wanted);
/* Sets large->scale. */
void swarm_pace_rescale(const struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Whether there is a place for another chunk of that holder's, and whether it is worth telling it so. */
bool swarm_pace_may_take(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
bool swarm_pace_may_wish(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
/* The same for a peer's pool, in which starved contents need no place. */
bool swarm_pace_pool_may_take(const struct gossip_swarm *swarm, const struct swarm_peer *peer);
uint32_t swarm_pace_pool_free_wishes(const struct gossip_swarm *swarm);
/* Whether the fetch takes a run even if other contents occupy all places. */
bool swarm_pace_is_starved(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* Chunks that one holder, of this zone or of another, may give in a turn. */
uint32_t swarm_pace_share(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch, bool far);

/* swarm_first.c: the first chunk of a reader who comes while others fetch */
/* Whether ids had better be asked of another holder; whether this one is asked for a chunk without a turn. */
bool swarm_first_passes_over(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
bool swarm_first_needs_no_turn(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
/* An upload is queued, or has ended; that store says that it takes turns. */
void swarm_first_on_asked(struct gossip_swarm *swarm, const struct swarm_upload *upload);
void swarm_first_on_given(struct gossip_swarm *swarm, const struct swarm_upload *upload);
void swarm_first_on_wish(struct gossip_swarm *swarm, const struct replica_id *store);

/* Times what a transfer takes that it is waited for; then others go on beside it. */
#define SWARM_PATIENCE 3
uint64_t swarm_turn_patience_ms(const struct gossip_swarm *swarm, const struct swarm_pace passing[2],
                                bool far);
static inline uint32_t swarm_smooth(uint32_t smoothed, uint64_t took_ms)
{
    return smoothed == 0 ? (uint32_t)took_ms + 1 : (uint32_t)((7 * (uint64_t)smoothed + took_ms) / 8) + 1;
}

/* swarm_wish.c: a receiver's side of turns */
/* The content is to go before the others that this node wishes for at that holder. */
bool swarm_wish_is_urgent(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
/* The holder knows all that a new wish would tell it. */
bool swarm_wish_stands(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
/* The holder has known of a wish for so long, and has given no turn. */
bool swarm_wish_is_older(const struct gossip_swarm *swarm, const struct swarm_holder *holder, uint64_t ms);
void swarm_wish(struct gossip_swarm *swarm, struct swarm_holder *holder, struct gossip_update *update);
/* What a TURN says. */
struct swarm_turn {
    struct replica_content_id content;
    uint32_t runs, run; /* how many runs may be requested, and their greatest length */
    uint32_t first;     /* the best chunk to begin with */
    uint32_t usual_ms;  /* the time that the holder's runs take for each chunk; 0: not known */
};
void swarm_wish_on_turn(struct gossip_swarm *swarm, const struct replica_id *from,
                        const struct swarm_turn *turn, struct gossip_update *update);

bool swarm_wish_can_take(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
/* Requests the run in answer to the turn. False: there is no memory. */
bool swarm_wish_request(struct gossip_swarm *swarm, struct swarm_holder *holder, struct swarm_run run,
                        const struct swarm_turn *turn);

/* swarm_pool.c: one wish for all contents */

bool swarm_pool_accepts(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
static inline bool swarm_pool_has(const struct swarm_holder *holder)
{
    return replica_list_is_linked(&holder->offer);
}
void swarm_pool_add(struct gossip_swarm *swarm, struct swarm_holder *holder);
void swarm_pool_remove(struct gossip_swarm *swarm, struct swarm_holder *holder);
/* Wishes at once if the content is starved. */
void swarm_pool_hasten(struct gossip_swarm *swarm, const struct swarm_holder *offer);
/* Sends the wishes for which there are places. */
void swarm_pool_wish(struct gossip_swarm *swarm);
/* False: the turn is to be declined. */
bool swarm_pool_take_turn(struct gossip_swarm *swarm, struct swarm_peer *peer, const struct swarm_turn *turn);

/* swarm_turn.c: whose turn it is */
void swarm_turn_pass_slow(struct gossip_swarm *swarm);
/* wanted: its volume, content, run and is_urgent. */
void swarm_turn_on_wish(struct gossip_swarm *swarm, const struct gossip_principal *from,
                        const struct swarm_item *wanted, struct gossip_update *update);
/* The peer requests that item, in a turn or not. Returns how many runs it was given. */
uint32_t swarm_turn_taken(struct gossip_swarm *swarm, struct swarm_peer *peer, const struct swarm_item *item);
/* A receiver told that it has a chunk: what was given to it of that has arrived. */
void swarm_turn_heard_of(struct gossip_swarm *swarm, const struct replica_id *store,
                         const struct replica_content_id *content, uint32_t chunk);
/* New chunks are here. While the uplink has free places, neighbours that lack them get a turn without wishing for it. */
void swarm_turn_offer(struct gossip_swarm *swarm, const struct swarm_fetch *fetch, uint32_t chunk);
bool swarm_turn_is_wished(const struct swarm_peer *peer, const struct replica_content_id *content);
void swarm_turn_forget_wishes(struct gossip_swarm *swarm, struct swarm_peer *peer);
void swarm_turn_give(struct gossip_swarm *swarm, struct gossip_update *update);

/* swarm_zone.c: other zones */
uint64_t swarm_zone_of(const struct gossip_swarm *swarm, const struct replica_id *store);
bool swarm_zone_is_far(const struct gossip_swarm *swarm, const struct replica_id *store);
/* The higher, the sooner does that receiver bring the content into its zone. */
uint64_t swarm_zone_rank(const struct replica_content_id *content, const struct replica_id *store);
/* That store seems to fetch the content, too. */
void swarm_zone_note(const struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                     const struct replica_id *store);
/* It has said whether it takes part in fetching the content. */
void swarm_zone_heard(const struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                      const struct replica_id *store, bool fetches);
/* Others count on whoever takes part in fetching the content: if that has changed, they hear of it. */
void swarm_zone_tell(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update);
/* Compares the time that a completed request took with the usual time at its holder. */
void swarm_zone_compare(struct gossip_swarm *swarm, const struct swarm_request *request);
/* Before choosing among another zone's chunks */
void swarm_zone_share(const struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Whether another chunk may be asked of the holder's zone, if max are taken at once from all. */
bool swarm_zone_has_place(const struct gossip_swarm *swarm, const struct swarm_holder *holder, uint32_t max);
/* Those of the word that this node may ask of that holder in another zone */
uint64_t swarm_zone_imports(const struct swarm_holder *holder, size_t word);
/* Others are to bring into this zone what is missing. */
bool swarm_zone_waits(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);

/* swarm_ledger.c: what a holder remembers of a content. Who asked about it, … */
void swarm_ledger_remember(struct gossip_swarm *swarm, const struct replica_content_id *content,
                           const struct replica_id *store, bool fetches);
/* … some of these, not the one who asks; and the next chunks that were not given in this round, at most so many aligned runs, which count
 * as given from then on. Returns how many; 0: all are on their way. */
size_t swarm_ledger_others(struct gossip_swarm *swarm, const struct replica_content_id *content,
                           const struct replica_id *asker, struct replica_id ret[SWARM_OTHERS_MAX]);
uint32_t swarm_ledger_next(struct gossip_swarm *swarm, const struct replica_content_id *content, bool far,
                           uint32_t runs, uint32_t run, uint32_t *ret_first);
/* How many have asked about the content lately. */
uint64_t swarm_ledger_count(const struct gossip_swarm *swarm, const struct replica_content_id *content);
/* Of several contents that one receiver wishes for, the one with the lowest rank is given first. */
uint64_t swarm_ledger_rank(const struct gossip_swarm *swarm, const struct swarm_wish *wish);
/* They were given, or not after all. */
void swarm_ledger_note(struct gossip_swarm *swarm, const struct replica_content_id *content, bool far,
                       uint32_t first, uint32_t n, bool given);
/* Whether that receiver is given ids of chunks now. If not, others have them soon, and pass them on. */
bool swarm_ledger_gives_ids(struct gossip_swarm *swarm, const struct replica_content_id *content,
                            const struct replica_id *store);
/* Counts the chunks of a receiver's bitmap as given, so that turns name the others. */
void swarm_ledger_note_inherited(struct gossip_swarm *swarm, const struct replica_content_id *content,
                                 bool far, const uint8_t *bitmap, size_t n);
/* The pause of an importer that asks about the content now (swarm_crowd.h). */
uint32_t swarm_ledger_give_turn(struct gossip_swarm *swarm, const struct replica_content_id *content);
void swarm_ledger_expire(struct gossip_swarm *swarm);
void swarm_ledger_close_all(struct gossip_swarm *swarm);

/* swarm_serve.c: giving */
bool swarm_serve_is_allowed(const struct gossip_swarm *swarm, const struct gossip_principal *from,
                            const struct replica_id *volume, const struct replica_content_id *content,
                            struct gossip_update *update);
/* Whether the content is a small append that would wait behind other data. It then needs no turn, and its new pieces go first. */
bool swarm_serve_is_express(const struct gossip_swarm *swarm, const struct replica_content_id *content);
bool swarm_serve_derives(const struct gossip_swarm *swarm, const struct replica_id *volume,
                         const struct replica_content_id *content);
void swarm_serve_connect(struct gossip_swarm *swarm, const struct gossip_principal *from,
                         const struct replica_id *volume, const struct replica_content_id *content,
                         const uint8_t *bitmap, size_t bitmap_n, uint64_t features, uint32_t ids,
                         struct gossip_update *update);
void swarm_serve_asks(struct gossip_swarm *swarm, const struct gossip_principal *from,
                      struct swarm_item *items, size_t n, struct gossip_update *update);
/* A run starts at once, and a single piece is queued. Errors: BUSY. */
int swarm_serve_add_upload(struct gossip_swarm *swarm, struct swarm_peer *peer, const struct swarm_item *item,
                           struct gossip_update *update);
void swarm_serve_cancels(struct gossip_swarm *swarm, const struct replica_id *from,
                         const struct swarm_item *items, size_t n);
void swarm_serve_forget(struct gossip_swarm *swarm, struct swarm_peer *peer);
void swarm_serve_upload_end(struct gossip_swarm *swarm, struct swarm_upload *upload);
void swarm_serve_uploaded(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                          struct gossip_update *update);
void swarm_serve_upload_some(struct gossip_swarm *swarm, struct gossip_update *update);
/* How many more runs of several chunks may be sent to that receiver now. */
uint32_t swarm_serve_free_runs(const struct gossip_swarm *swarm, const struct swarm_peer *peer);
void swarm_serve_close(struct gossip_swarm *swarm);

/* swarm_report.c: what is told to people. An event is counted before it is dealt with. */
void swarm_report_event(struct gossip_swarm *swarm, const struct gossip_swarm_event *event);
void swarm_report_forget(struct gossip_swarm *swarm, struct swarm_fetch *fetch);

/* swarm_check.c: asserts what must hold between steps; walks everything. */
void swarm_check_invariants(const struct gossip_swarm *swarm);

static inline bool swarm_bit(const uint64_t *bits, uint32_t index)
{
    return bits[index / 64] >> (index % 64) & 1;
}

static inline void swarm_bit_set(uint64_t *bits, uint32_t index, bool value)
{
    if (value)
        bits[index / 64] |= (uint64_t)1 << (index % 64);
    else
        bits[index / 64] &= ~((uint64_t)1 << (index % 64));
}

static inline size_t swarm_bit_words(uint32_t n)
{
    return ((size_t)n + 63) / 64;
}

/* The lowest n bits of a word; n is 64 at most. */
static inline uint64_t swarm_bit_mask(uint32_t n)
{
    return n < 64 ? ((uint64_t)1 << n) - 1 : UINT64_MAX;
}

/* The bits of that word whose indexes are in [low, end). */
static inline uint64_t swarm_bit_range(size_t word, uint32_t low, uint32_t end)
{
    const uint32_t first = (uint32_t)word * 64;
    return (end <= first ? 0 : swarm_bit_mask(end - first)) &
           ~(low <= first ? 0 : swarm_bit_mask(low - first));
}

/* How many of n bits are set. Further bits of the last word have to be zero. */
static inline uint32_t swarm_bit_count(const uint64_t *bits, uint32_t n)
{
    uint32_t count = 0;
    for (size_t i = 0; i < swarm_bit_words(n); i++)
        for (uint64_t word = bits[i]; word != 0; word &= word - 1)
            count++;
    return count;
}

#endif
