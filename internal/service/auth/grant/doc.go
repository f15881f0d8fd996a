// Package grant requests access tokens from the token endpoint of an OAuth 2 provider (RFC 6749). The commands use it
// for client credentials, and the console's single sign-on for authorization codes and refresh tokens.
// Start at [Client.Request].
package grant
