/* decryptor: turns a range of an encrypted object into a range of its plaintext, as the bytes arrive. Any thread, one at
 * a time.
 *
 * A segment that is not authentic yields random bytes, and decryption goes on. File data is verified against its content
 * id afterwards, so the damage costs only the files in that segment. Any other reader must ask for the verdict. */
#ifndef NODE_BUCKET_DECRYPTOR_H
#define NODE_BUCKET_DECRYPTOR_H

#include "backends/bucket/cipher.h"

/* Gets consecutive bytes of the plaintext, with their position in the object. Returns 0 or an errno. */
typedef int node_bucket_sink_fn(void *context, uint64_t at, const void *bytes, size_t n);

struct node_bucket_range {
    uint64_t offset, size; /* Size 0 stands for the whole object. */
};

enum node_bucket_verdict {
    NODE_BUCKET_AUTHENTIC,
    NODE_BUCKET_CHANGED,
    NODE_BUCKET_TRUNCATED, /* between two segments; elsewhere it counts as CHANGED */
    NODE_BUCKET_NOT_ENCRYPTED,
    NODE_BUCKET_FOREIGN, /* It has the header of another volume. */
};

struct node_bucket_decryptor;

/* The secret is borrowed for the decryptor's life. Errors: NOMEM. */
int node_bucket_decryptor_new(const struct node_bucket_secret *secret, node_bucket_sink_fn *sink,
                              void *context, struct node_bucket_decryptor **ret_decryptor);
void node_bucket_decryptor_destroy(struct node_bucket_decryptor **decryptor); /* *decryptor may be NULL */

/* Starts, or starts again, with a range of the plaintext. Returns the range of the object that has to be added. */
struct node_bucket_range node_bucket_decryptor_begin(struct node_bucket_decryptor *decryptor,
                                                     struct node_bucket_range plain);
/* These two return 0, ENOMEM, or the errno of the sink. */
int node_bucket_decryptor_add(struct node_bucket_decryptor *decryptor, const void *bytes, size_t n);
/* The range or the object has ended. The sink gets the object's last segment only now. */
int node_bucket_decryptor_finish(struct node_bucket_decryptor *decryptor);
/* The first fault since the start. It is final only after node_bucket_decryptor_finish. */
enum node_bucket_verdict node_bucket_decryptor_verdict(const struct node_bucket_decryptor *decryptor);

#endif
