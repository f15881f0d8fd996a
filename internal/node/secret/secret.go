package secret

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/argon2"
)

// The lengths that a secret may have, in bytes.
const (
	BytesMin = 16
	BytesMax = 1024
)

// All nodes must derive the same key, so none of these may change.
const (
	salt      = "trine: the secret of a cluster's nodes, 1"
	passes    = 2
	memoryKiB = 19 << 10
)

// ErrOther says that the node on the other side has another secret.
var ErrOther = errors.New("cluster secret mismatch")

// New draws a secret.
func New() string { return rand.Text() }

// Clean takes what a file or a variable holds, without the white space around it. It
// refuses what is no secret.
func Clean(text string) (string, error) {
	text = strings.TrimSpace(text)
	if len(text) < BytesMin || len(text) > BytesMax {
		return "", fmt.Errorf("cluster secret has %d characters, expected %d to %d; generate one with `trine secret new`",
			len(text), BytesMin, BytesMax)
	}
	return text, nil
}

// TLS returns the configurations for the two sides of a connection between nodes. The key is derived in the
// background, and the first connection waits for it.
func TLS(text string) (server, client *tls.Config) {
	return configs(func() (identity, error) {
		own, err := certificate(text, nil)
		if err != nil {
			return identity{}, err
		}
		return identity{own, []ed25519.PublicKey{publicKey(own)}}, nil
	})
}

// RotatingTLS is like TLS for a node whose peers may have the current secret, the previous one, or both.
//
// The node presents the key of the current secret, signed with that of the previous one. A peer that has only the
// current secret recognizes the key, and one that has only the previous secret recognizes the signature. The current
// key never signs the previous one, so no certificate lets the previous secret outlast the rotation.
func RotatingTLS(current, previous string) (server, client *tls.Config) {
	return configs(func() (identity, error) {
		old, err := certificate(previous, nil)
		if err != nil {
			return identity{}, err
		}
		own, err := certificate(current, old.PrivateKey)
		if err != nil {
			return identity{}, err
		}
		return identity{own, []ed25519.PublicKey{publicKey(own), publicKey(old)}}, nil
	})
}

func configs(derive func() (identity, error)) (server, client *tls.Config) {
	load := sync.OnceValues(derive)
	go load() // ends by itself after a moment's work
	verify := func(s tls.ConnectionState) error {
		id, err := load()
		if err != nil {
			return err
		}
		return id.verify(s.PeerCertificates[0])
	}
	own := func() (*tls.Certificate, error) {
		id, err := load()
		if err != nil {
			return nil, err
		}
		return id.own, nil
	}
	server = &tls.Config{MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
		ClientAuth: tls.RequireAnyClientCert, VerifyConnection: verify,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own() }}
	client = &tls.Config{MinVersion: tls.VersionTLS13, VerifyConnection: verify,
		InsecureSkipVerify:   true, // verify replaces the checks of names and authorities
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own() }}
	return server, client
}

// identity is the certificate that a node presents, and the keys of the secrets that it accepts.
type identity struct {
	own     *tls.Certificate
	trusted []ed25519.PublicKey
}

// verify returns ErrOther unless a peer's certificate has a trusted key, or is signed with one.
func (id identity) verify(peer *x509.Certificate) error {
	for _, key := range id.trusted {
		if key.Equal(peer.PublicKey) || ed25519.Verify(key, peer.RawTBSCertificate, peer.Signature) {
			return nil
		}
	}
	return ErrOther
}

func publicKey(c *tls.Certificate) ed25519.PublicKey {
	return c.PrivateKey.(ed25519.PrivateKey).Public().(ed25519.PublicKey)
}

// certificate derives a key from text, and returns a certificate for it. It is self-signed if signer is nil.
func certificate(text string, signer crypto.PrivateKey) (*tls.Certificate, error) {
	key := ed25519.NewKeyFromSeed(argon2.IDKey([]byte(text), []byte(salt), passes, memoryKiB, 1,
		ed25519.SeedSize))
	if signer == nil {
		signer = key
	}
	of := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "trine node"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)}
	der, err := x509.CreateCertificate(rand.Reader, of, of, key.Public(), signer)
	if err != nil {
		return nil, fmt.Errorf("derive certificate from cluster secret: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}
