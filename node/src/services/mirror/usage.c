#include "services/mirror/usage.h"

#include "platform/process/loop.h"
#include "services/mirror/claim.h"

#include <stdlib.h>

#define USAGES_MAX    4096
#define PERIOD_MS_MAX 5000
#define SLACK_MS      2000 /* for a slow commit, and for clocks that differ */

struct mirror_usage {
    struct hub_repo repo;
    unsigned users;
    bool is_recorded; /* since the last user began */
    uint64_t due_ms;
    struct replica_link link;
};

static struct mirror_usage *find_usage(struct mirror *mirror, const char *folder)
{
    REPLICA_LIST_EACH (struct mirror_usage, usage, &mirror->usages, link)
        if (strcmp(usage->repo.folder, folder) == 0)
            return usage;
    return NULL;
}

struct mirror_usage *mirror_usage_begin(struct mirror *mirror, const struct hub_repo *repo)
{
    struct mirror_usage *usage;
    pthread_mutex_lock(&mirror->lock);
    usage = find_usage(mirror, repo->folder);
    if (usage == NULL && mirror->usages.n < USAGES_MAX && (usage = calloc(1, sizeof *usage)) != NULL) {
        usage->repo = *repo;
        replica_list_prepend(&mirror->usages, &usage->link);
    }
    if (usage != NULL) {
        usage->users++;
        usage->is_recorded = false;
    }
    pthread_mutex_unlock(&mirror->lock);
    return usage;
}

void mirror_usage_end(struct mirror *mirror, struct mirror_usage **usage)
{
    if (*usage == NULL)
        return;
    pthread_mutex_lock(&mirror->lock);
    (*usage)->users--;
    pthread_mutex_unlock(&mirror->lock);
    *usage = NULL;
}

uint32_t mirror_usage_period_ms(const struct mirror *mirror)
{
    return mirror->config->refresh_ms < PERIOD_MS_MAX ? mirror->config->refresh_ms : PERIOD_MS_MAX;
}

bool mirror_usage_is_current(struct mirror *mirror, const char *folder, uint64_t used_ms)
{
    bool is_used_here;
    pthread_mutex_lock(&mirror->lock);
    is_used_here = find_usage(mirror, folder) != NULL;
    pthread_mutex_unlock(&mirror->lock);
    return is_used_here || node_wall_ms() < used_ms + 2 * mirror_usage_period_ms(mirror) + SLACK_MS;
}

static void forget_usage(struct mirror *mirror, struct mirror_usage *usage)
{
    replica_list_remove(&mirror->usages, &usage->link);
    free(usage);
}

/* Finds a repository whose use is to be recorded, and forgets those that have been idle for a period. */
static bool take_due(struct mirror *mirror, uint64_t now_ms, struct hub_repo *ret_repo)
{
    bool is_found = false;
    pthread_mutex_lock(&mirror->lock);
    REPLICA_LIST_EACH (struct mirror_usage, usage, &mirror->usages, link) {
        if (usage->due_ms > now_ms)
            continue;
        if (usage->users == 0 && usage->is_recorded) {
            forget_usage(mirror, usage);
            continue;
        }
        usage->due_ms = now_ms + mirror_usage_period_ms(mirror);
        usage->is_recorded = is_found = true;
        *ret_repo = usage->repo;
        break;
    }
    pthread_mutex_unlock(&mirror->lock);
    return is_found;
}

/* The file is created with the repository's first data (space.h). */
static bool touch_used(struct mirror_session *session, const struct hub_repo *repo)
{
    const struct mirror_path path = mirror_layout_path(MIRROR_USED "/%s", repo->folder);
    return mirror_claim_once(session, path.text, mirror_usage_period_ms(session->mirror) * 3 / 4) &&
           mirror_session_reload(session, REMORA_RELOAD_LOCAL) == 0 &&
           mirror_session_has(session, path.text) &&
           mirror_session_touch(session, MIRROR_USED, repo->folder) == 0;
}

void *mirror_usage_record(void *context)
{
    struct mirror *mirror = context;
    while (mirror_sleep(mirror, MIRROR_POLL_MS)) {
        struct mirror_session session = {.mirror = mirror, .writes = true};
        const uint64_t now_ms = node_now_ms();
        bool has_changes = false;
        for (struct hub_repo repo; take_due(mirror, now_ms, &repo);)
            has_changes |= touch_used(&session, &repo);
        if (has_changes && session.has_view)
            mirror_session_commit(&session);
        mirror_session_close(&session);
    }
    return NULL;
}

void mirror_usage_forget_all(struct mirror *mirror)
{
    REPLICA_LIST_EACH (struct mirror_usage, usage, &mirror->usages, link)
        forget_usage(mirror, usage);
}
