package secret

import (
	"crypto/ed25519"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"net"
	"strings"
	"testing"
)

// meet has two sides speak TLS and says what each makes of it.
func meet(t *testing.T, server, client *tls.Config) (ofServer, ofClient error) {
	t.Helper()
	a, b := net.Pipe()
	s, c := tls.Server(a, server), tls.Client(b, client)
	done := make(chan error)
	go func() { // awaited below
		err := s.Handshake()
		if err == nil {
			_, err = s.Write([]byte("x"))
		}
		s.Close()
		done <- err
	}()
	ofClient = c.Handshake()
	if ofClient == nil {
		_, ofClient = c.Read(make([]byte, 1))
	}
	b.Close()
	return <-done, ofClient
}

func TestOnlyWhoKnowsTheSecretIsConnected(t *testing.T) {
	server, client := TLS("correct horse battery")
	if a, b := meet(t, server, client); a != nil || b != nil {
		t.Errorf("the same secret: %v, %v", a, b)
	}
	_, other := TLS("correct horse batterz")
	if a, b := meet(t, server, other); a == nil || !errors.Is(b, ErrOther) {
		t.Errorf("another secret: %v, %v", a, b)
	}
	other.VerifyConnection = nil // who does not care whom it speaks to
	if a, b := meet(t, server, other); !errors.Is(a, ErrOther) || b == nil {
		t.Errorf("another secret, and no question: %v, %v", a, b)
	}
	other.GetClientCertificate = nil
	if a, b := meet(t, server, other); a == nil || b == nil {
		t.Errorf("no certificate: %v, %v", a, b)
	}
	// Who shows the right certificate and has not its key.
	right, err := certificate("correct horse battery", nil)
	if err != nil {
		t.Fatal(err)
	}
	wrong, err := certificate("correct horse batterz", nil)
	if err != nil {
		t.Fatal(err)
	}
	forged := &tls.Certificate{Certificate: right.Certificate, PrivateKey: wrong.PrivateKey}
	other.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return forged, nil }
	if a, b := meet(t, server, other); a == nil || b == nil {
		t.Errorf("a certificate without its key: %v, %v", a, b)
	}
}

// TestASecretGivesTheSameKeyInEveryRelease: else nodes of two releases are strangers.
func TestASecretGivesTheSameKeyInEveryRelease(t *testing.T) {
	c, err := certificate("correct horse battery", nil)
	if err != nil {
		t.Fatal(err)
	}
	const want = "3db701d57a9a0d6d0dd8a54a0e851f40e81ebf8e2928f094a0aece8913b576ca"
	if got := hex.EncodeToString(c.PrivateKey.(ed25519.PrivateKey).Seed()); got != want {
		t.Errorf("the key is %s", got)
	}
}

func TestSecretsHaveAMinimumLength(t *testing.T) {
	for text, ok := range map[string]bool{"": false, "short\n": false, strings.Repeat("x", 1025): false,
		strings.Repeat(" ", 30): false, "  0123456789abcdef\n": true, strings.Repeat("x", BytesMax): true, New(): true} {
		if got, err := Clean(text); (err == nil) != ok || ok && got != strings.TrimSpace(text) {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
	if a, b := New(), New(); a == b {
		t.Error("two secrets are the same")
	}
}

// If its secret file has a byte order mark, release 0.13.0 presents the key of the raw bytes, signed with that of the text.
func TestPreviousReleaseWithAByteOrderMarkIsAccepted(t *testing.T) {
	const text = "correct horse battery"
	server, _ := TLS(text)
	for peerText, want := range map[string]bool{text: true, text + "2": false} {
		decoded, err := certificate(peerText, nil)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := certificate("\ufeff"+peerText, decoded.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		peer := &tls.Config{Certificates: []tls.Certificate{*raw}, InsecureSkipVerify: true}
		if err, _ := meet(t, server, peer); (err == nil) != want {
			t.Errorf("%q: got %v, want success: %v", peerText, err, want)
		}
	}
}
