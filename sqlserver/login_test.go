package sqlserver_test

import (
	"fmt"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
)

// TestOpenOptions checks that Open ignores no option silently.
func TestOpenOptions(t *testing.T) {
	file := storetest.SecretFile(t)
	const pairs = "server=host;user id=me;password=s3cret;"
	storetest.CheckOptions(t, sqlserver.Open, map[string][]string{
		"sqlserver://host?fedauth=ActiveDirectoryDefault":    {`"fedauth"`, "token_file"},
		pairs + `Authentication="Active Directory Default"`:  {"Authentication", "token_file"},
		pairs + "Integrated Security=SSPI":                   {`"integrated security"`, "password"},
		"odbc:server=host;user id=me;Trusted_Connection=yes": {`"trusted_connection"`},
		"sqlserver://host?authenticator=krb5":                {`"authenticator"`, "import"},
		"sqlserver://host?krb5-realm=X":                      {`"krb5-realm"`},
		"sqlserver://host?passwordfile=s3cret":               {`"passwordfile"`, "password_file"},
		"sqlserver://host?Initial+Catalog=db":                {`"initial catalog"`},
		"sqlserver://me:s3cret@host?sslmode=require":         {`"sslmode"`},
		"server=host;encrypt=disable;token_file=" + file:     {"token_file", "encrypt=disable"},
		"sqlserver://host?Trust+Server+Certificate=false":    {`"trust server certificate"`},
		"server=host;user id=me password=s3cret":             {"with semicolons"},
		"server=host;user id=me;password=a;s3cret":           {"after the password"},
		"sqlserver://host?password=a&s3cret=b":               {"after the password"},
		pairs + "database=db;ApplicationIntent=readonly":     {`"applicationintent"`, "ReadOnly"},
		pairs + "tlsmin=s3cret":                              {`"tlsmin"`, "1.2"},
		pairs + "encrypt=disable;tlsmin=1.2":                 {`"tlsmin"`, "encrypt"},
		pairs + "pipe=sql":                                   {`"pipe"`},
		pairs + "password_file=" + file:                      {"both", "password_file"},
		pairs + "token_file=" + file:                         {"token_file", "no user"},
		"server=host;password_file=" + file:                  {"password_file", "user"},
		"server=host;uid=me;password_file=/s3cret":           {"password_file", "can read"},
		"server=host;token_file=":                            {"token_file", "empty"},

		"server=host;token_file=" + file + ";password_file=" + file: {"token_file", "no user"},

		// These are harmless.
		pairs + "Max Pool Size=5;Min Pool Size=1;Pooling=false;MultipleActiveResultSets=True;Command Timeout=9": nil,
		"sqlserver://host?loginTimeout=30&ConnectRetryCount=3&sendStringParametersAsUnicode=false":              nil,
		"odbc:server=host;APP=shop;MARS_Connection=yes":                                                         nil,

		// These options only request the default behavior.
		pairs + "Persist Security Info=False;MultipleActiveResultSets=True;Pooling=true;Integrated Security=false": nil,
		pairs + "Authentication=SqlPassword;ApplicationIntent=ReadWrite;tlsmin=1.2;Connect Timeout=30":             nil,
		`server=host;user id=domain\me;authenticator=ntlm;password_file=` + file:                                   nil,
	})
}

func TestSettingsOfOtherClients(t *testing.T) {
	for options, want := range map[string]string{
		"loginTimeout=7&Application+Name=a&Max+Pool+Size=5":               "a 7s 0s 5",
		"connectionTimeout=7&applicationName=a&app+name=b&maxPoolSize=no": "b 7s 0s 20",
		"loginTimeout=7&dial+timeout=3&APP=a":                             "a 3s 0s 20",
	} {
		c, err := sqlserver.Parse("sqlserver://host?" + options)
		size := sqlserver.Adopt(&c)
		if got := fmt.Sprint(c.AppName, " ", c.DialTimeout, c.ConnTimeout, size); err != nil || got != want {
			t.Errorf("%s: got %s, %v, want %s", options, got, err, want)
		}
	}
}
