/* Parcels that the tests of the bulk channel lend, and what became of them. */
#ifndef TESTS_UNIT_PARCEL_FIXTURE_H
#define TESTS_UNIT_PARCEL_FIXTURE_H

#include "transport_fixture.h"

#include "replica/error.h"

#include <netinet/in.h>
#include <stdatomic.h>
#include <sys/socket.h>

/* Lent parcels and their ends. */
struct parcels {
    atomic_uint sent, back; /* back: UNAVAILABLE */
};

struct parcel {
    struct node_parcel parcel; /* first */
    struct parcels *all;
    size_t n;
};

static inline int load(struct node_parcel *parcel, uint8_t *bytes, size_t *ret_n)
{
    const struct parcel *own = (struct parcel *)parcel;
    memset(bytes, parcel->run.head[0], own->n);
    *ret_n = own->n;
    return 0;
}

static inline void sent(struct node_parcel *parcel, int code)
{
    struct parcel *own = (struct parcel *)parcel;
    assert_true(code == 0 || code == REPLICA_E_UNAVAILABLE);
    atomic_fetch_add(code == 0 ? &own->all->sent : &own->all->back, 1);
    free(own);
}

static inline int post(struct end *from, struct end *to, struct parcels *all, uint8_t first, size_t n)
{
    struct parcel *own = calloc(1, sizeof *own);
    int code;
    *own = (struct parcel){.parcel = {.run.head = {first}, .load = load, .sent = sent}, .all = all, .n = n};
    code = node_transport_post(from->transport, &to->self.hello.store, to->listen, &own->parcel);
    if (code != 0)
        free(own);
    return code;
}

/* Until the two have said hello, there is no way. */
static inline void post_surely(struct end *from, struct end *to, struct parcels *all, uint8_t first, size_t n)
{
    uint64_t deadline = node_now_ms() + DEADLINE_MS;
    int code;
    while ((code = post(from, to, all, first, n)) != 0 && node_now_ms() < deadline)
        usleep(1000);
    assert_int_equal(code, 0);
}

/* At least so many. */
static inline void wait_ended(const struct parcels *all, unsigned n)
{
    uint64_t deadline = node_now_ms() + DEADLINE_MS;
    while (atomic_load(&all->sent) + atomic_load(&all->back) < n && node_now_ms() < deadline)
        usleep(500);
    assert_true(atomic_load(&all->sent) + atomic_load(&all->back) >= n);
}

/* Acts like a firewall in front of a TCP socket, because no packet is sent with this TTL. A socket filter
 * would need root on some kernels. */
static inline void drop_incoming_packets(int fd)
{
    const int ttl_min = 255;

    assert_int_equal(setsockopt(fd, IPPROTO_IP, IP_MINTTL, &ttl_min, sizeof ttl_min), 0);
}

#endif
