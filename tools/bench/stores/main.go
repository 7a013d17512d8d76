// Command stores serves durable puts into PostgreSQL or Pebble, or runs of DBOS, by net/rpc, for make bench NAME=sustained.
// Their settings are those for 2 GiB of memory, divided by the scale. It runs until it is killed.
package main

import (
	"flag"
	"log"
	"net"
	"net/rpc"
)

var (
	name  = flag.String("store", "", "postgres, pebble or dbos")
	dir   = flag.String("dir", "", "the folder for its data")
	addr  = flag.String("addr", "", "where to listen")
	scale = flag.Int("scale", 1, "divides caches and buffers")
	keep  = flag.Duration("keep", 0, "how long DBOS keeps an ended run")
)

// Store writes values under their keys, and returns when they are synced.
type Store func(values map[string][]byte) error

// Put is the remote call.
func (s Store) Put(values map[string][]byte, _ *bool) error { return s(values) }

func scaledMiB(n int) int { return n << 20 / *scale }

func main() {
	flag.Parse()
	open := map[string]func() (Store, error){"postgres": openPostgres, "pebble": openPebble, "dbos": openDBOS}[*name]
	if open == nil || *dir == "" || *addr == "" {
		log.Fatal("usage: stores -store postgres|pebble|dbos -dir DIR -addr ADDR")
	}
	store, err := open()
	if err != nil {
		log.Fatal(err)
	}
	if err := rpc.Register(store); err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", *addr)
	if err != nil {
		log.Fatal(err)
	}
	rpc.Accept(listener)
}
