package cloudevents_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

func TestForeignIDs(t *testing.T) {
	const id = "0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11"
	decode := func(source, id string) string {
		m, err := cloudevents.Parse(fmt.Appendf(nil, `{"specversion":"1.0","type":"t","source":%q,"id":%q}`, source, id))
		if err != nil {
			t.Fatal(err)
		}
		return m.ID.String()
	}
	for given, want := range map[string]string{
		"1": "cd4365dc-bc5b-57bd-a72b-5492df1b809a", // as in the manual, from Python's uuid5
		id:  id, strings.ToUpper(id): id, "urn:uuid:" + id: id, "{" + id + "}": id, strings.ReplaceAll(id, "-", ""): id,
	} {
		if got := decode("/shop", given); got != want {
			t.Errorf("event id %s maps to message id %s, want %s", given, got, want)
		}
	}
	seen := map[string]bool{uuid.Nil.String(): true, id: true}
	for _, source := range []string{"/a", "/a1", "/A"} {
		for _, given := range []string{"1", "11", "null", "a" + id + "1", "a" + id + "2", id[:35] + "x"} {
			got := decode(source, given)
			if seen[got] {
				t.Errorf("event id %s of source %s maps to %s, as another event does, want distinct ids", given, source, got)
			}
			seen[got] = true
		}
	}
}

func TestRequiredAttributesAreStrings(t *testing.T) {
	const event = `{"specversion":"1.0","id":"1","source":"/a","type":"t","subject":null,"time":null}`
	if m, err := cloudevents.Parse([]byte(event)); err != nil || m.HasKey() {
		t.Errorf("with null attributes, Parse = %+v, %v, want a message without a key", m, err)
	}
	for name, value := range map[string]string{"specversion": `"1.0"`, "id": `"1"`, "source": `"/a"`, "type": `"t"`} {
		for _, wrong := range []string{"null", "1.0", "true", "{}", "[]"} {
			if _, err := cloudevents.Parse([]byte(strings.Replace(event, value, wrong, 1))); err == nil || !strings.Contains(err.Error(), "attribute "+name) {
				t.Errorf("with %s set to %s, Parse returned %v, want an error that names the attribute", name, wrong, err)
			}
		}
	}
}

// Plain SQL can insert a row with the zero id or an empty type, and a relay publishes it. The
// inbox then refuses the id.
func TestZeroID(t *testing.T) {
	if _, err := cloudevents.Parse(cloudevents.Append(nil, "/shop", &relay.Message{})); err != nil {
		t.Errorf("a relay's event: got %v, want it accepted", err)
	}
	foreign := fmt.Appendf(nil, `{"specversion":"1.0","type":"t","source":"/a","id":%q}`, uuid.Nil)
	if _, err := cloudevents.Parse(foreign); err == nil || !strings.Contains(err.Error(), "zero UUID") {
		t.Errorf("another producer's event: got %v, want the zero UUID refused", err)
	}
}
