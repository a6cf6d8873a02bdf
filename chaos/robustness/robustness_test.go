// Package robustness runs the traffic and the checks of etcd's robustness suite against members of Meridian:
//
//	go test -timeout 1h -program /path/to/meridian
package robustness

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
)

var program = flag.String("program", "", "the absolute path of the program `meridian`")

var traffics = map[string]traffic.Traffic{"etcd": traffic.EtcdPutDeleteLease, "kubernetes": traffic.Kubernetes}

// calmTime is the duration of the traffic before the fault, and after the cluster has recovered.
const calmTime = 2 * time.Second

func TestHistoriesAreValid(t *testing.T) {
	require.NotEmpty(t, *program, "name the program with -program")
	for faultName, prepare := range faults {
		for trafficName, requests := range traffics {
			t.Run(faultName+"/"+trafficName, func(t *testing.T) {
				logger := zaptest.NewLogger(t, zaptest.Level(zap.WarnLevel))
				members := startCluster(t)
				clients, watchers := record(t, logger, members, requests, prepare(t, members))
				persisted := persistedRequests(t, watchers, clients)
				hideSingleDeletes(clients)
				settings := validate.Config{ExpectRevisionUnique: requests.ExpectUniqueRevision()}
				result := validate.ValidateAndReturnVisualize(logger, settings, slices.Concat(clients, watchers), persisted, 5*time.Minute)
				if result.Linearization.Error() != nil {
					keepHistory(t, logger, result)
				}
				// A check that reaches its time limit is an error, too.
				require.NoError(t, result.Error())
				require.NoError(t, client.CheckEndOfTestHashKV(t.Context(), members.forSuite()))
				t.Logf("%d revisions", len(persisted))
			})
		}
	}
}

// keepHistory saves a page with a rejected history, because a second run rarely repeats it.
func keepHistory(t *testing.T, logger *zap.Logger, result validate.RobustnessResult) {
	folder, err := os.MkdirTemp("", "meridian-history-")
	require.NoError(t, err)
	page := filepath.Join(folder, "history.html")
	// The suite draws only histories that it has accepted.
	result.Linearization.Status = validate.Success
	require.NoError(t, result.Linearization.Visualize(logger, page))
	t.Logf("the history is in %s", page)
}

// record returns the histories of the clients, and of one watcher of all keys at each member.
func record(t *testing.T, logger *zap.Logger, members cluster, requests traffic.Traffic, inject func()) (clients, watchers []report.ClientReport) {
	began, ids, suite := time.Now(), identity.NewIDProvider(), members.forSuite()
	clientSet, watcherSet := client.NewSet(ids, began), client.NewSet(ids, began)
	defer clientSet.Close()
	defer watcherSet.Close()
	injected, lastRevision := make(chan report.FailpointInjection, 1), make(chan int64, 1)
	var running sync.WaitGroup
	running.Go(func() {
		defer close(injected)
		time.Sleep(calmTime)
		start := time.Since(began)
		inject()
		members.waitUntilReady(t)
		end := time.Since(began)
		time.Sleep(calmTime)
		injected <- report.FailpointInjection{Start: start, End: end}
	})
	running.Go(func() {
		defer close(lastRevision)
		load := traffic.KeyValueMedium
		// A third of the clients waits for a member that is down from the start.
		load.MinimalQPS /= 2
		profile := traffic.Profile{KeyValue: &load, Watch: &traffic.WatchDefault, Compaction: &traffic.CompactionDefault}
		lastRevision <- report.OperationsMaxRevision(traffic.SimulateTraffic(t.Context(), t, logger, suite, profile, requests, injected, clientSet))
	})
	assert.NoError(t, client.CollectClusterWatchEvents(t.Context(), client.CollectClusterWatchEventsParam{
		Lg: logger, Endpoints: suite.EndpointsGRPC(), MaxRevisionChan: lastRevision, ClientSet: watcherSet,
	}))
	running.Wait()
	return clientSet.Reports(), watcherSet.Reports()
}
