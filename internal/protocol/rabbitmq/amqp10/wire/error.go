package wire

import (
	"fmt"
	"strings"

	"trine/internal/protocol/rabbitmq/encoding"
)

// Condition is the symbol that classifies an error.
type Condition string

// The conditions of sections 2.8.15 to 2.8.18 of the standard that the server sends.
const (
	InternalError         Condition = "amqp:internal-error"
	NotFound              Condition = "amqp:not-found"
	UnauthorizedAccess    Condition = "amqp:unauthorized-access"
	DecodeError           Condition = "amqp:decode-error"
	ResourceLimitExceeded Condition = "amqp:resource-limit-exceeded"
	NotAllowed            Condition = "amqp:not-allowed"
	InvalidField          Condition = "amqp:invalid-field"
	NotImplemented        Condition = "amqp:not-implemented"
	ResourceLocked        Condition = "amqp:resource-locked"
	PreconditionFailed    Condition = "amqp:precondition-failed"
	ResourceDeleted       Condition = "amqp:resource-deleted"
	IllegalState          Condition = "amqp:illegal-state"
	FrameSizeTooSmall     Condition = "amqp:frame-size-too-small"
	FramingError          Condition = "amqp:connection:framing-error"
	WindowViolation       Condition = "amqp:session:window-violation"
	HandleInUse           Condition = "amqp:session:handle-in-use"
	UnattachedHandle      Condition = "amqp:session:unattached-handle"
	TransferLimitExceeded Condition = "amqp:link:transfer-limit-exceeded"
	MessageSizeExceeded   Condition = "amqp:link:message-size-exceeded"
)

// Error is the reason for ending a connection, session or link, or for rejecting a message.
type Error struct {
	Condition   Condition
	Description string
	Info        encoding.Value // a map, or null
}

// descriptionMax limits a description in bytes, because it may quote the client's input.
const descriptionMax = 1024

// Errorf returns an Error with a formatted description, which is valid UTF-8 of limited length.
func Errorf(c Condition, format string, args ...any) *Error {
	text := fmt.Sprintf(format, args...)
	if len(text) > descriptionMax {
		text = text[:descriptionMax] + "..."
	}
	return &Error{Condition: c, Description: strings.ToValidUTF8(text, "?")}
}

func (e *Error) Error() string {
	if e.Description == "" {
		return string(e.Condition)
	}
	return string(e.Condition) + ": " + e.Description
}

// append appends the error, or null if e is nil.
func (e *Error) append(b []byte) []byte {
	if e == nil {
		return encoding.AppendNull(b)
	}
	b, start := beginFields(b, encoding.ErrorList)
	b = encoding.AppendSymbol(b, e.Condition)
	b = appendOptionalString(b, e.Description)
	b = encoding.AppendValue(b, e.Info)
	return encoding.EndFields(b, start)
}

// readError reads an error field. It returns nil if the field is null.
func readError(r *encoding.Reader) *Error {
	v := r.Typed(encoding.TypeList)
	if v.IsNull() {
		return nil
	}
	fields := v.Elements()
	e := &Error{Condition: Condition(fields.Text()), Description: string(fields.Text()), Info: readMap(&fields)}
	r.Fail(fields.Err())
	return e
}
