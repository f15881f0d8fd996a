package server

import (
	"crypto/x509/pkix"
	"strings"
	"testing"

	"trine/internal/cli/remote"
	"trine/internal/server/certtest"
	"trine/internal/server/doctor"
)

// TestDoctorReadsCertificates as clients and other nodes will.
func TestDoctorReadsCertificates(t *testing.T) {
	ours, theirs := certtest.NewAuthority(t, "ours"), certtest.NewAuthority(t, "theirs")
	cert, key := ours.Sign(2, pkix.Name{CommonName: "node"}, "broker.test") // for an hour, and for 127.0.63.1
	for _, c := range []struct {
		told, ca string
		want     doctor.Level
		says     string
	}{
		{"127.0.63.1", ours.File, doctor.Warning, "expires on "},
		{"127.0.63.1", ours.File, doctor.OK, "is signed by the CA in --tls-ca"},
		{"127.0.63.1", theirs.File, doctor.Problem, "other nodes will reject " + cert},
		{"127.0.63.2", ours.File, doctor.Problem, "the advertised host 127.0.63.2 is not covered by " + cert},
	} {
		node := preset()
		if err := node.environment([]string{"TRINE_DATA=" + t.TempDir(), "TRINE_TLS_CERT=" + cert, "TRINE_TLS_KEY=" + key,
			"TRINE_TLS_CA=" + c.ca, "TRINE_ADVERTISE=" + c.told, "TRINE_AMQP_LISTEN_TLS=127.0.63.1:5671"}); err != nil {
			t.Fatal(err)
		}
		found, said := node.examine(&remote.Client{}), false
		for _, f := range found {
			said = said || f.Level == c.want && f.About == "certificates" && strings.Contains(f.What, c.says)
		}
		if !said {
			t.Errorf("with %s, told %s: no %s says %q: %+v", c.ca, c.told, c.want, c.says, found)
		}
	}
}
