/* Images carry a volume's state to an empty replica. */
#include "image_fixture.h"

#include "replica/purge_pass.h"

static void begin(struct store *taker, const struct replica_image *image,
                  struct replica_image_progress *progress)
{
    size_t reads = 0;
    int rv = REPLICA_E_AGAIN;
    assert_true(replica_image_can_begin(taker->volume, image));
    while (rv == REPLICA_E_AGAIN) {
        rv = replica_image_begin(taker->volume, image, progress, &reads, &taker->log);
        store_flush(taker);
    }
    assert_int_equal(rv, 0);
}

/* A whole part, in as many steps as it takes. */
static void take_part(struct store *taker, const struct replica_image *image,
                      const struct replica_buffer *part, struct replica_image_progress *progress,
                      const uint8_t **ret_next, size_t *ret_n)
{
    int rv = REPLICA_E_AGAIN;
    while (rv == REPLICA_E_AGAIN) {
        size_t reads = 0;
        rv = replica_image_take(taker->volume, image, part->data, part->size, progress, &taker->log,
                                &taker->map, &reads, ret_next, ret_n);
        assert_true(reads < 2000);
        store_flush(taker);
    }
    assert_int_equal(rv, 0);
}

/* Takes the giver's parts one by one; loses the one numbered `lost`. *ret_parts: how many there were. */
static void take(struct store *giver, struct store *taker, const struct replica_image *image, size_t lost,
                 struct replica_image_progress *progress, size_t *ret_parts)
{
    struct replica_buffer part, again, position;
    size_t n;
    const uint8_t *next;
    replica_buffer_init(&part);
    replica_buffer_init(&again);
    replica_buffer_init(&position);
    begin(taker, image, progress);
    *ret_parts = 0;
    do {
        size_t reads = 0, reads_again = 0;
        replica_buffer_clear(&part);
        replica_buffer_clear(&again);
        assert_int_equal(replica_image_give_part(giver->volume, image->apply_seq, position.data,
                                                 position.size, &part, &reads),
                         0);
        assert_int_equal(replica_image_give_part(giver->volume, image->apply_seq, position.data,
                                                 position.size, &again, &reads_again),
                         0);
        assert_true(reads <= 1000 /* in one step */ && reads == reads_again);
        assert_true(part.size == again.size &&
                    memcmp(part.data, again.data, part.size) == 0); /* any part can be asked for again */
        assert_true(part.size <= REPLICA_IMAGE_PART_SIZE + REPLICA_ENTRY_SIZE_MAX + REPLICA_PATH_MAX);
        if (*ret_parts == lost) { /* only where it goes on is known */
            struct store elsewhere;
            struct replica_image_progress ignored;
            store_open(&elsewhere);
            begin(&elsewhere, image, &ignored);
            take_part(&elsewhere, image, &part, &ignored, &next, &n);
            store_close(&elsewhere);
        } else {
            take_part(taker, image, &part, progress, &next, &n);
        }
        replica_buffer_clear(&position);
        assert_int_equal(replica_buffer_append(&position, next, n), 0);
        (*ret_parts)++;
    } while (n > 0);
    replica_buffer_close(&part);
    replica_buffer_close(&again);
    replica_buffer_close(&position);
}

static int read_back(const struct replica_image *image, struct replica_image *ret_image)
{
    struct replica_pack_reader reader;
    struct replica_buffer out;
    int rv;
    replica_buffer_init(&out);
    replica_image_pack(&out, image);
    replica_pack_reader_init(&reader, out.data, out.size);
    rv = replica_image_read(&reader, ret_image);
    for (size_t n = 0; n < out.size; n += 3) {
        struct replica_image none;
        replica_pack_reader_init(&reader, out.data, n);
        assert_int_equal(replica_image_read(&reader, &none), REPLICA_E_MALFORMED);
    }
    replica_buffer_close(&out);
    return rv;
}

static void a_taker_stands_where_the_giver_stood(void **state)
{
    struct store giver, taker;
    struct replica_image image, described;
    struct replica_image_progress progress;
    struct replica_id known = support_id(2, 3);
    struct replica_version version;
    struct replica_dot dot;
    uint8_t hash[REPLICA_HASH_SIZE];
    uint64_t children[2];
    size_t parts;
    (void)state;
    store_open(&giver);
    store_open(&taker);
    fill(&giver);
    replica_image_give_description(giver.volume, &described);
    assert_int_equal(read_back(&described, &image), 0);
    take(&giver, &taker, &image, SIZE_MAX, &progress, &parts);
    assert_true(parts > 3);
    assert_int_equal(replica_image_adopt(taker.volume, &image, &progress, &taker.log), 0);
    store_flush(&taker);
    for (int life = 0; life < 2; life++) {
        const struct replica_volume_state *volume = replica_volume_state(taker.volume);
        assert_false(replica_image_can_begin(taker.volume, &image)); /* it brings nothing any more */
        assert_true(replica_vector_equal(&volume->applied, &replica_volume_state(giver.volume)->applied));
        assert_int_equal(replica_map_state_hash(replica_volume_map(taker.volume), volume->applied_seq, hash),
                         0);
        assert_memory_equal(hash, replica_volume_state(giver.volume)->totals.state_hash, sizeof hash);
        assert_true(volume->totals.inodes == replica_volume_state(giver.volume)->totals.inodes);
        assert_int_equal(replica_volume_find(taker.volume, &known, &volume->applied, &dot),
                         0); /* ids are known */
        replica_version_init(&version);
        assert_int_equal(replica_map_lookup(replica_volume_map(taker.volume), support_path("a/00100"),
                                            volume->applied_seq, &version),
                         REPLICA_E_NOTFOUND);
        assert_int_equal(replica_map_lookup(replica_volume_map(taker.volume), support_path("a/00010"),
                                            volume->applied_seq, &version),
                         0);
        replica_version_close(&version);
        assert_int_equal(replica_map_children(replica_volume_map(giver.volume), support_path("a"),
                                              UINT64_MAX - 1, &children[0]),
                         0);
        assert_int_equal(replica_map_children(replica_volume_map(taker.volume), support_path("a"),
                                              UINT64_MAX - 1, &children[1]),
                         0);
        assert_true(children[0] == children[1] && children[0] > 0);
        store_load(&taker);
    }
    taker.seq = giver.seq; /* and it goes on from there */
    commit(&giver, "c", 0, 10, false);
    commit(&taker, "c", 0, 10, false);
    assert_memory_equal(replica_volume_state(taker.volume)->totals.state_hash,
                        replica_volume_state(giver.volume)->totals.state_hash, 32);
    store_close(&giver);
    store_close(&taker);
}

static void obey_purge(struct store *store)
{
    struct replica_purge_pass *pass;
    assert_int_equal(replica_purge_pass_new(store->volume, &pass), 0);
    assert_int_equal(replica_purge_pass_load(pass), 0);
    replica_purge_pass_adopt(pass, &store->log);
    replica_purge_pass_finish(pass, &store->log);
    replica_purge_pass_destroy(&pass);
    replica_purge_note_wiped(store->volume, &store->log);
    store_flush(store);
}

/* A delta that is stamped before a purge may have brought purged data, which no version names after the image. */
static void skipping_a_delta_from_before_a_purge_needs_a_wipe(void **state)
{
    (void)state;
    for (int is_late = 0; is_late < 2; is_late++) {
        struct store giver, taker;
        struct replica_image image;
        struct replica_image_progress progress;
        struct replica_buffer record = {0};
        size_t parts;
        store_open(&giver);
        store_open(&taker);
        commit(&giver, REPLICA_PURGE_RECORDS, 0, 1, false);
        commit(&taker, REPLICA_PURGE_RECORDS, 0, 1, false);
        obey_purge(&taker);
        giver.back = is_late ? 10 : 0;
        commit(&giver, "a", 0, 1, false);
        assert_int_equal(
            replica_volume_read(giver.volume, &(struct replica_dot){support_actor(1, 1), 2}, &record), 0);
        assert_int_equal(replica_volume_store(taker.volume, record.data, record.size, &taker.log), 0);
        store_flush(&taker);
        replica_image_give_description(giver.volume, &image);
        take(&giver, &taker, &image, SIZE_MAX, &progress, &parts);
        assert_int_equal(replica_image_adopt(taker.volume, &image, &progress, &taker.log), 0);
        assert_int_equal(replica_purge_state(taker.volume)->needs_wipe, is_late);
        replica_buffer_close(&record);
        store_close(&giver);
        store_close(&taker);
    }
}

static void a_lost_part_is_noticed_and_all_begins_again(void **state)
{
    struct store giver, taker;
    struct replica_image image;
    struct replica_image_progress progress;
    size_t parts, reads = 0;
    int rv;
    (void)state;
    store_open(&giver);
    store_open(&taker);
    fill(&giver);
    replica_image_give_description(giver.volume, &image);
    take(&giver, &taker, &image, 1, &progress, &parts);
    assert_int_equal(replica_image_adopt(taker.volume, &image, &progress, &taker.log), REPLICA_E_MISMATCH);
    assert_int_equal(taker.log.count, 0);
    do {
        rv = replica_image_clear(taker.volume, &reads, &taker.map);
        store_flush(&taker);
    } while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
    assert_int_equal(support_count(taker.map_kv, "e", 1) + support_count(taker.map_kv, "d", 1), 0);
    replica_image_drop(taker.volume, &taker.log);
    take(&giver, &taker, &image, SIZE_MAX, &progress, &parts);
    assert_int_equal(replica_image_adopt(taker.volume, &image, &progress, &taker.log), 0);
    store_close(&giver);
    store_close(&taker);
}

static void parts_from_strangers_are_checked(void **state)
{
    struct store giver, taker;
    struct replica_image image = {.apply_seq = 1};
    struct replica_image_progress begun;
    struct replica_buffer part;
    static uint8_t long_position[REPLICA_IMAGE_POSITION_MAX + 1];
    const uint8_t *next;
    size_t reads = 0, n, full;
    (void)state;
    store_open(&giver);
    store_open(&taker);
    commit(&giver, "a", 0, 3, false);
    replica_buffer_init(&part);
    assert_int_equal(replica_image_give_part(giver.volume, 1, (const uint8_t *)"?", 1, &part, &reads),
                     REPLICA_E_MALFORMED);
    long_position[0] = 'e';
    assert_int_equal(
        replica_image_give_part(giver.volume, 1, long_position, sizeof long_position, &part, &reads),
        REPLICA_E_MALFORMED);
    assert_int_equal(replica_image_give_part(giver.volume, 1, (const uint8_t *)"kxx", 3, &part, &reads),
                     REPLICA_E_MALFORMED);
    replica_buffer_clear(&part);
    assert_int_equal(replica_image_give_part(giver.volume, 1, NULL, 0, &part, &reads), 0);
    full = part.size;
    assert_int_equal(replica_image_begin(taker.volume, &image, &begun, &reads, &taker.log), 0);
    for (n = 0; n < full; n++) {
        struct replica_image_progress progress = {.last_n = 0};
        size_t next_n;
        assert_int_equal(replica_image_take(taker.volume, &image, part.data, n, &progress, &taker.log,
                                            &taker.map, &reads, &next, &next_n),
                         REPLICA_E_MALFORMED);
        replica_kv_batch_clear(&taker.log);
        replica_kv_batch_clear(&taker.map);
    }
    replica_buffer_close(&part);
    store_close(&giver);
    store_close(&taker);
}

static void commit_links(struct store *store, unsigned from, unsigned to)
{
    struct replica_buffer ops;
    char path[40];
    replica_buffer_init(&ops);
    for (unsigned i = from; i < to; i++) {
        struct replica_op op = {
            .target = REPLICA_TARGET_OBJECT, .object = support_id(5, i), .entry = support_file("object")};
        replica_op_pack(&ops, &op);
    }
    for (unsigned i = from; i < to; i++)
        for (int name = 'a'; name <= 'b'; name++) {
            struct replica_op op = {.target = REPLICA_TARGET_PATH};
            snprintf(path, sizeof path, "links/%05u%c", i, name);
            op.path = support_path(path);
            op.entry.kind = REPLICA_KIND_LINK;
            op.entry.object = support_id(5, i);
            replica_op_pack(&ops, &op);
        }
    commit_ops(store, &ops, 3 * (uint64_t)(to - from));
    replica_buffer_close(&ops);
}

/* Names of one object keep their count of links and their one inode. */
static void link_objects_come_with_their_names(void **state)
{
    struct store giver, taker;
    struct replica_image image;
    struct replica_image_progress progress;
    struct replica_version version[2];
    size_t parts;
    (void)state;
    store_open(&giver);
    store_open(&taker);
    commit_links(&giver, 0, 300);
    replica_image_give_description(giver.volume, &image);
    assert_int_equal(image.totals.inodes, 300);
    take(&giver, &taker, &image, SIZE_MAX, &progress, &parts);
    assert_int_equal(replica_image_adopt(taker.volume, &image, &progress, &taker.log), 0);
    store_flush(&taker);
    for (unsigned i = 0; i < 300; i += 37) {
        char path[40];
        snprintf(path, sizeof path, "links/%05ub", i);
        for (size_t k = 0; k < 2; k++) {
            const struct store *store = k == 0 ? &giver : &taker;
            replica_version_init(&version[k]);
            assert_int_equal(replica_map_lookup(replica_volume_map(store->volume), support_path(path),
                                                replica_volume_state(store->volume)->applied_seq,
                                                &version[k]),
                             0);
        }
        assert_int_equal(version[0].links, 2);
        assert_int_equal(version[1].links, 2);
        assert_true(replica_id_equal(&version[0].object, &version[1].object));
        replica_version_close(&version[0]);
        replica_version_close(&version[1]);
    }
    store_close(&giver);
    store_close(&taker);
}

struct listing {
    struct replica_buffer names;
    size_t n;
};

static int note_name(void *context, struct replica_path name, const struct replica_version *version)
{
    struct listing *listing = context;
    listing->n++;
    replica_pack_str(&listing->names, name.text, name.size);
    replica_pack_stamp(&listing->names, &version->stamp);
    return 0;
}

static void list(struct store *store, const char *dir, struct listing *ret_listing)
{
    size_t reads = 0;
    bool more;
    ret_listing->n = 0;
    replica_buffer_init(&ret_listing->names);
    assert_int_equal(replica_map_list(replica_volume_map(store->volume), support_path(dir), support_path(""),
                                      replica_volume_state(store->volume)->applied_seq, SIZE_MAX, &reads,
                                      &more, note_name, ret_listing),
                     0);
}

/* The giver commits between any two parts: the taker gets the state that was described, and no later one; and
 * what it lists is what the giver listed then. Known ids may run ahead of it, and do no harm. */
static void the_giver_goes_on_meanwhile(void **state)
{
    struct store giver, taker;
    struct replica_image image;
    struct replica_image_progress progress;
    struct listing before[2], after[2];
    struct replica_buffer part, position;
    struct replica_id later = {{0}};
    struct replica_dot dot;
    const uint8_t *next;
    size_t n, reads = 0, parts = 0;
    (void)state;
    store_open(&giver);
    store_open(&taker);
    fill(&giver);
    replica_image_give_description(giver.volume, &image);
    list(&giver, "a", &before[0]);
    list(&giver, "b", &before[1]);
    replica_buffer_init(&part);
    replica_buffer_init(&position);
    begin(&taker, &image, &progress);
    do {
        replica_buffer_clear(&part);
        assert_int_equal(replica_image_give_part(giver.volume, image.apply_seq, position.data, position.size,
                                                 &part, &reads),
                         0);
        take_part(&taker, &image, &part, &progress, &next, &n);
        replica_buffer_clear(&position);
        assert_int_equal(replica_buffer_append(&position, next, n), 0);
        commit(&giver, parts % 2 == 0 ? "a" : "c", (unsigned)parts * 40, (unsigned)parts * 40 + 30,
               parts % 3 == 2);
        later = support_id(2, giver.seq);
        parts++;
    } while (n > 0);
    assert_true(parts > 3);
    assert_int_equal(replica_image_adopt(taker.volume, &image, &progress, &taker.log), 0);
    store_flush(&taker);
    store_load(&taker);
    list(&taker, "a", &after[0]);
    list(&taker, "b", &after[1]);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(before[i].n, after[i].n);
        assert_int_equal(before[i].names.size, after[i].names.size);
        assert_memory_equal(before[i].names.data, after[i].names.data, before[i].names.size);
        replica_buffer_close(&before[i].names);
        replica_buffer_close(&after[i].names);
    }
    assert_true(replica_vector_equal(&replica_volume_state(taker.volume)->applied, &image.applied));
    assert_int_equal(
        replica_volume_find(taker.volume, &later, &replica_volume_state(taker.volume)->applied, &dot),
        REPLICA_E_NOTFOUND);
    replica_buffer_close(&part);
    replica_buffer_close(&position);
    store_close(&giver);
    store_close(&taker);
}

/* Names that are newer than the image are passed over, however many there are. */
static void the_giver_has_grown_much_since(void **state)
{
    struct store giver, taker;
    struct replica_image image;
    struct replica_image_progress progress;
    size_t parts;
    (void)state;
    store_open(&giver);
    store_open(&taker);
    fill(&giver);
    replica_image_give_description(giver.volume, &image);
    for (unsigned i = 0; i < 5000; i += 1000)
        commit(&giver, "a", i, i + 1000, false);
    take(&giver, &taker, &image, SIZE_MAX, &progress, &parts);
    assert_int_equal(replica_image_adopt(taker.volume, &image, &progress, &taker.log), 0);
    store_close(&giver);
    store_close(&taker);
}

/* The mark of an unfinished image outlives a crash, until it is adopted or dropped. */
static void an_unfinished_image_is_remembered(void **state)
{
    struct store giver, taker;
    struct replica_image image;
    struct replica_image_progress progress;
    size_t parts;
    (void)state;
    store_open(&giver);
    store_open(&taker);
    fill(&giver);
    store_load(&taker);
    assert_false(replica_image_is_unfinished(taker.volume));
    replica_image_give_description(giver.volume, &image);
    begin(&taker, &image, &progress);
    store_load(&taker);
    assert_true(replica_image_is_unfinished(taker.volume) && !replica_image_can_begin(taker.volume, &image));
    replica_image_drop(taker.volume, &taker.log);
    store_flush(&taker);
    store_load(&taker);
    assert_false(replica_image_is_unfinished(taker.volume));
    take(&giver, &taker, &image, SIZE_MAX, &progress, &parts);
    assert_int_equal(replica_image_adopt(taker.volume, &image, &progress, &taker.log), 0);
    assert_false(replica_image_is_unfinished(taker.volume));
    store_flush(&taker);
    store_load(&taker);
    assert_false(replica_image_is_unfinished(taker.volume));
    store_close(&giver);
    store_close(&taker);
}

/* A store that has begun to take an image. */
static void open_taker(struct store *taker)
{
    const struct replica_image image = {.apply_seq = 1};
    struct replica_image_progress progress;
    size_t reads = 0;
    store_open(taker);
    assert_int_equal(replica_image_begin(taker->volume, &image, &progress, &reads, &taker->log), 0);
}

/* A part of one item after another, whose keys are given. */
static int take_items(struct store *taker, struct replica_image_progress *progress,
                      const struct replica_buffer *keys, size_t keys_n, const struct replica_buffer *value)
{
    struct replica_image image = {.apply_seq = 1};
    struct replica_buffer part;
    const uint8_t *next;
    size_t reads = 0, n;
    int rv;
    replica_buffer_init(&part);
    replica_pack_array(&part, 2);
    replica_pack_bin(&part, "", 0);
    replica_pack_array(&part, keys_n);
    for (size_t i = 0; i < keys_n; i++) {
        replica_pack_array(&part, 3);
        replica_pack_uint(&part, 'e');
        replica_pack_bin(&part, keys[i].data, keys[i].size);
        replica_pack_bin(&part, value->data, value->size);
    }
    rv = replica_image_take(taker->volume, &image, part.data, part.size, progress, &taker->log, &taker->map,
                            &reads, &next, &n);
    replica_kv_batch_clear(&taker->log);
    replica_kv_batch_clear(&taker->map);
    replica_buffer_close(&part);
    return rv;
}

static void name_key(struct replica_buffer *out, const char *parent, const char *name)
{
    replica_buffer_init(out);
    replica_buffer_append(out, "\x01", 1);
    replica_buffer_append(out, parent, strlen(parent));
    replica_buffer_append(out, "", 1);
    replica_buffer_append(out, name, strlen(name));
}

static void pack_version(struct replica_buffer *out, uint64_t hlc, const struct replica_entry *entry)
{
    struct replica_stamp stamp = {.hlc = hlc}, none = {.hlc = 0};
    struct replica_id node = support_id(1, 1);
    if (hlc > 0)
        stamp.commit = support_id(1, 1);
    replica_pack_array(out, 6);
    replica_pack_bool(out, false);
    replica_pack_stamp(out, &stamp);
    replica_pack_stamp(out, &none);
    replica_pack_id(out, &node);
    replica_pack_uint(out, 1);
    replica_entry_pack(out, entry);
}

/* Each target comes once, in the order of the keys and spelt as they are; paths are canonical, versions
 * whole. */
static void hostile_items_are_refused(void **state)
{
    static const struct {
        const char *parent[2], *name[2];
        int code;
    } cases[] = {
        {{"a", "a"}, {"x", "y"}, 0},
        {{"a", "b"}, {"y", "x"}, 0},
        {{"a", "a"}, {"x", "x"}, REPLICA_E_MALFORMED},  /* twice */
        {{"a", "a"}, {"y", "x"}, REPLICA_E_MALFORMED},  /* out of order */
        {{"b", "a"}, {"x", "y"}, REPLICA_E_MALFORMED},  /* so that a directory would be two runs */
        {{"", ""}, {"a", "b/c"}, REPLICA_E_MALFORMED},  /* another spelling of b, c */
        {{"a", "a"}, {"x", ".."}, REPLICA_E_MALFORMED}, /* and names that no path has */
        {{"a", "/b"}, {"x", "y"}, REPLICA_E_MALFORMED},
        {{"a", "b//c"}, {"x", "y"}, REPLICA_E_MALFORMED},
        {{"a", "b"}, {"x", ""}, REPLICA_E_MALFORMED},
    };
    struct replica_entry entry = support_file("text");
    struct replica_buffer value;
    struct store taker;
    (void)state;
    open_taker(&taker);
    replica_buffer_init(&value);
    for (int whole = 1; whole >= 0; whole--) {
        replica_buffer_clear(&value);
        pack_version(&value, whole ? 5 : 0, &entry); /* no version is without a stamp */
        for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
            struct replica_image_progress progress = {.last_n = 0};
            struct replica_buffer keys[2];
            for (size_t k = 0; k < 2; k++)
                name_key(&keys[k], cases[i].parent[k], cases[i].name[k]);
            assert_int_equal(take_items(&taker, &progress, keys, 2, &value),
                             whole ? cases[i].code : REPLICA_E_MALFORMED);
            replica_buffer_close(&keys[0]);
            replica_buffer_close(&keys[1]);
        }
    }
    assert_int_equal(replica_volume_state(taker.volume)->applied_seq, 0);
    assert_int_equal(support_count(taker.map_kv, "", 0), 0);
    replica_buffer_close(&value);
    store_close(&taker);
}

/* An image brings nothing that a delta may not: least of all a draft, which names a file of this node. */
static void entries_that_no_delta_has_are_refused(void **state)
{
    const struct replica_entry draft = {.kind = REPLICA_KIND_FILE,
                                        .mode = 0644,
                                        .size = 7,
                                        .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = 42}},
                               link = {.kind = REPLICA_KIND_LINK, .object = support_id(7, 7)},
                               directory = support_directory(0755), file = support_file("text");
    const struct {
        const struct replica_entry *entry;
        int on_path, on_object; /* codes */
    } cases[] = {
        {&file, 0, 0},
        {&draft, REPLICA_E_MALFORMED, REPLICA_E_MALFORMED},
        {&link, 0, REPLICA_E_MALFORMED},
        {&directory, 0, REPLICA_E_MALFORMED},
    };
    struct replica_buffer path, object, value;
    struct store taker;
    (void)state;
    open_taker(&taker);
    name_key(&path, "a", "x");
    replica_buffer_init(&object);
    replica_buffer_append(&object, "\0 sixteen bytes: 7", 1 + REPLICA_ID_SIZE);
    replica_buffer_init(&value);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct replica_image_progress first = {.last_n = 0}, second = {.last_n = 0};
        replica_buffer_clear(&value);
        pack_version(&value, 5, cases[i].entry);
        assert_int_equal(take_items(&taker, &first, &path, 1, &value), cases[i].on_path);
        assert_int_equal(take_items(&taker, &second, &object, 1, &value), cases[i].on_object);
    }
    replica_buffer_close(&path);
    replica_buffer_close(&object);
    replica_buffer_close(&value);
    store_close(&taker);
}

static void clear(struct store *taker)
{
    size_t reads = 0;
    int rv = REPLICA_E_AGAIN;
    while (rv == REPLICA_E_AGAIN) {
        rv = replica_image_clear(taker->volume, &reads, &taker->map);
        store_flush(taker);
    }
    assert_int_equal(rv, 0);
    replica_image_drop(taker->volume, &taker->log);
    store_flush(taker);
}

/* What an image brought is in the map alone, the log begins behind it: a lost map is brought by another
 * image, and the places go on. */
static void a_lost_map_is_brought_by_an_image(void **state)
{
    struct store giver, taker;
    struct replica_image image;
    struct replica_image_progress progress;
    size_t parts;
    (void)state;
    store_open(&giver);
    store_open(&taker);
    fill(&giver);
    replica_image_give_description(giver.volume, &image);
    take(&giver, &taker, &image, SIZE_MAX, &progress, &parts);
    assert_int_equal(replica_image_adopt(taker.volume, &image, &progress, &taker.log), 0);
    store_flush(&taker);
    store_load(&taker); /* while it is there, all is well */
    assert_false(replica_volume_state(taker.volume)->map_lost);
    replica_kv_destroy(&taker.map_kv);
    assert_int_equal(replica_kv_memory_new(&taker.map_kv), 0);
    for (int life = 0; life < 3; life++) { /* it stays lost until then */
        store_load(&taker);
        assert_true(replica_volume_state(taker.volume)->map_lost);
        assert_true(replica_volume_state(taker.volume)->applied_seq == 0);
        clear(&taker);
        if (life > 0)
            take(&giver, &taker, &image, SIZE_MAX, &progress, &parts); /* and is not adopted */
    }
    store_load(&taker);
    clear(&taker);
    take(&giver, &taker, &image, SIZE_MAX, &progress, &parts);
    assert_int_equal(replica_image_adopt(taker.volume, &image, &progress, &taker.log), 0);
    store_flush(&taker);
    store_load(&taker);
    assert_false(replica_volume_state(taker.volume)->map_lost);
    assert_true(replica_volume_state(taker.volume)->applied_seq ==
                2); /* what was at place 1 is not taken for it */
    assert_memory_equal(replica_volume_state(taker.volume)->totals.state_hash, image.totals.state_hash, 32);
    store_close(&giver);
    store_close(&taker);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_taker_stands_where_the_giver_stood),
        cmocka_unit_test(skipping_a_delta_from_before_a_purge_needs_a_wipe),
        cmocka_unit_test(a_lost_part_is_noticed_and_all_begins_again),
        cmocka_unit_test(parts_from_strangers_are_checked),
        cmocka_unit_test(link_objects_come_with_their_names),
        cmocka_unit_test(the_giver_goes_on_meanwhile),
        cmocka_unit_test(the_giver_has_grown_much_since),
        cmocka_unit_test(an_unfinished_image_is_remembered),
        cmocka_unit_test(a_lost_map_is_brought_by_an_image),
        cmocka_unit_test(hostile_items_are_refused),
        cmocka_unit_test(entries_that_no_delta_has_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
