/* Rules of who may do what at the socket, as an operator writes them: read, or refused with words; and nobody
 * who is not named, by a number or as `all`, gets in. */
#include "platform/config/policy.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static const gid_t GROUPS[] = {4000000001u};
    char *text = malloc(n + 1), *message = NULL;
    struct node_policy *policy = NULL;
    int rv;
    if (text == NULL)
        abort();
    if (n > 0)
        memcpy(text, data, n);
    text[n] = '\0';
    rv = node_policy_parse(text, &policy, &message);
    assert((rv == 0) == (policy != NULL) && (rv == 0) == (message == NULL));
    if (rv == 0 && strstr(text, "4000000001") == NULL && strstr(text, "all") == NULL) {
        struct node_caller caller = node_policy_match(policy, 4000000001u, GROUPS, 1, false);
        assert(!node_policy_admits(&caller));
        assert(node_policy_right(policy, &caller, "v", "") == NODE_RIGHT_NONE);
    }
    node_policy_destroy(&policy);
    free(message);
    free(text);
    return 0;
}
