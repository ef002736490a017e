/* SHA-256 (FIPS 180-4, 6.2.2) and MD5 (RFC 1321, 3.4), with a vector of words wherever the standards have one word.
 *
 * The including file defines the type `vector`, INLINE, the operations ROTATE (to the right), PARITY, CHOICE and MAJORITY,
 * and the functions swap_bytes and load_blocks. */
#ifndef REPLICA_LANES_VECTOR_H
#define REPLICA_LANES_VECTOR_H

#include <stdbool.h>

#define WIDTH (sizeof(vector) / sizeof(uint32_t))

#define BIG_SIGMA(x, a, b, c)   PARITY(ROTATE(x, a), ROTATE(x, b), ROTATE(x, c))
#define SMALL_SIGMA(x, a, b, c) PARITY(ROTATE(x, a), ROTATE(x, b), (x) >> (c))

/* The working variables a to h stay where they are, and their names move on by one in each round. */
INLINE void add_sha256_round(vector variables[8], int round, vector word)
{
    vector *name[8];
    UNROLLED
    for (int i = 0; i < 8; i++)
        name[i] = &variables[(i + 8 - round % 8) % 8];
    const vector sum =
        *name[7] + word + CHOICE(*name[4], *name[5], *name[6]) + BIG_SIGMA(*name[4], 6, 11, 25);
    *name[3] += sum;
    *name[7] = sum + BIG_SIGMA(*name[0], 2, 13, 22) + MAJORITY(*name[0], *name[1], *name[2]);
}

/* Each new word of the message schedule replaces the one sixteen before it. */
INLINE void add_sha256_rounds(vector variables[8], vector words[LANES_WORDS])
{
    UNROLLED
    for (int i = 0; i < LANES_WORDS; i++) {
        words[i] = swap_bytes(words[i]);
        add_sha256_round(variables, i, words[i] + SHA256_K[i]);
    }
    for (int done = LANES_WORDS; done < 64; done += LANES_WORDS) {
        UNROLLED
        for (int i = 0; i < LANES_WORDS; i++) {
            words[i] += SMALL_SIGMA(words[(i + 1) % LANES_WORDS], 7, 18, 3) + words[(i + 9) % LANES_WORDS] +
                        SMALL_SIGMA(words[(i + 14) % LANES_WORDS], 17, 19, 10);
            add_sha256_round(variables, i, words[i] + SHA256_K[done + i]);
        }
    }
}

INLINE void add_md5_rounds(vector variables[4], const vector words[LANES_WORDS])
{
    static const int SHIFTS[4][4] = {{7, 12, 17, 22}, {5, 9, 14, 20}, {4, 11, 16, 23}, {6, 10, 15, 21}};
    UNROLLED
    for (int i = 0; i < 64; i++) {
        const vector b = variables[(65 - i) % 4], c = variables[(66 - i) % 4], d = variables[(67 - i) % 4];
        const vector mixed = i < 16   ? CHOICE(b, c, d)
                             : i < 32 ? CHOICE(d, b, c)
                             : i < 48 ? PARITY(d, c, b)
                                      : c ^ (b | ~d);
        const int word = i < 16   ? i
                         : i < 32 ? 5 * i + 1
                         : i < 48 ? 3 * i + 5
                                  : 7 * i,
                  shift = SHIFTS[i / 16][i % 4];
        const vector sum = variables[(64 - i) % 4] + words[word % LANES_WORDS] + MD5_T[i] + mixed;
        variables[(64 - i) % 4] = b + (sum << shift | sum >> (32 - shift));
    }
}

/* A lanes_kernel_fn. */
INLINE void add_blocks(bool is_md5, struct lanes_state *states, const uint8_t *const *data, size_t size)
{
    vector hashes[8] = {0};
    for (size_t i = 0; i < 8 * WIDTH; i++)
        hashes[i % 8][i / 8] = states[i / 8].words[i % 8];
    for (size_t at = 0; at < size; at += LANES_BLOCK_SIZE) {
        vector words[LANES_WORDS], variables[8];
        load_blocks(data, at, words);
        UNROLLED
        for (int i = 0; i < 8; i++)
            variables[i] = hashes[i];
        if (is_md5)
            add_md5_rounds(variables, words);
        else
            add_sha256_rounds(variables, words);
        UNROLLED
        for (int i = 0; i < 8; i++)
            hashes[i] += variables[i];
    }
    for (size_t i = 0; i < 8 * WIDTH; i++)
        states[i / 8].words[i % 8] = hashes[i % 8][i / 8];
}

#endif
