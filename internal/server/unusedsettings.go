package server

import (
	"log/slog"
	"slices"
	"strings"
)

// nameServerSettings are the keys, or their prefixes, that a standalone NameServer uses.
var nameServerSettings = []string{"roles", "data", "bind", "log-level", "pprof", "memory-max", "http.listen", "tls.cert", "tls.key",
	"tls.clients-ca", "tls.require-client-cert", "tls.min-version", "rocketmq.nameserver", "rocketmq.settings", "proxy-protocol-from"}

// unusedSettings returns the keys that differ from their defaults and have no effect in this process's role.
// Call it before asWitness, which overrides some of them.
func (c *config) unusedSettings() (keys []string) {
	defaults := anyConfig().values()
	for key, value := range c.values() {
		if value != defaults[key] && value != off && !c.bound[key] && !c.uses(key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// uses reports whether a setting has an effect in this process's role.
func (c *config) uses(key string) bool {
	has := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(key, p) })
	}
	switch {
	case c.witness(): // its HTTP port uses the settings for logins
		return has("amqp.loopback-users", "amqp.login-from") || !has("amqp.", "kafka.", "rocketmq.", "http.metrics-", "tier.")
	case c.alone():
		return has(nameServerSettings...) && key != "rocketmq.nameservers"
	}
	return true
}

// warnUnused logs the settings that have no effect. They are accepted so that all roles can share one file.
func (c *config) warnUnused(log *slog.Logger) {
	if len(c.unused) > 0 {
		log.Warn("ignoring settings that do not apply to this role", "roles", strings.Join(c.Roles, ","), "settings", strings.Join(c.unused, " "))
	}
}
