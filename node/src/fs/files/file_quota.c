#include "fs/files/file_quota.h"

#include "fs/files/files_internal.h"
#include "replica/error.h"
#include "replica/number.h"
#include "replica/quota.h"

#include <assert.h>
#include <stdlib.h>

#define ESTIMATE_RECORDS_MAX 256           /* `df` is not worth more than about a millisecond of the loop. */
#define WRITE_BYTES          (1024 * 1024) /* With room for a usual write, only a larger allocation fails. */
#define COUNTS_MAX           3             /* for one decision */

struct account {
    struct replica_link link;
    struct replica_id view;
    struct replica_view_quota known; /* as of the last step */
    uint64_t bound;           /* of the usage with the view's changes; UINT64_MAX until the first count */
    uint64_t admitted;        /* all growth so far, modulo 2^64 */
    uint64_t counted_changes; /* known.changes at the last count */
    uint64_t refused;         /* loop only; the growth that was last refused, at most WRITE_BYTES, or 0 */
    bool have_drafts_changed; /* since the last count began */
};

static struct replica_views *views_of(const struct node_files *files)
{
    return gossip_peer_views(node_get_peer(files->node));
}

/* The lock is held, or this is the loop. */
static struct account *find_account(const struct file_quotas *quotas, const struct replica_id *view)
{
    REPLICA_LIST_EACH (struct account, account, &quotas->accounts, link)
        if (replica_id_equal(&account->view, view))
            return account;
    return NULL;
}

/* Lock held. Over its quota, a volume still takes changes that do not grow it. */
static bool fits(const struct account *account, uint64_t growth)
{
    const uint64_t limit = replica_max(account->known.quota, account->known.usage);
    return account->bound <= limit && growth <= limit - account->bound;
}

/* Lock held. */
static void add_growth(struct account *account, uint64_t growth)
{
    assert(fits(account, growth));
    account->bound += growth;
    account->admitted += growth;
    account->have_drafts_changed = true;
}

/* Lock held. Concurrent writes of one file overlap in the space that they need, so only the furthest one counts. */
static uint64_t find_admitted_size(const struct file_quotas *quotas, uint64_t draft)
{
    uint64_t size = 0;

    REPLICA_LIST_EACH (struct file_quota_write, write, &quotas->writes, link)
        if (write->draft == draft)
            size = replica_max(size, write->size);
    return size;
}

static uint64_t growth_of(uint64_t before, uint64_t size)
{
    return size - replica_min(replica_quota_of_size(before), size);
}

/* The loop */

/* A write leaves the list only once its draft shows it, so the list is read first. */
static uint64_t measure(struct replica_view_quota_hook *hook, uint64_t draft)
{
    struct file_quotas *quotas = (struct file_quotas *)hook;
    uint64_t size;
    int64_t mtime_ns;

    pthread_mutex_lock(&quotas->lock);
    const uint64_t admitted_size = find_admitted_size(quotas, draft);
    pthread_mutex_unlock(&quotas->lock);

    /* The commit reports a draft that cannot be read. */
    if (replica_draft_glance(quotas->files->contents, draft, &size, &mtime_ns) != 0)
        return admitted_size;
    return replica_max(size, admitted_size);
}

static void remove_account(struct file_quotas *quotas, struct account *account)
{
    pthread_mutex_lock(&quotas->lock);
    replica_list_remove(&quotas->accounts, &account->link);
    atomic_store(&quotas->has_accounts, quotas->accounts.n > 0);
    pthread_mutex_unlock(&quotas->lock);
    free(account);
}

static void update_account(struct file_quotas *quotas, struct account *account,
                           const struct replica_view_quota *known)
{
    pthread_mutex_lock(&quotas->lock);

    /* If the growth is this view's own commit, the bound has it twice until the next count. */
    if (known->usage > account->known.usage && account->bound != UINT64_MAX)
        account->bound += known->usage - account->known.usage;
    account->known = *known;

    pthread_mutex_unlock(&quotas->lock);
}

/* The view may be NULL. Returns NULL if no quota applies. Without memory, the check is left to the voters too. */
static struct account *open_account(struct file_quotas *quotas, const struct replica_view *view)
{
    struct replica_view_quota known;
    if (view == NULL || !replica_view_quota_find(view, &known))
        return NULL;

    const struct replica_id *id = &replica_view_info(view)->options.id;
    struct account *account = find_account(quotas, id);
    if (account != NULL) {
        update_account(quotas, account, &known);
        return account;
    }

    account = malloc(sizeof *account);
    if (account == NULL)
        return NULL;
    *account =
        (struct account){.view = *id, .known = known, .bound = UINT64_MAX, .have_drafts_changed = true};

    pthread_mutex_lock(&quotas->lock);
    replica_list_append(&quotas->accounts, &account->link);
    atomic_store(&quotas->has_accounts, true);
    pthread_mutex_unlock(&quotas->lock);
    return account;
}

/* Other threads go on writing during a count, which may miss these writes. They are therefore added to it. */
static int count_changes(struct file_quotas *quotas, struct account *account, struct replica_view *view)
{
    uint64_t usage;

    pthread_mutex_lock(&quotas->lock);
    const bool is_outdated =
        account->have_drafts_changed || account->counted_changes != account->known.changes;
    const uint64_t admitted = account->admitted;
    account->have_drafts_changed = false;
    pthread_mutex_unlock(&quotas->lock);

    /* A job that repeats a refused write must not keep the loop busy. */
    if (!is_outdated)
        return 0;

    const int rv = replica_view_quota_count(view, &usage);

    pthread_mutex_lock(&quotas->lock);
    if (rv == 0)
        account->bound = usage + (account->admitted - admitted);
    if (rv != 0 || account->admitted != admitted)
        account->have_drafts_changed = true;
    account->counted_changes = account->known.changes;
    pthread_mutex_unlock(&quotas->lock);
    return rv;
}

/* Errors: QUOTA. */
static int check_fit(struct file_quotas *quotas, struct account *account, uint64_t growth, bool adds)
{
    pthread_mutex_lock(&quotas->lock);
    const bool does_fit = fits(account, growth);
    if (does_fit && adds)
        add_growth(account, growth);
    pthread_mutex_unlock(&quotas->lock);
    return does_fit ? 0 : REPLICA_E_QUOTA;
}

static int decide(struct file_quotas *quotas, struct replica_view *view, uint64_t growth, bool adds)
{
    struct account *account = open_account(quotas, view);
    if (account == NULL || check_fit(quotas, account, growth, adds) == 0)
        return 0;

    /* A count may include a write that is admitted meanwhile, which the bound then has twice. The next count is exact, unless that
     * happens again. Without such a write, it reads nothing. */
    int rv = REPLICA_E_QUOTA;
    for (int i = 0; i < COUNTS_MAX && rv == REPLICA_E_QUOTA; i++) {
        rv = count_changes(quotas, account, view);
        if (rv == 0)
            rv = check_fit(quotas, account, growth, adds);
    }

    if (rv == REPLICA_E_QUOTA)
        account->refused = replica_min(growth, WRITE_BYTES);
    return rv;
}

int file_quota_decide(struct node_file *file)
{
    struct file_quotas *quotas = &file->files->quotas;

    const uint64_t size = atomic_exchange(&file->wanted_size, 0);
    if (size == 0 || file->version->source != FILE_DRAFT)
        return 0;

    /* Another write may have grown the file since. */
    const uint64_t before = measure(&quotas->hook, replica_draft_number(file->version->draft));
    return file_quota_check(file->files, replica_view_find(views_of(file->files), &file->origin.view),
                            growth_of(before, size));
}

int file_quota_admit(struct node_file *file, struct replica_view *view, uint64_t size)
{
    struct node_file_times now;

    node_files_look(file, &now);
    if (size <= replica_quota_of_size(now.size))
        return 0;
    return decide(&file->files->quotas, view, size - replica_quota_of_size(now.size), true /* adds */);
}

int file_quota_check(struct node_files *files, struct replica_view *view, uint64_t growth)
{
    return growth == 0 ? 0 : decide(&files->quotas, view, growth, false /* adds */);
}

bool file_quota_estimate(struct node_files *files, const struct replica_id *id, uint64_t *ret_usage)
{
    struct file_quotas *quotas = &files->quotas;
    struct replica_view *view = replica_view_find(views_of(files), id);

    struct account *account = open_account(quotas, view);
    if (account == NULL)
        return false;

    const struct replica_view_info *info = replica_view_info(view);
    const uint64_t committing = info->commit == REPLICA_COMMIT_NONE ? 0 : info->committing;
    if (info->dirty + committing <= ESTIMATE_RECORDS_MAX)
        (void)count_changes(quotas, account, view); /* The last bound stays. */

    pthread_mutex_lock(&quotas->lock);
    *ret_usage = account->bound == UINT64_MAX ? account->known.usage : account->bound;
    pthread_mutex_unlock(&quotas->lock);
    return true;
}

bool file_quota_is_exhausted(struct node_files *files, const struct replica_id *id)
{
    struct file_quotas *quotas = &files->quotas;
    struct account *account = find_account(quotas, id);
    if (account == NULL || account->refused == 0)
        return false;

    if (decide(quotas, replica_view_find(views_of(files), id), account->refused, false /* adds */) == 0)
        account->refused = 0;
    return account->refused > 0;
}

void file_quota_watch(struct node_files *files, const struct replica_id *view)
{
    (void)open_account(&files->quotas, replica_view_find(views_of(files), view));
}

void file_quota_follow(struct node_files *files)
{
    REPLICA_LIST_EACH (struct account, account, &files->quotas.accounts, link) {
        const struct replica_view *view = replica_view_find(views_of(files), &account->view);
        struct replica_view_quota known;

        if (view != NULL && replica_view_quota_find(view, &known))
            update_account(&files->quotas, account, &known);
        else
            remove_account(&files->quotas, account);
    }
}

/* Edits of views */

static int admit(struct replica_view_quota_hook *hook, struct replica_view *view, uint64_t growth)
{
    return decide((struct file_quotas *)hook, view, growth, true);
}

void file_quota_init(struct node_files *files)
{
    files->quotas.hook = (struct replica_view_quota_hook){.admit = admit, .measure = measure};
    files->quotas.files = files;
    pthread_mutex_init(&files->quotas.lock, NULL);
    if (node_get_peer(files->node) != NULL)
        replica_view_quota_set_hook(views_of(files), &files->quotas.hook);
}

void file_quota_close(struct node_files *files)
{
    if (node_get_peer(files->node) != NULL)
        replica_view_quota_set_hook(views_of(files), NULL);

    REPLICA_LIST_EACH (struct account, account, &files->quotas.accounts, link)
        remove_account(&files->quotas, account);
    pthread_mutex_destroy(&files->quotas.lock);
}

/* Writes */

int file_quota_begin(struct node_file *file, const struct file_version *version, uint64_t size,
                     struct file_quota_write *ret_write)
{
    struct file_quotas *quotas = &file->files->quotas;
    uint64_t before;
    int64_t mtime_ns;

    /* A draft without a name is never committed. If it gets one, that edit is admitted. */
    *ret_write = (struct file_quota_write){0};
    if (!atomic_load(&quotas->has_accounts) || atomic_load(&version->unnamed))
        return 0;

    int rv = replica_draft_look(version->draft, &before, &mtime_ns);
    if (rv != 0 || growth_of(before, size) == 0)
        return rv;
    const uint64_t draft = replica_draft_number(version->draft);

    pthread_mutex_lock(&quotas->lock);
    struct account *account = find_account(quotas, &file->origin.view);
    const uint64_t growth = growth_of(replica_max(before, find_admitted_size(quotas, draft)), size);
    if (account != NULL && growth > 0 && !fits(account, growth)) {
        atomic_store(&file->wanted_size, size);
        rv = REPLICA_E_AGAIN;
    } else if (account != NULL) {
        if (growth > 0)
            add_growth(account, growth);
        *ret_write = (struct file_quota_write){.draft = draft, .size = size};
        replica_list_append(&quotas->writes, &ret_write->link);
    }
    pthread_mutex_unlock(&quotas->lock);
    return rv;
}

/* Lock held. The quota may have been removed during the change. */
static void note_change(struct file_quotas *quotas, const struct node_file *file)
{
    struct account *account = find_account(quotas, &file->origin.view);
    if (account != NULL)
        account->have_drafts_changed = true;
}

void file_quota_end(struct node_file *file, struct file_quota_write *write)
{
    struct file_quotas *quotas = &file->files->quotas;
    if (write->size == 0)
        return;

    /* A write that has failed leaves the draft smaller than it was counted. */
    pthread_mutex_lock(&quotas->lock);
    replica_list_remove(&quotas->writes, &write->link);
    note_change(quotas, file);
    pthread_mutex_unlock(&quotas->lock);
}

void file_quota_note_truncation(struct node_file *file)
{
    struct file_quotas *quotas = &file->files->quotas;
    if (!atomic_load(&quotas->has_accounts))
        return;

    pthread_mutex_lock(&quotas->lock);
    note_change(quotas, file);
    pthread_mutex_unlock(&quotas->lock);
}
