/* Meetpoint for programs in C: join a cluster, and talk to its members directly. docs/guides/c.md is the tutorial.
 *
 * Errors. A function that can fail returns a `meetpoint_status`: MEETPOINT_OK, or what went wrong. Then meetpoint_error_text()
 * says what is wrong and what to do, and no result was written. A null pointer where one is not allowed, and text that is not
 * UTF-8, are such errors.
 *
 * Ownership. The caller owns each handle that it gets through a pointer, and passes it to the `_free` function of its type,
 * once, in any order: streams keep their connection; connections end with their node, after they have sent what was written. A null
 * pointer may be freed. The library copies what it is given, and keeps no pointer but those for passes.
 * It may overwrite all of a buffer. A text that it returns belongs to the handle, and is valid until that is freed.
 *
 * Threads. Every function may be called in any thread, also with a handle that other threads use at this moment. Only
 * `_free` has to be the last call with its handle. A stream takes one operation at a time, in the order of the calls.
 * After a fork() the new process can use the library only if the old one had not.
 *
 * Waiting. Functions marked "waits" block the calling thread, for as long as meetpoint_set_timeout() allows.
 */
#ifndef MEETPOINT_H
#define MEETPOINT_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum meetpoint_status {
    MEETPOINT_OK = 0,
    MEETPOINT_ARGUMENT = 1,              /* an argument is wrong; the same call fails again */
    MEETPOINT_START = 2,                 /* the node could not start with these settings on this machine */
    MEETPOINT_NO_SERVER = 3,             /* no server let the node join in time, or no pass came; try again later */
    MEETPOINT_REJECTED = 4,              /* the cluster does not take this node */
    MEETPOINT_REFUSED = 5,               /* the server could not introduce the two nodes, no path was found, or a room was refused */
    MEETPOINT_HANDSHAKE = 6,             /* there is a path, but the handshake failed; try again later */
    MEETPOINT_PROTOCOL_NOT_ACCEPTED = 7, /* the peer does not accept this protocol */
    MEETPOINT_NODE_ENDED = 8,            /* this node has left, or was rejected; start a new one */
    MEETPOINT_CONNECTION = 9,            /* the connection has ended; connect again */
    MEETPOINT_STREAM = 10,               /* one side gave the stream up, or it was used after its end */
    MEETPOINT_INTERNAL = 11,             /* a bug in the library */
    MEETPOINT_TIMEOUT = 12               /* the time of meetpoint_set_timeout() is over */
} meetpoint_status;

typedef struct meetpoint_node meetpoint_node;
typedef struct meetpoint_connection meetpoint_connection;
typedef struct meetpoint_send meetpoint_send;
typedef struct meetpoint_recv meetpoint_recv;
typedef struct meetpoint_room meetpoint_room;
typedef struct meetpoint_member meetpoint_member;
typedef struct meetpoint_members meetpoint_members;

/* The text of the last error in this thread; never null. Valid until the next error in this thread. */
const char *meetpoint_error_text(void);

/* The stable code of the last error in this thread, as in "peer_offline", or null. Valid until the next error in this thread. */
const char *meetpoint_error_code(void);

/* Limits each later call of this thread that waits; 0, as at first, for no limit. After MEETPOINT_TIMEOUT the call can be
 * repeated: nothing that a peer has sent is lost. */
void meetpoint_set_timeout(uint32_t milliseconds);

/* ---- Nodes ---- */

/* Joins a cluster. Waits, 30 seconds at most if nothing else is set.
 *
 * `settings` has names and values in turn, and a null pointer after the last one:
 *     const char *settings[] = {"server", "http://127.0.0.1:8080", "name", "alice", "join_token", token, NULL};
 *
 * `name` and a right to join are enough: `join_token` or `cluster_secret`. The others: `server` (a URL), `seed`
 * (NAME@HOST:PORT), `cluster`, `membership`, `fingerprint`, `key`, `key_file`, `capability`, `datacenter`, `rack`, `metadata` (KEY=VALUE),
 * `node_addr` and `udp_addr` (IP:PORT), `network_type`, `expect_network`, `proxy`, `insecure_http`, `dormant` and `relay_only` (true or
 * false), and in seconds `start_timeout`, `give_up_after`, `path_loss_timeout`, `linger`, `datagram_max_age` and `detours`.
 * Those of which there can be several may be repeated. */
meetpoint_status meetpoint_node_start(const char *const settings[], meetpoint_node **node);

/* Gets a pass for the node with this id from your backend. It writes the pass into the `size` bytes at `pass` and returns 0, or
 * returns another number, which appears in the error's text. It runs in a thread of the library, one call at a time for each node.
 * It may block, but needs a time limit of its own, and must not free the node. A call that fails or takes 20 seconds is repeated. */
typedef int (*meetpoint_fetch_pass)(void *context, const char *node_id, char *pass, size_t size);

/* Like meetpoint_node_start(), but passes replace `name` and the right to join. `fetch` is called at the start, before each pass
 * ends, and for a room that the pass lacks. `context` has to stay valid until this function fails, or until the node and its
 * protocols are freed. Both wait for a running call of `fetch`. */
meetpoint_status meetpoint_node_start_with_pass(const char *const settings[], meetpoint_fetch_pass fetch, void *context,
                                                meetpoint_node **node);

#define MEETPOINT_KEY_SIZE 128

/* Writes a new secret key in PEM, for the setting `key`, into MEETPOINT_KEY_SIZE bytes. Whoever has it can act as that node. */
meetpoint_status meetpoint_new_key(char *buffer, size_t size);

/* Another protocol of the node, with connections of its own. End its name with a version, as in "chat/1". It is used like a node,
 * and accepted until it is freed. */
meetpoint_status meetpoint_node_protocol(const meetpoint_node *node, const char *name, meetpoint_node **protocol);

/* The node's key, as text. Null for a null pointer. */
const char *meetpoint_node_id(const meetpoint_node *node);

/* The node's name, which a pass decides. Null for a null pointer. */
const char *meetpoint_node_name(const meetpoint_node *node);

/* Connects to a peer that is present, by its name or id. Waits. */
meetpoint_status meetpoint_node_connect(const meetpoint_node *node, const char *peer, meetpoint_connection **connection);

/* Like meetpoint_node_connect(), but waits for the peer to join. */
meetpoint_status meetpoint_node_connect_when_present(const meetpoint_node *node, const char *peer,
                                                     meetpoint_connection **connection);

/* The next connection of a peer. Waits; MEETPOINT_NODE_ENDED once the node has left. */
meetpoint_status meetpoint_node_accept(const meetpoint_node *node, meetpoint_connection **connection);

/* Tells the node that the system has reported another network. It checks its server and its paths at once. */
meetpoint_status meetpoint_node_network_changed(const meetpoint_node *node);

/* Takes the node offline until it is resumed. Its connections last for `path_loss_timeout`. */
meetpoint_status meetpoint_node_suspend(const meetpoint_node *node);

/* Lets a suspended node join again and restore the paths of its connections, in the background. */
meetpoint_status meetpoint_node_resume(const meetpoint_node *node);

/* Leaves the cluster: waits until the peers have acknowledged what was written (`linger`), closes all connections and says goodbye
 * to the server. Calls in other threads that wait for the node end with an error. exit() does the same, except on Windows. */
meetpoint_status meetpoint_node_leave(const meetpoint_node *node);

/* Fails with MEETPOINT_CONNECTION if connections have ended before the peer acknowledged all their streams. The error's text has a
 * line for each. */
meetpoint_status meetpoint_node_check_delivery(const meetpoint_node *node);

/* Ends the node without a goodbye, if it has not left. Waits for its connections like meetpoint_node_leave. */
void meetpoint_node_free(meetpoint_node *node);

/* ---- Rooms ---- */

/* Enters a room, whose members see each other. Waits. `metadata` is null, or has keys and values in turn like `settings`. */
meetpoint_status meetpoint_node_room(const meetpoint_node *node, const char *name, const char *const metadata[],
                                     meetpoint_room **room);

/* The next event: first the members that were there, then all changes in order. `joined` gets 1 if the member is in the room or its
 * description has changed, and 0 if it has left. Waits; MEETPOINT_REFUSED if this node may not stay, MEETPOINT_NODE_ENDED once it has
 * left the room or has ended. */
meetpoint_status meetpoint_room_next(const meetpoint_room *room, int *joined, meetpoint_member **member);

/* Reads events until one names a new member that is still there. Waits. */
meetpoint_status meetpoint_room_next_joined(const meetpoint_room *room, meetpoint_member **member);

/* A list of the other members at present, whichever events have been read. */
meetpoint_status meetpoint_room_members(const meetpoint_room *room, meetpoint_members **members);

/* Leaves the room. Calls in other threads that wait for the room end with an error. */
meetpoint_status meetpoint_room_leave(const meetpoint_room *room);

/* Leaves the room, if the node has not left it. */
void meetpoint_room_free(meetpoint_room *room);

/* A member by its index from 0; null after the last one. It belongs to the list. */
const meetpoint_member *meetpoint_members_get(const meetpoint_members *members, size_t index);
void meetpoint_members_free(meetpoint_members *members);

/* The description of a member; null for what it lacks, and for a null pointer. Connect to its id. The server attests the owner and
 * the tags, whose index begins at 0. Nobody has checked the metadata. */
const char *meetpoint_member_id(const meetpoint_member *member);
const char *meetpoint_member_name(const meetpoint_member *member);
const char *meetpoint_member_owner(const meetpoint_member *member);
const char *meetpoint_member_tag(const meetpoint_member *member, size_t index);
const char *meetpoint_member_metadata(const meetpoint_member *member, const char *key);
void meetpoint_member_free(meetpoint_member *member);

/* ---- Connections ---- */

typedef struct meetpoint_path {
    const char *kind;    /* "direct", "relayed" or "detour"; valid for ever */
    char remote[64];     /* where the peer's datagrams come from: IP:PORT */
    uint64_t rtt_us;     /* the round trip */
    uint64_t elapsed_us; /* from the call that connected to the first verified packet */
} meetpoint_path;

/* The id of the peer: the key that it has proven. Give rights to keys and not to names. Null for a null pointer. */
const char *meetpoint_connection_peer(const meetpoint_connection *connection);

/* The peer's name. Another node may have it later. Null for a null pointer. */
const char *meetpoint_connection_peer_name(const meetpoint_connection *connection);

/* The peer's owner, and its tags by an index from 0, as the server attested them when the connection was opened. Null for what the
 * peer lacks, and for a null pointer. */
const char *meetpoint_connection_peer_owner(const meetpoint_connection *connection);
const char *meetpoint_connection_peer_tag(const meetpoint_connection *connection, size_t index);

/* The connection's present path. The path may change while streams go on. */
meetpoint_status meetpoint_connection_path(const meetpoint_connection *connection, meetpoint_path *path);

/* Opens a stream in both directions. The peer hears of it with the first byte sent. Waits while there are too many. */
meetpoint_status meetpoint_connection_open_bi(const meetpoint_connection *connection, meetpoint_send **send,
                                              meetpoint_recv **recv);

/* The peer's next stream in both directions. Waits; MEETPOINT_CONNECTION once the connection has ended. */
meetpoint_status meetpoint_connection_accept_bi(const meetpoint_connection *connection, meetpoint_send **send,
                                                meetpoint_recv **recv);

/* Like the two functions above, for streams in one direction. */
meetpoint_status meetpoint_connection_open_uni(const meetpoint_connection *connection, meetpoint_send **send);
meetpoint_status meetpoint_connection_accept_uni(const meetpoint_connection *connection, meetpoint_recv **recv);

/* Sends a message that may be lost. */
meetpoint_status meetpoint_connection_send_datagram(const meetpoint_connection *connection, const void *data, size_t length);

/* The peer's next message. Waits. `length` gets its length; what does not fit into the buffer is lost. */
meetpoint_status meetpoint_connection_read_datagram(const meetpoint_connection *connection, void *buffer, size_t size,
                                                    size_t *length);

/* The largest message in bytes; 0 if the peer takes none. */
size_t meetpoint_connection_max_datagram_size(const meetpoint_connection *connection);

/* Closes the connection. The peer gets the code and the reason; data in flight may be lost (meetpoint_send_stopped()). Calls in
 * other threads that wait for the connection end with an error. */
meetpoint_status meetpoint_connection_close(const meetpoint_connection *connection, uint32_t code, const char *reason);

/* Frees the handle, and closes the connection when no stream of it is left and the peer has acknowledged what was written. */
void meetpoint_connection_free(meetpoint_connection *connection);

/* ---- The sending half of a stream ---- */

/* Sends all of `data`. Waits until the stream has taken it. After MEETPOINT_TIMEOUT all of it is sent nevertheless. */
meetpoint_status meetpoint_send_write(const meetpoint_send *send, const void *data, size_t length);

/* Ends the stream after what was written. Waits for other threads that write. */
meetpoint_status meetpoint_send_finish(const meetpoint_send *send);

/* Waits until the peer has received everything, after meetpoint_send_finish(). MEETPOINT_STREAM if it reads no more. */
meetpoint_status meetpoint_send_stopped(const meetpoint_send *send);

/* Gives the stream up: what was not sent yet is dropped, and the peer's reader gets an error. */
meetpoint_status meetpoint_send_reset(const meetpoint_send *send, uint32_t code);

/* Ends the stream regularly, if it has not ended. */
void meetpoint_send_free(meetpoint_send *send);

/* ---- The receiving half of a stream ---- */

/* Reads between 1 and `size` bytes, as soon as there are some. Waits. `length` gets their number; 0 at the stream's end. */
meetpoint_status meetpoint_recv_read(const meetpoint_recv *recv, void *buffer, size_t size, size_t *length);

/* Reads no more: the peer's writer gets an error. */
meetpoint_status meetpoint_recv_stop(const meetpoint_recv *recv, uint32_t code);

/* Stops the stream, if it has not ended. */
void meetpoint_recv_free(meetpoint_recv *recv);

#ifdef __cplusplus
}
#endif

#endif
