/* Any bytes as an answer to the command line: each value of the tree spans exactly one item of the input. */
#include "tools/cli/value.h"

#include <assert.h>

static void check_value(const struct cli_value *value)
{
    struct replica_pack_reader reader;
    size_t n = 0;
    replica_pack_reader_init(&reader, value->packed.data, value->packed.size);
    replica_pack_skip(&reader);
    assert(replica_pack_reader_finish(&reader) == 0);
    for (const char *c = cli_value_label(value, NULL); *c != '\0'; c++)
        assert((unsigned char)*c >= ' ');
    for (const struct cli_value *item = value->first; item != NULL; item = item->next, n++)
        check_value(item);
    assert(value->text != NULL || n == value->size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct cli_value *root = cli_value_new(data, n);
    if (cli_value_has(root, NULL))
        check_value(root);
    cli_value_destroy(&root);
    return 0;
}
