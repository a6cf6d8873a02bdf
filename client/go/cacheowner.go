package meridian

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Files are stored under the tenant that a member has named. So that a program finds them while no member answers, each writer
// leaves an empty file as a record of that answer. The rules are those of all SDKs (docs/formats.md).
const (
	defaultTenant = "default"
	recordsFolder = "tenants"
)

var (
	tenantName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,62}$`)
	recordName = regexp.MustCompile(`^([0-9a-f]+)-([0-9a-f]+)-([0-9a-f]+)-(.+)$`)

	errOwnerInDoubt = errors.New("it may belong to another tenant or cluster: name the program's tenant (MERIDIAN_TENANT), " +
		"give each cluster its own folder, or start once while a member answers")
	errOwnerChanged = errors.New("the client's tenant or identity has changed: restart the program to use the cache again")
)

// tenancy is what the answers of members have said about the tenant of a client.
type tenancy struct {
	mu sync.Mutex
	// firstClaim is that with which the client has first used a cache.
	firstClaim    *string
	named         string
	hasChanged    bool
	isBehindAgent bool
}

// note reads the headers of an answer.
func (t *tenancy) note(headers http.Header) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch name := headers.Get("Meridian-Tenant"); {
	case name == "":
		t.isBehindAgent = t.isBehindAgent || headers.Get("Meridian-Agent") != ""
	case name != t.named && tenantName.MatchString(name):
		t.hasChanged = t.named != ""
		t.named = name
	}
}

// use fails if the client is no longer the one that has used the cache: values of the earlier tenant can still arrive.
func (t *tenancy) use(claim string) (named string, isBehindAgent bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.firstClaim = cmp.Or(t.firstClaim, &claim)
	if *t.firstClaim != claim || t.hasChanged {
		return "", false, errOwnerChanged
	}
	return t.named, t.isBehindAgent, nil
}

// ownerRecord says that a member of a cluster has named a tenant to a client.
type ownerRecord struct{ claim, endpoints, cluster, tenant string }

// cacheOwner is what a client knows about the files of a folder.
type cacheOwner struct {
	// caller has the hashes of claim and endpoints.
	caller string
	// tenant is empty if it is in doubt.
	tenant string
	// written is the tenant under which files are written.
	written     string
	needsRecord bool
	// clusters are those from which its files can be, in hex; empty if unknown.
	clusters map[string]bool
	// recorded has the tenants of all records.
	recorded map[string]bool
}

// private is the name for files of an unknown tenant. No tenant can have it.
func (o *cacheOwner) private() string { return "_" + o.caller }

// readable returns the tenants under which the client's files can be. If both have one, the first is newer.
func (o *cacheOwner) readable() []string {
	return slices.Compact([]string{o.private(), cmp.Or(o.tenant, o.private())})
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// ownerOf finds the tenant of the client in the records of a folder.
func (m *members) ownerOf(records []ownerRecord) (*cacheOwner, error) {
	claim, err := m.credentials.claim()
	if err != nil {
		return nil, err
	}
	named, isBehindAgent, err := m.tenancy.use(claim)
	if err != nil {
		return nil, err
	}

	claimHash, endpoints := shortHash(claim), shortHash(strings.Join(slices.Sorted(slices.Values(m.options.Endpoints)), ","))
	owner := &cacheOwner{caller: claimHash + "-" + endpoints, clusters: map[string]bool{}, recorded: map[string]bool{}}
	var own, related []ownerRecord
	for _, record := range records {
		owner.recorded[record.tenant] = true
		if named == "" && (record.claim == claimHash || record.tenant == m.options.Tenant) {
			related = append(related, record)
			if record.endpoints == endpoints {
				own = append(own, record)
			}
		}
	}
	// Without a claim, an agent at other endpoints may have selected the tenant.
	hasMoved := len(own) == 0 && claim != ""
	if hasMoved {
		own = related
	}
	tenants := map[string]bool{}
	for _, record := range own {
		tenants[record.tenant], owner.clusters[record.cluster] = true, true
	}
	delete(owner.clusters, "0")

	isPresumed := named == "" && len(own) == 0
	hasOnlyDefault := len(owner.recorded) == 0 || len(owner.recorded) == 1 && owner.recorded[defaultTenant]
	switch {
	case named != "":
		owner.tenant = named
	case len(tenants) == 1 && !(hasMoved && len(owner.clusters) > 1):
		// At the same endpoints, several clusters are the restores of one.
		owner.tenant = own[0].tenant
	case isPresumed && hasOnlyDefault && (claim == "" || claim == defaultTokenClaim):
		owner.tenant = defaultTenant
	case isPresumed:
		owner.tenant = m.options.Tenant
	}
	owner.written = owner.private()
	if owner.tenant != "" && !(isPresumed && isBehindAgent) {
		owner.written, owner.needsRecord = owner.tenant, len(own) == 0
	}
	return owner, nil
}

// ownFile is the cache file of a document, for the tenant of a client.
type ownFile struct {
	document Document
	// state is the id of a state, if the file has one in place of a document.
	state string
}

func (f *ownFile) members() *members { return f.document.config.client.members }

func (f *ownFile) folder() string { return f.document.config.target.Cache }

func (f *ownFile) under(tenant string) *cacheFile {
	file := newCacheFile(tenant, f.document)
	if f.state != "" {
		file.name = strings.TrimSuffix(file.name, ".last") + "-" + f.state + stateSuffix
	}
	return file
}

// stateKey identifies the document in states.
func (f *ownFile) stateKey() string { return f.under("").name }

// key identifies the file on this client.
func (f *ownFile) key() string { return f.under("").path() }

func (f *ownFile) fail(err error) error {
	return fmt.Errorf("%s: %w", f.folder(), err)
}

func (f *ownFile) owner() (*cacheOwner, error) {
	entries, err := os.ReadDir(filepath.Join(f.under("").folder, recordsFolder))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var records []ownerRecord
	for _, entry := range entries {
		if found := recordName.FindStringSubmatch(entry.Name()); found != nil {
			records = append(records, ownerRecord{found[1], found[2], found[3], found[4]})
		}
	}
	owner, err := f.members().ownerOf(records)
	if err != nil {
		return nil, f.fail(err)
	}
	return owner, nil
}

// first returns the first file that exists, or nil.
func (f *ownFile) first(tenants []string) *cacheFile {
	for _, tenant := range tenants {
		if file := f.under(tenant); file.exists() {
			return file
		}
	}
	return nil
}

// find returns [errNotCached] if there is no file that may be the client's.
func (f *ownFile) find() (*cacheFile, *cacheOwner, error) {
	owner, err := f.owner()
	if err != nil {
		return nil, nil, err
	}
	if file := f.first(owner.readable()); file != nil {
		return file, owner, nil
	}
	if owner.tenant == "" {
		if file := f.first(append(slices.Collect(maps.Keys(owner.recorded)), defaultTenant)); file != nil {
			return nil, nil, file.fail(errOwnerInDoubt)
		}
	}
	return nil, nil, errNotCached
}

// exists is also true for a file that cannot be used, so that reading says why.
func (f *ownFile) exists() bool {
	_, _, err := f.find()
	return err != errNotCached
}

// read returns [errNotCached] if there is no file. It rejects that of another cluster.
func (f *ownFile) read() (*cacheEntry, error) {
	file, owner, err := f.find()
	if err != nil {
		return nil, err
	}
	entry, err := file.read()
	if err != nil || entry.cluster == 0 {
		return entry, err
	}
	_, answering := f.members().epoch.current()
	isRecorded := len(owner.clusters) == 0 || owner.clusters[fmt.Sprintf("%x", entry.cluster)]
	if !isRecorded || answering != 0 && answering != entry.cluster {
		return nil, file.fail(fmt.Errorf("it belongs to another cluster (%x): give each cluster its own folder", entry.cluster))
	}
	return entry, nil
}

// write returns when the file is on disk.
func (f *ownFile) write(entry *cacheEntry) error {
	owner, err := f.owner()
	if err != nil {
		return err
	}
	file := f.under(owner.written)
	if owner.needsRecord {
		if err := addRecord(file, fmt.Sprintf("%s-%x-%s", owner.caller, entry.cluster, owner.written)); err != nil {
			return err
		}
	}
	// Without its tenant, the client does not know whose the other files are.
	if err := file.write(entry); err != nil || owner.written == owner.private() {
		return err
	}
	return f.removeExcept(owner, owner.written)
}

// writeContent writes a content of the cluster that answers.
func (f *ownFile) writeContent(found *content) error {
	_, cluster := f.members().epoch.current()
	return f.write(&cacheEntry{cluster: cluster, content: found})
}

func (f *ownFile) remove() error {
	owner, err := f.owner()
	if err != nil {
		return err
	}
	return f.removeExcept(owner, "")
}

func (f *ownFile) removeExcept(owner *cacheOwner, kept string) (err error) {
	tenants := owner.readable()
	if f.members().options.Tenant == "" && !owner.recorded[defaultTenant] {
		// Without the option, versions up to 0.3 stored the files of every tenant under this name.
		tenants = append(tenants, defaultTenant)
	}
	for _, tenant := range tenants {
		if tenant != kept {
			err = errors.Join(err, f.under(tenant).remove())
		}
	}
	return err
}

// addRecord creates a record in the folder of a file, unless it exists.
func addRecord(beside *cacheFile, name string) error {
	if err := beside.prepareFolder(); err != nil {
		return err
	}
	records := filepath.Join(beside.folder, recordsFolder)
	if err := os.MkdirAll(records, 0o700); err != nil {
		return err
	}
	switch err := writeNew(filepath.Join(records, name), nil); {
	case err == nil:
		return syncFolder(records)
	case errors.Is(err, fs.ErrExist):
		return nil
	default:
		return err
	}
}

// withCacheTrouble adds to the error of a start why the cache did not help.
func withCacheTrouble(err, trouble error) error {
	if err == nil || trouble == nil {
		return err
	}
	explained := *asError(err)
	explained.Message += "; the cache is not used: " + trouble.Error()
	return &explained
}
