package management

import "testing"

func TestTLSParametersOfAPlainURINeedTheClusterVersion(t *testing.T) {
	s := newStage(t)
	const uri = "amqp://?verify=verify_peer&certfile=client.pem"
	for path, value := range map[string]object{
		"parameters/federation-upstream/%2F/u": {"uri": []string{uri}},
		"parameters/shovel/%2F/s":              {"src-uri": "amqp://", "src-queue": "a", "dest-uri": uri, "dest-queue": "b"},
	} {
		s.core.SetVersion(unusedTLSVersion - 1)
		s.want(400, "PUT", path, object{"value": value})
		s.core.SetVersion(unusedTLSVersion)
		s.want(201, "PUT", path, object{"value": value})
	}
}
