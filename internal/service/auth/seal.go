package auth

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	"trine/internal/core"
)

// Seal compresses and encrypts v for a cookie. Every node with the same OAuth issuer, audience and console client can
// unseal the result for the same purpose.
func (g *Gate) Seal(ctx context.Context, purpose string, v any) (string, error) {
	secret, err := (&Nodes{cluster: g.cluster}).secret(ctx)
	if err != nil {
		return "", err
	}
	var plain bytes.Buffer
	w, _ := flate.NewWriter(&plain, flate.BestCompression) // the level is valid
	if err := errors.Join(json.NewEncoder(w).Encode(v), w.Close()); err != nil {
		return "", err
	}
	return encodePart(g.cipher(secret, purpose).Seal(nil, nil, plain.Bytes(), nil)), nil
}

// Unseal reverses Seal. The error is Denied unless this cluster sealed text for the purpose.
func (g *Gate) Unseal(ctx context.Context, purpose, text string, v any) error {
	secret, err := (&Nodes{cluster: g.cluster}).drawn(ctx)
	if core.KindOf(err) == core.NotExist {
		return ErrSessionEnded
	} else if err != nil {
		return err
	}
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return ErrSessionEnded
	}
	plain, err := g.cipher(secret, purpose).Open(nil, nil, sealed, nil)
	if err != nil || json.NewDecoder(flate.NewReader(bytes.NewReader(plain))).Decode(v) != nil {
		return ErrSessionEnded
	}
	return nil
}

// cipher derives a key from the secret and the settings, so that sessions end when the cluster changes its provider.
func (g *Gate) cipher(secret []byte, purpose string) cipher.AEAD {
	s := g.OAuthSettings()
	key := hmac.New(sha256.New, secret)
	fmt.Fprintf(key, "seal\n%q", []string{purpose, s.Issuer, s.ResourceServerID, s.ConsoleClientID, s.ConsolePortalURL})
	block, _ := aes.NewCipher(key.Sum(nil))        // the key has a valid size
	aead, _ := cipher.NewGCMWithRandomNonce(block) // the block is AES
	return aead
}
