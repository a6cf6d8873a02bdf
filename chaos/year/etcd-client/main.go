// A program with etcd's client: it keeps leases with one key each, and watches a key.
//
//	etcd-client ENDPOINTS AUTHORITY LEASES FILE
//
// It logs in as the user etcd with the variable PASSWORD, and writes its state to FILE as JSON several times a second.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	ttlSeconds = 10
	timeout    = 5 * time.Second
	pause      = 300 * time.Millisecond
)

var (
	held, lost atomic.Int64
	version    atomic.Value
	// Limits the concurrent grants, so that the start does not overload the members.
	grants = make(chan struct{}, 128)
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func grant(client *clientv3.Client, key string) (<-chan *clientv3.LeaseKeepAliveResponse, error) {
	grants <- struct{}{}
	defer func() { <-grants }()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	lease, err := client.Grant(ctx, ttlSeconds)
	if err != nil {
		return nil, err
	}
	if _, err := client.Put(ctx, key, "", clientv3.WithLease(lease.ID)); err != nil {
		return nil, err
	}
	return client.KeepAlive(context.Background(), lease.ID)
}

// hold keeps a key on a lease, and counts each lease that ends.
func hold(client *clientv3.Client, key string) {
	for ; ; time.Sleep(pause) {
		if renewals, err := grant(client, key); err == nil {
			held.Add(1)
			for range renewals {
			}
			held.Add(-1)
			lost.Add(1)
		}
	}
}

// follow reads the key and watches it, and begins again after an error such as a compaction.
func follow(client *clientv3.Client, key string) {
	for ; ; time.Sleep(pause) {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		found, err := client.Get(ctx, key)
		cancel()
		if err != nil || len(found.Kvs) == 0 {
			continue
		}
		version.Store(string(found.Kvs[0].Value))
		ctx, cancel = context.WithCancel(clientv3.WithRequireLeader(context.Background()))
		for response := range client.Watch(ctx, key, clientv3.WithRev(found.Header.Revision+1)) {
			for _, event := range response.Events {
				version.Store(string(event.Kv.Value))
			}
		}
		cancel()
	}
}

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: etcd-client ENDPOINTS AUTHORITY LEASES FILE")
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	client := must(clientv3.New(clientv3.Config{
		Endpoints: strings.Split(os.Args[1], ","),
		TLS:       &tls.Config{RootCAs: roots},
		Username:  "etcd",
		Password:  os.Getenv("PASSWORD"),
	}))
	version.Store("")
	go follow(client, "truth/version")
	for number := range must(strconv.Atoi(os.Args[3])) {
		go hold(client, fmt.Sprintf("leases/%d", number))
	}
	for ; ; time.Sleep(pause) {
		state := fmt.Appendf(nil, `{"version": %q, "held": %d, "lost": %d}`, version.Load(), held.Load(), lost.Load())
		if err := os.WriteFile(os.Args[4]+".new", state, 0o600); err != nil {
			log.Fatal(err)
		}
		if err := os.Rename(os.Args[4]+".new", os.Args[4]); err != nil {
			log.Fatal(err)
		}
	}
}
