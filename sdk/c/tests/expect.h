/* The assertions of the tests. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Milliseconds of a busy machine. */
#define PATIENCE 120000

#define EXPECT(condition)                                                                                        \
    do {                                                                                                         \
        if (!(condition)) {                                                                                      \
            fprintf(stderr, "%s:%d: %s: %s\n", __FILE__, __LINE__, #condition, meetpoint_error_text());          \
            exit(1);                                                                                             \
        }                                                                                                        \
    } while (0)
#define WORKS(call) EXPECT((call) == MEETPOINT_OK)
/* The call fails for this reason, and its text has this part. */
#define FAILS(status, part, call) EXPECT((call) == (status) && strstr(meetpoint_error_text(), part))
