// Package ui is the operator's web page: an [http.Handler] that shows what an outbox
// holds and lets a person act on it.
//
//	page, err := ui.New(box, ui.Config{Path: "/outbox/", Token: token})
//	...
//	mux.Handle("/outbox/", page)
//	go page.Run(ctx)
//
// # What it shows
//
// The page shows message counts by state, the age of the oldest waiting
// message, pauses, paces and longest ages, lanes with their owners and leases, charts of the last
// hour, parked messages with their reasons, single messages in full, and the audit. Only a search
// by key or by header may read all messages, so the rest stays fast with millions of them.
// Counts stop at [CountLimit]. The oldest age comes from the first messages of each state, so it may be
// too low. The groups by reason cover the newest 1,000 parked messages. A search gives up after a minute,
// and shows a key's latest 200 messages.
//
// The page takes a sample for the charts every Config.Sample and keeps the last [Samples]. A
// sample holds [outbox.Outbox.Stats], the oldest age, the number of messages
// settled (from the done table's row numbers), and the latency from insert to settle of the
// [Newest] done messages, excluding replayed and discarded ones. The charts begin when the page
// starts, and show published messages only if relays retain them.
//
// # Many outboxes
//
// [NewShop] returns a page that lists many outboxes, worst first, with the number of relays of each. It finds an id or a key in
// all of them. Each name leads to that outbox's own page. With over 50 outboxes, a search shows a
// key's latest 20 messages in each. The page reads the databases only while somebody looks. So its
// charts cover only that time, and an open tab keeps sleeping databases awake.
//
// # Access
//
// With a token or password, every request needs HTTP basic authentication, and the user name
// identifies the operator. Without one, [New] and [NewShop] fail, unless Config.ExternalLogin says that
// something else checks the login. The page is then read-only, and answers every request that reaches it.
//
// Requeue, discard, undo and replay first select their messages, and change no others; see [outbox.Selection].
// An undo leaves out the keys that have gone on, unless the operator includes them. With Config.AllowEdit,
// an operator can replace the payload of a dead, paused, held or scheduled message. Every action asks for a
// reason, as do changes to pauses, paces and longest ages. The operator must confirm
// within [ConfirmWithin]. The confirmed action runs once and is recorded in the
// audit; see [outbox.Operator]. It goes on if the operator leaves, and [http.Server.Shutdown] waits for it. Its
// page shows the progress, and then the result. The program remembers the last 64 results.
//
// The page refuses cross-site requests and, to prevent DNS rebinding, requests for unknown
// hosts. It loads nothing from other sites. It works without its scripts, which only refresh it. Payloads
// appear on request, truncated, as text or in hexadecimal. Pages are never cached.
package ui

// Where to change what:
//
//	ui.go, routes.go        the settings and the routes
//	auth.go                 who may use them
//	render.go, assets.go    templates, error pages and static files
//	overview.go, sample.go  the first page, and the samples behind it
//	chart.go                its charts
//	pages.go, find.go       parked messages, one message, and the search by id or key
//	reasons.go              the groups by reason
//	history.go, outcome.go  the list of published messages, and what a done message is called
//	controls.go             the list of pauses, paces and longest ages
//	search.go, query.go     how a request becomes a filter
//	form.go                 what a form is filled in with
//	act.go                  actions, and the question before each
//	order.go, pending.go    a confirmed action, its progress and its result
//	notes.go                a confirmation's notes, and the links that go with them
//	change.go, edit.go      the forms that change a control or a payload
//	commands.go             the commands that a page suggests
//	text.go                 how ages, counts and payloads are shown
//	marks.go                how hidden characters are shown, and read back
//	shop*.go                the page of many outboxes
//	pages/, assets/         the templates, and the files that they load
