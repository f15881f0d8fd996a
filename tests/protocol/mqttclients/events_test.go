//go:build full

package mqttclients

import (
	"fmt"
	"testing"
)

// expectConnectionEvent checks what an application that tracks devices reads from the event exchange. The broker must
// verify client certificates, and have that exchange in the virtual host /.
func expectConnectionEvent(t *testing.T, v *vhost) {
	events := (&vhost{broker: v.broker, name: "%2F"}).consume(t, "amq.rabbitmq.event", "connection.created")
	v.connect(t, "tracked.example", v.certificate(t, "tracked", "tracked.example"), as(v.name+":guest", "guest"))
	for {
		if h := take(t, events).Headers; h["vhost"] == v.name {
			got := fmt.Sprintln(h["client_properties"], h["ssl"], h["ssl_protocol"], h["peer_cert_subject"], h["peer_cert_issuer"])
			equal(t, "headers", got, `[{client_id,longstr,<<"tracked.example">>}] true tlsv1.3 CN=tracked CN=ca`+"\n")
			return
		}
	}
}
