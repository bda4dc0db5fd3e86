# Tests alerts.yml against worst-case scenarios. Run with `promtool test rules alerts.test.yml`.
#
# Each case lists every alert that should fire, so it also checks that no others do. In a series,
# `a+bxn` starts at a and increases by b, n times. `_` is a missing sample.
rule_files:
  - alerts.yml

evaluation_interval: 1m

tests:
  - name: a server that works, and one that follows it
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x120' }
      - { series: 'up{job="meetpoint",instance="b"}', values: '1x120' }
      - { series: 'meetpoint_leading{job="meetpoint",instance="a"}', values: '1x120' }
      - { series: 'meetpoint_leading{job="meetpoint",instance="b"}', values: '0x120' }
      - { series: 'process_start_time_seconds{job="meetpoint",instance="a"}', values: '100x120' }
      - { series: 'meetpoint_joins_total{job="meetpoint",instance="a",outcome="joined",code="none"}', values: '0+60x120' }
      - { series: 'meetpoint_joins_total{job="meetpoint",instance="a",outcome="rejected",code="bad_token"}', values: '0+6x120' }
      - { series: 'meetpoint_introduction_outcomes_total{job="meetpoint",instance="a",nat="cone",peer_nat="cone",outcome="direct"}', values: '0+9x120' }
      - { series: 'meetpoint_introduction_outcomes_total{job="meetpoint",instance="a",nat="cone",peer_nat="cone",outcome="relayed"}', values: '0+1x120' }
      - { series: 'meetpoint_http_requests_total{job="meetpoint",instance="a",method="GET",route="/readyz",status="5xx"}', values: '0+12x120' }
      - { series: 'meetpoint_relay_quota_refusals_total{job="meetpoint",instance="a",quota="draining"}', values: '0+5x120' }
      - { series: 'meetpoint_relay_dropped_total{job="meetpoint",instance="a",reason="rate"}', values: '0+9000x120' }
      - { series: 'meetpoint_data_free_bytes{job="meetpoint",instance="a"}', values: '9e9x120' }
      - { series: 'meetpoint_certificate_not_after_seconds{job="meetpoint",instance="a"}', values: '9e9x120' }
      - { series: 'meetpoint_draining{job="meetpoint",instance="a"}', values: '0x120' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: warnings appear, and one of them disappears again
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x120' }
      - { series: 'meetpoint_warnings{job="meetpoint",instance="a",code="seed_down"}', values: '0x10 1x20 0x90' }
      - { series: 'meetpoint_warnings{job="meetpoint",instance="a",code="setting_changed"}', values: '0x10 1x110' }
      - { series: 'meetpoint_warnings{job="meetpoint",instance="a",code="private_only"}', values: '0x10 1x110' }
      - { series: 'meetpoint_warnings{job="meetpoint",instance="a",code="open_join"}', values: '1x120' }
    promql_expr_test:
      - expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="MeetpointSeedDown",code="seed_down"}', value: 1 }
          - { labels: '{alertname="MeetpointWarning",code="setting_changed"}', value: 1 }
          - { labels: '{alertname="MeetpointAdmissionChanged",code="private_only"}', value: 1 }
      - expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: [{ labels: '{alertname="MeetpointWarning",code="setting_changed"}', value: 1 }]

  - name: the server was never there
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '0x10' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="MeetpointDown",instance="a"}', value: 1 }]

  - name: one of two servers is gone, and so is its target
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x10 0x10' }
      - { series: 'up{job="meetpoint",instance="b"}', values: '1x20' }
      - { series: 'meetpoint_leading{job="meetpoint",instance="a"}', values: '1x10 stale' }
      - { series: 'meetpoint_leading{job="meetpoint",instance="b"}', values: '0x10 1x10' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="MeetpointDown",instance="a"}', value: 1 }]

  - name: Prometheus has the server under another name of the job, or has lost it
    interval: 1m
    input_series:
      - { series: 'up{job="rendezvous",instance="a"}', values: '1x30' }
      - { series: 'up{job="meetpoint",instance="b"}', values: '1x10 stale' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{ labels: '{alertname="MeetpointNotScraped"}', value: 1 }]

  - name: a server that ends soon after each start, and is there at each scrape
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x30' }
      - { series: 'process_start_time_seconds{job="meetpoint",instance="a"}', values: '0+60x30' }
      - { series: 'up{job="meetpoint",instance="b"}', values: '1x30' }
      - { series: 'process_start_time_seconds{job="meetpoint",instance="b"}', values: '5x20 6x10' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{ labels: '{alertname="MeetpointRestarts",instance="a"}', value: 1 }]

  - name: three servers of which none leads
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x10' }
      - { series: 'meetpoint_leading{job="meetpoint",instance="a"}', values: '0x10' }
      - { series: 'meetpoint_leading{job="meetpoint",instance="b"}', values: '0x10' }
      - { series: 'meetpoint_leading{job="meetpoint",instance="c"}', values: '1 1 stale' }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: [{ labels: '{alertname="MeetpointNoLeader",job="meetpoint"}', value: 1 }]

  - name: one certificate has ended, one has not been renewed, and one is only short-lived
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x10' }
      - { series: 'meetpoint_certificate_not_after_seconds{job="meetpoint",instance="a"}', values: '10x10' }
      - { series: 'meetpoint_certificate_not_after_seconds{job="meetpoint",instance="b"}', values: '600000x10' }
      - { series: 'meetpoint_certificate_not_after_seconds{job="meetpoint",instance="c"}', values: '500000x10' }
      - { series: 'meetpoint_warnings{job="meetpoint",instance="a",code="certificate_ended"}', values: '1x10' }
      - { series: 'meetpoint_warnings{job="meetpoint",instance="b",code="certificate_order"}', values: '1x10' }
      - { series: 'meetpoint_warnings{job="meetpoint",instance="c",code="certificate_order"}', values: '0x10' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="MeetpointCertificateEnds",instance="a"}', value: 1 }
          - { labels: '{alertname="MeetpointCertificateEnds",instance="b"}', value: 1 }

  - name: the disk is full from the start, and only joins come
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x20' }
      - { series: 'meetpoint_data_free_bytes{job="meetpoint",instance="a"}', values: '0x20' }
      - { series: 'meetpoint_joins_total{job="meetpoint",instance="a",outcome="joined",code="none"}', values: '0x20' }
      - { series: 'meetpoint_joins_total{job="meetpoint",instance="a",outcome="rejected",code="storage"}', values: '0x15 1x5' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="MeetpointDiskAlmostFull",instance="a"}', value: 1 }
          - { labels: '{alertname="MeetpointWritesRefused",instance="a"}', value: 1 }

  - name: requests for changes are refused, on one of two servers
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x20' }
      - { series: 'meetpoint_http_requests_total{job="meetpoint",instance="a",method="POST",route="/v1/audit",status="507"}', values: '_x10 1+1x10' }
      - { series: 'meetpoint_http_requests_total{job="meetpoint",instance="b",method="POST",route="/v1/audit",status="4xx"}', values: '0+60x20' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples: [{ labels: '{alertname="MeetpointWritesRefused",instance="a"}', value: 1 }]

  - name: every request fails from the first one on
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x20' }
      - { series: 'meetpoint_http_requests_total{job="meetpoint",instance="a",method="GET",route="/v1/status",status="5xx"}', values: '12+12x20' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="MeetpointServerErrors",instance="a"}', value: 1 }]

  - name: no commit is faster than two seconds
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x30' }
      - { series: 'meetpoint_sqlite_seconds_bucket{job="meetpoint",instance="a",operation="commit",le="2.0"}', values: '0x30' }
      - { series: 'meetpoint_sqlite_seconds_bucket{job="meetpoint",instance="a",operation="commit",le="5.0"}', values: '0+3x30' }
      - { series: 'meetpoint_sqlite_seconds_bucket{job="meetpoint",instance="a",operation="commit",le="+Inf"}', values: '0+3x30' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{ labels: '{alertname="MeetpointSlowDisk",instance="a"}', value: 1 }]

  - name: nobody has ever joined, and no pair has ever had a direct path
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x60' }
      - { series: 'meetpoint_joins_total{job="meetpoint",instance="a",outcome="joined",code="none"}', values: '0x60' }
      - { series: 'meetpoint_joins_total{job="meetpoint",instance="a",outcome="rejected",code="bad_token"}', values: '0+30x60' }
      - { series: 'meetpoint_introduction_outcomes_total{job="meetpoint",instance="a",nat="cone",peer_nat="cone",outcome="direct"}', values: '0x60' }
      - { series: 'meetpoint_introduction_outcomes_total{job="meetpoint",instance="a",nat="cone",peer_nat="cone",outcome="failed"}', values: '0+2x60' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - { labels: '{alertname="MeetpointJoinsRejected",instance="a"}', value: 1 }
          - { labels: '{alertname="MeetpointFewDirectPaths",instance="a"}', value: 1 }

  - name: the relay refuses one client in an hour, and then another one for want of ports
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x60' }
      - { series: 'meetpoint_relay_quota_refusals_total{job="meetpoint",instance="a",quota="allocations_per_user"}', values: '0x20 1x40' }
      - { series: 'meetpoint_relay_quota_refusals_total{job="meetpoint",instance="a",quota="ports"}', values: '0x50 1x10' }
    promql_expr_test:
      - expr: count by (alertname, quota) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples:
          - { labels: '{alertname="MeetpointRelayQuota",quota="allocations_per_user"}', value: 1 }
          - { labels: '{alertname="MeetpointRelayFull",quota="ports"}', value: 1 }

  - name: the relay drops packets because of its rates
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x20' }
      - { series: 'meetpoint_relay_dropped_total{job="meetpoint",instance="a",reason="rate_total"}', values: '0+6000x20' }
      - { series: 'meetpoint_relay_dropped_total{job="meetpoint",instance="a",reason="rate_per_user"}', values: '0+6000x20' }
    promql_expr_test:
      - expr: count by (alertname, reason) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="MeetpointRelayThrottled"}', value: 1 }
          - { labels: '{alertname="MeetpointRelayShareThrottled",reason="rate_per_user"}', value: 1 }

  - name: a slow reader, no descriptors, and a server that never ends
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x60' }
      - { series: 'meetpoint_event_stream_gaps_total{job="meetpoint",instance="a"}', values: '0x55 1x5' }
      - { series: 'process_open_fds{job="meetpoint",instance="a"}', values: '1000x60' }
      - { series: 'process_max_fds{job="meetpoint",instance="a"}', values: '1024x60' }
      - { series: 'meetpoint_draining{job="meetpoint",instance="a"}', values: '1x60' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - { labels: '{alertname="MeetpointEventsLost",instance="a"}', value: 1 }
          - { labels: '{alertname="MeetpointDescriptorsRunOut",instance="a"}', value: 1 }
          - { labels: '{alertname="MeetpointDraining",instance="a"}', value: 1 }

  - name: logs that work, with a follower and a group that catches up
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x60' }
      - { series: 'meetpoint_leading{job="meetpoint",instance="a"}', values: '1x60' }
      - { series: 'meetpoint_leading{job="meetpoint",instance="b"}', values: '0x60' }
      - { series: 'meetpoint_logs_writable{job="meetpoint",instance="a"}', values: '1x60' }
      - { series: 'meetpoint_logs_writable{job="meetpoint",instance="b"}', values: '0x60' }
      - { series: 'meetpoint_logs{job="meetpoint",instance="b"}', values: '3x60' }
      - { series: 'meetpoint_kept_messages{job="meetpoint",instance="b"}', values: '0x60' }
      - { series: 'meetpoint_logs_most_behind{job="meetpoint",instance="a"}', values: '90000-1000x60' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: []

  - name: logs are full, and nobody reads them
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x60' }
      - { series: 'meetpoint_leading{job="meetpoint",instance="a"}', values: '1x60' }
      - { series: 'meetpoint_logs_writable{job="meetpoint",instance="a"}', values: '0x60' }
      - { series: 'meetpoint_logs{job="meetpoint",instance="a"}', values: '3x60' }
      - { series: 'meetpoint_kept_messages{job="meetpoint",instance="a"}', values: '0x60' }
      - { series: 'meetpoint_logs_largest_cluster_bytes{job="meetpoint",instance="a"}', values: '9e9x60' }
      - { series: 'meetpoint_logs_quota_bytes{job="meetpoint",instance="a"}', values: '1e10x60' }
      - { series: 'meetpoint_logs_refused_full_total{job="meetpoint",instance="a"}', values: '0x55 1x5' }
      - { series: 'meetpoint_logs_most_behind{job="meetpoint",instance="a"}', values: '5000x60' }
      - { series: 'meetpoint_logs_dead_letters{job="meetpoint",instance="a"}', values: '1x60' }
      - { series: 'meetpoint_kept_messages_expired_total{job="meetpoint",instance="a"}', values: '0x55 1x5' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - { labels: '{alertname="MeetpointLogsReadOnly"}', value: 1 }
          - { labels: '{alertname="MeetpointLogsNearQuota"}', value: 1 }
          - { labels: '{alertname="MeetpointLogsFull"}', value: 1 }
          - { labels: '{alertname="MeetpointGroupFallsBehind"}', value: 1 }
          - { labels: '{alertname="MeetpointDeadLetters"}', value: 1 }
          - { labels: '{alertname="MeetpointKeptMessagesExpire"}', value: 1 }

  - name: one disk hangs, and another has a diverged copy
    interval: 1m
    input_series:
      - { series: 'up{job="meetpoint",instance="a"}', values: '1x10' }
      - { series: 'meetpoint_disk_hung{job="meetpoint",instance="a"}', values: '1x5 0x4' }
      - { series: 'meetpoint_diverged_copies{job="meetpoint",instance="b"}', values: '2x5 0x4' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="MeetpointDiskHung",instance="a"}', value: 1 }
          - { labels: '{alertname="MeetpointChangesLost",instance="b"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
