package server

import "testing"

func TestLoadBalancerIsAdvertisedOnlyToClientsThatFollowAddresses(t *testing.T) {
	c := standard("127.77.2.1", 0)
	c.Node, c.Data, c.Advertise, c.LoadBalancer = 2, t.TempDir(), "node2", "lb"
	got := c.addresses()
	for key, want := range map[string]string{"kafka": "lb:9292", "rocket": "lb:10911", "stream": "lb:5552",
		"amqp": "node2:5672", "http": "node2:15672", "load-balancer": "lb"} {
		if got[key] != want {
			t.Errorf("%s: got %q, want %q", key, got[key], want)
		}
	}
	if got := c.linkAddress(); got != "node2:7400" {
		t.Errorf("other nodes connect to %s, want node2:7400", got)
	}
	for host, valid := range map[string]bool{"lb": true, "fd00::1": true, "lb:5672": false, "0.0.0.0": false} {
		c.LoadBalancer = host
		if err := c.check(); (err == nil) != valid {
			t.Errorf("--load-balancer %s: got error %v", host, err)
		}
	}
}
