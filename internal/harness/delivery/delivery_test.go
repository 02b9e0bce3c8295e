package delivery

import (
	"maps"
	"slices"
	"testing"
)

func TestCheck(t *testing.T) {
	wrote := func(id int, key string, revision int64, f Fate) Message[int] {
		return Message[int]{ID: id, Key: key, Keyed: key != "", Revision: revision, Fate: f}
	}
	written := []Message[int]{
		wrote(1, "a", 1, Committed), wrote(2, "a", 2, Committed), wrote(3, "b", 1, Committed), wrote(4, "", 0, Committed),
		wrote(5, "b", 2, RolledBack), wrote(6, "c", 1, InDoubt), wrote(7, "", 0, Withdrawn),
		wrote(8, "a", 2, InDoubt), wrote(10, "a", 3, InDoubt), wrote(11, "", 0, InDoubt),
	}
	type arrivals = []Arrival[int]
	of := func(ids ...int) (all arrivals) {
		for _, id := range ids {
			all = append(all, Arrival[int]{ID: id})
		}
		return all
	}
	allAnd := func(more ...Arrival[int]) arrivals { return append(of(1, 2, 3, 4), more...) }
	replayed := Arrival[int]{ID: 1, Round: 1}
	type counts = map[Kind]int
	for _, c := range []struct {
		name                 string
		arrived              arrivals
		mayRepeat            map[int]int
		mayTie               bool
		want                 counts
		recovered, explained int
	}{
		{name: "everything once", arrived: allAnd()},
		{name: "keys in any order", arrived: of(4, 3, 1, 2)},
		{name: "lost", arrived: of(2, 3, 4), want: counts{Lost: 1}},
		{name: "nothing arrived", want: counts{Lost: 4}},
		{name: "rolled back", arrived: of(1, 2, 3, 4, 5), want: counts{Unexpected: 1}},
		{name: "withdrawn", arrived: of(1, 2, 3, 4, 7), want: counts{Forbidden: 1}},
		{name: "never enqueued, twice", arrived: of(1, 2, 3, 4, 9, 9), want: counts{Unexpected: 1}},
		{name: "in doubt and delivered", arrived: of(1, 2, 3, 4, 6), recovered: 1},
		{name: "repeated", arrived: of(1, 2, 3, 4, 4), want: counts{Repeated: 1}},
		{name: "repeated by a fault", arrived: of(1, 2, 3, 4, 4), mayRepeat: map[int]int{4: 1}, explained: 1},
		{name: "repeated once more than by a fault", arrived: of(1, 2, 3, 4, 4, 4), mayRepeat: map[int]int{4: 1}, want: counts{Repeated: 1}},
		{name: "replayed", arrived: allAnd(replayed)},
		{name: "replayed twice", arrived: allAnd(replayed, replayed), want: counts{Repeated: 1}},
		{name: "out of order", arrived: of(2, 1, 3, 4), want: counts{OutOfOrder: 1}},
		{name: "two overtaken", arrived: of(10, 1, 2, 3, 4), want: counts{OutOfOrder: 2}, recovered: 1},
		{name: "an old repeat is not out of order", arrived: of(1, 2, 3, 4, 1), mayRepeat: map[int]int{1: 1}, explained: 1},
		{name: "no key, no order", arrived: of(1, 2, 3, 4, 11), recovered: 1},
		{name: "a tie", arrived: of(1, 2, 3, 4, 8), want: counts{OutOfOrder: 1}, recovered: 1},
		{name: "an allowed tie", arrived: of(1, 2, 3, 4, 8), mayTie: true, recovered: 1},
		{name: "seq rises", arrived: append(arrivals{{ID: 1, Seq: 5}, {ID: 2, Seq: 6}}, of(3, 4)...)},
		{name: "seq stands still", arrived: append(arrivals{{ID: 1, Seq: 5}, {ID: 2, Seq: 5}}, of(3, 4)...), want: counts{OutOfOrder: 1}},
		{name: "altered", arrived: append(of(1, 2, 4), Arrival[int]{ID: 3, Content: "x"}), want: counts{Altered: 1}},
		{name: "altered in a replay", arrived: allAnd(Arrival[int]{ID: 3, Round: 1, Content: "x"}), want: counts{Altered: 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := History[int]{Written: written, Arrived: c.arrived, MayRepeat: c.mayRepeat, MayTie: c.mayTie}.Check()
			got := counts{}
			for kind, cases := range v.Findings {
				got[kind] = len(cases)
			}
			if !maps.Equal(got, c.want) || len(v.Summary()) != len(c.want) {
				t.Errorf("got %q, want %v", v.Summary(), c.want)
			}
			if v.Recovered != c.recovered || v.Explained != c.explained {
				t.Errorf("got %d recovered and %d explained, want %d and %d", v.Recovered, v.Explained, c.recovered, c.explained)
			}
		})
	}
}

func TestSummary(t *testing.T) {
	f := Findings{Lost: {"a", "b", "c", "d"}, Forbidden: {"e"}, Unexpected: {"f"}}
	f.Merge(Forbidden, Unexpected)
	f.Merge(Altered, Repeated)
	if got, want := f.Summary(), []string{"4 lost: a; b; c; …", "2 unexpected: f; e"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
