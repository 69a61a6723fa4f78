# Alerts for Prometheus: add this file to `rule_files`. Scrape the agents of each cluster (--metrics) as one job, whose
# name begins with `midge`.
groups:
  - name: midge
    rules:
      # A cluster without a council has the term 0. One with a claim heals itself in 75 s.
      - alert: MidgeNoLeader
        expr: count by (job) (midge_leader_known == 0 and midge_term > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Nodes that know no leader: {{ $value }}. `midge status` says why."

      - alert: MidgeTwoCouncils
        expr: max by (job) (midge_other_council) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Two councils were founded, and have not become one. Compare `midge voters` on the nodes.

      - alert: MidgeLostClaim
        expr: max by (job) (midge_lost_claim) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The claim names another council. Check that all nodes use the same store.

      # Only the leader is sure to know the present voters.
      - alert: MidgeVoterMissing
        expr: max by (job) (midge_voters - midge_live_voters and midge_leads == 1) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A voter is gone, and no member can replace it. Start it, or add a machine.

      # A rolling update hands the leadership over several times, too, but then it is over.
      - alert: MidgeLeaderChangesOften
        expr: changes(max by (job) (midge_term)[15m:1m]) >= 3
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The leader keeps changing. Look for slow voters, or raise `lease_ms`.

      # Failed members alone are no alert: a node that was stopped for good counts as failed for three days. Prometheus
      # reads one node after the other while a cluster scales, so only agents that have run for five minutes count.
      - alert: MidgeMembersMissing
        expr: |
          min by (job) (max_over_time(midge_members{state="alive"}[5m]) and ignoring (state) midge_uptime_seconds > 300)
          < count by (job) (midge_uptime_seconds > 300)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node lists fewer live members than there are agents. Check the network, the seeds and the keys.

      - alert: MidgeMemberTableFull
        expr: max by (job) (midge_partial) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The cluster has more members than a node has room for.

      - alert: MidgeAgentDown
        expr: up{job=~"midge.*"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The agent does not answer Prometheus.

      - alert: MidgeNotReady
        expr: midge_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node has not joined, or cannot vote yet. `midge status` says why.

      - alert: MidgeNodeSlow
        expr: midge_health > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node is slow, or badly connected.

      - alert: MidgeAgentBusy
        expr: rate(midge_loop_busy_seconds_total[5m]) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The agent works nearly all the time. `midge stats` shows on what.

      - alert: MidgeCannotWriteState
        expr: increase(midge_state_errors_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Writes to the state directory fail, and the node cannot vote without them. Check the disk.

      # A node without ClockBound has the status `unavailable` or `off`.
      - alert: MidgeClockNotSynchronized
        expr: midge_clock_status{status=~"free_running|unknown|disrupted"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: ClockBound has lost true time. Check its daemon and its time sources.
