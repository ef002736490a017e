#include "bucket/read/bucket_link.h"

#include "bucket/read/bucket_origin.h"
#include "gossip/rpc.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/table.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define LINKS_MAX    2048 /* about 6 MB. A further one replaces the least recently used one that is idle. */
#define LINK_MS      (45 * 60 * 1000) /* The Hub's last for an hour. */
#define PAUSES_MAX   32               /* A further one replaces the one that ends first. */
#define PAUSE_MS_MAX (11 * 60 * 1000) /* over twice the Hub's window */
#define SILENCE_MS   2000             /* of the resolver, after which this node resolves */
/* A file is resolved so often within that time, however many reads fail. Further ones get the last result. */
#define ATTEMPTS_MAX 4
#define ATTEMPTS_MS  10000

struct link {
    struct replica_slot slot;
    struct replica_link used, due;
    struct replica_id volume;
    struct replica_content_id content;
    struct replica_origin_object object;
    enum { LINK_UNKNOWN, LINK_ASKING, LINK_RESOLVING, LINK_KNOWN, LINK_FAILED } state;
    /* KNOWN: the link. ASKING, RESOLVING: the refused one, or nothing. FAILED: the reason, with its NUL. */
    struct replica_buffer text;
    int code;          /* FAILED */
    uint64_t until_ms; /* KNOWN */
    unsigned attempts;
    uint64_t attempts_ms; /* when the first of them began */
    struct replica_list users;
};

struct bucket_links {
    struct replica_table table;
    struct replica_list used; /* all links, the least recently used one first */
    struct replica_list due;  /* those whose users get their answer in the next timer step */
    struct replica_list users;
    struct pause {
        struct replica_id volume;
        uint64_t end_ms;
    } pauses[PAUSES_MAX];
};

static void code_text(struct replica_codec *c, struct bucket_link_text *text)
{
    replica_codec_bin(c, &text->bytes, &text->n, BUCKET_LINK_SIZE_MAX);
}

void bucket_link_code_question(struct replica_codec *c, struct bucket_link_question *question)
{
    replica_codec_begin(c);
    replica_codec_content_id(c, &question->content);
    code_text(c, &question->refused);
    replica_codec_end(c);
}

void bucket_link_code_answer(struct replica_codec *c, struct bucket_link_answer *answer)
{
    replica_codec_begin(c);
    code_text(c, &answer->link);
    replica_codec_uint(c, &answer->pause_ms, UINT32_MAX);
    replica_codec_end(c);
}

/* Pauses */

uint64_t bucket_link_pause_end_ms(const struct gossip_bucket *bucket, const struct replica_id *volume)
{
    for (size_t i = 0; bucket->links != NULL && i < PAUSES_MAX; i++)
        if (replica_id_equal(&bucket->links->pauses[i].volume, volume))
            return bucket->links->pauses[i].end_ms;
    return 0;
}

static uint32_t pause_left_ms(const struct gossip_bucket *bucket, const struct replica_id *volume)
{
    if (REPLICA_MUTANT(ORIGIN_IGNORE_PAUSE))
        return 0;
    return (uint32_t)replica_excess(bucket_link_pause_end_ms(bucket, volume), bucket->time.now_ms);
}

static void begin_pause(struct gossip_bucket *bucket, const struct replica_id *volume, uint32_t pause_ms)
{
    struct pause *pauses = bucket->links->pauses, *chosen = pauses;

    for (struct pause *pause = pauses; pause < pauses + PAUSES_MAX; pause++) {
        if (replica_id_equal(&pause->volume, volume)) {
            chosen = pause;
            break;
        }
        if (pause->end_ms < chosen->end_ms)
            chosen = pause;
    }
    *chosen = (struct pause){*volume, bucket->time.now_ms + replica_min(pause_ms, PAUSE_MS_MAX)};
}

/* The table */

static bool is_pending(const struct link *link)
{
    return link->state == LINK_ASKING || link->state == LINK_RESOLVING;
}

static void free_link(struct bucket_links *links, struct link *link)
{
    replica_table_remove(&links->table, &link->slot);
    replica_list_remove(&links->used, &link->used);
    replica_list_remove(&links->due, &link->due);
    replica_buffer_close(&link->text);
    free(link);
}

/* The links that are in use are limited by the downloads and the requests in progress. */
static void evict_link(struct bucket_links *links)
{
    REPLICA_LIST_EACH (struct link, link, &links->used, used) {
        if (!is_pending(link) && link->users.n == 0) {
            free_link(links, link);
            return;
        }
    }
}

/* The id of a content covers its volume. */
static struct link *find_link(const struct bucket_links *links, const struct replica_content_id *content)
{
    REPLICA_TABLE_MATCHES (struct link, link, &links->table, slot, replica_u64_decode(content->root))
        if (replica_content_id_equal(&link->content, content))
            return link;
    return NULL;
}

/* NULL: there is no memory. */
static struct link *open_link(struct bucket_links *links, const struct replica_id *volume,
                              const struct replica_origin_object *object)
{
    const struct replica_content_id content = replica_origin_id(volume, object);
    struct link *link = find_link(links, &content);

    if (link == NULL) {
        if (links->used.n >= LINKS_MAX)
            evict_link(links);
        link = calloc(1, sizeof *link);
        if (link == NULL ||
            replica_table_add(&links->table, &link->slot, replica_u64_decode(content.root)) != 0) {
            free(link);
            return NULL;
        }
        link->volume = *volume;
        link->content = content;
    }

    link->object = *object; /* It may name a newer revision. */
    replica_list_remove(&links->used, &link->used);
    replica_list_append(&links->used, &link->used);
    return link;
}

void bucket_link_note_pause(struct gossip_bucket *bucket, const struct replica_id *volume,
                            const struct replica_origin_object *object, uint32_t pause_ms)
{
    const struct replica_content_id content = replica_origin_id(volume, object);

    assert(bucket->links != NULL);

    begin_pause(bucket, volume, pause_ms);

    /* This link leads to the origin itself, so it must not be used during the pause. */
    struct link *link = find_link(bucket->links, &content);
    if (link != NULL && link->state == LINK_KNOWN)
        link->state = LINK_UNKNOWN;
}

/* Getting a link */

static void make_due(struct gossip_bucket *bucket, struct link *link)
{
    assert(!is_pending(link));

    if (!replica_list_is_linked(&link->due))
        replica_list_append(&bucket->links->due, &link->due);
    bucket->update->again = true;
}

static int set_known(struct gossip_bucket *bucket, struct link *link, const uint8_t *bytes, size_t n)
{
    link->state = LINK_KNOWN;
    link->until_ms = bucket->time.now_ms + LINK_MS;
    replica_buffer_clear(&link->text);
    make_due(bucket, link);

    if (n == 0 || n > BUCKET_LINK_SIZE_MAX || memchr(bytes, '\0', n) != NULL)
        return 0;
    return replica_buffer_append(&link->text, bytes, n);
}

static int set_failed(struct gossip_bucket *bucket, struct link *link, int code, const char *reason)
{
    link->state = LINK_FAILED;
    link->code = code;
    replica_buffer_clear(&link->text);
    make_due(bucket, link);
    return replica_buffer_append(&link->text, reason, strlen(reason) + 1);
}

/* An attempt that the pause has ended does not count, so that the next one can follow the pause. */
static void set_paused(struct gossip_bucket *bucket, struct link *link, uint32_t pause_ms)
{
    assert(link->attempts > 0);

    begin_pause(bucket, &link->volume, pause_ms);
    link->attempts--;
    link->state = LINK_UNKNOWN;
    make_due(bucket, link);
}

static int on_resolved(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct link *link = context;

    assert(link->state == LINK_RESOLVING);

    if (answer->code == 0)
        return set_known(bucket, link, answer->data, answer->size);
    if (answer->pause_ms == 0)
        return set_failed(bucket, link, answer->code, answer->reason);

    set_paused(bucket, link, answer->pause_ms);
    return 0;
}

static int resolve_at_origin(struct gossip_bucket *bucket, struct link *link)
{
    const struct gossip_volume *entry = bucket_origin_entry(bucket, &link->volume);

    if (entry == NULL)
        return set_failed(bucket, link, REPLICA_E_IO, "the volume no longer exists");

    struct gossip_bucket_order *order =
        bucket_origin_new_order(GOSSIP_BUCKET_PRESIGN_GET, entry, &link->object);
    if (order != NULL)
        (void)replica_buffer_append(&order->url, link->text.data, link->text.size);
    link->state = LINK_RESOLVING;
    return bucket_call_shell(bucket, order, on_resolved, link);
}

/* The resolver may lack the credentials or the network that this node has. */
static int on_answered(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct link *link = context;
    struct bucket_link_answer told = {.pause_ms = 0};

    assert(link->state == LINK_ASKING);

    if (answer->code != 0 || BUCKET_READ(answer, bucket_link_code_answer, &told) != 0)
        return resolve_at_origin(bucket, link);
    if (told.pause_ms == 0)
        return set_known(bucket, link, told.link.bytes, told.link.n);

    set_paused(bucket, link, told.pause_ms);
    return 0;
}

/* The first voter that answers, or else this node. */
static const struct replica_id *choose_resolver(const struct gossip_bucket *bucket,
                                                const struct replica_id *volume)
{
    const struct gossip_volume *entry = bucket_origin_entry(bucket, volume);

    for (size_t i = 0; entry != NULL && i < entry->configuration.voters_n; i++) {
        const struct replica_id *voter = &entry->configuration.voters[i];

        if (replica_id_equal(voter, &bucket->self) || gossip_rpc_is_responsive(bucket->rpc, voter))
            return voter;
    }
    return &bucket->self;
}

static int renew_link(struct gossip_bucket *bucket, struct link *link, bool is_refused, bool is_for_peer)
{
    const struct replica_id *resolver = choose_resolver(bucket, &link->volume);

    link->attempts++;
    if (!is_refused)
        replica_buffer_clear(&link->text);
    if (is_for_peer || replica_id_equal(resolver, &bucket->self))
        return resolve_at_origin(bucket, link);

    const struct bucket_question question = {
        .volume = link->volume, .to = *resolver, .method = BUCKET_METHOD_LINK, .silence_ms = SILENCE_MS};
    const struct bucket_link_question payload = {link->content, {link->text.data, link->text.size}};
    link->state = LINK_ASKING;
    return BUCKET_ASK(bucket, question, bucket_link_code_question, &payload, on_answered, link);
}

static bool may_attempt(const struct gossip_bucket *bucket, struct link *link)
{
    if (link->attempts == 0 || bucket->time.now_ms >= link->attempts_ms + ATTEMPTS_MS) {
        link->attempts = 0;
        link->attempts_ms = bucket->time.now_ms;
    }
    return link->attempts < ATTEMPTS_MAX && pause_left_ms(bucket, &link->volume) == 0;
}

int bucket_link_get(struct gossip_bucket *bucket, const struct replica_id *volume,
                    const struct replica_origin_object *object, struct bucket_link_text refused,
                    struct bucket_link_user *user)
{
    assert(!replica_list_is_linked(&user->waiting));

    if (bucket->links == NULL && (bucket->links = calloc(1, sizeof *bucket->links)) == NULL) {
        free(user);
        return REPLICA_E_NOMEM;
    }
    if (!replica_list_is_linked(&user->in_table))
        replica_list_append(&bucket->links->users, &user->in_table);

    struct link *link = open_link(bucket->links, volume, object);
    if (link == NULL)
        return REPLICA_E_NOMEM;
    replica_list_append(&link->users, &user->waiting);

    /* Two voters that take each other for the resolver would wait for ever. */
    if (link->state == LINK_ASKING && user->is_peer) {
        bucket_call_forget(bucket, link);
        return resolve_at_origin(bucket, link);
    }
    if (is_pending(link))
        return 0;

    const bool is_known = link->state == LINK_KNOWN && bucket->time.now_ms < link->until_ms;
    const bool is_refused =
        is_known && refused.n > 0 &&
        replica_bytes_compare(refused.bytes, refused.n, link->text.data, link->text.size) == 0;
    if ((!is_known || is_refused) && may_attempt(bucket, link))
        return renew_link(bucket, link, is_refused, user->is_peer);

    if ((!is_known || is_refused) && pause_left_ms(bucket, volume) > 0)
        link->state = LINK_UNKNOWN;
    make_due(bucket, link);
    return 0;
}

void bucket_link_free_user(struct gossip_bucket *bucket, struct bucket_link_user *user)
{
    assert(!replica_list_is_linked(&user->waiting));

    replica_list_remove(&bucket->links->users, &user->in_table);
    free(user);
}

/* Answering */

/* During a pause, only a link that leads elsewhere is of use. */
static struct bucket_answer describe_link(const struct gossip_bucket *bucket, const struct link *link,
                                          char reason[BUCKET_REASON_MAX])
{
    const struct gossip_volume *entry = bucket_origin_entry(bucket, &link->volume);
    const uint32_t pause_ms = pause_left_ms(bucket, &link->volume);

    if (link->state == LINK_KNOWN && (link->text.size > 0 || pause_ms == 0))
        return (struct bucket_answer){.reason = "", .data = link->text.data, .size = link->text.size};

    if (link->state == LINK_FAILED && pause_ms == 0) {
        snprintf(reason, BUCKET_REASON_MAX, "%s", (const char *)link->text.data);
        return (struct bucket_answer){.code = link->code, .reason = reason};
    }

    snprintf(reason, BUCKET_REASON_MAX,
             "cannot read %s/%.512s: the origin's rate limit is reached, so all nodes wait for %" PRIu32 " s",
             entry != NULL ? entry->origin.url : "", link->object.key, (pause_ms + 999) / 1000);
    return (struct bucket_answer){.code = REPLICA_E_UNAVAILABLE, .reason = reason, .pause_ms = pause_ms};
}

/* A callback may use the link again, or replace it. So each call is for one user. */
static int answer_next_user(struct gossip_bucket *bucket)
{
    struct link *link = REPLICA_ITEM(bucket->links->due.first, struct link, due);
    char reason[BUCKET_REASON_MAX];

    if (is_pending(link) || link->users.n == 0) {
        replica_list_remove(&bucket->links->due, &link->due);
        return 0;
    }

    struct bucket_link_user *user =
        REPLICA_ITEM(replica_list_pop(&link->users), struct bucket_link_user, waiting);
    const struct bucket_answer answer = describe_link(bucket, link, reason);
    return user->done(bucket, user, &answer);
}

/* Callbacks add further users, which wait for the next step. */
static int answer_users(struct gossip_bucket *bucket)
{
    const struct bucket_links *links = bucket->links;
    int rv = 0;

    if (links == NULL)
        return 0;

    for (size_t left = links->due.n + links->users.n; rv == 0 && left > 0 && links->due.n > 0; left--)
        rv = answer_next_user(bucket);
    if (links->due.n > 0)
        bucket->update->again = true;
    return rv;
}

static void close_links(struct gossip_bucket *bucket)
{
    struct bucket_links *links = bucket->links;

    if (links == NULL)
        return;

    REPLICA_LIST_EACH (struct link, link, &links->used, used)
        free_link(links, link);
    REPLICA_LIST_EACH (struct bucket_link_user, user, &links->users, in_table)
        free(user);
    replica_table_close(&links->table);
    free(links);
    bucket->links = NULL;
}

const struct bucket_part bucket_link_part = {.tick_node = answer_users, .close_node = close_links};
