package integration_test

import "testing"

func TestOperatorMayErase(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		operator, _ := f.as("operator")
		f.EraseAs(operator.DB)
	})
}
