package redis

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
)

// record is an entry as it was read.
type record struct {
	id     string
	fields []cloudevents.Attribute
	size   int
}

// records parses the server's list of entries.
func records(answer any) []record {
	all := make([]record, len(list(answer)))
	for i, e := range list(answer) {
		r, values := &all[i], element(e, 1)
		r.id, _ = element(e, 0).(string)
		r.fields = make([]cloudevents.Attribute, len(list(values))/2)
		for j := range r.fields {
			f := &r.fields[j]
			f.Name, _ = element(values, 2*j).(string)
			f.Value, _ = element(values, 2*j+1).(string)
			r.size += len(f.Name) + len(f.Value)
		}
	}
	return all
}

func list(answer any) []any {
	elements, _ := answer.([]any)
	return elements
}

// fields returns a list of names and values as a map.
func fields(answer any) map[any]any {
	values := make(map[any]any)
	for i := 0; i < len(list(answer)); i += 2 {
		values[element(answer, i)] = element(answer, i+1)
	}
	return values
}

// element returns an element of a list, or nil.
func element(answer any, i int) any {
	if elements := list(answer); i < len(elements) {
		return elements[i]
	}
	return nil
}

func (r *record) delivery(stream string) receive.Delivery {
	// Producers may choose ids, and then use them again in a new stream. So the content is part of the id.
	hash := sha256.New()
	var buffer []byte
	for _, f := range r.fields {
		buffer = append(append(append(append(buffer[:0], f.Name...), 0), f.Value...), 0)
		hash.Write(buffer)
	}
	d := receive.Delivery{Topic: stream, ID: fmt.Sprintf("%s/%x", r.id, hash.Sum(nil)[:8]), Headers: r.fields, Attributes: r.fields}
	if i := r.index(data); i >= 0 {
		d.Body, d.Headers = []byte(r.fields[i].Value), slices.Concat(r.fields[:i], r.fields[i+1:])
		d.Attributes = d.Headers
	} else if r.index("specversion") < 0 {
		object := make(map[string]string, len(r.fields))
		for _, f := range r.fields {
			object[f.Name] = f.Value
		}
		d.Body, _ = json.Marshal(object) //nolint:errchkjson // strings always encode
		d.Attributes = []cloudevents.Attribute{{Name: "datacontenttype", Value: "application/json"}}
	}
	return d
}

func (r *record) index(field string) int {
	return slices.IndexFunc(r.fields, func(f cloudevents.Attribute) bool { return f.Name == field })
}
