package configimport

// rocketTLS converts the server settings of RocketMQ's tls.properties.
func (c *converter) rocketTLS() {
	for _, l := range c.takeAll(`tls\.(enable|client\..*)`) {
		l.warn("Trine nodes do not connect to each other as RocketMQ clients; to register with external NameServers " +
			"over TLS, set tls.enable and tls.client.trustCertPath in rocketmq.settings")
	}
	mode := c.choice("tls.server.mode", "disabled", "permissive", "enforcing")
	if mode == "disabled" {
		c.setString(c.byKey["tls.server.mode"], `rocketmq.settings."tls.server.mode"`, mode)
		c.skipAll(`tls\.(server\..*|test\.mode\.enable)`, "tls.server.mode is disabled")
		return
	}
	if c.choice("tls.test.mode.enable", "true", "false") == "true" {
		c.byKey["tls.test.mode.enable"].warn("Trine has no test mode, and does not generate a certificate for the broker or NameServer")
	}
	c.copyString("tls.server.certPath", "tls.cert")
	c.copyString("tls.server.keyPath", "tls.key")
	if l := c.byKey["tls.server.mode"]; mode != "" {
		c.setString(l, `rocketmq.settings."tls.server.mode"`, mode)
		if mode == "enforcing" && c.assigned["tls.cert"] == "" {
			l.fail("requiring TLS needs a certificate; set tls.cert and tls.key").Instead = "tls.cert"
		}
	}
	if l := c.take("tls.server.keyPassword"); l != nil && l.value != "" {
		l.fail("Trine reads only unencrypted keys; decrypt the key with openssl pkey and set tls.key").Instead = "tls.key"
	}
	c.rocketClientCertificates(mode == "enforcing")
}

// rocketClientCertificates converts the settings that verify client certificates.
func (c *converter) rocketClientCertificates(enforcing bool) {
	need := c.choice("tls.server.need.client.auth", "none", "optional", "require")
	verifies := c.choice("tls.server.authClient", "true", "false") == "true"
	l := c.byKey["tls.server.need.client.auth"]
	switch {
	case need == "" || need == "none":
		c.skipAll(`tls\.server\.trustCertPath`, "the server does not ask for client certificates")
	case !verifies || !enforcing || c.value("tls.server.trustCertPath") == "":
		c.use("tls.server.trustCertPath")
		l.fail("Trine always verifies client certificates, and needs a port that requires TLS to do so; " +
			"set tls.server.mode=enforcing, tls.server.authClient=true and tls.server.trustCertPath")
	default:
		c.copyString("tls.server.trustCertPath", "tls.clients-ca")
		if need == "require" {
			c.set(l, "tls.require-client-cert", "true")
		}
	}
}
