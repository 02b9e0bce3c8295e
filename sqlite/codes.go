package sqlite

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// resultCode returns the extended result code in err, or 0.
//
// Importing another driver would link it into every program, so resultCode goes by the shape of each driver's errors.
// SQLite's words would not do: a handler may quote them, and a trigger chooses its own.
func resultCode(err error) int {
	var e interface { // modernc's driver and its forks
		error
		Code() int
	}
	if errors.As(err, &e) && strings.Contains(e.Error(), fmt.Sprintf(" (%d)", e.Code())) {
		return e.Code()
	}
	return findCode(err)
}

// findCode returns the first code of another driver in err's tree, or 0.
func findCode(err error) int {
	if n := codeOf(reflect.ValueOf(err)); n != 0 {
		return n
	}
	switch err := err.(type) { //nolint:errorlint // errors.As needs the drivers' types
	case interface{ Unwrap() error }:
		return findCode(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, err := range err.Unwrap() {
			if n := findCode(err); n != 0 {
				return n
			}
		}
	}
	return 0
}

// codeOf returns the code of an error from mattn's or ncruces's driver, or 0.
func codeOf(err reflect.Value) int {
	switch {
	case !reflect.Indirect(err).IsValid():
		return 0
	case err.Kind() == reflect.Struct: // mattn's has a field
		field, ok := err.Type().FieldByName("ExtendedCode")
		if ok && len(field.Index) == 1 && field.Type.Kind() == reflect.Int && err.Type().Name() == "Error" {
			return int(err.FieldByIndex(field.Index).Int())
		}
		return 0
	}
	// ncruces's is a code, or has a method that returns one.
	if method := err.MethodByName("ExtendedCode"); method.IsValid() && method.Type().NumIn() == 0 && method.Type().NumOut() == 1 {
		err = method.Call(nil)[0]
	}
	if err.CanUint() && err.Type().Name() == "ExtendedErrorCode" {
		return int(err.Uint()) //nolint:gosec // it has 16 bits
	}
	return 0
}
