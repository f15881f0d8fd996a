// Package ldap tests directory logins against OpenLDAP's slapd, which tests/install unpacks. In the release tier,
// it also checks that RabbitMQ makes the same decisions with the same directory.
//
// It also compares all authentication backends with RabbitMQ's. combinations_test.go generates chains of backends,
// their settings, credentials, and the answers of the directory and of an HTTP service. Trine's decisions and requests
// must equal RabbitMQ's in testdata/rabbitmq.txt, unless differences_test.go explains why not. After a change of the
// generator, record RabbitMQ's outcomes as root, update Trine's, and review testdata/differences.txt:
//
//	bench/peers/rabbitmq/rabbitmq install 4.2
//	go test -tags full -run RecordRabbitMQ ./tests/security/ldap
//	go test -tags full -run GeneratedLogins ./tests/security/ldap -update
package ldap
