/* What makes remora-faulty of this program: a node with something wrong about its bulk channel, as the
 * variable REMORA_FAULT says. Linked with --wrap.
 *
 *   none      there is none, and the node sends only over connections that it has dialled
 *   closed    its port is announced, and refuses everybody; the node ignores calls, so none gets around that
 *   corrupt   one piece in four is changed on its way out
 *
 * Other values force a race:
 *
 *   no-pause       a shared mount never commits a file because its writer pauses, however long the machine stalls
 *   purge-commit   the node stalls at REMORA_STALL between the plan of a purge and its commit
 *   purge-barrier  a purge waits at its barrier for as long as the file REMORA_STALL exists
 *
 * If REMORA_FULL_SAMPLES is a number, the disk appears full in so many of the node's first measurements.
 *
 * If REMORA_STALL names a FIFO, a write of STALLED_BYTES to a draft lasts until a writer has opened and closed that FIFO.
 * A write of one byte more waits before it changes the draft. */
#include "backends/store/store.h"
#include "backends/transport/bulk.h"
#include "gossip/purge.h"
#include "replica/error.h"
#include "replica/space.h"
#include "replica/writes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PIECES_WHOLE  3 /* between two that are changed */
#define STALLED_BYTES 1234

int __real_node_transport_listen(const struct node_transport_options *options,
                                 struct node_transport **ret_transport, char **ret_message);
int __wrap_node_transport_listen(const struct node_transport_options *options,
                                 struct node_transport **ret_transport, char **ret_message);
void __real_node_bulk_receive_called(struct node_bulk *bulk, const struct node_access *caller,
                                     const uint8_t *ticket);
void __wrap_node_bulk_receive_called(struct node_bulk *bulk, const struct node_access *caller,
                                     const uint8_t *ticket);
struct node_route *__real_node_routes_find(const struct node_routes *routes, const struct replica_id *store,
                                           const char *endpoint);
struct node_route *__wrap_node_routes_find(const struct node_routes *routes, const struct replica_id *store,
                                           const char *endpoint);
int __real_node_bulk_new(struct node_transport *transport, struct node_bulk **ret_bulk);
int __wrap_node_bulk_new(struct node_transport *transport, struct node_bulk **ret_bulk);
int __real_node_bulk_record_write_piece(const struct node_bulk_wire *wire, struct node_bulk_cipher *cipher,
                                        const struct node_bulk_head *head, const uint8_t *bytes,
                                        uint8_t *scratch);
int __wrap_node_bulk_record_write_piece(const struct node_bulk_wire *wire, struct node_bulk_cipher *cipher,
                                        const struct node_bulk_head *head, const uint8_t *bytes,
                                        uint8_t *scratch);

static bool is(const char *fault)
{
    const char *wanted = getenv("REMORA_FAULT");
    return wanted != NULL && strcmp(wanted, fault) == 0;
}

int __wrap_node_transport_listen(const struct node_transport_options *options,
                                 struct node_transport **ret_transport, char **ret_message)
{
    struct node_transport_options without = *options;
    if (is("none"))
        without.handler.on_piece = NULL;
    return __real_node_transport_listen(&without, ret_transport, ret_message);
}

void __wrap_node_bulk_receive_called(struct node_bulk *bulk, const struct node_access *caller,
                                     const uint8_t *ticket)
{
    if (!is("closed"))
        __real_node_bulk_receive_called(bulk, caller, ticket);
}

struct node_route *__wrap_node_routes_find(const struct node_routes *routes, const struct replica_id *store,
                                           const char *endpoint)
{
    return is("none") ? NULL : __real_node_routes_find(routes, store, endpoint);
}

int __wrap_node_bulk_new(struct node_transport *transport, struct node_bulk **ret_bulk)
{
    int code = __real_node_bulk_new(transport, ret_bulk);
    if (code == 0 && is("closed"))
        shutdown((*ret_bulk)->listen_fd, SHUT_RDWR);
    return code;
}

static int write_changed(void *context, const void *bytes, size_t n, bool more)
{
    const struct node_bulk_wire *wire = context;
    uint8_t *changed = malloc(n);
    int code;
    if (changed == NULL)
        return REPLICA_E_NOMEM;
    memcpy(changed, bytes, n);
    changed[n / 2] ^= 1;
    code = wire->write(wire->context, changed, n, more);
    free(changed);
    return code;
}

int __wrap_node_bulk_record_write_piece(const struct node_bulk_wire *wire, struct node_bulk_cipher *cipher,
                                        const struct node_bulk_head *head, const uint8_t *bytes,
                                        uint8_t *scratch)
{
    static _Atomic unsigned pieces;
    const struct node_bulk_wire changing = {.context = (void *)wire, .write = write_changed};
    bool changes = is("corrupt") && atomic_fetch_add(&pieces, 1) % (PIECES_WHOLE + 1) == PIECES_WHOLE;
    return __real_node_bulk_record_write_piece(changes ? &changing : wire, cipher, head, bytes, scratch);
}

struct replica_draft;
void __real_draft_hashes_note_change(struct replica_draft *draft, uint64_t offset, uint64_t n,
                                     bool was_written);

struct node_file;
int __real_node_file_write(struct node_file *file, const void *data, size_t n, uint64_t offset);

static void stall_if(bool is_due)
{
    const char *path = getenv("REMORA_STALL");
    FILE *fifo = path != NULL && is_due ? fopen(path, "re") : NULL;
    if (fifo != NULL) {
        (void)fgetc(fifo);
        fclose(fifo);
    }
}

void __wrap_draft_hashes_note_change(struct replica_draft *draft, uint64_t offset, uint64_t n,
                                     bool was_written)
{
    stall_if(n == STALLED_BYTES);
    __real_draft_hashes_note_change(draft, offset, n, was_written);
}

int __wrap_node_file_write(struct node_file *file, const void *data, size_t n, uint64_t offset)
{
    stall_if(n == STALLED_BYTES + 1);
    return __real_node_file_write(file, data, n, offset);
}

void __real_node_store_sample(const struct node_store *store, struct replica_space *space);

void __wrap_node_store_sample(const struct node_store *store, struct replica_space *space)
{
    static _Atomic unsigned long samples;
    const char *full_samples = getenv("REMORA_FULL_SAMPLES");

    __real_node_store_sample(store, space);
    if (full_samples != NULL && atomic_fetch_add(&samples, 1) < strtoul(full_samples, NULL, 10))
        space->available = 0;
}

bool __real_replica_writes_is_due(const struct replica_writes *writes, struct replica_writes_age age);

bool __wrap_replica_writes_is_due(const struct replica_writes *writes, struct replica_writes_age age)
{
    if (is("no-pause"))
        age = (struct replica_writes_age){0};
    return __real_replica_writes_is_due(writes, age);
}

struct api_call;
void __real_api_tree_commit(struct api_call *call);

void __wrap_api_tree_commit(struct api_call *call)
{
    stall_if(is("purge-commit"));
    __real_api_tree_commit(call);
}

int __real_gossip_purge_poll_barrier(const struct gossip_peer *peer, const struct replica_id *volume,
                                     const struct replica_id *id, struct gossip_survey **survey);

int __wrap_gossip_purge_poll_barrier(const struct gossip_peer *peer, const struct replica_id *volume,
                                     const struct replica_id *id, struct gossip_survey **survey)
{
    const char *path = getenv("REMORA_STALL");

    if (is("purge-barrier") && path != NULL && access(path, F_OK) == 0)
        return REPLICA_E_AGAIN;
    return __real_gossip_purge_poll_barrier(peer, volume, id, survey);
}
