package oauth_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"math/big"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"trine/internal/service/auth/oauth/oauthtest"
)

func TestAnotherClaimCanContainTheAudience(t *testing.T) {
	issuer := oauthtest.New(t)
	access := issuer.Sign(claims{"aud": nil, "client_id": "trine"})
	expectResult(t, issuer.Verifier(), "default", access, "--oauth-audience-claim")
	issuer.Settings.AudienceClaim = "client_id"
	v := issuer.Verifier()
	expectResult(t, v, "access token", access, "")
	expectResult(t, v, "another client", issuer.Sign(claims{"client_id": "other"}), `audience is "other"`)
	expectResult(t, v, "ID token", issuer.Sign(claims{}), "no client_id claim")
}

func TestCertificateWithNegativeSerialNumberProvidesAKey(t *testing.T) {
	private := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	public := private.Public().(ed25519.PublicKey)
	template := &x509.Certificate{SerialNumber: big.NewInt(0x7abcde)}
	der := must(x509.CreateCertificate(nil, template, template, public, private))
	der = bytes.Replace(der, []byte{2, 3, 0x7a, 0xbc, 0xde}, []byte{2, 3, 0x8a, 0xbc, 0xde}, 1)
	if _, err := x509.ParseCertificate(der); err == nil {
		t.Fatal("crypto/x509 accepts the certificate")
	}
	jwk := fmt.Sprintf(`{"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": %q, "x5c": [%q], "x5t": "hex"}`,
		encode(string(public)), base64.StdEncoding.EncodeToString(der))

	issuer := oauthtest.New(t)
	token := issuer.SignWith(jose.EdDSA, "k", private, nil)
	for name, text := range map[string]string{"JWK": jwk, "PEM": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))} {
		issuer.Settings.SigningKeys = []string{"k=" + writeFile(t, []byte("\ufeff"+text))}
		expectResult(t, issuer.Verifier(), name, token, "")
	}
	issuer.Settings.SigningKeys, issuer.Settings.JWKSURI = nil, "file:"+writeFile(t, []byte("\ufeff"+`{"keys": [`+jwk+`]}`))
	v := issuer.Verifier()
	go v.Run(t.Context())
	expectResult(t, v, "key set", token, "")
}
