package login

import (
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// find returns where the first option of that name begins and ends in a DSN that ends in
// ?name=value&name=value.
func find(dsn, name string) (start, end int, found bool) {
	at := regexp.MustCompile(`[?&]` + regexp.QuoteMeta(name) + `=[^&]*`).FindStringIndex(dsn)
	if at == nil {
		return 0, 0, false
	}
	return at[0] + 1, at[1], true
}

// Cut removes an option from a DSN that ends in ?name=value&name=value, and returns its
// decoded value. It changes nothing else, and keeps an option whose value is malformed.
func Cut(dsn, name string) (rest, value string, found bool) {
	start, end, found := find(dsn, name)
	if !found {
		return dsn, "", false
	}
	value, err := url.QueryUnescape(dsn[start+len(name)+1 : end])
	switch {
	case err != nil:
		return dsn, "", false
	case end == len(dsn):
		return dsn[:start-1], value, true
	}
	return dsn[:start] + dsn[end+1:], value, true
}

// Beside returns dsn with a relative password_file or token_file resolved against dir.
func Beside(dsn, dir string) string {
	dir = strings.ReplaceAll(url.QueryEscape(dir+string(filepath.Separator)), "+", "%20") // not all drivers read + as a space
	for _, name := range []string{PasswordFile, TokenFile} {
		if _, path, _ := Cut(dsn, name); path != "" && !filepath.IsAbs(path) {
			start, _, _ := find(dsn, name)
			start += len(name) + 1
			dsn = dsn[:start] + dir + dsn[start:]
		}
	}
	return dsn
}

// foreign holds the login options of other engines, JDBC and .NET, in the form that [Fold] returns.
var foreign = strings.Fields(`accesstoken authentication authenticationpluginclassname authenticator authtype
	clientsecret fedauth integratedsecurity secret token trustedconnection uid user userid username`)

// Refuse returns an error if name, in any spelling, is an option about logins. An engine
// calls it for the options that it does not know.
func Refuse(name string) error {
	folded := Fold(name)
	switch {
	case strings.ContainsAny(name, ".@"), folded == "passwordencryption": // these are session settings, not login options
		return nil
	case folded == "auth", strings.HasPrefix(folded, "aws"), strings.HasPrefix(folded, "iam"), folded == "wrapperplugins":
		return Unsupported(name, "the command logs in to RDS with auth=aws-rds-iam and aws_region; "+
			"a program passes a function that makes the token to OpenWithPassword, on the engines that have it")
	case slices.Contains(foreign, folded), strings.HasPrefix(folded, "pas"), strings.HasPrefix(folded, "pw"),
		strings.HasSuffix(folded, "file"):
		return Unsupported(name, "put the user before the @, and the password there too or in a file that one option password_file names")
	}
	return nil
}

// Fold returns an option's name without case and separators.
func Fold(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "").Replace(name))
}

// AboutTLS reports whether name is some driver's option for encryption. The server would also refuse
// such an option, but only after a login in plain text.
func AboutTLS(name string) bool {
	return !strings.ContainsAny(name, ".@") && tlsOption.MatchString(Fold(name))
}

var tlsOption = regexp.MustCompile(`^(use|require|enabled?)?(ssl|tls)|^encrypt$|^(trust|verify)servercert`)

// BadValue returns the error for an option whose value the driver refuses.
func BadValue(name string) error {
	return fmt.Errorf("dsn option %q has a value that the driver does not take: correct it or leave it out", name)
}

// Unsupported returns the error for an option that cannot be honoured.
func Unsupported(name, remedy string) error {
	return fmt.Errorf("dsn option %q is not supported: %s", name, remedy)
}
