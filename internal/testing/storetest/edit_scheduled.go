package storetest

import (
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// This file edits scheduled messages, which a relay or a producer may take at any time.

// testEditRacesSurface edits each message while Surface moves it. Exactly the edits that succeed must arrive.
func testEditRacesSurface(f *Fixture) {
	lease := f.Claim(1, "me")
	messages := f.scheduled(20, time.Hour)
	for i := range messages {
		m := &messages[i]
		f.backdate("{parked}", m.Topic, "available_at", 1)
		c := f.start(f.tryEdit(f.parkedRow(m.Topic), "new"))
		f.surface(f.DB, lease, 9)
		if f.result(c) {
			m.Headers, m.Payload = editedHeaders, []byte("new")
		}
		f.surface(f.DB, lease, 9) // the first call may skip a locked row
	}
	rows := f.Ready(1, 0, dialect.Limit{Rows: 99})
	f.Is("ready messages", len(rows), len(messages))
	for i := range rows {
		f.Is("the content is right in "+rows[i].Topic, Same(rows[i].Message, messages[i]), true)
	}
}

// testSurfaceWaitsForEdit changes a payload under the lane's lock, as an edit does. Surface must not use what it saw before its wait.
func testSurfaceWaitsForEdit(f *Fixture) {
	f.needRowLocks()
	lease := f.Claim(1, "me")
	f.scheduled(1, time.Nanosecond)
	holder := f.Begin()
	f.OK(f.Resolved().SQL().LockLane(f.Context(), holder, 1))
	c := f.start(f.insist(func() (bool, error) {
		moved, _, err := f.Store.Surface(f.Context(), f.DB, lease, 9)
		return moved == 1, err
	}))
	f.Is("Surface waits for the lock", f.waits(c, holder), true)
	f.ExecIn(holder, `UPDATE {parked} SET payload = NULL`)
	f.OK(holder.Commit())
	f.Is("surfaced", f.result(c), true)
	f.Is("ready messages with the new payload", f.Count(`SELECT COUNT(*) FROM {ready} WHERE payload IS NULL`), 1)
}

// testEditScheduledTooLate takes the message between the edit's read and its write.
func testEditScheduledTooLate(f *Fixture) {
	for name, meanwhile := range map[string]func(dialect.Message){
		"surfaced": func(dialect.Message) { f.surface(f.DB, f.Claim(1, "me"), 9) },
		"canceled": func(m dialect.Message) { f.cancel(m.ID) },
		"replaced": func(m dialect.Message) {
			m.Payload = []byte("the producer's")
			f.OK(f.reschedule(m))
		},
	} {
		f.Clear()
		m := f.scheduled(1, time.Nanosecond)[0]
		edit := f.tryEdit(f.parkedRow(m.Topic), "late")
		meanwhile(m)
		before := f.Messages()
		f.Is("edits of a message that was "+name, f.winners(1, edit), 0)
		f.Is("messages", f.Messages(), before)
	}
}

// testEditWaitsForCancel edits a message that an open transaction has canceled and scheduled again. That takes no lane's lock.
func testEditWaitsForCancel(f *Fixture) {
	f.needRowLocks()
	for edited, end := range map[bool]func(*sql.Tx) error{false: (*sql.Tx).Commit, true: (*sql.Tx).Rollback} {
		f.Clear()
		m := f.scheduled(1, time.Hour)[0]
		edit := f.tryEdit(f.parkedRow(m.Topic), "new")
		producer := f.Begin()
		_, err := f.cancelIn(producer, m.ID)
		f.OK(err)
		f.OK(f.Store.Insert(f.Context(), producer, []dialect.Message{m}))
		c := f.start(edit)
		f.Is("the edit waits for the producer", f.waits(c, producer), true)
		f.OK(end(producer))
		f.Is("edited", f.result(c), edited)
		f.Is("the payload is new", string(f.parkedRow(m.Topic).Payload) == "new", edited)
	}
}
