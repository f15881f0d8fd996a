package remote

import (
	"crypto/x509"
	"encoding/pem"
	"net"
	"time"
)

// PackagedNode returns the HTTPS address and the certificate file of the node that the package runs on this machine, or
// "" unless that node serves only HTTPS. The program sets it, because this package cannot read a node's configuration.
var PackagedNode = func() (address, certificate string) { return "", "" }

// UseLocalTLS directs the client to the HTTPS address of a node on this machine. Unless the user has specified a CA, the
// client trusts the node's own certificate file.
func (c *Client) UseLocalTLS(address, certificate string) {
	c.At, c.localCertificate = "https://"+address, certificate
}

// findPackagedNode switches to the package's node if the user has selected none, and none has the default address.
func (c *Client) findPackagedNode() {
	if c.UsesDefaultAddress() {
		if address, certificate := PackagedNode(); address != "" && !accepts(defaultAddress) {
			c.UseLocalTLS(address, certificate)
		}
	}
	if c.tls.ca == "" && c.localCertificate != "" {
		c.tls.ca, c.tls.ownCertificate = c.localCertificate, true
	}
}

func accepts(address string) bool {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// certifiedName returns a name for which the first certificate of a PEM file is valid, or "" if it has none.
func certifiedName(text []byte) string {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		switch certificate, err := x509.ParseCertificate(block.Bytes); {
		case err != nil: // for example, the private key
		case len(certificate.DNSNames) > 0:
			return certificate.DNSNames[0]
		case len(certificate.IPAddresses) > 0:
			return certificate.IPAddresses[0].String()
		}
	}
	return ""
}
