/* A node in a user namespace that maps nobody: to it everybody is user 65534, itself included. */
#include "node_fixture.h"
#include "skip.h"

#include "platform/config/policy.h"
#include "platform/process/unmapped.h"

#include <sched.h>

#define NO_NAMESPACE 98 /* exit status */

/* Runs check in such a namespace; false: this machine allows none. */
static bool run_apart(void (*check)(void))
{
    int status = -1;
    pid_t pid = scratch_fork();
    if (pid == 0) {
        if (unshare(CLONE_NEWUSER) != 0)
            _exit(NO_NAMESPACE);
        if (check != NULL)
            check();
        _exit(0);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFEXITED(status));
    assert_true(WEXITSTATUS(status) == 0 || WEXITSTATUS(status) == NO_NAMESPACE);
    return WEXITSTATUS(status) == 0;
}

static void expect(bool holds)
{
    if (!holds)
        _exit(1);
}

static void check_policy(void)
{
    struct node_policy *policy;
    char *message;
    gid_t own = getegid(), other = own + 1;
    struct node_caller caller;
    expect(!node_user_is_certain(geteuid()) && !node_group_is_certain(own));
    expect(node_user_is_certain(geteuid() + 1) && node_user_is_certain(0));
    expect(node_policy_parse("uid:7=v", &policy, &message) == 0);
    caller = node_policy_match(policy, geteuid(), &own, 1, false);
    expect(!caller.own && !node_policy_admits(&caller));
    expect(node_policy_match(policy, geteuid(), &other, 1, true).own);
    expect(!node_policy_match(policy, geteuid() + 1, &own, 1, true).own);
    expect(!node_policy_match(policy, geteuid() + 1, &other, 1, true).own);
    node_policy_destroy(&policy);
}

static void test_a_number_that_many_have(void **state)
{
    (void)state;
    assert_true(node_user_is_certain(geteuid()) && node_group_is_certain(getegid()));
    if (!run_apart(check_policy))
        skip_because("needs user namespaces");
}

/* allow: the node's rules, or NULL. */
static void start_apart(struct fixture *fixture, const char *allow)
{
    fixture->settings[0][0] = allow == NULL ? NULL : "allow";
    fixture->settings[0][1] = allow;
    fixture->pid = scratch_fork();
    if (fixture->pid == 0) {
        if (unshare(CLONE_NEWUSER) != 0)
            _exit(NO_NAMESPACE);
        fixture_child(fixture);
    }
    fixture->remora = fixture_connect(fixture);
}

/* The socket is for everybody as soon as there is a rule: then nobody of that number is the node's own. Without
 * one, the kernel has let in only those who are. */
static void test_everybody_is_a_stranger(void **state)
{
    struct fixture *fixture;
    (void)state;
    if (!run_apart(NULL))
        skip_because("needs user namespaces");
    fixture = fixture_new();
    start_apart(fixture, "uid:7=v");
    REFUSED(fixture, REMORA_E_DENIED, remora_volume_create(fixture->remora, "v", 2, 0), "namespace");
    fixture_end(fixture, SIGTERM);
    start_apart(fixture, NULL);
    OK(fixture, remora_volume_create(fixture->remora, "v", 2, 0));
    *state = fixture;
    fixture_teardown(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_number_that_many_have),
        cmocka_unit_test(test_everybody_is_a_stranger),
    };
    signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
