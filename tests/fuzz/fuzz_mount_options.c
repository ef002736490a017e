/* The input is read as a stored record, as the words of `run -v`, and as the source and options of a line of
 * /etc/fstab. Options that are accepted must survive being stored. */
#include "platform/config/mount_words.h"
#include "tools/cli/fstab/request.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static void check_stored(const struct node_mount_options *options)
{
    struct node_mount_options again = MOUNT_OPTIONS_DEFAULT;
    uint8_t record[MOUNT_OPTIONS_RECORD_MAX];
    const size_t n = mount_options_encode(options, record);

    if (mount_options_decode(&again, record, n) != 0)
        abort();
    MOUNT_OPTIONS_EACH (option)
        assert(mount_options_get(options, option) == mount_options_get(&again, option));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct node_mount_options options = MOUNT_OPTIONS_DEFAULT;
    char *text = strndup((const char *)data, n);
    char message[MOUNT_WORDS_MESSAGE_MAX];
    struct mount_words words;

    if (mount_options_decode(&options, data, n) == 0)
        check_stored(&options);
    if (mount_words_parse(text, &words, message) == 0)
        check_stored(&words.options);

    struct fstab_request request;
    char *list = text;
    const char *source = strsep(&list, " ");
    if (fstab_request_parse(source, list, n % 2 == 0 /* is_sloppy */, &request, message) == 0)
        check_stored(&request.words.options);

    free(text);
    return 0;
}
