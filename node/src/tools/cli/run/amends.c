#include "tools/cli/run/amends.h"

#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define SSH_DIRECTORY "/etc/ssh/"
#define FILES_MAX     256 /* This also ends a cycle of includes. */
#define BLANKS        " \t\r\n"

/* The copies are made in a file system that covers this directory for a moment. It has no configuration files. */
#define STAGE "/dev"

/* OpenSSH */

static void read_configuration(struct amends *amends, const char *path);

static void include_files(struct amends *amends, const char *pattern)
{
    char absolute[PATH_MAX];
    glob_t found;

    snprintf(absolute, sizeof absolute, "%s%s", pattern[0] == '/' ? "" : SSH_DIRECTORY, pattern);
    if (glob(absolute, 0, NULL, &found) != 0)
        return;

    for (size_t i = 0; i < found.gl_pathc && amends->files_n < FILES_MAX; i++) {
        const char *path = found.gl_pathv[i];
        struct stat status;

        amends->files_n++;
        if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
            continue;

        /* A file that ssh refuses outside of the run must not become trusted in it. */
        if (status.st_uid == 0 && (status.st_mode & (S_IWGRP | S_IWOTH)) == 0)
            (void)replica_buffer_append(&amends->paths, path, strlen(path) + 1);
        read_configuration(amends, path);
    }
    globfree(&found);
}

/* Cuts off the next word, which may be in quotes. Returns NULL at the line's end, and at a comment. */
static const char *take_word(char **rest, const char *separators)
{
    if (*rest == NULL)
        return NULL;

    *rest += strspn(*rest, separators);
    if (**rest == '\0' || **rest == '#')
        return NULL;
    if (**rest != '"' && **rest != '\'')
        return strsep(rest, separators);

    const char quote[] = {*(*rest)++, '\0'};
    return strsep(rest, quote);
}

/* A line of interest is "Include PATTERN…" or "Include=PATTERN…", in any case (ssh_config(5)). */
static void read_configuration(struct amends *amends, const char *path)
{
    char *line = NULL;
    size_t capacity = 0;

    FILE *file = fopen(path, "re");
    if (file == NULL)
        return;

    while (getline(&line, &capacity, file) > 0) {
        char *rest = line;

        const char *keyword = take_word(&rest, BLANKS "=");
        if (keyword == NULL || rest == NULL || strcasecmp(keyword, "Include") != 0)
            continue;

        rest += strspn(rest, BLANKS "=");
        for (const char *pattern; (pattern = take_word(&rest, BLANKS)) != NULL;)
            include_files(amends, pattern);
    }

    free(line);
    fclose(file);
}

static void cover_with_copy(const char *path, const char *copy)
{
    const int from = open(path, O_RDONLY | O_CLOEXEC);
    if (from < 0)
        return;

    const int to = open(copy, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0444);
    ssize_t n;
    do
        n = sendfile(to, from, NULL, INT_MAX);
    while (n > 0);

    if (n == 0)
        (void)mount(copy, path, NULL, MS_BIND, NULL);
    close(to);
    close(from);
}

/* CUDA */

static void create_cuda_device(void)
{
    char program[] = "/usr/bin/nvidia-modprobe", unified_memory[] = "-u", minor[] = "-c=0";
    char *arguments[] = {program, unified_memory, minor, NULL}, *environment[] = {NULL};
    pid_t child;

    if (access("/dev/nvidiactl", F_OK) != 0 || access("/dev/nvidia-uvm", F_OK) == 0)
        return;
    if (posix_spawn(&child, program, NULL, NULL, arguments, environment) == 0)
        (void)waitpid(child, NULL, 0);
}

/* Both */

void amends_prepare(struct amends *amends)
{
    create_cuda_device();
    read_configuration(amends, SSH_DIRECTORY "ssh_config");
}

void amends_apply(struct amends *amends)
{
    const char *paths = (const char *)amends->paths.data;
    char copy[64];

    if (amends->paths.size > 0 && mount("remora", STAGE, "tmpfs", MS_NOSUID | MS_NODEV, NULL) == 0) {
        for (size_t at = 0; at < amends->paths.size; at += strlen(paths + at) + 1) {
            snprintf(copy, sizeof copy, STAGE "/%zu", at);
            cover_with_copy(paths + at, copy);
        }
        (void)umount2(STAGE, MNT_DETACH);
    }
    replica_buffer_close(&amends->paths);
}
