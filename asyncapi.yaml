asyncapi: 3.0.0
info:
  title: Meetpoint events
  version: 0.2.0
  description: |-
    A Meetpoint rendezvous server provides three channels:

    - `events` streams server events.
    - `messages` gives the nodes of a cluster access to its block directory.
    - `log` lets a client append to a log and read from it.

    # Events

    `GET /v1/events` (see `openapi.yaml`) streams events in real time. The server responds with
    server-sent events (`text/event-stream`), or opens a WebSocket if the client requests an
    upgrade. Both transports carry the same events. Each event is a JSON envelope, sent as the
    `data` field of a server-sent event or as a WebSocket text frame.

    Events are numbered consecutively in `seq`, starting at 1 each time the server starts. The `id`
    field consists of a prefix that identifies the current run of the server, followed by `seq`. To
    resume a stream, send the last `id` that you received in the `after` query parameter or the
    `Last-Event-ID` header.

    The server retains the most recent 16,384 events, up to a total of 8 MiB. If you miss events, it
    sends `system:gap`, and you should fetch the current state from the REST API. Set the `for_s`
    query parameter to close the stream after a given number of seconds.

    If you filter events with `types` or `cluster`, `seq` skips the events that were filtered out.
    This is not reported as a gap. Events with the `system:` prefix describe the stream itself, so
    they are never filtered and do not belong to a cluster. Their `seq` is the position up to which
    all events have been sent.

    # Messages

    `GET /v1/clusters/{cluster}/messages` opens a WebSocket to the block directory. For the
    `default` cluster, you can also use `/messages`. Each text frame contains one message of the
    form `{type, data, timestamp, sender}`. Timestamps are in milliseconds since the Unix epoch.

    **Signing.** A node wraps each message in a signed object,
    `{payload, timestamp, nodeId, signature}`:

    - `payload` is the message as a JSON-encoded string. Its `sender` must be `node:` followed by
      the node ID.
    - `timestamp` must be within five minutes of the server's clock.
    - `nodeId` is the node's public key, encoded as lowercase, unpadded base32 (RFC 4648).
    - `signature` is the node's Ed25519 signature, encoded as unpadded base64url. The signed UTF-8
      text consists of the string `meetpoint/v1/signed` and the values of `timestamp`, `nodeId` and
      `payload`, joined by line feeds.

    **Authentication.** A node authenticates with the header `Authorization: Node TEXT`. `TEXT` is a
    signed object as described above, serialized as JSON and encoded as unpadded base64url. Its
    payload is `GET`, a space, and the path and query string of the request. Operators use an API
    token or a ticket instead.

    **Responses.** The server processes signed messages one at a time and responds to them in order.
    The `answerTo` field of a response contains the `signature` of the request. The response is the
    requested data, `system:accepted`, or `system:problem` with one of the REST API's error codes.

    **Limits.** The maximum message size is 64 KiB. A larger message closes the connection with code
    1009. After an initial burst of 256 messages, the server reads at most 100 messages per second.

    **Events.** The server sends only the event types that you subscribe to with the `types` query
    parameter.

    # Logs

    `GET /v1/clusters/{cluster}/logs/{log}/socket` opens a WebSocket to a log, and creates the log
    if it does not exist. It requires the admin token. Each text frame is a JSON object with a
    `type` field, and can be up to 9 MiB in size. The server sends one response for each client
    frame, in order. You can send more frames without waiting for a response.

    If you set `from`, the server also streams all entries starting at that number. If you set
    `group`, you join a consumer group, and the server assigns entries to you as jobs. You must then
    respond to WebSocket pings within one second, or your jobs are reassigned to other readers.

    Reconnect if the server closes the connection with code 1001 or 1012. An append that received no
    response may still have been stored, so retry it with the same `id` to avoid a duplicate.
  license:
    name: MIT OR Apache-2.0
defaultContentType: application/json
servers:
  rendezvous:
    host: '{host}:{port}'
    protocol: https
    description: >-
      The server accepts both plain HTTP and TLS on the same port. Use `ws` or `wss` on that port
      for WebSockets.
    variables:
      host:
        description: The host name or IP address of the server.
        default: 127.0.0.1
      port:
        description: The port that the server listens on, as set by `--http`.
        default: '8080'
    security:
    - $ref: '#/components/securitySchemes/token'
    - $ref: '#/components/securitySchemes/ticket'
channels:
  events:
    address: /v1/events
    description: Server events, delivered as server-sent events or over a WebSocket.
    messages:
      nodeAnnounce:
        $ref: '#/components/messages/nodeAnnounce'
      nodeLeave:
        $ref: '#/components/messages/nodeLeave'
      nodeStatus:
        $ref: '#/components/messages/nodeStatus'
      nodeClass:
        $ref: '#/components/messages/nodeClass'
      pathChange:
        $ref: '#/components/messages/pathChange'
      pathEnd:
        $ref: '#/components/messages/pathEnd'
      nodeApproval:
        $ref: '#/components/messages/nodeApproval'
      nodeRename:
        $ref: '#/components/messages/nodeRename'
      roomJoin:
        $ref: '#/components/messages/roomJoin'
      roomLeave:
        $ref: '#/components/messages/roomLeave'
      roomClose:
        $ref: '#/components/messages/roomClose'
      seedStatus:
        $ref: '#/components/messages/seedStatus'
      seedRelay:
        $ref: '#/components/messages/seedRelay'
      clusterState:
        $ref: '#/components/messages/clusterState'
      systemPing:
        $ref: '#/components/messages/systemPing'
      systemPong:
        $ref: '#/components/messages/systemPong'
      systemGap:
        $ref: '#/components/messages/systemGap'
      clientPing:
        $ref: '#/components/messages/clientPing'
      clientPong:
        $ref: '#/components/messages/clientPong'
  messages:
    address: /v1/clusters/{cluster}/messages
    description: >-
      A WebSocket to the block directory of a cluster. For the `default` cluster, you can also use
      the path `/messages`.
    parameters:
      cluster:
        description: The cluster name.
        default: default
    bindings:
      ws:
        method: GET
        query:
          type: object
          properties:
            types:
              description: >-
                A comma-separated list of event types to subscribe to. If omitted, the server sends
                only responses and pings.
              type: string
              examples: ['block:location,metadata:update']
            ticket:
              description: A single-use ticket, for clients that cannot set headers.
              type: string
    messages:
      locate:
        $ref: '#/components/messages/locate'
      heat:
        $ref: '#/components/messages/heat'
      describe:
        $ref: '#/components/messages/describe'
      compare:
        $ref: '#/components/messages/compare'
      follow:
        $ref: '#/components/messages/follow'
      announce:
        $ref: '#/components/messages/announce'
      status:
        $ref: '#/components/messages/status'
      leave:
        $ref: '#/components/messages/leave'
      ping:
        $ref: '#/components/messages/ping'
      accepted:
        $ref: '#/components/messages/accepted'
      differences:
        $ref: '#/components/messages/differences'
      changes:
        $ref: '#/components/messages/changes'
      announced:
        $ref: '#/components/messages/announced'
      pong:
        $ref: '#/components/messages/pong'
      problem:
        $ref: '#/components/messages/problem'
      serverPing:
        $ref: '#/components/messages/serverPing'
      nodeAnnounce:
        $ref: '#/components/messages/nodeAnnounce'
      nodeLeave:
        $ref: '#/components/messages/nodeLeave'
      nodeStatus:
        $ref: '#/components/messages/nodeStatus'
      blockLocation:
        $ref: '#/components/messages/blockLocation'
      blockTemperature:
        $ref: '#/components/messages/blockTemperature'
      metadataUpdate:
        $ref: '#/components/messages/metadataUpdate'
      missed:
        $ref: '#/components/messages/missed'
  log:
    address: /v1/clusters/{cluster}/logs/{log}/socket
    description: A WebSocket for appending to and reading from a single log.
    parameters:
      cluster:
        description: The cluster name.
        default: default
      log:
        description: The log name.
    bindings:
      ws:
        method: GET
        query:
          type: object
          properties:
            from: {description: The entry number to start reading from. Use 0 for the oldest entry., type: integer}
            group: {description: The consumer group to join as a reader., type: string}
            prefetch: {description: The maximum number of unacknowledged jobs that the reader can hold., type: integer, default: 1}
    messages:
      logAppend:
        $ref: '#/components/messages/logAppend'
      logAck:
        $ref: '#/components/messages/logAck'
      logFail:
        $ref: '#/components/messages/logFail'
      logLater:
        $ref: '#/components/messages/logLater'
      logEntry:
        $ref: '#/components/messages/logEntry'
      logMissed:
        $ref: '#/components/messages/logMissed'
      logAppended:
        $ref: '#/components/messages/logAppended'
      logSettled:
        $ref: '#/components/messages/logSettled'
      logRefused:
        $ref: '#/components/messages/logRefused'
      logEnded:
        $ref: '#/components/messages/logEnded'
operations:
  tell:
    action: send
    summary: The server sends events to the client.
    channel:
      $ref: '#/channels/events'
    messages:
    - $ref: '#/channels/events/messages/nodeAnnounce'
    - $ref: '#/channels/events/messages/nodeLeave'
    - $ref: '#/channels/events/messages/nodeStatus'
    - $ref: '#/channels/events/messages/nodeClass'
    - $ref: '#/channels/events/messages/pathChange'
    - $ref: '#/channels/events/messages/pathEnd'
    - $ref: '#/channels/events/messages/nodeApproval'
    - $ref: '#/channels/events/messages/nodeRename'
    - $ref: '#/channels/events/messages/roomJoin'
    - $ref: '#/channels/events/messages/roomLeave'
    - $ref: '#/channels/events/messages/roomClose'
    - $ref: '#/channels/events/messages/seedStatus'
    - $ref: '#/channels/events/messages/seedRelay'
    - $ref: '#/channels/events/messages/clusterState'
    - $ref: '#/channels/events/messages/systemPing'
    - $ref: '#/channels/events/messages/systemPong'
    - $ref: '#/channels/events/messages/systemGap'
  hear:
    action: receive
    summary: A WebSocket client may send pings and pongs. Any other message closes the connection.
    channel:
      $ref: '#/channels/events'
    messages:
    - $ref: '#/channels/events/messages/clientPing'
    - $ref: '#/channels/events/messages/clientPong'
  report:
    action: receive
    summary: >-
      A node reports which blocks it holds, how often they are used, and their metadata. The updates
      are processed in the same way as those sent to `POST /v1/clusters/{cluster}/blocks`.
    channel:
      $ref: '#/channels/messages'
    messages:
    - $ref: '#/channels/messages/messages/locate'
    - $ref: '#/channels/messages/messages/heat'
    - $ref: '#/channels/messages/messages/describe'
    reply:
      channel:
        $ref: '#/channels/messages'
      messages:
      - $ref: '#/channels/messages/messages/accepted'
      - $ref: '#/channels/messages/messages/problem'
  compare:
    action: receive
    summary: After being offline, a node checks which blocks it needs to report.
    channel:
      $ref: '#/channels/messages'
    messages:
    - $ref: '#/channels/messages/messages/compare'
    reply:
      channel:
        $ref: '#/channels/messages'
      messages:
      - $ref: '#/channels/messages/messages/differences'
      - $ref: '#/channels/messages/messages/problem'
  follow:
    action: receive
    summary: A node requests metadata changes to keep its local copy up to date.
    channel:
      $ref: '#/channels/messages'
    messages:
    - $ref: '#/channels/messages/messages/follow'
    reply:
      channel:
        $ref: '#/channels/messages'
      messages:
      - $ref: '#/channels/messages/messages/changes'
      - $ref: '#/channels/messages/messages/problem'
  announce:
    action: receive
    summary: >-
      A node that has no control connection announces that it is online and reports its metrics.
    channel:
      $ref: '#/channels/messages'
    messages:
    - $ref: '#/channels/messages/messages/announce'
    - $ref: '#/channels/messages/messages/status'
    reply:
      channel:
        $ref: '#/channels/messages'
      messages:
      - $ref: '#/channels/messages/messages/announced'
      - $ref: '#/channels/messages/messages/problem'
  leave:
    action: receive
    summary: A node that previously announced itself goes offline.
    channel:
      $ref: '#/channels/messages'
    messages:
    - $ref: '#/channels/messages/messages/leave'
    reply:
      channel:
        $ref: '#/channels/messages'
      messages:
      - $ref: '#/channels/messages/messages/accepted'
      - $ref: '#/channels/messages/messages/problem'
  ping:
    action: receive
    summary: A client checks that the connection is alive.
    channel:
      $ref: '#/channels/messages'
    messages:
    - $ref: '#/channels/messages/messages/ping'
    reply:
      channel:
        $ref: '#/channels/messages'
      messages:
      - $ref: '#/channels/messages/messages/pong'
  tellOfCluster:
    action: send
    summary: The server sends the node and block events that the client subscribed to.
    channel:
      $ref: '#/channels/messages'
    messages:
    - $ref: '#/channels/messages/messages/serverPing'
    - $ref: '#/channels/messages/messages/nodeAnnounce'
    - $ref: '#/channels/messages/messages/nodeLeave'
    - $ref: '#/channels/messages/messages/nodeStatus'
    - $ref: '#/channels/messages/messages/blockLocation'
    - $ref: '#/channels/messages/messages/blockTemperature'
    - $ref: '#/channels/messages/messages/metadataUpdate'
    - $ref: '#/channels/messages/messages/missed'
  useLog:
    action: receive
    summary: The client appends entries, and acknowledges, fails or postpones its jobs.
    channel:
      $ref: '#/channels/log'
    messages:
    - $ref: '#/channels/log/messages/logAppend'
    - $ref: '#/channels/log/messages/logAck'
    - $ref: '#/channels/log/messages/logFail'
    - $ref: '#/channels/log/messages/logLater'
  tellOfLog:
    action: send
    summary: The server sends log entries and responses.
    channel:
      $ref: '#/channels/log'
    messages:
    - $ref: '#/channels/log/messages/logEntry'
    - $ref: '#/channels/log/messages/logMissed'
    - $ref: '#/channels/log/messages/logAppended'
    - $ref: '#/channels/log/messages/logSettled'
    - $ref: '#/channels/log/messages/logRefused'
    - $ref: '#/channels/log/messages/logEnded'
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: The viewer token or the admin token, sent in the `Authorization` header.
    ticket:
      type: httpApiKey
      in: query
      name: ticket
      description: >-
        A ticket for WebSocket clients that cannot set headers. Create one with
        `POST /v1/events/tickets`. It can be used once and expires after 30 seconds.
  messages:
    nodeAnnounce:
      name: node:announce
      summary: A node joined and is now online.
      payload:
        $ref: '#/components/schemas/NodeAnnounce'
    nodeLeave:
      name: node:leave
      summary: A node went offline.
      payload:
        $ref: '#/components/schemas/NodeLeave'
    nodeStatus:
      name: node:status
      summary: >-
        A node was introduced to a peer, put on probation, or rejected. These events are limited to
        100 per second per cluster, with a burst of 256. Events over the limit are dropped.
      payload:
        $ref: '#/components/schemas/NodeStatus'
    nodeClass:
      name: node:class
      summary: A node's network was classified, or its reachability changed.
      payload:
        $ref: '#/components/schemas/NodeClass'
    pathChange:
      name: path:change
      summary: >-
        A node reported that its path to a peer changed. This event shares the rate limit of
        `node:status`. Use `GET /v1/clusters/{cluster}/paths` to list all paths.
      payload:
        $ref: '#/components/schemas/PathChange'
    pathEnd:
      name: path:end
      summary: >-
        Two nodes closed their last connection and released the path between them. This event shares
        the rate limit of `node:status`.
      payload:
        $ref: '#/components/schemas/PathEnd'
    nodeApproval:
      name: node:approval
      summary: A node is waiting for approval, or the operator approved or denied it.
      payload:
        $ref: '#/components/schemas/NodeApproval'
    nodeRename:
      name: node:rename
      summary: >-
        The operator renamed a node. If the node is online, this event is followed by `node:leave`
        and `node:announce`.
      payload:
        $ref: '#/components/schemas/NodeRename'
    roomJoin:
      name: room:join
      summary: A node entered a room. This is repeated when a node re-enters after reconnecting.
      payload:
        $ref: '#/components/schemas/RoomJoin'
    roomLeave:
      name: room:leave
      summary: A node is no longer in a room.
      payload:
        $ref: '#/components/schemas/RoomLeave'
    roomClose:
      name: room:close
      summary: A moderator closed a room. This follows a `room:leave` event for each member.
      payload:
        $ref: '#/components/schemas/RoomClose'
    seedStatus:
      name: seed:status
      summary: A seed was added or deleted, or its status or settings changed.
      payload:
        $ref: '#/components/schemas/SeedStatus'
    seedRelay:
      name: seed:relay
      summary: >-
        The state of a linked seed's relay changed. When a seed links to the server, its relay is
        assumed to be `open` unless this event reports otherwise.
      payload:
        $ref: '#/components/schemas/SeedRelay'
    clusterState:
      name: cluster:state
      summary: Reports whether a cluster is currently operating as a private or a public network.
      payload:
        $ref: '#/components/schemas/ClusterState'
    systemPing:
      name: system:ping
      summary: A keepalive, sent when the stream opens and every 15 seconds after that.
      payload:
        $ref: '#/components/schemas/SystemPing'
    systemPong:
      name: system:pong
      summary: The response to a client's ping. Sent only over WebSockets.
      payload:
        $ref: '#/components/schemas/SystemPong'
    systemGap:
      name: system:gap
      summary: The client missed some events.
      payload:
        $ref: '#/components/schemas/SystemGap'
    clientPing:
      name: system:ping
      summary: A ping from the client. The server responds with `system:pong`.
      payload:
        $ref: '#/components/schemas/ClientPing'
    clientPong:
      name: system:pong
      summary: An optional response to a ping from the server.
      payload:
        $ref: '#/components/schemas/ClientPong'
    locate:
      name: block:location
      summary: Reports that the sender holds a block, or no longer holds it.
      payload:
        $ref: '#/components/schemas/SignedLocate'
    heat:
      name: block:temperature
      summary: Reports that a block was used.
      payload:
        $ref: '#/components/schemas/SignedHeat'
    describe:
      name: metadata:update
      summary: Sets the metadata of a block, replacing any previous metadata.
      payload:
        $ref: '#/components/schemas/SignedDescribe'
    compare:
      name: block:sync
      summary: >-
        Compares the sender's blocks in a hash range with the block directory. The protocol
        specification in the Meetpoint manual defines block hashes and sketches.
      payload:
        $ref: '#/components/schemas/SignedCompare'
    follow:
      name: metadata:sync
      summary: >-
        Requests the changes that are missing from the sender's copy of the metadata. The protocol
        specification in the Meetpoint manual explains how to keep a copy in sync.
      payload:
        $ref: '#/components/schemas/SignedFollow'
    announce:
      name: node:announce
      summary: >-
        Announces that the sender is online. For the next 90 seconds, it is considered online and is
        listed as a holder of its blocks. The sender must already be registered.
      payload:
        $ref: '#/components/schemas/SignedAnnounce'
    status:
      name: node:status
      summary: An alias of `node:announce`.
      payload:
        $ref: '#/components/schemas/SignedAnnounce'
    leave:
      name: node:leave
      summary: >-
        Announces that the sender is going offline. It is no longer listed as a holder of its
        blocks.
      payload:
        $ref: '#/components/schemas/SignedLeave'
    ping:
      name: system:ping
      summary: >-
        A ping from the client. The server responds with `system:pong`. This message may also be
        sent unsigned, as `{"type":"system:ping"}`.
      payload:
        $ref: '#/components/schemas/SignedPing'
    accepted:
      name: system:accepted
      summary: The updates were stored, except for those listed in `rejected`.
      payload:
        $ref: '#/components/schemas/Accepted'
    differences:
      name: block:sync
      summary: The differences that the node needs to report.
      payload:
        $ref: '#/components/schemas/Differences'
    changes:
      name: metadata:sync
      summary: A page of metadata changes.
      payload:
        $ref: '#/components/schemas/Changes'
    announced:
      name: node:announce
      summary: Confirms that the node is marked as online.
      payload:
        $ref: '#/components/schemas/Announced'
    pong:
      name: system:pong
      summary: The response to a client's ping.
      payload:
        $ref: '#/components/schemas/Pong'
    problem:
      name: system:problem
      summary: The message was rejected with an error.
      payload:
        $ref: '#/components/schemas/Problem'
    serverPing:
      name: system:ping
      summary: A keepalive, sent when the connection opens and every 15 seconds after that.
      payload:
        $ref: '#/components/schemas/ServerPing'
    blockLocation:
      name: block:location
      summary: >-
        A block became under-replicated (too few online nodes hold it) or recovered. When you
        subscribe, the server first sends the blocks that are currently under-replicated. If there
        are more than 500, the rest are sent as the earlier ones recover.
      payload:
        $ref: '#/components/schemas/BlockLocation'
    blockTemperature:
      name: block:temperature
      summary: >-
        A block is in heavy use. Sent when its temperature rises past 8, 16, 32 and so on. Some
        events are dropped if thousands of blocks are used per second.
      payload:
        $ref: '#/components/schemas/BlockTemperature'
    metadataUpdate:
      name: metadata:update
      summary: >-
        The metadata of a block changed. Sent at most once per second for each block, with the
        latest metadata.
      payload:
        $ref: '#/components/schemas/MetadataUpdate'
    missed:
      name: system:gap
      summary: >-
        The client fell behind and missed some events. Fetch the current state from the REST API.
      payload:
        $ref: '#/components/schemas/Missed'
    logAppend:
      name: append
      summary: >-
        Appends an entry, like `POST /v1/clusters/{cluster}/logs/{log}/entries`. Provide the payload
        in either `text` or `base64`.
      payload:
        type: object
        required: [type]
        properties:
          type: {const: append}
          text: {type: string}
          base64: {type: string}
          key: {type: string}
          id: {type: string}
          expected: {type: integer, minimum: 0}
    logAck:
      name: ack
      summary: Acknowledges that a job was processed successfully.
      payload:
        type: object
        required: [type, number]
        properties:
          type: {const: ack}
          number: {type: integer, minimum: 0}
    logFail:
      name: fail
      summary: >-
        Reports that a job failed. The job is redelivered after a delay, or becomes a dead letter if
        it has failed too many times.
      payload:
        type: object
        required: [type, number, reason]
        properties:
          type: {const: fail}
          number: {type: integer, minimum: 0}
          reason: {type: string}
    logLater:
      name: later
      summary: >-
        Postpones a job. It is redelivered after the given delay, and this does not count as a
        failure.
      payload:
        type: object
        required: [type, number, delay_ms]
        properties:
          type: {const: later}
          number: {type: integer, minimum: 0}
          delay_ms: {type: integer, minimum: 0}
    logEntry:
      name: entry
      summary: >-
        A log entry. The payload is in `text` if it is valid UTF-8, and in `base64` otherwise. For a
        job, `failures` is the number of times that the group has already failed to process it.
      payload:
        type: object
        required: [type, number, at_unix_ms, key]
        properties:
          type: {const: entry}
          number: {type: integer, minimum: 0}
          at_unix_ms: {type: integer, minimum: 0}
          key: {type: [string, 'null']}
          text: {type: string}
          base64: {type: string}
          failures: {type: integer, minimum: 0}
    logMissed:
      name: missed
      summary: >-
        The entries from `first` to `last` were removed by retention before the client read them.
      payload:
        type: object
        required: [type, first, last]
        properties:
          type: {const: missed}
          first: {type: integer, minimum: 0}
          last: {type: integer, minimum: 0}
    logAppended:
      name: appended
      summary: Confirms that a majority of the servers have written the entry to disk.
      payload:
        type: object
        required: [type, number, repeated]
        properties:
          type: {const: appended}
          number: {type: integer, minimum: 0}
          repeated: {type: boolean}
    logSettled:
      name: settled
      summary: The response to `ack`, `fail` or `later`.
      payload:
        type: object
        required: [type, number]
        properties:
          type: {const: settled}
          number: {type: integer, minimum: 0}
    logRefused:
      name: refused
      summary: The error response to a frame that was rejected and had no effect.
      payload:
        type: object
        required: [type, problem]
        properties:
          type: {const: refused}
          problem: {description: Problem details in the same format as REST API errors., type: object, required: [code, detail]}
    logEnded:
      name: ended
      summary: >-
        The final frame, sent if the server cannot continue reading from the log or consumer group.
      payload:
        type: object
        required: [type, problem]
        properties:
          type: {const: ended}
          problem: {description: Problem details in the same format as REST API errors., type: object, required: [code, detail]}
  schemas:
    Envelope:
      type: object
      required: [id, seq, type, data, timestamp, sender, cluster]
      properties:
        id:
          description: >-
            The event ID. It consists of a hexadecimal prefix that changes each time the server
            starts, a hyphen, and `seq`.
          type: string
          minLength: 18
          maxLength: 37
        seq:
          type: integer
          minimum: 0
        type:
          type: string
        data:
          type: object
        timestamp:
          description: The server time of the event, in milliseconds since the Unix epoch.
          type: integer
          minimum: 0
        sender:
          description: 'The source of the event: either `server`, or `node:` followed by a node ID.'
          type: string
          minLength: 6
          maxLength: 57
        cluster:
          description: The cluster that the event belongs to, or null for `system:` events.
          type: [string, 'null']
          minLength: 1
          maxLength: 63
    OfCluster:
      allOf:
      - $ref: '#/components/schemas/Envelope'
      - type: object
        properties:
          seq:
            type: integer
            minimum: 1
          cluster:
            type: string
    OfStream:
      allOf:
      - $ref: '#/components/schemas/Envelope'
      - type: object
        properties:
          sender:
            const: server
          cluster:
            type: 'null'
    NodeId:
      description: A node ID, which is the node's Ed25519 public key encoded as base32.
      type: string
      minLength: 52
      maxLength: 52
    NodeOwner:
      description: The user who owns the node. Omitted if the node has no owner.
      type: string
      minLength: 1
      maxLength: 255
    Reason:
      description: A stable reason code, or null if there is none.
      type: [string, 'null']
      minLength: 1
      maxLength: 64
    NodeAnnounce:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: node:announce
          data:
            type: object
            additionalProperties: false
            required: [node, name, session]
            properties:
              node:
                $ref: '#/components/schemas/NodeId'
              owner:
                $ref: '#/components/schemas/NodeOwner'
              name:
                type: string
                minLength: 1
                maxLength: 63
              session:
                description: The ID of the node's current session.
                type: string
                minLength: 26
                maxLength: 26
    NodeLeave:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: node:leave
          data:
            type: object
            additionalProperties: false
            required: [node, graceful]
            properties:
              node:
                $ref: '#/components/schemas/NodeId'
              owner:
                $ref: '#/components/schemas/NodeOwner'
              graceful:
                description: Whether the node disconnected gracefully.
                type: boolean
    NodeStatus:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: node:status
          data:
            type: object
            additionalProperties: false
            required: [node, status, peer, reason]
            properties:
              node:
                $ref: '#/components/schemas/NodeId'
              owner:
                $ref: '#/components/schemas/NodeOwner'
              status:
                description: >-
                  `introduced` means that the node requested a connection to `peer`, and the server
                  introduced the two nodes to each other. `on_probation` means that the cluster or
                  the node's address changed, and the node has one minute to meet the cluster's
                  network requirements. `rejected` means that the node did not meet them and was
                  disconnected.
                enum: [introduced, on_probation, rejected]
              peer:
                description: The ID of the other node, if the event involves two nodes.
                type: [string, 'null']
                minLength: 52
                maxLength: 52
              reason:
                $ref: '#/components/schemas/Reason'
    NodeClass:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: node:class
          data:
            type: object
            additionalProperties: false
            required: [node, class, evidence, observed, relayed, reachability, public_address, rule]
            properties:
              node:
                $ref: '#/components/schemas/NodeId'
              owner:
                $ref: '#/components/schemas/NodeOwner'
              class:
                enum: [Loopback, Private, Unreachable, PublicUndefined, PublicReachable, PublicOpen]
              evidence:
                description: The evidence that the classification is based on.
                enum: [declared, observed, proven]
              observed:
                description: The node's address as seen by the server, in `IP:PORT` format.
                type: [string, 'null']
              relayed:
                description: Whether the node is reachable only via a relay. This is always true for a web page, although its connections can become direct using WebRTC.
                type: boolean
              reachability:
                description: How peers outside the node's private network can reach it.
                enum: [private_only, hole_punching, relay_only, public]
              public_address:
                description: The node's public address in `IP:PORT` format, if known.
                type: [string, 'null']
              rule:
                description: >-
                  The name of the classification rule that matched. The Meetpoint manual lists all
                  rules.
                type: string
    PathChange:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: path:change
          data:
            type: object
            additionalProperties: false
            required: [nodes, path, rtt_ms, elapsed_ms]
            properties:
              nodes:
                description: The IDs of the two nodes, in ascending order.
                type: array
                items:
                  $ref: '#/components/schemas/NodeId'
                minItems: 2
                maxItems: 2
              path:
                description: >-
                  The type of path: `direct`, `relay`, or `none` if the nodes failed to establish a
                  path after being introduced.
                enum: [direct, relay, none]
              rtt_ms:
                description: The round-trip time of the path, in milliseconds.
                type: [number, 'null']
              elapsed_ms:
                description: >-
                  The time from the introduction to the first verified packet on a direct path, in
                  milliseconds.
                type: [integer, 'null']
                minimum: 0
    PathEnd:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: path:end
          data:
            type: object
            additionalProperties: false
            required: [nodes]
            properties:
              nodes:
                description: The IDs of the two nodes, in ascending order.
                type: array
                items:
                  $ref: '#/components/schemas/NodeId'
                minItems: 2
                maxItems: 2
    NodeApproval:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: node:approval
          data:
            type: object
            additionalProperties: false
            required: [node, name, status]
            properties:
              node:
                $ref: '#/components/schemas/NodeId'
              name:
                type: string
                minLength: 1
                maxLength: 63
              status:
                enum: [pending, approved, denied]
    NodeRename:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: node:rename
          data:
            type: object
            additionalProperties: false
            required: [node, name, former]
            properties:
              node:
                $ref: '#/components/schemas/NodeId'
              owner:
                $ref: '#/components/schemas/NodeOwner'
              name:
                type: string
                minLength: 1
                maxLength: 63
              former:
                type: string
                minLength: 1
                maxLength: 63
    RoomJoin:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: room:join
          data:
            type: object
            additionalProperties: false
            required: [room, node, owner]
            properties:
              room:
                type: string
                minLength: 1
                maxLength: 255
              node:
                $ref: '#/components/schemas/NodeId'
              owner:
                type: [string, 'null']
    RoomLeave:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: room:leave
          data:
            type: object
            additionalProperties: false
            required: [room, node, owner, cause]
            properties:
              room:
                type: string
                minLength: 1
                maxLength: 255
              node:
                $ref: '#/components/schemas/NodeId'
              owner:
                type: [string, 'null']
              cause:
                enum: [left, disconnected, denied, removed, closed]
    RoomClose:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: room:close
          data:
            type: object
            additionalProperties: false
            required: [room]
            properties:
              room:
                type: string
                minLength: 1
                maxLength: 255
    SeedStatus:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: seed:status
          data:
            type: object
            additionalProperties: false
            required: [name, host, port, status, reason]
            properties:
              name:
                type: string
                minLength: 1
                maxLength: 63
              host:
                description: An IP address or a DNS name.
                type: string
                minLength: 1
                maxLength: 253
              port:
                type: integer
                minimum: 1
                maximum: 65535
              status:
                description: >-
                  The result of the seed's most recent verification, or `deleted` if the seed was
                  removed from the cluster.
                enum: [unverified, up, down, refused, deleted]
              reason:
                $ref: '#/components/schemas/Reason'
    SeedRelay:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: seed:relay
          data:
            type: object
            additionalProperties: false
            required: [name, state]
            properties:
              name:
                type: string
                minLength: 1
                maxLength: 63
              state:
                description: >-
                  The state of the relay. New node pairs and clients are assigned only to `open`
                  relays.
                enum: [open, full, draining, failing]
    ClusterState:
      allOf:
      - $ref: '#/components/schemas/OfCluster'
      - type: object
        properties:
          type:
            const: cluster:state
          data:
            type: object
            additionalProperties: false
            required: [kind, effective, reason]
            properties:
              kind:
                description: The cluster type, which never changes.
                enum: [PRIVATE, PUBLIC, DYNAMIC]
              effective:
                description: The network type that is currently in effect.
                enum: [PRIVATE, PUBLIC]
              reason:
                $ref: '#/components/schemas/Reason'
    SystemPing:
      allOf:
      - $ref: '#/components/schemas/OfStream'
      - type: object
        properties:
          type:
            const: system:ping
          data:
            type: object
            additionalProperties: false
    SystemPong:
      allOf:
      - $ref: '#/components/schemas/OfStream'
      - type: object
        properties:
          type:
            const: system:pong
          data:
            type: object
            additionalProperties: false
    SystemGap:
      allOf:
      - $ref: '#/components/schemas/OfStream'
      - type: object
        properties:
          type:
            const: system:gap
          data:
            type: object
            additionalProperties: false
            required: [from, to, reason]
            properties:
              from:
                description: >-
                  The `seq` of the first missed event. A value of 0 refers to all events from before
                  the server started.
                type: integer
                minimum: 0
              to:
                description: The `seq` of the last missed event.
                type: integer
                minimum: 0
              reason:
                description: >-
                  Why the events were missed: `expired` if the server no longer retains them, or
                  `restarted` if the server has restarted since.
                enum: [expired, restarted]
    ClientPing:
      type: object
      required: [type]
      properties:
        type:
          const: system:ping
    ClientPong:
      type: object
      required: [type]
      properties:
        type:
          const: system:pong
    Message:
      type: object
      required: [type, data, timestamp, sender]
      properties:
        type:
          type: string
        data:
          type: object
        timestamp:
          description: When the message was created, in milliseconds since the Unix epoch.
          type: integer
          minimum: 0
        sender:
          description: 'The sender: either `server`, or `node:` followed by a node ID.'
          type: string
          minLength: 6
          maxLength: 57
        cluster:
          description: >-
            The cluster that a node's message is intended for. If it is omitted, anyone who has seen
            the message can replay it in another cluster that the node belongs to.
          type: string
    OfServer:
      allOf:
      - $ref: '#/components/schemas/Message'
      - type: object
        properties:
          sender:
            const: server
    Answer:
      allOf:
      - $ref: '#/components/schemas/OfServer'
      - type: object
        required: [answerTo]
        properties:
          answerTo:
            description: >-
              The `signature` of the message that this one responds to, or null if that message was
              unsigned.
            type: [string, 'null']
            maxLength: 128
    Signed:
      type: object
      additionalProperties: false
      required: [payload, timestamp, nodeId, signature]
      properties:
        payload:
          description: >-
            The message as a JSON-encoded string. Its structure is described by `contentSchema`.
          type: string
          contentMediaType: application/json
        timestamp:
          description: When the message was signed, in milliseconds since the Unix epoch.
          type: integer
          minimum: 0
        nodeId:
          $ref: '#/components/schemas/NodeId'
        signature:
          description: >-
            The Ed25519 signature, encoded as unpadded base64url. See "Signing" in the introduction
            to this document.
          type: string
          minLength: 86
          maxLength: 86
    SignedLocate:
      allOf:
      - $ref: '#/components/schemas/Signed'
      - type: object
        properties:
          payload:
            contentSchema:
              $ref: '#/components/schemas/Locate'
    SignedHeat:
      allOf:
      - $ref: '#/components/schemas/Signed'
      - type: object
        properties:
          payload:
            contentSchema:
              $ref: '#/components/schemas/Heat'
    SignedDescribe:
      allOf:
      - $ref: '#/components/schemas/Signed'
      - type: object
        properties:
          payload:
            contentSchema:
              $ref: '#/components/schemas/Describe'
    SignedCompare:
      allOf:
      - $ref: '#/components/schemas/Signed'
      - type: object
        properties:
          payload:
            contentSchema:
              $ref: '#/components/schemas/Compare'
    SignedFollow:
      allOf:
      - $ref: '#/components/schemas/Signed'
      - type: object
        properties:
          payload:
            contentSchema:
              $ref: '#/components/schemas/Follow'
    SignedAnnounce:
      allOf:
      - $ref: '#/components/schemas/Signed'
      - type: object
        properties:
          payload:
            contentSchema:
              $ref: '#/components/schemas/AnnounceSelf'
    SignedLeave:
      allOf:
      - $ref: '#/components/schemas/Signed'
      - type: object
        properties:
          payload:
            contentSchema:
              $ref: '#/components/schemas/LeaveCluster'
    SignedPing:
      allOf:
      - $ref: '#/components/schemas/Signed'
      - type: object
        properties:
          payload:
            contentSchema:
              $ref: '#/components/schemas/Ping'
    BatchId:
      description: >-
        A random ID chosen by the node, consisting of visible ASCII characters. A batch with a given
        ID is applied only once, so it is safe to sign and send it again. If the ID is omitted, the
        signature is used to detect duplicates.
      type: string
      minLength: 1
      maxLength: 64
    BlockId:
      description: >-
        The block ID, chosen by the application. It can be up to 256 bytes of UTF-8 and must not
        contain control characters.
      type: string
      minLength: 1
      maxLength: 256
    Locate:
      allOf:
      - $ref: '#/components/schemas/Message'
      - type: object
        properties:
          type:
            const: block:location
          data:
            oneOf:
            - $ref: '#/components/schemas/LocationUpdate'
            - type: object
              additionalProperties: false
              required: [updates]
              properties:
                batchId:
                  $ref: '#/components/schemas/BatchId'
                updates:
                  description: >-
                    Updates for different blocks. Invalid updates are reported by index, and the
                    remaining updates are still applied.
                  type: array
                  maxItems: 1000
                  items:
                    $ref: '#/components/schemas/LocationUpdate'
    LocationUpdate:
      type: object
      additionalProperties: false
      required: [blockId, held]
      properties:
        blockId:
          $ref: '#/components/schemas/BlockId'
        held:
          description: Whether the node holds the block.
          type: boolean
    Heat:
      allOf:
      - $ref: '#/components/schemas/Message'
      - type: object
        properties:
          type:
            const: block:temperature
          data:
            oneOf:
            - $ref: '#/components/schemas/TemperatureUpdate'
            - type: object
              additionalProperties: false
              required: [updates]
              properties:
                batchId:
                  $ref: '#/components/schemas/BatchId'
                updates:
                  description: >-
                    Updates for different blocks. Invalid updates are reported by index, and the
                    remaining updates are still applied.
                  type: array
                  maxItems: 1000
                  items:
                    $ref: '#/components/schemas/TemperatureUpdate'
    TemperatureUpdate:
      type: object
      additionalProperties: false
      required: [blockId, amount]
      properties:
        blockId:
          $ref: '#/components/schemas/BlockId'
        amount:
          description: The number of uses to record. Must be greater than 0.
          type: number
          maximum: 1000000000
    Describe:
      allOf:
      - $ref: '#/components/schemas/Message'
      - type: object
        properties:
          type:
            const: metadata:update
          data:
            oneOf:
            - $ref: '#/components/schemas/MetadataChange'
            - type: object
              additionalProperties: false
              required: [updates]
              properties:
                batchId:
                  $ref: '#/components/schemas/BatchId'
                updates:
                  description: >-
                    Updates for different blocks. Invalid updates are reported by index, and the
                    remaining updates are still applied.
                  type: array
                  maxItems: 1000
                  items:
                    $ref: '#/components/schemas/MetadataChange'
    MetadataChange:
      type: object
      additionalProperties: false
      required: [blockId, metadata]
      properties:
        blockId:
          $ref: '#/components/schemas/BlockId'
        metadata:
          $ref: '#/components/schemas/Metadata'
    Metadata:
      description: Block metadata. Fields without a value are omitted or null.
      type: object
      additionalProperties: false
      properties:
        size:
          description: The size of the block in bytes.
          type: [integer, 'null']
          minimum: 0
        checksum:
          description: The hex-encoded SHA-256 hash of the block's content, prefixed with `sha256:`.
          type: [string, 'null']
          minLength: 71
          maxLength: 71
        created:
          description: When the block was created, in milliseconds since the Unix epoch.
          type: [integer, 'null']
          minimum: 0
        expires:
          description: >-
            When the block expires and is removed from the block directory, in milliseconds since
            the Unix epoch.
          type: [integer, 'null']
          minimum: 0
        owner:
          description: The owner of the block, as defined by the application.
          type: [string, 'null']
          maxLength: 256
        redundancy:
          description: The target number of nodes that should hold the block. Defaults to 3.
          type: [integer, 'null']
          minimum: 0
        fields:
          description: >-
            Custom fields defined by the application, limited to 8 KiB when encoded as JSON.
          type: object
    Compare:
      allOf:
      - $ref: '#/components/schemas/Message'
      - type: object
        properties:
          type:
            const: block:sync
          data:
            type: object
            additionalProperties: false
            required: [first, last, sketch]
            properties:
              first:
                $ref: '#/components/schemas/BlockHash'
              last:
                $ref: '#/components/schemas/BlockHash'
              sketch:
                description: >-
                  A sketch (a compact summary) of the node's blocks in this hash range, encoded as
                  unpadded base64url.
                type: string
    BlockHash:
      description: The hash of a block, as 16 hexadecimal digits.
      type: string
      minLength: 16
      maxLength: 16
    Follow:
      allOf:
      - $ref: '#/components/schemas/Message'
      - type: object
        properties:
          type:
            const: metadata:sync
          data:
            type: object
            additionalProperties: false
            properties:
              after:
                description: >-
                  The `next` cursor from the previous response. Omit it on the first request.
                type: string
                minLength: 16
                maxLength: 16
              ranges:
                description: >-
                  The hash ranges to compare after a response in which `stale` was true. The ranges
                  must not overlap.
                type: array
                maxItems: 1000
                items:
                  type: object
                  additionalProperties: false
                  required: [range, digest]
                  properties:
                    range:
                      description: >-
                        The hex prefix shared by all block hashes in the range. An empty prefix
                        matches every block.
                      type: string
                      maxLength: 16
                    digest:
                      description: >-
                        The digest of the range. To compute it, sort the blocks in the range by
                        hash, concatenate their versions, and take the first 16 hex digits of the
                        SHA-256 hash of the result.
                      type: string
    AnnounceSelf:
      allOf:
      - $ref: '#/components/schemas/Message'
      - type: object
        properties:
          type:
            enum: ['node:announce', 'node:status']
          data:
            type: object
            additionalProperties: false
            properties:
              addresses:
                description: The addresses at which the node can be reached, in `host:port` format.
                type: array
                maxItems: 8
                items:
                  type: string
              region:
                description: The node's region, as defined by the operator.
                type: [string, 'null']
              version:
                description: The node's software version.
                type: [string, 'null']
              capabilities:
                description: The capabilities that the node supports.
                type: array
                maxItems: 16
                items:
                  type: string
              metrics:
                oneOf:
                - type: 'null'
                - $ref: '#/components/schemas/NodeMetrics'
    NodeMetrics:
      description: Metrics reported by the node, counted since it started.
      type: object
      properties:
        uptimeMs:
          type: integer
          minimum: 0
        peers:
          description: The number of peers that the node is connected to.
          type: integer
          minimum: 0
        bytesIn:
          description: The amount of block data received, in bytes.
          type: integer
          minimum: 0
        bytesOut:
          description: The amount of block data sent, in bytes.
          type: integer
          minimum: 0
        operationsDone:
          description: The number of completed storage operations.
          type: integer
          minimum: 0
        operationsFailed:
          description: The number of failed storage operations.
          type: integer
          minimum: 0
    LeaveCluster:
      allOf:
      - $ref: '#/components/schemas/Message'
      - type: object
        properties:
          type:
            const: node:leave
    Ping:
      allOf:
      - $ref: '#/components/schemas/Message'
      - type: object
        properties:
          type:
            const: system:ping
    Accepted:
      allOf:
      - $ref: '#/components/schemas/Answer'
      - type: object
        properties:
          type:
            const: system:accepted
          data:
            type: object
            additionalProperties: false
            required: [repeated, accepted, rejected]
            properties:
              repeated:
                description: Whether the batch was a duplicate. A duplicate batch has no effect.
                type: boolean
              accepted:
                description: The number of accepted updates.
                type: integer
                minimum: 0
              rejected:
                type: array
                items:
                  type: object
                  additionalProperties: false
                  required: [index, reason]
                  properties:
                    index:
                      description: The zero-based index of the update in the message.
                      type: integer
                      minimum: 0
                    reason:
                      description: Why the update was rejected.
                      type: string
    Changes:
      allOf:
      - $ref: '#/components/schemas/Answer'
      - type: object
        properties:
          type:
            const: metadata:sync
          data:
            type: object
            additionalProperties: false
            required: [items, next, more, stale, whole, split]
            properties:
              items:
                description: >-
                  The metadata that was added, changed or deleted, for up to 1,000 blocks.
                type: array
                items:
                  type: object
                  additionalProperties: false
                  required: [hash, version, blockId, metadata]
                  properties:
                    hash:
                      $ref: '#/components/schemas/BlockHash'
                    version:
                      description: A version identifier that changes whenever the metadata changes.
                      type: string
                    blockId:
                      description: The block ID, or null if the block was deleted.
                      type: [string, 'null']
                    metadata:
                      oneOf:
                      - type: 'null'
                      - $ref: '#/components/schemas/Metadata'
              next:
                description: The cursor to use as `after` in the next request.
                type: string
              more:
                description: Whether more changes can be fetched immediately.
                type: boolean
              stale:
                description: >-
                  Whether the `after` cursor is too old, so that the server no longer has the
                  changes that follow it. If so, resynchronize by comparing ranges, starting with
                  the full hash range.
                type: boolean
              whole:
                description: >-
                  Ranges that differ and are returned in full in `items`. Delete any other blocks in
                  these ranges from your copy.
                type: array
                items:
                  type: string
              split:
                description: >-
                  Ranges that differ but contain too many blocks to return. Split each one into its
                  16 subranges and compare those.
                type: array
                items:
                  type: string
    Announced:
      allOf:
      - $ref: '#/components/schemas/Answer'
      - type: object
        properties:
          type:
            const: node:announce
          data:
            type: object
            additionalProperties: false
            required: [until]
            properties:
              until:
                description: >-
                  When the announcement expires, in milliseconds since the Unix epoch. Repeat the
                  announcement before then to stay online.
                type: integer
    Differences:
      allOf:
      - $ref: '#/components/schemas/Answer'
      - type: object
        properties:
          type:
            const: block:sync
          data:
            type: object
            additionalProperties: false
            required: [known, tooMany, announce, withdraw]
            properties:
              known:
                description: >-
                  The number of blocks in the range that the directory lists for the node. If this
                  is 0, the node must report all of its blocks.
                type: integer
                minimum: 0
              tooMany:
                description: >-
                  The estimated number of differences, set only if there are too many to decode from
                  the sketch. In that case, `announce` and `withdraw` are empty.
                type: [integer, 'null']
                minimum: 0
              announce:
                description: >-
                  The hashes of blocks that the node holds but that the directory does not list for
                  it.
                type: array
                items:
                  $ref: '#/components/schemas/BlockHash'
              withdraw:
                description: >-
                  The IDs of blocks that the directory lists for the node but that the node no
                  longer holds.
                type: array
                items:
                  $ref: '#/components/schemas/BlockId'
    Pong:
      allOf:
      - $ref: '#/components/schemas/Answer'
      - type: object
        properties:
          type:
            const: system:pong
          data:
            type: object
            additionalProperties: false
    Problem:
      allOf:
      - $ref: '#/components/schemas/Answer'
      - type: object
        properties:
          type:
            const: system:problem
          data:
            description: Problem details (RFC 9457), in the same format as REST API errors.
            type: object
            required: [type, title, status, detail, code, hint]
            properties:
              type:
                description: A link to the page on this server that documents the error code.
                type: string
              title:
                type: string
              status:
                type: integer
              detail:
                description: A human-readable explanation of this specific error.
                type: string
              code:
                description: A stable, machine-readable error code.
                type: string
              hint:
                description: A suggestion for how to fix the error.
                type: string
    ServerPing:
      allOf:
      - $ref: '#/components/schemas/OfServer'
      - type: object
        properties:
          type:
            const: system:ping
          data:
            type: object
            additionalProperties: false
    BlockLocation:
      allOf:
      - $ref: '#/components/schemas/OfServer'
      - type: object
        properties:
          type:
            const: block:location
          data:
            type: object
            additionalProperties: false
            required: [blockId, activeHolders, redundancy]
            properties:
              blockId:
                $ref: '#/components/schemas/BlockId'
              activeHolders:
                description: The number of online nodes that hold the block.
                type: integer
                minimum: 0
              redundancy:
                description: >-
                  The target number of holders, or 0 if the block is no longer in the directory.
                type: integer
                minimum: 0
    BlockTemperature:
      allOf:
      - $ref: '#/components/schemas/OfServer'
      - type: object
        properties:
          type:
            const: block:temperature
          data:
            type: object
            additionalProperties: false
            required: [blockId, temperature]
            properties:
              blockId:
                $ref: '#/components/schemas/BlockId'
              temperature:
                description: >-
                  How heavily the block has been used recently. This is a count of uses that decays
                  with a half-life of one hour.
                type: number
    MetadataUpdate:
      allOf:
      - $ref: '#/components/schemas/OfServer'
      - type: object
        properties:
          type:
            const: metadata:update
          data:
            $ref: '#/components/schemas/MetadataChange'
    Missed:
      allOf:
      - $ref: '#/components/schemas/OfServer'
      - type: object
        properties:
          type:
            const: system:gap
          data:
            type: object
            additionalProperties: false
            required: [types]
            properties:
              types:
                description: The types of events that may have been missed.
                type: array
                items:
                  type: string
