/* Waits for the non-blocking handles of a test. Include this after nodes.h. */
#include <poll.h>

#define WOULD_BLOCK(call) EXPECT((call) == MEETPOINT_WOULD_BLOCK)

/* Repeats a call each time that the handle is reported, until it returns the expected status. */
#define RETURNS(expected, handle, call)                                         \
    do {                                                                        \
        meetpoint_status status;                                                \
        while ((status = (call)) == MEETPOINT_WOULD_BLOCK) wait_for(handle);    \
        EXPECT(status == (expected));                                           \
    } while (0)
#define COMPLETES(handle, call) RETURNS(MEETPOINT_OK, handle, call)

static meetpoint_poller *poller;

static void wait_for(const void *handle) {
    struct pollfd descriptor = {.fd = meetpoint_poller_fd(poller), .events = POLLIN};
    void *context = NULL;

    while (context != handle) {
        if (!is_ready(meetpoint_poller_next(poller, &context))) EXPECT(poll(&descriptor, 1, PATIENCE) == 1);
    }
}

/* Consumes the initial report, which could otherwise hide a lost wakeup. */
static void *add(void *handle) {
    WORKS(meetpoint_poller_add(poller, handle, handle));
    wait_for(handle);
    return handle;
}
