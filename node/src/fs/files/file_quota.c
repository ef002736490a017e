#include "fs/files/file_quota.h"

#include "fs/files/files_internal.h"
#include "replica/error.h"
#include "replica/number.h"
#include "replica/quota.h"

#include <assert.h>
#include <stdlib.h>

#define ESTIMATE_RECORDS_MAX 256           /* `df` is not worth more than about a millisecond of the loop. */
#define WRITE_BYTES          (1024 * 1024) /* With room for a usual write, only a larger allocation fails. */

struct account {
    struct replica_link link;
    struct replica_id view;
    struct replica_view_quota known; /* as of the last step */
    uint64_t bound;           /* of the usage with the view's changes; UINT64_MAX until the first count */
    uint64_t admitted;        /* all growth so far, modulo 2^64 */
    uint64_t unwritten;       /* the part of that which drafts may not show yet */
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

/* The loop */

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
    const uint64_t written = account->admitted - account->unwritten;
    account->have_drafts_changed = false;
    pthread_mutex_unlock(&quotas->lock);

    /* A job that repeats a refused write must not keep the loop busy. */
    if (!is_outdated)
        return 0;

    const int rv = replica_view_quota_count(view, &usage);

    pthread_mutex_lock(&quotas->lock);
    if (rv == 0)
        account->bound = usage + (account->admitted - written);
    if (rv != 0 || account->admitted != written)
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

    int rv = count_changes(quotas, account, view);
    if (rv == 0)
        rv = check_fit(quotas, account, growth, adds);

    if (rv == REPLICA_E_QUOTA)
        account->refused = replica_min(growth, WRITE_BYTES);
    return rv;
}

int file_quota_decide(struct node_file *file)
{
    const uint64_t growth = atomic_exchange(&file->wanted_growth, 0);
    if (growth == 0)
        return 0;
    return decide(&file->files->quotas, replica_view_find(views_of(file->files), &file->origin.view), growth,
                  false);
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

static uint64_t measure(struct replica_view_quota_hook *hook, uint64_t draft)
{
    const struct file_quotas *quotas = (struct file_quotas *)hook;
    uint64_t size;
    int64_t mtime_ns;

    /* The commit reports a draft that cannot be read. */
    return replica_draft_glance(quotas->files->contents, draft, &size, &mtime_ns) == 0 ? size : 0;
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
                     uint64_t *ret_growth)
{
    struct file_quotas *quotas = &file->files->quotas;
    uint64_t before;
    int64_t mtime_ns;

    /* A draft without a name is never committed. If it gets one, that edit is admitted. */
    *ret_growth = 0;
    if (!atomic_load(&quotas->has_accounts) || atomic_load(&version->unnamed))
        return 0;

    int rv = replica_draft_look(version->draft, &before, &mtime_ns);
    if (rv != 0 || size <= replica_quota_of_size(before))
        return rv;
    const uint64_t growth = size - replica_quota_of_size(before);

    pthread_mutex_lock(&quotas->lock);
    struct account *account = find_account(quotas, &file->origin.view);
    if (account != NULL && fits(account, growth)) {
        add_growth(account, growth);
        account->unwritten += growth;
        *ret_growth = growth;
    } else if (account != NULL) {
        atomic_store(&file->wanted_growth, growth);
        rv = REPLICA_E_AGAIN;
    }
    pthread_mutex_unlock(&quotas->lock);
    return rv;
}

static void note_change(struct node_file *file, uint64_t written)
{
    struct file_quotas *quotas = &file->files->quotas;

    pthread_mutex_lock(&quotas->lock);
    struct account *account = find_account(quotas, &file->origin.view);
    if (account != NULL) { /* The quota may have been removed, and set again, during the write. */
        account->unwritten -= replica_min(written, account->unwritten);
        account->have_drafts_changed = true;
    }
    pthread_mutex_unlock(&quotas->lock);
}

void file_quota_end(struct node_file *file, uint64_t growth)
{
    if (growth > 0)
        note_change(file, growth);
}

void file_quota_note_truncation(struct node_file *file)
{
    if (atomic_load(&file->files->quotas.has_accounts))
        note_change(file, 0);
}
