// Package auth decides who a client is and what it may do.
//
// A node has one [Guard]. A listener hands it the credentials of a connection or
// request and gets a [Session]; for each operation it states a [Need] and calls
// [Session.Allow]. A Session holds credentials, not rights: every call looks at the
// current [Users], so a rotation or removal also holds on open connections.
//
// A nil Guard, and the nil Sessions that it makes, allow everything. That is a
// node without security.
package auth
