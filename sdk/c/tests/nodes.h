/* Starts the nodes of a test, using the server in MEETPOINT_URL and MEETPOINT_TOKEN. */
#include <unistd.h>

#include "expect.h"
#include "meetpoint.h"

/* The name includes the process ID, so that several programs can share a server. */
static inline const char *const *settings_for(const char *role) {
    static char name[64];
    static const char *settings[] = {"server", "", "join_token", "", "name", name, "capability", "print",
                                     "max_streams", "1600", "queue_connections", "true",
                                     "port_mapping", "false", NULL};

    snprintf(name, sizeof name, "%s-%d", role, (int)getpid());
    settings[1] = getenv("MEETPOINT_URL");
    settings[3] = getenv("MEETPOINT_TOKEN");
    return settings;
}

static inline meetpoint_node *start(const char *role) {
    meetpoint_node *node;
    WORKS(meetpoint_node_start(settings_for(role), &node));
    return node;
}

/* Returns 0 if the call would block, and fails the test on an error. */
static inline int is_ready(meetpoint_status status) {
    EXPECT(status == MEETPOINT_OK || status == MEETPOINT_WOULD_BLOCK);
    return status == MEETPOINT_OK;
}
