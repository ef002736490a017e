/* The parser of a LIST's result. */
#include "bucket/format/bucket_page.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static int count_entry(void *context, const struct bucket_page_entry *entry)
{
    (void)entry;
    ++*(int *)context;
    return 0;
}

/* Each character is a key of a page that follows "b". Returns the number of entries, or the error. */
static int read_page(const char *keys, bool has_more, size_t cut_bytes)
{
    char last[GOSSIP_BUCKET_KEY_MAX + 1] = "b";
    struct replica_buffer page = {.size = 0};
    int n = 0, rv;
    replica_pack_array(&page, 2);
    replica_pack_bool(&page, has_more);
    replica_pack_array(&page, strlen(keys));
    for (; *keys != '\0'; keys++) {
        replica_pack_array(&page, 3);
        replica_pack_str(&page, keys, 1);
        replica_pack_uint(&page, 1 /* size */);
        replica_pack_uint(&page, 2 /* ms */);
    }
    rv = bucket_page_read(&(struct bucket_answer){.data = page.data, .size = page.size - cut_bytes}, last,
                          count_entry, &n, &has_more);
    replica_buffer_close(&page);
    return rv != 0 ? rv : n;
}

static void keys_ascend_and_a_listing_advances(void **state)
{
    (void)state;
    assert_int_equal(read_page("", false, 0), 0);
    assert_int_equal(read_page("ccd", true, 0), 2);
    assert_int_equal(read_page("dc", false, 0), REPLICA_E_MALFORMED);
    assert_int_equal(read_page("a", false, 0), REPLICA_E_MALFORMED);
    assert_int_equal(read_page("b", true, 0), REPLICA_E_MALFORMED);
}

static void every_truncated_page_is_malformed(void **state)
{
    (void)state;
    for (size_t cut = 1; cut <= 13 /* the whole page */; cut++)
        assert_int_equal(read_page("cd", false, cut), REPLICA_E_MALFORMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_ascend_and_a_listing_advances),
        cmocka_unit_test(every_truncated_page_is_malformed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
