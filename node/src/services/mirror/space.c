#include "services/mirror/space.h"

#include "platform/hub/manifest.h"
#include "platform/process/log.h"
#include "services/mirror/claim.h"
#include "services/mirror/usage.h"

#include <inttypes.h>
#include <stdlib.h>

#define ENTRY_BYTES      512  /* what each file, link and directory counts beside its data */
#define NEW_ENTRIES      8    /* a file, its link and their directories */
#define VICTIMS_MAX      4096 /* of one eviction */
#define FOLDER_DEPTH_MAX 64

struct victim {
    uint64_t used_ms, bytes;
    char folder[HUB_FOLDER_MAX + 1];
};

struct eviction {
    struct mirror_session session;
    const struct mirror_need *need;
    struct victim *victims; /* the least recently used first */
    size_t victims_n;
    bool has_spared; /* another repository, because it is in use */
};

struct sweep {
    struct mirror_session *session;
    const char *directory;
    unsigned depth;
    bool keeps; /* an entry of the directory */
    uint64_t *bytes;
    const struct mirror_need *spared; /* of sweep_other_revision */
};

static uint64_t info_number(const struct client_result *result, const char *key)
{
    struct replica_pack_reader value;
    uint64_t number = 0;
    if (client_result_find(result, key, &value))
        replica_pack_read_uint(&value, UINT64_MAX, &number);
    return number;
}

/* By how much `bytes` more would exceed the limit. */
static int measure_excess(struct mirror_session *session, uint64_t bytes, uint64_t *ret_excess)
{
    const uint64_t limit = session->mirror->config->size;
    struct client_result result;
    const int rv = mirror_session_call(session, "volume.info", FIELDS(field_bool("local", true)), &result);
    if (rv == 0) {
        bytes += info_number(&result, "size") + (info_number(&result, "inodes") + NEW_ENTRIES) * ENTRY_BYTES;
        *ret_excess = limit != 0 && bytes > limit ? bytes - limit : 0;
    }
    client_result_close(&result);
    return rv;
}

static int consider_victim(void *context, const struct remora_entry *entry)
{
    struct eviction *eviction = context;
    struct victim victim = {.used_ms = (uint64_t)entry->mtime_ns / 1000000};
    size_t at = eviction->victims_n;
    if (strlen(entry->path) > HUB_FOLDER_MAX || strcmp(entry->path, eviction->need->repo->folder) == 0)
        return 0;
    if (mirror_usage_is_current(eviction->session.mirror, entry->path, victim.used_ms)) {
        eviction->has_spared = true;
        return 0;
    }
    strcpy(victim.folder, entry->path);
    for (; at > 0 && eviction->victims[at - 1].used_ms > victim.used_ms; at--)
        eviction->victims[at] = eviction->victims[at - 1];
    eviction->victims[at] = victim;
    eviction->victims_n += eviction->victims_n < VICTIMS_MAX - 1;
    return 0;
}

/* Removes the entry if it is the endpoint's own, or a directory that held only such entries. */
static int sweep_entry(void *context, const struct remora_entry *entry)
{
    struct sweep *sweep = context;
    struct mirror_session *session = sweep->session;
    const struct mirror_path path = mirror_layout_path("%s/%s", sweep->directory, entry->path);
    bool keeps = !mirror_session_is_own(entry);
    int rv = 0;
    if (entry->kind == REMORA_DIRECTORY && sweep->depth < FOLDER_DEPTH_MAX) {
        struct sweep below = {session, path.text, sweep->depth + 1, false, sweep->bytes, NULL};
        const char *unverified = sweep->depth == 1 ? mirror_layout_partial_checksum(entry->path) : NULL;
        const uint64_t before = *sweep->bytes;
        rv = mirror_session_list(session, path.text, "", sweep_entry, &below);
        keeps = below.keeps || *sweep->bytes == before;
        if (rv == 0 && unverified != NULL)
            rv = mirror_session_touch(session, MIRROR_UNVERIFIED, unverified);
    }
    sweep->keeps |= keeps;
    if (rv != 0 || keeps)
        return rv;
    *sweep->bytes += ENTRY_BYTES + (entry->kind == REMORA_FILE ? entry->size : 0);
    return remora_remove(session->remora, &session->view, path.text, false);
}

static int remove_victim(struct mirror_session *session, struct victim *victim)
{
    static const char *const PARENTS[] = {"", MIRROR_REPOS};
    const struct remora_entry folder = {.path = victim->folder, .kind = REMORA_DIRECTORY};
    int rv = remora_remove(session->remora, &session->view,
                           mirror_layout_path(MIRROR_USED "/%s", victim->folder).text, true);
    for (size_t i = 0; rv == 0 && i < sizeof PARENTS / sizeof *PARENTS; i++)
        rv = sweep_entry(
            &(struct sweep){.session = session, .directory = PARENTS[i], .bytes = &victim->bytes}, &folder);
    return rv;
}

static int sweep_other_revision(void *context, const struct remora_entry *entry)
{
    const struct mirror_need *need = ((const struct sweep *)context)->spared;
    for (size_t i = 0; i < need->tree->n; i++)
        if (strcmp(need->tree->entries[i].checksum, entry->path) == 0)
            return 0;
    return strncmp(need->commit, entry->path, HUB_SHA1_HEX) == 0 ? 0 : sweep_entry(context, entry);
}

static int remove_other_revisions(struct eviction *eviction, struct victim *victim)
{
    static const char *const PARTS[] = {"snapshots", "blobs", HUB_MANIFESTS};
    int rv = 0;
    victim->bytes = 0;
    strcpy(victim->folder, eviction->need->repo->folder);
    for (size_t i = 0; rv == 0 && i < sizeof PARTS / sizeof *PARTS; i++) {
        const struct mirror_path path = mirror_layout_path("%s/%s", victim->folder, PARTS[i]);
        struct sweep sweep = {.session = &eviction->session,
                              .directory = path.text,
                              .depth = 2,
                              .bytes = &victim->bytes,
                              .spared = eviction->need};
        rv = mirror_session_list(sweep.session, path.text, "", sweep_other_revision, &sweep);
    }
    return rv;
}

static bool evict_oldest(struct eviction *eviction, struct mirror_failure *ret_failure)
{
    struct mirror_session *session = &eviction->session;
    const uint64_t bytes = eviction->need->bytes;
    uint64_t excess = 0, freed = 0;
    size_t n = 0;
    int rv = mirror_session_reload(session, REMORA_RELOAD_QUORUM);
    if (rv == 0)
        rv = measure_excess(session, bytes, &excess);
    if (rv == 0)
        rv = mirror_session_list(session, MIRROR_USED, "", consider_victim, eviction);
    for (; rv == 0 && freed < excess && n < eviction->victims_n; n++) {
        rv = remove_victim(session, &eviction->victims[n]);
        freed += eviction->victims[n].bytes;
    }
    if (rv == 0 && freed < excess && eviction->need->tree != NULL) {
        rv = remove_other_revisions(eviction, &eviction->victims[n]);
        freed += eviction->victims[n++].bytes;
    }
    if (rv == 0 && freed < excess)
        return mirror_failure_set(
            ret_failure, eviction->has_spared && bytes < session->mirror->config->size ? 429 : 507,
            "Remora volume %s lacks %" PRIu64
            " bytes for %s, and the rest is in use or was written by users; "
            "raise --hub-size, or remove files",
            session->mirror->config->volume, excess - freed, eviction->need->repo->name);
    if (rv == 0)
        rv = mirror_session_commit(session);
    for (size_t i = 0; rv == 0 && i < n; i++) {
        node_log(NODE_LOG_INFO, "hub_evicted", "folder=\"%s\" bytes=%" PRIu64, eviction->victims[i].folder,
                 eviction->victims[i].bytes);
        session->mirror->counters.evictions++;
    }
    return mirror_session_check(session, rv, ret_failure);
}

/* One eviction runs at a time, in a session of its own, whose removals are discarded unless they suffice. */
static bool evict_in_turn(const struct mirror_session *caller, const struct mirror_need *need,
                          struct mirror_failure *ret_failure)
{
    struct mirror *mirror = caller->mirror;
    struct eviction eviction = {
        .session = {.mirror = mirror, .writes = true, .timeout_ms = caller->timeout_ms},
        .need = need,
        .victims = calloc(VICTIMS_MAX, sizeof *eviction.victims)};
    struct mirror_claim *claim = NULL;
    bool ok;
    if (eviction.victims == NULL)
        return mirror_failure_no_memory(ret_failure);
    while (mirror_claim_try(&eviction.session, MIRROR_USED, false, &claim, ret_failure) == MIRROR_CLAIM_HELD)
        mirror_await_change(mirror, mirror->changes, MIRROR_POLL_MS);
    ok = claim != NULL && evict_oldest(&eviction, ret_failure);
    mirror_claim_release(&claim, NULL);
    mirror_session_close(&eviction.session);
    free(eviction.victims);
    return ok;
}

bool mirror_space_make(struct mirror_session *session, const struct mirror_need *need,
                       struct mirror_failure *ret_failure)
{
    uint64_t excess = 0;
    const struct hub_repo *repo = need->repo;
    int rv = measure_excess(session, need->bytes, &excess);
    if (excess > 0 && !evict_in_turn(session, need, ret_failure))
        return false;
    if (rv == 0 && !mirror_session_has(session, mirror_layout_path(MIRROR_USED "/%s", repo->folder).text))
        rv = mirror_session_touch(session, MIRROR_USED, repo->folder);
    return mirror_session_check(session, rv, ret_failure);
}
