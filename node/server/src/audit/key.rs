//! The key with which a member signs checkpoints.
//!
//! Each member has its own key and its own name (`meridian/<cluster>/<member>`). So private keys never leave their
//! member, a stolen key can only sign as one member, and no secret must be distributed. The cluster stores the public
//! keys permanently, because signatures must remain verifiable after a member was removed.
//!
//! ```text
//!   --audit-key-file FILE       Ed25519 key as PKCS#8 in PEM format, without access for other users. It is never
//!                               created; if it is missing, no checkpoints are signed, and an alert reports this
//!   default                     <data-dir>/audit-key.pem, created on first use, mode 0600
//! ```

use std::io;
use std::path::{Path, PathBuf};

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_member::directory::Ids;
use meridian_member::settings::secret::is_open_to_others;
use meridian_member::threads::block_in_place;
use meridian_private_file as private_file;
use meridian_store::audit::checkpoint::{Checkpoint, Signature};
use meridian_store::audit::verifier_key::VerifierKey;
use parking_lot::Mutex;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;

/// File name in the data directory.
pub const FILE: &str = "audit-key.pem";

/// Maximum size in bytes. A key file has a few hundred.
const BYTES_MAX: u64 = 64 << 10;

/// Why there is no key.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// An operation on a file failed.
    #[error("{operation} {path}: {source}", path = path.display())]
    Io { operation: &'static str, path: PathBuf, source: io::Error },
    /// Users other than the owner and the group have access to the file.
    #[error("{path} is accessible to other users: run `chmod o= {path}`, and replace the key if it may have been read", path = path.display())]
    Accessible { path: PathBuf },
    /// The file does not contain a suitable key.
    #[error("{path} does not contain an Ed25519 key as PKCS#8 in PEM format; create one with `openssl genpkey -algorithm ed25519`", path = path.display())]
    NoKey { path: PathBuf },
}

/// A signing key and the name of its member.
pub struct SigningKey {
    pair: Ed25519KeyPair,
    verifier: VerifierKey,
}

impl SigningKey {
    /// Loads the key of a member from the configured file. Without one, loads it from the data directory and creates it
    /// if necessary.
    pub fn of(ids: Ids, configured: &str, data_dir: &Path) -> Result<Self, KeyError> {
        let path = if configured.is_empty() { data_dir.join(FILE) } else { configured.into() };
        // A disk that hangs must not stop a thread of the runtime, which also answers the probes that report it.
        let pair = block_in_place(|| {
            if configured.is_empty() {
                create_if_missing(&path)?;
            }
            read(&path)
        })?;
        let public = <[u8; 32]>::try_from(pair.public_key().as_ref());
        let public = public.map_err(|_| KeyError::NoKey { path })?;
        let name = signer_name(ids.cluster, ids.member);
        let verifier = VerifierKey { name, public };
        Ok(Self { pair, verifier })
    }

    /// The public key with the name.
    pub fn verifier(&self) -> &VerifierKey {
        &self.verifier
    }

    /// Returns the checkpoint as a signed note.
    pub fn sign(&self, checkpoint: &Checkpoint) -> String {
        checkpoint.note(&[self.signature(checkpoint.text().as_bytes())])
    }

    /// Returns the signature line of a text.
    pub fn signature(&self, text: &[u8]) -> Signature {
        let mut signature = [0; 64];
        let bytes = self.pair.sign(text);
        for (target, byte) in signature.iter_mut().zip(bytes.as_ref()) {
            *target = *byte;
        }
        self.verifier.line(&signature)
    }
}

impl std::fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SigningKey({})", self.verifier)
    }
}

/// Returns the name with which a member signs.
pub fn signer_name(cluster: u64, member: u64) -> String {
    format!("meridian/{cluster:x}/{member:x}")
}

/// Signs a file with the key in another one: 64 bytes, as `openssl pkeyutl -verify -rawin` expects them.
pub fn sign_file(key: &Path, content: &[u8]) -> Result<Vec<u8>, KeyError> {
    Ok(read(key)?.sign(content).as_ref().to_vec())
}

fn io(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> KeyError {
    let path = path.to_owned();
    move |source| KeyError::Io { operation, path, source }
}

fn read(path: &Path) -> Result<Ed25519KeyPair, KeyError> {
    let metadata = std::fs::metadata(path).map_err(io("read", path))?;
    if is_open_to_others(&metadata) {
        return Err(KeyError::Accessible { path: path.into() });
    }
    let no_key = || KeyError::NoKey { path: path.into() };
    if metadata.len() > BYTES_MAX {
        return Err(no_key());
    }
    let key = PrivatePkcs8KeyDer::from_pem_file(path).map_err(|_| no_key())?;
    // The public key is optional in the file: openssl omits it.
    Ed25519KeyPair::from_pkcs8_maybe_unchecked(key.secret_pkcs8_der()).map_err(|_| no_key())
}

/// Creates a key in a temporary file, flushes it and renames it, so that a key file is always complete.
fn create_if_missing(path: &Path) -> Result<(), KeyError> {
    /// Checkpoints and backups may need the first signature at the same time.
    static CREATION: Mutex<()> = Mutex::new(());
    let _creating = CREATION.lock();
    if path.exists() {
        return Ok(());
    }
    let generated = Ed25519KeyPair::generate()
        .and_then(|pair| pair.to_pkcs8v1())
        .map_err(|_| KeyError::NoKey { path: path.into() })?;
    let mut pem = String::from("-----BEGIN PRIVATE KEY-----\n");
    pem.push_str(&STANDARD.encode(generated.as_ref()));
    pem.push_str("\n-----END PRIVATE KEY-----\n");
    private_file::replace(path, pem.as_bytes()).map_err(io("create", path))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::fs::PermissionsExt;

    use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
    use meridian_store::audit::verifier_key::signers;
    use meridian_store::hex::hex;

    use super::*;

    const IDS: Ids = Ids { cluster: 0x7f3a, member: 0x9c01, instance: 1 };

    fn signature_is_valid(public: &[u8; 32], text: &[u8], signature: &[u8; 64]) -> bool {
        UnparsedPublicKey::new(&ED25519, public).verify(text, signature).is_ok()
    }

    fn checkpoint() -> Checkpoint {
        Checkpoint { origin: "meridian/7f3a/tenant/1".into(), size: 5, root: [3; 32] }
    }

    #[test]
    fn a_signing_key_is_created_once_and_only_readable_by_its_owner() {
        let dir = tempfile::tempdir().unwrap();
        let key = SigningKey::of(IDS, "", dir.path()).unwrap();
        let mode = std::fs::metadata(dir.path().join(FILE)).unwrap();
        assert_eq!(mode.permissions().mode() & 0o777, 0o600);
        let again = SigningKey::of(IDS, "", dir.path()).unwrap();
        assert_eq!(key.verifier(), again.verifier());
        assert_eq!(key.verifier().name, "meridian/7f3a/9c01");

        let other = tempfile::tempdir().unwrap();
        let create = || SigningKey::of(IDS, "", other.path()).unwrap();
        let created = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..8).map(|_| scope.spawn(create)).collect();
            let keys = threads.into_iter().map(|thread| thread.join().unwrap());
            keys.map(|key| key.verifier().public).collect::<Vec<_>>()
        });
        assert_eq!(created, [create().verifier().public; 8]);

        let note = Checkpoint::parse(&key.sign(&checkpoint())).unwrap();
        let known = [key.verifier().clone()];
        assert_eq!(signers(&note, &known, &signature_is_valid).0.len(), 1);
        let mut changed = note;
        changed.0.size = 6;
        assert_eq!(signers(&changed, &known, &signature_is_valid), (vec![], true));
    }

    #[test]
    fn a_configured_key_file_must_exist_and_be_private() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key.pem");
        let named = path.display().to_string();
        let missing = SigningKey::of(IDS, &named, dir.path()).unwrap_err();
        assert!(matches!(missing, KeyError::Io { .. }), "{missing}");
        std::fs::write(&path, "no key").unwrap();
        let set = |mode| {
            let mode = std::fs::Permissions::from_mode(mode);
            std::fs::set_permissions(&path, mode).unwrap();
        };
        for mode in [0o644, 0o604, 0o602, 0o641] {
            set(mode);
            let open = SigningKey::of(IDS, &named, dir.path()).unwrap_err();
            assert!(matches!(open, KeyError::Accessible { .. }), "{mode:o}: {open}");
        }
        set(0o600);
        let no_key = SigningKey::of(IDS, &named, dir.path()).unwrap_err();
        assert!(matches!(no_key, KeyError::NoKey { .. }), "{no_key}");
    }

    /// Kubernetes mounts a secret as a link to a link, `key.pem -> ..data/key.pem`, `..data -> ..2026_01_31`, and the
    /// group can read it. When a volume is mounted again, the group gets the permissions of the owner.
    #[test]
    fn keys_with_the_file_mode_of_kubernetes_are_accepted() {
        let dir = tempfile::tempdir().unwrap();
        let own = SigningKey::of(IDS, "", dir.path()).unwrap();
        let made = dir.path().join(FILE);
        let set = |path: &Path, mode| {
            let mode = std::fs::Permissions::from_mode(mode);
            std::fs::set_permissions(path, mode).unwrap();
        };
        set(&made, 0o660);
        let again = SigningKey::of(IDS, "", dir.path()).unwrap();
        assert_eq!(own.verifier(), again.verifier());

        let mount = dir.path().join("mount");
        std::fs::create_dir_all(mount.join("..2026_01_31")).unwrap();
        std::fs::copy(&made, mount.join("..2026_01_31/key.pem")).unwrap();
        std::os::unix::fs::symlink("..2026_01_31", mount.join("..data")).unwrap();
        std::os::unix::fs::symlink("..data/key.pem", mount.join("key.pem")).unwrap();
        let named = mount.join("key.pem").display().to_string();
        for mode in [0o400, 0o440, 0o640] {
            set(&mount.join("..2026_01_31/key.pem"), mode);
            let mounted = SigningKey::of(IDS, &named, dir.path()).unwrap();
            assert_eq!(own.verifier(), mounted.verifier(), "{mode:o}");
        }
    }

    /// Created with `openssl genpkey -algorithm ed25519`: without the public key.
    #[test]
    fn a_key_created_by_openssl_can_be_read() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key.pem");
        let pem = "-----BEGIN PRIVATE KEY-----\n\
                   MC4CAQAwBQYDK2VwBCIEIJ1hsZ3v/VpguoRK9JLsLMREScVpezJpGXA7rAMcrn9g\n\
                   -----END PRIVATE KEY-----\n";
        std::fs::write(&path, pem).unwrap();
        let mode = std::fs::Permissions::from_mode(0o600);
        std::fs::set_permissions(&path, mode).unwrap();
        let key = SigningKey::of(IDS, &path.display().to_string(), dir.path()).unwrap();
        // RFC 8032, 7.1, test 1.
        assert_eq!(
            hex(key.verifier().public),
            "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"
        );
    }

    #[test]
    fn other_tasks_run_while_the_file_of_the_key_hangs() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE);
        let mut mkfifo = std::process::Command::new("mkfifo");
        assert!(mkfifo.args(["-m", "600"]).arg(&path).status().unwrap().success());

        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let data_dir = dir.path().to_owned();
        let loading = runtime.spawn(async move { SigningKey::of(IDS, "", &data_dir) });

        // Opening the pipe waits for its reader, which then waits until it is closed.
        let writer = std::fs::File::create(&path).unwrap();
        let (sender, receiver) = std::sync::mpsc::sync_channel(1);
        runtime.spawn(async move { sender.send(()) });
        let other_task = receiver.recv_timeout(std::time::Duration::from_secs(30));
        drop(writer);

        assert_eq!(other_task, Ok(()));
        assert!(matches!(runtime.block_on(loading).unwrap(), Err(KeyError::NoKey { .. })));
    }
}
