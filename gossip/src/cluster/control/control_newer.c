/* Tells the store of a later release from a damaged one.
 *
 * A release that writes a new kind of record should raise the store's format, so that older ones refuse the
 * store before they read it. If it has not, the control log still shows it: no node writes such a record
 * before the log has enabled a new feature for the volume. */
#include "cluster/control/control_newer.h"

#include "cluster/control/control.h"

#include "replica/scan.h"

#include <assert.h>

static bool has_unknown(uint32_t features)
{
    return (features & ~GOSSIP_FEATURES) != 0;
}

static bool is_newer_volume(const uint8_t *value, size_t n)
{
    struct gossip_volume volume;

    /* The features precede the fields that they add, so they are decoded even if such a field is refused. */
    (void)REPLICA_DECODE(value, n, control_record_code_volume, &volume);
    return has_unknown(volume.features);
}

static void code_kind(struct replica_codec *c, uint32_t *kind)
{
    replica_codec_begin(c);
    replica_codec_uint(c, kind, UINT32_MAX);
    replica_codec_end(c);
}

static bool is_newer_entry(const uint8_t *value, size_t n)
{
    struct control_entry entry;
    struct control_proposal proposal;
    uint32_t kind;

    if (REPLICA_DECODE(value, n, control_log_code_entry, &entry) != 0 ||
        REPLICA_DECODE(entry.bytes, entry.size, code_kind, &kind) != 0)
        return false;
    if (kind >= CONTROL_KINDS)
        return true;

    (void)REPLICA_DECODE(entry.bytes, entry.size, control_record_code_proposal, &proposal);
    return has_unknown(proposal.features);
}

static bool has_record(struct replica_kv *log, const char prefix[static 2],
                       bool (*is_newer)(const uint8_t *value, size_t n))
{
    struct replica_scan scan = REPLICA_SCAN(log, prefix, 2);
    bool is_found = false;

    while (!is_found && replica_scan_next(&scan))
        is_found = is_newer(scan.value, scan.value_n);
    (void)replica_scan_end(&scan); /* What cannot be read is no evidence. */
    return is_found;
}

bool control_newer_has_written(struct replica_kv *log)
{
    assert(log != NULL);

    /* Applied entries are cut from the log, and then only the registry has their features. An entry that is
     * not applied yet is only in the log. */
    return has_record(log, CONTROL_REGISTRY_VOLUME_PREFIX, is_newer_volume) ||
           has_record(log, CONTROL_LOG_ENTRY_PREFIX, is_newer_entry);
}
