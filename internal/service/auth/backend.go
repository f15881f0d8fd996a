package auth

import (
	"context"
	"errors"

	"trine/internal/core"
)

// Backend is an external service that checks passwords, or says what users may do. Its methods may be called
// concurrently. Authenticate and Lookup run on goroutines of their own, and must apply the backend's timeout.
//
// An error of the kind core.Denied, such as one from [Refusal], means that the service has refused the user. Any other
// error means that it is unavailable. Errors appear in logs, so they must not contain secrets.
type Backend interface {
	// Authenticate checks credentials. Unless the backend has [BackendOptions.RelaysCredentials], they are a username
	// and a password, and neither is empty.
	Authenticate(ctx context.Context, c Credentials) (*Identity, error)
	// Lookup returns the identity of a user who was authenticated earlier, by a certificate or by another backend.
	Lookup(ctx context.Context, user string) (*Identity, error)
	// Authorize adds the rights to an identity that has only its name, tags and groups. It must not block.
	Authorize(id *Identity)
}

// Credentials are what a client logs in with.
type Credentials struct {
	User, Password string

	// Certificate is set if User is the name in the client's verified certificate. There is no password then, so never
	// set it for a name that the client has sent.
	Certificate bool

	// Set for MQTT clients, and passed only to backends with [BackendOptions.UsesClientID].
	VHost, ClientID string
}

// UnnamedUser is the name of a client that has logged in with an empty username. Its principal cannot have the empty
// name, which stands for an anonymous client.
const UnnamedUser = "[unnamed]"

// BackendOptions describe a backend in a [Chain].
type BackendOptions struct {
	Backend      Backend
	UsesClientID bool // the result of a login depends on the client ID and the virtual host

	// RelaysCredentials is set if Authenticate passes whatever a client has sent to a service, including an empty
	// password and a certificate's name. It also gets the credentials that another backend has accepted, instead of
	// Lookup. Its tags are then ignored, as in RabbitMQ.
	RelaysCredentials bool

	Decisions *DecisionCache // set if the backend is a Decider, so that the gate can log its failures
}

// Authorizer decides for an identity whose rights in virtual hosts are not known when it logs in. Its methods must
// not block.
type Authorizer interface {
	// Decide decides a need in a virtual host that no access rule has decided. For entering the virtual host, the
	// need is [VHostAccess].
	Decide(p Principal, n Need) Decision
	// Topic returns the routing keys that p may use with a topic exchange, or nil if they are not restricted.
	Topic(p Principal, vhost, exchange string) *Topic
}

// ErrBackendUnavailable is wrapped by the error of a login that a backend could not decide. The client should retry.
var ErrBackendUnavailable = errors.New("an authentication backend is unavailable; retry later")

// Refusal returns the error with which a backend refuses a user. Only operators see the reason.
func Refusal(reason string) error { return failure("log in", "", core.Denied, reason) }
