package secret

import (
	"crypto/tls"
	"crypto/x509"
)

// RotatingTLS is like TLS for a node whose peers may have the current secret, the previous one, or both.
func RotatingTLS(current, previous string) (server, client *tls.Config) {
	return configs(func() (authenticator, error) { return newRotation(current, previous) })
}

// rotation presents the key of the current secret, signed with that of the previous one. A peer that has only the
// current secret recognizes the key, and one that has only the previous secret recognizes the signature. The current
// key never signs the previous one, so no certificate lets the previous secret outlast the rotation.
type rotation struct {
	current, previous *identity
}

func newRotation(current, previous string) (*rotation, error) {
	old, err := newIdentity(previous, previous)
	if err != nil {
		return nil, err
	}
	signed, err := certificate(current, old.decoded.PrivateKey)
	if err != nil {
		return nil, err
	}
	return &rotation{current: &identity{decoded: signed, raw: signed}, previous: old}, nil
}

func (r *rotation) present() *tls.Certificate { return r.current.decoded }

func (r *rotation) verify(peer *x509.Certificate) error {
	if r.current.verify(peer) == nil {
		return nil
	}
	return r.previous.verify(peer)
}
