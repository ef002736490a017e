/* A slot is free or runs one plan: in a process made by fork, which leaves its result in memory that both
 * share and its last words in a file without a name. Both are there from the pool's beginning to its end. */
#include "program/pool.h"

#include <assert.h>
#include <limits.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

/* Of processor time, so that a busy machine fails nothing. A run takes well below a second, with sanitizers
 * longer. */
#define RUN_S_MAX 120

#define HEAP_BYTES      (16 << 20) /* Most runs need less. */
#define HUGE_PAGE_BYTES (2 << 20)

struct slot {
    pid_t pid; /* 0: free */
    uint64_t tag;
    struct plan_result *result; /* shared with the process */
    int words;                  /* what it says to standard error */
};

struct pool {
    size_t n, running;
    unsigned limit_s;
    struct slot slots[];
};

static void open_slot(struct slot *slot)
{
    slot->result =
        mmap(NULL, sizeof *slot->result, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    slot->words = memfd_create("words", MFD_CLOEXEC);
    if (slot->result == MAP_FAILED || slot->words < 0)
        abort();
}

/* A run starts with an empty heap, and would spend a sixth of its time on page faults. So its heap gets huge pages, and
 * keeps what is freed. If the system or a sanitizer's allocator ignores that, the run is only slower. */
static void prepare_heap(void)
{
    mallopt(M_MMAP_THRESHOLD, 2 * HEAP_BYTES);
    mallopt(M_TRIM_THRESHOLD, INT_MAX);
    uint8_t *heap = malloc(HEAP_BYTES);
    if (heap != NULL)
        (void)madvise(heap + -(uintptr_t)heap % HUGE_PAGE_BYTES, HEAP_BYTES - HUGE_PAGE_BYTES, MADV_HUGEPAGE);
    free(heap);
}

struct pool *pool_new(uint64_t jobs)
{
    size_t n = jobs > 0 ? (size_t)jobs : (size_t)sysconf(_SC_NPROCESSORS_ONLN);
    struct pool *pool = calloc(1, sizeof *pool + n * sizeof pool->slots[0]);
    if (pool == NULL)
        abort();
    pool->n = n;
    pool->limit_s = RUN_S_MAX;
    for (size_t i = 0; i < n; i++)
        open_slot(&pool->slots[i]);
    return pool;
}

void pool_destroy(struct pool **ref)
{
    struct pool *pool = *ref;
    for (size_t i = 0; i < pool->n; i++) {
        struct slot *slot = &pool->slots[i];
        if (slot->pid != 0 && kill(slot->pid, SIGKILL) == 0)
            waitpid(slot->pid, NULL, 0);
        munmap(slot->result, sizeof *slot->result);
        close(slot->words);
    }
    free(pool);
    *ref = NULL;
}

void pool_limit(struct pool *pool, unsigned seconds)
{
    pool->limit_s = seconds;
}

bool pool_is_full(const struct pool *pool)
{
    return pool->running == pool->n;
}

static struct slot *find_slot(struct pool *pool, pid_t pid)
{
    for (size_t i = 0; i < pool->n; i++)
        if (pool->slots[i].pid == pid)
            return &pool->slots[i];
    return NULL;
}

void pool_start(struct pool *pool, const struct plan *plan, uint64_t tag)
{
    struct slot *slot = find_slot(pool, 0);
    assert(slot != NULL); /* not while it is full */
    memset(slot->result, 0, sizeof *slot->result);
    if (ftruncate(slot->words, 0) != 0 || lseek(slot->words, 0, SEEK_SET) != 0)
        abort();
    fflush(NULL); /* else the process says it again */
    slot->tag = tag;
    slot->pid = fork();
    if (slot->pid < 0)
        abort();
    if (slot->pid == 0) {
        dup2(slot->words, STDERR_FILENO);
        setrlimit(RLIMIT_CPU, &(struct rlimit){pool->limit_s, RLIM_INFINITY}); /* then SIGXCPU */
        prepare_heap();
        plan_run(plan, NULL, slot->result);
        exit(0); /* with the checks and counts of a sanitizer or gcov */
    }
    pool->running++;
}

/* Its first words say more than the signal: an assertion, or a sanitizer's finding. */
static void explain(const struct slot *slot, int status, unsigned limit_s)
{
    char words[256] = "";
    ssize_t n = pread(slot->words, words, sizeof words - 1, 0);
    words[n > 0 ? n : 0] = '\0';
    words[strcspn(words + strspn(words, "=\n"), "\n") + strspn(words, "=\n")] = '\0';
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGXCPU)
        snprintf(slot->result->failure, PLAN_FAILURE_MAX, "did not finish within %u s of CPU time", limit_s);
    else
        snprintf(slot->result->failure, PLAN_FAILURE_MAX, "died: %s: %s",
                 WIFSIGNALED(status) ? strsignal(WTERMSIG(status)) : "gave up", words);
}

bool pool_next(struct pool *pool, uint64_t *ret_tag, struct plan_result *ret_result)
{
    struct slot *slot;
    int status;
    pid_t pid;
    if (pool->running == 0)
        return false;
    pid = wait(&status);
    if (pid < 0)
        abort();
    slot = find_slot(pool, pid);
    assert(slot != NULL); /* this process has no other children */
    if (status != 0)
        explain(slot, status, pool->limit_s);
    *ret_tag = slot->tag;
    *ret_result = *slot->result;
    slot->pid = 0;
    pool->running--;
    return true;
}
