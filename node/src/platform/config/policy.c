#include "platform/config/policy.h"

#include "platform/config/grant_word.h"
#include "platform/process/complain.h"
#include "platform/process/unmapped.h"
#include "replica/error.h"

#include <ctype.h>
#include <errno.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BLANKS " \t\r\n"
#define ID_MAX (UINT32_MAX - 1) /* to the kernel, the greatest number means "no id" */

enum rule_subject { RULE_USER, RULE_GROUP, RULE_EVERYBODY };

struct rule {
    enum rule_subject subject;
    uint32_t id;
    size_t grants_n;
    struct grant_word grants[NODE_RULE_VOLUMES_MAX];
};

_Static_assert(NODE_RULES_MAX <= 8 * sizeof(((struct node_caller *)0)->rules), "a bit for each rule");

struct node_policy {
    bool certain_user, certain_group; /* nobody else is seen under the node's own number: unmapped.h */
    bool trusts_group;
    size_t rules_n;
    struct rule rules[NODE_RULES_MAX];
};

static bool parse_who(const char *text, struct rule *rule)
{
    unsigned long long id;
    char *end;

    if (strcmp(text, "all") == 0) {
        rule->subject = RULE_EVERYBODY;
        return true;
    }

    rule->subject = strncmp(text, "gid:", 4) == 0 ? RULE_GROUP : RULE_USER;
    if (rule->subject == RULE_USER && strncmp(text, "uid:", 4) != 0)
        return false;
    errno = 0;
    id = strtoull(text + 4, &end, 10);
    rule->id = (uint32_t)id;
    return isdigit((unsigned char)text[4]) && *end == '\0' && errno == 0 && id <= ID_MAX;
}

static int parse_rule(char *text, struct rule *rule, char **ret_message)
{
    char *list = strchr(text, '='), *volume;
    if (list != NULL)
        *list++ = '\0';
    if (!parse_who(text, rule))
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "\"%s\" is not a rule for a user or group; write uid:NUMBER=VOLUME or "
                             "gid:NUMBER=VOLUME, or all=VOLUME for every user",
                             text);
    if (list == NULL || *list == '\0')
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "\"%s\" names no volume; write %s=VOLUME[:ro][,…], or * for all volumes", text,
                             text);
    while ((volume = strsep(&list, ",")) != NULL) {
        if (rule->grants_n == NODE_RULE_VOLUMES_MAX)
            return node_complain(REPLICA_E_INVALID, ret_message,
                                 "\"%s\" names more than %d volumes; write another rule for the rest", text,
                                 NODE_RULE_VOLUMES_MAX);

        const char *problem = grant_word_parse(volume, strlen(volume), &rule->grants[rule->grants_n++]);
        if (problem != NULL)
            return node_complain(REPLICA_E_INVALID, ret_message, "volume %zu of \"%s\" is not valid: %s",
                                 rule->grants_n, text, problem);
    }
    return 0;
}

static bool starts_rule(const char *text)
{
    /* Without the equals sign, it is the name of a volume. */
    if (strncmp(text, "all", 3) == 0)
        return text[3 + strspn(text + 3, BLANKS)] == '=';
    return (strncmp(text, "uid:", 4) == 0 || strncmp(text, "gid:", 4) == 0) &&
           isdigit((unsigned char)text[4]);
}

/* Rewrites "uid:1 = a, b, gid:2 = c" as "uid:1=a,b gid:2=c", in which blanks separate rules and nothing else. */
static void normalize_rules(char *text)
{
    char *out = text;
    for (const char *at = text; *at != '\0';) {
        const size_t n = strspn(at, BLANKS ",=");
        if (n == 0)
            *out++ = *at++;
        else if (strspn(at, BLANKS) == n || (starts_rule(at + n) && memchr(at, '=', n) == NULL))
            *out++ = ' ';
        else
            for (size_t i = 0; i < n; i++)
                if (strchr(BLANKS, at[i]) == NULL)
                    *out++ = at[i];
        at += n;
    }
    *out = '\0';
}

static bool runs_with_service_group(void)
{
    const struct group *group = getgrnam(NODE_SERVICE_GROUP);
    return group != NULL && group->gr_gid == getegid();
}

int node_policy_parse(const char *text, struct node_policy **ret_policy, char **ret_message)
{
    struct node_policy *policy = calloc(1, sizeof *policy);
    char *copy = strdup(text), *rest = copy, *one;
    int code = policy == NULL || copy == NULL ? REPLICA_E_NOMEM : 0;
    *ret_message = NULL;
    if (policy != NULL) {
        policy->certain_user = node_user_is_certain(geteuid());
        policy->certain_group = node_group_is_certain(getegid());
        policy->trusts_group = runs_with_service_group();
    }
    if (copy != NULL)
        normalize_rules(copy);
    while (code == 0 && (one = strsep(&rest, BLANKS)) != NULL) {
        if (*one == '\0')
            continue;
        if (policy->rules_n == NODE_RULES_MAX)
            code = node_complain(REPLICA_E_INVALID, ret_message,
                                 "more than %d rules; use a rule for a group instead", NODE_RULES_MAX);
        else
            code = parse_rule(one, &policy->rules[policy->rules_n++], ret_message);
    }
    free(copy);
    if (code != 0)
        free(policy);
    else
        *ret_policy = policy;
    return code;
}

void node_policy_destroy(struct node_policy **policy)
{
    free(*policy);
    *policy = NULL;
}

bool node_policy_has_rules(const struct node_policy *policy)
{
    return policy->rules_n > 0;
}

bool node_policy_trusts_group(const struct node_policy *policy)
{
    return policy->trusts_group;
}

static bool is_in(gid_t group, const gid_t *groups, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (groups[i] == group)
            return true;
    return false;
}

static bool applies_to(const struct rule *rule, uid_t uid, const gid_t *groups, size_t groups_n)
{
    if (rule->subject == RULE_EVERYBODY)
        return true;
    return rule->subject == RULE_GROUP ? is_in(rule->id, groups, groups_n) : rule->id == uid;
}

struct node_caller node_policy_match(const struct node_policy *policy, uid_t uid, const gid_t *groups,
                                     size_t groups_n, bool vouched)
{
    const bool is_user = uid == geteuid() && (vouched || policy->certain_user),
               is_member = is_in(getegid(), groups, groups_n) && (vouched || policy->certain_group);
    struct node_caller caller = {.own = uid == 0 || is_user || (is_member && policy->trusts_group)};
    for (size_t i = 0; i < policy->rules_n; i++)
        if (applies_to(&policy->rules[i], uid, groups, groups_n))
            caller.rules |= UINT64_C(1) << i;
    return caller;
}

bool node_policy_admits(const struct node_caller *caller)
{
    return caller->own || caller->rules != 0;
}

static enum node_right best_right(const struct node_policy *policy, const struct node_caller *caller,
                                  const char *volume, const char *origin)
{
    enum node_right best = NODE_RIGHT_NONE;
    if (caller->own)
        return NODE_RIGHT_ALL;
    for (size_t i = 0; i < policy->rules_n; i++) {
        const struct rule *rule = &policy->rules[i];
        if (!(caller->rules >> i & 1))
            continue;
        for (size_t g = 0; g < rule->grants_n; g++) {
            const enum node_right right = rule->grants[g].read_only ? NODE_RIGHT_READ : NODE_RIGHT_WRITE;
            if (right > best && grant_word_covers(&rule->grants[g], volume, origin))
                best = right;
        }
    }
    return best;
}

enum node_right node_policy_right(const struct node_policy *policy, const struct node_caller *caller,
                                  const char *volume, const char *origin)
{
    enum node_right best = best_right(policy, caller, volume, origin);
    return caller->reads && best > NODE_RIGHT_READ ? NODE_RIGHT_READ : best;
}
