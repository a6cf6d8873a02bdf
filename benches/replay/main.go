// Replay reads past events with one watcher of etcd's client: replay URL PREFIX EVENTS
//
// The comparison passes the certificate authority and the token in variables.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: replay URL PREFIX EVENTS")
	}
	events, err := strconv.Atoi(os.Args[3])
	if err == nil {
		err = replay(os.Args[1], os.Args[2], events)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func connect(url string) (*clientv3.Client, error) {
	config := clientv3.Config{Endpoints: []string{url}, Token: os.Getenv("COMPARE_TOKEN")}
	if authority := os.Getenv("COMPARE_AUTHORITY"); authority != "" {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		if !config.TLS.RootCAs.AppendCertsFromPEM([]byte(authority)) {
			return nil, errors.New("COMPARE_AUTHORITY has no certificate")
		}
	}
	return clientv3.New(config)
}

func replay(url, prefix string, missing int) error {
	client, err := connect(url)
	if err != nil {
		return err
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(1)) {
		if err := response.Err(); err != nil {
			return err
		}
		if missing -= len(response.Events); missing <= 0 {
			return nil
		}
	}
	return fmt.Errorf("the watch ended, and %d events are missing", missing)
}
