package oauthtest

import (
	"crypto/ed25519"
	"encoding/json"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"trine/internal/service/auth/oauth"
)

// Issuer signs tokens with a static key. Its scopes have no prefix, and its verifier allows no clock skew.
type Issuer struct {
	Settings oauth.Settings

	t   testing.TB
	key ed25519.PrivateKey
}

// New returns an issuer with a new key.
func New(t testing.TB) *Issuer {
	i := &Issuer{Settings: oauth.DefaultSettings(), t: t}
	public, private, err := ed25519.GenerateKey(nil)
	i.check(err)
	text, err := json.Marshal(jose.JSONWebKey{Key: public})
	i.check(err)
	file := filepath.Join(t.TempDir(), "key.json")
	i.check(os.WriteFile(file, text, 0o600))
	i.key = private
	s := &i.Settings
	s.Issuer, s.ResourceServerID, s.ScopePrefix, s.ClockSkew, s.SigningKeys = "test", "trine", "", "0s", []string{"test=" + file}
	return i
}

func (i *Issuer) check(err error) {
	if err != nil {
		i.t.Fatal(err)
	}
}

// Verifier returns a verifier with the issuer's settings.
func (i *Issuer) Verifier() *oauth.Verifier {
	v, err := oauth.New(i.Settings, slog.New(slog.DiscardHandler))
	i.check(err)
	return v
}

// Token returns a token that expires after a lifetime, which may be negative.
func (i *Issuer) Token(subject string, lifetime time.Duration, scopes ...string) string {
	expiry := float64(time.Now().Add(lifetime).UnixMilli()) / 1000
	return i.Sign(map[string]any{"sub": subject, "exp": expiry, "scope": strings.Join(scopes, " ")})
}

// Sign returns a valid token for the subject "app", changed by the given claims. A nil value removes a claim.
func (i *Issuer) Sign(claims map[string]any) string {
	return i.SignWith(jose.EdDSA, "test", i.key, claims)
}

// SignWith is like Sign, but uses another key.
func (i *Issuer) SignWith(algorithm jose.SignatureAlgorithm, keyID string, key any, claims map[string]any) string {
	all := map[string]any{"iss": i.Settings.Issuer, "aud": "trine", "sub": "app", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	payload, err := json.Marshal(all)
	i.check(err)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, (&jose.SignerOptions{}).WithHeader("kid", keyID))
	i.check(err)
	signed, err := signer.Sign(payload)
	i.check(err)
	token, err := signed.CompactSerialize()
	i.check(err)
	return token
}
