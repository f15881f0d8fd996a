package server

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"testing"
)

func TestAPortIsProbedWithoutAcceptingAnybody(t *testing.T) {
	for _, host := range []string{"127.0.0.1:0", ":0"} {
		l, err := net.Listen("tcp", host)
		if err != nil {
			t.Fatal(err)
		}
		at := l.Addr().String()
		if err := bound(at); !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatalf("%s, where somebody listens: %v", at, err)
		}
		l.Close()
		var dialling sync.WaitGroup
		dialling.Go(func() {
			for range 500 {
				if c, err := net.Dial("tcp", at); err == nil {
					c.Close()
					t.Errorf("%s took a client in", at)
					return
				}
			}
		})
		for range 500 {
			if err := bound(at); err != nil {
				t.Fatalf("%s, where nobody listens: %v", at, err)
			}
		}
		dialling.Wait()
	}
}
