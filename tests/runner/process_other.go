//go:build !linux

package main

import (
	"context"
	"errors"
	"os/exec"
)

func supervise(context.Context, *exec.Cmd) error {
	return errors.New("the release check requires Linux")
}
