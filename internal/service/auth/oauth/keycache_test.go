package oauth

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
)

func TestKeyCacheFollowsRotationAndSurvivesOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var published atomic.Value // a key ID, "down" or "hanging"
		var fetches atomic.Int32
		published.Store("down")
		// Each key is derived from its ID.
		private := func(id string) ed25519.PrivateKey {
			seed := sha256.Sum256([]byte(id))
			return ed25519.NewKeyFromSeed(seed[:])
		}
		v := &Verifier{policy: policy{refresh: time.Hour}}
		v.cache = newKeyCache(func(ctx context.Context) ([]key, error) {
			fetches.Add(1)
			switch id := published.Load().(string); id {
			case "hanging":
				select {
				case <-time.After(requestTimeout):
				case <-ctx.Done():
				}
				return nil, errors.New("timeout")
			case "down":
				return nil, errors.New("connection refused")
			default:
				k, err := newKey(id, private(id).Public())
				return []key{k}, err
			}
		}, slog.New(slog.DiscardHandler))
		go v.Run(t.Context())
		verify := func(signedBy, kid string, size int) (took time.Duration, err error) {
			signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: private(signedBy), KeyID: kid}}, nil)
			signed, _ := signer.Sign([]byte("{}"))
			text, _ := signed.CompactSerialize()
			signed, _ = jose.ParseSignedCompact(text, allAlgorithms)
			began := time.Now()
			err = v.verifySignature(t.Context(), signed, size)
			return time.Since(began), err
		}
		find := func(id string) (time.Duration, error) { return verify(id, id, 0) }

		if _, err := find("a"); !errors.Is(err, ErrKeysUnavailable) {
			t.Fatalf("before the first fetch: %v", err)
		}
		published.Store("a")
		time.Sleep(retryMax + time.Second)
		if took, err := find("a"); err != nil || took != 0 {
			t.Fatalf("the key set was not fetched after the provider came up: %v, %v", took, err)
		}

		// A flood of unknown keys shares its fetches, and does not lock out a new key.
		before := fetches.Load()
		var clients sync.WaitGroup
		for i := range 100 {
			clients.Go(func() {
				time.Sleep(time.Duration(i) * 10 * time.Millisecond)
				if _, err := find(fmt.Sprint("unknown", i)); err == nil || errors.Is(err, ErrKeysUnavailable) {
					t.Errorf("unknown key: %v", err)
				}
			})
		}
		clients.Wait()
		if n := fetches.Load() - before; n > 2 {
			t.Errorf("100 unknown keys caused %d fetches", n)
		}
		published.Store("unnamed")
		if _, err := verify("unnamed", "", 0); err != nil {
			t.Errorf("new key, in a token without a key ID: %v", err)
		}
		var waited atomic.Int32
		for range 100 {
			clients.Go(func() {
				if took, _ := verify("unknown", "unknown", TokenBytesMax); took > 0 {
					waited.Add(1)
				}
			})
		}
		if clients.Wait(); waited.Load() != waitingBytesMax/TokenBytesMax {
			t.Errorf("%d tokens of the maximum size waited at once", waited.Load())
		}
		published.Store("b")
		if _, err := find("b"); err != nil {
			t.Fatalf("new key: %v", err)
		}

		for _, outage := range []string{"down", "hanging"} {
			published.Store(outage)
			time.Sleep(24 * time.Hour)
			if took, err := find("b"); err != nil || took != 0 {
				t.Errorf("%s: known key: %v, %v", outage, took, err)
			}
			if took, err := find("c"); !errors.Is(err, ErrKeysUnavailable) || took > keyWaitMax {
				t.Errorf("%s: unknown key: %v, %v", outage, took, err)
			}
			if s := v.Status(); s.Keys != 1 || s.AgeSeconds < 24*3600 || s.Error == "" {
				t.Errorf("%s: status %+v", outage, s)
			}
		}

		published.Store("b")
		time.Sleep(2 * retryMax)
		published.Store("c")
		time.Sleep(time.Hour)
		if _, err := find("b"); err == nil || v.Status().Error != "" {
			t.Errorf("the withdrawn key is still accepted after the refresh interval; status %+v", v.Status())
		}
	})
}

func TestKeySetIsFetchedSafely(t *testing.T) {
	public, _, _ := ed25519.GenerateKey(nil)
	jwk := func(k jose.JSONWebKey) string {
		text, _ := json.Marshal(k)
		return string(text)
	}
	good, secret := jwk(jose.JSONWebKey{Key: public, KeyID: "good"}), jwk(jose.JSONWebKey{Key: make([]byte, 32), KeyID: "secret"})
	mixed := `{"keys":[{"kty":"future"},` + jwk(jose.JSONWebKey{Key: public, KeyID: "enc", Use: "enc"}) + "," + secret + "," + good + "]}"
	var pages sync.Map
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch page, _ := pages.Load(r.URL.Path); page {
		case "":
			http.NotFound(w, r)
		case "loop":
			http.Redirect(w, r, r.URL.Path, http.StatusFound)
		default:
			fmt.Fprint(w, page)
		}
	}))
	defer server.Close()
	s := DefaultSettings()
	s.Issuer, s.ResourceServerID, s.CAFile = server.URL, "trine", filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(s.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	discovery := func(issuer, keys string) string { return fmt.Sprintf(`{"issuer":%q,"jwks_uri":%q}`, issuer, keys) }
	valid := discovery(server.URL, server.URL+"/keys")
	fetch := func(s Settings) ([]key, error) {
		v, err := New(s, nil)
		if err != nil {
			t.Fatal(err)
		}
		return v.fetchKeySet(t.Context())
	}
	for _, c := range []struct{ discovery, keys, want string }{
		{"", mixed, "HTTP status 404"},
		{"<html>", mixed, "invalid discovery document"},
		{discovery("other", server.URL+"/keys"), mixed, `the provider's issuer is "other"`},
		{discovery(server.URL, ""), mixed, "no jwks_uri"},
		{discovery(server.URL, "file:"+s.CAFile), mixed, "not an https URL"},
		{valid, "loop", "too many redirects"},
		{valid, `{"keys":[]}`, "it is empty"},
		{valid, `{"keys":[` + secret + `]}`, "only from files"},
		{valid, `{"keys":[` + strings.Repeat(good+",", keysMax) + good + `]}`, "the maximum is 100"},
		{valid, mixed + strings.Repeat(" ", documentBytesMax), "larger than the maximum"},
	} {
		pages.Store("/.well-known/openid-configuration", c.discovery)
		pages.Store("/keys", c.keys)
		if _, err := fetch(s); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
	pages.Store("/keys", mixed)
	if keys, err := fetch(s); err != nil || !slices.Equal(keyIDs(keys), []string{"good"}) {
		t.Errorf("got keys %v, %v; want only the signing key", keyIDs(keys), err)
	}
	s.CAFile = ""
	if _, err := fetch(s); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("with an untrusted certificate: %v", err)
	}
}
