/* service_host: changes the machine for the service, with its own tools and by replacing files. For root. */
#ifndef CLI_BACKGROUND_SERVICE_HOST_H
#define CLI_BACKGROUND_SERVICE_HOST_H

#include "replica/buffer.h"

#include <stdbool.h>
#include <sys/types.h>

#define COMMAND(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Runs a tool from the system's directories. A failure is printed together with the tool's output. */
int background_service_host_run(const char *const *words);
/* Returns whether the tool has succeeded, and prints nothing. A NUL follows the data in `output`. */
bool background_service_host_ask(const char *const *words, struct replica_buffer *output);

/* Creates the directory and its missing parents for all users to enter, whatever the umask is. */
int background_service_host_make_directory(const char *path);

/* Appends the file. Returns whether it could be read, and otherwise sets errno. */
bool background_service_host_read(const char *path, struct replica_buffer *out);

/* Both replace the file atomically and durably, unless it has these bytes already. They set *is_changed if
 * they do, and never clear it. */
int background_service_host_write(const char *path, const void *data, size_t n, mode_t mode,
                                  bool *is_changed);
int background_service_host_copy(const char *source, const char *path, mode_t mode, bool *is_changed);

#endif
