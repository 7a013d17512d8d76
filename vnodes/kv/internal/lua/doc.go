// Package lua makes gopher-lua compute the same values as the Lua 5.1 in Redis 7.0 on x86-64, within
// limits of time and memory. gopher-lua parses, compiles and runs a script. This package adds:
//
//   - a pass over the tokens (compile.go), for where gopher-lua's scanner and parser differ;
//   - a rewrite of the syntax tree (rewrite*.go), which avoids the faults of its compiler, and turns what
//     allocates or converts into calls of hooks (hooks.go);
//   - a model of where Lua 5.1 keeps a table's keys (table.go), for the order of pairs and for #;
//   - the standard libraries (lib_*.go), with C's conversions of numbers and Lua's errors.
//
// A [Machine] runs one script after another on the caller's goroutine. Errors unwind by panic, up to
// [Machine.Try] or [Machine.Run]. The package does no I/O and starts no goroutine.
package lua
