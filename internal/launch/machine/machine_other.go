//go:build !linux

package machine

import (
	"errors"

	"trine/internal/launch"
)

var errUnsupported = errors.New("file system images require Linux")

// Machine is not supported on this system.
type Machine struct{}

// New returns an error.
func New(dir, fileSystem string) (*Machine, error) { return nil, errUnsupported }

func (*Machine) Attach(*launch.Process) {}
func (*Machine) Detach() error          { return errUnsupported }
func (*Machine) Reboot() error          { return errUnsupported }
func (*Machine) Mount() error           { return errUnsupported }
func (*Machine) Close()                 {}
