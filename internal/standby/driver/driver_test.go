package driver

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/service/links"
	"trine/internal/standby"
	"trine/internal/util/outbound"
)

// testNode is an in-memory broker with what the driver needs from a node.
type testNode struct{ *fronttest.Broker }

func (testNode) Documents(string) []core.Document          { return nil }
func (testNode) KeepSettled(_ core.Time, done func(error)) { done(nil) }

func newOptions(t *testing.T) Options {
	b := fronttest.New(fronttest.RealTime())
	t.Cleanup(b.Close)
	settings := outbound.DefaultSettings()
	policy, err := settings.Policy(nil)
	succeed(t, err)
	log := slog.New(slog.DiscardHandler)
	manager := links.NewManager(links.Options{Core: b, Policy: policy, Events: events.NewEvents(nil), Log: log})
	return Options{Core: testNode{b}, Manager: manager, Roster: new(socket.Roster), Clock: b.Now, Log: log,
		Resume: func() {}, Budget: socket.NewBudget(socket.NodeBytesMax)}
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startPrimary starts a node of a selection's primary. The other cluster reports its term, and answers nothing else.
func startPrimary(t *testing.T, term, peerTerm int64) *Driver {
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == Path+stateRoute {
			respond(w, marshal(standby.State{Phase: standby.Primary, Term: peerTerm, Sequence: 1}), nil)
		} else {
			respond(w, nil, errNotRunning)
		}
	}))
	t.Cleanup(peer.Close)
	o := newOptions(t)
	c := config{Site: 1, PeerSite: 2, Secret: []byte("first"), Topics: []string{"a"}, Peer: endpoint{URLs: []string{peer.URL}}}
	state := core.Change{Key: standby.StateKey, Value: marshal(standby.State{Phase: standby.Primary, Term: term, Sequence: 1})}
	succeed(t, o.Manager.Store(t.Context(), links.Link{Name: "dr", Kind: links.Standby, Config: marshal(c)}, state))
	d := New(o)
	t.Cleanup(d.Close)
	return d
}

func awaitClients(t *testing.T, d *Driver) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); d.o.Roster.Suspended() != ""; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("clients are refused: %s", d.o.Roster.Suspended())
		}
	}
}

func TestStartCheckFencesASelectionWithoutFurtherContact(t *testing.T) {
	d := startPrimary(t, 1, 2)
	if d.o.Roster.Suspended() == "" {
		t.Fatal("the node serves clients before it is fenced")
	}
	d.o.Manager.Register(links.Standby, d)
	d.o.Manager.Start()
	t.Cleanup(func() { _ = d.o.Manager.Shutdown(context.Background()) })
	awaitClients(t, d)
	if phase := d.link.Load().state.Phase; phase != standby.Fenced {
		t.Errorf("got phase %q", phase)
	}
}

func TestTermOfAReplacedStandbyDoesNotFenceThePrimary(t *testing.T) {
	d := startPrimary(t, 3, 3)
	next := d.link.Load().config
	next.Secret = []byte("second")
	_, err := d.acceptOffer(t.Context(), &offer{Name: "dr", Config: next, Primary: true})
	succeed(t, err)
	if d.refresh(); d.o.Roster.Suspended() != "" {
		t.Errorf("clients are refused: %s", d.o.Roster.Suspended())
	}
}

func TestOfferExpires(t *testing.T) {
	d := New(newOptions(t))
	defer d.Close()
	c := config{Site: 1, PeerSite: 2, Secret: []byte("secret")}
	succeed(t, d.putOffer(t.Context(), offer{Name: "dr", Config: c, Primary: true}))
	call := func(route string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, Path+route, nil)
		r.Header.Set("Authorization", c.credential(2, 1))
		d.ServeHTTP(w, r)
		return w
	}
	if w := call(stateRoute); w.Code != http.StatusOK {
		t.Fatalf("new offer: got %d, %s", w.Code, w.Body)
	}
	o := d.readOffer()
	o.Expires -= core.Stamp((offerLifetime + time.Second).Milliseconds())
	succeed(t, d.put(t.Context(), core.Change{Key: offerKey, Value: marshal(o)}))
	for _, route := range []string{stateRoute, controlRoute, fetchRoute} {
		if w := call(route); w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), "create it again") {
			t.Errorf("%s: got %d, %s", route, w.Code, w.Body)
		}
	}
	if d.readLink() != nil {
		t.Error("the expired offer has created a link")
	}
}
