package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// usage is the time that a process has spent. Unlike elapsed time, neither part depends much on the load of the machine.
type usage struct {
	cpu  time.Duration
	idle time.Duration // none of its threads could run
}

// supervise runs a command, and kills its process group if it exceeds a limit. In that case, it says which one.
func supervise(cmd *exec.Cmd, limit usage) (used usage, exceeded string, err error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = time.Second // a process that the test has started can keep the output open
	if err := cmd.Start(); err != nil {
		return usage{}, "", err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	const interval = 50 * time.Millisecond
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case err := <-exited:
			used.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
			return used, exceeded, err
		case <-ticker.C:
		}
		cpu, runnable := inspect(cmd.Process.Pid)
		if !runnable {
			used.idle += interval
		}
		switch {
		case cpu > limit.cpu:
			exceeded = fmt.Sprintf("exceeded %v of CPU time", limit.cpu.Round(interval))
		case used.idle > limit.idle:
			exceeded = fmt.Sprintf("waited for more than %v", limit.idle)
		default:
			continue
		}
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have exited meanwhile
	}
}

// inspect returns the CPU time of a process's threads, and reports whether one of them is running or waiting for a
// core or the disk. Without /proc, every process appears idle.
func inspect(pid int) (cpu time.Duration, runnable bool) {
	const state, user, system, tick = 0, 11, 12, 10 * time.Millisecond // see proc_pid_stat(5)
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, path := range threads {
		data, _ := os.ReadFile(path)
		fields := bytes.Fields(data[bytes.LastIndexByte(data, ')')+1:])
		if len(fields) <= system {
			continue
		}
		runnable = runnable || bytes.ContainsAny(fields[state], "RD")
		for _, field := range fields[user : system+1] {
			ticks, _ := strconv.Atoi(string(field))
			cpu += time.Duration(ticks) * tick
		}
	}
	return cpu, runnable
}
