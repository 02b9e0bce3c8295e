package webhook

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
)

const (
	minSecret = 24
	maxSecret = 64
	// maxSignatures bounds the work that a forged request causes: each ed25519 signature
	// hashes the body again.
	maxSignatures = 16
)

// key is an HMAC secret, an ed25519 key pair, or a public key alone.
type key struct {
	shared  []byte
	private ed25519.PrivateKey
	public  ed25519.PublicKey
}

// sign returns the key's signatures, each with its version.
func (k key) sign(c content) []string {
	encode := base64.StdEncoding.EncodeToString
	if k.shared != nil {
		h := hmac.New(sha256.New, k.shared)
		h.Write(c.text)
		return []string{"v1," + encode(h.Sum(nil))}
	}
	all := []string{"v1a," + encode(ed25519.Sign(k.private, c.text))}
	if c.endpointID != "" {
		all = append(all, "v2a,"+encode(ed25519.Sign(k.private, c.digest())))
	}
	return all
}

// verify reports whether the key made one of the signatures. An endpoint with an id refuses v1a, which
// would also pass for a request that the same key has signed for another endpoint.
func (k key) verify(c content, signatures []string) bool {
	if k.shared != nil {
		want := []byte(k.sign(c)[0])
		return slices.ContainsFunc(signatures, func(s string) bool { return hmac.Equal([]byte(s), want) })
	}
	version, signed := "v1a,", c.text
	if c.endpointID != "" {
		version, signed = "v2a,", c.digest()
	}
	candidates := slices.DeleteFunc(slices.Clone(signatures), func(s string) bool { return !strings.HasPrefix(s, version) })
	return slices.ContainsFunc(candidates[:min(len(candidates), maxSignatures)], func(s string) bool {
		signature, err := base64.StdEncoding.DecodeString(s[len(version):])
		return err == nil && ed25519.Verify(k.public, signed, signature)
	})
}

// signingKeys decodes secrets and refuses public keys, which cannot sign.
func signingKeys(secrets []string) ([]key, error) {
	keys, err := decodeSecrets(secrets)
	for i, k := range keys {
		if k.shared == nil && k.private == nil {
			return nil, fmt.Errorf("secret %d is a public key: give it to the receiver, and sign with the whsk_ key", i+1)
		}
	}
	return keys, err
}

// decodeSecrets returns the keys. No error shows a secret.
func decodeSecrets(secrets []string) ([]key, error) {
	keys := make([]key, len(secrets))
	for i, s := range secrets {
		var ok bool
		keys[i], ok = decodeSecret(s)
		if !ok {
			return nil, fmt.Errorf("secret %d cannot be used: write it as whsec_ and the base64 of %d to %d random bytes, "+
				"or as whsk_ (private) or whpk_ (public) and the base64 of a raw ed25519 key", i+1, minSecret, maxSecret)
		}
	}
	return keys, nil
}

func decodeSecret(s string) (k key, ok bool) {
	kind, encoded, _ := strings.Cut(s, "_")
	raw, err := base64.StdEncoding.DecodeString(encoded)
	switch {
	case err != nil:
	case kind == "whsec":
		return key{shared: raw}, len(raw) >= minSecret && len(raw) <= maxSecret
	case kind == "whpk":
		return key{public: raw}, len(raw) == ed25519.PublicKeySize
	case kind == "whsk" && len(raw) >= ed25519.SeedSize:
		k.private = ed25519.NewKeyFromSeed(raw[:ed25519.SeedSize])
		k.public = ed25519.PublicKey(k.private[ed25519.SeedSize:])
		return k, len(raw) == ed25519.SeedSize || k.private.Equal(ed25519.PrivateKey(raw))
	}
	return k, false
}
