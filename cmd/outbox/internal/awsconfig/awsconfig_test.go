package awsconfig

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestAWSFilesAreBounded(t *testing.T) {
	cmdtest.MadeUpAWS(t)
	t.Setenv("AWS_CONFIG_FILE", cmdtest.File(t, strings.Repeat("\n", 2<<20)))
	if _, err := Load(""); err == nil || !strings.Contains(err.Error(), "larger than") {
		t.Errorf("Load returned %v, want an error that the file is too large", err)
	}
}
