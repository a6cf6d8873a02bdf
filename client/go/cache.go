package meridian

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// The format of cache files is that of Meridian's Rust client and of `meridian agent`, so they can share a folder:
//
//	FOLDER/<first 32 hex digits of SHA-256(identity)>.last
//	   0  "MERIDIAN", version 2 (u16)
//	  10  nonce (12 bytes), then with AES-256-GCM, and the name of the file as additional data:
//	        0  "MERIDIAN", version (u16): 1, or 3 if the document has binary secrets
//	       10  length of the identity, length of the document (u32)
//	       18  cluster (u64), revision, revision of the read (i64), time of writing in ms (u64)
//	       50  identity, document as JSON, in version 3 the pointers of binary secrets as JSON, SHA-256 of everything before
//
// Numbers are big-endian. The key of a folder is beside it (FOLDER.key), or in it if the folder is a volume of its own.
const (
	cacheMagic         = "MERIDIAN"
	cacheVersion       = 1
	cacheVersionSealed = 2
	cacheVersionBinary = 3
	cacheHeadBytes     = 50
	cacheDocumentBytes = 64 << 20
	cacheIdentityBytes = 64 << 10
	cacheKeyBytes      = 32
	cacheNonceBytes    = 12
	cacheFileBytesMax  = cacheDocumentBytes + cacheIdentityBytes + 1<<20
)

const (
	// unfinishedTime is the time after which an unfinished file is that of a program that was killed.
	unfinishedTime = time.Minute
	unfinishedMax  = 1000
)

var errNotCached = errors.New("there is no cached value")

// cacheFile is the file of one document under the name of one tenant. It is replaced as a whole, so there is always a complete old or new one.
type cacheFile struct {
	folder, name string
	identity     []byte
	// isPrivate says that the folder is a subfolder of one that others can write to.
	isPrivate bool
}

// cacheEntry is its content.
type cacheEntry struct {
	cluster uint64
	content *content
}

func newCacheFile(tenant string, document Document) *cacheFile {
	target := document.config.target
	name := document.name
	if document.kind == flagsKind {
		name += ".flagd"
	}
	parts := []string{tenant, document.config.application, name, target.Environment, target.Region}
	for _, label := range target.sortedLabels() {
		parts = append(parts, label, target.Labels[label])
	}
	var identity []byte
	for _, part := range parts {
		identity = binary.BigEndian.AppendUint32(identity, uint32(len(part)))
		identity = append(identity, part...)
	}
	sum := sha256.Sum256(identity)
	file := &cacheFile{folder: target.Cache, name: hex.EncodeToString(sum[:16]) + ".last", identity: identity}
	// A pod cannot change the permissions of its volumes.
	if found, err := os.Stat(file.folder); err == nil && found.IsDir() && isOpenToOthers(found) {
		file.folder, file.isPrivate = filepath.Join(file.folder, fmt.Sprint("meridian-", os.Geteuid())), true
	}
	return file
}

func (f *cacheFile) path() string { return filepath.Join(f.folder, f.name) }

func (f *cacheFile) exists() bool {
	_, err := os.Lstat(f.path())
	return err == nil
}

func (f *cacheFile) remove() error {
	if err := os.Remove(f.path()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (f *cacheFile) fail(err error) error { return fmt.Errorf("%s: %w", f.path(), err) }

// read returns [errNotCached] if there is no file.
func (f *cacheFile) read() (*cacheEntry, error) {
	found, err := os.Lstat(f.path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errNotCached
	}
	if err != nil {
		return nil, err
	}
	if !found.Mode().IsRegular() || isOpenToOthers(found) {
		return nil, f.fail(errors.New("it is not a regular file, or other users can write to it"))
	}
	if err := f.checkFolder(); err != nil {
		return nil, f.fail(err)
	}
	if found.Size() > cacheFileBytesMax {
		return nil, f.fail(errors.New("it is too large for a cache file"))
	}
	file, err := os.ReadFile(f.path())
	if err != nil {
		return nil, err
	}
	if plain, isSealed := bytes.CutPrefix(file, cachePrefix(cacheVersionSealed)); isSealed {
		if file, err = f.unseal(plain); err != nil {
			return nil, f.fail(err)
		}
	}
	entry, err := f.decode(file)
	if err != nil {
		return nil, f.fail(err)
	}
	return entry, nil
}

func (f *cacheFile) unseal(sealed []byte) ([]byte, error) {
	key, err := readCacheKey(f.keyPaths())
	if err != nil {
		return nil, err
	}
	if len(sealed) < cacheNonceBytes {
		return nil, errors.New("the file is truncated")
	}
	plain, err := key.Open(nil, sealed[:cacheNonceBytes], sealed[cacheNonceBytes:], []byte(f.name))
	if err != nil {
		return nil, errors.New("the file is damaged, or encrypted with another key")
	}
	return plain, nil
}

func (f *cacheFile) checkFolder() error {
	// Another user could have created it first.
	if found, err := os.Lstat(f.folder); f.isPrivate && (err != nil || !found.IsDir() || !isOwn(found)) {
		return errors.New("its folder is a link, or belongs to another user: remove this folder")
	}
	found, err := os.Stat(f.folder)
	if err != nil {
		return err
	}
	if isOpenToOthers(found) {
		return errors.New("other users can write to its folder, or own it: run `chmod go-w` and `chown` on it, or select a subfolder that does not exist yet")
	}
	return nil
}

// prepareFolder creates the folder, and checks that only its owner can write to it.
func (f *cacheFile) prepareFolder() error {
	if err := os.MkdirAll(f.folder, 0o700); err != nil {
		return err
	}
	if err := f.checkFolder(); err != nil {
		return f.fail(err)
	}
	return nil
}

// write returns when the file is on disk.
func (f *cacheFile) write(entry *cacheEntry) error {
	if len(entry.content.body) > cacheDocumentBytes || len(f.identity) > cacheIdentityBytes {
		return f.fail(fmt.Errorf("documents larger than %d bytes are not cached", cacheDocumentBytes))
	}
	if err := f.prepareFolder(); err != nil {
		return err
	}
	key, err := readCacheKey(f.keyPaths())
	if errors.Is(err, errNoCacheKey) {
		key, err = createCacheKey(f.keyPaths())
	}
	if err != nil {
		return f.fail(err)
	}
	nonce := make([]byte, cacheNonceBytes)
	if _, err := rand.Read(nonce); err != nil {
		return err
	}
	sealed := append(cachePrefix(cacheVersionSealed), nonce...)
	return f.replace(key.Seal(sealed, nonce, f.encode(entry), []byte(f.name)))
}

// cacheWrites counts the files that this process has written.
var cacheWrites atomic.Uint64

// hostMark distinguishes containers that share a folder: their processes have the same ids.
var hostMark = sync.OnceValue(func() string {
	name, _ := os.Hostname()
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:4])
})

// temporaryName returns the name of an unfinished file. Another copy of this package in the same process can use the same names.
func (f *cacheFile) temporaryName(number uint64) string {
	return fmt.Sprintf("%s.%s-%d-%d.new", f.path(), hostMark(), os.Getpid(), number)
}

// writeBeside writes an unfinished file.
func (f *cacheFile) writeBeside(file []byte) (string, error) {
	for range unfinishedMax {
		temporary := f.temporaryName(cacheWrites.Add(1))
		err := writeNew(temporary, file)
		if !errors.Is(err, fs.ErrExist) {
			return temporary, err
		}
		if found, err := os.Stat(temporary); err == nil && time.Since(found.ModTime()) > unfinishedTime {
			os.Remove(temporary)
		}
	}
	return "", errors.New("the folder has too many unfinished files: remove those with the ending .new")
}

func (f *cacheFile) replace(file []byte) error {
	temporary, err := f.writeBeside(file)
	if err != nil {
		return err
	}
	if err := os.Rename(temporary, f.path()); err != nil {
		os.Remove(temporary)
		return err
	}
	return syncFolder(f.folder)
}

func randomName() string {
	var random [8]byte
	rand.Read(random[:])
	return hex.EncodeToString(random[:])
}

// writeNew creates a file that only its owner can access, and flushes it.
func writeNew(path string, text []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err != nil {
		os.Remove(path)
	}
	return err
}

func cachePrefix(version uint16) []byte {
	return binary.BigEndian.AppendUint16([]byte(cacheMagic), version)
}

func (f *cacheFile) encode(entry *cacheEntry) []byte {
	version := uint16(cacheVersion)
	if len(entry.content.binary) > 0 {
		version = cacheVersionBinary
	}
	file := cachePrefix(version)
	file = binary.BigEndian.AppendUint32(file, uint32(len(f.identity)))
	file = binary.BigEndian.AppendUint32(file, uint32(len(entry.content.body)))
	file = binary.BigEndian.AppendUint64(file, entry.cluster)
	file = binary.BigEndian.AppendUint64(file, uint64(entry.content.revision))
	file = binary.BigEndian.AppendUint64(file, uint64(entry.content.readRevision))
	file = binary.BigEndian.AppendUint64(file, uint64(time.Now().UnixMilli()))
	file = append(file, f.identity...)
	file = append(file, entry.content.body...)
	if version == cacheVersionBinary {
		pointers, _ := json.Marshal(entry.content.binary)
		file = append(file, pointers...)
	}
	sum := sha256.Sum256(file)
	return append(file, sum[:]...)
}

func (f *cacheFile) decode(file []byte) (*cacheEntry, error) {
	if len(file) < cacheHeadBytes+sha256.Size {
		return nil, errors.New("the file is truncated")
	}
	rest, sum := file[:len(file)-sha256.Size], file[len(file)-sha256.Size:]
	version := binary.BigEndian.Uint16(rest[len(cacheMagic):])
	switch found := sha256.Sum256(rest); {
	case !bytes.HasPrefix(rest, []byte(cacheMagic)):
		return nil, errors.New("it is not a cache file of Meridian")
	case version != cacheVersion && version != cacheVersionBinary:
		return nil, errors.New("it was written by another version of Meridian")
	case !bytes.Equal(found[:], sum):
		return nil, errors.New("the file is damaged: wrong checksum")
	}
	identityBytes, documentBytes := uint64(binary.BigEndian.Uint32(rest[10:])), uint64(binary.BigEndian.Uint32(rest[14:]))
	body := rest[cacheHeadBytes:]
	if identityBytes+documentBytes > uint64(len(body)) {
		return nil, errors.New("the file is damaged: wrong lengths")
	}
	identity, body := body[:identityBytes], body[identityBytes:]
	if !bytes.Equal(identity, f.identity) {
		return nil, errors.New("it belongs to another tenant, document or instance")
	}
	found := &content{
		body:         compact(body[:documentBytes]),
		revision:     int64(binary.BigEndian.Uint64(rest[26:])),
		readRevision: int64(binary.BigEndian.Uint64(rest[34:])),
	}
	if version == cacheVersionBinary && json.Unmarshal(body[documentBytes:], &found.binary) != nil {
		return nil, errors.New("the file is damaged: wrong list of binary secrets")
	}
	return &cacheEntry{cluster: binary.BigEndian.Uint64(rest[18:]), content: found}, nil
}

var errNoCacheKey = errors.New("the key of the cache is missing")

// keyPaths returns where the key of a folder can be, the preferred place first. A copy of the folder does not contain a key
// that is beside it.
func (f *cacheFile) keyPaths() []string {
	inside := filepath.Join(f.folder, "cache.key")
	real, err := filepath.EvalSymlinks(f.folder)
	if err != nil || f.isPrivate {
		return []string{inside}
	}
	if real, err = filepath.Abs(real); err != nil || !isSameVolume(real, filepath.Dir(real)) {
		return []string{inside}
	}
	return []string{real + ".key", inside}
}

func readCacheKey(paths []string) (cipher.AEAD, error) {
	for _, path := range paths {
		key, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if len(key) != cacheKeyBytes {
			return nil, errors.New("the key of the cache is damaged")
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		return cipher.NewGCM(block)
	}
	return nil, errNoCacheKey
}

// createCacheKey creates the key of a folder, unless another program does so at the same time.
func createCacheKey(paths []string) (cipher.AEAD, error) {
	var last error
	for _, path := range paths {
		if last = createKeyFile(path); last == nil {
			return readCacheKey(paths)
		}
	}
	return nil, last
}

func createKeyFile(path string) error {
	key := make([]byte, cacheKeyBytes)
	if _, err := io.ReadFull(rand.Reader, key); err != nil {
		return err
	}
	temporary := path + "." + randomName() + ".new"
	if err := writeNew(temporary, key); err != nil {
		return err
	}
	defer os.Remove(temporary)
	// A link appears with its whole content, and never replaces an existing file.
	if err := os.Link(temporary, path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncFolder(filepath.Dir(path))
}

// cacheWriter writes to the cache in the background, one job after another.
type cacheWriter struct {
	client *Client

	mu sync.Mutex
	// waiting has the last job for each key.
	waiting map[string]func()
	// done is closed when nothing is waiting any more; nil while no job runs.
	done chan struct{}
}

func (w *cacheWriter) add(key string, job func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting == nil {
		w.waiting = map[string]func(){}
	}
	w.waiting[key] = job
	if w.done == nil && w.client.start(w.run) {
		w.done = make(chan struct{})
	}
}

// wait returns when all jobs are done, or the context has ended.
func (w *cacheWriter) wait(ctx context.Context) {
	w.mu.Lock()
	done := w.done
	w.mu.Unlock()
	if done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// run ends when nothing is waiting.
func (w *cacheWriter) run() {
	for {
		w.mu.Lock()
		jobs := w.waiting
		w.waiting = nil
		if len(jobs) == 0 {
			close(w.done)
			w.done = nil
			w.mu.Unlock()
			return
		}
		w.mu.Unlock()
		for _, job := range jobs {
			job()
		}
	}
}
