#include "fs/mount/resume/requests.h"
#include "fs/mount/resume/state.h"

#include "fs/mountd/stuck.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

#define ID_STEP 2 /* between the ids of consecutive requests */
/* A thread may die after it has read a request and before it has noted the id. That id is this close to the newest one,
 * unless the thread was preempted for a very long time. */
#define SWEEP_RADIUS ((uint64_t)16384 * ID_STEP)

struct request {
    struct replica_slot slot;
    uint64_t id;
    bool is_applied, is_restored;
    bool survives_crash; /* The journal has its bytes from the start. */
    uint64_t strikes, append_end;
    struct record_commit commit; /* Its id is 0 if there is none. */
    struct replica_buffer bytes; /* of a release, or of a request that waits after its handler has returned */
};

struct receipt {
    struct fuse_in_header header;
    struct fuse_release_in body;
};
_Static_assert(MOUNTD_RECEIPTS_MAX == MOUNT_THREADS_MAX &&
                   MOUNT_JOURNAL_INBOX_SIZE == MOUNTD_RECEIPT_STRIDE * MOUNT_THREADS_MAX,
               "the format is fixed");

static _Thread_local struct receipt *own_receipt; /* NULL on a thread that only replays requests */

static struct receipt *receipt_at(const struct node_mount *mount, size_t index)
{
    assert(mount->inodes.journal.inbox != NULL);
    assert(index < MOUNT_THREADS_MAX);
    return (struct receipt *)(void *)(mount->inodes.journal.inbox + index * MOUNTD_RECEIPT_STRIDE);
}

static bool is_release(const struct fuse_in_header *header)
{
    return header->opcode == FUSE_RELEASE || header->opcode == FUSE_RELEASEDIR;
}

static struct request *find_request(const struct node_mount *mount, uint64_t id)
{
    REPLICA_TABLE_MATCHES (struct request, request, &mount->requests, slot,
                           replica_table_hash(0, &id, sizeof id))
        if (request->id == id)
            return request;
    return NULL;
}

bool mount_requests_can_resend(const struct wire_init_request *init)
{
    return wire_offers(init, WIRE_HAS_RESEND);
}

/* The table; the lock is held */

static struct request *find_or_add(struct node_mount *mount, uint64_t id)
{
    struct request *request = find_request(mount, id);
    if (request != NULL)
        return request;
    request = calloc(1, sizeof *request);
    if (request == NULL ||
        replica_table_add(&mount->requests, &request->slot, replica_table_hash(0, &id, sizeof id)) != 0) {
        free(request);
        return NULL;
    }
    request->id = id;
    mount->requests_n++;
    return request;
}

static void append_request(struct node_mount *mount, const struct request *request, size_t bytes_n)
{
    const struct record_request record = {.id = request->id, .is_applied = request->is_applied};
    const struct record_strikes strikes = {.id = record.id, .strikes = request->strikes};
    const struct record_append append = {.id = record.id, .end = request->append_end};
    mount_journal_append(&mount->inodes.journal, RECORD_REQUEST, &record, sizeof record, request->bytes.data,
                         bytes_n);
    if (request->strikes > 0)
        mount_journal_append(&mount->inodes.journal, RECORD_STRIKES, &strikes, sizeof strikes, NULL, 0);
    if (append.end > 0)
        mount_journal_append(&mount->inodes.journal, RECORD_APPEND, &append, sizeof append, NULL, 0);
    if (request->commit.id != 0)
        mount_journal_append(&mount->inodes.journal, RECORD_COMMIT, &request->commit, sizeof request->commit,
                             NULL, 0);
}

static void remove_request(struct node_mount *mount, struct request *request)
{
    if (request == NULL)
        return;
    mount_journal_append(&mount->inodes.journal, RECORD_REPLY, &request->id, sizeof request->id, NULL, 0);
    replica_table_remove(&mount->requests, &request->slot);
    mount->requests_n--;
    replica_buffer_close(&request->bytes);
    free(request);
}

/* Serving */

/* `release` is NULL for other requests. A restored release is not saved again, in case it caused the crash. */
static void note_request(struct node_mount *mount, uint64_t id, bool is_applied,
                         const struct fuse_in_header *release)
{
    struct request *request;
    pthread_mutex_lock(&mount->inodes.lock);
    request = find_or_add(mount, id);
    if (request != NULL) {
        request->is_applied |= is_applied;
        request->survives_crash = release != NULL && !request->is_restored &&
                                  replica_buffer_append(&request->bytes, release, release->len) == 0;
        request->is_restored = false;
        append_request(mount, request, request->survives_crash ? request->bytes.size : 0);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_requests_join(struct node_mount *mount, size_t index)
{
    own_receipt = receipt_at(mount, index);
}

ssize_t mount_requests_read(int fd, void *data, size_t n)
{
    const struct iovec parts[] = {{own_receipt, sizeof *own_receipt},
                                  {(char *)data + sizeof *own_receipt, n - sizeof *own_receipt}};
    ssize_t size;
    assert(n > sizeof *own_receipt);
    own_receipt->header.opcode = 0; /* This makes the page resident; see read_request in session.c. */
    size = readv(fd, parts, 2);
    if (size > 0)
        memcpy(data, own_receipt, sizeof *own_receipt);
    return size;
}

void mount_requests_begin(struct node_mount *mount, const struct fuse_in_header *header)
{
    note_request(mount, mount_requests_id(header->unique), false, is_release(header) ? header : NULL);
    mount_state_commit(mount);
    if (own_receipt != NULL)
        own_receipt->header.opcode = 0;
}

void mount_requests_set_applied(struct node_mount *mount, uint64_t id)
{
    note_request(mount, id, true, NULL);
}

/* Without memory for the copy, the next node fails the request. */
void mount_requests_keep(struct node_mount *mount, const struct fuse_in_header *header)
{
    struct request *request;
    pthread_mutex_lock(&mount->inodes.lock);
    request = find_request(mount, mount_requests_id(header->unique));
    if (request != NULL && !request->survives_crash)
        (void)replica_buffer_append(&request->bytes, header, header->len);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_requests_end(struct node_mount *mount, uint64_t id)
{
    if (mount->requests_n == 0)
        return;
    pthread_mutex_lock(&mount->inodes.lock);
    remove_request(mount, find_request(mount, id));
    pthread_mutex_unlock(&mount->inodes.lock);
}

bool mount_requests_is_applied(struct node_mount *mount, uint64_t id)
{
    const struct request *request;
    bool is_applied;
    pthread_mutex_lock(&mount->inodes.lock);
    request = find_request(mount, id);
    is_applied = request != NULL && request->is_applied;
    pthread_mutex_unlock(&mount->inodes.lock);
    return is_applied;
}

void mount_requests_set_commit(struct node_mount *mount, const struct record_commit *commit)
{
    struct request *request;
    pthread_mutex_lock(&mount->inodes.lock);
    request = find_or_add(mount, commit->id);
    if (request != NULL) {
        request->commit = *commit;
        append_request(mount, request, 0);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_state_commit(mount);
}

struct record_commit mount_requests_commit(struct node_mount *mount, uint64_t id)
{
    const struct request *request;
    struct record_commit commit = {0};
    pthread_mutex_lock(&mount->inodes.lock);
    request = find_request(mount, id);
    if (request != NULL)
        commit = request->commit;
    pthread_mutex_unlock(&mount->inodes.lock);
    return commit;
}

void mount_requests_set_append(struct node_mount *mount, uint64_t id, uint64_t end, bool is_applied)
{
    struct request *request;
    pthread_mutex_lock(&mount->inodes.lock);
    request = find_or_add(mount, id);
    if (request != NULL) {
        request->append_end = end;
        request->is_applied = is_applied;
        request->is_restored = false;
        append_request(mount, request, 0);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_state_commit(mount);
}

uint64_t mount_requests_append_end(struct node_mount *mount, uint64_t id, bool *ret_is_applied)
{
    const struct request *request;
    uint64_t end;
    pthread_mutex_lock(&mount->inodes.lock);
    request = find_request(mount, id);
    end = request == NULL ? 0 : request->append_end;
    *ret_is_applied = request != NULL && request->is_applied;
    pthread_mutex_unlock(&mount->inodes.lock);
    return end;
}

void mount_requests_set_strikes(struct node_mount *mount, uint64_t id, uint64_t strikes)
{
    struct request *request;
    pthread_mutex_lock(&mount->inodes.lock);
    request = strikes > 0 ? find_or_add(mount, id) : find_request(mount, id);
    if (request != NULL) {
        request->strikes = strikes;
        append_request(mount, request, 0);
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    mount_state_commit(mount);
}

uint64_t mount_requests_strikes(struct node_mount *mount, uint64_t id)
{
    const struct request *request;
    uint64_t strikes;
    pthread_mutex_lock(&mount->inodes.lock);
    request = find_request(mount, id);
    strikes = request == NULL ? 0 : request->strikes;
    pthread_mutex_unlock(&mount->inodes.lock);
    return strikes;
}

void mount_requests_expire(struct node_mount *mount)
{
    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_TABLE_EACH (struct request, request, &mount->requests, slot)
        if (request->is_restored)
            remove_request(mount, request);
    pthread_mutex_unlock(&mount->inodes.lock);
}

void mount_requests_free_all(struct node_mount *mount)
{
    REPLICA_TABLE_EACH (struct request, request, &mount->requests, slot)
        remove_request(mount, request);
    replica_table_close(&mount->requests);
}

/* From one node to the next */

static void note_received_releases(struct node_mount *mount)
{
    for (size_t i = 0; i < MOUNT_THREADS_MAX; i++) {
        struct fuse_in_header *header = &receipt_at(mount, i)->header;
        if (is_release(header) && header->len == sizeof(struct receipt) &&
            header->unique == mount_requests_id(header->unique) &&
            find_request(mount, header->unique) == NULL)
            mount_requests_begin(mount, header);
        header->opcode = 0;
    }
}

void mount_requests_recover(struct node_mount *mount, void (*fail)(struct node_mount *mount, uint64_t id),
                            void (*replay)(struct node_mount *mount, const struct fuse_buf *request))
{
    const uint64_t newest = mount->last_request - mount->last_request % ID_STEP;
    struct replica_buffer taken;
    note_received_releases(mount);
    for (uint64_t id = newest > SWEEP_RADIUS ? newest - SWEEP_RADIUS : ID_STEP; id < newest + SWEEP_RADIUS;
         id += ID_STEP)
        if (find_request(mount, id) == NULL)
            fail(mount, id);
    replica_buffer_init(&taken);
    /* A replay changes the table, so copies take the bytes over. */
    REPLICA_TABLE_EACH (struct request, request, &mount->requests, slot)
        if (replica_buffer_append(&taken, request, sizeof *request) == 0)
            replica_buffer_init(&request->bytes);
    for (size_t i = 0; i < taken.size / sizeof(struct request); i++) {
        struct request *request = (struct request *)(void *)taken.data + i;
        if (request->bytes.size > 0)
            replay(mount, &(struct fuse_buf){.mem = request->bytes.data, .size = request->bytes.size});
        else
            fail(mount, request->id);
        replica_buffer_close(&request->bytes);
    }
    replica_buffer_close(&taken);
}

void mount_requests_write_all(struct node_mount *mount, bool is_final)
{
    const uint64_t newest = mount->last_request;
    mount_journal_append(&mount->inodes.journal, RECORD_REPLY, &newest, sizeof newest, NULL,
                         0); /* for the sweep */
    /* A restored request keeps its bytes until it is replayed. */
    REPLICA_TABLE_EACH (struct request, request, &mount->requests, slot)
        append_request(mount, request,
                       is_final || request->is_restored || request->survives_crash ? request->bytes.size : 0);
}

static bool is_whole_request(struct mount_record bytes, uint64_t id)
{
    struct fuse_in_header header;
    return mount_journal_shift(&bytes, &header, sizeof header) && header.len == sizeof header + bytes.size &&
           header.unique == id;
}

static int restore_strikes(struct node_mount *mount, struct mount_record *from)
{
    struct record_strikes record;
    struct request *request;
    if (!mount_journal_shift(from, &record, sizeof record) ||
        (request = find_request(mount, record.id)) == NULL)
        return REPLICA_E_CORRUPT;
    request->strikes = record.strikes;
    return 0;
}

static int restore_commit(struct node_mount *mount, struct mount_record *from)
{
    struct record_commit record;
    struct request *request;
    if (!mount_journal_shift(from, &record, sizeof record) || record.argument > MOUNT_TARGET_EXCHANGED ||
        (request = find_request(mount, record.id)) == NULL)
        return REPLICA_E_CORRUPT;
    request->commit = record;
    return 0;
}

static int restore_append(struct node_mount *mount, struct mount_record *from)
{
    struct record_append record;
    struct request *request;
    if (!mount_journal_shift(from, &record, sizeof record) ||
        (request = find_request(mount, record.id)) == NULL)
        return REPLICA_E_CORRUPT;
    request->append_end = record.end;
    return 0;
}

int mount_requests_restore(struct node_mount *mount, struct mount_record *from)
{
    struct record_request record = {0};
    struct request *request;
    if (from->kind == RECORD_STRIKES)
        return restore_strikes(mount, from);
    if (from->kind == RECORD_COMMIT)
        return restore_commit(mount, from);
    if (from->kind == RECORD_APPEND)
        return restore_append(mount, from);
    if (!mount_journal_shift(from, &record, from->kind == RECORD_REPLY ? sizeof record.id : sizeof record) ||
        record.id != mount_requests_id(record.id) || (from->size > 0 && !is_whole_request(*from, record.id)))
        return REPLICA_E_CORRUPT;
    if (mount->last_request < record.id)
        mount->last_request = record.id;
    remove_request(mount, find_request(mount, record.id));
    if (from->kind == RECORD_REPLY)
        return 0;
    request = find_or_add(mount, record.id);
    if (request == NULL)
        return REPLICA_E_NOMEM;
    request->is_applied = record.is_applied != 0;
    request->is_restored = true;
    return from->size == 0 ? 0 : replica_buffer_append(&request->bytes, from->body, from->size);
}
