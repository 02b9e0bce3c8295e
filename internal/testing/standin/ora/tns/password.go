package tns

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
)

// A challenge checks a password with the verifier of Oracle 12. Server and client exchange random halves, encrypted with
// a hash of the password. The client then sends the password, encrypted with a hash of both halves.
type challenge struct {
	password         string
	salt, halvesSalt []byte
	key              []byte // the hash of the password
	half             []byte // the server's
}

const (
	verifier12     = 18453
	passwordRounds = 4096
	halvesRounds   = 3
	keySize        = 32
)

func newChallenge(password string) challenge {
	c := challenge{password: password, salt: random(16), halvesSalt: random(16), half: random(keySize)}
	stretched := derive(password, slices.Concat(c.salt, []byte("AUTH_PBKDF2_SPEEDY_KEY")), passwordRounds, sha512.Size)
	sum := sha512.Sum512(slices.Concat(stretched, c.salt))
	c.key = sum[:keySize]
	return c
}

func (c challenge) write(w *writer) {
	w.bytes(parametersMessage)
	w.int(5)
	w.pair("AUTH_SESSKEY", upperHex(crypt(cipher.NewCBCEncrypter, c.key, c.half)), 0)
	w.pair("AUTH_VFR_DATA", upperHex(c.salt), verifier12)
	w.pair("AUTH_PBKDF2_CSK_SALT", upperHex(c.halvesSalt), 0)
	w.pair("AUTH_PBKDF2_VGEN_COUNT", strconv.Itoa(passwordRounds), 0)
	w.pair("AUTH_PBKDF2_SDER_COUNT", strconv.Itoa(halvesRounds), 0)
}

// accepts reports whether the client's answer has the password. The password follows a random block, and is padded.
func (c challenge) accepts(answer map[string]string) bool {
	clientHalf := decrypt(c.key, answer["AUTH_SESSKEY"])
	key := derive(upperHex(slices.Concat(clientHalf, c.half)), c.halvesSalt, halvesRounds, keySize)
	got := decrypt(key, answer["AUTH_PASSWORD"])
	padding := aes.BlockSize - len(c.password)%aes.BlockSize
	want := append([]byte(c.password), bytes.Repeat([]byte{byte(padding)}, padding)...)
	return c.password != "" && len(got) > aes.BlockSize && bytes.Equal(got[aes.BlockSize:], want)
}

// decrypt returns nil for a malformed text.
func decrypt(key []byte, text string) []byte {
	data, err := hex.DecodeString(text)
	if err != nil || len(data)%aes.BlockSize != 0 {
		return nil
	}
	return crypt(cipher.NewCBCDecrypter, key, data)
}

func crypt(mode func(cipher.Block, []byte) cipher.BlockMode, key, data []byte) []byte {
	block, _ := aes.NewCipher(key) // the key's size is valid
	out := make([]byte, len(data))
	mode(block, make([]byte, aes.BlockSize)).CryptBlocks(out, data)
	return out
}

func derive(secret string, salt []byte, rounds, size int) []byte {
	key, _ := pbkdf2.Key(sha512.New, secret, salt, rounds, size) // the sizes are valid
	return key
}

func random(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // it never fails
	return b
}

func upperHex(b []byte) string { return fmt.Sprintf("%X", b) }
