package sqlstore

import "github.com/outbox-suite/outbox/internal/engines/optional"

// Across returns how much a counter grows while do runs. It deducts the cost of reading
// the counter.
func Across(do func(), read func() (int64, error)) (int64, error) {
	var at [3]int64
	for i := range at {
		if i == 2 {
			do()
		}
		var err error
		at[i], err = read()
		if err != nil {
			return 0, err
		}
	}
	if at[2] < at[1] || at[1] < at[0] {
		return 0, optional.ErrCounterReset
	}
	return max(0, (at[2]-at[1])-(at[1]-at[0])), nil
}
