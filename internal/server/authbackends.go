package server

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	amqp "trine/internal/protocol/rabbitmq/setup"
	"trine/internal/service/auth"
	"trine/internal/service/auth/httpauth"
	"trine/internal/service/auth/ldap"
)

// backendType is a kind of external authentication backend.
type backendType struct {
	prefix string // of its settings in [amqp.settings]
	// open validates the settings, whose names lack the prefix, and reads their files. It does not use the network.
	open func(settings map[string]string, chain *auth.Chain) (auth.BackendOptions, error)
}

// backendTypes has the external backends by their names in auth_backends.
var backendTypes = map[string]backendType{
	ldapBackend: {ldap.Prefix, openLDAP},
	httpBackend: {httpauth.Prefix, openHTTP},
}

const ldapBackend, httpBackend = auth.LDAPBackend, auth.HTTPBackend

func openHTTP(settings map[string]string, chain *auth.Chain) (auth.BackendOptions, error) {
	b, err := httpauth.New(settings, httpauth.Options{Authorizes: chain.Authorizes(httpBackend), CacheTTL: chain.CacheTTL(httpBackend)})
	if err != nil {
		return auth.BackendOptions{}, err
	}
	return b.ChainOptions(), nil
}

func openLDAP(settings map[string]string, chain *auth.Chain) (auth.BackendOptions, error) {
	s, err := ldap.Parse(settings)
	if err == nil {
		err = s.CheckRole(chain.Authorizes(ldapBackend), chain.AuthorizesOnly(ldapBackend))
	}
	if err != nil {
		return auth.BackendOptions{}, err
	}
	b, err := ldap.Open(s)
	return auth.BackendOptions{Backend: b}, err
}

// authChain returns the authentication backends. They are configured with RabbitMQ's names, but serve all protocols.
func (c *config) authChain() (auth.Chain, error) {
	flat := of[*amqp.Settings](c).Settings.Flat()
	chain, err := auth.ParseChain(flat)
	if err != nil {
		return chain, err
	}
	if chain.ListsOAuth && !c.OAuth.Enabled() {
		return chain, errors.New("auth_backends includes oauth2, but --oauth-issuer is not set")
	}
	names := slices.Sorted(maps.Keys(backendTypes))
	for _, name := range chain.Names() {
		if !slices.Contains(names, name) {
			return chain, fmt.Errorf("unknown authentication backend %q (use internal, %s or cache)", name, strings.Join(names, ", "))
		}
	}
	chain.Backends = map[string]auth.BackendOptions{}
	for _, name := range names {
		t, own := backendTypes[name], map[string]string{}
		for key, value := range flat {
			if rest, ok := strings.CutPrefix(key, t.prefix); ok {
				own[rest] = value
			}
		}
		if slices.Contains(chain.Names(), name) {
			chain.Backends[name], err = t.open(own, &chain)
		} else if len(own) > 0 {
			err = fmt.Errorf("%s* has no effect, because auth_backends does not include %s", t.prefix, name)
		}
		if err != nil {
			return chain, err
		}
	}
	return chain, nil
}

// warnFirstUser logs a warning if the configured first administrator will probably fail to log in.
func (c *config) warnFirstUser(log *slog.Logger, chain *auth.Chain) {
	settings := of[*amqp.Settings](c)
	if user := settings.FirstUserName(); user != "" && !chain.AcceptsLocalUsers() {
		log.Warn("default_user cannot log in as a local user; add internal to auth_backends", "user", user)
	}
	if settings.PasswordFileHasSpaces() {
		log.Warn(spacesInPassword, "file", settings.DefaultPassFile)
	}
}

const spacesInPassword = "the password in --default-pass-file starts or ends with a space, which is part of the password"

// authWarnings describes the valid settings for authentication that probably do not have the intended effect.
func (c *config) authWarnings() (warnings []string) {
	if chain, err := c.authChain(); err == nil && directoryOf(&chain) != nil {
		warnings = directoryOf(&chain).Warnings
	}
	if of[*amqp.Settings](c).PasswordFileHasSpaces() {
		warnings = append(warnings, spacesInPassword)
	}
	return warnings
}

// directoryOf returns the LDAP backend of a chain, or nil.
func directoryOf(chain *auth.Chain) *ldap.Backend {
	b, _ := chain.Backends[ldapBackend].Backend.(*ldap.Backend)
	return b
}
