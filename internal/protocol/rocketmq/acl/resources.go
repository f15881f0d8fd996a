package acl

import "trine/internal/service/auth"

// Needs returns the permissions that a RocketMQ request needs to perform op on a topic or group. It is for requests
// that arrive through another interface. A name that identifies nothing needs the permission to alter the cluster.
func Needs(of auth.Type, name string, op auth.Op) []auth.Need {
	if needs := resource(of, name, op); len(needs) > 0 {
		return needs
	}
	return []auth.Need{{Resource: auth.Resource{Type: auth.Cluster}, Op: auth.Alter}}
}
