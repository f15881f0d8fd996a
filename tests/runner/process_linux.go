package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// gracePeriod is the time between SIGTERM and SIGKILL, in which scripts and drills remove what they have set up.
var gracePeriod = 15 * time.Second

// supervise runs a command until it exits or ctx ends, and returns once none of its descendants is left.
//
// Brokers run in process groups and sessions of their own, and outlive the scripts that start them. This process
// therefore adopts all orphans, and must have no other children meanwhile.
func supervise(ctx context.Context, cmd *exec.Cmd) error {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("failed to become a subreaper: %w", err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that Ctrl-C reaches only this process
	if err := cmd.Start(); err != nil {
		return err
	}
	exited, allGone := make(chan syscall.WaitStatus, 1), make(chan struct{})
	go func() {
		defer close(allGone)
		for shell := cmd.Process.Pid; ; {
			var status syscall.WaitStatus
			if pid, err := syscall.Wait4(-1, &status, 0, nil); err == syscall.ECHILD {
				return
			} else if pid == shell {
				exited <- status
				shell = 0 // its ID may be reused
			}
		}
	}()
	var failure error
	select {
	case <-ctx.Done():
		failure = context.Cause(ctx)
	case status := <-exited:
		if status.Signaled() {
			failure = fmt.Errorf("signal: %v", status.Signal())
		} else if status.ExitStatus() != 0 {
			failure = fmt.Errorf("exit status %d", status.ExitStatus())
		}
	}
	for signal, wait := syscall.SIGTERM, gracePeriod; ; signal, wait = syscall.SIGKILL, 100*time.Millisecond {
		for _, pid := range descendants() {
			_ = syscall.Kill(pid, signal) // it may have exited already
		}
		select {
		case <-allGone:
			return failure
		case <-time.After(wait):
		}
	}
}

// descendants returns the IDs of the children of this process, of their children, and so on.
func descendants() []int {
	children := map[int][]int{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, notProcess := strconv.Atoi(entry.Name())
		stat, gone := os.ReadFile("/proc/" + entry.Name() + "/stat")
		if notProcess != nil || gone != nil {
			continue
		}
		var state string
		var parent int
		if _, err := fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &state, &parent); err == nil {
			children[parent] = append(children[parent], pid)
		}
	}
	all := children[os.Getpid()]
	for i := 0; i < len(all); i++ {
		all = append(all, children[all[i]]...)
	}
	return all
}
