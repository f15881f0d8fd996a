package setup

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"trine/internal/util/textfile"
)

// The names of RocketMQ's TLS settings.
const (
	settingMode      = "tls.server.mode"
	settingClientTLS = "tls.enable"
	settingClientCA  = "tls.client.trustCertPath"
)

var tlsSettingNames = []string{settingMode, settingClientTLS, settingClientCA}

// The values of tls.server.mode.
const (
	modeDisabled   = "disabled"
	modePermissive = "permissive"
	modeEnforcing  = "enforcing"
)

// setting returns the value of a TLS setting in lower case.
func (c *Settings) setting(name string) string { return strings.ToLower(c.Settings.Flat()[name]) }

// checkTLSSetting validates the value of one of tlsSettingNames.
func checkTLSSetting(name, value string) error {
	switch v := strings.ToLower(value); {
	case name == settingMode && v != modeDisabled && v != modePermissive && v != modeEnforcing:
		return fmt.Errorf("invalid %s %q (use %s, %s or %s)", name, value, modeDisabled, modePermissive, modeEnforcing)
	case name == settingClientTLS && v != "true" && v != "false":
		return fmt.Errorf("invalid %s %q (use true or false)", name, value)
	}
	return nil
}

// checkClientTLS rejects client settings that would have no effect.
func (c *Settings) checkClientTLS() error {
	enabled := c.setting(settingClientTLS) == "true"
	switch {
	case enabled && len(c.Elsewhere) == 0:
		return errors.New("--rocketmq-settings: tls.enable applies only to connections to --rocketmq-nameservers; " +
			"to require TLS from clients, set tls.server.mode=enforcing")
	case !enabled && c.setting(settingClientCA) != "":
		return fmt.Errorf("--rocketmq-settings: %s requires %s=true", settingClientCA, settingClientTLS)
	}
	return nil
}

// RequiresTLS reports whether RocketMQ's ports reject plaintext connections.
func (c *Settings) RequiresTLS() bool { return c.setting(settingMode) == modeEnforcing }

// ServerTLS returns the TLS configuration of RocketMQ's ports, given the node's. It returns nil if TLS is disabled.
func (c *Settings) ServerTLS(node *tls.Config) *tls.Config {
	if c.setting(settingMode) == modeDisabled {
		return nil
	}
	return node
}

// CheckFiles reads the CA file for external NameServers.
func (c *Settings) CheckFiles() error {
	_, err := c.nameServerCAs()
	return err
}

// nameServerCAs returns the CAs that sign the certificates of external NameServers, or nil for the system's CAs.
func (c *Settings) nameServerCAs() (*x509.CertPool, error) {
	file := c.Settings.Flat()[settingClientCA]
	if file == "" {
		return nil, nil
	}
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", settingClientCA, err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("read %s %q: no PEM certificate found", settingClientCA, file)
	}
	return pool, nil
}

// nameServerTLS returns a function that creates the TLS configuration for each connection to an external
// NameServer, or nil if these connections use plaintext. The node presents its own certificate if it has one.
func (c *Settings) nameServerTLS(node *tls.Config) func() (*tls.Config, error) {
	if c.setting(settingClientTLS) != "true" {
		return nil
	}
	return func() (*tls.Config, error) {
		roots, err := c.nameServerCAs()
		config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
		if node != nil {
			config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return node.GetCertificate(nil) }
		}
		return config, err
	}
}
