#include "tools/cli/cluster/store.h"

#include "backends/store/vault.h"

#include <stdlib.h>

/* Closes the vault, takes message, and returns the exit code. */
static int report_vault(const struct cli *cli, struct node_vault *vault, int error, char *message)
{
    int code = 0;
    if (error != 0)
        code = cli_fail(cli_exit_of(error), "%s", message != NULL ? message : replica_error_text(error));
    else
        cli_print_json(cli, FIELDS(field_text("data", vault->path),
                                   field_bool("locked", !node_vault_is_unlocked(vault))));
    node_vault_close(vault);
    free(message);
    return code;
}

int cli_verb_store_unlock(struct cli *cli)
{
    struct node_vault vault;
    char *message;
    int error = node_vault_open(&vault, cli->args.words[0], cli_flag(cli, "create"), &message);
    if (error == 0)
        error = node_vault_unlock(&vault, cli->args.words[1], &message);
    if (error == 0)
        cli_say(cli, "%s/" NODE_VAULT_STORE " is readable until you run `remora store lock %s`", vault.path,
                vault.path);
    return report_vault(cli, &vault, error, message);
}

int cli_verb_store_lock(struct cli *cli)
{
    struct node_vault vault;
    char *message;
    int error = node_vault_open(&vault, cli->args.words[0], false, &message);
    if (error == 0)
        error = node_vault_lock(&vault, &message);
    if (error == 0)
        cli_say(cli, "%s is locked", vault.path);
    return report_vault(cli, &vault, error, message);
}

int cli_verb_store_rekey(struct cli *cli)
{
    const char *new_key = cli->args.words[2];
    struct node_vault_rotation rotation;
    struct node_vault vault;
    char *message;
    int error = node_vault_open(&vault, cli->args.words[0], false, &message);
    if (error == 0)
        error = node_vault_rekey(&vault, cli->args.words[1], new_key, &rotation, &message);
    if (error == 0)
        cli_say(cli,
                "%s now needs the key %s from %s; make it the first key of --encrypt-key before the node's "
                "next start",
                vault.path, rotation.to, new_key);
    return report_vault(cli, &vault, error, message);
}
