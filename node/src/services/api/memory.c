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
    if (booking->state != API_BOOKING_NONE)
        return;
    if (memory->waiting.n == 0 && !is_full(memory)) {
        booking->state = API_BOOKING_MADE;
        memory->taken += FRAME_SIZE_MAX;
        return;
    }
    booking->state = API_BOOKING_AWAITED;
    replica_list_append(&memory->waiting, &booking->link);
}

static void let_in(struct api_memory *memory)
{
    while (memory->waiting.n > 0 && !is_full(memory)) {
        struct api_booking *booking =
            REPLICA_ITEM(replica_list_pop(&memory->waiting), struct api_booking, link);
        assert(booking->state == API_BOOKING_AWAITED);
        memory->taken += FRAME_SIZE_MAX;
        booking->state = API_BOOKING_MADE;
        booking->on_made(booking);
    }
}

void api_memory_end_booking(struct api_memory *memory, struct api_booking *booking)
{
    assert(booking->state != API_BOOKING_MADE || memory->taken >= FRAME_SIZE_MAX);
    if (booking->state == API_BOOKING_MADE)
        memory->taken -= FRAME_SIZE_MAX;
    replica_list_remove(&memory->waiting, &booking->link);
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
