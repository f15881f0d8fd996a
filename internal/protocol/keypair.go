package protocol

import "crypto/tls"

// ReadKeyPair is tls.LoadX509KeyPair with a limit on the size of the files.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadFile(certFile, SmallFileMax)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadFile(keyFile, SmallFileMax)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
