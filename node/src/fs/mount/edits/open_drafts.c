#include "fs/mount/edits/open_drafts.h"

#include "platform/process/descriptors.h"
#include "platform/process/lock.h"
#include "platform/process/log.h"
#include "replica/array.h"
#include "replica/fair_share.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define LOG_MS 60000 /* between warnings about one mount */

struct mount_opener {
    pid_t program;
    size_t places;
};

/* The kernel names only the thread. Finding its process costs as much as the open, so a mount that is far below its share skips that. */
static pid_t find_program(const struct mount_open_drafts *drafts, pid_t thread)
{
    char line[128];
    int process = thread;
    if (REPLICA_MOUNT_FACTOR * drafts->places < node_descriptors_places_left())
        return thread;
    snprintf(line, sizeof line, "/proc/%d/status", (int)thread);
    FILE *status = fopen(line, "re");
    if (status == NULL)
        return thread;
    while (fgets(line, sizeof line, status) != NULL)
        if (sscanf(line, "Tgid: %d", &process) == 1)
            break;
    fclose(status);
    return process;
}

static struct mount_opener *find_opener(const struct mount_open_drafts *drafts, pid_t program)
{
    for (size_t i = 0; i < drafts->openers_n; i++)
        if (drafts->openers[i].program == program)
            return &drafts->openers[i];
    return NULL;
}

static bool needs_place(const struct mount_inode *inode, bool is_writer)
{
    return inode == NULL || (!inode->has_place && (is_writer || inode->found.draft));
}

static bool has_share(const struct mount_open_drafts *drafts, pid_t program)
{
    const size_t left = node_descriptors_places_left();
    const struct mount_opener *opener = find_opener(drafts, program);
    return replica_fair_share_allows(REPLICA_MOUNT_FACTOR, drafts->places, left) &&
           replica_fair_share_allows(REPLICA_PROGRAM_FACTOR, opener != NULL ? opener->places : 0, left);
}

int mount_open_drafts_admit(struct node_mount *mount, const struct mount_inode *inode, bool is_writer,
                            pid_t thread)
{
    struct mount_open_drafts *drafts = &mount->open_drafts;
    pthread_mutex_lock(&mount->inodes.lock);
    const pid_t program = needs_place(inode, is_writer) ? find_program(drafts, thread) : thread;
    const size_t places = drafts->places;
    const bool is_refused =
        needs_place(inode, is_writer) && !(has_share(drafts, program) && node_descriptors_admit_work());
    const bool logs = is_refused && node_now_ms() >= drafts->quiet_until_ms;
    if (logs)
        drafts->quiet_until_ms = node_now_ms() + LOG_MS;
    pthread_mutex_unlock(&mount->inodes.lock);
    if (logs)
        node_log(
            NODE_LOG_WARNING, "open_files_limit",
            "path=\"%s\" pid=%d files=%zu text=\"an open failed with EMFILE, because too many writable or "
            "uncommitted files are open; close some, or raise the node's limit (LimitNOFILE)\"",
            mount->path, (int)thread, places);
    return is_refused ? EMFILE : 0;
}

/* Without memory for the opener, the file is not counted. */
void mount_open_drafts_add(struct node_mount *mount, struct mount_inode *inode, bool is_writer, pid_t thread)
{
    struct mount_open_drafts *drafts = &mount->open_drafts;
    pthread_mutex_lock(&mount->inodes.lock);
    const pid_t program = needs_place(inode, is_writer) ? find_program(drafts, thread) : thread;
    const bool is_needed = inode->opens > 0 && needs_place(inode, is_writer);
    struct mount_opener *opener = is_needed ? find_opener(drafts, program) : NULL;
    if (is_needed && opener == NULL &&
        replica_grow(&drafts->openers, drafts->openers_n, &drafts->openers_capacity, sizeof *opener) == 0) {
        opener = &drafts->openers[drafts->openers_n++];
        *opener = (struct mount_opener){.program = program};
    }
    if (opener != NULL) {
        opener->places++;
        drafts->places++;
        inode->has_place = true;
        inode->opener = program;
        node_descriptors_take_place();
    }
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_open_drafts_remove(struct node_mount *mount, struct mount_inode *inode)
{
    struct mount_open_drafts *drafts = &mount->open_drafts;
    assert(node_lock_is_held(&mount->inodes.lock));
    if (!inode->has_place)
        return;
    struct mount_opener *opener = find_opener(drafts, inode->opener);
    assert(opener != NULL);
    if (--opener->places == 0)
        *opener = drafts->openers[--drafts->openers_n];
    drafts->places--;
    inode->has_place = false;
    node_descriptors_free_places(1);
}

void mount_open_drafts_close(struct node_mount *mount)
{
    node_descriptors_free_places(mount->open_drafts.places);
    free(mount->open_drafts.openers);
}
