package server

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"trine/internal/launch"
)

// devState is the file by which other terminals find a running trine dev. It is
// readable by its owner alone: whoever knows the token may kill the nodes.
type devState struct {
	PID     int      `json:"pid"`
	Control string   `json:"control"` // host:port of the desk
	Token   string   `json:"token"`
	HTTP    []string `json:"http"` // of the nodes
}

const stateFile = "dev.json"

// desk takes the orders of other terminals: one line in, one line out.
type desk struct {
	d     *devCluster
	l     net.Listener
	token string
	file  string
	wait  sync.WaitGroup
}

func openDesk(d *devCluster) (*desk, error) {
	file := filepath.Join(d.data, stateFile)
	if s, err := readState(d.data); err == nil {
		if c, err := net.DialTimeout("tcp", s.Control, time.Second); err == nil {
			c.Close()
			return nil, fmt.Errorf("trine dev is already running in %s (pid %d); stop it, or choose another directory with --data",
				d.data, s.PID)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	k := &desk{d: d, l: l, token: rand.Text(), file: file}
	s := devState{PID: os.Getpid(), Control: l.Addr().String(), Token: k.token}
	for _, c := range d.configs {
		s.HTTP = append(s.HTTP, c.HTTP.Listen)
	}
	b, err := json.Marshal(s)
	if err == nil {
		err = os.WriteFile(file, append(b, '\n'), 0o600)
	}
	if err != nil {
		l.Close()
		return nil, err
	}
	k.wait.Go(k.accept) // close waits
	return k, nil
}

func (k *desk) close() {
	k.l.Close()
	k.wait.Wait()
	os.Remove(k.file)
}

func (k *desk) accept() {
	for {
		c, err := k.l.Accept()
		if err != nil {
			return
		}
		k.wait.Go(func() { k.serve(c) }) // ends with its deadline; close waits
	}
}

func (k *desk) serve(c net.Conn) {
	defer c.Close()
	c.SetReadDeadline(time.Now().Add(5 * time.Second))
	line, err := bufio.NewReader(io.LimitReader(c, 4096)).ReadString('\n')
	if err != nil {
		return
	}
	token, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
	verb, arg, _ := strings.Cut(rest, " ")
	out, err := "", errors.New("invalid control token")
	if token == k.token {
		out, err = k.order(verb, arg)
	}
	if err != nil {
		fmt.Fprintf(c, "error %v\n", err)
		return
	}
	fmt.Fprintf(c, "ok %s\n", out)
}

// order carries out one verb on one node and says what it did.
func (k *desk) order(verb, arg string) (string, error) {
	id, err := strconv.Atoi(arg)
	if err != nil || id < 1 || id > len(k.d.procs) {
		return "", fmt.Errorf("unknown node %q (use 1 to %d)", arg, len(k.d.procs))
	}
	p := k.d.procs[id-1]
	if verb == "start" {
		if err := p.Start(); err != nil {
			return "", err
		}
		return fmt.Sprintf("node %d is ready (pid %d)", id, p.PID()), launch.Cluster{p}.WaitReady(context.Background(), readyMax)
	}
	pid := p.PID()
	if pid == 0 {
		return "", fmt.Errorf("node %d is not running; start it with: trine dev start %d", id, id)
	}
	switch verb {
	case "pid":
		return strconv.Itoa(pid), nil
	case "kill":
		return k.stopNode(p, id, syscall.SIGKILL, "was killed")
	case "stop":
		if p.Paused() {
			return "", fmt.Errorf("node %d is paused and cannot stop gracefully; run trine dev resume %d first, "+
				"or trine dev kill %d", id, id, id)
		}
		return k.stopNode(p, id, syscall.SIGTERM, "was stopped")
	case "pause":
		if p.Paused() {
			return "", fmt.Errorf("node %d is already paused; resume it with: trine dev resume %d", id, id)
		}
		ctx, cancel := context.WithTimeout(context.Background(), devStopTimeout)
		defer cancel()
		if err := p.Pause(ctx); err != nil {
			return "", fmt.Errorf("node %d (pid %d) has not stopped after %v, but can still stop later; cancel that with: trine dev resume %[1]d",
				id, pid, devStopTimeout)
		}
		return fmt.Sprintf("node %d was paused (pid %d); resume it with: trine dev resume %d", id, pid,
			id), nil
	case "resume":
		if !p.Paused() {
			return "", fmt.Errorf("node %d is not paused", id)
		}
		p.Signal(syscall.SIGCONT)
		return fmt.Sprintf("node %d was resumed (pid %d)", id, pid), nil
	}
	return "", fmt.Errorf("unknown control command %q", verb)
}

// stopNode sends a signal to a node, waits for it to exit, and returns the message for the user.
func (k *desk) stopNode(p *launch.Process, id int, s syscall.Signal, outcome string) (string, error) {
	pid := p.PID()
	p.Signal(s)
	ctx, cancel := context.WithTimeout(context.Background(), devStopTimeout)
	defer cancel()
	if errors.Is(p.Wait(ctx), context.DeadlineExceeded) {
		return "", fmt.Errorf("node %d is still running after %v; kill it with: trine dev kill %d", id, devStopTimeout, id)
	}
	restart := fmt.Sprintf("trine dev start %d", id)
	if k.d.temporary {
		restart += " --data " + k.d.data
	}
	return fmt.Sprintf("node %d %s (pid %d); restart it with: %s", id, outcome, pid, restart), nil
}

func readState(data string) (devState, error) {
	var s devState
	b, err := os.ReadFile(filepath.Join(data, stateFile))
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	return s, err
}

// control gives one order to the trine dev that runs on a directory.
func control(data, verb, arg string) (string, error) {
	s, err := readState(data)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("no development cluster is running in %s; start one with trine dev, "+
			"or specify its directory with --data", data)
	}
	if err != nil {
		return "", fmt.Errorf("read %s: %w", filepath.Join(data, stateFile), err)
	}
	c, err := net.DialTimeout("tcp", s.Control, 2*time.Second)
	if err != nil {
		return "", fmt.Errorf("the development cluster in %s (pid %d) is no longer running; restart it with trine dev: %w", data,
			s.PID, err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(readyMax + 5*time.Second))
	if _, err := fmt.Fprintf(c, "%s %s %s\n", s.Token, verb, arg); err != nil {
		return "", err
	}
	line, err := bufio.NewReader(c).ReadString('\n')
	if err != nil {
		return "", fmt.Errorf("no response from trine dev: %w", err)
	}
	kind, text, _ := strings.Cut(strings.TrimSpace(line), " ")
	if kind != "ok" {
		return "", errors.New(text)
	}
	return text, nil
}
