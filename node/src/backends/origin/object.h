/* object: finds out whether a URL without keys names a single object. A volume shows a directory, so its
 * creator then asks for one that selects the object. For the lister's thread. */
#ifndef NODE_ORIGIN_OBJECT_H
#define NODE_ORIGIN_OBJECT_H

#include "platform/origin/client.h"

/* Blocks. Any failure counts as no object. */
bool node_origin_object_exists(const struct origin_client *client, struct downloader *downloader);

#endif
