package configimport

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"trine/internal/protocol/kafka/sasl"
)

// anyListener matches the optional prefix that limits a setting to one listener.
const anyListener = `(listener\.name\.[^.]+\.)?`

// kafkaSecurity converts the settings about authentication, authorization and TLS. source defines the listeners.
func (c *converter) kafkaSecurity(all []listener, source *Line) {
	for _, l := range c.pending() {
		if rest, ok := strings.CutPrefix(l.key, "listener.name."); ok && c.isController(strings.Split(rest, ".")[0]) {
			l.note(Skipped, nodeLinks).handled = true
		}
	}
	if len(all) > 0 && !slices.ContainsFunc(all, func(l listener) bool { return l.sasl }) {
		c.skipAll(anyListener+`([\w-]+\.)?sasl\..*|client\.(users|passwords)(\.file)?`, "no client listener uses SASL")
	}
	withCertificate := map[string]bool{}
	if secured := slices.DeleteFunc(slices.Clone(all), func(l listener) bool { return !l.tls }); len(secured) > 0 {
		withCertificate = c.kafkaClientCertificates(secured, source)
		c.kafkaKeystore()
	} else if len(all) > 0 {
		c.skipAll(anyListener+`(ssl|tls|certificate)\..*`, "no client listener uses TLS")
	}
	c.kafkaPrincipalMapping(all)
	var anonymous []string
	for _, l := range all {
		if !l.sasl && !withCertificate[l.name] {
			anonymous = append(anonymous, l.name)
		}
	}
	if len(anonymous) < len(all) {
		c.requireLogin()
		if len(anonymous) > 0 {
			source.fail("some listeners require authentication and others (" + strings.Join(anonymous, ", ") + ") do not; Trine " +
				"allows anonymous access by client address, not by listener, " +
				"so list the networks of anonymous clients in anonymous-from").Instead = "anonymous-from"
		}
		source.warn("clients must authenticate, and need ACLs unless they are administrators; " + createUsers)
	}
	c.kafkaOAuth()
	c.kafkaMechanisms()
	if l := c.byKey["authorizer.class.name"]; l != nil && l.value != "" {
		c.requireLogin()
		if l.handled = true; standardAuthorizer.MatchString(l.value) {
			l.warn("Trine enforces ACLs and requires authentication; " + createUsers)
		} else {
			l.fail("Trine cannot run a custom authorizer; it enforces the ACLs that you create with trine acl")
		}
	}
	for _, l := range c.pending() {
		if strings.Contains(l.key, "sasl") && !strings.HasSuffix(l.key, ".protocol") {
			c.requireLogin() // in case the operator ignores the setting
		}
	}
}

var standardAuthorizer = whole(`org\.apache\.kafka\.metadata\.authorizer\.StandardAuthorizer|` +
	`kafka\.security\.(authorizer\.AclAuthorizer|auth\.SimpleAclAuthorizer)`)

func (c *converter) skipAll(pattern, why string) {
	for _, l := range c.takeAll(pattern) {
		l.note(Skipped, why)
	}
}

// kafkaPrincipalMapping converts ssl.principal.mapping.rules for single listeners. It leaves the general setting to
// passThrough.
func (c *converter) kafkaPrincipalMapping(all []listener) {
	const key = sasl.MappingRules
	general := cmp.Or(c.value(key), "DEFAULT")
	effective := map[string]bool{}
	for _, l := range all {
		if l.tls && !l.sasl {
			effective[cmp.Or(c.value("listener.name."+strings.ToLower(l.name)+"."+key), general)] = true
		}
	}
	overrides := c.takeAll(`listener\.name\.[^.]+\.` + regexp.QuoteMeta(key))
	for _, l := range overrides {
		switch _, err := sasl.ParseMapping(l.value); {
		case err != nil:
			l.reject(err.Error())
		case len(effective) > 1:
			l.fail("the TLS listeners have different rules, but Trine applies " + key + " to all of them")
		case !effective[l.value]:
			l.note(Skipped, "this listener does not authenticate clients by certificate")
		case l.value == c.value(key):
			l.note(Skipped, "the same rules apply to all listeners")
		default:
			c.skipAll(regexp.QuoteMeta(key), "overridden by "+l.Name)
			c.setString(l, "kafka.settings."+quote(key), l.value)
		}
	}
}

var namedGroup = regexp.MustCompile(`\(\?<(\w+)>`)

// withoutGroupReferences removes the references to named groups from mapping rules, because they look like variables.
func withoutGroupReferences(rules string) string {
	for _, group := range namedGroup.FindAllStringSubmatch(rules, -1) {
		rules = strings.ReplaceAll(rules, "${"+group[1]+"}", "")
	}
	return rules
}

func (c *converter) kafkaMechanisms() {
	for _, l := range c.takeAll(anyListener + `sasl\.enabled\.mechanisms`) {
		c.requireLogin()
		all := split(strings.ToUpper(l.value), ",")
		enabled := slices.DeleteFunc(slices.Clone(all), func(m string) bool { return m == "OAUTHBEARER" })
		switch {
		case len(enabled) == 0 && len(all) > 0:
			l.note(Imported, "Trine accepts both tokens and the passwords of local users")
		case slices.ContainsFunc(enabled, func(m string) bool { return m != "PLAIN" && !strings.HasPrefix(m, "SCRAM-SHA-") }):
			l.fail("Trine supports only PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER; switch clients that use other mechanisms")
		case !slices.Contains(enabled, "PLAIN"):
			l.fail("Trine cannot disable PLAIN, so clients could also send plaintext passwords")
		default:
			l.note(Imported, "Trine accepts PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512")
		}
	}
}

// kafkaClientCertificates converts ssl.client.auth, and returns the listeners that require a certificate.
func (c *converter) kafkaClientCertificates(secured []listener, source *Line) map[string]bool {
	modes := []string{"none", "requested", "required"}
	general := c.choice("ssl.client.auth", modes...)
	if general == "" && strings.HasPrefix(source.Name, bitnamiPrefix) {
		general = "required" // the default of Bitnami's image
	}
	required, verified := map[string]bool{}, false
	for _, l := range secured {
		key := "listener.name." + strings.ToLower(l.name) + ".ssl.client.auth"
		mode := c.choice(key, modes...)
		if !l.sasl { // Kafka applies the general setting only to listeners without SASL
			mode = cmp.Or(mode, general)
		}
		verified = verified || mode == "requested" || mode == "required"
		if mode != "required" {
			continue
		}
		required[l.name] = true
		if l.sasl {
			c.byKey[key].fail("Trine cannot require both a client certificate and SASL; a valid certificate alone authenticates the client")
		}
	}
	if len(required) > 0 {
		c.set(source, "tls.require-client-cert", "true")
		if len(required) < len(secured) {
			source.fail("only some TLS listeners require a client certificate, but tls.require-client-cert applies to all TLS listeners").
				Instead = "tls.require-client-cert"
		}
	}
	for _, l := range c.takeAll(anyListener + `(ssl|tls)\.truststore\..*`) {
		switch {
		case !verified:
			l.note(Skipped, "no listener verifies client certificates")
		case strings.HasSuffix(l.key, ".location") && c.isPEM(l.key):
			c.setString(l, "tls.clients-ca", l.value)
		case storeContent.MatchString(l.key):
			l.fail("Trine reads only PEM files; export the CA certificates and set tls.clients-ca").Instead = "tls.clients-ca"
		default:
			l.note(Skipped, "Trine reads CA certificates from a PEM file (tls.clients-ca), which needs no password")
		}
	}
	return required
}

// storeContent matches the settings that name or contain the content of a keystore or a truststore.
var storeContent = whole(`.*store\.(location|filename|file|key|certificates|certificate\.chain)`)

// isPEM reports whether the store that a location setting names has the type PEM.
func (c *converter) isPEM(location string) bool {
	key := strings.TrimSuffix(location, "location") + "type"
	return strings.EqualFold(cmp.Or(c.value(key), c.value(withoutListener(key))), "PEM")
}

func (c *converter) kafkaKeystore() {
	for _, l := range c.takeAll(anyListener + `ssl\.key(store)?\..*|tls\.(type|keystore\..*|pem\..*)|certificate\.password(\.file)?`) {
		switch {
		case strings.HasSuffix(l.key, ".location") && c.isPEM(l.key) && c.value("ssl.key.password") == "":
			c.setString(l, "tls.cert", l.value)
			c.setString(l, "tls.key", l.value)
		case storeContent.MatchString(l.key):
			l.fail("Trine reads only unencrypted PEM files; export the certificate and its key with keytool and openssl, " +
				"and set tls.cert and tls.key").Instead = "tls.cert"
		default:
			l.note(Skipped, "Trine reads the certificate and key from PEM files (tls.cert and tls.key), which need no password")
		}
	}
	for _, l := range c.takeAll(anyListener + `ssl\.enabled\.protocols`) {
		c.tlsVersions([]*Line{l}, split(l.value, ","))
	}
	c.skipAll(anyListener+`ssl\.protocol`, "ssl.enabled.protocols determines which TLS versions clients may use")
}

// tlsVersions converts the TLS versions that the lines enable together. Trine supports 1.2 and 1.3.
func (c *converter) tlsVersions(lines []*Line, versions []string) {
	enabled := func(v string) bool {
		return slices.ContainsFunc(versions, func(s string) bool { return strings.EqualFold(s, v) })
	}
	for _, l := range lines {
		switch {
		case enabled("tlsv1.2"):
			c.setString(l, "tls.min-version", "1.2")
		case enabled("tlsv1.3"):
			c.setString(l, "tls.min-version", "1.3")
		default:
			l.fail("Trine supports only TLS 1.2 and 1.3")
		}
	}
}
