package sqlstore

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

func TestRaiseRevisionsRaisesAllKeysOrNone(t *testing.T) {
	create := func(*dialect.Run) error { return nil }
	last := func(*dialect.Run) (int64, error) { return 5, nil }
	for first, want := range map[int64]int{0: 2, 5: 0, 6: 2, 7: 0} {
		raised := 0
		raise := func(*dialect.Run) error {
			raised++
			return nil
		}
		refusal, err := RaiseRevisions([]dialect.Run{{}, {First: first}}, create, raise, last)
		refused := refusal != nil
		if err != nil || raised != want || refused != (want == 0) {
			t.Errorf("revision %d after 5: got %d raised keys, the refusal %v and the error %v, want %d keys", first, raised, refusal, err, want)
		}
	}
}
