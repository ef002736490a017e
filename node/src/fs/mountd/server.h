/* server: the process that holds FUSE descriptors while their node restarts (docs/reference/mountd.md). As remora-mountd it also mounts
 * and registers files for unprivileged nodes. As a node's private keeper it only holds descriptors.
 *
 *   server    accepts the connections of permitted users
 *   tenant    holds the mounts of one data directory, and fails their requests if no node returns
 *   stuck     releases a dying node that waits for its own mount
 *   target    decides where a user may mount and unmount
 *   pods      finds and cleans up the mount points of Kubernetes pods
 *   backing   decides which files a user may register for passthrough
 *   lookup    has the kernel look up a path in a node's mount
 *   closer    tells a node whether a program that closes a file has been killed
 *   signals   tells a node whether a signal is ending a program that waits for it
 *   spawn     runs a node's notifier outside the node's container
 *
 * Any call on a client's descriptor or path can block for ever. Each connection therefore has its own thread, and no lock is
 * held during such a call. This code depends only on libc, and on process/mount_table.c. */
#ifndef NODE_MOUNTD_SERVER_H
#define NODE_MOUNTD_SERVER_H

#include "fs/mountd/message.h"

#define MOUNTD_USERS_MAX 64

struct mountd_options {
    bool is_keeper;   /* It refuses privileged requests, and ends when it has no node and no mount. */
    const char *pods; /* the kubelet's directory of pods, to which mounts are then confined; or NULL */
    uid_t users[MOUNTD_USERS_MAX];
    size_t users_n;
};

/* Serves a listening socket. Only a keeper returns. */
void mountd_server_run(const struct mountd_options *options, int listener);
/* Serves one connection (taken) of a permitted user. */
void mountd_server_serve(const struct mountd_options *options, int socket);

/* Serves a connection (taken) that began with `hello` (taken), and those of the node's successors. */
void mountd_tenant_serve(const struct mountd_options *options, int socket, struct mountd_message *hello);

/* Answers NOTIFIER, and returns when the notifier has ended. */
void mountd_spawn_notifier(int socket);

/* Answers LOOKUP. It may close the request's descriptor. */
void mountd_lookup_serve(int socket, struct mountd_message *request);

/* Answers MOUNT, BIND, UNMOUNT or TUNE. */
void mountd_target_serve(const struct mountd_options *options, int socket,
                         const struct mountd_message *request);

/* If `directory` is the volume in which a running pod may mount, opens it in this process's mount namespace. Otherwise
 * returns -1. */
int mountd_pods_open(const char *pods, int directory);
/* If `path` ends like a pod's CSI target, opens the directory above that target in this process's mount namespace. Otherwise
 * returns -1. Only the driver, which is root, may mount there. */
int mountd_pods_open_csi(const char *pods, const char *path);
/* Ends the mounts of deleted pods. */
void mountd_pods_sweep(const char *pods);

/* Returns a read-only bind mount of a data directory in that mount namespace, or -1. */
int mountd_backing_open_tree(int store, int namespace);
/* Answers REGISTER or UNREGISTER. tree: from mountd_backing_open_tree. */
void mountd_backing_serve(int tree, int socket, const struct mountd_message *request);

#endif
