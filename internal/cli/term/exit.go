package term

import (
	"errors"
	"fmt"
)

// ExitCode is an error that ends the program with that code and prints nothing.
type ExitCode int

func (c ExitCode) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// Exit codes of trine check and trine doctor. They follow the convention of monitoring plugins.
const (
	ExitOK = iota
	ExitDegraded
	ExitCritical
	ExitUnknown
)

// ErrReported makes a command fail without a further message, because it has already printed the problem.
var ErrReported = errors.New("error already reported")
