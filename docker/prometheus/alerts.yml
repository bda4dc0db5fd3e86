# Alerting rules for Meetpoint. The `action` annotation of each alert suggests a fix. The scrape job
# must be named `meetpoint`, as in prometheus.yml.
#
# After changing a rule, test it with `promtool test rules alerts.test.yml`.
groups:
  - name: meetpoint
    rules:
      - alert: MeetpointDown
        expr: up{job="meetpoint"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          action: "Check the process and its log. GET /readyz reports which component is failing."
      - alert: MeetpointNotScraped
        expr: absent(up{job="meetpoint"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus has no targets for the meetpoint job"
          action: "Add the server to the Prometheus configuration under the job name meetpoint. Other alerts depend on this name."
      - alert: MeetpointRestarts
        expr: changes(process_start_time_seconds{job="meetpoint"}[15m]) > 2
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 15 minutes"
          action: "Check the server's log for the reason that it exits."
      - alert: MeetpointNoLeader
        expr: max by (job) (meetpoint_leading) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No leader is elected because too few servers can reach each other"
          action: "Start any servers that are down, and check the connectivity between them. Until there is a leader, writes fail and new nodes cannot join."
      - alert: MeetpointSeedDown
        expr: meetpoint_warnings{code="seed_down"} > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no connection to {{ $value }} of its seeds"
          action: "Run `meetpoint seeds list` to see why. If this is the only public seed, nodes cannot join from the internet."
      - alert: MeetpointWarning
        # Excludes the warnings that have their own alert.
        expr: meetpoint_warnings{code!~"seed_down|no_leader|disk_hung|diverged|certificate_ends|certificate_ended|private_only|open_join"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports the warning {{ $labels.code }}"
          action: "Run `meetpoint status` to see the cause and a fix."
      - alert: MeetpointAdmissionChanged
        # These states can be intended, so they are only reported for an hour after they begin.
        expr: meetpoint_warnings{code=~"private_only|open_join"} > 0 and min_over_time(meetpoint_warnings[1h]) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} now reports the warning {{ $labels.code }}"
          action: "If the cluster should not be private, or should require a token, run `meetpoint status` to see a fix."
      - alert: MeetpointDiskAlmostFull
        expr: meetpoint_data_free_bytes < 256 * 1024 * 1024
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left for its data directory"
          action: "Free up disk space. When the disk is full, the server rejects joins and writes, and only serves reads."
      - alert: MeetpointDiskHung
        expr: meetpoint_disk_hung == 1
        labels: { severity: critical }
        annotations:
          summary: "Disk writes on {{ $labels.instance }} are not completing"
          action: "Check the volume that holds the data directory. The server recovers automatically once the disk does."
      - alert: MeetpointChangesLost
        expr: meetpoint_diverged_copies > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has saved a copy of changes that the other servers have lost"
          action: "Run `meetpoint servers` to see what was lost and where the copy is. No other server has these changes, so move the copy out of the data directory instead of deleting it."
      - alert: MeetpointCertificateEnds
        # Certificates for IP addresses last less than a week. The server's warnings take that into account.
        expr: >-
          meetpoint_certificate_not_after_seconds - time() < 14 * 86400
          and on (job, instance) meetpoint_warnings{code=~"certificate_ends|certificate_ended|certificate_order"} > 0
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: "Renew the certificate, and check why it was not renewed automatically. The server loads the new files within 30 seconds."
      - alert: MeetpointWritesRefused
        expr: >-
          sum by (instance) (rate(meetpoint_joins_total{code="storage"}[5m])) > 0
          or sum by (instance) (rate(meetpoint_http_requests_total{status="507"}[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot store joins or other writes"
          action: "Free up disk space for the data directory. If there is enough space, check the log for the cause. The server recovers without a restart."
      - alert: MeetpointServerErrors
        # Excludes /readyz, which returns 503 to every probe while the server is not ready.
        expr: sum by (instance) (rate(meetpoint_http_requests_total{status="5xx",route!="/readyz"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is returning internal errors"
          action: "Check the log for the cause. Repeated errors are logged once and then summarized."
      - alert: MeetpointSlowDisk
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(meetpoint_sqlite_seconds_bucket{operation="commit"}[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Commits on {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          action: "Slow commits delay joins. Move the data directory to a faster disk."
      - alert: MeetpointJoinsRejected
        expr: >-
          sum by (instance) (rate(meetpoint_joins_total{outcome="rejected"}[10m]))
          > 4 * sum by (instance) (rate(meetpoint_joins_total{outcome="joined"}[10m])) + 0.2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is rejecting most joins"
          action: "Check the `code` label for the reason. Typical causes are an expired token, a node on the wrong type of network, or someone guessing tokens."
      - alert: MeetpointFewDirectPaths
        expr: >-
          sum by (instance) (increase(meetpoint_introduction_outcomes_total{outcome="direct"}[1h]))
          < 0.5 * sum by (instance) (increase(meetpoint_introduction_outcomes_total[1h]))
          and sum by (instance) (increase(meetpoint_introduction_outcomes_total[1h])) > 50
        labels: { severity: warning }
        annotations:
          summary: "Fewer than half of the introductions on {{ $labels.instance }} result in a direct path"
          action: "Check that both STUN addresses are reachable over UDP, and compare the outcomes by NAT type."
      - alert: MeetpointRelayFull
        expr: sum by (instance, quota) (increase(meetpoint_relay_quota_refusals_total{quota=~"allocations|ports"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The relay on {{ $labels.instance }} has no free {{ $labels.quota }}"
          action: "Increase --relay-allocations or widen --relay-ports. If few ports are in use, check that the --relay-ip address is still assigned to the machine."
      - alert: MeetpointRelayQuota
        expr: >-
          sum by (instance, quota)
          (increase(meetpoint_relay_quota_refusals_total{quota=~"allocations_per_user|allocations_per_source|permissions|channels"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The relay on {{ $labels.instance }} is rejecting clients that exceed the {{ $labels.quota }} quota"
          action: "The log shows the user, the address and the relevant flag. Increase the quota if many people share one account or address."
      - alert: MeetpointRelayThrottled
        expr: sum by (instance) (rate(meetpoint_relay_dropped_total{reason="rate_total"}[5m])) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has reached --relay-rate-total"
          action: "Increase the limit if the network has spare capacity, or add a server."
      - alert: MeetpointRelayShareThrottled
        expr: sum by (instance, reason) (rate(meetpoint_relay_dropped_total{reason=~"rate_per_user|rate_per_source"}[5m])) > 10
        for: 5m
        labels: { severity: info }
        annotations:
          summary: "A relay client on {{ $labels.instance }} has reached the {{ $labels.reason }} limit"
          action: "This is normal for large transfers, and only slows them down. If calls stutter, increase --relay-rate-per-user or --relay-rate-per-source."
      - alert: MeetpointEventsLost
        expr: increase(meetpoint_event_stream_gaps_total[10m]) > 0
        labels: { severity: info }
        annotations:
          summary: "An event stream consumer on {{ $labels.instance }} is too slow and is missing events"
          action: "The consumer receives a system:gap event. Make it read faster, or subscribe to fewer event types."
      - alert: MeetpointDescriptorsRunOut
        expr: process_open_fds{job="meetpoint"} > 0.9 * process_max_fds{job="meetpoint"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is using over 90% of its file descriptors"
          action: "Increase the open file limit (LimitNOFILE in systemd)."
      - alert: MeetpointDraining
        expr: meetpoint_draining == 1
        for: 30m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} has been draining for half an hour"
          action: "The server stops when the drain timeout expires. To stop it immediately, send a second SIGTERM."
      - alert: MeetpointLogsReadOnly
        # Only the leader accepts entries. If there is no leader, MeetpointNoLeader fires instead.
        expr: meetpoint_logs_writable == 0 and meetpoint_leading == 1 and meetpoint_logs + meetpoint_kept_messages > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is the leader, but is not accepting log entries or stored messages"
          action: "Free up disk space, or start any servers that are down. The error from `meetpoint log append` shows the cause."
      - alert: MeetpointLogsNearQuota
        expr: max by (job) (meetpoint_logs_largest_cluster_bytes / meetpoint_logs_quota_bytes) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A cluster's logs are using {{ $value | humanizePercentage }} of --logs-quota"
          action: "Run `meetpoint log list` to see their sizes. Set a retention limit with `meetpoint log configure`, or increase the quota."
      - alert: MeetpointLogsFull
        expr: sum by (job) (increase(meetpoint_logs_refused_full_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Log entries or stored messages are being rejected because a limit was reached"
          action: "The error returned to the sender identifies the limit. Run `meetpoint log list` and `meetpoint log mailboxes` to see the current sizes."
      - alert: MeetpointGroupFallsBehind
        expr: max by (job) (min_over_time(meetpoint_logs_most_behind[30m]) > 1000 and delta(meetpoint_logs_most_behind[30m]) >= 0)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A consumer group is at least {{ $value | humanize }} entries behind and is not catching up"
          action: "Run `meetpoint log list` to find the affected log. Start more readers, or delete the group if it is unused."
      - alert: MeetpointDeadLetters
        expr: max by (job) (meetpoint_logs_dead_letters) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Consumer groups failed to process {{ $value }} entries, which are now dead letters"
          action: "Run `meetpoint log dead-letters LOG GROUP` to see the reasons, and then retry or dismiss the entries."
      - alert: MeetpointKeptMessagesExpire
        expr: sum by (job) (increase(meetpoint_kept_messages_expired_total[1h])) > 0
        labels: { severity: info }
        annotations:
          summary: "Stored messages expired before they could be delivered"
          action: "Run `meetpoint log mailboxes` to see the affected member and name. Start that member, or check that the name is correct."
