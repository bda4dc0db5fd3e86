/* Tests the state of a node, and the calls that wait when the operator removes it. Run this with
 * sdk/bindings/tests/with-own-server. */
#include "nodes.h"
#include "polling.h"

#define REMOVED "removed: the operator removed this node"
#define REPORTS_REMOVAL(call)                                              \
    do {                                                                   \
        FAILS(MEETPOINT_NODE_ENDED, REMOVED, call);                        \
        EXPECT(!strcmp(meetpoint_error_code(), "removed"));                \
        EXPECT(meetpoint_error_close_reason() == MEETPOINT_REASON_REMOVED); \
    } while (0)

static int has(const meetpoint_state *state, const char *field, const char *part) {
    const char *value = meetpoint_state_field(state, field);
    return value && strstr(value, part);
}

static void wait_for_state(const meetpoint_node *node, const char *field, const char *part) {
    for (int is_found = 0; !is_found;) {
        meetpoint_state *state;
        COMPLETES(node, meetpoint_node_next_state(node, &state));
        is_found = has(state, field, part);
        meetpoint_state_free(state);
    }
}

static void a_removal_is_reported(void) {
    meetpoint_node *node = start("doomed");
    meetpoint_listener *listener;
    meetpoint_room *room;
    meetpoint_channel *channel;
    WORKS(meetpoint_node_listen(node, "idle", &listener));
    WORKS(meetpoint_node_room(node, "lobby", NULL, &room));
    WORKS(meetpoint_room_channel(room, "chat", 1, &channel));

    char command[128];
    snprintf(command, sizeof command, "\"$CLI\" nodes delete %s >/dev/null", meetpoint_node_id(node));
    EXPECT(system(command) == 0);

    meetpoint_stream *stream;
    meetpoint_connection *connection;
    meetpoint_message *message;
    meetpoint_member *member;
    REPORTS_REMOVAL(meetpoint_listener_accept(listener, &stream));
    REPORTS_REMOVAL(meetpoint_node_accept(node, &connection));
    REPORTS_REMOVAL(meetpoint_channel_receive(channel, &message));
    REPORTS_REMOVAL(meetpoint_room_next_joined(room, &member));
    REPORTS_REMOVAL(meetpoint_node_wait_until_upgraded(node));

    meetpoint_state *state;
    WORKS(meetpoint_node_next_state(node, &state));
    EXPECT(has(state, "server", "ended") && has(state, "reason", REMOVED));
    meetpoint_state_free(state);
    REPORTS_REMOVAL(meetpoint_node_next_state(node, &state));
}

static void the_state_follows_an_upgrade(void) {
    meetpoint_node *node = add(start("alice"));
    meetpoint_state *state;
    WORKS(meetpoint_node_state(node, &state));
    EXPECT(has(state, "network", "PRIVATE") && has(state, "is_upgraded", "false"));
    EXPECT(!strcmp(meetpoint_state_field(state, "server"), "connected"));
    EXPECT(!meetpoint_state_field(state, "reason") && !meetpoint_state_field(state, "public_address"));
    EXPECT(!meetpoint_state_field(state, NULL) && !meetpoint_state_field(NULL, "server"));
    meetpoint_state_free(state);
    WOULD_BLOCK(meetpoint_node_wait_until_upgraded(node));

    EXPECT(system("\"$CLI\" seeds put \"$PUBLIC_SEED\" >/dev/null") == 0);
    COMPLETES(node, meetpoint_node_wait_until_upgraded(node));
    WORKS(meetpoint_node_state(node, &state));
    EXPECT(has(state, "network", "PUBLIC") && has(state, "public_address", ":"));
    meetpoint_state_free(state);
    wait_for_state(node, "nat.mapping", "none");

    COMPLETES(node, meetpoint_node_leave(node));
    wait_for_state(node, "reason", "has left the cluster");
    RETURNS(MEETPOINT_NODE_ENDED, node, meetpoint_node_wait_until_upgraded(node));
    EXPECT(!meetpoint_error_code());
}

int main(void) {
    meetpoint_set_timeout(PATIENCE);
    WORKS(meetpoint_poller_new(&poller));

    a_removal_is_reported();
    the_state_follows_an_upgrade();
    return 0;
}
