package meridianflags_test

import (
	"testing"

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
