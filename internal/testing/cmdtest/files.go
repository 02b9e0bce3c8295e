package cmdtest

import (
	"crypto/tls"
	"encoding/binary"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"unicode/utf16"
)

// ReadFile returns the text of a file.
func ReadFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path) //nolint:gosec // the test names it
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// WriteFile replaces a file atomically, and returns its path.
func WriteFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
	return path
}

// File returns the path of a new file with the given text.
func File(t *testing.T, text string) string {
	t.Helper()
	return WriteFile(t, filepath.Join(t.TempDir(), "file"), text)
}

// PasswordFile returns a file with the password hunter2, as a Windows editor saves it.
func PasswordFile(t *testing.T) string {
	t.Helper()
	return File(t, "\ufeffhunter2 \r\n")
}

// Authority returns a file with the certificate of package httptest, and the TLS settings for a
// server on 127.0.0.1 that uses the certificate.
func Authority(t *testing.T) (string, *tls.Config) {
	t.Helper()
	s := httptest.NewTLSServer(nil)
	s.Close()
	return File(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))),
		&tls.Config{Certificates: s.TLS.Certificates, MinVersion: tls.VersionTLS12}
}

// MadeUpAWS sets fake credentials, which keep the AWS SDK away from this machine's credentials and metadata service.
func MadeUpAWS(t *testing.T) {
	t.Helper()
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
		"AWS_PROFILE": "", "AWS_DEFAULT_PROFILE": "", "AWS_REGION": "eu-west-1",
		"AWS_ACCESS_KEY_ID": "MADEUP", "AWS_SECRET_ACCESS_KEY": "hunter2", "AWS_SESSION_TOKEN": "session",
	} {
		t.Setenv(name, value)
	}
}

// UTF16 encodes text as UTF-16. It adds no byte order mark.
func UTF16(text string, bigEndian bool) string {
	var order binary.AppendByteOrder = binary.LittleEndian
	if bigEndian {
		order = binary.BigEndian
	}
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}
