/* Tests each non-blocking operation. One thread runs both peers, so a call that blocks would hang. */
#include <poll.h>
#include <sys/epoll.h>

#include "nodes.h"
#include "polling.h"

static meetpoint_node *alice;
static meetpoint_node *bob;
static meetpoint_listener *listener;
/* This exceeds the flow control window of a peer that does not read. */
static char payload[20 << 20];
static char buffer[1 << 16];

static meetpoint_outcome finish(meetpoint_attempt *attempt) {
    meetpoint_outcome outcome;
    add(attempt);
    COMPLETES(attempt, meetpoint_attempt_finish(attempt, &outcome));
    FAILS(MEETPOINT_ARGUMENT, "already finished", meetpoint_attempt_finish(attempt, &outcome));

    meetpoint_attempt_free(attempt);
    return outcome;
}

static meetpoint_node *join(const char *role) {
    meetpoint_attempt *attempt;
    WORKS(meetpoint_node_begin_start(settings_for(role), NULL, NULL, &attempt));
    return add(finish(attempt).node);
}

static void connect_to_bob(meetpoint_node *node, meetpoint_connection **outgoing, meetpoint_connection **incoming) {
    meetpoint_attempt *attempt;
    WOULD_BLOCK(meetpoint_node_accept(bob, incoming));
    WORKS(meetpoint_node_begin_connect(node, meetpoint_node_id(bob), 0, &attempt));

    wait_for(bob);
    COMPLETES(bob, meetpoint_node_accept(bob, incoming));
    add(*incoming);
    *outgoing = add(finish(attempt).connection);
}

static void dial_bob(meetpoint_node *node, meetpoint_stream **outgoing, meetpoint_stream **incoming) {
    meetpoint_attempt *attempt;
    WOULD_BLOCK(meetpoint_listener_accept(listener, incoming));
    WORKS(meetpoint_node_begin_dial(node, meetpoint_node_id(bob), "test", 0, &attempt));

    wait_for(listener);
    COMPLETES(listener, meetpoint_listener_accept(listener, incoming));
    add(*incoming);
    *outgoing = add(finish(attempt).stream);
}

static void rounds_are_fair_and_skip_freed_handles(void) {
    meetpoint_poller *own;
    meetpoint_events *handle;
    void *context;
    WORKS(meetpoint_poller_new(&own));
    WORKS(meetpoint_node_events(alice, &handle));
    FAILS(MEETPOINT_ARGUMENT, "null pointer", meetpoint_poller_add(own, NULL, NULL));
    FAILS(MEETPOINT_ARGUMENT, "not its address", meetpoint_poller_add(own, &handle, NULL));

    int epoll = epoll_create1(0);
    struct epoll_event event = {.events = EPOLLIN | EPOLLET};
    EXPECT(!epoll_ctl(epoll, EPOLL_CTL_ADD, meetpoint_poller_fd(own), &event));
    WORKS(meetpoint_poller_add(own, handle, NULL));

    for (int round = 0; round < 3; round++) {
        EXPECT(epoll_wait(epoll, &event, 1, 0) == 1);
        WORKS(meetpoint_poller_next(own, &context));
        WORKS(meetpoint_poller_add(own, handle, NULL));
        WOULD_BLOCK(meetpoint_poller_next(own, &context));
    }

    meetpoint_events_free(handle);
    WOULD_BLOCK(meetpoint_poller_next(own, &context));
    meetpoint_poller_free(own);
    close(epoll);
}

static void attempts_fail_and_time_out(void) {
    meetpoint_attempt *attempt;
    meetpoint_outcome outcome;
    WORKS(meetpoint_node_begin_dial(alice, "nobody", "test", 0, &attempt));
    add(attempt);
    RETURNS(MEETPOINT_REFUSED, attempt, meetpoint_attempt_finish(attempt, &outcome));
    meetpoint_attempt_free(attempt);

    meetpoint_set_timeout(20);
    WORKS(meetpoint_node_begin_connect(alice, "nobody", 1, &attempt));
    meetpoint_set_timeout(0);
    add(attempt);
    RETURNS(MEETPOINT_TIMEOUT, attempt, meetpoint_attempt_finish(attempt, &outcome));
    meetpoint_attempt_free(attempt);
}

static void a_canceled_attempt_releases_its_node(void) {
    meetpoint_node *node = join("impatient");
    meetpoint_attempt *attempt;
    meetpoint_events *events;
    WORKS(meetpoint_node_events(node, &events));
    WORKS(meetpoint_node_begin_connect(node, "nobody", 1, &attempt));
    meetpoint_node_free(node);
    meetpoint_attempt_free(attempt);

    meetpoint_event *event;
    while (meetpoint_events_next(events, &event) == MEETPOINT_OK) meetpoint_event_free(event);
    FAILS(MEETPOINT_NODE_ENDED, "shut down", meetpoint_events_next(events, &event));
    meetpoint_events_free(events);
}

static void read_payload(meetpoint_stream *stream) {
    size_t length;
    for (size_t total = 0; total < sizeof payload; total += length) {
        COMPLETES(stream, meetpoint_stream_read(stream, buffer, sizeof buffer, &length));
        EXPECT(length > 0 && !memcmp(buffer, payload + total, length));
    }
}

static void writes_have_backpressure_and_outlive_their_handles(void) {
    meetpoint_node *node = join("writer");
    meetpoint_stream *outgoing;
    meetpoint_stream *incoming;
    dial_bob(node, &outgoing, &incoming);

    /* A second poller keeps the writer's report while this thread is reading. */
    meetpoint_poller *own;
    void *context;
    WORKS(meetpoint_poller_new(&own));
    WORKS(meetpoint_poller_add(own, outgoing, NULL));
    while (is_ready(meetpoint_poller_next(own, &context))) continue;

    WORKS(meetpoint_stream_write(outgoing, payload, sizeof payload));
    WOULD_BLOCK(meetpoint_stream_write(outgoing, "not taken", 9));
    read_payload(incoming);
    EXPECT(poll(&(struct pollfd){.fd = meetpoint_poller_fd(own), .events = POLLIN}, 1, PATIENCE) == 1);
    meetpoint_poller_free(own);

    WORKS(meetpoint_stream_write(outgoing, payload, sizeof payload));
    WORKS(meetpoint_stream_shutdown(outgoing));
    meetpoint_node_free(node);
    meetpoint_stream_free(outgoing);

    size_t length;
    read_payload(incoming);
    COMPLETES(incoming, meetpoint_stream_read(incoming, buffer, sizeof buffer, &length));
    EXPECT(length == 0);

    WORKS(meetpoint_stream_abort(incoming));
    for (int i = 0; i < 2; i++) EXPECT(meetpoint_stream_write(incoming, "x", 1) == MEETPOINT_CONNECTION);
    meetpoint_stream_free(incoming);
}

static void leaving_delivers_a_queued_write(void) {
    meetpoint_node *node = join("leaver");
    meetpoint_connection *outgoing;
    meetpoint_connection *incoming;
    meetpoint_send *send;
    meetpoint_recv *recv;
    connect_to_bob(node, &outgoing, &incoming);

    COMPLETES(outgoing, meetpoint_connection_open_uni(outgoing, &send));
    WORKS(meetpoint_send_write(add(send), payload, sizeof payload));
    WORKS(meetpoint_send_finish(send));
    WOULD_BLOCK(meetpoint_send_stopped(send));
    WOULD_BLOCK(meetpoint_node_leave(node));

    COMPLETES(incoming, meetpoint_connection_accept_uni(incoming, &recv));
    add(recv);
    size_t total = 0;
    for (size_t length = 1; length > 0; total += length) {
        COMPLETES(recv, meetpoint_recv_read(recv, buffer, sizeof buffer, &length));
    }
    EXPECT(total == sizeof payload);

    COMPLETES(send, meetpoint_send_stopped(send));
    COMPLETES(node, meetpoint_node_leave(node));
    WORKS(meetpoint_node_check_delivery(node));
}

static void datagrams_and_closing_are_reported(void) {
    meetpoint_connection *outgoing;
    meetpoint_connection *incoming;
    size_t length;
    connect_to_bob(alice, &outgoing, &incoming);

    WOULD_BLOCK(meetpoint_connection_read_datagram(incoming, buffer, sizeof buffer, &length));
    EXPECT(meetpoint_error_is_transient());
    for (char number = 0; number < 3; number++) WORKS(meetpoint_connection_send_datagram(outgoing, &number, 1));
    wait_for(incoming);
    for (char number = 0; number < 3; number++) {
        COMPLETES(incoming, meetpoint_connection_read_datagram(incoming, buffer, sizeof buffer, &length));
        EXPECT(length == 1 && buffer[0] == number);
    }

    /* A pending read must not keep the connection open. */
    WOULD_BLOCK(meetpoint_connection_read_datagram(outgoing, buffer, sizeof buffer, &length));
    meetpoint_connection_free(outgoing);
    RETURNS(MEETPOINT_CONNECTION, incoming, meetpoint_connection_read_datagram(incoming, buffer, 1, &length));
    EXPECT(meetpoint_error_close_reason() == MEETPOINT_REASON_CLOSED_BY_PEER);
    meetpoint_connection_free(incoming);
}

static meetpoint_room *enter(meetpoint_node *node) {
    meetpoint_attempt *attempt;
    WORKS(meetpoint_node_begin_room(node, "nonblocking", NULL, &attempt));
    return add(finish(attempt).room);
}

static void expect_bob(meetpoint_events *events, const char *kind) {
    meetpoint_event *event;
    COMPLETES(events, meetpoint_events_next(events, &event));
    EXPECT(!strcmp(meetpoint_event_kind(event), kind));
    EXPECT(!strcmp(meetpoint_member_id(meetpoint_event_member(event)), meetpoint_node_id(bob)));
    meetpoint_event_free(event);
}

static void each_reader_of_a_room_gets_every_event(void) {
    meetpoint_room *room = enter(alice);
    meetpoint_member *member;
    int joined;
    WOULD_BLOCK(meetpoint_room_next(room, &joined, &member));

    meetpoint_room *bobs = enter(bob);
    COMPLETES(room, meetpoint_room_next_joined(room, &member));
    meetpoint_member_free(member);

    meetpoint_events *readers[2];
    for (int i = 0; i < 2; i++) {
        WORKS(meetpoint_room_events(room, &readers[i]));
        expect_bob(add(readers[i]), "MemberJoined");
    }

    meetpoint_room_free(bobs);
    for (int i = 0; i < 2; i++) expect_bob(readers[i], "MemberLeft");
    COMPLETES(room, meetpoint_room_next(room, &joined, &member));
    EXPECT(!joined);
    meetpoint_member_free(member);

    meetpoint_event *event;
    meetpoint_room_free(room);
    RETURNS(MEETPOINT_NODE_ENDED, readers[0], meetpoint_events_next(readers[0], &event));
}

static void a_pending_accept_does_not_keep_the_service(void) {
    meetpoint_stream *stream;
    WOULD_BLOCK(meetpoint_listener_accept(listener, &stream));
    meetpoint_listener_free(listener);

    WORKS(meetpoint_node_listen(bob, "test", &listener));
    WOULD_BLOCK(meetpoint_listener_accept(add(listener), &stream));
    WORKS(meetpoint_listener_close(listener));
    wait_for(listener);
    FAILS(MEETPOINT_NODE_ENDED, "closed", meetpoint_listener_accept(listener, &stream));
}

int main(void) {
    for (size_t i = 0; i < sizeof payload; i++) payload[i] = (char)(i % 251);
    WORKS(meetpoint_poller_new(&poller));
    alice = join("alice");
    bob = join("bob");
    WORKS(meetpoint_node_listen(bob, "test", &listener));
    add(listener);

    rounds_are_fair_and_skip_freed_handles();
    attempts_fail_and_time_out();
    a_canceled_attempt_releases_its_node();
    writes_have_backpressure_and_outlive_their_handles();
    leaving_delivers_a_queued_write();
    datagrams_and_closing_are_reported();
    each_reader_of_a_room_gets_every_event();
    a_pending_accept_does_not_keep_the_service();
    return 0;
}
