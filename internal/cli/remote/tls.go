package remote

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/spf13/pflag"

	"trine/internal/util/textfile"
)

// tlsFiles names the PEM files of an HTTPS client. All are optional.
type tlsFiles struct {
	ca, cert, key  string
	ownCertificate bool // ca is the certificate of the node itself, so any of its names identifies the node
}

func (t *tlsFiles) flags(f *pflag.FlagSet) {
	f.StringVar(&t.ca, "ca", "", "PEM file with the CA certificate for HTTPS (env "+CAVariable+"; default: the system trust store)")
	f.StringVar(&t.cert, "cert", "", "PEM file with a client certificate, for nodes that require one (env "+CertVariable+")")
	f.StringVar(&t.key, "key", "", "PEM file with the private key for --cert (env "+KeyVariable+"; default: the --cert file)")
	f.StringVar(&t.key, "cert-key", "", "private key for --cert (use it when --key specifies a message key or routing key)")
}

// firstFlag returns the name of the first flag that is set, or "" if none is.
func (t *tlsFiles) firstFlag() string {
	switch {
	case t.ca != "":
		return "--ca"
	case t.cert != "":
		return "--cert"
	case t.key != "":
		return "--key"
	}
	return ""
}

// config reads the files.
func (t *tlsFiles) config() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if t.ca != "" {
		b, err := textfile.ReadPEM(t.ca)
		if err != nil {
			return nil, fmt.Errorf("read --ca: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(b) {
			return nil, fmt.Errorf("no PEM certificate found in --ca file %s", t.ca)
		}
		if t.ownCertificate {
			config.ServerName = certifiedName(b)
		}
	}
	if t.cert == "" {
		if t.key != "" {
			return nil, errors.New("--key requires --cert")
		}
		return config, nil
	}
	cert, err := textfile.ReadPEM(t.cert)
	if err != nil {
		return nil, fmt.Errorf("read --cert: %w", err)
	}
	keyFile := cmp.Or(t.key, t.cert)
	key, err := textfile.ReadPEM(keyFile)
	if err != nil {
		return nil, fmt.Errorf("read --key: %w", err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("load --cert %s with the private key in %s: %w; specify the key file with --key or --cert-key",
			t.cert, keyFile, err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
}

// certificateRejected reports whether the server sent a TLS alert about the client certificate.
// crypto/tls does not export the type of received alerts.
func certificateRejected(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate")
}
