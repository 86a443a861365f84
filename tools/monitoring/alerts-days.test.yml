# promtool test rules tools/monitoring/alerts-days.test.yml
#
# The tests that span more than a day. They evaluate the rules less often than alerts.test.yml, which takes less time.
rule_files: [alerts.yml]
evaluation_interval: 2m
tests:
  - name: a cluster gets its first backup on its second day
    interval: 2m
    input_series:
      - {series: 'gtstore_cluster_info{job="kv",instance="a1",gtstore_cluster="a",gtstore_node="1"}', values: '1x920'}
      - {series: 'gtstore_backup_age_seconds{job="kv",instance="a1"}', values: '_x910 5+120x9'}
    promql_expr_test:
      - eval_time: 29h
        expr: &firing count by (alertname, gtstore_cluster) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 30h
        expr: *firing
        exp_samples: [{labels: '{alertname="GTStoreNoBackup",gtstore_cluster="a"}', value: 1}]
      - {eval_time: 30h30m, expr: *firing, exp_samples: []}
