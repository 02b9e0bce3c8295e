package browser_test

import (
	"os"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/optin"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }
