package main

import (
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestPurgeInbox(t *testing.T) {
	s := cmdtest.Migrated(t)
	execSQL(s, `INSERT INTO outbox_inbox (consumer, message_id, recorded_at) VALUES ('a', '1', 0), ('a', '2', 0), ('b', '1', 0), ('b', 'new', unixepoch() * 1000000)`)
	s.Says(cli.ExitUsage, "purge --inbox --older-than 167h", "168h")
	s.Says(cli.ExitUsage, "purge --inbox --older-than 168h --dry-run", "dry-run")
	s.Says(cli.ExitOK, "purge --older-than 0", "0 messages")
	s.Says(cli.ExitOK, "purge --inbox --older-than 168h --limit 1", "inbox entries purged: 1")
	s.Says(cli.ExitOK, "purge --inbox --older-than 168h --json", `"purged": 2`)
	s.Says(cli.ExitOK, "audit", "purge inbox")

	s.Says(cli.ExitUsage, "relay --publish discard: --until-empty --inbox-retention 1h", "--inbox-retention must be")
	s.Says(cli.ExitUsage, "relay --publish discard: --sleep 1h --inbox-retention 1h", "--inbox-retention must be")
	s.Says(cli.ExitOK, "relay --publish discard: --until-empty --inbox-retention 720h")
}
