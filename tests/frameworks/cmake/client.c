/* Posts 1 MB to the HTTP service of the node "api" from a poll loop, and checks the echoed body. */
#include <meetpoint.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { BODY_BYTES = 1000000, MAX_HEADER_BYTES = 4096, CHUNK_BYTES = 16384, TIMEOUT_MS = 120000 };

static meetpoint_poller *poller;
static meetpoint_attempt *attempt;
static meetpoint_node *node;
static meetpoint_stream *stream;

static char request[MAX_HEADER_BYTES + BODY_BYTES];
static char response[MAX_HEADER_BYTES + BODY_BYTES];
static size_t request_bytes;
static size_t sent_bytes;
static size_t received_bytes;

static void fail(const char *reason) {
    fprintf(stderr, "error: %.500s\n", reason);
    exit(1);
}

/* Returns false if the call would block, and exits if it failed. */
static bool check(meetpoint_status status) {
    if (status != MEETPOINT_OK && status != MEETPOINT_WOULD_BLOCK) fail(meetpoint_error_text());
    return status == MEETPOINT_OK;
}

static void prepare_request(void) {
    request_bytes = (size_t)snprintf(request, MAX_HEADER_BYTES,
                                     "POST /echo HTTP/1.1\r\nHost: api\r\nConnection: close\r\n"
                                     "Content-Type: application/octet-stream\r\nContent-Length: %d\r\n\r\n",
                                     BODY_BYTES);
    for (int i = 0; i < BODY_BYTES; i++) request[request_bytes++] = (char)(i % 251);
}

static void verify_response(void) {
    const char *separator = strstr(response, "\r\n\r\n");
    if (!separator || strncmp(response, "HTTP/1.1 200", 12)) fail(response);

    const char *body = separator + 4;
    if (response + received_bytes - body != BODY_BYTES) fail("the echoed body has the wrong length");
    if (memcmp(body, request + request_bytes - BODY_BYTES, BODY_BYTES)) fail("the echoed body differs");
}

static void on_attempt(void) {
    meetpoint_outcome outcome;
    if (!check(meetpoint_attempt_finish(attempt, &outcome))) return;
    meetpoint_attempt_free(attempt);

    if (outcome.node) {
        node = outcome.node;
        check(meetpoint_node_begin_dial(node, "api", "http", 1, &attempt));
        check(meetpoint_poller_add(poller, attempt, &attempt));
    } else {
        stream = outcome.stream;
        check(meetpoint_poller_add(poller, stream, &stream));
    }
}

static void on_stream(void) {
    size_t length;
    while (sent_bytes < request_bytes) {
        length = request_bytes - sent_bytes < CHUNK_BYTES ? request_bytes - sent_bytes : CHUNK_BYTES;
        if (!check(meetpoint_stream_write(stream, request + sent_bytes, length))) break;
        sent_bytes += length;
    }

    do {
        size_t space = sizeof response - 1 - received_bytes;
        if (!check(meetpoint_stream_read(stream, response + received_bytes, space, &length))) return;
        received_bytes += length;
    } while (length > 0);

    verify_response();
    meetpoint_stream_free(stream);
    check(meetpoint_poller_add(poller, node, &node));
}

int main(void) {
    char name[32];
    snprintf(name, sizeof name, "cmake-%d", (int)getpid());
    const char *settings[] = {"server", getenv("MEETPOINT_URL"), "join_token", getenv("MEETPOINT_TOKEN"),
                              "name", name, NULL};
    prepare_request();

    check(meetpoint_poller_new(&poller));
    check(meetpoint_node_begin_start(settings, NULL, NULL, &attempt));
    check(meetpoint_poller_add(poller, attempt, &attempt));

    struct pollfd descriptor = {.fd = meetpoint_poller_fd(poller), .events = POLLIN};
    for (bool has_left = false; !has_left;) {
        if (poll(&descriptor, 1, TIMEOUT_MS) == 0) fail("timed out");

        void *context;
        while (check(meetpoint_poller_next(poller, &context))) {
            if (context == &attempt) on_attempt();
            if (context == &stream) on_stream();
            if (context == &node) has_left = check(meetpoint_node_leave(node));
        }
    }

    meetpoint_node_free(node);
    meetpoint_poller_free(poller);
    puts("ok");
    return 0;
}
