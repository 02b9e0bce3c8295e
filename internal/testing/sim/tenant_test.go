package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// firstTenants is the first seed of a run with noisy tenants.
const firstTenants = 3 * firstControlled

// tenantPlan returns a plan whose backlog has the topic and type of the sound messages. Only its tenants set it apart.
func tenantPlan(r *rand.Rand) *plan {
	p := bulkPlan(r)
	p.Config.Tenant = "header:tenant"
	p.Noisy, p.Typed, p.Churn = pick(r, 1, 3), r.IntN(3) > 0, r.IntN(6) == 0
	for range pick(r, 0, 0, 1, 3) {
		p.Storm = append(p.Storm, pick(r, passing...))
	}
	return p
}

// giveTenant names a message's tenant, if the plan has tenants. Each key outside the backlog has its own.
func (w *world) giveTenant(m *message) {
	if w.Noisy == 0 {
		return
	}
	m.Headers = map[string]string{"tenant": m.Key}
	if m.class == bulkClass {
		m.Headers["tenant"] = fmt.Sprint("noisy", m.n%w.Noisy) // so tenants may share a key
		m.Topic = strings.Replace(m.Topic, bulkClass, "well0", 1)
		m.Type = strings.Replace(m.Type, bulkClass, "well0", 1)
	}
}
