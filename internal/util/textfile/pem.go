package textfile

import (
	"bytes"
	"crypto/tls"
	"fmt"
)

// ReadPEM is like Read for certificates and keys. It allows binary data, which some tools write around PEM blocks.
func ReadPEM(name string) ([]byte, error) {
	b, err := ReadRaw(name)
	if err != nil {
		return nil, err
	}
	if b = Decode(b); bytes.Contains(b, []byte("B\x00E\x00G\x00I\x00N")) {
		return nil, fmt.Errorf("%s is UTF-16 without a byte order mark; save it as UTF-8", name)
	}
	return b, nil
}

// ReadKeyPair is like tls.LoadX509KeyPair, but reads the files with ReadPEM.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
