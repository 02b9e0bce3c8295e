package input

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	byteOrderMark = "\ufeff"
	replacement   = "\ufffd"
)

// ZeroByte gives the causes and the remedy for a zero byte in a text file.
const ZeroByte = "it has a zero byte, as in a damaged file, UTF-32, or UTF-16 without a byte order mark: save it as UTF-8"

var errUTF16 = errors.New("is not valid UTF-16: save the input again, as UTF-8")

// asUTF8 drops a byte order mark, and converts UTF-16 that begins with one.
func asUTF8(in io.Reader) io.Reader {
	return transform.NewReader(in, lossless{unicode.BOMOverride(transform.Nop)})
}

// Text returns a file as UTF-8 without a byte order mark. With an error, it returns the text before it.
// It passes on any bytes that are not UTF-16, valid or not.
func Text(file []byte) ([]byte, error) { return io.ReadAll(asUTF8(bytes.NewReader(file))) }

// lossless fails where its decoder would replace broken UTF-16, which changes payloads and merges keys.
type lossless struct{ transform.Transformer }

func (l lossless) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = l.Transformer.Transform(dst, src, atEOF)
	added := bytes.Count(dst[:nDst], []byte(replacement)) - bytes.Count(src[:nSrc], []byte(replacement))
	if added <= 0 {
		return nDst, nSrc, err
	}
	for unit := range slices.Chunk(src[:nSrc], 2) {
		if string(unit) == "\xff\xfd" || string(unit) == "\xfd\xff" { // the input has the character itself
			added--
		}
	}
	if added > 0 {
		return bytes.Index(dst, []byte(replacement)), nSrc, errUTF16
	}
	return nDst, nSrc, err
}
