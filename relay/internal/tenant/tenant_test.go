package tenant

import (
	"fmt"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

func rows(n int, topic, headers string) []dialect.Row {
	return slices.Repeat([]dialect.Row{{Message: dialect.Message{Topic: topic, Type: "t", Headers: headers}}}, n)
}

func backlog(topic, tenant string) control.Backlog {
	return control.Backlog{TopicType: dialect.TopicType{Topic: topic, Type: "t"}, Tenant: tenant}
}

// A relay keeps only this result, so quiet tenants take none of its memory.
func TestNoisy(t *testing.T) {
	all := slices.Concat(
		rows(40, "a", `{"org":"big"}`), rows(32, "b", `{"org":"big"}`), rows(1, "a", `{"org":"still"}`),
		rows(20, "a", `{}`), rows(10, "a", `{"Org":"big"}`), rows(3, "a", `not JSON`),
	)
	for i := range 10_000 {
		all = append(all, rows(1, "a", fmt.Sprintf(`{"org":"%d"}`, i))...)
	}
	for _, row := range rows(50, "c", `{"org":"held"}`) {
		row.Blocked = true
		all = append(all, row)
	}
	before := map[control.Backlog]control.Rule{backlog("a", "still"): {}, backlog("a", "done"): {}}
	for setting, want := range map[string][]control.Backlog{
		"header: org": {backlog("a", "big"), backlog("a", ""), backlog("a", "still")},
		"topic":       {backlog("a", "")},
	} {
		naming, err := Parse(setting)
		if err != nil {
			t.Fatal(err)
		}
		counts := Counts{}
		counts.Add(naming, all)
		if got := counts.Noisy(before); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", setting, got, want)
		}
	}
}
