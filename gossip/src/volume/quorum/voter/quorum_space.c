/* Explains why a voter is full. History is the usual reason, and no listing of the volume shows it. */
#include "gossip/origin.h"
#include "gossip/space.h"
#include "volume/quorum/voter/quorum_voter.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define MIB ((uint64_t)1 << 20)

struct gossip_space_status quorum_space_status(const struct gossip_quorum *quorum)
{
    struct gossip_space_status status = {.refusals = quorum->space_refusals,
                                         .holders = quorum->space_holders};
    for (size_t i = 0; i < quorum->table->n; i++) {
        const struct attached_volume *attached = quorum->table->items[i];
        const struct gossip_volume *volume = gossip_control_volume(quorum->control, &attached->id);
        const struct replica_volume_state *state = replica_volume_state(attached->volume);
        const uint64_t bytes = state->totals.history_bytes;
        if (volume == NULL || volume->bucket.address[0] != '\0' ||
            !gossip_configuration_has_seat(&volume->configuration, &quorum->table->self))
            continue;
        status.history_bytes += bytes;
        if (volume->deleted && !gossip_origin_is(volume))
            status.holders.deleted_bytes += state->totals.bytes + bytes;
        else if (!volume->deleted && !volume->frees_history)
            status.holders.retained_bytes += bytes;
    }
    return status;
}

static void code_leased(struct replica_codec *c, struct gossip_space_leased *leased)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &leased->bytes, UINT64_MAX / 2);
    replica_codec_text(c, leased->node, sizeof leased->node);
    replica_codec_text(c, leased->volume_name, sizeof leased->volume_name);
    replica_codec_text(c, leased->path, sizeof leased->path);
    replica_codec_end(c);
}

/* An obstacle that only a newer version knows counts as none. */
void gossip_space_code_holders(struct replica_codec *c, struct gossip_space_holders *holders)
{
    uint64_t obstacle = replica_codec_is_decoding(c) ? 0 : holders->obstacle;
    replica_codec_begin(c);
    replica_codec_uint(c, &holders->retained_bytes, UINT64_MAX);
    replica_codec_uint(c, &holders->shown_bytes, UINT64_MAX);
    replica_codec_uint(c, &holders->lost_bytes, UINT64_MAX);
    replica_codec_id(c, &holders->viewer);
    replica_codec_uint(c, &obstacle, UINT64_MAX);
    if (replica_codec_is_decoding(c))
        holders->obstacle = obstacle < GOSSIP_SPACE_OBSTACLES ? (enum gossip_space_obstacle)obstacle
                                                              : GOSSIP_SPACE_NO_OBSTACLE;
    replica_codec_id(c, &holders->obstacle_node);
    if (replica_codec_is_decoding(c)) {
        holders->leased = (struct gossip_space_leased){.bytes = 0};
        holders->deleted_bytes = 0;
    }
    if (replica_codec_has_more(c, holders->leased.bytes > 0 || holders->deleted_bytes > 0))
        code_leased(c, &holders->leased);
    if (replica_codec_has_more(c, holders->deleted_bytes > 0))
        replica_codec_uint(c, &holders->deleted_bytes, UINT64_MAX);
    replica_codec_end(c);
}

void gossip_space_hide_others(struct gossip_space_holders *holders, const struct replica_id *volume)
{
    if (!replica_id_equal(&holders->leased.volume, volume))
        holders->leased.volume_name[0] = holders->leased.path[0] = '\0';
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

static void advise_on_leases(const struct gossip_space_leased *leased, char text[GOSSIP_SPACE_ADVICE_SIZE])
{
    const bool has_volume = leased->volume_name[0] != '\0';
    append(text, "; open files keep %llu MiB of old versions, such as %s in %s%s on node %s",
           mib(leased->bytes), leased->path[0] != '\0' ? leased->path : "a file",
           has_volume ? "volume " : "another volume", leased->volume_name, leased->node);
    append(text, ": close them, or run `remora volume break-lease %s %s`",
           has_volume ? leased->volume_name : "NAME", leased->node);
}

void gossip_space_advise(const struct gossip_member *member, uint64_t history_bytes,
                         const struct gossip_space_holders *holders, const char *where,
                         char ret_text[GOSSIP_SPACE_ADVICE_SIZE])
{
    char viewer[GOSSIP_NAME_MAX + 1], obstacle[GOSSIP_NAME_MAX + 1];
    ret_text[0] = '\0';
    gossip_member_name(member, &holders->viewer, viewer);
    gossip_member_name(member, &holders->obstacle_node, obstacle);
    if (holders->deleted_bytes > 0)
        append(ret_text,
               "; deleted volumes keep up to %llu MiB on %s for a day: `remora volume gc --deleted` there "
               "frees them now",
               mib(holders->deleted_bytes), where);
    if (history_bytes > 0)
        append(ret_text, "; history (overwritten and deleted versions) takes up to %llu MiB on %s",
               mib(history_bytes), where);
    if (holders->leased.bytes > 0)
        advise_on_leases(&holders->leased, ret_text);
    if (holders->obstacle != GOSSIP_SPACE_NO_OBSTACLE)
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
        append(ret_text,
               "; `remora volume gc --history NAME` on a storage node frees a volume's history now");
    append(ret_text, "; `remora volume info --space` on %s shows what holds its disk", where);
}
