# Alerts for a Holdfast cluster.  They want the jobs and the label `cluster` of prometheus.yml.
#
# severity: page     somebody must look now: locks can't be taken, or soon can't
#           warning  somebody must look today
#
# runbook_url names a section of this version's manual.  If your copy of it has an address, put that in front:
#     sed -i 's,runbook_url: docs/,runbook_url: https://git.example.com/holdfast/docs/,' holdfast.rules.yml
groups:
  - name: holdfast-cluster
    rules:
      - alert: HoldfastNoLeader
        # A node that is down has no state; when all are, there would be nothing to count.
        expr: sum by (cluster) (holdfast_node_state{state="leader"} or up{job="holdfast-node"} * 0) < 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: no node leads"
          description: No lock can be taken or renewed. Are a majority of the nodes up, and do they reach one another?
          runbook_url: docs/alerts.md#holdfastnoleader

      - alert: HoldfastNodeDown
        expr: up{job="holdfast-node"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the node does not answer"
          description: It is down, or its event loop stands still. See its log; docs/operate.md#replace-a-damaged-node tells how to replace a damaged one.
          runbook_url: docs/alerts.md#holdfastnodedown

      - alert: HoldfastNoMajoritySoon
        expr: holdfast_node_voters_in_touch - floor(holdfast_node_voters / 2) <= 1 and holdfast_node_voters > 2
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.cluster }}: one more failure and there is no majority"
          description: A voter is down or cut off. Repair it, or replace it.
          runbook_url: docs/alerts.md#holdfastnomajoritysoon

      - alert: HoldfastNodeNotReady
        expr: holdfast_node_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: not ready"
          description: It knows no leader, or has not caught up. Its /readyz says which.
          runbook_url: docs/alerts.md#holdfastnodenotready

      - alert: HoldfastTablesDiffer
        expr: increase(holdfast_node_tables_differ_total[15m]) > 0.5
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: another node has a different lock table"
          description: A node that a majority contradicts stops, and its log says so. docs/operate.md#replace-a-damaged-node tells how to replace it.
          runbook_url: docs/alerts.md#holdfasttablesdiffer

      - alert: HoldfastVersionsDiffer
        expr: count by (cluster) (count by (cluster, version) (holdfast_build_info{component="node"})) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: its nodes run {{ $value }} versions for a day"
          description: An upgrade was not finished. Until it is, the cluster does not use what is new; docs/upgrading.md tells how to go on, or back.
          runbook_url: docs/alerts.md#holdfastversionsdiffer

      - alert: HoldfastNodeLags
        expr: holdfast_node_apply_lag_entries > 4096 or holdfast_node_peer_lag_entries > 4096
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a node lags {{ $value }} log entries behind"
          description: A slow disk or network, or too little CPU.
          runbook_url: docs/alerts.md#holdfastnodelags

      - alert: HoldfastLeaderChanges
        expr: max by (cluster) (increase(holdfast_node_leader_changes_total[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the leader changes again and again"
          description: Each change costs clients some hundred milliseconds. Look for stalls, slow disks and a bad network.
          runbook_url: docs/alerts.md#holdfastleaderchanges

      - alert: HoldfastCommitSlow
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(holdfast_node_commit_duration_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: 1 % of the commits take {{ $value | humanizeDuration }} and more"
          description: Compare store writes (disk) and read rounds (network) on the dashboard.
          runbook_url: docs/alerts.md#holdfastcommitslow

      - alert: HoldfastDiskSlow
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(holdfast_node_store_write_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: 1 % of the log's writes take {{ $value | humanizeDuration }} and more"
          description: The disk is slow or shared with something that writes much.
          runbook_url: docs/alerts.md#holdfastdiskslow

      - alert: HoldfastLoopStalls
        expr: increase(holdfast_node_loop_turn_duration_seconds_count[10m]) - ignoring (le) increase(holdfast_node_loop_turn_duration_seconds_bucket{le="0.131072"}[10m]) > 0.5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the event loop was busy for more than 131 ms at a stretch"
          description: Such a node misses heartbeats and may lose leadership. Too little CPU, or very many leases that ended at once.
          runbook_url: docs/alerts.md#holdfastloopstalls

      - alert: HoldfastSnapshotsFail
        expr: increase(holdfast_node_snapshots_total{result="failed"}[30m]) > 0.5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a snapshot failed"
          description: The log grows until one succeeds. The node's log says why; often the disk is full.
          runbook_url: docs/alerts.md#holdfastsnapshotsfail

      - alert: HoldfastLockTableFull
        expr: |
          holdfast_node_holds / ignoring (of) holdfast_node_limit{of="holds"} > 0.8
            or holdfast_node_waiters / ignoring (of) holdfast_node_limit{of="waiters"} > 0.8
            or holdfast_node_sessions / ignoring (of) holdfast_node_limit{of="sessions"} > 0.8
            or holdfast_node_directories / ignoring (of) holdfast_node_limit{of="directories"} > 0.8
            or holdfast_node_quota_used{of!~"file.*"} / ignoring (user) group_left holdfast_node_quota > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a bound of the lock table is used to {{ $value | humanizePercentage }}"
          description: Beyond the bound requests are refused (ENOSPC, "limit"). Are locks left behind that nobody releases?
          runbook_url: docs/alerts.md#holdfastlocktablefull

      - alert: HoldfastFilesFull
        expr: |
          holdfast_node_files / ignoring (of) holdfast_node_limit{of="files"} > 0.8
            or holdfast_node_file_bytes / ignoring (of) holdfast_node_limit{of="file_bytes"} > 0.8
            or holdfast_node_quota_used{of=~"file.*"} / ignoring (user) group_left holdfast_node_quota > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the room for small files is used to {{ $value | humanizePercentage }}"
          description: Beyond it no file can be made or get longer (ENOSPC). "holdfast ls" lists those that nobody holds; remove what nobody needs.
          runbook_url: docs/alerts.md#holdfastfilesfull

      - alert: HoldfastBusy
        expr: sum by (cluster, instance) (rate(holdfast_node_request_failures_total{reason="busy"}[5m])) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: refuses {{ $value | humanize }} requests a second as too many"
          description: Queues are full; more load comes than the cluster can do.
          runbook_url: docs/alerts.md#holdfastbusy

      - alert: HoldfastConnectionsFull
        expr: holdfast_node_connections / holdfast_node_connections_max > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of its client connections are in use"
          description: When all are in use, new mounts, gateways and commands are refused. Look for programs that open many.
          runbook_url: docs/alerts.md#holdfastconnectionsfull

  - name: holdfast-clients
    rules:
      - alert: HoldfastMountDown
        expr: up{job="holdfast-mount"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the mount's daemon does not answer"
          description: Programs on that machine take no locks there, and those that the mount held end with its session. See its log, and mount it again.
          runbook_url: docs/alerts.md#holdfastmountdown

      - alert: HoldfastGatewayDown
        expr: up{job="holdfast-gateway"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the gateway does not answer"
          description: Clients that know only this gateway take no locks. See its log; exit status 2 means wrong options.
          runbook_url: docs/alerts.md#holdfastgatewaydown

      - alert: HoldfastClientCutOff
        expr: holdfast_client_in_touch == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: no leader answers it"
          description: A mount or gateway that does not reach the cluster takes no locks, and loses those it has. Other instances well? Then look at its network and certificate.
          runbook_url: docs/alerts.md#holdfastclientcutoff

      - alert: HoldfastGatewayNotReady
        expr: holdfast_gateway_ready == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: not ready"
          description: No majority answers it, or it has no keys for tokens. Its /readyz says which.
          runbook_url: docs/alerts.md#holdfastgatewaynotready

      - alert: HoldfastGatewayKeysOld
        expr: holdfast_gateway_token_keys_age_seconds > 7200
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the keys for access tokens can't be refreshed"
          description: After 24 hours without a refresh it accepts no token any more. Its log says why the key server (--jwks) gives none.
          runbook_url: docs/alerts.md#holdfastgatewaykeysold

      - alert: HoldfastLostHolds
        expr: increase(holdfast_mount_lost_holds_total[10m]) > 0.5
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: lost {{ $value | printf `%.0f` }} locks ({{ $labels.kind }}) that its processes held"
          description: They were told (ESTALE, lost=). Not renewed in time, cut off from the cluster, or broken by an operator.
          runbook_url: docs/alerts.md#holdfastlostholds

      - alert: HoldfastJeopardy
        expr: max_over_time(holdfast_mount_session_state{state=~"jeopardy|lost"}[1m]) == 1
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }}: its session is {{ if eq $labels.state "lost" }}lost{{ else }}in jeopardy{{ end }}'
          description: The mount does not reach the cluster, and loses, or has lost, the locks that hang on its session.
          runbook_url: docs/alerts.md#holdfastjeopardy

      - alert: HoldfastRateLimited
        expr: |
          sum by (cluster, instance) (rate(holdfast_gateway_rate_limited_total[5m])) > 1
            or sum by (cluster, instance) (rate(holdfast_mount_rate_limited_total[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: refuses {{ $value | humanize }} requests a second for their rate"
          description: Somebody asks more often than the limits allow (rate=, --rate-subject, --rate-owner). The log names him.
          runbook_url: docs/alerts.md#holdfastratelimited

      - alert: HoldfastDenied
        expr: |
          sum by (cluster, instance) (increase(holdfast_gateway_denied_total[5m])) > 50
            or sum by (cluster, instance) (increase(holdfast_node_request_failures_total{reason="denied"}[5m])) > 50
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | printf `%.0f` }} requests in 5 minutes were not allowed"
          description: A wrong policy or expired tokens, or somebody tries what he may not do. The log names him.
          runbook_url: docs/alerts.md#holdfastdenied

      - alert: HoldfastGatewayErrors
        expr: |
          sum by (cluster, instance) (rate(holdfast_gateway_requests_total{status=~"5.."}[5m]))
            / sum by (cluster, instance) (rate(holdfast_gateway_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of its answers are errors"
          description: They are no fault of the callers. Has the cluster an alert, too? Else the gateway's log says what failed.
          runbook_url: docs/alerts.md#holdfastgatewayerrors

      - alert: HoldfastAuditLost
        expr: |
          increase(holdfast_node_audit_dropped_total[15m]) > 0.5
            or increase(holdfast_gateway_audit_dropped_total[15m]) > 0.5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | printf `%.0f` }} lines of the audit are lost"
          description: The file can't be written (is its disk full?), or lines come faster than it takes them. What was granted, ended or denied meanwhile is not told.
          runbook_url: docs/alerts.md#holdfastauditlost

  - name: holdfast-machines
    rules:
      - alert: HoldfastCertificateEnds
        expr: holdfast_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: its certificate ({{ $labels.certificate }}) {{ if gt $value 0.0 }}ends in {{ $value | humanizeDuration }}{{ else }}has ended{{ end }}"
          description: Put a new one in its place and send SIGHUP. With a certificate that has ended nobody lets it in.
          runbook_url: docs/alerts.md#holdfastcertificateends

      - alert: HoldfastCertificateEndsNow
        expr: holdfast_certificate_expiry_timestamp_seconds - time() < 2 * 86400
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: its certificate ({{ $labels.certificate }}) {{ if gt $value 0.0 }}ends in {{ $value | humanizeDuration }}{{ else }}has ended{{ end }}"
          description: Put a new one in its place and send SIGHUP. With a certificate that has ended nobody lets it in.
          runbook_url: docs/alerts.md#holdfastcertificateends

      - alert: HoldfastDiskFull
        expr: holdfast_disk_free_bytes / holdfast_disk_size_bytes < 0.1 or holdfast_disk_free_bytes < 1e9
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: little room is left for its data"
          description: A node whose disk is full stops.
          runbook_url: docs/alerts.md#holdfastdiskfull

      - alert: HoldfastDescriptors
        expr: process_open_fds{job=~"holdfast-.*"} / process_max_fds{job=~"holdfast-.*"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of its descriptors are open"
          description: Without descriptors it takes no new connection. Raise LimitNOFILE= in its unit, or look for what opens so many.
          runbook_url: docs/alerts.md#holdfastdescriptors

      - alert: HoldfastRestarts
        expr: changes(process_start_time_seconds{job=~"holdfast-.*"}[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: restarts again and again"
          description: It ends again and again. Its log says why.
          runbook_url: docs/alerts.md#holdfastrestarts
