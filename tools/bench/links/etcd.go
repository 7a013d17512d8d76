//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// etcd has its default timing. Its one gRPC call is encoded here, which keeps its client out of go.mod.
type etcd struct{ grpc *http.Transport }

func newEtcd() etcd {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	return etcd{&http.Transport{Protocols: &protocols}}
}

func (etcd) arguments(place int) []string {
	peer := func(place int) string { return "http://" + address(place, peerPort) }
	clients := "http://" + address(place, httpPort)
	return []string{
		"--listen-peer-urls", peer(place), "--initial-advertise-peer-urls", peer(place),
		"--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--initial-cluster", fmt.Sprintf("n1=%s,n2=%s,n3=%s", peer(0), peer(1), peer(2)),
		"--max-request-bytes", "10000000",
	}
}

// ready makes a linearizable read.
func (etcd) ready(ctx context.Context, place int) error {
	_, err := ask(ctx, http.MethodGet, place, "/health")
	return err
}

func (e etcd) connect(ctx context.Context) error { return e.ready(ctx, far) }

func (e etcd) disconnect() { e.grpc.CloseIdleConnections() }

func (e etcd) put(ctx context.Context, key string, value []byte) error {
	const prefix, lengthDelimited = 5, 2
	message := make([]byte, prefix)
	for i, field := range [][]byte{[]byte(key), value} {
		message = append(message, byte(i+1)<<3|lengthDelimited)
		message = binary.AppendUvarint(message, uint64(len(field)))
		message = append(message, field...)
	}
	binary.BigEndian.PutUint32(message[1:], uint32(len(message)-prefix))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address(0, httpPort)+"/etcdserverpb.KV/Put", bytes.NewReader(message))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/grpc")
	response, err := e.grpc.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return err
	}
	if response.Trailer.Get("Grpc-Status") != "0" {
		return errors.New(cmp.Or(response.Trailer.Get("Grpc-Message"), response.Header.Get("Grpc-Message"), response.Status))
	}
	return nil
}

func (etcd) drain(ctx context.Context, place int) error {
	leads, err := metric(ctx, place, "etcd_server_is_leader")
	if leads > 0 {
		return errors.New("the far server leads, although it was started last: run the row again")
	}
	return err
}

// elections counts all changes of the leader, since etcd does not say who has won.
func (etcd) elections(ctx context.Context, _ ...int) (int, error) {
	return metric(ctx, 0, "etcd_server_leader_changes_seen_total")
}
