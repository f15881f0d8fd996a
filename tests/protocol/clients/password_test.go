package clients

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// Most other tests hash passwords with fewer iterations, so this one checks a real broker.
func TestPasswordsAreHashedWithTheMostIterationsThatClientsAccept(t *testing.T) {
	client := nodes.Must(kgo.NewClient(kgo.SeedBrokers(hosts[0] + ":9092")))(t)
	defer client.Close()
	credentials := nodes.Must(kadm.NewClient(client).DescribeUserSCRAMs(t.Context(), "guest"))(t)["guest"].CredInfos
	if len(credentials) != 2 || credentials[0].Iterations != 16384 || credentials[1].Iterations != 16384 {
		t.Errorf("got %+v, want two credentials with 16384 iterations", credentials)
	}
}
