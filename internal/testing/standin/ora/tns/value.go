package tns

import (
	"fmt"
	"time"

	"github.com/sijms/go-ora/v2/converters"
)

// A Type is the number of a data type.
type Type byte

// The types of values and columns.
const (
	Untyped     Type = 0 // Go's nil
	Text        Type = 1
	Number      Type = 2
	Raw         Type = 23
	Clob        Type = 112 // only of a value
	Blob        Type = 113
	Timestamp   Type = 180
	TimestampTZ Type = 181
)

// The types of values that are too long for Raw and Text.
const (
	longRaw  Type = 24
	longText Type = 94
)

// TimeLayout is the form of a time in [Value.Data].
const TimeLayout = "2006-01-02 15:04:05.999999999Z07:00"

// A Value is an argument.
type Value struct {
	Type Type
	// Data is empty for NULL. Text is UTF-8, a number is in decimal digits, and a time has the form [TimeLayout].
	Data []byte
}

func decode(typ Type, encoded []byte) (Value, error) {
	switch {
	case typ == longRaw:
		return Value{Raw, encoded}, nil
	case typ == longText:
		return Value{Text, encoded}, nil
	case typ == Text, typ == Raw, len(encoded) == 0:
		return Value{typ, encoded}, nil
	case typ == Number:
		return Value{typ, []byte(decodeNumber(encoded))}, nil
	case typ == TimestampTZ:
		t, err := converters.DecodeDate(encoded)
		return Value{typ, t.AppendFormat(nil, TimeLayout)}, err
	}
	return Value{}, &Error{Code: 3115, Text: fmt.Sprint("unsupported network datatype or representation: ", typ)}
}

func encode(typ Type, data []byte) ([]byte, error) {
	switch {
	case len(data) == 0:
		return nil, nil
	case typ == Number:
		return encodeNumber(string(data))
	case typ == Timestamp, typ == TimestampTZ:
		t, err := time.Parse(TimeLayout, string(data))
		return converters.EncodeTimeStamp(t.UTC(), typ == TimestampTZ, false), err
	}
	return data, nil
}
