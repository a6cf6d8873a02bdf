// The driver of etcd's clientv3; drivers.py describes its commands.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"log"
	"math"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const timeout = 10 * time.Second

type command struct {
	N                   int
	Command, Key, Value string
	Calls               []command
	Total               int
	AtOnce              int `json:"at_once"`
	Rate, Seconds       float64
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func tour(client *clientv3.Client, key string) map[string]any {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	revision := must(client.Put(ctx, key, "1")).Header.Revision
	read := string(must(client.Get(ctx, key)).Kvs[0].Value)

	events := client.Watch(ctx, key, clientv3.WithRev(revision+1))
	swap := func() bool {
		isFirst := clientv3.Compare(clientv3.Value(key), "=", "1")
		return must(client.Txn(ctx).If(isFirst).Then(clientv3.OpPut(key, "2")).Commit()).Succeeded
	}
	swapped := []bool{swap(), swap()}
	response := <-events
	watched := string(must(response.Events, response.Err())[0].Kv.Value)

	lease := must(client.Grant(ctx, 60)).ID
	exists := func() bool { return must(client.Get(ctx, key+"/leased")).Count == 1 }
	must(client.Put(ctx, key+"/leased", "1", clientv3.WithLease(lease)))
	renewed := must(client.KeepAliveOnce(ctx, lease)).TTL
	leased := []bool{exists()}
	must(client.Revoke(ctx, lease))
	leased = append(leased, exists())
	return map[string]any{"read": read, "swapped": swapped, "watched": watched, "renewed": renewed, "leased": leased}
}

func load(client *clientv3.Client, given command) map[string]any {
	var succeeded, failed atomic.Int64
	var failure atomic.Value
	call := given.Calls[0]
	operation := clientv3.OpGet(call.Key)
	if call.Command == "kv_put" {
		operation = clientv3.OpPut(call.Key, call.Value)
	}

	once := func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		if _, err := client.Do(ctx, operation); err != nil {
			failed.Add(1)
			failure.CompareAndSwap(nil, err.Error())
		} else {
			succeeded.Add(1)
		}
	}

	var running sync.WaitGroup
	began := time.Now()
	for range given.Total {
		running.Go(once)
	}
	for range given.AtOnce {
		running.Go(func() {
			for time.Since(began).Seconds() < given.Seconds {
				once()
			}
		})
	}

	delays := make([]float64, int(math.Round(given.Rate*given.Seconds)))
	for number := range delays {
		due := began.Add(time.Duration(float64(number) / given.Rate * float64(time.Second)))
		time.Sleep(time.Until(due))
		running.Go(func() {
			once()
			delays[number] = time.Since(due).Seconds()
		})
	}

	running.Wait()
	return map[string]any{
		"succeeded": succeeded.Load(), "failed": failed.Load(), "failure": failure.Load(),
		"seconds": time.Since(began).Seconds(), "delays": delays,
	}
}

func main() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("DRIVER_CA"))))
	client := must(clientv3.New(clientv3.Config{
		Endpoints: strings.Split(os.Getenv("DRIVER_ENDPOINTS"), ","),
		TLS:       &tls.Config{RootCAs: roots},
		Username:  os.Getenv("DRIVER_USER"),
		Password:  os.Getenv("DRIVER_PASSWORD"),
	}))
	defer client.Close()

	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for input.More() {
		var given command
		must(0, input.Decode(&given))
		var answer map[string]any
		if given.Command == "tour" {
			answer = tour(client, given.Key)
		} else {
			answer = load(client, given)
		}
		answer["n"] = given.N
		must(0, output.Encode(answer))
	}
}
