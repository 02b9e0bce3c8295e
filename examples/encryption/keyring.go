package main

import (
	"context"
	"errors"
	"fmt"
)

// Keyring is an in-memory KEK for this example. In production, use a service that never
// reveals its keys.
type Keyring struct {
	// Current is the id of the key that Wrap uses. Older keys stay for Unwrap.
	Current string
	Keys    map[string][]byte // 32 bytes each
}

var errNoKey = errors.New("the key ring has no such key")

// Wrap implements [KEK].
func (k *Keyring) Wrap(_ context.Context, dataKey []byte) (string, []byte, error) {
	key, ok := k.Keys[k.Current]
	if !ok {
		return "", nil, errNoKey
	}
	aead, err := newAEAD(key)
	if err != nil {
		return "", nil, err
	}
	return k.Current, aead.Seal(nil, nil, dataKey, []byte(k.Current)), nil
}

// Unwrap implements [KEK].
func (k *Keyring) Unwrap(_ context.Context, keyID string, wrapped []byte) ([]byte, error) {
	key, ok := k.Keys[keyID]
	if !ok {
		return nil, errNoKey
	}
	aead, err := newAEAD(key)
	if err != nil {
		return nil, err
	}
	dataKey, err := aead.Open(nil, nil, wrapped, []byte(keyID))
	if err != nil {
		return nil, fmt.Errorf("%w: the data key", ErrOpen)
	}
	return dataKey, nil
}
