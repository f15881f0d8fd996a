package management

import (
	"crypto/x509"
	"encoding/pem"
	"net"
	"strconv"
	"time"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/textfile"
)

// Secured is a listener that speaks TLS.
type Secured struct {
	Protocol string // RabbitMQ's name for it, or one like it
	At       string // host:port
	Cert, CA string // the files of its certificate and of who signs its clients'; "": none
}

// unitDays are the units in which one asks about the future, and unitsMax is how many are told
// apart.
var unitDays = map[string]int{"days": 1, "weeks": 7, "months": 30, "years": 365}

const unitsMax = 10_000

// certificates tells of listeners whose certificates end within some time, or have ended.
func (s healthAPI) certificates(c *call) (any, error) {
	n, err := strconv.Atoi(c.arg(3))
	if err != nil || n < 0 {
		return nil, apijson.Bad("Invalid expiration period: " + c.arg(3))
	}
	days := unitDays[c.arg(4)]
	if days == 0 {
		return nil, apijson.Bad("Time unit not recognised. Use: days, weeks, months, years.")
	}
	by := time.Now().AddDate(0, 0, min(n, unitsMax)*days)
	expired, node := []object{}, topology.NodeName(s.f.Core().Self().Node)
	for _, l := range s.o.TLS {
		cert, ca := ending(l.Cert, by), ending(l.CA, by)
		if len(cert)+len(ca) == 0 {
			continue
		}
		host, port, _ := net.SplitHostPort(l.At)
		number, _ := strconv.Atoi(port)
		expired = append(expired, object{"node": node, "protocol": l.Protocol, "interface": host,
			"port": number, "certfile": l.Cert, "cacertfile": l.CA, "certfile_expires_on": cert,
			"cacertfile_expires_on": ca})
	}
	if len(expired) > 0 {
		return ill("Certificates expiring", object{"expired": expired})
	}
	return well()
}

// ending gives when those certificates of a file end that do so by then, or what is wrong with
// the file.
func ending(file string, by time.Time) []any {
	all := []any{}
	if file == "" {
		return all
	}
	rest, err := textfile.ReadPEM(file)
	if err != nil {
		return append(all, object{"error": err.Error()})
	}
	for {
		var b *pem.Block
		if b, rest = pem.Decode(rest); b == nil {
			return all
		}
		if b.Type != "CERTIFICATE" {
			continue
		}
		if c, err := x509.ParseCertificate(b.Bytes); err != nil {
			all = append(all, object{"error": err.Error()})
		} else if c.NotAfter.Before(by) {
			all = append(all, c.NotAfter.UTC().Format(time.DateTime))
		}
	}
}
