/* The key file, and the transport that listens and speaks with what it holds. Keys are in every connection,
 * so new ones mean a new transport; all else goes on: callers wait a little longer for what is lost with the
 * old links, which the peer asks for again. */
#include "daemon/shell/node_internal.h"

#include "daemon/shell/node_disk_wait.h"
#include "replica/error.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PORT_PAIRS 64 /* tried from the default on; a machine with more nodes than that names their ports */

int node_keys_read(const struct node_config *config, struct node_keyring **ret_keyring,
                   struct gossip_principal *ret_principal, char **ret_message)
{
    struct node_keyring *keyring;
    int rv = node_keyring_load(config->key, &keyring, ret_message);
    if (rv != 0)
        return node_complain_once(ret_message, rv, "key: cannot load %s: %s",
                                  config->key == NULL ? "the built-in key" : config->key,
                                  replica_error_text(rv));
    node_keyring_principal(keyring, ret_principal);
    if (ret_principal->role == GOSSIP_ROLE_CLIENT)
        rv = node_complain_once(ret_message, REPLICA_E_DENIED,
                                "key: the credential in %s is a client's, which may not run a node; create "
                                "one with `remora keygen --from FILE --role cache`",
                                config->key);
    else if (ret_principal->role != GOSSIP_ROLE_VOTER && (config->vote || config->expect > 0))
        rv = node_complain_once(ret_message, REPLICA_E_DENIED,
                                "key: the credential in %s is not that of a storage node; leave out --vote "
                                "and --expect, or use the cluster key or a credential with --role voter",
                                config->key);
    if (rv != 0)
        node_keyring_destroy(&keyring);
    else
        *ret_keyring = keyring;
    return rv;
}

int node_keys_load(struct node *node, char **ret_message)
{
    return node_keys_read(node->config, &node->keyring, &node->principal, ret_message);
}

static void on_transport_log(void *context, int level, const char *text)
{
    (void)context;
    node_log(level <= 0   ? NODE_LOG_DEBUG
             : level >= 3 ? NODE_LOG_ERROR
                          : (enum node_log_level)level,
             "transport", "text=\"%s\"", text);
}

static void on_hello_refused(void *context, const struct node_hello *hello, const char *address,
                             const char *reason)
{
    const struct node *node = context;
    NODE_SERVICES_EACH (node, hello_refused)
        service->hooks->hello_refused(self, hello, address, reason);
}

void node_keys_enforce(struct node *node, struct node_revoked *revoked)
{
    node->revoked = revoked;
}

static int listen_at(struct node *node, const char *listen, size_t gate, char **ret_message)
{
    const struct node_transport_options options = {
        .listen = listen,
        .keyring = node->keyring,
        .revoked = node->revoked,
        .gate = gate,
        .data_plain = node->config->data_plain,
        .handler = {.context = node,
                    .on_message = node_wire_on_message,
                    .on_contact = node_wire_on_contact,
                    .on_piece = node_arrivals_write,
                    .on_received = node_arrivals_report,
                    .on_trickle = node_arrivals_report_trickle,
                    .on_complaint = node_uploads_recheck,
                    .on_undelivered = node_uploads_resend,
                    .on_refused = on_hello_refused,
                    .on_log = on_transport_log},
        .upload = node->upload_limit.bucket,
        .download = node->download_limit.bucket,
    };
    assert(node->transport == NULL); /* the old one has the ports */
    return node_transport_listen(&options, &node->transport, ret_message);
}

int node_keys_speak(struct node *node, char **ret_message)
{
    struct node_transport_self self = {.hello = {.store = node->store->id,
                                                 .generation = node->store->generation,
                                                 .protocol_min = NODE_PROTOCOL_MIN,
                                                 .protocol_max = NODE_PROTOCOL_MAX}};
    assert(node->store != NULL && node->transport != NULL);
    if (node->principal.is_encrypted)
        self.hello.features |= NODE_FEATURE_ENCRYPTED;
    memcpy(self.hello.curve_public, node->store->curve_public, NODE_CURVE_KEY_SIZE);
    memcpy(self.curve_secret, node->store->curve_secret, NODE_CURVE_KEY_SIZE);
    snprintf(self.hello.endpoint, sizeof self.hello.endpoint, "%s", node->endpoint);
    self.hello.data_port = node->config->mapped_data_port;
    self.hello.bulk_port = node->config->mapped_bulk_port;
    return node_transport_start(node->transport, &self, ret_message);
}

/* A port that nobody chose is no reason to fail: the next free pair is taken. */
int node_keys_listen(struct node *node, char **ret_message)
{
    const char *listen = node->config->listen, *colon = strrchr(listen, ':');
    unsigned long port = strtoul(colon + 1, NULL, 10);
    int rv = REPLICA_E_BUSY;
    for (unsigned i = 0; i < PORT_PAIRS && rv == REPLICA_E_BUSY; i++) {
        char endpoint[GOSSIP_ENDPOINT_MAX + 1];
        free(*ret_message);
        *ret_message = NULL;
        snprintf(endpoint, sizeof endpoint, "%.*s:%lu", (int)(colon - listen), listen, port + 2 * i);
        rv = listen_at(node, endpoint, 0, ret_message);
        if (node->config->listen_given)
            break;
    }
    if (rv != 0)
        return node_complain_once(ret_message, rv, "listen: cannot listen at %s: %s", listen,
                                  replica_error_text(rv));
    snprintf(node->bound, sizeof node->bound, "%s", node_transport_endpoint(node->transport));
    if (node->config->advertise != NULL)
        snprintf(node->endpoint, sizeof node->endpoint, "%s", node->config->advertise);
    else
        node->reach.lacks_address = !node_reach_choose_endpoint(node->bound, node->config->join,
                                                                node->config->join_n, node->endpoint);
    return 0;
}

/* Exchange */

/* For changes that a running node cannot make: it is closed and made anew in this process. */
static void begin_anew(struct node *node, const char *why)
{
    node_log(NODE_LOG_WARNING, "keys", "file=\"%s\" text=\"the node restarts with the new keys: %s\"",
             node->config->key, why);
    node->reopens = true;
    node_loop_stop(node->loop);
}

/* keyring is taken. */
static void use_keys(struct node *node, struct node_keyring *keyring,
                     const struct gossip_principal *principal)
{
    struct replica_id cluster = gossip_control_cluster(gossip_peer_control(node->peer));
    struct node_keyring *before = node->keyring;
    /* Nodes that have not read the new file yet still expect this one. */
    size_t gate = node_keyring_gate_of(keyring, before);
    const bool is_encrypted = node->principal.is_encrypted;
    bool voted = node_votes(node);
    char *message = NULL;
    int rv;
    assert(!node->stepping); /* a step that is being carried out sends over the transport */
    node_standing_latch(node);
    node_disk_wait_release_transport(node);
    node_transport_destroy(&node->transport); /* it was the last to use the old keys */
    node_keyring_destroy(&before);
    node->keyring = keyring;
    node->principal = *principal;
    node->principal.store = node->store->id;
    node->principal.is_encrypted = is_encrypted;
    gossip_peer_set_principal(node->peer, &node->principal);
    NODE_SERVICES_EACH (node, keys_changed)
        service->hooks->keys_changed(self);
    rv = listen_at(node, node->bound, gate, &message);
    if (rv == 0)
        rv = node_keys_speak(node, &message);
    if (rv != 0) {
        begin_anew(node, message != NULL ? message : replica_error_text(rv));
    } else if (node_votes(node) != voted) {
        begin_anew(node, voted ? "they no longer allow it to be a storage node"
                               : "they allow it to be a storage node");
    } else {
        if (!replica_id_is_zero(&cluster))
            node_transport_set_cluster(node->transport, &cluster);
        node_log(NODE_LOG_INFO, "keys", "file=\"%s\" text=\"the key file was reloaded\"", node->config->key);
    }
    free(message);
}

void node_keys_exchange(struct node *node)
{
    struct gossip_principal principal;
    struct node_keyring *keyring;
    char *message = NULL;
    if (node->stopping || node->reopens)
        return;
    if (node->config->key == NULL)
        node_log(NODE_LOG_INFO, "keys", "text=\"there is no key file to reload\"");
    else if (node_keys_read(node->config, &keyring, &principal, &message) != 0)
        node_log(NODE_LOG_ERROR, "keys", "text=\"the node keeps its previous keys: %s\"",
                 message != NULL ? message : "out of memory");
    else
        use_keys(node, keyring, &principal);
    free(message);
}
