package configimport

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
)

// The listeners that have their own keys in Trine. The name of any other listener ends in SSL if it uses TLS.
const (
	plaintext = "PLAINTEXT"
	ssl       = "SSL"
)

// listener is a Kafka listener for clients.
type listener struct {
	name       string // Kafka's, in upper case
	host, port string
	tls, sasl  bool
}

// parseListeners reads NAME://HOST:PORT,... and omits the listeners of controllers.
func (c *converter) parseListeners(list string) (all []listener, err error) {
	protocols := map[string]string{}
	for _, entry := range split(strings.ToUpper(c.use("listener.security.protocol.map")), ",") {
		name, protocol, _ := strings.Cut(entry, ":")
		protocol = strings.TrimSpace(protocol)
		if !slices.Contains([]string{plaintext, ssl, "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
			return nil, errors.New("invalid listener.security.protocol.map: expected NAME:PROTOCOL,... " +
				"with the protocols PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
		}
		protocols[strings.TrimSpace(name)] = protocol
	}
	for i, entry := range split(list, ",") {
		name, address, _ := strings.Cut(entry, "://")
		host, port, err := net.SplitHostPort(address)
		if name = strings.ToUpper(name); err != nil || !listenerName.MatchString(name) || !validPort(port) {
			return nil, fmt.Errorf("listener %d is not of the form NAME://HOST:PORT", i+1)
		}
		if slices.ContainsFunc(all, func(l listener) bool { return l.name == name }) {
			return nil, fmt.Errorf("listener %s is listed twice", name)
		}
		if protocol := cmp.Or(protocols[name], name); !c.isController(name) {
			all = append(all, listener{name: name, host: host, port: port, sasl: strings.Contains(protocol, "SASL"),
				tls: strings.Contains(protocol, ssl) || strings.Contains(protocol, "TLS")})
		}
	}
	return all, nil
}

var listenerName = whole(`[\w-]+`)

func (c *converter) isController(name string) bool {
	names := c.use("controller.listener.names") + ",CONTROLLER," + c.use("control.plane.listener.name")
	return slices.Contains(split(strings.ToUpper(names), ","), strings.ToUpper(name))
}

// trineNames maps Kafka's listener names to Trine's: the first listener without TLS is PLAINTEXT, the first with TLS
// is SSL, and the others keep their names if these are free and tell the truth about TLS.
func trineNames(all []listener) map[string]string {
	names, taken := map[string]string{}, map[string]bool{}
	for _, l := range all {
		name, suffix := plaintext, "_PLAIN"
		if l.tls {
			name, suffix = ssl, "_"+ssl
		}
		if taken[name] {
			name = l.name
			for taken[name] || name == plaintext || name == ssl || strings.HasSuffix(name, ssl) != l.tls {
				name += suffix
			}
		}
		names[l.name], taken[name] = name, true
	}
	return names
}

// kafkaHostAndPort rewrites host.name and port, with a prefix, as the setting key, which replaced them in Kafka 3.
// listeners provides the default port.
func (c *converter) kafkaHostAndPort(key, prefix, listeners string) {
	host, port := c.byKey[prefix+"host.name"], c.byKey[prefix+"port"]
	first := cmp.Or(host, port)
	if first == nil {
		return
	}
	if newer := c.byKey[key]; newer != nil {
		c.skipAll(regexp.QuoteMeta(prefix)+`(host\.name|port)`, "overridden by "+newer.Name)
		return
	}
	defaultPort := "9092"
	if all, _ := c.parseListeners(listeners); len(all) > 0 { // kafkaListeners reports an error
		defaultPort = all[0].port
	}
	first.value = plaintext + "://" + net.JoinHostPort(c.use(prefix+"host.name"), cmp.Or(c.use(prefix+"port"), defaultPort))
	c.byKey[key] = first
}

// kafkaListeners converts listeners and advertised.listeners, and returns the listeners for clients and the line
// that defines them. It returns no listeners if they are unknown.
func (c *converter) kafkaListeners() ([]listener, *Line) {
	source, advertised := c.take("listeners"), c.take("advertised.listeners")
	if source == nil {
		c.warnLoopback("listeners", "kafka.listen")
		source = advertised
	}
	if source == nil {
		if strings.Contains(strings.ToUpper(c.value("listener.security.protocol.map")), "PLAINTEXT:S") {
			c.requireLogin()
			c.take("listener.security.protocol.map").fail("the default listener does not use PLAINTEXT; set listeners explicitly")
		}
		c.use("listener.security.protocol.map")
		return nil, nil
	}
	all, err := c.parseListeners(source.value)
	if err != nil {
		c.requireLogin()
		source.fail(err.Error())
		return nil, nil
	}
	// The images of Apache and Confluent listen on the advertised ports. Kafka itself and Bitnami's image use 9092.
	derived := source == advertised
	single := len(all) == 1 && all[0].name == plaintext && !all[0].tls
	if derived {
		for i := range all {
			all[i].host = ""
		}
	}
	names := trineNames(all)
	switch {
	case derived && single && c.inImage() && all[0].port != "9092":
		// Listen on both ports, since the variable does not say which image it was written for.
		c.openListeners(source, append(slices.Clone(all), listener{name: defaultListener, port: "9092"}))
		names[defaultListener] = defaultListener
	case derived && single:
	case len(all) > 0:
		c.openListeners(source, all)
	}
	if advertised != nil {
		c.advertiseListeners(advertised, names)
	}
	return all, source
}

// defaultListener keeps port 9092 open in a container that advertises another port.
const defaultListener = "DEFAULT"

func (c *converter) openListeners(source *Line, all []listener) {
	names := trineNames(all)
	var others []string
	for _, l := range all {
		switch names[l.name] {
		case plaintext:
			c.setAddress(source, "kafka.listen", l.host, l.port)
		case ssl:
			c.setAddress(source, "kafka.listen-tls", l.host, l.port)
		default:
			others = append(others, names[l.name]+"://"+net.JoinHostPort(cmp.Or(l.host, "0.0.0.0"), l.port))
		}
	}
	if c.assigned["kafka.listen"] == "" {
		c.setString(source, "kafka.listen", "off")
	}
	if others != nil {
		c.setList(source, "kafka.listeners", others...)
	}
}

func (c *converter) advertiseListeners(source *Line, names map[string]string) {
	all, err := c.parseListeners(source.value)
	if err != nil {
		source.fail(err.Error())
		return
	}
	var addresses []string
	for _, l := range all {
		if names[l.name] == "" {
			source.fail(fmt.Sprintf("listener %s is advertised but not defined in listeners", l.name))
			return
		}
		addresses = append(addresses, names[l.name]+"://"+net.JoinHostPort(l.host, l.port))
	}
	if len(all) == 1 && all[0].name == plaintext && names[defaultListener] != "" {
		addresses = append(addresses, defaultListener+"://"+net.JoinHostPort(all[0].host, all[0].port))
	}
	c.setList(source, "kafka.advertised-listeners", addresses...)
}
