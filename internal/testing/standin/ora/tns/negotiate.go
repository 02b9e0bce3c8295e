package tns

import "encoding/binary"

// Character sets.
const (
	al32utf8  = 873
	al16utf16 = 2000
)

// negotiate answers the client's first two messages, about the protocol and about data types.
// If an answer cannot be sent, the login fails.
func (c *conn) negotiate() {
	c.in.discard()
	const protocolVersion = 6
	c.out.bytes(protocolMessage, protocolVersion, 0)
	c.out.bytes([]byte("stand-in\x00")...)
	c.out.bytes(binary.LittleEndian.AppendUint16(nil, al32utf8)...)
	c.out.zeros(3) // no flags, and no further character sets
	formats := binary.BigEndian.AppendUint16(make([]byte, 9), al16utf16)
	c.out.bytes(0, byte(len(formats)))
	c.out.bytes(formats...)
	c.out.string([]byte{
		4:  0x20, // logins use PBKDF2
		7:  12,   // calls have the fields of Oracle 19
		27: 1,    // a data type has two bytes
		37: 0x20, // a chunk's length is an int
	})
	c.out.string([]byte{1: 1}) // the next answer has the time zone
	_ = c.flush()

	c.in.discard()
	const zero = 60 // of hours, minutes and seconds
	c.out.bytes(typesMessage)
	c.out.bytes(0x80, 0, 0, 0, zero, zero, zero, 0x80, 0, 0, 0) // UTC
	c.out.zeros(2)                                              // no type needs a conversion
	_ = c.flush()
}
