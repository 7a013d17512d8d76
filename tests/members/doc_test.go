// Package members has the simulator's stories about changes of members and services.
package members
