package main

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

// KEK wraps data keys with a key-encryption key that it never reveals, usually in a key
// management service. It must be safe for concurrent use.
type KEK interface {
	// Wrap encrypts a data key and returns the id of the key it used.
	Wrap(ctx context.Context, dataKey []byte) (keyID string, wrapped []byte, err error)
	// Unwrap decrypts a data key with the named key, which may be an older one.
	Unwrap(ctx context.Context, keyID string, wrapped []byte) (dataKey []byte, err error)
}

// These are the headers of a sealed message.
const (
	headerKeyID       = "enckeyid"       // the id of the key-encryption key
	headerDataKey     = "encdatakey"     // the wrapped data key, in base64
	headerContentType = "enccontenttype" // the plaintext's content type
)

// These constants limit the use of a data key. AES-GCM with random nonces is safe for only 2^32
// messages, and a leaked key should expose few messages.
const (
	sealsPerKey = 1 << 20
	ageOfKey    = time.Hour
)

// ErrOpen means that a payload was sealed with another key, was modified, or was moved
// to another id, key, topic or type.
var ErrOpen = errors.New("encryption: the payload cannot be authenticated")

// Envelope seals and opens payloads with AES-256-GCM under data keys that a KEK wraps.
// It is safe for concurrent use.
type Envelope struct {
	kek KEK
	now func() time.Time

	mu      sync.Mutex
	sealing dataKey
	opened  map[string]cipher.AEAD // by key id and wrapped data key
}

// dataKey seals messages until it is used up or expires.
type dataKey struct {
	aead    cipher.AEAD
	headers map[string]string
	left    int
	until   time.Time
}

// New returns an envelope whose data keys are wrapped by kek.
func New(kek KEK) *Envelope {
	return &Envelope{kek: kek, now: time.Now, opened: make(map[string]cipher.AEAD)}
}

// Seal assigns m an id if needed and encrypts its payload. The id, key, topic, type and content type stay
// readable and are bound to the payload. Other headers are neither encrypted nor bound. A nil payload, which some
// brokers treat as a deletion, stays nil. Seal may call the KEK, so call Seal before the transaction begins.
func (e *Envelope) Seal(ctx context.Context, m outbox.Message) (outbox.Message, error) {
	if m.ID == (uuid.UUID{}) {
		id, err := uuid.NewV7()
		if err != nil {
			return m, fmt.Errorf("encryption: %w", err)
		}
		m.ID = id
	}
	if m.Payload == nil {
		return m, nil
	}
	key, err := e.dataKey(ctx)
	if err != nil {
		return m, err
	}
	headers := map[string]string{headerContentType: m.ContentType}
	maps.Copy(headers, m.Headers)
	maps.Copy(headers, key.headers)
	m.Payload = key.aead.Seal(nil, nil, m.Payload, associatedData(m, m.ContentType))
	m.Headers = headers
	m.ContentType = "application/octet-stream"
	return m, nil
}

// Open returns m with its payload decrypted. A message without a payload is returned
// unchanged. An unsealed payload yields [ErrOpen].
func (e *Envelope) Open(ctx context.Context, m outbox.Message) (outbox.Message, error) {
	if m.Payload == nil {
		return m, nil
	}
	wrapped, err := base64.StdEncoding.DecodeString(m.Headers[headerDataKey])
	if err != nil || len(wrapped) == 0 {
		return m, fmt.Errorf("%w: message %s has no data key", ErrOpen, m.ID)
	}
	aead, err := e.unwrapped(ctx, m.Headers[headerKeyID], wrapped)
	if err != nil {
		return m, err
	}
	contentType := m.Headers[headerContentType]
	payload, err := aead.Open(nil, nil, m.Payload, associatedData(m, contentType))
	if err != nil {
		return m, fmt.Errorf("%w: message %s", ErrOpen, m.ID)
	}
	if payload == nil {
		payload = []byte{} // it was empty, not absent
	}
	headers := maps.Clone(m.Headers)
	for _, name := range []string{headerKeyID, headerDataKey, headerContentType} {
		delete(headers, name)
	}
	m.Payload = payload
	m.ContentType = contentType
	m.Headers = headers
	return m, nil
}

// associatedData returns the payload's associated data, as length-prefixed fields.
func associatedData(m outbox.Message, contentType string) []byte {
	key := "-"
	if m.HasKey() {
		key = "+" + m.Key
	}
	var b []byte
	for _, part := range []string{m.ID.String(), key, m.Topic, m.Type, contentType} {
		b = binary.AppendUvarint(b, uint64(len(part)))
		b = append(b, part...)
	}
	return b
}

// dataKey returns the key for one message, rotating it when due.
func (e *Envelope) dataKey(ctx context.Context) (dataKey, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.sealing.left == 0 || !e.now().Before(e.sealing.until) {
		plain := make([]byte, 32)
		_, _ = rand.Read(plain) // never fails
		id, wrapped, err := e.kek.Wrap(ctx, plain)
		if err != nil {
			return dataKey{}, fmt.Errorf("encryption: wrap a data key: %w", err)
		}
		aead, err := newAEAD(plain)
		if err != nil {
			return dataKey{}, err
		}
		e.sealing = dataKey{
			aead:    aead,
			headers: map[string]string{headerKeyID: id, headerDataKey: base64.StdEncoding.EncodeToString(wrapped)},
			left:    sealsPerKey, until: e.now().Add(ageOfKey),
		}
	}
	e.sealing.left--
	return e.sealing, nil
}

// unwrapped returns the cipher of a wrapped data key, using a bounded cache.
func (e *Envelope) unwrapped(ctx context.Context, keyID string, wrapped []byte) (cipher.AEAD, error) {
	name := keyID + "\x00" + string(wrapped)
	e.mu.Lock()
	aead, known := e.opened[name]
	e.mu.Unlock()
	if known {
		return aead, nil
	}
	plain, err := e.kek.Unwrap(ctx, keyID, wrapped)
	if err != nil {
		return nil, fmt.Errorf("encryption: unwrap a data key with key %q: %w", keyID, err)
	}
	aead, err = newAEAD(plain)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.opened) >= 1000 {
		clear(e.opened)
	}
	e.opened[name] = aead
	return aead, nil
}

// newAEAD returns AES-GCM that prefixes each ciphertext with a random nonce.
func newAEAD(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("encryption: %w", err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, fmt.Errorf("encryption: %w", err)
	}
	return aead, nil
}
