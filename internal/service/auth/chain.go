package auth

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Names in auth_backends that do not stand for a [Backend].
const (
	Internal     = "internal" // the cluster's own users
	cacheBackend = "cache"
	oauthBackend = "oauth2"
)

// Names of the external backends. With a colon, they are the prefixes of [Principal.QualifiedName].
const (
	LDAPBackend = "ldap"
	HTTPBackend = "http"
)

const (
	defaultCacheTTL = 15 * time.Second
	cacheTTLMax     = 24 * time.Hour
)

// Chain is the order in which backends are asked about a password. The zero Chain has only the internal backend.
type Chain struct {
	// Backends must have an entry for each of Names before the chain is passed to [New].
	Backends map[string]BackendOptions
	// ListsOAuth is set if auth_backends names oauth2. Tokens are recognized by their form, whatever its position.
	ListsOAuth bool

	steps []step
	ttl   time.Duration
}

// step is one entry of auth_backends: the backend that checks the password, and the one that provides the rights.
type step struct{ authn, authz stepBackend }

type stepBackend struct {
	name   string
	cached bool
}

func (s step) String() string {
	if s.authn.name == s.authz.name {
		return s.authn.name
	}
	return s.authn.name + " with the permissions of " + s.authz.name
}

func (s step) isLocal() bool { return s.authn.name == Internal && s.authz.name == Internal }

var stepSetting = regexp.MustCompile(`^auth_backends\.(\d{1,4})(\.auth[nz])?$`)

// IsChainSetting reports whether a name from rabbitmq.conf is a setting for ParseChain.
func IsChainSetting(name string) bool {
	return strings.HasPrefix(name, "auth_backends.") || strings.HasPrefix(name, "auth_cache.")
}

// ParseChain reads auth_backends.* and auth_cache.*, and ignores other settings.
func ParseChain(settings map[string]string) (Chain, error) {
	c, positions := Chain{ttl: defaultCacheTTL}, map[int]string{}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		switch m, value := stepSetting.FindStringSubmatch(name), settings[name]; {
		case m != nil:
			n, _ := strconv.Atoi(m[1]) // it has at most four digits
			if other, used := positions[n]; used && other != "auth_backends."+m[1] {
				return c, fmt.Errorf("%s and %s have the same position", other, name)
			}
			positions[n] = "auth_backends." + m[1]
		case name == "auth_cache.cache_ttl":
			ms, err := strconv.ParseInt(value, 10, 64)
			if err != nil || ms < 0 || ms > cacheTTLMax.Milliseconds() {
				return c, fmt.Errorf("invalid %s %q (use milliseconds, at most %d)", name, value, cacheTTLMax.Milliseconds())
			}
			c.ttl = time.Duration(ms) * time.Millisecond
		case name == "auth_cache.cache_refusals" && value == "false":
		case strings.TrimSuffix(strings.TrimSuffix(name, ".authn"), ".authz") == "auth_cache.cached_backend":
		case IsChainSetting(name):
			return c, fmt.Errorf("unsupported setting %s", name)
		}
	}
	usesCache := false
	for _, n := range slices.Sorted(maps.Keys(positions)) {
		s, err := parseStep(settings, positions[n])
		if err == nil && (s.authn.name == cacheBackend || s.authz.name == cacheBackend) {
			s, err = withCachedBackend(s, settings)
			usesCache = true
		}
		switch {
		case err != nil:
			return c, err
		case s.authn.name == oauthBackend && s.authz.name == oauthBackend:
			c.ListsOAuth = true
		case s.authn.name == oauthBackend || s.authz.name == oauthBackend:
			return c, fmt.Errorf("%s: oauth2 cannot be combined with another backend", positions[n])
		default:
			c.steps = append(c.steps, s)
		}
	}
	for name := range settings {
		if strings.HasPrefix(name, "auth_cache.") && !usesCache {
			return c, errors.New("auth_cache.* has no effect, because auth_backends does not include cache")
		}
	}
	if c.ListsOAuth && len(c.steps) == 0 {
		return c, errors.New("auth_backends must include a backend other than oauth2, such as internal")
	}
	return c, nil
}

// parseStep reads a setting that names one backend, or a pair with the suffixes .authn and .authz.
func parseStep(settings map[string]string, name string) (step, error) {
	backend := func(name string) stepBackend {
		return stepBackend{name: strings.TrimPrefix(settings[name], "rabbit_auth_backend_")}
	}
	both, authn, authz := backend(name), backend(name+".authn"), backend(name+".authz")
	switch {
	case both.name != "" && authn.name == "" && authz.name == "":
		return step{both, both}, nil
	case both.name == "" && authn.name != "" && authz.name != "":
		return step{authn, authz}, nil
	}
	return step{}, fmt.Errorf("set either %[1]s, or both %[1]s.authn and %[1]s.authz", name)
}

// withCachedBackend replaces "cache" in a step with the backend behind it.
func withCachedBackend(s step, settings map[string]string) (step, error) {
	cached, err := parseStep(settings, "auth_cache.cached_backend")
	if s.authn.name == cacheBackend {
		s.authn = stepBackend{cached.authn.name, true}
	}
	if s.authz.name == cacheBackend {
		s.authz = stepBackend{cached.authz.name, true}
	}
	return s, err
}

// Names returns the external backends of the chain, sorted.
func (c *Chain) Names() []string {
	var names []string
	for _, s := range c.steps {
		names = append(names, s.authn.name, s.authz.name)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == Internal })
}

// Authorizes reports whether some users get their rights from a backend.
func (c *Chain) Authorizes(backend string) bool {
	return slices.ContainsFunc(c.steps, func(s step) bool { return s.authz.name == backend })
}

// AuthorizesOnly reports whether a backend provides the rights of users whose password another backend has checked.
func (c *Chain) AuthorizesOnly(backend string) bool {
	return slices.ContainsFunc(c.steps, func(s step) bool { return s.authz.name == backend && s.authn.name != backend })
}

// CacheTTL returns how long a backend's decisions about rights may be cached, or 0 if it is not behind the cache.
func (c *Chain) CacheTTL(backend string) time.Duration {
	if slices.ContainsFunc(c.steps, func(s step) bool { return s.authz == stepBackend{backend, true} }) {
		return c.ttl
	}
	return 0
}

// AcceptsLocalUsers reports whether local users can log in with their own passwords and permissions.
func (c *Chain) AcceptsLocalUsers() bool {
	return len(c.steps) == 0 || slices.ContainsFunc(c.steps, step.isLocal)
}
