package webhook

import (
	"context"
	"fmt"
	"net/http"
)

// Credentials authenticate one request. An empty field keeps the value from [Config].
type Credentials struct {
	// Authorization is the value of the Authorization header.
	Authorization string
	// Secrets replace Config.Secrets.
	Secrets []string
}

// credentials returns the Authorization from Config.Credentials, if any, and the current signing keys.
func (p *Publisher) credentials(ctx context.Context) (authorization string, keys []key, err error) {
	if p.renew == nil {
		return "", p.keys, nil
	}
	c, err := p.renew(ctx)
	if err != nil {
		return "", nil, fmt.Errorf("get credentials: %w", err)
	}
	if err := checkHeader(http.Header{"Authorization": {c.Authorization}}); err != nil {
		return "", nil, err
	}
	if len(c.Secrets) == 0 {
		return c.Authorization, p.keys, nil
	}
	keys, err = signingKeys(c.Secrets)
	return c.Authorization, keys, err
}
