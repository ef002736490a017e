/* Lists of fields, and the trees into which the command line parses answers. */
#include "tools/cli/value.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void only_present_fields_are_counted(void **state)
{
    static const uint8_t EXPECTED[] = {0x83, 0xa1, 'a', 0xff, 0xa1, 'd', 0xc0, 0xa1, 'e', 0xc3};
    struct replica_buffer out = {0};
    (void)state;
    field_pack(&out,
               FIELDS(field_int("a", -1), field_text("b", NULL), field_if(false, field_uint("c", 1)),
                      field_group(FIELDS(field_or_nil(false, field_uint("d", 1)), field_bool("e", true)))));
    assert_int_equal(out.size, sizeof EXPECTED);
    assert_memory_equal(out.data, EXPECTED, sizeof EXPECTED);
    field_pack(&out, FIELDS(field_items("a", &(struct replica_buffer){.failed = true}, 1)));
    assert_true(out.failed);
    replica_buffer_close(&out);
}

static struct replica_buffer sample(void)
{
    static char *const NAMES[] = {"one", "t\033o"};
    static const uint8_t ID[REPLICA_ID_SIZE] = {0xab};
    struct replica_buffer out = {0};
    field_pack(&out, FIELDS(field_uint("n", UINT64_MAX), field_int("minus", -1), field_id("id", ID),
                            field_or_nil(false, field_bool("nil", true)), field_texts("names", NAMES, 2)));
    return out;
}

static void what_is_missing_or_has_another_type_reads_as_nothing(void **state)
{
    struct replica_buffer packed = sample();
    struct cli_value *map = cli_value_new(packed.data, packed.size);
    (void)state;
    replica_buffer_close(&packed);
    assert_true(cli_value_number(map, "n") == UINT64_MAX);
    assert_string_equal(cli_value_label(map, "id"), "ab000000000000000000000000000000");
    assert_int_equal(cli_value_count(map, "names"), 2);
    assert_string_equal(cli_value_text(cli_value_first(map, "names")->next, NULL), "t\033o");
    assert_string_equal(cli_value_label(cli_value_first(map, "names")->next, NULL), "t?o");
    assert_int_equal(cli_value_number(map, "minus"), 0);
    assert_false(cli_value_has(map, "nil"));
    assert_false(cli_value_bool(map, "n"));
    assert_null(cli_value_first(map, "id"));
    assert_null(cli_value_get(cli_value_get(map, "names"), "one"));
    assert_string_equal(cli_value_text(cli_value_get(map, "other"), "n"), "");
    cli_value_destroy(&map);
}

static void a_truncated_answer_reads_as_nil(void **state)
{
    struct replica_buffer packed = sample();
    (void)state;
    for (size_t n = 0; n < packed.size; n++) {
        struct cli_value *map = cli_value_new(packed.data, n);
        assert_non_null(map);
        assert_false(cli_value_has(map, NULL));
        cli_value_destroy(&map);
    }
    replica_buffer_close(&packed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_present_fields_are_counted),
        cmocka_unit_test(what_is_missing_or_has_another_type_reads_as_nothing),
        cmocka_unit_test(a_truncated_answer_reads_as_nil),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
