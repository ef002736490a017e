/* Key files and hellos, as anybody may write them: read soundly, and a hello is accepted only if it is
 * rightly signed, which none is that was made without the key. First byte: a key file; a hello; one that
 * begins with a cluster key that is known; our own with bytes changed; any statement, rightly signed; a list of
 * revocations; the statement of a revocation, rightly signed. */
#include "backends/credential/credential_internal.h"
#include "backends/credential/revoked.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static const uint8_t CURVE_KEY[NODE_CURVE_KEY_SIZE] = {9};

static struct node_keyring *keyring;

static void read_key_file(const uint8_t *data, size_t n)
{
    struct node_keyring *read = NULL;
    char path[64], *message = NULL;
    int fd = memfd_create("key", MFD_CLOEXEC), rv;
    if (fd < 0 || fchmod(fd, 0600) != 0 || write(fd, data, n) != (ssize_t)n)
        abort();
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    rv = node_keyring_load(path, &read, &message);
    assert((rv == 0) == (read != NULL) && (rv == 0 || message != NULL));
    if (rv == 0)
        assert(node_keyring_count(read) > 0);
    node_keyring_destroy(&read);
    free(message);
    close(fd);
}

static void refuse_hello(const uint8_t *data, size_t n)
{
    struct gossip_principal principal;
    struct node_hello hello;
    const char *reason = NULL;
    assert(node_hello_check(keyring, data, n, CURVE_KEY, 1000, &hello, &principal, &reason) != 0);
    assert(reason != NULL);
}

static void refuse_known_root(const uint8_t *data, size_t n)
{
    struct replica_buffer packed;
    replica_buffer_init(&packed);
    replica_pack_array(&packed, 4);
    replica_pack_bin(&packed, keyring->keys[0].root, sizeof keyring->keys[0].root);
    replica_buffer_append(&packed, data, n);
    assert(!packed.failed);
    refuse_hello(packed.data, packed.size);
    replica_buffer_close(&packed);
}

/* The first two bytes say where; the others are what changes there. */
static void refuse_changed(const uint8_t *data, size_t n)
{
    struct node_hello ours = {.generation = 1, .protocol_min = 1, .protocol_max = 1};
    struct replica_buffer packed;
    bool changed = false;
    size_t at;
    replica_buffer_init(&packed);
    memcpy(ours.curve_public, CURVE_KEY, sizeof CURVE_KEY);
    strcpy(ours.endpoint, "tcp://127.0.0.1:7000");
    node_hello_pack(keyring, &ours, &packed);
    at = n >= 2 ? ((size_t)data[0] << 8 | data[1]) % packed.size : 0;
    for (size_t i = 2; i < n && at < packed.size; i++, at++) {
        packed.data[at] ^= data[i];
        changed = changed || data[i] != 0;
    }
    if (changed)
        refuse_hello(packed.data, packed.size);
    replica_buffer_close(&packed);
}

/* What a certificate grants is never more than there is to grant. */
static void read_statement(const uint8_t *data, size_t n)
{
    struct replica_pack_reader reader;
    struct replica_buffer chain;
    struct node_rights rights;
    uint8_t signature[NODE_SIGNATURE_SIZE], holder[NODE_PUBLIC_SIZE];
    size_t length;
    memcpy(signature, node_chain_sign(&keyring->keys[0], "remora certificate 1", data, n).signature,
           sizeof signature);
    replica_buffer_init(&chain);
    replica_pack_array(&chain, 1);
    replica_pack_array(&chain, 2);
    replica_pack_bin(&chain, data, n);
    replica_pack_bin(&chain, signature, sizeof signature);
    assert(!chain.failed);
    replica_pack_reader_init(&reader, chain.data, chain.size);
    if (node_chain_check(keyring->keys[0].root, reader.data, reader.size, holder, &rights, &length) == 0) {
        assert(rights.principal.role >= GOSSIP_ROLE_CLIENT && rights.principal.role <= GOSSIP_ROLE_VOTER);
        assert(rights.principal.volumes_n <= GOSSIP_CREDENTIAL_VOLUMES_MAX);
    }
    replica_buffer_close(&chain);
}

static size_t count_accepted(const uint8_t *data, size_t n)
{
    struct replica_pack_reader reader;
    struct node_revoked *revoked;
    size_t count;
    if (node_revoked_new(&revoked) != 0)
        abort();
    replica_pack_reader_init(&reader, data, n);
    (void)node_revoked_merge(revoked, keyring, &reader);
    count = node_revoked_count(revoked);
    node_revoked_destroy(&revoked);
    return count;
}

static void refuse_revocations(const uint8_t *data, size_t n)
{
    assert(count_accepted(data, n) == 0);
}

static void read_revocation(const uint8_t *data, size_t n)
{
    struct replica_buffer list = {.size = 0};
    uint8_t signature[NODE_SIGNATURE_SIZE];
    memcpy(signature, node_chain_sign(&keyring->keys[0], "remora revocation 1", data, n).signature,
           sizeof signature);
    replica_pack_array(&list, 1);
    replica_pack_array(&list, 3);
    replica_pack_bin(&list, keyring->keys[0].root, NODE_PUBLIC_SIZE);
    replica_pack_bin(&list, data, n);
    replica_pack_bin(&list, signature, sizeof signature);
    assert(count_accepted(list.data, list.size) <= (n > REPLICA_ID_SIZE));
    replica_buffer_close(&list);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static void (*const readers[])(const uint8_t *data, size_t n) = {
        read_key_file,  refuse_hello,       refuse_known_root, refuse_changed,
        read_statement, refuse_revocations, read_revocation};
    char *message = NULL;
    if (keyring == NULL && (sodium_init() < 0 || node_keyring_load(NULL, &keyring, &message) != 0))
        abort();
    if (n > 0)
        readers[data[0] % (sizeof readers / sizeof readers[0])](data + 1, n - 1);
    return 0;
}
