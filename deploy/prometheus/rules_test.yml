# Each alert, when it must fire and when it must not: promtool test rules rules_test.yml
rule_files: [rules.yml]
evaluation_interval: 15s

tests:
  - name: nothing is wrong, and nothing fires
    interval: 15s
    input_series:
      - { series: 'outbox_relay_polls_total{job="shop",instance="a"}', values: '0+60x160' }
      - { series: 'outbox_oldest_age_seconds{job="shop",instance="a"}', values: '2x160' }
      - { series: 'outbox_undelivered_age_seconds{job="shop",instance="a",topic="_OTHER",state="retry"}', values: '60x160' }
      - { series: 'outbox_messages{job="shop",instance="a",state="ready"}', values: '5000-1x160' }
      - { series: 'outbox_relay_messages_total{job="shop",instance="a",outcome="published"}', values: '0+1x160' }
      - { series: 'outbox_messages{job="shop",instance="a",state="dead"}', values: '0x160' }
      - { series: 'outbox_lanes{job="shop",instance="a",state="held"}', values: '4x160' }
      - { series: 'outbox_lanes{job="shop",instance="a",state="expired"}', values: '0x160' }
      - { series: 'outbox_relay_leases_lost_total{job="shop",instance="a"}', values: '7x160' }
      - { series: 'outbox_relay_breakers_open{job="shop",instance="a"}', values: '0x160' }
      - { series: 'outbox_relay_messages_unarchived_total{job="shop",instance="a"}', values: '3x160' }
      - { series: 'outbox_relay_wrong_hashes_total{job="shop",instance="a"}', values: '3x160' }
      - { series: 'outbox_relay_database_errors_total{job="shop",instance="a",operation="poll"}', values: '0+1x8 8x152' }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 39m, exp_samples: [] }

  - name: the oldest message waits
    interval: 15s
    input_series:
      # Two relays that counted at different moments, and an outbox that is well.
      - { series: 'outbox_oldest_age_seconds{job="shop",instance="a"}', values: '0+15x160' }
      - { series: 'outbox_oldest_age_seconds{job="shop",instance="b"}', values: '0x160' }
      - { series: 'outbox_oldest_age_seconds{job="stock",instance="c"}', values: '60x160' }
      - { series: 'outbox_relay_polls_total{job="shop",instance="a"}', values: '0+60x160' }
      - { series: 'outbox_messages{job="shop",instance="a",state="dead"}', values: '0x160' }
    alert_rule_test:
      - { eval_time: 3m, alertname: OutboxOldestMessage, exp_alerts: [] }
      - eval_time: 4m
        alertname: OutboxOldestMessage
        exp_alerts:
          - exp_labels: { severity: warning, job: shop }
            exp_annotations:
              summary: Messages of shop wait to be published.
              description: The oldest ready message has waited 4m 0s; outbox health names its topic.
              runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxoldestmessage
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 13m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxOldestMessage",alertstate="firing",job="shop",severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxOldestMessage",alertstate="firing",job="shop",severity="critical"}', value: 1 }

  - name: retries keep failing, and none is overdue
    interval: 15s
    input_series:
      - { series: 'outbox_undelivered_age_seconds{job="shop",instance="a",topic="orders",state="retry"}', values: '0+15x160' }
      - { series: 'outbox_undelivered_age_seconds{job="shop",instance="a",topic="orders",state="ready"}', values: '0x160' }
      - { series: 'outbox_oldest_age_seconds{job="shop",instance="a"}', values: '0x160' }
      # A ready message is in both metrics, and fires once.
      - { series: 'outbox_undelivered_age_seconds{job="stock",instance="b",topic="_OTHER",state="ready"}', values: '90x160' }
      - { series: 'outbox_oldest_age_seconds{job="stock",instance="b"}', values: '90x160' }
    alert_rule_test:
      - eval_time: 4m
        alertname: OutboxOldestMessage
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, topic: orders, state: retry }
            exp_annotations:
              summary: Messages of shop wait to be published.
              description: The oldest retry message of topic "orders" has waited 4m 0s. See outbox parked --state retry.
              runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxoldestmessage
          - exp_labels: { severity: warning, job: stock, topic: _OTHER, state: ready }
            exp_annotations:
              summary: Messages of stock wait to be published.
              description: The oldest ready message has waited 1m 30s; outbox health names its topic.
              runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxoldestmessage
    promql_expr_test:
      - expr: ALERTS{alertname="OutboxOldestMessage",alertstate="firing",severity="critical"}
        eval_time: 13m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxOldestMessage",alertstate="firing",job="shop",severity="critical",state="retry",topic="orders"}', value: 1 }

  - name: ready messages stand still, whatever their age
    interval: 15s
    input_series:
      # The clock was set back, and only retries are settled. Another outbox of the shop is well.
      - { series: 'outbox_messages{job="shop",instance="a",outbox="stands",state="ready"}', values: '0x20 100x40' }
      - { series: 'outbox_oldest_age_seconds{job="shop",instance="a",outbox="stands"}', values: '0x20 -3600+15x40' }
      - { series: 'outbox_relay_messages_total{job="shop",instance="a",outbox="stands",outcome="published"}', values: '100x60' }
      - { series: 'outbox_relay_messages_total{job="shop",instance="a",outbox="stands",outcome="retry"}', values: '0+5x60' }
      # A long backlog that one of two relays drains.
      - { series: 'outbox_messages{job="shop",instance="a",outbox="drains",state="ready"}', values: '100000x60' }
      - { series: 'outbox_relay_messages_total{job="shop",instance="a",outbox="drains",outcome="published"}', values: '0x60' }
      - { series: 'outbox_relay_messages_total{job="shop",instance="b",outbox="drains",outcome="published"}', values: '0+1x60' }
      # A message after a long rest, and a count that is a minute old.
      - { series: 'outbox_messages{job="shop",instance="a",outbox="rare",state="ready"}', values: '0x28 1x4 0x28' }
      - { series: 'outbox_relay_messages_total{job="shop",instance="a",outbox="rare",outcome="published"}', values: '0x32 1x28' }
    alert_rule_test:
      - { eval_time: 8m, alertname: OutboxStandsStill, exp_alerts: [] }
      - eval_time: 9m
        alertname: OutboxStandsStill
        exp_alerts:
          - exp_labels: { severity: critical, job: shop, outbox: stands }
            exp_annotations:
              summary: Ready messages of stands do not move.
              description: "100 are ready, and no relay has published any for 3 minutes. Ask each relay's /readyz for the cause, and read its log."
              runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxstandsstill

  - name: a message is dead
    interval: 15s
    input_series:
      - { series: 'outbox_messages{job="shop",instance="a",state="dead"}', values: '0x8 1x40' }
      - { series: 'outbox_messages{job="shop",instance="a",state="held"}', values: '9x48' }
      - { series: 'outbox_relay_polls_total{job="shop",instance="a"}', values: '0+60x48' }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 2m30s, exp_samples: [] }
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxDeadMessages",alertstate="firing",job="shop",severity="warning"}', value: 1 }

  - name: no relay is scraped
    interval: 15s
    input_series:
      - { series: 'outbox_relay_polls_total{job="shop",instance="a"}', values: '0+60x20 _x50' }
      - { series: 'outbox_messages{job="shop",instance="a",state="dead"}', values: '0x20 _x50' }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 9m, exp_samples: [] }
      - expr: ALERTS{alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxRelayAbsent",alertstate="firing",severity="critical"}', value: 1 }

  - name: a relay does not poll, beside one that does
    interval: 15s
    input_series:
      - { series: 'outbox_relay_polls_total{job="shop",instance="a"}', values: '0+60x100' }
      - { series: 'outbox_relay_polls_total{job="shop",instance="b"}', values: '0+60x20 1200x60' }
      - { series: 'outbox_messages{job="shop",instance="a",state="dead"}', values: '0x80' }
      - { series: 'outbox_messages{job="shop",instance="b",state="dead"}', values: '0x80' }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 12m, exp_samples: [] }
      - expr: ALERTS{alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxRelaySilent",alertstate="firing",job="shop",instance="b",severity="critical"}', value: 1 }

  - name: a relay stops polling while its broker is away
    interval: 15s
    input_series:
      - { series: 'outbox_relay_polls_total{job="shop",instance="a"}', values: '1200x80' }
      - { series: 'outbox_relay_breakers_open{job="shop",instance="a"}', values: '1x80' }
    promql_expr_test:
      - expr: ALERTS{alertname="OutboxRelaySilent"}
        eval_time: 16m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxRelaySilent",alertstate="firing",job="shop",instance="a",severity="critical"}', value: 1 }

  - name: leases have run out and no relay takes the lanes
    interval: 15s
    input_series:
      - { series: 'outbox_lanes{job="shop",instance="a",state="expired"}', values: '0x8 2x40' }
      - { series: 'outbox_lanes{job="shop",instance="a",state="held"}', values: '4x48' }
      - { series: 'outbox_oldest_age_seconds{job="shop",instance="a"}', values: '40x48' }
      # A lane that a relay left behind and that nobody needs is no fault.
      - { series: 'outbox_lanes{job="stock",instance="b",state="expired"}', values: '2x48' }
      - { series: 'outbox_lanes{job="stock",instance="b",state="held"}', values: '4x48' }
      - { series: 'outbox_oldest_age_seconds{job="stock",instance="b"}', values: '0x48' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OutboxLanesWithoutOwner",alertstate="firing"}', eval_time: 6m, exp_samples: [] }
      - expr: ALERTS{alertname="OutboxLanesWithoutOwner",alertstate="firing"}
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxLanesWithoutOwner",alertstate="firing",job="shop",severity="critical"}', value: 1 }

  - name: no lane is held while messages wait
    interval: 15s
    input_series:
      - { series: 'outbox_lanes{job="shop",instance="a",state="held"}', values: '0x40' }
      - { series: 'outbox_lanes{job="shop",instance="a",state="expired"}', values: '0x40' }
      - { series: 'outbox_oldest_age_seconds{job="shop",instance="a"}', values: '40x40' }
      # Idle, and standing still before a broker that is away: not these.
      - { series: 'outbox_lanes{job="idle",instance="b",state="held"}', values: '0x40' }
      - { series: 'outbox_oldest_age_seconds{job="idle",instance="b"}', values: '0x40' }
      - { series: 'outbox_lanes{job="away",instance="c",state="held"}', values: '0x40' }
      - { series: 'outbox_oldest_age_seconds{job="away",instance="c"}', values: '40x40' }
      - { series: 'outbox_relay_breakers_open{job="away",instance="c"}', values: '1x40' }
    promql_expr_test:
      - expr: ALERTS{alertname="OutboxLanesWithoutOwner",alertstate="firing"}
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxLanesWithoutOwner",alertstate="firing",job="shop",severity="critical"}', value: 1 }

  - name: leases are lost
    interval: 15s
    input_series:
      - { series: 'outbox_relay_leases_lost_total{job="shop",instance="a"}', values: '0x20 2x40' }
      - { series: 'outbox_relay_leases_lost_total{job="shop",instance="b"}', values: '0x20 3x40' }
      - { series: 'outbox_relay_leases_lost_total{job="stock",instance="c"}', values: '0x20 2x40' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OutboxLeasesLost",alertstate="firing"}', eval_time: 4m, exp_samples: [] }
      - expr: ALERTS{alertname="OutboxLeasesLost",alertstate="firing"}
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxLeasesLost",alertstate="firing",job="shop",severity="warning"}', value: 1 }

  - name: a breaker is open
    interval: 15s
    input_series:
      - { series: 'outbox_relay_breakers_open{job="shop",instance="a",destination="kafka"}', values: '0x4 1x40' }
      - { series: 'outbox_relay_breakers_open{job="shop",instance="a",destination="nats"}', values: '0 1 0x40' }
    alert_rule_test:
      - { eval_time: 2m, alertname: OutboxBreakerOpen, exp_alerts: [] }
      - eval_time: 5m
        alertname: OutboxBreakerOpen
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, destination: kafka }
            exp_annotations:
              summary: The broker of shop is unavailable or too slow.
              description: 'Circuit breaker open: destination "kafka", topic ""; without a name it is the only destination.'
              runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxbreakeropen

  - name: the backlog grows, stands at the limit of counting, or shrinks
    interval: 15s
    input_series:
      - { series: 'outbox_messages{job="grows",instance="a",state="ready"}', values: '900+10x160' }
      - { series: 'outbox_messages{job="full",instance="b",state="ready"}', values: '100000x160' }
      - { series: 'outbox_messages{job="shrinks",instance="c",state="ready"}', values: '99000-10x160' }
      - { series: 'outbox_messages{job="small",instance="d",state="ready"}', values: '0+1x160' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OutboxBacklogGrows",alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: ALERTS{alertname="OutboxBacklogGrows",alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxBacklogGrows",alertstate="firing",job="grows",severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxBacklogGrows",alertstate="firing",job="full",severity="warning"}', value: 1 }

  - name: done cannot be written
    interval: 15s
    input_series:
      - { series: 'outbox_relay_messages_unarchived_total{job="shop",instance="a"}', values: '0x20 1x80' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OutboxArchiveFails",alertstate="firing"}', eval_time: 4m, exp_samples: [] }
      - expr: ALERTS{alertname="OutboxArchiveFails",alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxArchiveFails",alertstate="firing",job="shop",severity="critical"}', value: 1 }
      # It goes out when it has stopped.
      - { expr: 'ALERTS{alertname="OutboxArchiveFails",alertstate="firing"}', eval_time: 22m, exp_samples: [] }

  - name: one message has a wrong hash
    interval: 15s
    input_series:
      - { series: 'outbox_relay_wrong_hashes_total{job="shop",instance="a"}', values: '0x20 1x300' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OutboxWrongHash",alertstate="firing"}', eval_time: 4m, exp_samples: [] }
      - expr: ALERTS{alertname="OutboxWrongHash",alertstate="firing"}
        eval_time: 60m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxWrongHash",alertstate="firing",job="shop",severity="info"}', value: 1 }
      - { expr: 'ALERTS{alertname="OutboxWrongHash",alertstate="firing"}', eval_time: 67m, exp_samples: [] }

  - name: operations on the database fail
    interval: 15s
    input_series:
      - { series: 'outbox_relay_database_errors_total{job="shop",instance="a",operation="settle"}', values: '0+1x80' }
      - { series: 'outbox_relay_database_errors_total{job="shop",instance="b",operation="settle"}', values: '0+1x80' }
      - { series: 'outbox_relay_database_errors_total{job="shop",instance="a",operation="listen"}', values: '0x10 5x70' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OutboxDatabaseErrors",alertstate="firing"}', eval_time: 5m, exp_samples: [] }
      - expr: ALERTS{alertname="OutboxDatabaseErrors",alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxDatabaseErrors",alertstate="firing",job="shop",operation="settle",severity="warning"}', value: 1 }

  - name: every purge fails, and one partition change did
    interval: 1m
    input_series:
      - { series: 'outbox_relay_database_errors_total{job="shop",instance="a",operation="purge"}', values: '0+1x60' }
      - { series: 'outbox_relay_database_errors_total{job="shop",instance="a",operation="partition"}', values: '0x3 1x57' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OutboxPurgeFails",alertstate="firing"}', eval_time: 25m, exp_samples: [] }
      - expr: ALERTS{alertname="OutboxPurgeFails",alertstate="firing"}
        eval_time: 35m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxPurgeFails",alertstate="firing",job="shop",operation="purge",severity="warning"}', value: 1 }

  - name: the tables cannot be counted
    interval: 15s
    input_series:
      - { series: 'outbox_relay_polls_total{job="shop",instance="a"}', values: '0+60x100' }
      - { series: 'outbox_messages{job="shop",instance="a",state="ready"}', values: '3x20 _x80' }
      - { series: 'outbox_relay_polls_total{job="shop",instance="b"}', values: '0+60x100' }
      - { series: 'outbox_messages{job="shop",instance="b",state="ready"}', values: '3x100' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OutboxTablesUnseen",alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: ALERTS{alertname="OutboxTablesUnseen",alertstate="firing"}
        eval_time: 21m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxTablesUnseen",alertstate="firing",job="shop",instance="a",severity="warning"}', value: 1 }

  - name: the subscribers cannot be read
    interval: 1m
    input_series:
      - { series: 'outbox_subscribers_unknown{job="shop",instance="a"}', values: '1x15' }
      - { series: 'outbox_subscribers_unknown{job="shop",instance="b"}', values: '0x15' }
      - { series: 'outbox_subscribers_unknown{job="shop",instance="c"}', values: '0x8 1x7' }
    promql_expr_test:
      - expr: ALERTS{alertname="OutboxTablesUnseen",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxTablesUnseen",alertstate="firing",job="shop",instance="a",severity="warning"}', value: 1 }

  - name: a subscriber nears its outbox's cap, or is overrun
    interval: 1m
    input_series:
      - { series: 'outbox_subscribers_max_lag_seconds{job="shop",outbox="orders",instance="a"}', values: '7200x30' }
      - { series: 'outbox_subscribers_max_lag_seconds{job="shop",outbox="orders",instance="b"}', values: '7200x30' }
      - { series: 'outbox_subscriber_lag_seconds{job="shop",outbox="orders",instance="a",subscriber="billing"}', values: '3000+60x20 0x9' }
      - { series: 'outbox_subscriber_lag_seconds{job="shop",outbox="orders",instance="b",subscriber="billing"}', values: '3000+60x20 0x9' }
      - { series: 'outbox_subscriber_overrun{job="shop",outbox="orders",instance="a",subscriber="billing"}', values: '0x30' }
      - { series: 'outbox_subscriber_lag_seconds{job="shop",outbox="orders",instance="a",subscriber="mail"}', values: '3600x30' }
      - { series: 'outbox_subscribers_max_lag_seconds{job="shop",outbox="stock",instance="a"}', values: '604800x30' }
      - { series: 'outbox_subscriber_lag_seconds{job="shop",outbox="stock",instance="a",subscriber="billing"}', values: '9000x30' }
      - { series: 'outbox_subscribers_max_lag_seconds{job="alone",instance="a"}', values: '7200x30' }
      - { series: 'outbox_subscriber_lag_seconds{job="alone",instance="a",subscriber="gone"}', values: '0x30' }
      - { series: 'outbox_subscriber_overrun{job="alone",instance="a",subscriber="gone"}', values: '0x20 1x9' }
    alert_rule_test:
      - { eval_time: 15m, alertname: OutboxSubscriberBehind, exp_alerts: [] }
      - eval_time: 17m
        alertname: OutboxSubscriberBehind
        exp_alerts:
          - exp_labels: { severity: critical, job: shop, outbox: orders, subscriber: billing }
            exp_annotations:
              summary: Subscriber "billing" of orders may miss messages.
              description: It has used over half of the time that the purge waits for it. outbox status shows what is left, and how to remove it if it is abandoned.
              runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxsubscriberbehind
    promql_expr_test:
      - expr: ALERTS{alertname="OutboxSubscriberBehind",alertstate="firing"}
        eval_time: 28m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxSubscriberBehind",alertstate="firing",job="alone",subscriber="gone",severity="critical"}', value: 1 }

  - name: the log is not read, or kept
    interval: 15s
    input_series:
      - { series: 'outbox_tail_streaming{job="shop",instance="a"}', values: '1x20 0x80' }
      - { series: 'outbox_tail_streaming{job="shop",instance="b"}', values: '1x20 0x20 1x60' }
      - { series: 'outbox_tail_retained_bytes{job="shop",instance="a"}', values: '0x20 2147483648x80' }
      - { series: 'outbox_tail_retained_bytes{job="shop",instance="b"}', values: '1073741824x100' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname=~"OutboxTail.*",alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: ALERTS{alertname=~"OutboxTail.*",alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxTailLost",alertstate="firing",job="shop",instance="a",severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxTailRetains",alertstate="firing",job="shop",instance="a",severity="warning"}', value: 1 }

  - name: a shop with one outbox asleep, one not served, and one with dead messages
    interval: 15s
    input_series:
      - { series: 'outbox_relay_polls_total{job="shop",instance="a",outbox="asleep"}', values: '9x100' }
      - { series: 'outbox_relay_asleep{job="shop",instance="a",outbox="asleep"}', values: '1x100' }
      - { series: 'outbox_relay_serving{job="shop",instance="a",outbox="asleep"}', values: '1x100' }
      - { series: 'outbox_messages{job="shop",instance="a",outbox="asleep",state="dead"}', values: '0x100' }
      - { series: 'outbox_relay_polls_total{job="shop",instance="a",outbox="down"}', values: '9x100' }
      - { series: 'outbox_relay_serving{job="shop",instance="a",outbox="down"}', values: '0x100' }
      - { series: 'outbox_messages{job="shop",instance="a",outbox="orders",state="dead"}', values: '2x100' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxNotServed",alertstate="firing",job="shop",outbox="down",severity="critical"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxDeadMessages",alertstate="firing",job="shop",outbox="orders",severity="warning"}', value: 1 }

  - name: all receivers of a consumer fail, stop or are gone
    interval: 15s
    input_series:
      - { series: 'outbox_receiver_running{job="shop",instance="a",messaging_consumer_group_name="fails"}', values: '1x80' }
      - { series: 'outbox_receiver_failing{job="shop",instance="a",messaging_consumer_group_name="fails"}', values: '0x8 1x71' }
      - { series: 'outbox_receiver_running{job="shop",instance="a",messaging_consumer_group_name="stops"}', values: '1x8 0x71' }
      - { series: 'outbox_receiver_running{job="shop",instance="a",messaging_consumer_group_name="gone"}', values: '1x8 stale' }
      # One of two instances fails.
      - { series: 'outbox_receiver_running{job="shop",instance="a",messaging_consumer_group_name="half"}', values: '1x80' }
      - { series: 'outbox_receiver_failing{job="shop",instance="a",messaging_consumer_group_name="half"}', values: '1x80' }
      - { series: 'outbox_receiver_running{job="shop",instance="b",messaging_consumer_group_name="half"}', values: '1x80' }
      - { series: 'outbox_receiver_failing{job="shop",instance="b",messaging_consumer_group_name="half"}', values: '0x80' }
      # A new instance replaces the old one after two minutes.
      - { series: 'outbox_receiver_running{job="shop",instance="a",messaging_consumer_group_name="deployed"}', values: '1x8 stale' }
      - { series: 'outbox_receiver_running{job="shop",instance="b",messaging_consumer_group_name="deployed"}', values: '_x16 1x64' }
      # A receiver without a source never runs.
      - { series: 'outbox_receiver_failing{job="shop",instance="a",messaging_consumer_group_name="direct"}', values: '0x80' }
      - { series: 'outbox_relay_polls_total{job="shop",instance="a"}', values: '0+60x80' }
      - { series: 'outbox_messages{job="shop",instance="a",state="dead"}', values: '0x80' }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 6m30s, exp_samples: [] }
      - expr: ALERTS
        eval_time: 19m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxReceiverDown",alertstate="firing",job="shop",messaging_consumer_group_name="fails",severity="critical"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxReceiverDown",alertstate="firing",job="shop",messaging_consumer_group_name="stops",severity="critical"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxReceiverDown",alertstate="firing",job="shop",messaging_consumer_group_name="gone",severity="critical"}', value: 1 }

  - name: a loss is acknowledged after ten minutes
    interval: 15s
    input_series:
      - { series: 'outbox_receiver_losses{job="shop",instance="a",messaging_consumer_group_name="billing"}', values: '0x7 1x39 0x20' }
      - { series: 'outbox_receiver_losses{job="shop",instance="b",messaging_consumer_group_name="billing"}', values: '0x8 1x38 0x20' }
    alert_rule_test:
      - { eval_time: 1m, alertname: OutboxMessagesLost, exp_alerts: [] }
      - eval_time: 11m
        alertname: OutboxMessagesLost
        exp_alerts:
          - exp_labels: { job: shop, messaging_consumer_group_name: billing, severity: critical }
            exp_annotations:
              summary: Consumer billing has missed messages.
              description: Run outbox status for the time span of each loss and its commands. Run outbox catch-up, check with outbox verify, and only then acknowledge the loss.
              runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxmessageslost
      - { eval_time: 13m, alertname: OutboxMessagesLost, exp_alerts: [] }

  - name: the lag in the broker grows
    interval: 15s
    input_series:
      # The lag goes on growing when another instance takes over.
      - { series: 'outbox_receiver_waiting{job="shop",instance="a",messaging_consumer_group_name="grows"}', values: '2000+10x39 stale' }
      - { series: 'outbox_receiver_waiting{job="shop",instance="b",messaging_consumer_group_name="grows"}', values: '_x40 2400+10x60' }
      - { series: 'outbox_receiver_waiting{job="shop",instance="a",messaging_consumer_group_name="drains"}', values: '90000-10x100' }
      # Two instances count the same few messages.
      - { series: 'outbox_receiver_waiting{job="shop",instance="a",messaging_consumer_group_name="small"}', values: '600+1x100' }
      - { series: 'outbox_receiver_waiting{job="shop",instance="b",messaging_consumer_group_name="small"}', values: '600+1x100' }
    alert_rule_test:
      - { eval_time: 14m, alertname: OutboxLagGrows, exp_alerts: [] }
      - eval_time: 20m
        alertname: OutboxLagGrows
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, messaging_consumer_group_name: grows }
            exp_annotations:
              summary: Consumer grows falls behind.
              description: 2800 messages wait in the broker, which may drop them when its retention ends.
              runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxlaggrows

  - name: the whole outbox is paused, beside one that stands still while a topic is paused
    interval: 1m
    input_series:
      - { series: 'outbox_pause_age_seconds{job="paused",instance="a",ends="false"}', values: '0+60x30' }
      - { series: 'outbox_relay_polls_total{job="paused",instance="a"}', values: '0+60x30' }
      - { series: 'outbox_messages{job="paused",instance="a",state="ready"}', values: '2000+100x30' }
      - { series: 'outbox_oldest_age_seconds{job="paused",instance="a"}', values: '0+60x30' }
      - { series: 'outbox_undelivered_age_seconds{job="paused",instance="a",topic="_OTHER",state="ready"}', values: '0+60x30' }
      - { series: 'outbox_lanes{job="paused",instance="a",state="held"}', values: '0x30' }
      - { series: 'outbox_receiver_waiting{job="paused",instance="a",messaging_consumer_group_name="billing"}', values: '2000+100x30' }
      - { series: 'outbox_pause_age_seconds{job="broken",instance="a",ends="false",topic="mail"}', values: '0+60x30' }
      - { series: 'outbox_relay_polls_total{job="broken",instance="a"}', values: '0+60x30' }
      - { series: 'outbox_messages{job="broken",instance="a",state="ready"}', values: '2000+100x30' }
      - { series: 'outbox_oldest_age_seconds{job="broken",instance="a"}', values: '0+60x30' }
      - { series: 'outbox_undelivered_age_seconds{job="broken",instance="a",topic="_OTHER",state="ready"}', values: '0+60x30' }
      - { series: 'outbox_lanes{job="broken",instance="a",state="held"}', values: '0x30' }
      - { series: 'outbox_receiver_waiting{job="broken",instance="a",messaging_consumer_group_name="billing"}', values: '2000+100x30' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxOldestMessage",alertstate="firing",job="broken",severity="warning",topic="_OTHER",state="ready"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxOldestMessage",alertstate="firing",job="broken",severity="critical",topic="_OTHER",state="ready"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxStandsStill",alertstate="firing",job="broken",severity="critical"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxLanesWithoutOwner",alertstate="firing",job="broken",severity="critical"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxBacklogGrows",alertstate="firing",job="broken",severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxLagGrows",alertstate="firing",job="broken",severity="warning",messaging_consumer_group_name="billing"}', value: 1 }

  - name: all new messages are shelved, held or expired
    interval: 1m
    input_series:
      - { series: 'outbox_messages{job="shelves",instance="a",state="ready"}', values: '3x10' }
      - { series: 'outbox_messages{job="shelves",instance="a",state="shelved"}', values: '1+5x10' }
      - { series: 'outbox_relay_messages_total{job="shelves",instance="a",outcome="shelved"}', values: '0+5x10' }
      - { series: 'outbox_messages{job="holds",instance="a",state="ready"}', values: '3x10' }
      - { series: 'outbox_messages{job="holds",instance="a",state="shelved"}', values: '9x10' }
      - { series: 'outbox_relay_messages_total{job="holds",instance="a",outcome="held"}', values: '0+5x10' }
      - { series: 'outbox_messages{job="expires",instance="a",state="ready"}', values: '3x10' }
      - { series: 'outbox_messages{job="expires",instance="a",state="shelved"}', values: '0x10' }
      - { series: 'outbox_relay_messages_total{job="expires",instance="a",outcome="expired"}', values: '0+5x10' }
      # These are held behind messages that fail.
      - { series: 'outbox_messages{job="broken",instance="a",state="ready"}', values: '3x10' }
      - { series: 'outbox_messages{job="broken",instance="a",state="shelved"}', values: '0x10' }
      - { series: 'outbox_relay_messages_total{job="broken",instance="a",outcome="held"}', values: '0+5x10' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing",alertname="OutboxStandsStill"}
        eval_time: 9m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxStandsStill",alertstate="firing",job="broken",severity="critical"}', value: 1 }

  - name: old messages come off their shelves
    interval: 1m
    input_series:
      - { series: 'outbox_undelivered_age_seconds{job="paced",instance="a",topic="_OTHER",state="retry"}', values: '300x10' }
      - { series: 'outbox_pace_rate{job="paced",instance="a",type="order.placed"}', values: '50x10' }
      - { series: 'outbox_relay_messages_total{job="paced",instance="a",outcome="retry"}', values: '7x10' }
      - { series: 'outbox_undelivered_age_seconds{job="resumed",instance="a",topic="_OTHER",state="retry"}', values: '300x10' }
      - { series: 'outbox_messages{job="resumed",instance="a",state="shelved"}', values: '9000-50x10' }
      - { series: 'outbox_relay_messages_total{job="resumed",instance="a",outcome="retry"}', values: '7x10' }
      - { series: 'outbox_relay_messages_total{job="paced",instance="a",outcome="published"}', values: '0+50x10' }
      - { series: 'outbox_relay_messages_total{job="resumed",instance="a",outcome="published"}', values: '0+50x10' }
      - { series: 'outbox_relay_messages_total{job="fails",instance="a",outcome="published"}', values: '0+50x10' }
      - { series: 'outbox_relay_messages_total{job="overdue",instance="a",outcome="published"}', values: '0+50x10' }
      # The broker has asked for a long pause, so nothing is tried.
      - { series: 'outbox_undelivered_age_seconds{job="away",instance="a",topic="_OTHER",state="retry"}', values: '300x10' }
      - { series: 'outbox_pace_rate{job="away",instance="a"}', values: '50x10' }
      - { series: 'outbox_relay_messages_total{job="away",instance="a",outcome="retry"}', values: '7x10' }
      - { series: 'outbox_relay_messages_total{job="away",instance="a",outcome="published"}', values: '9x10' }
      # Another topic fails meanwhile.
      - { series: 'outbox_undelivered_age_seconds{job="fails",instance="a",topic="_OTHER",state="retry"}', values: '300x10' }
      - { series: 'outbox_messages{job="fails",instance="a",state="shelved"}', values: '9000-50x10' }
      - { series: 'outbox_relay_messages_total{job="fails",instance="a",outcome="retry"}', values: '7+1x10' }
      # No relay takes the retries.
      - { series: 'outbox_undelivered_age_seconds{job="overdue",instance="a",topic="_OTHER",state="retry"}', values: '300x10' }
      - { series: 'outbox_messages{job="overdue",instance="a",state="shelved"}', values: '9000-50x10' }
      - { series: 'outbox_relay_messages_total{job="overdue",instance="a",outcome="retry"}', values: '7x10' }
      - { series: 'outbox_oldest_age_seconds{job="overdue",instance="a"}', values: '300x10' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing",alertname="OutboxOldestMessage"}
        eval_time: 9m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxOldestMessage",alertstate="firing",job="away",severity="warning",topic="_OTHER",state="retry"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxOldestMessage",alertstate="firing",job="fails",severity="warning",topic="_OTHER",state="retry"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxOldestMessage",alertstate="firing",job="overdue",severity="warning"}', value: 1 }

  - name: a tenant's backlog lasts
    interval: 1m
    input_series:
      - { series: 'outbox_messages{job="noisy",instance="a",state="shelved"}', values: '9000x70' }
      - { series: 'outbox_messages{job="imported",instance="a",state="shelved"}', values: '9000x40 0x30' }
      - { series: 'outbox_messages{job="paced",instance="a",state="shelved"}', values: '9000x70' }
      - { series: 'outbox_pace_rate{job="paced",instance="a"}', values: '50x70' }
      - { series: 'outbox_messages{job="paused",instance="a",state="shelved"}', values: '9000x70' }
      - { series: 'outbox_pause_age_seconds{job="paused",instance="a",ends="true",topic="mail"}', values: '0+60x70' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing",alertname="OutboxTenantBacklog"}
        eval_time: 65m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxTenantBacklog",alertstate="firing",job="noisy",severity="warning"}', value: 1 }

  - name: a breaker stays open under a pause
    interval: 1m
    input_series:
      - { series: 'outbox_pause_age_seconds{job="all",instance="a",ends="true"}', values: '0+60x10' }
      - { series: 'outbox_relay_breakers_open{job="all",instance="a",destination="kafka"}', values: '1x10' }
      - { series: 'outbox_pause_age_seconds{job="destination",instance="a",ends="true",destination="kafka"}', values: '0+60x10' }
      - { series: 'outbox_relay_breakers_open{job="destination",instance="a",destination="kafka"}', values: '1x10' }
      - { series: 'outbox_pause_age_seconds{job="topic",instance="a",ends="true",topic="mail"}', values: '0+60x10' }
      - { series: 'outbox_relay_breakers_open{job="topic",instance="a",destination="kafka",topic="mail"}', values: '1x10' }
      - { series: 'outbox_pause_age_seconds{job="another",instance="a",ends="true",destination="nats"}', values: '0+60x10' }
      - { series: 'outbox_relay_breakers_open{job="another",instance="a",destination="kafka"}', values: '1x10' }
      - { series: 'outbox_pause_age_seconds{job="type",instance="a",ends="true",type="order.placed"}', values: '0+60x10' }
      - { series: 'outbox_relay_breakers_open{job="type",instance="a",destination="kafka"}', values: '1x10' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing",alertname="OutboxBreakerOpen"}
        eval_time: 9m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxBreakerOpen",alertstate="firing",job="another",severity="warning",destination="kafka"}', value: 1 }
          - { labels: 'ALERTS{alertname="OutboxBreakerOpen",alertstate="firing",job="type",severity="warning",destination="kafka"}', value: 1 }

  - name: a pause has no end
    interval: 1m
    input_series:
      - { series: 'outbox_pause_age_seconds{job="shop",instance="a",ends="false",topic="mail",type="sent"}', values: '3000+60x15' }
      - { series: 'outbox_pause_age_seconds{job="shop",instance="a",ends="true",topic="orders"}', values: '3000+60x15' }
    alert_rule_test:
      - { eval_time: 9m, alertname: OutboxPauseForgotten, exp_alerts: [] }
      - eval_time: 11m
        alertname: OutboxPauseForgotten
        exp_alerts:
          - exp_labels: { severity: warning, job: shop, topic: mail, type: sent }
            exp_annotations:
              summary: A pause of shop may be forgotten.
              description: Messages of topic "mail" of type "sent" have been paused for 1h 1m 0s, without an end. outbox status says by whom and why.
              runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxpauseforgotten

  - name: a relay is unaware, for long or just after its start
    interval: 1m
    input_series:
      - { series: 'outbox_relays_unaware{job="shop",instance="a"}', values: '0 1x5' }
      - { series: 'outbox_relays_unaware{job="started",instance="a"}', values: '0 0 1 0x3' }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing",alertname="OutboxRelayIgnoresControls"}
        eval_time: 2m45s
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxRelayIgnoresControls",alertstate="firing",job="shop",severity="critical"}', value: 1 }

  - name: a message expires
    interval: 1m
    input_series:
      - { series: 'outbox_relay_messages_total{job="shop",instance="a",outcome="expired"}', values: '0x4 1x20' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OutboxMessagesExpire"}', eval_time: 4m, exp_samples: [] }
      - expr: ALERTS{alertstate="firing",alertname="OutboxMessagesExpire"}
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="OutboxMessagesExpire",alertstate="firing",job="shop",severity="warning"}', value: 1 }
      - { expr: 'ALERTS{alertname="OutboxMessagesExpire"}', eval_time: 21m, exp_samples: [] }
