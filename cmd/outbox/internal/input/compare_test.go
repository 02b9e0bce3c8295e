package input

import (
	"testing"
)

func TestCorrectionKeepsTheSpelling(t *testing.T) {
	for _, c := range []struct{ old, data, want string }{
		{`{"a": [1.0, 1, {"n": 1000000000000000000, "c": -5}]}`, `{"a": [1, 1, {"c": 5, "n": 1e+18}]}`, `{"a":[1.0,1,{"c":5,"n":1000000000000000000}]}`},
		{`["\u00e4", 1]`, `["ä", {}, []]`, `["\u00e4",{},[]]`},
		{`{"0": 1.0}`, `[1]`, `[1]`},
		{`{"a": {"b": 1}}`, `{"a": "{\"b\": 1}"}`, `{"a":"{\"b\": 1}"}`},
	} {
		got, err := correctedJSON([]byte(c.old), []byte(c.data))
		if string(got) != c.want || err != nil {
			t.Errorf("%s corrected to %s: got %s, %v; want %s", c.old, c.data, got, err, c.want)
		}
	}
}
