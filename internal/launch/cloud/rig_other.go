//go:build !linux

package cloud

import (
	"context"
	"errors"
	"time"

	"trine/internal/launch"
)

var errNotLinux = errors.New("emulated cloud volumes require Linux")

// Rig cannot be created on this system.
type Rig struct{}

// Available returns an error, because the emulation requires Linux.
func Available(string) error { return errNotLinux }

// New returns an error, because the emulation requires Linux.
func New(context.Context, string, Config) (*Rig, error) { return nil, errNotLinux }

// RunEmulator does nothing on this system.
func RunEmulator() {}

func (*Rig) Close() error                   { return nil }
func (*Rig) Dir() string                    { return "" }
func (*Rig) DataDir(int) string             { return "" }
func (*Rig) Attach(int, *launch.Process)    {}
func (*Rig) SetLimited(bool)                {}
func (*Rig) Usage() Usage                   { return Usage{} }
func (*Rig) TakeLateness() time.Duration    { return 0 }
func (*Rig) Sync() error                    { return errNotLinux }
func (*Rig) Evict() error                   { return errNotLinux }
func (*Rig) Degrade(int, Degradation) error { return errNotLinux }
func (*Rig) Check() error                   { return errNotLinux }
