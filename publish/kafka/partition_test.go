package kafka

import "testing"

// The partitions come from sarama 1.43.3, and each comment gives the key's hash.
// examples/watermill compares with sarama itself.
func TestFNV1aMatchesSarama(t *testing.T) {
	hasher, err := Partitioner("fnv1a").hasher()
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string][3]int{
		"":        {3, 11, 27}, // 0x811c9dc5
		"a":       {0, 4, 21},  // 0xe40c292c
		"order-1": {1, 13, 25}, // 0x2b7fcd6d
		"foobar":  {0, 8, 27},  // 0xbf9cf968
		"größe":   {2, 6, 24},  // 0xcd38f49a
		"注文":      {5, 11, 21}, // 0x596729ab
		"EM9aalT": {2, 0, 2},   // 0x80000000
	} {
		for i, partitions := range []int{6, 16, 31} {
			if got := hasher([]byte(key), partitions); got != want[i] {
				t.Errorf("%q: partition %d of %d, want %d", key, got, partitions, want[i])
			}
		}
	}
}
