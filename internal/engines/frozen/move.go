package frozen

import (
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

// IsMove reports whether a lane's owner is no relay but a move, from this outbox or to it.
func IsMove(owner string) bool {
	return IsMoveAway(owner) || owner == dialect.MovingHere
}

// IsMoveAway reports whether the owner is a move from this outbox, finished or not.
func IsMoveAway(owner string) bool {
	return strings.HasPrefix(owner, dialect.MovingTo) || strings.HasPrefix(owner, dialect.MovedTo)
}
