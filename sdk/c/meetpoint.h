/* The Meetpoint C API: join a cluster and open encrypted connections to its nodes.
 *
 * ERRORS
 *
 * Functions that can fail return a `meetpoint_status`. If the status is not MEETPOINT_OK, no
 * result is written, and meetpoint_error_text() describes the problem. Passing NULL for a
 * required pointer, or a string that is not valid UTF-8, is reported as an error.
 *
 * OWNERSHIP
 *
 * You own every handle that is returned through an output parameter, and must pass it to the
 * matching `_free` function exactly once. Freeing NULL has no effect.
 *
 * Handles can be freed in any order. A stream keeps its connection open. When a node is freed,
 * its connections finish sending any data that was already written, and then close. However, a
 * `meetpoint_stream`, a channel, an open listener or an unfinished attempt keeps its node running.
 *
 * The library copies its arguments and does not retain pointers, except for callbacks and
 * contexts. It may overwrite the whole of an output buffer. A returned string is owned by its
 * handle, and is valid until the handle is freed.
 *
 * THREAD SAFETY
 *
 * All functions can be called from any thread, and several threads can use the same handle
 * concurrently. However, the `_free` function must be the last call on a handle. Operations on
 * one direction of a stream run one at a time, in the order in which they were called.
 *
 * BLOCKING
 *
 * Functions that are documented to block suspend the calling thread until they complete. Use
 * meetpoint_set_timeout() to limit how long they wait, or meetpoint_poller_add() to make a handle
 * non-blocking. If dialing or connecting times out, the message reports what the call was waiting
 * for. Another thread can interrupt a blocked call by aborting the stream, closing the listener or
 * the connection, or leaving the cluster.
 *
 * CLOSING
 *
 * Data that you have written is delivered before a stream or connection closes, whether you free
 * its handle or leave the cluster. Only meetpoint_stream_abort() and meetpoint_connection_close()
 * close immediately. meetpoint_node_check_delivery() reports whether any data may have been lost.
 *
 * PROCESSES AND SIGNALS
 *
 * You can call the library from static and thread-local constructors and destructors, and from
 * atexit() handlers, but not from a signal handler or from DllMain(). It remains loaded after
 * dlclose().
 *
 * The library installs no signal handlers, and its sockets never raise SIGPIPE in your threads.
 * Signals do not interrupt a call, and pthread_cancel() takes effect after the call has returned.
 *
 * The library's threads run until the process exits. If main() calls pthread_exit() on Linux, the
 * library calls exit(0) after your last thread has terminated. On other systems, or if another
 * thread has loaded the library, you must call exit() yourself.
 *
 * If you call fork() after starting a node or creating a poller, the child cannot use the library:
 * calls return MEETPOINT_START, and freeing a handle has no effect. The parent is not affected.
 * All descriptors are closed on exec(). */
#ifndef MEETPOINT_H
#define MEETPOINT_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum meetpoint_status {
    MEETPOINT_OK = 0,
    /* An argument is invalid. Retrying will not help. */
    MEETPOINT_ARGUMENT = 1,
    /* The node cannot start with these settings on this machine. */
    MEETPOINT_START = 2,
    /* Timed out joining a server or fetching a pass. Try again later. */
    MEETPOINT_NO_SERVER = 3,
    /* The cluster rejected this node. */
    MEETPOINT_REJECTED = 4,
    /* The server could not introduce the nodes, no path was found, or room access was denied. */
    MEETPOINT_REFUSED = 5,
    /* A path was found, but the handshake failed. Try again later. */
    MEETPOINT_HANDSHAKE = 6,
    /* The peer does not accept this protocol. */
    MEETPOINT_PROTOCOL_NOT_ACCEPTED = 7,
    /* The node has shut down, or the listener or room is closed. If you did not cause this, the
     * error's text contains the reason, and so does its code if the server rejected the node. */
    MEETPOINT_NODE_ENDED = 8,
    /* The connection has closed. Open a new one. */
    MEETPOINT_CONNECTION = 9,
    /* The stream was reset or stopped, or was used after it finished. */
    MEETPOINT_STREAM = 10,
    /* An internal error occurred, which indicates a bug in the library. */
    MEETPOINT_INTERNAL = 11,
    /* The timeout set by meetpoint_set_timeout(), or that of meetpoint_node_dial(), expired. */
    MEETPOINT_TIMEOUT = 12,
    /* A non-blocking handle is not ready. Repeat the call when its poller reports it. */
    MEETPOINT_WOULD_BLOCK = 13
} meetpoint_status;

/* Why a connection or a stream closed. Future versions may add values. */
typedef enum meetpoint_close_reason {
    /* It is still open, or the error has a different cause. */
    MEETPOINT_REASON_NONE = 0,
    /* This application closed it. */
    MEETPOINT_REASON_CLOSED = 1,
    /* This node shut down. */
    MEETPOINT_REASON_NODE_ENDED = 2,
    /* The peer's application closed it. See meetpoint_connection_peer_close(). */
    MEETPOINT_REASON_CLOSED_BY_PEER = 3,
    /* The peer's node shut down. */
    MEETPOINT_REASON_PEER_LEFT = 4,
    /* A new process has taken the peer's place. */
    MEETPOINT_REASON_PEER_RESTARTED = 5,
    /* The peer was removed from the cluster. */
    MEETPOINT_REASON_PEER_REMOVED = 6,
    /* The peer has no capacity for another connection. */
    MEETPOINT_REASON_PEER_BUSY = 7,
    /* The peer's application did not accept the connection. */
    MEETPOINT_REASON_NOT_ACCEPTED = 8,
    /* All network paths to the peer were lost. */
    MEETPOINT_REASON_PATH_LOST = 9,
    /* One side stopped responding, or lingering timed out. */
    MEETPOINT_REASON_TIMED_OUT = 10,
    /* The access rules no longer allow the connection. */
    MEETPOINT_REASON_ACCESS_REVOKED = 11,
    /* This node was removed from the cluster. */
    MEETPOINT_REASON_REMOVED = 12,
    /* One side violated the protocol. */
    MEETPOINT_REASON_PROTOCOL_VIOLATION = 13,
    /* The peer has no record of the connection, usually because it gave up during an outage. */
    MEETPOINT_REASON_RESET = 14,
    /* Unread data used up the receive budget of one side. */
    MEETPOINT_REASON_OVER_BUDGET = 15,
    /* This node verifies its peers, and the peer's pass has expired. */
    MEETPOINT_REASON_PEER_PASS_EXPIRED = 16,
    /* The pass of either node has expired, or a node under access rules was offline too long. */
    MEETPOINT_REASON_ACCESS_EXPIRED = 17
} meetpoint_close_reason;

typedef struct meetpoint_node meetpoint_node;
typedef struct meetpoint_state meetpoint_state;
typedef struct meetpoint_listener meetpoint_listener;
typedef struct meetpoint_stream meetpoint_stream;
typedef struct meetpoint_connection meetpoint_connection;
typedef struct meetpoint_send meetpoint_send;
typedef struct meetpoint_recv meetpoint_recv;
typedef struct meetpoint_room meetpoint_room;
typedef struct meetpoint_member meetpoint_member;
typedef struct meetpoint_members meetpoint_members;
typedef struct meetpoint_channel meetpoint_channel;
typedef struct meetpoint_message meetpoint_message;
typedef struct meetpoint_missed meetpoint_missed;
typedef struct meetpoint_events meetpoint_events;
typedef struct meetpoint_event meetpoint_event;
typedef struct meetpoint_poller meetpoint_poller;
typedef struct meetpoint_attempt meetpoint_attempt;

/* Returns the message of the last error on this thread. The result is never NULL, and is valid
 * until the next error on this thread. */
const char *meetpoint_error_text(void);

/* Returns the stable code of the last error on this thread, such as "peer_offline", or NULL if
 * the error has no code. The result is valid until the next error on this thread. */
const char *meetpoint_error_code(void);

/* Returns the server's details for the last error on this thread, or NULL if there are none. For
 * the codes "removed_from_room" and "room_closed", this is the moderator's reason. The result is
 * valid until the next error on this thread. */
const char *meetpoint_error_detail(void);

/* If the last error on this thread was caused by a closed connection, returns why it closed. */
meetpoint_close_reason meetpoint_error_close_reason(void);

/* Returns 1 if the last error on this thread is transient, and 0 otherwise. After a transient
 * error, trying again later may succeed, on a new connection if the old one has closed. */
int meetpoint_error_is_transient(void);

/* Returns the stable name of a reason as a static string, such as "peer_left". Returns NULL for
 * MEETPOINT_REASON_NONE and for unknown values. */
const char *meetpoint_close_reason_name(meetpoint_close_reason reason);

/* Returns 1 if connecting again may succeed after a close for this reason, and 0 otherwise. */
int meetpoint_close_reason_is_transient(meetpoint_close_reason reason);

/* Sets the timeout for all subsequent blocking calls on this thread. The default is 0, which
 * means no timeout.
 *
 * A timeout never loses incoming data, so you can retry a call that fails with
 * MEETPOINT_TIMEOUT. Do not retry meetpoint_stream_write() or meetpoint_send_write(), because
 * they still send their data. */
void meetpoint_set_timeout(uint32_t milliseconds);

/* ---- Nodes ---- */

/* Starts a node and joins a cluster. Blocks until the node has joined, for up to 30 seconds by
 * default (see `start_timeout`).
 *
 * `settings` is a NULL-terminated array of alternating names and values:
 *
 *     const char *settings[] = {
 *         "server", "http://127.0.0.1:8080", "name", "alice", "join_token", token, NULL};
 *
 * A node needs a `name` and a credential, which is either `join_token` or `cluster_secret`. The
 * other settings are:
 *
 * - Server: `server` (a URL), `seed` (NAME@HOST:PORT), `cluster`, `fingerprint`, `proxy`
 * - Certificates in PEM format to trust instead of those of the system: `root_certificates`
 * - Identity: `key`, `key_file`, `membership`
 * - Verification of peers: `trust_issuer` (an Ed25519 public key in PEM format), `trust_peer`
 *   (NAME=ID). With either one, the node rejects all other peers.
 * - Key exchange with peers: `post_quantum` ("prefer" by default, "require" or "off")
 * - Description: `capability`, `datacenter`, `rack`, `metadata` (KEY=VALUE)
 * - Network: `node_addr` (IP:PORT), `udp_addr` (IP:PORT), `network_type`, `expect_network`
 * - Booleans ("true" or "false"): `insecure_http`, `dormant`, `relay_only`, `queue_connections`,
 *   `port_mapping` (whether the node may request a port from its router)
 * - Durations in seconds: `start_timeout`, `give_up_after`, `path_loss_timeout`, `linger`,
 *   `datagram_max_age`, `detours`
 * - Unread data in bytes: `receive_budget` (1 GiB by default), `receive_budget_per_peer` (768 MiB)
 * - Peers that can be connected at the same time: `max_peers`
 * - Concurrent streams that a peer can open on one connection: `max_streams`
 * - Names to register before peers can see the node: `listen` (a service), `protocol`. Get their
 *   handles with meetpoint_node_listen() and meetpoint_node_protocol().
 *
 * To specify multiple values for a setting such as `server` or `metadata`, repeat its name. */
meetpoint_status meetpoint_node_start(const char *const settings[], meetpoint_node **node);

/* A callback that fetches a pass (a JWT signed by your backend) for the node with the given ID.
 *
 * On success, write the pass to `pass`, which is a buffer of `size` bytes, and return 0. On
 * failure, return any other value, which is included in the error message.
 *
 * The callback runs on a library thread, and is never called concurrently for the same node. It
 * may block, but should enforce its own timeout, and must not free the node. If it fails or
 * takes longer than 20 seconds, it is called again. */
typedef int (*meetpoint_fetch_pass)(void *context, const char *node_id, char *pass, size_t size);

/* Like meetpoint_node_start(), but uses passes instead of `name` and a credential.
 *
 * `fetch` is called at startup, before the current pass expires, and when the node enters a room
 * that the current pass does not grant.
 *
 * `context` must remain valid until this function fails, or until the node and all of its
 * protocols, listeners, channels, attempts and `meetpoint_stream` handles have been freed. In both
 * cases, the library first waits for any running call of `fetch` to return. */
meetpoint_status meetpoint_node_start_with_pass(const char *const settings[], meetpoint_fetch_pass fetch, void *context,
                                                meetpoint_node **node);

#define MEETPOINT_KEY_SIZE 128

/* Generates a private key for the `key` setting, and writes it to `buffer` in PEM format. The
 * buffer must hold at least MEETPOINT_KEY_SIZE bytes. Keep the key secret, because anyone who
 * has it can impersonate the node. */
meetpoint_status meetpoint_new_key(char *buffer, size_t size);

/* Registers an additional protocol, which has its own connections. The name should end with a
 * version, as in "chat/1".
 *
 * The returned handle is used like a node. The node accepts connections for the protocol until
 * the handle is freed. Handles for the same name share one registration, which lasts until all of
 * them are freed. */
meetpoint_status meetpoint_node_protocol(const meetpoint_node *node, const char *name, meetpoint_node **protocol);

/* Returns the node's ID, which is its public key as a string. Returns NULL if `node` is NULL. */
const char *meetpoint_node_id(const meetpoint_node *node);

/* Returns the node's name. If the node joined with a pass, the name comes from the pass. Returns
 * NULL if `node` is NULL. */
const char *meetpoint_node_name(const meetpoint_node *node);

/* Connects to an online peer by name or ID. Blocks until the connection is established. */
meetpoint_status meetpoint_node_connect(const meetpoint_node *node, const char *peer, meetpoint_connection **connection);

/* Like meetpoint_node_connect(), but if the peer is offline, blocks until it joins. */
meetpoint_status meetpoint_node_connect_when_present(const meetpoint_node *node, const char *peer,
                                                     meetpoint_connection **connection);

/* Blocks until a peer connects. Returns MEETPOINT_NODE_ENDED if the node has shut down.
 *
 * A node that has never called this function starts rejecting connections 10 seconds after the
 * first one arrives or after it first listens. To make them wait, set `queue_connections`. */
meetpoint_status meetpoint_node_accept(const meetpoint_node *node, meetpoint_connection **connection);

/* Notifies the node of a network change reported by the operating system. The node immediately
 * checks its server connection and its paths. */
meetpoint_status meetpoint_node_network_changed(const meetpoint_node *node);

/* Takes the node offline until meetpoint_node_resume() is called. Its connections stay open for
 * up to `path_loss_timeout`. */
meetpoint_status meetpoint_node_suspend(const meetpoint_node *node);

/* Resumes a suspended node. The node rejoins the cluster and restores the paths of its
 * connections in the background. */
meetpoint_status meetpoint_node_resume(const meetpoint_node *node);

/* Leaves the cluster gracefully.
 *
 * Blocks until peers have acknowledged all written data or stop making progress (see `linger` to
 * limit the wait), and then closes all connections and notifies the server. Calls that are blocked
 * on this node in other threads return an error.
 *
 * Except on Windows, exit() does this automatically for every node that is still running after
 * your destructors and atexit() handlers. */
meetpoint_status meetpoint_node_leave(const meetpoint_node *node);

/* Checks whether all stream data was delivered. Returns MEETPOINT_CONNECTION if any connection
 * closed before the peer had acknowledged all of its streams. The error message contains one
 * line for each such connection. */
meetpoint_status meetpoint_node_check_delivery(const meetpoint_node *node);

/* Returns a snapshot of the online peers that this node can see. Only their IDs and names are
 * set. Read the list with meetpoint_members_get(). The list is kept while the node is disconnected
 * from the server, and every change has an event. */
meetpoint_status meetpoint_node_peers(const meetpoint_node *node, meetpoint_members **peers);

/* Describes how this node reaches a peer, or why it cannot. The text has several lines, and is
 * meant for people. Free it with meetpoint_text_free(). */
meetpoint_status meetpoint_node_explain(const meetpoint_node *node, const char *peer, const char **text);
void meetpoint_text_free(const char *text);

#define MEETPOINT_LIMIT_NAME_SIZE 64

/* Lists the limits that the node has reached, such as "max_peers". Writes the name of the entry at
 * `index` to `name`, and how often that limit was reached to `count`. The first index is 0. After
 * the last entry, the name is empty and the count is 0.
 *
 * `name` is a buffer of `size` bytes. MEETPOINT_LIMIT_NAME_SIZE is enough for every name. */
meetpoint_status meetpoint_node_limits_reached(const meetpoint_node *node, size_t index, char *name, size_t size,
                                               uint64_t *count);

/* Frees the node. If the node has not left the cluster, it shuts down without notifying the
 * server. Like meetpoint_node_leave(), this blocks while connections send their remaining data.
 * If listeners or `meetpoint_stream` handles still exist, this happens when the last is freed. */
void meetpoint_node_free(meetpoint_node *node);

/* ---- Node state ---- */

/* Returns a snapshot of the node's state. */
meetpoint_status meetpoint_node_state(const meetpoint_node *node, meetpoint_state **state);

/* The first call on a handle returns the current state, and each later one blocks until it changes.
 * A slow caller may skip states. Returns MEETPOINT_NODE_ENDED after the state "ended". */
meetpoint_status meetpoint_node_next_state(const meetpoint_node *node, meetpoint_state **state);

/* Blocks until peers on the internet can connect to this node. Returns MEETPOINT_NODE_ENDED if the
 * node shuts down first. */
meetpoint_status meetpoint_node_wait_until_upgraded(const meetpoint_node *node);

/* Returns a field of a state, or NULL if the value is not set or `state` is NULL:
 *
 *     server          "connected", "disconnected", or "ended" after a shutdown
 *     reason          why the node is disconnected or has shut down
 *     network         "PRIVATE" or "PUBLIC", depending on how the cluster currently operates
 *     reachability    "private_only", "hole_punching", "relay_only" or "public"
 *     public_address  IP:PORT
 *     nat.NAME        a measured property of the NAT, such as nat.mapping or nat.filtering
 *     is_upgraded     "true" if peers on the internet can connect to the node, or "false"
 *
 * While the node is disconnected, the network, reachability and NAT keep their last values. */
const char *meetpoint_state_field(const meetpoint_state *state, const char *name);
void meetpoint_state_free(meetpoint_state *state);

/* ---- TCP-like streams ---- */

/* Starts listening for streams to a service. The name takes the place of a TCP port, and must be
 * 1 to 200 bytes long. Returns MEETPOINT_ARGUMENT if the service already has a listener. */
meetpoint_status meetpoint_node_listen(const meetpoint_node *node, const char *service, meetpoint_listener **listener);

/* Blocks until a peer dials the service. Returns MEETPOINT_NODE_ENDED if the listener is closed or
 * the node has shut down. */
meetpoint_status meetpoint_listener_accept(const meetpoint_listener *listener, meetpoint_stream **stream);

/* Stops the service. Calls that are blocked on this listener in other threads return an error.
 * Streams that have already been accepted stay open. */
meetpoint_status meetpoint_listener_close(const meetpoint_listener *listener);

/* Frees the handle, and closes the listener if it is still open. */
void meetpoint_listener_free(meetpoint_listener *listener);

/* Opens a stream to a service on an online peer, which is specified by name or ID. Either side can
 * send first. Blocks until the stream is open, and times out after 30 seconds.
 *
 * Returns MEETPOINT_REFUSED if the peer is offline or unreachable or access is denied, and
 * MEETPOINT_PROTOCOL_NOT_ACCEPTED if the peer is not listening for the service. */
meetpoint_status meetpoint_node_dial(const meetpoint_node *node, const char *peer, const char *service,
                                     meetpoint_stream **stream);

/* Like meetpoint_node_dial(), but if the peer is offline, blocks until it joins. */
meetpoint_status meetpoint_node_dial_when_present(const meetpoint_node *node, const char *peer, const char *service,
                                                  meetpoint_stream **stream);

/* Blocks until data is available, and reads up to `size` bytes. Sets `*length` to the number of
 * bytes read, or to 0 at the end of the stream. Another thread can write concurrently. */
meetpoint_status meetpoint_stream_read(const meetpoint_stream *stream, void *buffer, size_t size, size_t *length);

/* Writes all of `data`, blocking until the stream has accepted it. If the call returns
 * MEETPOINT_TIMEOUT, the data is still sent in full, so do not write it again. To continue
 * waiting for it, write 0 bytes. */
meetpoint_status meetpoint_stream_write(const meetpoint_stream *stream, const void *data, size_t length);

/* Closes the sending direction, like shutdown(SHUT_WR). You can continue to read. Blocks until
 * pending writes have completed. */
meetpoint_status meetpoint_stream_shutdown(const meetpoint_stream *stream);

/* Closes both directions immediately and discards unsent data, like a TCP reset. The peer gets an
 * error, and so do calls that are blocked on this stream in other threads. */
meetpoint_status meetpoint_stream_abort(const meetpoint_stream *stream);

/* Returns the stream's connection, which provides the peer's identity and the path, or NULL if
 * `stream` is NULL. The stream owns it, so do not free it, or open or accept streams on it. */
const meetpoint_connection *meetpoint_stream_connection(const meetpoint_stream *stream);

/* Returns why the stream closed, or MEETPOINT_REASON_NONE if it is open or `stream` is NULL. */
meetpoint_close_reason meetpoint_stream_close_reason(const meetpoint_stream *stream);

/* Frees the handle and closes the stream. Data that was already written is still delivered. */
void meetpoint_stream_free(meetpoint_stream *stream);

/* ---- Rooms ---- */

/* Enters a room, which is a named group of nodes that can see each other. Blocks until the node
 * has entered.
 *
 * `metadata` is either NULL or a NULL-terminated array of alternating keys and values. */
meetpoint_status meetpoint_node_room(const meetpoint_node *node, const char *name, const char *const metadata[],
                                     meetpoint_room **room);

/* Blocks until the next room event. The existing members are reported first, followed by all
 * changes in order. Each event is returned once, so use meetpoint_room_events() if several parts of
 * your program need all of them.
 *
 * Sets `*joined` to 1 if the member is in the room or its details have changed, and to 0 if it
 * has left. Returns MEETPOINT_REFUSED if this node is no longer allowed in the room, and
 * MEETPOINT_NODE_ENDED if it has left the room or shut down. */
meetpoint_status meetpoint_room_next(const meetpoint_room *room, int *joined, meetpoint_member **member);

/* Blocks and consumes events until one reports a new member that is still in the room. */
meetpoint_status meetpoint_room_next_joined(const meetpoint_room *room, meetpoint_member **member);

/* Returns a snapshot of the other members of the room, regardless of which events have been
 * read. */
meetpoint_status meetpoint_room_members(const meetpoint_room *room, meetpoint_members **members);

/* Returns 1 if the list of members contains all that are online. It is 0 while the node is
 * disconnected, and for up to 40 seconds after a server restart. */
int meetpoint_room_is_complete(const meetpoint_room *room);

/* Returns this node's position in the order of entry. Members that entered earlier have a lower
 * meetpoint_member_order(), and all members see the same values. */
uint64_t meetpoint_room_order(const meetpoint_room *room);

/* Leaves the room. Calls that are blocked on this room in other threads return an error. */
meetpoint_status meetpoint_room_leave(const meetpoint_room *room);

/* Frees the handle. The node leaves the room once its channels have been freed as well. */
void meetpoint_room_free(meetpoint_room *room);

/* Returns the member at the zero-based `index`, or NULL if the index is out of range. The member
 * is owned by the list, so do not free it. */
const meetpoint_member *meetpoint_members_get(const meetpoint_members *members, size_t index);
void meetpoint_members_free(meetpoint_members *members);

/* Accessors for a room member. Each returns NULL if the value is not set or `member` is NULL.
 * Tag indices start at 0.
 *
 * To connect to a member, use its ID. The owner and tags are verified by the server, but the
 * metadata is not. */
const char *meetpoint_member_id(const meetpoint_member *member);
const char *meetpoint_member_name(const meetpoint_member *member);
const char *meetpoint_member_owner(const meetpoint_member *member);
const char *meetpoint_member_tag(const meetpoint_member *member, size_t index);
const char *meetpoint_member_metadata(const meetpoint_member *member, const char *key);
uint64_t meetpoint_member_order(const meetpoint_member *member);
void meetpoint_member_free(meetpoint_member *member);

/* For a member that has joined, the first function returns 1 if the same process is back after a
 * short disconnect. For a member that has left, the second one returns 1 if it has only lost its
 * connection, and has two minutes to return. */
int meetpoint_member_has_returned(const meetpoint_member *member);
int meetpoint_member_may_return(const meetpoint_member *member);

/* ---- Messages in rooms ---- */

/* Opens a named channel for messages between the members of a room. The handle keeps the node
 * running and in the room, unless you leave explicitly.
 *
 * If `reliable` is not 0, messages of up to 1 MiB arrive once and in their sender's order, or are
 * reported by meetpoint_channel_missed(). Otherwise, they are datagrams of up to 1,024 bytes.
 *
 * Handles with the same name share their messages and reports, so each is returned only once. */
meetpoint_status meetpoint_room_channel(const meetpoint_room *room, const char *name, int reliable,
                                        meetpoint_channel **channel);

/* These queue bytes or UTF-8 text for the member with the given ID or name.
 *
 * The message is queued if and only if the result is MEETPOINT_OK, so you can repeat the call after
 * MEETPOINT_TIMEOUT or MEETPOINT_WOULD_BLOCK. It blocks while earlier sends on this handle have
 * left 4 MiB queued for that member, unless the member has made no progress for 10 seconds.
 *
 * Returns MEETPOINT_REFUSED if the member is known to be unable to receive the message, or
 * MEETPOINT_PROTOCOL_NOT_ACCEPTED if that is because its SDK is too old. */
meetpoint_status meetpoint_channel_send(const meetpoint_channel *channel, const char *member, const void *data,
                                        size_t length);
meetpoint_status meetpoint_channel_send_text(const meetpoint_channel *channel, const char *member, const char *text);

/* Like the two functions above, but for all other members. These only wait for the fastest member,
 * and never fail because of a single one. */
meetpoint_status meetpoint_channel_broadcast(const meetpoint_channel *channel, const void *data, size_t length);
meetpoint_status meetpoint_channel_broadcast_text(const meetpoint_channel *channel, const char *text);

/* Blocks until the next message. Once this node is no longer in the room and all messages have been
 * read, it fails like meetpoint_room_next(). */
meetpoint_status meetpoint_channel_receive(const meetpoint_channel *channel, meetpoint_message **message);

/* Blocks until the next report that a member may have missed messages from this node. Returns
 * MEETPOINT_NODE_ENDED once this node is no longer in the room and all reports have been read. */
meetpoint_status meetpoint_channel_missed(const meetpoint_channel *channel, meetpoint_missed **missed);

/* Blocks until this node may have missed reliable messages, and returns their sender. This includes
 * each member that leaves. A gap is reported after you have received the messages before it.
 * Returns MEETPOINT_NODE_ENDED once this node is no longer in the room. */
meetpoint_status meetpoint_channel_next_gap(const meetpoint_channel *channel, meetpoint_member **sender);

/* Blocks until the reliable messages sent so far have been delivered. `unconfirmed` lists the
 * members that have missed any since the previous flush, are disconnected, have not opened the
 * channel, or have made no progress for 10 seconds.
 *
 * After MEETPOINT_WOULD_BLOCK, the next call continues the same flush, which does not cover the
 * messages that you have sent in between. */
meetpoint_status meetpoint_channel_flush(const meetpoint_channel *channel, meetpoint_members **unconfirmed);

/* Frees the handle. Queued messages are still delivered, and unread ones remain available to other
 * handles with the same name. */
void meetpoint_channel_free(meetpoint_channel *channel);

/* Accessors for a message, which owns the results. Each returns NULL or 0 if `message` is NULL.
 *
 * The data and its length are available for every message. meetpoint_message_text() returns the
 * same data with a terminating zero if it was sent as text, and NULL otherwise. */
const meetpoint_member *meetpoint_message_sender(const meetpoint_message *message);
const void *meetpoint_message_data(const meetpoint_message *message);
size_t meetpoint_message_length(const meetpoint_message *message);
const char *meetpoint_message_text(const meetpoint_message *message);
void meetpoint_message_free(meetpoint_message *message);

/* Accessors for a report, which owns the results. Each returns NULL or 0 if `missed` is NULL. The
 * reason is a stable name, such as "member_left" or "queue_full". The text is meant for people. */
const meetpoint_member *meetpoint_missed_member(const meetpoint_missed *missed);
uint64_t meetpoint_missed_count(const meetpoint_missed *missed);
const char *meetpoint_missed_reason(const meetpoint_missed *missed);
const char *meetpoint_missed_text(const meetpoint_missed *missed);
void meetpoint_missed_free(meetpoint_missed *missed);

/* ---- Events ---- */

/* Subscribes to a node's events. Each subscription is independent, and starts with events that
 * describe the current state, including the final event if the node has shut down. These are the
 * main kinds and their fields:
 *
 *     Joined          id, cluster, server, again
 *     Classified      class, reachability, public_address, relayed
 *     ClusterChanged  effective
 *     Behavior        nat.mapping, nat.filtering
 *     PeerJoined      peer.id, peer.name, peer.class, peer.relayed
 *     PeerLeft        id
 *     PeerRemoved     id
 *     Disconnected    code, hint, retry_in (in seconds)
 *     Rejected        code, hint
 *     GivenUp         reason
 *     TaskFailed      task, reason
 *     Left
 *     Missed          count (of the events that were dropped because more than 256 were unread)
 *
 * A node that fails a check that it has passed before reports "Disconnected" and keeps trying.
 * Ignore any kind that you do not know. */
meetpoint_status meetpoint_node_events(const meetpoint_node *node, meetpoint_events **events);

/* Subscribes to a room's events, of the kinds "MemberJoined" and "MemberLeft". Each subscription
 * is independent, and starts with the current members. */
meetpoint_status meetpoint_room_events(const meetpoint_room *room, meetpoint_events **events);

/* Blocks until the next event. Returns MEETPOINT_NODE_ENDED after the last event of a node. For a
 * room, it fails like meetpoint_room_next(). */
meetpoint_status meetpoint_events_next(const meetpoint_events *events, meetpoint_event **event);
void meetpoint_events_free(meetpoint_events *events);

/* Accessors for an event. Each returns NULL if the value is not set or `event` is NULL. Numbers
 * and Booleans are returned as strings, such as "2.5" and "true".
 *
 * Room events and "PeerJoined" have a member. The event owns it, so do not free it. */
const char *meetpoint_event_kind(const meetpoint_event *event);
const char *meetpoint_event_field(const meetpoint_event *event, const char *name);
const meetpoint_member *meetpoint_event_member(const meetpoint_event *event);
void meetpoint_event_free(meetpoint_event *event);

/* ---- Connections ---- */

typedef struct meetpoint_path {
    const char *kind;    /* "direct", "relayed" or "detour" (a static string) */
    char remote[64];     /* source address of the peer's datagrams, as IP:PORT */
    uint64_t rtt_us;     /* round-trip time */
    uint64_t elapsed_us; /* time from the connect call to the first verified packet */
} meetpoint_path;

typedef struct meetpoint_stats {
    uint64_t rtt_us;            /* estimated round-trip time */
    uint64_t sent_packets;
    uint64_t lost_packets;
    uint64_t sent_bytes;        /* including QUIC headers */
    uint64_t received_bytes;    /* including QUIC headers */
    uint64_t dropped_datagrams; /* outgoing datagrams that expired or did not fit in the queue */
    char relay_limit[64];       /* the server flag that is limiting the relay's rate, or "" */
    uint64_t reserved[8];
} meetpoint_stats;

/* Returns the peer's ID, which is the public key that it authenticated with. Use the ID rather
 * than the name for authorization. Returns NULL if `connection` is NULL. */
const char *meetpoint_connection_peer(const meetpoint_connection *connection);

/* Returns the peer's name. Names can later be reused by other nodes. Returns NULL if
 * `connection` is NULL. */
const char *meetpoint_connection_peer_name(const meetpoint_connection *connection);

/* These return the peer's owner and its tag at the zero-based `index`, as verified by the server
 * when the connection was opened. They return NULL if the value is not set or `connection` is
 * NULL. */
const char *meetpoint_connection_peer_owner(const meetpoint_connection *connection);
const char *meetpoint_connection_peer_tag(const meetpoint_connection *connection, size_t index);

/* Returns the peer's `capability` setting at the zero-based `index`, or NULL if there is none. */
const char *meetpoint_connection_peer_capability(const meetpoint_connection *connection, size_t index);

/* Gets the connection's current path. The path can change without interrupting streams. */
meetpoint_status meetpoint_connection_path(const meetpoint_connection *connection, meetpoint_path *path);

/* The first call returns the current path, and each later one blocks until it changes. Returns
 * MEETPOINT_CONNECTION once the connection has closed. */
meetpoint_status meetpoint_connection_next_path(const meetpoint_connection *connection, meetpoint_path *path);

/* Gets the connection's statistics since it was opened. */
meetpoint_status meetpoint_connection_stats(const meetpoint_connection *connection, meetpoint_stats *stats);

/* Opens a bidirectional stream. The peer does not see the stream until you send data on it.
 * Blocks if the limit on concurrent streams has been reached. */
meetpoint_status meetpoint_connection_open_bi(const meetpoint_connection *connection, meetpoint_send **send,
                                              meetpoint_recv **recv);

/* Blocks until the peer opens a bidirectional stream. Returns MEETPOINT_CONNECTION if the
 * connection has closed. */
meetpoint_status meetpoint_connection_accept_bi(const meetpoint_connection *connection, meetpoint_send **send,
                                                meetpoint_recv **recv);

/* Like the two functions above, but for unidirectional streams. */
meetpoint_status meetpoint_connection_open_uni(const meetpoint_connection *connection, meetpoint_send **send);
meetpoint_status meetpoint_connection_accept_uni(const meetpoint_connection *connection, meetpoint_recv **recv);

/* Sends an unreliable datagram. */
meetpoint_status meetpoint_connection_send_datagram(const meetpoint_connection *connection, const void *data, size_t length);

/* Blocks until a datagram arrives, and sets `*length` to its full length. If the datagram is
 * larger than `size`, the excess is discarded. */
meetpoint_status meetpoint_connection_read_datagram(const meetpoint_connection *connection, void *buffer, size_t size,
                                                    size_t *length);

/* Returns the maximum datagram size in bytes, or 0 if the peer does not accept datagrams. */
size_t meetpoint_connection_max_datagram_size(const meetpoint_connection *connection);

/* Closes the connection, and sends `code` and `reason` to the peer. Calls that are blocked on
 * this connection in other threads return an error.
 *
 * Data that is still in flight may be lost. To avoid this, call meetpoint_send_stopped() first. */
meetpoint_status meetpoint_connection_close(const meetpoint_connection *connection, uint32_t code, const char *reason);

/* Returns why the connection closed, or MEETPOINT_REASON_NONE if it is open or NULL. */
meetpoint_close_reason meetpoint_connection_close_reason(const meetpoint_connection *connection);

/* If the close reason is MEETPOINT_REASON_CLOSED_BY_PEER, returns the peer's message and writes
 * its code to `code`, which may be NULL. Otherwise, returns NULL. */
const char *meetpoint_connection_peer_close(const meetpoint_connection *connection, uint64_t *code);

/* Frees the handle. The connection closes once all of its streams have been freed and the peer
 * has acknowledged all written data. */
void meetpoint_connection_free(meetpoint_connection *connection);

/* ---- Send streams ---- */

/* Writes all of `data`, blocking until the stream has accepted it. If the call returns
 * MEETPOINT_TIMEOUT, the rest of the data stays queued, so do not write it again. Leaving does not
 * wait for that rest, and the peer's read then fails. To wait for it, finish the stream. */
meetpoint_status meetpoint_send_write(const meetpoint_send *send, const void *data, size_t length);

/* Finishes the stream, signaling that no more data will be written. Blocks until pending writes
 * from other threads have completed. */
meetpoint_status meetpoint_send_finish(const meetpoint_send *send);

/* Blocks until the peer has received all data. Call this after meetpoint_send_finish(). Returns
 * MEETPOINT_STREAM if the peer has stopped reading. */
meetpoint_status meetpoint_send_stopped(const meetpoint_send *send);

/* Aborts the stream. Any unsent data is discarded, and the peer gets an error when it reads. */
meetpoint_status meetpoint_send_reset(const meetpoint_send *send, uint32_t code);

/* Frees the handle, and finishes the stream if it is still open. */
void meetpoint_send_free(meetpoint_send *send);

/* ---- Receive streams ---- */

/* Blocks until data is available, and reads up to `size` bytes. Sets `*length` to the number of
 * bytes read, or to 0 at the end of the stream. */
meetpoint_status meetpoint_recv_read(const meetpoint_recv *recv, void *buffer, size_t size, size_t *length);

/* Stops reading from the stream. The peer gets an error when it writes. */
meetpoint_status meetpoint_recv_stop(const meetpoint_recv *recv, uint32_t code);

/* Frees the handle, and stops the stream if it is still open. */
void meetpoint_recv_free(meetpoint_recv *recv);

/* ---- Event loops ---- */

#ifdef _WIN32
typedef uintptr_t meetpoint_fd; /* a SOCKET */
#else
typedef int meetpoint_fd;
#endif

/* Creates a poller, which reports the non-blocking handles that are ready. */
meetpoint_status meetpoint_poller_new(meetpoint_poller **poller);

/* Returns a descriptor that becomes readable when a handle is ready, or -1 if `poller` is NULL.
 * Wait for it with any event loop, level-triggered or edge-triggered. Do not read or close it. */
meetpoint_fd meetpoint_poller_fd(const meetpoint_poller *poller);

/* Makes a handle non-blocking until it is freed. It can be a node, attempt, listener, stream,
 * connection, send, recv, room, channel or events handle. Handles that it creates must be added
 * separately.
 *
 * Instead of blocking, calls on the handle return MEETPOINT_WOULD_BLOCK. The poller reports
 * `context` once now, and then whenever such a call should be repeated. It is not reported for
 * data that you have left unread, so keep calling until you get MEETPOINT_WOULD_BLOCK. To continue
 * later instead, or to change its poller or context, add the handle again.
 *
 * - A write copies all of its data, or returns MEETPOINT_WOULD_BLOCK and takes none. It would block
 *   while part of the previous write is still queued. To check for that, write 0 bytes. If queued
 *   data cannot be sent, the next write returns the error.
 * - Shutting down or finishing a stream returns immediately, and takes effect after queued data.
 * - Freeing a handle does not wait for the network. It only waits for a running pass callback.
 *   Queued data keeps its node running until it is sent or the node leaves.
 * - Connecting, dialing and entering a room still block. Use the `_begin_` functions for those. */
meetpoint_status meetpoint_poller_add(const meetpoint_poller *poller, const void *handle, void *context);

/* Gets the context of the next ready handle. When the descriptor is readable, call this until it
 * returns MEETPOINT_WOULD_BLOCK. Each handle is reported at most once in such a round, and never
 * after it has been freed. Occasionally, a reported handle is not ready after all. */
meetpoint_status meetpoint_poller_next(const meetpoint_poller *poller, void **context);

/* Frees the poller and closes its descriptor. Its handles remain non-blocking. */
void meetpoint_poller_free(meetpoint_poller *poller);

/* These start a node, connect, dial or enter a room in the background, and return immediately.
 * The timeout that this thread has set with meetpoint_set_timeout() applies to the attempt.
 *
 * `fetch` is NULL unless the node uses passes. If `when_present` is not 0, the attempt waits for
 * an offline peer to join. */
meetpoint_status meetpoint_node_begin_start(const char *const settings[], meetpoint_fetch_pass fetch, void *context,
                                            meetpoint_attempt **attempt);
meetpoint_status meetpoint_node_begin_connect(const meetpoint_node *node, const char *peer, int when_present,
                                              meetpoint_attempt **attempt);
meetpoint_status meetpoint_node_begin_dial(const meetpoint_node *node, const char *peer, const char *service,
                                           int when_present, meetpoint_attempt **attempt);
meetpoint_status meetpoint_node_begin_room(const meetpoint_node *node, const char *name, const char *const metadata[],
                                           meetpoint_attempt **attempt);

/* The handle that an attempt has created, which you must free. The other pointers are NULL. */
typedef struct meetpoint_outcome {
    meetpoint_node *node;
    meetpoint_connection *connection;
    meetpoint_stream *stream;
    meetpoint_room *room;
} meetpoint_outcome;

/* Blocks until the attempt completes, and returns its outcome or its error exactly once. */
meetpoint_status meetpoint_attempt_finish(const meetpoint_attempt *attempt, meetpoint_outcome *outcome);

/* Frees the handle, and cancels the attempt unless you have received its outcome. */
void meetpoint_attempt_free(meetpoint_attempt *attempt);

#ifdef __cplusplus
}
#endif

#endif
