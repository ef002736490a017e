#include "platform/process/guess.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#define FAR (NODE_GUESS_WORD_MAX + 1)

static size_t smaller(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Letters that are missing, too many, wrong, or in the place of their neighbour (Damerau and Levenshtein, no letter
 * edited twice). Row i tells of the first i letters of a; three of them are kept. */
static size_t distance(const char *a, const char *b)
{
    size_t rows[3][NODE_GUESS_WORD_MAX + 1], a_n = strlen(a), b_n = strlen(b);
    if (a_n > NODE_GUESS_WORD_MAX || b_n > NODE_GUESS_WORD_MAX)
        return FAR;
    for (size_t i = 0; i <= a_n; i++) {
        size_t *row = rows[i % 3], *above = rows[(i + 2) % 3], *two_above = rows[(i + 1) % 3];
        for (size_t j = 0; j <= b_n; j++) {
            if (i == 0 || j == 0) {
                row[j] = i + j;
                continue;
            }
            row[j] = smaller(above[j - 1] + (a[i - 1] != b[j - 1]), smaller(above[j], row[j - 1]) + 1);
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                row[j] = smaller(row[j], two_above[j - 2] + 1);
        }
    }
    return rows[a_n % 3][b_n];
}

struct node_guess node_guess_for(const char *word)
{
    return (struct node_guess){.word = word, .distance = FAR};
}

/* A name of two letters may be mistyped by one slip, one of five letters by two. With more the word means
 * something else. */
static bool is_near(size_t edits, const char *name)
{
    return 3 * edits <= strlen(name) + 1;
}

void node_guess_consider(struct node_guess *guess, const char *name, const char *text)
{
    size_t edits = distance(guess->word, name);
    if (edits >= guess->distance || !is_near(edits, name))
        return;
    guess->distance = edits;
    snprintf(guess->text, sizeof guess->text, "%s", text);
}
