package model

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"time"
)

// TLSDetails returns the TLS fields of a connection, with the names that RabbitMQ uses for versions and
// algorithms. They are empty for a connection without TLS.
func TLSDetails(s *tls.ConnectionState) map[string]string {
	o := map[string]string{"ssl_protocol": "", "ssl_key_exchange": "", "ssl_cipher": "", "ssl_hash": "",
		"peer_cert_subject": "", "peer_cert_issuer": "", "peer_cert_validity": ""}
	if s == nil {
		return o
	}
	o["ssl_protocol"] = strings.Replace(tls.VersionName(s.Version), "TLS ", "tlsv", 1)
	suite := strings.ToLower(strings.TrimPrefix(tls.CipherSuiteName(s.CipherSuite), "TLS_"))
	exchange, cipher, named := strings.Cut(suite, "_with_")
	if !named { // suites of TLS 1.3 do not include the key exchange
		exchange, cipher = "any", suite
	}
	o["ssl_key_exchange"], o["ssl_cipher"] = exchange, cipher
	if i := strings.LastIndexByte(cipher, '_'); i > 0 {
		o["ssl_cipher"], o["ssl_hash"] = cipher[:i], cipher[i+1:]
	}
	if len(s.PeerCertificates) > 0 {
		c := s.PeerCertificates[0]
		o["peer_cert_subject"], o["peer_cert_issuer"] = distinguishedName(c.RawSubject), distinguishedName(c.RawIssuer)
		o["peer_cert_validity"] = c.NotBefore.UTC().Format(time.RFC3339) + " - " + c.NotAfter.UTC().Format(time.RFC3339)
	}
	return o
}

// distinguishedName formats a name as a certificate login does: in RFC 4514 form, keeping the certificate's order.
func distinguishedName(raw []byte) string {
	var name pkix.RDNSequence
	if _, err := asn1.Unmarshal(raw, &name); err != nil {
		return ""
	}
	return name.String()
}
