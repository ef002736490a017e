/* json: MessagePack as JSON. Binary values become lower-case hex; bytes of a name that are not UTF-8 become lone
 * surrogates U+DC80…U+DCFF, as Python's "surrogateescape" reads them, so that no name is lost. */
#ifndef CLIENT_JSON_H
#define CLIENT_JSON_H

#include "replica/buffer.h"
#include "replica/pack.h"

/* The length of the UTF-8 sequence at text, of which n > 0 bytes are there; 0: it is none (an overlong form, a
 * surrogate, something cut off). */
size_t json_utf8_length(const uint8_t *text, size_t n);
/* Whether all n bytes are UTF-8, without a NUL. */
bool json_is_text(const char *text, size_t n);

/* In quotation marks. */
void json_add_text(struct replica_buffer *out, const char *text, size_t n);
void json_add_hex(struct replica_buffer *out, const uint8_t *bytes, size_t n);
/* One item, whatever it is, on one line; what is malformed becomes null. */
void json_add_item(struct replica_buffer *out, struct replica_pack_reader *reader);

#endif
