package errcode

import (
	"errors"
	"fmt"
)

// Error is an error whose code and message are sent to the client unchanged.
type Error struct {
	Code    int16
	Message string
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error with a formatted message.
func Errorf(code int16, format string, args ...any) error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

// Is reports whether err is an *Error with a code.
func Is(err error, code int16) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}

// Explain returns the code and the message for the result of an administrative request. err may be nil.
func Explain(err error) (code int16, message *string) {
	if err == nil {
		return None, nil
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code, new(err.Error())
	}
	return ForAdmin(err), new(err.Error())
}
