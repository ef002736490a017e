/* A map for a test, written to by single ops, and read as text. */
#ifndef TESTS_UNIT_MAP_FIXTURE_H
#define TESTS_UNIT_MAP_FIXTURE_H

#include "metadata/map/map.h"
#include "replica/kv_memory.h"
#include "replica_support.h"

#include <stdio.h>
#include <stdlib.h>

struct fixture {
    struct replica_kv *kv;
    struct replica_map map;
    struct replica_kv_batch batch;
    struct replica_totals totals;
    struct replica_map_run run;
    uint64_t seq;
};

static inline void fixture_open(struct fixture *fixture)
{
    memset(fixture, 0, sizeof *fixture);
    assert_int_equal(replica_kv_memory_new(&fixture->kv), 0);
    replica_kv_batch_init(&fixture->batch);
    fixture->map = (struct replica_map){.kv = fixture->kv, .volume = support_id(9, 9)};
}

static inline void fixture_close(struct fixture *fixture)
{
    replica_kv_batch_close(&fixture->batch);
    replica_kv_destroy(&fixture->kv);
}

static inline int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof *fixture);
    assert_non_null(fixture);
    fixture_open(fixture);
    *state = fixture;
    return 0;
}

static inline int teardown(void **state)
{
    fixture_close(*state);
    free(*state);
    return 0;
}

/* One commit's ops, applied as one place in the order. */
static inline void apply_ops(struct fixture *fixture, uint64_t hlc, uint8_t commit,
                             const struct replica_op *ops, size_t n)
{
    struct replica_apply apply = {.apply_seq = ++fixture->seq,
                                  .stamp = {hlc, support_id(commit, 1)},
                                  .node = support_id(1, 1),
                                  .time_ms = hlc};
    size_t reads = 0;
    memset(apply.stamp.commit.bytes, commit, sizeof apply.stamp.commit.bytes);
    for (size_t i = 0; i < n; i++)
        assert_int_equal(replica_map_apply(&fixture->map, &apply, &ops[i], &fixture->batch, &fixture->totals,
                                           &fixture->run, &reads),
                         0);
    assert_int_equal(replica_map_apply_end(&fixture->map, &apply, &fixture->run, &fixture->batch, &reads), 0);
    support_apply(fixture->kv, &fixture->batch);
}

static inline struct replica_op op_on(const char *path, const struct replica_entry *entry, uint64_t base_hlc,
                                      uint8_t base_commit)
{
    struct replica_op op = {.target = REPLICA_TARGET_PATH,
                            .path = support_path(path),
                            .tombstone = entry == NULL,
                            .base = {.hlc = base_hlc}};
    memset(op.base.commit.bytes, base_commit, sizeof op.base.commit.bytes);
    if (entry != NULL)
        op.entry = *entry;
    return op;
}

static inline void put(struct fixture *fixture, uint64_t hlc, uint8_t commit, const char *path,
                       struct replica_entry entry)
{
    struct replica_op op = op_on(path, &entry, 0, 0);
    apply_ops(fixture, hlc, commit, &op, 1);
}

static inline void delete (struct fixture *fixture, uint64_t hlc, uint8_t commit, const char *path,
                           bool directory)
{
    struct replica_op op = op_on(path, NULL, 0, 0);
    if (directory)
        op.entry = support_directory(0711);
    apply_ops(fixture, hlc, commit, &op, 1);
}

static inline void put_object(struct fixture *fixture, uint64_t hlc, uint8_t commit, uint64_t object,
                              const char *text)
{
    struct replica_op op = {
        .target = REPLICA_TARGET_OBJECT, .object = support_id(7, object), .tombstone = text == NULL};
    if (text != NULL)
        op.entry = support_file(text);
    apply_ops(fixture, hlc, commit, &op, 1);
}

static inline struct replica_entry link_to(uint64_t object)
{
    return (struct replica_entry){.kind = REPLICA_KIND_LINK, .object = support_id(7, object)};
}

/* What is shown at path, as text: "dir 755", "file hello", "-" for nothing, "notdir". */
static inline const char *shown_at(struct fixture *fixture, const char *path, uint64_t seq)
{
    static char text[400];
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_map_lookup(&fixture->map, support_path(path), seq, &version);
    if (rv == REPLICA_E_NOTFOUND)
        snprintf(text, sizeof text, "-");
    else if (rv == REPLICA_E_NOTDIR)
        snprintf(text, sizeof text, "notdir");
    else if (version.entry.kind == REPLICA_KIND_DIRECTORY)
        snprintf(text, sizeof text, "dir %o", version.entry.mode);
    else
        snprintf(text, sizeof text, "file %.*s%s", (int)version.entry.blob.size,
                 (const char *)version.entry.blob.data, version.links == 1 ? "" : " linked");
    replica_version_close(&version);
    assert_true(rv == 0 || rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR);
    return text;
}

static inline const char *shown(struct fixture *fixture, const char *path)
{
    return shown_at(fixture, path, fixture->seq);
}

static inline int collect_name(void *context, struct replica_path name, const struct replica_version *version)
{
    char *text = context;
    size_t at = strlen(text);
    snprintf(text + at, 4000 - at, "%.*s%s ", (int)name.size, name.text,
             version->entry.kind == REPLICA_KIND_DIRECTORY ? "/" : "");
    return 0;
}

static inline int remember_last(void *context, struct replica_path name,
                                const struct replica_version *version)
{
    char *page = context;
    (void)version;
    memcpy(page, name.text, name.size);
    page[name.size] = '\0';
    return 0;
}

/* All names of dir; listed at once, and by pages of every small size: the same. */
static inline const char *list(struct fixture *fixture, const char *dir)
{
    static char text[4000], paged[4000];
    size_t reads = 0;
    bool more;
    text[0] = '\0';
    assert_int_equal(replica_map_list(&fixture->map, support_path(dir), support_path(""), fixture->seq,
                                      SIZE_MAX, &reads, &more, collect_name, text),
                     0);
    assert_false(more);
    for (size_t max = 1; max <= 3; max++) {
        char after[REPLICA_NAME_MAX + 1] = "";
        paged[0] = '\0';
        do {
            char from[REPLICA_NAME_MAX + 1];
            strcpy(from, after);
            assert_int_equal(replica_map_list(&fixture->map, support_path(dir), support_path(from),
                                              fixture->seq, max, &reads, &more, collect_name, paged),
                             0);
            assert_int_equal(replica_map_list(&fixture->map, support_path(dir), support_path(from),
                                              fixture->seq, max, &reads, &more, remember_last, after),
                             0);
            assert_true(!more || strcmp(after, from) != 0);
        } while (more);
        assert_string_equal(paged, text);
    }
    return text;
}

static inline void check_totals(struct fixture *fixture)
{
    uint8_t hash[REPLICA_HASH_SIZE];
    assert_int_equal(replica_map_state_hash(&fixture->map, fixture->seq, hash), 0);
    assert_memory_equal(hash, fixture->totals.state_hash, sizeof hash);
}

#endif
