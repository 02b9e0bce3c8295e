# Alerts for relays that are scraped at `outbox relay --http`.
#
# Use one job per outbox or shop file. The outboxes of a file differ in the label outbox.
# All relays of an outbox report the same table counts, so the rules take the maximum, not
# the sum. Each alert has a section in docs/runbook.md.
# Adjust the thresholds to the delay your consumers can accept.
#
# A pause without topic, type and destination is that of the whole outbox. Its messages stay
# ready, so the alerts on ready messages leave it out. Other pauses and paces shelve messages.
groups:
  - name: outbox
    rules:
      - alert: OutboxOldestMessage
        # Topics outside --metric-topics are _OTHER. outbox_oldest_age_seconds covers relays that lack the first metric.
        # A message comes off its shelf as an old retry. That is no fault as long as messages leave and nothing fails.
        expr: |
          (
              max by (job, outbox, topic, state) (outbox_undelivered_age_seconds) > 60
              unless on (job, outbox, state) (
                  outbox_undelivered_age_seconds{state="retry"}
                  and on (job, outbox) (outbox_messages{state="shelved"} > 0 or outbox_pace_rate)
                  and on (job, outbox) increase(outbox_relay_messages_total{outcome=~"published|expired"}[15m]) > 0
                  unless on (job, outbox) increase(outbox_relay_messages_total{outcome="retry"}[15m]) > 0
              )
            or on (job, outbox)
              max by (job, outbox) (outbox_oldest_age_seconds) > 60
          )
          unless on (job, outbox) outbox_pause_age_seconds{topic="",type="",destination=""}
        for: 2m
        labels:
          severity: warning
        annotations: &oldest
          summary: Messages of {{ or $labels.outbox $labels.job }} wait to be published.
          description: >-
            The oldest {{ or $labels.state "ready" }} message
            {{- if eq $labels.topic "" "_OTHER" }} has waited {{ $value | humanizeDuration }}; outbox health names its topic.
            {{- else }} of topic {{ $labels.topic | printf "%q" }} has waited {{ $value | humanizeDuration }}.{{ end }}
            {{- if eq $labels.state "retry" }} See outbox parked --state retry.{{ end }}
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxoldestmessage

      - alert: OutboxOldestMessage
        expr: |
          (
              max by (job, outbox, topic, state) (outbox_undelivered_age_seconds) > 600
              unless on (job, outbox, state) (
                  outbox_undelivered_age_seconds{state="retry"}
                  and on (job, outbox) (outbox_messages{state="shelved"} > 0 or outbox_pace_rate)
                  and on (job, outbox) increase(outbox_relay_messages_total{outcome=~"published|expired"}[15m]) > 0
                  unless on (job, outbox) increase(outbox_relay_messages_total{outcome="retry"}[15m]) > 0
              )
            or on (job, outbox)
              max by (job, outbox) (outbox_oldest_age_seconds) > 600
          )
          unless on (job, outbox) outbox_pause_age_seconds{topic="",type="",destination=""}
        for: 2m
        labels:
          severity: critical
        annotations: *oldest

      - alert: OutboxStandsStill
        # It uses no age, since ages are wrong after the database's clock is set back.
        # To shelve a message, or to hold it behind a shelved one, is progress.
        expr: |
          max by (job, outbox) (outbox_messages{state="ready"}) > 0
          unless on (job, outbox) sum by (job, outbox) (increase(outbox_relay_messages_total{outcome=~"published|shelved|expired"}[2m])) > 0
          unless on (job, outbox) (increase(outbox_relay_messages_total{outcome="held"}[2m]) > 0 and on (job, outbox) outbox_messages{state="shelved"} > 0)
          unless on (job, outbox) outbox_pause_age_seconds{topic="",type="",destination=""}
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: Ready messages of {{ or $labels.outbox $labels.job }} do not move.
          description: "{{ $value }} are ready, and no relay has published any for 3 minutes. Ask each relay's /readyz for the cause, and read its log."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxstandsstill

      - alert: OutboxDeadMessages
        expr: max by (job, outbox) (outbox_messages{state="dead"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Messages of {{ or $labels.outbox $labels.job }} are dead and need a person.
          description: "{{ $value }} dead; with --on-dead hold the newer messages of their keys wait behind them."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxdeadmessages

      - alert: OutboxRelayAbsent
        expr: absent(outbox_relay_polls_total)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No relay is scraped.
          description: Nothing is published while no relay runs. Enqueued messages are safe and wait.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxrelayabsent

      - alert: OutboxRelaySilent
        # A relay does not poll while the database sleeps.
        expr: |
          increase(outbox_relay_polls_total[5m]) == 0
          unless on (job, outbox, instance) (outbox_relay_asleep == 1 or outbox_relay_serving == 0)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Relay {{ $labels.instance }} of {{ or $labels.outbox $labels.job }} is running but not polling.
          description: No poll was answered for 5 minutes. The database is down, or the relay is stuck.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxrelaysilent

      - alert: OutboxNotServed
        expr: max by (job, outbox) (outbox_relay_serving) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No relay can serve {{ or $labels.outbox $labels.job }}.
          description: Its database is down, or its tables are locked, missing or moved. The relay's log says which.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxnotserved

      - alert: OutboxLanesWithoutOwner
        expr: |
          (
              max by (job, outbox) (min_over_time(outbox_lanes{state="expired"}[2m])) > 0
            or
              max by (job, outbox) (max_over_time(outbox_lanes{state="held"}[2m])) == 0
          )
          and on (job, outbox) max by (job, outbox) (outbox_oldest_age_seconds) > 30
          unless on (job, outbox) max by (job, outbox) (outbox_relay_breakers_open) > 0
          unless on (job, outbox) outbox_pause_age_seconds{topic="",type="",destination=""}
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: Lanes of {{ or $labels.outbox $labels.job }} have messages and no relay takes them.
          description: Leases have run out, or no relay owns a lane, while messages wait.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxlaneswithoutowner

      - alert: OutboxLeasesLost
        expr: sum by (job, outbox) (increase(outbox_relay_leases_lost_total[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: Relays of {{ or $labels.outbox $labels.job }} lose leases.
          description: "{{ $value | humanize }} leases were lost in 15 minutes. Each may have had messages published twice."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxleaseslost

      - alert: OutboxBreakerOpen
        # A breaker cannot close while its messages are paused.
        expr: |
          max by (job, outbox, destination, topic) (outbox_relay_breakers_open) > 0
          unless on (job, outbox, topic) outbox_pause_age_seconds{topic!="",type="",destination=""}
          unless on (job, outbox, destination) outbox_pause_age_seconds{topic="",type="",destination!=""}
          unless on (job, outbox) outbox_pause_age_seconds{topic="",type="",destination=""}
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The broker of {{ or $labels.outbox $labels.job }} is unavailable or too slow.
          description: "Circuit breaker open: destination {{ $labels.destination | printf \"%q\" }}, topic {{ $labels.topic | printf \"%q\" }}; without a name it is the only destination."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxbreakeropen

      - alert: OutboxBacklogGrows
        expr: |
          max by (job, outbox) (outbox_messages{state="ready"}) > 1000
          and on (job, outbox) (
              max by (job, outbox) (deriv(outbox_messages{state="ready"}[15m])) > 0
            or
              max by (job, outbox) (outbox_messages{state="ready"}) >= 100000
          )
          unless on (job, outbox) outbox_pause_age_seconds{topic="",type="",destination=""}
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: More is enqueued for {{ or $labels.outbox $labels.job }} than its relays publish.
          description: "{{ $value }} messages are ready; counting stops at 100000."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxbackloggrows

      - alert: OutboxArchiveFails
        expr: sum by (job, outbox) (increase(outbox_relay_messages_unarchived_total[15m])) > 0
        labels:
          severity: critical
        annotations:
          summary: Published messages of {{ or $labels.outbox $labels.job }} are not kept in done.
          description: "{{ $value | humanize }} messages of the last 15 minutes cannot be replayed."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxarchivefails

      - alert: OutboxWrongHash
        expr: sum by (job, outbox) (increase(outbox_relay_wrong_hashes_total[1h])) > 0
        labels:
          severity: info
        annotations:
          summary: A producer of {{ or $labels.outbox $labels.job }} stores wrong hashes of keys.
          description: Its messages are published, but may pass those of other producers. The relay's log and outbox status name one.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxwronghash

      - alert: OutboxDatabaseErrors
        expr: sum by (job, outbox, operation) (increase(outbox_relay_database_errors_total[10m])) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Operations of {{ or $labels.outbox $labels.job }} on its database fail.
          description: "{{ $labels.operation }} failed {{ $value | humanize }} times in 10 minutes."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxdatabaseerrors

      - alert: OutboxPurgeFails
        # A purge runs once a minute, which is too seldom for OutboxDatabaseErrors.
        expr: sum by (job, outbox, operation) (increase(outbox_relay_database_errors_total{operation=~"claim purge|partition|purge|purge inbox"}[15m])) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Relays of {{ or $labels.outbox $labels.job }} cannot remove what has expired.
          description: "{{ $labels.operation }} has kept failing for 30 minutes, so the tables grow."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxpurgefails

      - alert: OutboxTablesUnseen
        expr: |
          outbox_relay_polls_total unless on (job, outbox, instance) (outbox_messages or outbox_relay_serving == 0)
          or on (job, outbox, instance) outbox_subscribers_unknown == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Relay {{ $labels.instance }} of {{ or $labels.outbox $labels.job }} cannot count its tables.
          description: The alerts on ages, backlog and dead messages, or the one on subscribers, have no data.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxtablesunseen

      - alert: OutboxTailLost
        expr: outbox_tail_streaming == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Relay {{ $labels.instance }} of {{ or $labels.outbox $labels.job }} does not read the log.
          description: It falls back to polling. Messages may be one poll late, but none is lost.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxtaillost

      - alert: OutboxTailRetains
        expr: outbox_tail_retained_bytes > 1073741824
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The server keeps log for relay {{ $labels.instance }} of {{ or $labels.outbox $labels.job }}.
          description: "{{ $value | humanize1024 }}B of the write-ahead log are retained on its disk."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxtailretains

      - alert: OutboxReceiverDown
        # It remembers a consumer for a day, so that it also fires if all its processes are gone.
        expr: |
          max by (job, outbox, messaging_consumer_group_name) (max_over_time(outbox_receiver_running[1d]))
          unless on (job, outbox, messaging_consumer_group_name) (outbox_receiver_running == 1 unless outbox_receiver_failing == 1)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Consumer {{ $labels.messaging_consumer_group_name }} receives nothing.
          description: All its receivers fail or are gone. Messages wait at their source.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxreceiverdown

      - alert: OutboxMessagesLost
        expr: max by (job, outbox, messaging_consumer_group_name) (outbox_receiver_losses) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Consumer {{ $labels.messaging_consumer_group_name }} has missed messages.
          description: Run outbox status for the time span of each loss and its commands. Run outbox catch-up, check with outbox verify, and only then acknowledge the loss.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxmessageslost

      - alert: OutboxLagGrows
        # This is the lag in the broker. The alerts on ages and backlog cover what the consumer has stored.
        expr: |
          max by (job, outbox, messaging_consumer_group_name) (outbox_receiver_waiting) > 1000
          and deriv(max by (job, outbox, messaging_consumer_group_name) (outbox_receiver_waiting)[15m:1m]) > 0
          unless on (job, outbox) outbox_pause_age_seconds{topic="",type="",destination=""}
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Consumer {{ $labels.messaging_consumer_group_name }} falls behind.
          description: "{{ $value }} messages wait in the broker, which may drop them when its retention ends."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxlaggrows

      - alert: OutboxSubscriberBehind
        # It fires at half of the time that the purge waits. A subscriber that was overrun may have no lag left.
        expr: |
          max by (job, outbox, subscriber) (outbox_subscriber_lag_seconds)
            > on (job, outbox) group_left () max by (job, outbox) (outbox_subscribers_max_lag_seconds) / 2
          or max by (job, outbox, subscriber) (outbox_subscriber_overrun) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Subscriber {{ printf "%q" $labels.subscriber }} of {{ or $labels.outbox $labels.job }} may miss messages.
          description: It has used over half of the time that the purge waits for it. outbox status shows what is left, and how to remove it if it is abandoned.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxsubscriberbehind

      - alert: OutboxTenantBacklog
        # The alerts on ages leave out shelved messages. Without a pause or a pace, those are noisy tenants'.
        expr: |
          max by (job, outbox) (outbox_messages{state="shelved"}) > 0
          unless on (job, outbox) (outbox_pause_age_seconds or outbox_pace_rate)
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A tenant of {{ or $labels.outbox $labels.job }} has a lasting backlog.
          description: "{{ $value }} messages are shelved, and the shelves have not been empty for an hour. outbox status names their topics."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxtenantbacklog

      - alert: OutboxPauseForgotten
        expr: max by (job, outbox, topic, type, destination) (outbox_pause_age_seconds{ends="false"}) >= 3600
        labels:
          severity: warning
        annotations:
          summary: A pause of {{ or $labels.outbox $labels.job }} may be forgotten.
          description: >-
            Messages
            {{- with $labels.topic }} of topic {{ printf "%q" . }}{{ end }}
            {{- with $labels.type }} of type {{ printf "%q" . }}{{ end }}
            {{- with $labels.destination }} for destination {{ printf "%q" . }}{{ end }}
            have been paused for {{ $value | humanizeDuration }}, without an end. outbox status says by whom and why.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxpauseforgotten

      - alert: OutboxRelayIgnoresControls
        # A relay is unaware for a moment after its start.
        expr: max by (job, outbox) (outbox_relays_unaware) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A relay of {{ or $labels.outbox $labels.job }} ignores pauses, paces and longest ages.
          description: It has never confirmed the controls, or knows no destination. outbox status names it.
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxrelayignorescontrols

      - alert: OutboxMessagesExpire
        expr: sum by (job, outbox) (increase(outbox_relay_messages_total{outcome="expired"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Messages of {{ or $labels.outbox $labels.job }} expire.
          description: "{{ $value | humanize }} messages of the last 15 minutes were too late, and were not delivered."
          runbook_url: https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#outboxmessagesexpire
