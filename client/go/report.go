package meridian

import (
	"cmp"
	"context"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"time"
)

const (
	// reportedMax is how many documents a report can have. Those with problems come first.
	reportedMax = 64
	// placeBytesMax limits the path of a problem.
	placeBytesMax = 256
	// pauseAfterFailedReport is also the pause between reports if a member does not name one.
	pauseAfterFailedReport = 30 * time.Second
	firstSpread            = 500 * time.Millisecond
	lastReportTimeout      = time.Second
)

type reportTarget struct {
	Environment string            `json:"environment,omitempty"`
	Region      string            `json:"region,omitempty"`
	Labels      map[string]string `json:"labels,omitempty"`
}

func (t Target) report() reportTarget { return reportTarget{t.Environment, t.Region, t.Labels} }

// contentID identifies a content in reports.
type contentID struct {
	revision int64
	sha256   string
}

// documentReport says which content a live value uses. The lock of its follower guards it.
type documentReport struct {
	contentID
	rejectedRevision int64
	place            string
	prepared         int64
	since            time.Time
}

// use returns whether there is something new to report.
func (r *documentReport) use(content contentID) bool {
	if r.contentID == content {
		return false
	}
	r.contentID, r.prepared, r.since = content, 0, time.Now()
	return true
}

func (r *documentReport) reject(revision int64, path string) {
	r.rejectedRevision, r.place, r.since = revision, path[:min(len(path), placeBytesMax)], time.Now()
}

type reportedDocument struct {
	Document         string       `json:"document"`
	Target           reportTarget `json:"target"`
	Status           string       `json:"status"`
	Revision         int64        `json:"revision"`
	SHA256           string       `json:"sha256,omitempty"`
	RejectedRevision int64        `json:"rejected_revision,omitempty"`
	Place            string       `json:"place,omitempty"`
	SinceUnixMs      int64        `json:"since_unix_ms"`
	PreparedRevision int64        `json:"prepared_revision,omitempty"`
}

type instanceReport struct {
	Documents []reportedDocument `json:"documents"`
	Number    int64              `json:"number"`
	Requests  uint64             `json:"requests"`
	Errors    uint64             `json:"errors"`
	TakesPart bool               `json:"takes_part"`
}

// reporter tells the cluster which documents this instance uses: soon after a change, otherwise every minute. A report has revisions,
// a hash and the path of a problem, but no values.
type reporter struct {
	client *Client
	wake   chan struct{}
	// done is closed when run has returned.
	done chan struct{}

	// reported has the applications that members know. Only the goroutine of the reporter uses it, and Close afterwards.
	reported map[string]bool
	number   int64
}

// changed lets a report be sent soon.
func (r *reporter) changed() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *reporter) run() {
	defer close(r.done)
	ctx := r.client.ctx
	// A report that is being sent ends before the last one, which removes the instance.
	sending, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(lastReportTimeout, cancel) })()
	spread := firstSpread
	interval := pauseAfterFailedReport
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-time.After(interval):
		}
		// Not all instances report at once after a change.
		if !sleep(ctx, spread/2+time.Duration(rand.Int64N(int64(spread/2+1)))) {
			return
		}
		select {
		case <-r.wake:
		default:
		}
		advice, err := r.send(sending, r.collect())
		interval = pauseAfterFailedReport
		if err != nil {
			r.client.log().Debug("meridian: cannot report which documents this instance uses", "error", err)
		} else if advice.IntervalSeconds > 0 {
			interval = time.Duration(advice.IntervalSeconds) * time.Second
			spread = time.Duration(advice.SpreadMs) * time.Millisecond
		}
	}
}

// followed returns the live values of each reported document.
func (r *reporter) followed() [][]*follower {
	r.client.mu.Lock()
	var documents [][]*follower
	for _, feed := range r.client.feeds {
		for _, entry := range feed.documents {
			if entry.followers[0].isReported.Load() {
				documents = append(documents, slices.Clone(entry.followers))
			}
		}
	}
	r.client.mu.Unlock()
	return documents
}

// collect returns the documents of each application, also of those that have none any more.
func (r *reporter) collect() map[string][]reportedDocument {
	found := map[string][]reportedDocument{}
	for application := range r.reported {
		found[application] = nil
	}
	for _, followers := range r.followed() {
		application := followers[0].document.config.application
		found[application] = append(found[application], reportOf(followers))
	}
	for _, documents := range found {
		slices.SortFunc(documents, func(a, b reportedDocument) int {
			return cmp.Or(cmp.Compare(b.Status, a.Status), cmp.Compare(a.Document, b.Document))
		})
	}
	return found
}

// reportOf returns the report of a document. All its live values receive the same content, so one that has a problem with it, or
// has not finished, stands for them.
func reportOf(followers []*follower) reportedDocument {
	first := followers[0].reported()
	for _, each := range followers[1:] {
		if other := each.reported(); first.Status == "applied" && (other.Status != "applied" || other.Revision < first.Revision) {
			first = other
		}
	}
	return first
}

func (f *follower) reported() reportedDocument {
	f.mu.Lock()
	defer f.mu.Unlock()
	status, rejected, place := "applied", f.report.rejectedRevision, f.report.place
	if rejected != 0 {
		status = "rejected"
	} else if f.callbacks.trouble != nil {
		status, rejected, place = "failed", f.report.revision, "callback"
	} else if f.hasContent && !f.isCurrent() {
		place = "stream"
	}
	return reportedDocument{
		Document:         f.document.name,
		Target:           f.document.config.target.report(),
		Status:           status,
		Revision:         f.report.revision,
		SHA256:           f.report.sha256,
		RejectedRevision: rejected,
		Place:            place,
		SinceUnixMs:      max(f.report.since.UnixMilli(), 0),
		PreparedRevision: f.report.prepared,
	}
}

// reportAdvice is the answer to a report.
type reportAdvice struct {
	IntervalSeconds int64 `json:"interval_seconds"`
	SpreadMs        int64 `json:"spread_ms"`
}

func (r *reporter) send(ctx context.Context, applications map[string][]reportedDocument) (advice reportAdvice, err error) {
	options := r.client.options
	for application, documents := range applications {
		r.number = max(time.Now().UnixMicro(), r.number+1)
		report := instanceReport{
			Documents: documents[:min(len(documents), reportedMax)],
			Number:    r.number,
			Requests:  r.client.requests.Load(),
			Errors:    r.client.failures.Load(),
			TakesPart: !options.CommittedOnly,
		}
		path := "/v1/applications/" + url.PathEscape(application) + "/instances/" + url.PathEscape(options.Instance)
		call := jsonRequest(http.MethodPut, path, report)
		call.headers.Set(processHeader, r.client.process)
		call.expects, call.class = "interval_seconds", controlTraffic
		found, problem := r.client.members.do(ctx, call)
		if problem != nil {
			err = problem
			continue
		}
		_ = json.Unmarshal(found.body, &advice)
		if len(documents) == 0 {
			delete(r.reported, application)
		} else {
			r.reported[application] = true
		}
	}
	return advice, err
}

// remove tells the cluster that this instance has ended.
func (r *reporter) remove(followed [][]*follower) {
	<-r.done
	// Also before the first report, because members know the process from its stream.
	for _, followers := range followed {
		r.reported[followers[0].document.config.application] = true
	}

	ctx, cancel := context.WithTimeout(context.Background(), lastReportTimeout)
	defer cancel()
	ended := map[string][]reportedDocument{}
	for application := range r.reported {
		ended[application] = []reportedDocument{}
	}
	if _, err := r.send(ctx, ended); err != nil {
		r.client.log().Debug("meridian: cannot report the end of this instance", "error", err)
	}
}
