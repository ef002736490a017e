/* Contents that are too large to be here whole (replica_contents_narrow). Their readers get all of them, a
 * few chunks at a time: before one is asked for that has no place, another one goes.
 *
 * A hand moves round the chunks. It takes those that were read to their end, as who reads in order does not
 * come back. It passes by what came, or was asked for, since it was there last: somebody is about to read
 * that. So a reader in order has the hand behind him; and chunks that are read here and there stay for about
 * as long as those that nobody wants.
 *
 * What is here is offered to others like any content. Now and then they are told what went; before that they
 * may ask for it, and hear that it is not here. */
#include "swarm/swarm.h"

#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

#define READERS    4    /* that may each have a range of their own here */
#define TELL_SHARE 1024 /* of the bytes that pass: what telling each of the others costs */

struct swarm_narrow *swarm_narrow_new(uint32_t chunks, uint64_t space)
{
    struct swarm_narrow *narrow = calloc(1, sizeof *narrow);
    if (narrow == NULL)
        return NULL;
    narrow->space = space;
    narrow->here = calloc(swarm_bit_words(chunks), sizeof(uint64_t));
    narrow->fresh = calloc(swarm_bit_words(chunks), sizeof(uint64_t));
    if (narrow->here == NULL || narrow->fresh == NULL)
        swarm_narrow_destroy(&narrow);
    return narrow;
}

void swarm_narrow_destroy(struct swarm_narrow **narrow)
{
    if (*narrow == NULL)
        return;
    free((*narrow)->here);
    free((*narrow)->fresh);
    free(*narrow);
    *narrow = NULL;
}

int swarm_narrow_begin(struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const uint64_t space = fetch->large->narrow->space;
    int rv = replica_contents_narrow(swarm->contents, &fetch->content, space);
    if (rv == REPLICA_E_ABSENT)
        rv = replica_contents_begin(swarm->contents, &fetch->content);
    else
        return rv;
    return rv != 0 || replica_contents_state(swarm->contents, &fetch->content) >= REPLICA_CONTENTS_FILLED
               ? rv
               : replica_contents_narrow(swarm->contents, &fetch->content, space);
}

uint32_t gossip_swarm_narrow_chunks(uint64_t space)
{
    uint64_t chunks = space / READERS / REPLICA_CHUNK_SIZE;
    return chunks < UINT32_MAX ? (uint32_t)chunks : UINT32_MAX;
}

bool swarm_narrow_takes(uint64_t space, uint32_t count)
{
    return count > 0 && count <= gossip_swarm_narrow_chunks(space);
}

void swarm_narrow_came(struct swarm_large *large, uint32_t chunk)
{
    if (large->narrow == NULL)
        return;
    swarm_bit_set(large->narrow->here, chunk, true);
    swarm_bit_set(large->narrow->fresh, chunk, true);
}

void swarm_narrow_was_read(struct swarm_large *large, uint32_t chunk)
{
    if (large->narrow != NULL)
        swarm_bit_set(large->narrow->fresh, chunk, false);
}

void swarm_narrow_wanted(struct swarm_large *large, uint32_t first, uint32_t end)
{
    if (large->narrow == NULL)
        return;
    for (uint32_t chunk = first; chunk < end; chunk++)
        swarm_bit_set(large->narrow->fresh, chunk, true);
}

void swarm_narrow_forget(struct swarm_large *large)
{
    if (large->narrow == NULL)
        return;
    memset(large->narrow->here, 0, swarm_bit_words(large->chunks) * sizeof(uint64_t));
    memset(large->narrow->fresh, 0, swarm_bit_words(large->chunks) * sizeof(uint64_t));
}

bool swarm_narrow_tells(const struct swarm_large *large)
{
    return large->narrow != NULL && large->narrow->lost_n > large->chunks / 8 / TELL_SHARE;
}

/* Letting go */

static void lose(struct gossip_swarm *swarm, struct swarm_large *large, uint32_t chunk)
{
    swarm_bit_set(large->have, chunk, false);
    large->present--;
    if (large->page_low > chunk / REPLICA_PAGE_CHUNKS)
        large->page_low = chunk / REPLICA_PAGE_CHUNKS;
    large->narrow->lost_n++;
    swarm_news_of_loss(swarm, large, chunk);
}

/* Moves the hand until something went, or `rounds` times round. */
static bool let_one_go(struct gossip_swarm *swarm, const struct swarm_fetch *fetch, uint32_t rounds)
{
    struct swarm_large *large = fetch->large;
    struct swarm_narrow *narrow = large->narrow;
    for (uint32_t passed = 0; passed < rounds * large->chunks;) {
        const uint32_t chunk = narrow->hand, step = chunk % 64 == 0 && narrow->here[chunk / 64] == 0 ? 64 : 1;
        int rv;
        narrow->hand = step < large->chunks - chunk ? chunk + step : 0;
        passed += step;
        if (!swarm_bit(narrow->here, chunk))
            continue;
        if (swarm_bit(narrow->fresh, chunk)) {
            swarm_bit_set(narrow->fresh, chunk, false);
            continue;
        }
        rv = replica_contents_let_go(swarm->contents, &fetch->content, chunk);
        if (rv == REPLICA_E_BUSY)
            continue;
        swarm_bit_set(narrow->here, chunk, false);
        if (rv != 0 && replica_contents_has(swarm->contents, &fetch->content,
                                            (struct replica_piece){REPLICA_PIECE_CHUNK, chunk}))
            continue; /* a hole takes nothing, and stays */
        lose(swarm, large, chunk);
        if (rv == 0)
            return true;
    }
    return false;
}

static uint64_t asked_bytes(const struct swarm_fetch *fetch)
{
    uint64_t bytes = 0;
    for (const struct swarm_link *link = fetch->requests.next; link != &fetch->requests; link = link->next) {
        const struct swarm_request *request = SWARM_ITEM(link, struct swarm_request, in_fetch);
        if (request->kind == REPLICA_PIECE_CHUNK)
            bytes += swarm_bit_count(&request->missing, 64) * REPLICA_CHUNK_SIZE;
    }
    return bytes;
}

/* While something is on its way, what is fresh stays: its readers are given the time that this takes. */
bool swarm_narrow_has_place(struct gossip_swarm *swarm, const struct swarm_fetch *fetch, uint32_t chunks)
{
    struct swarm_narrow *narrow = fetch->large->narrow;
    const uint64_t asked = narrow == NULL ? 0 : asked_bytes(fetch);
    uint64_t space, taken;
    if (narrow == NULL)
        return true;
    do {
        replica_contents_room(swarm->contents, &fetch->content, &space, &taken);
        narrow->full = space > 0 && taken + asked + chunks * REPLICA_CHUNK_SIZE >
                                        space; /* 0: it was removed, as who asks will find out */
    } while (narrow->full && let_one_go(swarm, fetch, asked == 0 ? 2 : 1));
    return !narrow->full;
}
