package robustness

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"
)

// A fault prepares the cluster before the history begins, and returns what happens during it.
type fault func(*testing.T, cluster) (inject func())

var faults = map[string]fault{
	"killed leader":   func(t *testing.T, c cluster) func() { return restart(t, c.find(t, true)) },
	"killed follower": func(t *testing.T, c cluster) func() { return restart(t, c.find(t, false)) },
	"killed cluster":  func(t *testing.T, c cluster) func() { return restart(t, c...) },
	"frozen leader":   frozenLeader,
	"snapshot":        memberThatNeedsASnapshot,
}

func restart(t *testing.T, members ...*member) func() {
	return func() {
		for _, m := range members {
			m.kill()
		}
		for _, m := range members {
			m.start(t)
		}
	}
}

func frozenLeader(t *testing.T, c cluster) func() {
	process := c.find(t, true).process.Process
	return func() {
		require.NoError(t, process.Signal(syscall.SIGSTOP))
		time.Sleep(3 * time.Second)
		require.NoError(t, process.Signal(syscall.SIGCONT))
	}
}

// memberThatNeedsASnapshot lets a follower miss more than the others keep of their log. Those writes go to another tenant and precede
// the history, which therefore stays short enough for a verdict.
func memberThatNeedsASnapshot(t *testing.T, c cluster) func() {
	const tenant, mebibytes = "ballast", 400
	leader, lagging := c.find(t, true), c.find(t, false)
	output, err := exec.Command(*program, "tenant", "create", tenant, "--endpoints", leader.clientURL).CombinedOutput()
	require.NoError(t, err, "%s", output)
	lagging.kill()
	value := strings.Repeat("v", 1<<20)
	for range mebibytes {
		leader.ask(t, func(ctx context.Context, client *clientv3.Client) error {
			ctx = metadata.AppendToOutgoingContext(ctx, "meridian-tenant", tenant)
			written, err := client.Put(ctx, "key", value)
			if err == nil {
				_, err = client.Compact(ctx, written.Header.Revision)
			}
			return err
		})
	}
	require.NoError(t, os.Truncate(lagging.log, 0))
	return func() {
		lagging.start(t)
		lagging.waitUntilReady(t)
		log, err := os.ReadFile(lagging.log)
		require.NoError(t, err)
		require.Contains(t, string(log), "receiving a snapshot")
	}
}
