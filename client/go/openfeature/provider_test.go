package meridianflags_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/open-feature/go-sdk/openfeature"

	meridian "git.example.com/meridian.git/client/go"
	"git.example.com/meridian.git/client/go/meridiantest"
	meridianflags "git.example.com/meridian.git/client/go/openfeature"
)

func TestProviderEvaluatesTheFlagsOfTheTestServer(t *testing.T) {
	server := meridiantest.NewServer(t)
	server.SetFlag("new-basket", true)
	for _, target := range []meridian.Target{{}, {Environment: "prod"}} {
		config := server.Client(t).Config("checkout", target)
		for _, provider := range []openfeature.FeatureProvider{meridianflags.New(config), meridianflags.NewProvider(config)} {
			if found := provider.BooleanEvaluation(t.Context(), "new-basket", false, nil); !found.Value {
				t.Errorf("%v: a known flag is %+v", target, found)
			}
			found := provider.BooleanEvaluation(t.Context(), "other", true, nil)
			if !found.Value || found.ResolutionDetail().ErrorCode != openfeature.FlagNotFoundCode {
				t.Errorf("%v: an unknown flag is %+v", target, found)
			}
		}
	}
}

func TestProviderIsStaleWhileTheTokenIsRejected(t *testing.T) {
	server := meridiantest.NewServer(t)
	provider := meridianflags.New(server.Client(t).Config("checkout", meridian.Target{}))
	if err := openfeature.SetNamedProviderAndWait(t.Name(), provider); err != nil {
		t.Fatal(err)
	}
	defer provider.Shutdown()
	await := func(state openfeature.State) {
		t.Helper()
		for end := time.Now().Add(30 * time.Second); openfeature.NewClient(t.Name()).State() != state; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("the provider is not %s", state)
			}
		}
	}
	await(openfeature.ReadyState)
	server.Fail(http.StatusUnauthorized, "INVALID_AUTH_TOKEN")
	await(openfeature.StaleState)
	server.Fail(0, "")
	await(openfeature.ReadyState)
}
