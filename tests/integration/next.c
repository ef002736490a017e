/* What makes remora-next of this program: a node that speaks a later protocol, too. Its version and features
 * go beyond ours, and each of its control messages has a field more at its end, which docs/internals/protocol.md
 * promises that readers step over. Linked with --wrap. Messages as they were before that go to the file
 * REMORA_FRAMES, if it is given, as lines of hex. Messages of the module REMORA_WITHOUT are not sent, as by a node that
 * does not know it yet. With REMORA_FEATURES, it announces only those bits and refuses no peer, as an old release does. */
#include "backends/transport/transport.h"
#include "daemon/shell/node.h"
#include "gossip/peer.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FRAME_HEADER 2                   /* room, type */
#define FIELD        "\x92\x01\xa5later" /* [1, "later"] */

__typeof__(gossip_peer_new) __real_gossip_peer_new, __wrap_gossip_peer_new;
int __real_node_transport_start(struct node_transport *transport, const struct node_transport_self *self,
                                char **ret_message);
int __real_node_transport_send(struct node_transport *transport, enum node_channel channel,
                               const struct replica_id *to, const char *endpoint, void *bytes, size_t n);
int __wrap_node_transport_start(struct node_transport *transport, const struct node_transport_self *self,
                                char **ret_message);
int __wrap_node_transport_send(struct node_transport *transport, enum node_channel channel,
                               const struct replica_id *to, const char *endpoint, void *bytes, size_t n);

int __wrap_gossip_peer_new(const struct gossip_peer_options *options, struct replica_kv *log,
                           struct replica_kv *map, struct replica_contents *contents,
                           struct gossip_peer **ret_peer)
{
    const char *features = getenv("REMORA_FEATURES");
    struct gossip_peer_options next = *options;
    if (features != NULL) {
        next.self.features = (uint32_t)atoi(features);
        next.member.required_features = 0;
    }
    return __real_gossip_peer_new(&next, log, map, contents, ret_peer);
}

int __wrap_node_transport_start(struct node_transport *transport, const struct node_transport_self *self,
                                char **ret_message)
{
    struct node_transport_self next = *self;
    next.hello.protocol_max++;
    next.hello.features |= UINT64_C(1) << 40;
    return __real_node_transport_start(transport, &next, ret_message);
}

/* One write, so that lines of several nodes stay whole. */
static void record(const uint8_t *frame, size_t n)
{
    const char *path = getenv("REMORA_FRAMES");
    int fd = path == NULL ? -1 : open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    char *line = fd < 0 ? NULL : malloc(2 * n + 2);
    if (line != NULL) {
        for (size_t i = 0; i < n; i++)
            sprintf(line + 2 * i, "%02x", frame[i]);
        line[2 * n] = '\n';
        if (write(fd, line, 2 * n + 1) < 0)
            perror(path);
    }
    free(line);
    if (fd >= 0)
        close(fd);
}

/* ASK, CANCEL and BATCH are lists without an array around them that could take further fields. */
static bool may_grow(const uint8_t *frame)
{
    return frame[0] != GOSSIP_MODULE_SWARM || (frame[1] != 4 && frame[1] != 6 && frame[1] != 10);
}

/* Some messages omit empty fields at their end, which must be there before another can follow. Each has one byte. */
struct omission {
    uint8_t start[FRAME_HEADER + 1], n, fields[3];
};

static struct omission find_omission(const uint8_t *frame, size_t n)
{
    static const struct omission OMISSIONS[] = {
        {{GOSSIP_MODULE_SWARM, 7, 0x95}, 1, {0}},            /* WISH */
        {{GOSSIP_MODULE_SWARM, 2, 0x97}, 3, {0, 0x90, 0}},   /* MAP */
        {{GOSSIP_MODULE_SWARM, 2, 0x99}, 1, {0}},            /* MAP with a sketch */
        {{GOSSIP_MODULE_QUORUM, 40, 0x93}, 2, {0xc2, 0x90}}, /* SNAPSHOT_ASK */
        {{64 /* overview */, 2, 0x98}, 1, {0}},              /* SHEET */
    };
    for (size_t i = 0; n > FRAME_HEADER && i < sizeof OMISSIONS / sizeof *OMISSIONS; i++)
        if (memcmp(frame, OMISSIONS[i].start, sizeof OMISSIONS[i].start) == 0)
            return OMISSIONS[i];
    return (struct omission){.n = 0};
}

/* The head of an array with `more` further items, at `to`. Returns its size; *ret_before: that of the old one. 0: not
 * an array. */
static size_t grow_head(const uint8_t *array, unsigned more, uint8_t to[3], size_t *ret_before)
{
    unsigned n = array[0] == 0xdc ? (unsigned)array[1] << 8 | array[2] : array[0] & 0x0fu;
    if (array[0] != 0xdc && (array[0] & 0xf0) != 0x90)
        return 0;
    *ret_before = array[0] == 0xdc ? 3 : 1;
    n += more;
    if (n < 16) {
        to[0] = (uint8_t)(0x90 | n);
        return 1;
    }
    to[0] = 0xdc;
    to[1] = (uint8_t)(n >> 8);
    to[2] = (uint8_t)n;
    return 3;
}

int __wrap_node_transport_send(struct node_transport *transport, enum node_channel channel,
                               const struct replica_id *to, const char *endpoint, void *bytes, size_t n)
{
    uint8_t *frame = bytes, head[3], *next;
    const struct omission omission = find_omission(frame, n);
    const unsigned omitted = omission.n;
    size_t before = 0, size = channel == NODE_CHANNEL_CONTROL && n > FRAME_HEADER + 3 && may_grow(frame)
                                  ? grow_head(frame + FRAME_HEADER, omitted + 1, head, &before)
                                  : 0;
    const char *without = getenv("REMORA_WITHOUT");
    if (channel == NODE_CHANNEL_CONTROL && without != NULL && frame[0] == atoi(without)) {
        free(bytes);
        return 0;
    }
    if (channel == NODE_CHANNEL_CONTROL)
        record(frame, n);
    next = size == 0 ? NULL : calloc(1, n + size + omitted + sizeof FIELD);
    if (next == NULL)
        return __real_node_transport_send(transport, channel, to, endpoint, bytes, n);
    memcpy(next, frame, FRAME_HEADER);
    memcpy(next + FRAME_HEADER, head, size);
    memcpy(next + FRAME_HEADER + size, frame + FRAME_HEADER + before, n - FRAME_HEADER - before);
    memcpy(next + n + size - before, omission.fields, omitted);
    memcpy(next + n + size - before + omitted, FIELD, sizeof FIELD - 1);
    free(bytes);
    return __real_node_transport_send(transport, channel, to, endpoint, next,
                                      n + size - before + omitted + sizeof FIELD - 1);
}
