/* Echoes data over many streams on one thread, with each kind of event loop. A handle is only used
 * when the poller reports it, so a lost wakeup makes the test time out. */
#include <poll.h>
#include <sys/epoll.h>
#ifdef WITH_LIBUV
#include <uv.h>
#endif

#include "nodes.h"

enum { ROUND_TRIPS = 4 };

/* One end of a stream. The client sends a number, and increments it whenever it comes back. */
typedef struct end {
    meetpoint_send *send;
    meetpoint_recv *recv;
    int is_client;
    int has_output;
    char output;
    int received;
} end;

static meetpoint_poller *poller;
static meetpoint_connection *client;
static meetpoint_connection *server;
static int unopened_streams;
static int unfinished_ends;

static void add_end(end initial) {
    end *added = malloc(sizeof *added);
    EXPECT(added);
    *added = initial;

    WORKS(meetpoint_poller_add(poller, added->send, added));
    WORKS(meetpoint_poller_add(poller, added->recv, added));
}

static void open_streams(void) {
    end opened = {.is_client = 1, .has_output = 1};
    while (unopened_streams > 0 && is_ready(meetpoint_connection_open_bi(client, &opened.send, &opened.recv))) {
        unopened_streams--;
        add_end(opened);
    }
}

static void accept_streams(void) {
    end accepted = {0};
    while (is_ready(meetpoint_connection_accept_bi(server, &accepted.send, &accepted.recv))) add_end(accepted);
}

static void exchange(end *own) {
    for (;;) {
        if (own->has_output && !is_ready(meetpoint_send_write(own->send, &own->output, 1))) return;
        own->has_output = 0;

        char input;
        size_t length;
        if (!is_ready(meetpoint_recv_read(own->recv, &input, 1, &length))) return;
        if (length == 0) break;

        EXPECT(input == own->received++);
        own->output = (char)(input + own->is_client);
        own->has_output = own->output < ROUND_TRIPS;
        if (!own->has_output) WORKS(meetpoint_send_finish(own->send));
    }

    EXPECT(own->received == ROUND_TRIPS);
    meetpoint_send_free(own->send);
    meetpoint_recv_free(own->recv);
    free(own);
    unfinished_ends--;
}

static void dispatch(void) {
    void *context;
    while (is_ready(meetpoint_poller_next(poller, &context))) {
        if (context == client) open_streams();
        else if (context == server) accept_streams();
        else exchange(context);
    }
}

static void run_poll(void) {
    struct pollfd descriptor = {.fd = meetpoint_poller_fd(poller), .events = POLLIN};
    while (unfinished_ends > 0) {
        EXPECT(poll(&descriptor, 1, PATIENCE) == 1);
        dispatch();
    }
}

static void run_epoll(uint32_t flags) {
    int epoll = epoll_create1(0);
    struct epoll_event event = {.events = flags};
    EXPECT(!epoll_ctl(epoll, EPOLL_CTL_ADD, meetpoint_poller_fd(poller), &event));

    while (unfinished_ends > 0) {
        EXPECT(epoll_wait(epoll, &event, 1, PATIENCE) == 1);
        dispatch();
    }
    close(epoll);
}

static void run_level_triggered(void) { run_epoll(EPOLLIN); }

static void run_edge_triggered(void) { run_epoll(EPOLLIN | EPOLLET); }

#ifdef WITH_LIBUV
static void on_readable(uv_poll_t *watcher, int status, int events) {
    EXPECT(status == 0 && events == UV_READABLE);
    dispatch();
    if (unfinished_ends == 0) uv_close((uv_handle_t *)watcher, NULL);
}

static void run_libuv(void) {
    uv_poll_t watcher;
    EXPECT(!uv_poll_init_socket(uv_default_loop(), &watcher, meetpoint_poller_fd(poller)));
    EXPECT(!uv_poll_start(&watcher, UV_READABLE, on_readable));
    EXPECT(!uv_run(uv_default_loop(), UV_RUN_DEFAULT));
}
#endif

static void test(void (*run)(void), int streams) {
    unopened_streams = streams;
    unfinished_ends = 2 * streams;
    WORKS(meetpoint_poller_new(&poller));
    WORKS(meetpoint_poller_add(poller, client, client));
    WORKS(meetpoint_poller_add(poller, server, server));

    run();

    /* An idle loop must not spin. */
    dispatch();
    EXPECT(poll(&(struct pollfd){.fd = meetpoint_poller_fd(poller), .events = POLLIN}, 1, 0) == 0);
    meetpoint_poller_free(poller);
}

int main(void) {
    meetpoint_node *alice = start("alice");
    meetpoint_node *bob = start("bob");
    WORKS(meetpoint_node_connect(alice, meetpoint_node_id(bob), &client));
    WORKS(meetpoint_node_accept(bob, &server));

    test(run_poll, 16);
    test(run_level_triggered, 1600);
    /* This exceeds `max_streams`, so opening has to wait too. */
    test(run_edge_triggered, 2000);
#ifdef WITH_LIBUV
    test(run_libuv, 1600);
#endif
    return 0;
}
