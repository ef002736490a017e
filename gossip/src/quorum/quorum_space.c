/* Explains why a voter is full. History is the usual reason, and no listing of the volume shows it. */
#include "gossip/space.h"
#include "quorum/quorum_voter.h"

#include <stdio.h>

#define MIB ((uint64_t)1 << 20)

uint64_t quorum_space_history_bytes(const struct gossip_quorum *quorum)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < quorum->table->n; i++) {
        const struct attached_volume *attached = quorum->table->items[i];
        const struct gossip_volume *volume = gossip_control_volume(quorum->control, &attached->id);
        if (volume != NULL && gossip_configuration_has_seat(&volume->configuration, &quorum->table->self))
            bytes += replica_volume_state(attached->volume)->totals.history_bytes;
    }
    return bytes;
}

void gossip_space_advise(uint64_t history_bytes, const char *where, char ret_text[GOSSIP_SPACE_ADVICE_SIZE])
{
    ret_text[0] = '\0';
    if (history_bytes > 0)
        snprintf(ret_text, GOSSIP_SPACE_ADVICE_SIZE,
                 "; history (overwritten and deleted versions) takes up to %llu MiB on %s: to free it now, "
                 "restart the voters one at a time with --history 0, which discards those versions",
                 (unsigned long long)((history_bytes - 1) / MIB + 1), where);
}
