/* Whether a voter uses the same server as the other voters. A second server may have a copy of the prefix, claims included.
 * So before a voter first writes, it holds a *trial*: it PUTs an object with a random name, asks the other voters whether
 * they see that object, and deletes it.
 *
 *   AGREED     A majority of the voters sees it. The voter holds no further trial, unless another one dissents.
 *   REFUSED    At least as many miss it as see it. The voter writes and deletes nothing else.
 *   UNDECIDED  Too few voters have answered. The voter may write, so that it does not depend on the others' access.
 *
 * The last two are repeated every owner_ms. Voters that have missed the object get a DISSENT, and report it in the status. */
#ifndef GOSSIP_SRC_BUCKET_WITNESS_H
#define GOSSIP_SRC_BUCKET_WITNESS_H

#include "bucket/bucket.h"

/* Call it after this voter has found the volume's claim. It starts a trial if one is due.
 * Errors: AGAIN (call again later), MISMATCH (the voter must not write), NOMEM. */
int bucket_witness_verdict(struct gossip_bucket *bucket, struct bucket_volume *volume);
/* This voter has found no trace of the volume in the prefix. It dissents without a trial. Errors: NOMEM. */
int bucket_witness_note_empty(struct gossip_bucket *bucket, struct bucket_volume *volume);
bool bucket_witness_is_refused(const struct bucket_volume *volume);
/* Names a voter that has dissented lately; "" if there is none. Borrowed for the step. */
const char *bucket_witness_error(const struct gossip_bucket *bucket, const struct bucket_volume *volume);

/* BUCKET_METHOD_WITNESS: [the id in the object's name] → nothing, or the error of a HEAD. */
bucket_method_fn bucket_witness_method;
/* BUCKET_METHOD_DISSENT: → nothing. */
bucket_method_fn bucket_witness_dissent_method;
extern const struct bucket_part bucket_witness_part;

#endif
