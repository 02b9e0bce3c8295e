package sqlserver

import (
	"errors"
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/microsoft/go-mssqldb/integratedauth"
	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/outbox-suite/outbox/internal/engines/login"
)

// known lists the options that the driver or Open reads. The driver ignores all others.
var known = []string{
	msdsn.AppName, msdsn.Certificate, msdsn.ChangePassword, msdsn.ConnectionTimeout, msdsn.Database, msdsn.DialTimeout,
	msdsn.DisableRetry, msdsn.Encrypt, msdsn.EpaEnabled, msdsn.FailoverPartner, msdsn.FailoverPartnerSpn, msdsn.FailOverPort,
	msdsn.GuidConversion, msdsn.HostNameInCertificate, msdsn.KeepAlive, msdsn.LogParam, msdsn.MultiSubnetFailover,
	msdsn.NoTraceID, msdsn.PacketSize, msdsn.Password, msdsn.Port, msdsn.Protocol, msdsn.Server, msdsn.ServerCertificate,
	msdsn.ServerSpn, msdsn.Timezone, msdsn.TrustServerCertificate, msdsn.UserID, msdsn.WorkstationID, "columnencryption",
	login.PasswordFile, login.TokenFile,
}

// verifying lists the TLS options that would have no effect with encrypt=disable.
var verifying = []string{msdsn.Certificate, msdsn.ServerCertificate, msdsn.HostNameInCertificate, msdsn.TLSMin}

// checkOptions refuses an option that the driver would ignore, unless it is harmless or requests the default behavior.
func checkOptions(dsn string, config *msdsn.Config) error {
	for _, name := range slices.Sorted(maps.Keys(config.Parameters)) {
		switch remedy, recognized := judge(name, config); {
		case remedy == "":
		case !recognized && followsPassword(dsn, name):
			return errors.New("dsn has an unknown option after the password: remove it, or quote or percent-encode the password if it is a part of that")
		default:
			return login.Unsupported(name, remedy)
		}
	}
	return nil
}

// judge returns the remedy for an option, or "" if it is honoured. It also reports whether any
// driver knows the name.
func judge(name string, config *msdsn.Config) (remedy string, recognized bool) {
	value, folded := config.Parameters[name], login.Fold(name)
	unless := func(honoured bool, remedy string) (string, bool) {
		if honoured {
			return "", true
		}
		return remedy, true
	}
	off := slices.Contains([]string{"false", "no", "0"}, strings.ToLower(value))
	_, authenticator := config.Parameters["authenticator"]
	switch {
	case config.Encryption == msdsn.EncryptionDisabled && slices.Contains(verifying, name):
		return unless(value == "", "encrypt=disable cancels it: remove one")
	case slices.Contains(known, name), authenticator && strings.HasPrefix(name, "krb5-"):
		return "", true
	case name == msdsn.TLSMin:
		return unless(value == "" || msdsn.TLSVersionFromString(value) != 0, "write 1.2 or 1.3")
	case name == msdsn.ApplicationIntent:
		return unless(config.ReadOnlyIntent || strings.EqualFold(value, "ReadWrite"), "write ReadWrite or ReadOnly")
	case name == msdsn.Pipe:
		return unless(slices.Contains(config.Protocols, "np"), "this program has no named pipes: give a host and a port")
	case name == "authenticator":
		return unless(hasAuthenticator(config), "this program lacks that provider: import it from go-mssqldb/integratedauth, or use a password")
	case folded == "fedauth", folded == "authentication", folded == "accesstoken":
		return unless(value == "" || login.Fold(value) == "sqlpassword",
			"remove it, or its synonym Authentication; for Microsoft Entra, keep a fresh access token in a file and name it with token_file, or open your own pool with go-mssqldb/azuread")
	case folded == "integratedsecurity", folded == "trustedconnection":
		return unless(off || runtime.GOOS == "windows" && config.User == "", `remove it, and log in as DOMAIN\user with a password or password_file`)
	case slices.Contains(harmless, folded):
		return "", true
	}
	return "remove it, or spell it as go-mssqldb does; files with secrets are password_file and token_file", false
}

func hasAuthenticator(config *msdsn.Config) bool {
	auth, err := integratedauth.GetIntegratedAuthenticator(*config)
	if err == nil && auth != nil {
		auth.Free()
	}
	return err == nil || err.Error() != "provider "+config.Parameters["authenticator"]+" not found"
}

var passwordOption = regexp.MustCompile(`(?i)\b(password|pwd)\s*=`)

// followsPassword reports whether an option may be the rest of a password with a separator in it.
func followsPassword(dsn, name string) bool {
	at := passwordOption.FindStringIndex(dsn)
	return at != nil && !strings.Contains(strings.ToLower(dsn[:at[0]]), name+"=")
}

// secrets returns the source of the password or of the token, if the DSN names a file.
func secrets(config *msdsn.Config) (password, token login.Source, err error) {
	passwordFile, hasPassword := config.Parameters[login.PasswordFile]
	tokenFile, hasToken := config.Parameters[login.TokenFile]
	switch {
	case hasToken && (hasPassword || config.User != "" || config.Password != ""):
		err = errors.New("dsn option token_file takes no user and no password, because the token says who logs in: remove them")
	case hasToken && config.Encryption == msdsn.EncryptionDisabled:
		err = errors.New("dsn option token_file needs encryption, since anybody who sees the token can log in: remove encrypt=disable")
	case hasToken:
		token, err = login.File(login.TokenFile, tokenFile)
	case hasPassword && config.Password != "":
		err = login.Both(login.PasswordFile)
	case hasPassword && config.User == "":
		err = errors.New("dsn option password_file needs a user: add one")
	case hasPassword:
		password, err = login.File(login.PasswordFile, passwordFile)
	}
	return password, token, err
}
