package receive_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestMain(m *testing.M) { bubble.Main(m) }
