package wire

import "fmt"

// Key identifies a command.
type Key uint16

// The commands.
const (
	DeclarePublisher Key = iota + 1
	Publish
	PublishConfirm
	PublishError
	QueryPublisherSequence
	DeletePublisher
	Subscribe
	Deliver
	Credit
	StoreOffset
	QueryOffset
	Unsubscribe
	Create
	Delete
	Metadata
	MetadataUpdate
	PeerProperties
	SaslHandshake
	SaslAuthenticate
	Tune
	Open
	Close
	Heartbeat
	Route
	Partitions
	ConsumerUpdate
	ExchangeCommandVersions
	StreamStats
	CreateSuperStream
	DeleteSuperStream
	ResolveOffsetSpec
)

// Response is set in the key of a response.
const Response Key = 0x8000

var keyNames = [...]string{1: "DeclarePublisher", "Publish", "PublishConfirm", "PublishError", "QueryPublisherSequence",
	"DeletePublisher", "Subscribe", "Deliver", "Credit", "StoreOffset", "QueryOffset", "Unsubscribe", "Create", "Delete",
	"Metadata", "MetadataUpdate", "PeerProperties", "SaslHandshake", "SaslAuthenticate", "Tune", "Open", "Close",
	"Heartbeat", "Route", "Partitions", "ConsumerUpdate", "ExchangeCommandVersions", "StreamStats", "CreateSuperStream",
	"DeleteSuperStream", "ResolveOffsetSpec"}

// String returns the command's name.
func (k Key) String() string {
	switch request := k &^ Response; {
	case request == 0 || int(request) >= len(keyNames):
		return fmt.Sprintf("command 0x%04x", uint16(k))
	case request != k:
		return keyNames[request] + " response"
	}
	return keyNames[k]
}

// Code is the result of a command.
type Code uint16

// The response codes.
const (
	OK Code = iota + 1
	StreamDoesNotExist
	SubscriptionIDExists
	SubscriptionIDDoesNotExist
	StreamExists
	StreamNotAvailable
	MechanismNotSupported
	AuthenticationFailure
	SaslError
	SaslChallenge
	LoopbackFailure
	VirtualHostAccessFailure
	UnknownFrame
	FrameTooLarge
	InternalError
	AccessRefused
	PreconditionFailed
	PublisherDoesNotExist
	NoOffset
	CannotChangeMechanism
	CannotChangeUsername
)

// Error is a failure with the code that the client receives.
type Error struct {
	Code Code
	Text string
}

func (e *Error) Error() string { return e.Text }

// Errorf returns an Error with a formatted text.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

// VersionRange is the range of versions in which a peer supports a command.
type VersionRange struct {
	Key      Key
	Min, Max uint16
}

// Versions lists the commands that the broker accepts. The order is RabbitMQ's, because the Python client expects
// Publish in the second position.
var Versions = []VersionRange{{DeclarePublisher, 1, 1}, {Publish, 1, 2}, {QueryPublisherSequence, 1, 1},
	{DeletePublisher, 1, 1}, {Subscribe, 1, 1}, {Credit, 1, 1}, {StoreOffset, 1, 1}, {QueryOffset, 1, 1},
	{Unsubscribe, 1, 1}, {Create, 1, 1}, {Delete, 1, 1}, {Metadata, 1, 1}, {Close, 1, 1}, {Heartbeat, 1, 1},
	{Route, 1, 1}, {Partitions, 1, 1}, {StreamStats, 1, 1}, {CreateSuperStream, 1, 1}, {DeleteSuperStream, 1, 1},
	{ResolveOffsetSpec, 1, 1}}
