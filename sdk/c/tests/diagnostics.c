/* Tests events, the peer list, statistics, paths and explanations. */
#include "nodes.h"

static void wait_for_event(const meetpoint_events *events, const char *kind, const char *field, const char *value) {
    for (int is_found = 0; !is_found;) {
        meetpoint_event *event;
        WORKS(meetpoint_events_next(events, &event));
        EXPECT(!meetpoint_event_field(event, "unknown") && !meetpoint_event_field(event, NULL));

        is_found = !strcmp(meetpoint_event_kind(event), kind) && !strcmp(meetpoint_event_field(event, field), value);
        meetpoint_event_free(event);
    }
}

static int is_listed(const meetpoint_node *node, const char *name) {
    meetpoint_members *peers;
    const meetpoint_member *peer;
    int is_found = 0;
    WORKS(meetpoint_node_peers(node, &peers));

    for (size_t i = 0; (peer = meetpoint_members_get(peers, i)); i++) {
        is_found |= !strcmp(meetpoint_member_name(peer), name);
    }
    meetpoint_members_free(peers);
    return is_found;
}

static void inspect_connection(const meetpoint_node *node, const char *peer) {
    meetpoint_connection *connection;
    WORKS(meetpoint_node_connect(node, peer, &connection));
    EXPECT(!strcmp(meetpoint_connection_peer_capability(connection, 0), "print"));
    EXPECT(!meetpoint_connection_peer_capability(connection, 1));

    meetpoint_path path;
    do {
        WORKS(meetpoint_connection_next_path(connection, &path));
    } while (strcmp(path.kind, "direct"));

    meetpoint_stats stats;
    WORKS(meetpoint_connection_stats(connection, &stats));
    EXPECT(stats.sent_packets > 0 && stats.sent_bytes > stats.sent_packets && stats.received_bytes > 0);
    EXPECT(stats.rtt_us > 0 && stats.dropped_datagrams == 0 && !stats.relay_limit[0]);

    const char *text;
    WORKS(meetpoint_node_explain(node, peer, &text));
    EXPECT(strstr(text, peer) && strstr(text, "direct"));
    meetpoint_text_free(text);
    meetpoint_text_free(NULL);

    WORKS(meetpoint_connection_close(connection, 0, ""));
    EXPECT(meetpoint_connection_next_path(connection, &path) == MEETPOINT_CONNECTION);
    meetpoint_connection_free(connection);
}

/* Registers a protocol twice, and returns the second handle after freeing the first. */
static meetpoint_node *chat(const meetpoint_node *node) {
    meetpoint_node *first;
    meetpoint_node *second;
    WORKS(meetpoint_node_protocol(node, "chat/1", &first));
    WORKS(meetpoint_node_protocol(node, "chat/1", &second));

    meetpoint_node_free(first);
    return second;
}

int main(void) {
    meetpoint_set_timeout(PATIENCE);
    meetpoint_node *alice;
    const char *invalid[] = {"server", getenv("MEETPOINT_URL"), "name", "alice", "join_token",
                             getenv("MEETPOINT_TOKEN"), "root_certificates", "not PEM", NULL};
    FAILS(MEETPOINT_START, "certificate", meetpoint_node_start(invalid, &alice));

    alice = start("alice");
    meetpoint_events *events[2];
    for (int i = 0; i < 2; i++) WORKS(meetpoint_node_events(alice, &events[i]));
    wait_for_event(events[0], "Joined", "again", "false");

    meetpoint_node *bob = start("bob");
    const char *name = meetpoint_node_name(bob);
    for (int i = 0; i < 2; i++) wait_for_event(events[i], "PeerJoined", "peer.name", name);
    EXPECT(is_listed(alice, name));

    inspect_connection(chat(alice), meetpoint_node_name(chat(bob)));

    WORKS(meetpoint_node_leave(bob));
    wait_for_event(events[0], "PeerLeft", "id", meetpoint_node_id(bob));
    EXPECT(!is_listed(alice, name));
    return 0;
}
