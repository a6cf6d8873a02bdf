// Command benchmark compares the evaluation of a flag with five rules with that in LaunchDarkly's SDK, which reads them from a file:
//
//	go run . http://127.0.0.1:2379
//
// It writes to the application `benchmark` of that member, so use one for development. Each evaluation has a new user.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/launchdarkly/go-sdk-common/v3/ldcontext"
	ld "github.com/launchdarkly/go-server-sdk/v7"
	"github.com/launchdarkly/go-server-sdk/v7/ldcomponents"
	"github.com/launchdarkly/go-server-sdk/v7/ldfiledata"

	meridian "git.example.com/meridian.git/client/go"
)

const runs, evaluations = 9, 20_000

const ours = `{"flags": {"basket": {"variants": {"on": true, "off": false}, "default": "off", "rules": [
	{"name": "staff", "if": {"attribute": "email", "endsWith": "@shop.example"}, "serve": "on"},
	{"name": "countries", "if": {"attribute": "country", "in": ["NO", "SE", "FI"]}, "serve": "on"},
	{"name": "plan", "if": {"attribute": "plan", "equals": "enterprise"}, "serve": "on"},
	{"name": "trial", "if": {"attribute": "team", "startsWith": "trial-"}, "serve": "off"},
	{"name": "rest", "split": [["on", 20], ["off", 80]]}]}}}`

const theirs = `{"flags": {"basket": {"key": "basket", "on": true, "salt": "s", "variations": [true, false], "fallthrough": {"variation": 1}, "rules": [
	{"clauses": [{"attribute": "email", "op": "endsWith", "values": ["@shop.example"]}], "variation": 0},
	{"clauses": [{"attribute": "country", "op": "in", "values": ["NO", "SE", "FI"]}], "variation": 0},
	{"clauses": [{"attribute": "plan", "op": "in", "values": ["enterprise"]}], "variation": 0},
	{"clauses": [{"attribute": "team", "op": "startsWith", "values": ["trial-"]}], "variation": 1},
	{"rollout": {"variations": [{"variation": 0, "weight": 20000}, {"variation": 1, "weight": 80000}]}}]}}}`

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func put(client *meridian.Client, path, body string) {
	request := must(http.NewRequest(http.MethodPut, "http://meridian"+path, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	response := must(client.HTTPClient().Do(request))
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		var problem any
		_ = json.NewDecoder(response.Body).Decode(&problem)
		log.Fatal(problem)
	}
}

func launchDarkly() *ld.LDClient {
	file := filepath.Join(must(os.MkdirTemp("", "benchmark")), "flags.json")
	defer os.RemoveAll(filepath.Dir(file))
	must(0, os.WriteFile(file, []byte(theirs), 0o600))
	config := ld.Config{DataSource: ldfiledata.DataSource().FilePaths(file), Events: ldcomponents.NoEvents(), DiagnosticOptOut: true, Logging: ldcomponents.NoLogging()}
	return must(ld.MakeCustomClient("none", config, time.Minute))
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// measure returns the processor time of one evaluation, with the creation of its context.
func measure(evaluate func(user string) bool) time.Duration {
	began, on := processorTime(), 0
	for number := range evaluations {
		if evaluate("user-" + strconv.Itoa(number)) {
			on++
		}
	}
	if on < evaluations/6 || on > evaluations/4 {
		log.Fatalf("%d of %d users have the flag, not a fifth", on, evaluations)
	}
	return (processorTime() - began) / evaluations
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: benchmark URL")
	}
	ctx := context.Background()
	client := must(meridian.NewClient(meridian.Options{Endpoints: os.Args[1:], Instance: "-"}))
	defer client.Close()
	put(client, "/v1/applications/benchmark", "{}")
	put(client, "/v1/config/benchmark/flags/content", ours)
	flags, other := must(client.Config("benchmark", meridian.Target{}).Flags(ctx, nil)), launchDarkly()
	var times [2][]time.Duration
	for range runs {
		times[0] = append(times[0], measure(func(user string) bool {
			return flags.Bool(ctx, "basket", false, map[string]any{"targetingKey": user, "email": "a@mail.example", "country": "DE", "plan": "free", "team": "a"})
		}))
		times[1] = append(times[1], measure(func(user string) bool {
			person := ldcontext.NewBuilder(user).SetString("email", "a@mail.example").SetString("country", "DE").SetString("plan", "free").SetString("team", "a")
			return must(other.BoolVariation("basket", person.Build(), false))
		}))
	}
	median := func(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[runs/2] }
	fmt.Printf("Meridian %v, LaunchDarkly %v, ratio %.1f\n", median(times[0]), median(times[1]), float64(median(times[0]))/float64(median(times[1])))
}
