package oauth

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"trine/internal/util/uptime"
)

// TokenBytesMax is the size of the largest token that is accepted.
const TokenBytesMax = 64 << 10

// ErrKeysUnavailable means that a token could not be verified because its key is unknown and the key set could not be
// fetched. The same token may be accepted later.
var ErrKeysUnavailable = errors.New("the provider's signing keys are unavailable")

// Verifier verifies the tokens of one issuer. It is safe for concurrent use.
type Verifier struct {
	settings Settings
	policy
	client   *http.Client
	now      func() time.Time
	static   []key
	cache    *keyCache // nil if there are only static keys
	metadata atomic.Pointer[Metadata]
}

// New validates the settings and reads the files that they specify. It returns nil if token logins are disabled.
// New does not contact the provider; call [Verifier.Run] for that.
func New(s Settings, log *slog.Logger) (*Verifier, error) {
	p, err := s.policy()
	if err != nil || !s.Enabled() {
		return nil, err
	}
	if _, err := s.ConsoleSecret(); err != nil {
		return nil, err
	}
	v := &Verifier{settings: s, policy: p, now: time.Now}
	if v.client, err = newClient(&v.settings); err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(p.keyFiles)) {
		k, err := readKeyFile(id, p.keyFiles[id])
		if err != nil {
			return nil, fmt.Errorf("read OAuth signing key %q from %q: %w", id, p.keyFiles[id], err)
		}
		v.static = append(v.static, k)
	}
	if _, isFile := keySetFile(s.JWKSURI); isFile {
		if _, err := v.fetchKeySet(context.Background()); err != nil {
			return nil, fmt.Errorf("read --oauth-jwks-uri %q: %w", s.JWKSURI, err)
		}
	}
	if s.usesKeySet() {
		v.cache = newKeyCache(v.fetchKeySet, log)
	}
	return v, nil
}

// SetClock replaces the system clock as the time against which tokens are checked. Call it before Verify.
func (v *Verifier) SetClock(now func() time.Time) { v.now = now }

// Run keeps the key set up to date until ctx is canceled.
func (v *Verifier) Run(ctx context.Context) {
	if v.cache != nil {
		v.cache.run(ctx, v.refresh)
	}
}

// Settings returns the settings that the verifier was created with.
func (v *Verifier) Settings() Settings { return v.settings }

// KeyStatus describes a node's signing keys.
type KeyStatus struct {
	Issuer         string  `json:"issuer"`
	StaticKeys     int     `json:"static_keys"`
	UsesKeySet     bool    `json:"uses_key_set"`
	Keys           int     `json:"keys"`        // in the cached key set; 0 if it has never been fetched
	AgeSeconds     float64 `json:"age_seconds"` // since the last successful fetch
	RefreshSeconds float64 `json:"refresh_seconds"`
	Error          string  `json:"error,omitempty"` // of the last fetch
}

// Status returns the state of the signing keys.
func (v *Verifier) Status() KeyStatus {
	s := KeyStatus{Issuer: v.settings.Issuer, StaticKeys: len(v.static), UsesKeySet: v.cache != nil,
		RefreshSeconds: v.refresh.Seconds()}
	if v.cache == nil {
		return s
	}
	keys, fetchedAt, err := v.cache.current()
	if s.Keys = len(keys); s.Keys > 0 {
		s.AgeSeconds = uptime.Since(fetchedAt).Seconds()
	}
	if err != nil {
		s.Error = err.Error()
	}
	return s
}

// IsJWT reports whether s looks like a JWT and not like a password: it has three parts, and begins with an encoded
// JSON object. It does not validate s.
func IsJWT(s string) bool {
	if len(s) < 4 || strings.Count(s, ".") != 2 {
		return false
	}
	start, err := base64.RawURLEncoding.DecodeString(s[:4])
	return err == nil && len(start) > 0 && start[0] == '{'
}

// Verify checks a token's signature and claims. If the token's key is unknown, Verify waits a few seconds for a new
// key set, so do not call it on the event loop. The error gives the reason for a refusal and never contains the token.
func (v *Verifier) Verify(ctx context.Context, text string) (*Token, error) {
	if len(text) > TokenBytesMax {
		return nil, fmt.Errorf("token is too large: %d bytes (maximum %d)", len(text), TokenBytesMax)
	}
	if !IsJWT(text) {
		return nil, errors.New("token is not a signed JWT; opaque and encrypted tokens are not supported")
	}
	signed, err := jose.ParseSignedCompact(text, v.algorithms)
	if unexpected := (*jose.ErrUnexpectedSignatureAlgorithm)(nil); errors.As(err, &unexpected) {
		if unexpected.Got == "" || strings.EqualFold(string(unexpected.Got), "none") {
			return nil, errors.New("token is not signed")
		}
		return nil, fmt.Errorf("token algorithm %s is not allowed", quote(string(unexpected.Got)))
	}
	var c claims
	if err != nil || json.Unmarshal(signed.UnsafePayloadWithoutVerification(), &c) != nil {
		return nil, errors.New("token is malformed") // the parsers' errors may quote the token
	}
	// The issuer is checked first: "unknown key" would be a misleading reason for another provider's token.
	if issuer := c.text("iss"); issuer != v.settings.Issuer {
		return nil, fmt.Errorf("token issuer is %s, expected %q", quote(issuer), v.settings.Issuer)
	}
	if err := v.verifySignature(ctx, signed, len(text)); err != nil {
		return nil, err
	}
	return v.accept(c, v.now())
}

// verifySignature checks a signature with the known keys, and again with a new key set if the key may be missing.
// size is the size of the token.
func (v *Verifier) verifySignature(ctx context.Context, signed *jose.JSONWebSignature, size int) error {
	id := cmp.Or(signed.Signatures[0].Header.KeyID, v.settings.DefaultKey)
	if v.cache == nil {
		return verifyWith(v.static, id, signed)
	}
	fetched, _, _ := v.cache.current()
	err := verifyWith(slices.Concat(v.static, fetched), id, signed)
	if err == nil || id != "" && !errors.Is(err, errUnknownKey) { // without an ID, a new key looks like a bad signature
		return err
	}
	fetchErr := v.cache.refresh(ctx, size)
	fetched, _, _ = v.cache.current()
	if err = verifyWith(slices.Concat(v.static, fetched), id, signed); err != nil && fetchErr != nil {
		return fmt.Errorf("%w, and %w", err, ErrKeysUnavailable)
	}
	return err
}

var errUnknownKey = errors.New("token is signed with unknown key")

// verifyWith checks a signature with the keys that have the given ID, or with all keys if the ID is empty.
func verifyWith(keys []key, id string, signed *jose.JSONWebSignature) error {
	algorithm := jose.SignatureAlgorithm(signed.Signatures[0].Header.Algorithm)
	known, tried := false, false
	for _, k := range keys {
		if id != "" && k.id != id {
			continue
		}
		known = true
		if slices.Contains(k.algorithms, algorithm) {
			if _, err := signed.Verify(k.material); err == nil {
				return nil
			}
			tried = true
		}
	}
	switch {
	case tried:
		return errors.New("token signature is invalid")
	case known:
		return fmt.Errorf("token algorithm %s does not match signing key %s", algorithm, quote(id))
	}
	return fmt.Errorf("%w %s", errUnknownKey, quote(id))
}

// quote shortens and quotes untrusted text for an error message.
func quote(s string) string {
	const bytesMax = 120
	if len(s) > bytesMax {
		return strconv.Quote(s[:bytesMax]) + "..."
	}
	return strconv.Quote(s)
}
