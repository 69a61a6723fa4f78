# Tests of deploy/prometheus-rules.yml, for `promtool test rules`. Each series has one sample a minute: `1x9` is ten
# times 1, `0+2x9` rises by 2, and `_x9` is nine missing samples.
rule_files: [../deploy/prometheus-rules.yml]
tests:
  - name: a cluster hands over its leadership five times, while its nodes restart in turn
    interval: 1m
    input_series:
      - {series: 'up{job="midge",instance="a"}', values: 1x9 0x2 1x60}
      - {series: 'midge_ready{job="midge",instance="a"}', values: 1x9 _x3 0 1x60}
      - {series: 'midge_term{job="midge",instance="a"}', values: 5x9 _x3 6+1x4 10x60}
      - {series: 'midge_leader_known{job="midge",instance="a"}', values: 1x9 _x3 0 1 0 1x60}
      - {series: 'midge_term{job="midge",instance="b"}', values: 5x9 6x3 7+1x3 10x60}
      - {series: 'midge_leader_known{job="midge",instance="b"}', values: 1x9 0 1x60}
      - {series: 'midge_leads{job="midge",instance="b"}', values: 0x9 1x60}
      - {series: 'midge_voters{job="midge",instance="b"}', values: 3x70}
      - {series: 'midge_live_voters{job="midge",instance="b"}', values: 3x9 2x8 3x60}
      - {series: 'midge_health{job="midge",instance="b"}', values: 0x9 3 1 0x60}
      - {series: 'midge_loop_busy_seconds_total{job="midge",instance="a"}', values: 9000+1x9 _x3 0+1x60}
      - {series: 'midge_state_errors_total{job="midge",instance="b"}', values: 0x70}
      - {series: 'midge_clock_status{job="midge",instance="b",status="synchronized"}', values: 1x70}
    promql_expr_test: &never_fires
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: a cluster grows for 20 minutes, and shrinks to one voter; Prometheus reads b later than a
    interval: 1m
    input_series:
      - {series: 'midge_members{job="midge",instance="a",state="alive"}', values: 3+6x20 123-6x20 1x20}
      - {series: 'midge_members{job="midge",instance="a",state="failed"}', values: 0x20 0+6x20 122x20}
      - {series: 'midge_uptime_seconds{job="midge",instance="a"}', values: 900+60x62}
      - {series: 'midge_members{job="midge",instance="b",state="alive"}', values: 6+6x20 120-6x19 stale}
      - {series: 'midge_uptime_seconds{job="midge",instance="b"}', values: 0+60x40 stale}
      - {series: 'midge_leads{job="midge",instance="a"}', values: 1x62}
      - {series: 'midge_voters{job="midge",instance="a"}', values: 3x9 5x20 3x10 1x20}
      - {series: 'midge_live_voters{job="midge",instance="a"}', values: 3x9 5x19 4 3x9 2 1x20}
    promql_expr_test: *never_fires

  - name: a cluster has no council and no ClockBound, beside a larger cluster and another job
    interval: 1m
    input_series:
      - {series: 'midge_term{job="midge",instance="a"}', values: 0x60}
      - {series: 'midge_leader_known{job="midge",instance="a"}', values: 0x60}
      - {series: 'midge_leads{job="midge",instance="a"}', values: 0x60}
      - {series: 'midge_voters{job="midge",instance="a"}', values: 0x60}
      - {series: 'midge_live_voters{job="midge",instance="a"}', values: 0x60}
      - {series: 'midge_clock_status{job="midge",instance="a",status="unavailable"}', values: 1x60}
      - {series: 'midge_members{job="midge",instance="a",state="alive"}', values: 2x60}
      - {series: 'midge_uptime_seconds{job="midge",instance="a"}', values: 0+60x60}
      - {series: 'midge_members{job="midge-shop",instance="b",state="alive"}', values: 9x60}
      - {series: 'midge_uptime_seconds{job="midge-shop",instance="b"}', values: 0+60x60}
      - {series: 'up{job="redis",instance="c"}', values: 0x60}
    promql_expr_test: *never_fires

  # Each job has one fault, which has to raise its own alert and no other.
  - name: each alert fires
    interval: 1m
    input_series:
      - {series: 'midge_term{job="leaderless",instance="a"}', values: 5x60}
      - {series: 'midge_leader_known{job="leaderless",instance="a"}', values: 0x60}
      - {series: 'midge_other_council{job="two",instance="a"}', values: 1x60}
      - {series: 'midge_lost_claim{job="claim",instance="a"}', values: 1x60}
      - {series: 'midge_leads{job="voter",instance="a"}', values: 1x60}
      - {series: 'midge_voters{job="voter",instance="a"}', values: 3x60}
      - {series: 'midge_live_voters{job="voter",instance="a"}', values: 2x60}
      - {series: 'midge_term{job="restless",instance="a"}', values: 5+1x60}
      - {series: 'midge_members{job="split",instance="a",state="alive"}', values: 1x60}
      - {series: 'midge_uptime_seconds{job="split",instance="a"}', values: 0+60x60}
      - {series: 'midge_members{job="split",instance="b",state="alive"}', values: 1x60}
      - {series: 'midge_uptime_seconds{job="split",instance="b"}', values: 0+60x60}
      - {series: 'midge_partial{job="full",instance="a"}', values: 1x60}
      - {series: 'up{job="midge",instance="a"}', values: 0x60}
      - {series: 'midge_ready{job="alone",instance="a"}', values: 0x60}
      - {series: 'midge_health{job="slow",instance="a"}', values: 3x60}
      - {series: 'midge_loop_busy_seconds_total{job="busy",instance="a"}', values: 0+55x60}
      - {series: 'midge_state_errors_total{job="disk",instance="a"}', values: 0x55 1x4}
      - {series: 'midge_clock_status{job="clock",instance="a",status="unknown"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="MidgeNoLeader",job="leaderless"}', value: 1}
          - {labels: '{alertname="MidgeTwoCouncils",job="two"}', value: 1}
          - {labels: '{alertname="MidgeLostClaim",job="claim"}', value: 1}
          - {labels: '{alertname="MidgeVoterMissing",job="voter"}', value: 1}
          - {labels: '{alertname="MidgeLeaderChangesOften",job="restless"}', value: 1}
          - {labels: '{alertname="MidgeMembersMissing",job="split"}', value: 1}
          - {labels: '{alertname="MidgeMemberTableFull",job="full"}', value: 1}
          - {labels: '{alertname="MidgeAgentDown",job="midge"}', value: 1}
          - {labels: '{alertname="MidgeNotReady",job="alone"}', value: 1}
          - {labels: '{alertname="MidgeNodeSlow",job="slow"}', value: 1}
          - {labels: '{alertname="MidgeAgentBusy",job="busy"}', value: 1}
          - {labels: '{alertname="MidgeCannotWriteState",job="disk"}', value: 1}
          - {labels: '{alertname="MidgeClockNotSynchronized",job="clock"}', value: 1}
