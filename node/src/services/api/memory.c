/* Memory is counted here, not allocated: `taken` is what whole messages need, and what bookings may come to
 * need. Who finds it full waits in a list, and is let in by whoever gives some back, the first one first. */
#include "services/api/memory.h"

#include <assert.h>

static bool is_full(const struct api_memory *memory)
{
    return memory->taken + FRAME_SIZE_MAX > API_LARGE_MAX;
}

void api_memory_book(struct api_memory *memory, struct api_booking *booking)
{
    struct api_booking **last = &memory->first;
    if (booking->state != API_BOOKING_NONE)
        return;
    if (memory->first == NULL && !is_full(memory)) {
        booking->state = API_BOOKING_MADE;
        memory->taken += FRAME_SIZE_MAX;
        return;
    }
    while (*last != NULL)
        last = &(*last)->next;
    booking->state = API_BOOKING_AWAITED;
    booking->next = NULL;
    *last = booking;
}

static void let_in(struct api_memory *memory)
{
    while (memory->first != NULL && !is_full(memory)) {
        struct api_booking *booking = memory->first;
        assert(booking->state == API_BOOKING_AWAITED);
        memory->first = booking->next;
        memory->taken += FRAME_SIZE_MAX;
        booking->state = API_BOOKING_MADE;
        booking->on_made(booking);
    }
}

void api_memory_end_booking(struct api_memory *memory, struct api_booking *booking)
{
    struct api_booking **at = &memory->first;
    assert(booking->state != API_BOOKING_MADE || memory->taken >= FRAME_SIZE_MAX);
    if (booking->state == API_BOOKING_MADE)
        memory->taken -= FRAME_SIZE_MAX;
    while (booking->state == API_BOOKING_AWAITED && *at != booking)
        at = &(*at)->next;
    if (booking->state == API_BOOKING_AWAITED)
        *at = booking->next;
    booking->state = API_BOOKING_NONE;
    let_in(memory);
}

void api_memory_take(struct api_memory *memory, size_t n)
{
    if (n > API_SMALL_MAX)
        memory->taken += n;
}

void api_memory_give(struct api_memory *memory, size_t n)
{
    if (n <= API_SMALL_MAX)
        return;
    assert(memory->taken >= n);
    memory->taken -= n;
    let_in(memory);
}
