// Package script runs Redis' Lua scripts, with limits on time and memory. It adds Redis' libraries to
// package lua, and converts between Lua's values and replies. A script can reach nothing but the
// function that it is given for redis.call.
//
// A script computes the same value as in Redis 7.0, or it fails. What works in Redis and not here ends
// it with an error that it cannot catch.
package script
