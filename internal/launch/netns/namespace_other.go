//go:build !linux

package netns

import (
	"errors"
	"os"
	"time"
)

var errNotLinux = errors.New("test networks require Linux")

// Available returns an error, because only Linux has network namespaces.
func Available() error { return errNotLinux }

// Isolate returns an error, because only Linux has network namespaces.
func Isolate() error { return errNotLinux }

// IsolateWithMounts returns an error, because only Linux has network namespaces.
func IsolateWithMounts() error { return errNotLinux }

// CheckPrivate returns nil, because Available reports the error.
func CheckPrivate() error { return nil }

func newNamespace() (*os.File, error)     { return nil, errNotLinux }
func join(*os.File) error                 { return errNotLinux }
func within(*os.File, func() error) error { return errNotLinux }
func openTap(string) (*os.File, error)    { return nil, errNotLinux }
func sleepUntil(due time.Time)            { time.Sleep(time.Until(due)) }
