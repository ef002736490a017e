/* shadow: a directory that its user may not write to, seen inside a mount namespace as one that he may: with all
 * that is in it, and room for more. The real directory stays as it is. */
#ifndef CLI_SHADOW_H
#define CLI_SHADOW_H

/* Changes the mount namespace of the calling process; after "/" its working directory is the root. What fails is said
 * on standard error. Returns 0 or an exit code. */
int shadow_directory(const char *path);

#endif
