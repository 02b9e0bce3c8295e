package optional

// RoleGranter is an optional interface of a Store that is a dialect.Granter.
type RoleGranter interface {
	// GrantsTo is like Grants, with options. It fails only for a name that the engine cannot take.
	GrantsTo(GrantOptions) (string, error)
}

// Roles lists the roles that get grants.
var Roles = []string{"producer", "relay", "operator", "consumer"}

// GrantOptions changes a script of grants. The zero value changes nothing.
type GrantOptions struct {
	// Names maps some of the [Roles] to a user or role of the database. The others are named outbox_ROLE.
	Names map[string]string
	// Plain leaves out the grants that depend on what the database has, such as those on the routines.
	Plain bool
}
