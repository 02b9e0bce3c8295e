//go:build unix

package behavior

// A fault is a result that a release gets wrong. The working tree must differ from it in each test that matches.
type fault struct {
	release    string
	test, fact string // regular expressions
	reason     string
}

var faults = []fault{
	{"0.5.0", "mysql/.*/gorm", "migrate: settings left", "Migrate leaves two user variables in a session"},
	{"0.5.0", "grants", "--limit", "it refuses a second or a needless --limit"},
	{"0.5.0", "mysql", "locks left", "it leaves a named lock on each session of the service's pool"},
	{"0.5.0", "mysql|postgres", "rows left open", "it sends a statement between the handler and the commit"},
}
