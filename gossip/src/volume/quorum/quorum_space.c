/* Explains why a voter is full. History is the usual reason, and no listing of the volume shows it. */
#include "gossip/space.h"
#include "volume/quorum/quorum_voter.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define MIB                ((uint64_t)1 << 20)
#define HOLDERS_FIELDS     6
#define HOLDERS_FIELDS_MAX 16 /* of a newer version */

struct gossip_space_status quorum_space_status(const struct gossip_quorum *quorum)
{
    struct gossip_space_status status = {.refusals = quorum->space_refusals,
                                         .holders = quorum->space_holders};
    for (size_t i = 0; i < quorum->table->n; i++) {
        const struct attached_volume *attached = quorum->table->items[i];
        const struct gossip_volume *volume = gossip_control_volume(quorum->control, &attached->id);
        const uint64_t bytes = replica_volume_state(attached->volume)->totals.history_bytes;
        if (volume == NULL || volume->bucket.address[0] != '\0' ||
            !gossip_configuration_has_seat(&volume->configuration, &quorum->table->self))
            continue;
        status.history_bytes += bytes;
        status.holders.retained_bytes += volume->frees_history && !volume->deleted ? 0 : bytes;
    }
    return status;
}

void gossip_space_pack_holders(struct replica_buffer *out, const struct gossip_space_holders *holders)
{
    replica_pack_array(out, HOLDERS_FIELDS);
    replica_pack_uint(out, holders->retained_bytes);
    replica_pack_uint(out, holders->shown_bytes);
    replica_pack_uint(out, holders->lost_bytes);
    replica_pack_id(out, &holders->viewer);
    replica_pack_uint(out, holders->obstacle);
    replica_pack_id(out, &holders->obstacle_node);
}

int gossip_space_read_holders(struct replica_pack_reader *reader, struct gossip_space_holders *ret_holders)
{
    struct gossip_space_holders holders;
    uint64_t obstacle;
    size_t n;
    replica_pack_read_array(reader, HOLDERS_FIELDS_MAX, &n);
    replica_pack_read_uint(reader, UINT64_MAX, &holders.retained_bytes);
    replica_pack_read_uint(reader, UINT64_MAX, &holders.shown_bytes);
    replica_pack_read_uint(reader, UINT64_MAX, &holders.lost_bytes);
    replica_pack_read_id(reader, &holders.viewer);
    replica_pack_read_uint(reader, UINT64_MAX, &obstacle);
    replica_pack_read_id(reader, &holders.obstacle_node);
    for (size_t i = HOLDERS_FIELDS; i < n; i++)
        replica_pack_skip(reader);
    reader->failed = reader->failed || n < HOLDERS_FIELDS;
    if (reader->failed)
        return REPLICA_E_MALFORMED;
    holders.obstacle =
        obstacle < GOSSIP_SPACE_OBSTACLES ? (enum gossip_space_obstacle)obstacle : GOSSIP_SPACE_NO_OBSTACLE;
    *ret_holders = holders;
    return 0;
}

static unsigned long long mib(uint64_t bytes)
{
    return bytes / MIB + (bytes % MIB > 0);
}

__attribute__((format(printf, 2, 3))) static void append(char text[GOSSIP_SPACE_ADVICE_SIZE],
                                                         const char *format, ...)
{
    const size_t n = strlen(text);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text + n, GOSSIP_SPACE_ADVICE_SIZE - n, format, arguments);
    va_end(arguments);
}

void gossip_space_advise(const struct gossip_member *member, uint64_t history_bytes,
                         const struct gossip_space_holders *holders, const char *where,
                         char ret_text[GOSSIP_SPACE_ADVICE_SIZE])
{
    char viewer[GOSSIP_NAME_MAX + 1], obstacle[GOSSIP_NAME_MAX + 1];
    ret_text[0] = '\0';
    gossip_member_name(member, &holders->viewer, viewer);
    gossip_member_name(member, &holders->obstacle_node, obstacle);
    if (history_bytes > 0)
        append(ret_text, "; history (overwritten and deleted versions) takes up to %llu MiB on %s",
               mib(history_bytes), where);
    if (holders->obstacle == GOSSIP_SPACE_OLDER_NODE)
        append(ret_text, "; node %s runs an older version and may be reading the history: upgrade or stop it",
               obstacle);
    if (holders->obstacle == GOSSIP_SPACE_SILENT_NODE)
        append(ret_text, "; node %s has not reported which versions it reads: try again, or stop it",
               obstacle);
    if (holders->shown_bytes > 0)
        append(ret_text,
               "; open views, such as one on node %s, show %llu MiB of old versions: reload or unmount them, "
               "or `remora discard` those of failed runs",
               viewer, mib(holders->shown_bytes));
    if (holders->lost_bytes > 0)
        append(ret_text, "; lost versions keep %llu MiB until they expire (`remora log --lost`)",
               mib(holders->lost_bytes));
    if (holders->retained_bytes > 0)
        append(ret_text, "; `remora volume gc --history NAME` frees a volume's history now");
}
