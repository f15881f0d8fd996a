package outbound

import (
	"crypto/tls"
	"crypto/x509"
	"net/netip"
	"slices"
)

// AcceptCommonName makes config accept a server certificate that has no DNS names if its common name matches
// config.ServerName, as the clients of Kafka and RabbitMQ do. All other checks remain.
func AcceptCommonName(config *tls.Config) {
	if config.InsecureSkipVerify {
		return
	}
	host, roots := config.ServerName, config.RootCAs
	config.InsecureSkipVerify = true // VerifyConnection replaces the standard verification
	config.VerifyConnection = func(state tls.ConnectionState) error {
		leaf, intermediates := *state.PeerCertificates[0], x509.NewCertPool() // a handshake without one has failed
		for _, cert := range state.PeerCertificates[1:] {
			intermediates.AddCert(cert)
		}
		chains, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
		if err != nil {
			return err
		}
		_, notIP := netip.ParseAddr(host)
		if notIP != nil && len(leaf.DNSNames) == 0 && leaf.Subject.CommonName != "" && slices.ContainsFunc(chains, unconstrained) {
			leaf.DNSNames = []string{leaf.Subject.CommonName}
		}
		return leaf.VerifyHostname(host)
	}
}

// unconstrained reports whether the authorities of a chain may sign any name. Verify does not apply their constraints
// to the common name.
func unconstrained(chain []*x509.Certificate) bool {
	return !slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
		return len(c.PermittedDNSDomains) > 0 || len(c.ExcludedDNSDomains) > 0
	})
}
