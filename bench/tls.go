package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	amqpTLSPort  = "5671"
	kafkaTLSPort = "9094" // Kafka's controller has 9093
	tlsHostName  = "bench.invalid"
	// tlsCipher is what Trine selects on a processor with AES instructions. The peers are restricted to it.
	tlsCipher = tls.TLS_AES_128_GCM_SHA256

	kafkaTLSListeners = "listeners=PLAINTEXT://127.0.0.@N:9092,CONTROLLER://127.0.0.@N:9093,SSL://127.0.0.@N:" + kafkaTLSPort
	kafkaTLSProtocols = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL"
)

// keyFile returns the path of the PEM file with the broker's private key and certificate.
func (c *cluster) keyFile() string { return filepath.Join(c.dir, "tls.pem") }

// prepareTLS writes the files that the broker needs for TLS, and sets the clients' configuration.
func (c *cluster) prepareTLS() error {
	keyAndCert, err := selfSignedCertificate()
	if err != nil {
		return err
	}
	c.tls = clientTLSConfig(keyAndCert)
	if err := os.MkdirAll(c.dir, 0o750); err != nil {
		return err
	}
	return os.WriteFile(c.keyFile(), keyAndCert, 0o600)
}

func clientTLSConfig(certificate []byte) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: tlsHostName, VerifyConnection: checkCipher}
	config.RootCAs.AppendCertsFromPEM(certificate)
	return config
}

// rabbitMQTLSSettings returns the lines of rabbitmq.conf that add a TLS listener.
func (c *cluster) rabbitMQTLSSettings() []string {
	return []string{
		"listeners.ssl.v4 = 127.0.0.@N:" + amqpTLSPort,
		"ssl_options.certfile = " + c.keyFile(),
		"ssl_options.keyfile = " + c.keyFile(),
		"ssl_options.verify = verify_none",
		"ssl_options.versions.1 = tlsv1.3",
		"ssl_options.ciphers.1 = " + tls.CipherSuiteName(tlsCipher),
	}
}

// checkCipher rejects a connection whose encryption would not cost the same as that of the other broker.
func checkCipher(s tls.ConnectionState) error {
	if s.CipherSuite != tlsCipher {
		return fmt.Errorf("the broker selected %s, but the comparison requires %s",
			tls.CipherSuiteName(s.CipherSuite), tls.CipherSuiteName(tlsCipher))
	}
	return nil
}

// selfSignedCertificate returns a new private key and its certificate in PEM format.
func selfSignedCertificate() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: tlsHostName}, DNSNames: []string{tlsHostName},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})...), nil
}

// trineTLSFlags returns the flags that add TLS listeners to the node on host.
func (c *cluster) trineTLSFlags(host string) []string {
	return []string{"--tls-cert", c.keyFile(), "--tls-key", c.keyFile(),
		"--amqps", net.JoinHostPort(host, amqpTLSPort), "--kafka-tls", net.JoinHostPort(host, kafkaTLSPort)}
}

// kafkaTLSOptions returns the options of Kafka's script that add a TLS listener.
func (c *cluster) kafkaTLSOptions() []string {
	return []string{
		"-c", kafkaTLSListeners,
		"-c", kafkaTLSProtocols,
		"-c", "ssl.keystore.type=PEM",
		"-c", "ssl.keystore.location=" + c.keyFile(),
		"-c", "ssl.cipher.suites=" + tls.CipherSuiteName(tlsCipher),
	}
}

// kafkaClient returns a client of the cluster, which uses TLS if the row does.
func (c *cluster) kafkaClient(opts ...kgo.Opt) (*kgo.Client, error) {
	if c.row.tls {
		return kgo.NewClient(append(opts, kgo.SeedBrokers(withPort(c.kafka[0], kafkaTLSPort)), kgo.DialTLSConfig(c.tls))...)
	}
	return kgo.NewClient(append(opts, kgo.SeedBrokers(c.kafka...))...)
}

// amqpConnection connects to the nth node, with TLS if the row uses it.
func (c *cluster) amqpConnection(n int) (*amqp.Connection, error) {
	if c.row.tls {
		return amqp.DialTLS("amqps://guest:guest@"+withPort(c.amqp[n], amqpTLSPort)+"/", c.tls)
	}
	return amqp.Dial("amqp://guest:guest@" + c.amqp[n] + "/")
}

// withPort replaces the port of a valid address.
func withPort(address, port string) string {
	host, _, _ := net.SplitHostPort(address)
	return net.JoinHostPort(host, port)
}
