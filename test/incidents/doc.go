// Package incidents follows the manual's recipes for incidents word for word, while a small shop keeps running.
//
//	OUTBOX_LONG=1 go test -C test ./incidents -run TestRestoreSubscriber
//
// # The site
//
// newSite starts these on PostgreSQL, each with a database and a user of its own:
//
//	orders     places and changes orders all the time, and relays their messages
//	billing    inserts and updates an invoice for each order, and sends a follow-up event for each new one
//	ledger     subscribes to those follow-up events
//	warehouse  reads what billing reads, and must notice nothing of billing's incidents
//
// No program or command runs as the superuser. Each service has the roles that the manual gives it. The page's commands run as
// a user with only the operator's role. $ORDERS_DSN and $BILLING_DSN log in as that user, and site.connect sets $OUTBOX_DSN.
// For more, see database.dsn and service.allowCatchUp.
//
// # The judge
//
// site.judge ends the traffic, and checks the rules of cmd/outbox/chain:
//
//  1. Each committed message is handled once, or was given up on purpose, or health fails until somebody acts.
//  2. No key goes back, unless an operator has accepted that by name.
//  3. Health, Ready and verify tell the truth.
//
// A recipe must end the incident, so the judge wants health to pass. Before that, service.awaitAlarm checks that it fails.
// Where the page gives something up, say so with service.excuse, service.mayRepeat or service.mayGoBack.
//
// # Adding a recipe
//
// Write one file, with a test for each section of the page:
//
//	func TestLoss(t *testing.T) {
//		page := cover(t, "consume/recovery.md", "Losses")
//		s := newSite(t, options{source: fromRedis})
//		… // cause the incident
//		s.billing.awaitAlarm()
//		s.connect(s.billing.db)
//		s.Replace(`--since 2h`, "--since "+s.began)
//		s.run(page, `^outbox status`)
//		s.runUntil(0, page, `^outbox verify`)
//		s.judge()
//	}
//
// The test fails if the section has a command that it has neither run nor excused with LeaveOut. Subtests may share a section, each with its own site.
// If the page prints a command after "$ ", the command must print the lines below it; see pagetest.Recipe.Lacks.
//
// To change a service, stop it, set its fields, and start it. site.newService adds one, and producer.send commits a message of your own.
package incidents
