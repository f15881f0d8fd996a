package textfile

import "crypto/tls"

// ReadPEM is like Read for certificates and keys. It allows binary data, which some tools write around PEM blocks.
func ReadPEM(name string) ([]byte, error) {
	b, err := ReadRaw(name)
	if err != nil {
		return nil, err
	}
	return Decode(b), nil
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
