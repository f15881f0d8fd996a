package oauth

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/go-jose/go-jose/v4"

	"trine/internal/util/textfile"
)

const (
	rsaBitsMin     = 2048
	secretBytesMin = 32
	keysMax        = 100 // in one key set
)

var (
	rsaAlgorithms   = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}
	hmacAlgorithms  = []jose.SignatureAlgorithm{jose.HS256, jose.HS384, jose.HS512}
	curveAlgorithms = map[string]jose.SignatureAlgorithm{"P-256": jose.ES256, "P-384": jose.ES384, "P-521": jose.ES512}
	allAlgorithms   = slices.Concat(rsaAlgorithms,
		[]jose.SignatureAlgorithm{jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}, hmacAlgorithms)
)

// key is a key that verifies signatures. The key's type decides its algorithms, so that a token cannot have a public
// key used as an HMAC secret.
type key struct {
	id         string
	material   any
	algorithms []jose.SignatureAlgorithm
}

func newKey(id string, material any) (key, error) {
	k := key{id: id, material: material}
	switch m := material.(type) {
	case *rsa.PublicKey:
		if m.N.BitLen() < rsaBitsMin {
			return k, fmt.Errorf("RSA key has %d bits; the minimum is %d", m.N.BitLen(), rsaBitsMin)
		}
		k.algorithms = rsaAlgorithms
	case *ecdsa.PublicKey:
		algorithm, ok := curveAlgorithms[m.Params().Name]
		if !ok {
			return k, fmt.Errorf("unsupported curve %s", m.Params().Name)
		}
		k.algorithms = []jose.SignatureAlgorithm{algorithm}
	case ed25519.PublicKey:
		k.algorithms = []jose.SignatureAlgorithm{jose.EdDSA}
	case []byte:
		if len(m) < secretBytesMin {
			return k, fmt.Errorf("HMAC secret has %d bytes; the minimum is %d", len(m), secretBytesMin)
		}
		k.algorithms = hmacAlgorithms
	default:
		return k, errors.New("expected a public RSA, ECDSA or Ed25519 key")
	}
	return k, nil
}

// parseJWK parses a JSON Web Key. It accepts an HMAC secret only from a file: a published secret is not a secret.
func parseJWK(text []byte, fromFile bool) (key, error) {
	var jwk jose.JSONWebKey
	var usage struct {
		Operations []string `json:"key_ops"`
	}
	text, err := withoutCertificates(text)
	if err != nil {
		return key{}, err
	}
	if err := errors.Join(jwk.UnmarshalJSON(text), json.Unmarshal(text, &usage)); err != nil {
		return key{}, err
	}
	if jwk.Use != "" && jwk.Use != "sig" || usage.Operations != nil && !slices.Contains(usage.Operations, "verify") {
		return key{}, errors.New("not a signing key")
	}
	if _, isSecret := jwk.Key.([]byte); isSecret && !fromFile {
		return key{}, errors.New("HMAC secrets are accepted only from files")
	}
	k, err := newKey(jwk.KeyID, jwk.Key)
	if err != nil || jwk.Algorithm == "" {
		return k, err
	}
	algorithm := jose.SignatureAlgorithm(jwk.Algorithm)
	if !slices.Contains(k.algorithms, algorithm) {
		return k, fmt.Errorf("algorithm %s does not match the key's type", quote(jwk.Algorithm))
	}
	k.algorithms = []jose.SignatureAlgorithm{algorithm}
	return k, nil
}

// withoutCertificates removes the X.509 members of a JSON Web Key. Signatures do not depend on them, and some providers
// publish certificates that Go rejects, such as those with a negative serial number.
func withoutCertificates(jwk []byte) ([]byte, error) {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(jwk, &members); err != nil {
		return nil, err
	}
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(members, name)
	}
	return json.Marshal(members)
}

// parseKeySet returns the usable keys of a JSON Web Key Set. It skips the others, because providers also publish
// encryption keys and key types that Trine does not know.
func parseKeySet(text []byte, fromFile bool) ([]key, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, fmt.Errorf("invalid key set: %w", err)
	}
	if len(set.Keys) > keysMax {
		return nil, fmt.Errorf("the key set has %d keys; the maximum is %d", len(set.Keys), keysMax)
	}
	var keys []key
	skipped := errors.New("it is empty")
	for _, raw := range set.Keys {
		if k, err := parseJWK(raw, fromFile); err != nil {
			skipped = err
		} else {
			keys = append(keys, k)
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("the key set has no usable signing key: %w", skipped)
	}
	return keys, nil
}

// readKeyFile reads a static signing key.
func readKeyFile(id, path string) (key, error) {
	text, err := textfile.ReadPEM(path)
	if err != nil {
		return key{}, err
	}
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		k, err := parseJWK(text, true)
		k.id = id
		return k, err
	}
	material, err := parsePEM(text)
	if err != nil {
		return key{}, err
	}
	return newKey(id, material)
}

func parsePEM(text []byte) (any, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("expected a PEM public key, a PEM certificate or a JSON Web Key")
	}
	switch block.Type {
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(block.Bytes)
	case "CERTIFICATE":
		return certificateKey(block.Bytes)
	}
	return nil, fmt.Errorf("expected a public key or a certificate, found %s", quote(block.Type))
}

// certificateKey returns the public key in a certificate. Unlike x509.ParseCertificate, it ignores the other fields.
func certificateKey(der []byte) (any, error) {
	var certificate struct {
		Signed struct {
			Version                                                 int `asn1:"optional,explicit,tag:0"`
			Serial, Algorithm, Issuer, Validity, Subject, PublicKey asn1.RawValue
		}
	}
	if _, err := asn1.Unmarshal(der, &certificate); err != nil {
		return nil, errors.New("malformed certificate")
	}
	return x509.ParsePKIXPublicKey(certificate.Signed.PublicKey.FullBytes)
}

// documentBytesMax limits a key set and a discovery document.
const documentBytesMax = 1 << 20

func readDocument(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, documentBytesMax+1))
	if len(text) > documentBytesMax {
		return nil, fmt.Errorf("larger than the maximum of %d bytes", documentBytesMax)
	}
	return text, err
}
