package acl

import (
	"context"
	"errors"

	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// delegatedKeysMax limits the CC and BCC keys of a message if each of them needs a request to a backend.
const delegatedKeysMax = 256

// Blocking returns rights whose checks wait for a backend's decision until ctx ends. Do not use them on an event loop
// or with a connection's lock held.
func (r *Rights) Blocking(ctx context.Context) *Rights {
	if !r.Delegated() {
		return r
	}
	blocking := *r
	blocking.Principal = r.Principal.Blocking(ctx)
	return &blocking
}

// IsUndecided reports whether err means that a backend has not decided an access, or has failed to.
func IsUndecided(err error) bool {
	return auth.PendingIn(err) != nil || errors.Is(err, auth.ErrUndecided)
}

// AwaitDecision waits for the decision that err, an error of Rights, reports as pending. It returns nil if the check
// can be repeated, and otherwise a new *wire.Error.
func AwaitDecision(ctx context.Context, err error) error {
	failure := auth.PendingIn(err).Wait(ctx)
	if failure == nil {
		return nil
	}
	reply, _ := errors.AsType[*wire.Error](err)
	return &wire.Error{Code: reply.Code, Text: reply.Text, Cause: failure}
}

// undecided returns the reply for an access that a backend has not decided. The cause is not sent to the client.
func (r *Rights) undecided(a Access, object string, cause error) error {
	e := wire.Errorf(wire.InternalError, "%s access to %s in vhost '%s' could not be checked for user '%s': %v",
		accesses[a].name, object, r.VHost, r.User, auth.ErrUndecided)
	e.Cause = cause
	return e
}

// mayUseKey checks a routing key against the user's permission t for a topic exchange.
func (r *Rights) mayUseKey(t *auth.Topic, a Access, exchange, key string) error {
	if !r.Delegated() {
		if a == Write && t.MayWrite([]byte(key)) || a == Read && t.MayRead(key) {
			return nil
		}
		return r.noTopic(a, exchange, key)
	}
	switch err := t.CheckDelegated(accesses[a].op, key); {
	case err == nil:
		return nil
	case IsUndecided(err):
		return r.undecided(a, "topic '"+key+"' in exchange '"+exchange+"'", err)
	default:
		refusal := r.noTopic(a, exchange, key)
		refusal.Cause = err
		return refusal
	}
}

// mayWriteKey is mayUseKey for publishing. It does not allocate for a local user.
func (r *Rights) mayWriteKey(t *auth.Topic, exchange string, key []byte) error {
	if unescaped, differs := topickey.Unescape(key); differs {
		// Another exchange routes by the key as it is, but can pass the message on to MQTT's exchange.
		if err := r.mayUseKey(t, Write, exchange, string(unescaped)); err != nil || exchange == r.MQTTExchange {
			return err
		}
	}
	if !r.Delegated() && t.MayWrite(key) {
		return nil
	}
	return r.mayUseKey(t, Write, exchange, string(key))
}

// CheckKeyCount refuses a message with more additional routing keys than a backend may be asked about.
func (r *Rights) CheckKeyCount(n int) error {
	if n > delegatedKeysMax && r.Delegated() {
		return wire.Errorf(wire.PreconditionFailed, "message has %d CC and BCC keys, but the limit for user '%s' is %d",
			n, r.User, delegatedKeysMax)
	}
	return nil
}
