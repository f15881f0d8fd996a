//go:build full

package highavailability

import (
	"fmt"
	"testing"
	"time"

	"trine/tests/support/nodes"
	"trine/tests/support/outage"
)

func TestSidecarFreesClientsFromEachDeadMachine(t *testing.T) {
	site, c := newSite(t, outage.StartWithSidecar), clients{t: t}
	c.startSelected(site)
	for machine := 1; machine <= outage.Machines; machine++ {
		c.checkTargets(fmt.Sprint("death of machine ", machine), nodes.Must(site.PowerOff(machine))(t))
		began := time.Now()
		nodes.Check(t, site.PowerOn(machine))
		c.checkTargets(fmt.Sprint("return of machine ", machine), began)
	}
	c.checkDelivery()

	// The nodes have no load balancer at the address that they advertise.
	expectFindings(t, site, 1)
	var status struct{ Reasons, Warnings []struct{ Kind string } }
	runJSON(t, site, 1, "trine status --json", &status)
	for _, item := range append(status.Reasons, status.Warnings...) {
		if item.Kind == "advertised_port" {
			t.Errorf("the status reports an advertised port: %+v", status)
		}
	}
}
