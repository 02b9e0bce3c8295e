//go:build unix

package behavior

// A fault is a result that a release gets wrong. The working tree must differ from it in each test that matches.
type fault struct {
	release    string
	test, fact string // regular expressions
	reason     string
}

var faults = []fault{
	{"0.6.0", "incidents", "ledger after a corrected rerun", "a corrected follow-up gets the id of the wrong one, so the next service drops it"},
	{"0.6.0", "incidents", "ledger of two tenants", "two tenants' follow-ups get the same id, so the next service drops one"},
	{"0.6.0", "incidents", "unavailable with keys", "keys that wait for a dependency fill MaxBacklog, and stop all types"},
	{"0.6.0", "incidents", "unavailable without keys", "messages that wait for a dependency fill MaxBacklog, and stop all types"},
	{"0.6.0", "incidents", "no handler with keys", "keys that wait for a deploy fill MaxBacklog, and stop all types"},
	{"0.6.0", "incidents", "no handler without keys", "messages that wait for a deploy fill MaxBacklog, and stop all types"},
	{"0.6.0", "postgres/.*/incidents", "prepared: statements added", "GORM keeps a statement for each message, because its text holds the transaction's id"},
	{"0.6.0", "postgres/.*/(pgxpool|gorm|grants)", "jobs: new statement texts", "it puts the transaction's id into a statement's text"},
	{"0.6.0", "postgres/.*/(pgxpool|gorm|grants)", "inbox: new statement texts", "it puts the transaction's id into a statement's text"},
	{"0.6.0", "webhooks", "its host's other URLs", "one URL's 429 stops its whole host"},
	{"0.6.0", "scheduled", "with a backlog handles", "the job ends before its source has connected"},
	{"0.6.0", "scheduled", "under traffic handles", "the job ends before its source has connected"},
	{"0.6.0", "scheduled", "stuck backlog succeeds", "the job reports success while messages wait at the broker"},
	{"0.6.0", "scheduled", "count fails succeeds", "the job reports success while messages may wait at the broker"},

	{"0.7.0", "webhooks", "a host without quota", "a host that refuses every URL gets a request for each"},
	{"0.7.0", "webhooks", "a lasting 429 ends", "a 429 without Retry-After never costs an attempt, so the job never ends"},
	{"0.7.0", "webhooks", "a lasting 429 leaves", "a 429 without Retry-After never costs an attempt, so its message never ends"},
	{"0.7.0", "scheduled", "under traffic (succeeds|ends)", "the job waits for a count of zero, and fails at its deadline"},
	{"0.7.0", "scheduled", "without a count succeeds", "a source that can never count always fails the job"},
}
