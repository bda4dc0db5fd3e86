openapi: 3.1.0
info:
  title: Meetpoint rendezvous
  description: |
    ## Start here

    1. **Token.** Press **Authorize**, and paste the content of `admin-token` of the server's data directory. With Docker:

       `docker cp meetpoint:/data/meetpoint-data/admin-token - | tar -xOf -`

    2. **Register a seed.** Under **seeds**, open `PUT /v1/clusters/{cluster}/seeds/{name}`, press **Try it out**, set `host` to this server's public address, and press **Execute**.

    3. **List the nodes.** Under **nodes**, `GET /v1/clusters/{cluster}/nodes` shows how each one can be reached.

    4. **Explain a pair.** Under **nodes**, `GET /v1/clusters/{cluster}/paths/{a}/{b}` says why two nodes have a direct path, or why not.

    The first cluster is called `default`. The [dashboard](../) shows the same state live.

    Every refusal is a problem detail (RFC 9457) with a stable `code` and a `hint`. Lists come in pages: give `next` of one page as `after` of the next request. Times are milliseconds since 1970. `RateLimit-Policy` says how many requests are allowed, `RateLimit` how many are left; beyond them the answer is 429 with `Retry-After`.
  license:
    name: MIT OR Apache-2.0
    identifier: MIT OR Apache-2.0
  version: 0.2.0
paths:
  /blocks/{block}:
    get:
      tags:
      - blocks
      summary: Shows a block with its present holders, nearest first.
      description: |-
        A node authenticates with `Authorization: Node TEXT`. TEXT is a signed body like that of a report, in base64url without padding, whose
        payload is `GET /v1/clusters/...` as in the request. A node that asks often can sign `GET /v1/clusters/{cluster}/blocks/*` once, which
        is valid for all blocks for five minutes.
      operationId: get_block_in_default
      parameters:
      - name: block
        in: path
        description: 'The block''s id, with `/` as `%2F`: 256 bytes of UTF-8 at most'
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Reports that a node has a block, or no longer has it.
      operationId: locate_block_in_default
      parameters:
      - name: block
        in: path
        description: 'The block''s id, with `/` as `%2F`: 256 bytes of UTF-8 at most'
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      requestBody:
        description: 'Signed by a node, with the payload `{"type": "LOCATION", "blockId": "films/1", "data": {"held": true}, "cluster": "default"}`; or with the admin token, and the node named'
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
          description: Stored
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-bad_signature-or-forbidden-or-locked_out'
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
      summary: Shows a block's metadata.
      description: Fields that no node has reported are `null`.
      operationId: get_block_metadata_in_default
      parameters:
      - name: block
        in: path
        description: 'The block''s id, with `/` as `%2F`: 256 bytes of UTF-8 at most'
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Reports uses of a block.
      operationId: heat_block_in_default
      parameters:
      - name: block
        in: path
        description: 'The block''s id, with `/` as `%2F`: 256 bytes of UTF-8 at most'
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      requestBody:
        description: 'Signed by a node, with the payload `{"type": "TEMPERATURE", "blockId": "films/1", "data": {"amount": 1}, "cluster": "default"}`; or with the admin token, and the node named'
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
          description: Stored
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-bad_signature-or-forbidden-or-locked_out'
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
      summary: Liveness probe.
      description: Succeeds as long as the process answers.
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
      summary: Opens a WebSocket to the directory.
      description: |-
        On it nodes report, and subscribe to nodes and blocks. `/asyncapi.yaml` describes the messages. A node can open it with
        `Authorization` as for a block.
      operationId: open_messages_in_default
      parameters:
      - name: types
        in: query
        description: The types of events to subscribe to, separated by commas. If absent, only answers are sent.
        required: false
        schema:
          type: string
        example: block:location,metadata:update
      - name: ticket
        in: query
        description: A ticket, for clients that can't set headers.
        required: false
        schema:
          type: string
      responses:
        '101':
          description: A WebSocket
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Shows the metrics.
      description: |-
        They cover joins, presences, introductions and their outcomes, STUN, TURN, the registry, HTTP and the process. They are in Prometheus'
        text format, or in that of OpenMetrics if `Accept` prefers it. Without a token only from this machine. The token can also be the
        password of Basic authentication, with any user name.
      operationId: metrics
      responses:
        '200':
          description: The metrics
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
          $ref: '#/components/responses/forbidden'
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
      summary: Describes this server.
      description: A server that runs inside a member describes that member. A node of the cluster `default` authenticates as for a block.
      operationId: get_node_info
      responses:
        '200':
          description: The description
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
                uptimeMs: 1189622
                version: 0.1.0
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Lists the nodes of a cluster, present or not.
      description: A server that is not the cluster's home lists those that are connected to it. A node authenticates as for a block.
      operationId: list_peers_in_default
      parameters:
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Shows this server's status and the number of present nodes.
      description: A node of the cluster `default` authenticates as for a block.
      operationId: get_node_status
      responses:
        '200':
          description: The status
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Announces a node.
      description: |-
        This makes a node without a control connection present for 90 seconds, during which it is listed as a holder of its blocks. An
        unregistered node joins by announcing itself: its `data` has `join`, with the name that it wants and a voucher, as docs/reference/protocol.md
        describes. With the admin token no voucher is needed.
      operationId: announce_peer_in_default
      requestBody:
        description: 'Signed by a node, with the payload `{"type": "node:announce", "data": {...}}`; or with the admin token, and the node named. All members of `data` are optional: `addresses` (8 of `host:port`), `region`, `version`, `capabilities` (16 names), `metrics` (as in the list of peers), `join`'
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
          description: The node is present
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
          $ref: '#/components/responses/access_denied-or-bad_signature-or-bad_token-or-forbidden-or-locked_out-or-node_removed'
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
      summary: Ends the presence of a node that has announced itself.
      description: The node is at once no longer listed as a holder of its blocks. A control connection stays open.
      operationId: disconnect_peer_in_default
      requestBody:
        description: 'Signed by a node, with the payload `{"type": "node:leave"}`; or with the admin token, and the node named'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessage'
            example:
              nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        required: true
      responses:
        '204':
          description: The node has left
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-bad_signature-or-forbidden-or-locked_out'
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
      summary: Readiness probe.
      description: |-
        Tests a durable write, the broker, a STUN Binding, a relayed datagram, and the free disk space. A
        replicated server must also have caught up with the leader.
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
          description: Not ready; `checks` say what fails, and the detail names it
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
      summary: Lists the changes of metadata.
      description: This is for a program that keeps a copy. A node signs the request as for `sync/request`.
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
          description: 'The changes: 1,000 blocks and about 1 MiB at most'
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Compares a node's blocks with the directory.
      description: |-
        A node that was away then reports only the differences. `Authorization` is as for a block, with the payload `POST /v1/clusters/...
        HASH`, where HASH is the SHA-256 of the body, in hexadecimal.
      operationId: sync_blocks_in_default
      requestBody:
        description: The first and the last hash of a range, and a sketch of the node's blocks within it, as docs/reference/protocol.md has them. At most 256 KiB
        content:
          application/octet-stream:
            schema:
              type: string
            example: "\0\0\0\0"
        required: true
      responses:
        '200':
          description: The differences, or how many there are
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
      summary: Lists the blocks that were used.
      description: This is for a program that keeps a copy of the temperatures. A node signs the request as for `sync/request`.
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
          description: 'The blocks that were used: 1,000 at most'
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Lists the admin and viewer tokens, without their values.
      operationId: list_api_tokens
      responses:
        '200':
          description: The tokens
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
          $ref: '#/components/responses/forbidden'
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
      summary: Replaces a token of the REST interface.
      description: |-
        The present one stays valid for `overlap_s`, so that other programs can be given the new one; an older one does not. Streams that were
        opened with a token end with it.
      operationId: replace_api_token
      parameters:
      - name: role
        in: path
        description: '`admin` or `viewer`'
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
          $ref: '#/components/responses/forbidden'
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
      summary: Revokes the previous token.
      operationId: drop_replaced_api_token
      parameters:
      - name: role
        in: path
        description: '`admin` or `viewer`'
        required: true
        schema:
          type: string
        example: viewer
      responses:
        '204':
          description: Only the token in use is accepted
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists who did what, when and from where.
      description: The entries form a hash chain, which `meetpoint audit verify` checks.
      operationId: list_audit_entries
      parameters:
      - name: limit
        in: query
        description: The maximum number of entries.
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
          `next` of the page before, or the number of an entry; leave it out for the first page. `SEQ:HASH` of an entry is refused if a
          restoration has replaced that entry.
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
        description: Only entries at or after this time.
        required: false
        schema:
          type: integer
          format: int64
      - name: until_unix_ms
        in: query
        description: Only entries before this time.
        required: false
        schema:
          type: integer
          format: int64
      responses:
        '200':
          description: A page of the log, the oldest entry first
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
          $ref: '#/components/responses/forbidden'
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
      summary: Makes a backup.
      description: |-
        A backup is a SQLite file with snapshots of the registry and the logs, and the keys and tokens of the data directory. With it anybody
        can impersonate this server and its clusters. `Repr-Digest` is its SHA-256. The server goes on meanwhile; one backup is made at a
        time.
      operationId: make_backup
      responses:
        '200':
          description: The backup
          headers:
            repr-digest:
              schema:
                type: string
              description: '`sha-256=:BASE64:` (RFC 9530)'
          content:
            application/vnd.sqlite3:
              schema:
                type: string
              example: "SQLite format 3\0"
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the clusters.
      operationId: list_clusters
      responses:
        '200':
          description: The clusters
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterList'
              example:
                items:
                - admit_relayed: false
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
          $ref: '#/components/responses/forbidden'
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
      summary: Adds a cluster.
      description: |-
        A cluster is served now and after each restart. This server is its home, unless `public_key` names a cluster of another server. Adding a
        cluster that is served already changes nothing.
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
          description: The cluster was served already
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterView'
              example:
                admit_relayed: false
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
          $ref: '#/components/responses/forbidden'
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
      summary: Shows a cluster.
      operationId: get_cluster
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
          $ref: '#/components/responses/forbidden'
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
      summary: Removes a cluster.
      description: |-
        A foreign cluster's visitors are disconnected, and if a flag names the cluster, it returns at the next start. A cluster whose home is
        this server must have no registered nodes; its tokens and secrets are removed with it.
      operationId: remove_cluster
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
          $ref: '#/components/responses/forbidden'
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
      summary: Changes a cluster.
      description: Omitted fields stay as they are.
      operationId: change_cluster
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
              max_nodes: 1000
        required: true
      responses:
        '200':
          description: The cluster as it is now
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterView'
              example:
                admit_relayed: false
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
          $ref: '#/components/responses/forbidden'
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
      - admin: []
      - scoped:
        - admin
  /v1/clusters/{cluster}/blocks:
    get:
      tags:
      - blocks
      summary: Lists the blocks with too few present holders.
      description: The answer also shows the distribution of all blocks. An answer may be some seconds old. A node authenticates as for a single block.
      operationId: list_rare_blocks
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
        required: false
        schema:
          type: string
          pattern: ^[^\x00-\x1f\x7f-\x9f]{1,256}$
      responses:
        '200':
          description: A page of rare blocks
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Applies a node's batch of block updates.
      description: An invalid update is reported by its index, and the others are applied. A repeated batch is applied only once.
      operationId: report_blocks
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        description: 'The payload is `{"cluster", "batchId", "timestamp", "updates": [{"type", "blockId", "data"}]}`, with at most 1,000 updates. `data` is `{"held": true}` for the type `LOCATION`, `{"amount": 1}` for `TEMPERATURE`, and what `metadata` of a block has for `METADATA`'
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
          description: Stored
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcceptedView'
              example:
                accepted: 1
                rejected:
                - index: 1
                  reason: an amount is more than 0 and at most a billion, this one is 0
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
      summary: Shows a block with its present holders, nearest first.
      description: |-
        A node authenticates with `Authorization: Node TEXT`. TEXT is a signed body like that of a report, in base64url without padding, whose
        payload is `GET /v1/clusters/...` as in the request. A node that asks often can sign `GET /v1/clusters/{cluster}/blocks/*` once, which
        is valid for all blocks for five minutes.
      operationId: get_block
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: block
        in: path
        description: 'The block''s id, with `/` as `%2F`: 256 bytes of UTF-8 at most'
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Reports that a node has a block, or no longer has it.
      operationId: locate_block
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: block
        in: path
        description: 'The block''s id, with `/` as `%2F`: 256 bytes of UTF-8 at most'
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      requestBody:
        description: 'Signed by a node, with the payload `{"type": "LOCATION", "blockId": "films/1", "data": {"held": true}, "cluster": "default"}`; or with the admin token, and the node named'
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
          description: Stored
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-bad_signature-or-forbidden-or-locked_out'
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
      summary: Shows a block's metadata.
      description: Fields that no node has reported are `null`.
      operationId: get_block_metadata
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: block
        in: path
        description: 'The block''s id, with `/` as `%2F`: 256 bytes of UTF-8 at most'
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Reports uses of a block.
      operationId: heat_block
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: block
        in: path
        description: 'The block''s id, with `/` as `%2F`: 256 bytes of UTF-8 at most'
        required: true
        schema:
          type: string
          maxLength: 256
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: films/1
      requestBody:
        description: 'Signed by a node, with the payload `{"type": "TEMPERATURE", "blockId": "films/1", "data": {"amount": 1}, "cluster": "default"}`; or with the admin token, and the node named'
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
          description: Stored
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-bad_signature-or-forbidden-or-locked_out'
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
      summary: Invites one machine, and returns the lines to paste there.
      description: The machine gets a join token of its own. To withdraw the invitation, revoke the join token with its id.
      operationId: create_invitation
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
              description: The invitation's path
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
          $ref: '#/components/responses/forbidden'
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
      summary: Shows whether an invitation was used, and by which machine.
      operationId: get_invitation
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The token's id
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
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the issuers of passes.
      operationId: list_issuers
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The issuers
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
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
    put:
      tags:
      - access
      summary: Adds or replaces an issuer of passes.
      description: Nodes that have joined stay until their passes end. To rotate a key, give the old and the new one for that long.
      operationId: put_issuer
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The issuer's name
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
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Removes an issuer, and disconnects its nodes.
      operationId: remove_issuer
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: name
        in: path
        description: The issuer's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: app
      responses:
        '204':
          description: Removed
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
        '404':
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
      summary: Lists a cluster's join tokens.
      operationId: list_join_tokens
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/forbidden'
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
      summary: Makes a join token.
      description: Its secret is only in this answer.
      operationId: create_join_token
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: invitation
        in: query
        description: The id of the join token with which a machine was invited. The new token is then that machine's own, and `label` is its name.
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
              description: The token's path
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
          $ref: '#/components/responses/forbidden'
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
      summary: Shows a join token, without its secret.
      operationId: get_join_token
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The token's id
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
          $ref: '#/components/responses/forbidden'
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
      summary: Revokes a join token.
      description: No new node can join with it. Nodes that have joined with it stay members and can come back.
      operationId: revoke_join_token
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The token's id
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{16}$
        example: q3syxllr4vydoq5c
      responses:
        '204':
          description: Revoked
        '400':
          $ref: '#/components/responses/bad_token_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Revokes a join token and removes its nodes.
      description: |-
        These are all nodes that have joined with it. They are disconnected, and can't join again until their revocations are lifted. Nodes
        without `join_token` are not among them.
      operationId: remove_nodes_of_join_token
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The token's id
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{16}$
        example: q3syxllr4vydoq5c
      responses:
        '200':
          description: Removed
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
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the leases of a cluster.
      operationId: list_leases
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/forbidden'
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
      summary: Breaks a lease.
      description: The lease is taken from its holder, which is notified, and given to the node that waits for it. The lease's stored state is kept.
      operationId: break_lease
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
          description: Broken
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the users who are locked out.
      operationId: list_lockouts
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
        required: false
        schema:
          type: string
      responses:
        '200':
          description: A page of lock-outs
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
          $ref: '#/components/responses/forbidden'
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
    put:
      tags:
      - access
      summary: Locks a user out.
      description: All nodes with this owner lose their connections at once, and can't join. The user's relay credentials end too.
      operationId: put_lockout
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: owner
        in: path
        description: 'The user, with `/` as `%2F`: 255 bytes of UTF-8 at most'
        required: true
        schema:
          type: string
          maxLength: 255
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: user-42
      responses:
        '204':
          description: Locked out
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lets a user in again.
      operationId: remove_lockout
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: owner
        in: path
        description: 'The user, with `/` as `%2F`: 255 bytes of UTF-8 at most'
        required: true
        schema:
          type: string
          maxLength: 255
          minLength: 1
          pattern: ^[^\x00-\x1f\x7f-\x9f]+$
        example: user-42
      responses:
        '204':
          description: Lifted
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
        '404':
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
      summary: Registers a machine's own join token.
      description: |-
        The machine presents an invitation, or a join token that needs approval. No API token is needed: the request is signed. Repeating it
        changes nothing.
      operationId: log_in
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
          description: The outcome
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
      summary: Lists the logs of a cluster, with their groups.
      operationId: list_logs
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/forbidden'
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
      summary: Shows a log's length, settings, and the lag of each group.
      operationId: get_log
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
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
          $ref: '#/components/responses/forbidden'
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
      summary: Creates a log, or replaces its settings.
      description: Omitted settings get their defaults. Whether a log is compacted can't change.
      operationId: put_log
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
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
          description: The log as it is now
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
          $ref: '#/components/responses/forbidden'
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
      summary: Deletes a log with its entries and groups.
      operationId: delete_log
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      responses:
        '204':
          description: Deleted
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Reads entries.
      description: The answer has every entry that was acknowledged before the request, as far as it reaches, or tells its age.
      operationId: read_entries
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: from
        in: query
        description: 'The lowest number. Default: the oldest entry.'
        required: false
        schema:
          type: integer
          format: int64
          maximum: 9007199254740991
          minimum: 0
      - name: limit
        in: query
        description: The most entries. A page also ends at half a MiB.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 8192
          minimum: 1
      - name: wait
        in: query
        description: Waits up to five seconds if there is no such entry yet.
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
          $ref: '#/components/responses/forbidden'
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
      summary: Appends an entry.
      description: |-
        The answer comes when a majority of the servers has it on disk. A log that is new gets the default settings. With an `id` the request
        can be repeated safely.
      operationId: append_entry
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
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
          description: The entry is stored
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
          $ref: '#/components/responses/forbidden'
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
      summary: Removes the oldest entries.
      description: If they are many, that goes on after the answer.
      operationId: trim_log
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: before
        in: query
        description: The lowest number that stays.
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
          $ref: '#/components/responses/forbidden'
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
      summary: Deletes a group.
      description: Its readers get an error, and the next one that joins creates it anew.
      operationId: delete_group
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      responses:
        '204':
          description: Deleted
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists a group's dead letters.
      description: Use `/v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters` instead.
      operationId: list_aside
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
        required: false
        schema:
          type: string
          pattern: ^[0-9]{1,19}$
      responses:
        '200':
          description: A page of entries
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
          $ref: '#/components/responses/forbidden'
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
      summary: Counts dead letters as done.
      description: Use `/v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters` instead.
      operationId: dismiss_aside
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: number
        in: query
        description: 'The entry''s number. Default: all dead letters.'
        required: false
        schema:
          type: integer
          format: int64
          maximum: 1099511627775
          minimum: 0
      responses:
        '204':
          description: The entries count as done
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Retries dead letters.
      description: Use `/v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters/retry` instead.
      operationId: retry_aside
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: number
        in: query
        description: 'The entry''s number. Default: all dead letters.'
        required: false
        schema:
          type: integer
          format: int64
          maximum: 1099511627775
          minimum: 0
      responses:
        '204':
          description: The entries wait for a reader
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists a group's dead letters.
      operationId: list_dead_letters
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
        required: false
        schema:
          type: string
          pattern: ^[0-9]{1,19}$
      responses:
        '200':
          description: A page of entries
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
          $ref: '#/components/responses/forbidden'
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
      summary: Counts dead letters as done.
      operationId: dismiss_dead_letters
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: number
        in: query
        description: 'The entry''s number. Default: all dead letters.'
        required: false
        schema:
          type: integer
          format: int64
          maximum: 1099511627775
          minimum: 0
      responses:
        '204':
          description: The entries count as done
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Retries dead letters.
      description: The group's readers get them again.
      operationId: retry_dead_letters
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: group
        in: path
        description: The group's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: number
        in: query
        description: 'The entry''s number. Default: all dead letters.'
        required: false
        schema:
          type: integer
          format: int64
          maximum: 1099511627775
          minimum: 0
      responses:
        '204':
          description: The entries wait for a reader
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Opens a WebSocket to a log.
      description: |-
        The client appends to the log, and reads it alone or in a group. A new log gets the default settings. `/asyncapi.yaml` describes the
        messages.
      operationId: open_log_socket
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: log
        in: path
        description: The log's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: orders
      - name: from
        in: query
        description: Reads all entries from this number on, and then each new one. 0 is the oldest entry.
        required: false
        schema:
          type: integer
          format: int64
          maximum: 9007199254740991
          minimum: 0
      - name: group
        in: query
        description: Reads as one reader of this group, which is created if it is new.
        required: false
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: billing
      - name: prefetch
        in: query
        description: The most jobs of the group that this reader holds at a time.
        required: false
        schema:
          type: integer
          format: int32
          default: 1
          maximum: 8192
          minimum: 1
      responses:
        '101':
          description: A WebSocket
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists how many messages are kept for which member.
      description: A mailbox disappears when it is empty and has got nothing for a day.
      operationId: list_mailboxes
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/forbidden'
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
      summary: Deletes all messages that are kept for a member.
      description: Their senders are not told.
      operationId: delete_mailboxes
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: member
        in: path
        description: The member's name
        required: true
        schema:
          type: string
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
        example: worker1
      responses:
        '204':
          description: Nothing is kept for the member
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the nodes that run the cluster layer.
      description: The answer shows how the others see each of them.
      operationId: list_members
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/forbidden'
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
      summary: Opens a WebSocket to the directory.
      description: |-
        On it nodes report, and subscribe to nodes and blocks. `/asyncapi.yaml` describes the messages. A node can open it with
        `Authorization` as for a block.
      operationId: open_messages
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: types
        in: query
        description: The types of events to subscribe to, separated by commas. If absent, only answers are sent.
        required: false
        schema:
          type: string
        example: block:location,metadata:update
      - name: ticket
        in: query
        description: A ticket, for clients that can't set headers.
        required: false
        schema:
          type: string
      responses:
        '101':
          description: A WebSocket
        '400':
          $ref: '#/components/responses/bad_query'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Lists a cluster's nodes, present or not.
      operationId: list_nodes
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: search
        in: query
        description: |-
          Only nodes that have this text in their name, system, version or observed address, in upper or lower case, or as their id or that
          of their join token.
        required: false
        schema:
          type: string
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/forbidden'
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
      summary: Forgets nodes that have been absent for long.
      description: 'This makes room for new ones. They are not locked out: like new nodes, they can join with a join token or a cluster secret.'
      operationId: forget_nodes
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: away_days
        in: query
        description: Forget the nodes that have been absent for at least this many days.
        required: true
        schema:
          type: integer
          format: int32
          maximum: 65535
          minimum: 1
        example: '90'
      responses:
        '200':
          description: Forgotten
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
          $ref: '#/components/responses/forbidden'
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
      summary: Shows a node.
      operationId: get_node
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node's id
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
          $ref: '#/components/responses/forbidden'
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
      summary: Removes a node, disconnects it and tells all members.
      description: The node can't join again until the revocation is lifted.
      operationId: remove_node
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node's id
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: Removed
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Renames a node.
      description: The name stays with its key, whatever name it is started with. A present node joins anew; its connections go on.
      operationId: rename_node
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node's id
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
          $ref: '#/components/responses/forbidden'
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
    put:
      tags:
      - nodes
      summary: Sets a node's owner and tags.
      description: They apply at once, and to the later commands of an invited machine. Those of a node with a pass can't be set.
      operationId: set_node_attributes
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node's id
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
          $ref: '#/components/responses/forbidden-or-locked_out'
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
      summary: Replaces a machine by a newly invited one.
      description: |-
        The new machine has to have logged in under the node's name. The old one's keys and own join token are revoked, and the new one gets
        its name and its grant to publish.
      operationId: replace_node
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node's id
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: Replaced
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Disconnects a node and revokes its resume token.
      description: The node stays registered, and can come back with a join token or a cluster secret.
      operationId: end_node_session
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node's id
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: Ended
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
  /v1/clusters/{cluster}/paths:
    get:
      tags:
      - nodes
      summary: Lists the paths between connected nodes.
      description: Each path is as its nodes last reported it. Pairs that have not been introduced since both connected are left out.
      operationId: list_paths
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/forbidden'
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
      summary: Explains why two nodes have a direct path, or why not.
      description: The explanation uses their NATs' behavior and the results of their last introductions.
      operationId: explain_path
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: a
        in: path
        description: 'A node: its id or its name'
        required: true
        schema:
          type: string
        example: alice
      - name: b
        in: path
        description: 'The other node: its id or its name'
        required: true
        schema:
          type: string
        example: bob
      responses:
        '200':
          description: The explanation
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
                    offered:
                    - srflx
                    said: direct
                  - class: Private
                    filtering: endpoint-independent
                    id: akqyeq324vxmgisowuiv6rdo4irjy6s76s3maft2jhgghcp72fgq
                    mapping: endpoint-independent
                    offered:
                    - srflx
                    said: direct
                nodes:
                - class: Private
                  filtering: address-and-port-dependent
                  id: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
                  mapping: endpoint-independent
                  name: alice
                  present: true
                - class: Private
                  filtering: endpoint-independent
                  id: akqyeq324vxmgisowuiv6rdo4irjy6s76s3maft2jhgghcp72fgq
                  mapping: endpoint-independent
                  name: bob
                  present: true
                text: 'alice: a port-restricted NAT; bob: a full-cone NAT; they met directly 90 s ago, after 84 ms'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the nodes of a cluster, present or not.
      description: A server that is not the cluster's home lists those that are connected to it. A node authenticates as for a block.
      operationId: list_peers
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Announces a node.
      description: |-
        This makes a node without a control connection present for 90 seconds, during which it is listed as a holder of its blocks. An
        unregistered node joins by announcing itself: its `data` has `join`, with the name that it wants and a voucher, as docs/reference/protocol.md
        describes. With the admin token no voucher is needed.
      operationId: announce_peer
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        description: 'Signed by a node, with the payload `{"type": "node:announce", "data": {...}}`; or with the admin token, and the node named. All members of `data` are optional: `addresses` (8 of `host:port`), `region`, `version`, `capabilities` (16 names), `metrics` (as in the list of peers), `join`'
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
          description: The node is present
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
          $ref: '#/components/responses/access_denied-or-bad_signature-or-bad_token-or-forbidden-or-locked_out-or-node_removed'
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
      summary: Ends the presence of a node that has announced itself.
      description: The node is at once no longer listed as a holder of its blocks. A control connection stays open.
      operationId: disconnect_peer
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        description: 'Signed by a node, with the payload `{"type": "node:leave"}`; or with the admin token, and the node named'
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/NodeMessage'
            example:
              nodeId: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
        required: true
      responses:
        '204':
          description: The node has left
        '400':
          $ref: '#/components/responses/bad_json-or-bad_node_id'
        '401':
          $ref: '#/components/responses/bad_pass-or-unauthorized'
        '403':
          $ref: '#/components/responses/access_denied-or-bad_signature-or-forbidden-or-locked_out'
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
      summary: Lists the machines that wait for approval.
      description: At most 256 wait for each join token.
      operationId: list_pending
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of machines that wait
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
          $ref: '#/components/responses/forbidden'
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
      summary: Approves a machine that waits.
      description: It joins when it next asks, which it does every five seconds.
      operationId: approve_pending
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node's id
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: Approved
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Denies a machine that waits.
      description: Its key is refused until its revocation is lifted; with another key it can ask again while its join token is valid.
      operationId: deny_pending
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node's id
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: Denied
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the published offers.
      description: Those of machines that are away are included.
      operationId: list_publications
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
          $ref: '#/components/responses/forbidden'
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
      summary: Frees the address of a machine that is away.
      description: Another machine can then have it.
      operationId: release_publication
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: address
        in: path
        description: The host name, its label below the public domain, or the port
        required: true
        schema:
          type: string
        example: photos
      responses:
        '204':
          description: Freed
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the machines and join tokens that may publish.
      operationId: list_publishers
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: All who may publish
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
          $ref: '#/components/responses/forbidden'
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
    put:
      tags:
      - publishing
      summary: Lets a machine publish, or all machines of a join token.
      description: |-
        This replaces an earlier grant; addresses that the new one does not cover are withdrawn at once. A machine's own grant replaces that
        of its token.
      operationId: put_publisher
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: publisher
        in: path
        description: The machine's name or id, or `token:` and a join token's id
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
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Takes a grant back.
      description: Its addresses are withdrawn, and their visitors are cut off.
      operationId: remove_publisher
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: publisher
        in: path
        description: The machine's name or id, or `token:` and a join token's id
        required: true
        schema:
          type: string
        example: alice
      responses:
        '204':
          description: Taken back
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
                unknown_publisher:
                  $ref: '#/components/examples/unknown_publisher'
                unknown_token:
                  $ref: '#/components/examples/unknown_token'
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
      summary: Lists the nodes that were refused and have not joined since.
      description: The server keeps at most 1,024, since its start.
      operationId: list_refusals
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of refused nodes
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
                    remedy: ask the operator for another one (`meetpoint tokens create`)
                    since_unix_ms: 1795321508536
                    source: 20.0.0.7
                next: null
        '400':
          $ref: '#/components/responses/bad_cursor-or-bad_limit-or-bad_query'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the nodes that were removed and may not come back.
      operationId: list_revocations
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
        required: false
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
      responses:
        '200':
          description: A page of removed nodes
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
          $ref: '#/components/responses/forbidden'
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
      summary: Takes revocations from the home of a foreign cluster.
      description: 'The nodes are disconnected, and their membership certificates are refused. No token is needed: the cluster''s signature is checked.'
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
      summary: Lets a removed node join again.
      description: It needs a join token or a cluster secret like any other.
      operationId: lift_revocation
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The node's id
        required: true
        schema:
          type: string
          pattern: ^[a-z2-7]{51}[aq]$
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      responses:
        '204':
          description: Lifted
        '400':
          $ref: '#/components/responses/bad_node_id'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
  /v1/clusters/{cluster}/rules:
    get:
      tags:
      - access
      summary: Shows a cluster's access rules.
      operationId: get_rules
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The rules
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
          $ref: '#/components/responses/forbidden'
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
      summary: Replaces a cluster's access rules.
      description: A document with a mistake or a failing test is refused, and the detail names the place. Connections that the new rules forbid end.
      operationId: put_rules
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: dry_run
        in: query
        description: Only checks the document, and runs its tests.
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
          description: The rules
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
          $ref: '#/components/responses/forbidden'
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
      summary: 'Removes the access rules: all nodes may do everything.'
      operationId: remove_rules
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      responses:
        '204':
          description: Removed
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Names the rules that let one node reach another.
      operationId: explain_rules
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: from
        in: query
        description: The name or id of the node that connects.
        required: true
        schema:
          type: string
        example: alice
      - name: to
        in: query
        description: The name or id of its peer.
        required: true
        schema:
          type: string
        example: bob
      responses:
        '200':
          description: The rules that apply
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
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the cluster secrets in use, without their values.
      operationId: list_cluster_secrets
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The cluster secrets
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
          $ref: '#/components/responses/forbidden'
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
      summary: Adds a cluster secret; nodes can join with any of them.
      description: 'To replace one, add another, give it to the nodes, and drop the old one: no node is disconnected.'
      operationId: add_cluster_secret
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
          $ref: '#/components/responses/forbidden'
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
      summary: Drops a cluster secret.
      description: Nodes that have joined with it stay members and can come back.
      operationId: drop_cluster_secret
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      - name: id
        in: path
        description: The secret's id
        required: true
        schema:
          type: string
        example: hdtrfxtb456mki2m
      responses:
        '204':
          description: Dropped
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists a cluster's seeds.
      operationId: list_seeds
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      responses:
        '200':
          description: The seeds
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
                  state: open
                  status: up
                  verified_unix_ms: 1795321538536
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: A server registers itself as a seed.
      description: |-
        It needs no admin token: it signs with its seed key and with a join token. The cluster does not depend on it until the operator
        approves it.
      operationId: register_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
          description: The seed was registered already; this is its current state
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
                state: open
                status: up
                verified_unix_ms: 1795321538536
        '201':
          description: Registered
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
      summary: Invites a public machine to be a seed.
      description: The seed gives the cluster STUN, a relay and a way in, and holds none of this server's secrets. It counts from its first link on.
      operationId: invite_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
                docker: docker run --detach --name meetpoint-seed --restart unless-stopped --network host --volume meetpoint-seed:/data meetpoint seed mpi1r4hprq2iswmqliiptqtychuyrilajarwpdxxrskodh4fld2jv2yq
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
          $ref: '#/components/responses/forbidden'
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
      summary: Shows a seed.
      operationId: get_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
                state: open
                status: up
                verified_unix_ms: 1795321538536
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Adds a seed or replaces one.
      description: A DYNAMIC cluster becomes PUBLIC with its first approved public seed.
      operationId: put_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
        description: Only answer what would happen, and change nothing.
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
        required: true
      responses:
        '200':
          description: Replaced, or a dry run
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
                  - The cluster becomes effectively PUBLIC.
                  - 2 nodes will be upgraded, if UDP passes to the seed's STUN port.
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
                  state: open
                  status: up
                  verified_unix_ms: 1795321538536
                warning: null
        '201':
          description: Added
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
                  - The cluster becomes effectively PUBLIC.
                  - 2 nodes will be upgraded, if UDP passes to the seed's STUN port.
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
                  state: open
                  status: up
                  verified_unix_ms: 1795321538536
                warning: null
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Deletes a seed.
      description: A DYNAMIC cluster becomes PRIVATE with its last public one.
      operationId: delete_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
        description: Only answer what would happen, and change nothing.
        required: false
        schema:
          type: boolean
        example: false
      responses:
        '200':
          description: Deleted, or a dry run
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
                  - The cluster becomes effectively PUBLIC.
                  - 2 nodes will be upgraded, if UDP passes to the seed's STUN port.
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
                  state: open
                  status: up
                  verified_unix_ms: 1795321538536
                warning: null
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Approves a seed, or takes the approval back.
      operationId: change_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
        description: Only answer what would happen, and change nothing.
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
          description: Changed, or a dry run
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
                  - The cluster becomes effectively PUBLIC.
                  - 2 nodes will be upgraded, if UDP passes to the seed's STUN port.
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
                  state: open
                  status: up
                  verified_unix_ms: 1795321538536
                warning: null
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
    put:
      tags:
      - seeds
      summary: Drains a seed.
      description: 'Nodes move to other relays, and new `iceServers` name others. No allocation is ended: the seed''s `allocations` show when it is empty.'
      operationId: drain_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
                state: open
                status: up
                verified_unix_ms: 1795321538536
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Ends the draining of a seed.
      operationId: undrain_seed
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
                state: open
                status: up
                verified_unix_ms: 1795321538536
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the changes of metadata.
      description: This is for a program that keeps a copy. A node signs the request as for `sync/request`.
      operationId: sync_metadata
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
          description: 'The changes: 1,000 blocks and about 1 MiB at most'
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Compares a node's blocks with the directory.
      description: |-
        A node that was away then reports only the differences. `Authorization` is as for a block, with the payload `POST /v1/clusters/...
        HASH`, where HASH is the SHA-256 of the body, in hexadecimal.
      operationId: sync_blocks
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
        required: true
        schema:
          type: string
        example: default
      requestBody:
        description: The first and the last hash of a range, and a sketch of the node's blocks within it, as docs/reference/protocol.md has them. At most 256 KiB
        content:
          application/octet-stream:
            schema:
              type: string
            example: "\0\0\0\0"
        required: true
      responses:
        '200':
          description: The differences, or how many there are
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
      summary: Lists the blocks that were used.
      description: This is for a program that keeps a copy of the temperatures. A node signs the request as for `sync/request`.
      operationId: sync_temperatures
      parameters:
      - name: cluster
        in: path
        description: The cluster's name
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
          description: 'The blocks that were used: 1,000 at most'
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
          $ref: '#/components/responses/access_denied-or-forbidden-or-locked_out'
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
      summary: Opens a control channel without a WebSocket.
      description: The node has to join on it within 10 seconds.
      operationId: open_channel
      responses:
        '200':
          description: The channel's token, or the refusal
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
      summary: Waits for messages on a control channel.
      description: The request can be repeated; an earlier one that still waits is answered at once.
      operationId: receive_on_channel
      parameters:
      - name: meetpoint-channel
        in: header
        description: The channel's token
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
          description: The messages that the node has not acknowledged, if any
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
      summary: Sends messages on a control channel.
      description: The request can be repeated.
      operationId: send_on_channel
      parameters:
      - name: meetpoint-channel
        in: header
        description: The channel's token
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
          description: The server has the messages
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
      summary: Ends the server gracefully.
      description: |-
        The server reports not ready, refuses joins and new allocations, and tells its nodes to move to another server. It ends when they
        have left, or at the deadline.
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
          description: The drain has begun, or was running already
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
          $ref: '#/components/responses/forbidden'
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
      summary: Streams events.
      description: |-
        The answer is an event stream or, if the request asks to upgrade, a WebSocket. `/asyncapi.yaml` describes the events. Resume with
        `after` or Last-Event-ID; a `system:gap` tells of events that are no longer kept.
      operationId: watch_events
      parameters:
      - name: types
        in: query
        description: Only events of these types, separated by commas. Events of the stream itself (`system:`) always come.
        required: false
        schema:
          type: string
        example: node:announce,node:leave
      - name: cluster
        in: query
        description: Only events of this cluster. A token that is bound to a cluster gets no others.
        required: false
        schema:
          type: string
        example: default
      - name: after
        in: query
        description: 'Resume after this event: its `id` or its `seq`; 0 is before the first one. If absent, the stream begins with new events.'
        required: false
        schema:
          type: string
      - name: last
        in: query
        description: Begin with the newest stored events, at most this many of those asked for. Ignored if the request says after which event it resumes.
        required: false
        schema:
          type: integer
          format: int32
          minimum: 0
        example: 10
      - name: for_s
        in: query
        description: End the stream after this many seconds. If absent, the stream does not end.
        required: false
        schema:
          type: integer
          format: int64
          maximum: 3600
          minimum: 1
        example: 5
      - name: ticket
        in: query
        description: A ticket, for a WebSocket.
        required: false
        schema:
          type: string
      - name: Last-Event-ID
        in: header
        description: The `id` of the last event that was received
        required: false
        schema:
          type:
          - string
          - 'null'
      responses:
        '101':
          description: A WebSocket
        '200':
          description: The events, without end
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
          $ref: '#/components/responses/forbidden'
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
      summary: Makes a ticket that opens one WebSocket.
      description: This is for clients that can't set headers. Never put a token into a URL.
      operationId: create_event_ticket
      responses:
        '201':
          description: The ticket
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
          $ref: '#/components/responses/forbidden'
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
      summary: Shows key figures of the last hour or day.
      description: The leader keeps them in memory, so they begin anew after a restart or a failover.
      operationId: get_history
      parameters:
      - name: range
        in: query
        description: The last `hour` in steps of a minute, which is the default, or the last `day` in steps of ten minutes.
        required: false
        schema:
          type: string
          description: The time that a history covers.
          enum:
          - hour
          - day
        example: hour
      responses:
        '200':
          description: The figures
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
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the notification channels and the latest deliveries.
      description: A failed delivery has its reason.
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
          $ref: '#/components/responses/forbidden'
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
      summary: Sends a test notification on each channel.
      description: The server tries once, and waits up to 25 seconds for the receivers.
      operationId: test_notifications
      responses:
        '200':
          description: The outcome on each channel
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChannelTestList'
              example:
                items:
                - channel: slack
                  error: 'the receiver answered 404 Not Found; check the URL: no_service'
                  receiver: https://hooks.slack.com
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Makes time-limited credentials for STUN and TURN.
      description: 'The bearer may also be a pass with `"relay": true` and without `node`. The credentials then expire with it at the latest.'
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
          description: The credentials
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
          $ref: '#/components/responses/forbidden-or-locked_out'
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
        - relay-credentials
  /v1/relay/quotas:
    get:
      tags:
      - relay
      summary: Lists the daily quotas.
      operationId: list_relay_quotas
      parameters:
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/forbidden'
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
  /v1/relay/quotas/{user}:
    put:
      tags:
      - relay
      summary: Sets a user's daily quota.
      description: The quota of `*` is the default for each user. A user who reaches the quota loses all allocations, and gets none until midnight in UTC.
      operationId: put_relay_quota
      parameters:
      - name: user
        in: path
        description: The user, percent-encoded. That of a pass is `CLUSTER/OWNER`.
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
          description: Set
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/older_servers-or-relay_full-or-relay_off'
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
      summary: Removes a user's daily quota.
      operationId: remove_relay_quota
      parameters:
      - name: user
        in: path
        description: The user, percent-encoded. That of a pass is `CLUSTER/OWNER`.
        required: true
        schema:
          type: string
          maxLength: 508
          minLength: 1
        example: alice
      responses:
        '204':
          description: The default applies, if there is one
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/relay_off'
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
  /v1/relay/revocations/{user}:
    put:
      tags:
      - relay
      summary: Revokes a user's time-limited credentials.
      description: Their allocations end on all servers. Credentials that the server makes afterwards are valid.
      operationId: revoke_relay_credentials
      parameters:
      - name: user
        in: path
        description: The user, percent-encoded. That of a pass is `CLUSTER/OWNER`.
        required: true
        schema:
          type: string
          maxLength: 508
          minLength: 1
        example: alice
      responses:
        '204':
          description: Revoked
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/older_servers-or-relay_full-or-relay_off'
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
      summary: Accepts a user's revoked credentials again.
      operationId: restore_relay_credentials
      parameters:
      - name: user
        in: path
        description: The user, percent-encoded. That of a pass is `CLUSTER/OWNER`.
        required: true
        schema:
          type: string
          maxLength: 508
          minLength: 1
        example: alice
      responses:
        '204':
          description: No credentials of the user are revoked
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
        '408':
          $ref: '#/components/responses/timeout'
        '409':
          $ref: '#/components/responses/relay_off'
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
      summary: Lists the accepted secrets, without their values.
      operationId: list_relay_secrets
      responses:
        '200':
          description: The secrets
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
          $ref: '#/components/responses/forbidden'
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
      summary: Adds a secret, with which credentials are made from now on.
      description: The previous ones are accepted until the last credential made with them has expired, and are then dropped. No allocation ends.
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
          $ref: '#/components/responses/forbidden'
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
      summary: Drops a secret at once.
      description: |-
        Credentials made with it become invalid, and allocations made with them end. Those of the other secrets are not
        affected.
      operationId: drop_relay_secret
      parameters:
      - name: id
        in: path
        description: The secret's id
        required: true
        schema:
          type: string
        example: '1'
      responses:
        '204':
          description: Dropped
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the allocations of all servers and seeds.
      description: A page that ends within a seed may have fewer than `limit` entries.
      operationId: list_relay_sessions
      parameters:
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
                - client: 20.0.0.7:40001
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
          $ref: '#/components/responses/forbidden'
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
      summary: Deletes an allocation.
      description: Its client can make another one as long as its credentials are valid.
      operationId: end_relay_session
      parameters:
      - name: id
        in: path
        description: The allocation's id
        required: true
        schema:
          type: string
        example: '3'
      responses:
        '204':
          description: Ended
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Lists the relayed bytes by day and user.
      description: They are updated every 5 seconds, and kept for 100 days. The traffic of nodes is not included.
      operationId: list_relay_usage
      parameters:
      - name: period
        in: query
        description: 'Only the days that begin with this: `2026-11` or `2026-11-22`.'
        required: false
        schema:
          type: string
      - name: user
        in: query
        description: Only this user.
        required: false
        schema:
          type: string
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
        required: false
        schema:
          type: string
      responses:
        '200':
          description: A page of days and users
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
          $ref: '#/components/responses/forbidden'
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
  /v1/relay/usage.csv:
    get:
      tags:
      - relay
      summary: Exports the relayed bytes as CSV.
      description: An apostrophe precedes text that a spreadsheet could run as a formula.
      operationId: export_relay_usage
      parameters:
      - name: period
        in: query
        description: 'Only the days that begin with this: `2026-11` or `2026-11-22`.'
        required: false
        schema:
          type: string
      - name: user
        in: query
        description: Only this user.
        required: false
        schema:
          type: string
      responses:
        '200':
          description: All selected days and users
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
          $ref: '#/components/responses/forbidden'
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
  /v1/relay/users:
    get:
      tags:
      - relay
      summary: Lists the static users.
      operationId: list_relay_users
      parameters:
      - name: limit
        in: query
        description: The maximum number of entries.
        required: false
        schema:
          type: integer
          format: int32
          default: 100
          maximum: 500
          minimum: 1
      - name: after
        in: query
        description: '`next` of the page before; leave it out for the first page.'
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
          $ref: '#/components/responses/forbidden'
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
    put:
      tags:
      - relay
      summary: Adds a static user, or sets the password of one.
      description: Its credentials are valid until it is removed. Only keys derived from the password are stored, which are as good as the password.
      operationId: put_relay_user
      parameters:
      - name: name
        in: path
        description: 1 to 63 letters, digits and `.`, `_`, `-`, `+`, `@`; neither `.` nor `..`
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
          description: A known user with a new password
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
          description: A new user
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
          $ref: '#/components/responses/forbidden'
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
      summary: Removes a static user.
      description: The user's allocations end.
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
          description: Removed
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
        '404':
          description: Not Found
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              examples:
                unknown_relay_user:
                  $ref: '#/components/examples/unknown_relay_user'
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
      summary: Reloads the configuration.
      description: |-
        The server reads the configuration file, the certificate and the token files again, as at SIGHUP. If anything is invalid, nothing
        changes. No allocation and no connection ends.
      operationId: reload
      responses:
        '200':
          description: The applied changes, and those that need a restart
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
          $ref: '#/components/responses/forbidden'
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
          description: 'Refused, and nothing was changed: the detail names file, key, value and what is allowed'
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
      summary: Lists the scoped tokens, without their values.
      operationId: list_scoped_tokens
      responses:
        '200':
          description: The tokens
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
                  - relay-credentials
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Creates a scoped token.
      description: Its value is only in this answer.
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
              - relay-credentials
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
                  - relay-credentials
                value: mpk1aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
        '400':
          $ref: '#/components/responses/bad_json'
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Revokes a scoped token.
      description: Its open connections end. The tokens and credentials that it has created stay valid.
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
          description: Revoked
        '401':
          $ref: '#/components/responses/unauthorized'
        '403':
          $ref: '#/components/responses/forbidden'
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
      summary: Proves that this server answers at an address.
      description: The proof is a signature with its seed key, which `/v1/status` shows.
      operationId: prove_seed
      parameters:
      - name: nonce
        in: query
        description: 32 random bytes in lower-case base32.
        required: true
        schema:
          type: string
          maxLength: 52
          minLength: 52
        example: 3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa
      - name: at
        in: query
        description: The address asked, as `IP:PORT`.
        required: true
        schema:
          type: string
        example: 20.0.0.1:8080
      responses:
        '200':
          description: The proof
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
          description: Refused, with 421 if the server does not know the address as its own
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
  /v1/servers:
    get:
      tags:
      - server
      summary: Lists the servers that have this registry.
      operationId: list_servers
      responses:
        '200':
          description: The servers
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
          $ref: '#/components/responses/forbidden'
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
      summary: Removes a server for good, for example one that is broken.
      description: |-
        The server exits. It can rejoin with an empty data directory: move the old one aside, and keep it
        until the server has caught up.
      operationId: remove_server
      parameters:
      - name: server
        in: path
        description: The server's name or its address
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
          $ref: '#/components/responses/forbidden'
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
      summary: Restarts a server.
      description: It shuts down in order, so that its supervisor (systemd, Docker, Kubernetes) starts it again.
      operationId: restart_server
      parameters:
      - name: server
        in: path
        description: The server's name or its address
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
          $ref: '#/components/responses/forbidden'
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
      summary: Lists all servers and seeds with their state and load.
      operationId: list_sites
      responses:
        '200':
          description: The servers and seeds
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
          $ref: '#/components/responses/forbidden'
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
      summary: Shows the server's state and warnings.
      operationId: status
      responses:
        '200':
          description: The state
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
                now_unix_ms: 1795321568536
                seed_key: co5j3tuefxliz5khy367sjlavdgggoajzar2blo5w7kpkej4sbwq
                stun:
                  tcp: 3478
                  tls: 5349
                  udp: 3478
                uptime_ms: 1189622
                version: 0.1.0
                warnings:
                - code: open_join
                  message: nodes join without a token, because of --open-join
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
      description: The result of a batch of updates.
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
          description: The batch was known already, and nothing has changed.
    AccessExplanation:
      type: object
      description: What the rules allow one node at another.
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
          description: The patterns of the allowed actions. Empty if the node can't reach the other.
        has_rules:
          type: boolean
          description: Whether the cluster has access rules.
        rules:
          type: array
          items:
            $ref: '#/components/schemas/MatchingRule'
          description: The rules that allow them.
        shared_rooms:
          type: array
          items:
            type: string
          description: The rooms that both nodes are in.
    AccessRule:
      type: object
      description: Allows some nodes some actions.
      required:
      - from
      - allow
      properties:
        allow:
          type: array
          items:
            type: string
          description: |-
            At peers: `connect`, `protocol:NAME`, `offer:NAME`, `cluster:NAME`. At the server: `log-read:NAME`, `log-append:NAME`,
            `log-manage:NAME`, `lease:NAME`, `room:NAME`, `blocks`. A final `*` stands for any rest.
          maxItems: 64
          minItems: 1
        from:
          type: array
          items:
            type: string
          description: 'The callers: `*`, `tag:NAME`, `owner:USER` or `name:NAME`.'
          maxItems: 64
          minItems: 1
        name:
          type:
          - string
          - 'null'
          description: Names the rule in explanations.
        to:
          type:
          - array
          - 'null'
          items:
            type: string
          description: 'Their peers: as `from`, or `same-owner` or `same-room`. A rule without `to` allows actions at the server.'
      additionalProperties: false
    AccessRules:
      type: object
      description: A cluster's access rules. Whatever no rule allows is denied.
      required:
      - rules
      properties:
        rules:
          type: array
          items:
            $ref: '#/components/schemas/AccessRule'
          description: The rules, whose order has no meaning.
          maxItems: 2000
        tests:
          type: array
          items:
            $ref: '#/components/schemas/AccessTest'
          description: The document is refused unless all of these hold.
          maxItems: 2000
      additionalProperties: false
    AccessTest:
      type: object
      description: States what an imagined node may and may not do.
      required:
      - from
      properties:
        allow:
          type: array
          items:
            type: string
          description: Actions that must be allowed.
        deny:
          type: array
          items:
            type: string
          description: 'Actions that must be denied. `*`: all of them.'
        from:
          $ref: '#/components/schemas/AccessTestNode'
          description: The caller.
        to:
          oneOf:
          - $ref: '#/components/schemas/AccessTestNode'
            description: Its peer, for actions at a peer.
          - type: 'null'
      additionalProperties: false
    AccessTestNode:
      type: object
      description: A node of a test.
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
          description: Its owner.
        rooms:
          type: array
          items:
            type: string
          description: The rooms that it is in.
        tags:
          type: array
          items:
            type: string
          description: Its tags.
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
            The time until which the node counts as present, in milliseconds since 1970. Announce it again before then; every 30 seconds is
            enough.
    ApiScope:
      type: string
      description: A group of operations that a token may use. `admin` includes all others.
      enum:
      - read
      - relay-credentials
      - invite
      - seeds
      - nodes
      - logs
      - admin
    ApiTokenList:
      type: object
      description: The tokens of the REST interface.
      required:
      - items
      - caller
      properties:
        caller:
          type: string
          description: 'The role of the token that this request has: `admin` if it allows everything, else `viewer`.'
          example: admin
        items:
          type: array
          items:
            $ref: '#/components/schemas/ApiTokenView'
          description: The admin token and the viewer token.
    ApiTokenView:
      type: object
      description: A token of the REST interface, without its value.
      required:
      - role
      - source
      properties:
        before_until_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: Until when the previous token is valid, if it is.
        role:
          type: string
          description: '`admin` or `viewer`.'
          example: admin
        source:
          type: string
          description: '`data` (a file of the data directory; can be replaced here), `file` (one that a flag names) or `flag`.'
          example: data
    AppendedView:
      type: object
      description: An entry that a majority of the servers has on disk.
      required:
      - number
      - repeated
      properties:
        number:
          type: integer
          format: int64
          description: The entry's number.
          minimum: 0
        repeated:
          type: boolean
          description: An earlier append with the same id has stored the entry.
    AuditPage:
      type: object
      description: A page of the audit log.
      required:
      - items
      - last
      properties:
        dropped:
          type:
          - string
          - 'null'
          description: |-
            Number and hash of the last entry that `--audit-retention` has dropped; the hash of the next one covers it. Absent
            if the log is complete.
          example: 4711:5a0e…
        items:
          type: array
          items:
            $ref: '#/components/schemas/AuditView'
          description: The entries, oldest first.
        last:
          type: integer
          format: int64
          description: The number of the newest entry, whatever the filter. The newest N entries come after `last` minus N.
          example: 4800
          minimum: 0
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    AuditView:
      type: object
      description: An entry of the audit log.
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
          description: The action.
          example: join_token.create
        actor:
          type: string
          description: 'The initiator: `admin`, `server`, `token:` with a scoped token''s name, `node:` with the node''s id, or `seed:` with the seed''s key.'
          example: admin
        at_unix_ms:
          type: integer
          format: int64
          description: The time of the action.
        detail:
          type: object
          description: Details.
        hash:
          type: string
          description: SHA-256 over this entry and the hash of the one before, in hexadecimal.
          maxLength: 64
          minLength: 64
        seq:
          type: integer
          format: int64
          description: The entry's number. The first one is 1; there are no gaps.
          minimum: 1
        source:
          type:
          - string
          - 'null'
          description: The address that the request came from. Null if the server did it by itself.
          example: 20.0.0.7
        target:
          type: string
          description: The object of the action.
          example: default/aaaaaaaaaaaaaaaa
    BlockHeatView:
      type: object
      description: A block's temperature at its last use.
      required:
      - blockId
      - temperature
      - at
      properties:
        at:
          type: integer
          format: int64
          description: The time of the last use, in milliseconds since 1970.
          minimum: 0
        blockId:
          type: string
          description: The block's id.
          example: films/1
        temperature:
          type: number
          format: double
          description: The temperature at the time `at`.
    BlockView:
      type: object
      description: A block with its holders, temperature and metadata.
      required:
      - blockId
      - holders
      - temperature
      properties:
        blockId:
          type: string
          description: The block's id, as the application chose it.
          example: films/1
        holders:
          type: array
          items:
            $ref: '#/components/schemas/HolderView'
          description: The present nodes that have the block, nearest first.
        metadata:
          oneOf:
          - $ref: '#/components/schemas/MetadataView'
            description: The metadata that nodes have reported.
          - type: 'null'
        temperature:
          type: number
          format: double
          description: The number of recent uses. A use loses half of its weight per hour.
    ChannelKind:
      type: string
      description: The kind of a channel, which also names it.
      enum:
      - webhook
      - ntfy
      - slack
      - matrix
      - email
      - command
    ChannelTest:
      type: object
      description: The outcome of a test on one channel.
      required:
      - channel
      - receiver
      properties:
        channel:
          $ref: '#/components/schemas/ChannelKind'
          description: The kind of channel.
        error:
          type:
          - string
          - 'null'
          description: Why the attempt has failed; null if the receiver has confirmed it.
        receiver:
          type: string
          description: The origin of the URL, the recipients of the e-mails, or the program.
    ChannelTestList:
      type: object
      description: The outcome of a test.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ChannelTest'
          description: One for each configured channel.
    ChannelView:
      type: object
      description: A channel of notifications.
      required:
      - channel
      - receiver
      properties:
        channel:
          $ref: '#/components/schemas/ChannelKind'
          description: The kind of channel.
        receiver:
          type: string
          description: The origin of the URL, the recipients of the e-mails, or the program.
    Check:
      type: object
      description: A check and its result.
      required:
      - name
      - ok
      - ms
      properties:
        hint:
          type:
          - string
          - 'null'
          description: Advice, if the check failed.
        ms:
          type: integer
          format: int64
          description: The check's duration in milliseconds.
          example: 3
          minimum: 0
        name:
          type: string
          description: 'The part: `registry`, `broker`, `stun`, `disk`, and `relay` if the server relays.'
          example: registry
        ok:
          type: boolean
          description: Whether the check passed.
    ClusterChange:
      type: object
      description: Changes to a cluster.
      properties:
        admit_relayed:
          type:
          - boolean
          - 'null'
          description: Admit nodes that can only be relayed.
        max_nodes:
          type:
          - integer
          - 'null'
          format: int32
          description: The maximum number of registered nodes. Lowering it removes no node.
          example: 1000
          maximum: 1000000
          minimum: 1
      additionalProperties: false
    ClusterList:
      type: object
      description: All clusters of the server.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ClusterView'
          description: The clusters, ordered by name.
    ClusterSecretList:
      type: object
      description: The cluster secrets in use.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ClusterSecretView'
          description: The newest first. There are at most eight.
    ClusterSecretView:
      type: object
      description: A cluster secret, without its value.
      required:
      - id
      - created_unix_ms
      properties:
        created_unix_ms:
          type: integer
          format: int64
          description: When the secret was added.
        id:
          type: string
          description: Identifies the secret without revealing it. Nodes and the cluster's other servers use the same id.
    ClusterStatus:
      type: object
      description: A cluster's state.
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
          description: Whether the cluster admits nodes that can only be relayed.
        effective:
          type: string
          description: The cluster's effective network type.
          example: PUBLIC
        foreign:
          type: boolean
          description: Whether the cluster's home is another server.
        name:
          type: string
          description: The cluster's name.
          example: default
        nodes_present:
          type: integer
          description: Nodes that are present.
          minimum: 0
        type:
          type: string
          description: The type that the cluster was created with. A foreign cluster shows `DYNAMIC`.
          example: DYNAMIC
    ClusterView:
      type: object
      description: A cluster.
      required:
      - name
      - foreign
      - type
      - effective
      - public_key
      - open_join
      - admit_relayed
      - nodes
      - nodes_present
      - created_unix_ms
      properties:
        admit_relayed:
          type: boolean
          description: Whether nodes that can only be relayed are admitted.
        created_unix_ms:
          type: integer
          format: int64
          description: When the cluster was created.
        effective:
          type: string
          description: 'The effective network type: `PUBLIC` or `PRIVATE`. A foreign cluster has the type of this server''s own cluster.'
          example: PUBLIC
        foreign:
          type: boolean
          description: |-
            Whether the cluster's home is another server. Its members are then admitted by their membership certificates, and are not
            stored.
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
          description: The number of registered nodes, present or not. 0 for a foreign cluster.
        nodes_present:
          type: integer
          description: The number of present nodes.
          minimum: 0
        open_join:
          type: boolean
          description: Whether nodes can join without a token.
        public_key:
          type: string
          description: The cluster's public key, which another server needs to admit its members (`--foreign-cluster`).
        type:
          type: string
          description: 'The type that the cluster was created with: `PRIVATE`, `PUBLIC` or `DYNAMIC`. A foreign cluster shows `DYNAMIC`.'
          example: DYNAMIC
    CreatedApiToken:
      type: object
      description: A token that has just been made.
      required:
      - role
      - value
      properties:
        before_until_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: Until when the previous token is valid, if it is.
        role:
          type: string
          description: '`admin` or `viewer`.'
          example: admin
        value:
          type: string
          description: The token. It is also in the server's data directory.
    CreatedClusterSecret:
      type: object
      description: A cluster secret that was just added.
      required:
      - secret
      properties:
        secret:
          $ref: '#/components/schemas/ClusterSecretView'
          description: The secret's id and creation time.
        value:
          type:
          - string
          - 'null'
          description: The secret itself, if this request has made it. It is shown here, once, and kept nowhere.
    CreatedInvitation:
      type: object
      description: An invitation that was just made. Its lines are shown here only.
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
          description: Installs the program on Linux or macOS, and logs in.
        install_powershell:
          $ref: '#/components/schemas/LineView'
          description: Installs the program on Windows, and logs in.
        invitation:
          $ref: '#/components/schemas/InvitationView'
          description: The invitation's public half.
        login:
          $ref: '#/components/schemas/LineView'
          description: For a machine that has the program.
        secret:
          type: string
          description: The invitation itself, for `meetpoint login --invitation`.
        url:
          type: string
          description: The server's URL in the lines.
    CreatedScopedToken:
      type: object
      description: A scoped token that has just been created.
      required:
      - token
      - value
      properties:
        token:
          $ref: '#/components/schemas/ScopedTokenView'
          description: The token as it is listed.
        value:
          type: string
          description: The bearer token. It is shown only here, and is not stored.
    CreatedSecret:
      type: object
      description: A new secret.
      required:
      - secret
      - value
      properties:
        secret:
          $ref: '#/components/schemas/SecretView'
          description: The secret's id and state.
        value:
          type: string
          description: |-
            The secret's value, for programs that make credentials themselves. It is also in the file `credential-secret` of the server's
            data directory.
    CreatedSeedInvitation:
      type: object
      description: A seed's invitation. It is shown here only.
      required:
      - id
      - invitation
      - docker
      - needs_address
      properties:
        docker:
          type: string
          description: The line for a machine that has the Docker image.
        expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the invitation expires.
        id:
          type: string
          description: The invitation's id as a join token. Revoking that token, or deleting the seed, withdraws the invitation.
        install:
          type:
          - string
          - 'null'
          description: The line that installs the program from this server and starts the seed as a service; `null` if this server is not public.
        invitation:
          type: string
          description: The argument of `meetpoint seed`. It enrols one machine.
        needs_address:
          type: boolean
          description: Neither side knows an address of the other, so the seed has to be registered with its address too.
    CreatedToken:
      type: object
      description: A join token that was just made.
      required:
      - token
      - secret
      properties:
        secret:
          type: string
          description: The token itself. Shown here only; it is not stored.
        token:
          $ref: '#/components/schemas/TokenView'
          description: The token's public half.
    Credentials:
      type: object
      description: Credentials for STUN and TURN.
      required:
      - username
      - password
      - expires_unix_ms
      - iceServers
      properties:
        expires_unix_ms:
          type: integer
          format: int64
          description: When the credentials expire.
        iceServers:
          type: array
          items:
            $ref: '#/components/schemas/IceServer'
          description: The two best relays among servers and seeds, each with its credentials, for `new RTCPeerConnection({iceServers})`.
        password:
          type: string
          description: The password for the servers' relays. It is shown only here, and is not stored.
        username:
          type: string
          description: Expiry and user, for the TURN client.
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
          description: Ordered by number.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. `null` if no further one can follow.
    DeadLetterView:
      type: object
      description: An entry on which a group has failed too often.
      required:
      - number
      - failures
      - reason
      properties:
        failures:
          type: integer
          format: int32
          description: How often the group has failed on it.
          minimum: 0
        number:
          type: integer
          format: int64
          description: The entry's number.
          minimum: 0
        reason:
          type: string
          description: The reason of the last failure, as the reader gave it.
    DeliveryState:
      type: string
      description: The state of a delivery.
      enum:
      - waiting
      - sending
      - delivered
      - unconfirmed
      - failed
    DeliveryView:
      type: object
      description: One notification on one channel.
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
          description: The attempts that have ended.
          minimum: 0
        channel:
          $ref: '#/components/schemas/ChannelKind'
          description: The kind of channel.
        created_unix_ms:
          type: integer
          format: int64
          description: When the notification was made.
        due_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the next attempt is due, if the delivery waits. Earlier deliveries of the channel go first.
        error:
          type:
          - string
          - 'null'
          description: Why the last attempt has failed.
        id:
          type: string
          description: The notification's id, which is the same on all channels.
        state:
          $ref: '#/components/schemas/DeliveryState'
          description: '`unconfirmed` means that the receiver may have got it, so it is not sent again.'
        title:
          type: string
          description: The notification's title.
        type:
          type: string
          description: The notification's type, such as `node.offline`.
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
          description: The upper bound.
          maximum: 255
          minimum: 1
        proven:
          type: boolean
          description: Proven by a router that answers from the public address; otherwise concluded from the routers with private addresses.
    DrainView:
      type: object
      description: The deadline of a drain.
      required:
      - until_unix_ms
      properties:
        until_unix_ms:
          type: integer
          format: int64
          description: When the server ends at the latest. It ends sooner if all nodes have left.
    EntryPage:
      type: object
      description: Consecutive entries of a log.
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
          description: As `age_ms` of the log.
          minimum: 0
        items:
          type: array
          items:
            $ref: '#/components/schemas/EntryView'
          description: Ordered by number. Empty at the end of the log.
        missed_below:
          type: integer
          format: int64
          description: A missing entry with a lower number was removed by retention. Others were replaced by a newer entry of their key.
          minimum: 0
        next:
          type: integer
          format: int64
          description: Give it as `from` for the next page.
          minimum: 0
    EntryView:
      type: object
      description: An entry of a log. It has `text` if its payload is UTF-8, and `base64` otherwise.
      required:
      - number
      - at_unix_ms
      properties:
        at_unix_ms:
          type: integer
          format: int64
          description: When it was appended, in milliseconds since 1970.
          minimum: 0
        base64:
          type:
          - string
          - 'null'
          description: The payload, as base64.
        key:
          type:
          - string
          - 'null'
          description: The key that it was appended with.
        number:
          type: integer
          format: int64
          description: The entry's place in its log, from 1.
          minimum: 0
        text:
          type:
          - string
          - 'null'
          description: The payload, as UTF-8.
    GroupView:
      type: object
      description: A group of readers, of which one gets each entry.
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
          description: 'The dead letters: entries on which the group has failed too often.'
          minimum: 0
        behind:
          type: integer
          format: int64
          description: The entries that are neither done nor dead letters.
          minimum: 0
        held:
          type: integer
          format: int32
          description: The entries that readers are working on.
          minimum: 0
        held_longest_ms:
          type: integer
          format: int64
          description: For how long the oldest of those has been held.
          minimum: 0
        max_failures:
          type: integer
          format: int32
          description: After so many failures an entry becomes a dead letter.
          minimum: 0
        missed:
          type: integer
          format: int64
          description: The entries that retention has removed before the group had finished with them.
          minimum: 0
        name:
          type: string
          description: The group's name.
        readers:
          type: integer
          format: int32
          description: The connected readers.
          minimum: 0
        retry_delay_ms:
          type: integer
          format: int64
          description: The delay after an entry's first failure. It doubles with each further one.
          minimum: 0
        timeout_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: 'An entry that a reader holds for longer has failed. `null`: no limit.'
          minimum: 0
    Health:
      type: object
      description: The answer of the liveness probe.
      required:
      - status
      properties:
        status:
          type: string
          description: Always `ok`.
          example: ok
    HistoryPoint:
      type: object
      description: The mean values of one step, over all clusters.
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
          description: The direct pairs among those with a path, from 0 to 1; `null` without such pairs. At most 5,000 pairs of a cluster are counted.
        joins_per_minute:
          type: number
          format: double
          description: The rate of successful joins.
        nodes:
          type: number
          format: double
          description: The nodes that were present.
        relayed_bytes_per_second:
          type: number
          format: double
          description: The traffic of all servers and seeds.
        unix_ms:
          type: integer
          format: int64
          description: The time of the step's last sample.
    HistoryView:
      type: object
      description: The key figures over time.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/HistoryPoint'
          description: One point for each step, the oldest first.
    HolderView:
      type: object
      description: A node that has a block.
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
          description: The addresses that the node announces, as `host:port`.
        connected:
          type: boolean
          description: Whether the node has a control connection, so that nodes with the SDK can connect to it.
        name:
          type: string
          description: The node's name.
          example: alice
        nodeId:
          type: string
          description: The node's id.
        region:
          type:
          - string
          - 'null'
          description: The region that the node announces.
          example: eu-west
        since:
          type: integer
          format: int64
          description: The time since which the node has the block.
          minimum: 0
    HoldingView:
      type: object
      description: A node with its number of blocks, its region and its metrics.
      required:
      - nodeId
      - name
      - blocks
      properties:
        blocks:
          type: integer
          format: int64
          description: The number of blocks that the node has.
          minimum: 0
        metrics:
          oneOf:
          - $ref: '#/components/schemas/MetricsView'
            description: The counters that the node reports, since its start.
          - type: 'null'
        name:
          type: string
          description: The node's name.
          example: alice
        nodeId:
          type: string
          description: The node's id.
        region:
          type:
          - string
          - 'null'
          description: The region that the node announces.
          example: eu-west
    IceServer:
      type: object
      description: An `RTCIceServer`.
      required:
      - urls
      - username
      - credential
      properties:
        credential:
          type: string
          description: The password.
        urls:
          type: array
          items:
            type: string
          description: The addresses for STUN, and for TURN over UDP, TCP and TLS.
        username:
          type: string
          description: The username.
    InvitationView:
      type: object
      description: An invitation, without its secret.
      required:
      - id
      - state
      - created_unix_ms
      properties:
        created_unix_ms:
          type: integer
          format: int64
          description: When the invitation was made.
        expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the invitation expires.
        id:
          type: string
          description: The invitation's id, which is also its id as a join token.
        join_token:
          type:
          - string
          - 'null'
          description: The id of that machine's own join token.
        machine:
          type:
          - string
          - 'null'
          description: The name of the machine that has used it.
        state:
          type: string
          description: '`open`, `used`, `withdrawn` or `expired`.'
          example: open
    IssuerKeyView:
      type: object
      description: A public key of an issuer.
      required:
      - algorithm
      properties:
        algorithm:
          type: string
          description: '`EdDSA`, `ES256` or `RS256`.'
        kid:
          type:
          - string
          - 'null'
          description: The key's id in its JWK Set.
    IssuerList:
      type: object
      description: A cluster's issuers.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/IssuerView'
          description: At most 16, ordered by name.
    IssuerView:
      type: object
      description: A backend whose passes admit nodes.
      required:
      - name
      - issuer
      - audience
      - keys
      properties:
        audience:
          type: string
          description: The claim `aud` of its passes.
        issuer:
          type: string
          description: The claim `iss` of its passes.
        jwks_error:
          type:
          - string
          - 'null'
          description: Why the last request to that address has failed.
        jwks_url:
          type:
          - string
          - 'null'
          description: The address from which the keys are fetched.
        keys:
          type: array
          items:
            $ref: '#/components/schemas/IssuerKeyView'
          description: The keys that were given, or last fetched.
        name:
          type: string
          description: The issuer's name.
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
          description: The node's public key, in base32.
        name:
          type: string
          description: The node's name when it took the lease.
        ttl_ms:
          type: integer
          format: int64
          description: The lease ends this long after its last renewal.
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
          description: Ordered by name.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    LeaseView:
      type: object
      description: A name that at most one node holds at a time.
      required:
      - name
      - token
      - state_bytes
      properties:
        holder:
          oneOf:
          - $ref: '#/components/schemas/LeaseHolderView'
            description: The node that holds the lease. `null` if the lease is free and is kept only for its stored state.
          - type: 'null'
        name:
          type: string
          description: The lease's name.
          example: scheduler
        state_bytes:
          type: integer
          format: int64
          description: The size of the state that the holders have stored, in bytes.
        token:
          type: integer
          format: int64
          description: The fencing token of the last grant. It grows with each grant.
          minimum: 0
    LineView:
      type: object
      description: A command line that contains an invitation.
      required:
      - line
      properties:
        line:
          type: string
          description: The text.
        qr:
          type:
          - array
          - 'null'
          items:
            type: string
          description: |-
            The text as a QR code without its quiet zone: a string for each row, in which `1` is a dark module and `0` a light one. `null` if
            the text is too long for a code.
    LockoutPage:
      type: object
      description: A page of lock-outs.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/LockoutView'
          description: Ordered by owner.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    LockoutView:
      type: object
      description: A user who is locked out.
      required:
      - owner
      - since_unix_ms
      properties:
        owner:
          type: string
          description: The owner of nodes, and the subject of passes.
        since_unix_ms:
          type: integer
          format: int64
          description: Since when the user is locked out.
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
          description: Ordered by name.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. `null` on the last one.
    LogSettings:
      type: object
      description: The settings of a log. By default it keeps all entries.
      properties:
        compacted:
          type: boolean
          description: Only the newest entry of each key is kept.
        id_window_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: 'How long the id of an entry is remembered. Default: a day.'
          maximum: 3155760000000
          minimum: 1
        max_age_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: Older entries are removed, also if a group has not finished with them.
          maximum: 3155760000000
          minimum: 1
        max_bytes:
          type:
          - integer
          - 'null'
          format: int64
          description: Beyond this size the oldest entries are removed. Each entry counts its payload, its key and 32 bytes.
          maximum: 9007199254740991
          minimum: 32
        refuse_when_full:
          type: boolean
          description: At `max_bytes` appends are refused, and nothing is removed for them.
        until_read:
          type: boolean
          description: An entry is removed when all groups have finished with it. Without groups all entries stay.
      additionalProperties: false
    LogView:
      type: object
      description: 'A log: entries that all readers get in the same order.'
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
          description: '`null` if a majority of the servers has confirmed this state. Otherwise the time for which this server has heard of no change.'
          minimum: 0
        bytes:
          type: integer
          format: int64
          description: Their size, as it counts towards limits.
          minimum: 0
        created_unix_ms:
          type: integer
          format: int64
          description: When the log was created, in milliseconds since 1970.
          minimum: 0
        entries:
          type: integer
          format: int64
          description: The entries that the log still has.
          minimum: 0
        first:
          type:
          - integer
          - 'null'
          format: int64
          description: The lowest number that the log still has. `null` if it is empty.
          minimum: 0
        groups:
          type: array
          items:
            $ref: '#/components/schemas/GroupView'
          description: The groups, by name.
        last:
          type: integer
          format: int64
          description: The highest number that was given; 0 before the first entry.
          minimum: 0
        name:
          type: string
          description: The log's name.
        settings:
          $ref: '#/components/schemas/LogSettings'
    LoginBody:
      type: object
      description: |-
        A machine's request for a join token of its own. Both signatures are Ed25519 in base32, over the lines `meetpoint/v1/login`, `machine`,
        `token`, `own_token` and `own_key`, without a final line feed.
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
          description: The machine's name, which becomes the label of its token.
          example: laptop
        own_key:
          type: string
          description: That token's public key.
        own_signature:
          type: string
          description: By that key.
        own_token:
          type: string
          description: The id of the token that the machine has made for itself.
        signature:
          type: string
          description: By the key of that token.
        token:
          type: string
          description: The id of the invitation, or of the join token that needs approval.
      additionalProperties: false
    LoginView:
      type: object
      description: The answer to a login.
      required:
      - granted
      properties:
        granted:
          type: boolean
          description: |-
            Whether the machine's own token is registered. If not, the token that it has shown is not one that is exchanged, and the machine
            tries to join with that.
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
          description: Ordered by member and name.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. `null` if no further one can follow.
    MailboxView:
      type: object
      description: The messages of one name that are kept for one member.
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
          description: Their size, as it counts towards limits.
          minimum: 0
        expired:
          type: integer
          format: int64
          description: The messages that have expired.
          minimum: 0
        member:
          type: string
          description: The member's name.
        messages:
          type: integer
          format: int64
          description: The messages that wait.
          minimum: 0
        name:
          type: string
          description: The messages' name.
        oldest_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the oldest of them was sent, in milliseconds since 1970.
          minimum: 0
    MatchingRule:
      type: object
      description: A rule that applies to two nodes.
      required:
      - index
      - allow
      properties:
        allow:
          type: array
          items:
            type: string
          description: The patterns of the actions that it allows.
        index:
          type: integer
          description: The rule's place in the document, from 0.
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
          description: Ordered by id.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    MemberView:
      type: object
      description: A node that runs the cluster layer, as the other members see it.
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
          description: The node's public key, in base32.
        link_score:
          type:
          - integer
          - 'null'
          format: int32
          description: The quality of the member's connections to other members, from 0 to 100. `null` if none was measured.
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
          description: The number of other members that report anything.
          minimum: 0
        services:
          type: array
          items:
            $ref: '#/components/schemas/ServiceView'
          description: The services that the member offers.
        sessions:
          type: integer
          format: int64
          description: Sessions that the member owns.
          minimum: 0
        sessions_moved:
          type: integer
          format: int64
          description: Sessions that the member has taken over from other members since it was started.
          minimum: 0
        side:
          type:
          - integer
          - 'null'
          description: |-
            The member's side of a partition; the largest side is 1. Members of one side see each other. `null` if there is no partition, or
            if the node itself does not report.
          minimum: 0
        state:
          type: string
          description: |-
            The state that most of the other members report: `alive`; `suspect`: it does not answer; `parted`: it is on the other side of a
            partition; `dead`: it has not answered for too long.
          example: alive
    MessagePoll:
      type: object
      description: A request for the server's messages.
      required:
      - received
      - wait_ms
      properties:
        received:
          type: integer
          format: int64
          description: How many messages the node has received so far. The server forgets these.
          minimum: 0
        wait_ms:
          type: integer
          format: int32
          description: How long the server waits if it has no further message; 20,000 at most count.
          minimum: 0
    MetadataSyncBody:
      type: object
      description: 'The state of a program''s copy of the metadata: a version up to which it is complete, or digests of ranges.'
      properties:
        after:
          type:
          - string
          - 'null'
          description: '`next` of the last answer. Leave it out if you have nothing yet.'
          pattern: ^[0-9a-f]{16}$
        ranges:
          type: array
          items:
            $ref: '#/components/schemas/RangeView'
          description: The ranges to compare, after an answer with `stale`. At most 1,000, and none inside another one.
          maxItems: 1000
      additionalProperties: false
    MetadataSyncView:
      type: object
      description: The changes of the metadata.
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
          description: Metadata that is new, has changed or is forgotten.
        more:
          type: boolean
          description: Whether more changes are available now.
        next:
          type: string
          description: Give it as `after` the next time.
        split:
          type: array
          items:
            type: string
          description: Differing ranges with too many blocks. Ask for the 16 subranges of each.
        stale:
          type: boolean
          description: |-
            Whether the changes after `after` are no longer known. If so, compare ranges, beginning with the range of all hashes, and then
            continue with this `next`.
        whole:
          type: array
          items:
            type: string
          description: Differing ranges whose blocks are all in `items`. Delete any other block that you have in them.
    MetadataView:
      type: object
      description: The metadata that nodes have reported for a block. Times are milliseconds since 1970.
      required:
      - fields
      properties:
        checksum:
          type:
          - string
          - 'null'
          description: '`sha256:` and the hash of the block''s content, in hexadecimal.'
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
          description: When the directory forgets the block.
          minimum: 0
        fields:
          type: object
          description: Fields that the application defines.
        owner:
          type:
          - string
          - 'null'
          description: The block's owner, as the application names it.
        redundancy:
          type:
          - integer
          - 'null'
          format: int32
          description: The required number of holders.
          minimum: 0
        size:
          type:
          - integer
          - 'null'
          format: int64
          description: The block's length in bytes.
          minimum: 0
    MetricsView:
      type: object
      description: A node's counters since its start.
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
          description: Bytes of blocks that the node has received.
          minimum: 0
        bytesOut:
          type: integer
          format: int64
          description: Bytes of blocks that the node has sent.
          minimum: 0
        operationsDone:
          type: integer
          format: int64
          description: Storage operations that the node has done.
          minimum: 0
        operationsFailed:
          type: integer
          format: int64
          description: Storage operations that have failed.
          minimum: 0
        peers:
          type: integer
          format: int64
          description: Nodes to which the node is connected.
          minimum: 0
        uptimeMs:
          type: integer
          format: int64
          description: The time since the node's start.
          minimum: 0
    MissingRelayView:
      type: object
      description: A relay that has not listed its allocations.
      required:
      - relay
      - reason
      properties:
        cluster:
          type:
          - string
          - 'null'
          description: The seed's cluster; null for a server.
        reason:
          type: string
          description: '`silent`: it does not answer. `outdated`: it needs an upgrade.'
          example: silent
        relay:
          type: string
          description: The server's or seed's id in `GET /v1/sites`.
    NamedMessage:
      type: object
      description: A message in the name of a node. Needs the admin token.
      required:
      - nodeId
      properties:
        data:
          type: object
          description: The `data` that the node itself would have in its payload.
        nodeId:
          type: string
          description: The node's id.
      additionalProperties: false
    NewCluster:
      type: object
      description: A cluster to serve.
      required:
      - name
      properties:
        name:
          type: string
          description: The cluster's name.
          example: fleet
        public_key:
          type:
          - string
          - 'null'
          description: '`public_key` of the cluster at its home, if that is another server.'
        type:
          type:
          - string
          - 'null'
          description: '`PRIVATE`, `PUBLIC` or `DYNAMIC` (the default). The type can''t be changed later.'
      additionalProperties: false
    NewClusterSecret:
      type: object
      description: A cluster secret to add.
      properties:
        secret:
          type:
          - string
          - 'null'
          description: A secret that was created elsewhere, `mps1...`. If absent, the server creates one.
          maxLength: 60
          minLength: 60
      additionalProperties: false
    NewCredentials:
      type: object
      description: A request for credentials.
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
          description: 'The client''s public address, so that it gets the relays nearest to the nodes of its network. With a pass it is ignored: the caller''s address counts.'
        lifetime_s:
          type:
          - integer
          - 'null'
          format: int64
          description: The credentials' lifetime in seconds; half a day if absent.
          example: 43200
          maximum: 604800
          minimum: 1
        region:
          type:
          - string
          - 'null'
          description: The region whose relays come first in `iceServers`. One without an open relay is ignored.
          example: eu
        user:
          type: string
          description: |-
            The user that quotas count by. 1 to 128 visible ASCII characters, not beginning with `node:`. With a pass it is ignored and may be
            left out: the user is `CLUSTER/OWNER`.
          example: alice
          maxLength: 128
          minLength: 1
          pattern: ^(?!node:)[!-~]+$
      additionalProperties: false
    NewDrain:
      type: object
      description: A request to drain.
      properties:
        timeout_s:
          type:
          - integer
          - 'null'
          format: int64
          description: Seconds to wait for nodes to leave; `--drain-timeout` if absent.
          example: 30
          maximum: 86400
          minimum: 1
      additionalProperties: false
    NewEntry:
      type: object
      description: An entry to append. Its payload of up to 1 MiB is either `text` or `base64`.
      properties:
        base64:
          type:
          - string
          - 'null'
          description: The payload, as base64 with padding (RFC 4648, section 4).
        expected:
          type:
          - integer
          - 'null'
          format: int64
          description: The append is refused unless the entry gets this number.
          maximum: 9007199254740991
          minimum: 0
        id:
          type:
          - string
          - 'null'
          description: Up to 255 bytes. A further append with this id stores nothing, and gets the first one's number.
          maxLength: 255
          minLength: 1
        key:
          type:
          - string
          - 'null'
          description: What the entry is about, in up to 255 bytes. In a compacted log it replaces the earlier entry of this key.
          maxLength: 255
          minLength: 1
        text:
          type:
          - string
          - 'null'
          description: The payload, as UTF-8.
      additionalProperties: false
    NewInvitation:
      type: object
      description: A new invitation.
      properties:
        expires_in_s:
          type:
          - integer
          - 'null'
          format: int64
          description: The invitation's lifetime in seconds; ten minutes if absent.
          example: 600
          maximum: 86400
          minimum: 1
        offers:
          type: array
          items:
            type: string
          description: Services that the machine offers once the program is installed, each `NAME=ADDRESS` as for `meetpoint up --offer`.
          maxItems: 16
        owner:
          type:
          - string
          - 'null'
          description: 'The owner of the machine: at most 255 ASCII characters, or 63 of any kind.'
          example: user-42
          pattern: ^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$
        tags:
          type: array
          items:
            $ref: '#/components/schemas/Tag'
          description: The tags of the machine.
          maxItems: 16
        url:
          type:
          - string
          - 'null'
          description: |-
            The URL at which the other machine reaches the server: `https://HOST[:PORT]`. If absent: that of a seed that is this server, else
            the request's host, else an address of the server's machine; never a loopback address.
          example: https://203.0.113.10:8080
      additionalProperties: false
    NewIssuer:
      type: object
      description: An issuer, with exactly one of `public_key`, `jwks` and `jwks_url`. Keys are Ed25519, P-256 or RSA, and at most 16.
      properties:
        audience:
          type:
          - string
          - 'null'
          description: The claim `aud` of its passes; `meetpoint:CLUSTER` if absent.
          maxLength: 255
          minLength: 1
        issuer:
          type:
          - string
          - 'null'
          description: The claim `iss` of its passes; the issuer's name if absent.
          maxLength: 255
          minLength: 1
        jwks:
          type:
          - object
          - 'null'
          description: A JWK Set (RFC 7517).
        jwks_url:
          type:
          - string
          - 'null'
          description: The `https` URL of a JWK Set. The server fetches it when a pass has an unknown key, and from then on every five minutes.
        public_key:
          type:
          - string
          - 'null'
          description: One or more public keys in PEM.
      additionalProperties: false
    NewPublisher:
      type: object
      description: The addresses that a machine may publish, and its limits.
      properties:
        addresses:
          type: array
          items:
            type: string
          description: |-
            Labels below the public domain, full names and ports. The first label may have one `*`. `OFFER-MACHINE` is always allowed. If absent
            or empty: any free label below the public domain, and any free public port.
          maxItems: 24
        max_addresses:
          type:
          - integer
          - 'null'
          format: int64
          description: 'The addresses that each machine may have. Default: 10.'
          maximum: 64
          minimum: 1
        max_connections:
          type:
          - integer
          - 'null'
          format: int64
          description: 'The requests and connections that the visitors of each machine may have open at a time. Default: 4096.'
          maximum: 16384
          minimum: 1
      additionalProperties: false
    NewRelayQuota:
      type: object
      description: A new daily quota.
      required:
      - bytes_per_day
      properties:
        bytes_per_day:
          type: integer
          format: int64
          description: Payload bytes of both directions, for each day in UTC.
          maximum: 1000000000000000
          minimum: 1
      additionalProperties: false
    NewScopedToken:
      type: object
      description: A new scoped token.
      required:
      - name
      - scopes
      properties:
        cluster:
          type:
          - string
          - 'null'
          description: Binds the token to this cluster. If absent, it is valid for all clusters and for the server itself.
          example: default
        expires_in_s:
          type:
          - integer
          - 'null'
          format: int64
          description: The token's lifetime in seconds; unlimited if absent.
          example: 86400
          maximum: 315360000
          minimum: 1
        name:
          type: string
          description: The token's name in lists and in the audit log.
          example: backend
          pattern: ^[a-z0-9][a-z0-9._-]{0,31}$
        scopes:
          type: array
          items:
            $ref: '#/components/schemas/ApiScope'
          description: What the token may do.
          minItems: 1
      additionalProperties: false
    NewSecret:
      type: object
      description: A new secret for time-limited credentials.
      properties:
        overlap_s:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            Seconds for which the previous secret is accepted at least, for credentials that other programs have
            made with it; half a day if absent. Credentials that this server has made are accepted until they expire
            in any case.
          example: 43200
          maximum: 604800
          minimum: 0
        secret:
          type:
          - string
          - 'null'
          description: 16 to 128 visible ASCII characters that can't be guessed. If absent, the server makes one.
          maxLength: 128
          minLength: 16
          pattern: ^[!-~]*$
      additionalProperties: false
    NewSeedInvitation:
      type: object
      description: A seed to invite.
      required:
      - name
      properties:
        capacity:
          type:
          - integer
          - 'null'
          format: int32
          description: The number of allocations at which the seed is full. If absent it stays as it is; 0 removes it.
          example: 5000
          minimum: 0
        host:
          type:
          - string
          - 'null'
          description: |-
            The machine's public IP address or DNS name, which this server dials. If absent, the seed dials this server. If this server
            is not public either, register the seed's address once it is known.
          example: seed.example.org
        name:
          type: string
          description: The seed's name. A seed that has it already is replaced when the invitation is used.
          example: cloud
        port:
          type: integer
          format: int32
          description: The TCP port at that host; 8080 if absent.
          example: 8080
          maximum: 65535
          minimum: 1
        region:
          type:
          - string
          - 'null'
          description: The region of the seed's relay. If absent it stays as it is; an empty text removes it.
          example: eu
          pattern: ^([A-Za-z0-9][A-Za-z0-9._-]{0,62})?$
      additionalProperties: false
    NewTokenBody:
      type: object
      description: A new join token.
      properties:
        approval:
          type:
          - boolean
          - 'null'
          description: A new machine with this token waits until the operator approves it. Only for the scope `node`.
        expires_in_s:
          type:
          - integer
          - 'null'
          format: int64
          description: The token's lifetime in seconds; unlimited if absent.
          example: 86400
          maximum: 315360000
          minimum: 1
        label:
          type: string
          description: A label for people. At most 100 printable characters.
          example: laptops
          maxLength: 100
          pattern: ^[^\u0000-\u001f\u007f-\u009f]*$
        max_uses:
          type:
          - integer
          - 'null'
          format: int32
          description: The number of nodes that can join with the token; unlimited if absent. A node that comes back is not counted again.
          example: 10
          maximum: 1000000
          minimum: 1
        name_pattern:
          type:
          - string
          - 'null'
          description: The names that the token allows, in which `*` stands for any characters; all names if absent.
          example: web-*
          maxLength: 63
          minLength: 1
          pattern: ^[A-Za-z0-9*][A-Za-z0-9._*-]*$
        owner:
          type:
          - string
          - 'null'
          description: 'The owner of new nodes: at most 255 ASCII characters, or 63 of any kind.'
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
          description: The tags of new nodes.
          maxItems: 16
      additionalProperties: false
    NodeAttributes:
      type: object
      description: A node's owner and tags. What is absent is removed.
      properties:
        owner:
          type:
          - string
          - 'null'
          description: 'The owner of the node: at most 255 ASCII characters, or 63 of any kind.'
          example: user-42
          pattern: ^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$
        tags:
          type: array
          items:
            $ref: '#/components/schemas/Tag'
          description: The tags of the node.
          maxItems: 16
      additionalProperties: false
    NodeChange:
      type: object
      description: Changes to a node.
      required:
      - name
      properties:
        name:
          type: string
          description: The new name.
          example: work
          maxLength: 63
          minLength: 1
          pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
      additionalProperties: false
    NodeInfo:
      type: object
      description: A node, as it describes itself.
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
          description: 'The services that the server offers: `blocks`, `registry`, `relay`, `stun`.'
        name:
          type:
          - string
          - 'null'
          description: The member's name. `null` for a standalone server.
          example: alice
        nodeId:
          type: string
          description: The id of the member in which the server runs, else the server's `seed_key`.
        ports:
          $ref: '#/components/schemas/Ports'
          description: The ports on which the server listens.
        uptimeMs:
          type: integer
          format: int64
          description: The time since the server's start.
          minimum: 0
        version:
          type: string
          description: The software version.
          example: 0.1.0
    NodeMessage:
      oneOf:
      - $ref: '#/components/schemas/SignedBody'
      - $ref: '#/components/schemas/NamedMessage'
      description: A message of a node, which signs it, or of an operator, who names the node.
    NodeMessages:
      type: object
      description: Messages of the node.
      required:
      - first
      - messages
      properties:
        close:
          type: boolean
          description: Closes the channel after these messages.
        first:
          type: integer
          format: int64
          description: The number of the first message. A node's messages count from 0; those that the server has already are skipped.
          minimum: 0
        messages:
          type: array
          items:
            type: string
          description: The text of each message.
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
          description: Ordered by id.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    NodeStatus:
      type: object
      description: A node's status.
      required:
      - nodeId
      - status
      - uptimeMs
      - now
      - activeNodes
      properties:
        activeNodes:
          type: integer
          description: Nodes of the cluster `default` that are present here.
          minimum: 0
        nodeId:
          type: string
          description: The node's id, as in `/node/info`.
        now:
          type: integer
          format: int64
          description: The server's clock, in milliseconds since 1970.
        status:
          type: string
          description: '`running`, or `draining` if the server is about to shut down.'
          example: running
        uptimeMs:
          type: integer
          format: int64
          description: The time since the server's start.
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
          description: The time of the node's last announcement, if it is present by announcing itself, without a connection.
        capabilities:
          type: array
          items:
            type: string
          description: The capabilities that the node declares.
        class:
          type:
          - string
          - 'null'
          description: The node's class at its last classification.
          example: Private
        datacenter:
          type:
          - string
          - 'null'
          description: The datacenter that the node declares.
          example: fra1
        declared:
          type:
          - string
          - 'null'
          description: 'The network type that the node declares: `PUBLIC` or `PRIVATE`.'
        ephemeral:
          type: boolean
          description: Whether the registry forgets the node when it leaves.
        evidence:
          type:
          - string
          - 'null'
          description: 'The evidence for the class: `declared`, `observed` or `proven`.'
        first_seen_unix_ms:
          type: integer
          format: int64
          description: When the node first joined.
        id:
          type: string
          description: The node's public key, in base32.
        issuer:
          type:
          - string
          - 'null'
          description: The name of the issuer by whose pass the node has joined.
        join_token:
          type:
          - string
          - 'null'
          description: |-
            The id of the join token with which the node joined. `null` if it joined by another right, or has not shown a token since the
            server began to record that.
        last_seen_unix_ms:
          type: integer
          format: int64
          description: When the node last joined or left. While it is present, this is renewed within two hours.
        metadata:
          type: object
          description: Further key-value pairs that the node declares.
          additionalProperties:
            type: string
          propertyNames:
            type: string
        name:
          type: string
          description: The name, which is unique in the cluster.
          example: alice
        observed:
          type:
          - string
          - 'null'
          description: The node's observed address at that time.
          example: 20.0.0.7:40001
        owner:
          type:
          - string
          - 'null'
          description: The user to whom the node belongs, by its pass, its join token or the operator.
        pass_expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When that pass ends.
          minimum: 0
        presence:
          oneOf:
          - $ref: '#/components/schemas/Presence'
            description: The node's presence, if it is connected.
          - type: 'null'
        public_address:
          type:
          - string
          - 'null'
          description: The node's public address, if it is connected and one is known.
          example: 20.0.0.7:40001
        rack:
          type:
          - string
          - 'null'
          description: The rack that the node declares.
        reachability:
          type:
          - string
          - 'null'
          description: |-
            How peers outside the node's private network reach it now: `private_only`, `hole_punching`, `relay_only` or `public`. `null` if
            the node is not connected, or not classified yet.
          example: hole_punching
        refused:
          oneOf:
          - $ref: '#/components/schemas/Refusal'
            description: The last refusal, if the node was refused and is not present.
          - type: 'null'
        renamable:
          type: boolean
          description: Whether the operator can rename the node.
        session_expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: |-
            When the node's resume token expires, which only servers of earlier releases ask for. `null` if the operator has ended the
            node's session, so that it needs a join token or a cluster secret to come back.
        system:
          type:
          - string
          - 'null'
          description: The operating system, if the node reports it.
          example: linux
        tags:
          type: array
          items:
            type: string
          description: The node's tags, from the same source.
        version:
          type: string
          description: The node's software version.
    NotificationsView:
      type: object
      description: The channels, and their deliveries.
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
          description: The deliveries that wait, and the last 100 that have ended. Newest first.
    OfferView:
      type: object
      description: Something that other nodes can use at a node.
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
          description: 'The names of the nodes that use the offer now: at most 128 over all offers of a node.'
    OpenedChannel:
      type: object
      description: A new channel, or the reason why the server takes no node now.
      properties:
        channel:
          type:
          - string
          - 'null'
          description: The secret token for the header `meetpoint-channel`; `null` if the node is refused.
        rejected:
          type:
          - string
          - 'null'
          description: The text of the message `rejected`, if the node is refused.
    PairIntroduction:
      type: object
      description: An introduction.
      required:
      - ago_ms
      - outcome
      - sides
      properties:
        ago_ms:
          type: integer
          format: int64
          description: How long ago the introduction began.
          minimum: 0
        elapsed_ms:
          type:
          - integer
          - 'null'
          format: int32
          description: The time from the introduction to the first verified packet, if a direct path was found.
          minimum: 0
        outcome:
          type: string
          description: '`pending`, `direct`, `relayed`, or `failed`: neither node has reported a path.'
          example: direct
        sides:
          type: array
          items:
            $ref: '#/components/schemas/PairSide'
          description: Both sides; the one that asked comes first.
    PairNode:
      type: object
      description: One of the two nodes.
      required:
      - id
      - name
      - present
      properties:
        class:
          type:
          - string
          - 'null'
          description: The node's class.
          example: Private
        filtering:
          type:
          - string
          - 'null'
          description: The filtering behavior of the node's NAT, as the node has measured it.
        id:
          type: string
          description: The node's public key, in base32.
        mapping:
          type:
          - string
          - 'null'
          description: The mapping behavior of the node's NAT, as the node has measured it.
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
            description: The last refusal, if the node was refused and is not present.
          - type: 'null'
    PairSide:
      type: object
      description: A side of an introduction, as it was then.
      required:
      - id
      - offered
      properties:
        class:
          type:
          - string
          - 'null'
          description: The node's class.
        filtering:
          type:
          - string
          - 'null'
          description: The filtering behavior of the node's NAT, as the node has measured it.
        id:
          type: string
          description: The node's id.
        mapping:
          type:
          - string
          - 'null'
          description: The mapping behavior of the node's NAT, as the node has measured it.
        offered:
          type: array
          items:
            type: string
          description: 'The types of the node''s candidates: `host`, `srflx`, `mapped`, `relay`.'
        said:
          type:
          - string
          - 'null'
          description: 'The result that the node reported: `direct`, `relayed` or `failed`.'
    PairView:
      type: object
      description: An explanation of the path between two nodes.
      required:
      - text
      - nodes
      - introductions
      properties:
        introductions:
          type: array
          items:
            $ref: '#/components/schemas/PairIntroduction'
          description: The pair's introductions in the last hour, newest first, at most four.
        nodes:
          type: array
          items:
            $ref: '#/components/schemas/PairNode'
          description: The two nodes, in the order of the request's path.
        text:
          type: string
          description: The explanation in a sentence.
          example: 'alice: a port-restricted NAT; bob: a full-cone NAT; they met directly 90 s ago, after 84 ms'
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
          description: Ordered by both ids.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    PathView:
      type: object
      description: The path between two connected nodes, as they last reported it.
      required:
      - a
      - b
      - path
      - said_unix_ms
      properties:
        a:
          type: string
          description: The lower of the two ids.
        b:
          type: string
          description: The other id.
        elapsed_ms:
          type:
          - integer
          - 'null'
          format: int32
          description: The time from the introduction to the first verified packet, if a direct path was found.
          minimum: 0
        path:
          type: string
          description: '`direct`, `relay`, or `none` if their last introduction led to no path.'
          example: direct
        rtt_ms:
          type:
          - number
          - 'null'
          format: double
          description: The path's round trip when it was reported.
        said_unix_ms:
          type: integer
          format: int64
          description: When the path was reported.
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
          description: Ordered by id.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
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
          description: The addresses that the node announces, as `host:port`.
        blocks:
          type: integer
          format: int64
          description: The number of the node's blocks in the directory.
          minimum: 0
        capabilities:
          type: array
          items:
            type: string
          description: The capabilities that the node announces.
        connected:
          type: boolean
          description: Whether the node has a control connection, so that nodes with the SDK can connect to it.
        lastSeen:
          type: integer
          format: int64
          description: When the node was last heard from, in milliseconds since 1970.
        metrics:
          oneOf:
          - $ref: '#/components/schemas/MetricsView'
            description: The counters that the node reports.
          - type: 'null'
        name:
          type: string
          description: The node's name.
          example: alice
        nodeId:
          type: string
          description: The node's id.
        region:
          type:
          - string
          - 'null'
          description: The region that the node announces.
          example: eu-west
        status:
          type: string
          description: '`present` or `absent`.'
          example: present
        version:
          type: string
          description: The node's software version.
    PendingPage:
      type: object
      description: A page of machines that wait for approval.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/PendingView'
          description: Ordered by id.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    PendingView:
      type: object
      description: A machine that waits for approval.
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
          description: A public key that the machine has proven, in base32. The machine prints the first eight characters.
        join_token:
          type: string
          description: The id of the join token that the machine has shown.
        last_unix_ms:
          type: integer
          format: int64
          description: When the machine last asked, to the minute. It leaves the list five minutes later.
        login:
          type: boolean
          description: Whether `meetpoint login` waits, which gets a join token of its own for any number of nodes. Otherwise one node waits.
        name:
          type: string
          description: The name that the machine gives itself.
          example: laptop
        since_unix_ms:
          type: integer
          format: int64
          description: Since when the machine waits.
        source:
          type: string
          description: The machine's source address.
          example: 20.0.0.7
        token_label:
          type: string
          description: That token's label.
    Ports:
      type: object
      description: The ports of a server.
      required:
      - http
      - stun
      properties:
        http:
          type: integer
          format: int32
          description: The port of this interface, with and without TLS.
          example: 8080
          minimum: 0
        stun:
          $ref: '#/components/schemas/StunPorts'
          description: The ports of STUN, and of TURN if the server relays.
    Presence:
      type: object
      description: A node's stay at this server, from its welcome to its disconnect.
      required:
      - session
      - source
      - observed
      - udp_blocked
      - long_polling
      - offers
      - since_unix_ms
      properties:
        double_nat:
          type:
          - boolean
          - 'null'
          description: Whether there is another NAT behind the node's router, as the node has measured it.
        filtering:
          type:
          - string
          - 'null'
          description: The filtering behavior (RFC 4787) of the node's NAT, as the node has measured it.
        long_polling:
          type: boolean
          description: Whether the control channel uses HTTP long polling, because no WebSocket passes.
        mapping:
          type:
          - string
          - 'null'
          description: The mapping behavior (RFC 4787) of the node's NAT, as the node has measured it.
        nat_depth:
          oneOf:
          - $ref: '#/components/schemas/Depth'
            description: The number of NATs between the node and the internet, as the node has measured it.
          - type: 'null'
        nat_lifetime_s:
          type:
          - integer
          - 'null'
          format: int32
          description: The longest silence, in seconds, after which the node's NAT still had the mapping.
          minimum: 0
        observed:
          type: array
          items:
            type: string
          description: The node's observed addresses, newest first.
        offers:
          type: array
          items:
            $ref: '#/components/schemas/OfferView'
          description: 'The offers that the node declares, for example by `meetpoint up --offer`: at most 64.'
        rtt_ms:
          type:
          - number
          - 'null'
          format: double
          description: The control channel's smoothed round trip.
        session:
          type: string
          description: The presence's id.
        since_unix_ms:
          type: integer
          format: int64
          description: Since when the node is present.
        source:
          type: string
          description: The source address of the control connection.
          example: 20.0.0.7:51234
        udp_blocked:
          type: boolean
          description: Whether the node reports that its UDP does not reach this server.
    Problem:
      type: object
      description: Problem details (RFC 9457).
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
          description: The checks of `/readyz`.
        code:
          type: string
          description: The stable code, for programs.
          example: unknown_cluster
        detail:
          type: string
          description: Details of this case.
        hint:
          type: string
          description: Advice on what to do.
        status:
          type: integer
          format: int32
          description: The HTTP status.
          example: 404
          minimum: 0
        title:
          type: string
          description: The status in words.
          example: Not Found
        type:
          type: string
          format: uri-reference
          description: The page that explains the code, on this server.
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
          description: The server's --public-domain.
        https:
          type: boolean
          description: Whether the server takes visitors by HTTPS.
        items:
          type: array
          items:
            $ref: '#/components/schemas/PublicationView'
          description: By address.
        ports:
          type:
          - string
          - 'null'
          description: The server's --public-ports, as `MIN-MAX`.
    PublicationView:
      type: object
      description: A published offer.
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
          description: A host name, or a port of the server.
        away_since_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: Since when the machine has none.
        certificate_error:
          type:
          - string
          - 'null'
          description: Why the last order of a certificate has failed.
        certificate_expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the certificate that the server has ordered expires.
          minimum: 0
        connections:
          type: integer
          format: int32
          description: The requests and connections of visitors that are open.
          minimum: 0
        links:
          type: boolean
          description: Whether the server admits visitors by links.
        mode:
          type: string
          description: 'Where TLS ends: `https` (at the server), `sealed` (at the machine), `passthrough` (at the service), or `tcp` for a port.'
        name:
          type: string
          description: The machine's name.
        node:
          type: string
          description: The machine's id.
        offer:
          type: string
          description: The offer's name.
        online:
          type: boolean
          description: Whether the machine has a tunnel.
        password:
          type: boolean
          description: Whether the server asks visitors for a password. It does not know that of a sealed offer, or while the machine is away.
        url:
          type:
          - string
          - 'null'
          description: The URL for visitors; null for a port.
    PublisherList:
      type: object
      description: All who may publish.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/PublisherView'
          description: By name.
    PublisherView:
      type: object
      description: A machine that may publish, or a join token whose machines may.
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
          description: The allowed addresses; empty for any free label below the public domain, and any free public port.
        max_addresses:
          type: integer
          format: int32
          description: The addresses that each machine may have.
          minimum: 0
        max_connections:
          type: integer
          format: int32
          description: The requests and connections that the visitors of each machine may have open at a time.
          minimum: 0
        name:
          type:
          - string
          - 'null'
          description: The machine's name, or the token's label.
        publisher:
          type: string
          description: The machine's id, or `token:` and the token's id.
    PutUser:
      type: object
      description: A user's new password.
      properties:
        password:
          type:
          - string
          - 'null'
          description: 8 to 128 printable ASCII characters. If absent, the server makes one.
          maxLength: 128
          minLength: 8
          pattern: ^[ -~]*$
      additionalProperties: false
    PutUserView:
      type: object
      description: A static user whose password was set.
      required:
      - user
      properties:
        password:
          type:
          - string
          - 'null'
          description: The password, if the server made it. Shown here only; it is not stored.
        user:
          $ref: '#/components/schemas/UserView'
          description: The user.
    RangeView:
      type: object
      description: The digest of a program's copy in a range of hashes.
      required:
      - range
      - digest
      properties:
        digest:
          type: string
          description: The first 16 hexadecimal digits of the SHA-256 of the concatenated versions of the range's blocks, in the order of their hashes.
        range:
          type: string
          description: The common prefix of the hashes. The empty prefix matches all.
          pattern: ^[0-9a-f]{0,16}$
      additionalProperties: false
    RareBlockPage:
      type: object
      description: The distribution of a cluster's blocks, and a page of the rare ones, which have too few present holders.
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
          description: Nodes that are present, with blocks or without.
          minimum: 0
        averageRedundancy:
          type: number
          format: double
          description: The average number of present holders per block.
        items:
          type: array
          items:
            $ref: '#/components/schemas/RareBlockView'
          description: The rare blocks, in the server's own order.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
        nodes:
          type: array
          items:
            $ref: '#/components/schemas/HoldingView'
          description: The present nodes that have reported blocks, those with the most blocks first. At most 500; empty if the caller is a node.
        regionDistribution:
          type: object
          description: Present nodes per announced region, or else per data center. Limited to the 100 regions with the most nodes.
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
          description: Blocks that at least one node has, present or not.
          minimum: 0
    RareBlockView:
      type: object
      description: A block with too few present holders.
      required:
      - blockId
      - activeHolders
      - redundancy
      properties:
        activeHolders:
          type: integer
          description: The number of present holders.
          minimum: 0
        blockId:
          type: string
          description: The block's id.
          example: films/1
        redundancy:
          type: integer
          format: int32
          description: 'The required number of holders: `redundancy` of the block''s metadata, else 3.'
          minimum: 0
    Ready:
      type: object
      description: The answer of the readiness probe.
      required:
      - status
      - checks
      properties:
        checks:
          type: array
          items:
            $ref: '#/components/schemas/Check'
          description: The checks.
        status:
          type: string
          description: Always `ok`.
          example: ok
    Refusal:
      type: object
      description: Why a node was refused.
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
          description: The reason code.
          example: bad_token
        last_unix_ms:
          type: integer
          format: int64
          description: When the node was last refused.
        reason:
          type: string
          description: The reason, for people.
          example: the join token has expired
        remedy:
          type: string
          description: Advice on what to do, for people.
          example: ask the operator for another one (`meetpoint tokens create`)
        since_unix_ms:
          type: integer
          format: int64
          description: When the node was first refused for this reason.
        source:
          type: string
          description: The node's source address.
          example: 20.0.0.7
    RefusedNode:
      type: object
      description: A node that was refused and has not joined since, registered or not.
      required:
      - id
      - name
      - refused
      properties:
        id:
          type: string
          description: The node's public key, in base32. The node may not have proven it.
        name:
          type: string
          description: The name that the node wants to have.
          example: alice
        refused:
          $ref: '#/components/schemas/Refusal'
          description: The last refusal.
    RefusedPage:
      type: object
      description: A page of refused nodes.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RefusedNode'
          description: Ordered by id.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    RegistrationBody:
      type: object
      description: A server's registration as a seed, signed with its seed key and with a join token.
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
          description: An IP address, or a DNS name of up to 253 characters.
          example: rendezvous2.example.org
        issued_unix_ms:
          type: integer
          format: int64
          description: |-
            When the registration was signed, by the clock that this server's `/v1/status` shows. Must be later than in the previous
            registration.
          minimum: 0
        name:
          type: string
          description: The name that the server wants as a seed.
          example: seed2
        network_type:
          type:
          - string
          - 'null'
          description: '`PUBLIC` or `PRIVATE`; refused if its address says otherwise.'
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
          description: The server's seed key.
        signature:
          type: string
          description: The signature by the seed key.
        token:
          type: string
          description: The id of the join token.
        token_signature:
          type: string
          description: The signature by the join token's key.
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
          description: The update's index in the batch, from 0.
          minimum: 0
        reason:
          type: string
          description: The reason for the rejection.
    RelayQuotaPage:
      type: object
      description: A page of daily quotas.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RelayQuotaView'
          description: Ordered by user.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    RelayQuotaView:
      type: object
      description: A daily quota.
      required:
      - user
      - bytes_per_day
      properties:
        bytes_per_day:
          type: integer
          format: int64
          description: Payload bytes of both directions, for each day in UTC.
        user:
          type: string
          description: The user, or `*` for the default.
    RelayUsagePage:
      type: object
      description: A page of relayed bytes.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RelayUsageView'
          description: Ordered by day and user.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    RelayUsageView:
      type: object
      description: The payload bytes that all servers have relayed for one user on one day.
      required:
      - day
      - user
      - bytes_to_peer
      - bytes_to_client
      properties:
        bytes_to_client:
          type: integer
          format: int64
          description: From peers to the user's clients.
        bytes_to_peer:
          type: integer
          format: int64
          description: From the user's clients to peers.
        day:
          type: string
          description: The day, in UTC.
        user:
          type: string
          description: The user.
    Reloaded:
      type: object
      description: The result of a reload.
      required:
      - certificate
      - tokens
      - changed
      - needs_restart
      properties:
        certificate:
          type: string
          description: |-
            The change of the certificate: `same`, `renewed`, or `rekeyed`. After `rekeyed`, clients that pinned the old key refuse this
            server.
          example: same
        changed:
          type: array
          items:
            type: string
          description: Changed settings that are in use now.
          example:
          - relay-rate
        needs_restart:
          type: array
          items:
            type: string
          description: Changed settings that need a restart.
        tokens:
          type: array
          items:
            type: string
          description: 'The tokens that were replaced from their files: `admin`, `viewer`.'
    RemovedNodes:
      type: object
      description: The result of a removal.
      required:
      - removed
      properties:
        removed:
          type: integer
          format: int64
          description: How many nodes were removed.
          example: 2
          minimum: 0
    RevocationPage:
      type: object
      description: A page of removed nodes.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/RevocationView'
          description: Ordered by id.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    RevocationView:
      type: object
      description: A node that was removed and may not come back.
      required:
      - id
      - name
      - revoked_unix_ms
      - told_until_unix_s
      properties:
        id:
          type: string
          description: The node's public key, in base32.
        name:
          type: string
          description: The node's name when it was removed.
          example: alice
        revoked_unix_ms:
          type: integer
          format: int64
          description: When the node was removed.
        told_until_unix_s:
          type: integer
          format: int64
          description: |-
            When the node's last membership certificate expires, in seconds since 1970. Until then, members and other servers are notified
            of the removal.
    ScopedTokenList:
      type: object
      description: The scoped tokens.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ScopedTokenView'
          description: Ordered by name. An expired token is listed until it is revoked.
    ScopedTokenView:
      type: object
      description: A scoped token, without its value.
      required:
      - name
      - scopes
      - created_unix_ms
      properties:
        cluster:
          type:
          - string
          - 'null'
          description: The cluster to which the token is bound, if any.
        created_unix_ms:
          type: integer
          format: int64
          description: When the token was created.
        expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the token expires, if it does.
        last_used_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When a request last had the token, to within a minute.
        name:
          type: string
          description: The token's name.
        scopes:
          type: array
          items:
            $ref: '#/components/schemas/ApiScope'
          description: What the token may do.
    SecretList:
      type: object
      description: The accepted secrets.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/SecretView'
          description: The current one first. There are at most four.
    SecretView:
      type: object
      description: A secret, without its value.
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
          description: When the secret is dropped. Absent for the current one.
        created_unix_ms:
          type: integer
          format: int64
          description: When the secret was added.
        id:
          type: string
          description: The secret's id, which is never used again.
          example: '1'
        state:
          type: string
          description: '`current` (new credentials are made with it) or `accepted`.'
          example: current
    SeedBody:
      type: object
      description: A seed as the operator wants it.
      required:
      - host
      - port
      properties:
        approved:
          type:
          - boolean
          - 'null'
          description: Whether the operator approves the seed; true if absent.
        capacity:
          type:
          - integer
          - 'null'
          format: int32
          description: The number of allocations at which the seed is full. If absent it stays as it is; 0 removes it.
          example: 5000
          minimum: 0
        host:
          type: string
          description: An IP address, or a DNS name of up to 253 characters.
          example: rendezvous.example.org
        network_type:
          type:
          - string
          - 'null'
          description: '`PUBLIC` or `PRIVATE`; refused if its address says otherwise.'
          example: PUBLIC
        port:
          type: integer
          format: int32
          description: The seed's control port.
          example: 8080
          maximum: 65535
          minimum: 1
        public_key:
          type:
          - string
          - 'null'
          description: The seed's `seed_key`, as its `/v1/status` shows it. If absent, the first key that the seed proves is pinned.
        region:
          type:
          - string
          - 'null'
          description: The region of the seed's relay. If absent it stays as it is; an empty text removes it.
          example: eu
          pattern: ^([A-Za-z0-9][A-Za-z0-9._-]{0,62})?$
      additionalProperties: false
    SeedChange:
      type: object
      description: Changes to a seed.
      required:
      - approved
      properties:
        approved:
          type: boolean
          description: Whether the operator approves the seed.
      additionalProperties: false
    SeedChanged:
      type: object
      description: A seed that was changed.
      required:
      - seed
      - dry_run
      - effect
      properties:
        dry_run:
          type: boolean
          description: Whether this was a dry run, which has changed nothing.
        effect:
          $ref: '#/components/schemas/SeedEffect'
          description: What the change does to the cluster and its connected nodes.
        seed:
          $ref: '#/components/schemas/SeedView'
          description: The seed after the change, or before it if it was deleted.
        warning:
          type:
          - string
          - 'null'
          description: A warning about this change.
    SeedEffect:
      type: object
      description: What a change of a seed does to the cluster and its connected nodes.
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
          description: The cluster's effective network after the change.
        effective_before:
          type: string
          description: 'The cluster''s effective network before the change: `PRIVATE` or `PUBLIC`.'
        rejected:
          type: array
          items:
            $ref: '#/components/schemas/SeedRejection'
          description: The nodes that no longer meet the admission rules, by reason. They are rejected after a minute.
        relay:
          type: boolean
          description: Whether this server has a relay.
        summary:
          type: array
          items:
            type: string
          description: The same in sentences, for people.
        upgraded:
          type: integer
          description: How many nodes begin to look for their public addresses. The `reachability` of each node shows the result.
          minimum: 0
    SeedList:
      type: object
      description: All seeds of a cluster.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/SeedView'
          description: Ordered by name.
    SeedProof:
      type: object
      description: A proof that the server with this seed key answers at the given address.
      required:
      - public_key
      - signature
      - cluster_keys
      properties:
        cluster_keys:
          type: array
          items:
            type: string
          description: The keys of the clusters that this server serves, as their home or as a foreign server.
        public_key:
          type: string
          description: This server's seed key.
        signature:
          type: string
          description: The signature over nonce, key and address.
    SeedRejection:
      type: object
      description: The nodes that will be rejected for one reason.
      required:
      - code
      - hint
      - count
      - nodes
      properties:
        code:
          type: string
          description: 'The reason: a stable code.'
        count:
          type: integer
          description: How many nodes will be rejected.
          minimum: 0
        hint:
          type: string
          description: Advice on what to do.
        nodes:
          type: array
          items:
            type: string
          description: Their names in order, at most 1,000.
    SeedView:
      type: object
      description: A rendezvous server as an entry of a cluster.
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
      properties:
        allocations:
          type:
          - integer
          - 'null'
          format: int64
          description: The allocations at the seed's relay; `null` if it does not report them.
          minimum: 0
        approved:
          type: boolean
          description: Whether the operator has approved the seed. Only approved seeds count for the cluster's effective network type.
        capacity:
          type:
          - integer
          - 'null'
          format: int32
          description: The number of allocations at which the seed is full, if the operator has set one.
          minimum: 0
        created_unix_ms:
          type: integer
          format: int64
          description: When the seed was registered.
        draining:
          type: boolean
          description: Whether the operator has the seed drained.
        hint:
          type:
          - string
          - 'null'
          description: Advice on what to do.
        host:
          type: string
          description: An IP address or a DNS name.
          example: rendezvous.example.org
        link_error:
          type:
          - string
          - 'null'
          description: Why the server's latest attempt to link to the seed failed; `null` if the seed has a link or is not dialled.
        name:
          type: string
          description: The name, which is unique in the cluster.
          example: seed1
        network_type:
          type:
          - string
          - 'null'
          description: 'The seed''s declared network type: `PUBLIC`, `PRIVATE`, or none.'
          example: PUBLIC
        origin:
          type: string
          description: 'How the seed was registered: `flag`, `operator` or `self`.'
          example: operator
        port:
          type: integer
          format: int32
          description: The seed's control port.
          example: 8080
          minimum: 0
        public:
          type: boolean
          description: Whether the seed counts as public and reachable.
        public_key:
          type:
          - string
          - 'null'
          description: The seed key that the server at this address has to prove.
        reason:
          type:
          - string
          - 'null'
          description: 'Why the seed is not up: a stable code.'
          example: seed_unreachable
        region:
          type:
          - string
          - 'null'
          description: The region of the seed's relay.
        state:
          type:
          - string
          - 'null'
          description: |-
            The state of the seed's relay: `open`, `full`, `draining`, `failing` or `down`. `null` if the seed is private, is not approved,
            or is a server of this service.
          example: open
        status:
          type: string
          description: '`unverified`, `up`, `down` or `refused`.'
          example: up
        verified_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the seed was last verified.
    ServerList:
      type: object
      description: The servers.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ServerView'
          description: Empty if this server is the only one.
    ServerMessages:
      type: object
      description: Messages of the server.
      required:
      - first
      - messages
      - closed
      properties:
        closed:
          type: boolean
          description: The server has closed the channel, and these are its last messages.
        first:
          type: integer
          format: int64
          description: The number of the first message. A server's messages count from 0.
          minimum: 0
        messages:
          type: array
          items:
            type: string
          description: The text of each message.
    ServerView:
      type: object
      description: One of several servers.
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
            The number of changes to the registry, the logs and the block directory that the server lacks.
            `null` if it does not respond.
          minimum: 0
        caught_up:
          type: boolean
          description: |-
            Whether the server has all data except the changes of the last five seconds. It is not ready
            until then.
        name:
          type: string
          description: 'The server''s name: that of its first seed, or its address.'
          example: a
        raft_addr:
          type: string
          description: The address at which the other servers reach this one.
          example: 10.0.1.1:8081
        role:
          type: string
          description: '`leader`, `follower`, `edge` if it does not vote, or `learner` until it votes in all Raft groups.'
          example: follower
        started_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the server's process was started, in milliseconds since 1970. `null` if not known yet.
        warnings:
          type: array
          items:
            $ref: '#/components/schemas/StatusWarning'
          description: 'The server''s troubles: `disk_hung`, `diverged`, `server_behind` or `server_down`.'
    ServiceView:
      type: object
      description: The calls of a service at one member.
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
          description: Calls that the member is working on.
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
          description: Calls answered per second, recently.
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
          description: Ordered by id.
        missing:
          type: array
          items:
            $ref: '#/components/schemas/MissingRelayView'
          description: The relays whose allocations this page lacks.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    SessionView:
      type: object
      description: An allocation on the relay.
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
        client:
          type: string
          description: The client's address.
          example: 20.0.0.7:40001
        cluster:
          type:
          - string
          - 'null'
          description: The seed's cluster; null for a server.
        id:
          type: string
          description: The allocation's id.
        lifetime_left_s:
          type: integer
          format: int64
          description: Seconds until the allocation expires unless its client refreshes it.
          minimum: 0
        relay:
          type: string
          description: The server or seed that has the allocation, by its id in `GET /v1/sites`.
          example: seed:paris
        relayed:
          type: array
          items:
            type: string
          description: The allocation's relayed addresses.
        to_client:
          $ref: '#/components/schemas/TrafficView'
          description: From peers to the client.
        to_peer:
          $ref: '#/components/schemas/TrafficView'
          description: From the client to peers.
        transport:
          type: string
          description: 'The client''s transport: `udp`, `tcp` or `tls`.'
          example: udp
        user:
          type: string
          description: The allocation's user.
    SignedBody:
      type: object
      description: A text that a node has signed.
      required:
      - payload
      - timestamp
      - nodeId
      - signature
      properties:
        nodeId:
          type: string
          description: The id of the signing node.
        payload:
          type: string
          description: JSON, as text. The description of the body says which.
        signature:
          type: string
          description: Ed25519, in base64url without padding, over `meetpoint/v1/signed`, `timestamp`, `nodeId` and `payload`, with a line feed between each two.
        timestamp:
          type: integer
          format: int64
          description: When the payload was signed, in milliseconds since 1970; at most five minutes from this server's time.
          minimum: 0
      additionalProperties: false
    SignedRevocation:
      type: object
      description: A revocation of one node, signed with the cluster's key.
      required:
      - id
      - until_unix_s
      - signature
      properties:
        id:
          type: string
          description: The node's public key, in base32.
          pattern: ^[a-z2-7]{51}[aq]$
        signature:
          type: string
          description: The signature by the cluster's key.
        until_unix_s:
          type: integer
          format: int64
          description: Membership certificates that end by then are revoked. Seconds since 1970.
          minimum: 0
      additionalProperties: false
    SiteList:
      type: object
      description: The servers and seeds.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/SiteView'
          description: The servers, and then the seeds by cluster and name.
    SiteView:
      type: object
      description: A server, or a seed on another machine. Values that are not known are `null`.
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
          description: The allocations at its relay.
          minimum: 0
        capacity:
          type:
          - integer
          - 'null'
          format: int64
          description: The number of allocations at which it is full. Idle ones of nodes do not count.
          minimum: 0
        cluster:
          type:
          - string
          - 'null'
          description: The cluster of a seed.
        disk_free_bytes:
          type:
          - integer
          - 'null'
          format: int64
          description: The free space for its data directory.
          minimum: 0
        id:
          type: string
          description: 'The relay''s id: `server:ID`, or `seed:NAME`, which is unique in its cluster.'
        lag:
          type:
          - integer
          - 'null'
          format: int64
          description: The number of changes that one of several servers does not have yet.
          minimum: 0
        link_rtt_ms:
          type:
          - number
          - 'null'
          format: double
          description: The round trip from the leading server.
        name:
          type: string
          description: The name of the server or seed.
        node_rtt_ms:
          type:
          - number
          - 'null'
          format: double
          description: The typical round trip that nodes have measured.
        nodes:
          type:
          - integer
          - 'null'
          description: The nodes that are connected to a server.
          minimum: 0
        region:
          type:
          - string
          - 'null'
          description: The region that the operator has given it.
        relayed_bytes:
          type:
          - integer
          - 'null'
          format: int64
          description: The bytes that it has relayed since its start.
          minimum: 0
        role:
          type: string
          description: '`single`, `leader`, `follower`, `edge` or `seed`.'
        state:
          type: string
          description: '`open`, `full`, `draining`, `failing` or `down`.'
        version:
          type:
          - string
          - 'null'
          description: The version of its program.
    Status:
      type: object
      description: The server's state.
      required:
      - version
      - effective
      - warnings
      - seed_key
      - stun
      - uptime_ms
      - now_unix_ms
      - clusters
      properties:
        clusters:
          type: array
          items:
            $ref: '#/components/schemas/ClusterStatus'
          description: The clusters the server serves.
        effective:
          type: string
          description: 'The effective network type of the cluster `default`: `PUBLIC` or `PRIVATE`.'
          example: PUBLIC
        now_unix_ms:
          type: integer
          format: int64
          description: The server's clock.
        seed_key:
          type: string
          description: The key with which this server proves that it is a seed (`/v1/seed-proof`).
        stun:
          $ref: '#/components/schemas/StunPorts'
          description: The ports on which the server answers STUN.
        uptime_ms:
          type: integer
          format: int64
          description: The time since the server's start.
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
          description: The stable code, for programs.
          example: open_join
        message:
          type: string
          description: The explanation, for people.
    StunPorts:
      type: object
      description: The ports on which a server answers STUN.
      required:
      - udp
      properties:
        tcp:
          type:
          - integer
          - 'null'
          format: int32
          description: The TCP port, if there is one.
          minimum: 0
        tls:
          type:
          - integer
          - 'null'
          format: int32
          description: The TLS port, if there is one.
          minimum: 0
        udp:
          type: integer
          format: int32
          description: The UDP port.
          example: 3478
          minimum: 0
    SyncView:
      type: object
      description: The differences between a node's blocks and the directory's record of them, in a range of hashes.
      required:
      - known
      - announce
      - withdraw
      properties:
        announce:
          type: array
          items:
            type: string
          description: The hashes of the node's blocks that the directory lacks.
        known:
          type: integer
          description: The number of the node's blocks that the directory has in the range. If it is 0, the node has to report all.
          minimum: 0
        tooMany:
          type:
          - integer
          - 'null'
          description: The estimated number of differences, if they exceed the sketch's capacity. Both lists are empty then.
          minimum: 0
        withdraw:
          type: array
          items:
            type: string
          description: The ids of blocks that the node no longer has.
    Tag:
      type: string
      description: A tag, by which access rules select nodes.
      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$
    TemperatureSyncBody:
      type: object
      description: The state of a program's copy of the temperatures.
      properties:
        after:
          type:
          - string
          - 'null'
          description: '`next` of the last answer.'
          pattern: ^[0-9a-f]{40}$
        since:
          type:
          - integer
          - 'null'
          format: int64
          description: 'Without `after`: only blocks that were used since then, in milliseconds since 1970.'
          minimum: 0
      additionalProperties: false
    TemperatureSyncView:
      type: object
      description: The blocks that were used. All other blocks have only cooled down.
      required:
      - items
      - next
      - more
      - halfLifeMs
      properties:
        halfLifeMs:
          type: integer
          format: int64
          description: The time in which an unused block's temperature halves, in milliseconds.
          minimum: 0
        items:
          type: array
          items:
            $ref: '#/components/schemas/BlockHeatView'
          description: The blocks that were used.
        more:
          type: boolean
          description: Whether more blocks are available now.
        next:
          type: string
          description: Give it as `after` the next time.
    Ticket:
      type: object
      description: A ticket that opens one WebSocket.
      required:
      - ticket
      - expires_unix_ms
      properties:
        expires_unix_ms:
          type: integer
          format: int64
          description: When the ticket expires, half a minute after its creation.
        ticket:
          type: string
          description: Give it as `ticket` in the query. It can be used once.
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
          description: Ordered by id.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    TokenReplacement:
      type: object
      description: A request to replace a token.
      properties:
        overlap_s:
          type:
          - integer
          - 'null'
          format: int64
          description: Seconds for which the present token stays valid. Ten minutes if absent; 0 revokes it at once.
          example: 600
          maximum: 604800
          minimum: 0
      additionalProperties: false
    TokenView:
      type: object
      description: A join token, without its secret.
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
          description: When the token was made.
        expires_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the token expires.
        id:
          type: string
          description: Names the token without revealing it.
        kind:
          type: string
          description: '`plain`; `approval` if new machines wait for the operator''s approval; or `invitation`.'
          example: plain
        label:
          type: string
          description: A label for people.
        machine:
          type: boolean
          description: Whether this is the own token of an invited or approved machine, which `label` names.
        max_uses:
          type:
          - integer
          - 'null'
          format: int64
          description: How many nodes can join with the token; any number if absent.
        name_pattern:
          type:
          - string
          - 'null'
          description: The names that the token allows; all if absent.
          example: web-*
        owner:
          type:
          - string
          - 'null'
          description: The owner of new nodes.
        revoked_unix_ms:
          type:
          - integer
          - 'null'
          format: int64
          description: When the token was revoked.
        scope:
          type: string
          description: 'The kind of client that can join with the token: `node` or `seed`.'
          example: node
        state:
          type: string
          description: '`active`, `revoked`, `expired` or `used_up`.'
          example: active
        tags:
          type: array
          items:
            type: string
          description: The tags of new nodes.
        uses:
          type: integer
          format: int64
          description: Nodes that have joined with the token.
    ToldRevocations:
      type: object
      description: Revocations, signed by the home of a foreign cluster.
      required:
      - revocations
      properties:
        revocations:
          type: array
          items:
            $ref: '#/components/schemas/SignedRevocation'
          description: The revocations, at most sixteen.
          maxItems: 16
      additionalProperties: false
    TrafficView:
      type: object
      description: The relayed traffic in one direction.
      required:
      - packets
      - bytes
      properties:
        bytes:
          type: integer
          format: int64
          description: Payload bytes.
          minimum: 0
        packets:
          type: integer
          format: int64
          description: Datagrams.
          minimum: 0
    UserPage:
      type: object
      description: A page of static users.
      required:
      - items
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/UserView'
          description: Ordered by name.
        next:
          type:
          - string
          - 'null'
          description: Give it as `after` for the next page. Absent on the last one.
    UserView:
      type: object
      description: A static user.
      required:
      - name
      - created_unix_ms
      - changed_unix_ms
      properties:
        changed_unix_ms:
          type: integer
          format: int64
          description: When the password was last set.
        created_unix_ms:
          type: integer
          format: int64
          description: When the user was created.
        name:
          type: string
          description: The username of the TURN client.
          example: alice
    VersionedMetadataView:
      type: object
      description: The metadata of a block.
      required:
      - hash
      - version
      properties:
        blockId:
          type:
          - string
          - 'null'
          description: The block's id; `null` if it is forgotten.
          example: films/1
        hash:
          type: string
          description: The hash of the block, by which ranges are compared.
        metadata:
          oneOf:
          - $ref: '#/components/schemas/MetadataView'
            description: The block's metadata; `null` if the block is forgotten.
          - type: 'null'
        version:
          type: string
          description: A version that changes whenever the metadata does.
  responses:
    access_denied-or-bad_signature-or-bad_token-or-forbidden-or-locked_out-or-node_removed:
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
            bad_token:
              $ref: '#/components/examples/bad_token'
            forbidden:
              $ref: '#/components/examples/forbidden'
            locked_out:
              $ref: '#/components/examples/locked_out'
            node_removed:
              $ref: '#/components/examples/node_removed'
    access_denied-or-bad_signature-or-forbidden-or-locked_out:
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
    access_denied-or-forbidden-or-locked_out:
      description: Forbidden
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            access_denied:
              $ref: '#/components/examples/access_denied'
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
    forbidden:
      description: Forbidden
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            forbidden:
              $ref: '#/components/examples/forbidden'
    forbidden-or-locked_out:
      description: Forbidden
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
          examples:
            forbidden:
              $ref: '#/components/examples/forbidden'
            locked_out:
              $ref: '#/components/examples/locked_out'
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
    older_servers-or-relay_full-or-relay_off:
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
            relay_off:
              $ref: '#/components/examples/relay_off'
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
      description: Refused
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
      summary: ask the operator for a rule that allows it; `meetpoint rules show` prints the rules
      value:
        code: access_denied
        detail: the particulars of the case
        hint: ask the operator for a rule that allows it; `meetpoint rules show` prints the rules
        status: 403
        title: Forbidden
        type: /problems/access_denied
    approval_pending:
      summary: repeat the request every few seconds, until the operator has approved the node
      value:
        code: approval_pending
        detail: the particulars of the case
        hint: repeat the request every few seconds, until the operator has approved the node
        status: 403
        title: Forbidden
        type: /problems/approval_pending
    backup_runs:
      summary: wait until the present backup has been downloaded or its client has disconnected
      value:
        code: backup_runs
        detail: the particulars of the case
        hint: wait until the present backup has been downloaded or its client has disconnected
        status: 409
        title: Conflict
        type: /problems/backup_runs
    bad_cursor:
      summary: give `after` exactly as `next` of the page before, or leave it out
      value:
        code: bad_cursor
        detail: the particulars of the case
        hint: give `after` exactly as `next` of the page before, or leave it out
        status: 400
        title: Bad Request
        type: /problems/bad_cursor
    bad_event_id:
      summary: give `after` or Last-Event-ID as the `id` or the `seq` of an event, or leave it out
      value:
        code: bad_event_id
        detail: the particulars of the case
        hint: give `after` or Last-Event-ID as the `id` or the `seq` of an event, or leave it out
        status: 400
        title: Bad Request
        type: /problems/bad_event_id
    bad_forwarded:
      summary: have the trusted proxy set one of X-Forwarded-For and Forwarded, and remove the other
      value:
        code: bad_forwarded
        detail: the particulars of the case
        hint: have the trusted proxy set one of X-Forwarded-For and Forwarded, and remove the other
        status: 400
        title: Bad Request
        type: /problems/bad_forwarded
    bad_json:
      summary: send one JSON object, nested no deeper than 127 levels
      value:
        code: bad_json
        detail: the particulars of the case
        hint: send one JSON object, nested no deeper than 127 levels
        status: 400
        title: Bad Request
        type: /problems/bad_json
    bad_limit:
      summary: give a limit from 1 to 500
      value:
        code: bad_limit
        detail: the particulars of the case
        hint: give a limit from 1 to 500
        status: 400
        title: Bad Request
        type: /problems/bad_limit
    bad_node_id:
      summary: a node id has 52 characters of lower-case base32
      value:
        code: bad_node_id
        detail: the particulars of the case
        hint: a node id has 52 characters of lower-case base32
        status: 400
        title: Bad Request
        type: /problems/bad_node_id
    bad_pass:
      summary: get a new pass from the application's backend; the detail names what is wrong
      value:
        code: bad_pass
        detail: the particulars of the case
        hint: get a new pass from the application's backend; the detail names what is wrong
        status: 401
        title: Unauthorized
        type: /problems/bad_pass
    bad_query:
      summary: compare the query parameters with /openapi.yaml
      value:
        code: bad_query
        detail: the particulars of the case
        hint: compare the query parameters with /openapi.yaml
        status: 400
        title: Bad Request
        type: /problems/bad_query
    bad_registration:
      summary: sign exactly what is sent, with `seed_key` of this server's /v1/status as the audience
      value:
        code: bad_registration
        detail: the particulars of the case
        hint: sign exactly what is sent, with `seed_key` of this server's /v1/status as the audience
        status: 403
        title: Forbidden
        type: /problems/bad_registration
    bad_request:
      summary: compare the request with /openapi.yaml
      value:
        code: bad_request
        detail: the particulars of the case
        hint: compare the request with /openapi.yaml
        status: 400
        title: Bad Request
        type: /problems/bad_request
    bad_revocation:
      summary: send the revocations exactly as the cluster's home has signed them
      value:
        code: bad_revocation
        detail: the particulars of the case
        hint: send the revocations exactly as the cluster's home has signed them
        status: 403
        title: Forbidden
        type: /problems/bad_revocation
    bad_seed_in_public_cluster:
      summary: every seed of a PUBLIC cluster must be public and reachable
      value:
        code: bad_seed_in_public_cluster
        detail: the particulars of the case
        hint: every seed of a PUBLIC cluster must be public and reachable
        status: 422
        title: Unprocessable Entity
        type: /problems/bad_seed_in_public_cluster
    bad_signature:
      summary: sign exactly what is sent, by the node's key
      value:
        code: bad_signature
        detail: the particulars of the case
        hint: sign exactly what is sent, by the node's key
        status: 403
        title: Forbidden
        type: /problems/bad_signature
    bad_token:
      summary: 'ask the operator for a fresh join token: of the scope `node` for a node, `seed` for a seed'
      value:
        code: bad_token
        detail: the particulars of the case
        hint: 'ask the operator for a fresh join token: of the scope `node` for a node, `seed` for a seed'
        status: 403
        title: Forbidden
        type: /problems/bad_token
    bad_token_id:
      summary: a token id has 16 characters of lower-case base32; it is not the token itself
      value:
        code: bad_token_id
        detail: the particulars of the case
        hint: a token id has 16 characters of lower-case base32; it is not the token itself
        status: 400
        title: Bad Request
        type: /problems/bad_token_id
    body_too_large:
      summary: keep the body under 64 KiB; a sketch of blocks may have 256 KiB, access rules and the payload of a log's entry 1 MiB
      value:
        code: body_too_large
        detail: the particulars of the case
        hint: keep the body under 64 KiB; a sketch of blocks may have 256 KiB, access rules and the payload of a log's entry 1 MiB
        status: 413
        title: Payload Too Large
        type: /problems/body_too_large
    clock_skew:
      summary: sign with the time that /v1/status shows as now_unix_ms
      value:
        code: clock_skew
        detail: the particulars of the case
        hint: sign with the time that /v1/status shows as now_unix_ms
        status: 422
        title: Unprocessable Entity
        type: /problems/clock_skew
    cluster_full:
      summary: the limit for a cluster is reached; remove some
      value:
        code: cluster_full
        detail: the particulars of the case
        hint: the limit for a cluster is reached; remove some
        status: 409
        title: Conflict
        type: /problems/cluster_full
    cluster_in_use:
      summary: DELETE /v1/clusters/{cluster}/nodes/{node} removes a node
      value:
        code: cluster_in_use
        detail: the particulars of the case
        hint: DELETE /v1/clusters/{cluster}/nodes/{node} removes a node
        status: 409
        title: Conflict
        type: /problems/cluster_in_use
    config_refused:
      summary: nothing was changed; correct what the detail names, then reload again
      value:
        code: config_refused
        detail: the particulars of the case
        hint: nothing was changed; correct what the detail names, then reload again
        status: 422
        title: Unprocessable Entity
        type: /problems/config_refused
    current_relay_secret:
      summary: POST /v1/relay/secrets adds another one; then this one can be dropped
      value:
        code: current_relay_secret
        detail: the particulars of the case
        hint: POST /v1/relay/secrets adds another one; then this one can be dropped
        status: 409
        title: Conflict
        type: /problems/current_relay_secret
    declared_private_but_public:
      summary: leave network_type out, or give the seed's private address
      value:
        code: declared_private_but_public
        detail: the particulars of the case
        hint: leave network_type out, or give the seed's private address
        status: 422
        title: Unprocessable Entity
        type: /problems/declared_private_but_public
    declared_public_but_private:
      summary: leave network_type out, or give the seed's public address
      value:
        code: declared_public_but_private
        detail: the particulars of the case
        hint: leave network_type out, or give the seed's public address
        status: 422
        title: Unprocessable Entity
        type: /problems/declared_public_but_private
    disk_full:
      summary: nothing was changed; free space for the server's data directory, then try again
      value:
        code: disk_full
        detail: the particulars of the case
        hint: nothing was changed; free space for the server's data directory, then try again
        status: 507
        title: Insufficient Storage
        type: /problems/disk_full
    forbidden:
      summary: the viewer token allows reading only; send the admin token, or one with the scope and cluster of this request
      value:
        code: forbidden
        detail: the particulars of the case
        hint: the viewer token allows reading only; send the admin token, or one with the scope and cluster of this request
        status: 403
        title: Forbidden
        type: /problems/forbidden
    foreign_cluster:
      summary: send the request to the cluster's home server
      value:
        code: foreign_cluster
        detail: the particulars of the case
        hint: send the request to the cluster's home server
        status: 409
        title: Conflict
        type: /problems/foreign_cluster
    foreign_cluster_known:
      summary: DELETE /v1/clusters/{cluster} first, if its key has changed
      value:
        code: foreign_cluster_known
        detail: the particulars of the case
        hint: DELETE /v1/clusters/{cluster} first, if its key has changed
        status: 409
        title: Conflict
        type: /problems/foreign_cluster_known
    given_token:
      summary: change the file or variable that the server gets the token from; the server replaces only tokens in its data directory
      value:
        code: given_token
        detail: the particulars of the case
        hint: change the file or variable that the server gets the token from; the server replaces only tokens in its data directory
        status: 409
        title: Conflict
        type: /problems/given_token
    headers_too_large:
      summary: keep all headers together under 32 KiB
      value:
        code: headers_too_large
        detail: the particulars of the case
        hint: keep all headers together under 32 KiB
        status: 431
        title: Request Header Fields Too Large
        type: /problems/headers_too_large
    internal:
      summary: try again; the server's log has the details
      value:
        code: internal
        detail: the particulars of the case
        hint: try again; the server's log has the details
        status: 500
        title: Internal Server Error
        type: /problems/internal
    invalid:
      summary: the detail names the field and its valid values
      value:
        code: invalid
        detail: the particulars of the case
        hint: the detail names the field and its valid values
        status: 422
        title: Unprocessable Entity
        type: /problems/invalid
    known_cluster:
      summary: 'a cluster''s type never changes: choose another name, or run `meetpoint backup` and then remove the cluster'
      value:
        code: known_cluster
        detail: the particulars of the case
        hint: 'a cluster''s type never changes: choose another name, or run `meetpoint backup` and then remove the cluster'
        status: 409
        title: Conflict
        type: /problems/known_cluster
    known_issuer:
      summary: give one issuer all keys of a backend, and each cluster its own audience
      value:
        code: known_issuer
        detail: the particulars of the case
        hint: give one issuer all keys of a backend, and each cluster its own audience
        status: 409
        title: Conflict
        type: /problems/known_issuer
    known_relay_secret:
      summary: give another secret, or leave it out to have one made
      value:
        code: known_relay_secret
        detail: the particulars of the case
        hint: give another secret, or leave it out to have one made
        status: 409
        title: Conflict
        type: /problems/known_relay_secret
    known_scoped_token:
      summary: choose another name, or revoke the other token first
      value:
        code: known_scoped_token
        detail: the particulars of the case
        hint: choose another name, or revoke the other token first
        status: 409
        title: Conflict
        type: /problems/known_scoped_token
    known_secret:
      summary: 'nothing to do: it is in use already; GET /v1/clusters/{cluster}/secrets lists all'
      value:
        code: known_secret
        detail: the particulars of the case
        hint: 'nothing to do: it is in use already; GET /v1/clusters/{cluster}/secrets lists all'
        status: 409
        title: Conflict
        type: /problems/known_secret
    locked_out:
      summary: the operator can lift that by `meetpoint users unlock`
      value:
        code: locked_out
        detail: the particulars of the case
        hint: the operator can lift that by `meetpoint users unlock`
        status: 403
        title: Forbidden
        type: /problems/locked_out
    log_full:
      summary: raise the limit that the detail names, or run `meetpoint backup` and then set a retention or remove entries
      value:
        code: log_full
        detail: the particulars of the case
        hint: raise the limit that the detail names, or run `meetpoint backup` and then set a retention or remove entries
        status: 409
        title: Conflict
        type: /problems/log_full
    may_not_publish:
      summary: run `meetpoint publish allow NAME` where the server is
      value:
        code: may_not_publish
        detail: the particulars of the case
        hint: run `meetpoint publish allow NAME` where the server is
        status: 403
        title: Forbidden
        type: /problems/may_not_publish
    method_not_allowed:
      summary: the Allow header lists the methods of this path
      value:
        code: method_not_allowed
        detail: the particulars of the case
        hint: the Allow header lists the methods of this path
        status: 405
        title: Method Not Allowed
        type: /problems/method_not_allowed
    name_taken:
      summary: choose another name, or have the operator run `meetpoint nodes replace NAME`
      value:
        code: name_taken
        detail: the particulars of the case
        hint: choose another name, or have the operator run `meetpoint nodes replace NAME`
        status: 409
        title: Conflict
        type: /problems/name_taken
    no_rules:
      summary: PUT /v1/clusters/{cluster}/rules sets them
      value:
        code: no_rules
        detail: the particulars of the case
        hint: PUT /v1/clusters/{cluster}/rules sets them
        status: 404
        title: Not Found
        type: /problems/no_rules
    no_seed_in_public_cluster:
      summary: a PUBLIC cluster keeps at least one approved seed; put another one first
      value:
        code: no_seed_in_public_cluster
        detail: the particulars of the case
        hint: a PUBLIC cluster keeps at least one approved seed; put another one first
        status: 422
        title: Unprocessable Entity
        type: /problems/no_seed_in_public_cluster
    no_successor:
      summary: run `meetpoint invite`, and log the new machine in with `--name` and this node's name
      value:
        code: no_successor
        detail: the particulars of the case
        hint: run `meetpoint invite`, and log the new machine in with `--name` and this node's name
        status: 409
        title: Conflict
        type: /problems/no_successor
    no_token_before:
      summary: GET /v1/api-tokens shows whether a replaced token is still accepted
      value:
        code: no_token_before
        detail: the particulars of the case
        hint: GET /v1/api-tokens shows whether a replaced token is still accepted
        status: 404
        title: Not Found
        type: /problems/no_token_before
    node_removed:
      summary: only the operator can let it in again, by DELETE /v1/clusters/{cluster}/revocations/{id}
      value:
        code: node_removed
        detail: the particulars of the case
        hint: only the operator can let it in again, by DELETE /v1/clusters/{cluster}/revocations/{id}
        status: 403
        title: Forbidden
        type: /problems/node_removed
    not_acceptable:
      summary: accept text/event-stream, or upgrade to a WebSocket
      value:
        code: not_acceptable
        detail: the particulars of the case
        hint: accept text/event-stream, or upgrade to a WebSocket
        status: 406
        title: Not Acceptable
        type: /problems/not_acceptable
    not_aside:
      summary: GET /v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters lists the entries
      value:
        code: not_aside
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters lists the entries
        status: 404
        title: Not Found
        type: /problems/not_aside
    not_drainable:
      summary: to drain a server, stop it by one SIGTERM
      value:
        code: not_drainable
        detail: the particulars of the case
        hint: to drain a server, stop it by one SIGTERM
        status: 409
        title: Conflict
        type: /problems/not_drainable
    not_found:
      summary: compare the path with /openapi.yaml
      value:
        code: not_found
        detail: the particulars of the case
        hint: compare the path with /openapi.yaml
        status: 404
        title: Not Found
        type: /problems/not_found
    not_here:
      summary: tell this server its address, by --external-ip or by a --seed of its own
      value:
        code: not_here
        detail: the particulars of the case
        hint: tell this server its address, by --external-ip or by a --seed of its own
        status: 421
        title: Misdirected Request
        type: /problems/not_here
    not_leading:
      summary: retry once a server leads, which takes a majority of the servers. Before you repeat a change, check whether it was made
      value:
        code: not_leading
        detail: the particulars of the case
        hint: retry once a server leads, which takes a majority of the servers. Before you repeat a change, check whether it was made
        status: 503
        title: Service Unavailable
        type: /problems/not_leading
    not_ready:
      summary: the detail names what fails; the server's log says why
      value:
        code: not_ready
        detail: the particulars of the case
        hint: the detail names what fails; the server's log says why
        status: 503
        title: Service Unavailable
        type: /problems/not_ready
    not_renamable:
      summary: upgrade `meetpoint up` on that machine, or start the node there with another name and the same key
      value:
        code: not_renamable
        detail: the particulars of the case
        hint: upgrade `meetpoint up` on that machine, or start the node there with another name and the same key
        status: 409
        title: Conflict
        type: /problems/not_renamable
    older_servers:
      summary: upgrade or remove the other servers, then try again; GET /v1/servers lists them
      value:
        code: older_servers
        detail: the particulars of the case
        hint: upgrade or remove the other servers, then try again; GET /v1/servers lists them
        status: 409
        title: Conflict
        type: /problems/older_servers
    other_number:
      summary: read the log up to its end, and use the number that follows
      value:
        code: other_number
        detail: the particulars of the case
        hint: read the log up to its end, and use the number that follows
        status: 409
        title: Conflict
        type: /problems/other_number
    overloaded:
      summary: try again in a moment
      value:
        code: overloaded
        detail: the particulars of the case
        hint: try again in a moment
        status: 503
        title: Service Unavailable
        type: /problems/overloaded
    own_cluster:
      summary: the cluster `default` can't be removed; --foreign-cluster at the start replaces it by a foreign one
      value:
        code: own_cluster
        detail: the particulars of the case
        hint: the cluster `default` can't be removed; --foreign-cluster at the start replaces it by a foreign one
        status: 409
        title: Conflict
        type: /problems/own_cluster
    public_seed_in_private_cluster:
      summary: a PRIVATE cluster never has public seeds
      value:
        code: public_seed_in_private_cluster
        detail: the particulars of the case
        hint: a PRIVATE cluster never has public seeds
        status: 422
        title: Unprocessable Entity
        type: /problems/public_seed_in_private_cluster
    publication_in_use:
      summary: take the machine's grant back by `meetpoint publish deny`, or allow it other addresses
      value:
        code: publication_in_use
        detail: the particulars of the case
        hint: take the machine's grant back by `meetpoint publish deny`, or allow it other addresses
        status: 409
        title: Conflict
        type: /problems/publication_in_use
    publishing_off:
      summary: its operator starts it with --public-domain or --public-ports
      value:
        code: publishing_off
        detail: the particulars of the case
        hint: its operator starts it with --public-domain or --public-ports
        status: 409
        title: Conflict
        type: /problems/publishing_off
    raft_secret:
      summary: use a different value, or omit it to have one generated
      value:
        code: raft_secret
        detail: the particulars of the case
        hint: use a different value, or omit it to have one generated
        status: 409
        title: Conflict
        type: /problems/raft_secret
    rate_limited:
      summary: wait as many seconds as Retry-After says; RateLimit-Policy says how many requests are allowed
      value:
        code: rate_limited
        detail: the particulars of the case
        hint: wait as many seconds as Retry-After says; RateLimit-Policy says how many requests are allowed
        status: 429
        title: Too Many Requests
        type: /problems/rate_limited
    relay_full:
      summary: DELETE one of /v1/relay/users, secrets, quotas or revocations that is no longer needed
      value:
        code: relay_full
        detail: the particulars of the case
        hint: DELETE one of /v1/relay/users, secrets, quotas or revocations that is no longer needed
        status: 409
        title: Conflict
        type: /problems/relay_full
    relay_off:
      summary: start the server with --relay-ip
      value:
        code: relay_off
        detail: the particulars of the case
        hint: start the server with --relay-ip
        status: 409
        title: Conflict
        type: /problems/relay_off
    relay_unreachable:
      summary: GET /v1/sites shows its state and version; try again when it is back
      value:
        code: relay_unreachable
        detail: the particulars of the case
        hint: GET /v1/sites shows its state and version; try again when it is back
        status: 503
        title: Service Unavailable
        type: /problems/relay_unreachable
    secret_differs:
      summary: compare the cluster secrets of node and server; if they are the same, something between them ends TLS
      value:
        code: secret_differs
        detail: the particulars of the case
        hint: compare the cluster secrets of node and server; if they are the same, something between them ends TLS
        status: 403
        title: Forbidden
        type: /problems/secret_differs
    seed_address_refused:
      summary: 'give an address that a server can have: not multicast, documentation or reserved'
      value:
        code: seed_address_refused
        detail: the particulars of the case
        hint: 'give an address that a server can have: not multicast, documentation or reserved'
        status: 422
        title: Unprocessable Entity
        type: /problems/seed_address_refused
    seed_address_taken:
      summary: a server can be one seed of a cluster only; use the existing one
      value:
        code: seed_address_taken
        detail: the particulars of the case
        hint: a server can be one seed of a cluster only; use the existing one
        status: 409
        title: Conflict
        type: /problems/seed_address_taken
    seed_approved:
      summary: have the operator PUT the seed with its new address
      value:
        code: seed_approved
        detail: the particulars of the case
        hint: have the operator PUT the seed with its new address
        status: 409
        title: Conflict
        type: /problems/seed_approved
    seed_name_taken:
      summary: choose another name, or let the operator put or delete that seed
      value:
        code: seed_name_taken
        detail: the particulars of the case
        hint: choose another name, or let the operator put or delete that seed
        status: 409
        title: Conflict
        type: /problems/seed_name_taken
    server_leads:
      summary: stop that server, wait until another one has taken over, and then remove it
      value:
        code: server_leads
        detail: the particulars of the case
        hint: stop that server, wait until another one has taken over, and then remove it
        status: 409
        title: Conflict
        type: /problems/server_leads
    stale_registration:
      summary: sign the registration anew
      value:
        code: stale_registration
        detail: the particulars of the case
        hint: sign the registration anew
        status: 409
        title: Conflict
        type: /problems/stale_registration
    storage:
      summary: nothing was changed; the server's log has the details
      value:
        code: storage
        detail: the particulars of the case
        hint: nothing was changed; the server's log has the details
        status: 500
        title: Internal Server Error
        type: /problems/storage
    timeout:
      summary: send the request faster, or try again later
      value:
        code: timeout
        detail: the particulars of the case
        hint: send the request faster, or try again later
        status: 408
        title: Request Timeout
        type: /problems/timeout
    too_many_scoped_tokens:
      summary: revoke the tokens that are not needed; GET /v1/scoped-tokens shows their last use
      value:
        code: too_many_scoped_tokens
        detail: the particulars of the case
        hint: revoke the tokens that are not needed; GET /v1/scoped-tokens shows their last use
        status: 409
        title: Conflict
        type: /problems/too_many_scoped_tokens
    unauthorized:
      summary: 'send `Authorization: Bearer TOKEN` with the admin token or, to read, the viewer token; the operator finds them in the server''s data directory'
      value:
        code: unauthorized
        detail: the particulars of the case
        hint: 'send `Authorization: Bearer TOKEN` with the admin token or, to read, the viewer token; the operator finds them in the server''s data directory'
        status: 401
        title: Unauthorized
        type: /problems/unauthorized
    unknown_block:
      summary: POST /v1/clusters/{cluster}/blocks reports blocks; look whether the id is the same
      value:
        code: unknown_block
        detail: the particulars of the case
        hint: POST /v1/clusters/{cluster}/blocks reports blocks; look whether the id is the same
        status: 404
        title: Not Found
        type: /problems/unknown_block
    unknown_channel:
      summary: open a new channel by POST /v1/control/open, and join again
      value:
        code: unknown_channel
        detail: the particulars of the case
        hint: open a new channel by POST /v1/control/open, and join again
        status: 404
        title: Not Found
        type: /problems/unknown_channel
    unknown_cluster:
      summary: GET /v1/status lists the server's clusters
      value:
        code: unknown_cluster
        detail: the particulars of the case
        hint: GET /v1/status lists the server's clusters
        status: 404
        title: Not Found
        type: /problems/unknown_cluster
    unknown_group:
      summary: GET /v1/clusters/{cluster}/logs/{log} lists the groups
      value:
        code: unknown_group
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/logs/{log} lists the groups
        status: 404
        title: Not Found
        type: /problems/unknown_group
    unknown_issuer:
      summary: GET /v1/clusters/{cluster}/issuers lists the issuers
      value:
        code: unknown_issuer
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/issuers lists the issuers
        status: 404
        title: Not Found
        type: /problems/unknown_issuer
    unknown_lease:
      summary: GET /v1/clusters/{cluster}/leases lists the leases with their holders
      value:
        code: unknown_lease
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/leases lists the leases with their holders
        status: 404
        title: Not Found
        type: /problems/unknown_lease
    unknown_lockout:
      summary: GET /v1/clusters/{cluster}/lockouts lists the users who are locked out
      value:
        code: unknown_lockout
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/lockouts lists the users who are locked out
        status: 404
        title: Not Found
        type: /problems/unknown_lockout
    unknown_log:
      summary: GET /v1/clusters/{cluster}/logs lists the logs
      value:
        code: unknown_log
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/logs lists the logs
        status: 404
        title: Not Found
        type: /problems/unknown_log
    unknown_node:
      summary: GET /v1/clusters/{cluster}/nodes lists the registered nodes
      value:
        code: unknown_node
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/nodes lists the registered nodes
        status: 404
        title: Not Found
        type: /problems/unknown_node
    unknown_pending:
      summary: GET /v1/clusters/{cluster}/pending lists the machines that wait
      value:
        code: unknown_pending
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/pending lists the machines that wait
        status: 404
        title: Not Found
        type: /problems/unknown_pending
    unknown_publication:
      summary: '`meetpoint publish` lists the addresses'
      value:
        code: unknown_publication
        detail: the particulars of the case
        hint: '`meetpoint publish` lists the addresses'
        status: 404
        title: Not Found
        type: /problems/unknown_publication
    unknown_publisher:
      summary: '`meetpoint publish` lists the grants'
      value:
        code: unknown_publisher
        detail: the particulars of the case
        hint: '`meetpoint publish` lists the grants'
        status: 404
        title: Not Found
        type: /problems/unknown_publisher
    unknown_relay_secret:
      summary: GET /v1/relay/secrets lists the accepted secrets
      value:
        code: unknown_relay_secret
        detail: the particulars of the case
        hint: GET /v1/relay/secrets lists the accepted secrets
        status: 404
        title: Not Found
        type: /problems/unknown_relay_secret
    unknown_relay_session:
      summary: GET /v1/relay/sessions lists the allocations
      value:
        code: unknown_relay_session
        detail: the particulars of the case
        hint: GET /v1/relay/sessions lists the allocations
        status: 404
        title: Not Found
        type: /problems/unknown_relay_session
    unknown_relay_user:
      summary: GET /v1/relay/users lists the static users
      value:
        code: unknown_relay_user
        detail: the particulars of the case
        hint: GET /v1/relay/users lists the static users
        status: 404
        title: Not Found
        type: /problems/unknown_relay_user
    unknown_revocation:
      summary: GET /v1/clusters/{cluster}/revocations lists the removed nodes
      value:
        code: unknown_revocation
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/revocations lists the removed nodes
        status: 404
        title: Not Found
        type: /problems/unknown_revocation
    unknown_scoped_token:
      summary: GET /v1/scoped-tokens lists the tokens
      value:
        code: unknown_scoped_token
        detail: the particulars of the case
        hint: GET /v1/scoped-tokens lists the tokens
        status: 404
        title: Not Found
        type: /problems/unknown_scoped_token
    unknown_secret:
      summary: GET /v1/clusters/{cluster}/secrets lists the cluster secrets in use
      value:
        code: unknown_secret
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/secrets lists the cluster secrets in use
        status: 404
        title: Not Found
        type: /problems/unknown_secret
    unknown_seed:
      summary: GET /v1/clusters/{cluster}/seeds lists the seeds
      value:
        code: unknown_seed
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/seeds lists the seeds
        status: 404
        title: Not Found
        type: /problems/unknown_seed
    unknown_server:
      summary: GET /v1/servers lists the servers
      value:
        code: unknown_server
        detail: the particulars of the case
        hint: GET /v1/servers lists the servers
        status: 404
        title: Not Found
        type: /problems/unknown_server
    unknown_token:
      summary: GET /v1/clusters/{cluster}/join-tokens lists the join tokens
      value:
        code: unknown_token
        detail: the particulars of the case
        hint: GET /v1/clusters/{cluster}/join-tokens lists the join tokens
        status: 404
        title: Not Found
        type: /problems/unknown_token
    unsupported_media_type:
      summary: 'send the body as `Content-Type: application/json`'
      value:
        code: unsupported_media_type
        detail: the particulars of the case
        hint: 'send the body as `Content-Type: application/json`'
        status: 415
        title: Unsupported Media Type
        type: /problems/unsupported_media_type
    upgrade_required:
      summary: this path speaks WebSocket (RFC 6455) over HTTP/1.1
      value:
        code: upgrade_required
        detail: the particulars of the case
        hint: this path speaks WebSocket (RFC 6455) over HTTP/1.1
        status: 426
        title: Upgrade Required
        type: /problems/upgrade_required
    url_too_long:
      summary: keep path and query under 4 KiB
      value:
        code: url_too_long
        detail: the particulars of the case
        hint: keep path and query under 4 KiB
        status: 414
        title: URI Too Long
        type: /problems/url_too_long
  securitySchemes:
    admin:
      type: http
      scheme: bearer
      description: 'The admin token, which allows everything: `admin-token` in the server''s data directory.'
    scoped:
      type: http
      scheme: bearer
      description: A token from `POST /v1/scoped-tokens`. It needs one of the scopes that an operation names, or `admin`.
    viewer:
      type: http
      scheme: bearer
      description: 'The viewer token, which allows reading: `viewer-token` in the server''s data directory.'
tags:
- name: seeds
  description: The addresses at which nodes meet. A public seed makes a DYNAMIC cluster public.
- name: nodes
  description: Registered nodes, which of them are present, and the paths between them.
- name: clusters
  description: Clusters and their network types.
- name: join-tokens
  description: Tokens with which nodes join a cluster.
- name: access
  description: 'An application''s users: issuers of passes, access rules and lock-outs.'
- name: relay
  description: 'TURN: credentials and allocations. Needs a server with a relay.'
- name: events
  description: A stream of events. `/asyncapi.yaml` describes them.
- name: status
  description: The server's state (public, without addresses), reload and drain.
- name: health
  description: Probes. Public.
- name: cluster-secrets
  description: Shared secrets with which nodes join instead of a token.
- name: api-tokens
  description: The tokens of this interface.
- name: audit
  description: Who did what, when, from where.
- name: backup
  description: The registry, logs, keys and tokens as one file, while the server runs.
- name: control
  description: The control channel by long polling, for nodes whose network breaks WebSockets.
- name: server
  description: 'Add-on: several servers that replicate one registry.'
- name: publishing
  description: 'Add-on: public addresses for the offers of machines, and who may have them.'
- name: logs
  description: 'Add-on: logs, whose entries all readers get in one order, and the messages that are kept for members.'
- name: blocks
  description: 'Add-on: the directory of which node has which block, how hot it is, and which nodes are there.'
