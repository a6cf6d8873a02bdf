package meridian

import (
	"testing"
	"time"
)

func TestFailuresCauseFewerProbesWhileNoMemberIsCurrent(t *testing.T) {
	for health, isProbed := range map[rank]bool{rankNear: true, rankCutOff: false, rankSilent: false} {
		r := newRanking(2, func(int) {})
		for at := range r.members {
			r.members[at] = rankedMember{health: health, probedAt: time.Now().Add(-surveyInterval)}
		}
		if r.fail(0, 0); r.members[1].isProbed != isProbed {
			t.Errorf("health %v: probed = %v, want %v", health, !isProbed, isProbed)
		}
	}
}
