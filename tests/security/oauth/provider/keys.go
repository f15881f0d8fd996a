package provider

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"math/big"
	"time"
)

var encode = base64.RawURLEncoding.EncodeToString

// key is an RS256 signing key.
type key struct {
	id string
	*rsa.PrivateKey
}

// MarshalJSON returns the private key as a JWK.
func (k key) MarshalJSON() ([]byte, error) {
	jwk := map[string]string{"kty": "RSA", "alg": "RS256", "use": "sig", "kid": k.id}
	for name, n := range map[string]*big.Int{
		"n": k.N, "e": big.NewInt(int64(k.E)), "d": k.D, "p": k.Primes[0], "q": k.Primes[1],
		"dp": k.Precomputed.Dp, "dq": k.Precomputed.Dq, "qi": k.Precomputed.Qinv,
	} {
		jwk[name] = encode(n.Bytes())
	}
	return json.Marshal(jwk)
}

// Rotate signs all further tokens with a new key. The earlier keys stay in the key set.
func (p *Provider) Rotate() {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	p.check(err)
	p.update(func() { p.keys = append([]key{{rand.Text(), private}}, p.keys...) })
}

// WithdrawOldKeys removes all keys but the newest from the key set.
func (p *Provider) WithdrawOldKeys() { p.update(func() { p.keys = p.keys[:1] }) }

// Sign returns a token with the provider's signature, for claims that it would not issue. The claims override
// defaults for iss, aud, iat and exp, and a nil value removes a claim.
func (p *Provider) Sign(claims map[string]any) string {
	p.mu.Lock()
	k := p.keys[0]
	p.mu.Unlock()
	now := time.Now()
	all := map[string]any{"iss": p.Issuer, "aud": Audience, "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	payload, err := json.Marshal(all)
	p.check(err)
	signed := encode([]byte(`{"alg":"RS256","typ":"JWT","kid":"`+k.id+`"}`)) + "." + encode(payload)
	digest := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, k.PrivateKey, crypto.SHA256, digest[:])
	p.check(err)
	return signed + "." + encode(signature)
}
