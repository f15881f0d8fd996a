package doctor

import (
	"crypto/x509"
	"net"
	"slices"
	"time"

	"trine/internal/util/textfile"
)

const ofCertificates = "certificates"

// soon is how long before its end a certificate is spoken of.
const soon = 30 * 24 * time.Hour

// certificates looks at dates, names and signers.
func (e *examination) certificates() {
	if e.Cert == "" {
		return
	}
	pair, err := textfile.ReadKeyPair(e.Cert, e.Key)
	if err != nil {
		e.problem(ofCertificates, "set --tls-cert and --tls-key to a matching PEM certificate and key", "cannot load %s with key %s: %v", e.Cert, e.Key, err)
		return
	}
	leaf := pair.Leaf
	if leaf == nil {
		if leaf, err = x509.ParseCertificate(pair.Certificate[0]); err != nil {
			e.problem(ofCertificates, "set --tls-cert to a valid certificate", "cannot parse %s: %v", e.Cert, err)
			return
		}
	}
	e.dates(e.Cert, leaf)
	e.names(leaf)
	others := x509.NewCertPool()
	for _, raw := range pair.Certificate[1:] {
		if c, err := x509.ParseCertificate(raw); err == nil {
			others.AddCert(c)
		}
	}
	e.signers(leaf, others)
	for _, file := range []string{e.CA, e.ClientsCA} {
		for _, c := range inPEM(file) {
			e.dates(file, c)
		}
	}
}

func (e *examination) dates(file string, c *x509.Certificate) {
	const renew = "renew the certificate, then reload the node: systemctl reload trine"
	left := time.Until(c.NotAfter)
	switch end := c.NotAfter.Local().Format(time.DateTime); {
	case left <= 0:
		e.problem(ofCertificates, renew, "%s expired on %s", file, end)
	case time.Now().Before(c.NotBefore):
		e.problem(ofCertificates, "check this host's clock", "%s is not valid until %s", file,
			c.NotBefore.Local().Format(time.DateTime))
	case left < soon:
		e.warn(ofCertificates, renew, "%s expires on %s, in %d days", file, end, left/(24*time.Hour))
	default:
		e.ok(ofCertificates, "%s is valid until %s", file, end)
	}
}

// names looks whether the certificate has those by which clients call.
func (e *examination) names(leaf *x509.Certificate) {
	var hosts []string
	for _, l := range e.Listeners {
		if host, _, err := net.SplitHostPort(l.Told); l.TLS && err == nil && host != "" && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	for _, host := range hosts {
		if err := leaf.VerifyHostname(host); err != nil {
			e.problem(ofCertificates, "issue a certificate for the advertised host, or change --advertise",
				"the advertised host %s is not covered by %s: %v", host, e.Cert, err)
			continue
		}
		e.ok(ofCertificates, "%s is valid for the advertised host %s", e.Cert, host)
	}
}

// signers looks whether others can follow the certificate to its authority.
func (e *examination) signers(leaf *x509.Certificate, others *x509.CertPool) {
	if e.CA != "" {
		roots := x509.NewCertPool()
		for _, c := range inPEM(e.CA) {
			roots.AddCert(c)
		}
		for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
			_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: others, KeyUsages: []x509.ExtKeyUsage{use}})
			if err != nil {
				e.problem(ofCertificates, "sign the certificate with the CA in --tls-ca for server and client authentication, and append any intermediate certificates",
					"other nodes will reject %s: %v", e.Cert, err)
				return
			}
		}
		e.ok(ofCertificates, "%s is signed by the CA in --tls-ca", e.Cert)
		return
	}
	if leaf.Issuer.String() == leaf.Subject.String() {
		e.warn(ofCertificates, "add the certificate to the clients' trust stores", "%s is self-signed", e.Cert)
		return
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Intermediates: others}); err != nil {
		e.warn(ofCertificates, "append any intermediate certificates to the file; if you use a private CA, add it to the clients' trust stores",
			"%s is not signed by a CA that this host trusts: %v", e.Cert, err)
		return
	}
	e.ok(ofCertificates, "%s is signed by a CA that this host trusts", e.Cert)
}

// inPEM returns the certificates in a file; none where it cannot be read, which the configuration's check says.
func inPEM(file string) (all []*x509.Certificate) {
	b, err := textfile.ReadPEM(file)
	for err == nil && len(b) > 0 {
		var c *x509.Certificate
		if c, b = nextPEM(b); c == nil {
			break
		}
		all = append(all, c)
	}
	return all
}
