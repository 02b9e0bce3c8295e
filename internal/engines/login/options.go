package login

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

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
