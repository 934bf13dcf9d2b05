# Alerts for Prometheus: name this file in `rule_files`, and scrape all nodes. The targets of one mesh share
# the labels `job`, `namespace` and `mesh`; the last two may be absent. `runbook` is a path in the zmqnet
# package. Each node reports the jobs of the whole mesh, hence `max`. An alert on what is gone ends with its
# window.
# A rule on a rate waits longer than its window, so that a single error fires nothing. A second, longer
# window catches rare work that fails every time.
groups:
  - name: zmqnet-members
    rules:
      # The last part is for targets that have only gained the label `mesh`.
      - alert: ZmqnetMeshGone
        expr: >-
          count by (job, namespace, mesh) (last_over_time(zmqnet_peers[1d]))
          unless count by (job, namespace, mesh) (zmqnet_peers)
          unless count by (job, namespace, mesh) (
            last_over_time(zmqnet_peers{mesh=""}[1d]) and on (job, instance) zmqnet_peers)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No node of the mesh answers Prometheus
          runbook: docs/operate/troubleshoot.md#a-node-does-not-start
      - alert: ZmqnetMeshSplit
        expr: >-
          min by (job, namespace, mesh) (zmqnet_peers{state="alive"}) + 1
          < count by (job, namespace, mesh) (zmqnet_peers{state="alive"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A node sees fewer members than Prometheus does
          runbook: docs/operate/troubleshoot.md#a-node-does-not-connect
      - alert: ZmqnetMemberDead
        expr: >-
          max by (job, namespace, mesh) (zmqnet_peers{state="dead"}
            unless ignoring (state) zmqnet_peers{state="dead"} <= ignoring (state) zmqnet_replaced_peers) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A member has crashed or is cut off
          runbook: docs/operate/troubleshoot.md#a-member-is-dead-or-busy
      - alert: ZmqnetInvitationExpires
        expr: >-
          min by (job, namespace, mesh, role, invitation) (
            zmqnet_invitation_expiry_timestamp_seconds - time() < 14 * 86400
            < (zmqnet_invitation_expiry_timestamp_seconds - zmqnet_invitation_issue_timestamp_seconds) / 4)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The invitation of {{ $labels.invitation }} expires in {{ $value | humanizeDuration }}
          description: Run zmqnet keys invite '{{ $labels.invitation }}' --renew OLD_FILE
          runbook: docs/reference/security.md#revoke-replace-expire
      - alert: ZmqnetMessagesDropped
        expr: rate(zmqnet_messages_dropped_total[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The queues of {{ $labels.instance }} drop messages
          runbook: docs/operate/troubleshoot.md#a-member-is-dead-or-busy
  - name: zmqnet-calls
    rules:
      - alert: ZmqnetServiceMissing
        expr: max by (job, namespace, mesh) (zmqnet_missing_services) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No member handles a verb that is needed
          runbook: docs/operate/troubleshoot.md#a-call-finds-no-worker
      - alert: ZmqnetCallsFail
        expr: >-
          sum by (job, namespace, mesh, verb) (rate(zmqnet_calls_total{result="failed"}[2m]))
          / sum by (job, namespace, mesh, verb) (rate(zmqnet_calls_total{result!="aborted"}[2m])) > 0.05
          or sum by (job, namespace, mesh, verb) (increase(zmqnet_calls_total{result="failed"}[1h])) > 2.5
          unless sum by (job, namespace, mesh, verb) (increase(zmqnet_calls_total{result="done"}[1h])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: More than 5 % of the calls of {{ $labels.verb }} fail
          runbook: docs/operate/troubleshoot.md#calls-fail
  - name: zmqnet-topics
    rules:
      - alert: ZmqnetSubscriptionStuck
        expr: max by (job, namespace, mesh, instance, filter) (zmqnet_subscriptions_stuck) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A handler of {{ $labels.filter }} takes no messages
          runbook: docs/operate/troubleshoot.md#a-subscriber-misses-messages
      - alert: ZmqnetSubscriptionGaps
        expr: sum by (job, namespace, mesh, filter) (rate(zmqnet_subscription_losses_total[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Subscribers of {{ $labels.filter }} keep missing messages
          runbook: docs/operate/troubleshoot.md#a-subscriber-misses-messages
      # The window is short, because groups get retired. Those of MQTT devices end with their sessions.
      - alert: ZmqnetGroupGone
        expr: >-
          count by (job, namespace, mesh, group, filter) (
            last_over_time(zmqnet_group_members{group!~"[$].*"}[1h]))
          unless count by (job, namespace, mesh, group, filter) (zmqnet_group_members)
          and on (job, namespace, mesh) zmqnet_peers
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The group {{ $labels.group }} has no worker or keeper left
          runbook: docs/operate/troubleshoot.md#a-group-does-no-work
      - alert: ZmqnetGroupWithoutMembers
        expr: max by (job, namespace, mesh, group, filter) (zmqnet_group_members) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The group {{ $labels.group }} has only keepers
          runbook: docs/operate/troubleshoot.md#a-group-does-no-work
      - alert: ZmqnetGroupFails
        expr: >-
          sum by (job, namespace, mesh, group, filter) (rate(zmqnet_group_failed_messages_total[2m]))
          > 0.05 * sum by (job, namespace, mesh, group, filter) (rate(zmqnet_group_handled_messages_total[2m]))
          or sum by (job, namespace, mesh, group, filter) (
            increase(zmqnet_group_failed_messages_total[1h])) > 2.5
          and sum by (job, namespace, mesh, group, filter) (
            increase(zmqnet_group_handled_messages_total[1h])) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The handlers of the group {{ $labels.group }} keep failing, and nothing is retried
          runbook: docs/operate/troubleshoot.md#a-group-does-no-work
      - alert: ZmqnetGroupBehind
        expr: max by (job, namespace, mesh, group, filter) (zmqnet_group_oldest_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The group {{ $labels.group }} is more than a minute behind
          runbook: docs/operate/troubleshoot.md#a-group-does-no-work
  - name: zmqnet-jobs
    rules:
      - alert: ZmqnetJobsStalled
        expr: max by (job, namespace, mesh, verb) (zmqnet_jobs_stalled) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Jobs of {{ $labels.verb }} are due, and none starts
          runbook: docs/operate/troubleshoot.md#a-job-waits-forever-or-fails
      - alert: ZmqnetJobsBehind
        expr: max by (job, namespace, mesh, verb) (zmqnet_jobs_oldest_due_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Jobs of {{ $labels.verb }} have been due for over ten minutes, or are paused
          runbook: docs/operate/troubleshoot.md#a-job-waits-forever-or-fails
      - alert: ZmqnetJobsRetrying
        expr: >-
          max by (job, namespace, mesh, verb) (max_over_time(zmqnet_jobs_retrying[2m]))
          > max by (job, namespace, mesh, verb) (increase(zmqnet_jobs_done_total[5m]))
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: More jobs of {{ $labels.verb }} wait after an error than get done
          runbook: docs/operate/troubleshoot.md#a-job-waits-forever-or-fails
      # The gauge of the rule above misses retries behind a thousand delayed jobs.
      - alert: ZmqnetJobAttemptsFail
        expr: >-
          sum by (job, namespace, mesh, verb) (increase(zmqnet_job_attempts_total{result="failed"}[5m]))
          > max by (job, namespace, mesh, verb) (increase(zmqnet_jobs_done_total[5m]))
          or sum by (job, namespace, mesh, verb) (increase(zmqnet_job_attempts_total{result="failed"}[30m]))
          > 3.5 and max by (job, namespace, mesh, verb) (increase(zmqnet_jobs_done_total[30m])) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: More attempts of {{ $labels.verb }} fail than succeed
          runbook: docs/operate/troubleshoot.md#a-job-waits-forever-or-fails
      # Up to two postponements a minute count as polling, which gets about six hours.
      - alert: ZmqnetJobsPostponed
        expr: >-
          sum by (job, namespace, mesh, verb) (increase(zmqnet_job_attempts_total{result="postponed"}[15m]))
            > 30 and max by (job, namespace, mesh, verb) (increase(zmqnet_jobs_done_total[15m])) == 0
          or
          sum by (job, namespace, mesh, verb) (increase(zmqnet_job_attempts_total{result="postponed"}[1h]))
            > 0 and on (job, namespace, mesh, verb)
            increase(zmqnet_job_attempts_total{result="postponed"}[1h] offset 5h) > 0
            and max by (job, namespace, mesh, verb) (increase(zmqnet_jobs_done_total[6h])) == 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: Jobs of {{ $labels.verb }} keep throwing retryLater, and none gets done
          runbook: docs/operate/troubleshoot.md#a-job-waits-forever-or-fails
      # The series of a new verb or runner may begin above zero.
      - alert: ZmqnetJobsDiscarded
        expr: >-
          sum by (job, namespace, mesh, verb) (increase(zmqnet_discarded_jobs_total[10m]) > 0
            or zmqnet_discarded_jobs_total
            unless last_over_time(zmqnet_discarded_jobs_total[1h] offset 10m)) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Jobs of {{ $labels.verb }} have failed permanently, and only the log has their errors
          runbook: docs/operate/troubleshoot.md#a-job-waits-forever-or-fails
      - alert: ZmqnetJobsFailed
        expr: max by (job, namespace, mesh, verb) (zmqnet_jobs_failed) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Jobs of {{ $labels.verb }} have failed permanently
          runbook: docs/operate/troubleshoot.md#a-job-waits-forever-or-fails
      - alert: ZmqnetJobsIncomplete
        expr: max by (job, namespace, mesh) (zmqnet_jobs_incomplete) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The statistics of jobs are incomplete, so their alerts may be missing
          runbook: docs/reference/monitoring.md#jobs
  - name: zmqnet-store
    rules:
      - alert: ZmqnetStoreGone
        expr: >-
          count by (job, namespace, mesh) (last_over_time(zmqnet_store_usable[1d]))
          unless count by (job, namespace, mesh) (zmqnet_store_usable)
          and on (job, namespace, mesh) zmqnet_peers
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No member serves the store any more
          runbook: docs/operate/troubleshoot.md#the-store-does-not-answer
      - alert: ZmqnetStoreUnusable
        expr: min by (job, namespace, mesh) (zmqnet_store_usable) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A node cannot read the store
          runbook: docs/operate/troubleshoot.md#the-store-does-not-answer
      - alert: ZmqnetStoreServerProblem
        expr: max by (job, namespace, mesh) (zmqnet_store_server_problems) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A member that serves the store has a problem, such as failing writes
          runbook: docs/operate/troubleshoot.md#the-store-takes-no-writes
      - alert: ZmqnetStoreAtRisk
        expr: max by (job, namespace, mesh) (zmqnet_store_warnings) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The database of the store is at risk, or keys may be missing
          runbook: docs/operate/troubleshoot.md#the-store-is-at-risk
