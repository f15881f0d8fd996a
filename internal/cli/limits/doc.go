// Package limits implements trine limit, which manages the limits of users, virtual hosts and topic prefixes.
package limits
