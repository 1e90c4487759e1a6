# Prometheus alerting rules for mw. The thresholds are starting points: adjust them to your
# workload.
#
# A gauge is absent during a failover, a restart or a failed scrape. The rules bridge that gap with last_over_time(),
# because an alert would otherwise end and fire again. "unless on () mw_workers" drops that last value as soon as
# an active master reports again, so that neither a former master nor a removed series prolongs a fault.
groups:
  - name: mw
    rules:
      # increase() ignores the first value of a series, so it misses a burst that is over before the first scrape
      # of a new process, queue or task name. This rule takes the whole value of a series instead, if the value
      # is higher and is certain to be recent. A series that is merely new to Prometheus may be days old.
      - record: mw:tasks_ended_by_name:increase15m
        expr: |
          sum by (queue, name, status) (max without (estimate) (
            increase(mw_tasks_ended_total[15m])
            or label_replace(
              # The running process is young.
              mw_tasks_ended_total and ignoring (queue, name, status) time() - process_start_time_seconds < 900
              # The process was young, and has exited.
              or max_over_time(mw_tasks_ended_total[15m])
                and ignoring (queue, name, status) time() - min_over_time(process_start_time_seconds[15m]) < 900
              # The series was missing from a recent scrape of the same process.
              or max_over_time(mw_tasks_ended_total[15m]) and (
                count_over_time(mw_tasks_ended_total[15m]) < ignoring (queue, name, status) group_left ()
                  (count_over_time(process_start_time_seconds[15m]) and changes(process_start_time_seconds[15m]) == 0)
              )
              # The scrape drops the process's start time, so every new series must count.
              or max_over_time(mw_tasks_ended_total[15m]) unless last_over_time(mw_tasks_ended_total[5m] offset 15m)
                unless ignoring (queue, name, status) last_over_time(process_start_time_seconds[15m]),
              "estimate", "whole", "", ""
            )
          ))

      - record: mw:tasks_ended:increase15m
        expr: sum by (queue, status) (mw:tasks_ended_by_name:increase15m)

      - alert: MwNoMaster
        expr: absent(mw_master_leading == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus finds no active master. Without one, no task can start. Start "mw master", or check its log and its scrape target if it is running.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#no-active-master

      # Workers may scale to zero while no task waits. In a paused queue, the waiting time is 0.
      - alert: MwNoWorker
        expr: |
          max(last_over_time(mw_workers{state="ready"}[2m])) == 0
          and sum(last_over_time(mw_queue_waiting[2m]) unless last_over_time(mw_queue_oldest_waiting_seconds[2m]) == 0) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Tasks are waiting, but no worker is accepting tasks. Start "mw worker", or run "mw undrain" for a worker that "mw workers" lists as draining.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#no-available-workers

      - alert: MwTasksUnserved
        expr: max by (queue, handler) (mw_tasks_unserved or last_over_time(mw_tasks_unserved[2m]) unless on () mw_workers) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: Tasks {{ with $labels.handler }}with the handler {{ . }} {{ end }}are waiting in the queue {{ $labels.queue }}, but no live worker can run them. "mw status" names the oldest task, and "mw explain ID" shows the reason.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#tasks-without-a-worker

      - alert: MwWorkerBroken
        expr: |
          max by (state) (
            mw_workers{state=~"unhealthy|quarantined"}
            or last_over_time(mw_workers{state=~"unhealthy|quarantined"}[2m]) unless on () mw_workers
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A worker is {{ $labels.state }}, so its slots are unused. "mw workers" shows the reason.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#broken-worker

      - alert: MwTasksDisconnected
        expr: max(mw_tasks_disconnected or last_over_time(mw_tasks_disconnected[2m]) unless on () mw_workers) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Tasks keep their resources on a disconnected worker. "mw workers" shows the worker.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#disconnected-tasks

      - alert: MwTaskWaitsTooLong
        expr: |
          max by (queue) (
            mw_queue_oldest_waiting_seconds
            or last_over_time(mw_queue_oldest_waiting_seconds[2m]) unless on () mw_workers
          ) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A task in the queue {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}. "mw ps --queue {{ $labels.queue }} --state waiting" lists the waiting tasks, and "mw explain ID" shows the reason.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#long-queue-wait

      - alert: MwMemoryBudgetHigh
        expr: max(mw_memory_budget_ratio or last_over_time(mw_memory_budget_ratio[2m]) unless on () mw_workers) > 0.75
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The servers hold over 75% of their memory budget. "mw status" shows the usage.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#memory-budget

      - alert: MwMemoryBudgetFull
        expr: max(mw_memory_budget_ratio or last_over_time(mw_memory_budget_ratio[1m]) unless on () mw_workers) > 0.98
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Submits are refused because the servers' memory budget is full. "mw status" shows the usage.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#memory-budget

      - alert: MwBacklogHigh
        expr: max by (scope, name) (mw_backlog_high or last_over_time(mw_backlog_high[2m]) unless on () mw_workers) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Many tasks are waiting or reserved in the scope {{ $labels.scope }} {{ $labels.name }}. "mw doctor" shows the usage and the limit.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#large-backlog

      - alert: MwBacklogFull
        expr: max by (scope, name) (mw_backlog_full or last_over_time(mw_backlog_full[1m]) unless on () mw_workers) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Submits are rejected because too many tasks are waiting or reserved in the scope {{ $labels.scope }} {{ $labels.name }}. "mw doctor" shows the limit.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#large-backlog

      - alert: MwFailuresRise
        expr: |
          sum by (queue) (mw:tasks_ended:increase15m{status=~"failed|timed_out|dead|lost|expired"}) > 10
          and sum by (queue) (mw:tasks_ended:increase15m{status=~"failed|timed_out|dead|lost|expired"})
            > 0.2 * sum by (queue) (mw:tasks_ended:increase15m{status!~"cancelled|skipped"})
        labels: {severity: warning}
        annotations:
          summary: "More than a fifth of the tasks in the queue {{ $labels.queue }} failed in the last 15 minutes: {{ $value | humanize }}. \"mw ps --queue {{ $labels.queue }} --state failed\" lists them."
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#high-failure-rate

      - alert: MwTaskFailed
        expr: sum by (queue, name) (mw:tasks_ended_by_name:increase15m{status=~"failed|timed_out|dead|lost|expired"}) > 0
        labels: {severity: info}
        annotations:
          summary: A task {{ with $labels.name }}named {{ . }} {{ end }}in the queue {{ $labels.queue }} failed in the last 15 minutes. "mw ps --queue {{ $labels.queue }} --state failed,timed_out,dead,lost,expired" lists the failures, and "mw logs --stderr ID" prints a traceback.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#failed-task

      - alert: MwFailuresDropped
        expr: time() - max(max_over_time(mw_history_failures_dropped_timestamp_seconds[1h]) > 0) < 3600
        labels: {severity: warning}
        annotations:
          summary: Failed tasks exceeded their share of the history, so the oldest were deleted early. "mw doctor" shows the details.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#dropped-failures

      - alert: MwHookFailed
        expr: time() - max(max_over_time(mw_hooks_failed_timestamp_seconds[15m]) > 0) < 900
        labels: {severity: warning}
        annotations:
          summary: A hook failed in the last 15 minutes, so a notification may be missing. "mw status" names the hook.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#failed-or-blocked-hooks

      - alert: MwJournalsNotDeleted
        expr: max(increase(mw_journal_sweeps_failed_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The journals of removed tasks are accumulating. The master's log has the reason.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#journals-are-not-deleted

      - alert: MwHookBlocked
        expr: max(mw_hooks_blocked or last_over_time(mw_hooks_blocked[2m]) unless on () mw_workers) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A hook cannot start, so a notification may be missing. "mw status" shows the reason.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#failed-or-blocked-hooks

      - alert: MwOrderKeyBlocked
        expr: max(mw_order_keys_blocked or last_over_time(mw_order_keys_blocked[2m]) unless on () mw_workers) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A failed task blocks the later tasks with its order key. "mw status" names the task.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#blocked-order-keys

      # A new master reports 0 until it has found a deadlock twice, so the former master's value still counts.
      - alert: MwOrderKeyDeadlock
        expr: max(last_over_time(mw_order_key_deadlocks[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Tasks wait for each other through an order key. "mw status" names them.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#blocked-order-keys

      - alert: MwScheduleWaitBlocked
        expr: max(mw_schedule_waits_blocked or last_over_time(mw_schedule_waits_blocked[2m]) unless on () mw_workers) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A workflow waits for a run of another schedule that has failed or cannot run by itself. "mw doctor" shows the remedy.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#blocked-wait-for-a-schedule

      - alert: MwUnreadMessages
        expr: max(max_over_time(mw_tasks_with_unread_messages[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A task has ended without receiving all of its messages. "mw doctor" names the task.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#unread-messages

      # Like the first rule, this one takes the whole count of a young process. round() undoes the extrapolation of increase().
      - alert: MwWorkersDie
        expr: |
          sum(max without (estimate) (
            round(increase(mw_worker_deaths_total[15m]))
            or label_replace(
              mw_worker_deaths_total and time() - process_start_time_seconds < 900
              or max_over_time(mw_worker_deaths_total[15m]) and time() - min_over_time(process_start_time_seconds[15m]) < 900
              or max_over_time(mw_worker_deaths_total[15m]) unless last_over_time(mw_worker_deaths_total[5m] offset 15m)
                unless last_over_time(process_start_time_seconds[15m]),
              "estimate", "whole", "", ""
            )
          )) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} workers died in the last 15 minutes. Check for machines that ran out of memory. \"mw ps --state dead\" lists poison tasks that crashed their workers."
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#worker-crashes

      - alert: MwStoreFailing
        expr: |
          max(
            mw_store_state{state=~"missing|full|unwritable|unavailable"}
            or last_over_time(mw_store_state{state=~"missing|full|unwritable|unavailable"}[2m]) unless on () mw_store_state
          ) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            The blob store is {{ range query "mw_store_state == 1" }}{{ .Labels.state }}{{ end }}:
            {{ range query "mw_store_last_error" }}{{ .Labels.error }}{{ end }}. "mw store" shows the remedy.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#blob-store-problems

      - alert: MwStoreAlmostFull
        expr: |
          max(
            mw_store_warning{kind="space"}
            or last_over_time(mw_store_warning{kind="space"}[2m]) unless on () mw_store_state
          ) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The blob store has almost used up its budget or its disk. "mw store" shows the usage.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#blob-store-problems

      - alert: MwStoreNotCollected
        expr: |
          max(
            mw_store_warning{kind="collection"}
            or last_over_time(mw_store_warning{kind="collection"}[2m]) unless on () mw_store_state
          ) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Garbage collection is suspended or fails, so the blob store only grows. "mw store" shows the reason.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#blob-store-problems

      - alert: MwUploadsPending
        expr: last_over_time(mw_worker_spool_blobs[2m]) > 0 or last_over_time(mw_master_spool_blobs[2m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The process {{ $labels.instance }} has {{ $value | humanize }} blobs that are not in the blob store yet. "mw store" shows the error.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#blob-store-problems

      # Prometheus keeps the last targets that a server of "mw cluster" has listed, even after that server's removal.
      # The rules for "up" therefore exclude a removed server, and a server whose successor answers under its name.
      - alert: MwServerDown
        expr: |
          up{job="mw-server"} == 0
            unless on (instance) label_replace(max by (host) (mw_host_removed), "instance", "$1", "host", "(.+)")
            unless on (job, instance) process_start_time_seconds
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The server {{ $labels.instance }} is down. Restart it; a three-server ensemble loses its quorum if a second server fails.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#server-down-or-lagging

      # Only the agents of "mw cluster" export the metrics of the next three rules.
      - alert: MwHostDown
        expr: |
          max by (host) (mw_host_worker_up or last_over_time(mw_host_worker_up[2m]) unless on () mw_host_agent_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The host {{ $labels.host }} is down, or its worker is not running. Start it, or run "mw cluster remove {{ $labels.host }}".
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#host-or-agent-down

      - alert: MwAgentDown
        expr: |
          max by (host) (mw_host_agent_up or last_over_time(mw_host_agent_up[2m]) unless on () mw_host_agent_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The agent of the host {{ $labels.host }} is silent, so its certificates are not renewed. Start the host, or run "systemctl restart mw-agent" on it.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#host-or-agent-down

      - alert: MwAgentUnreachable
        expr: |
          up{job="mw-agent"} == 0
            unless on (instance) label_replace(max by (host) (mw_host_removed), "instance", "$1", "host", "(.+)")
            unless on (job, instance) mw_host_agent_up
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The agent of the server {{ $labels.instance }} serves no metrics. Start the host, or run "systemctl restart mw-agent" on it.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#host-or-agent-down

      - alert: MwServerLags
        expr: max by (instance) ({__name__=~"member_[0-9]+_lag"}) > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A member of the ensemble led by {{ $labels.instance }} is {{ $value | humanize }} writes behind. Find the member with "mw server status", and check its disk and network.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#server-down-or-lagging

      - alert: MwServerDiskSlow
        expr: rate(fsynctime_sum[5m]) / rate(fsynctime_count[5m]) > 100
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of the server {{ $labels.instance }} takes {{ $value | humanize }} ms per fsync. Every queue operation waits for this disk; move --data to a dedicated disk.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#server-disk-slow-or-full

      - alert: MwServerLimitReached
        expr: increase(watches_refused_total[10m]) > 0 or increase(multis_refused_total[10m]) > 0 or increase(watch_event_overflows_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: The server {{ $labels.instance }} has reached a memory limit for watches or multis. Its log names the client and the limit.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#server-limit-reached

      - alert: MwServerDiskFull
        expr: last_over_time(data_disk_available_bytes[2m]) < 0.1 * last_over_time(data_disk_size_bytes[2m])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The disk of the server {{ $labels.instance }} has {{ $value | humanize1024 }}B left. If the disk fills up, the queue stops until space is freed.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#server-disk-slow-or-full

      # The metric exists only on Apache ZooKeeper. The forecast starts below 1.8e9, because the
      # counter cannot be moved while it is still low. It needs the value of a day ago, so that it never extrapolates a burst.
      - alert: MwTaskIDsRunOut
        expr: |
          min(last_over_time(mw_task_ids_left[2m])) < 1e9
          or min(last_over_time(mw_task_ids_left[2m])) < clamp_max(
            180 * (min(last_over_time(mw_task_ids_left[1h] offset 1d)) - min(last_over_time(mw_task_ids_left[2m]))), 1.8e9
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Apache ZooKeeper has {{ $value | humanize }} task IDs left. After that, new tasks are refused. Plan a short outage for "mw server wrap-counter".
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#task-ids-running-out

      - alert: MwCertificateExpires
        expr: |
          last_over_time(mw_certificate_expiry_timestamp_seconds[2m]) - time() < clamp_max(
            (last_over_time(mw_certificate_expiry_timestamp_seconds[2m]) - last_over_time(mw_certificate_start_timestamp_seconds[2m])) / 4,
            30 * 86400
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The certificate {{ $labels.path }} of {{ $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}. New connections fail with an expired certificate.
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#certificate-expiry

      - alert: MwTokenExpires
        expr: |
          min by (name, role) (
            last_over_time(mw_token_expiry_timestamp_seconds[2m]) - time() < clamp_max(
              (last_over_time(mw_token_expiry_timestamp_seconds[2m]) - last_over_time(mw_token_start_timestamp_seconds[2m])) / 4,
              30 * 86400
            )
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.role }} token {{ $labels.name }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}. Replace it, and then run "mw token revoke {{ $labels.name }}".
          runbook_url: https://github.com/mwqueue/mw/blob/main/docs/operations/monitoring.md#token-expiry
