#include "bucket/format/bucket_page.h"

#define OBJECT_SIZE_MAX (UINT64_MAX >> 8) /* so that percentages of it do not overflow */

int bucket_page_read(const struct bucket_answer *page, char last_key[GOSSIP_BUCKET_KEY_MAX + 1],
                     bucket_page_fn *visit, void *context, bool *ret_has_more)
{
    struct gossip_bucket_listed entry;
    bool has_advanced = false;
    if (page->size % sizeof entry != sizeof(bool) || page->size / sizeof entry > GOSSIP_BUCKET_BATCH_MAX)
        return REPLICA_E_MALFORMED;
    for (size_t at = sizeof(bool); at < page->size; at += sizeof entry) {
        memcpy(&entry, page->data + at, sizeof entry);
        entry.key[GOSSIP_BUCKET_KEY_MAX] = '\0';
        const int order = strcmp(entry.key, last_key);
        if (order < 0 || entry.size > OBJECT_SIZE_MAX)
            return REPLICA_E_MALFORMED;
        if (order == 0) /* The shell truncates long foreign keys, which can make them equal. */
            continue;
        has_advanced = true;
        memcpy(last_key, entry.key, sizeof entry.key);
        const int rv = visit(context, &entry);
        if (rv != 0)
            return rv;
    }
    const bool has_more = page->data[0] != 0;
    if (has_more && !has_advanced)
        return REPLICA_E_MALFORMED;
    *ret_has_more = has_more;
    return 0;
}

bool bucket_page_parse_object(const char *key, struct replica_id *ret_id)
{
    char canonical[REPLICA_CATALOG_KEY_SIZE];
    if (strlen(key) != sizeof canonical - 1 ||
        replica_id_parse(key + strlen(REPLICA_CATALOG_DATA), ret_id) != 0)
        return false;
    replica_catalog_object_key(ret_id, canonical);
    return strcmp(key, canonical) == 0;
}
