# Alerts for operators. The annotation `action` says what to do. The job has to be called `meetpoint`, as in prometheus.yml.
# Test them after a change: promtool test rules alerts.test.yml
groups:
  - name: meetpoint
    rules:
      - alert: MeetpointDown
        expr: up{job="meetpoint"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "Check the process and its log; GET /readyz names the part that fails."
      - alert: MeetpointNotScraped
        expr: absent(up{job="meetpoint"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus scrapes no server of the job meetpoint"
          action: "Add the server to the configuration of Prometheus, under this name of the job: other alerts depend on it."
      - alert: MeetpointRestarts
        expr: changes(process_start_time_seconds{job="meetpoint"}[15m]) > 2
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has started {{ $value }} times in 15 minutes"
          action: "Its log says why it ends each time."
      - alert: MeetpointNoLeader
        expr: max by (job) (meetpoint_leading) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "None of the servers leads: too few of them reach each other"
          action: "Start the servers that are down, and see that they reach each other. Until then nothing can be changed, and no new node joins."
      - alert: MeetpointDiskAlmostFull
        expr: meetpoint_data_free_bytes < 256 * 1024 * 1024
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left for its data directory"
          action: "Free disk space. With a full disk, the server refuses joins and changes, and only answers reads."
      - alert: MeetpointDiskHung
        expr: meetpoint_disk_hung == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} does not complete writes"
          action: "Check the volume of its data directory. The server recovers by itself when the disk does."
      - alert: MeetpointChangesLost
        expr: meetpoint_diverged_copies > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} keeps a copy with changes that the other servers have lost"
          action: "`meetpoint servers` names the loss and the folder. No other server has these changes, so move the folder out of the data directory instead of deleting it."
      - alert: MeetpointCertificateEnds
        expr: meetpoint_certificate_not_after_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          action: "Renew it, and see why that has not happened by itself. The server uses new files within 30 seconds."
      - alert: MeetpointWritesRefused
        expr: >-
          sum by (instance) (rate(meetpoint_joins_total{code="storage"}[5m])) > 0
          or sum by (instance) (rate(meetpoint_http_requests_total{status="507"}[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't store joins or changes"
          action: "Free disk space for the data directory; if there is enough, the log has the cause. The server recovers without a restart."
      - alert: MeetpointServerErrors
        # A server that is not ready says so by 503, to each probe.
        expr: sum by (instance) (rate(meetpoint_http_requests_total{status="5xx",route!="/readyz"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} answers requests with internal errors"
          action: "The log names the cause. Repeated errors are logged once and then counted."
      - alert: MeetpointSlowDisk
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(meetpoint_sqlite_seconds_bucket{operation="commit"}[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Commits on {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          action: "Joins wait for the disk: move the data directory to a faster one."
      - alert: MeetpointJoinsRejected
        expr: >-
          sum by (instance) (rate(meetpoint_joins_total{outcome="rejected"}[10m]))
          > 4 * sum by (instance) (rate(meetpoint_joins_total{outcome="joined"}[10m])) + 0.2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejects most joins"
          action: "The label `code` has the reason: an expired token, a node on the wrong kind of network, or guessed tokens."
      - alert: MeetpointFewDirectPaths
        expr: >-
          sum by (instance) (increase(meetpoint_introduction_outcomes_total{outcome="direct"}[1h]))
          < 0.5 * sum by (instance) (increase(meetpoint_introduction_outcomes_total[1h]))
          and sum by (instance) (increase(meetpoint_introduction_outcomes_total[1h])) > 50
        labels: { severity: warning }
        annotations:
          summary: "Less than half of the pairs of nodes at {{ $labels.instance }} get a direct path"
          action: "Check that both STUN addresses are reachable over UDP, and look at the outcomes by pair of NATs."
      - alert: MeetpointRelayFull
        expr: sum by (instance, quota) (increase(meetpoint_relay_quota_refusals_total{quota=~"allocations|ports"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The relay of {{ $labels.instance }} has no free {{ $labels.quota }}"
          action: "Raise --relay-allocations, or widen --relay-ports. If few ports are in use, see whether the machine still has the address of --relay-ip."
      - alert: MeetpointRelayQuota
        expr: >-
          sum by (instance, quota)
          (increase(meetpoint_relay_quota_refusals_total{quota=~"allocations_per_user|allocations_per_source|permissions|channels"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The relay of {{ $labels.instance }} refuses clients: {{ $labels.quota }} is used up"
          action: "The log names the user, the address and the flag. Raise the quota if they are many people with one account or address."
      - alert: MeetpointRelayThrottled
        expr: sum by (instance) (rate(meetpoint_relay_dropped_total{reason="rate_total"}[5m])) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has reached --relay-rate-total"
          action: "Raise it if the network allows more, or add a server."
      - alert: MeetpointRelayShareThrottled
        expr: sum by (instance, reason) (rate(meetpoint_relay_dropped_total{reason=~"rate_per_user|rate_per_source"}[5m])) > 10
        for: 5m
        labels: { severity: info }
        annotations:
          summary: "A client of the relay of {{ $labels.instance }} has reached its {{ $labels.reason }}"
          action: "Large transfers do this and only get slower. If calls stutter, raise --relay-rate-per-user or --relay-rate-per-source."
      - alert: MeetpointEventsLost
        expr: increase(meetpoint_event_stream_gaps_total[10m]) > 0
        labels: { severity: info }
        annotations:
          summary: "A reader of the event stream of {{ $labels.instance }} is too slow and misses events"
          action: "The reader receives a system:gap event. Have it read faster, or subscribe to fewer types."
      - alert: MeetpointDescriptorsRunOut
        expr: process_open_fds{job="meetpoint"} > 0.9 * process_max_fds{job="meetpoint"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses over 90% of its file descriptors"
          action: "Raise the limit of open files (LimitNOFILE in systemd)."
      - alert: MeetpointDraining
        expr: meetpoint_draining == 1
        for: 30m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} has been draining for half an hour"
          action: "It stops at the drain timeout, or at once on a second SIGTERM."
      - alert: MeetpointLogsReadOnly
        # Only the leader takes entries. Without a leader MeetpointNoLeader fires.
        expr: meetpoint_logs_writable == 0 and meetpoint_leading == 1 and meetpoint_logs + meetpoint_kept_messages > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} leads, but takes no entries and keeps no messages"
          action: "Free disk space, or start the servers that are down. The error of `meetpoint log append` names the cause."
      - alert: MeetpointLogsNearQuota
        expr: max by (job) (meetpoint_logs_largest_cluster_bytes / meetpoint_logs_quota_bytes) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The logs of a cluster use {{ $value | humanizePercentage }} of --logs-quota"
          action: "`meetpoint log list` shows their sizes. Set a retention by `meetpoint log configure`, or raise the quota."
      - alert: MeetpointLogsFull
        expr: sum by (job) (increase(meetpoint_logs_refused_full_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Entries or kept messages are refused because a limit is reached"
          action: "The sender's error names the limit. `meetpoint log list` and `meetpoint log mailboxes` show the sizes."
      - alert: MeetpointGroupFallsBehind
        expr: max by (job) (min_over_time(meetpoint_logs_most_behind[30m]) > 1000 and delta(meetpoint_logs_most_behind[30m]) >= 0)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A group is at least {{ $value | humanize }} entries behind, and does not catch up"
          action: "`meetpoint log list` shows in which log. Start more readers, or delete a group that nobody uses."
      - alert: MeetpointDeadLetters
        expr: max by (job) (meetpoint_logs_dead_letters) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Groups have failed on {{ $value }} entries, which are dead letters now"
          action: "`meetpoint log dead-letters LOG GROUP` has the reasons. Then retry or dismiss the entries."
      - alert: MeetpointKeptMessagesExpire
        expr: sum by (job) (increase(meetpoint_kept_messages_expired_total[1h])) > 0
        labels: { severity: info }
        annotations:
          summary: "Kept messages have expired before their member took them"
          action: "`meetpoint log mailboxes` shows for which member and name. Start that member, or check the name."
