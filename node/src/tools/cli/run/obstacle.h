/* obstacle: why this system does not let `remora run` mount for this user, what removes the cause, and what works meanwhile.
 * `remora run` and `remora doctor` give the same explanation. */
#ifndef CLI_OBSTACLE_H
#define CLI_OBSTACLE_H

enum obstacle_step { OBSTACLE_NAMESPACE, OBSTACLE_DEVICE, OBSTACLE_MOUNT };

struct obstacle {
    int code; /* the exit code of `remora run` */
    char cause[256], advice[512];
};

/* error: the errno with which that step has failed. */
void obstacle_explain(enum obstacle_step step, int error, struct obstacle *ret_obstacle);
/* Prints the explanation as an error about the path (borrowed, or NULL), and returns its exit code. */
int obstacle_report(const char *path, enum obstacle_step step, int error);

#endif
