/* The CPU costs that the simulator charges. */
#include "fanout/inside.h"

#include <ctype.h>
#include <string.h>

/* Estimates from the CPU times in docs/performance.md. */
const struct fanout_costs FANOUT_COSTS_MEASURED = {
    .send = 800,
    .receive = 600,
    .store = 1000,
    .locked = 0,
    .step = 25,
    .post = 10,
    .transport = 40,
};

#define COST_MAX 1000000

static uint32_t *find_cost(struct fanout_costs *costs, const char *name, size_t n)
{
    const struct {
        const char *name;
        uint32_t *cost;
    } table[] = {
        {"send", &costs->send},           {"receive", &costs->receive}, {"store", &costs->store},
        {"locked", &costs->locked},       {"step", &costs->step},       {"post", &costs->post},
        {"transport", &costs->transport},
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
