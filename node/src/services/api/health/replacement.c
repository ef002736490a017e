#include "services/api/health/replacement.h"

#include <stdio.h>
#include <string.h>

/* The argument of `remora volume voters --set`. */
struct voter_list {
    char text[GOSSIP_VOTERS_MAX * (GOSSIP_NAME_MAX + 1)];
    size_t n;
};

/* Clones share a name, and the reader pastes the word into a shell. */
static bool has_usable_name(const struct gossip_member *member, const struct gossip_member_record *record)
{
    static const char PLAIN[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    const char *name = record->name;
    struct gossip_member_record other;

    if (name[0] == '\0' || name[0] == '-' || name[strspn(name, PLAIN)] != '\0')
        return false;

    for (size_t cursor = 0; gossip_member_next(member, &cursor, &other);)
        if (!replica_id_equal(&other.store, &record->store) && strcmp(other.name, name) == 0)
            return false;
    return true;
}

/* Adds the storage nodes that are online, and either are voters of the volume or are not. */
static void add_voters(const struct gossip_member *member, const struct gossip_configuration *configuration,
                       bool are_voters, struct voter_list *list)
{
    struct gossip_member_record record;
    char id[2 * REPLICA_ID_SIZE + 1];

    for (size_t cursor = 0;
         list->n < configuration->voters_n && gossip_member_next(member, &cursor, &record);) {
        if (!gossip_member_is_candidate(&record) || !gossip_member_is_alive(member, &record.store) ||
            gossip_configuration_is_voter(configuration, &record.store) != are_voters)
            continue;

        const size_t used = strlen(list->text);
        replica_id_format(&record.store, id);
        snprintf(list->text + used, sizeof list->text - used, "%s%s", list->n > 0 ? "," : "",
                 has_usable_name(member, &record) ? record.name : id);
        list->n++;
    }
}

void health_replacement_advise(const struct gossip_member *member, const struct gossip_volume *volume,
                               const char *offline, char ret_remedy[HEALTH_REMEDY_SIZE])
{
    struct voter_list list = {.n = 0};

    add_voters(member, &volume->configuration, true /* are_voters */, &list);
    add_voters(member, &volume->configuration, false /* are_voters */, &list);
    if (list.n < volume->configuration.voters_n) {
        snprintf(ret_remedy, HEALTH_REMEDY_SIZE,
                 "start %s, or add a replacement with `remora invite --storage`", offline);
        return;
    }

    /* A command that was cut would name other voters. */
    const int n =
        snprintf(ret_remedy, HEALTH_REMEDY_SIZE,
                 "start %s, or wait for --replace-after; to replace it in %s now, run `remora volume "
                 "voters %s --set %s`",
                 offline, volume->name, volume->name, list.text);
    if (n >= HEALTH_REMEDY_SIZE)
        snprintf(ret_remedy, HEALTH_REMEDY_SIZE, "start %s, or wait for --replace-after", offline);
}
