openapi: 3.1.0
info:
  title: Meetpoint rendezvous
  description: |
    ## Start here

    1. **[Authorize](#authorize)** with the contents of the `admin-token` file in the server's data directory. With Docker, print it using:

       `docker cp meetpoint:/data/meetpoint-data/admin-token - | tar -xOf -`

    2. **[List the nodes](#/nodes/list_nodes)** of the cluster `default`. Without a public seed, their `reachability` is `private_only`.

    3. **[Register a seed](#/seeds/put_seed)** with this server's public address as `host`. With `"relay": true`, the server also relays between nodes that have no direct path.

    4. **[List the nodes again](#/nodes/list_nodes)**. They have upgraded, and each one has a `public_address`.

    5. **[Explain a path](#/nodes/explain_path)** to see why two nodes can or cannot connect directly.

    The [dashboard](../) shows the same information in real time.

    Errors are problem details (RFC 9457) with a stable `code` and a `hint`. To get the next page of a list, set `after` to the `next` value of the response. Timestamps are in milliseconds since the Unix epoch. Requests are rate limited, as reported by the `RateLimit-Policy` and `RateLimit` headers. A response with status 429 includes `Retry-After`.
  license:
    name: MIT OR Apache-2.0
    identifier: MIT OR Apache-2.0
  version: 0.2.0
paths:
  /blocks/{block}:
    get:
      tags:
      - blocks
      summary: Get a block and the online nodes that hold it
      description: |-
        Holders are sorted nearest first.

        Instead of using an API token, a node can authenticate with the header
        `Authorization: Node TEXT`. `TEXT` is a `SignedBody` JSON object, encoded as unpadded base64url.
        Its payload is the method and path of the request, such as `GET /v1/clusters/default/blocks/b1`.

        To avoid signing every request, a node can sign `GET /v1/clusters/{cluster}/blocks/*` once. That
        signature is valid for all blocks for five minutes.
      operationId: get_block_in_default
      parameters:
      - name: block
        in: path
        description: The block ID, up to 256 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      responses:
        '200':
          description: The block
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/BlockView'
              example:
                blockId: films/1
                holders:
                - addresses: []
                  connected: true
                  name: alice
                  nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  region: eu-west
                  since: 1795321568536
                metadata:
                  checksum: sha256:530843711c5b8bee49c6c27d12160ec73b5f1402595e432724a75f135c9f73ee
                  created: 1795321568536
                  expires: null
                  fields:
                    codec: av1
                  owner: studio
                  redundancy: 2
                  size: 300000
                temperature: 2.5
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_block-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /blocks/{block}/location:
    post:
      tags:
      - blocks
      summary: Report whether a node holds a block
      operationId: locate_block_in_default
      parameters:
      - name: block
        in: path
        description: The block ID, up to 256 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      requestBody:
        description: 'A message signed by the node, with a payload such as `{"type": "LOCATION", "blockId": "films/1", "data": {"held": true}, "cluster": "default"}`. With the admin token, no signature is needed: send `nodeId` and `data` directly.'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessage'
            example:
              data:
                held: true
              nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        required: true
      responses:
        '204':
          description: The update was stored
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-bad_signature-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/clock_skew-or-invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - {}
      - admin: []
      - scoped:
        - admin
  /blocks/{block}/metadata:
    get:
      tags:
      - blocks
      summary: Get the metadata of a block
      description: Fields that no node has reported are `null`.
      operationId: get_block_metadata_in_default
      parameters:
      - name: block
        in: path
        description: The block ID, up to 256 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      responses:
        '200':
          description: The block's metadata
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MetadataView'
              example:
                checksum: sha256:530843711c5b8bee49c6c27d12160ec73b5f1402595e432724a75f135c9f73ee
                created: 1795321568536
                expires: null
                fields:
                  codec: av1
                owner: studio
                redundancy: 2
                size: 300000
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_block-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /blocks/{block}/temperature:
    post:
      tags:
      - blocks
      summary: Report that a block was used
      description: Each reported use raises the block's temperature.
      operationId: heat_block_in_default
      parameters:
      - name: block
        in: path
        description: The block ID, up to 256 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      requestBody:
        description: 'A message signed by the node, with a payload such as `{"type": "TEMPERATURE", "blockId": "films/1", "data": {"amount": 1}, "cluster": "default"}`. With the admin token, no signature is needed: send `nodeId` and `data` directly.'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessage'
            example:
              data:
                amount: 1
              nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        required: true
      responses:
        '204':
          description: The update was stored
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-bad_signature-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/clock_skew-or-invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - {}
      - admin: []
      - scoped:
        - admin
  /healthz:
    get:
      tags:
      - health
      summary: Check whether the server is alive
      description: This liveness probe succeeds as long as the process is able to respond.
      operationId: healthz
      responses:
        '200':
          description: The process is alive
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Health'
              example:
                status: ok
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
  /messages:
    get:
      tags:
      - blocks
      summary: Open a WebSocket to the block directory
      description: |-
        Nodes use this connection to report their blocks and to subscribe to node and block events. The
        messages are documented in `/asyncapi.yaml`.

        A node can authenticate by signing the request, as described for
        `GET /v1/clusters/{cluster}/blocks/{block}`.
      operationId: open_messages_in_default
      parameters:
      - name: types
        in: query
        description: |-
          A comma-separated list of event types to subscribe to. If omitted, the server sends only
          responses and pings.
        required: false
        schema:
          type: string
        example: block:location,metadata:update
      - name: ticket
        in: query
        description: A single-use ticket from `POST /v1/events/tickets`, for clients that cannot set headers.
        required: false
        schema:
          type: string
      responses:
        '101':
          description: The connection was upgraded to a WebSocket
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '426':
          $ref: '#/components/responses/upgrade_required'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /metrics:
    get:
      tags:
      - status
      summary: Get Prometheus metrics
      description: |-
        The metrics cover joins, sessions, introductions and their outcomes, STUN, TURN, the registry,
        HTTP and the server process. They are returned in the Prometheus text format, or in the
        OpenMetrics format if the `Accept` header prefers it.

        Requests from the local machine do not require a token. Other clients can send the token either
        as a bearer token or as the password in HTTP Basic authentication, with any user name.
      operationId: metrics
      responses:
        '200':
          description: The current metrics
          content:
            text/plain:
              schema:
                type: string
              example: |
                # HELP meetpoint_sessions Connected nodes by network class.
                # TYPE meetpoint_sessions gauge
                meetpoint_sessions{class="PublicOpen"} 3
            application/openmetrics-text:
              schema:
                type: string
              example: |
                # HELP meetpoint_sessions Connected nodes by network class.
                # TYPE meetpoint_sessions gauge
                meetpoint_sessions{class="PublicOpen"} 3
                # EOF
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          description: Service Unavailable
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                not_ready:
                  $ref: '#/components/examples/not_ready'
                overloaded:
                  $ref: '#/components/examples/overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - {}
      - viewer: []
      - admin: []
      - scoped:
        - read
  /node/info:
    get:
      tags:
      - blocks
      summary: Get information about this server
      description: |-
        If the server is embedded in a node, the response contains that node's ID and name.

        A node in the `default` cluster can authenticate by signing the request, as described for
        `GET /v1/clusters/{cluster}/blocks/{block}`.
      operationId: get_node_info
      responses:
        '200':
          description: The server information
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NodeInfo'
              example:
                capabilities:
                - blocks
                - registry
                - relay
                - stun
                name: null
                nodeId: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                ports:
                  http: 8080
                  stun:
                    tcp: 3478
                    tls: 5349
                    udp: 3478
                    udp_alt: 3479
                uptimeMs: 1189622
                version: 0.1.0
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /node/peers:
    get:
      tags:
      - blocks
      summary: List the online and offline nodes of a cluster
      description: |-
        If this server is not the cluster's home server, it lists only the nodes that are connected to
        it.

        A node can authenticate by signing the request, as described for
        `GET /v1/clusters/{cluster}/blocks/{block}`.
      operationId: list_peers_in_default
      parameters:
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of nodes
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PeerPage'
              example:
                items:
                - addresses:
                  - 203.0.113.7:9000
                  blocks: 1200
                  capabilities:
                  - storage
                  connected: false
                  lastSeen: 1795321568536
                  metrics:
                    bytesIn: 734003200
                    bytesOut: 2147483648
                    operationsDone: 5120
                    operationsFailed: 3
                    peers: 4
                    uptimeMs: 86400000
                  name: store-1
                  nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  region: eu-west
                  status: present
                  version: '2.1'
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /node/status:
    get:
      tags:
      - blocks
      summary: Get the server status and the number of online nodes
      description: |-
        A node in the `default` cluster can authenticate by signing the request, as described for
        `GET /v1/clusters/{cluster}/blocks/{block}`.
      operationId: get_node_status
      responses:
        '200':
          description: The server status
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NodeStatus'
              example:
                activeNodes: 5
                nodeId: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                now: 1795321568536
                status: running
                uptimeMs: 1189622
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /peers/announce:
    post:
      tags:
      - blocks
      summary: Announce that a node is online
      description: |-
        This operation is for nodes that have no control connection. The node is considered online for
        the next 90 seconds, and is listed as a holder of its blocks during that time.

        An unregistered node can join the cluster by including a `join` object in `data`. The object
        contains the requested node name and a voucher, which is defined by the protocol specification
        in the Meetpoint manual. No voucher is required if the request uses the admin token.
      operationId: announce_peer_in_default
      requestBody:
        description: 'A message signed by the node, with the payload `{"type": "node:announce", "data": {...}}`. With the admin token, no signature is needed: send `nodeId` and `data` directly. All fields of `data` are optional: `addresses` (up to 8, in `host:port` format), `region`, `version`, `capabilities` (up to 16 names), `metrics` (in the same format as in the peer list) and `join`.'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessage'
            example:
              data:
                addresses:
                - 203.0.113.7:9000
                join:
                  name: store-1
                region: eu-west
              nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        required: true
      responses:
        '200':
          description: The node is marked as online
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AnnouncedView'
              example:
                until: 1795321658536
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-bad_signature-or-bad_token-or-forbidden-or-locked_out-or-node_removed'
        '404':
          $ref: '#/components/responses/unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/cluster_full-or-foreign_cluster-or-name_taken'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/clock_skew-or-invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - {}
      - admin: []
      - scoped:
        - admin
  /peers/disconnect:
    post:
      tags:
      - blocks
      summary: Mark an announced node as offline
      description: |-
        The node immediately stops being listed as a holder of its blocks. If the node has a control
        connection, that connection stays open.
      operationId: disconnect_peer_in_default
      requestBody:
        description: 'A message signed by the node, with the payload `{"type": "node:leave"}`. With the admin token, no signature is needed: send `nodeId` directly.'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessage'
            example:
              nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        required: true
      responses:
        '204':
          description: The node's announcement was withdrawn
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-bad_signature-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/clock_skew-or-invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - {}
      - admin: []
      - scoped:
        - admin
  /readyz:
    get:
      tags:
      - health
      summary: Check whether the server is ready
      description: |-
        This readiness probe checks that the server can commit a write to disk, query its broker,
        respond to a STUN Binding request and relay a datagram, and that there is enough free disk
        space. A replicated server must also have caught up with the leader.
      operationId: readyz
      responses:
        '200':
          description: The server is ready
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Ready'
              example:
                checks:
                - ms: 3
                  name: registry
                  ok: true
                - ms: 1
                  name: relay
                  ok: true
                status: ok
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          description: The server is not ready. `detail` gives the reason, and `checks` shows which checks failed
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                not_ready:
                  $ref: '#/components/examples/not_ready'
                overloaded:
                  $ref: '#/components/examples/overloaded'
  /sync/metadata:
    post:
      tags:
      - blocks
      summary: List changes to block metadata
      description: |-
        Use this operation to keep a local copy of the metadata up to date. A node can authenticate by
        signing the request, as described for `POST /v1/clusters/{cluster}/sync/request`.
      operationId: sync_metadata_in_default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MetadataSyncBody'
            example:
              after: 000000000000002a
        required: true
      responses:
        '200':
          description: A page of changes, limited to 1,000 blocks and about 1 MiB
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MetadataSyncView'
              example:
                items:
                - blockId: films/1
                  hash: 3f1c9a0b5d7e2468
                  metadata:
                    checksum: sha256:530843711c5b8bee49c6c27d12160ec73b5f1402595e432724a75f135c9f73ee
                    created: 1795321568536
                    expires: null
                    fields:
                      codec: av1
                    owner: studio
                    redundancy: 2
                    size: 300000
                  version: 000000000000002b
                more: false
                next: 000000000000002b
                split: []
                stale: false
                whole: []
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /sync/request:
    post:
      tags:
      - blocks
      summary: Compare a node's blocks with the block directory
      description: |-
        A node that has been offline uses this operation so that it only has to report what changed.

        The node authenticates with an `Authorization: Node TEXT` header, as described for
        `GET /v1/clusters/{cluster}/blocks/{block}`. Here the signed payload is
        `POST /v1/clusters/... HASH`, where `HASH` is the hex-encoded SHA-256 hash of the request body.
      operationId: sync_blocks_in_default
      requestBody:
        description: The start and end of a hash range, followed by a compact summary (sketch) of the node's blocks in that range. The protocol specification in the Meetpoint manual defines the encoding. The maximum size is 256 KiB.
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
            example: (binary data)
        required: true
      responses:
        '200':
          description: The differences, or their estimated number if there are too many
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SyncView'
              example:
                announce:
                - 3f1c9a0b5d7e2468
                known: 1000000
                tooMany: null
                withdraw:
                - films/1
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-bad_signature-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '413':
          $ref: '#/components/responses/body_too_large'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
  /sync/temperature:
    post:
      tags:
      - blocks
      summary: List changes to block temperatures
      description: |-
        Use this operation to keep a local copy of the temperatures up to date. A node can authenticate
        by signing the request, as described for `POST /v1/clusters/{cluster}/sync/request`.
      operationId: sync_temperatures_in_default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TemperatureSyncBody'
            example:
              since: 1795321568536
        required: true
      responses:
        '200':
          description: A page of up to 1,000 recently used blocks
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TemperatureSyncView'
              example:
                halfLifeMs: 3600000
                items:
                - at: 1795321568536
                  blockId: films/1
                  temperature: 2.5
                more: false
                next: 01c8b3d000000000000000000000000000000000
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/api-tokens:
    get:
      tags:
      - api-tokens
      summary: List the admin and viewer tokens
      description: Token values are not included in the response.
      operationId: list_api_tokens
      responses:
        '200':
          description: Information about both tokens
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ApiTokenList'
              example:
                caller: admin
                items:
                - before_until_unix_ms: null
                  role: admin
                  source: data
                - before_until_unix_ms: null
                  role: viewer
                  source: data
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/api-tokens/{role}:
    post:
      tags:
      - api-tokens
      summary: Rotate the admin or viewer token
      description: |-
        The current token remains valid for `overlap_s` seconds, which gives you time to update your
        clients. A token left over from an earlier rotation is revoked immediately. When a token
        expires, any streams that were opened with it are closed.
      operationId: replace_api_token
      parameters:
      - name: role
        in: path
        description: 'The token''s role: `admin` or `viewer`'
        required: true
        schema:
          type: string
        example: viewer
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TokenReplacement'
            example:
              overlap_s: 600
        required: true
      responses:
        '201':
          description: The new token
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreatedApiToken'
              example:
                before_until_unix_ms: 1795322168536
                role: viewer
                value: mpv1njmuuwfbf3i5q2cn5xjw52xbjklbouwm
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                given_token:
                  $ref: '#/components/examples/given_token'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/api-tokens/{role}/before:
    delete:
      tags:
      - api-tokens
      summary: Revoke the previous admin or viewer token
      description: After a rotation, this revokes the old token without waiting for the overlap period to elapse.
      operationId: drop_replaced_api_token
      parameters:
      - name: role
        in: path
        description: 'The token''s role: `admin` or `viewer`'
        required: true
        schema:
          type: string
        example: viewer
      responses:
        '204':
          description: The previous token was revoked; only the current token is accepted
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                no_token_before:
                  $ref: '#/components/examples/no_token_before'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/audit:
    get:
      tags:
      - audit
      summary: List audit log entries
      description: |-
        Each entry records who performed an action, when, and from which address. The entries form a
        hash chain, which you can verify with `meetpoint audit verify`.
      operationId: list_audit_entries
      parameters:
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: |-
          The `next` cursor from the previous page, or the sequence number of the entry to start
          after. Omit it to get the first page. If you use the form `SEQ:HASH`, the request fails when
          that entry has since been replaced by restoring a backup.
        required: false
        schema:
          type: string
          pattern: ^[0-9]{1,19}(:[0-9a-f]{64})?$
      - name: action
        in: query
        required: false
        schema:
          type: string
          enum:
          - server.start
          - server.stop
          - server.reload
          - server.drain
          - notification.test
          - server.remove
          - server.restart
          - join.refuse
          - node.register
          - node.approve
          - node.deny
          - node.rename
          - node.remove
          - node.replace
          - node.forget
          - node.restore
          - node.set_attributes
          - issuer.put
          - issuer.remove
          - rules.put
          - rules.remove
          - user.lock
          - user.unlock
          - room.remove
          - room.close
          - node_session.end
          - cluster.add
          - cluster.change
          - cluster.remove
          - seed.put
          - seed.approve
          - seed.drain
          - seed.undrain
          - seed.delete
          - seed.register
          - join_token.create
          - join_token.revoke
          - cluster_secret.add
          - cluster_secret.drop
          - api_token.create
          - api_token.revoke
          - api_token.replace
          - api_token.drop
          - relay_credentials.create
          - relay_credentials.revoke
          - relay_credentials.restore
          - relay_quota.set
          - relay_user.put
          - relay_user.remove
          - relay_secret.add
          - relay_secret.drop
          - relay_session.end
          - audit.shorten
          - lease.break
          - decision.forget
          - decision.overwrite
          - member.remove
          - quorum.set
          - log.configure
          - log.delete
          - log.trim
          - log.delete_group
          - log.retry
          - log.dismiss
          - mailbox.delete
          - block.update
          - publisher.put
          - publisher.remove
          - publication.release
          - backup.make
          - backup.restore
      - name: since_unix_ms
        in: query
        description: Return only entries recorded at or after this time, in milliseconds since the Unix epoch.
        required: false
        schema:
          type: integer
          format: int64
      - name: until_unix_ms
        in: query
        description: Return only entries recorded before this time, in milliseconds since the Unix epoch.
        required: false
        schema:
          type: integer
          format: int64
      responses:
        '200':
          description: A page of audit log entries, oldest first
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AuditPage'
              example:
                items:
                - action: join_token.create
                  actor: admin
                  at_unix_ms: 1795321568536
                  detail:
                    label: laptops
                    scope: node
                  hash: 530843711c5b8bee49c6c27d12160ec73b5f1402595e432724a75f135c9f73ee
                  seq: 7
                  source: 20.0.0.7
                  target: default/q3syxllr4vydoq5c
                last: 12
                next: '7'
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/backup:
    post:
      tags:
      - backup
      summary: Create a backup
      description: |-
        The backup is a SQLite file that contains snapshots of the registry and the logs, along with the
        keys and tokens from the data directory. Store it securely: anyone who obtains it can
        impersonate this server and its clusters.

        The server keeps serving requests during the backup. Only one backup can run at a time. The
        `Repr-Digest` header contains the SHA-256 digest of the file.
      operationId: make_backup
      responses:
        '200':
          description: The backup file
          headers:
            repr-digest:
              schema:
                type: string
              description: The SHA-256 digest of the file, as `sha-256=:BASE64:` (RFC 9530)
          content:
            application/vnd.sqlite3:
              schema:
                type: string
                format: binary
              example: (binary data)
            application/octet-stream:
              schema:
                type: string
                format: binary
              example: (binary data)
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                backup_runs:
                  $ref: '#/components/examples/backup_runs'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/clusters:
    get:
      tags:
      - clusters
      summary: List clusters
      operationId: list_clusters
      responses:
        '200':
          description: The clusters served by this server
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterList'
              example:
                items:
                - admit_relayed: false
                  allowed_origins:
                  - https://app.example.org
                  configured_origins: []
                  created_unix_ms: 1794934148047
                  effective: PUBLIC
                  foreign: false
                  max_nodes: 100000
                  name: default
                  nodes: 3
                  nodes_present: 2
                  open_join: false
                  public_key: keodbihzlxm6haz2nramsw3u2rfffjmvdhwq7efpffxdpkabfj4a
                  type: DYNAMIC
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    post:
      tags:
      - clusters
      summary: Add a cluster
      description: |-
        The server starts serving the cluster immediately and remembers it across restarts. By default,
        this server becomes the cluster's home server. To add a cluster with a different home server (a
        foreign cluster), set `public_key`. Adding a cluster that already exists has no effect.
      operationId: add_cluster
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewCluster'
            example:
              name: fleet
              type: DYNAMIC
        required: true
      responses:
        '200':
          description: The cluster already exists
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterView'
              example:
                admit_relayed: false
                allowed_origins:
                - https://app.example.org
                configured_origins: []
                created_unix_ms: 1794934148047
                effective: PUBLIC
                foreign: false
                max_nodes: 100000
                name: default
                nodes: 3
                nodes_present: 2
                open_join: false
                public_key: keodbihzlxm6haz2nramsw3u2rfffjmvdhwq7efpffxdpkabfj4a
                type: DYNAMIC
        '201':
          description: The cluster was added
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterView'
              example:
                admit_relayed: false
                allowed_origins:
                - https://app.example.org
                configured_origins: []
                created_unix_ms: 1794934148047
                effective: PUBLIC
                foreign: false
                max_nodes: 100000
                name: default
                nodes: 3
                nodes_present: 2
                open_join: false
                public_key: keodbihzlxm6haz2nramsw3u2rfffjmvdhwq7efpffxdpkabfj4a
                type: DYNAMIC
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                cluster_full:
                  $ref: '#/components/examples/cluster_full'
                foreign_cluster_known:
                  $ref: '#/components/examples/foreign_cluster_known'
                known_cluster:
                  $ref: '#/components/examples/known_cluster'
                own_cluster:
                  $ref: '#/components/examples/own_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          description: Unprocessable Entity
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                bad_seed_in_public_cluster:
                  $ref: '#/components/examples/bad_seed_in_public_cluster'
                invalid:
                  $ref: '#/components/examples/invalid'
                no_seed_in_public_cluster:
                  $ref: '#/components/examples/no_seed_in_public_cluster'
                public_seed_in_private_cluster:
                  $ref: '#/components/examples/public_seed_in_private_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}:
    get:
      tags:
      - clusters
      summary: Get a cluster
      operationId: get_cluster
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The cluster
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterView'
              example:
                admit_relayed: false
                allowed_origins:
                - https://app.example.org
                configured_origins: []
                created_unix_ms: 1794934148047
                effective: PUBLIC
                foreign: false
                max_nodes: 100000
                name: default
                nodes: 3
                nodes_present: 2
                open_join: false
                public_key: keodbihzlxm6haz2nramsw3u2rfffjmvdhwq7efpffxdpkabfj4a
                type: DYNAMIC
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    delete:
      tags:
      - clusters
      summary: Remove a cluster
      description: |-
        If this server is the cluster's home server, the cluster must not have any registered nodes. Its
        tokens and secrets are deleted along with it.

        Removing a foreign cluster disconnects its members from this server. If the foreign cluster is
        configured with a command-line flag, it is added again the next time the server starts.
      operationId: remove_cluster
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      responses:
        '204':
          description: The cluster was removed
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                cluster_in_use:
                  $ref: '#/components/examples/cluster_in_use'
                own_cluster:
                  $ref: '#/components/examples/own_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
    patch:
      tags:
      - clusters
      summary: Update a cluster
      description: Omitted fields are left unchanged.
      operationId: change_cluster
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ClusterChange'
            example:
              admit_relayed: true
              allowed_origins:
              - https://app.example.org
              max_nodes: 1000
        required: true
      responses:
        '200':
          description: The updated cluster
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterView'
              example:
                admit_relayed: false
                allowed_origins:
                - https://app.example.org
                configured_origins: []
                created_unix_ms: 1794934148047
                effective: PUBLIC
                foreign: false
                max_nodes: 100000
                name: default
                nodes: 3
                nodes_present: 2
                open_join: false
                public_key: keodbihzlxm6haz2nramsw3u2rfffjmvdhwq7efpffxdpkabfj4a
                type: DYNAMIC
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster-or-older_servers'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/blocks:
    get:
      tags:
      - blocks
      summary: List under-replicated blocks
      description: |-
        Returns the blocks that are held by too few online nodes, along with replication statistics for
        the whole cluster. Results are cached and may be several seconds old.

        A node can authenticate by signing the request, as described for
        `GET /v1/clusters/{cluster}/blocks/{block}`.
      operationId: list_rare_blocks
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[^\x00-\x1f\x7f-\x9f]{1,256}$
      responses:
        '200':
          description: A page of under-replicated blocks
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RareBlockPage'
              example:
                activeNodes: 5
                averageRedundancy: 2.8
                items:
                - activeHolders: 1
                  blockId: films/1
                  redundancy: 3
                next: null
                nodes:
                - blocks: 1200
                  metrics:
                    bytesIn: 734003200
                    bytesOut: 2147483648
                    operationsDone: 5120
                    operationsFailed: 3
                    peers: 4
                    uptimeMs: 86400000
                  name: alice
                  nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  region: eu-west
                regionDistribution:
                  eu-west: 3
                  us-east: 2
                totalBlocks: 1500
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    post:
      tags:
      - blocks
      summary: Submit a batch of block updates
      description: |-
        Invalid updates are reported by index, and the remaining updates are still applied. The request
        is idempotent: a batch that is sent again is applied only once.
      operationId: report_blocks
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        description: 'A batch signed by the node. The payload has the form `{"cluster", "batchId", "timestamp", "updates": [{"type", "blockId", "data"}]}` and may contain up to 1,000 updates. The `data` field depends on `type`: `{"held": true}` for `LOCATION`, `{"amount": 1}` for `TEMPERATURE`, and a block metadata object for `METADATA`.'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SignedBody'
            example:
              nodeId: 5jfgyy7ctrjavpxvkb5rglwf7gkuo5vox27hxescd3vgsfcg2iwa
              payload: '{"batchId":"b1","timestamp":1795321568536,"updates":[{"type":"LOCATION","blockId":"films/1","data":{"held":true}}]}'
              signature: JOnQulcezWOpCejwOBSSBakgdGnMg5HrLoOOL_hxemXi6jVb3VlJcUFs9NQt4nMy9e5XJ1BljSZE3u44i69QDQ
              timestamp: 1795321568536
        required: true
      responses:
        '200':
          description: The batch was processed
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcceptedView'
              example:
                accepted: 1
                rejected:
                - index: 1
                  reason: 'invalid amount 0: must be greater than 0 and at most 1 billion'
                repeated: false
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          description: Unauthorized
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                bad_pass:
                  $ref: '#/components/examples/bad_pass'
        '403':
          $ref: '#/components/responses/access_denied-or-bad_signature-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/clock_skew-or-invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
  /v1/clusters/{cluster}/blocks/{block}:
    get:
      tags:
      - blocks
      summary: Get a block and the online nodes that hold it
      description: |-
        Holders are sorted nearest first.

        Instead of using an API token, a node can authenticate with the header
        `Authorization: Node TEXT`. `TEXT` is a `SignedBody` JSON object, encoded as unpadded base64url.
        Its payload is the method and path of the request, such as `GET /v1/clusters/default/blocks/b1`.

        To avoid signing every request, a node can sign `GET /v1/clusters/{cluster}/blocks/*` once. That
        signature is valid for all blocks for five minutes.
      operationId: get_block
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: block
        in: path
        description: The block ID, up to 256 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      responses:
        '200':
          description: The block
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/BlockView'
              example:
                blockId: films/1
                holders:
                - addresses: []
                  connected: true
                  name: alice
                  nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  region: eu-west
                  since: 1795321568536
                metadata:
                  checksum: sha256:530843711c5b8bee49c6c27d12160ec73b5f1402595e432724a75f135c9f73ee
                  created: 1795321568536
                  expires: null
                  fields:
                    codec: av1
                  owner: studio
                  redundancy: 2
                  size: 300000
                temperature: 2.5
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_block-or-unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/blocks/{block}/location:
    post:
      tags:
      - blocks
      summary: Report whether a node holds a block
      operationId: locate_block
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: block
        in: path
        description: The block ID, up to 256 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      requestBody:
        description: 'A message signed by the node, with a payload such as `{"type": "LOCATION", "blockId": "films/1", "data": {"held": true}, "cluster": "default"}`. With the admin token, no signature is needed: send `nodeId` and `data` directly.'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessage'
            example:
              data:
                held: true
              nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        required: true
      responses:
        '204':
          description: The update was stored
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-bad_signature-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/clock_skew-or-invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - {}
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/blocks/{block}/metadata:
    get:
      tags:
      - blocks
      summary: Get the metadata of a block
      description: Fields that no node has reported are `null`.
      operationId: get_block_metadata
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: block
        in: path
        description: The block ID, up to 256 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      responses:
        '200':
          description: The block's metadata
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MetadataView'
              example:
                checksum: sha256:530843711c5b8bee49c6c27d12160ec73b5f1402595e432724a75f135c9f73ee
                created: 1795321568536
                expires: null
                fields:
                  codec: av1
                owner: studio
                redundancy: 2
                size: 300000
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_block-or-unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/blocks/{block}/temperature:
    post:
      tags:
      - blocks
      summary: Report that a block was used
      description: Each reported use raises the block's temperature.
      operationId: heat_block
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: block
        in: path
        description: The block ID, up to 256 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      requestBody:
        description: 'A message signed by the node, with a payload such as `{"type": "TEMPERATURE", "blockId": "films/1", "data": {"amount": 1}, "cluster": "default"}`. With the admin token, no signature is needed: send `nodeId` and `data` directly.'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessage'
            example:
              data:
                amount: 1
              nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        required: true
      responses:
        '204':
          description: The update was stored
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-bad_signature-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/clock_skew-or-invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - {}
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/invitations:
    post:
      tags:
      - join-tokens
      summary: Invite a machine
      description: |-
        Returns commands to run on the invited machine. An invitation can be used by one machine, which
        then receives its own join token. To withdraw an invitation, revoke it as you would a join
        token, using the invitation's ID.
      operationId: create_invitation
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewInvitation'
            example:
              expires_in_s: 600
              offers:
              - ssh=22
        required: true
      responses:
        '201':
          description: The new invitation
          headers:
            Location:
              schema:
                type: string
              description: The URL path of the new invitation
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreatedInvitation'
              example:
                install:
                  line: curl -fsS https://meet.example.org/install | sh -s -- https://meet.example.org r4hprq2iswmqliiptqtychuyrilajarw
                  qr: null
                install_powershell:
                  line: '& ([scriptblock]::Create((curl.exe -f --no-progress-meter https://meet.example.org/install.ps1 | Out-String))) https://meet.example.org r4hprq2iswmqliiptqtychuyrilajarw'
                  qr: null
                invitation:
                  created_unix_ms: 1795321568536
                  expires_unix_ms: 1795322168536
                  id: q3syxllr4vydoq5c
                  join_token: null
                  machine: null
                  state: open
                login:
                  line: meetpoint login https://meet.example.org r4hprq2iswmqliiptqtychuyrilajarw
                  qr: null
                secret: mpj1r4hprq2iswmqliiptqtychuyrilajarwpdxxrskodh4fld2jv2yepdvzxa2am2xzbx7kskm5gmap26ceam
                url: https://meet.example.org
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/cluster_full-or-foreign_cluster-or-older_servers'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - invite
  /v1/clusters/{cluster}/invitations/{id}:
    get:
      tags:
      - join-tokens
      summary: Get an invitation
      description: The response shows whether the invitation has been used, and by which machine.
      operationId: get_invitation
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The token ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{16}$
        example: q3syxllr4vydoq5c
      responses:
        '200':
          description: The invitation
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/InvitationView'
              example:
                created_unix_ms: 1795321568536
                expires_unix_ms: 1795322168536
                id: q3syxllr4vydoq5c
                join_token: null
                machine: null
                state: open
        '400':
          $ref: '#/components/responses/bad_token_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_token'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - invite
  /v1/clusters/{cluster}/issuers:
    get:
      tags:
      - access
      summary: List issuers
      description: |-
        An issuer is an application backend that signs passes (JWTs), which nodes use to join the
        cluster.
      operationId: list_issuers
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The cluster's issuers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuerList'
              example:
                items:
                - audience: meetpoint:default
                  issuer: app
                  jwks_error: null
                  jwks_url: null
                  keys:
                  - algorithm: EdDSA
                    kid: null
                  name: app
                  name_claim: name
                  node_claim: node
                  oidc_url: null
                  owner_claim: sub
                  owner_prefix: ''
                  room_syntax: auto
                  rooms_claim: rooms
                  tags_claim: tags
                  warnings: []
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/issuers/{name}:
    get:
      tags:
      - access
      summary: Get an issuer
      operationId: get_issuer
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The issuer name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: app
      responses:
        '200':
          description: The issuer
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuerView'
              example:
                audience: meetpoint:default
                issuer: app
                jwks_error: null
                jwks_url: null
                keys:
                - algorithm: EdDSA
                  kid: null
                name: app
                name_claim: name
                node_claim: node
                oidc_url: null
                owner_claim: sub
                owner_prefix: ''
                room_syntax: auto
                rooms_claim: rooms
                tags_claim: tags
                warnings: []
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_issuer'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    put:
      tags:
      - access
      summary: Create or replace an issuer
      description: |-
        Nodes that have already joined stay connected until their passes (JWTs) expire. To rotate a key,
        configure both the old and the new key until all passes signed with the old key have expired.
        Omitted settings return to their defaults, and `warnings` lists those that changed as a result.
        If you send back the response of `GET`, the issuer keeps its configured keys.
      operationId: put_issuer
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The issuer name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: app
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewIssuer'
            example:
              public_key: |
                -----BEGIN PUBLIC KEY-----
                MCowBQYDK2VwAyEA0WLqf0R5dt7evEVfEJ4ANWq91wlL0TbxltV9TrJYi/0=
                -----END PUBLIC KEY-----
        required: true
      responses:
        '200':
          description: The created or replaced issuer
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/IssuerView'
              example:
                audience: meetpoint:default
                issuer: app
                jwks_error: null
                jwks_url: null
                keys:
                - algorithm: EdDSA
                  kid: null
                name: app
                name_claim: name
                node_claim: node
                oidc_url: null
                owner_claim: sub
                owner_prefix: ''
                room_syntax: auto
                rooms_claim: rooms
                tags_claim: tags
                warnings: []
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                cluster_full:
                  $ref: '#/components/examples/cluster_full'
                foreign_cluster:
                  $ref: '#/components/examples/foreign_cluster'
                known_issuer:
                  $ref: '#/components/examples/known_issuer'
                older_servers:
                  $ref: '#/components/examples/older_servers'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
    delete:
      tags:
      - access
      summary: Remove an issuer
      description: Nodes that joined with a pass (JWT) from this issuer are disconnected.
      operationId: remove_issuer
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The issuer name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: app
      responses:
        '204':
          description: The issuer was removed
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_issuer'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/join-tokens:
    get:
      tags:
      - join-tokens
      summary: List join tokens
      operationId: list_join_tokens
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{16}$
      responses:
        '200':
          description: A page of join tokens
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TokenPage'
              example:
                items:
                - created_unix_ms: 1795321568536
                  expires_unix_ms: 1795407968536
                  id: q3syxllr4vydoq5c
                  kind: plain
                  label: laptops
                  machine: false
                  max_uses: 10
                  name_pattern: web-*
                  owner: null
                  revoked_unix_ms: null
                  scope: node
                  state: active
                  tags: []
                  uses: 0
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - invite
    post:
      tags:
      - join-tokens
      summary: Create a join token
      description: The token's secret is returned only once, in the response to this request.
      operationId: create_join_token
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: invitation
        in: query
        description: |-
          The ID of the join token that was used to invite a machine. If set, the new token belongs to
          that machine, and `label` is the machine's name.
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{16}$
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewTokenBody'
            example:
              expires_in_s: 86400
              label: laptops
              max_uses: 10
              name_pattern: web-*
              scope: node
        required: true
      responses:
        '201':
          description: The new join token
          headers:
            Location:
              schema:
                type: string
              description: The URL path of the new join token
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreatedToken'
              example:
                secret: mpj1r4hprq2iswmqliiptqtychuyrilajarwpdxxrskodh4fld2jv2yepdvzxa2am2xzbx7kskm5gmap26ceam
                token:
                  created_unix_ms: 1795321568536
                  expires_unix_ms: 1795407968536
                  id: q3syxllr4vydoq5c
                  kind: plain
                  label: laptops
                  machine: false
                  max_uses: 10
                  name_pattern: web-*
                  owner: null
                  revoked_unix_ms: null
                  scope: node
                  state: active
                  tags: []
                  uses: 0
        '400':
          description: Bad Request
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                bad_json:
                  $ref: '#/components/examples/bad_json'
                bad_query:
                  $ref: '#/components/examples/bad_query'
                bad_token_id:
                  $ref: '#/components/examples/bad_token_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster-or-older_servers'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - invite
  /v1/clusters/{cluster}/join-tokens/{id}:
    get:
      tags:
      - join-tokens
      summary: Get a join token
      description: The token's secret is not included in the response.
      operationId: get_join_token
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The token ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{16}$
        example: q3syxllr4vydoq5c
      responses:
        '200':
          description: The join token
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TokenView'
              example:
                created_unix_ms: 1795321568536
                expires_unix_ms: 1795407968536
                id: q3syxllr4vydoq5c
                kind: plain
                label: laptops
                machine: false
                max_uses: 10
                name_pattern: web-*
                owner: null
                revoked_unix_ms: null
                scope: node
                state: active
                tags: []
                uses: 0
        '400':
          $ref: '#/components/responses/bad_token_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_token'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - invite
    delete:
      tags:
      - join-tokens
      summary: Revoke a join token
      description: |-
        New nodes can no longer join with the token. Nodes that have already joined with it remain
        members and can still reconnect.
      operationId: revoke_join_token
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The token ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{16}$
        example: q3syxllr4vydoq5c
      responses:
        '204':
          description: The join token was revoked
        '400':
          $ref: '#/components/responses/bad_token_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_token'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - invite
  /v1/clusters/{cluster}/join-tokens/{id}/nodes:
    delete:
      tags:
      - join-tokens
      summary: Revoke a join token and remove its nodes
      description: |-
        All nodes that joined with the token are removed and disconnected. They cannot rejoin until
        their revocations are lifted. Nodes with a `null` value in their `join_token` field are not
        affected.
      operationId: remove_nodes_of_join_token
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The token ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{16}$
        example: q3syxllr4vydoq5c
      responses:
        '200':
          description: The join token was revoked and its nodes were removed
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RemovedNodes'
              example:
                removed: 2
        '400':
          $ref: '#/components/responses/bad_token_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_token'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/cluster_full-or-foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/leases:
    get:
      tags:
      - nodes
      summary: List leases
      operationId: list_leases
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: A page of leases
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LeasePage'
              example:
                items:
                - holder:
                    id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                    name: alice
                    ttl_ms: 10000
                  name: scheduler
                  state_bytes: 12
                  token: 7
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/leases/{name}:
    delete:
      tags:
      - nodes
      summary: Break a lease
      description: |-
        The lease is forcibly released and its holder is notified. If another node is waiting for the
        lease, that node acquires it. The lease's stored state is preserved.
      operationId: break_lease
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The lease's name
        required: true
        schema:
          type: string
        example: scheduler
      responses:
        '204':
          description: The lease was released
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                unknown_cluster:
                  $ref: '#/components/examples/unknown_cluster'
                unknown_lease:
                  $ref: '#/components/examples/unknown_lease'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/lockouts:
    get:
      tags:
      - access
      summary: List locked-out users
      operationId: list_lockouts
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: A page of lockouts
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockoutPage'
              example:
                items:
                - owner: user-42
                  since_unix_ms: 1795321568536
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - nodes
  /v1/clusters/{cluster}/lockouts/{owner}:
    get:
      tags:
      - access
      summary: Get a user's lockout
      operationId: get_lockout
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: owner
        in: path
        description: The user, up to 255 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 255
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: user-42
      responses:
        '200':
          description: The lockout
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockoutView'
              example:
                owner: user-42
                since_unix_ms: 1795321568536
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_lockout'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - nodes
    put:
      tags:
      - access
      summary: Lock out a user
      description: |-
        All nodes owned by this user are disconnected immediately and cannot rejoin. The user's relay
        credentials are also revoked.
      operationId: put_lockout
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: owner
        in: path
        description: The user, up to 255 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 255
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: user-42
      responses:
        '204':
          description: The user is locked out
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/cluster_full-or-foreign_cluster-or-older_servers'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
    delete:
      tags:
      - access
      summary: Unlock a user
      description: The user's nodes can join the cluster again.
      operationId: remove_lockout
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: owner
        in: path
        description: The user, up to 255 bytes of UTF-8. Encode `/` as `%2F`.
        required: true
        schema:
          type: string
          maxLength: 255
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: user-42
      responses:
        '204':
          description: The user was unlocked
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_lockout'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/logins:
    post:
      tags:
      - join-tokens
      summary: Register a join token for a machine
      description: |-
        The machine presents either an invitation or a join token that requires approval. The request is
        signed, so no API token is required. This operation is idempotent.
      operationId: log_in
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/LoginBody'
            example:
              machine: laptop
              own_key: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
              own_signature: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
              own_token: hdtrfxtb456mki2m
              signature: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
              token: q3syxllr4vydoq5c
        required: true
      responses:
        '200':
          description: The result of the login
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LoginView'
              example:
                granted: true
        '400':
          $ref: '#/components/responses/bad_json'
        '403':
          description: Forbidden
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                approval_pending:
                  $ref: '#/components/examples/approval_pending'
                bad_token:
                  $ref: '#/components/examples/bad_token'
                node_removed:
                  $ref: '#/components/examples/node_removed'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/cluster_full-or-foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
  /v1/clusters/{cluster}/logs:
    get:
      tags:
      - logs
      summary: List the logs of a cluster and their consumer groups
      operationId: list_logs
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: A page of logs
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LogPage'
              example:
                items:
                - age_ms: null
                  bytes: 1638
                  created_unix_ms: 1795321568536
                  entries: 42
                  first: 1
                  groups:
                  - aside: 1
                    behind: 3
                    held: 2
                    held_longest_ms: 40
                    max_failures: 5
                    missed: 0
                    name: billing
                    readers: 2
                    retry_delay_ms: 1000
                    timeout_ms: null
                  last: 42
                  name: orders
                  settings:
                    compacted: false
                    id_window_ms: 86400000
                    max_age_ms: 604800000
                    max_bytes: null
                    refuse_when_full: false
                    until_read: false
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - logs
  /v1/clusters/{cluster}/logs/{log}:
    get:
      tags:
      - logs
      summary: Get a log's size, settings and consumer group lag
      operationId: get_log
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      responses:
        '200':
          description: The log
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LogView'
              example:
                age_ms: null
                bytes: 1638
                created_unix_ms: 1795321568536
                entries: 42
                first: 1
                groups:
                - aside: 1
                  behind: 3
                  held: 2
                  held_longest_ms: 40
                  max_failures: 5
                  missed: 0
                  name: billing
                  readers: 2
                  retry_delay_ms: 1000
                  timeout_ms: null
                last: 42
                name: orders
                settings:
                  compacted: false
                  id_window_ms: 86400000
                  max_age_ms: 604800000
                  max_bytes: null
                  refuse_when_full: false
                  until_read: false
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - logs
    put:
      tags:
      - logs
      summary: Create a log or replace its settings
      description: |-
        Omitted settings are reset to their defaults. The `compacted` setting cannot be changed after
        the log is created.
      operationId: put_log
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/LogSettings'
            example:
              compacted: false
              id_window_ms: 86400000
              max_age_ms: 604800000
              max_bytes: null
              refuse_when_full: false
              until_read: false
        required: true
      responses:
        '200':
          description: The created or updated log
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LogView'
              example:
                age_ms: null
                bytes: 1638
                created_unix_ms: 1795321568536
                entries: 42
                first: 1
                groups:
                - aside: 1
                  behind: 3
                  held: 2
                  held_longest_ms: 40
                  max_failures: 5
                  missed: 0
                  name: billing
                  readers: 2
                  retry_delay_ms: 1000
                  timeout_ms: null
                last: 42
                name: orders
                settings:
                  compacted: false
                  id_window_ms: 86400000
                  max_age_ms: 604800000
                  max_bytes: null
                  refuse_when_full: false
                  until_read: false
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster-or-log_full'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
    delete:
      tags:
      - logs
      summary: Delete a log, including its entries and consumer groups
      operationId: delete_log
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      responses:
        '204':
          description: The log was deleted
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
  /v1/clusters/{cluster}/logs/{log}/entries:
    get:
      tags:
      - logs
      summary: Read entries from a log
      description: |-
        Within the range that it covers, the page includes every entry that was acknowledged before the
        request. If the server cannot confirm this, it sets `age_ms` to indicate that the page may be
        stale.
      operationId: read_entries
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: from
        in: query
        description: The entry number to start reading from. Defaults to the oldest entry.
        required: false
        schema:
          type: integer
          format: int64
          maximum: 9007199254740991
          minimum: 0
      - name: limit
        in: query
        description: The maximum number of entries to return. A page is also limited to 512 KiB.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 8192
          minimum: 1
      - name: wait
        in: query
        description: Whether to wait up to five seconds for a new entry if none is available yet.
        required: false
        schema:
          type: boolean
      responses:
        '200':
          description: A page of entries
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EntryPage'
              example:
                age_ms: null
                items:
                - at_unix_ms: 1795321568536
                  key: null
                  number: 42
                  text: 1 apple
                missed_below: 43
                next: 43
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                foreign_cluster:
                  $ref: '#/components/examples/foreign_cluster'
                other_number:
                  $ref: '#/components/examples/other_number'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
    post:
      tags:
      - logs
      summary: Append an entry to a log
      description: |-
        The server responds once a majority of the servers have written the entry to disk. If the log
        does not exist, it is created with the default settings. Set `id` to make the request safe to
        retry.
      operationId: append_entry
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewEntry'
            example:
              id: order-7
              text: 1 apple
        required: true
      responses:
        '200':
          description: The entry was stored
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AppendedView'
              example:
                number: 42
                repeated: false
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                foreign_cluster:
                  $ref: '#/components/examples/foreign_cluster'
                log_full:
                  $ref: '#/components/examples/log_full'
                other_number:
                  $ref: '#/components/examples/other_number'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
    delete:
      tags:
      - logs
      summary: Remove the oldest entries from a log
      description: |-
        If there are many entries to remove, removal continues in the background after the response is
        sent.
      operationId: trim_log
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: before
        in: query
        description: Remove all entries with a number lower than this one.
        required: true
        schema:
          type: integer
          format: int64
          maximum: 9007199254740991
          minimum: 0
        example: '100'
      responses:
        '204':
          description: The entries are being removed
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
  /v1/clusters/{cluster}/logs/{log}/groups/{group}:
    delete:
      tags:
      - logs
      summary: Delete a consumer group
      description: Connected readers receive an error. The group is created again when the next reader joins it.
      operationId: delete_group
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      responses:
        '204':
          description: The group was deleted
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_group-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
  /v1/clusters/{cluster}/logs/{log}/groups/{group}/aside:
    get:
      tags:
      - logs
      summary: List the dead letters of a consumer group
      description: Use `/v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters` instead.
      operationId: list_aside
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[0-9]{1,19}$
      responses:
        '200':
          description: A page of dead letters
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeadLetterPage'
              example:
                items:
                - failures: 5
                  number: 17
                  reason: no such product
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_group-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      deprecated: true
      security:
      - admin: []
      - scoped:
        - logs
    delete:
      tags:
      - logs
      summary: Dismiss dead letters
      description: Use `/v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters` instead.
      operationId: dismiss_aside
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: number
        in: query
        description: |-
          The entry number of a single dead letter. If omitted, the operation applies to all of the
          group's dead letters.
        required: false
        schema:
          type: integer
          format: int64
          maximum: 1099511627775
          minimum: 0
      responses:
        '204':
          description: The entries were marked as processed
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/not_aside-or-unknown_cluster-or-unknown_group-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      deprecated: true
      security:
      - admin: []
      - scoped:
        - logs
  /v1/clusters/{cluster}/logs/{log}/groups/{group}/aside/retry:
    post:
      tags:
      - logs
      summary: Retry dead letters
      description: Use `/v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters/retry` instead.
      operationId: retry_aside
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: number
        in: query
        description: |-
          The entry number of a single dead letter. If omitted, the operation applies to all of the
          group's dead letters.
        required: false
        schema:
          type: integer
          format: int64
          maximum: 1099511627775
          minimum: 0
      responses:
        '204':
          description: The entries were queued for redelivery
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/not_aside-or-unknown_cluster-or-unknown_group-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      deprecated: true
      security:
      - admin: []
      - scoped:
        - logs
  /v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters:
    get:
      tags:
      - logs
      summary: List the dead letters of a consumer group
      description: A dead letter is an entry that the group failed to process too many times.
      operationId: list_dead_letters
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[0-9]{1,19}$
      responses:
        '200':
          description: A page of dead letters
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeadLetterPage'
              example:
                items:
                - failures: 5
                  number: 17
                  reason: no such product
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_group-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
    delete:
      tags:
      - logs
      summary: Dismiss dead letters
      description: The entries are marked as processed and are not delivered to the group again.
      operationId: dismiss_dead_letters
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: number
        in: query
        description: |-
          The entry number of a single dead letter. If omitted, the operation applies to all of the
          group's dead letters.
        required: false
        schema:
          type: integer
          format: int64
          maximum: 1099511627775
          minimum: 0
      responses:
        '204':
          description: The entries were marked as processed
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/not_aside-or-unknown_cluster-or-unknown_group-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
  /v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters/retry:
    post:
      tags:
      - logs
      summary: Retry dead letters
      description: The entries are delivered to the group's readers again.
      operationId: retry_dead_letters
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: number
        in: query
        description: |-
          The entry number of a single dead letter. If omitted, the operation applies to all of the
          group's dead letters.
        required: false
        schema:
          type: integer
          format: int64
          maximum: 1099511627775
          minimum: 0
      responses:
        '204':
          description: The entries were queued for redelivery
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/not_aside-or-unknown_cluster-or-unknown_group-or-unknown_log'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
  /v1/clusters/{cluster}/logs/{log}/socket:
    get:
      tags:
      - logs
      summary: Open a WebSocket to a log
      description: |-
        The client can append entries, and can read the log either independently or as a member of a
        consumer group. If the log does not exist, it is created with the default settings. The messages
        are documented in `/asyncapi.yaml`.
      operationId: open_log_socket
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: from
        in: query
        description: |-
          Stream all entries starting at this number, followed by new entries as they are appended.
          Use 0 to start at the oldest entry.
        required: false
        schema:
          type: integer
          format: int64
          maximum: 9007199254740991
          minimum: 0
      - name: group
        in: query
        description: Read as a member of this consumer group. The group is created if it does not exist.
        required: false
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: prefetch
        in: query
        description: |-
          The maximum number of unacknowledged entries that this reader can hold when it reads in a
          consumer group.
        required: false
        schema:
          type: integer
          format: int32
          default: 1
          maximum: 8192
          minimum: 1
      responses:
        '101':
          description: The connection was upgraded to a WebSocket
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster-or-log_full'
        '422':
          $ref: '#/components/responses/invalid'
        '426':
          $ref: '#/components/responses/upgrade_required'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
  /v1/clusters/{cluster}/mailboxes:
    get:
      tags:
      - logs
      summary: List mailboxes and their message counts
      description: |-
        A mailbox stores messages until the recipient node collects them. An empty mailbox is removed
        after it has received no messages for a day.
      operationId: list_mailboxes
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: A page of mailboxes
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MailboxPage'
              example:
                items:
                - bytes: 1140
                  expired: 0
                  member: worker1
                  messages: 12
                  name: job
                  oldest_unix_ms: 1795321568536
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - logs
  /v1/clusters/{cluster}/mailboxes/{member}:
    delete:
      tags:
      - logs
      summary: Delete all stored messages for a node
      description: The senders are not notified.
      operationId: delete_mailboxes
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: member
        in: path
        description: The member name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: worker1
      responses:
        '204':
          description: The messages were deleted
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - logs
  /v1/clusters/{cluster}/members:
    get:
      tags:
      - nodes
      summary: List the members of the cluster layer
      description: |-
        Returns the nodes that run the cluster layer, along with the state that the other members report
        for each of them.
      operationId: list_members
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of members
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MemberPage'
              example:
                items:
                - id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  link_score: 97
                  name: alice
                  reported_by: 5
                  reporters: 5
                  services:
                  - in_flight: 3
                    limit: 100
                    name: search
                    per_second: 250
                    took_ms: 8.4
                  sessions: 1200
                  sessions_moved: 40
                  side: null
                  state: alive
                - id: akqyeq324vxmgisowuiv6rdo4irjy6s76s3maft2jhgghcp72fgq
                  link_score: null
                  name: bob
                  reported_by: 4
                  reporters: 5
                  services: []
                  sessions: 0
                  sessions_moved: 0
                  side: null
                  state: suspect
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/messages:
    get:
      tags:
      - blocks
      summary: Open a WebSocket to the block directory
      description: |-
        Nodes use this connection to report their blocks and to subscribe to node and block events. The
        messages are documented in `/asyncapi.yaml`.

        A node can authenticate by signing the request, as described for
        `GET /v1/clusters/{cluster}/blocks/{block}`.
      operationId: open_messages
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: types
        in: query
        description: |-
          A comma-separated list of event types to subscribe to. If omitted, the server sends only
          responses and pings.
        required: false
        schema:
          type: string
        example: block:location,metadata:update
      - name: ticket
        in: query
        description: A single-use ticket from `POST /v1/events/tickets`, for clients that cannot set headers.
        required: false
        schema:
          type: string
      responses:
        '101':
          description: The connection was upgraded to a WebSocket
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '426':
          $ref: '#/components/responses/upgrade_required'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/nodes:
    get:
      tags:
      - nodes
      summary: List nodes
      description: The list includes all registered nodes of the cluster, both online and offline.
      operationId: list_nodes
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: search
        in: query
        description: |-
          Return only nodes that match this text. A node matches if its name, operating system,
          version or observed address contains the text (case-insensitive), or if its ID or join token
          ID equals the text.
        required: false
        schema:
          type: string
      - name: owner
        in: query
        description: Return only the nodes of this owner. The comparison is exact and case-sensitive.
        required: false
        schema:
          type: string
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of nodes
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NodePage'
              example:
                items:
                - announced_unix_ms: null
                  capabilities: []
                  class: Private
                  datacenter: fra1
                  declared: null
                  ephemeral: false
                  evidence: observed
                  first_seen_unix_ms: 1795235168536
                  id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  issuer: null
                  join_token: q3syxllr4vydoq5c
                  last_seen_unix_ms: 1795321508536
                  metadata:
                    role: db
                  name: alice
                  observed: 20.0.0.7:40001
                  owner: null
                  pass_expires_unix_ms: null
                  presence:
                    double_nat: false
                    filtering: address-dependent
                    long_polling: false
                    mapping: endpoint-independent
                    mapping_assumed: false
                    nat_depth:
                      at_most: 1
                      proven: true
                    nat_lifetime_s: 120
                    observed:
                    - 20.0.0.7:40001
                    offers:
                    - name: ssh
                      used_by:
                      - bob
                    page: null
                    rtt_ms: 24.6
                    session: vxirzgmpzfx362vgztetrola6i
                    since_unix_ms: 1795321508536
                    source: 20.0.0.7:51234
                    udp_blocked: false
                  public_address: 20.0.0.7:40001
                  rack: null
                  reachability: hole_punching
                  refused: null
                  renamable: true
                  session_expires_unix_ms: 1795407968536
                  system: linux
                  tags: []
                  version: 0.1.0
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - nodes
    delete:
      tags:
      - nodes
      summary: Delete nodes that have been offline for a long time
      description: |-
        Use this to make room for new nodes. The deleted nodes are not revoked, so they can join again
        with a join token or a cluster secret.
      operationId: forget_nodes
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: away_days
        in: query
        description: Delete nodes that have been offline for at least this many days.
        required: true
        schema:
          type: integer
          format: int32
          maximum: 65535
          minimum: 1
        example: '90'
      responses:
        '200':
          description: The matching nodes were deleted
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RemovedNodes'
              example:
                removed: 2
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/nodes/{id}:
    get:
      tags:
      - nodes
      summary: Get a node
      operationId: get_node
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '200':
          description: The node
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NodeView'
              example:
                announced_unix_ms: null
                capabilities: []
                class: Private
                datacenter: fra1
                declared: null
                ephemeral: false
                evidence: observed
                first_seen_unix_ms: 1795235168536
                id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                issuer: null
                join_token: q3syxllr4vydoq5c
                last_seen_unix_ms: 1795321508536
                metadata:
                  role: db
                name: alice
                observed: 20.0.0.7:40001
                owner: null
                pass_expires_unix_ms: null
                presence:
                  double_nat: false
                  filtering: address-dependent
                  long_polling: false
                  mapping: endpoint-independent
                  mapping_assumed: false
                  nat_depth:
                    at_most: 1
                    proven: true
                  nat_lifetime_s: 120
                  observed:
                  - 20.0.0.7:40001
                  offers:
                  - name: ssh
                    used_by:
                    - bob
                  page: null
                  rtt_ms: 24.6
                  session: vxirzgmpzfx362vgztetrola6i
                  since_unix_ms: 1795321508536
                  source: 20.0.0.7:51234
                  udp_blocked: false
                public_address: 20.0.0.7:40001
                rack: null
                reachability: hole_punching
                refused: null
                renamable: true
                session_expires_unix_ms: 1795407968536
                system: linux
                tags: []
                version: 0.1.0
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - nodes
    delete:
      tags:
      - nodes
      summary: Remove a node
      description: |-
        The node is revoked and disconnected, and all members of the cluster are notified. The node
        cannot rejoin until its revocation is lifted.
      operationId: remove_node
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: The node was removed
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
    patch:
      tags:
      - nodes
      summary: Rename a node
      description: |-
        The new name is tied to the node's key and overrides the name that the node is started with. If
        the node is online, it rejoins under the new name without interrupting its peer connections.
      operationId: rename_node
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeChange'
            example:
              name: work
        required: true
      responses:
        '200':
          description: The renamed node
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NodeView'
              example:
                announced_unix_ms: null
                capabilities: []
                class: Private
                datacenter: fra1
                declared: null
                ephemeral: false
                evidence: observed
                first_seen_unix_ms: 1795235168536
                id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                issuer: null
                join_token: q3syxllr4vydoq5c
                last_seen_unix_ms: 1795321508536
                metadata:
                  role: db
                name: alice
                observed: 20.0.0.7:40001
                owner: null
                pass_expires_unix_ms: null
                presence:
                  double_nat: false
                  filtering: address-dependent
                  long_polling: false
                  mapping: endpoint-independent
                  mapping_assumed: false
                  nat_depth:
                    at_most: 1
                    proven: true
                  nat_lifetime_s: 120
                  observed:
                  - 20.0.0.7:40001
                  offers:
                  - name: ssh
                    used_by:
                    - bob
                  page: null
                  rtt_ms: 24.6
                  session: vxirzgmpzfx362vgztetrola6i
                  since_unix_ms: 1795321508536
                  source: 20.0.0.7:51234
                  udp_blocked: false
                public_address: 20.0.0.7:40001
                rack: null
                reachability: hole_punching
                refused: null
                renamable: true
                session_expires_unix_ms: 1795407968536
                system: linux
                tags: []
                version: 0.1.0
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                foreign_cluster:
                  $ref: '#/components/examples/foreign_cluster'
                name_taken:
                  $ref: '#/components/examples/name_taken'
                not_renamable:
                  $ref: '#/components/examples/not_renamable'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/nodes/{id}/attributes:
    get:
      tags:
      - nodes
      summary: Get a node's owner and tags
      operationId: get_node_attributes
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '200':
          description: The node's owner and tags
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NodeAttributes'
              example:
                owner: user-42
                tags:
                - db
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - nodes
    put:
      tags:
      - nodes
      summary: Set a node's owner and tags
      description: |-
        The change takes effect immediately. For an invited machine, it also applies to any commands
        that are run on that machine later. You cannot change the owner or tags of a node that joined
        with a pass (JWT).
      operationId: set_node_attributes
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeAttributes'
            example:
              owner: user-42
              tags:
              - db
        required: true
      responses:
        '200':
          description: The updated node
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NodeView'
              example:
                announced_unix_ms: null
                capabilities: []
                class: Private
                datacenter: fra1
                declared: null
                ephemeral: false
                evidence: observed
                first_seen_unix_ms: 1795235168536
                id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                issuer: null
                join_token: q3syxllr4vydoq5c
                last_seen_unix_ms: 1795321508536
                metadata:
                  role: db
                name: alice
                observed: 20.0.0.7:40001
                owner: null
                pass_expires_unix_ms: null
                presence:
                  double_nat: false
                  filtering: address-dependent
                  long_polling: false
                  mapping: endpoint-independent
                  mapping_assumed: false
                  nat_depth:
                    at_most: 1
                    proven: true
                  nat_lifetime_s: 120
                  observed:
                  - 20.0.0.7:40001
                  offers:
                  - name: ssh
                    used_by:
                    - bob
                  page: null
                  rtt_ms: 24.6
                  session: vxirzgmpzfx362vgztetrola6i
                  since_unix_ms: 1795321508536
                  source: 20.0.0.7:51234
                  udp_blocked: false
                public_address: 20.0.0.7:40001
                rack: null
                reachability: hole_punching
                refused: null
                renamable: true
                session_expires_unix_ms: 1795407968536
                system: linux
                tags: []
                version: 0.1.0
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster-or-older_servers'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/nodes/{id}/replace:
    post:
      tags:
      - nodes
      summary: Replace a machine with a newly invited one
      description: |-
        The new machine must already have logged in under this node's name. The old machine's keys and
        join token are revoked, and the new machine takes over its name and its permission to publish.
      operationId: replace_node
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: The machine was replaced
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                cluster_full:
                  $ref: '#/components/examples/cluster_full'
                foreign_cluster:
                  $ref: '#/components/examples/foreign_cluster'
                no_successor:
                  $ref: '#/components/examples/no_successor'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/nodes/{id}/session:
    delete:
      tags:
      - nodes
      summary: Terminate a node's session
      description: |-
        The node is disconnected and its resume token is revoked. It remains registered and can
        reconnect with a join token or a cluster secret.
      operationId: end_node_session
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: The session was terminated
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/passes/check:
    post:
      tags:
      - access
      summary: Check a pass
      description: |-
        Evaluates a pass (JWT) as if a node were joining with it, without admitting the node. The status
        is 200 even if the pass would be rejected.
      operationId: check_pass
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PassToCheck'
            example:
              pass: eyJhbGciOiJFZERTQSJ9.e30.c2ln
        required: true
      responses:
        '200':
          description: Whether the pass would be accepted, and why
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PassCheck'
              example:
                accepted: false
                claims: {}
                code: bad_pass
                expires_unix_ms: null
                header:
                  alg: EdDSA
                issuer: null
                name: null
                node: null
                owner: null
                reason: 'pass rejected: `iss` must be a string'
                relay: false
                rooms: []
                tags: []
                warnings: []
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/paths:
    get:
      tags:
      - nodes
      summary: List the paths between connected nodes
      description: |-
        Each entry reflects the most recent report from the two nodes. A pair is listed only if the
        server has introduced the two nodes to each other during their current sessions.
      operationId: list_paths
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]-[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of paths
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PathPage'
              example:
                items:
                - a: akqyeq324vxmgisowuiv6rdo4irjy6s76s3maft2jhgghcp72fgq
                  b: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  elapsed_ms: 84
                  path: direct
                  rtt_ms: 12.4
                  said_unix_ms: 1795321478536
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/paths/{a}/{b}:
    get:
      tags:
      - nodes
      summary: Explain the path between two nodes
      description: |-
        Explains why two nodes can or cannot connect directly, based on the behavior of their NATs and
        the results of their recent connection attempts.
      operationId: explain_path
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: a
        in: path
        description: The ID or name of the first node
        required: true
        schema:
          type: string
        example: alice
      - name: b
        in: path
        description: The ID or name of the second node
        required: true
        schema:
          type: string
        example: bob
      responses:
        '200':
          description: An explanation of the path
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PairView'
              example:
                introductions:
                - ago_ms: 90000
                  elapsed_ms: 84
                  outcome: direct
                  sides:
                  - class: Private
                    filtering: address-and-port-dependent
                    id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                    mapping: endpoint-independent
                    mapping_assumed: false
                    offered:
                    - srflx
                    said: direct
                  - class: Private
                    filtering: endpoint-independent
                    id: akqyeq324vxmgisowuiv6rdo4irjy6s76s3maft2jhgghcp72fgq
                    mapping: endpoint-independent
                    mapping_assumed: false
                    offered:
                    - srflx
                    said: direct
                nodes:
                - class: Private
                  filtering: address-and-port-dependent
                  id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  mapping: endpoint-independent
                  mapping_assumed: false
                  name: alice
                  present: true
                - class: Private
                  filtering: endpoint-independent
                  id: akqyeq324vxmgisowuiv6rdo4irjy6s76s3maft2jhgghcp72fgq
                  mapping: endpoint-independent
                  mapping_assumed: false
                  name: bob
                  present: true
                text: alice is behind a port-restricted NAT; bob is behind a full-cone NAT; they established a direct path 90 s ago (in 84 ms)
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/peers:
    get:
      tags:
      - blocks
      summary: List the online and offline nodes of a cluster
      description: |-
        If this server is not the cluster's home server, it lists only the nodes that are connected to
        it.

        A node can authenticate by signing the request, as described for
        `GET /v1/clusters/{cluster}/blocks/{block}`.
      operationId: list_peers
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of nodes
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PeerPage'
              example:
                items:
                - addresses:
                  - 203.0.113.7:9000
                  blocks: 1200
                  capabilities:
                  - storage
                  connected: false
                  lastSeen: 1795321568536
                  metrics:
                    bytesIn: 734003200
                    bytesOut: 2147483648
                    operationsDone: 5120
                    operationsFailed: 3
                    peers: 4
                    uptimeMs: 86400000
                  name: store-1
                  nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  region: eu-west
                  status: present
                  version: '2.1'
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/peers/announce:
    post:
      tags:
      - blocks
      summary: Announce that a node is online
      description: |-
        This operation is for nodes that have no control connection. The node is considered online for
        the next 90 seconds, and is listed as a holder of its blocks during that time.

        An unregistered node can join the cluster by including a `join` object in `data`. The object
        contains the requested node name and a voucher, which is defined by the protocol specification
        in the Meetpoint manual. No voucher is required if the request uses the admin token.
      operationId: announce_peer
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        description: 'A message signed by the node, with the payload `{"type": "node:announce", "data": {...}}`. With the admin token, no signature is needed: send `nodeId` and `data` directly. All fields of `data` are optional: `addresses` (up to 8, in `host:port` format), `region`, `version`, `capabilities` (up to 16 names), `metrics` (in the same format as in the peer list) and `join`.'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessage'
            example:
              data:
                addresses:
                - 203.0.113.7:9000
                join:
                  name: store-1
                region: eu-west
              nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        required: true
      responses:
        '200':
          description: The node is marked as online
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AnnouncedView'
              example:
                until: 1795321658536
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-bad_signature-or-bad_token-or-forbidden-or-locked_out-or-node_removed'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/cluster_full-or-foreign_cluster-or-name_taken'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/clock_skew-or-invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - {}
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/peers/disconnect:
    post:
      tags:
      - blocks
      summary: Mark an announced node as offline
      description: |-
        The node immediately stops being listed as a holder of its blocks. If the node has a control
        connection, that connection stays open.
      operationId: disconnect_peer
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        description: 'A message signed by the node, with the payload `{"type": "node:leave"}`. With the admin token, no signature is needed: send `nodeId` directly.'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessage'
            example:
              nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        required: true
      responses:
        '204':
          description: The node's announcement was withdrawn
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-bad_signature-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/clock_skew-or-invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - {}
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/pending:
    get:
      tags:
      - nodes
      summary: List machines waiting for approval
      description: Up to 256 machines can be waiting per join token.
      operationId: list_pending
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of machines waiting for approval
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PendingPage'
              example:
                items:
                - id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  join_token: q3syxllr4vydoq5c
                  last_unix_ms: 1795321568536
                  login: true
                  name: laptop
                  since_unix_ms: 1795321508536
                  source: 20.0.0.7
                  token_label: family
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - nodes
  /v1/clusters/{cluster}/pending/{id}/approve:
    post:
      tags:
      - nodes
      summary: Approve a pending machine
      description: A pending machine retries every five seconds, and joins on its next attempt.
      operationId: approve_pending
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: The machine was approved
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_pending'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/pending/{id}/deny:
    post:
      tags:
      - nodes
      summary: Deny a pending machine
      description: |-
        The machine's key is revoked and cannot be used until the revocation is lifted. The machine can
        still request approval with a different key for as long as its join token is valid.
      operationId: deny_pending
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: The machine was denied
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_pending'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/cluster_full-or-foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/publications:
    get:
      tags:
      - publishing
      summary: List published services
      description: The list includes the services of offline nodes.
      operationId: list_publications
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The public addresses
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PublicationList'
              example:
                domain: example.org
                https: true
                items:
                - address: photos.example.org
                  away_since_unix_ms: null
                  certificate_error: null
                  certificate_expires_unix_ms: 1803097568000
                  connections: 2
                  links: false
                  mode: https
                  name: alice
                  node: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  offer: web
                  online: true
                  password: true
                  url: https://photos.example.org
                ports: 2222-2230
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/publications/{address}:
    delete:
      tags:
      - publishing
      summary: Release a public address held by an offline node
      description: The address becomes available to other nodes.
      operationId: release_publication
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: address
        in: path
        description: A full host name, a subdomain of the public domain (as a single label), or a port
        required: true
        schema:
          type: string
        example: photos
      responses:
        '204':
          description: The address was released
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                unknown_cluster:
                  $ref: '#/components/examples/unknown_cluster'
                unknown_publication:
                  $ref: '#/components/examples/unknown_publication'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                foreign_cluster:
                  $ref: '#/components/examples/foreign_cluster'
                publication_in_use:
                  $ref: '#/components/examples/publication_in_use'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/publishers:
    get:
      tags:
      - publishing
      summary: List the nodes and join tokens that are allowed to publish
      operationId: list_publishers
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The list of publishers
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PublisherList'
              example:
                items:
                - addresses:
                  - photos
                  max_addresses: 10
                  max_connections: 4096
                  name: alice
                  publisher: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/publishers/{publisher}:
    get:
      tags:
      - publishing
      summary: Get the permission of a node or join token to publish
      operationId: get_publisher
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: publisher
        in: path
        description: A node name or ID, or `token:` followed by the ID of a join token
        required: true
        schema:
          type: string
        example: alice
      responses:
        '200':
          description: The grant
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PublisherView'
              example:
                addresses:
                - photos
                max_addresses: 10
                max_connections: 4096
                name: alice
                publisher: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node-or-unknown_publisher-or-unknown_token'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    put:
      tags:
      - publishing
      summary: Allow a node or join token to publish services
      description: |-
        A grant for a join token applies to all nodes that joined with that token. A grant for an
        individual node takes precedence over the grant for its token.

        This operation replaces any existing grant. Published addresses that the new grant does not
        cover are withdrawn immediately.
      operationId: put_publisher
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: publisher
        in: path
        description: A node name or ID, or `token:` followed by the ID of a join token
        required: true
        schema:
          type: string
        example: alice
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewPublisher'
            example:
              addresses:
              - photos
              - '*.example.com'
              max_addresses: 10
        required: true
      responses:
        '200':
          description: The created or updated grant
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PublisherView'
              example:
                addresses:
                - photos
                max_addresses: 10
                max_connections: 4096
                name: alice
                publisher: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                unknown_cluster:
                  $ref: '#/components/examples/unknown_cluster'
                unknown_node:
                  $ref: '#/components/examples/unknown_node'
                unknown_token:
                  $ref: '#/components/examples/unknown_token'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/cluster_full-or-foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
    delete:
      tags:
      - publishing
      summary: Revoke permission to publish
      description: The addresses published under this grant are withdrawn, and their visitors are disconnected.
      operationId: remove_publisher
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: publisher
        in: path
        description: A node name or ID, or `token:` followed by the ID of a join token
        required: true
        schema:
          type: string
        example: alice
      responses:
        '204':
          description: The grant was revoked
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node-or-unknown_publisher-or-unknown_token'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/refusals:
    get:
      tags:
      - nodes
      summary: List rejected nodes
      description: |-
        Returns the nodes that were rejected and have not joined since. The server keeps up to 1,024
        entries, and the list is cleared when the server restarts.
      operationId: list_refusals
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of rejected nodes
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RefusedPage'
              example:
                items:
                - id: akqyeq324vxmgisowuiv6rdo4irjy6s76s3maft2jhgghcp72fgq
                  name: bob
                  refused:
                    code: bad_token
                    last_unix_ms: 1795321568536
                    reason: the join token has expired
                    remedy: ask the operator for a new one (`meetpoint tokens create`)
                    since_unix_ms: 1795321508536
                    source: 20.0.0.7
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/revocations:
    get:
      tags:
      - nodes
      summary: List revoked nodes
      description: Returns the nodes that were removed from the cluster and are not allowed to rejoin.
      operationId: list_revocations
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of revoked nodes
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RevocationPage'
              example:
                items:
                - id: akqyeq324vxmgisowuiv6rdo4irjy6s76s3maft2jhgghcp72fgq
                  name: bob
                  revoked_unix_ms: 1795321568536
                  told_until_unix_s: 1795407968
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - nodes
    post:
      tags:
      - nodes
      summary: Submit revocations for a foreign cluster
      description: |-
        The cluster's home server calls this endpoint. The revoked nodes are disconnected, and their
        membership certificates are no longer accepted. No API token is required, because each
        revocation is signed with the cluster's key.
      operationId: tell_revocations
      parameters:
      - name: cluster
        in: path
        description: The foreign cluster's name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ToldRevocations'
            example:
              revocations:
              - id: akqyeq324vxmgisowuiv6rdo4irjy6s76s3maft2jhgghcp72fgq
                signature: f57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhmf57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhma
                until_unix_s: 1795407968
        required: true
      responses:
        '204':
          description: The revocations were applied
        '400':
          $ref: '#/components/responses/bad_json'
        '403':
          description: Forbidden
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                bad_revocation:
                  $ref: '#/components/examples/bad_revocation'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                own_cluster:
                  $ref: '#/components/examples/own_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
  /v1/clusters/{cluster}/revocations/{id}:
    delete:
      tags:
      - nodes
      summary: Lift a node's revocation
      description: The node can then rejoin. Like any new node, it needs a join token or a cluster secret.
      operationId: lift_revocation
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: The revocation was lifted
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                unknown_cluster:
                  $ref: '#/components/examples/unknown_cluster'
                unknown_revocation:
                  $ref: '#/components/examples/unknown_revocation'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/rooms:
    get:
      tags:
      - access
      summary: List rooms
      description: |-
        Only rooms that have members are listed. For up to 40 seconds after a restart or failover, the
        request fails with `rooms_recovering`.
      operationId: list_rooms
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: A page of rooms
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoomPage'
              example:
                items:
                - member_count: 1
                  name: game-7
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded-or-rooms_recovering'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - nodes
  /v1/clusters/{cluster}/rooms/{room}:
    get:
      tags:
      - access
      summary: Get a room's members
      description: |-
        Rooms do not have to be created, so an unused name returns an empty list of members. For up to
        40 seconds after a restart or failover, the request fails with `rooms_recovering`.
      operationId: get_room
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: room
        in: path
        description: The percent-encoded room name, up to 255 bytes of UTF-8, or `-` to use `name` instead.
        required: true
        schema:
          type: string
          maxLength: 255
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: game-7
      - name: name
        in: query
        description: |-
          The room's name, if `room` is `-`. Use this for names that HTTP clients or proxies would
          alter in a path, such as `..` or `a/b`.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: The room
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoomView'
              example:
                members:
                - id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  metadata:
                    team: red
                  name: laptop
                  owner: user-42
                  tags:
                  - player
                name: game-7
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded-or-rooms_recovering'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - nodes
    delete:
      tags:
      - access
      summary: Close a room
      description: |-
        Removes all members, which receive the error `room_closed`. Passes (JWTs) that were issued
        earlier can no longer be used to enter the room.
      operationId: close_room
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: room
        in: path
        description: The percent-encoded room name, up to 255 bytes of UTF-8, or `-` to use `name` instead.
        required: true
        schema:
          type: string
          maxLength: 255
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: game-7
      - name: name
        in: query
        description: |-
          The room's name, if `room` is `-`. Use this for names that HTTP clients or proxies would
          alter in a path, such as `..` or `a/b`.
        required: false
        schema:
          type: string
      - name: reason
        in: query
        description: |-
          A message for the removed members, up to 255 bytes of UTF-8. Control characters are replaced
          with U+FFFD.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: The room was closed
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoomRemoval'
              example:
                removed: 1
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster-or-older_servers'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/rooms/{room}/members/{id}:
    delete:
      tags:
      - access
      summary: Remove a member from a room
      description: |-
        The node receives the error `removed_from_room`, and cannot return with a pass (JWT) that was
        issued earlier. This also works if the node is offline or has not entered the room yet.
      operationId: remove_room_member
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: room
        in: path
        description: The percent-encoded room name, up to 255 bytes of UTF-8, or `-` to use `name` instead.
        required: true
        schema:
          type: string
          maxLength: 255
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: game-7
      - name: id
        in: path
        description: The node ID
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      - name: name
        in: query
        description: |-
          The room's name, if `room` is `-`. Use this for names that HTTP clients or proxies would
          alter in a path, such as `..` or `a/b`.
        required: false
        schema:
          type: string
      - name: reason
        in: query
        description: |-
          A message for the removed members, up to 255 bytes of UTF-8. Control characters are replaced
          with U+FFFD.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: The node is no longer in the room
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoomRemoval'
              example:
                removed: 1
        '400':
          description: Bad Request
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                bad_node_id:
                  $ref: '#/components/examples/bad_node_id'
                bad_query:
                  $ref: '#/components/examples/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster-or-older_servers'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - nodes
  /v1/clusters/{cluster}/rules:
    get:
      tags:
      - access
      summary: Get the access rules
      description: |-
        The response is standard JSON by default. If the rules contain comments, send
        `Accept: application/jsonc` to get the text as it was submitted.
      operationId: get_rules
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The cluster's access rules
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AccessRules'
              example:
                rules:
                - allow:
                  - connect
                  from:
                  - '*'
                  name: own devices
                  to:
                  - same-owner
                tests:
                - deny:
                  - '*'
                  from:
                    owner: ann
                  to:
                    owner: bob
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/no_rules-or-unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    put:
      tags:
      - access
      summary: Replace the access rules
      description: |-
        If the document is invalid or one of its tests fails, the request is rejected and the error's
        `detail` points to the location of the problem. Existing connections that the new rules do not
        allow are closed.

        The document may contain `//` comments, `/* */` comments and trailing commas.
      operationId: put_rules
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: dry_run
        in: query
        description: Validate the document and run its tests without saving it.
        required: false
        schema:
          type: boolean
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/AccessRules'
            example:
              rules:
              - allow:
                - connect
                from:
                - '*'
                name: own devices
                to:
                - same-owner
              tests:
              - deny:
                - '*'
                from:
                  owner: ann
                to:
                  owner: bob
        required: true
      responses:
        '200':
          description: The new access rules
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AccessRules'
              example:
                rules:
                - allow:
                  - connect
                  from:
                  - '*'
                  name: own devices
                  to:
                  - same-owner
                tests:
                - deny:
                  - '*'
                  from:
                    owner: ann
                  to:
                    owner: bob
        '400':
          description: Bad Request
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                bad_json:
                  $ref: '#/components/examples/bad_json'
                bad_query:
                  $ref: '#/components/examples/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster-or-older_servers'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
    delete:
      tags:
      - access
      summary: Remove the access rules
      description: Without access rules, every node is allowed to perform every action.
      operationId: remove_rules
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      responses:
        '204':
          description: The access rules were removed
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/no_rules-or-unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/rules/explain:
    get:
      tags:
      - access
      summary: Explain which access rules match two nodes
      description: |-
        Returns the actions that the node `from` may perform on the node `to`, and the rules that allow
        them.
      operationId: explain_rules
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: from
        in: query
        description: The name or ID of the node that initiates the connection.
        required: true
        schema:
          type: string
        example: alice
      - name: to
        in: query
        description: The name or ID of the node that it connects to.
        required: true
        schema:
          type: string
        example: bob
      responses:
        '200':
          description: The allowed actions and the matching rules
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AccessExplanation'
              example:
                allowed:
                - connect
                has_rules: true
                rules:
                - allow:
                  - connect
                  index: 0
                  name: own devices
                shared_rooms: []
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/secrets:
    get:
      tags:
      - cluster-secrets
      summary: List cluster secrets
      description: Secret values are not included in the response.
      operationId: list_cluster_secrets
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The active cluster secrets
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterSecretList'
              example:
                items:
                - created_unix_ms: 1795321568536
                  id: hdtrfxtb456mki2m
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    post:
      tags:
      - cluster-secrets
      summary: Add a cluster secret
      description: |-
        Nodes can join with any of the cluster's secrets. To rotate a secret without disconnecting any
        nodes, add a new secret, distribute it to the nodes, and then delete the old one.
      operationId: add_cluster_secret
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewClusterSecret'
            example:
              secret: null
        required: true
      responses:
        '201':
          description: The new cluster secret
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreatedClusterSecret'
              example:
                secret:
                  created_unix_ms: 1795321568536
                  id: hdtrfxtb456mki2m
                value: mps1vc5z6bj27jymiwzeb32j3hcruwvpbb5worg3xiz6p2hk2tagx3doocdt
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                cluster_full:
                  $ref: '#/components/examples/cluster_full'
                foreign_cluster:
                  $ref: '#/components/examples/foreign_cluster'
                known_secret:
                  $ref: '#/components/examples/known_secret'
                raft_secret:
                  $ref: '#/components/examples/raft_secret'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/secrets/{id}:
    delete:
      tags:
      - cluster-secrets
      summary: Delete a cluster secret
      description: Nodes that have already joined with the secret remain members and can still reconnect.
      operationId: drop_cluster_secret
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The secret's ID
        required: true
        schema:
          type: string
        example: hdtrfxtb456mki2m
      responses:
        '204':
          description: The secret was deleted
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                unknown_cluster:
                  $ref: '#/components/examples/unknown_cluster'
                unknown_secret:
                  $ref: '#/components/examples/unknown_secret'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/seeds:
    get:
      tags:
      - seeds
      summary: List the seeds of a cluster
      operationId: list_seeds
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The cluster's seeds
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedList'
              example:
                items:
                - allocations: 212
                  approved: true
                  capacity: 5000
                  created_unix_ms: 1794934148047
                  draining: false
                  hint: null
                  host: rendezvous.example.org
                  name: seed1
                  network_type: PUBLIC
                  origin: operator
                  port: 8080
                  public: true
                  public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                  reason: null
                  region: eu
                  relay: false
                  state: open
                  status: up
                  verified_unix_ms: 1795321538536
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - seeds
    post:
      tags:
      - seeds
      summary: Register the calling server as a seed
      description: |-
        Only servers call this operation. To add a seed yourself, use
        `PUT /v1/clusters/{cluster}/seeds/{name}`.

        No admin token is required, because the request is signed with the server's seed key and a join
        token. The cluster does not rely on the new seed until an operator approves it.
      operationId: register_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RegistrationBody'
            example:
              host: rendezvous2.example.org
              issued_unix_ms: 1795321568536
              name: seed2
              network_type: PUBLIC
              port: 8080
              public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
              signature: f57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhmf57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhma
              token: q3syxllr4vydoq5c
              token_signature: f57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhmf57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhma
        required: true
      responses:
        '200':
          description: The seed was already registered. The response contains its current state
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedView'
              example:
                allocations: 212
                approved: true
                capacity: 5000
                created_unix_ms: 1794934148047
                draining: false
                hint: null
                host: rendezvous.example.org
                name: seed1
                network_type: PUBLIC
                origin: operator
                port: 8080
                public: true
                public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                reason: null
                region: eu
                relay: false
                state: open
                status: up
                verified_unix_ms: 1795321538536
        '201':
          description: The seed was registered
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedView'
              example:
                allocations: 212
                approved: true
                capacity: 5000
                created_unix_ms: 1794934148047
                draining: false
                hint: null
                host: rendezvous.example.org
                name: seed1
                network_type: PUBLIC
                origin: operator
                port: 8080
                public: true
                public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                reason: null
                region: eu
                relay: false
                state: open
                status: up
                verified_unix_ms: 1795321538536
        '400':
          $ref: '#/components/responses/bad_json'
        '403':
          description: Forbidden
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                bad_registration:
                  $ref: '#/components/examples/bad_registration'
                bad_token:
                  $ref: '#/components/examples/bad_token'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                cluster_full:
                  $ref: '#/components/examples/cluster_full'
                foreign_cluster:
                  $ref: '#/components/examples/foreign_cluster'
                seed_address_taken:
                  $ref: '#/components/examples/seed_address_taken'
                seed_approved:
                  $ref: '#/components/examples/seed_approved'
                seed_name_taken:
                  $ref: '#/components/examples/seed_name_taken'
                stale_registration:
                  $ref: '#/components/examples/stale_registration'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          description: Unprocessable Entity
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                clock_skew:
                  $ref: '#/components/examples/clock_skew'
                invalid:
                  $ref: '#/components/examples/invalid'
                public_seed_in_private_cluster:
                  $ref: '#/components/examples/public_seed_in_private_cluster'
                seed_address_refused:
                  $ref: '#/components/examples/seed_address_refused'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
  /v1/clusters/{cluster}/seeds/invitations:
    post:
      tags:
      - seeds
      summary: Invite a public machine to become a seed
      description: |-
        The seed provides the cluster with STUN, a relay and a public entry point. It does not receive
        any of this server's secrets. The seed becomes active when it first establishes a connection
        with this server.
      operationId: invite_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewSeedInvitation'
            example:
              host: seed.example.org
              name: cloud
        required: true
      responses:
        '201':
          description: The new invitation
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreatedSeedInvitation'
              example:
                docker: docker run --detach --name meetpoint-seed --restart unless-stopped --network host --log-driver json-file --log-opt max-size=10m --log-opt max-file=5 --read-only --cap-drop ALL --security-opt no-new-privileges --volume meetpoint-seed:/data meetpoint seed mpi1r4hprq2iswmqliiptqtychuyrilajarwpdxxrskodh4fld2jv2yq
                expires_unix_ms: 1795407968536
                id: r4hprq2iswmqk
                install: null
                invitation: mpi1r4hprq2iswmqliiptqtychuyrilajarwpdxxrskodh4fld2jv2yq
                needs_address: false
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/cluster_full-or-foreign_cluster-or-seed_address_taken'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          description: Unprocessable Entity
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                declared_public_but_private:
                  $ref: '#/components/examples/declared_public_but_private'
                invalid:
                  $ref: '#/components/examples/invalid'
                public_seed_in_private_cluster:
                  $ref: '#/components/examples/public_seed_in_private_cluster'
                seed_address_refused:
                  $ref: '#/components/examples/seed_address_refused'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - seeds
  /v1/clusters/{cluster}/seeds/{name}:
    get:
      tags:
      - seeds
      summary: Get a seed
      operationId: get_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The seed's name
        required: true
        schema:
          type: string
        example: seed1
      responses:
        '200':
          description: The seed
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedView'
              example:
                allocations: 212
                approved: true
                capacity: 5000
                created_unix_ms: 1794934148047
                draining: false
                hint: null
                host: rendezvous.example.org
                name: seed1
                network_type: PUBLIC
                origin: operator
                port: 8080
                public: true
                public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                reason: null
                region: eu
                relay: false
                state: open
                status: up
                verified_unix_ms: 1795321538536
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_seed'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - seeds
    put:
      tags:
      - seeds
      summary: Add or replace a seed
      description: |-
        When a `DYNAMIC` cluster gets its first approved public seed, its effective network type changes
        to `PUBLIC`. Add `"relay": true` to also connect the nodes that have no direct path.
      operationId: put_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The seed's name
        required: true
        schema:
          type: string
        example: seed1
      - name: dry_run
        in: query
        description: Report what would happen without changing anything.
        required: false
        schema:
          type: boolean
        example: false
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SeedBody'
            example:
              host: rendezvous.example.org
              port: 8080
              relay: true
        required: true
      responses:
        '200':
          description: The seed was replaced, or the request was a dry run
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedChanged'
              example:
                dry_run: false
                effect:
                  effective: PUBLIC
                  effective_before: PRIVATE
                  rejected: []
                  relay: true
                  summary:
                  - The cluster's effective network type changes to PUBLIC.
                  - 2 nodes will be upgraded to public connectivity if the seed's STUN port is reachable over UDP.
                  upgraded: 2
                seed:
                  allocations: 212
                  approved: true
                  capacity: 5000
                  created_unix_ms: 1794934148047
                  draining: false
                  hint: null
                  host: rendezvous.example.org
                  name: seed1
                  network_type: PUBLIC
                  origin: operator
                  port: 8080
                  public: true
                  public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                  reason: null
                  region: eu
                  relay: false
                  state: open
                  status: up
                  verified_unix_ms: 1795321538536
                warning: null
        '201':
          description: The seed was added
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedChanged'
              example:
                dry_run: false
                effect:
                  effective: PUBLIC
                  effective_before: PRIVATE
                  rejected: []
                  relay: true
                  summary:
                  - The cluster's effective network type changes to PUBLIC.
                  - 2 nodes will be upgraded to public connectivity if the seed's STUN port is reachable over UDP.
                  upgraded: 2
                seed:
                  allocations: 212
                  approved: true
                  capacity: 5000
                  created_unix_ms: 1794934148047
                  draining: false
                  hint: null
                  host: rendezvous.example.org
                  name: seed1
                  network_type: PUBLIC
                  origin: operator
                  port: 8080
                  public: true
                  public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                  reason: null
                  region: eu
                  relay: false
                  state: open
                  status: up
                  verified_unix_ms: 1795321538536
                warning: null
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/cluster_full-or-foreign_cluster-or-seed_address_taken'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          description: Unprocessable Entity
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                bad_seed_in_public_cluster:
                  $ref: '#/components/examples/bad_seed_in_public_cluster'
                declared_private_but_public:
                  $ref: '#/components/examples/declared_private_but_public'
                declared_public_but_private:
                  $ref: '#/components/examples/declared_public_but_private'
                invalid:
                  $ref: '#/components/examples/invalid'
                public_seed_in_private_cluster:
                  $ref: '#/components/examples/public_seed_in_private_cluster'
                seed_address_refused:
                  $ref: '#/components/examples/seed_address_refused'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - seeds
    delete:
      tags:
      - seeds
      summary: Delete a seed
      description: |-
        If you delete the last public seed of a `DYNAMIC` cluster, its effective network type changes to
        `PRIVATE`.
      operationId: delete_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The seed's name
        required: true
        schema:
          type: string
        example: seed1
      - name: dry_run
        in: query
        description: Report what would happen without changing anything.
        required: false
        schema:
          type: boolean
        example: false
      responses:
        '200':
          description: The seed was deleted, or the request was a dry run
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedChanged'
              example:
                dry_run: false
                effect:
                  effective: PUBLIC
                  effective_before: PRIVATE
                  rejected: []
                  relay: true
                  summary:
                  - The cluster's effective network type changes to PUBLIC.
                  - 2 nodes will be upgraded to public connectivity if the seed's STUN port is reachable over UDP.
                  upgraded: 2
                seed:
                  allocations: 212
                  approved: true
                  capacity: 5000
                  created_unix_ms: 1794934148047
                  draining: false
                  hint: null
                  host: rendezvous.example.org
                  name: seed1
                  network_type: PUBLIC
                  origin: operator
                  port: 8080
                  public: true
                  public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                  reason: null
                  region: eu
                  relay: false
                  state: open
                  status: up
                  verified_unix_ms: 1795321538536
                warning: null
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_seed'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '422':
          description: Unprocessable Entity
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                no_seed_in_public_cluster:
                  $ref: '#/components/examples/no_seed_in_public_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - seeds
    patch:
      tags:
      - seeds
      summary: Approve a seed or withdraw its approval
      operationId: change_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The seed's name
        required: true
        schema:
          type: string
        example: seed1
      - name: dry_run
        in: query
        description: Report what would happen without changing anything.
        required: false
        schema:
          type: boolean
        example: false
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SeedChange'
            example:
              approved: true
        required: true
      responses:
        '200':
          description: The seed was updated, or the request was a dry run
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedChanged'
              example:
                dry_run: false
                effect:
                  effective: PUBLIC
                  effective_before: PRIVATE
                  rejected: []
                  relay: true
                  summary:
                  - The cluster's effective network type changes to PUBLIC.
                  - 2 nodes will be upgraded to public connectivity if the seed's STUN port is reachable over UDP.
                  upgraded: 2
                seed:
                  allocations: 212
                  approved: true
                  capacity: 5000
                  created_unix_ms: 1794934148047
                  draining: false
                  hint: null
                  host: rendezvous.example.org
                  name: seed1
                  network_type: PUBLIC
                  origin: operator
                  port: 8080
                  public: true
                  public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                  reason: null
                  region: eu
                  relay: false
                  state: open
                  status: up
                  verified_unix_ms: 1795321538536
                warning: null
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_seed'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          description: Unprocessable Entity
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                bad_seed_in_public_cluster:
                  $ref: '#/components/examples/bad_seed_in_public_cluster'
                invalid:
                  $ref: '#/components/examples/invalid'
                no_seed_in_public_cluster:
                  $ref: '#/components/examples/no_seed_in_public_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - seeds
  /v1/clusters/{cluster}/seeds/{name}/drain:
    get:
      tags:
      - seeds
      summary: Get a seed if it is being drained
      operationId: get_seed_drain
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The seed's name
        required: true
        schema:
          type: string
        example: seed1
      responses:
        '200':
          description: The draining seed
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedView'
              example:
                allocations: 212
                approved: true
                capacity: 5000
                created_unix_ms: 1794934148047
                draining: false
                hint: null
                host: rendezvous.example.org
                name: seed1
                network_type: PUBLIC
                origin: operator
                port: 8080
                public: true
                public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                reason: null
                region: eu
                relay: false
                state: open
                status: up
                verified_unix_ms: 1795321538536
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                not_set:
                  $ref: '#/components/examples/not_set'
                unknown_cluster:
                  $ref: '#/components/examples/unknown_cluster'
                unknown_seed:
                  $ref: '#/components/examples/unknown_seed'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
      - scoped:
        - seeds
    put:
      tags:
      - seeds
      summary: Drain a seed
      description: |-
        Nodes move to other relays, and new `iceServers` lists point to other relays. Existing
        allocations are not deleted. The drain is complete when the seed's `allocations` count reaches
        zero.
      operationId: drain_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The seed's name
        required: true
        schema:
          type: string
        example: seed1
      responses:
        '200':
          description: The updated seed
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedView'
              example:
                allocations: 212
                approved: true
                capacity: 5000
                created_unix_ms: 1794934148047
                draining: false
                hint: null
                host: rendezvous.example.org
                name: seed1
                network_type: PUBLIC
                origin: operator
                port: 8080
                public: true
                public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                reason: null
                region: eu
                relay: false
                state: open
                status: up
                verified_unix_ms: 1795321538536
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_seed'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                foreign_cluster:
                  $ref: '#/components/examples/foreign_cluster'
                not_drainable:
                  $ref: '#/components/examples/not_drainable'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - seeds
    delete:
      tags:
      - seeds
      summary: Stop draining a seed
      operationId: undrain_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The seed's name
        required: true
        schema:
          type: string
        example: seed1
      responses:
        '200':
          description: The updated seed
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedView'
              example:
                allocations: 212
                approved: true
                capacity: 5000
                created_unix_ms: 1794934148047
                draining: false
                hint: null
                host: rendezvous.example.org
                name: seed1
                network_type: PUBLIC
                origin: operator
                port: 8080
                public: true
                public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                reason: null
                region: eu
                relay: false
                state: open
                status: up
                verified_unix_ms: 1795321538536
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_seed'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - seeds
  /v1/clusters/{cluster}/sync/metadata:
    post:
      tags:
      - blocks
      summary: List changes to block metadata
      description: |-
        Use this operation to keep a local copy of the metadata up to date. A node can authenticate by
        signing the request, as described for `POST /v1/clusters/{cluster}/sync/request`.
      operationId: sync_metadata
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MetadataSyncBody'
            example:
              after: 000000000000002a
        required: true
      responses:
        '200':
          description: A page of changes, limited to 1,000 blocks and about 1 MiB
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MetadataSyncView'
              example:
                items:
                - blockId: films/1
                  hash: 3f1c9a0b5d7e2468
                  metadata:
                    checksum: sha256:530843711c5b8bee49c6c27d12160ec73b5f1402595e432724a75f135c9f73ee
                    created: 1795321568536
                    expires: null
                    fields:
                      codec: av1
                    owner: studio
                    redundancy: 2
                    size: 300000
                  version: 000000000000002b
                more: false
                next: 000000000000002b
                split: []
                stale: false
                whole: []
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/clusters/{cluster}/sync/request:
    post:
      tags:
      - blocks
      summary: Compare a node's blocks with the block directory
      description: |-
        A node that has been offline uses this operation so that it only has to report what changed.

        The node authenticates with an `Authorization: Node TEXT` header, as described for
        `GET /v1/clusters/{cluster}/blocks/{block}`. Here the signed payload is
        `POST /v1/clusters/... HASH`, where `HASH` is the hex-encoded SHA-256 hash of the request body.
      operationId: sync_blocks
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        description: The start and end of a hash range, followed by a compact summary (sketch) of the node's blocks in that range. The protocol specification in the Meetpoint manual defines the encoding. The maximum size is 256 KiB.
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
            example: (binary data)
        required: true
      responses:
        '200':
          description: The differences, or their estimated number if there are too many
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SyncView'
              example:
                announce:
                - 3f1c9a0b5d7e2468
                known: 1000000
                tooMany: null
                withdraw:
                - films/1
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-bad_signature-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '413':
          $ref: '#/components/responses/body_too_large'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
  /v1/clusters/{cluster}/sync/temperature:
    post:
      tags:
      - blocks
      summary: List changes to block temperatures
      description: |-
        Use this operation to keep a local copy of the temperatures up to date. A node can authenticate
        by signing the request, as described for `POST /v1/clusters/{cluster}/sync/request`.
      operationId: sync_temperatures
      parameters:
      - name: cluster
        in: path
        description: The cluster name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TemperatureSyncBody'
            example:
              since: 1795321568536
        required: true
      responses:
        '200':
          description: A page of up to 1,000 recently used blocks
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TemperatureSyncView'
              example:
                halfLifeMs: 3600000
                items:
                - at: 1795321568536
                  blockId: films/1
                  temperature: 2.5
                more: false
                next: 01c8b3d000000000000000000000000000000000
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-admin_network-or-forbidden-or-locked_out'
        '404':
          $ref: '#/components/responses/unknown_cluster-or-unknown_node'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/foreign_cluster'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/control/open:
    post:
      tags:
      - control
      summary: Open a long-polling control channel
      description: |-
        Use this when a WebSocket is not available. The node must join over the new channel within
        10 seconds.
      operationId: open_channel
      responses:
        '200':
          description: The channel token, or a rejection
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/OpenedChannel'
              example:
                channel: f57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhmq
                rejected: null
        '403':
          description: Forbidden
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                secret_differs:
                  $ref: '#/components/examples/secret_differs'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
  /v1/control/receive:
    post:
      tags:
      - control
      summary: Wait for messages on a control channel
      description: |-
        This request is safe to retry. If an earlier request on the same channel is still waiting, it
        returns immediately.
      operationId: receive_on_channel
      parameters:
      - name: meetpoint-channel
        in: header
        description: The channel token
        required: true
        schema:
          type: string
        example: f57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhmq
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MessagePoll'
            example:
              received: 6
              wait_ms: 20000
        required: true
      responses:
        '200':
          description: Any unacknowledged messages
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ServerMessages'
              example:
                closed: false
                first: 6
                messages:
                - '{"type":"pong","seq":1}'
        '400':
          $ref: '#/components/responses/bad_json-or-bad_request'
        '404':
          $ref: '#/components/responses/unknown_channel'
        '408':
          $ref: '#/components/responses/timeout'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
  /v1/control/send:
    post:
      tags:
      - control
      summary: Send messages on a control channel
      description: This request is safe to retry, because the server ignores duplicate messages.
      operationId: send_on_channel
      parameters:
      - name: meetpoint-channel
        in: header
        description: The channel token
        required: true
        schema:
          type: string
        example: f57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhmq
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessages'
            example:
              close: false
              first: 4
              messages:
              - '{"type":"ping","seq":1}'
        required: true
      responses:
        '204':
          description: The messages were accepted
        '400':
          $ref: '#/components/responses/bad_json-or-bad_request'
        '404':
          $ref: '#/components/responses/unknown_channel'
        '408':
          $ref: '#/components/responses/timeout'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
  /v1/drain:
    post:
      tags:
      - status
      summary: Drain and shut down the server
      description: |-
        The server starts failing its readiness probe, rejects new joins and allocations, and instructs
        its nodes to move to another server. It exits when all nodes have left or when the timeout
        expires.
      operationId: drain
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewDrain'
            example:
              timeout_s: 30
        required: true
      responses:
        '202':
          description: The drain has started, or was already in progress
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DrainView'
              example:
                until_unix_ms: 1795321568536
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/events:
    get:
      tags:
      - events
      summary: Stream events
      description: |-
        Events are delivered as server-sent events, or over a WebSocket if the client requests an
        upgrade. The event types are documented in `/asyncapi.yaml`.

        To resume a stream, use the `after` parameter or the `Last-Event-ID` header. If some of the
        missed events are no longer available, the server sends a `system:gap` event.
      operationId: watch_events
      parameters:
      - name: types
        in: query
        description: |-
          A comma-separated list of event types to receive. Stream control events (`system:*`) are
          always sent.
        required: false
        schema:
          type: string
        example: node:announce,node:leave
      - name: cluster
        in: query
        description: |-
          Receive only events from this cluster. A token that is restricted to one cluster never
          receives events from other clusters.
        required: false
        schema:
          type: string
        example: default
      - name: after
        in: query
        description: |-
          The `id` or `seq` of the event to resume after. Use 0 to start from the first event. If
          omitted, only new events are sent.
        required: false
        schema:
          type: string
      - name: last
        in: query
        description: |-
          Start by replaying up to this many of the most recent events that match the filters. Ignored
          when resuming with `after` or `Last-Event-ID`.
        required: false
        schema:
          type: integer
          format: int64
          maximum: 4294967295
          minimum: 0
        example: 10
      - name: for_s
        in: query
        description: Close the stream after this many seconds. If omitted, the stream stays open indefinitely.
        required: false
        schema:
          type: integer
          format: int64
          maximum: 3600
          minimum: 1
        example: 5
      - name: ticket
        in: query
        description: |-
          A ticket from `POST /v1/events/tickets`. It authenticates a WebSocket connection in place of
          an API token.
        required: false
        schema:
          type: string
      - name: Last-Event-ID
        in: header
        description: The `id` of the last event that the client received
        required: false
        schema:
          type: string
      responses:
        '101':
          description: The connection was upgraded to a WebSocket
        '200':
          description: A continuous stream of server-sent events
          content:
            text/event-stream:
              schema:
                type: string
              example: |+
                id: 00c5d1a2b3e4f596-7
                event: node:leave
                data: {"id":"00c5d1a2b3e4f596-7","seq":7,"type":"node:leave","data":{"node":"3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa","graceful":true},"timestamp":1795321568536,"sender":"node:3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa","cluster":"default"}

        '400':
          description: Bad Request
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                bad_event_id:
                  $ref: '#/components/examples/bad_event_id'
                bad_query:
                  $ref: '#/components/examples/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '406':
          description: Not Acceptable
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                not_acceptable:
                  $ref: '#/components/examples/not_acceptable'
        '408':
          $ref: '#/components/responses/timeout'
        '426':
          $ref: '#/components/responses/upgrade_required'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/events/tickets:
    post:
      tags:
      - events
      summary: Create a single-use WebSocket ticket
      description: |-
        Clients that cannot set the `Authorization` header, such as browsers, can authenticate a
        WebSocket connection by putting a ticket in the URL. Never put an API token in a URL.
      operationId: create_event_ticket
      responses:
        '201':
          description: The new ticket
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Ticket'
              example:
                expires_unix_ms: 1795321598536
                ticket: sfbcoambf7yp67cpafef5ri57kb7xfp3c3e4emqwyfdflgrga2lq
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/history:
    get:
      tags:
      - status
      summary: Get key metrics for the last hour or day
      description: The leader keeps the history in memory, so it is reset after a restart or a failover.
      operationId: get_history
      parameters:
      - name: range
        in: query
        description: |-
          The time range: `hour` (the default) for the last hour in one-minute intervals, or `day` for
          the last day in ten-minute intervals.
        required: false
        schema:
          type: string
          description: The time range of the metrics history.
          enum:
          - hour
          - day
        example: hour
      responses:
        '200':
          description: A time series of key metrics
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/HistoryView'
              example:
                items:
                - direct_share: 0.9
                  joins_per_minute: 4.0
                  nodes: 120.0
                  relayed_bytes_per_second: 52000.0
                  unix_ms: 1795321568536
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/notifications:
    get:
      tags:
      - status
      summary: List notification channels and recent deliveries
      description: Failed deliveries include an error message.
      operationId: list_notifications
      responses:
        '200':
          description: The channels and deliveries
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NotificationsView'
              example:
                channels:
                - channel: ntfy
                  receiver: https://ntfy.example.org
                deliveries:
                - attempts: 1
                  channel: ntfy
                  created_unix_ms: 1795321568536
                  due_unix_ms: null
                  error: null
                  id: msg_5c0f0d7d6f1b4c0e9a3e27d1c0a4b8f2
                  state: delivered
                  title: alice is offline
                  type: node.offline
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/notifications/test:
    post:
      tags:
      - status
      summary: Send a test notification over every channel
      description: The server makes one attempt per channel and waits up to 25 seconds for the results.
      operationId: test_notifications
      responses:
        '200':
          description: The result for each channel
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChannelTestList'
              example:
                items:
                - channel: slack
                  error: 'the receiver returned HTTP 404 Not Found (check the URL): no_service'
                  receiver: https://hooks.slack.com
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/relay/credentials:
    post:
      tags:
      - relay
      summary: Create time-limited STUN and TURN credentials
      description: |-
        Instead of an API token, you can authenticate with a pass (JWT) that has the claim
        `"relay": true` and no `node` claim. In that case, the credentials expire no later than the
        pass.
      operationId: create_relay_credentials
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewCredentials'
            example:
              lifetime_s: 43200
              user: alice
        required: true
      responses:
        '200':
          description: The new credentials
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Credentials'
              example:
                expires_unix_ms: 1795364768000
                iceServers:
                - credential: F2LbfkD2F8qjBxbsJdkSuW2dUDs=
                  urls:
                  - stun:203.0.113.10:3478
                  - turn:203.0.113.10:3478?transport=udp
                  username: 1795364768:alice
                password: F2LbfkD2F8qjBxbsJdkSuW2dUDs=
                username: 1795364768:alice
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden-or-locked_out'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/relay_off'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - relay-issue
      - scoped:
        - relay-credentials
  /v1/relay/endpoints:
    get:
      tags:
      - relay
      summary: List relay URLs
      description: |-
        Returns the URLs, ports and certificate of each relay. Use these URLs in applications that
        generate their own credentials.
      operationId: list_relay_endpoints
      responses:
        '200':
          description: The relays
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RelayEndpointList'
              example:
                items:
                - certificate:
                    expires_unix_ms: 1803097568000
                    issuer: Let's Encrypt E7
                    matches_urls: true
                    self_signed: false
                  cluster: null
                  ports: 49152-65535
                  ports_setting: --relay-ports
                  relay: server:0
                  urls:
                  - stun:203.0.113.10:3478
                  - turn:203.0.113.10:3478?transport=udp
                  - turns:turn.example.org:443?transport=tcp
                  withheld: []
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/relay/quotas:
    get:
      tags:
      - relay
      summary: List daily relay quotas
      operationId: list_relay_quotas
      parameters:
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: A page of quotas
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RelayQuotaPage'
              example:
                items:
                - bytes_per_day: 5000000000
                  user: '*'
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/relay/quotas/{user}:
    get:
      tags:
      - relay
      summary: Get a user's daily relay quota
      description: Use `*` as the user to get the default quota.
      operationId: get_relay_quota
      parameters:
      - name: user
        in: path
        description: |-
          The user's name, percent-encoded. For credentials obtained with a pass (JWT), the user is
          `CLUSTER/OWNER`.
        required: true
        schema:
          type: string
          maxLength: 508
          minLength: 1
        example: alice
      responses:
        '200':
          description: The quota
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RelayQuotaView'
              example:
                bytes_per_day: 5000000000
                user: '*'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/not_set'
        '408':
          $ref: '#/components/responses/timeout'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    put:
      tags:
      - relay
      summary: Set a user's daily relay quota
      description: |-
        Use `*` as the user to set the default quota for all users. When a user reaches their quota, all
        of their allocations are deleted, and they cannot create new ones until midnight UTC. The
        nodes of an owner count as the user `CLUSTER/OWNER`.
      operationId: put_relay_quota
      parameters:
      - name: user
        in: path
        description: |-
          The user's name, percent-encoded. For credentials obtained with a pass (JWT), the user is
          `CLUSTER/OWNER`.
        required: true
        schema:
          type: string
          maxLength: 508
          minLength: 1
        example: alice
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewRelayQuota'
            example:
              bytes_per_day: 5000000000
        required: true
      responses:
        '204':
          description: The quota was set
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/older_servers-or-relay_full'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - relay-quotas
      - scoped:
        - relay-credentials
    delete:
      tags:
      - relay
      summary: Remove a user's daily relay quota
      operationId: remove_relay_quota
      parameters:
      - name: user
        in: path
        description: |-
          The user's name, percent-encoded. For credentials obtained with a pass (JWT), the user is
          `CLUSTER/OWNER`.
        required: true
        schema:
          type: string
          maxLength: 508
          minLength: 1
        example: alice
      responses:
        '204':
          description: The quota was removed. The default quota now applies, if one is set
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - relay-quotas
      - scoped:
        - relay-credentials
  /v1/relay/refusals:
    get:
      tags:
      - relay
      summary: List relay refusals
      description: |-
        Returns the requests and packets that the relays of all servers and seeds have rejected, and
        the setting that caused each refusal. A relay forgets its refusals when it restarts.
      operationId: list_relay_refusals
      responses:
        '200':
          description: The refusals
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RelayRefusalList'
              example:
                items:
                - account: null
                  client: 20.0.0.7:40001
                  cluster: null
                  count: 3
                  last_unix_ms: 1795321568536
                  message: 'peer rejected (403): its address is on the deny list'
                  peer: 10.0.0.5:10000
                  reason: denied_peer
                  relay: server:0
                  setting: --relay-deny-peer
                  user: alice
                missing: []
                totals:
                  denied_peer: 3
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/relay/revocations/{user}:
    get:
      tags:
      - relay
      summary: Get the revocation of a user's relay credentials
      operationId: get_relay_revocation
      parameters:
      - name: user
        in: path
        description: |-
          The user's name, percent-encoded. For credentials obtained with a pass (JWT), the user is
          `CLUSTER/OWNER`.
        required: true
        schema:
          type: string
          maxLength: 508
          minLength: 1
        example: alice
      responses:
        '200':
          description: The revocation
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RelayRevocationView'
              example:
                revoked_unix_ms: 1795321568536
                user: alice
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/not_set'
        '408':
          $ref: '#/components/responses/timeout'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    put:
      tags:
      - relay
      summary: Revoke a user's time-limited relay credentials
      description: |-
        Allocations created with these credentials are deleted on all servers. Credentials that the
        server issues after the revocation are not affected, unless you repeat the request.
      operationId: revoke_relay_credentials
      parameters:
      - name: user
        in: path
        description: |-
          The user's name, percent-encoded. For credentials obtained with a pass (JWT), the user is
          `CLUSTER/OWNER`.
        required: true
        schema:
          type: string
          maxLength: 508
          minLength: 1
        example: alice
      responses:
        '204':
          description: The credentials were revoked
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/older_servers-or-relay_full'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
    delete:
      tags:
      - relay
      summary: Restore a user's revoked relay credentials
      description: This lifts the revocation, so the credentials are accepted again until they expire.
      operationId: restore_relay_credentials
      parameters:
      - name: user
        in: path
        description: |-
          The user's name, percent-encoded. For credentials obtained with a pass (JWT), the user is
          `CLUSTER/OWNER`.
        required: true
        schema:
          type: string
          maxLength: 508
          minLength: 1
        example: alice
      responses:
        '204':
          description: The user's credentials are no longer revoked
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/relay/secrets:
    get:
      tags:
      - relay
      summary: List TURN credential secrets
      description: Secret values are not included in the response.
      operationId: list_relay_secrets
      responses:
        '200':
          description: The accepted secrets
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SecretList'
              example:
                items:
                - accepted_until_unix_ms: null
                  created_unix_ms: 1795321568536
                  id: '2'
                  state: current
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/relay_off'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    post:
      tags:
      - relay
      summary: Add a TURN credential secret
      description: |-
        From now on, the server issues credentials using the new secret. Each previous secret remains
        valid until the last credential derived from it expires, and is then deleted. Existing
        allocations are not affected.
      operationId: add_relay_secret
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewSecret'
            example:
              overlap_s: 43200
        required: true
      responses:
        '201':
          description: The new secret
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreatedSecret'
              example:
                secret:
                  accepted_until_unix_ms: null
                  created_unix_ms: 1795321568536
                  id: '2'
                  state: current
                value: f57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhmq
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                known_relay_secret:
                  $ref: '#/components/examples/known_relay_secret'
                raft_secret:
                  $ref: '#/components/examples/raft_secret'
                relay_full:
                  $ref: '#/components/examples/relay_full'
                relay_off:
                  $ref: '#/components/examples/relay_off'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/relay/secrets/{id}:
    delete:
      tags:
      - relay
      summary: Delete a TURN credential secret
      description: |-
        Credentials derived from the secret become invalid immediately, and allocations created with
        them are deleted. Credentials derived from other secrets are not affected.
      operationId: drop_relay_secret
      parameters:
      - name: id
        in: path
        description: The secret's ID
        required: true
        schema:
          type: string
        example: '1'
      responses:
        '204':
          description: The secret was deleted
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                unknown_relay_secret:
                  $ref: '#/components/examples/unknown_relay_secret'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                current_relay_secret:
                  $ref: '#/components/examples/current_relay_secret'
                relay_off:
                  $ref: '#/components/examples/relay_off'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/relay/sessions:
    get:
      tags:
      - relay
      summary: List relay allocations
      description: |-
        Returns the TURN allocations on all servers and seeds. A page that stops partway through a
        seed's allocations may contain fewer than `limit` entries.
      operationId: list_relay_sessions
      parameters:
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
          pattern: ^[0-9]{1,38}$
      responses:
        '200':
          description: A page of allocations
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SessionPage'
              example:
                items:
                - account: null
                  client: 20.0.0.7:40001
                  cluster: null
                  id: '3'
                  lifetime_left_s: 540
                  relay: server:0
                  relayed:
                  - 203.0.113.10:50001
                  to_client:
                    bytes: 1228800
                    packets: 1024
                  to_peer:
                    bytes: 1228800
                    packets: 1024
                  transport: udp
                  user: alice
                missing:
                - cluster: default
                  reason: silent
                  relay: seed:seed1
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/relay_off'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/relay/sessions/{id}:
    delete:
      tags:
      - relay
      summary: Delete a relay allocation
      description: The client can create a new allocation as long as its credentials are valid.
      operationId: end_relay_session
      parameters:
      - name: id
        in: path
        description: The allocation's ID
        required: true
        schema:
          type: string
        example: '3'
      responses:
        '204':
          description: The allocation was deleted
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                unknown_relay_session:
                  $ref: '#/components/examples/unknown_relay_session'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/relay_off'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          description: Service Unavailable
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                not_leading:
                  $ref: '#/components/examples/not_leading'
                overloaded:
                  $ref: '#/components/examples/overloaded'
                relay_unreachable:
                  $ref: '#/components/examples/relay_unreachable'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/relay/usage:
    get:
      tags:
      - relay
      summary: List relay usage by day and user
      description: |-
        Usage records are updated every 5 seconds and retained for 100 days. Traffic from Meetpoint
        nodes is listed as the user `CLUSTER/OWNER`. Nodes without an owner are not included.
      operationId: list_relay_usage
      parameters:
      - name: period
        in: query
        description: Return only this year, month or day (UTC), such as `2027`, `2027-01` or `2027-01-05`.
        required: false
        schema:
          type: string
          pattern: ^([0-9]{4}(-(0[1-9]|1[0-2])(-(0[1-9]|[12][0-9]))?|-(0[13-9]|1[0-2])-30|-(0[13578]|1[02])-31)?)?$
      - name: user
        in: query
        description: Return only records for this user.
        required: false
        schema:
          type: string
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: A page of usage records
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RelayUsagePage'
              example:
                items:
                - bytes_to_client: 3400
                  bytes_to_peer: 1200
                  day: 2026-11-22
                  user: alice
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/relay/usage.csv:
    get:
      tags:
      - relay
      summary: Export relay usage as CSV
      description: Values that a spreadsheet could interpret as formulas are prefixed with an apostrophe.
      operationId: export_relay_usage
      parameters:
      - name: period
        in: query
        description: Return only this year, month or day (UTC), such as `2027`, `2027-01` or `2027-01-05`.
        required: false
        schema:
          type: string
          pattern: ^([0-9]{4}(-(0[1-9]|1[0-2])(-(0[1-9]|[12][0-9]))?|-(0[13-9]|1[0-2])-30|-(0[13578]|1[02])-31)?)?$
      - name: user
        in: query
        description: Return only records for this user.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: All matching usage records
          content:
            text/csv:
              schema:
                type: string
              example: "day,user,bytes_to_peer,bytes_to_client\r\n2026-11-22,\"alice\",1200,3400\r\n"
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/relay/users:
    get:
      tags:
      - relay
      summary: List static relay users
      operationId: list_relay_users
      parameters:
      - name: limit
        in: query
        description: The maximum number of entries to return.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: The `next` cursor from the previous page. Omit it to get the first page.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: A page of users
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UserPage'
              example:
                items:
                - changed_unix_ms: 1795321568536
                  created_unix_ms: 1794934148047
                  name: alice
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/relay_off'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/relay/users/{name}:
    get:
      tags:
      - relay
      summary: Get a static relay user
      operationId: get_relay_user
      parameters:
      - name: name
        in: path
        description: The user's name
        required: true
        schema:
          type: string
        example: alice
      responses:
        '200':
          description: The user, without the password
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UserView'
              example:
                changed_unix_ms: 1795321568536
                created_unix_ms: 1794934148047
                name: alice
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_relay_user'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/relay_off'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    put:
      tags:
      - relay
      summary: Create a static relay user or change its password
      description: |-
        The credentials remain valid until the user is removed. The server stores only keys derived from
        the password, but these keys are sufficient to authenticate as the user. If you send back the
        response of `GET`, which contains no password, the user keeps the current one.
      operationId: put_relay_user
      parameters:
      - name: name
        in: path
        description: 'The user''s name: 1 to 63 letters, digits or the characters `._-+@`. Must not be `.` or `..`'
        required: true
        schema:
          type: string
          pattern: ^(?!\.{1,2}$)[A-Za-z0-9._+@-]{1,63}$
        example: alice
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PutUser'
            example:
              password: correct-horse-battery
        required: true
      responses:
        '200':
          description: The password of an existing user was changed
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PutUserView'
              example:
                password: null
                user:
                  changed_unix_ms: 1795321568536
                  created_unix_ms: 1794934148047
                  name: alice
        '201':
          description: The user was created
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PutUserView'
              example:
                password: null
                user:
                  changed_unix_ms: 1795321568536
                  created_unix_ms: 1794934148047
                  name: alice
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                raft_secret:
                  $ref: '#/components/examples/raft_secret'
                relay_full:
                  $ref: '#/components/examples/relay_full'
                relay_off:
                  $ref: '#/components/examples/relay_off'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
    delete:
      tags:
      - relay
      summary: Remove a static relay user
      description: All of the user's allocations are deleted.
      operationId: remove_relay_user
      parameters:
      - name: name
        in: path
        description: The user's name
        required: true
        schema:
          type: string
        example: alice
      responses:
        '204':
          description: The user was removed
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_relay_user'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/relay_off'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/reload:
    post:
      tags:
      - status
      summary: Reload the configuration
      description: |-
        The server rereads its configuration file, TLS certificate and token files, just as it does on
        `SIGHUP`. If any of them is invalid, no changes are applied. Connections are not interrupted, and
        an allocation is only closed if the secret that it depends on was removed.
      operationId: reload
      responses:
        '200':
          description: The changes that were applied, and the changes that require a restart
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Reloaded'
              example:
                certificate: same
                changed:
                - relay-rate
                needs_restart: []
                tokens: []
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '422':
          description: Unprocessable Entity
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                config_refused:
                  $ref: '#/components/examples/config_refused'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          description: The reload failed and nothing was changed. `detail` identifies the file, the setting, its value and the allowed values
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/scoped-tokens:
    get:
      tags:
      - api-tokens
      summary: List scoped API tokens
      description: Token values are not included in the response.
      operationId: list_scoped_tokens
      responses:
        '200':
          description: The scoped API tokens
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ScopedTokenList'
              example:
                items:
                - cluster: default
                  created_unix_ms: 1795321568536
                  expires_unix_ms: 1795407968536
                  last_used_unix_ms: null
                  name: backend
                  scopes:
                  - relay-issue
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
    post:
      tags:
      - api-tokens
      summary: Create a scoped API token
      description: The token's value is returned only once, in the response to this request.
      operationId: create_scoped_token
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NewScopedToken'
            example:
              cluster: default
              expires_in_s: 86400
              name: backend
              scopes:
              - relay-issue
        required: true
      responses:
        '201':
          description: The new token
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CreatedScopedToken'
              example:
                token:
                  cluster: default
                  created_unix_ms: 1795321568536
                  expires_unix_ms: 1795407968536
                  last_used_unix_ms: null
                  name: backend
                  scopes:
                  - relay-issue
                value: mpk1aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_cluster'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                foreign_cluster:
                  $ref: '#/components/examples/foreign_cluster'
                known_scoped_token:
                  $ref: '#/components/examples/known_scoped_token'
                older_servers:
                  $ref: '#/components/examples/older_servers'
                too_many_scoped_tokens:
                  $ref: '#/components/examples/too_many_scoped_tokens'
        '413':
          $ref: '#/components/responses/body_too_large'
        '415':
          $ref: '#/components/responses/unsupported_media_type'
        '422':
          $ref: '#/components/responses/invalid'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/scoped-tokens/{name}:
    delete:
      tags:
      - api-tokens
      summary: Revoke a scoped API token
      description: |-
        Open connections that use the token are closed. Tokens and credentials that were created with it
        remain valid.
      operationId: revoke_scoped_token
      parameters:
      - name: name
        in: path
        description: The token's name
        required: true
        schema:
          type: string
        example: backend
      responses:
        '204':
          description: The token was revoked
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                unknown_scoped_token:
                  $ref: '#/components/examples/unknown_scoped_token'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/seed-proof:
    get:
      tags:
      - seeds
      summary: Prove that this server is the seed at an address
      description: |-
        The server signs the nonce and the address with its seed key. The public key is also available
        from `/v1/status`.
      operationId: prove_seed
      parameters:
      - name: nonce
        in: query
        description: A nonce of 32 random bytes, encoded as lowercase base32.
        required: true
        schema:
          type: string
          maxLength: 52
          minLength: 52
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      - name: at
        in: query
        description: The address that this request was sent to, as `IP:PORT`.
        required: true
        schema:
          type: string
        example: 20.0.0.1:8080
      responses:
        '200':
          description: The signed proof
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SeedProof'
              example:
                cluster_keys:
                - keodbihzlxm6haz2nramsw3u2rfffjmvdhwq7efpffxdpkabfj4a
                public_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                signature: f57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhmf57u2euca7p6x55hwwr33gto6vxlkk7tqmj7n3swmmqf7bdwvhma
        '400':
          $ref: '#/components/responses/bad_query'
        '408':
          $ref: '#/components/responses/timeout'
        '421':
          description: Misdirected Request
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                not_here:
                  $ref: '#/components/examples/not_here'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          description: The request was rejected. The status is 421 if the server does not recognize the address as its own
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
  /v1/servers:
    get:
      tags:
      - server
      summary: List replicated servers
      operationId: list_servers
      responses:
        '200':
          description: The servers that replicate this registry
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ServerList'
              example:
                items:
                - behind: 0
                  caught_up: true
                  name: a
                  raft_addr: 10.0.1.1:8081
                  role: leader
                  started_unix_ms: 1795321508536
                  warnings: []
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/servers/{server}:
    delete:
      tags:
      - server
      summary: Permanently remove a replicated server
      description: |-
        Use this for a server that has failed, for example. If the removed server is still running, it
        exits.

        A removed server can rejoin with an empty data directory. Move the old directory aside, and keep
        it until the server has caught up.
      operationId: remove_server
      parameters:
      - name: server
        in: path
        description: The server's name or address
        required: true
        schema:
          type: string
        example: a
      responses:
        '204':
          description: The server was removed
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_server'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          description: Conflict
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                server_leads:
                  $ref: '#/components/examples/server_leads'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/servers/{server}/restart:
    post:
      tags:
      - server
      summary: Restart a replicated server
      description: |-
        The server shuts down gracefully and relies on its supervisor (such as systemd, Docker or
        Kubernetes) to start it again.
      operationId: restart_server
      parameters:
      - name: server
        in: path
        description: The server's name or address
        required: true
        schema:
          type: string
        example: a
      responses:
        '204':
          description: The server is shutting down
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '404':
          $ref: '#/components/responses/unknown_server'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal-or-storage'
        '503':
          $ref: '#/components/responses/not_leading-or-overloaded'
        '507':
          $ref: '#/components/responses/disk_full'
        default:
          $ref: '#/components/responses/refused'
      security:
      - admin: []
      - scoped:
        - admin
  /v1/sites:
    get:
      tags:
      - server
      summary: List all servers and seeds with their state and load
      operationId: list_sites
      responses:
        '200':
          description: All servers and seeds
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SiteList'
              example:
                items:
                - allocations: 212
                  capacity: 5000
                  cluster: default
                  disk_free_bytes: 21474836480
                  id: seed:seed1
                  lag: null
                  link_rtt_ms: 84.5
                  name: seed1
                  node_rtt_ms: 12.5
                  nodes: null
                  region: eu
                  relayed_bytes: 73400320
                  role: seed
                  state: open
                  version: 0.1.0
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/admin_network-or-forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
      security:
      - viewer: []
      - admin: []
      - scoped:
        - read
  /v1/status:
    get:
      tags:
      - status
      summary: Get the server's status and warnings
      operationId: status
      responses:
        '200':
          description: The server's status
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Status'
              example:
                clusters:
                - admit_relayed: true
                  effective: PUBLIC
                  foreign: false
                  name: default
                  nodes_present: 2
                  type: DYNAMIC
                effective: PUBLIC
                fingerprint: wklk4jd5aoi5ubx7eulnxdaue3kevto4fkwmj6cxjt5chc2qv36a
                now_unix_ms: 1795321568536
                seed_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                stun:
                  tcp: 3478
                  tls: 5349
                  udp: 3478
                  udp_alt: 3479
                uptime_ms: 1189622
                version: 0.1.0
                warnings:
                - code: open_join
                  message: --open-join is enabled, so anyone who can reach this server can join without a token
        '408':
          $ref: '#/components/responses/timeout'
        '429':
          $ref: '#/components/responses/rate_limited'
        '500':
          $ref: '#/components/responses/internal'
        '503':
          $ref: '#/components/responses/overloaded'
        default:
          $ref: '#/components/responses/refused'
components:
  schemas:
    AcceptedView:
      type: object
      description: The result of applying a batch of updates.
      required:
      - repeated
      - accepted
      - rejected
      properties:
        accepted:
          type: integer
          description: The number of accepted updates.
          minimum: 0
        rejected:
          type: array
          items:
            $ref: '#/components/schemas/RejectedView'
          description: The rejected updates.
        repeated:
          type: boolean
          description: Whether the batch was a duplicate. A duplicate batch has no effect.
    AccessExplanation:
      type: object
      description: The actions that the access rules allow one node to perform on a peer.
      required:
      - has_rules
      - allowed
      - rules
      - shared_rooms
      properties:
        allowed:
          type: array
          items:
            type: string
          description: The allowed actions, as patterns. Empty if the node is not allowed to connect to the peer.
        has_rules:
          type: boolean
          description: Whether the cluster has access rules.
        rules:
          type: array
          items:
            $ref: '#/components/schemas/MatchingRule'
          description: The rules that allow these actions.
        shared_rooms:
          type: array
          items:
            type: string
          description: The rooms that both nodes have joined.
    AccessRule:
      type: object
      description: A rule that allows a set of nodes to perform a set of actions.
      required:
      - from
      - allow
      properties:
        allow:
          type: array
          items:
            type: string
          description: |-
            The allowed actions. A trailing `*` matches any suffix.

            * Actions on peers: `connect`, `protocol:NAME`, `offer:NAME` and `cluster:NAME`.
            * Actions on the server: `log-read:NAME`, `log-append:NAME`, `log-manage:NAME`,
              `lease:NAME`, `room:NAME` and `blocks`.
          maxItems: 64
          minItems: 1
        from:
          type: array
          items:
            type: string
          description: |-
            Selectors for the nodes that may perform the actions: `*`, `tag:NAME`, `owner:USER` or
            `name:NAME`.
          maxItems: 64
          minItems: 1
        name:
          type:
          - string
          - 'null'
          description: A name that identifies the rule when access decisions are explained.
        to:
          type:
          - array
          - 'null'
          items:
            type: string
          description: |-
            Selectors for the target peers. Accepts the same values as `from`, plus `same-owner`,
            `same-room` and `same-tag:PREFIX`. Omit this field to allow actions on the server instead of
            on peers.
          maxItems: 64
          minItems: 1
      additionalProperties: false
    AccessRules:
      type: object
      description: The access rules of a cluster. Any action that is not allowed by a rule is denied.
      required:
      - rules
      properties:
        rules:
          type: array
          items:
            $ref: '#/components/schemas/AccessRule'
          description: The rules. Their order does not matter.
          maxItems: 2000
        tests:
          type: array
          items:
            $ref: '#/components/schemas/AccessTest'
          description: Assertions about the rules. The document is rejected if any of them fails.
          maxItems: 2000
      additionalProperties: false
    AccessTest:
      type: object
      description: |-
        A test that asserts which actions a hypothetical node is allowed or denied.

        At least one of `allow` and `deny` must contain an action.
      required:
      - from
      properties:
        allow:
          type: array
          items:
            type: string
          description: Actions that must be allowed.
          maxItems: 64
        deny:
          type: array
          items:
            type: string
          description: Actions that must be denied. Use `*` to assert that all actions are denied.
          maxItems: 64
        from:
          $ref: '#/components/schemas/AccessTestNode'
          description: The node that performs the actions.
        to:
          oneOf:
          - $ref: '#/components/schemas/AccessTestNode'
            description: The target peer. Omit this field to test actions on the server.
          - type: 'null'
      additionalProperties: false
      not:
        not:
          anyOf:
          - properties:
              allow:
                minItems: 1
            required:
            - allow
          - properties:
              deny:
                minItems: 1
            required:
            - deny
    AccessTestNode:
      type: object
      description: A hypothetical node in an access rule test.
      properties:
        name:
          type:
          - string
          - 'null'
          description: The node's name.
        owner:
          type:
          - string
          - 'null'
          description: The node's owner.
        rooms:
          type: array
          items:
            type: string
          description: The rooms that the node has joined.
        tags:
          type: array
          items:
            type: string
          description: The node's tags.
      additionalProperties: false
    AnnouncedView:
      type: object
      description: The result of an announcement.
      required:
      - until
      properties:
        until:
          type: integer
          format: int64
          description: |-
            When the announcement expires and the node is considered offline, in milliseconds since the
            Unix epoch. Repeat the announcement before then. An interval of 30 seconds is sufficient.
    ApiScope:
      type: string
      description: |-
        A set of operations that an API token is allowed to perform. The `admin` scope includes all
        other scopes. `relay-credentials` combines `relay-issue` and `relay-quotas`, and is deprecated.
      enum:
      - read
      - relay-issue
      - relay-quotas
      - relay-credentials
      - invite
      - seeds
      - nodes
      - logs
      - admin
    ApiTokenList:
      type: object
      description: The built-in API tokens.
      required:
      - items
      - caller
      properties:
        caller:
          type: string
          description: |-
            The role of the token used for this request: `admin` if it has full access, and `viewer`
            otherwise.
          example: admin
        items:
          type: array
          items:
            $ref: '#/components/schemas/ApiTokenView'
          description: The admin token and the viewer token.
    ApiTokenView:
      type: object
      description: Information about the admin token or the viewer token. The token's value is not included.
      required:
      - role
      - source
      properties:
        before_until_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the previous token expires, in milliseconds since the Unix epoch. `null` if no previous
            token is still valid.
        role:
          type: string
          description: 'The token''s role: `admin` or `viewer`.'
          example: admin
        source:
          type: string
          description: |-
            Where the token is configured:

            * `data`: in a file in the data directory. Such a token can be rotated through the API.
            * `file`: in a file specified by a command-line flag.
            * `flag`: directly as the value of a command-line flag.
          example: data
    AppendedView:
      type: object
      description: Confirms that a majority of the servers have written an entry to disk.
      required:
      - number
      - repeated
      properties:
        number:
          type: integer
          format: int64
          description: The number assigned to the entry.
          minimum: 0
        repeated:
          type: boolean
          description: Whether the entry was already stored by an earlier append with the same ID.
    AuditPage:
      type: object
      description: A page of audit log entries.
      required:
      - items
      - last
      properties:
        dropped:
          type:
          - string
          - 'null'
          description: |-
            The sequence number and hash of the last entry deleted by `--audit-retention`, as
            `SEQ:HASH`. The hash chain of the remaining entries starts from this hash. `null` if no
            entries have been deleted.
          example: 4711:5a0e…
        items:
          type: array
          items:
            $ref: '#/components/schemas/AuditView'
          description: The entries, oldest first.
        last:
          type: integer
          format: int64
          description: |-
            The sequence number of the newest entry, ignoring any filters. To fetch the newest N
            entries, set `after` to this value minus N.
          example: 4800
          minimum: 0
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    AuditView:
      type: object
      description: An audit log entry.
      required:
      - seq
      - at_unix_ms
      - actor
      - action
      - target
      - detail
      - hash
      properties:
        action:
          type: string
          description: The action that was performed.
          example: join_token.create
        actor:
          type: string
          description: |-
            Who performed the action: `admin`, `server`, `token:NAME` for a scoped API token, `node:ID`
            for a node, or `seed:KEY` for a seed.
          example: admin
        at_unix_ms:
          type: integer
          format: int64
          description: When the action was performed, in milliseconds since the Unix epoch.
        detail:
          type: object
          description: Additional information, which depends on the action.
          additionalProperties: {}
          propertyNames:
            type: string
        hash:
          type: string
          description: The hex-encoded SHA-256 hash of this entry and the previous entry's hash.
          maxLength: 64
          minLength: 64
        seq:
          type: integer
          format: int64
          description: The entry's sequence number. Sequence numbers start at 1 and have no gaps.
          minimum: 1
        source:
          type:
          - string
          - 'null'
          description: The source address of the request. `null` if the server initiated the action.
          example: 20.0.0.7
        target:
          type: string
          description: The resource that the action was performed on.
          example: default/aaaaaaaaaaaaaaaa
    BlockHeatView:
      type: object
      description: The temperature of a block at the time it was last used.
      required:
      - blockId
      - temperature
      - at
      properties:
        at:
          type: integer
          format: int64
          description: When the block was last used, in milliseconds since the Unix epoch.
          minimum: 0
        blockId:
          type: string
          description: The block ID.
          example: films/1
        temperature:
          type: number
          format: double
          description: The temperature at the time given by `at`.
    BlockView:
      type: object
      description: A block, with the nodes that hold it, its temperature and its metadata.
      required:
      - blockId
      - holders
      - temperature
      properties:
        blockId:
          type: string
          description: The block ID, chosen by the application.
          example: films/1
        holders:
          type: array
          items:
            $ref: '#/components/schemas/HolderView'
          description: The online nodes that hold the block, nearest first.
        metadata:
          oneOf:
          - $ref: '#/components/schemas/MetadataView'
            description: The block's metadata, or `null` if no node has reported any.
          - type: 'null'
        temperature:
          type: number
          format: double
          description: |-
            How heavily the block has been used recently. This is a count of uses that decays with a
            half-life of one hour.
    ChannelKind:
      type: string
      description: The type of a notification channel. A server has at most one channel of each type.
      enum:
      - webhook
      - ntfy
      - slack
      - matrix
      - email
      - command
    ChannelTest:
      type: object
      description: The result of sending a test notification over one channel.
      required:
      - channel
      - receiver
      properties:
        channel:
          $ref: '#/components/schemas/ChannelKind'
          description: The channel type.
        error:
          type:
          - string
          - 'null'
          description: The error message, or `null` if the notification was delivered.
        receiver:
          type: string
          description: |-
            Where notifications are sent. Depending on the channel, this is the origin of the URL, the
            email recipients, or the path of the executable.
    ChannelTestList:
      type: object
      description: The results of sending a test notification.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ChannelTest'
          description: One result for each configured channel.
    ChannelView:
      type: object
      description: A notification channel.
      required:
      - channel
      - receiver
      properties:
        channel:
          $ref: '#/components/schemas/ChannelKind'
          description: The channel type.
        receiver:
          type: string
          description: |-
            Where notifications are sent. Depending on the channel, this is the origin of the URL, the
            email recipients, or the path of the executable.
    Check:
      type: object
      description: The result of a single readiness check.
      required:
      - name
      - ok
      - ms
      properties:
        hint:
          type:
          - string
          - 'null'
          description: A suggested fix. Included only if the check failed.
        ms:
          type: integer
          format: int64
          description: How long the check took, in milliseconds.
          example: 3
          minimum: 0
        name:
          type: string
          description: |-
            The component that was checked: `registry`, `broker`, `stun`, `disk` or `relay`. The relay
            is checked only if it is enabled.
          example: registry
        ok:
          type: boolean
          description: Whether the check passed.
    ClusterChange:
      type: object
      description: The cluster settings to update.
      properties:
        admit_relayed:
          type:
          - boolean
          - 'null'
          description: Whether to admit nodes that are reachable only through a relay.
        allowed_origins:
          type:
          - array
          - 'null'
          items:
            type: string
          description: |-
            Replaces the origins from which web pages may join. Each has the form `https://example.org`,
            `https://*.example.org`, `http://localhost:*` or `*`. Pages that are no longer allowed are
            disconnected.
          maxItems: 64
        max_nodes:
          type:
          - integer
          - 'null'
          format: int32
          description: The maximum number of registered nodes. Lowering the limit does not remove existing nodes.
          example: 1000
          maximum: 1000000
          minimum: 1
      additionalProperties: false
    ClusterList:
      type: object
      description: The clusters served by this server.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ClusterView'
          description: The clusters, sorted by name.
    ClusterSecretList:
      type: object
      description: The active secrets of a cluster.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ClusterSecretView'
          description: Up to eight secrets, newest first.
    ClusterSecretView:
      type: object
      description: Information about a cluster secret. The secret's value is not included.
      required:
      - id
      - created_unix_ms
      properties:
        created_unix_ms:
          type: integer
          format: int64
          description: When the secret was added, in milliseconds since the Unix epoch.
        id:
          type: string
          description: |-
            The secret's public ID, which does not reveal its value. Nodes and the cluster's other
            servers use the same ID for this secret.
    ClusterStatus:
      type: object
      description: The status of a cluster.
      required:
      - name
      - foreign
      - type
      - effective
      - admit_relayed
      - nodes_present
      properties:
        admit_relayed:
          type: boolean
          description: Whether the cluster admits nodes that are reachable only through a relay.
        effective:
          type: string
          description: The cluster's effective network type.
          example: PUBLIC
        foreign:
          type: boolean
          description: Whether this is a foreign cluster, that is, one with a different home server.
        name:
          type: string
          description: The cluster's name.
          example: default
        nodes_present:
          type: integer
          description: The number of online nodes.
          minimum: 0
        type:
          type: string
          description: The network type that the cluster was created with. Always `DYNAMIC` for a foreign cluster.
          example: DYNAMIC
    ClusterView:
      type: object
      description: A cluster served by this server.
      required:
      - name
      - foreign
      - type
      - effective
      - public_key
      - open_join
      - admit_relayed
      - allowed_origins
      - configured_origins
      - nodes
      - nodes_present
      - created_unix_ms
      properties:
        admit_relayed:
          type: boolean
          description: Whether the cluster admits nodes that are reachable only through a relay.
        allowed_origins:
          type: array
          items:
            type: string
          description: The origins from which web pages may join.
        configured_origins:
          type: array
          items:
            type: string
          description: Additional allowed origins from the server's `--allow-origin` setting.
        created_unix_ms:
          type: integer
          format: int64
          description: When the cluster was created, in milliseconds since the Unix epoch.
        effective:
          type: string
          description: |-
            The effective network type: `PUBLIC` or `PRIVATE`. For a foreign cluster, this is the
            effective network type of this server's own cluster.
          example: PUBLIC
        foreign:
          type: boolean
          description: |-
            Whether this is a foreign cluster, that is, one with a different home server. Members of a
            foreign cluster authenticate with their membership certificates and are not stored in this
            server's registry.
        max_nodes:
          type:
          - integer
          - 'null'
          format: int64
          description: The maximum number of registered nodes. `null` for a foreign cluster.
          example: 100000
        name:
          type: string
          description: The cluster's name.
          example: default
        nodes:
          type: integer
          format: int64
          description: The number of registered nodes, both online and offline. Always 0 for a foreign cluster.
        nodes_present:
          type: integer
          description: The number of online nodes.
          minimum: 0
        open_join:
          type: boolean
          description: Whether nodes can join without a token.
        public_key:
          type: string
          description: |-
            The cluster's public key. Other servers need it to admit the cluster's members (see
            `--foreign-cluster`).
        type:
          type: string
          description: |-
            The network type that the cluster was created with: `PRIVATE`, `PUBLIC` or `DYNAMIC`. Always
            `DYNAMIC` for a foreign cluster.
          example: DYNAMIC
    CreatedApiToken:
      type: object
      description: A newly generated admin or viewer token.
      required:
      - role
      - value
      properties:
        before_until_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the previous token expires, in milliseconds since the Unix epoch. `null` if it is no
            longer valid.
        role:
          type: string
          description: 'The token''s role: `admin` or `viewer`.'
          example: admin
        value:
          type: string
          description: The new token. The server also stores it in its data directory.
    CreatedClusterSecret:
      type: object
      description: A newly added cluster secret.
      required:
      - secret
      properties:
        secret:
          $ref: '#/components/schemas/ClusterSecretView'
          description: The secret's ID and creation time.
        value:
          type:
          - string
          - 'null'
          description: |-
            The generated secret, or `null` if you imported one. The server does not store this value,
            so it cannot be retrieved later.
    CreatedInvitation:
      type: object
      description: A newly created invitation. The secret and the commands cannot be retrieved later.
      required:
      - invitation
      - secret
      - url
      - login
      - install
      - install_powershell
      properties:
        install:
          $ref: '#/components/schemas/LineView'
          description: The command that installs Meetpoint on Linux or macOS and then logs in.
        install_powershell:
          $ref: '#/components/schemas/LineView'
          description: The command that installs Meetpoint on Windows and then logs in.
        invitation:
          $ref: '#/components/schemas/InvitationView'
          description: Information about the invitation.
        login:
          $ref: '#/components/schemas/LineView'
          description: The command that logs in on a machine where Meetpoint is already installed.
        secret:
          type: string
          description: The invitation's secret, for use with `meetpoint login --invitation`.
        url:
          type: string
          description: The server URL that the commands use.
    CreatedScopedToken:
      type: object
      description: A newly created scoped API token.
      required:
      - token
      - value
      properties:
        token:
          $ref: '#/components/schemas/ScopedTokenView'
          description: Information about the token.
        value:
          type: string
          description: The bearer token. The server does not store it, so it cannot be retrieved later.
    CreatedSecret:
      type: object
      description: A newly added TURN credential secret.
      required:
      - secret
      - value
      properties:
        secret:
          $ref: '#/components/schemas/SecretView'
          description: Information about the secret.
        value:
          type: string
          description: |-
            The secret's value, for applications that generate credentials themselves. It is also stored
            in the `credential-secret` file in the server's data directory.
    CreatedSeedInvitation:
      type: object
      description: A newly created seed invitation. It cannot be retrieved later.
      required:
      - id
      - invitation
      - docker
      - needs_address
      properties:
        docker:
          type: string
          description: The command that starts the seed on a machine that has the Meetpoint Docker image.
        expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the invitation expires, in milliseconds since the Unix epoch.
        id:
          type: string
          description: |-
            The invitation's join token ID. To withdraw the invitation, revoke this token or delete the
            seed.
        install:
          type:
          - string
          - 'null'
          description: |-
            The command that installs Meetpoint from this server and starts the seed as a service.
            `null` if this server is not publicly reachable.
        invitation:
          type: string
          description: |-
            The invitation, to be used as the argument of `meetpoint seed`. It can enroll only one
            machine.
        needs_address:
          type: boolean
          description: |-
            Whether you still need to register the seed's address. This is `true` if neither the server
            nor the seed knows how to reach the other.
    CreatedToken:
      type: object
      description: A newly created join token.
      required:
      - token
      - secret
      properties:
        secret:
          type: string
          description: |-
            The secret that nodes use to join. The server does not store it, so it cannot be retrieved
            later.
        token:
          $ref: '#/components/schemas/TokenView'
          description: Information about the token.
    Credentials:
      type: object
      description: Time-limited credentials for STUN and TURN.
      required:
      - username
      - password
      - expires_unix_ms
      - iceServers
      properties:
        expires_unix_ms:
          type: integer
          format: int64
          description: When the credentials expire, in milliseconds since the Unix epoch.
        iceServers:
          type: array
          items:
            $ref: '#/components/schemas/IceServer'
          description: |-
            Up to two of the best relays among all servers and seeds, each with its own credentials. You
            can use this value directly in `new RTCPeerConnection({iceServers})`.
        password:
          type: string
          description: |-
            The TURN password for relays hosted by servers. For seeds, use the credentials in
            `iceServers`. The password is not stored, so it cannot be retrieved later.
        username:
          type: string
          description: The TURN username, which consists of the expiry time and the user.
          example: 1800000000:alice
    DeadLetterPage:
      type: object
      description: A page of dead letters.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/DeadLetterView'
          description: The dead letters, sorted by entry number.
        next:
          type:
          - string
          - 'null'
          description: The cursor to use as `after` to fetch the next page, or `null` if there are no more results.
    DeadLetterView:
      type: object
      description: 'A dead letter: an entry that a consumer group failed to process too many times.'
      required:
      - number
      - failures
      - reason
      properties:
        failures:
          type: integer
          format: int32
          description: The number of failed attempts to process the entry.
          minimum: 0
        number:
          type: integer
          format: int64
          description: The entry number.
          minimum: 0
        reason:
          type: string
          description: The reason that the reader reported for the most recent failure.
    DeliveryState:
      type: string
      description: The state of a notification delivery.
      enum:
      - waiting
      - sending
      - delivered
      - unconfirmed
      - failed
    DeliveryView:
      type: object
      description: The delivery of one notification over one channel.
      required:
      - id
      - type
      - title
      - channel
      - state
      - attempts
      - created_unix_ms
      properties:
        attempts:
          type: integer
          format: int32
          description: The number of completed delivery attempts.
          minimum: 0
        channel:
          $ref: '#/components/schemas/ChannelKind'
          description: The channel type.
        created_unix_ms:
          type: integer
          format: int64
          description: When the notification was created, in milliseconds since the Unix epoch.
        due_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the next attempt is due, in milliseconds since the Unix epoch. It is `null` unless the
            state is `waiting`. Earlier deliveries on the same channel are sent first.
        error:
          type:
          - string
          - 'null'
          description: The error from the most recent attempt, if it failed.
        id:
          type: string
          description: The notification ID, which is the same for all channels.
        state:
          $ref: '#/components/schemas/DeliveryState'
          description: |-
            The delivery state. `unconfirmed` means that the notification was sent but not acknowledged.
            It may have arrived, so it is not sent again.
        title:
          type: string
          description: The notification title.
        type:
          type: string
          description: The notification type, such as `node.offline`.
    Depth:
      type: object
      description: The number of NATs between a node and the internet.
      required:
      - at_most
      - proven
      properties:
        at_most:
          type: integer
          format: int32
          description: An upper bound on the number of NATs.
          maximum: 255
          minimum: 1
        proven:
          type: boolean
          description: |-
            Whether the bound was confirmed by a router that responded from the node's public address.
            If `false`, the bound was inferred from the number of routers with private addresses along
            the route.
    DrainView:
      type: object
      description: The deadline of a drain in progress.
      required:
      - until_unix_ms
      properties:
        until_unix_ms:
          type: integer
          format: int64
          description: |-
            The latest time at which the server will exit, in milliseconds since the Unix epoch. It
            exits earlier if all nodes have left.
    EntryPage:
      type: object
      description: A page of consecutive log entries.
      required:
      - items
      - next
      - missed_below
      properties:
        age_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            How stale this page may be: the number of milliseconds since this server last received a
            change. It is `null` if a majority of the servers confirmed that the page is up to date.
          minimum: 0
        items:
          type: array
          items:
            $ref: '#/components/schemas/EntryView'
          description: The entries, sorted by entry number. The list is empty at the end of the log.
        missed_below:
          type: integer
          format: int64
          description: |-
            Explains gaps in the entry numbers. Missing entries below this number were removed by
            retention. Any other missing entries were replaced by a newer entry with the same key.
          minimum: 0
        next:
          type: integer
          format: int64
          description: The value to use as `from` to fetch the next page.
          minimum: 0
    EntryView:
      type: object
      description: A log entry. The payload is returned in `text` if it is valid UTF-8, and in `base64` otherwise.
      required:
      - number
      - at_unix_ms
      properties:
        at_unix_ms:
          type: integer
          format: int64
          description: When the entry was appended, in milliseconds since the Unix epoch.
          minimum: 0
        base64:
          type:
          - string
          - 'null'
          description: The payload, encoded as base64.
        key:
          type:
          - string
          - 'null'
          description: The key of the entry, if it has one.
        number:
          type: integer
          format: int64
          description: The position of the entry in the log, starting at 1.
          minimum: 0
        text:
          type:
          - string
          - 'null'
          description: The payload as UTF-8 text.
    GroupView:
      type: object
      description: A consumer group. Each entry is delivered to only one of the readers in the group.
      required:
      - name
      - behind
      - aside
      - missed
      - readers
      - held
      - held_longest_ms
      - max_failures
      - retry_delay_ms
      properties:
        aside:
          type: integer
          format: int64
          description: |-
            The number of dead letters, which are entries that the group failed to process too many
            times.
          minimum: 0
        behind:
          type: integer
          format: int64
          description: |-
            The group's lag: the number of entries that it has not processed yet, excluding dead
            letters.
          minimum: 0
        held:
          type: integer
          format: int32
          description: The number of entries that readers are currently processing.
          minimum: 0
        held_longest_ms:
          type: integer
          format: int64
          description: |-
            The longest time that any of the entries currently being processed has been held by a
            reader, in milliseconds.
          minimum: 0
        max_failures:
          type: integer
          format: int32
          description: The number of failed attempts after which an entry becomes a dead letter.
          minimum: 0
        missed:
          type: integer
          format: int64
          description: The number of entries that were removed by retention before the group processed them.
          minimum: 0
        name:
          type: string
          description: The group name.
        readers:
          type: integer
          format: int32
          description: The number of connected readers.
          minimum: 0
        retry_delay_ms:
          type: integer
          format: int64
          description: |-
            The delay before the first retry of a failed entry, in milliseconds. The delay doubles after
            each further failure.
          minimum: 0
        timeout_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            How long a reader may hold an entry before the attempt counts as failed, in milliseconds. It
            is `null` if there is no limit.
          minimum: 0
    Health:
      type: object
      description: The response of the liveness probe.
      required:
      - status
      properties:
        status:
          type: string
          description: Always `ok`.
          example: ok
    HistoryPoint:
      type: object
      description: The average values for one interval, across all clusters.
      required:
      - unix_ms
      - nodes
      - joins_per_minute
      - relayed_bytes_per_second
      properties:
        direct_share:
          type:
          - number
          - 'null'
          format: double
          description: |-
            The fraction of connected node pairs that use a direct path, from 0 to 1. `null` if no pairs
            are connected. At most 5,000 pairs per cluster are sampled.
        joins_per_minute:
          type: number
          format: double
          description: The number of successful joins per minute.
        nodes:
          type: number
          format: double
          description: The number of online nodes.
        relayed_bytes_per_second:
          type: number
          format: double
          description: The combined relay throughput of all servers and seeds, in bytes per second.
        unix_ms:
          type: integer
          format: int64
          description: The time of the last sample in the interval, in milliseconds since the Unix epoch.
    HistoryView:
      type: object
      description: A time series of key metrics.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/HistoryPoint'
          description: One data point per interval, oldest first.
    HolderView:
      type: object
      description: A node that holds a block.
      required:
      - nodeId
      - name
      - since
      - connected
      - addresses
      properties:
        addresses:
          type: array
          items:
            type: string
          description: The addresses announced by the node, in `host:port` format.
        connected:
          type: boolean
          description: |-
            Whether the node has an open control connection. If it does, other nodes can connect to it
            using the SDK.
        name:
          type: string
          description: The node name.
          example: alice
        nodeId:
          type: string
          description: The node ID.
        region:
          type:
          - string
          - 'null'
          description: The region announced by the node.
          example: eu-west
        since:
          type: integer
          format: int64
          description: When the node started holding the block, in milliseconds since the Unix epoch.
          minimum: 0
    HoldingView:
      type: object
      description: The block count, region and metrics of a node.
      required:
      - nodeId
      - name
      - blocks
      properties:
        blocks:
          type: integer
          format: int64
          description: The number of blocks that the node holds.
          minimum: 0
        metrics:
          oneOf:
          - $ref: '#/components/schemas/MetricsView'
            description: The metrics reported by the node, counted since it started.
          - type: 'null'
        name:
          type: string
          description: The node name.
          example: alice
        nodeId:
          type: string
          description: The node ID.
        region:
          type:
          - string
          - 'null'
          description: The region announced by the node.
          example: eu-west
    IceServer:
      type: object
      description: A WebRTC `RTCIceServer` entry.
      required:
      - urls
      - username
      - credential
      properties:
        credential:
          type: string
          description: The TURN password.
        urls:
          type: array
          items:
            type: string
          description: The URLs for STUN and for TURN over UDP, TCP and TLS.
        username:
          type: string
          description: The TURN username.
    InvitationView:
      type: object
      description: Information about an invitation. The secret is not included.
      required:
      - id
      - state
      - created_unix_ms
      properties:
        created_unix_ms:
          type: integer
          format: int64
          description: When the invitation was created, in milliseconds since the Unix epoch.
        expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the invitation expires, in milliseconds since the Unix epoch.
        id:
          type: string
          description: The invitation's ID. An invitation is a kind of join token, so this is also a join token ID.
        join_token:
          type:
          - string
          - 'null'
          description: The ID of the join token that was registered for the machine when it used the invitation.
        machine:
          type:
          - string
          - 'null'
          description: The name of the machine that used the invitation, if any.
        state:
          type: string
          description: 'The invitation''s state: `open`, `used`, `withdrawn` or `expired`.'
          example: open
    IssuerKeyView:
      type: object
      description: One of an issuer's public keys.
      required:
      - algorithm
      properties:
        algorithm:
          type: string
          description: |-
            The signature algorithm, such as `EdDSA` or `ES256`. An RSA key that does not specify one is
            listed as `RS256`, and also accepts the other RSA algorithms.
        kid:
          type:
          - string
          - 'null'
          description: The key's ID in the JWK Set.
    IssuerList:
      type: object
      description: The issuers of a cluster.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/IssuerView'
          description: The issuers, sorted by name. A cluster can have up to 16.
    IssuerView:
      type: object
      description: An application backend that signs passes (JWTs), which nodes use to join the cluster.
      required:
      - name
      - issuer
      - audience
      - keys
      - node_claim
      - owner_claim
      - tags_claim
      - rooms_claim
      - room_syntax
      - name_claim
      - owner_prefix
      - warnings
      properties:
        audience:
          type: string
          description: The expected value of the `aud` claim.
        issuer:
          type: string
          description: The expected value of the `iss` claim.
        jwks_error:
          type:
          - string
          - 'null'
          description: The error from the most recent request to `jwks_url`, if that request failed.
        jwks_url:
          type:
          - string
          - 'null'
          description: The URL of the issuer's JWK Set, if one is configured.
        keys:
          type: array
          items:
            $ref: '#/components/schemas/IssuerKeyView'
          description: The configured keys, or the keys most recently fetched from `jwks_url`.
        name:
          type: string
          description: The issuer's name.
        name_claim:
          type: string
          description: The claim that contains the node's name, or an empty string for none.
        node_claim:
          type: string
          description: The claim that must contain the node's ID.
        oidc_url:
          type:
          - string
          - 'null'
          description: The URL of the OIDC discovery document, if one is configured.
        owner_claim:
          type: string
          description: The claim that identifies the user.
        owner_prefix:
          type: string
          description: The text that is prepended to each owner.
        room_syntax:
          $ref: '#/components/schemas/RoomSyntax'
          description: Whether the rooms claim can contain wildcards.
        rooms_claim:
          type: string
          description: The claim that lists the allowed rooms, or an empty string for none.
        tags_claim:
          type: string
          description: The claim that lists the node's tags, or an empty string for none.
        warnings:
          type: array
          items:
            type: string
          description: Possible mistakes in the configuration, such as a missing owner prefix.
    LeaseHolderView:
      type: object
      description: The node that holds a lease.
      required:
      - id
      - name
      - ttl_ms
      properties:
        id:
          type: string
          description: The node's ID, which is its public key in base32.
        name:
          type: string
          description: The node's name at the time it acquired the lease.
        ttl_ms:
          type: integer
          format: int64
          description: How long the lease remains valid after each renewal, in milliseconds.
          minimum: 0
    LeasePage:
      type: object
      description: A page of leases.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/LeaseView'
          description: The leases, sorted by name.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    LeaseView:
      type: object
      description: A named lease, which can be held by at most one node at a time.
      required:
      - name
      - token
      - state_bytes
      properties:
        holder:
          oneOf:
          - $ref: '#/components/schemas/LeaseHolderView'
            description: |-
              The node that holds the lease. `null` if the lease is free and is retained only because it
              has stored state.
          - type: 'null'
        name:
          type: string
          description: The lease's name.
          example: scheduler
        state_bytes:
          type: integer
          format: int64
          description: The size of the state stored with the lease, in bytes.
        token:
          type: integer
          format: int64
          description: The fencing token from the last time the lease was granted. It increases with every grant.
          minimum: 0
    LineView:
      type: object
      description: A command to run on the invited machine. It contains the invitation's secret.
      required:
      - line
      properties:
        line:
          type: string
          description: The command line.
        qr:
          type:
          - array
          - 'null'
          items:
            type: string
          description: |-
            The command line encoded as a QR code, without the quiet zone. Each string is one row, where
            `1` is a dark module and `0` is a light module. `null` if the command is too long for a QR
            code.
    LockoutPage:
      type: object
      description: A page of lockouts.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/LockoutView'
          description: The lockouts, sorted by owner.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    LockoutView:
      type: object
      description: A user who is locked out of the cluster.
      required:
      - owner
      - since_unix_ms
      properties:
        owner:
          type: string
          description: The user. This matches the `owner` of nodes and the subject of passes (JWTs).
        since_unix_ms:
          type: integer
          format: int64
          description: When the user was locked out, in milliseconds since the Unix epoch.
    LogPage:
      type: object
      description: A page of logs.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/LogView'
          description: The logs, sorted by name.
        next:
          type:
          - string
          - 'null'
          description: The cursor to use as `after` to fetch the next page, or `null` on the last page.
    LogSettings:
      type: object
      description: The settings of a log. By default, a log retains all entries.
      properties:
        compacted:
          type: boolean
          description: Whether to keep only the newest entry for each key.
        id_window_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: How long entry IDs are remembered for deduplication, in milliseconds. Defaults to one day.
          maximum: 3155760000000
          minimum: 1
        max_age_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            The maximum age of an entry in milliseconds. Older entries are removed, even if a consumer
            group has not processed them yet.
          maximum: 3155760000000
          minimum: 1
        max_bytes:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            The maximum size of the log in bytes. When it is exceeded, the oldest entries are removed.
            The size of an entry is the length of its payload and key, plus 32 bytes.
          maximum: 9007199254740991
          minimum: 32
        refuse_when_full:
          type: boolean
          description: |-
            Whether to reject appends when the log reaches `max_bytes`, instead of removing the oldest
            entries.
        until_read:
          type: boolean
          description: |-
            Whether to remove an entry once all consumer groups have processed it. This has no effect if
            the log has no groups.
      additionalProperties: false
    LogView:
      type: object
      description: 'A log: a sequence of entries that all readers receive in the same order.'
      required:
      - name
      - created_unix_ms
      - settings
      - last
      - entries
      - bytes
      - groups
      properties:
        age_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            How stale this information may be: the number of milliseconds since this server last
            received a change. It is `null` if a majority of the servers confirmed that the information
            is up to date.
          minimum: 0
        bytes:
          type: integer
          format: int64
          description: The total size of the entries in bytes, as counted against storage limits.
          minimum: 0
        created_unix_ms:
          type: integer
          format: int64
          description: When the log was created, in milliseconds since the Unix epoch.
          minimum: 0
        entries:
          type: integer
          format: int64
          description: The number of entries currently in the log.
          minimum: 0
        first:
          type:
          - integer
          - 'null'
          format: int64
          description: The number of the oldest retained entry, or `null` if the log is empty.
          minimum: 0
        groups:
          type: array
          items:
            $ref: '#/components/schemas/GroupView'
          description: The consumer groups, sorted by name.
        last:
          type: integer
          format: int64
          description: The most recently assigned entry number, or 0 if nothing has been appended yet.
          minimum: 0
        name:
          type: string
          description: The log name.
        settings:
          $ref: '#/components/schemas/LogSettings'
    LoginBody:
      type: object
      description: |-
        A machine's request to register its own join token.

        Both signatures are base32-encoded Ed25519 signatures. The signed message consists of the string
        `meetpoint/v1/login` followed by the values of `machine`, `token`, `own_token` and `own_key`,
        separated by line feeds, with no trailing line feed.
      required:
      - machine
      - token
      - signature
      - own_token
      - own_key
      - own_signature
      properties:
        machine:
          type: string
          description: The machine's name. It is used as the label of the new join token.
          example: laptop
        own_key:
          type: string
          description: The public key of the new join token.
        own_signature:
          type: string
          description: The signature created with the key of the new join token.
        own_token:
          type: string
          description: The ID of the new join token, which the machine generates itself.
        signature:
          type: string
          description: The signature created with the key of `token`.
        token:
          type: string
          description: The ID of an invitation, or of a join token that requires approval.
      additionalProperties: false
    LoginView:
      type: object
      description: The result of a login.
      required:
      - granted
      properties:
        granted:
          type: boolean
          description: |-
            Whether the machine's new join token was registered. If `false`, the presented token cannot
            be exchanged for a new one, and the machine should try to join with it directly.
    MailboxPage:
      type: object
      description: A page of mailboxes.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/MailboxView'
          description: The mailboxes, sorted by recipient and then by message name.
        next:
          type:
          - string
          - 'null'
          description: The cursor to use as `after` to fetch the next page, or `null` if there are no more results.
    MailboxView:
      type: object
      description: A mailbox, which stores the undelivered messages that have the same recipient and message name.
      required:
      - member
      - name
      - messages
      - bytes
      - expired
      properties:
        bytes:
          type: integer
          format: int64
          description: The total size of the waiting messages in bytes, as counted against storage limits.
          minimum: 0
        expired:
          type: integer
          format: int64
          description: The number of messages that expired before they were delivered.
          minimum: 0
        member:
          type: string
          description: The name of the recipient node.
        messages:
          type: integer
          format: int64
          description: The number of messages waiting for delivery.
          minimum: 0
        name:
          type: string
          description: The message name.
        oldest_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the oldest waiting message was sent, in milliseconds since the Unix epoch.
          minimum: 0
    MatchingRule:
      type: object
      description: An access rule that matches the two nodes.
      required:
      - index
      - allow
      properties:
        allow:
          type: array
          items:
            type: string
          description: The actions that the rule allows, as patterns.
        index:
          type: integer
          description: The zero-based index of the rule in the document.
          minimum: 0
        name:
          type:
          - string
          - 'null'
          description: The rule's name.
    MemberPage:
      type: object
      description: A page of members.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/MemberView'
          description: The members, sorted by ID.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    MemberView:
      type: object
      description: A node that runs the cluster layer, as seen by the other members.
      required:
      - id
      - state
      - reported_by
      - reporters
      - services
      - sessions
      - sessions_moved
      properties:
        id:
          type: string
          description: The node's ID, which is its public key in base32.
        link_score:
          type:
          - integer
          - 'null'
          format: int32
          description: |-
            The quality of the member's connections to other members, from 0 to 100. `null` if no
            connection has been measured.
          minimum: 0
        name:
          type:
          - string
          - 'null'
          description: The member's name, if the server has seen it recently.
          example: alice
        reported_by:
          type: integer
          description: The number of other members that report this state.
          minimum: 0
        reporters:
          type: integer
          description: The total number of other members that report a state for this member.
          minimum: 0
        services:
          type: array
          items:
            $ref: '#/components/schemas/ServiceView'
          description: The services that the member offers.
        sessions:
          type: integer
          format: int64
          description: The number of cluster layer sessions that the member owns.
          minimum: 0
        sessions_moved:
          type: integer
          format: int64
          description: The number of sessions that the member has taken over from other members since it started.
          minimum: 0
        side:
          type:
          - integer
          - 'null'
          description: |-
            Which side of a network partition the member is on. Members on the same side can reach each
            other, and the largest side is number 1. `null` if there is no partition or if this member
            does not send reports.
          minimum: 0
        state:
          type: string
          description: |-
            The member's state, as reported by most of the other members:

            * `alive`: the member is responding.
            * `suspect`: the member is not responding.
            * `parted`: the member is on the other side of a network partition.
            * `dead`: the member has been unresponsive for too long.
          example: alive
    MessagePoll:
      type: object
      description: A long-polling request for messages from the server.
      required:
      - received
      - wait_ms
      properties:
        received:
          type: integer
          format: int64
          description: |-
            The number of messages that the node has received so far. This acknowledges them, and the
            server discards its copies.
          minimum: 0
        wait_ms:
          type: integer
          format: int64
          description: How long to wait for a message if none is pending, in milliseconds. Capped at 20,000.
          maximum: 4294967295
          minimum: 0
    MetadataSyncBody:
      type: object
      description: |-
        The state of the client's local copy of the block metadata. Send either a cursor, to fetch newer
        changes, or digests of hash ranges, to find differences.
      properties:
        after:
          type:
          - string
          - 'null'
          description: The `next` cursor from the previous response. Omit it on the first request.
          pattern: ^[0-9a-f]{16}$
        ranges:
          type: array
          items:
            $ref: '#/components/schemas/RangeView'
          description: |-
            The hash ranges to compare after a response in which `stale` was true. You can send up to
            1,000 ranges, and they must not overlap.
          maxItems: 1000
      additionalProperties: false
    MetadataSyncView:
      type: object
      description: A page of metadata changes.
      required:
      - items
      - next
      - more
      - stale
      - whole
      - split
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/VersionedMetadataView'
          description: The metadata that was added, changed or deleted.
        more:
          type: boolean
          description: Whether more changes can be fetched immediately.
        next:
          type: string
          description: The cursor to use as `after` in the next request.
        split:
          type: array
          items:
            type: string
          description: |-
            Ranges that differ but contain too many blocks to return. Split each one into its 16
            subranges and compare those.
        stale:
          type: boolean
          description: |-
            Whether the `after` cursor is too old, so that the server no longer has the changes that
            follow it. If so, resynchronize by comparing ranges, starting with the full hash range, and
            then continue from the `next` cursor in this response.
        whole:
          type: array
          items:
            type: string
          description: |-
            Ranges that differ and are returned in full in `items`. Delete any other blocks in these
            ranges from your copy.
    MetadataView:
      type: object
      description: Block metadata, as reported by nodes. Timestamps are in milliseconds since the Unix epoch.
      required:
      - fields
      properties:
        checksum:
          type:
          - string
          - 'null'
          description: The hex-encoded SHA-256 hash of the block's content, prefixed with `sha256:`.
        created:
          type:
          - integer
          - 'null'
          format: int64
          description: When the block was created.
          minimum: 0
        expires:
          type:
          - integer
          - 'null'
          format: int64
          description: When the block expires and is removed from the block directory.
          minimum: 0
        fields:
          type: object
          description: Custom fields defined by the application.
          additionalProperties: {}
          propertyNames:
            type: string
        owner:
          type:
          - string
          - 'null'
          description: The owner of the block, as defined by the application.
        redundancy:
          type:
          - integer
          - 'null'
          format: int32
          description: The target number of nodes that should hold the block.
          minimum: 0
        size:
          type:
          - integer
          - 'null'
          format: int64
          description: The size of the block in bytes.
          minimum: 0
    MetricsView:
      type: object
      description: Metrics reported by a node, counted since it started.
      required:
      - uptimeMs
      - peers
      - bytesIn
      - bytesOut
      - operationsDone
      - operationsFailed
      properties:
        bytesIn:
          type: integer
          format: int64
          description: The amount of block data received, in bytes.
          minimum: 0
        bytesOut:
          type: integer
          format: int64
          description: The amount of block data sent, in bytes.
          minimum: 0
        operationsDone:
          type: integer
          format: int64
          description: The number of completed storage operations.
          minimum: 0
        operationsFailed:
          type: integer
          format: int64
          description: The number of failed storage operations.
          minimum: 0
        peers:
          type: integer
          format: int64
          description: The number of peers that the node is connected to.
          minimum: 0
        uptimeMs:
          type: integer
          format: int64
          description: The node's uptime in milliseconds.
          minimum: 0
    MissingRelayView:
      type: object
      description: A relay that could not be queried for its allocations.
      required:
      - relay
      - reason
      properties:
        cluster:
          type:
          - string
          - 'null'
          description: The cluster that the seed belongs to. `null` if the relay is a server.
        reason:
          type: string
          description: |-
            `silent` if the relay did not respond, or `outdated` if it runs an older build and must be
            upgraded.
          example: silent
        relay:
          type: string
          description: The ID of the server or seed, as listed by `GET /v1/sites`.
    NamedMessage:
      type: object
      description: A message sent on behalf of a node. Requires the admin token.
      required:
      - nodeId
      properties:
        data:
          type: object
          description: The message data, in the same format as the `data` field of a signed payload.
          additionalProperties: {}
          propertyNames:
            type: string
        nodeId:
          type: string
          description: The ID of the node that the message applies to.
      additionalProperties: false
    NewCluster:
      type: object
      description: A request to add a cluster.
      required:
      - name
      properties:
        name:
          type: string
          description: The cluster's name.
          example: fleet
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        public_key:
          type:
          - string
          - 'null'
          description: |-
            To add a foreign cluster, set this to the cluster's `public_key` as reported by its home
            server.
        type:
          type:
          - string
          - 'null'
          description: |-
            The network type: `PRIVATE`, `PUBLIC` or `DYNAMIC` (the default). It cannot be changed
            later.
      additionalProperties: false
    NewClusterSecret:
      type: object
      description: A request to add a cluster secret.
      properties:
        secret:
          type:
          - string
          - 'null'
          description: An existing secret to import, starting with `mps1`. If omitted, the server generates one.
          maxLength: 60
          minLength: 60
      additionalProperties: false
    NewCredentials:
      type: object
      description: A request for time-limited relay credentials.
      required:
      - user
      properties:
        client_ip:
          anyOf:
          - type: string
            format: ipv4
          - type: string
            format: ipv6
          - type: 'null'
          description: The client's public IP address. The server uses it to select the relays that are closest to nodes on the same network. If the request is authenticated with a pass (JWT), this field is ignored and the request's source address is used instead.
        lifetime_s:
          type:
          - integer
          - 'null'
          format: int64
          description: The lifetime of the credentials in seconds. Defaults to 43,200 (12 hours).
          example: 43200
          maximum: 604800
          minimum: 1
        region:
          type:
          - string
          - 'null'
          description: |-
            The preferred region. Relays in this region are listed first in `iceServers`. Ignored if the
            region has no relay in the `open` state.
          example: eu
        relay:
          type:
          - string
          - 'null'
          description: |-
            The ID of the only relay to list in `iceServers`, as returned by `GET /v1/relay/endpoints`.
            The list is empty if the user cannot use that relay.
        user:
          type: string
          description: |-
            The user to issue the credentials for. Quotas are tracked per user. Must be 1 to 128 visible
            ASCII characters and must not start with `node:`.

            If the request is authenticated with a pass (JWT), this field is optional and ignored, and
            the user is `CLUSTER/OWNER`.
          example: alice
          maxLength: 128
          minLength: 1
          pattern: ^(?!node:)[!-~]+$
      additionalProperties: false
    NewDrain:
      type: object
      description: A request to drain the server.
      properties:
        timeout_s:
          type:
          - integer
          - 'null'
          format: int64
          description: How long to wait for nodes to leave, in seconds. Defaults to the value of `--drain-timeout`.
          example: 30
          maximum: 86400
          minimum: 1
      additionalProperties: false
    NewEntry:
      type: object
      description: |-
        An entry to append. Provide the payload in either `text` or `base64`. The maximum payload size
        is 1 MiB.
      properties:
        base64:
          type:
          - string
          - 'null'
          description: The payload, encoded as padded base64 (RFC 4648, section 4).
        expected:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            The entry number that you expect to be assigned. If the entry would get a different number,
            the append is rejected.
          maximum: 9007199254740991
          minimum: 0
        id:
          type:
          - string
          - 'null'
          description: |-
            An optional idempotency key of up to 255 bytes. Appending again with the same ID stores
            nothing and returns the number of the original entry.
          maxLength: 255
          minLength: 1
        key:
          type:
          - string
          - 'null'
          description: |-
            An optional key of up to 255 bytes. In a compacted log, the entry replaces any earlier entry
            with the same key.
          maxLength: 255
          minLength: 1
        text:
          type:
          - string
          - 'null'
          description: The payload as UTF-8 text.
      additionalProperties: false
    NewInvitation:
      type: object
      description: A request to invite a machine.
      properties:
        expires_in_s:
          type:
          - integer
          - 'null'
          format: int64
          description: The invitation's lifetime in seconds. Defaults to 600 (ten minutes).
          example: 600
          maximum: 86400
          minimum: 1
        offers:
          type: array
          items:
            type: string
          description: |-
            The services that the machine should offer once Meetpoint is installed. Each has the form
            `NAME=ADDRESS`, as in `meetpoint up --offer`.
          maxItems: 16
        owner:
          type:
          - string
          - 'null'
          description: |-
            The owner to assign to the machine. At most 255 characters if all of them are ASCII, and at
            most 63 otherwise.
          example: user-42
          pattern: ^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$
        tags:
          type: array
          items:
            $ref: '#/components/schemas/Tag'
          description: The tags to assign to the machine.
          maxItems: 16
        url:
          type:
          - string
          - 'null'
          description: |-
            The URL that the invited machine should use to reach the server, as `https://HOST[:PORT]`.

            If omitted, the server uses the first non-loopback address among the following: a seed that
            points to this server, the request's `Host` header, and the server's own IP addresses.
          example: https://203.0.113.10:8080
      additionalProperties: false
    NewIssuer:
      type: object
      description: |-
        The configuration of an issuer.

        Set exactly one of `public_key`, `jwks`, `jwks_url` and `oidc_url`. An issuer can have up to 16
        keys, which must be Ed25519, P-256, P-384 or RSA keys. To select a nested claim, separate the
        levels with dots, as in `realm_access.roles`.
      properties:
        audience:
          type:
          - string
          - 'null'
          description: The expected value of the `aud` claim. Defaults to `meetpoint:CLUSTER`.
          maxLength: 255
          minLength: 1
        issuer:
          type:
          - string
          - 'null'
          description: |-
            The expected value of the `iss` claim. Defaults to the `issuer` of the discovery document,
            or else to the issuer's name.
          maxLength: 255
          minLength: 1
        jwks:
          type:
          - object
          - 'null'
          description: The public keys as a JWK Set (RFC 7517).
          additionalProperties: {}
          propertyNames:
            type: string
        jwks_error:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        jwks_url:
          type:
          - string
          - 'null'
          description: |-
            The HTTPS URL of a JWK Set. The server fetches it immediately, every five minutes, and when
            a pass is signed with an unknown key. If the first request fails, the issuer is still saved,
            and the response contains `jwks_error`.
        keys:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        name:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        name_claim:
          type:
          - string
          - 'null'
          description: |-
            The claim that contains the node's name, or an empty string for none. Defaults to none if
            `oidc_url` is set or `node_claim` is `nonce`, and to `name` otherwise.
          maxLength: 255
        node_claim:
          type:
          - string
          - 'null'
          description: The claim that must contain the node's ID. Defaults to `node`. Use `nonce` for ID tokens.
          maxLength: 255
          minLength: 1
        oidc_url:
          type:
          - string
          - 'null'
          description: |-
            The issuer URL of an OIDC provider, or the URL of its discovery document. The issuer is only
            saved if the server can fetch the document and the keys.
        owner_claim:
          type:
          - string
          - 'null'
          description: The claim that identifies the user. Defaults to `sub`.
          maxLength: 255
          minLength: 1
        owner_prefix:
          type:
          - string
          - 'null'
          description: Text to prepend to each owner, which keeps the users of different issuers apart.
          maxLength: 63
        public_key:
          type:
          - string
          - 'null'
          description: One or more PEM-encoded public keys, or a certificate.
        room_syntax:
          oneOf:
          - $ref: '#/components/schemas/RoomSyntax'
            description: Whether the rooms claim can contain wildcards. Defaults to `auto`.
          - type: 'null'
        rooms_claim:
          type:
          - string
          - 'null'
          description: The claim that lists the allowed rooms, or an empty string for none. Defaults to `rooms`.
          maxLength: 255
        tags_claim:
          type:
          - string
          - 'null'
          description: The claim that lists the node's tags, or an empty string for none. Defaults to `tags`.
          maxLength: 255
        warnings:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
      additionalProperties: false
      not:
        not:
          oneOf:
          - properties:
              public_key:
                type: string
            required:
            - public_key
          - properties:
              jwks:
                type: object
            required:
            - jwks
          - properties:
              jwks_url:
                type: string
            required:
            - jwks_url
          - properties:
              oidc_url:
                type: string
            required:
            - oidc_url
    NewPublisher:
      type: object
      description: 'A publishing grant: the addresses that a node may publish, and the limits that apply to it.'
      properties:
        addresses:
          type: array
          items:
            type: string
          description: |-
            The allowed addresses. Each is a subdomain of the public domain (given as a single label), a
            full host name, or a port. The first label may contain one `*` wildcard. The default
            subdomain, `OFFER-MACHINE`, is always allowed. If the list is omitted or empty, the node may
            use any available subdomain or public port.
          maxItems: 24
        max_addresses:
          type:
          - integer
          - 'null'
          format: int64
          description: The maximum number of addresses per node. Defaults to 10.
          maximum: 64
          minimum: 1
        max_connections:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            The maximum number of concurrent visitor requests and connections per node. Defaults to
            4096.
          maximum: 16384
          minimum: 1
        name:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        publisher:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
      additionalProperties: false
    NewRelayQuota:
      type: object
      description: A request to set a daily relay quota.
      required:
      - bytes_per_day
      properties:
        bytes_per_day:
          type: integer
          format: int64
          description: The maximum number of payload bytes per UTC day, counting both directions.
          maximum: 1000000000000000
          minimum: 1
        user:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
      additionalProperties: false
    NewScopedToken:
      type: object
      description: A request to create a scoped API token.
      required:
      - name
      - scopes
      properties:
        cluster:
          type:
          - string
          - 'null'
          description: |-
            The cluster to restrict the token to. If omitted, the token is valid for all clusters and
            for server-wide operations.
          example: default
        expires_in_s:
          type:
          - integer
          - 'null'
          format: int64
          description: The token's lifetime in seconds. If omitted, the token never expires.
          example: 86400
          maximum: 315360000
          minimum: 1
        name:
          type: string
          description: A name that identifies the token in listings and in the audit log.
          example: backend
          pattern: ^[a-z0-9][a-z0-9._-]{0,31}$
        scopes:
          type: array
          items:
            $ref: '#/components/schemas/ApiScope'
          description: The permissions to grant to the token.
          minItems: 1
      additionalProperties: false
    NewSecret:
      type: object
      description: A request to add a secret for time-limited TURN credentials.
      properties:
        overlap_s:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            The minimum time that the previous secret remains valid, in seconds. This covers credentials
            that your own applications derived from it. Defaults to 43,200 (12 hours). Credentials
            issued by this server always remain valid until they expire.
          example: 43200
          maximum: 604800
          minimum: 0
        secret:
          type:
          - string
          - 'null'
          description: |-
            A hard-to-guess secret of 16 to 128 visible ASCII characters. If omitted, the server
            generates one.
          maxLength: 128
          minLength: 16
          pattern: ^[!-~]*$
      additionalProperties: false
    NewSeedInvitation:
      type: object
      description: A request to invite a machine to become a seed.
      required:
      - name
      properties:
        capacity:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            The number of allocations at which the seed's relay is considered full. Omit the field to
            keep the current value, or send 0 to clear it.
          example: 5000
          maximum: 4294967295
          minimum: 0
        host:
          type:
          - string
          - 'null'
          description: |-
            The machine's public IP address or DNS name. If set, this server connects to the seed. If
            omitted, the seed connects to this server.

            If you omit it and this server is not publicly reachable, you must register the seed's
            address later, once you know it.
          example: seed.example.org
        name:
          type: string
          description: |-
            The seed's name. If a seed with this name already exists, it is replaced when the invitation
            is used.
          example: cloud
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        port:
          type: integer
          format: int32
          description: The TCP port on `host`. Defaults to 8080.
          example: 8080
          maximum: 65535
          minimum: 1
        region:
          type:
          - string
          - 'null'
          description: |-
            The region of the seed's relay. Omit the field to keep the current region, or send an empty
            string to clear it.
          example: eu
          pattern: ^([A-Za-z0-9][A-Za-z0-9._-]{0,62})?$
      additionalProperties: false
    NewTokenBody:
      type: object
      description: A request to create a join token.
      properties:
        approval:
          type:
          - boolean
          - 'null'
          description: |-
            Whether an operator must approve each new machine that uses this token. Allowed only with
            the `node` scope.
        expires_in_s:
          type:
          - integer
          - 'null'
          format: int64
          description: The token's lifetime in seconds. If omitted, the token never expires.
          example: 86400
          maximum: 315360000
          minimum: 1
        label:
          type: string
          description: A human-readable label of up to 100 printable characters.
          example: laptops
          maxLength: 100
          pattern: ^[^\u0000-\u001f\u007f-\u009f]*$
        max_uses:
          type:
          - integer
          - 'null'
          format: int32
          description: |-
            The maximum number of nodes that can join with the token. Unlimited if omitted. A node that
            reconnects does not count as another use.
          example: 10
          maximum: 1000000
          minimum: 1
        name_pattern:
          type:
          - string
          - 'null'
          description: |-
            A pattern that restricts the names that can be used with this token. `*` matches any
            sequence of characters. If omitted, all names are allowed.
          example: web-*
          maxLength: 63
          minLength: 1
          pattern: ^[A-Za-z0-9*][A-Za-z0-9._*-]*$
        owner:
          type:
          - string
          - 'null'
          description: |-
            The owner to assign to nodes that join with the token. At most 255 characters if all of them
            are ASCII, and at most 63 otherwise.
          example: user-42
          pattern: ^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$
        scope:
          type:
          - string
          - 'null'
          description: 'The kind of client that can join with the token: `node` (the default) or `seed`.'
          example: node
          pattern: ^(node|seed)$
        tags:
          type: array
          items:
            $ref: '#/components/schemas/Tag'
          description: The tags to assign to nodes that join with the token.
          maxItems: 16
      additionalProperties: false
    NodeAttributes:
      type: object
      description: The owner and tags of a node. In a request, omitted fields are cleared.
      properties:
        owner:
          type:
          - string
          - 'null'
          description: The node's owner. At most 255 characters if all of them are ASCII, and at most 63 otherwise.
          example: user-42
          pattern: ^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$
        tags:
          type: array
          items:
            $ref: '#/components/schemas/Tag'
          description: The node's tags.
          maxItems: 16
      additionalProperties: false
    NodeChange:
      type: object
      description: A request to rename a node.
      required:
      - name
      properties:
        name:
          type: string
          description: The node's new name.
          example: work
          maxLength: 63
          minLength: 1
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
      additionalProperties: false
    NodeInfo:
      type: object
      description: Information about the server and the node that it runs in.
      required:
      - nodeId
      - version
      - capabilities
      - uptimeMs
      - ports
      properties:
        capabilities:
          type: array
          items:
            type: string
          description: |-
            The services that the server provides. Possible values are `blocks`, `registry`, `relay` and
            `stun`.
        name:
          type:
          - string
          - 'null'
          description: The name of the node in which the server is embedded, or `null` for a standalone server.
          example: alice
        nodeId:
          type: string
          description: |-
            The ID of the node in which the server is embedded. For a standalone server, this is the
            server's `seed_key`.
        ports:
          $ref: '#/components/schemas/Ports'
          description: The ports that the server listens on.
        uptimeMs:
          type: integer
          format: int64
          description: The server's uptime in milliseconds.
          minimum: 0
        version:
          type: string
          description: The Meetpoint version.
          example: 0.1.0
    NodeMessage:
      oneOf:
      - $ref: '#/components/schemas/SignedBody'
      - $ref: '#/components/schemas/NamedMessage'
      description: A message that is either signed by a node or sent by an operator on a node's behalf.
    NodeMessages:
      type: object
      description: A batch of control messages from the node to the server.
      required:
      - first
      - messages
      properties:
        close:
          type: boolean
          description: Whether to close the channel after these messages.
        first:
          type: integer
          format: int64
          description: |-
            The sequence number of the first message in this batch. Numbering starts at 0. The server
            ignores messages that it has already received.
          minimum: 0
        messages:
          type: array
          items:
            type: string
          description: The serialized control messages, in order.
    NodePage:
      type: object
      description: A page of nodes.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/NodeView'
          description: The nodes, sorted by ID.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    NodeStatus:
      type: object
      description: The current status of the server.
      required:
      - nodeId
      - status
      - uptimeMs
      - now
      - activeNodes
      properties:
        activeNodes:
          type: integer
          description: The number of nodes in the `default` cluster that are online on this server.
          minimum: 0
        nodeId:
          type: string
          description: The same node ID that `GET /node/info` returns.
        now:
          type: integer
          format: int64
          description: The current server time, in milliseconds since the Unix epoch.
        status:
          type: string
          description: Either `running`, or `draining` if the server is preparing to shut down.
          example: running
        uptimeMs:
          type: integer
          format: int64
          description: The server's uptime in milliseconds.
          minimum: 0
    NodeView:
      type: object
      description: A registered node.
      required:
      - id
      - name
      - tags
      - ephemeral
      - renamable
      - version
      - capabilities
      - metadata
      - first_seen_unix_ms
      - last_seen_unix_ms
      properties:
        announced_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the node last announced itself, in milliseconds since the Unix epoch. Set only for a
            node that stays online by sending announcements instead of keeping a control connection
            open.
        capabilities:
          type: array
          items:
            type: string
          description: The capabilities declared by the node.
        class:
          type:
          - string
          - 'null'
          description: The node's network class, as of the last time it was classified.
          example: Private
        datacenter:
          type:
          - string
          - 'null'
          description: The datacenter declared by the node.
          example: fra1
        declared:
          type:
          - string
          - 'null'
          description: 'The network type declared by the node: `PUBLIC` or `PRIVATE`.'
        ephemeral:
          type: boolean
          description: Whether the node is deleted from the registry when it leaves.
        evidence:
          type:
          - string
          - 'null'
          description: 'How the network class was determined: `declared`, `observed` or `proven`.'
        first_seen_unix_ms:
          type: integer
          format: int64
          description: When the node first joined, in milliseconds since the Unix epoch.
        id:
          type: string
          description: The node's ID, which is its public key in base32.
        issuer:
          type:
          - string
          - 'null'
          description: The name of the issuer that signed the node's pass (JWT), if the node joined with one.
        join_token:
          type:
          - string
          - 'null'
          description: |-
            The ID of the join token that the node joined with. `null` if the node used another kind of
            credential, or if it last presented a token before the server started recording this field.
        last_seen_unix_ms:
          type: integer
          format: int64
          description: |-
            When the node last joined or left, in milliseconds since the Unix epoch. While the node is
            online, this is updated at least every two hours.
        metadata:
          type: object
          description: Additional key-value pairs declared by the node.
          additionalProperties:
            type: string
          propertyNames:
            type: string
        name:
          type: string
          description: The node's name, which is unique within the cluster.
          example: alice
        observed:
          type:
          - string
          - 'null'
          description: The node's address as seen by the server, as of the last time the node was classified.
          example: 20.0.0.7:40001
        owner:
          type:
          - string
          - 'null'
          description: |-
            The user who owns the node. The owner comes from the node's pass (JWT) or join token, or is
            set by an operator.
        pass_expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the node's pass (JWT) expires, in milliseconds since the Unix epoch.
          minimum: 0
        presence:
          oneOf:
          - $ref: '#/components/schemas/Presence'
            description: The node's current session. `null` if the node is not connected.
          - type: 'null'
        public_address:
          type:
          - string
          - 'null'
          description: The node's public address. `null` if the node is not connected or the address is unknown.
          example: 20.0.0.7:40001
        rack:
          type:
          - string
          - 'null'
          description: The rack declared by the node.
        reachability:
          type:
          - string
          - 'null'
          description: |-
            How peers outside the node's private network can currently reach it: `private_only`,
            `hole_punching`, `relay_only` or `public`. `null` if the node is not connected or has not
            been classified yet.
          example: hole_punching
        refused:
          oneOf:
          - $ref: '#/components/schemas/Refusal'
            description: |-
              The most recent rejection, if the node is offline and the server has rejected its attempt to
              join.
          - type: 'null'
        renamable:
          type: boolean
          description: Whether an operator can rename the node.
        session_expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the node's resume token expires, in milliseconds since the Unix epoch. Only servers
            running older builds require a resume token.

            `null` if an operator has terminated the node's session. The node then needs a join token or
            a cluster secret to reconnect.
        system:
          type:
          - string
          - 'null'
          description: The node's operating system, if reported.
          example: linux
        tags:
          type: array
          items:
            type: string
          description: |-
            The node's tags. They come from the node's pass (JWT) or join token, or are set by an
            operator.
        version:
          type: string
          description: The node's software version.
    NotificationsView:
      type: object
      description: The notification channels and their recent deliveries.
      required:
      - channels
      - deliveries
      properties:
        channels:
          type: array
          items:
            $ref: '#/components/schemas/ChannelView'
          description: The configured channels.
        deliveries:
          type: array
          items:
            $ref: '#/components/schemas/DeliveryView'
          description: All pending deliveries and the 100 most recently finished ones, newest first.
    OfferView:
      type: object
      description: A service that a node offers to other nodes.
      required:
      - name
      - used_by
      properties:
        name:
          type: string
          description: The offer's name.
          example: ssh
        used_by:
          type: array
          items:
            type: string
          description: |-
            The names of the nodes that are currently using the offer. At most 128 names are listed
            across all of a node's offers.
    OpenedChannel:
      type: object
      description: 'The result of opening a control channel: either a token or a rejection.'
      properties:
        channel:
          type:
          - string
          - 'null'
          description: |-
            The secret token to send in the `meetpoint-channel` header, or `null` if the node was
            rejected.
        rejected:
          type:
          - string
          - 'null'
          description: The serialized `rejected` message, if the node was rejected.
    PageView:
      type: object
      description: The details of a node that runs in a web page.
      properties:
        origin:
          type:
          - string
          - 'null'
          description: The origin of the website, or `null` if the WebAssembly module runs outside a browser.
    PairIntroduction:
      type: object
      description: 'An introduction: one attempt, coordinated by the server, to connect two nodes.'
      required:
      - ago_ms
      - outcome
      - sides
      properties:
        ago_ms:
          type: integer
          format: int64
          description: The time since the introduction started, in milliseconds.
          minimum: 0
        elapsed_ms:
          type:
          - integer
          - 'null'
          format: int32
          description: |-
            The time from the introduction to the first verified packet, in milliseconds. `null` unless
            a direct path was found.
          minimum: 0
        outcome:
          type: string
          description: |-
            The outcome: `pending`, `direct`, `relayed` or `failed`. `failed` means that neither node
            reported a working path.
          example: direct
        sides:
          type: array
          items:
            $ref: '#/components/schemas/PairSide'
          description: The two nodes that took part, starting with the initiator.
    PairNode:
      type: object
      description: One of the two nodes in a path explanation.
      required:
      - id
      - name
      - present
      - mapping_assumed
      properties:
        class:
          type:
          - string
          - 'null'
          description: The node's network class.
          example: Private
        filtering:
          type:
          - string
          - 'null'
          description: The filtering behavior (RFC 4787) of the node's NAT, as measured by the node.
        id:
          type: string
          description: The node's ID, which is its public key in base32.
        mapping:
          type:
          - string
          - 'null'
          description: The mapping behavior (RFC 4787) of the node's NAT, as measured by the node.
        mapping_assumed:
          type: boolean
          description: Whether the mapping is assumed to be endpoint-independent. If so, `mapping` is null.
        name:
          type: string
          description: The node's name.
          example: alice
        present:
          type: boolean
          description: Whether the node is connected.
        refused:
          oneOf:
          - $ref: '#/components/schemas/Refusal'
            description: |-
              The most recent rejection, if the node is offline and the server has rejected its attempt to
              join.
          - type: 'null'
    PairSide:
      type: object
      description: The state of one node at the time of an introduction.
      required:
      - id
      - mapping_assumed
      - offered
      properties:
        class:
          type:
          - string
          - 'null'
          description: The node's network class.
        filtering:
          type:
          - string
          - 'null'
          description: The filtering behavior (RFC 4787) of the node's NAT, as measured by the node.
        id:
          type: string
          description: The node's ID.
        mapping:
          type:
          - string
          - 'null'
          description: The mapping behavior (RFC 4787) of the node's NAT, as measured by the node.
        mapping_assumed:
          type: boolean
          description: Whether the mapping is assumed to be endpoint-independent. If so, `mapping` is null.
        offered:
          type: array
          items:
            type: string
          description: |-
            The types of candidate addresses that the node offered: `host`, `srflx`, `mapped` or
            `relay`.
        said:
          type:
          - string
          - 'null'
          description: 'The result reported by the node: `direct`, `relayed` or `failed`.'
    PairView:
      type: object
      description: An explanation of the network path between two nodes.
      required:
      - text
      - nodes
      - introductions
      properties:
        introductions:
          type: array
          items:
            $ref: '#/components/schemas/PairIntroduction'
          description: Up to four introductions between the two nodes from the last hour, newest first.
        nodes:
          type: array
          items:
            $ref: '#/components/schemas/PairNode'
          description: The two nodes, in the same order as in the request URL.
        text:
          type: string
          description: A human-readable explanation.
          example: alice is behind a port-restricted NAT; bob is behind a full-cone NAT; they established a direct path 90 s ago (in 84 ms)
    PassCheck:
      type: object
      description: The result of checking a pass. Fields that were not evaluated before a rejection are empty.
      required:
      - accepted
      - relay
      - tags
      - rooms
      - warnings
      properties:
        accepted:
          type: boolean
          description: Whether the server would accept the pass now.
        claims:
          type:
          - object
          - 'null'
          description: The decoded claims. Do not trust them unless the pass is accepted.
          additionalProperties: {}
          propertyNames:
            type: string
        code:
          type:
          - string
          - 'null'
          description: The error code that the node would receive, such as `bad_pass` or `locked_out`.
        expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the pass expires, in milliseconds since the Unix epoch.
          minimum: 0
        header:
          type:
          - object
          - 'null'
          description: The decoded header. Do not trust it unless the pass is accepted.
          additionalProperties: {}
          propertyNames:
            type: string
        issuer:
          type:
          - string
          - 'null'
          description: The name of the issuer that signed the pass.
        name:
          type:
          - string
          - 'null'
          description: The name that the node would have.
        node:
          type:
          - string
          - 'null'
          description: The node's ID.
        owner:
          type:
          - string
          - 'null'
          description: The owner, including the issuer's owner prefix.
        reason:
          type:
          - string
          - 'null'
          description: The reason for the rejection.
        relay:
          type: boolean
          description: Whether the pass is for relay credentials rather than for a node.
        rooms:
          type: array
          items:
            type: string
          description: The rooms that the pass lists. Access rules are not considered.
        tags:
          type: array
          items:
            type: string
          description: The tags that the node would have.
        warnings:
          type: array
          items:
            type: string
          description: |-
            Problems that do not cause a rejection: missing or ignored claims, and rooms that the pass
            cannot enter after a removal.
    PassToCheck:
      type: object
      description: A pass to check.
      required:
      - pass
      properties:
        node:
          type:
          - string
          - 'null'
          description: The ID of the node that would present the pass. Defaults to the node that it is bound to.
          pattern: ^[a-z2-7]{51}[aq]$
        pass:
          type: string
          description: The JWT.
      additionalProperties: false
    PathPage:
      type: object
      description: A page of paths.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/PathView'
          description: The paths, sorted by `a` and then by `b`.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    PathView:
      type: object
      description: The most recently reported network path between two connected nodes.
      required:
      - a
      - b
      - path
      - said_unix_ms
      properties:
        a:
          type: string
          description: The lower of the two node IDs.
        b:
          type: string
          description: The higher of the two node IDs.
        elapsed_ms:
          type:
          - integer
          - 'null'
          format: int32
          description: |-
            The time from the introduction to the first verified packet, in milliseconds. `null` unless
            a direct path was found.
          minimum: 0
        path:
          type: string
          description: 'The type of path: `direct`, `relay`, or `none` if the most recent connection attempt failed.'
          example: direct
        rtt_ms:
          type:
          - number
          - 'null'
          format: double
          description: The path's round-trip time when it was reported, in milliseconds.
        said_unix_ms:
          type: integer
          format: int64
          description: When the path was reported, in milliseconds since the Unix epoch.
    PeerPage:
      type: object
      description: A page of nodes.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/PeerView'
          description: The nodes, sorted by ID.
        next:
          type:
          - string
          - 'null'
          description: The cursor to use as `after` to fetch the next page, or `null` on the last page.
    PeerView:
      type: object
      description: A registered node.
      required:
      - nodeId
      - name
      - status
      - connected
      - lastSeen
      - addresses
      - version
      - capabilities
      - blocks
      properties:
        addresses:
          type: array
          items:
            type: string
          description: The addresses announced by the node, in `host:port` format.
        blocks:
          type: integer
          format: int64
          description: The number of blocks that the block directory lists for the node.
          minimum: 0
        capabilities:
          type: array
          items:
            type: string
          description: The capabilities announced by the node.
        connected:
          type: boolean
          description: |-
            Whether the node has an open control connection. If it does, other nodes can connect to it
            using the SDK.
        lastSeen:
          type: integer
          format: int64
          description: When the node was last seen, in milliseconds since the Unix epoch.
        metrics:
          oneOf:
          - $ref: '#/components/schemas/MetricsView'
            description: The metrics reported by the node.
          - type: 'null'
        name:
          type: string
          description: The node name.
          example: alice
        nodeId:
          type: string
          description: The node ID.
        region:
          type:
          - string
          - 'null'
          description: The region announced by the node.
          example: eu-west
        status:
          type: string
          description: Either `present` (online) or `absent` (offline).
          example: present
        version:
          type: string
          description: The node's software version.
    PendingPage:
      type: object
      description: A page of machines that are waiting for approval.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/PendingView'
          description: The machines, sorted by ID.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    PendingView:
      type: object
      description: A machine that is waiting for approval.
      required:
      - id
      - name
      - source
      - join_token
      - token_label
      - login
      - since_unix_ms
      - last_unix_ms
      properties:
        id:
          type: string
          description: |-
            The machine's public key in base32. The machine has proven that it owns this key, and it
            displays the first eight characters while it waits.
        join_token:
          type: string
          description: The ID of the join token that the machine presented.
        last_unix_ms:
          type: integer
          format: int64
          description: |-
            When the machine last retried its request, in milliseconds since the Unix epoch. Accurate to
            one minute. A machine is removed from the list five minutes after its last request.
        login:
          type: boolean
          description: |-
            Whether the request comes from `meetpoint login`. If `true`, approval gives the machine its
            own join token, which is valid for any number of nodes. If `false`, approval admits a single
            node.
        name:
          type: string
          description: The name requested by the machine.
          example: laptop
        since_unix_ms:
          type: integer
          format: int64
          description: When the machine first requested approval, in milliseconds since the Unix epoch.
        source:
          type: string
          description: The machine's source address.
          example: 20.0.0.7
        token_label:
          type: string
          description: The label of the join token.
    Ports:
      type: object
      description: The ports that a server listens on.
      required:
      - http
      - stun
      properties:
        http:
          type: integer
          format: int32
          description: The port of the HTTP API, which accepts both plain HTTP and TLS.
          example: 8080
          minimum: 0
        stun:
          $ref: '#/components/schemas/StunPorts'
          description: The STUN ports. If the relay is enabled, they also serve TURN.
    Presence:
      type: object
      description: |-
        A node's session on this server. It starts when the node is admitted and lasts until the node
        disconnects.
      required:
      - session
      - source
      - observed
      - mapping_assumed
      - udp_blocked
      - long_polling
      - offers
      - since_unix_ms
      properties:
        double_nat:
          type:
          - boolean
          - 'null'
          description: Whether the node detected a second NAT upstream of its router.
        filtering:
          type:
          - string
          - 'null'
          description: The filtering behavior (RFC 4787) of the node's NAT, as measured by the node.
        long_polling:
          type: boolean
          description: |-
            Whether the control channel has fallen back to HTTP long polling because WebSockets are
            blocked.
        mapping:
          type:
          - string
          - 'null'
          description: The mapping behavior (RFC 4787) of the node's NAT, as measured by the node.
        mapping_assumed:
          type: boolean
          description: Whether the mapping is assumed to be endpoint-independent. If so, `mapping` is null.
        nat_depth:
          oneOf:
          - $ref: '#/components/schemas/Depth'
            description: The number of NATs between the node and the internet, as measured by the node.
          - type: 'null'
        nat_lifetime_s:
          type:
          - integer
          - 'null'
          format: int32
          description: The longest idle period that the node's NAT mapping was observed to survive, in seconds.
          minimum: 0
        observed:
          type: array
          items:
            type: string
          description: The node's addresses as seen by the server, newest first.
        offers:
          type: array
          items:
            $ref: '#/components/schemas/OfferView'
          description: |-
            The services that the node offers, for example with `meetpoint up --offer`. At most 64 are
            listed.
        page:
          oneOf:
          - $ref: '#/components/schemas/PageView'
            description: Set if the node runs in a web page.
          - type: 'null'
        rtt_ms:
          type:
          - number
          - 'null'
          format: double
          description: The smoothed round-trip time of the control channel, in milliseconds.
        session:
          type: string
          description: The session ID.
        since_unix_ms:
          type: integer
          format: int64
          description: When the session started, in milliseconds since the Unix epoch.
        source:
          type: string
          description: The source address of the control connection.
          example: 20.0.0.7:51234
        udp_blocked:
          type: boolean
          description: Whether the node reports that it cannot reach this server over UDP.
    Problem:
      type: object
      description: An error response in the problem details format (RFC 9457).
      required:
      - type
      - title
      - status
      - detail
      - code
      - hint
      properties:
        checks:
          type: array
          items:
            $ref: '#/components/schemas/Check'
          description: The results of the readiness checks. Only `/readyz` returns this field.
        code:
          type: string
          description: A stable, machine-readable error code.
          example: unknown_cluster
        detail:
          type: string
          description: A human-readable explanation of this particular error.
        hint:
          type: string
          description: A suggestion for how to resolve the error.
        status:
          type: integer
          format: int32
          description: The HTTP status code.
          example: 404
          minimum: 0
        title:
          type: string
          description: The reason phrase of the HTTP status.
          example: Not Found
        type:
          type: string
          format: uri-reference
          description: A link to the page on this server that explains the error code.
          example: /problems/unknown_cluster
    PublicationList:
      type: object
      description: The public addresses of a cluster.
      required:
      - https
      - items
      properties:
        domain:
          type:
          - string
          - 'null'
          description: The server's public domain (`--public-domain`).
        https:
          type: boolean
          description: Whether the server accepts HTTPS traffic for published services.
        items:
          type: array
          items:
            $ref: '#/components/schemas/PublicationView'
          description: The published services, sorted by address.
        ports:
          type:
          - string
          - 'null'
          description: The server's public port range (`--public-ports`), in `MIN-MAX` format.
    PublicationView:
      type: object
      description: A service (offer) that a node has published at a public address.
      required:
      - address
      - node
      - name
      - offer
      - mode
      - password
      - links
      - online
      - connections
      properties:
        address:
          type: string
          description: The public address, which is either a host name or a port on the server.
        away_since_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the tunnel disconnected, in milliseconds since the Unix epoch. It is `null` while the
            node is online.
        certificate_error:
          type:
          - string
          - 'null'
          description: The error from the most recent attempt to obtain a certificate, if it failed.
        certificate_expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the certificate that the server obtained for this address expires, in milliseconds
            since the Unix epoch.
          minimum: 0
        connections:
          type: integer
          format: int32
          description: The number of visitor requests and connections that are currently open.
          minimum: 0
        links:
          type: boolean
          description: Whether visitors can get access using an access link.
        mode:
          type: string
          description: |-
            How traffic is handled. TLS is terminated by the server in `https` mode, by the node in
            `sealed` mode, and by the service itself in `passthrough` mode. Published ports use `tcp`
            mode.
        name:
          type: string
          description: The name of the publishing node.
        node:
          type: string
          description: The ID of the publishing node.
        offer:
          type: string
          description: The name of the published offer.
        online:
          type: boolean
          description: Whether the node's tunnel to the server is connected.
        password:
          type: boolean
          description: |-
            Whether the server requires visitors to enter a password. This is always false in `sealed`
            mode and while the node is offline, because the server then has no information about the
            password.
        url:
          type:
          - string
          - 'null'
          description: The public URL, or `null` if the address is a port.
    PublisherList:
      type: object
      description: The nodes and join tokens that are allowed to publish.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/PublisherView'
          description: The publishers, sorted by name.
    PublisherView:
      type: object
      description: |-
        A node that is allowed to publish, or a join token that grants this permission to the nodes that
        joined with it.
      required:
      - publisher
      - addresses
      - max_addresses
      - max_connections
      properties:
        addresses:
          type: array
          items:
            type: string
          description: |-
            The allowed addresses. An empty list allows any available subdomain of the public domain and
            any available public port.
        max_addresses:
          type: integer
          format: int32
          description: The maximum number of addresses per node.
          minimum: 0
        max_connections:
          type: integer
          format: int32
          description: The maximum number of concurrent visitor requests and connections per node.
          minimum: 0
        name:
          type:
          - string
          - 'null'
          description: The node name, or the label of the join token.
        publisher:
          type: string
          description: The node ID, or `token:` followed by the ID of the join token.
    PutUser:
      type: object
      description: A request to set the password of a static relay user.
      properties:
        changed_unix_ms:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        created_unix_ms:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        name:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        password:
          type:
          - string
          - 'null'
          description: A password of 8 to 128 printable ASCII characters. If omitted, the server generates one.
          maxLength: 128
          minLength: 8
          pattern: ^[ -~]*$
      additionalProperties: false
    PutUserView:
      type: object
      description: The result of creating a static relay user or changing its password.
      required:
      - user
      properties:
        password:
          type:
          - string
          - 'null'
          description: |-
            The generated password. Included only if the request did not specify one. The password is
            not stored, so it cannot be retrieved later.
        user:
          $ref: '#/components/schemas/UserView'
          description: The created or updated user.
    RangeView:
      type: object
      description: A digest of the client's local copy for one hash range.
      required:
      - range
      - digest
      properties:
        digest:
          type: string
          description: |-
            The digest of the range. To compute it, sort the blocks in the range by hash, concatenate
            their versions, and take the first 16 hex digits of the SHA-256 hash of the result.
        range:
          type: string
          description: The hex prefix shared by all block hashes in the range. An empty prefix matches every block.
          pattern: ^[0-9a-f]{0,16}$
      additionalProperties: false
    RareBlockPage:
      type: object
      description: Replication statistics for a cluster, and a page of its under-replicated blocks.
      required:
      - activeNodes
      - regionDistribution
      - totalBlocks
      - averageRedundancy
      - nodes
      - items
      properties:
        activeNodes:
          type: integer
          description: The number of online nodes, including those that hold no blocks.
          minimum: 0
        averageRedundancy:
          type: number
          format: double
          description: The average number of online nodes that hold each block.
        items:
          type: array
          items:
            $ref: '#/components/schemas/RareBlockView'
          description: The under-replicated blocks, in an order chosen by the server.
        next:
          type:
          - string
          - 'null'
          description: The cursor to use as `after` to fetch the next page, or `null` on the last page.
        nodes:
          type: array
          items:
            $ref: '#/components/schemas/HoldingView'
          description: |-
            Up to 500 online nodes that have reported blocks, sorted by block count in descending order.
            The list is empty if the caller is a node.
        regionDistribution:
          type: object
          description: |-
            The number of online nodes in each region. A node that has not announced a region is counted
            under its data center. Only the 100 largest regions are included.
          additionalProperties:
            type: integer
            minimum: 0
          propertyNames:
            type: string
          example:
            eu-west: 2
        totalBlocks:
          type: integer
          format: int64
          description: The number of blocks held by at least one node, whether online or offline.
          minimum: 0
    RareBlockView:
      type: object
      description: 'An under-replicated block: one that is held by too few online nodes.'
      required:
      - blockId
      - activeHolders
      - redundancy
      properties:
        activeHolders:
          type: integer
          description: The number of online nodes that hold the block.
          minimum: 0
        blockId:
          type: string
          description: The block ID.
          example: films/1
        redundancy:
          type: integer
          format: int32
          description: |-
            The target number of holders. This is the `redundancy` field of the block's metadata, or 3
            if that is not set.
          minimum: 0
    Ready:
      type: object
      description: The response of the readiness probe.
      required:
      - status
      - checks
      properties:
        checks:
          type: array
          items:
            $ref: '#/components/schemas/Check'
          description: The results of the individual checks.
        status:
          type: string
          description: Always `ok`.
          example: ok
    Refusal:
      type: object
      description: The reason why the server rejected a node.
      required:
      - code
      - reason
      - remedy
      - source
      - since_unix_ms
      - last_unix_ms
      properties:
        code:
          type: string
          description: A machine-readable reason code.
          example: bad_token
        last_unix_ms:
          type: integer
          format: int64
          description: When the node was most recently rejected, in milliseconds since the Unix epoch.
        reason:
          type: string
          description: A human-readable description of the reason.
          example: the join token has expired
        remedy:
          type: string
          description: A suggested fix.
          example: ask the operator for a new one (`meetpoint tokens create`)
        since_unix_ms:
          type: integer
          format: int64
          description: When the node was first rejected for this reason, in milliseconds since the Unix epoch.
        source:
          type: string
          description: The node's source address.
          example: 20.0.0.7
    RefusedNode:
      type: object
      description: A node that was rejected and has not joined since. The node is not necessarily registered.
      required:
      - id
      - name
      - refused
      properties:
        id:
          type: string
          description: |-
            The public key that the node presented, in base32. The node may not have proven that it owns
            this key.
        name:
          type: string
          description: The name requested by the node.
          example: alice
        refused:
          $ref: '#/components/schemas/Refusal'
          description: The most recent rejection.
    RefusedPage:
      type: object
      description: A page of rejected nodes.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RefusedNode'
          description: The rejected nodes, sorted by ID.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    RegistrationBody:
      type: object
      description: |-
        A server's request to register as a seed. It is signed with both the server's seed key and a
        join token.
      required:
      - name
      - host
      - port
      - public_key
      - token
      - issued_unix_ms
      - signature
      - token_signature
      properties:
        host:
          type: string
          description: The seed's IP address, or a DNS name of up to 253 characters.
          example: rendezvous2.example.org
        issued_unix_ms:
          type: integer
          format: int64
          description: |-
            When the request was signed, in milliseconds since the Unix epoch. Use the receiving
            server's clock, as reported by `/v1/status`. The timestamp must be later than that of the
            previous registration.
          minimum: 0
        name:
          type: string
          description: The requested seed name.
          example: seed2
        network_type:
          type:
          - string
          - 'null'
          description: |-
            The seed's network type: `PUBLIC` or `PRIVATE`. The request is rejected if the type
            contradicts the seed's address.
          example: PUBLIC
        port:
          type: integer
          format: int32
          description: The seed's control port.
          example: 8080
          maximum: 65535
          minimum: 1
        public_key:
          type: string
          description: The seed key of the registering server.
        signature:
          type: string
          description: The signature created with the seed key.
        token:
          type: string
          description: The ID of the join token.
        token_signature:
          type: string
          description: The signature created with the join token's key.
      additionalProperties: false
    RejectedView:
      type: object
      description: A rejected update.
      required:
      - index
      - reason
      properties:
        index:
          type: integer
          description: The zero-based index of the update in the batch.
          minimum: 0
        reason:
          type: string
          description: Why the update was rejected.
    RelayCertificateView:
      type: object
      description: A relay's TLS certificate.
      required:
      - issuer
      - self_signed
      - matches_urls
      - expires_unix_ms
      properties:
        expires_unix_ms:
          type: integer
          format: int64
          description: When the certificate expires, in milliseconds since the Unix epoch.
        issuer:
          type: string
          description: The organization and common name of the issuer.
          example: Let's Encrypt E7
        matches_urls:
          type: boolean
          description: Whether the certificate is valid for the host in the `turns:` URLs.
        self_signed:
          type: boolean
          description: Whether the certificate is self-signed. Browsers reject such a certificate.
    RelayEndpointList:
      type: object
      description: The TURN relays of all servers and linked seeds.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RelayEndpointView'
          description: The relays. The list is empty if no relay is enabled.
    RelayEndpointView:
      type: object
      description: How clients reach a relay.
      required:
      - relay
      - urls
      - withheld
      - ports_setting
      properties:
        certificate:
          oneOf:
          - $ref: '#/components/schemas/RelayCertificateView'
            description: The certificate for `turns:` URLs. `null` if the relay runs an older build.
          - type: 'null'
        cluster:
          type:
          - string
          - 'null'
          description: The cluster that the seed belongs to. `null` if the relay is a server.
        ports:
          type:
          - string
          - 'null'
          description: The UDP ports that peers must be able to reach. `null` if the relay runs an older build.
          example: 49152-65535
        ports_setting:
          type: string
          description: The flag that sets `ports`.
          example: --relay-ports
        relay:
          type: string
          description: The ID of the server or seed, as listed by `GET /v1/sites`.
          example: seed:paris
        urls:
          type: array
          items:
            type: string
          description: The STUN and TURN URLs to give to clients.
        withheld:
          type: array
          items:
            $ref: '#/components/schemas/WithheldUrlView'
          description: The URLs that are left out of `urls` and `iceServers` because they cannot work at present.
    RelayQuotaPage:
      type: object
      description: A page of daily relay quotas.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RelayQuotaView'
          description: The quotas, sorted by user.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    RelayQuotaView:
      type: object
      description: A daily relay quota.
      required:
      - user
      - bytes_per_day
      properties:
        bytes_per_day:
          type: integer
          format: int64
          description: The maximum number of payload bytes per UTC day, counting both directions.
        user:
          type: string
          description: The user that the quota applies to, or `*` for the default quota.
    RelayRefusalList:
      type: object
      description: The refusals of all relays.
      required:
      - items
      - totals
      - missing
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RelayRefusalView'
          description: The most recent refusals, newest first. Each relay keeps up to 16 entries for each reason.
        missing:
          type: array
          items:
            $ref: '#/components/schemas/MissingRelayView'
          description: The relays that could not be queried.
        totals:
          type: object
          description: The number of refusals for each reason that has occurred since the relays started.
          additionalProperties:
            type: integer
            format: int64
            minimum: 0
          propertyNames:
            type: string
    RelayRefusalView:
      type: object
      description: The refusals for one reason that have the same user, client IP address and peer IP address.
      required:
      - reason
      - message
      - relay
      - user
      - client
      - count
      - last_unix_ms
      properties:
        account:
          type:
          - string
          - 'null'
          description: 'For a node with an owner, the name that usage and quotas use: `CLUSTER/OWNER`.'
        client:
          type: string
          description: The client's address.
          example: 20.0.0.7:40001
        cluster:
          type:
          - string
          - 'null'
          description: The cluster that the seed belongs to. `null` if the relay is not a seed.
        count:
          type: integer
          format: int64
          description: The number of rejected requests or dropped packets.
          minimum: 0
        last_unix_ms:
          type: integer
          format: int64
          description: The time of the most recent refusal, in milliseconds since the Unix epoch.
        message:
          type: string
          description: A human-readable description.
        peer:
          type:
          - string
          - 'null'
          description: The peer's address, if the request or packet had one.
          example: 10.0.0.5:10000
        reason:
          type: string
          description: A stable, machine-readable code.
          example: private_peer
        relay:
          type: string
          description: The ID of the server or seed, as listed by `GET /v1/sites`, or `members`.
        setting:
          type:
          - string
          - 'null'
          description: The flag or command that controls this refusal, if there is one.
          example: --relay-allow-peer
        user:
          type: string
          description: |-
            The user. It is not verified if the credentials were rejected, and it is empty if the
            request had no credentials.
    RelayRevocationView:
      type: object
      description: The revocation of a user's time-limited credentials.
      required:
      - user
      - revoked_unix_ms
      properties:
        revoked_unix_ms:
          type: integer
          format: int64
          description: Credentials from before this time are rejected, in milliseconds since the Unix epoch.
        user:
          type: string
          description: The user whose credentials are revoked.
    RelayUsagePage:
      type: object
      description: A page of relay usage records.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RelayUsageView'
          description: The records, sorted by day and then by user.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    RelayUsageView:
      type: object
      description: The traffic relayed for one user on one day, summed across all servers.
      required:
      - day
      - user
      - bytes_to_peer
      - bytes_to_client
      properties:
        bytes_to_client:
          type: integer
          format: int64
          description: The number of payload bytes relayed from peers to the user's clients.
        bytes_to_peer:
          type: integer
          format: int64
          description: The number of payload bytes relayed from the user's clients to peers.
        day:
          type: string
          description: The date, in UTC.
        user:
          type: string
          description: The relay user.
    Reloaded:
      type: object
      description: The result of a configuration reload.
      required:
      - certificate
      - tokens
      - changed
      - needs_restart
      properties:
        certificate:
          type: string
          description: |-
            How the TLS certificate changed: `same`, `renewed` or `rekeyed`. After `rekeyed`, clients
            that pinned the old key can no longer connect to this server.
          example: same
        changed:
          type: array
          items:
            type: string
          description: The changed settings that have been applied.
          example:
          - relay-rate
        needs_restart:
          type: array
          items:
            type: string
          description: The changed settings that will take effect only after a restart.
        tokens:
          type: array
          items:
            type: string
          description: 'The tokens that changed when their files were reloaded: `admin`, `viewer`, both or neither.'
    RemovedNodes:
      type: object
      description: The result of removing multiple nodes.
      required:
      - removed
      properties:
        removed:
          type: integer
          format: int64
          description: The number of nodes that were removed.
          example: 2
          minimum: 0
    RevocationPage:
      type: object
      description: A page of revoked nodes.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RevocationView'
          description: The revoked nodes, sorted by ID.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    RevocationView:
      type: object
      description: A node that was removed and is not allowed to rejoin.
      required:
      - id
      - name
      - revoked_unix_ms
      - told_until_unix_s
      properties:
        id:
          type: string
          description: The node's ID, which is its public key in base32.
        name:
          type: string
          description: The node's name at the time it was removed.
          example: alice
        revoked_unix_ms:
          type: integer
          format: int64
          description: When the node was removed, in milliseconds since the Unix epoch.
        told_until_unix_s:
          type: integer
          format: int64
          description: |-
            When the node's last membership certificate expires, in seconds since the Unix epoch. Until
            then, the server distributes the revocation to members and to other servers.
    RoomMemberView:
      type: object
      description: A node in a room.
      required:
      - id
      - name
      - tags
      - metadata
      properties:
        id:
          type: string
          description: The node's ID.
        metadata:
          type: object
          description: The metadata that the node provided for this room. The server does not verify it.
          additionalProperties:
            type: string
          propertyNames:
            type: string
        name:
          type: string
          description: The node's name.
        owner:
          type:
          - string
          - 'null'
          description: The user who owns the node, if any.
        tags:
          type: array
          items:
            type: string
          description: The node's tags.
    RoomPage:
      type: object
      description: A page of rooms.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RoomSummary'
          description: The rooms, sorted by name.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    RoomRemoval:
      type: object
      description: The result of removing a member or closing a room.
      required:
      - removed
      properties:
        removed:
          type: integer
          description: The number of members that were removed. Earlier passes are blocked even if this is 0.
          minimum: 0
    RoomSummary:
      type: object
      description: A room that has at least one member.
      required:
      - name
      - member_count
      properties:
        member_count:
          type: integer
          description: The number of nodes in the room.
          minimum: 0
        name:
          type: string
          description: The room's name.
    RoomSyntax:
      type: string
      description: |-
        How the entries of an issuer's rooms claim are interpreted.

        With `patterns`, a trailing `*` is a wildcard. With `plain`, each entry is the exact name of a
        room. `auto` means `plain` if `oidc_url` is set or `node_claim` is `nonce`, and `patterns`
        otherwise.
      enum:
      - auto
      - plain
      - patterns
    RoomView:
      type: object
      description: A room and its members.
      required:
      - name
      - members
      properties:
        members:
          type: array
          items:
            $ref: '#/components/schemas/RoomMemberView'
          description: The nodes that are currently in the room.
        name:
          type: string
          description: The room's name.
    ScopedTokenList:
      type: object
      description: A list of scoped API tokens.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ScopedTokenView'
          description: The tokens, sorted by name. Expired tokens remain in the list until they are revoked.
    ScopedTokenView:
      type: object
      description: Information about a scoped API token. The token's value is not included.
      required:
      - name
      - scopes
      - created_unix_ms
      properties:
        cluster:
          type:
          - string
          - 'null'
          description: The cluster that the token is restricted to, if any.
        created_unix_ms:
          type: integer
          format: int64
          description: When the token was created, in milliseconds since the Unix epoch.
        expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the token expires, in milliseconds since the Unix epoch. `null` if it never expires.
        last_used_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the token was last used, in milliseconds since the Unix epoch. Accurate to one minute.
        name:
          type: string
          description: The token's name.
        scopes:
          type: array
          items:
            $ref: '#/components/schemas/ApiScope'
          description: The permissions granted to the token.
    SecretList:
      type: object
      description: The TURN credential secrets that the server accepts.
      required:
      - items
      properties:
        configured:
          type:
          - integer
          - 'null'
          description: |-
            The number of additional secrets from `--relay-secret` and `--relay-secret-file`, which can
            only be changed in the configuration. With replicated servers, this is the leader's number.
            Omitted if there are none.
          example: 2
          minimum: 0
        items:
          type: array
          items:
            $ref: '#/components/schemas/SecretView'
          description: Up to four secrets, starting with the current one.
    SecretView:
      type: object
      description: Information about a TURN credential secret. The secret's value is not included.
      required:
      - id
      - state
      - created_unix_ms
      properties:
        accepted_until_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the secret will be deleted, in milliseconds since the Unix epoch. `null` for the
            current secret.
        created_unix_ms:
          type: integer
          format: int64
          description: When the secret was added, in milliseconds since the Unix epoch.
        id:
          type: string
          description: The secret's ID. IDs are never reused.
          example: '1'
        state:
          type: string
          description: |-
            `current` if the secret is used to issue new credentials, or `accepted` if it is only used
            to verify existing ones.
          example: current
    SeedBody:
      type: object
      description: The desired configuration of a seed.
      required:
      - host
      - port
      properties:
        allocations:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        approved:
          type:
          - boolean
          - 'null'
          description: Whether the seed is approved. Defaults to `true`.
        capacity:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            The number of allocations at which the seed's relay is considered full. Omit the field to
            keep the current value, or send 0 to clear it.
          example: 5000
          maximum: 4294967295
          minimum: 0
        created_unix_ms:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        draining:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        hint:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        host:
          type: string
          description: The seed's IP address, or a DNS name of up to 253 characters.
          example: rendezvous.example.org
        link_error:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        name:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        network_type:
          type:
          - string
          - 'null'
          description: |-
            The seed's network type: `PUBLIC` or `PRIVATE`. The request is rejected if the type
            contradicts the seed's address.
          example: PUBLIC
        origin:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        port:
          type: integer
          format: int32
          description: The seed's control port.
          example: 8080
          maximum: 65535
          minimum: 1
        public:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        public_key:
          type:
          - string
          - 'null'
          description: |-
            The seed key, as reported in the `seed_key` field of the seed's `/v1/status` endpoint. If
            omitted, the key is pinned the first time the seed is verified.
        reason:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        region:
          type:
          - string
          - 'null'
          description: |-
            The region of the seed's relay. Omit the field to keep the current region, or send an empty
            string to clear it.
          example: eu
          pattern: ^([A-Za-z0-9][A-Za-z0-9._-]{0,62})?$
        relay:
          type:
          - boolean
          - 'null'
          description: |-
            Whether the server relays between this cluster's nodes when they have no direct path. Set
            this on the seed that is the server's own public address. The relay uses the control port,
            and the cluster also starts to admit nodes without UDP (`admit_relayed`). If the server or
            a seed runs a TURN relay, nodes use that instead. Omit the field to keep the current value,
            which is `false` for a new seed.
          example: true
        state:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        status:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
        verified_unix_ms:
          description: Returned by `GET`, and ignored in a request.
          readOnly: true
      additionalProperties: false
    SeedChange:
      type: object
      description: A request to change whether a seed is approved.
      required:
      - approved
      properties:
        approved:
          type: boolean
          description: Whether the seed is approved.
      additionalProperties: false
    SeedChanged:
      type: object
      description: The result of adding, updating or deleting a seed.
      required:
      - seed
      - dry_run
      - effect
      properties:
        dry_run:
          type: boolean
          description: Whether this was a dry run. If `true`, nothing was changed.
        effect:
          $ref: '#/components/schemas/SeedEffect'
          description: The effect of the change on the cluster and its connected nodes.
        seed:
          $ref: '#/components/schemas/SeedView'
          description: The updated seed, or its previous state if it was deleted.
        warning:
          type:
          - string
          - 'null'
          description: A warning about the change, if any.
    SeedEffect:
      type: object
      description: The effect of a seed change on the cluster and its connected nodes.
      required:
      - effective_before
      - effective
      - upgraded
      - rejected
      - relay
      - summary
      properties:
        effective:
          type: string
          description: The cluster's effective network type after the change.
        effective_before:
          type: string
          description: 'The cluster''s effective network type before the change: `PRIVATE` or `PUBLIC`.'
        rejected:
          type: array
          items:
            $ref: '#/components/schemas/SeedRejection'
          description: |-
            The nodes that no longer satisfy the admission rules, grouped by reason. They are rejected
            after a grace period of one minute.
        relay:
          type: boolean
          description: Whether the cluster's nodes have a relay after the change.
        summary:
          type: array
          items:
            type: string
          description: A human-readable summary of the effect, as a list of sentences.
        upgraded:
          type: integer
          description: |-
            The number of nodes that will start discovering their public addresses. The result appears
            in each node's `reachability` field.
          minimum: 0
    SeedList:
      type: object
      description: The seeds of a cluster.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/SeedView'
          description: The seeds, sorted by name.
    SeedProof:
      type: object
      description: Proof that the server at the requested address owns a seed key.
      required:
      - public_key
      - signature
      - cluster_keys
      properties:
        cluster_keys:
          type: array
          items:
            type: string
          description: |-
            The public keys of all clusters that this server serves, either as the home server or as a
            foreign server.
        public_key:
          type: string
          description: This server's seed key.
        signature:
          type: string
          description: The signature over the nonce, the seed key and the address.
    SeedRejection:
      type: object
      description: A group of nodes that will be rejected for the same reason.
      required:
      - code
      - hint
      - count
      - nodes
      properties:
        code:
          type: string
          description: A stable code that identifies the reason.
        count:
          type: integer
          description: The number of nodes that will be rejected.
          minimum: 0
        hint:
          type: string
          description: A suggested fix.
        nodes:
          type: array
          items:
            type: string
          description: The sorted names of the nodes. At most 1,000 are listed.
    SeedView:
      type: object
      description: 'A seed: a rendezvous server that is registered as an entry point to a cluster.'
      required:
      - name
      - host
      - port
      - public
      - origin
      - approved
      - status
      - created_unix_ms
      - draining
      - relay
      properties:
        allocations:
          type:
          - integer
          - 'null'
          format: int64
          description: The number of allocations on the seed's relay. `null` if the seed does not report a count.
          minimum: 0
        approved:
          type: boolean
          description: |-
            Whether an operator has approved the seed. Only approved seeds affect the cluster's
            effective network type.
        capacity:
          type:
          - integer
          - 'null'
          format: int64
          description: The number of allocations at which the seed's relay is considered full, if configured.
          minimum: 0
        created_unix_ms:
          type: integer
          format: int64
          description: When the seed was registered, in milliseconds since the Unix epoch.
        draining:
          type: boolean
          description: Whether an operator has put the seed into the draining state.
        hint:
          type:
          - string
          - 'null'
          description: A suggested fix for the problem in `reason`.
        host:
          type: string
          description: The seed's IP address or DNS name.
          example: rendezvous.example.org
        link_error:
          type:
          - string
          - 'null'
          description: |-
            The error from the server's most recent attempt to connect to the seed. `null` if the seed
            is connected or if the server does not dial it.
        name:
          type: string
          description: The seed's name, which is unique within the cluster.
          example: seed1
        network_type:
          type:
          - string
          - 'null'
          description: 'The seed''s declared network type: `PUBLIC`, `PRIVATE`, or `null` if none was declared.'
          example: PUBLIC
        origin:
          type: string
          description: |-
            How the seed was registered: with a command-line flag (`flag`), by an operator (`operator`)
            or by the seed itself (`self`). Changing a flag's seed with PUT makes it the operator's.
          example: operator
        port:
          type: integer
          format: int32
          description: The seed's control port.
          example: 8080
          minimum: 0
        public:
          type: boolean
          description: Whether the seed is considered publicly reachable.
        public_key:
          type:
          - string
          - 'null'
          description: |-
            The seed's public key. The server at this address must prove that it holds the matching
            private key.
        reason:
          type:
          - string
          - 'null'
          description: A stable code that explains why the seed is not `up`.
          example: seed_unreachable
        region:
          type:
          - string
          - 'null'
          description: The region of the seed's relay.
        relay:
          type: boolean
          description: |-
            Whether the server relays between the cluster's nodes while this seed is approved and
            public.
        state:
          type:
          - string
          - 'null'
          description: |-
            The state of the seed's relay: `open`, `full`, `draining`, `failing` or `down`. `null` if
            the seed is private, is not approved or verified yet, or points to this server or a replica.
          example: open
        status:
          type: string
          description: 'The seed''s verification status: `unverified`, `up`, `down` or `refused`.'
          example: up
        verified_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the seed was last verified, in milliseconds since the Unix epoch.
    ServerList:
      type: object
      description: A list of replicated servers.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ServerView'
          description: The servers. Empty if this is a standalone server.
    ServerMessages:
      type: object
      description: A batch of control messages from the server to the node.
      required:
      - first
      - messages
      - closed
      properties:
        closed:
          type: boolean
          description: Whether the server has closed the channel. If true, no more messages will follow.
        first:
          type: integer
          format: int64
          description: The sequence number of the first message in this batch. Numbering starts at 0.
          minimum: 0
        messages:
          type: array
          items:
            type: string
          description: The serialized control messages, in order.
    ServerView:
      type: object
      description: A replicated server.
      required:
      - name
      - raft_addr
      - role
      - caught_up
      - warnings
      properties:
        behind:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            The number of changes to the registry, the logs and the block directory that the server has
            not replicated yet. `null` if the server is not responding.
          minimum: 0
        caught_up:
          type: boolean
          description: |-
            Whether the server has replicated all changes that are more than five seconds old. A server
            does not report itself as ready until it has caught up.
        name:
          type: string
          description: The server's name, which is the name of its first seed or, if it has none, its address.
          example: a
        raft_addr:
          type: string
          description: The address that the other servers use to reach this server.
          example: 10.0.1.1:8081
        role:
          type: string
          description: |-
            The server's role: `leader`, `follower`, `edge` (a non-voting server) or `learner` (not yet
            a voter in all Raft groups).
          example: follower
        started_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the server process started, in milliseconds since the Unix epoch. `null` if not yet
            known.
        warnings:
          type: array
          items:
            $ref: '#/components/schemas/StatusWarning'
          description: |-
            Problems detected on the server. The possible codes are `disk_hung`, `diverged`,
            `server_behind` and `server_down`.
    ServiceView:
      type: object
      description: Call statistics for one service on one member.
      required:
      - name
      - in_flight
      - limit
      - per_second
      - took_ms
      properties:
        in_flight:
          type: integer
          format: int32
          description: The number of calls in progress.
          minimum: 0
        limit:
          type: integer
          format: int32
          description: The maximum number of concurrent calls.
          minimum: 0
        name:
          type: string
          description: The service's name.
          example: search
        per_second:
          type: integer
          format: int32
          description: The recent rate of completed calls per second.
          minimum: 0
        took_ms:
          type: number
          format: double
          description: The average duration of a call, in milliseconds.
    SessionPage:
      type: object
      description: A page of allocations.
      required:
      - items
      - missing
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/SessionView'
          description: The allocations, sorted by ID.
        missing:
          type: array
          items:
            $ref: '#/components/schemas/MissingRelayView'
          description: The relays that could not be queried. Their allocations are missing from this page.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    SessionView:
      type: object
      description: A TURN allocation.
      required:
      - id
      - relay
      - user
      - client
      - transport
      - relayed
      - lifetime_left_s
      - to_peer
      - to_client
      properties:
        account:
          type:
          - string
          - 'null'
          description: 'For a node with an owner, the name that usage and quotas use: `CLUSTER/OWNER`.'
        client:
          type: string
          description: The client's address.
          example: 20.0.0.7:40001
        cluster:
          type:
          - string
          - 'null'
          description: The cluster that the seed belongs to. `null` if the allocation is hosted by a server.
        id:
          type: string
          description: The allocation's ID.
        lifetime_left_s:
          type: integer
          format: int64
          description: The number of seconds until the allocation expires, unless the client refreshes it.
          minimum: 0
        relay:
          type: string
          description: |-
            The ID of the server or seed that hosts the allocation, as listed by `GET /v1/sites`.
            It is `members` for the relay that connects web pages to the members of a private cluster.
          example: seed:paris
        relayed:
          type: array
          items:
            type: string
          description: The allocation's relayed addresses.
        to_client:
          $ref: '#/components/schemas/TrafficView'
          description: Traffic relayed from peers to the client.
        to_peer:
          $ref: '#/components/schemas/TrafficView'
          description: Traffic relayed from the client to its peers.
        transport:
          type: string
          description: 'The transport that the client uses: `udp`, `tcp` or `tls`.'
          example: udp
        user:
          type: string
          description: The user who owns the allocation.
    SignedBody:
      type: object
      description: A payload signed by a node.
      required:
      - payload
      - timestamp
      - nodeId
      - signature
      properties:
        nodeId:
          type: string
          description: The ID of the node that signed the payload.
        payload:
          type: string
          description: The payload, as a JSON-encoded string. Each operation documents the payload that it expects.
        signature:
          type: string
          description: |-
            The Ed25519 signature, encoded as unpadded base64url. The signed text consists of the string
            `meetpoint/v1/signed` and the values of `timestamp`, `nodeId` and `payload`, joined by line
            feeds.
        timestamp:
          type: integer
          format: int64
          description: |-
            When the payload was signed, in milliseconds since the Unix epoch. It must be within five
            minutes of the server's clock.
          minimum: 0
      additionalProperties: false
    SignedRevocation:
      type: object
      description: The revocation of a single node, signed with the cluster's key.
      required:
      - id
      - until_unix_s
      - signature
      properties:
        id:
          type: string
          description: The node's ID, which is its public key in base32.
          pattern: ^[a-z2-7]{51}[aq]$
        signature:
          type: string
          description: The signature created with the cluster's key.
        until_unix_s:
          type: integer
          format: int64
          description: |-
            The revocation applies to membership certificates that expire at or before this time, in
            seconds since the Unix epoch.
          minimum: 0
      additionalProperties: false
    SiteList:
      type: object
      description: A list of all servers and seeds.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/SiteView'
          description: The servers, followed by the seeds sorted by cluster and name.
    SiteView:
      type: object
      description: |-
        A site, which is either a server or a seed that runs on a separate machine. Unknown values are
        `null`.
      required:
      - id
      - name
      - role
      - state
      properties:
        allocations:
          type:
          - integer
          - 'null'
          format: int64
          description: The number of allocations on the site's relay.
          minimum: 0
        capacity:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            The number of allocations at which the relay is considered full. Idle allocations held by
            nodes do not count toward this limit.
          minimum: 0
        cluster:
          type:
          - string
          - 'null'
          description: The cluster that the seed belongs to. `null` for a server.
        disk_free_bytes:
          type:
          - integer
          - 'null'
          format: int64
          description: The free disk space available to the site's data directory, in bytes.
          minimum: 0
        id:
          type: string
          description: |-
            The site's relay ID: `server:ID` or `seed:NAME`. A seed's ID is unique only within its
            cluster.
        lag:
          type:
          - integer
          - 'null'
          format: int64
          description: For a replicated server, the number of changes that it has not replicated yet.
          minimum: 0
        link_rtt_ms:
          type:
          - number
          - 'null'
          format: double
          description: The round-trip time between the leader and this site, in milliseconds.
        name:
          type: string
          description: The name of the server or seed.
        node_rtt_ms:
          type:
          - number
          - 'null'
          format: double
          description: The typical round-trip time that nodes measure to this site, in milliseconds.
        nodes:
          type:
          - integer
          - 'null'
          description: The number of nodes connected to the server. `null` for a seed.
          minimum: 0
        region:
          type:
          - string
          - 'null'
          description: The region assigned by the operator.
        relayed_bytes:
          type:
          - integer
          - 'null'
          format: int64
          description: The number of bytes that the site has relayed since it started.
          minimum: 0
        role:
          type: string
          description: 'The site''s role: `single` (a standalone server), `leader`, `follower`, `edge` or `seed`.'
        state:
          type: string
          description: 'The state of the site''s relay: `open`, `full`, `draining`, `failing` or `down`.'
        version:
          type:
          - string
          - 'null'
          description: The Meetpoint version that the site is running.
    Status:
      type: object
      description: The server's status.
      required:
      - version
      - effective
      - warnings
      - seed_key
      - fingerprint
      - stun
      - uptime_ms
      - now_unix_ms
      - clusters
      properties:
        clusters:
          type: array
          items:
            $ref: '#/components/schemas/ClusterStatus'
          description: The clusters served by this server.
        effective:
          type: string
          description: 'The effective network type of the `default` cluster: `PUBLIC` or `PRIVATE`.'
          example: PUBLIC
        fingerprint:
          type: string
          description: The fingerprint of the server's TLS key, in the format that `--fingerprint` accepts.
        now_unix_ms:
          type: integer
          format: int64
          description: The server's current time, in milliseconds since the Unix epoch.
        seed_key:
          type: string
          description: The public key that this server uses to prove its identity as a seed (see `/v1/seed-proof`).
        stun:
          $ref: '#/components/schemas/StunPorts'
          description: The ports on which the server listens for STUN requests.
        uptime_ms:
          type: integer
          format: int64
          description: The time since the server started, in milliseconds.
          minimum: 0
        version:
          type: string
          description: The server's version.
          example: 0.1.0
        warnings:
          type: array
          items:
            $ref: '#/components/schemas/StatusWarning'
          description: Warnings for the operator.
    StatusWarning:
      type: object
      description: A warning for the operator.
      required:
      - code
      - message
      properties:
        code:
          type: string
          description: A stable, machine-readable code.
          example: open_join
        message:
          type: string
          description: A human-readable description.
    StunPorts:
      type: object
      description: The ports on which a server listens for STUN requests.
      required:
      - udp
      properties:
        tcp:
          type:
          - integer
          - 'null'
          format: int32
          description: The TCP port, if enabled.
          minimum: 0
        tls:
          type:
          - integer
          - 'null'
          format: int32
          description: The TLS port, if enabled.
          minimum: 0
        udp:
          type: integer
          format: int32
          description: The UDP port.
          example: 3478
          minimum: 0
        udp_alt:
          type:
          - integer
          - 'null'
          format: int32
          description: The alternate UDP port, which nodes need to detect their NAT type.
          minimum: 0
    SyncView:
      type: object
      description: |-
        The differences between the blocks that a node holds and those that the block directory lists
        for it, within a hash range.
      required:
      - known
      - announce
      - withdraw
      properties:
        announce:
          type: array
          items:
            type: string
          description: The hashes of blocks that the node holds but that the directory does not list for it.
        known:
          type: integer
          description: |-
            The number of blocks in the range that the directory lists for the node. If this is 0, the
            node must report all of its blocks.
          minimum: 0
        tooMany:
          type:
          - integer
          - 'null'
          description: |-
            The estimated number of differences, set only if there are too many to decode from the
            sketch. In that case, `announce` and `withdraw` are empty.
          minimum: 0
        withdraw:
          type: array
          items:
            type: string
          description: The IDs of blocks that the directory lists for the node but that the node no longer holds.
    Tag:
      type: string
      description: |-
        A tag that access rules can use to select nodes. At most 255 characters if all of them are
        ASCII, and at most 63 otherwise.
      pattern: ^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$
    TemperatureSyncBody:
      type: object
      description: The state of the client's local copy of the block temperatures.
      properties:
        after:
          type:
          - string
          - 'null'
          description: The `next` cursor from the previous response.
          pattern: ^[0-9a-f]{40}$
        since:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            Return only blocks that were used since this time, in milliseconds since the Unix epoch.
            This applies only if `after` is omitted.
          minimum: 0
      additionalProperties: false
    TemperatureSyncView:
      type: object
      description: |-
        A page of recently used blocks. Blocks that are never returned have not been used, so their
        temperatures have simply decayed.
      required:
      - items
      - next
      - more
      - halfLifeMs
      properties:
        halfLifeMs:
          type: integer
          format: int64
          description: The half-life of the temperature of an unused block, in milliseconds.
          minimum: 0
        items:
          type: array
          items:
            $ref: '#/components/schemas/BlockHeatView'
          description: The blocks that were used, with their temperatures.
        more:
          type: boolean
          description: Whether more blocks can be fetched immediately.
        next:
          type: string
          description: The cursor to use as `after` in the next request.
    Ticket:
      type: object
      description: A single-use ticket for authenticating a WebSocket connection.
      required:
      - ticket
      - expires_unix_ms
      properties:
        expires_unix_ms:
          type: integer
          format: int64
          description: |-
            When the ticket expires, in milliseconds since the Unix epoch. Tickets are valid for 30
            seconds.
        ticket:
          type: string
          description: The value to send in the `ticket` query parameter. It can be used only once.
    TokenPage:
      type: object
      description: A page of join tokens.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/TokenView'
          description: The join tokens, sorted by ID.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    TokenReplacement:
      type: object
      description: Options for rotating the admin token or the viewer token.
      properties:
        overlap_s:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            How long the current token remains valid after the rotation, in seconds. Defaults to 600
            (ten minutes). Use 0 to revoke it immediately.
          example: 600
          maximum: 604800
          minimum: 0
      additionalProperties: false
    TokenView:
      type: object
      description: Information about a join token. The secret is not included.
      required:
      - id
      - label
      - scope
      - kind
      - machine
      - tags
      - state
      - uses
      - created_unix_ms
      properties:
        created_unix_ms:
          type: integer
          format: int64
          description: When the token was created, in milliseconds since the Unix epoch.
        expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the token expires, in milliseconds since the Unix epoch. `null` if it never expires.
        id:
          type: string
          description: The token's public ID, which does not reveal the secret.
        kind:
          type: string
          description: |-
            The kind of token: `plain`, `approval` (an operator must approve new machines) or
            `invitation`.
          example: plain
        label:
          type: string
          description: A human-readable label.
        machine:
          type: boolean
          description: |-
            Whether the token belongs to a single invited or approved machine. If so, `label` is the
            machine's name.
        max_uses:
          type:
          - integer
          - 'null'
          format: int64
          description: The maximum number of nodes that can join with the token. `null` if there is no limit.
        name_pattern:
          type:
          - string
          - 'null'
          description: The pattern that names must match. `null` if all names are allowed.
          example: web-*
        owner:
          type:
          - string
          - 'null'
          description: The owner assigned to nodes that join with the token.
        revoked_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the token was revoked, in milliseconds since the Unix epoch. `null` if it has not been
            revoked.
        scope:
          type: string
          description: 'The kind of client that can join with the token: `node` or `seed`.'
          example: node
        state:
          type: string
          description: 'The token''s state: `active`, `revoked`, `expired` or `used_up`.'
          example: active
        tags:
          type: array
          items:
            type: string
          description: The tags assigned to nodes that join with the token.
        uses:
          type: integer
          format: int64
          description: The number of nodes that have joined with the token.
    ToldRevocations:
      type: object
      description: A batch of revocations signed by the home server of a foreign cluster.
      required:
      - revocations
      properties:
        revocations:
          type: array
          items:
            $ref: '#/components/schemas/SignedRevocation'
          description: Up to 16 revocations.
          maxItems: 16
      additionalProperties: false
    TrafficView:
      type: object
      description: Counters for the traffic relayed in one direction.
      required:
      - packets
      - bytes
      properties:
        bytes:
          type: integer
          format: int64
          description: The number of payload bytes.
          minimum: 0
        packets:
          type: integer
          format: int64
          description: The number of datagrams.
          minimum: 0
    UserPage:
      type: object
      description: A page of static relay users.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/UserView'
          description: The users, sorted by name.
        next:
          type:
          - string
          - 'null'
          description: Cursor for the next page, to be sent as `after`. `null` on the last page.
    UserView:
      type: object
      description: A static relay user.
      required:
      - name
      - created_unix_ms
      - changed_unix_ms
      properties:
        changed_unix_ms:
          type: integer
          format: int64
          description: When the password was last set, in milliseconds since the Unix epoch.
        created_unix_ms:
          type: integer
          format: int64
          description: When the user was created, in milliseconds since the Unix epoch.
        name:
          type: string
          description: The TURN username.
          example: alice
    VersionedMetadataView:
      type: object
      description: The metadata of a block, with its version.
      required:
      - hash
      - version
      properties:
        blockId:
          type:
          - string
          - 'null'
          description: The block ID, or `null` if the block was deleted.
          example: films/1
        hash:
          type: string
          description: The block hash, which determines the range that the block belongs to.
        metadata:
          oneOf:
          - $ref: '#/components/schemas/MetadataView'
            description: The block metadata, or `null` if the block was deleted.
          - type: 'null'
        version:
          type: string
          description: A version identifier that changes whenever the metadata changes.
    WithheldUrlView:
      type: object
      description: A URL that is not advertised.
      required:
      - url
      - reason
      properties:
        reason:
          type: string
          description: Why clients cannot use it.
        url:
          type: string
          description: The URL.
  responses:
    access_denied-or-admin_network-or-bad_signature-or-bad_token-or-forbidden-or-locked_out-or-node_removed:
      description: Forbidden
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            access_denied:
              $ref: '#/components/examples/access_denied'
            admin_network:
              $ref: '#/components/examples/admin_network'
            bad_signature:
              $ref: '#/components/examples/bad_signature'
            bad_token:
              $ref: '#/components/examples/bad_token'
            forbidden:
              $ref: '#/components/examples/forbidden'
            locked_out:
              $ref: '#/components/examples/locked_out'
            node_removed:
              $ref: '#/components/examples/node_removed'
    access_denied-or-admin_network-or-bad_signature-or-forbidden-or-locked_out:
      description: Forbidden
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            access_denied:
              $ref: '#/components/examples/access_denied'
            admin_network:
              $ref: '#/components/examples/admin_network'
            bad_signature:
              $ref: '#/components/examples/bad_signature'
            forbidden:
              $ref: '#/components/examples/forbidden'
            locked_out:
              $ref: '#/components/examples/locked_out'
    access_denied-or-admin_network-or-forbidden-or-locked_out:
      description: Forbidden
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            access_denied:
              $ref: '#/components/examples/access_denied'
            admin_network:
              $ref: '#/components/examples/admin_network'
            forbidden:
              $ref: '#/components/examples/forbidden'
            locked_out:
              $ref: '#/components/examples/locked_out'
    access_denied-or-bad_signature-or-locked_out:
      description: Forbidden
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            access_denied:
              $ref: '#/components/examples/access_denied'
            bad_signature:
              $ref: '#/components/examples/bad_signature'
            locked_out:
              $ref: '#/components/examples/locked_out'
    admin_network-or-forbidden:
      description: Forbidden
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            admin_network:
              $ref: '#/components/examples/admin_network'
            forbidden:
              $ref: '#/components/examples/forbidden'
    admin_network-or-forbidden-or-locked_out:
      description: Forbidden
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            admin_network:
              $ref: '#/components/examples/admin_network'
            forbidden:
              $ref: '#/components/examples/forbidden'
            locked_out:
              $ref: '#/components/examples/locked_out'
    bad_cursor-or-bad_limit-or-bad_query:
      description: Bad Request
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            bad_cursor:
              $ref: '#/components/examples/bad_cursor'
            bad_limit:
              $ref: '#/components/examples/bad_limit'
            bad_query:
              $ref: '#/components/examples/bad_query'
    bad_json:
      description: Bad Request
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            bad_json:
              $ref: '#/components/examples/bad_json'
    bad_json-or-bad_node_id:
      description: Bad Request
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            bad_json:
              $ref: '#/components/examples/bad_json'
            bad_node_id:
              $ref: '#/components/examples/bad_node_id'
    bad_json-or-bad_request:
      description: Bad Request
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            bad_json:
              $ref: '#/components/examples/bad_json'
            bad_request:
              $ref: '#/components/examples/bad_request'
    bad_node_id:
      description: Bad Request
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            bad_node_id:
              $ref: '#/components/examples/bad_node_id'
    bad_pass-or-unauthorized:
      description: Unauthorized
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            bad_pass:
              $ref: '#/components/examples/bad_pass'
            unauthorized:
              $ref: '#/components/examples/unauthorized'
    bad_query:
      description: Bad Request
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            bad_query:
              $ref: '#/components/examples/bad_query'
    bad_token_id:
      description: Bad Request
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            bad_token_id:
              $ref: '#/components/examples/bad_token_id'
    body_too_large:
      description: Payload Too Large
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            body_too_large:
              $ref: '#/components/examples/body_too_large'
    clock_skew-or-invalid:
      description: Unprocessable Entity
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            clock_skew:
              $ref: '#/components/examples/clock_skew'
            invalid:
              $ref: '#/components/examples/invalid'
    cluster_full-or-foreign_cluster:
      description: Conflict
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            cluster_full:
              $ref: '#/components/examples/cluster_full'
            foreign_cluster:
              $ref: '#/components/examples/foreign_cluster'
    cluster_full-or-foreign_cluster-or-name_taken:
      description: Conflict
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            cluster_full:
              $ref: '#/components/examples/cluster_full'
            foreign_cluster:
              $ref: '#/components/examples/foreign_cluster'
            name_taken:
              $ref: '#/components/examples/name_taken'
    cluster_full-or-foreign_cluster-or-older_servers:
      description: Conflict
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            cluster_full:
              $ref: '#/components/examples/cluster_full'
            foreign_cluster:
              $ref: '#/components/examples/foreign_cluster'
            older_servers:
              $ref: '#/components/examples/older_servers'
    cluster_full-or-foreign_cluster-or-seed_address_taken:
      description: Conflict
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            cluster_full:
              $ref: '#/components/examples/cluster_full'
            foreign_cluster:
              $ref: '#/components/examples/foreign_cluster'
            seed_address_taken:
              $ref: '#/components/examples/seed_address_taken'
    disk_full:
      description: Insufficient Storage
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            disk_full:
              $ref: '#/components/examples/disk_full'
    foreign_cluster:
      description: Conflict
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            foreign_cluster:
              $ref: '#/components/examples/foreign_cluster'
    foreign_cluster-or-log_full:
      description: Conflict
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            foreign_cluster:
              $ref: '#/components/examples/foreign_cluster'
            log_full:
              $ref: '#/components/examples/log_full'
    foreign_cluster-or-older_servers:
      description: Conflict
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            foreign_cluster:
              $ref: '#/components/examples/foreign_cluster'
            older_servers:
              $ref: '#/components/examples/older_servers'
    internal:
      description: Internal Server Error
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            internal:
              $ref: '#/components/examples/internal'
    internal-or-storage:
      description: Internal Server Error
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            internal:
              $ref: '#/components/examples/internal'
            storage:
              $ref: '#/components/examples/storage'
    invalid:
      description: Unprocessable Entity
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            invalid:
              $ref: '#/components/examples/invalid'
    no_rules-or-unknown_cluster:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            no_rules:
              $ref: '#/components/examples/no_rules'
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
    not_aside-or-unknown_cluster-or-unknown_group-or-unknown_log:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            not_aside:
              $ref: '#/components/examples/not_aside'
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_group:
              $ref: '#/components/examples/unknown_group'
            unknown_log:
              $ref: '#/components/examples/unknown_log'
    not_leading-or-overloaded:
      description: Service Unavailable
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            not_leading:
              $ref: '#/components/examples/not_leading'
            overloaded:
              $ref: '#/components/examples/overloaded'
    not_leading-or-overloaded-or-rooms_recovering:
      description: Service Unavailable
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            not_leading:
              $ref: '#/components/examples/not_leading'
            overloaded:
              $ref: '#/components/examples/overloaded'
            rooms_recovering:
              $ref: '#/components/examples/rooms_recovering'
    not_set:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            not_set:
              $ref: '#/components/examples/not_set'
    older_servers-or-relay_full:
      description: Conflict
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            older_servers:
              $ref: '#/components/examples/older_servers'
            relay_full:
              $ref: '#/components/examples/relay_full'
    overloaded:
      description: Service Unavailable
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            overloaded:
              $ref: '#/components/examples/overloaded'
    rate_limited:
      description: Too Many Requests
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            rate_limited:
              $ref: '#/components/examples/rate_limited'
    refused:
      description: Error
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
    relay_off:
      description: Conflict
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            relay_off:
              $ref: '#/components/examples/relay_off'
    timeout:
      description: Request Timeout
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            timeout:
              $ref: '#/components/examples/timeout'
    unauthorized:
      description: Unauthorized
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unauthorized:
              $ref: '#/components/examples/unauthorized'
    unknown_block-or-unknown_cluster-or-unknown_node:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_block:
              $ref: '#/components/examples/unknown_block'
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_node:
              $ref: '#/components/examples/unknown_node'
    unknown_block-or-unknown_node:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_block:
              $ref: '#/components/examples/unknown_block'
            unknown_node:
              $ref: '#/components/examples/unknown_node'
    unknown_channel:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_channel:
              $ref: '#/components/examples/unknown_channel'
    unknown_cluster:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
    unknown_cluster-or-unknown_group-or-unknown_log:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_group:
              $ref: '#/components/examples/unknown_group'
            unknown_log:
              $ref: '#/components/examples/unknown_log'
    unknown_cluster-or-unknown_issuer:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_issuer:
              $ref: '#/components/examples/unknown_issuer'
    unknown_cluster-or-unknown_lockout:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_lockout:
              $ref: '#/components/examples/unknown_lockout'
    unknown_cluster-or-unknown_log:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_log:
              $ref: '#/components/examples/unknown_log'
    unknown_cluster-or-unknown_node:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_node:
              $ref: '#/components/examples/unknown_node'
    unknown_cluster-or-unknown_node-or-unknown_publisher-or-unknown_token:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_node:
              $ref: '#/components/examples/unknown_node'
            unknown_publisher:
              $ref: '#/components/examples/unknown_publisher'
            unknown_token:
              $ref: '#/components/examples/unknown_token'
    unknown_cluster-or-unknown_pending:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_pending:
              $ref: '#/components/examples/unknown_pending'
    unknown_cluster-or-unknown_seed:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_seed:
              $ref: '#/components/examples/unknown_seed'
    unknown_cluster-or-unknown_token:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_cluster:
              $ref: '#/components/examples/unknown_cluster'
            unknown_token:
              $ref: '#/components/examples/unknown_token'
    unknown_node:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_node:
              $ref: '#/components/examples/unknown_node'
    unknown_relay_user:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_relay_user:
              $ref: '#/components/examples/unknown_relay_user'
    unknown_server:
      description: Not Found
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unknown_server:
              $ref: '#/components/examples/unknown_server'
    unsupported_media_type:
      description: Unsupported Media Type
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            unsupported_media_type:
              $ref: '#/components/examples/unsupported_media_type'
    upgrade_required:
      description: Upgrade Required
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            upgrade_required:
              $ref: '#/components/examples/upgrade_required'
  examples:
    access_denied:
      summary: ask the operator to add a rule that allows this action; `meetpoint rules show` prints the current rules
      value:
        code: access_denied
        detail: a description of the specific error
        hint: ask the operator to add a rule that allows this action; `meetpoint rules show` prints the current rules
        status: 403
        title: Forbidden
        type: /problems/access_denied
    admin_network:
      summary: connect from an allowed network or from the server's own machine, or add your network to --admin-network
      value:
        code: admin_network
        detail: a description of the specific error
        hint: connect from an allowed network or from the server's own machine, or add your network to --admin-network
        status: 403
        title: Forbidden
        type: /problems/admin_network
    approval_pending:
      summary: retry every few seconds until the operator has approved the node
      value:
        code: approval_pending
        detail: a description of the specific error
        hint: retry every few seconds until the operator has approved the node
        status: 403
        title: Forbidden
        type: /problems/approval_pending
    backup_runs:
      summary: wait until the current backup has finished downloading or its client has disconnected
      value:
        code: backup_runs
        detail: a description of the specific error
        hint: wait until the current backup has finished downloading or its client has disconnected
        status: 409
        title: Conflict
        type: /problems/backup_runs
    bad_cursor:
      summary: set `after` to the exact `next` value from the previous page, or omit it
      value:
        code: bad_cursor
        detail: a description of the specific error
        hint: set `after` to the exact `next` value from the previous page, or omit it
        status: 400
        title: Bad Request
        type: /problems/bad_cursor
    bad_event_id:
      summary: set `after` or Last-Event-ID to the `id` or `seq` of an event, or omit it
      value:
        code: bad_event_id
        detail: a description of the specific error
        hint: set `after` or Last-Event-ID to the `id` or `seq` of an event, or omit it
        status: 400
        title: Bad Request
        type: /problems/bad_event_id
    bad_forwarded:
      summary: configure the trusted proxy to set either X-Forwarded-For or Forwarded, and to strip the other header
      value:
        code: bad_forwarded
        detail: a description of the specific error
        hint: configure the trusted proxy to set either X-Forwarded-For or Forwarded, and to strip the other header
        status: 400
        title: Bad Request
        type: /problems/bad_forwarded
    bad_json:
      summary: send a single JSON object, nested at most 127 levels deep
      value:
        code: bad_json
        detail: a description of the specific error
        hint: send a single JSON object, nested at most 127 levels deep
        status: 400
        title: Bad Request
        type: /problems/bad_json
    bad_limit:
      summary: set `limit` to a value from 1 to 500
      value:
        code: bad_limit
        detail: a description of the specific error
        hint: set `limit` to a value from 1 to 500
        status: 400
        title: Bad Request
        type: /problems/bad_limit
    bad_node_id:
      summary: use the full node ID, which is 52 lowercase base32 characters
      value:
        code: bad_node_id
        detail: a description of the specific error
        hint: use the full node ID, which is 52 lowercase base32 characters
        status: 400
        title: Bad Request
        type: /problems/bad_node_id
    bad_pass:
      summary: check the error detail for the reason, and get a new pass from the application's backend
      value:
        code: bad_pass
        detail: a description of the specific error
        hint: check the error detail for the reason, and get a new pass from the application's backend
        status: 401
        title: Unauthorized
        type: /problems/bad_pass
    bad_query:
      summary: check the query parameters against the API specification at /openapi.yaml
      value:
        code: bad_query
        detail: a description of the specific error
        hint: check the query parameters against the API specification at /openapi.yaml
        status: 400
        title: Bad Request
        type: /problems/bad_query
    bad_registration:
      summary: sign the exact data that you send, and use the `seed_key` from this server's /v1/status as the audience
      value:
        code: bad_registration
        detail: a description of the specific error
        hint: sign the exact data that you send, and use the `seed_key` from this server's /v1/status as the audience
        status: 403
        title: Forbidden
        type: /problems/bad_registration
    bad_request:
      summary: check the request against the API specification at /openapi.yaml
      value:
        code: bad_request
        detail: a description of the specific error
        hint: check the request against the API specification at /openapi.yaml
        status: 400
        title: Bad Request
        type: /problems/bad_request
    bad_revocation:
      summary: send the revocations exactly as the cluster's home server signed them
      value:
        code: bad_revocation
        detail: a description of the specific error
        hint: send the revocations exactly as the cluster's home server signed them
        status: 403
        title: Forbidden
        type: /problems/bad_revocation
    bad_seed_in_public_cluster:
      summary: use a seed with a public address, and make sure that it is reachable
      value:
        code: bad_seed_in_public_cluster
        detail: a description of the specific error
        hint: use a seed with a public address, and make sure that it is reachable
        status: 422
        title: Unprocessable Entity
        type: /problems/bad_seed_in_public_cluster
    bad_signature:
      summary: sign the exact data that you send, using the node's key
      value:
        code: bad_signature
        detail: a description of the specific error
        hint: sign the exact data that you send, using the node's key
        status: 403
        title: Forbidden
        type: /problems/bad_signature
    bad_token:
      summary: ask the operator for a new join token, with the `node` scope for a node or the `seed` scope for a seed
      value:
        code: bad_token
        detail: a description of the specific error
        hint: ask the operator for a new join token, with the `node` scope for a node or the `seed` scope for a seed
        status: 403
        title: Forbidden
        type: /problems/bad_token
    bad_token_id:
      summary: use the token's ID (16 lowercase base32 characters), not the token itself
      value:
        code: bad_token_id
        detail: a description of the specific error
        hint: use the token's ID (16 lowercase base32 characters), not the token itself
        status: 400
        title: Bad Request
        type: /problems/bad_token_id
    body_too_large:
      summary: keep the body under 64 KiB (256 KiB for a block sketch, and 1 MiB for access rules or a log entry's payload)
      value:
        code: body_too_large
        detail: a description of the specific error
        hint: keep the body under 64 KiB (256 KiB for a block sketch, and 1 MiB for access rules or a log entry's payload)
        status: 413
        title: Payload Too Large
        type: /problems/body_too_large
    clock_skew:
      summary: sign the registration using the server's current time (`now_unix_ms` in /v1/status)
      value:
        code: clock_skew
        detail: a description of the specific error
        hint: sign the registration using the server's current time (`now_unix_ms` in /v1/status)
        status: 422
        title: Unprocessable Entity
        type: /problems/clock_skew
    cluster_full:
      summary: the cluster has reached a limit; remove the resources that you no longer need
      value:
        code: cluster_full
        detail: a description of the specific error
        hint: the cluster has reached a limit; remove the resources that you no longer need
        status: 409
        title: Conflict
        type: /problems/cluster_full
    cluster_in_use:
      summary: remove the nodes first with DELETE /v1/clusters/{cluster}/nodes/{node}
      value:
        code: cluster_in_use
        detail: a description of the specific error
        hint: remove the nodes first with DELETE /v1/clusters/{cluster}/nodes/{node}
        status: 409
        title: Conflict
        type: /problems/cluster_in_use
    config_refused:
      summary: nothing was changed; fix the problem described in the error detail, then reload again
      value:
        code: config_refused
        detail: a description of the specific error
        hint: nothing was changed; fix the problem described in the error detail, then reload again
        status: 422
        title: Unprocessable Entity
        type: /problems/config_refused
    current_relay_secret:
      summary: add a new secret with POST /v1/relay/secrets, then remove this one
      value:
        code: current_relay_secret
        detail: a description of the specific error
        hint: add a new secret with POST /v1/relay/secrets, then remove this one
        status: 409
        title: Conflict
        type: /problems/current_relay_secret
    declared_private_but_public:
      summary: omit `network_type`, or use the seed's private address
      value:
        code: declared_private_but_public
        detail: a description of the specific error
        hint: omit `network_type`, or use the seed's private address
        status: 422
        title: Unprocessable Entity
        type: /problems/declared_private_but_public
    declared_public_but_private:
      summary: omit `network_type`, or use the seed's public address
      value:
        code: declared_public_but_private
        detail: a description of the specific error
        hint: omit `network_type`, or use the seed's public address
        status: 422
        title: Unprocessable Entity
        type: /problems/declared_public_but_private
    disk_full:
      summary: nothing was changed; free up space for the server's data directory, then try again
      value:
        code: disk_full
        detail: a description of the specific error
        hint: nothing was changed; free up space for the server's data directory, then try again
        status: 507
        title: Insufficient Storage
        type: /problems/disk_full
    forbidden:
      summary: use the admin token, or a token with the required scope and cluster; the viewer token is read-only
      value:
        code: forbidden
        detail: a description of the specific error
        hint: use the admin token, or a token with the required scope and cluster; the viewer token is read-only
        status: 403
        title: Forbidden
        type: /problems/forbidden
    foreign_cluster:
      summary: send the request to the cluster's home server
      value:
        code: foreign_cluster
        detail: a description of the specific error
        hint: send the request to the cluster's home server
        status: 409
        title: Conflict
        type: /problems/foreign_cluster
    foreign_cluster_known:
      summary: if the key has changed, remove the cluster first with DELETE /v1/clusters/{cluster}
      value:
        code: foreign_cluster_known
        detail: a description of the specific error
        hint: if the key has changed, remove the cluster first with DELETE /v1/clusters/{cluster}
        status: 409
        title: Conflict
        type: /problems/foreign_cluster_known
    given_token:
      summary: update the file or environment variable that provides the token; the server can only replace tokens stored in its data directory
      value:
        code: given_token
        detail: a description of the specific error
        hint: update the file or environment variable that provides the token; the server can only replace tokens stored in its data directory
        status: 409
        title: Conflict
        type: /problems/given_token
    headers_too_large:
      summary: keep the headers under 32 KiB in total
      value:
        code: headers_too_large
        detail: a description of the specific error
        hint: keep the headers under 32 KiB in total
        status: 431
        title: Request Header Fields Too Large
        type: /problems/headers_too_large
    internal:
      summary: try again, and check the server log for details
      value:
        code: internal
        detail: a description of the specific error
        hint: try again, and check the server log for details
        status: 500
        title: Internal Server Error
        type: /problems/internal
    invalid:
      summary: correct the reported value and try again
      value:
        code: invalid
        detail: a description of the specific error
        hint: correct the reported value and try again
        status: 422
        title: Unprocessable Entity
        type: /problems/invalid
    known_cluster:
      summary: a cluster's type cannot be changed; choose another name, or run `meetpoint backup` and then remove the cluster
      value:
        code: known_cluster
        detail: a description of the specific error
        hint: a cluster's type cannot be changed; choose another name, or run `meetpoint backup` and then remove the cluster
        status: 409
        title: Conflict
        type: /problems/known_cluster
    known_issuer:
      summary: register all of a backend's keys under one issuer, and use a different audience for each cluster
      value:
        code: known_issuer
        detail: a description of the specific error
        hint: register all of a backend's keys under one issuer, and use a different audience for each cluster
        status: 409
        title: Conflict
        type: /problems/known_issuer
    known_relay_secret:
      summary: use a different secret, or omit it to have one generated
      value:
        code: known_relay_secret
        detail: a description of the specific error
        hint: use a different secret, or omit it to have one generated
        status: 409
        title: Conflict
        type: /problems/known_relay_secret
    known_scoped_token:
      summary: choose another name, or revoke the existing token first
      value:
        code: known_scoped_token
        detail: a description of the specific error
        hint: choose another name, or revoke the existing token first
        status: 409
        title: Conflict
        type: /problems/known_scoped_token
    known_secret:
      summary: no action is needed; you can list the active secrets with GET /v1/clusters/{cluster}/secrets
      value:
        code: known_secret
        detail: a description of the specific error
        hint: no action is needed; you can list the active secrets with GET /v1/clusters/{cluster}/secrets
        status: 409
        title: Conflict
        type: /problems/known_secret
    locked_out:
      summary: ask the operator to unlock the user with `meetpoint users unlock`
      value:
        code: locked_out
        detail: a description of the specific error
        hint: ask the operator to unlock the user with `meetpoint users unlock`
        status: 403
        title: Forbidden
        type: /problems/locked_out
    log_full:
      summary: raise the limit mentioned in the error detail, or run `meetpoint backup` and then set a retention policy or remove entries
      value:
        code: log_full
        detail: a description of the specific error
        hint: raise the limit mentioned in the error detail, or run `meetpoint backup` and then set a retention policy or remove entries
        status: 409
        title: Conflict
        type: /problems/log_full
    may_not_publish:
      summary: run `meetpoint publish allow NAME` on the server
      value:
        code: may_not_publish
        detail: a description of the specific error
        hint: run `meetpoint publish allow NAME` on the server
        status: 403
        title: Forbidden
        type: /problems/may_not_publish
    method_not_allowed:
      summary: use one of the methods listed in the Allow header
      value:
        code: method_not_allowed
        detail: a description of the specific error
        hint: use one of the methods listed in the Allow header
        status: 405
        title: Method Not Allowed
        type: /problems/method_not_allowed
    name_taken:
      summary: choose another name, or ask the operator to run `meetpoint nodes replace NAME`
      value:
        code: name_taken
        detail: a description of the specific error
        hint: choose another name, or ask the operator to run `meetpoint nodes replace NAME`
        status: 409
        title: Conflict
        type: /problems/name_taken
    no_rules:
      summary: set access rules with PUT /v1/clusters/{cluster}/rules
      value:
        code: no_rules
        detail: a description of the specific error
        hint: set access rules with PUT /v1/clusters/{cluster}/rules
        status: 404
        title: Not Found
        type: /problems/no_rules
    no_seed_in_public_cluster:
      summary: add another seed first; a PUBLIC cluster requires at least one approved seed
      value:
        code: no_seed_in_public_cluster
        detail: a description of the specific error
        hint: add another seed first; a PUBLIC cluster requires at least one approved seed
        status: 422
        title: Unprocessable Entity
        type: /problems/no_seed_in_public_cluster
    no_successor:
      summary: run `meetpoint invite`, then log in on the new machine with `--name` set to this node's name
      value:
        code: no_successor
        detail: a description of the specific error
        hint: run `meetpoint invite`, then log in on the new machine with `--name` set to this node's name
        status: 409
        title: Conflict
        type: /problems/no_successor
    no_token_before:
      summary: use GET /v1/api-tokens to check whether a previous token is still accepted
      value:
        code: no_token_before
        detail: a description of the specific error
        hint: use GET /v1/api-tokens to check whether a previous token is still accepted
        status: 404
        title: Not Found
        type: /problems/no_token_before
    node_removed:
      summary: ask the operator to readmit the node with DELETE /v1/clusters/{cluster}/revocations/{id}
      value:
        code: node_removed
        detail: a description of the specific error
        hint: ask the operator to readmit the node with DELETE /v1/clusters/{cluster}/revocations/{id}
        status: 403
        title: Forbidden
        type: /problems/node_removed
    not_acceptable:
      summary: 'send `Accept: text/event-stream`, or upgrade to a WebSocket'
      value:
        code: not_acceptable
        detail: a description of the specific error
        hint: 'send `Accept: text/event-stream`, or upgrade to a WebSocket'
        status: 406
        title: Not Acceptable
        type: /problems/not_acceptable
    not_aside:
      summary: list the dead letters with GET /v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters
      value:
        code: not_aside
        detail: a description of the specific error
        hint: list the dead letters with GET /v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters
        status: 404
        title: Not Found
        type: /problems/not_aside
    not_drainable:
      summary: to drain a server, send it a single SIGTERM
      value:
        code: not_drainable
        detail: a description of the specific error
        hint: to drain a server, send it a single SIGTERM
        status: 409
        title: Conflict
        type: /problems/not_drainable
    not_found:
      summary: check the path against the API specification at /openapi.yaml
      value:
        code: not_found
        detail: a description of the specific error
        hint: check the path against the API specification at /openapi.yaml
        status: 404
        title: Not Found
        type: /problems/not_found
    not_here:
      summary: configure this server's address with --external-ip, or add a --seed that points to it
      value:
        code: not_here
        detail: a description of the specific error
        hint: configure this server's address with --external-ip, or add a --seed that points to it
        status: 421
        title: Misdirected Request
        type: /problems/not_here
    not_leading:
      summary: retry once a majority of the servers has elected a leader; before retrying a write, check whether it was already applied
      value:
        code: not_leading
        detail: a description of the specific error
        hint: retry once a majority of the servers has elected a leader; before retrying a write, check whether it was already applied
        status: 503
        title: Service Unavailable
        type: /problems/not_leading
    not_ready:
      summary: see the error detail for the failing component, and the server log for the cause
      value:
        code: not_ready
        detail: a description of the specific error
        hint: see the error detail for the failing component, and the server log for the cause
        status: 503
        title: Service Unavailable
        type: /problems/not_ready
    not_renamable:
      summary: upgrade Meetpoint on that machine and restart `meetpoint up`, or start the node with the new name and the same key
      value:
        code: not_renamable
        detail: a description of the specific error
        hint: upgrade Meetpoint on that machine and restart `meetpoint up`, or start the node with the new name and the same key
        status: 409
        title: Conflict
        type: /problems/not_renamable
    not_set:
      summary: create it with a PUT request to the same URL
      value:
        code: not_set
        detail: a description of the specific error
        hint: create it with a PUT request to the same URL
        status: 404
        title: Not Found
        type: /problems/not_set
    older_servers:
      summary: upgrade or remove the other servers, then try again; you can list them with GET /v1/servers
      value:
        code: older_servers
        detail: a description of the specific error
        hint: upgrade or remove the other servers, then try again; you can list them with GET /v1/servers
        status: 409
        title: Conflict
        type: /problems/older_servers
    other_number:
      summary: read to the end of the log, then retry with the next entry number
      value:
        code: other_number
        detail: a description of the specific error
        hint: read to the end of the log, then retry with the next entry number
        status: 409
        title: Conflict
        type: /problems/other_number
    overloaded:
      summary: try again in a moment
      value:
        code: overloaded
        detail: a description of the specific error
        hint: try again in a moment
        status: 503
        title: Service Unavailable
        type: /problems/overloaded
    own_cluster:
      summary: the `default` cluster cannot be removed; to replace it with a foreign cluster, start the server with --foreign-cluster
      value:
        code: own_cluster
        detail: a description of the specific error
        hint: the `default` cluster cannot be removed; to replace it with a foreign cluster, start the server with --foreign-cluster
        status: 409
        title: Conflict
        type: /problems/own_cluster
    public_seed_in_private_cluster:
      summary: use a private seed; PRIVATE clusters do not allow public seeds
      value:
        code: public_seed_in_private_cluster
        detail: a description of the specific error
        hint: use a private seed; PRIVATE clusters do not allow public seeds
        status: 422
        title: Unprocessable Entity
        type: /problems/public_seed_in_private_cluster
    publication_in_use:
      summary: revoke the machine's grant with `meetpoint publish deny`, or change the grant to allow different addresses
      value:
        code: publication_in_use
        detail: a description of the specific error
        hint: revoke the machine's grant with `meetpoint publish deny`, or change the grant to allow different addresses
        status: 409
        title: Conflict
        type: /problems/publication_in_use
    publishing_off:
      summary: ask the operator to start the server with --public-domain or --public-ports
      value:
        code: publishing_off
        detail: a description of the specific error
        hint: ask the operator to start the server with --public-domain or --public-ports
        status: 409
        title: Conflict
        type: /problems/publishing_off
    raft_secret:
      summary: use a different value, or omit it to have one generated
      value:
        code: raft_secret
        detail: a description of the specific error
        hint: use a different value, or omit it to have one generated
        status: 409
        title: Conflict
        type: /problems/raft_secret
    rate_limited:
      summary: wait for the number of seconds in the Retry-After header; the RateLimit-Policy header shows the allowed request rate
      value:
        code: rate_limited
        detail: a description of the specific error
        hint: wait for the number of seconds in the Retry-After header; the RateLimit-Policy header shows the allowed request rate
        status: 429
        title: Too Many Requests
        type: /problems/rate_limited
    relay_full:
      summary: delete static users, secrets, quotas or revocations that you no longer need under /v1/relay
      value:
        code: relay_full
        detail: a description of the specific error
        hint: delete static users, secrets, quotas or revocations that you no longer need under /v1/relay
        status: 409
        title: Conflict
        type: /problems/relay_full
    relay_off:
      summary: start the server with --relay-ip; for TURN on the HTTP port, also omit --relay-no-http
      value:
        code: relay_off
        detail: a description of the specific error
        hint: start the server with --relay-ip; for TURN on the HTTP port, also omit --relay-no-http
        status: 409
        title: Conflict
        type: /problems/relay_off
    relay_unreachable:
      summary: check its state and version with GET /v1/sites, and try again when it is back online
      value:
        code: relay_unreachable
        detail: a description of the specific error
        hint: check its state and version with GET /v1/sites, and try again when it is back online
        status: 503
        title: Service Unavailable
        type: /problems/relay_unreachable
    rooms_recovering:
      summary: try again in a few seconds; you can already remove members and close rooms
      value:
        code: rooms_recovering
        detail: a description of the specific error
        hint: try again in a few seconds; you can already remove members and close rooms
        status: 503
        title: Service Unavailable
        type: /problems/rooms_recovering
    secret_differs:
      summary: check that the node and the server use the same cluster secret; if they do, something between them is terminating TLS
      value:
        code: secret_differs
        detail: a description of the specific error
        hint: check that the node and the server use the same cluster secret; if they do, something between them is terminating TLS
        status: 403
        title: Forbidden
        type: /problems/secret_differs
    seed_address_refused:
      summary: use the server's actual address, not a multicast, documentation or reserved address
      value:
        code: seed_address_refused
        detail: a description of the specific error
        hint: use the server's actual address, not a multicast, documentation or reserved address
        status: 422
        title: Unprocessable Entity
        type: /problems/seed_address_refused
    seed_address_taken:
      summary: use the existing seed; a server can only be registered once per cluster
      value:
        code: seed_address_taken
        detail: a description of the specific error
        hint: use the existing seed; a server can only be registered once per cluster
        status: 409
        title: Conflict
        type: /problems/seed_address_taken
    seed_approved:
      summary: ask the operator to update the seed's address with a PUT request
      value:
        code: seed_approved
        detail: a description of the specific error
        hint: ask the operator to update the seed's address with a PUT request
        status: 409
        title: Conflict
        type: /problems/seed_approved
    seed_name_taken:
      summary: choose another name, or ask the operator to update or delete the existing seed
      value:
        code: seed_name_taken
        detail: a description of the specific error
        hint: choose another name, or ask the operator to update or delete the existing seed
        status: 409
        title: Conflict
        type: /problems/seed_name_taken
    server_leads:
      summary: stop the server, wait for a new leader to be elected, and then remove it
      value:
        code: server_leads
        detail: a description of the specific error
        hint: stop the server, wait for a new leader to be elected, and then remove it
        status: 409
        title: Conflict
        type: /problems/server_leads
    stale_registration:
      summary: sign and send a new registration
      value:
        code: stale_registration
        detail: a description of the specific error
        hint: sign and send a new registration
        status: 409
        title: Conflict
        type: /problems/stale_registration
    storage:
      summary: nothing was changed; check the server log for details
      value:
        code: storage
        detail: a description of the specific error
        hint: nothing was changed; check the server log for details
        status: 500
        title: Internal Server Error
        type: /problems/storage
    timeout:
      summary: send the request without long pauses, or try again later
      value:
        code: timeout
        detail: a description of the specific error
        hint: send the request without long pauses, or try again later
        status: 408
        title: Request Timeout
        type: /problems/timeout
    too_many_scoped_tokens:
      summary: revoke tokens that you no longer need; GET /v1/scoped-tokens shows when each was last used
      value:
        code: too_many_scoped_tokens
        detail: a description of the specific error
        hint: revoke tokens that you no longer need; GET /v1/scoped-tokens shows when each was last used
        status: 409
        title: Conflict
        type: /problems/too_many_scoped_tokens
    unauthorized:
      summary: 'send `Authorization: Bearer TOKEN` with the admin token, or the viewer token for read-only access; both are stored in the server''s data directory'
      value:
        code: unauthorized
        detail: a description of the specific error
        hint: 'send `Authorization: Bearer TOKEN` with the admin token, or the viewer token for read-only access; both are stored in the server''s data directory'
        status: 401
        title: Unauthorized
        type: /problems/unauthorized
    unknown_block:
      summary: check that the ID matches the one reported with POST /v1/clusters/{cluster}/blocks
      value:
        code: unknown_block
        detail: a description of the specific error
        hint: check that the ID matches the one reported with POST /v1/clusters/{cluster}/blocks
        status: 404
        title: Not Found
        type: /problems/unknown_block
    unknown_channel:
      summary: open a new channel with POST /v1/control/open, then join again
      value:
        code: unknown_channel
        detail: a description of the specific error
        hint: open a new channel with POST /v1/control/open, then join again
        status: 404
        title: Not Found
        type: /problems/unknown_channel
    unknown_cluster:
      summary: list this server's clusters with GET /v1/status
      value:
        code: unknown_cluster
        detail: a description of the specific error
        hint: list this server's clusters with GET /v1/status
        status: 404
        title: Not Found
        type: /problems/unknown_cluster
    unknown_group:
      summary: list the groups with GET /v1/clusters/{cluster}/logs/{log}
      value:
        code: unknown_group
        detail: a description of the specific error
        hint: list the groups with GET /v1/clusters/{cluster}/logs/{log}
        status: 404
        title: Not Found
        type: /problems/unknown_group
    unknown_issuer:
      summary: list the issuers with GET /v1/clusters/{cluster}/issuers
      value:
        code: unknown_issuer
        detail: a description of the specific error
        hint: list the issuers with GET /v1/clusters/{cluster}/issuers
        status: 404
        title: Not Found
        type: /problems/unknown_issuer
    unknown_lease:
      summary: list the leases and their holders with GET /v1/clusters/{cluster}/leases
      value:
        code: unknown_lease
        detail: a description of the specific error
        hint: list the leases and their holders with GET /v1/clusters/{cluster}/leases
        status: 404
        title: Not Found
        type: /problems/unknown_lease
    unknown_lockout:
      summary: list the locked-out users with GET /v1/clusters/{cluster}/lockouts
      value:
        code: unknown_lockout
        detail: a description of the specific error
        hint: list the locked-out users with GET /v1/clusters/{cluster}/lockouts
        status: 404
        title: Not Found
        type: /problems/unknown_lockout
    unknown_log:
      summary: list the logs with GET /v1/clusters/{cluster}/logs
      value:
        code: unknown_log
        detail: a description of the specific error
        hint: list the logs with GET /v1/clusters/{cluster}/logs
        status: 404
        title: Not Found
        type: /problems/unknown_log
    unknown_node:
      summary: list the registered nodes with GET /v1/clusters/{cluster}/nodes
      value:
        code: unknown_node
        detail: a description of the specific error
        hint: list the registered nodes with GET /v1/clusters/{cluster}/nodes
        status: 404
        title: Not Found
        type: /problems/unknown_node
    unknown_pending:
      summary: list the machines waiting for approval with GET /v1/clusters/{cluster}/pending
      value:
        code: unknown_pending
        detail: a description of the specific error
        hint: list the machines waiting for approval with GET /v1/clusters/{cluster}/pending
        status: 404
        title: Not Found
        type: /problems/unknown_pending
    unknown_publication:
      summary: list the public addresses with `meetpoint publish`
      value:
        code: unknown_publication
        detail: a description of the specific error
        hint: list the public addresses with `meetpoint publish`
        status: 404
        title: Not Found
        type: /problems/unknown_publication
    unknown_publisher:
      summary: list the grants with `meetpoint publish`
      value:
        code: unknown_publisher
        detail: a description of the specific error
        hint: list the grants with `meetpoint publish`
        status: 404
        title: Not Found
        type: /problems/unknown_publisher
    unknown_relay_secret:
      summary: list the accepted secrets with GET /v1/relay/secrets
      value:
        code: unknown_relay_secret
        detail: a description of the specific error
        hint: list the accepted secrets with GET /v1/relay/secrets
        status: 404
        title: Not Found
        type: /problems/unknown_relay_secret
    unknown_relay_session:
      summary: list the allocations with GET /v1/relay/sessions
      value:
        code: unknown_relay_session
        detail: a description of the specific error
        hint: list the allocations with GET /v1/relay/sessions
        status: 404
        title: Not Found
        type: /problems/unknown_relay_session
    unknown_relay_user:
      summary: list the static users with GET /v1/relay/users
      value:
        code: unknown_relay_user
        detail: a description of the specific error
        hint: list the static users with GET /v1/relay/users
        status: 404
        title: Not Found
        type: /problems/unknown_relay_user
    unknown_revocation:
      summary: list the removed nodes with GET /v1/clusters/{cluster}/revocations
      value:
        code: unknown_revocation
        detail: a description of the specific error
        hint: list the removed nodes with GET /v1/clusters/{cluster}/revocations
        status: 404
        title: Not Found
        type: /problems/unknown_revocation
    unknown_scoped_token:
      summary: list the scoped tokens with GET /v1/scoped-tokens
      value:
        code: unknown_scoped_token
        detail: a description of the specific error
        hint: list the scoped tokens with GET /v1/scoped-tokens
        status: 404
        title: Not Found
        type: /problems/unknown_scoped_token
    unknown_secret:
      summary: list the active cluster secrets with GET /v1/clusters/{cluster}/secrets
      value:
        code: unknown_secret
        detail: a description of the specific error
        hint: list the active cluster secrets with GET /v1/clusters/{cluster}/secrets
        status: 404
        title: Not Found
        type: /problems/unknown_secret
    unknown_seed:
      summary: list the seeds with GET /v1/clusters/{cluster}/seeds
      value:
        code: unknown_seed
        detail: a description of the specific error
        hint: list the seeds with GET /v1/clusters/{cluster}/seeds
        status: 404
        title: Not Found
        type: /problems/unknown_seed
    unknown_server:
      summary: list the servers with GET /v1/servers
      value:
        code: unknown_server
        detail: a description of the specific error
        hint: list the servers with GET /v1/servers
        status: 404
        title: Not Found
        type: /problems/unknown_server
    unknown_token:
      summary: list the join tokens with GET /v1/clusters/{cluster}/join-tokens
      value:
        code: unknown_token
        detail: a description of the specific error
        hint: list the join tokens with GET /v1/clusters/{cluster}/join-tokens
        status: 404
        title: Not Found
        type: /problems/unknown_token
    unsupported_media_type:
      summary: 'send the body with `Content-Type: application/json`'
      value:
        code: unsupported_media_type
        detail: a description of the specific error
        hint: 'send the body with `Content-Type: application/json`'
        status: 415
        title: Unsupported Media Type
        type: /problems/unsupported_media_type
    upgrade_required:
      summary: connect using WebSocket (RFC 6455) over HTTP/1.1
      value:
        code: upgrade_required
        detail: a description of the specific error
        hint: connect using WebSocket (RFC 6455) over HTTP/1.1
        status: 426
        title: Upgrade Required
        type: /problems/upgrade_required
    url_too_long:
      summary: keep the path and query string under 4 KiB in total
      value:
        code: url_too_long
        detail: a description of the specific error
        hint: keep the path and query string under 4 KiB in total
        status: 414
        title: URI Too Long
        type: /problems/url_too_long
  securitySchemes:
    admin:
      type: http
      scheme: bearer
      description: The admin token grants full access. It is stored in the `admin-token` file in the server's data directory.
    scoped:
      type: http
      scheme: bearer
      description: A scoped token created with `POST /v1/scoped-tokens`. It must have the `admin` scope or one of the scopes listed for the operation.
    viewer:
      type: http
      scheme: bearer
      description: The viewer token grants read-only access. It is stored in the `viewer-token` file in the server's data directory.
tags:
- name: status
  description: Check the server status, reload the configuration, or drain the server. The status requires no authentication and contains no addresses.
- name: clusters
  description: Manage clusters and their network types.
- name: seeds
  description: Manage seeds, the addresses that nodes connect to. Adding a public seed makes a DYNAMIC cluster public.
- name: nodes
  description: Manage registered nodes, see which are online, and inspect the paths between them.
- name: join-tokens
  description: Manage the tokens that nodes use to join a cluster.
- name: access
  description: Control access for your application's users with pass (JWT) issuers, access rules, rooms and lockouts.
- name: relay
  description: Manage TURN credentials and allocations. Requires the relay to be enabled.
- name: events
  description: Subscribe to server events. The event types are described in `/asyncapi.yaml`.
- name: health
  description: Health probes. No authentication is required.
- name: cluster-secrets
  description: Manage the shared secrets that nodes can use instead of a join token.
- name: api-tokens
  description: Manage the tokens that grant access to this API.
- name: audit
  description: Read the audit log, which records who did what, when, and from which address.
- name: backup
  description: Back up the registry, logs, keys and tokens of a running server to a single file.
- name: control
  description: The control channel over HTTP long polling, for nodes on networks that block WebSockets.
- name: server
  description: 'Add-on: manage replicated servers that share one registry.'
- name: publishing
  description: 'Add-on: manage the public addresses of published services, and control who can publish.'
- name: logs
  description: 'Add-on: ordered logs and store-and-forward messages between nodes. All readers of a log receive its entries in the same order.'
- name: blocks
  description: 'Add-on: the block directory, which tracks which nodes hold each block of data, how often blocks are used, and which nodes are online.'
x-views:
  addons:
  - description: 'Add-on: the members of the cluster layer, and their leases.'
    name: cluster-layer
    operations:
    - list_members
    - list_leases
    - break_lease
  - description: 'Add-on: notify operators about problems.'
    name: notifications
    operations:
    - list_notifications
    - test_notifications
  essentials:
  - description: Check the server and its warnings.
    name: status
    operations:
    - status
  - description: See whether a cluster is private or public.
    name: clusters
    operations:
    - list_clusters
    - get_cluster
  - description: Add a public seed to make a DYNAMIC cluster public.
    name: seeds
    operations:
    - put_seed
    - list_seeds
    - invite_seed
    - delete_seed
  - description: See which nodes are online and how they can be reached.
    name: nodes
    operations:
    - list_nodes
    - get_node
    - list_refusals
    - remove_node
  - description: See whether nodes are connected directly, and why not.
    name: paths
    operations:
    - list_paths
    - explain_path
  - description: Manage the tokens that nodes use to join a cluster.
    name: join-tokens
    operations:
    - create_join_token
    - list_join_tokens
    - revoke_join_token
  internal:
  - description: Servers and nodes call these operations. You do not need them to operate a server.
    name: internal
    operations:
    - register_seed
    - prove_seed
    - tell_revocations
    - log_in
    - open_channel
    - send_on_channel
    - receive_on_channel
