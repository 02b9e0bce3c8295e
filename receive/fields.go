package receive

import (
	"errors"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/publish/cloudevents"
)

// allFields is the BodyField of a delivery whose body is made of all its fields.
const allFields = "*"

// chooseBody returns d with the body that Config.BodyField asks for.
func (c *Config) chooseBody(d *Delivery) (*Delivery, error) {
	// An outbox's event names its own body, unless another library has published it.
	if d.BodyField == "" || isOurs(d.Attributes) && (d.Body != nil || find(d.Attributes, "nodata") != "") {
		return d, nil
	}
	i := slices.IndexFunc(d.Headers, func(h cloudevents.Attribute) bool { return h.Name == c.BodyField })
	switch {
	case c.BodyField != "" && i >= 0:
		return withBodyFrom(*d, i), nil
	case d.BodyField != allFields:
		return d, nil
	case c.BodyField != "":
		return nil, fmt.Errorf("it lacks the field %q, which should hold its body: correct --body-field or BodyField, and restart", c.BodyField)
	case len(d.Body) == 0:
		return nil, errors.New("it has a field that is not UTF-8, which JSON cannot hold: name its body's field with --body-field or BodyField, and restart")
	}
	return d, nil
}

// withBodyFrom returns a delivery whose body is d's header i. All other fields are its headers.
func withBodyFrom(d Delivery, i int) *Delivery {
	others := slices.Concat(d.Headers[:i], d.Headers[i+1:])
	if d.BodyField != allFields && d.Body != nil {
		others = append(others, cloudevents.Attribute{Name: d.BodyField, Value: string(d.Body)})
	}
	d.Body = []byte(d.Headers[i].Value)
	d.Headers = others
	d.Attributes = others
	return &d
}
