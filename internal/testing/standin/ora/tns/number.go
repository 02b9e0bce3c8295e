package tns

import (
	"bytes"
	"fmt"
	"math/big"
	"strings"
)

// A NUMBER is an exponent and up to 20 digits, both in base 100. A negative number has the complement of each byte,
// and an end mark if there is room. go-ora's exported converters would round large numbers through float64.
const (
	zeroNumber   = 0x80
	zeroExponent = 0xC0 // that of 0.01 to 0.99
	mostDigits   = 20
	endMark      = 102
)

func encodeNumber(text string) ([]byte, error) {
	n, ok := new(big.Rat).SetString(text)
	if !ok {
		return nil, &Error{Code: 1722, Text: "invalid number"}
	}
	decimal := strings.Replace(new(big.Rat).Abs(n).FloatString(2*mostDigits), ".", "", 1)
	if len(decimal)%2 == 1 {
		decimal = "0" + decimal
	}
	var digits []byte
	for i := 0; i < len(decimal); i += 2 {
		digits = append(digits, 10*(decimal[i]-'0')+decimal[i+1]-'0')
	}
	digits = bytes.TrimLeft(digits, "\x00")
	exponent := len(digits) - mostDigits
	digits = bytes.TrimRight(digits[:min(len(digits), mostDigits)], "\x00")
	if len(digits) == 0 {
		return []byte{zeroNumber}, nil
	}
	encoded := []byte{byte(zeroExponent + exponent)}
	for _, digit := range digits {
		encoded = append(encoded, digit+1)
	}
	if n.Sign() > 0 {
		return encoded, nil
	}
	encoded = complement(encoded)
	if len(digits) < mostDigits {
		encoded = append(encoded, endMark)
	}
	return encoded, nil
}

func decodeNumber(encoded []byte) string {
	sign := ""
	if encoded[0] < zeroNumber {
		sign, encoded = "-", complement(bytes.TrimSuffix(encoded, []byte{endMark}))
	}
	var fraction []byte
	for _, digit := range encoded[1:] {
		fraction = fmt.Appendf(fraction, "%02d", digit-1)
	}
	n, _ := new(big.Rat).SetString(fmt.Sprintf("%s0.%se%d", sign, fraction, 2*(int(encoded[0])-zeroExponent)))
	places, _ := n.FloatPrec()
	return n.FloatString(places)
}

// complement turns a positive number into its negative, and back.
func complement(encoded []byte) []byte {
	other := []byte{^encoded[0]}
	for _, digit := range encoded[1:] {
		other = append(other, endMark-digit)
	}
	return other
}
