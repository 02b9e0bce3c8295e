package input

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"reflect"

	"github.com/outbox-suite/outbox/internal/helpers/media"
)

// This file tells an operator's changes from those that a tool makes when it rewrites JSON.

// correctedJSON returns data as a payload, or old itself if both mean the same.
func correctedJSON(old, data []byte) ([]byte, error) {
	switch {
	case media.CheckJSON(old) != nil:
		return nil, errors.New("it has data, but its payload is not JSON: delete data, and give any new payload as data_base64")
	case sameJSON(old, data):
		return old, nil
	case isRounded(old, data):
		return nil, errors.New("a long number in data seems to be rounded: use jq 1.7 or later, or delete data and give the payload as data_base64")
	}
	return merge(compact(old), compact(data), listedDepth), nil
}

// listedDepth is the deepest nesting of data in a listing. It also bounds the work of merge.
const listedDepth = 50

// merge returns data, with each value that has not changed spelled as in old. Both are compact. Without this,
// an integer that jq has turned into 1e+18 could fail at a consumer.
func merge(old, data []byte, depth int) []byte {
	if sameJSON(old, data) {
		return old
	}
	before, after := byName(parts(old)), parts(data)
	if len(before) == 0 || depth == 0 {
		return data
	}
	var merged []byte
	rest := 0
	for _, p := range after {
		merged = append(merged, data[rest:p.end-len(p.value)]...)
		merged = append(merged, merge(before[p.name], p.value, depth-1)...)
		rest = p.end
	}
	return append(merged, data[rest:]...)
}

// A part is a field of an object, or an element of an array.
type part struct {
	name  any // a string or an index
	value json.RawMessage
	end   int // the offset after the value
}

// parts returns the parts of a JSON object or array, and none for any other text.
func parts(text []byte) (list []part) {
	d := json.NewDecoder(bytes.NewReader(text))
	first, _ := d.Token()
	if _, ok := first.(json.Delim); !ok {
		return nil
	}
	for d.More() {
		p := part{name: len(list)}
		if first == json.Delim('{') {
			p.name, _ = d.Token() // after an error, Decode fails too
		}
		if err := d.Decode(&p.value); err != nil {
			return nil
		}
		p.end = int(d.InputOffset())
		list = append(list, p)
	}
	return list
}

func byName(list []part) map[any][]byte {
	values := make(map[any][]byte)
	for _, p := range list {
		values[p.name] = p.value
	}
	return values
}

// Changes describes how a payload differs from the old one, by its top-level fields. It shows no values.
func Changes(old, payload []byte) (changes []string) {
	if bytes.Equal(old, payload) {
		return nil
	}
	var before, after map[string]json.RawMessage
	objects := json.Unmarshal(old, &before) == nil && json.Unmarshal(payload, &after) == nil
	if !objects || before == nil || after == nil {
		return []string{"replaces the whole payload"}
	}
	for name, value := range after {
		switch was := before[name]; {
		case was == nil:
			changes = append(changes, fmt.Sprintf("adds %.40q", name))
		case kindOf(was) != kindOf(value):
			changes = append(changes, fmt.Sprintf("changes %.40q from %s to %s", name, kindOf(was), kindOf(value)))
		case !sameJSON(was, value):
			changes = append(changes, fmt.Sprintf("changes %.40q", name))
		}
	}
	for name := range before {
		if after[name] == nil {
			changes = append(changes, fmt.Sprintf("removes %.40q", name))
		}
	}
	return changes
}

// kindOf names the type of a decoded JSON value.
func kindOf(value json.RawMessage) string {
	kinds := map[byte]string{'{': "an object", '[': "an array", '"': "a string", 't': "a boolean", 'f': "a boolean", 'n': "null"}
	return cmp.Or(kinds[value[0]], "a number")
}

func compact(data []byte) []byte {
	var b bytes.Buffer
	_ = json.Compact(&b, data) // the listing has checked it
	return b.Bytes()
}

// sameJSON ignores white space, escapes, the order of fields and the spelling of numbers.
func sameJSON(a, b []byte) bool {
	return json.Valid(a) && reflect.DeepEqual(decodeExactly(a, numbers{}), decodeExactly(b, numbers{}))
}

// isRounded reports whether a number of old is gone, and one of data is the same as a float64.
func isRounded(old, data []byte) bool {
	before, after := numbers{}, numbers{}
	decodeExactly(old, before)
	decodeExactly(data, after)
	gone := make(map[float64]bool)
	for n, rough := range before {
		if _, kept := after[n]; !kept {
			gone[rough] = true
		}
	}
	for _, rough := range after {
		if gone[rough] {
			return true
		}
	}
	return false
}

// A number has one spelling for each value.
type number string

// numberBits is the precision of a number: about 300 digits.
const numberBits = 1024

// numbers holds the nearest float64 of each number.
type numbers map[number]float64

// decodeExactly decodes valid JSON, and adds its numbers to found.
func decodeExactly(text []byte, found numbers) any {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	_ = d.Decode(&v) // it is valid
	return found.respell(v)
}

// respell replaces each json.Number in v with a number.
func (found numbers) respell(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for name := range v {
			v[name] = found.respell(v[name])
		}
	case []any:
		for i := range v {
			v[i] = found.respell(v[i])
		}
	case json.Number:
		if f, ok := new(big.Float).SetPrec(numberBits).SetString(string(v)); ok {
			n := number(f.Text('p', 0))
			found[n], _ = f.Float64()
			return n
		}
	}
	return v
}
