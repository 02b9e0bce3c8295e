package conformance

var lateCommitIsDelivered = Scenario{
	Name:    "Enqueue/LateCommitIsDelivered",
	Promise: "a transaction that commits after later ones were published is published too, at once",
	lanes:   1,
	run: func(t *trial) {
		t.start()
		late := t.begin()
		first := t.message("late")
		late.enqueue(first)

		if !t.othersMayWrite() {
			// With one writer at a time, no transaction can commit in between.
			late.commit()
			t.enqueue("late", 1)
			t.finish()
			return
		}
		// Deliver newer messages first. There is only one lane, so the relay reads past the late message's seq.
		for range 3 {
			t.enqueue("other", 20)
		}
		t.awaitDelivered()
		late.commit()
		t.await("the late transaction's message to be published", func() bool { return t.broker.count(first.ID) == 1 })
		t.finish()
	},
}
