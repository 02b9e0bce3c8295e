package sqlserver

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/outbox-suite/outbox/internal/engines/login"
)

// harmless lists the settings of other clients that do not affect the login, the server's address or encryption. The
// names are normalized by login.Fold. A setting has no effect unless adopt reads it.
var harmless = strings.Fields(`
	app appname applicationname wsid workstationid logintimeout connecttimeout connectiontimeout timeout maxpoolsize

	pooling minpoolsize poolblockingperiod connectionlifetime loadbalancetimeout connectionreset
	connectretrycount connectretryinterval commandtimeout querytimeout cancelquerytimeout sockettimeout locktimeout
	multipleactiveresultsets marsconnection asynchronousprocessing async enlist transactionbinding replication
	persistsecurityinfo driver provider description language currentlanguage typesystemversion packetsize
	keepalive keepaliveinterval autotranslate ansinpw quotedid regional usefmtonly longasmax
	sendstringparametersasunicode sendtimeasdatetime datetimeparametertype responsebuffering selectmethod
	lastupdatecount xopenstates usebulkcopyforbatchinsert disablestatementpooling statementpoolingcachesize
	enableprepareonfirstpreparedstatementcall serverpreparedstatementdiscardthreshold preparemethod
	delayloadinglobs maxresultbuffer parsetime charset loc`)

// adopt translates other clients' DSN options into this driver's, unless the DSN sets the
// driver's own option too. It returns the size of the pool.
func adopt(config *msdsn.Config) (size int) {
	size = poolSize
	lacks := func(name string) bool { return config.Parameters[name] == "" }
	for _, name := range slices.Sorted(maps.Keys(config.Parameters)) {
		value := config.Parameters[name]
		n, err := strconv.ParseUint(value, 10, 16)
		switch positive := err == nil && n > 0; login.Fold(name) {
		case "app", "appname", "applicationname":
			if lacks(msdsn.AppName) {
				config.AppName = value
			}
		case "wsid", "workstationid":
			if lacks(msdsn.WorkstationID) {
				config.Workstation = value
			}
		case "logintimeout", "connecttimeout", "connectiontimeout", "timeout":
			// The driver's own "connection timeout" would limit every statement too.
			if positive && name != msdsn.ConnectionTimeout && lacks(msdsn.DialTimeout) {
				config.DialTimeout = time.Duration(n) * time.Second
			}
		case "maxpoolsize":
			if positive {
				size = int(n)
			}
		}
	}
	return size
}
