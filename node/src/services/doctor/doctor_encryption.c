/* Which encryption at rest applies to the data directory, and whether the next start can unlock it. */
#include "services/doctor/doctor.h"

#include "backends/store/encryption.h"
#include "backends/store/key_file.h"
#include "backends/store/vault.h"
#include "replica/error.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHECK "encryption"

static void look_without_key(struct doctor_report *report, const struct node_config *config, const char *disk)
{
    static const char *const STATES[] = {
        [NODE_ENCRYPTION_NONE] = "is not encrypted, so this node cannot use volumes that require encryption",
        [NODE_ENCRYPTION_FSCRYPT] = "is encrypted with fscrypt, by a key that Remora does not manage",
        [NODE_ENCRYPTION_DM_CRYPT] = "is encrypted with dm-crypt"};
    doctor_say(report, CHECK, DOCTOR_WELL, "", "%s %s", config->data, STATES[node_encryption_detect(disk)]);
}

static void look_at_key_location(struct doctor_report *report, const char *key_path, const char *disk)
{
    struct stat key, data;
    if (stat(key_path, &key) == 0 && stat(disk, &data) == 0 && key.st_dev == data.st_dev &&
        node_encryption_detect(key_path) == NODE_ENCRYPTION_NONE)
        doctor_say(
            report, CHECK, DOCTOR_WARNING,
            "rotate to a key on another device or in memory, such as below /run",
            "the key file %s is on the same file system as the data, so a stolen disk includes the key",
            key_path);
}

static void look_at_audit_location(struct doctor_report *report, const char *directory)
{
    if (directory != NULL && access(directory, R_OK) == 0 &&
        node_encryption_detect(directory) == NODE_ENCRYPTION_NONE)
        doctor_say(report, CHECK, DOCTOR_WARNING,
                   "omit --audit-dir, or put that directory on encrypted storage",
                   "the audit log in %s is not encrypted, and contains file names", directory);
}

static int check_new(const struct node_config *config, const char *path, const char *disk, char **ret_message)
{
    struct node_key_file keys;
    const int rv = node_key_file_read(config->encrypt_key, &keys, ret_message);
    node_key_file_close(&keys);
    return rv != 0 ? rv : node_vault_examine_new(path, disk, ret_message);
}

/* Returns whether the vault is unlocked. */
static bool look_with_key(struct doctor_report *report, const struct node_config *config, const char *path,
                          const char *disk)
{
    struct node_vault_rotation rotation;
    struct node_vault vault;
    char *message;
    int rv = node_vault_open(&vault, path, false, &message);
    const bool is_new = rv == REPLICA_E_NOTFOUND, is_unlocked = rv == 0 && node_vault_is_unlocked(&vault);
    if (is_new) {
        free(message);
        rv = check_new(config, path, disk, &message);
    } else if (rv == 0) {
        rv = node_vault_rekey(&vault, config->encrypt_key, NULL, &rotation, &message);
    }
    if (rv != 0)
        doctor_say(report, CHECK, DOCTOR_WRONG, "correct this before the node's next start, which would fail",
                   "%s", message != NULL ? message : replica_error_text(rv));
    else if (is_new)
        doctor_say(report, CHECK, DOCTOR_WELL, "", "the first start will encrypt %s with fscrypt", path);
    else if (strcmp(rotation.from, rotation.to) != 0)
        doctor_say(report, CHECK, DOCTOR_WARNING,
                   "keep both keys until then; to prevent the rotation, move the present key to the top",
                   "%s is encrypted with fscrypt and needs the key %s; the next start rotates to %s, the "
                   "first key in %s",
                   path, rotation.from, rotation.to, config->encrypt_key);
    else
        doctor_say(report, CHECK, DOCTOR_WELL, "",
                   "%s is encrypted with fscrypt and needs the key %s, the first one in %s; it is %s", path,
                   rotation.from, config->encrypt_key,
                   is_unlocked ? "unlocked" : "locked, so the store was not checked");
    node_vault_close(&vault);
    free(message);
    return is_unlocked;
}

bool doctor_encryption(struct doctor_report *report, const struct node_config *config, bool runs,
                       char ret_store[PATH_MAX])
{
    char disk[PATH_MAX], vault[PATH_MAX];
    snprintf(vault, sizeof vault, "%s", config->data);
    snprintf(ret_store, PATH_MAX, "%s", config->data);
    node_config_disk(config, disk);
    if (config->encrypt_key != NULL || node_encryption_detect(disk) != NODE_ENCRYPTION_NONE)
        look_at_audit_location(report, config->audit_dir);
    if (config->encrypt_key == NULL) {
        if (!node_vault_exists(vault)) /* Otherwise the check of the store asks for the key. */
            look_without_key(report, config, disk);
        return true;
    }
    if (runs) /* A running node's `data` is the store inside its vault. */
        vault[strlen(vault) - strlen("/" NODE_VAULT_STORE)] = '\0';
    else
        snprintf(ret_store, PATH_MAX, "%s/" NODE_VAULT_STORE, config->data);
    look_at_key_location(report, config->encrypt_key, disk);
    return look_with_key(report, config, vault, disk);
}
