package control

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// SettingKind is the kind of the entries that hold [Settings]. The number of a retention's entry is that retention.
const SettingKind = "setting"

const retentionName, inboxRetentionName, destinationName = "retention", "inbox_retention", "destination"

// The retentions of an outbox that has stored none.
const (
	DefaultRetention      = 24 * time.Hour
	DefaultInboxRetention = 30 * 24 * time.Hour
)

// StoredInboxRetention is a relay's InboxRetention that purges the inbox, but sets no age of its own.
const StoredInboxRetention time.Duration = -2

// Settings are what relays store for the relays that start later. A field is zero if none has set it.
type Settings struct {
	Retention, InboxRetention time.Duration
	// Destination lists the kinds of broker that the outbox last published to. It has no local kind.
	Destination Brokers

	destinationNumber int64
	first             first
}

// ReadSettings returns the stored settings.
func ReadSettings(ctx context.Context, c dialect.Controller, db dialect.DB) (Settings, error) {
	entries, err := c.Entries(ctx, db, SettingKind)
	s := Settings{Retention: time.Duration(number(entries, retentionName)), InboxRetention: time.Duration(number(entries, inboxRetentionName))}
	for _, e := range entries {
		switch e.Name {
		case destinationName:
			s.destinationNumber = e.Number
			_ = json.Unmarshal([]byte(e.Value), &s.Destination) // the next relay replaces an entry that is not readable
		case firstName:
			s.first.number = e.Number
			_ = json.Unmarshal([]byte(e.Value), &s.first) // otherwise the purge waits
		}
	}
	return s, err
}

// Retain stores a relay's retentions, if they are above zero. If another relay stores its own meanwhile, those stay.
func (s *Settings) Retain(ctx context.Context, c dialect.Controller, db dialect.DB, messages, inbox time.Duration) error {
	store := func(name string, stored *time.Duration, own time.Duration) error {
		if own <= 0 || own == *stored {
			return nil
		}
		_, err := c.Swap(ctx, db, int64(*stored), dialect.Entry{Kind: SettingKind, Name: name, Value: "{}", Number: int64(own)})
		*stored = own
		return err
	}
	return cmp.Or(store(retentionName, &s.Retention, messages), store(inboxRetentionName, &s.InboxRetention, inbox))
}

// InboxAge returns the age at which a relay with the given InboxRetention purges the inbox, or 0 if it does not.
func (s *Settings) InboxAge(own time.Duration) time.Duration {
	if own == StoredInboxRetention {
		return cmp.Or(s.InboxRetention, DefaultInboxRetention)
	}
	return own
}

// Bind stores a relay's brokers as the destination, unless all of them are local or unknown.
func (s *Settings) Bind(ctx context.Context, c dialect.Controller, db dialect.DB, b Brokers) error {
	b = slices.DeleteFunc(slices.Clone(b), func(kind string) bool { return isLocal(kind) || kind == OtherBroker })
	if len(b) == 0 || slices.Equal(b, s.Destination) {
		return nil
	}
	value, _ := json.Marshal(b) // it cannot fail
	_, err := c.Swap(ctx, db, s.destinationNumber, dialect.Entry{Kind: SettingKind, Name: destinationName, Value: string(value), Number: newNumber()})
	return err
}

// Unbind deletes the destination. It does nothing if that has changed since it was read.
func (s *Settings) Unbind(ctx context.Context, c dialect.Controller, db dialect.DB) (ok bool, err error) {
	return c.Swap(ctx, db, s.destinationNumber, dialect.Entry{Kind: SettingKind, Name: destinationName})
}
