package redis

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
)

// record is an entry as it was read.
type record struct {
	id       entryID
	fields   []cloudevents.Attribute
	size     int
	adjacent bool // it came in one answer with the entry before it
	gone     bool // only the id is left, in the group's pending list
}

// records parses the server's list of entries.
func records(answer any) []record {
	all := make([]record, len(list(answer)))
	for i, e := range list(answer) {
		r, values := &all[i], element(e, 1)
		r.id = parseID(element(e, 0))
		r.adjacent = i > 0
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

// number returns the number in an answer, or unknown.
func number(answer any) int64 {
	if n, ok := answer.(int64); ok {
		return n
	}
	return unknown
}

// hash tells entries with the same id apart. Producers may choose ids, and then use them again in a new stream.
func (r *record) hash() string {
	hash := sha256.New()
	var buffer []byte
	for _, f := range r.fields {
		buffer = append(append(append(append(buffer[:0], f.Name...), 0), f.Value...), 0)
		hash.Write(buffer)
	}
	return hex.EncodeToString(hash.Sum(nil)[:8])
}

func (r *record) delivery(stream string) receive.Delivery {
	d := receive.Delivery{Topic: stream, ID: r.id.String() + "/" + r.hash(), Headers: r.fields, Attributes: r.fields, BodyField: data}
	if i := r.index(data); i >= 0 {
		d.Body, d.Headers = []byte(r.fields[i].Value), slices.Concat(r.fields[:i], r.fields[i+1:])
		d.Attributes = d.Headers
	} else if r.index("specversion") < 0 {
		d.Body = r.object()
		d.BodyField = "*"
		d.Attributes = []cloudevents.Attribute{{Name: "datacontenttype", Value: "application/json"}}
	}
	return d
}

// object returns the fields as a JSON object, or nil if that would change one. A repeated field is a repeated member.
func (r *record) object() []byte {
	byName := func(a, b cloudevents.Attribute) int { return strings.Compare(a.Name, b.Name) }
	var members []string
	for _, f := range slices.SortedStableFunc(slices.Values(r.fields), byName) {
		if !utf8.ValidString(f.Name) || !utf8.ValidString(f.Value) {
			return nil
		}
		members = append(members, quote(f.Name)+":"+quote(f.Value))
	}
	return []byte("{" + strings.Join(members, ",") + "}")
}

func quote(s string) string {
	quoted, _ := json.Marshal(s) //nolint:errchkjson // strings always encode
	return string(quoted)
}

func (r *record) index(field string) int {
	return slices.IndexFunc(r.fields, func(f cloudevents.Attribute) bool { return f.Name == field })
}
