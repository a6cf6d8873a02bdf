package robustness

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// persistedRequests replaces what the suite reads from etcd's log: one transaction for each revision, with the events that the watchers
// of all keys have received. The suite then compares every other watch and every read of an old revision with them.
func persistedRequests(t *testing.T, watchers, clients []report.ClientReport) []model.EtcdRequest {
	revisions := map[int64][]model.EtcdOperation{}
	for _, watcher := range watchers {
		for _, watch := range watcher.Watch {
			for _, response := range watch.Responses {
				// A response never splits a revision.
				maps.Copy(revisions, operations(response.Events))
			}
		}
	}
	var requests []model.EtcdRequest
	for place, revision := range slices.Sorted(maps.Keys(revisions)) {
		require.Equal(t, int64(place+2), revision, "every revision changes a key")
		txn := &model.TxnRequest{OperationsOnSuccess: revisions[revision]}
		requests = append(requests, model.EtcdRequest{Type: model.Txn, Txn: txn})
	}
	require.NotEmpty(t, requests)
	// No event shows whether a compaction without an answer has happened. Here, before the last write, both remain possible.
	return slices.Insert(requests, len(requests)-1, unansweredCompactions(clients)...)
}

func operations(events []model.WatchEvent) map[int64][]model.EtcdOperation {
	found := map[int64][]model.EtcdOperation{}
	for _, event := range events {
		operation := model.EtcdOperation{Type: event.Type}
		if event.Type == model.PutOperation {
			operation.Put = model.PutOptions{Key: event.Key, Value: event.Value}
		} else {
			operation.Delete = model.DeleteOptions{Key: event.Key}
		}
		found[event.Revision] = append(found[event.Revision], operation)
	}
	return found
}

func unansweredCompactions(clients []report.ClientReport) (requests []model.EtcdRequest) {
	for _, client := range clients {
		for _, operation := range client.KeyValue {
			request := operation.Input.(model.EtcdRequest)
			if request.Type == model.Compact && operation.Output.(model.MaybeEtcdResponse).Error != "" {
				requests = append(requests, request)
			}
		}
	}
	return requests
}

// hideSingleDeletes keeps the suite from attributing an event to the only request that deletes its key. Events do not tell a deletion
// from the end of a lease, so a request without an answer would have to take effect too early. Such a deletion is repeated in the branch
// that a transaction without conditions never takes.
func hideSingleDeletes(clients []report.ClientReport) {
	deleting := map[string][]*model.TxnRequest{}
	for _, client := range clients {
		for _, operation := range client.KeyValue {
			if txn := operation.Input.(model.EtcdRequest).Txn; txn != nil {
				for _, step := range txn.AllOperations() {
					if step.Type == model.DeleteOperation {
						deleting[step.Delete.Key] = append(deleting[step.Delete.Key], txn)
					}
				}
			}
		}
	}

	for key, txns := range deleting {
		if len(txns) == 1 && len(txns[0].Conditions) == 0 {
			repeated := model.EtcdOperation{Type: model.DeleteOperation, Delete: model.DeleteOptions{Key: key}}
			txns[0].OperationsOnFailure = append(txns[0].OperationsOnFailure, repeated)
		}
	}
}
