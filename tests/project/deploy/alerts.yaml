# The alerts for a fleet of two hosts; for `promtool test rules` (test_deploy.py).
rule_files: [../../../deploy/prometheus-rules.yaml]
evaluation_interval: 30s
tests:
  - name: a fleet that is well says nothing
    interval: 30s
    input_series:
      - {series: 'up{job="web", instance="a"}', values: 1x20}
      - {series: 'peerage_up{job="web", instance="a", port="7946"}', values: 1x20}
      - {series: 'peerage_members{job="web", instance="a", port="7946"}', values: 2x20}
      - {series: 'peerage_members{job="web", instance="b", port="7946"}', values: 2x20}
      - {series: 'peerage_state{job="web", instance="a", port="7946"}', values: 3x20}
      - {series: 'peerage_redis_state{job="web", instance="a", port="7946"}', values: 2x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m}

  - name: each fault has its alert
    interval: 30s
    input_series:
      # b is gone after two minutes; of its workers nothing is heard any more
      - {series: 'up{job="web", instance="a"}', values: 1x20}
      - {series: 'up{job="web", instance="b"}', values: 1x4 0x16}
      - {series: 'up{job="other", instance="b"}', values: 0x20}
      - {series: 'peerage_up{job="web", instance="b", port="7946"}', values: 1x4 stale}
      # a stopped worker
      - {series: 'peerage_up{job="web", instance="a", port="7946"}', values: 1x20}
      - {series: 'peerage_up{job="web", instance="a", port="7947"}', values: 1x4 0x16}
      # one that lost its address, seen in every third scrape
      - {series: 'peerage_state{job="web", instance="a", port="7946"}', values: 3 _ 6 _ _ 6 _ _ 6 _ _ 6 _ _ 6 _ _ 6 _ _ 6}
      - {series: 'peerage_redis_state{job="web", instance="a", port="7946"}', values: 2x4 3x16}
    promql_expr_test:
      - expr: count by (alertname, instance, port) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="PeerageTargetDown", instance="b"}', value: 1}
          - {labels: '{alertname="PeerageWorkerSilent", instance="a", port="7947"}', value: 1}
          - {labels: '{alertname="PeerageAddressConflict", instance="a", port="7946"}', value: 1}
          - {labels: '{alertname="PeerageRedisAway", instance="a", port="7946"}', value: 1}

  - name: a worker that sees nobody, met by every third scrape
    interval: 30s
    input_series:
      - {series: 'peerage_members{job="web", instance="a", port="7946"}', values: 2x20}
      - {series: 'peerage_members{job="web", instance="a", port="7947"}', values: 3 _ 1 _ _ 1 _ _ 1 _ _ 1 _ _ 1 _ _ 1 _ _ 1}
    promql_expr_test:
      - expr: count by (alertname, port) (ALERTS{alertname="PeerageAlone", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="PeerageAlone", port="7947"}', value: 1}]

  - name: a host that is alone has one alert, however many workers it has
    interval: 30s
    input_series:
      - {series: 'peerage_host_alone{job="web", instance="a", port="7946"}', values: 0x4 1x16}
      - {series: 'peerage_host_alone{job="web", instance="a", port="7947"}', values: 0x4 1x16}
      - {series: 'peerage_host_alone{job="web", instance="b", port="7946"}', values: 1 0x19}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="PeerageHostAlone", instance="a"}', value: 1}]

  - name: a firewall parts four hosts into pairs; a rolling update and a job without the layer are no split
    interval: 30s
    input_series:
      - {series: 'peerage_members{job="web", instance="a", port="7946"}', values: 4x4 2x16}
      - {series: 'peerage_members{job="web", instance="b", port="7946"}', values: 4x4 2x16}
      - {series: 'peerage_members{job="web", instance="c", port="7946"}', values: 4x4 2x16}
      - {series: 'peerage_members{job="web", instance="d", port="7946"}', values: 4x4 2x16}
      - {series: 'peerage_hosts_missing{job="web", instance="a", port="7946"}', values: 0x4 2x16}
      - {series: 'peerage_hosts_missing{job="web", instance="c", port="7946"}', values: 0x4 2x16}
      - {series: 'peerage_members{job="rolls", instance="a", port="7946"}', values: 2x16 2 3 2 2}
      - {series: 'peerage_members{job="rolls", instance="old", port="7946"}', values: 2x16 2 3 stale}
      - {series: 'peerage_members{job="rolls", instance="new", port="7946"}', values: _x17 1 3 2 2}
      - {series: 'peerage_hosts_missing{job="rolls", instance="a", port="7946"}', values: 0x16 1 1 1 0}
      - {series: 'peerage_hosts_lost{job="pods", instance="a", port="7946"}', values: 0x4 1x16}
      - {series: 'peerage_members{job="off", instance="a"}', values: 0x20}
      - {series: 'peerage_members{job="off", instance="b"}', values: 0x20}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="PeerageFleetSplit", job="web"}', value: 1}
          - {labels: '{alertname="PeerageHostsMissing", job="web"}', value: 1}
          - {labels: '{alertname="PeerageHostsLost", job="pods"}', value: 1}

  - name: a schedule has one alert, however many hosts report it
    interval: 30s
    input_series:
      - {series: 'peerage_schedule_overdue{job="web", instance="a", schedule="mail"}', values: 0x4 1x16}
      - {series: 'peerage_schedule_overdue{job="web", instance="b", schedule="mail"}', values: 0x4 1x16}
      - {series: 'peerage_schedule_overdue{job="web", instance="a", schedule="bills"}', values: 0x20}
      - {series: 'peerage_schedule_last_run_failed{job="web", instance="a", schedule="bills"}', values: 0x4 1x16}
    promql_expr_test:
      - expr: count by (alertname, schedule) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="PeerageScheduleOverdue", schedule="mail"}', value: 1}
          - {labels: '{alertname="PeerageScheduleFailed", schedule="bills"}', value: 1}

  - name: values that were set are at risk, or lost; a single worker and one repair are fine
    interval: 30s
    input_series:
      - {series: 'peerage_owned_share{job="web", instance="a", port="7946"}', values: 0.5x40}
      - {series: 'peerage_under_replicated{job="web", instance="a", port="7946"}', values: 0x4 7x36}
      - {series: 'peerage_horizon_seconds{job="web", instance="a", port="7946"}', values: 900x4 120x36}
      - {series: 'peerage_repairs_total{job="web", instance="a", port="7946"}', values: 0+1x40}
      - {series: 'peerage_evicted_sets_total{job="web", instance="a", port="7946"}', values: 0x30 5x10}
      - {series: 'peerage_sets_emptied_total{job="web", instance="a", port="7946"}', values: 0x30 9x10}
      - {series: 'peerage_replica_pairs_lost_total{job="web", instance="a", port="7946"}', values: 0x40}
      - {series: 'peerage_sets_emptied_total{job="web", instance="b", port="7946"}', values: 0x40}
      - {series: 'peerage_replica_pairs_lost_total{job="web", instance="b", port="7946"}', values: 0x30 1x10}
      - {series: 'peerage_journal_state{job="web", instance="b", port="7946"}', values: 1x30 6x10}
      - {series: 'peerage_journal_state{job="web", instance="single", port="7946"}', values: 1x30 3x10}
      - {series: 'peerage_owned_share{job="web", instance="single", port="7946"}', values: 1x40}
      - {series: 'peerage_under_replicated{job="web", instance="single", port="7946"}', values: 7x40}
      - {series: 'peerage_repairs_total{job="web", instance="single", port="7946"}', values: 0x30 1x10}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="PeerageUnderReplicated", instance="a"}', value: 1}
          - {labels: '{alertname="PeerageSetValuesEvicted", instance="a"}', value: 1}
          - {labels: '{alertname="PeerageSetValuesLost", instance="a"}', value: 1}
          - {labels: '{alertname="PeerageHorizonShort", instance="a"}', value: 1}
          - {labels: '{alertname="PeerageRepairsFrequent", instance="a"}', value: 1}
          - {labels: '{alertname="PeerageSetValuesLost", instance="b"}', value: 1}
          - {labels: '{alertname="PeerageJournalFails", instance="b"}', value: 1}

  - name: a database that is not polled has one alert, and a pause after a slow poll has none
    interval: 30s
    input_series:
      - {series: 'peerage_poll_age_seconds{job="web", instance="a", database="db:5432/shop"}', values: 0+30x20}
      - {series: 'peerage_poll_age_seconds{job="web", instance="b", database="db:5432/shop"}', values: 0+30x20}
      - {series: 'peerage_poll_age_seconds{job="web", instance="a", database="db:5432/blog"}', values: 1x17 30 60 90}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 2m}
      - expr: count by (alertname, database) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="PeeragePollsFail", database="db:5432/shop"}', value: 1}]

  - name: a member that only gossip reaches, and functions that fail behind stale results
    interval: 30s
    input_series:
      - {series: 'peerage_unreachable{job="web", instance="a", port="7946", member="10.0.0.2:7946", cause="mtu"}', values: 1x20}
      - {series: 'peerage_function_stale_age_seconds{job="web", cache="c", function="rates", cause="OSError"}', values: 60+30x13 stale}
      - {series: 'peerage_function_stale_age_seconds{job="web", cache="c", function="rates", cause="KeyError"}', values: _x14 480+30x6}
      - {series: 'peerage_function_stale_age_seconds{job="web", cache="c", function="brief", cause="OSError"}', values: _x17 60+30x3}
    promql_expr_test:
      - expr: count by (alertname, member, cause, function) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="PeerageMemberUnreachable", member="10.0.0.2:7946", cause="mtu"}', value: 1}
          - {labels: '{alertname="PeerageServingStale", function="rates"}', value: 1}

  - name: an origin alerts if its requests fail, its streams break or it hangs, but not if it is slow or has a few failures
    interval: 30s
    input_series:
      - {series: 'peerage_function_requests_total{job="web", function="down", outcome="answered"}', values: 0x20}
      - {series: 'peerage_function_requests_total{job="web", function="down", outcome="failed"}', values: 0+50x20}
      - {series: 'peerage_function_broken_streams_total{job="web", function="down"}', values: 0x20}
      - {series: 'peerage_function_requests_total{job="web", function="breaks", outcome="answered"}', values: 0+50x20}
      - {series: 'peerage_function_requests_total{job="web", function="breaks", outcome="failed"}', values: 0x20}
      - {series: 'peerage_function_broken_streams_total{job="web", function="breaks"}', values: 0+40x20}
      - {series: 'peerage_function_requests_total{job="web", function="well", outcome="answered"}', values: 0+50x20}
      - {series: 'peerage_function_requests_total{job="web", function="well", outcome="failed"}', values: 0+1x20}
      - {series: 'peerage_function_broken_streams_total{job="web", function="well"}', values: 0x20}
      - {series: 'peerage_function_requests_total{job="web", function="hangs", outcome="answered"}', values: 5x20}
      - {series: 'peerage_function_requests_total{job="web", function="hangs", outcome="failed"}', values: 0x20}
      - {series: 'peerage_function_broken_streams_total{job="web", function="hangs"}', values: 0x20}
      - {series: 'peerage_function_silent_seconds{job="web", function="hangs"}', values: 0+30x20}
      - {series: 'peerage_function_requests_total{job="web", function="slow", outcome="answered"}', values: 0+1x20}
      - {series: 'peerage_function_requests_total{job="web", function="slow", outcome="failed"}', values: 0x20}
      - {series: 'peerage_function_broken_streams_total{job="web", function="slow"}', values: 0x20}
      - {series: 'peerage_function_silent_seconds{job="web", function="slow"}', values: 90x20}
    promql_expr_test:
      - expr: count by (alertname, function) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="PeerageUpstreamFails", function="down"}', value: 1}
          - {labels: '{alertname="PeerageUpstreamFails", function="breaks"}', value: 1}
          - {labels: '{alertname="PeerageUpstreamHangs", function="hangs"}', value: 1}

  - name: one kind of request alerts beside healthy ones, but not if it is slow or some visitors get a 401
    interval: 30s
    input_series:
      - {series: 'peerage_function_fetches_total{job="web", function="api", kind="GET", outcome="good"}', values: 0+900x20}
      - {series: 'peerage_function_fetches_total{job="web", function="api", kind="GET", outcome="rejected"}', values: 0+300x20}
      - {series: 'peerage_function_fetches_total{job="web", function="api", kind="model down", outcome="failed"}', values: 0+10x20}
      - {series: 'peerage_function_failure_age_seconds{job="web", function="api", kind="model down", cause="HTTP 500"}', values: 1x20}
      - {series: 'peerage_function_fetches_total{job="web", function="api", kind="model shut", outcome="rejected"}', values: 0+10x20}
      - {series: 'peerage_function_hang_seconds{job="web", function="api", kind="model hangs"}', values: 0+30x20}
      - {series: 'peerage_function_hang_seconds{job="web", function="api", kind="model slow"}', values: 90x20}
      - {series: 'peerage_function_fetches_total{job="web", function="api", kind="model slow", outcome="good"}', values: 0+1x20}
    promql_expr_test:
      - expr: count by (alertname, kind) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="PeerageUpstreamFails", kind="model down"}', value: 1}
          - {labels: '{alertname="PeerageUpstreamRejects", kind="model shut"}', value: 1}
          - {labels: '{alertname="PeerageUpstreamHangs", kind="model hangs"}', value: 1}
    alert_rule_test:
      - alertname: PeerageUpstreamFails
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: web, function: api, kind: model down}
            exp_annotations:
              summary: 100% of the requests to api (model down) fail, last with HTTP 500
              action: Check that upstream, and the network to it

  - name: a breaker alerts once for all workers, also if trials close it for moments, but not if it was open briefly
    interval: 30s
    input_series:
      - {series: 'peerage_throttle_breaker_open{job="web", instance="a", port="7946", throttle="down"}', values: 0 1x20}
      - {series: 'peerage_throttle_breaker_open{job="web", instance="b", port="7946", throttle="down"}', values: 0 1x20}
      - {series: 'peerage_throttle_breaker_open{job="web", instance="a", port="7946", throttle="flaps"}', values: 1 0 1 0 1 0 1 0 1 0}
      - {series: 'peerage_throttle_breaker_open{job="web", instance="a", port="7946", throttle="brief"}', values: 0x3 1 0x16}
    promql_expr_test:
      - expr: count by (alertname, throttle) (max_over_time(ALERTS{alertstate="firing"}[4m]))
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="PeerageBreakerOpen", throttle="down"}', value: 1}
          - {labels: '{alertname="PeerageBreakerOpen", throttle="flaps"}', value: 1}

  - name: a pause alerts once it has lasted for ten minutes
    interval: 30s
    input_series:
      - {series: 'peerage_throttle_paused_seconds{job="web", instance="a", port="7946", throttle="long"}', values: 3600-30x30}
      - {series: 'peerage_throttle_paused_seconds{job="web", instance="a", port="7947", throttle="long"}', values: 3600-30x30}
      - {series: 'peerage_throttle_paused_seconds{job="web", instance="a", port="7946", throttle="short"}', values: 300-30x10 0x20}
    alert_rule_test:
      - {alertname: PeerageThrottlePaused, eval_time: 9m}
      - alertname: PeerageThrottlePaused
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: web, throttle: long}
            exp_annotations:
              summary: The throttle long has been paused for ten minutes, and 49m 0s are left
              action: peerage throttle says who paused it, and peerage throttle NAME resume ends the pause

  - name: a high share of refusals alerts, unless an open breaker explains it
    interval: 30s
    input_series:
      - {series: 'peerage_throttle_refused_total{job="web", instance="a", port="7946", throttle="tight"}', values: 0+50x30}
      - {series: 'peerage_throttle_entered_total{job="web", instance="a", port="7946", throttle="tight"}', values: 0+50x30}
      - {series: 'peerage_throttle_refused_total{job="web", instance="a", port="7947", throttle="tight"}', values: 0x30}
      - {series: 'peerage_throttle_entered_total{job="web", instance="a", port="7947", throttle="tight"}', values: 0+100x30}
      - {series: 'peerage_throttle_refused_total{job="web", instance="a", port="7946", throttle="roomy"}', values: 0+5x30}
      - {series: 'peerage_throttle_entered_total{job="web", instance="a", port="7946", throttle="roomy"}', values: 0+95x30}
      - {series: 'peerage_throttle_refused_total{job="web", instance="a", port="7946", throttle="idle"}', values: 7x30}
      - {series: 'peerage_throttle_entered_total{job="web", instance="a", port="7946", throttle="idle"}', values: 0x30}
      - {series: 'peerage_throttle_refused_total{job="web", instance="a", port="7946", throttle="down"}', values: 0+99x30}
      - {series: 'peerage_throttle_entered_total{job="web", instance="a", port="7946", throttle="down"}', values: 0+1x30}
      - {series: 'peerage_throttle_breaker_open{job="web", instance="a", port="7946", throttle="down"}', values: 1x30}
    alert_rule_test:
      - alertname: PeerageThrottleRefuses
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: warning, job: web, throttle: tight}
            exp_annotations:
              summary: The throttle tight refuses 25% of its callers
              action: "peerage throttle says why: a limit, repeated pauses, or a block that keeps its slot"

  - name: workers that count alone alert once for their host, but not while the decider changes
    interval: 30s
    input_series:
      - {series: 'peerage_throttles_sharing{job="web", instance="a", port="7946"}', values: 0x4 1 0x15}
      - {series: 'peerage_throttles_sharing{job="web", instance="b", port="7946"}', values: 0 1x20}
      - {series: 'peerage_throttles_sharing{job="web", instance="b", port="7947"}', values: 0 1x20}
    promql_expr_test:
      - expr: count by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[5m]))
        eval_time: 5m
        exp_samples: [{labels: '{alertname="PeerageThrottlesCountAlone", instance="b"}', value: 1}]
