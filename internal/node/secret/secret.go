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
	"sync/atomic"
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
func TLS(text string) (server, client *tls.Config) { return TLSWithRaw(text, text) }

// TLSWithRaw is like TLS for a secret whose file had a byte order mark or another encoding. Releases before 0.4.0
// derive their key from those raw bytes, so the node trusts the keys of both forms.
func TLSWithRaw(text, raw string) (server, client *tls.Config) {
	return configs(func() (authenticator, error) { return newIdentity(text, raw) })
}

// authenticator selects this node's certificate, and verifies those of its peers.
type authenticator interface {
	present() *tls.Certificate
	verify(peer *x509.Certificate) error
}

func configs(derive func() (authenticator, error)) (server, client *tls.Config) {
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
		return id.present(), nil
	}
	server = &tls.Config{MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
		ClientAuth: tls.RequireAnyClientCert, VerifyConnection: verify,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own() }}
	client = &tls.Config{MinVersion: tls.VersionTLS13, VerifyConnection: verify,
		InsecureSkipVerify:   true, // verify replaces the checks of names and authorities
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own() }}
	return server, client
}

// serialNumber distinguishes this release's certificates from those of releases before 0.4.0, which have the number 1.
// Those releases accept a peer only if it presents the same key as their own.
var serialNumber = big.NewInt(2)

// identity has a certificate for each form of the secret. The key of the decoded form signs both, so a peer accepts
// them regardless of how its own copy of the secret was saved.
type identity struct {
	decoded, raw *tls.Certificate
	presented    atomic.Pointer[tls.Certificate]
}

func newIdentity(text, raw string) (id *identity, err error) {
	id = &identity{}
	if id.decoded, err = certificate(text, nil); err != nil {
		return nil, err
	}
	if id.raw = id.decoded; raw != text {
		if id.raw, err = certificate(raw, id.decoded.PrivateKey); err != nil {
			return nil, err
		}
	}
	id.presented.Store(id.raw)
	return id, nil
}

func (id *identity) present() *tls.Certificate { return id.presented.Load() }

// verify returns ErrOther unless a peer's certificate belongs to the same secret. If the peer runs an earlier release,
// this node presents that peer's key from then on.
func (id *identity) verify(peer *x509.Certificate) error {
	for _, own := range []*tls.Certificate{id.decoded, id.raw} {
		if publicKey(own).Equal(peer.PublicKey) {
			if peer.SerialNumber.Cmp(serialNumber) < 0 {
				id.presented.Store(own)
			}
			return nil
		}
	}
	if !ed25519.Verify(publicKey(id.decoded), peer.RawTBSCertificate, peer.Signature) {
		return ErrOther
	}
	return nil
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
	of := &x509.Certificate{SerialNumber: serialNumber, Subject: pkix.Name{CommonName: "trine node"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)}
	der, err := x509.CreateCertificate(rand.Reader, of, of, key.Public(), signer)
	if err != nil {
		return nil, fmt.Errorf("derive certificate from cluster secret: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}
