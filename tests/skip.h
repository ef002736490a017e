/* Skips a cmocka test with a reason, which tests/skipped.py reports at the end of the run. */
#ifndef TESTS_SKIP_H
#define TESTS_SKIP_H

#define skip_because(reason) (print_message("skipped: %s\n", reason), skip())

#endif
