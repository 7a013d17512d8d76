// Package loads finds callers who fare worse under load than they did with an earlier release.
//
// The same test program is built with the release and with today's code, so it uses only public names that release 6
// has. Each build plays the same loads in the simulator, and records how long each successful call took. Then the two
// records are compared. tools/compat/loads/run does all that, and make compat NAME=loads calls it.
//
// A load is a few streams of calls against a fresh cluster. catalog_test.go has the fixed loads, and draws further ones
// from a seed. A stream that causes an overload may fare worse than before, since that is how its neighbours are
// protected. No other may: compare_test.go says by how much it may differ.
package loads
