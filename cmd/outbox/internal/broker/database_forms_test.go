package broker

import "testing"

func TestCutOptions(t *testing.T) {
	for publish, want := range map[string]string{
		"postgres://db/shop#prefx=a":               "prefx=a",
		"app:a#b@tcp(db)/shop":                     "",
		"host=db password=a#b dbname=shop":         "",
		"host=db password=a#name=c":                "name=c",
		"host=db password=a#b#prefix=c":            "prefix=c",
		"host=db password=a#b dbname=shop#prefx=c": "prefx=c",
		"host=db password='a'#prefx=c":             "prefx=c",
		"server=db;Pwd=a#b=c":                      "",
		"odbc:server=db;password={a#b}#schema=c":   "schema=c",
	} {
		if dsn, got := CutOptions(publish); got != want || want == "" && dsn != publish {
			t.Errorf("%s: got %q and the options %q, want %q", publish, dsn, got, want)
		}
	}
}
