//go:build full

package messages

import (
	"bufio"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestControlCharactersAreEscapedOnlyOnATerminal(t *testing.T) {
	t.Parallel()
	const body = "\x1b[2J\xff\n"
	run(t, "", "queue create controls")
	run(t, body, "produce controls")
	if got := run(t, "", "consume controls --peek"); got != body {
		t.Errorf("a pipe received %q", got)
	}
	controller, terminal := openTerminal(t)
	p := command(t, "consume controls")
	p.Stdout = terminal
	check(t, p.Run())
	if got, err := bufio.NewReader(controller).ReadString('\r'); got != `\u001b[2J\xff`+"\r" {
		t.Errorf("a terminal received %q, %v", got, err)
	}
}

func TestUserWithoutPasswordIsPromptedOnATerminal(t *testing.T) {
	t.Parallel()
	run(t, "secret\n", "user create prompted --tags administrator")
	controller, terminal := openTerminal(t)
	p := command(t, "user list --user prompted")
	p.Stdin, p.Stderr = terminal, terminal
	_, err := controller.WriteString("secret\n")
	check(t, err)
	check(t, p.Run())
	contains(t, p.out.String(), "prompted")
}

func openTerminal(t *testing.T) (controller, terminal *os.File) {
	controller, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	t.Cleanup(func() { controller.Close() })
	check(t, unix.IoctlSetPointerInt(int(controller.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(controller.Fd()), unix.TIOCGPTN)
	check(t, err)
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	t.Cleanup(func() { terminal.Close() })
	return controller, terminal
}
