package robustness

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.uber.org/zap"
)

const patience = 2 * time.Minute

// member is a process of Meridian. The suite only asks an e2e.EtcdProcess for its endpoints.
type member struct {
	e2e.EtcdProcess
	clientURL, peerURL, data, log string
	flags                         []string
	process                       *exec.Cmd
}

func (m *member) EndpointsGRPC() []string { return []string{m.clientURL} }

func (m *member) start(t *testing.T) {
	log, err := os.OpenFile(m.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	defer log.Close()
	m.process = exec.Command(*program, m.flags...)
	m.process.Stdout, m.process.Stderr = log, log
	require.NoError(t, m.process.Start())
}

func (m *member) kill() {
	if m.process != nil {
		_ = m.process.Process.Kill()
		_ = m.process.Wait()
		m.process = nil
	}
}

// ask repeats a request until the member answers it. These clients are not part of the history, so they must not change its keys.
func (m *member) ask(t *testing.T, request func(context.Context, *clientv3.Client) error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: m.EndpointsGRPC(), Logger: zap.NewNop()})
	require.NoError(t, err)
	defer client.Close()
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		err = request(ctx, client)
		cancel()
		if err == nil {
			return
		}
	}
	require.NoError(t, err, "%s does not answer", m.clientURL)
}

func (m *member) waitUntilReady(t *testing.T) {
	m.ask(t, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.Get(ctx, "ready")
		return err
	})
}

type cluster []*member

func freeURL(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	return "http://" + listener.Addr().String()
}

// startCluster starts three members, and stops them at the end of the test.
func startCluster(t *testing.T) cluster {
	var members cluster
	var peers []string
	folder := t.TempDir()
	for number := range 3 {
		data := filepath.Join(folder, fmt.Sprint("m", number))
		m := &member{clientURL: freeURL(t), peerURL: freeURL(t), data: data, log: data + ".log"}
		members, peers = append(members, m), append(peers, m.peerURL)
	}
	for _, m := range members {
		m.flags = []string{
			"server", "--name", filepath.Base(m.data), "--data-dir", m.data, "--join", strings.Join(peers, ","),
			"--listen-client-urls", m.clientURL, "--advertise-client-urls", m.clientURL,
			"--listen-peer-urls", m.peerURL, "--initial-advertise-peer-urls", m.peerURL,
		}
		m.start(t)
		t.Cleanup(func() {
			m.kill()
			if log, err := os.ReadFile(m.log); err == nil && t.Failed() {
				t.Logf("%s:\n%s", m.log, log)
			}
		})
	}
	members.waitUntilReady(t)
	return members
}

// waitUntilReady returns when all members serve and vote.
func (c cluster) waitUntilReady(t *testing.T) {
	for _, m := range c {
		m.waitUntilReady(t)
		m.ask(t, func(ctx context.Context, client *clientv3.Client) error {
			status, err := client.Status(ctx, m.clientURL)
			if err == nil && status.IsLearner {
				return fmt.Errorf("%s is still a learner", m.clientURL)
			}
			return err
		})
	}
}

// find returns the leader, or a follower.
func (c cluster) find(t *testing.T, isLeader bool) (found *member) {
	c[0].ask(t, func(ctx context.Context, client *clientv3.Client) error {
		for _, m := range c {
			status, err := client.Status(ctx, m.clientURL)
			if err == nil && status.Leader != 0 && (status.Leader == status.Header.MemberId) == isLeader {
				found = m
				return nil
			}
		}
		return fmt.Errorf("no member has the role")
	})
	return found
}

func (c cluster) forSuite() *e2e.EtcdProcessCluster {
	suite := &e2e.EtcdProcessCluster{}
	for _, m := range c {
		suite.Procs = append(suite.Procs, m)
	}
	return suite
}
