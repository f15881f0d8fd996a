package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/recovery"
	wire "trine/internal/peerwire"
)

func TestHelloIsJudgedByEachRule(t *testing.T) {
	const newest = core.ClusterVersion
	type change = func(*testing.T, *member, *wire.Hello)
	hello := func(fn func(*wire.Hello)) change { return func(_ *testing.T, _ *member, h *wire.Hello) { fn(h) } }
	node := func(fn func(*member)) change { return func(_ *testing.T, m *member, _ *wire.Hello) { fn(m) } }
	purpose := func(p wire.Purpose) change { return hello(func(h *wire.Hello) { h.Purpose = p }) }
	cluster := func(id uint64) change { return hello(func(h *wire.Hello) { h.Cluster = id }) }
	from := func(p core.Peer) change { return hello(func(h *wire.Hello) { h.Peer = p }) }
	bulk := func(count, index int) change {
		return hello(func(h *wire.Hello) { h.Bulk, h.BulkIndex = count, index })
	}
	versions := func(own, knows, announced int) change {
		return func(_ *testing.T, m *member, h *wire.Hello) {
			m.view.version.Store(int64(own))
			h.Knows, h.Version = knows, announced
		}
	}
	connected := func(silence time.Duration) change {
		return func(t *testing.T, m *member, _ *wire.Hello) {
			m.timeout.Store(int64(5 * core.Second))
			m.addLink(t, 1, 1)
			pass(silence)
		}
	}
	recovered := func(former uint64, lost core.NodeID) change {
		return node(func(m *member) {
			m.survived.Store(&recovery.File{Former: []uint64{former}, Lost: []recovery.Place{{Node: lost}}})
		})
	}
	alone, control := node(func(m *member) { m.cluster.Store(0) }), purpose(wire.ForControl)
	queries, listens := purpose(wire.ForQueries), node(func(m *member) { m.Queries() })
	laterRun := hello(func(h *wire.Hello) { h.Disk, h.DiskRun = 102, nextRun })
	brokenDisk := node(func(m *member) { m.disk.fail("mark", errInjected) })
	for name, c := range map[string]struct {
		changes []change
		want    wire.Refusal
		text    string
	}{
		"probe":                          {},
		"join":                           {changes: []change{purpose(wire.ForJoin), cluster(0)}},
		"no cluster here":                {changes: []change{alone, cluster(6), versions(newest, core.OldestVersion, 0), laterRun}},
		"no cluster on either side":      {changes: []change{alone, cluster(0), laterRun}},
		"declared lost":                  {[]change{recovered(4, 1), cluster(4)}, wire.LeftBehind, "node 1 was declared lost"},
		"missed the recovery":            {[]change{recovered(4, 3), cluster(4)}, wire.LeftBehind, "recover --lost 3`"},
		"unrelated to the recovery":      {[]change{recovered(4, 3), cluster(6)}, wire.WrongCluster, ""},
		"recovered with the same ID":     {changes: []change{recovered(5, 3)}},
		"release just suffices":          {changes: []change{versions(core.OldestVersion, core.OldestVersion, newest)}},
		"previous release, not raised":   {changes: []change{versions(3, core.OldestVersion, 3)}},
		"earlier release, not raised":    {[]change{versions(17, 17, 17)}, wire.WrongVersion, "stop all nodes before you upgrade them, or upgrade to 0.13.0 first"},
		"earlier release, raised":        {[]change{versions(18, 17, 17)}, wire.WrongVersion, "node 1 runs a release before 0.13.0; upgrade that node"},
		"earlier release, other cluster": {[]change{versions(17, 17, 17), cluster(6)}, wire.WrongVersion, "upgrade that node"},
		"its release is too old":         {[]change{versions(19, 18, newest)}, wire.WrongVersion, "version 19, but the release on node 1 supports up to 18"},
		"this release is too old":        {[]change{versions(3, newest+1, newest+1)}, wire.WrongVersion, fmt.Sprint("node 2 supports up to ", newest)},
		"removed disk":                   {[]change{node(func(m *member) { m.setNodes(core.NodeInfo{Former: []core.DiskID{101}}) })}, wire.Removed, "node 1 was removed"},
		"knows a later run":              {[]change{laterRun}, wire.NotReady, ErrForgot.Error()},
		"later run of another disk":      {changes: []change{hello(func(h *wire.Hello) { h.Disk, h.DiskRun = 7, nextRun })}},
		"later run, no cluster":          {changes: []change{laterRun, cluster(0)}},
		"no node ID":                     {[]change{from(process(0, 1))}, wire.Misplaced, "missing"},
		"no disk ID":                     {[]change{from(core.Peer{Node: 1, Incarnation: 1})}, wire.Misplaced, "missing"},
		"no process ID":                  {[]change{from(process(1, 0))}, wire.Misplaced, "missing"},
		"own node ID":                    {[]change{from(core.Peer{Node: 2, Disk: 7, Incarnation: 1})}, wire.Cloned, "both processes"},
		"connected process":              {changes: []change{connected(0)}},
		"clone":                          {[]change{connected(time.Second - 1), from(core.Peer{Node: 1, Disk: 7, Incarnation: 2})}, wire.Cloned, "already connected"},
		"previous one is silent":         {[]change{connected(time.Second), from(process(1, 2))}, wire.NotReady, "lease"},
		"previous one has failed":        {[]change{connected(5 * time.Second), from(process(1, 2))}, wire.Accepted, "down 1 gone=false"},
		"link":                           {changes: []change{control, bulk(pace.BulkMax+1, -1)}},
		"link, no cluster here":          {[]change{control, alone}, wire.NotReady, ""},
		"link, no cluster there":         {[]change{control, cluster(0)}, wire.NotReady, ""},
		"link, stopped":                  {[]change{control, node(func(m *member) { m.fail(nil) })}, wire.NotReady, ""},
		"link, failed mark":              {[]change{control, versions(0, newest, newest), brokenDisk}, wire.NotReady, "injected"},
		"last bulk connection":           {changes: []change{purpose(wire.ForBulk), bulk(pace.BulkMax, pace.BulkMax-1)}},
		"queries":                        {changes: []change{queries, listens}},
		"queries, no listener":           {[]change{queries}, wire.NotReady, "queries"},
		"queries, closed listener":       {[]change{queries, node(func(m *member) { m.Queries().Close() })}, wire.NotReady, "queries"},
		"queries, no cluster here":       {[]change{queries, listens, alone}, wire.NotReady, "queries"},
		"queries, no cluster there":      {[]change{queries, listens, cluster(0)}, wire.NotReady, "queries"},
	} {
		simulateCase(t, name, func(t *testing.T) {
			m, h := idle(t, setup{}), helloFrom(1, wire.ForProbe)
			for _, change := range c.changes {
				change(t, m, &h)
			}
			got, text := m.judge(h)
			if text += m.queued(); got != c.want || !strings.Contains(text, c.text) {
				t.Errorf("got %v, %q; want %v, %q", got, text, c.want, c.text)
			}
			check(t, "stopped for an earlier release", strings.Contains(fmt.Sprint(m.Err()), "rolling upgrade"), name == "earlier release, not raised")
			check(t, "stopped for an older copy", errors.Is(m.Err(), ErrForgot), name == "knows a later run")
		})
	}
}

// answering returns an address at which each Hello gets the answer. The connection stays open until the caller closes it.
func answering(t *testing.T, answer func(wire.Hello) wire.Hello) string {
	return serve(t, func(c net.Conn) {
		if h, err := readHello(c); err == nil {
			c.Write(wire.AppendHello(nil, answer(h)))
			io.Copy(io.Discard, c)
		}
	})
}

func TestAnswerToAHelloIsVerified(t *testing.T) {
	const tooNew = core.ClusterVersion + 1
	wrongNode := func(h *wire.Hello) { h.Refusal, h.Text, h.Peer.Node = wire.WrongNode, "details", 4 }
	for name, c := range map[string]struct {
		change            func(*wire.Hello)
		purpose           wire.Purpose
		named, stale      bool
		want, calls, hint string
	}{
		"control":           {change: func(h *wire.Hello) { h.Version = 3 }, calls: "mark 3"},
		"bulk":              {change: func(h *wire.Hello) { h.Version = 3 }, purpose: wire.ForBulk, calls: "mark 3"},
		"join":              {change: func(h *wire.Hello) { h.Version = 3 }, purpose: wire.ForJoin},
		"wrong IP address":  {change: wrongNode, want: "rejected by node 4: node ID mismatch: details"},
		"outdated name":     {change: wrongNode, named: true, stale: true, want: "rejected by node 4"},
		"refusal by name":   {change: func(h *wire.Hello) { h.Refusal, h.Newest = wire.Cloned, 1 }, named: true, want: "already connected"},
		"another cluster":   {change: func(h *wire.Hello) { h.Refusal, h.Cluster = wire.WrongCluster, 6 }, want: "mismatch"},
		"needs a secret":    {change: func(h *wire.Hello) { h.Refusal, h.Cluster = wire.WrongCluster, 0 }, want: "mismatch", hint: hintSecret},
		"no cluster yet":    {change: func(h *wire.Hello) { h.Refusal, h.Cluster = wire.NotReady, 0 }, want: "not ready"},
		"left behind":       {change: func(h *wire.Hello) { h.Refusal, h.Cluster = wire.WrongCluster, 4 }, want: "not ready"},
		"old protocol":      {change: func(h *wire.Hello) { h.Oldest, h.Newest, h.Version = 1, 2, tooNew }, want: "protocol versions 1 to 2"},
		"new cluster":       {change: func(h *wire.Hello) { h.Version, h.Disk, h.DiskRun = tooNew, 102, nextRun }, want: "upgrade that node"},
		"knows a later run": {change: func(h *wire.Hello) { h.Disk, h.DiskRun, h.Peer.Node = 102, nextRun, 4 }, want: ErrForgot.Error(), calls: "forget"},
		"another node":      {change: func(h *wire.Hello) { h.Peer.Node = 4 }, want: "found node 4"},
	} {
		simulateCase(t, name, func(t *testing.T) {
			m := idle(t, setup{lookup: lookupOwnHost})
			must(t, m.listen())
			m.survived.Store(&recovery.File{Former: []uint64{4}})
			m.setNodes(core.NodeInfo{Peer: process(1, 1), DiskRun: 8}, core.NodeInfo{Peer: process(3, 1), DiskRun: 9})
			answer := helloFrom(3, c.purpose)
			c.change(&answer)
			address := answering(t, func(h wire.Hello) wire.Hello {
				check(t, "request", list(h.Disk, h.DiskRun, h.Endpoint, h.Address), list(103, 9, m.Address(), m.Address()))
				return answer
			})
			if c.named {
				address = byName(address)
			}
			h := m.hello(c.purpose)
			h.Calls = 3
			conn, back, err := m.dialHello(address, h)
			if checkError(t, "dial", err, c.want); err == nil {
				conn.Close()
			}
			check(t, "answer and disk", list(back.Peer, m.disk.recorded()), list(answer.Peer, c.calls))
			if r, ok := errors.AsType[*refused](err); ok {
				check(t, "refusal", list(r.stale, r.hint), list(c.stale, c.hint))
			}
		})
	}
}

func TestHandshakeEndsWithItsTimeoutOrWithTheNode(t *testing.T) {
	_, client := ownCA(t)
	for _, cfg := range []*tls.Config{nil, client} {
		simulate(t, func(t *testing.T) {
			m := idle(t, setup{change: func(c *Config) { c.ClientTLS = cfg }})
			silent := serve(t, func(c net.Conn) { io.Copy(io.Discard, c) })
			for failure, want := range map[core.Time]time.Duration{0: time.Second, 3 * core.Second: 3 * time.Second, core.Minute: handshakeLimit} {
				m.timeout.Store(int64(failure))
				began := time.Now()
				_, _, err := m.dialHello(silent, wire.Hello{})
				check(t, "timeout", list(time.Since(began), memNetworkOf(t).takeDials()[0].timeout, timedOut(err), errors.Is(err, errTLSTimeout)),
					list(want, want/2, true, cfg != nil))
			}
			time.AfterFunc(time.Millisecond, func() { m.fail(nil) })
			_, _, err := m.dialHello(silent, wire.Hello{})
			checkError(t, "stopped node", err, "closed")
		})
	}
}

func TestStopInterruptsEveryWaitForAPeer(t *testing.T) {
	for name, wait := range map[string]func(*member, *peer){
		"probe":      func(_ *member, p *peer) { p.connect() },
		"path check": func(_ *member, p *peer) { p.diagnoseTLSTimeout() },
		"recovery":   func(m *member, _ *peer) { m.askMeet(3, &recovery.File{}, &recovery.Disk{}) },
	} {
		simulateCase(t, name, func(t *testing.T) {
			address := answering(t, func(wire.Hello) wire.Hello {
				answer := helloFrom(3, wire.ForControl)
				answer.Probe = wire.ProbeRequired
				return answer
			})
			m, began := idle(t, setup{peers: map[core.NodeID]string{3: address}}), time.Now()
			time.AfterFunc(time.Millisecond, func() { m.fail(nil) })
			wait(m, m.addPeer(3, address))
			check(t, "wait and events", list(time.Since(began), m.queued()), "1ms")
		})
	}
}

func TestListenerLimitsSilentCallers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		must(t, m.listen())
		for range 2 {
			var accepted []*memConn
			for range greetingMax + 1 {
				accepted = append(accepted, dial(t, m.Address()).(*memConn).other)
			}
			pass(time.Second - 1)
			check(t, "last two are closed", list(accepted[greetingMax-1].isClosed(), accepted[greetingMax].isClosed()), "false true")
			pass(1)
			check(t, "after the timeout", list(accepted[0].isClosed(), m.greeting.Load(), m.logged.text()), "true 0")
		}
		c := dial(t, m.Address()).(*memConn)
		pass(0)
		began := time.Now()
		m.Close()
		check(t, "Close", list(time.Since(began), c.other.isClosed(), m.logged.text()), "0s true")
	})
}

func TestListenerLogsOnlyWhatAnOperatorMustCorrect(t *testing.T) {
	encoded := func(change func(*wire.Hello)) string {
		h := helloFrom(1, wire.ForProbe)
		change(&h)
		return string(wire.AppendHello(nil, h))
	}
	good := encoded(func(*wire.Hello) {})
	for request, want := range map[string]string{
		"": "", "TRI": "", good[:20]: "", good: "",
		"GET / HTTP/1.1":                                             "not a Trine cluster port",
		good[:20] + "?" + good[21:]:                                  "checksum mismatch",
		string([]byte{tlsRecord, 3, 1}):                              "this node has neither",
		encoded(func(h *wire.Hello) { h.Newest = 1 }):                "no common protocol version",
		encoded(func(h *wire.Hello) { h.Peer.Node = 2 }):             "already connected",
		encoded(func(h *wire.Hello) { h.Purpose = wire.ForQueries }): "",
		encoded(func(h *wire.Hello) { h.Purpose = 77 }):              "",
		encoded(func(h *wire.Hello) { h.Peer.Disk = 66 }):            "removed from the cluster",
	} {
		simulate(t, func(t *testing.T) {
			m := idle(t, setup{})
			m.setNodes(core.NodeInfo{Former: []core.DiskID{66}})
			must(t, m.listen())
			for range 2 {
				c := dial(t, m.Address())
				io.WriteString(c, request)
				c.Close()
			}
			if pass(0); m.logCount("\n") != min(len(want), 1) || !m.logged.has(want) {
				t.Errorf("%q: got the log %q, want %q", request, m.logged.text(), want)
			}
		})
	}
	check(t, "kinds of errors", list(sortOf(errors.New("bad length 12 of 3")), sortOf(errors.New("7 bytes")), sortOf(io.EOF)), "bad length   EOF")
}

func TestAnswerTellsOnlyMembersAboutTheCluster(t *testing.T) {
	server, _ := ownCA(t)
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{shards: offering(3)})
		must(t, m.listen())
		m.setNodes(core.NodeInfo{Peer: process(1, 1), DiskRun: 9}, core.NodeInfo{Peer: process(3, 1)})
		m.bornVersion.Store(4)
		lower, higher := m.addPeer(1, "127.0.0.1:1"), m.addPeer(3, "127.0.0.1:3")
		ask := func(id core.NodeID, purpose wire.Purpose, bulk int) string {
			h := helloFrom(id, purpose)
			h.Bulk, h.Probe = bulk, wire.ProbeOptional
			a := call(t, m.Address(), h)
			pass(0)
			return list(a.Refusal, a.Cluster, a.Address != "", a.Version, a.Disk, a.DiskRun, a.Bulk, a.Probe, signaled(lower.kick), signaled(higher.kick))
		}
		check(t, "small offer", ask(1, wire.ForControl, 2), "accepted 5 true 4 101 9 2 1 false false")
		check(t, "large offer", ask(1, wire.ForControl, 8), "accepted 5 true 4 101 9 3 1 false false")
		check(t, "refused offer", ask(3, wire.ForControl, 8), "unexpected request 5 true 4 0 0 0 0 false false")
		check(t, "probe by the dialer", ask(1, wire.ForProbe, 8), "accepted 5 true 4 101 9 0 1 false false")
		check(t, "request to dial", ask(3, wire.ForProbe, 0), "accepted 5 true 4 0 0 0 1 false true")
		m.cfg.ServerTLS = server
		check(t, "without a certificate", ask(1, wire.ForProbe, 0), "cluster ID mismatch 0 false 4 0 0 0 0 false false")
	})
}

func TestCertificateFailuresAreRetriedAndExplained(t *testing.T) {
	simulate(t, func(t *testing.T) {
		server, client := ownCA(t)
		_, stranger := ownCA(t)
		m := idle(t, setup{id: 3, listen: ownHost + ":0", change: func(c *Config) {
			c.ServerTLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return server, nil }}
		}})
		must(t, m.listen())
		current, _ := m.cfg.ServerTLS.GetConfigForClient(nil)
		check(t, "full records", list(current.DynamicRecordSizingDisabled, server.DynamicRecordSizingDisabled), "true false")
		roots := stranger.RootCAs
		caller := idle(t, setup{change: func(c *Config) { c.ClientTLS, c.Roots = client, func() *x509.CertPool { return roots } }})
		_, _, err := caller.dialHello(m.Address(), caller.hello(wire.ForProbe))
		r, _ := errors.AsType[*refused](err)
		if pass(0); r == nil || !r.soft || !strings.HasPrefix(r.text, "tls: failed to verify") || !m.logged.has("does not trust this node") {
			t.Errorf("unknown authority: %v; the peer logs %q", err, m.logged.text())
		}
		roots = client.RootCAs
		c, _, err := caller.dialHello(m.Address(), caller.hello(wire.ForProbe))
		must(t, err)
		c.Close()
		check(t, "shared configuration", caller.cfg.ClientTLS.ServerName, "")

		c = dial(t, m.Address())
		c.Write([]byte{tlsRecord, 99, 99, 0, 0})
		pass(0)
		check(t, "invalid record", list(m.logCount("does not look like a TLS handshake"), m.logCount("\n")), "1 2")

		caller.cfg.PlainToo = true
		memNetworkOf(t).takeDials()
		h := caller.hello(wire.ForProbe)
		h.Cluster = 6
		_, _, err = caller.dialHello(m.Address(), h)
		checkError(t, "refusal over TLS", err, "belongs to cluster")
		check(t, "attempts", len(memNetworkOf(t).takeDials()), 1)
	})
}

func TestFailedDialProvesAnExitOnlyWithEvidence(t *testing.T) {
	const gone = "down 3 gone=true"
	for name, c := range map[string]struct {
		back wire.Hello
		err  error
		want string
	}{
		"refused":      {err: syscall.ECONNREFUSED, want: gone},
		"timeout":      {err: syscall.ETIMEDOUT},
		"same process": {back: wire.Hello{Peer: process(3, 1)}},
		"new process":  {back: wire.Hello{Peer: process(3, 2)}, want: gone},
		"another node": {back: wire.Hello{Peer: process(4, 2)}},
		"suspended":    {back: wire.Hello{Peer: process(3, 1), Probe: wire.ProbeSuspended}, want: "probe failed 3"},
	} {
		m := idle(t, setup{})
		p := m.addPeer(3, "")
		p.last = process(3, 1)
		p.failed(c.back, c.err)
		check(t, name, m.queued(), c.want)
	}
}

// Each write of a link's handshakes and probes fails once. No attempt may leave a connection behind.
func TestLinkIsEstablishedAfterAnyFailedWrite(t *testing.T) {
	for n, failed := 1, true; failed && !t.Failed(); n++ {
		simulate(t, func(t *testing.T) {
			a, b := pairOffering(t, 2, 2, "")
			network := memNetworkOf(t)
			pass(time.Second)
			network.locked(func() { network.failIn = n })
			a.onlyLink(t).reset(0)
			pass(time.Minute)
			network.locked(func() { failed = network.failIn <= 0 })
			check(t, fmt.Sprint("write ", n), list(a.Connected(2), b.Connected(1), network.open(), a.script.count("probe failed 2")), "true true 6 0")
		})
	}
}

func TestLinkStaysDownWhileLargePacketsAreLost(t *testing.T) {
	for _, secured := range []bool{false, true} {
		for resets := range 2 {
			simulate(t, func(t *testing.T) {
				server, client := ownCA(t)
				free, network := freeAddresses(t, 2), memNetworkOf(t)
				var ms []*member
				for i, address := range free {
					ms = append(ms, mustStart(t, setup{id: core.NodeID(i + 1), listen: address, peers: map[core.NodeID]string{1: free[0], 2: free[1]},
						change: func(c *Config) {
							if secured {
								c.ServerTLS, c.ClientTLS = server, client
							}
						}}))
				}
				pass(time.Second)
				network.locked(func() { network.mtu = 1000 })
				other := ms[1-resets].onlyLink(t).of
				other.mu.Lock() // it must not dial before the reset has demanded a probe
				ms[resets].onlyLink(t).reset(0)
				other.mu.Unlock()
				pass(3 * probeTimeout)
				check(t, "links and reports", list(ms[0].script.count("up 2"), ms[0].script.count("probe failed 2") > 0), "1 true")
				network.locked(func() { network.mtu = 0 })
				pass(time.Minute)
				check(t, "after the repair", list(ms[0].script.count("up 2"), ms[1].script.count("up 1"), network.open(),
					ms[resets].onlyLink(t).of.probeMode()), list(2, 2, 4, wire.ProbeOptional))
			})
		}
	}
}

func TestProbeModeOfAnAnswerIsTheStricterOne(t *testing.T) {
	const none, optional, required, suspended = wire.ProbeUnsupported, wire.ProbeOptional, wire.ProbeRequired, wire.ProbeSuspended
	for _, c := range []struct {
		purpose     wire.Purpose
		theirs, own wire.ProbeMode // own is none for an unknown peer
		want        string
	}{
		{wire.ForControl, none, suspended, "0 accepted"},
		{wire.ForControl, required, none, "2 accepted"},
		{wire.ForControl, required, optional, "2 accepted"},
		{wire.ForControl, optional, required, "2 accepted"},
		{wire.ForBulk, optional, suspended, "1 accepted"},
		{wire.ForControl, optional, suspended, "3 not ready probe failed 1"},
		{wire.ForProbe, suspended, optional, "3 accepted probe failed 1"},
	} {
		m, h := idle(t, setup{}), helloFrom(1, c.purpose)
		if h.Probe = c.theirs; c.own != none {
			p := m.addPeer(1, "")
			if p.needsProbe = c.own == required; c.own == suspended {
				p.suspendedUntil = time.Now().Add(time.Hour)
			}
		}
		var answer wire.Hello
		m.answerProbeMode(h, &answer)
		check(t, list(c), list(answer.Probe, answer.Refusal, m.queued()), c.want)
	}
}

func TestPathCheckReportsWhyItFailed(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m, network := idle(t, setup{}), memNetworkOf(t)
		must(t, m.listen())
		run := func(address string, took time.Duration, want string) {
			t.Helper()
			began, c := time.Now(), dial(t, address).(*memConn)
			checkError(t, "check", checkPath(t.Context(), c, time.Second), want)
			pass(0)
			check(t, "duration and closed ends", list(time.Since(began), c.isClosed(), c.other.isClosed()), list(took, true, true))
		}
		run(m.Address(), 0, "")
		for write, want := range []string{"broken pipe", "EOF", "broken pipe", "EOF"} {
			network.locked(func() { network.failIn = write + 1 })
			run(m.Address(), 0, want)
		}
		m.pathChecks.Store(pathChecksMax)
		run(m.Address(), 0, "too many checks")
		m.pathChecks.Store(0)
		network.locked(func() { network.mtu = 1000 })
		run(m.Address(), probeTimeout, ErrLargePacketsLost.Error())
		run(serve(t, func(c net.Conn) { io.Copy(io.Discard, c) }), time.Second, "timeout")

		p := m.addPeer(3, "127.0.0.1:1")
		p.diagnoseTLSTimeout()
		network.locked(func() { network.mtu = 0 })
		p.address = m.Address()
		p.diagnoseTLSTimeout()
		check(t, "TLS timeouts with other causes", m.queued(), "")
	})
	checkError(t, "no listener", CheckPath(t.Context(), freeAddresses(t, 1)[0]), "refused")
}

func TestQueryConnectionOutlivesTheHandshakeTimeout(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := idle(t, setup{id: 1}), idle(t, setup{})
		must(t, b.listen())
		a.addPeer(2, b.Address())
		l := b.Queries()
		ignored, err := a.Call(2)
		must(t, err)
		defer ignored.Close()
		pass(time.Second)
		check(t, "closed without Accept", ignored.(*memConn).other.isClosed(), true)
		out, err1 := a.Call(2)
		in, err2 := l.Accept()
		must(t, err1, err2)
		pass(time.Hour)
		_, err1 = out.Write([]byte{1})
		_, err2 = in.Read(make([]byte, 1))
		must(t, err1, err2, in.Close(), out.Close(), l.Close())
		_, err = l.Accept()
		checkError(t, "closed listener", err, "closed")
	})
}
