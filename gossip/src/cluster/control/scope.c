/* A volume is masked rather than left out of a copy of the registry, because a node erases its replica of a volume that has left
 * the registry. Renaming a volume out of a cache's scope must not cost that cache its uncommitted changes. */
#include "gossip/scope.h"

#include <string.h>

#define PREFIX      "hidden-"
#define PREFIX_SIZE (sizeof PREFIX - 1)

bool gossip_scope_requires_encryption(const struct gossip_volume *volume)
{
    return (volume->safeguards & GOSSIP_SAFEGUARD_ENCRYPTED_STORAGE) != 0;
}

bool gossip_scope_covers(const struct gossip_principal *principal, const struct gossip_volume *volume,
                         bool write)
{
    char url[sizeof volume->origin.url];

    if (gossip_principal_may(principal, volume->name, write))
        return true;
    if (write)
        return false;

    /* A credential has only hashes, so each directory above the origin is tried. No volume's name has a slash, so none is
     * mistaken for a URL. Equal text is enough, because a grant's URL and an origin's URL are both stored in canonical form.
     * grant_word_covers applies this rule to --allow, and the two must agree. */
    memcpy(url, volume->origin.url, sizeof url);
    for (char *slash = strrchr(url, '/'); slash != NULL; slash = strrchr(url, '/')) {
        if (gossip_principal_may(principal, url, false))
            return true;
        *slash = '\0';
    }
    return false;
}

bool gossip_scope_allows(const struct gossip_principal *principal, const struct gossip_volume *volume,
                         bool write)
{
    return (principal->is_encrypted || !gossip_scope_requires_encryption(volume)) &&
           gossip_scope_covers(principal, volume, write);
}

bool gossip_scope_may_store(const struct gossip_member *member, const struct replica_id *store,
                            const struct gossip_volume *volume)
{
    struct gossip_member_record record;
    return !gossip_scope_requires_encryption(volume) ||
           (gossip_member_find(member, store, &record) && (record.features & GOSSIP_MEMBER_ENCRYPTED) != 0);
}

bool gossip_scope_is_full(const struct gossip_principal *principal)
{
    return principal->role == GOSSIP_ROLE_VOTER && principal->every_volume;
}

bool gossip_scope_confines(const struct gossip_principal *principal)
{
    return principal->role != GOSSIP_ROLE_VOTER && !principal->every_volume;
}

const struct gossip_volume *gossip_scope_mask(const struct gossip_principal *principal,
                                              const struct gossip_volume *volume,
                                              struct gossip_volume *scratch)
{
    if (principal == NULL || !gossip_scope_confines(principal) ||
        gossip_scope_covers(principal, volume, false))
        return volume;

    *scratch = (struct gossip_volume){.id = volume->id,
                                      .name = PREFIX,
                                      .version = volume->version,
                                      .created_ms = volume->created_ms,
                                      .deleted = volume->deleted,
                                      .deleted_ms = volume->deleted_ms,
                                      .voters_wanted = volume->voters_wanted,
                                      .configuration = volume->configuration,
                                      .index = volume->index,
                                      .features = volume->features,
                                      .safeguards = volume->safeguards,
                                      .history_ms = volume->history_ms};
    replica_id_format(&volume->id, scratch->name + PREFIX_SIZE);
    return scratch;
}

bool gossip_scope_is_masked(const struct gossip_volume *volume)
{
    struct replica_id id;
    return strncmp(volume->name, PREFIX, PREFIX_SIZE) == 0 &&
           replica_id_parse(volume->name + PREFIX_SIZE, &id) == 0 && replica_id_equal(&id, &volume->id);
}
