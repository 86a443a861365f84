# Prometheus alerts on the /metrics of GTStore processes.
# Scrape every process: the manager on 8400, storage nodes from 8401 up (see docs/http.md). To scrape under a name other
# than localhost or that of --advertise, start the process with --http-host NAME.
groups:
  - name: gtstore
    rules:
      - alert: GTStoreProcessDown
        expr: up{job="gtstore"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "If its process has ended, start it again from its data directory; its log says why."
      - alert: GTStoreMemberDown
        expr: min by (member) (gtstore_member_up) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Some process does not reach member {{ $labels.member }}"
          description: "See 'gtstore health'. If the node is lost for good: 'gtstore help cluster replace'."
      - alert: GTStoreNotServing
        expr: max(gtstore_serving) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster does not serve"
          description: "Too few storage nodes have joined."
      - alert: GTStoreNoQuorum
        expr: max(gtstore_sectors_without_quorum) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} sectors cannot be read or written"
          description: "Too few of their owners are up: start those that are down, see 'gtstore health'."
      - alert: GTStoreRequestsFail
        expr: sum(rate(gtstore_requests_failed_total[5m])) > 0.01 * sum(rate(gtstore_request_seconds_count[5m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "More than one request in a hundred fails"
          description: "See 'gtstore health': too few owners that are up, full disks, or more work than the nodes can do."
      - alert: GTStoreSlow
        expr: histogram_quantile(0.99, sum by (le, operation) (rate(gtstore_request_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One {{ $labels.operation }} in a hundred takes more than 250 ms"
          description: "Look at gtstore_sync_seconds (the disk) and gtstore_loop_turn_seconds (the processor)."
      - alert: GTStoreDiskFull
        expr: gtstore_disk_has_room == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses puts: its disk is full up to the reserve"
          description: "Free some space there, or add a node. Nothing has to be restarted."
      - alert: GTStoreOverloaded
        expr: gtstore_refused_lately > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot keep up, and refuses requests"
          description: "Nothing was done of what it refuses. Ask less, or add nodes."
      - alert: GTStoreDamaged
        expr: gtstore_sectors{role="damaged"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found its log damaged"
          description: "Other owners fill the copies again: keep them up, all of them."
      - alert: GTStoreHintsDropped
        expr: increase(gtstore_hints_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} had no room for writes that node {{ $labels.owed_to }} misses"
          description: "Comparing copies brings them once that node is back."
      - alert: GTStoreTablesDiffer
        expr: max(gtstore_epoch) - min(gtstore_epoch) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Processes work from tables of different epochs"
          description: "One of them hears neither the manager nor the others."
      - alert: GTStoreTransactionInDoubt
        expr: max(gtstore_transactions_prepared_age_seconds) > 60
        labels: {severity: warning}
        annotations:
          summary: "A prepared transaction has waited {{ $value | humanizeDuration }} for its decision"
          description: "Writes to its keys are refused. See 'gtstore tx list', then 'gtstore tx commit ID' or 'abort ID'."
