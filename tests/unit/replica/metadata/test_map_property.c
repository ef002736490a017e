/* The map is a pure function of the set of ops: replicas that apply the same commits in any order that
 * respects their causes agree with each other and with a plain model. */
#include "map_fixture.h"

#define COMMITS  60
#define PATHS    11
#define OBJECTS  3
#define TARGETS  (PATHS + OBJECTS)
#define OPS_MAX  6
#define REPLICAS 5

static const char *const paths[PATHS] = {
    "a", "a/b", "a/b/c", "a/d", "e", "e/f", "g", "a!", "a/b.remora-00000000", "h/i/j", "h"};

struct commit {
    struct replica_stamp stamp;
    struct replica_op ops[OPS_MAX];
    size_t n;
    bool saw[COMMITS]; /* causes, closed under causes */
    char texts[OPS_MAX][16];
};

struct winner {
    const struct commit *commit;
    const struct replica_op *op;
    struct replica_stamp written; /* the newest entry of an object … */
    const struct replica_entry *entry;
};

static size_t target_of(const struct replica_op *op)
{
    if (op->target == REPLICA_TARGET_OBJECT)
        return PATHS + replica_u64_decode(op->object.bytes);
    for (size_t i = 0;; i++)
        if (strlen(paths[i]) == op->path.size && memcmp(paths[i], op->path.text, op->path.size) == 0)
            return i;
}

/* The model: of each target, the op of the highest stamp among the commits taken. */
static void naive_winners(const struct commit *commits, const bool *taken, struct winner *ret_winners)
{
    memset(ret_winners, 0, TARGETS * sizeof *ret_winners);
    for (size_t c = 0; c < COMMITS; c++)
        for (size_t o = 0; taken[c] && o < commits[c].n; o++) {
            const struct replica_op *op = &commits[c].ops[o];
            struct winner *winner = &ret_winners[target_of(op)];
            if (winner->commit == NULL ||
                replica_stamp_compare(&commits[c].stamp, &winner->commit->stamp) > 0) {
                winner->commit = &commits[c];
                winner->op = op;
            }
            if (op->target == REPLICA_TARGET_OBJECT && !op->tombstone &&
                replica_stamp_compare(&commits[c].stamp, &winner->written) > 0) {
                winner->written = commits[c].stamp;
                winner->entry = &op->entry;
            }
        }
}

static void random_op(struct support_random *random, struct commit *commit, size_t target,
                      const struct winner *base)
{
    struct replica_op *op = &commit->ops[commit->n];
    uint64_t choice = support_random_below(random, 10);
    memset(op, 0, sizeof *op);
    if (base->commit != NULL)
        op->base = base->commit->stamp;
    if (target >= PATHS) {
        op->target = REPLICA_TARGET_OBJECT;
        op->object = support_id(7, target - PATHS);
    } else {
        op->path = support_path(paths[target]);
    }
    snprintf(commit->texts[commit->n], sizeof commit->texts[0], "%llx",
             (unsigned long long)support_random_below(random, 1 << 24));
    if (choice < 3) {
        op->tombstone = true;
        if (base->op != NULL && base->op->entry.kind == REPLICA_KIND_DIRECTORY)
            op->entry = base->op->entry;
    } else if (choice < 5 && target < PATHS) {
        op->entry = support_directory(0700 + (uint32_t)choice);
    } else if (choice < 6 && target < PATHS) {
        op->entry = link_to(support_random_below(random, OBJECTS));
    } else if (choice < 7) {
        op->entry = support_content_file((uint8_t)support_random_below(random, 5), 1000 + choice);
    } else {
        op->entry = support_file(commit->texts[commit->n]);
    }
    commit->n++;
}

static int by_target(const void *a, const void *b)
{
    return replica_op_compare(a, b);
}

/* Commit c has seen a random earlier commit or two, with all that they saw; its stamp is above theirs. */
static void make_commit(struct support_random *random, struct commit *commits, size_t c)
{
    struct commit *commit = &commits[c];
    struct winner seen[TARGETS];
    uint64_t hlc = 0;
    bool used[TARGETS] = {false};
    memset(commit, 0, sizeof *commit);
    for (size_t i = 0; c > 0 && i < support_random_below(random, 3); i++) {
        size_t cause = support_random_below(random, c);
        commit->saw[cause] = true;
        for (size_t j = 0; j < cause; j++)
            commit->saw[j] |= commits[cause].saw[j];
    }
    for (size_t j = 0; j < c; j++)
        if (commit->saw[j] && commits[j].stamp.hlc > hlc)
            hlc = commits[j].stamp.hlc;
    commit->stamp.hlc = hlc + 1 + support_random_below(random, 3); /* equal ones happen */
    support_random_fill(random, commit->stamp.commit.bytes, REPLICA_ID_SIZE);
    naive_winners(commits, commit->saw, seen);
    for (size_t i = 0; i <= support_random_below(random, OPS_MAX); i++) {
        size_t target = support_random_below(random, TARGETS);
        if (!used[target])
            random_op(random, commit, target, &seen[target]);
        used[target] = true;
    }
    qsort(commit->ops, commit->n, sizeof commit->ops[0], by_target);
}

static void apply_commit(struct fixture *fixture, struct support_random *random, const struct commit *commit,
                         uint64_t seq)
{
    struct replica_apply apply = {.apply_seq = seq, .stamp = commit->stamp, .node = support_id(1, 1)};
    size_t reads = 0;
    for (size_t o = 0; o < commit->n; o++) {
        assert_int_equal(replica_map_apply(&fixture->map, &apply, &commit->ops[o], &fixture->batch,
                                           &fixture->totals, &fixture->run, &reads),
                         0);
        if (support_random_below(random, 2) == 0) /* a step ends here */
            support_apply(fixture->kv, &fixture->batch);
    }
    assert_int_equal(replica_map_apply_end(&fixture->map, &apply, &fixture->run, &fixture->batch, &reads), 0);
    support_apply(fixture->kv, &fixture->batch);
}

/* Applies all in a random order that respects the causes; now and then falls back to an older point and
 * applies again, as a restart from a checkpoint does. */
static void replay(struct fixture *fixture, struct support_random *random, const struct commit *commits,
                   size_t *order)
{
    bool done[COMMITS] = {false};
    struct replica_totals checkpoint = fixture->totals;
    size_t checkpoint_at = 0;
    for (size_t n = 0; n < COMMITS; n++) {
        size_t c;
        bool ready;
        do {
            c = support_random_below(random, COMMITS);
            ready = !done[c];
            for (size_t j = 0; j < COMMITS && ready; j++)
                ready = !commits[c].saw[j] || done[j];
        } while (!ready);
        done[c] = true;
        order[n] = c;
        apply_commit(fixture, random, &commits[c], n + 1);
        if (support_random_below(random, 10) == 0) {
            fixture->totals = checkpoint;
            for (size_t again = checkpoint_at; again <= n; again++)
                apply_commit(fixture, random, &commits[order[again]], again + 1);
        } else if (support_random_below(random, 10) == 0) {
            checkpoint = fixture->totals;
            checkpoint_at = n + 1;
        }
    }
    fixture->seq = COMMITS;
}

static void check_against_model(struct fixture *fixture, const struct commit *commits, const bool *taken,
                                uint64_t seq)
{
    struct winner winners[TARGETS];
    naive_winners(commits, taken, winners);
    for (size_t i = 0; i < TARGETS; i++) {
        struct replica_target_name name = {.target = i < PATHS ? REPLICA_TARGET_PATH : REPLICA_TARGET_OBJECT};
        struct replica_version version;
        int rv;
        if (i < PATHS)
            name.path = support_path(paths[i]);
        else
            name.object = support_id(7, i - PATHS);
        replica_version_init(&version);
        rv = replica_map_get(&fixture->map, &name, seq, &version);
        assert_int_equal(rv, winners[i].commit == NULL ? REPLICA_E_NOTFOUND : 0);
        if (rv == 0) {
            assert_int_equal(replica_stamp_compare(&version.stamp, &winners[i].commit->stamp), 0);
            assert_true(version.tombstone == winners[i].op->tombstone);
            if (version.tombstone && winners[i].entry != NULL) { /* … stays with its removal */
                assert_int_equal(replica_stamp_compare(&version.base, &winners[i].written), 0);
                assert_true(replica_entry_equal(&version.entry, winners[i].entry));
            } else {
                assert_int_equal(replica_stamp_compare(&version.base, &winners[i].op->base), 0);
            }
            assert_true(version.tombstone || replica_entry_equal(&version.entry, &winners[i].op->entry));
        }
        replica_version_close(&version);
    }
}

/* Everything users can see, as one text. */
static void render(struct fixture *fixture, const char *dir, char *text, size_t size)
{
    char names[4000], *name, *rest = names;
    strcpy(names, list(fixture, dir));
    while ((name = strtok_r(rest, " ", &rest)) != NULL) {
        char path[600];
        bool directory = name[strlen(name) - 1] == '/';
        if (directory)
            name[strlen(name) - 1] = '\0';
        snprintf(path, sizeof path, "%s%s%s", dir, *dir == '\0' ? "" : "/", name);
        snprintf(text + strlen(text), size - strlen(text), "%s=%s\n", path, shown(fixture, path));
        if (directory)
            render(fixture, path, text, size);
    }
}

static void check_links_and_children(struct fixture *fixture)
{
    static const char *const dirs[] = {"", "a", "a/b", "e", "h", "h/i"};
    for (size_t d = 0; d < sizeof dirs / sizeof dirs[0]; d++) {
        uint64_t counted, naive = 0;
        assert_int_equal(replica_map_children(&fixture->map, support_path(dirs[d]), fixture->seq, &counted),
                         0);
        for (size_t i = 0; i < PATHS; i++) {
            struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = support_path(paths[i])};
            struct replica_path parent, last;
            struct replica_version version;
            replica_version_init(&version);
            replica_path_split(name.path, &parent, &last);
            if (parent.size == strlen(dirs[d]) && memcmp(parent.text, dirs[d], parent.size) == 0 &&
                replica_map_get(&fixture->map, &name, fixture->seq, &version) == 0)
                naive += !version.tombstone;
            replica_version_close(&version);
        }
        assert_int_equal(counted, naive);
    }
}

static void the_state_is_a_function_of_the_set(void **state)
{
    static struct commit commits[COMMITS];
    static char expected[20000], got[20000];
    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct support_random random = {.state = seed * 0x9e3779b97f4a7c15u};
        struct replica_totals first = {0};
        for (size_t c = 0; c < COMMITS; c++)
            make_commit(&random, commits, c);
        for (size_t r = 0; r < REPLICAS; r++) {
            struct fixture fixture;
            size_t order[COMMITS];
            bool taken[COMMITS] = {false};
            fixture_open(&fixture);
            replay(&fixture, &random, commits, order);
            check_totals(&fixture);
            check_links_and_children(&fixture);
            for (size_t n = 0; n < COMMITS; n++) { /* and so it was at every place in the order */
                taken[order[n]] = true;
                if (n % 7 == 0 || n + 1 == COMMITS)
                    check_against_model(&fixture, commits, taken, n + 1);
            }
            got[0] = '\0';
            render(&fixture, "", got, sizeof got);
            if (r == 0) {
                first = fixture.totals;
                strcpy(expected, got);
            }
            assert_string_equal(got, expected);
            assert_memory_equal(first.state_hash, fixture.totals.state_hash, REPLICA_HASH_SIZE);
            assert_true(first.inodes == fixture.totals.inodes && first.files == fixture.totals.files &&
                        first.bytes == fixture.totals.bytes);
            fixture_close(&fixture);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_state_is_a_function_of_the_set),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
