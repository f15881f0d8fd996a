package oauth_test

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"trine/internal/service/auth/oauth"
	"trine/internal/service/auth/oauth/oauthtest"
)

type claims = map[string]any

var quiet = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func encode(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }

func writeFile(t *testing.T, text []byte) string {
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func publicPEM(key any) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(key))})
}

// expectResult checks that a token is refused with a reason, or accepted if the reason is empty.
func expectResult(t *testing.T, v *oauth.Verifier, name, token, reason string) {
	t.Helper()
	_, err := v.Verify(t.Context(), token)
	if (err == nil) != (reason == "") || err != nil && !strings.Contains(err.Error(), reason) {
		t.Errorf("%s: got %v, want %q", name, err, reason)
	}
	for part := range strings.SplitSeq(token, ".") {
		if err != nil && len(part) > 8 && strings.Contains(err.Error(), part) {
			t.Errorf("%s: the error contains a part of the token: %v", name, err)
		}
	}
}

func TestClaimsAreChecked(t *testing.T) {
	issuer := oauthtest.New(t)
	issuer.Settings.ClockSkew, issuer.Settings.Audiences = "30s", []string{"kafka"}
	v, now := issuer.Verifier(), time.Now().Unix()
	scopes := make([]string, 2049)
	for i := range scopes {
		scopes[i] = fmt.Sprint("s", i)
	}
	for _, c := range []struct {
		claims claims
		reason string
	}{
		{claims{}, ""},
		{claims{"iss": "test/"}, `issuer is "test/", expected "test"`},
		{claims{"iss": nil}, `issuer is ""`},
		{claims{"iss": nil, "ISS": "test"}, `issuer is ""`},
		{claims{"aud": []any{"account", 5, "kafka"}}, ""},
		{claims{"aud": "account"}, `audience is "account", expected one of ["trine" "kafka"]`},
		{claims{"aud": "account trine"}, "audience"},
		{claims{"aud": nil}, "audience"},
		{claims{"aud": ""}, "audience"},
		{claims{"exp": float64(now) + 100.5}, ""},
		{claims{"exp": now - 5}, ""},
		{claims{"exp": 1e300}, ""},
		{claims{"exp": now - 31}, "expired at"},
		{claims{"exp": -1e300}, "expired at 1970"},
		{claims{"exp": nil}, "no numeric exp"},
		{claims{"exp": fmt.Sprint(now + 100)}, "no numeric exp"},
		{claims{"nbf": now + 20}, ""},
		{claims{"nbf": now + 300}, "not valid before"},
		{claims{"nbf": "soon"}, "nbf claim that is not a number"},
		{claims{"sub": nil, "client_id": "app"}, ""},
		{claims{"sub": nil}, "no username"},
		{claims{"sub": " "}, "no username"},
		{claims{"sub": 7}, "no username"},
		{claims{"sub": "a\nb"}, "not a valid username"},
		{claims{"sub": strings.Repeat("a", 256)}, "not a valid username"},
		{claims{"scope": scopes[:2048]}, ""},
		{claims{"scope": scopes}, "2049 scopes"},
		{claims{"padding": strings.Repeat("a", 48000)}, ""},
		{claims{"padding": strings.Repeat("a", 50000)}, "too large"},
	} {
		expectResult(t, v, fmt.Sprintf("%.80s", fmt.Sprint(c.claims)), issuer.Sign(c.claims), c.reason)
	}
}

func TestSignaturesAreChecked(t *testing.T) {
	issuer := oauthtest.New(t)
	rsaKey, ecKey := must(rsa.GenerateKey(rand.Reader, 2048)), must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	secret := []byte(strings.Repeat("s", 32))
	otherPublic, otherKey, _ := ed25519.GenerateKey(nil)
	issuer.Settings.SigningKeys = append(issuer.Settings.SigningKeys,
		"rsa="+writeFile(t, publicPEM(rsaKey.Public())), "ec="+writeFile(t, publicPEM(ecKey.Public())),
		"only-ps="+writeFile(t, must(json.Marshal(jose.JSONWebKey{Key: rsaKey.Public(), Algorithm: "PS256"}))),
		"secret="+writeFile(t, must(json.Marshal(jose.JSONWebKey{Key: secret}))))
	valid := strings.Split(issuer.Sign(nil), ".")
	forged := strings.Split(issuer.Sign(claims{"sub": "admin"}), ".")[1]
	withOwnKey := encode(`{"alg":"EdDSA","jwk":`+string(must(json.Marshal(jose.JSONWebKey{Key: otherPublic})))+`}`) + "." + forged
	v := issuer.Verifier()
	for _, c := range [][3]string{
		{"RS256", issuer.SignWith(jose.RS256, "rsa", rsaKey, nil), ""},
		{"PS512", issuer.SignWith(jose.PS512, "rsa", rsaKey, nil), ""},
		{"ES256", issuer.SignWith(jose.ES256, "ec", ecKey, nil), ""},
		{"HS256", issuer.SignWith(jose.HS256, "secret", secret, nil), ""},
		{"no key ID", issuer.SignWith(jose.ES256, "", ecKey, nil), ""},
		{"public key as secret", issuer.SignWith(jose.HS256, "rsa", publicPEM(rsaKey.Public()), nil), "does not match"},
		{"algorithm of the JWK", issuer.SignWith(jose.RS256, "only-ps", rsaKey, nil), "does not match"},
		{"other key", issuer.SignWith(jose.EdDSA, "test", otherKey, nil), "signature is invalid"},
		{"unknown key", issuer.SignWith(jose.EdDSA, "other", otherKey, nil), `unknown key "other"`},
		{"key in the header", withOwnKey + "." + encode(string(ed25519.Sign(otherKey, []byte(withOwnKey)))), "signature is invalid"},
		{"changed claims", valid[0] + "." + forged + "." + valid[2], "signature is invalid"},
		{"no signature", valid[0] + "." + valid[1] + ".", "signature is invalid"},
		{"alg none", encode(`{"alg":"none"}`) + "." + valid[1] + ".", "not signed"},
		{"no alg", encode(`{"typ":"JWT"}`) + "." + valid[1] + ".", "not signed"},
		{"unknown alg", encode(`{"alg":"RS1"}`) + "." + valid[1] + ".", `"RS1" is not allowed`},
		{"payload is an array", valid[0] + "." + encode("[1]") + "." + valid[2], "malformed"},
		{"many dots", valid[0] + strings.Repeat(".", 60000), "not a signed JWT"},
		{"opaque", "2YotnFZFEjr1zCsicMWpAA", "not a signed JWT"},
		{"empty", "", "not a signed JWT"},
	} {
		expectResult(t, v, c[0], c[1], c[2])
	}

	issuer.Settings.Algorithms, issuer.Settings.DefaultKey = []string{"RS256", "ES256"}, "rsa"
	v = issuer.Verifier()
	expectResult(t, v, "algorithm not listed", issuer.Sign(nil), `"EdDSA" is not allowed`)
	expectResult(t, v, "default key", issuer.SignWith(jose.RS256, "", rsaKey, nil), "")
	expectResult(t, v, "not the default key", issuer.SignWith(jose.ES256, "", ecKey, nil), "does not match")
}

func TestScopesAreCollected(t *testing.T) {
	issuer := oauthtest.New(t)
	s := &issuer.Settings
	s.ScopePrefix = oauth.DefaultSettings().ScopePrefix
	s.AdditionalScopesKey = []string{"realm_access.roles", "https://example.com/roles", "extra"}
	s.ScopeAliases = []string{"CN=ops=trine.tag:monitoring trine.read:*/*", "indirect=CN%3Dops admin", "admin=trine.tag:administrator"}
	v := issuer.Verifier()
	for _, c := range []struct {
		claims claims
		want   string
	}{
		{claims{"scope": "openid trine.a  other.b trine.c trinex"}, "a c"},
		{claims{"scope": []any{"trine.a", 1, "trine.a"}}, "a"},
		{claims{"authorization": claims{"permissions": []claims{{"scopes": []string{"trine.a"}}, {"scopes": "trine.b"}}}}, "a b"},
		{claims{"realm_access": claims{"roles": []string{"CN=ops"}}}, "read:*/* tag:monitoring"},
		{claims{"https://example.com/roles": "admin"}, "tag:administrator"},
		{claims{"extra": claims{"trine": []string{"a"}, "other": []string{"b"}}}, "a"},
		{claims{"scope": "indirect", "roles": "trine.a"}, ""},
	} {
		if got := strings.Join(must(v.Verify(t.Context(), issuer.Sign(c.claims))).Scopes, " "); got != c.want {
			t.Errorf("%v: got scopes %q, want %q", c.claims, got, c.want)
		}
	}

	s.ResourceServerID, s.Audiences = "", []string{"trine"}
	if got := must(issuer.Verifier().Verify(t.Context(), issuer.Token("app", time.Hour, ".tag:administrator"))); got.Tags != nil {
		t.Errorf("without a resource server ID, the token has the tags %q", got.Tags)
	}
}

func TestScopePatternsMatchWholeNames(t *testing.T) {
	issuer := oauthtest.New(t)
	v := issuer.Verifier()
	for _, c := range []struct {
		scope, vhost    string
		allowed, denied []string
	}{
		{"read:*/*", "/", []string{"q", "", "a/b\n"}, nil},
		{"read:%2F/orders", "/", []string{"orders"}, []string{"orders2", "my-orders"}},
		{"read:%2F/*", "other", nil, []string{"q"}},
		{"read:*/a.b", "/", []string{"a.b"}, []string{"axb"}},
		{"read:*/a*b*a", "/", []string{"aba", "a-b-b-a"}, []string{"a", "ab", "aa", "abab"}},
		{"read:*/a*a", "/", []string{"aa"}, []string{"a"}},
		{"read:*/%2A+%25", "/", []string{"*+%"}, []string{"x+%", "* %"}},
		{"read:*/{vhost}-{sub}-*", "v", []string{"v-app-1"}, []string{"w-app-1", "v-bob-1"}},
		{"read:*/{vhost}", "*", []string{"*"}, []string{"q"}},
		{"read:*/{star}", "/", []string{"*"}, []string{"q"}},
		{"read:*/{tricky}", "v", []string{"%2F{vhost}"}, []string{"/v", "%2Fv"}},
		{"read:*/{empty}*", "/", nil, []string{"q"}},
		{"read:*/{missing}*", "/", nil, []string{"q", "{missing}"}},
		{"read:*/{exp}*", "/", nil, []string{"q"}},
		{"read:*/%zz", "/", nil, []string{"%zz"}},
		{"read:*", "/", nil, []string{"q"}},
		{"read:*/*/*/*", "/", nil, []string{"q"}},
		{"write:*/*", "/", nil, []string{"q"}},
	} {
		token := must(v.Verify(t.Context(), issuer.Sign(claims{"scope": c.scope, "star": "*", "tricky": "%2F{vhost}", "empty": ""})))
		decoded := must(oauth.DecodeToken(token.Encode()))
		if !reflect.DeepEqual(decoded, token) {
			t.Errorf("%s: decoded %+v, want %+v", c.scope, decoded, token)
		}
		for _, name := range slices.Concat(c.allowed, c.denied) {
			if got := token.Allows(oauth.Read, c.vhost, name); got != slices.Contains(c.allowed, name) {
				t.Errorf("%s: Allows(%q, %q) = %v", c.scope, c.vhost, name, got)
			}
		}
	}
}

func TestInvalidSettingsAreRefused(t *testing.T) {
	_, private, _ := ed25519.GenerateKey(nil)
	keyFile := func(text []byte) func(*oauth.Settings) {
		return func(s *oauth.Settings) { s.SigningKeys = []string{"k=" + writeFile(t, text)} }
	}
	for want, change := range map[string]func(*oauth.Settings){
		"--oauth-issuer is required":          func(s *oauth.Settings) { s.Issuer = "" },
		"requires --oauth-resource-server-id": func(s *oauth.Settings) { s.ResourceServerID, s.Audiences = "", []string{""} },
		"is not an https URL":                 func(s *oauth.Settings) { s.Issuer = "idp" },
		"is not encrypted":                    func(s *oauth.Settings) { s.JWKSURI = "http://idp.invalid/keys" },
		"a:xxxxx@":                            func(s *oauth.Settings) { s.JWKSURI = "https://a:secret@idp.invalid" },
		"no such file":                        func(s *oauth.Settings) { s.JWKSURI = "file:" + t.TempDir() + "/missing" },
		"no PEM certificate":                  func(s *oauth.Settings) { s.CAFile = writeFile(t, nil) },
		`--oauth-algorithms "none"`:           func(s *oauth.Settings) { s.Algorithms = []string{"none"} },
		"--oauth-clock-skew":                  func(s *oauth.Settings) { s.ClockSkew = "-1s" },
		"--oauth-jwks-refresh":                func(s *oauth.Settings) { s.JWKSRefresh = "1ms" },
		"--oauth-username-claims":             func(s *oauth.Settings) { s.UsernameClaims = nil },
		"expected ALIAS=SCOPE":                func(s *oauth.Settings) { s.ScopeAliases = []string{"admin="} },
		"expected KID=FILE":                   func(s *oauth.Settings) { s.SigningKeys = []string{"key.pem"} },
		"listed twice":                        func(s *oauth.Settings) { s.SigningKeys = []string{"a=x", "a=y"} },
		"has no such key":                     func(s *oauth.Settings) { s.SigningKeys, s.DefaultKey = []string{"a=x"}, "b" },
		"expected a PEM public key":           keyFile([]byte("secret")),
		`found "PRIVATE KEY"`:                 keyFile(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY"})),
		"expected a public RSA":               keyFile(must(json.Marshal(jose.JSONWebKey{Key: private}))),
		"the minimum is 32":                   keyFile(must(json.Marshal(jose.JSONWebKey{Key: []byte("short")}))),
		"the minimum is 2048":                 keyFile(publicPEM(must(rsa.GenerateKey(rand.Reader, 1024)).Public())),
	} {
		s := oauth.DefaultSettings()
		s.Issuer, s.ResourceServerID = "https://idp.invalid", "trine" // New sends no requests
		change(&s)
		if _, err := oauth.New(s, quiet); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	defaults := oauth.DefaultSettings()
	defaults.Audiences = []string{} // as in the output of trine config show --all
	if v, err := oauth.New(defaults, quiet); v != nil || err != nil {
		t.Errorf("the defaults give %v, %v; want no verifier", v, err)
	}
}

// FuzzVerify checks that arbitrary text is not accepted as a token, and that arbitrary signed claims give a usable
// token or an error.
func FuzzVerify(f *testing.F) {
	issuer := oauthtest.New(f)
	issuer.Settings.AdditionalScopesKey = []string{"a.b"}
	v := issuer.Verifier()
	f.Add(oauthtest.New(f).Sign(nil), `{"scope":"read:{vhost}*/%2F{sub}/* tag:x"}`)
	f.Add(encode(`{"alg":"none"}`)+"."+encode(`{"iss":"test"}`)+".", `{"a":[{"b":{"trine":["x"]}}],"nbf":1e99}`)
	f.Fuzz(func(t *testing.T, text, payload string) {
		if _, err := v.Verify(t.Context(), text); err == nil {
			t.Fatalf("accepted %q", text)
		}
		var c claims
		if json.Unmarshal([]byte(payload), &c) != nil {
			return
		}
		token, err := v.Verify(t.Context(), issuer.Sign(c))
		if err != nil {
			return
		}
		token.RoutingKeys(oauth.Read, "/", text).MatchString(text)
		if decoded, err := oauth.DecodeToken(token.Encode()); err != nil || !reflect.DeepEqual(decoded, token) {
			t.Fatalf("decoded %+v, %v; want %+v", decoded, err, token)
		}
	})
}
