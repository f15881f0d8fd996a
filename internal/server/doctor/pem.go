package doctor

import (
	"crypto/x509"
	"encoding/pem"
)

// nextPEM returns the next certificate and what follows it; nil: there is none.
func nextPEM(b []byte) (*x509.Certificate, []byte) {
	for {
		block, rest := pem.Decode(b)
		if block == nil {
			return nil, nil
		}
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			return c, rest
		}
		b = rest
	}
}
