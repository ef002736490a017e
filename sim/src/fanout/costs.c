/* The CPU costs that the simulator charges. */
#include "fanout/inside.h"

#include <ctype.h>
#include <string.h>

/* From `tests/bench/fanout_predict.py --calibrate --runs 3` on two virtual cores of an AMD EPYC with SHA extensions, with Linux 7.3
 * and the stores on tmpfs. `send` and `receive` are the CPU times of the bulk threads while three readers saturate the cores.
 * All costs include the kernel's time.
 *
 * `loop` and `transport` are from `tests/bench/fast_loop.sh` on two virtual cores of a Xeon of 2.6 GHz. They
 * are the CPU times of those threads while three nodes read through mounts at 100 Gbit/s, divided by the number
 * of events that the simulator charges in the same case.
 *
 * `locked` is the CPU time of pwrite on ext4 with large folios, and `unlocked` the additional time for writing the same file
 * through mappings. With pages of 4 KiB, they are 500 and 560.
 *
 * `encode` and `rebuild` are the bulk threads of the trainer and the voter in `tests/bench/weights.sh DIRECTORY safetensors --threads`.
 *
 * `read` and `mount` are the CPU times of a program and its node for reads of 1 MiB in a writable mount, of data that is in the
 * store and not in the mount's page cache. `local` is the same program on ext4.
 *
 * `part` is an estimate: such a message is coded and handled, but wakes no thread. */
const struct fanout_costs FANOUT_COSTS_MEASURED = {
    .send = 905,
    .receive = 1458,
    .locked = 350,
    .unlocked = 450,
    .encode = 650,
    .rebuild = 1400,
    .mount = 270,
    .read = 490,
    .local = 90,
    .loop = 57,
    .part = 3,
    .transport = 118,
};

#define COST_MAX 1000000

static uint32_t *find_cost(struct fanout_costs *costs, const char *name, size_t n)
{
    const struct {
        const char *name;
        uint32_t *cost;
    } table[] = {
        {"send", &costs->send},         {"receive", &costs->receive}, {"locked", &costs->locked},
        {"unlocked", &costs->unlocked}, {"loop", &costs->loop},       {"transport", &costs->transport},
        {"encode", &costs->encode},     {"rebuild", &costs->rebuild}, {"part", &costs->part},
        {"mount", &costs->mount},       {"read", &costs->read},       {"local", &costs->local},
    };
    for (size_t i = 0; i < sizeof table / sizeof *table; i++)
        if (strlen(table[i].name) == n && memcmp(table[i].name, name, n) == 0)
            return table[i].cost;
    return NULL;
}

bool fanout_costs_parse(const char *text, struct fanout_costs *costs)
{
    for (;;) {
        size_t n = strcspn(text, "=");
        uint32_t *cost = find_cost(costs, text, n);
        unsigned long value;
        char *end;
        if (cost == NULL || text[n] != '=' || !isdigit((unsigned char)text[n + 1]))
            return false;
        value = strtoul(text + n + 1, &end, 10);
        if (value > COST_MAX)
            return false;
        *cost = (uint32_t)value;
        if (*end != ',')
            return *end == '\0';
        text = end + 1;
    }
}
