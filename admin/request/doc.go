// Package request validates HTTP requests: query parameters, body sizes and the preconditions of RFC 9110.
// All routes use it, and docs/reference/http.md is generated from its table.
//
// [Check] rejects what a route does not accept. [ConditionsOf] parses If-Match and If-None-Match. The
// package keeps no state.
package request
