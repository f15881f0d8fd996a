// Package await limits how long a request to the HTTP API waits for the cluster. [Timeout] is the limit for a whole
// request. A [Call] runs in the background, so that a response can omit a part that is late.
package await
