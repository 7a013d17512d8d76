// Command hello writes and reads one key with the Go client. Its arguments are the addresses of any of a cluster's nodes.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/ringcore/ringcore/client"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal("pass the address of a node, such as 127.0.0.1:7400")
	}
	if err := hello(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func hello(ctx context.Context, addrs []string) error {
	c, err := client.Open(ctx, client.Config{Addrs: addrs})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if err := c.Put(ctx, "default", []byte("hello"), []byte("world"), client.WriteOptions{}); err != nil {
		return err
	}
	obj, err := c.Get(ctx, "default", []byte("hello"), client.ReadOptions{})
	if err != nil {
		return err
	}
	fmt.Printf("hello %s\n", obj.Value)
	return nil
}
