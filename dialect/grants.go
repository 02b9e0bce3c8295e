package dialect

// Granter is an optional interface of a Store whose engine has users.
type Granter interface {
	// Grants returns the statements that give four roles their least privileges on the tables: producer,
	// relay, operator and consumer. A DBA can run them once the tables and the grantees exist. Each ends with a
	// semicolon at the end of a line. Grants fails only for a name that the engine cannot take.
	Grants(GrantOptions) (string, error)
	// Privileges lists those of a role's privileges on the tables that all its programs need. A program
	// tries them at its start, and refuses to run without one.
	Privileges(role string) []Privilege
}

// A Privilege allows one kind of statement on a table.
type Privilege struct {
	// Verb and Table name the privilege in an error, as in UPDATE and {lane}; see [Expand].
	Verb, Table string
	// Probe is a statement that needs the privilege, and matches no row. It passes through [SQL.Expand].
	Probe string
}

// GrantOptions changes a script of grants. The zero value changes nothing.
type GrantOptions struct {
	// Names maps some of the roles to a user or role of the database. The others go to outbox_ROLE.
	// If it names the role "reader", the script also lets that one read the messages, and nothing else. The
	// role "subscriber" is likewise optional. It reads the published messages, and reports its progress.
	Names map[string]string
	// Plain leaves out the grants that depend on what the database has, such as those on the routines.
	Plain bool
}
