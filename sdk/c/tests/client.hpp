// A client that sends "hello" when it is constructed and "bye" when it is destroyed.
#include "nodes.h"

struct Client {
    meetpoint_node *node = start("client");
    meetpoint_stream *stream = nullptr;

    Client() {
        WORKS(meetpoint_node_dial(node, getenv("RECEIVER"), "test", &stream));
        send("hello");
    }

    ~Client() {
        send("bye");
        meetpoint_stream_free(stream);
        WORKS(meetpoint_node_leave(node));
        meetpoint_node_free(node);
    }

    // Also checks that timeouts and error messages work on this thread.
    void send(const char *text) const {
        char byte;
        size_t length;
        meetpoint_set_timeout(1);
        FAILS(MEETPOINT_TIMEOUT, "after 1 ms", meetpoint_stream_read(stream, &byte, 1, &length));

        meetpoint_set_timeout(PATIENCE);
        WORKS(meetpoint_stream_write(stream, text, strlen(text)));
    }
};
