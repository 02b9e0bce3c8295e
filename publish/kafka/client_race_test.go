//go:build race

package kafka

import (
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The race detector fails this test if two clients write to their shared option at once.
func TestClientsShareOptions(t *testing.T) {
	codecs := kgo.ProducerBatchCompression(kgo.SnappyCompression(), kgo.NoCompression())
	var all sync.WaitGroup
	for range 16 {
		all.Go(func() {
			client, err := newClient(codecs)
			if err != nil {
				t.Error(err)
				return
			}
			client.Close()
		})
	}
	all.Wait()
}
