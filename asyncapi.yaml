asyncapi: 3.0.0
info:
  title: Meetpoint events
  version: 0.2.0
  description: |-
    A Meetpoint rendezvous server has three channels: `events` tells what happens, by `messages` the nodes of a cluster use its
    directory of blocks, and by `log` a program appends to a log and reads it.

    # Events

    What happens on the server, as it happens. `GET /v1/events` (see `openapi.yaml`) answers with an event
    stream (`text/event-stream`), or with a WebSocket if the request asks to upgrade. Both have the same events: one JSON
    envelope per event, as the `data` of a stream event or as a text frame.

    `seq` counts events from 1 since the server was started, without gaps. `id` is `seq` with a mark of this start before it. To
    resume, give the last `id` as `after`, or as the header Last-Event-ID. The server keeps the last 16384 events, or 8 MiB of
    them. Missed events are reported as `system:gap`: then read the state again by REST. With `for_s` in the query the stream
    ends after that many seconds.

    With a filter (`types`, `cluster`) `seq` skips the events that were not asked for; those are no gap. `system:` events are
    about the stream itself. They come with any filter, have no cluster, and have the `seq` up to which all events were sent.

    # Messages

    `GET /v1/clusters/{cluster}/messages`, or `/messages` for the cluster `default`, opens a WebSocket on which every text frame is a
    message `{type, data, timestamp, sender}`. Times are milliseconds since 1970.

    **Signing.** A node sends each message signed, as `{payload, timestamp, nodeId, signature}`. The payload is the message's JSON, as
    text. `signature` is Ed25519 by the node's key, in base64url without padding, over the UTF-8 text of `meetpoint/v1/signed`,
    `timestamp`, `nodeId` and `payload`, with a line feed between each two. `nodeId` is the public key in base32 (RFC 4648) in lower
    case without padding, and the message's `sender` is `node:` with that. The time stamp may differ from the server's clock by five
    minutes.

    **Opening.** A node shows who it is by the header `Authorization: Node TEXT`. TEXT is, in base64url without padding, the JSON of such a
    signed object whose payload is `GET`, a space, and path and query of the request. An operator has a token or a ticket.

    **Answers.** Each signed message is answered, in their order, by a message whose `answerTo` is its `signature`: by what it asked
    for, by `system:accepted`, or by `system:problem` with a code of the REST interface. The next message is read after that. A message has
    at most 64 KiB, and beyond 256 at once 100 are read a second; longer ones end the connection with the code 1009.

    **Events** come only if they are asked for, by `types` in the query.

    # Logs

    `GET /v1/clusters/{cluster}/logs/{log}/socket` opens a WebSocket with the admin token, and creates the log if it is new. Every text frame is
    an object with a `type`, of up to 9 MiB. Each frame of the client gets one answer, in their order; it need not wait for that. With `from`
    the server also sends all entries from that number on. With `group` it sends jobs, and the client has to answer the WebSocket's pings
    within a second, or its jobs go to other readers.

    The close codes 1001 and 1012 mean that the client should connect again. An append without an answer may be stored: repeat it with its `id`.
  license:
    name: MIT OR Apache-2.0
defaultContentType: application/json
servers:
  rendezvous:
    host: '{host}:{port}'
    protocol: https
    description: Plain HTTP and TLS are answered on one port; a WebSocket is `ws` or `wss` there.
    variables:
      host:
        description: The server's host name or IP address.
        default: 127.0.0.1
      port:
        description: The port of `--http`.
        default: '8080'
    security:
    - $ref: '#/components/securitySchemes/token'
    - $ref: '#/components/securitySchemes/ticket'
channels:
  events:
    address: /v1/events
    description: The event stream, or the WebSocket.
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
    description: The directory of blocks of a cluster, by WebSocket. `/messages` is that of the cluster `default`.
    parameters:
      cluster:
        description: The cluster's name.
        default: default
    bindings:
      ws:
        method: GET
        query:
          type: object
          properties:
            types:
              description: Events to be told, separated by commas. Without it there are only answers and pings.
              type: string
              examples: ['block:location,metadata:update']
            ticket:
              description: A ticket, where no header can be set.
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
    description: One log of a cluster, by WebSocket.
    parameters:
      cluster:
        description: The cluster's name.
        default: default
      log:
        description: The log's name.
    bindings:
      ws:
        method: GET
        query:
          type: object
          properties:
            from: {description: 'Reads from this number on; 0 is the oldest entry.', type: integer}
            group: {description: Reads as one reader of this group., type: string}
            prefetch: {description: The most jobs that the reader holds at a time., type: integer, default: 1}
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
    summary: The server sends events.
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
    - $ref: '#/channels/events/messages/seedStatus'
    - $ref: '#/channels/events/messages/seedRelay'
    - $ref: '#/channels/events/messages/clusterState'
    - $ref: '#/channels/events/messages/systemPing'
    - $ref: '#/channels/events/messages/systemPong'
    - $ref: '#/channels/events/messages/systemGap'
  hear:
    action: receive
    summary: The client of a WebSocket may send pings and pongs. Anything else ends the connection.
    channel:
      $ref: '#/channels/events'
    messages:
    - $ref: '#/channels/events/messages/clientPing'
    - $ref: '#/channels/events/messages/clientPong'
  report:
    action: receive
    summary: A node says what it has, how much it is used, and what is known of it. Updates count as those of `POST /v1/clusters/{cluster}/blocks` do.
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
    summary: A node that was away asks which blocks it has to report.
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
    summary: A node that keeps a copy of all metadata asks what has changed.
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
    summary: A node without a control connection says that it is there, and what it has done.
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
    summary: A node that has announced itself leaves.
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
    summary: A client asks whether the connection works.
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
    summary: The server tells of nodes and blocks, by the types that the client has asked for.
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
    summary: The client appends entries, and settles its jobs.
    channel:
      $ref: '#/channels/log'
    messages:
    - $ref: '#/channels/log/messages/logAppend'
    - $ref: '#/channels/log/messages/logAck'
    - $ref: '#/channels/log/messages/logFail'
    - $ref: '#/channels/log/messages/logLater'
  tellOfLog:
    action: send
    summary: The server sends entries and answers.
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
      description: The viewer token or the admin token, in the header Authorization.
    ticket:
      type: httpApiKey
      in: query
      name: ticket
      description: For a WebSocket where no header can be set. `POST /v1/events/tickets` makes one; it is valid once, for 30 seconds.
  messages:
    nodeAnnounce:
      name: node:announce
      summary: A node joined and is present.
      payload:
        $ref: '#/components/schemas/NodeAnnounce'
    nodeLeave:
      name: node:leave
      summary: A node is no longer present.
      payload:
        $ref: '#/components/schemas/NodeLeave'
    nodeStatus:
      name: node:status
      summary: A node was introduced, is on probation, or was rejected. At most 100 a second for each cluster, after 256 at once; the rest is left out.
      payload:
        $ref: '#/components/schemas/NodeStatus'
    nodeClass:
      name: node:class
      summary: A node was classified, or its reachability has changed.
      payload:
        $ref: '#/components/schemas/NodeClass'
    pathChange:
      name: path:change
      summary: The path between two nodes changed, as one of them reports. Limited together with `node:status`; `GET /v1/clusters/{cluster}/paths` has all paths.
      payload:
        $ref: '#/components/schemas/PathChange'
    pathEnd:
      name: path:end
      summary: Two nodes closed their last connection and gave up the path. Limited together with `node:status`.
      payload:
        $ref: '#/components/schemas/PathEnd'
    nodeApproval:
      name: node:approval
      summary: A machine has begun to wait for approval, or the operator has approved or denied it.
      payload:
        $ref: '#/components/schemas/NodeApproval'
    nodeRename:
      name: node:rename
      summary: The operator has given a node another name. If it is present, `node:leave` and `node:announce` follow.
      payload:
        $ref: '#/components/schemas/NodeRename'
    seedStatus:
      name: seed:status
      summary: A seed was added or deleted, or its status or settings changed.
      payload:
        $ref: '#/components/schemas/SeedStatus'
    seedRelay:
      name: seed:relay
      summary: The relay of a linked seed has another state. That of a new link is open unless this event follows.
      payload:
        $ref: '#/components/schemas/SeedRelay'
    clusterState:
      name: cluster:state
      summary: The effective network of a cluster.
      payload:
        $ref: '#/components/schemas/ClusterState'
    systemPing:
      name: system:ping
      summary: The stream is alive. Sent at once, then every 15 seconds.
      payload:
        $ref: '#/components/schemas/SystemPing'
    systemPong:
      name: system:pong
      summary: The answer to a ping of the client. On a WebSocket only.
      payload:
        $ref: '#/components/schemas/SystemPong'
    systemGap:
      name: system:gap
      summary: Events were missed.
      payload:
        $ref: '#/components/schemas/SystemGap'
    clientPing:
      name: system:ping
      summary: The server answers with `system:pong`.
      payload:
        $ref: '#/components/schemas/ClientPing'
    clientPong:
      name: system:pong
      summary: The answer to a ping of the server. It is not required.
      payload:
        $ref: '#/components/schemas/ClientPong'
    locate:
      name: block:location
      summary: The sender has a block, or no longer.
      payload:
        $ref: '#/components/schemas/SignedLocate'
    heat:
      name: block:temperature
      summary: A block was used.
      payload:
        $ref: '#/components/schemas/SignedHeat'
    describe:
      name: metadata:update
      summary: What is known of a block. It replaces what was known.
      payload:
        $ref: '#/components/schemas/SignedDescribe'
    compare:
      name: block:sync
      summary: The sender's blocks in a range of hashes. docs/reference/protocol.md describes hashes and sketches.
      payload:
        $ref: '#/components/schemas/SignedCompare'
    follow:
      name: metadata:sync
      summary: What the sender has of the metadata. docs/reference/protocol.md shows how to keep a copy.
      payload:
        $ref: '#/components/schemas/SignedFollow'
    announce:
      name: node:announce
      summary: The sender is there. It counts as present for 90 seconds, and as a holder of its blocks. It has to be registered.
      payload:
        $ref: '#/components/schemas/SignedAnnounce'
    status:
      name: node:status
      summary: The same as `node:announce`.
      payload:
        $ref: '#/components/schemas/SignedAnnounce'
    leave:
      name: node:leave
      summary: The sender leaves, and is no longer named as a holder of its blocks.
      payload:
        $ref: '#/components/schemas/SignedLeave'
    ping:
      name: system:ping
      summary: The server answers with `system:pong`. It may come without a signature, as `{"type":"system:ping"}`.
      payload:
        $ref: '#/components/schemas/SignedPing'
    accepted:
      name: system:accepted
      summary: The updates are stored, except those that are rejected.
      payload:
        $ref: '#/components/schemas/Accepted'
    differences:
      name: block:sync
      summary: What the sender has to report.
      payload:
        $ref: '#/components/schemas/Differences'
    changes:
      name: metadata:sync
      summary: What has changed of the metadata.
      payload:
        $ref: '#/components/schemas/Changes'
    announced:
      name: node:announce
      summary: The sender is present.
      payload:
        $ref: '#/components/schemas/Announced'
    pong:
      name: system:pong
      summary: The connection works.
      payload:
        $ref: '#/components/schemas/Pong'
    problem:
      name: system:problem
      summary: The message does not count.
      payload:
        $ref: '#/components/schemas/Problem'
    serverPing:
      name: system:ping
      summary: The connection works. Sent at once, then every 15 seconds.
      payload:
        $ref: '#/components/schemas/ServerPing'
    blockLocation:
      name: block:location
      summary: >-
        Fewer present nodes have a block than should, or enough have it again. First those of now are told; while more than 500 are rare, the
        others follow as the first ones are well.
      payload:
        $ref: '#/components/schemas/BlockLocation'
    blockTemperature:
      name: block:temperature
      summary: A block is used much. Told when its temperature passes 8, 16, 32 and so on. While thousands are used each second, some are left out.
      payload:
        $ref: '#/components/schemas/BlockTemperature'
    metadataUpdate:
      name: metadata:update
      summary: The metadata of a block was changed. Told at most once a second for each block, as it is then.
      payload:
        $ref: '#/components/schemas/MetadataUpdate'
    missed:
      name: system:gap
      summary: More happened than the client has read. Read the state again by REST.
      payload:
        $ref: '#/components/schemas/Missed'
    logAppend:
      name: append
      summary: Appends an entry, as `POST .../entries` does. Its payload is either `text` or `base64`.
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
      summary: The job is done.
      payload:
        type: object
        required: [type, number]
        properties:
          type: {const: ack}
          number: {type: integer, minimum: 0}
    logFail:
      name: fail
      summary: The job has failed. It comes again after a delay, or becomes a dead letter.
      payload:
        type: object
        required: [type, number, reason]
        properties:
          type: {const: fail}
          number: {type: integer, minimum: 0}
          reason: {type: string}
    logLater:
      name: later
      summary: The job is to come again after a delay, without a failure.
      payload:
        type: object
        required: [type, number, delay_ms]
        properties:
          type: {const: later}
          number: {type: integer, minimum: 0}
          delay_ms: {type: integer, minimum: 0}
    logEntry:
      name: entry
      summary: An entry, with `text` if it is UTF-8 and `base64` otherwise. A job also has the `failures` of its group so far.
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
      summary: Retention has removed these entries before they were read.
      payload:
        type: object
        required: [type, first, last]
        properties:
          type: {const: missed}
          first: {type: integer, minimum: 0}
          last: {type: integer, minimum: 0}
    logAppended:
      name: appended
      summary: A majority of the servers has the entry on disk.
      payload:
        type: object
        required: [type, number, repeated]
        properties:
          type: {const: appended}
          number: {type: integer, minimum: 0}
          repeated: {type: boolean}
    logSettled:
      name: settled
      summary: The answer to `ack`, `fail` and `later`.
      payload:
        type: object
        required: [type, number]
        properties:
          type: {const: settled}
          number: {type: integer, minimum: 0}
    logRefused:
      name: refused
      summary: The answer to a frame that has changed nothing.
      payload:
        type: object
        required: [type, problem]
        properties:
          type: {const: refused}
          problem: {description: Problem details as in the REST interface, type: object, required: [code, detail]}
    logEnded:
      name: ended
      summary: The last frame, if the log or the group cannot be read on.
      payload:
        type: object
        required: [type, problem]
        properties:
          type: {const: ended}
          problem: {description: Problem details as in the REST interface, type: object, required: [code, detail]}
  schemas:
    Envelope:
      type: object
      required: [id, seq, type, data, timestamp, sender, cluster]
      properties:
        id:
          description: A mark of this start of the server, in hexadecimal, a hyphen, and `seq`.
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
          description: Milliseconds since 1970, by the server's clock.
          type: integer
          minimum: 0
        sender:
          description: What caused the event. `server`, or `node:` and a node's id.
          type: string
          minLength: 6
          maxLength: 57
        cluster:
          description: The event's cluster; null for `system:` events.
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
      description: A node's Ed25519 public key in base32.
      type: string
      minLength: 52
      maxLength: 52
    Reason:
      description: A reason code, if there is one. Its meaning never changes.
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
              name:
                type: string
                minLength: 1
                maxLength: 63
              session:
                description: The id of this presence of the node.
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
              graceful:
                description: The node said goodbye.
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
              status:
                description: >-
                  `introduced`: it asked for the peer, and both got an introduction. `on_probation`: the cluster or the node's
                  address changed, and the node has a minute to fit. `rejected`: it did not fit, and was disconnected.
                enum: [introduced, on_probation, rejected]
              peer:
                description: The other node, if the event is about two.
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
              class:
                enum: [Loopback, Private, Unreachable, PublicUndefined, PublicReachable, PublicOpen]
              evidence:
                description: What the class is based on.
                enum: [declared, observed, proven]
              observed:
                description: The observed address, as IP:PORT.
                type: [string, 'null']
              relayed:
                description: The node can only be reached by a relay.
                type: boolean
              reachability:
                description: How peers outside the node's private network reach it.
                enum: [private_only, hole_punching, relay_only, public]
              public_address:
                description: The node's public address, as IP:PORT, if one is known.
                type: [string, 'null']
              rule:
                description: The row of docs/reference/rules.md that decided.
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
                description: Both nodes, the lower id first.
                type: array
                items:
                  $ref: '#/components/schemas/NodeId'
                minItems: 2
                maxItems: 2
              path:
                description: '`direct`; `relay`: relayed; `none`: the introduction led to no path.'
                enum: [direct, relay, none]
              rtt_ms:
                description: The round trip on this path, in milliseconds.
                type: [number, 'null']
              elapsed_ms:
                description: Milliseconds from the introduction to the first verified packet of a direct path.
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
                description: Both nodes, the lower id first.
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
              name:
                type: string
                minLength: 1
                maxLength: 63
              former:
                type: string
                minLength: 1
                maxLength: 63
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
                description: 'The result of its last verification; `deleted`: it was removed from the cluster.'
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
                description: Only an open relay gets new pairs and clients.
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
                description: The cluster's type, which never changes.
                enum: [PRIVATE, PUBLIC, DYNAMIC]
              effective:
                description: The effective network now.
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
                description: The `seq` of the first missed event. 0 stands for all events before the server was started.
                type: integer
                minimum: 0
              to:
                description: The `seq` of the last missed event.
                type: integer
                minimum: 0
              reason:
                description: '`expired`: they are no longer kept. `restarted`: the server was started since.'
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
          description: When it was made, in milliseconds since 1970.
          type: integer
          minimum: 0
        sender:
          description: '`server`, or `node:` and a node''s id.'
          type: string
          minLength: 6
          maxLength: 57
        cluster:
          description: For which cluster a node's message is. Without it, whoever has seen the message could send it to another cluster of the node.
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
            description: The `signature` of the message that it answers; null if that has none.
            type: [string, 'null']
            maxLength: 128
    Signed:
      type: object
      additionalProperties: false
      required: [payload, timestamp, nodeId, signature]
      properties:
        payload:
          description: The message in JSON, as text. `contentSchema` describes it.
          type: string
          contentMediaType: application/json
        timestamp:
          description: When it was signed, in milliseconds since 1970.
          type: integer
          minimum: 0
        nodeId:
          $ref: '#/components/schemas/NodeId'
        signature:
          description: See the description of this document.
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
        Chosen by the node at random: visible ASCII characters. Updates with the same one count once, so they can be signed and sent again.
        Without it the signature has this part.
      type: string
      minLength: 1
      maxLength: 64
    BlockId:
      description: The block's id, which the application has chosen. At most 256 bytes of UTF-8 without control characters.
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
                  description: Updates of different blocks. One that is wrong is rejected by its place, and the others count.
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
          description: The node has the block.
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
                  description: Updates of different blocks. One that is wrong is rejected by its place, and the others count.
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
          description: How often it was used. More than 0.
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
                  description: Updates of different blocks. One that is wrong is rejected by its place, and the others count.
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
      description: What is not known is left out, or null.
      type: object
      additionalProperties: false
      properties:
        size:
          description: Its length in bytes.
          type: [integer, 'null']
          minimum: 0
        checksum:
          description: '`sha256:` and the hash of its content, in hexadecimal.'
          type: [string, 'null']
          minLength: 71
          maxLength: 71
        created:
          description: When it was made.
          type: [integer, 'null']
          minimum: 0
        expires:
          description: When the directory forgets it.
          type: [integer, 'null']
          minimum: 0
        owner:
          description: Whose it is, in the application's words.
          type: [string, 'null']
          maxLength: 256
        redundancy:
          description: How many nodes should have it. Else three.
          type: [integer, 'null']
          minimum: 0
        fields:
          description: The application's own, at most 8 KiB as JSON.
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
                description: The sketch of the node's blocks with these hashes, in base64url without padding.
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
                description: '`next` of the last answer. Leave it out if you have nothing yet.'
                type: string
                minLength: 16
                maxLength: 16
              ranges:
                description: To compare ranges, after an answer with `stale`. None is within another one.
                type: array
                maxItems: 1000
                items:
                  type: object
                  additionalProperties: false
                  required: [range, digest]
                  properties:
                    range:
                      description: What the hashes begin with. All begin with nothing.
                      type: string
                      maxLength: 16
                    digest:
                      description: >-
                        The first 16 hexadecimal digits of the SHA-256 of the versions of the blocks in it, as one text, in the order of the hashes.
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
                description: Where it is reached, as `host:port`.
                type: array
                maxItems: 8
                items:
                  type: string
              region:
                description: Where it is, in the operator's words.
                type: [string, 'null']
              version:
                description: Its software version.
                type: [string, 'null']
              capabilities:
                description: What it can do.
                type: array
                maxItems: 16
                items:
                  type: string
              metrics:
                oneOf:
                - type: 'null'
                - $ref: '#/components/schemas/NodeMetrics'
    NodeMetrics:
      description: What the node has done since its start.
      type: object
      properties:
        uptimeMs:
          type: integer
          minimum: 0
        peers:
          description: Nodes to which it is connected.
          type: integer
          minimum: 0
        bytesIn:
          description: Bytes of blocks that it has received.
          type: integer
          minimum: 0
        bytesOut:
          description: Bytes of blocks that it has sent.
          type: integer
          minimum: 0
        operationsDone:
          description: Storage operations that it has done.
          type: integer
          minimum: 0
        operationsFailed:
          description: Storage operations that have failed.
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
                description: The updates were known already, and nothing has changed.
                type: boolean
              accepted:
                description: How many updates count.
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
                      description: The update's place in the message, from 0.
                      type: integer
                      minimum: 0
                    reason:
                      description: What is wrong with it.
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
                description: Metadata that is new, has changed or is forgotten. 1,000 at most.
                type: array
                items:
                  type: object
                  additionalProperties: false
                  required: [hash, version, blockId, metadata]
                  properties:
                    hash:
                      $ref: '#/components/schemas/BlockHash'
                    version:
                      description: Changes with the metadata.
                      type: string
                    blockId:
                      description: Null if the block is forgotten.
                      type: [string, 'null']
                    metadata:
                      oneOf:
                      - type: 'null'
                      - $ref: '#/components/schemas/Metadata'
              next:
                description: Give it as `after` the next time.
                type: string
              more:
                description: There are more changes now.
                type: boolean
              stale:
                description: The changes after `after` are not known any more. Compare ranges, beginning with that of all hashes.
                type: boolean
              whole:
                description: Ranges that differ, of which `items` has all blocks. What else you have there is forgotten.
                type: array
                items:
                  type: string
              split:
                description: Ranges that differ and have more blocks. Ask for the 16 ranges that each consists of.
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
                description: The node counts as present until then. Announce it again before.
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
                description: How many blocks the directory knows of the node in the range. If none, the node has to report all.
                type: integer
                minimum: 0
              tooMany:
                description: There are more differences than the sketch has room for, about so many. The two lists are empty then.
                type: [integer, 'null']
                minimum: 0
              announce:
                description: The hashes of blocks that the directory does not know of the node.
                type: array
                items:
                  $ref: '#/components/schemas/BlockHash'
              withdraw:
                description: The ids of blocks that the node no longer has.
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
            description: Problem details, as REST has them (RFC 9457).
            type: object
            required: [type, title, status, detail, code, hint]
            properties:
              type:
                description: The page that explains the code, on this server.
                type: string
              title:
                type: string
              status:
                type: integer
              detail:
                description: Details of this case.
                type: string
              code:
                description: The stable code, for programs.
                type: string
              hint:
                description: What to do about it.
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
                description: How many present nodes have it.
                type: integer
                minimum: 0
              redundancy:
                description: How many should have it; 0 if the directory no longer has it.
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
                description: 'How often it was used lately: each use counts half after an hour.'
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
                description: Events of these types may be missing.
                type: array
                items:
                  type: string
