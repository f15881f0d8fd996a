package management

import "testing"

func TestTLSParametersOfAPlainURIAreAccepted(t *testing.T) {
	s := newStage(t)
	const uri = "amqp://?verify=verify_peer&certfile=client.pem"
	for path, value := range map[string]object{
		"parameters/federation-upstream/%2F/u": {"uri": []string{uri}},
		"parameters/shovel/%2F/s":              {"src-uri": "amqp://", "src-queue": "a", "dest-uri": uri, "dest-queue": "b"},
	} {
		s.want(201, "PUT", path, object{"value": value})
	}
}
