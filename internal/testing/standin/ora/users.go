package ora

import (
	"regexp"
	"sync"
)

const administrator = "SYSTEM"

// An account is a PostgreSQL role of the user's name, or the superuser.
type account struct {
	password  string
	superuser bool
}

// users keeps the passwords, because a client's login cannot be decrypted without its password.
type users struct{ accounts sync.Map }

func (u *users) add(name string, a account) { u.accounts.Store(name, a) }

// find returns an empty account for an unknown user.
func (u *users) find(name string) account {
	found, _ := u.accounts.Load(name)
	a, _ := found.(account)
	return a
}

var createUser = regexp.MustCompile(`^CREATE USER "([^"]+)" IDENTIFIED BY (\w+)$`)

// note adds the user that a statement has created, if any.
func (u *users) note(statement string) {
	if m := createUser.FindStringSubmatch(statement); m != nil {
		u.add(m[1], account{password: m[2]})
	}
}
