/* origin_name: the names of *implicit* volumes, which a node creates for a URL. They follow their origins
 * whenever the URL is opened, whereas a volume that an operator has named changes only by its refreshes.
 *
 * The name is all that tells the two apart. That also holds for the volumes of 0.4, and it lets a rename
 * turn an implicit volume into a named one.
 *
 * A volume shows a directory. The implicit volume of a single object therefore has the URL of its directory,
 * and one pattern that selects the object. Its *subject* is the URL for which it was created. Pure. */
#ifndef GOSSIP_ORIGIN_NAME_H
#define GOSSIP_ORIGIN_NAME_H

#include "gossip/control.h"

#define GOSSIP_ORIGIN_SUBJECT_MAX (GOSSIP_ORIGIN_URL_MAX + GOSSIP_ORIGIN_INCLUDE_MAX)

/* Marks an implicit volume whose subject a user has named. 0.7 also created one for the directory of an object.
 * It preserves this feature, which has no other effect on a volume. */
#define GOSSIP_ORIGIN_NAME_EXACT GOSSIP_FEATURE_EXPIRY

/* Makes a name such as "s3-llama-5f0c1e9a" from the first n bytes of a canonical URL. The digits come from a
 * random id, so no rule or credential that was written earlier names the volume. */
void gossip_origin_name_generate(const char *url, size_t n, const struct replica_id *random,
                                 char ret_name[GOSSIP_VOLUME_NAME_MAX + 1]);

/* Whether the volume, which may be NULL, has an origin and a name that was generated for it. */
bool gossip_origin_name_is_implicit(const struct gossip_volume *volume);

/* Moves the last component of the URL, which must not be a root, into the origin's only pattern. */
void gossip_origin_name_select(struct gossip_origin *origin);
/* Whether the origin's patterns select one name in its root, and nothing else. */
bool gossip_origin_name_selected(const struct gossip_origin *origin,
                                 char ret_name[GOSSIP_ORIGIN_INCLUDE_MAX + 1]);
/* Only URLs at or below the subject lead to the volume. That of a named volume is its origin's URL. */
void gossip_origin_name_subject(const struct gossip_volume *volume,
                                char ret_url[GOSSIP_ORIGIN_SUBJECT_MAX + 1]);

#endif
