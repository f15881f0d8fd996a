package secret

import (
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

// TLS gives what the two sides of a connection between nodes need. The key is derived
// meanwhile, and the first connection waits for it.
func TLS(text string) (server, client *tls.Config) {
	pair := sync.OnceValues(func() (*tls.Certificate, error) { return certificate(text) })
	go pair() // ends by itself after a moment's work
	same := func(s tls.ConnectionState) error {
		own, err := pair()
		if err != nil {
			return err
		}
		key, _ := s.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
		if !own.PrivateKey.(ed25519.PrivateKey).Public().(ed25519.PublicKey).Equal(key) {
			return ErrOther
		}
		return nil
	}
	server = &tls.Config{MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
		ClientAuth: tls.RequireAnyClientCert, VerifyConnection: same,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return pair() }}
	client = &tls.Config{MinVersion: tls.VersionTLS13, VerifyConnection: same,
		InsecureSkipVerify:   true, // of names and authorities: same decides
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair() }}
	return server, client
}

func certificate(text string) (*tls.Certificate, error) {
	key := ed25519.NewKeyFromSeed(argon2.IDKey([]byte(text), []byte(salt), passes, memoryKiB, 1,
		ed25519.SeedSize))
	of := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "trine node"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)}
	der, err := x509.CreateCertificate(rand.Reader, of, of, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("derive certificate from cluster secret: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}
