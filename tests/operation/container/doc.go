// Package container tests what the program does differently in the container image: its volumes, its health check and
// its command line. The tests set the image's variables, and need root but no container engine.
package container
