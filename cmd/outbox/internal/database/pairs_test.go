package database

import (
	"strings"
	"testing"
)

func TestEngineOfDriversForms(t *testing.T) {
	for dsn, want := range map[string]string{
		"host=db user=app password=a;server=b dbname=shop TimeZone=Asia/Shanghai": "postgres",
		"user = app\npassword='a@tcp(b)/c'\ndbname=shop":                          "postgres",
		"service=shop": "postgres",
		"Server=tcp:db,1433;Initial Catalog=shop;Password=a host=b": "sqlserver",
		"user id=app; data source=db":                               "sqlserver",
		"odbc:server=db;password={a;b}":                             "sqlserver",
		"app:secret@/shop?loc=Asia/Tokyo":                           "mysql",
		"app@unix/shop":                                             "mysql",
		"cn=app:secret@tcp(db)/shop":                                "mysql",
		"file:a@/shop.db":                                           "sqlite",
		"Host=db;Username=app;Password=secret":                      "",
		`user="app" password="secret" connectString="db/shop"`:      "",
		"user=app password=secret":                                  "",
		"Data Source=shop.db":                                       "",
		"odbc:dsn=shop;pwd=secret":                                  "",
		"/shop":                                                     "",
	} {
		e, err := EngineOf(dsn)
		if e.Name != want || err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %q and %v, want %q", dsn, e.Name, err, want)
		}
	}
}

func TestSiteOfPairs(t *testing.T) {
	for dsn, want := range map[string]Site{
		"host=db dbname=shop search_path=eu":                     {"db/shop", "eu", true},
		"host=db dbname=shop options='-c search_path=eu,public'": {"db/shop", "eu", false},
		"host=db dbname=shop password='search_path=eu'":          {Server: "db/shop"},
	} {
		e, _ := EngineOf(dsn)
		if got := (Server{DSN: dsn, Engine: e}).Site(); got != want {
			t.Errorf("%s: got %+v, want %+v", dsn, got, want)
		}
	}
}
