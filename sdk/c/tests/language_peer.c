/* The C peer of the cross-language test.
 *
 * sdk/python/tests/test_language_pairs.py describes the arguments and the exchange. */
#include "expect.h"
#include "meetpoint.h"
#include "read_fully.h"

#define SERVICE "echo"
#define PAYLOAD_BYTES 2000000

static unsigned char payload[PAYLOAD_BYTES];
static unsigned char received[PAYLOAD_BYTES + 1];

static void respond(const meetpoint_node *node) {
    meetpoint_listener *listener;
    meetpoint_stream *stream;
    WORKS(meetpoint_node_listen(node, SERVICE, &listener));
    WORKS(meetpoint_listener_accept(listener, &stream));

    const char *peer = meetpoint_connection_peer_name(meetpoint_stream_connection(stream));
    WORKS(meetpoint_stream_write(stream, peer, strlen(peer)));

    size_t length = read_fully(stream, received, sizeof received);
    WORKS(meetpoint_stream_write(stream, received, length));
}

static void request(const meetpoint_node *node, const char *peer) {
    meetpoint_stream *stream;
    WORKS(meetpoint_node_dial_when_present(node, peer, SERVICE, &stream));

    const char *name = meetpoint_node_name(node);
    read_fully(stream, received, strlen(name));
    EXPECT(!memcmp(received, name, strlen(name)));

    for (size_t index = 0; index < sizeof payload; index++) payload[index] = index % 251;
    WORKS(meetpoint_stream_write(stream, payload, sizeof payload));
    WORKS(meetpoint_stream_shutdown(stream));

    EXPECT(read_fully(stream, received, sizeof received) == sizeof payload);
    EXPECT(!memcmp(received, payload, sizeof payload));
}

int main(int argc, char **argv) {
    EXPECT(argc >= 4);
    const char *settings[] = {
        "server", argv[1], "join_token", argv[2], "name", argv[3], "listen", SERVICE, NULL};
    meetpoint_node *node;
    WORKS(meetpoint_node_start(settings, &node));

    if (argc > 4) {
        request(node, argv[4]);
    } else {
        respond(node);
    }
    return 0;
}
