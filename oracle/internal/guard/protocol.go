package guard

import (
	"errors"
	"regexp"
	"slices"

	"github.com/sijms/go-ora/v2/network"
)

// ErrBroken is in every error of a connection that the guard has closed.
var ErrBroken = errors.New("the connection was closed after an error of the protocol")

// ProtocolErrors lists the server's errors about a call that it cannot decode.
var ProtocolErrors = []int{
	3106, 3120, 3124, // two-task communication: protocol error, integer overflow, internal error
	3111,             // break received on communication channel
	3137, 3146, 3147, // malformed TTC packet, invalid length of a field, missing field
	12592, // bad packet
}

// garbled matches the driver's errors about an answer that it cannot decode. They have no type.
var garbled = regexp.MustCompile(`^(TTC error|message code error|invalid size for GetInt64|receive abnormal packet type|unsupported packet type)`)

// breaksProtocol reports whether client and server may no longer agree on where a call or an answer begins.
func breaksProtocol(err error) bool {
	if server, ok := errors.AsType[*network.OracleError](err); ok {
		return slices.Contains(ProtocolErrors, server.ErrCode)
	}
	return garbled.MatchString(err.Error())
}
