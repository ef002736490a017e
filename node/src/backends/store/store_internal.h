/* What the sources of a store share: store_directory.c has all but databases and contents. */
#ifndef NODE_STORE_INTERNAL_H
#define NODE_STORE_INTERNAL_H

#include "backends/store/record.h"
#include "backends/store/store.h"
#include "platform/process/complain.h"

#include <limits.h>

/* node_complain_once of one of its files, by what was wrong with it. */
int store_directory_damaged(const struct node_store *store, const char *name, int code, char **ret_message);
bool store_directory_has(const struct node_store *store, const char *name);
/* Missing parents are made as any directory is, the store itself for its owner alone. */
int store_directory_make(const char *path);
/* A first name in the directory that no store begins with; "" if there is none. Errors: IO. */
int store_directory_find_stranger(int directory, char ret_name[NAME_MAX + 1]);

/* Each in its turn while a store is opened. Errors: node_store_open's. */
int store_directory_open(struct node_store *store,
                         char **ret_message); /* made, locked, of a format that is known */
int store_directory_load_identity(struct node_store *store, char **ret_message); /* made at the first start */
int store_directory_load_generation(struct node_store *store, char **ret_message);
int store_directory_raise_generation(struct node_store *store, char **ret_message);

/* Converts the contents in the directory `path` if they have an older format. Errors: those of replica_contents_migrate. */
int store_migration_run(const char *path, struct replica_kv *log);

#endif
