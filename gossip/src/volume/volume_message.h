/* A message about a volume is a record of the volume's id and of the fields that a description (replica/codec.h) gives. */
#ifndef GOSSIP_SRC_VOLUME_MESSAGE_H
#define GOSSIP_SRC_VOLUME_MESSAGE_H

#include "gossip/configuration.h"
#include "runtime/record.h"

/* Appends such a message to a buffer. */
#define VOLUME_ENCODE(buffer, volume, code, value)                                                           \
    do {                                                                                                     \
        struct replica_codec message_ = {.out = (buffer)};                                                   \
        volume_message_begin(&message_, (struct replica_id *)(volume));                                      \
        code(&message_, (__typeof__((void)0, *(value)) *)(value));                                           \
        replica_codec_end(&message_);                                                                        \
    } while (0)

/* Sends it to stores[i] for each bit i of `which`. */
#define VOLUME_SEND(update, stores, which, module, type, volume, code, value, durable)                       \
    do {                                                                                                     \
        struct replica_buffer payload_ = {0};                                                                \
        VOLUME_ENCODE(&payload_, volume, code, value);                                                       \
        volume_message_send(update, stores, which, module, type, &payload_, durable);                        \
    } while (0)

/* Decodes a whole message of at most VOLUME_MESSAGE_FIELDS_MAX fields. Errors: MALFORMED. */
#define VOLUME_DECODE(message, ret_volume, code, value)                                                      \
    __extension__({                                                                                          \
        struct replica_pack_reader reader_ = {.data = (message)->payload, .size = (message)->size};          \
        struct replica_codec message_ = {.reader = &reader_};                                                \
        volume_message_begin(&message_, ret_volume);                                                         \
        code(&message_, value);                                                                              \
        replica_codec_end(&message_);                                                                        \
        replica_pack_reader_finish(&reader_);                                                                \
    })
#define VOLUME_MESSAGE_FIELDS_MAX 16

/* Reads the volume's id, so that the message can be routed. REPLICA_READ then decodes the other fields, and ignores what follows
 * them. Errors: MALFORMED. */
int volume_message_open(const struct gossip_message *message, size_t fields_min, size_t fields_max,
                        struct replica_pack_reader *ret_reader, struct replica_id *ret_volume);

/* For the macros. The second one closes the payload. */
void volume_message_begin(struct replica_codec *c, struct replica_id *volume);
void volume_message_send(struct gossip_update *update, const struct replica_id *stores, gossip_seat_set which,
                         enum gossip_module module, uint8_t type, struct replica_buffer *payload,
                         bool durable);

#endif
