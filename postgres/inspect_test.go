package postgres

import "testing"

func TestOnlyCitusRefusesRelaxedDurability(t *testing.T) {
	for _, citus := range []bool{false, true} {
		in := inspector{session: session{number: oldest, encoding: "UTF8", clientEncoding: "UTF8", asynchronous: true}, variant: &variant{citus: citus}}
		in.settings()
		if refused := len(in.Problems) > 0; refused != citus || len(in.Problems)+len(in.Warnings) != 1 {
			t.Errorf("with Citus %t, got the problems %q and the warnings %q", citus, in.Problems, in.Warnings)
		}
	}
}
