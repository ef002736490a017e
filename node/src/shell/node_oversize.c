/* Files that were written on a cache, or are put there, and for which it has no space: they are larger than it,
 * alone or together, or what else is here may not go. To be committed they become contents, and have to stay
 * until the voters have them. The cache is larger by as much until then, so that nothing else has to go for
 * them:
 *
 *   one finds no space ─take─▸ it is brought in again ─settled─▸ a content ─the voters have it─▸ let go of
 *                                    └─ that failed, or the view dropped it meanwhile ─▸ forgotten
 *
 * A node that starts anew counts them like all others, until they are committed: what is taken then has to make
 * up for that, too. */
#include "shell/node_internal.h"

#include "replica/contents_files.h"
#include "replica/pack.h"

#include <assert.h>
#include <stdlib.h>

/* The cache grows by no less than this part of it: many small files then share what was made for the first, and
 * only that one is kept track of. */
#define STEP_SHARE 16

struct node_oversize {
    struct node_post post; /* to forget it, as that takes a step */
    struct node *node;
    struct node_oversize *next;
    const void *who;                   /* brings it in; NULL: he has */
    uint64_t bytes;                    /* by which the cache is larger */
    struct replica_content_id content; /* once it is one */
    bool is_asked;                     /* whether it may go */
    bool is_released;                  /* it has gone, and is about to be forgotten */
};

/* By a step at once: else what is cached would go for it until others are told of the new limit. */
static void stretch(struct node *node, uint64_t bytes)
{
    node->oversize_bytes = bytes;
    replica_contents_set_capacity(node->store->contents, node_space_limit(node->config, false) + bytes);
    node_space_tell_now(node);
}

static void forget(struct node *node, struct node_oversize *gone)
{
    struct node_oversize **at = &node->oversize;
    while (*at != gone)
        at = &(*at)->next;
    *at = gone->next;
    assert(node->oversize_bytes >= gone->bytes);
    stretch(node, node->oversize_bytes - gone->bytes);
    free(gone);
}

static struct node_oversize *find(const struct node *node, const void *who)
{
    struct node_oversize *found = node->oversize;
    assert(who != NULL);
    while (found != NULL && found->who != who)
        found = found->next;
    return found;
}

bool node_oversize_may_take(const struct node *node, const void *who)
{
    assert(node_loop_is_here(node->loop));
    return !node_votes(node) && node_space_limit(node->config, false) > 0 && !node->ending &&
           find(node, who) == NULL;
}

/* By how much the cache has to grow for it. */
static uint64_t lacking_bytes(struct node *node, uint64_t size)
{
    const uint64_t usual = node_space_limit(node->config, false), limit = usual + node->oversize_bytes;
    struct replica_contents_totals totals;
    uint64_t bytes = size > usual / STEP_SHARE ? size : usual / STEP_SHARE;
    replica_contents_totals(node->store->contents, &totals);
    if (totals.bytes > limit && totals.bytes - limit + size > bytes)
        bytes = totals.bytes - limit + size;
    return bytes + bytes / (GOSSIP_PEER_SPARE - 1) + 1; /* without the part that is kept free of it */
}

bool node_oversize_take(struct node *node, const void *who, uint64_t size, bool nothing_goes)
{
    struct node_oversize *taken;
    if (!node_oversize_may_take(node, who) || (size < node_space_limit(node->config, false) && !nothing_goes))
        return false;
    taken = calloc(1, sizeof *taken);
    if (taken == NULL)
        return false;
    taken->node = node;
    taken->who = who;
    taken->bytes = lacking_bytes(node, size);
    taken->next = node->oversize;
    node->oversize = taken;
    stretch(node, node->oversize_bytes + taken->bytes);
    return true;
}

void node_oversize_settled(struct node *node, const void *who, const struct replica_content_id *content)
{
    struct node_oversize *settled = find(node, who);
    if (settled == NULL)
        return;
    if (content == NULL) {
        forget(node, settled);
        return;
    }
    settled->who = NULL;
    settled->content = *content;
}

static void forget_released(void *context)
{
    struct node_oversize *released = context;
    assert(released->is_released);
    forget(released->node, released);
}

/* Whoever begins to read it again before this is heard finds a cache of the usual size: what he is given is not
 * what was written here. */
static void on_released(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_oversize *settled = context;
    struct replica_pack_reader reader;
    uint64_t contents = 0;
    size_t items;
    if (!final)
        return;
    settled->is_asked = false;
    if (code != 0) /* not now */
        return;
    replica_pack_reader_init(&reader, result, n);
    replica_pack_read_array(&reader, GOSSIP_RELEASED_ITEMS, &items);
    replica_pack_read_uint(&reader, UINT64_MAX, &contents);
    settled->is_released = contents > 0;
    if (!settled->is_released)
        return;
    settled->post = (struct node_post){.call = forget_released, .context = settled};
    node_loop_post(settled->node->loop, &settled->post);
}

void node_oversize_look(struct node *node)
{
    struct node_oversize *next;
    if (node->failed != 0)
        return;
    for (struct node_oversize *settled = node->oversize; settled != NULL; settled = next) {
        struct gossip_peer_request request = {
            .kind = GOSSIP_PEER_RELEASE, .offered = &settled->content, .offered_n = 1};
        next = settled->next;
        if (settled->who != NULL || settled->is_asked || settled->is_released)
            continue;
        if (replica_contents_state(node->store->contents, &settled->content) == REPLICA_CONTENTS_ABSENT) {
            forget(node, settled);
            continue;
        }
        settled->is_asked = true;
        node_request(node, &request, on_released, settled);
    }
}

void node_oversize_close(struct node *node)
{
    while (node->oversize != NULL) {
        struct node_oversize *gone = node->oversize;
        node->oversize = gone->next;
        free(gone);
    }
}
