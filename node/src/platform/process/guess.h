/* guess: what was meant by a mistyped word: an option, a verb, a volume's name. */
#ifndef NODE_GUESS_H
#define NODE_GUESS_H

#include <stddef.h>

#define NODE_GUESS_WORD_MAX 64 /* a mistyped word longer than this has no near one */

struct node_guess {
    const char *word; /* borrowed */
    size_t distance;  /* edits from it to the nearest name by now */
    char text[2 *
              NODE_GUESS_WORD_MAX]; /* what to suggest, as the nearest name came with it; "": none is near */
};

struct node_guess node_guess_for(const char *word);

/* One more name that may have been meant. If it is nearer to the word than all before it, text is what to suggest. */
void node_guess_consider(struct node_guess *guess, const char *name, const char *text);

#endif
